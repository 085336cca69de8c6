/**
 * Decides which process is a member when there are several, and keeps two clusters with one id apart.
 *
 * A copy of a data directory has the member's id, and usually the higher boot count. So counts alone decide nothing.
 * Every handshake names the sender's *session*, which is new with each start, and the start of the receiver that the
 * sender knows. No link is made, and no state or row exchanged, until both ends have admitted each other:
 *
 *     clone of n1 ── hello ──▶ n2 ── ping ──▶ n1
 *                 ◀─ `linked` ─                       n2 has a link with another n1; it may be half-open
 *                 ── hello ──▶    ◀── pong ──
 *                 ◀─ `running` ─                      the first n1 answered after the second had started
 *
 * 1. A second process of a member is refused while the first one is linked. At a new address it also waits until the
 *    known address has been tried.
 * 2. A node is *established* once a majority of the members, itself included, has admitted its present start. With such
 *    a majority it never gives way: a peer that objects to it belongs to another cluster, and is reported.
 * 3. A node without a majority gives way to objections. It heeds only those of nodes that it has dialled itself, since
 *    any copy can dial in. If it has been established, the objectors and the other process must be a majority.
 * 4. A member that was cut off may have admitted a clone, whose boot count then spreads by gossip. The established
 *    process refutes it with a higher count, as in SWIM. The clone recognises the session that it displaced, and ends.
 * 5. Two nodes that have removed each other never link: merging their states would end one side.
 * 6. A peer that knows a start which is missing from this directory's record is linked only if this node has dialled it.
 *
 * handshake-cases.ts decides each handshake. This file supplies facts for that, and remembers what handshakes have shown.
 */

import { isCoreName } from '../../common/core-names.js'
import { limits } from '../../common/limits.js'
import type { Hello, PeerView } from '../../common/network/hello.js'
import type { Membership } from '../membership/membership.js'
import { turnoutOf } from '../membership/removal-vote.js'
import {
  factsOf,
  hasHadCompany,
  isAwaited,
  isOtherLaterStart,
  isSoleMember,
  type MemberFacts,
  presentMembers,
  removed,
  type Start,
} from '../membership/state.js'
import { hostOf } from '../membership/table.js'
import type { HandshakeAction, IdentityFacts, RollbackAction } from './handshake-cases.js'

/** An objection lapses after this time. A refused node dials again within ten seconds. */
const OBJECTION_MS = 15_000

/** The links of this node, as the failure detector sees them. */
export interface Links {
  readonly ids: readonly string[]
  helloOf(id: string): Hello | undefined
  isUp(id: string): boolean
  heardMs(id: string): number | undefined
  /** True after a pause of this process or a silence of the peer, until the link has been shown to work. */
  owesRoundTrip(id: string): boolean
  /** The highest challenge that the linked process has answered, or 0. */
  challengeAnswered(id: string): number
}

export type IdentityEffect =
  /** Ping the linked process of this member with this number. */
  | { readonly kind: 'challenge'; readonly peer: string; readonly number: number }
  /** This process was refused, because the first process of its member runs. */
  | { readonly kind: 'clone-refused'; readonly hello: Hello }
  /** This process was refused: it called from a new address, and knows a start that is missing from the record. */
  | { readonly kind: 'unverified'; readonly hello: Hello }
  /** This node belongs to another cluster with the same id. `cause`: why there are two. */
  | { readonly kind: 'split'; readonly hello: Hello; readonly cause: 'removal' | 'copy' }
  /** Raise this node's boot count to `boot`, then call `refuted`. */
  | { readonly kind: 'refute'; readonly boot: number }
  | { readonly kind: 'unlink'; readonly peer: string }
  /** Another process of this member runs, and this one must end. */
  | { readonly kind: 'is-clone'; readonly wasEstablished: boolean }
  /** Members know a later start, whose process does not run: this directory is an old copy. */
  | { readonly kind: 'is-outdated'; readonly boot: number; readonly hello: Hello | undefined }

interface Objection {
  /** `later`: it knows a start that this directory does not. The others are the claims of `PeerView`. */
  readonly claim: 'later' | Exclude<PeerView['claim'], 'none'>
  readonly hello: Hello
  readonly boot: number
  readonly firstMs: number
  readonly lastMs: number
}

/** By the objector's node id. */
type Objections = ReadonlyMap<string, Objection>

/** A process that asked for a link in the place of another. */
interface Caller {
  readonly firstMs: number
  challenge?: { readonly holder: Hello; readonly number: number }
  /** The first process answered the challenge. This one stays refused when that one restarts. */
  isClone: boolean
}

