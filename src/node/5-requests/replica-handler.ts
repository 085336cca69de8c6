/** The replica's side of peer requests: writes, hints and reads. */

import { limits } from '../../common/limits.js'
import { extensionsOf, liveCount, metadataOf, objectDigest } from '../../kernel/index.js'
import type { Governor } from '../../protocol/background/governor.js'
import { encodePromised } from '../../protocol/coordinator/outbid.js'
import { holdersOf, type LocalFault } from '../../protocol/effects.js'
import { isNodeId } from '../../protocol/hints/record.js'
import { sameDigest } from '../../protocol/membership/ring.js'
import { gone } from '../../protocol/membership/state.js'
import type { KeyMerge } from '../../protocol/replica/key-operation.js'
import type { Promises } from '../../protocol/updates/promises.js'
import {
  type Digest64,
  type HintedWrite,
  type Message,
  type ReplicaRead,
  type ReplicaRow,
  ReplicaStatus,
  type ReplicaWrite,
} from '../../wire/messages.js'
import type { Bugs } from '../1-base/bugs.js'
import type { InFlightTracker } from '../1-base/in-flight-tracker.js'
import type { Outbox } from '../2-local/peers/outbox.js'
import { PeerLatencySampler } from '../2-local/peers/peer-latency-sampler.js'
import type { LocalRow, Replica } from '../2-local/replica/replica.js'
import type { Admission } from './admission.js'
import { DeferredRequests, type DeferredRequestsDeps } from './deferred-requests.js'
import { GatheredWrites } from './gathered-writes.js'

const NOTHING = new Uint8Array(0)
const ABSENT = new Uint8Array(16)

export interface ReplicaHandlerDeps extends DeferredRequestsDeps {
  readonly bugs: Pick<Bugs, 'report'>
  readonly replica: Replica
  readonly promises: Pick<Promises, 'mayVote' | 'promise'>
  readonly admission: Admission
  readonly governor: Governor
  /** Rows that were read and not yet sent. */
  readonly reads: InFlightTracker
  readonly outbox: Pick<Outbox, 'isCongested' | 'answerLater' | 'postSoon' | 'hurry'>
  /** For a larger object only the metadata is sent, if the coordinator has a copy to compare it with. */
  readonly inlineObjectBytes: number
  reply(to: string, message: Message): void
}

export class ReplicaHandler {
  readonly gathered: GatheredWrites
  readonly #deps: ReplicaHandlerDeps
  readonly #digest = new Uint8Array(16)
  readonly #latency: PeerLatencySampler
  readonly #deferred: DeferredRequests

  constructor(deps: ReplicaHandlerDeps) {
    this.#deps = deps
    this.#deferred = new DeferredRequests(deps)
    this.gathered = new GatheredWrites(deps.scheduler, (from, message) => this.#store(from, message))
    this.#latency = new PeerLatencySampler(deps.clock, (tookMs) => deps.governor.served(tookMs))
  }

  /** Called when the ring may have changed. */
  adopted(): void {
    this.#deferred.adopted()
  }

  stop(): void {
    this.#deferred.stop()
    this.gathered.stop()
  }

  write(from: string, message: ReplicaWrite): void {
    const mayWait = message.spare === true && message.object.length <= limits.gatheredValueBytes
    if (!mayWait || !this.gathered.hold(from, message)) this.#store(message.origin ?? from, message)
  }

  /** The peer waits for the answers to its spare writes. */
  hurry(from: string): void {
    this.gathered.hurry(from)
    this.#deps.outbox.hurry(from)
  }

  /** Stores the object; `stored` replies once it is durable. `sinceMs` is the arrival time of a deferred request. */
  #store(from: string, message: ReplicaWrite, sinceMs?: number): void {
    try {
      this.#submit(from, message, sinceMs)
    } catch (error) {
      this.#deps.bugs.report(error)
      // Reads of the key may wait for this answer.
      this.stored(from, message.id, 'unavailable', false)
    }
  }

  #submit(from: string, message: ReplicaWrite, sinceMs?: number): void {
    const { membership } = this.#deps
    const { id, ring, rowKey, object, durable } = message
    const placement = membership.ring.placementOf(rowKey)
    if (!sameDigest(ring, placement.ring)) {
      if (this.#deferred.holds(message, sinceMs, (since) => this.#store(from, message, since))) return
      this.#replyWritten(from, id, ReplicaStatus.stale, membership.encoded)
      return
    }
    const isMine = holdersOf(placement).includes(membership.self)
    const fault =
      this.#refusalOf(from) ??
      this.#deps.replica.refusal(() => liveCount(object) === 0) ??
      (isMine ? undefined : 'refused')
    if (fault !== undefined) {
      this.#replyWritten(from, id, statusOf(fault), NOTHING)
      return
    }
    // Durable writes are mostly background work, so they are no sample of client latency.
    if (!durable) this.#latency.began(from, id)
    const bid = message.ballot === undefined ? undefined : { rowKey, ballot: message.ballot }
    const merge = { kind: 'merge', conversation: 0, peer: from, messageId: id, object, durable, bid } as const
    this.#deps.replica.submit(rowKey, merge)
    if (message.onward !== undefined) this.#passOn(from, message, placement.owners)
  }

