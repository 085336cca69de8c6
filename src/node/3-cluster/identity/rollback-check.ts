/**
 * Compares progress in each handshake (protocol/identity/rollback.ts). It advises peers that are old copies, and acts if
 * this node's own directory has gone back. Who gets a link is decided in protocol/identity/handshake-cases.ts.
 */
import type { Hello, HelloMarks } from '../../../common/network/hello.js'
import type { Clock } from '../../../ports/clock.js'
import type { Log } from '../../../ports/log.js'
import type { HandshakeAction, RollbackFacts } from '../../../protocol/identity/handshake-cases.js'
import { adviceFor, isBehind, NO_PROGRESS, type OtherCopy } from '../../../protocol/identity/rollback.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { factsOf, hasHadCompany, presentMembers } from '../../../protocol/membership/state.js'
import type { StartFailure } from '../../1-base/options.js'
import type { Service } from '../../1-base/service.js'
import { type OldCopy, oldCopyFailure, runsAlone } from './identity-service.js'
import type { ProgressBook } from './progress-book.js'

/** The time in which a majority shows that its links still work. */
const MAJORITY_MS = 3_000

interface RollbackCheckDeps extends OldCopy {
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly log: Pick<Log, 'warn' | 'error'>
  readonly membership: Pick<Membership, 'self' | 'own' | 'state' | 'latest' | 'ring'>
  readonly peers: { isConnected(id: string): boolean }
  readonly book: ProgressBook
  /** True if this node is established, and has heard a majority of the members after this time. */
  hasMajority(heardAfterMs?: number): boolean
  /** Takes new actors, stops voting and refills this replica. */
  refill(): void
  /** The node must learn the members before it serves again. */
  lostMembers(): void
  fatal(failure: StartFailure): void
}

/** A member has a mark of this node that its directory lacks. */
interface Objection {
  readonly hello: Hello
  readonly marks: HelloMarks
  readonly firstMs: number
  /** The node was serving with a majority, so that majority went back too, and may have taken writes since. */
  readonly hadMajority: boolean
}

export class RollbackCheck implements Service {
  /** Set if this node goes on although it is an old copy. */
  warning: string | undefined
  readonly #deps: RollbackCheckDeps
  readonly #oldCopies = new Set<string>()
  #objection: Objection | undefined
  #isKeeping = false

  constructor(deps: RollbackCheckDeps) {
    this.#deps = deps
  }

  /** Why this node must not serve clients now. */
  get doubt(): string | undefined {
    if (this.#objection === undefined) return undefined
    return `${this.#objection.hello.name} says that this data directory is an old copy; it is set aside once another owner of each of its partitions is up`
  }

  /** This node's part of a handshake with `peer`. */
  introduce(peer: string): Partial<Hello> {
    const { book, membership } = this.#deps
    const advice = this.#oldCopies.has(peer) ? adviceFor(peer, membership.ring, this.#otherCopies()) : 'wait'
    const mark = this.#objection !== undefined && this.#runsAlone ? NO_PROGRESS : book.mark
    return { marks: { mark, heard: book.heardOf(peer), advice } }
  }

  /** Changes nothing. A node without a cluster sends no marks. */
  factsAbout({ nodeId, peerAddress, marks }: Hello): RollbackFacts {
    const { book, membership } = this.#deps
    return {
      knowsLaterMark:
        marks !== undefined && (isBehind(book.mark, marks.heard) || this.#isOutgrown(nodeId, marks)),
      knowsLostCommits: marks !== undefined && book.isNewLoss(marks.heard),
      isBehindItsMark: marks !== undefined && isBehind(marks.mark, book.heardOf(nodeId)),
      isAtSavedAddress: factsOf(membership.state, nodeId)?.peerAddress === peerAddress,
      isSelfOldCopy: this.#objection !== undefined,
    }
  }

  /** Not once it has been kept. */
  get #runsAlone(): boolean {
    return this.warning === undefined && runsAlone(this.#deps)
  }

  /** True if the cluster has grown since this directory was its only member. */
  #isOutgrown(peer: string, { heard }: HelloMarks): boolean {
    const { book, membership } = this.#deps
    const { latest, self } = membership
    if (factsOf(latest, peer) !== undefined || heard.since === 0 || !this.#runsAlone) return false
    return !hasHadCompany(latest, self) || book.isNewLoss(heard)
  }

  /** Performs an action of a handshake's decision, if it concerns rollbacks. */
  perform(action: HandshakeAction, hello: Hello): void {
    const { nodeId, name } = hello
    const { book, log, refill } = this.#deps
    if (action === 'note-self-is-old-copy') this.#noteObjection(hello, hello.marks!)
    else if (action === 'note-peer-is-old-copy') {
      if (!this.#oldCopies.has(nodeId)) log.warn('old-copy-refused', { peer: nodeId, name })
      this.#oldCopies.add(nodeId)
    } else if (action === 'refill') {
      book.noteLoss()
      log.warn('rebuilding', { reason: `${name} has heard of writes that this directory has lost` })
      refill()
    }
  }

  peerUp(peer: string): void {
    this.#oldCopies.delete(peer)
  }

  tick(nowMs: number): void {
    if (this.#objection === undefined || this.#isKeeping) return
    const { hasMajority, fatal } = this.#deps
    const { hello, marks, firstMs, hadMajority } = this.#objection
    const found = this.#runsAlone
      ? `${hello.name} has joined the cluster since this data directory was its only member: it is an old copy`
      : `${hello.name} knows of tombstone GC that this data directory has taken part in and forgotten: it is an old copy`
    if (marks.advice === 'keep') this.#keep(marks, `${found}. It may be the last copy of some partitions`)
    else if (hadMajority && hasMajority(firstMs))
      this.#keep(marks, `${found}. It has served with a majority of the members since`)
    else if (marks.advice === 'set-aside' && (!hadMajority || nowMs - firstMs >= MAJORITY_MS))
      fatal(oldCopyFailure(this.#deps, `${found}.`, hello))
  }

  #noteObjection(hello: Hello, marks: HelloMarks): void {
    const { clock, hasMajority } = this.#deps
    const { firstMs = clock.monotonicMs(), hadMajority = !this.#runsAlone && hasMajority() } =
      this.#objection ?? {}
    // The advice to wait does not replace an earlier objection.
    if (this.#objection === undefined || marks.advice !== 'wait')
      this.#objection = { hello, marks, firstMs, hadMajority }
  }

  #keep({ heard }: HelloMarks, why: string): void {
    const { book, log, refill, lostMembers } = this.#deps
    this.#isKeeping = true
    book.overtake(heard, (isSaved) => {
      this.#isKeeping = false
      if (!isSaved) return
      if (this.#runsAlone) lostMembers()
      this.#objection = undefined
      this.warning = `${why}, so it is kept. Values that were deleted after the copy was made may be back`
      log.error('old-copy-kept', { reason: this.warning })
      refill()
    })
  }

  /** A member that has answered a round was complete then, so it has most rows even while it is being refilled. */
  #otherCopies(): (owner: string) => OtherCopy {
    const { membership, peers, book } = this.#deps
    const present = new Map(presentMembers(membership.state).map((facts) => [facts.id, facts]))
    return (owner) => {
      const isSelf = owner === membership.self
      const facts = isSelf ? membership.own : present.get(owner)
      if (facts === undefined) return 'none'
      if (!isSelf && !peers.isConnected(owner)) return this.#oldCopies.has(owner) ? 'none' : 'unknown'
      return !facts.incomplete || (isSelf ? book.mark : book.heardOf(owner)).rounds > 0 ? 'sound' : 'none'
    }
  }
}