export class IdentityGuard {
  readonly #membership: Membership
  readonly #links: Links
  readonly #earlier: readonly Start[]
  /** The last session that this directory has gossiped. It may be missing from `#earlier`. */
  readonly #lastSession: string
  readonly #hearMs: number
  readonly #startedMs: number
  /** The address of this directory's last start, if this one has another. */
  readonly #movedFrom: string | undefined
  readonly #objections = new Map<string, Objection>()
  /** By `startName`, the oldest first. */
  readonly #callers = new Map<string, Caller>()
  /** Members whose objection a majority has outlasted. */
  readonly #apart = new Set<string>()
  /** Members whose known address has failed since their last link. */
  readonly #unreachable = new Set<string>()
  /** By member: the last start that was linked. The link may have ended before gossip told of that start. */
  readonly #linkedStarts = new Map<string, string>()
  /** Sessions of this member whose place this process has taken. */
  readonly #displaced = new Set<string>()
  readonly #refuted = new Set<string>()
  #isEstablished = false
  #refuting: string | undefined
  #challenges = 0
  #mutualRemovalMs = Number.NEGATIVE_INFINITY
  #cloneRefusedMs = Number.NEGATIVE_INFINITY

  /** `earlier`: the latest starts of this directory. `hearMs`: how long untried members are waited for. */
  constructor(
    membership: Membership,
    links: Links,
    earlier: readonly Start[],
    hearMs: number,
    nowMs: number,
  ) {
    this.#earlier = earlier
    this.#membership = membership
    this.#links = links
    this.#hearMs = hearMs
    this.#startedMs = nowMs
    const { state, self, own } = membership
    const before = factsOf(state, self) ?? own
    this.#movedFrom = before.peerAddress === own.peerAddress ? undefined : before.peerAddress
    this.#lastSession = before.session
    this.#displace(before.session)
  }

  get isEstablished(): boolean {
    return this.#isEstablished
  }

  /** The objection that keeps this node from serving clients, if any. */
  get doubt(): Pick<Objection, 'claim' | 'hello'> | undefined {
    return this.#isEstablished ? undefined : this.#objections.values().next().value
  }

  get hasObjections(): boolean {
    return this.#objections.size > 0
  }