  /**
   * Only a write that this replica has taken is passed on, and in the same turn. Tombstone GC then notices it here, or
   * its flush follows it. The coordinator sends directly what does not arrive.
   */
  #passOn(origin: string, { onward = 0, ...message }: ReplicaWrite, owners: readonly string[]): void {
    const { outbox, reply } = this.#deps
    for (const [at, owner] of owners.entries())
      if ((onward & (1 << at)) !== 0 && !outbox.isCongested(owner)) reply(owner, { ...message, origin })
  }

  /** Stores a hint for an unavailable owner, and replies once it is durable. */
  hint(from: string, message: HintedWrite, sinceMs?: number): void {
    const { membership } = this.#deps
    const { hints } = this.#deps.replica
    const { id, ring, target, rowKey, object } = message
    if (!this.#isCurrent(ring, rowKey)) {
      if (this.#deferred.holds(message, sinceMs, (since) => this.hint(from, message, since))) return
      this.#replyWritten(from, id, ReplicaStatus.stale, membership.encoded)
      return
    }
    const owners = membership.ring.holdersOf(rowKey)
    const isMine = owners.includes(membership.self) || !owners.includes(target) || !isNodeId(target)
    const fault =
      isMine || object.length === 0
        ? 'refused'
        : (this.#refusalOf(from) ?? hints.refusal(rowKey.length + object.length, false))
    if (fault !== undefined) this.#replyWritten(from, id, statusOf(fault), NOTHING)
    else
      hints.submit(rowKey, {
        kind: 'keep',
        conversation: 0,
        peer: from,
        messageId: id,
        object,
        targets: [target],
      })
  }

  /** Replies when the operation that `write` or `hint` submitted has finished. */
  stored(
    to: string,
    id: number,
    fault: LocalFault | 'refused' | undefined,
    buffered: boolean,
    merge?: Pick<KeyMerge, 'bid' | 'met'>,
  ): void {
    if (id === 0) return
    const bid = merge?.bid
    this.#latency.ended(to, id)
    const refusal = bid && fault === undefined ? this.#refusalOfBallot(bid.rowKey, bid.ballot) : undefined
    if (refusal !== undefined) return this.#replyWritten(to, id, ...refusal)
    const held = buffered ? ReplicaStatus.buffered : ReplicaStatus.ok
    if (fault === undefined) this.#replyWritten(to, id, held, merge?.met ?? NOTHING)
    else this.#replyWritten(to, id, statusOf(fault), NOTHING)
  }

  read(from: string, message: ReplicaRead): void {
    const { gathered } = this
    if (gathered.isEmpty || !gathered.delays(message.rowKey, () => this.#read(from, message)))
      this.#read(from, message)
  }

  #read(from: string, message: ReplicaRead, sinceMs?: number): void {
    const { id, ring, rowKey, leftMs } = message
    if (!this.#isCurrent(ring, rowKey)) {
      if (this.#deferred.holds(message, sinceMs, (since) => this.#read(from, message, since))) return
      this.#refuseRead(from, id, ReplicaStatus.stale, this.#deps.membership.encoded)
      return
    }
    const flood = this.#overload()
    if (flood !== undefined) {
      this.#refuseRead(from, id, statusOf(flood), NOTHING)
      return
    }
    const refusal = message.ballot === undefined ? undefined : this.#refusalOfBallot(rowKey, message.ballot)
    if (refusal !== undefined) return this.#refuseRead(from, id, ...refusal)
    const { clock, outbox } = this.#deps
    this.#latency.began(from, id)
    const untilMs = clock.monotonicMs() + leftMs
    this.#process(message, untilMs, (answer) => {
      this.#latency.ended(from, id)
      // A large object is not queued for a congested peer.
      if (answer.object.length <= limits.largeValueBytes || !outbox.isCongested(from))
        this.#deps.reply(from, answer)
      else this.#replyLater(from, message, untilMs)
    })
  }

  /** Reads the row again when the connection drains, unless the peer's deadline has passed. */
  #replyLater(from: string, message: ReplicaRead, untilMs: number): void {
    const { clock, outbox, reply } = this.#deps
    outbox.answerLater(from, (done) => {
      if (clock.monotonicMs() >= untilMs) return done()
      if (this.#isCurrent(message.ring, message.rowKey))
        return this.#process(message, untilMs, (answer) => {
          reply(from, answer)
          done()
        })
      this.#refuseRead(from, message.id, ReplicaStatus.stale, this.#deps.membership.encoded)
      done()
    })
  }

  #process(
    { id, ring, rowKey, digest }: ReplicaRead,
    untilMs: number,
    reply: (answer: ReplicaRow) => void,
  ): void {
    const { clock, membership, reads, replica } = this.#deps
    const begun = reads.enter()
    const ticket = membership.gate.ticket()
    const isWanted = () => clock.monotonicMs() < untilMs
    const tell = (row: LocalRow): void => {
      const counts = membership.gate.counts(ticket, rowKey)
      const answer = this.#readReply(id, row, digest, counts)
      // With the new ring, the peer can ask those that count now.
      if (!counts && !this.#isCurrent(ring, rowKey))
        reply({ ...answer, status: ReplicaStatus.stale, object: NOTHING, state: membership.encoded })
      // `unknown` would make the peer doubt a row that was only left unread.
      else if (!row.known && !row.isDamaged && !isWanted())
        reply({ ...answer, status: ReplicaStatus.overloaded })
      else reply(row.isDamaged ? { ...answer, damaged: true } : answer)
    }
    const take = (row: LocalRow): void => {
      try {
        tell(row)
      } catch (error) {
        this.#deps.bugs.report(error)
        const status = ReplicaStatus.unavailable
        reply({ type: 'replicaRow', id, status, incomplete: false, object: NOTHING, state: NOTHING })
      }
      reads.leave(begun)
    }
    replica.read(rowKey, take, isWanted)
  }

  /**
   * Tombstone GC does not ask a member that has left. It had no rows then, but a snapshot or a lost tail can bring back
   * values that have been deleted since.
   */
  #refusalOf(sender: string): LocalFault | undefined {
    return gone(this.#deps.membership.state).has(sender) ? 'unavailable' : this.#overload()
  }

  /** Promises the ballot, or gives the status and the bytes of its refusal. */
  #refusalOfBallot(rowKey: Uint8Array, ballot: number): [ReplicaStatus, Uint8Array] | undefined {
    const { promises } = this.#deps
    if (!promises.mayVote) return [ReplicaStatus.refused, NOTHING]
    const promised = promises.promise(rowKey, ballot)
    return promised === undefined ? undefined : [ReplicaStatus.outbid, encodePromised(promised)]
  }

  #overload(): LocalFault | undefined {
    return this.#deps.admission.isFlooded() ? 'overloaded' : undefined
  }

  #refuseRead(to: string, id: number, status: ReplicaStatus, bytes: Uint8Array): void {
    const [object, state] = status === ReplicaStatus.stale ? [NOTHING, bytes] : [bytes, NOTHING]
    this.#deps.reply(to, { type: 'replicaRow', id, status, incomplete: false, object, state })
  }

  #isCurrent(ring: Digest64, rowKey: Uint8Array): boolean {
    return sameDigest(ring, this.#deps.membership.ring.placementOf(rowKey).ring)
  }

  #replyWritten(to: string, id: number, status: ReplicaStatus, state: Uint8Array): void {
    if (id === 0) return
    const answer = { type: 'replicaWritten', id, status, state } as const
    const mayWait = !this.gathered.isEmpty && this.gathered.answered(to, id)
    if (mayWait && status === ReplicaStatus.ok && state.length === 0) this.#deps.outbox.postSoon(to, answer)
    else this.#deps.reply(to, answer)
  }

  #readReply(id: number, row: LocalRow, asked: Uint8Array, counts: boolean): ReplicaRow {
    const incomplete = row.incomplete || !counts
    const status = this.#compare(row, asked)
    const whole = status === ReplicaStatus.ok ? row.object! : NOTHING
    // A peer that sends no digest has nothing to compare, or has compared already.
    const metadata = asked.length === 16 ? this.#metadataIfLarge(whole) : undefined
    const shown =
      metadata === undefined
        ? { status, object: whole }
        : { status: ReplicaStatus.metadata, object: metadata }
    return { type: 'replicaRow', id, ...shown, incomplete, state: NOTHING }
  }

  /**
   * The version vector and dots of an object that is too large to send speculatively. They would not show its retry marks
   * and chosen names, which a coordinator may lack although it has all versions.
   */
  #metadataIfLarge(object: Uint8Array): Uint8Array | undefined {
    if (object.length <= this.#deps.inlineObjectBytes || extensionsOf(object).size > 0) return undefined
    const metadata = metadataOf(object)
    return metadata.length > 0 && metadata.length < object.length ? metadata : undefined
  }

  #compare({ object, known }: LocalRow, asked: Uint8Array): ReplicaStatus {
    if (!known) return ReplicaStatus.unknown
    if (object === undefined)
      return asked.length === 16 && Buffer.compare(asked, ABSENT) === 0
        ? ReplicaStatus.same
        : ReplicaStatus.missing
    if (asked.length !== 16) return ReplicaStatus.ok
    objectDigest(object, this.#digest)
    return Buffer.compare(asked, this.#digest) === 0 ? ReplicaStatus.same : ReplicaStatus.ok
  }
}

export function statusOf(fault: LocalFault | 'refused'): ReplicaStatus {
  switch (fault) {
    case 'full':
      return ReplicaStatus.full
    case 'overloaded':
      return ReplicaStatus.overloaded
    case 'unavailable':
      return ReplicaStatus.unavailable
    case 'refused':
      return ReplicaStatus.refused
  }
}