  /** What this node says about a peer in the handshake. `theirs`: the peer's hello, once it is known. */
  viewOf(id: string, theirs: Hello | undefined): PeerView {
    const { boot = 0, session = NO_SESSION } = factsOf(this.#membership.latest, id) ?? {}
    return { boot, session, claim: this.#claimAbout(id, theirs), isApart: this.#apart.has(id) }
  }

  #claimAbout(id: string, theirs: Hello | undefined): PeerView['claim'] {
    if (removed(this.#membership.state).includes(id)) return 'removed'
    if (theirs === undefined || this.#holderInsteadOf(theirs) === undefined) return 'none'
    return this.#callers.get(startName(theirs))?.isClone === true ? 'running' : 'linked'
  }

  /** Changes nothing. `isDialled`: this node has dialled the peer. */
  factsAbout(hello: Hello, isDialled: boolean, nowMs: number): IdentityFacts {
    const { nodeId: id, boot, session, view } = hello
    const facts = factsOf(this.#membership.latest, id)
    const caller = this.#callers.get(startName(hello))
    const isKnownClone = caller?.isClone === true && facts?.session !== session
    return {
      isDialled,
      wantsToJoin: hello.clusterId === '',
      isMember: facts !== undefined,
      isRemoved: removed(this.#membership.state).includes(id),
      isEstablished: hello.isEstablished === true,
      hasOtherMajority:
        hello.isEstablished === true &&
        facts?.session !== session &&
        this.#linkedStarts.get(id) !== startName(hello) &&
        this.#isEstablished &&
        this.#hasWholeMajority(),
      isSecondProcess: isKnownClone || this.#holderInsteadOf(hello) !== undefined,
      isEarlierStart:
        facts !== undefined && session !== undefined && isOtherLaterStart(facts, { boot, session }),
      hasMoved: hello.peerAddress !== facts?.peerAddress,
      knownAddress: this.#knownAddressOf(facts),
      hasWaited: nowMs - (caller?.firstMs ?? nowMs) >= this.#hearMs,
      saysRemoved: view?.claim === 'removed',
      isRemovalFinal: view?.claim === 'removed' && this.#isRemovalFinal(hello, nowMs),
      saysApart: view?.isApart === true,
      saysUnknown: view?.boot === 0,
      objects: view !== undefined && (view.claim !== 'none' || this.#isForeign(view)),
      knowsUnrecordedStart: view !== undefined && this.#isUnrecorded(view),
      here: {
        isEstablished: this.#isEstablished,
        hadCompany: this.#hadCompany(),
        isSole: isSoleMember(this.#membership.latest, this.#membership.self),
        isWorker: isCoreName(this.#membership.own.name),
        heedsCallers: this.#heedsCallers(nowMs),
        copiesCall: nowMs - this.#cloneRefusedMs <= OBJECTION_MS,
      },
    }
  }

  /** Performs an action of a handshake's decision, if it concerns identity. */
  perform(action: HandshakeAction, hello: Hello, nowMs: number, out: IdentityEffect[]): void {
    switch (action) {
      case 'report-split':
        this.#reportSplit(hello, nowMs, out)
        break
      case 'report-unverified':
        out.push({ kind: 'unverified', hello })
        break
      case 'challenge-first-process':
        this.#challenge(hello, nowMs, out)
        break
      case 'note-removal':
        this.#object(hello, 'removed', 0, nowMs, out)
        this.establish(nowMs)
        break
      case 'note-objection':
        this.#object(hello, claimOf(hello), hello.view!.boot, nowMs, out)
        break
      case 'withdraw-objection':
        this.#objections.delete(hello.nodeId)
        break
      case 'note-displaced-session':
        if (hello.view !== undefined) this.#displace(hello.view.session)
        break
      case 'note-caller':
        this.#callerOf(hello, nowMs)
        break
      default:
        action satisfies RollbackAction
    }
  }

  #knownAddressOf(facts: MemberFacts | undefined): IdentityFacts['knownAddress'] {
    if (facts === undefined) return 'none'
    if (this.#unreachable.has(facts.id)) return 'failed'
    if (isAwaited(facts)) return 'none'
    return this.#links.helloOf(facts.id) === undefined ? 'untried' : 'linked'
  }

  /** A copy from before the first join knows no address to dial. Nor does a node that has lost its membership. */
  #heedsCallers(nowMs: number): boolean {
    return !this.#hadCompany() && (!this.#membership.confirmed || nowMs - this.#startedMs < OBJECTION_MS)
  }

  #hadCompany(): boolean {
    return hasHadCompany(this.#membership.state, this.#membership.self)
  }

  /** True for a start of this member that did not happen in this directory. */
  #isForeign(known: Start): boolean {
    if (isOtherLaterStart(known, this.#membership.own)) return true
    if (this.#refuted.has(known.session)) return false
    const own = this.#earlier.filter(({ boot }) => boot === known.boot)
    return own.length > 0 && own.every(({ session }) => session !== known.session)
  }

  /**
   * True for a start that the record can neither confirm nor refute. It may be a copy's, under the count of a start
   * that failed early here. It may also be a real one, lost in a power cut or with a disk, so it is no reason to give way.
   */
  #isUnrecorded({ boot, session }: Start): boolean {
    if (boot === 0 || session === this.#lastSession || this.#refuted.has(session)) return false
    return this.#earlier.every((start) => start.session !== session)
  }

  #reportSplit(hello: Hello, nowMs: number, out: IdentityEffect[]): void {
    const isRemoved = removed(this.#membership.state).includes(hello.nodeId)
    if (isRemoved && hello.view?.claim === 'removed') this.#mutualRemovalMs = nowMs
    out.push({ kind: 'split', hello, cause: isRemoved ? 'removal' : 'copy' })
  }

  /** True if this node must accept that this member has removed it. It is judged as if the objection were noted already. */
  #isRemovalFinal(hello: Hello, nowMs: number): boolean {
    if (this.#apart.has(hello.nodeId) || nowMs - this.#mutualRemovalMs < OBJECTION_MS) return false
    const objection = this.#objectionOf(hello, 'removed', 0, nowMs)
    const objections = new Map(this.#objections).set(hello.nodeId, objection)
    if (this.#isEstablished ? this.hasMajority() : this.#mayEstablish(objections, nowMs)) return false
    // The members that this node has removed are asked first: the removals may be mutual.
    const hasRemoved = removed(this.#membership.state).length > 0
    return nowMs - objection.firstMs >= this.#hearMs || (!hasRemoved && this.#hasTriedAll(objections))
  }

  /** A second process is called a clone once the first has answered a ping that was sent after the second called. */
  #challenge(hello: Hello, nowMs: number, out: IdentityEffect[]): void {
    const holder = this.#holderInsteadOf(hello)
    const caller = this.#callerOf(hello, nowMs)
    if (holder !== undefined && !caller.isClone) {
      if (caller.challenge?.holder !== holder) caller.challenge = { holder, number: ++this.#challenges }
      const { number } = caller.challenge
      caller.isClone = this.#links.challengeAnswered(hello.nodeId) >= number
      if (!caller.isClone) out.push({ kind: 'challenge', peer: hello.nodeId, number })
    }
    if (!caller.isClone) return
    this.#cloneRefusedMs = nowMs
    out.push(hello.view?.isApart ? { kind: 'split', hello, cause: 'copy' } : { kind: 'clone-refused', hello })
  }

  /** The linked process of the same member, if it is another one. */
  #holderInsteadOf(hello: Hello): Hello | undefined {
    const holder = this.#links.helloOf(hello.nodeId)
    const isOther = holder !== undefined && holder.clusterId !== '' && startName(holder) !== startName(hello)
    return isOther ? holder : undefined
  }

  #callerOf(hello: Hello, nowMs: number): Caller {
    const name = startName(hello)
    const caller = this.#callers.get(name) ?? { firstMs: nowMs, isClone: false }
    this.#callers.delete(name)
    this.#callers.set(name, caller)
    if (this.#callers.size > limits.members) this.#callers.delete(this.#callers.keys().next().value!)
    return caller
  }

  #object(hello: Hello, claim: Objection['claim'], boot: number, nowMs: number, out: IdentityEffect[]): void {
    if (this.#apart.has(hello.nodeId)) out.push(splitBy(hello, claim))
    this.#objections.set(hello.nodeId, this.#objectionOf(hello, claim, boot, nowMs))
  }

  #objectionOf(hello: Hello, claim: Objection['claim'], boot: number, nowMs: number): Objection {
    const { firstMs = nowMs } = this.#objections.get(hello.nodeId) ?? {}
    return { claim, hello, boot, firstMs, lastMs: nowMs }
  }

  #displace(session: string): void {
    if (session !== this.#membership.own.session && this.#displaced.size < limits.members)
      this.#displaced.add(session)
  }

  linked(hello: Hello): void {
    this.#unreachable.delete(hello.nodeId)
    if (factsOf(this.#membership.latest, hello.nodeId)) this.#linkedStarts.set(hello.nodeId, startName(hello))
    if (hello.view?.claim === 'removed') return
    this.#objections.delete(hello.nodeId)
    this.#apart.delete(hello.nodeId)
  }

  /** A dial to the member's known address has failed. */
  unreachable(id: string): void {
    this.#unreachable.add(id)
    if (this.#objections.get(id)?.claim === 'linked') this.#objections.delete(id)
  }

  /** A linked peer has gossiped a later start of this member. */
  overtaken(from: string, rival: MemberFacts, nowMs: number, out: IdentityEffect[]): void {
    if (this.#refuting !== undefined) return
    const hello = this.#links.helloOf(from)
    // Two processes that refute each other would never end.
    const isOriginal = this.#displaced.has(rival.session) || rival.peerAddress === this.#movedFrom
    if ((isOriginal && this.#isEstablished) || this.#refuted.has(rival.session))
      out.push({ kind: 'is-clone', wasEstablished: true })
    else if (!this.#isEstablished) out.push({ kind: 'is-outdated', boot: rival.boot, hello })
    else if (this.hasMajority()) {
      // After a freeze, this gossip may have waited in a link that its sender has closed. Live links bring it again.
      if (!this.#isMajority(this.#admitting().filter((id) => !this.#links.owesRoundTrip(id)))) return
      this.#refuting = rival.session
      out.push({ kind: 'refute', boot: rival.boot + 1 })
    } else if (hello !== undefined) {
      this.#object(hello, 'later', rival.boot, nowMs, out)
      out.push({ kind: 'unlink', peer: from })
    }
  }

  /** Ends a `refute`. If the count could not be saved, the next gossip brings another one. */
  refuted(isSaved: boolean): void {
    if (isSaved && this.#refuting !== undefined) this.#refuted.add(this.#refuting)
    this.#refuting = undefined
  }

  tick(nowMs: number, out: IdentityEffect[]): void {
    this.establish(nowMs)
    for (const [id, { claim, hello, firstMs, lastMs }] of this.#objections) {
      if (nowMs - lastMs > OBJECTION_MS) this.#objections.delete(id)
      // After a freeze the links look alive for a moment, so the majority must have been heard since.
      else if (
        claim !== 'linked' &&
        this.#isEstablished &&
        !this.#apart.has(id) &&
        this.hasMajority(firstMs)
      ) {
        this.#apart.add(id)
        out.push(splitBy(hello, claim))
      }
    }
    this.#giveWay(nowMs, out)
  }

  #giveWay(nowMs: number, out: IdentityEffect[]): void {
    if (this.#objections.size === 0) return
    const all = [...this.#objections.values()].filter(({ hello }) => !this.#apart.has(hello.nodeId))
    const against = all.filter(({ claim }) => claim === 'later' || claim === 'running')
    const [first] = against
    if (first === undefined) return
    if (this.#isEstablished) {
      if (this.hasMajority() || !this.#isMajority(against.map(({ hello }) => hello.nodeId))) return
    } else if (nowMs - first.firstMs < this.#hearMs && !this.#hasTriedAll(this.#objections)) return
    if (against.some(({ claim }) => claim === 'running'))
      out.push({ kind: 'is-clone', wasEstablished: this.#isEstablished })
    else if (!all.some(({ claim }) => claim === 'linked'))
      out.push({ kind: 'is-outdated', boot: first.boot, hello: first.hello })
  }

  /** Makes this node established if a majority has admitted it by now. */
  establish(nowMs: number): void {
    this.#isEstablished ||= this.#mayEstablish(this.#objections, nowMs)
  }

  #mayEstablish(objections: Objections, nowMs: number): boolean {
    const { state, self, confirmed } = this.#membership
    // A sole member is its own majority only once it has asked its seeds.
    if (!this.hasMajority() || (!confirmed && isSoleMember(state, self))) return false
    if (nowMs - this.#startedMs < this.#hearMs && !this.#hasTriedAll(objections)) return false
    // Copies that were started together would be a majority by themselves.
    const isVouchedFor = this.#links.ids.some((id) => this.#links.helloOf(id)?.isEstablished)
    if (objections.size > 0 && !isVouchedFor) return false
    // A process that this directory knows is no copy, and it still hears the original.
    const hearsOriginal = ({ claim, hello }: Objection) =>
      (claim === 'linked' || claim === 'running') &&
      factsOf(this.#membership.state, hello.nodeId)?.session === hello.session
    return this.#movedFrom === undefined || ![...objections.values()].some(hearsOriginal)
  }

  /** A founder that has always been the only member has no majority. */
  hasMajority(heardAfterMs?: number): boolean {
    return this.#hadCompany() && this.#isMajority(this.#admitting(heardAfterMs))
  }

  /** Counts only members whose processes all take part. Otherwise two majorities may share a member, but no process. */
  #hasWholeMajority(): boolean {
    const { state, self } = this.#membership
    const here = new Set([self, ...this.#admitting()])
    const partial = new Set(
      presentMembers(state).flatMap(({ id }) => (here.has(id) ? [] : hostOf(state, id))),
    )
    const whole = [...here].filter((id) => !partial.has(hostOf(state, id)))
    const { got, needed } = turnoutOf(state, whole)
    return this.#hadCompany() && got >= needed
  }

  #admitting(heardAfterMs = Number.NEGATIVE_INFINITY): readonly string[] {
    const links = this.#links
    return links.ids.filter((id) => {
      const claim = links.helloOf(id)?.view?.claim
      return claim === 'none' && links.isUp(id) && (links.heardMs(id) ?? heardAfterMs) > heardAfterMs
    })
  }

  /** True if these processes and this member are a majority of the members. */
  #isMajority(others: readonly string[]): boolean {
    const { state, self } = this.#membership
    const { got, needed } = turnoutOf(state, [self, ...others])
    return got >= needed
  }

  #hasTriedAll(objections: Objections): boolean {
    const { state, self } = this.#membership
    const isTried = (id: string) =>
      this.#links.helloOf(id) !== undefined || this.#unreachable.has(id) || objections.has(id)
    return presentMembers(state).every((facts) => facts.id === self || isAwaited(facts) || isTried(facts.id))
  }
}

/** The objection in a hello that has one. */
function claimOf({ view }: Hello): Objection['claim'] {
  return view === undefined || view.claim === 'none' ? 'later' : view.claim
}

function splitBy(hello: Hello, claim: Objection['claim']): IdentityEffect {
  return { kind: 'split', hello, cause: claim === 'removed' ? 'removal' : 'copy' }
}

const NO_SESSION = '0'.repeat(16)

/** Tells the starts of a member apart. */
function startName({ nodeId, session, boot }: Hello): string {
  return `${nodeId} ${session ?? boot}`
}
