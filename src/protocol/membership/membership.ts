/**
 * One node's copy of the membership state, and the gossip that keeps it up to date (paper 4.8.1).
 *
 * A state is first persisted, then adopted, then gossiped, so a node never acts on a state that is not on its disk.
 * Every second the node compares digests with one random peer. It sends a change at once as a delta to a few peers,
 * which pass it on (gossip.ts).
 */

import { limits } from '../../common/limits.js'
import { WireError } from '../../formats/bytes.js'
import { splitRowKey } from '../../kernel/index.js'
import type { GossipNews, Message } from '../../wire/messages.js'
import { bucketProperties, nextRegister } from '../buckets/buckets.js'
import { countSettings, DroppedBuckets } from '../buckets/dropped-buckets.js'
import type { BucketProperties } from '../buckets/register.js'
import { storedRegisters } from '../buckets/reserved-entries.js'
import type { QuorumChoice } from '../coordinator/quorum.js'
import { layoutOf, withEarlierRelease } from '../groups/layout.js'
import { ReadGate } from '../replica/read-gate.js'
import {
  applyDelta,
  decodeDelta,
  decodeSummary,
  deltaFor,
  encodeDelta,
  encodeSummary,
  type GossipDelta,
  rumour,
  type Summary,
  summaryOf,
} from './gossip.js'
import { Ring, sameDigest } from './ring.js'
import {
  type ClusterState,
  factsOf,
  isOtherLaterStart,
  type MemberFacts,
  mergeStates,
  removed,
  withBucket,
  withFacts,
} from './state.js'
import { decodeState, encodeState, stateDigest } from './state-codec.js'
import { digest64, digestText } from './table.js'

const GOSSIP_EVERY_MS = 1000
const NO_SUMMARY = new Uint8Array(0)
const EMPTY_DELTA: GossipDelta = { complete: true, facts: [], buckets: [], ring: undefined }

export type MembershipEffect =
  /** Write these bytes, then call `persisted`. One at a time. */
  | { readonly kind: 'persist'; readonly state: Uint8Array }
  /** A new state has taken effect. `ringChanged`: the placement differs. */
  | { readonly kind: 'adopted'; readonly ringChanged: boolean }
  | { readonly kind: 'tell'; readonly to: string; readonly message: Message }
  /** Gossip what is new in the adopted state to a few peers. */
  | { readonly kind: 'spread'; readonly news: () => Message }
  /** A peer knows a later start of this member (identity.ts). Its message was not merged. */
  | { readonly kind: 'overtaken'; readonly from: string; readonly rival: MemberFacts }
  /** The registers of dropped bucket properties are being freed. */
  | { readonly kind: 'freed'; readonly buckets: number }
  /** A peer has confirmed that it knows no later boot of this node. */
  | { readonly kind: 'confirmed' }

export class Membership {
  readonly self: string
  /** Says whether a local read counts. It follows `own` and `ring`. */
  readonly gate: ReadGate
  #adopted: ClusterState
  #ring: Ring
  #buckets: ReadonlyMap<string, BucketProperties>
  #encoded: Uint8Array
  #digest: Uint8Array
  readonly #heard = new DecodedStateCache()
  /** Merged but not adopted: being written, and to be written next. */
  #writing: ClusterState | undefined
  #next: ClusterState | undefined
  /** This node's facts. They are gossiped once a peer confirms that they are the latest, or at once if it is alone. */
  #own: MemberFacts
  #confirmed = false
  #isKnownToHaveLeft = false
  #gossipAtMs = 0
  /** The same rumour arrives from several peers, and is merged only once. */
  readonly #rumours = new SeenRumours()
  readonly #dropped: DroppedBuckets

  constructor(adopted: ClusterState, own: MemberFacts) {
    this.self = own.id
    this.#adopted = adopted
    this.#own = own
    this.#ring = new Ring(adopted)
    this.gate = new ReadGate(own.id, this.#ring, !own.incomplete)
    this.#buckets = bucketProperties(adopted.buckets)
    this.#encoded = encodeState(adopted)
    this.#digest = stateDigest(adopted)
    this.#heard.own(this.#encoded, adopted)
    this.#dropped = new DroppedBuckets(own.id)
    this.#dropped.adopted(adopted, this.#digest)
  }

  get state(): ClusterState {
    return this.#adopted
  }

  /** True while a state is being saved. */
  get isAdopting(): boolean {
    return this.#writing !== undefined
  }

  /** The adopted state plus all that is still being saved. New changes must build on this. */
  get latest(): ClusterState {
    return this.#next ?? this.#writing ?? this.#adopted
  }

  get ring(): Ring {
    return this.#ring
  }

  /** Bucket properties, keyed by `bucketText`. */
  get buckets(): ReadonlyMap<string, BucketProperties> {
    return this.#buckets
  }

  get encoded(): Uint8Array {
    return this.#encoded
  }

  /** A 16-byte digest of the whole adopted state. */
  get digest(): Uint8Array {
    return this.#digest
  }

  get own(): MemberFacts {
    return this.#own
  }

  get confirmed(): boolean {
    return this.#confirmed
  }

  /** True if this node is about to adopt its own removal or replacement. It must serve no more data. */
  get isOut(): boolean {
    const ahead = this.#next ?? this.#writing
    return ahead !== undefined && removed(ahead).includes(this.self)
  }

  /** This node has recorded that it left. */
  get hasLeft(): boolean {
    return this.#adopted.moves?.left.includes(this.self) === true
  }

  /** True once a peer that has not left itself has saved that this node left. That peer will tell the others. */
  get isKnownToHaveLeft(): boolean {
    return this.#isKnownToHaveLeft
  }

  /** True if all of `state` is on the disk. */
  hasAdopted(state: ClusterState): boolean {
    const adopted = this.#adopted
    return state === adopted || Buffer.compare(encodeState(mergeStates(adopted, state)), this.#encoded) === 0
  }

  /** Merges `state` into what this node knows. False when nothing new was in it. */
  offer(state: ClusterState, out: MembershipEffect[]): boolean {
    const base = this.latest
    const merged = mergeStates(base, state)
    if (Buffer.compare(encodeState(merged), encodeState(base)) === 0) return false
    // In the same write that may replace the last facts of an earlier release.
    this.#next = layoutOf(base).hadEarlierRelease ? withEarlierRelease(merged) : merged
    this.#persistNext(out)
    return true
  }

  /**
   * Sets a bucket's properties, or drops them (undefined). Returns a stamp: the change has taken effect when the
   * adopted state has that stamp or a later one.
   */
  setBucket(bucket: string, properties: BucketProperties | undefined, out: MembershipEffect[]): number {
    const known = this.latest
    const register = nextRegister(known.buckets, this.self, bucket, properties)
    this.offer(storedRegisters(register, known.buckets).reduce(withBucket, known), out)
    return register.stamp
  }

  /** Call when the state of the last `persist` effect is on the disk. */
  persisted(out: MembershipEffect[]): void {
    const before = this.#ring.digest
    const [old, now] = [this.#adopted, this.#writing!]
    this.#adopted = now
    this.#writing = undefined
    this.#ring = new Ring(this.#adopted, this.#ring)
    this.gate.place(this.#ring)
    this.#buckets = bucketProperties(this.#adopted.buckets)
    this.#encoded = encodeState(this.#adopted)
    this.#digest = stateDigest(this.#adopted)
    this.#heard.own(this.#encoded, this.#adopted)
    this.#dropped.adopted(this.#adopted, this.#digest)
    const ringChanged = before.high !== this.#ring.digest.high || before.low !== this.#ring.digest.low
    out.push({ kind: 'adopted', ringChanged })
    out.push({ kind: 'spread', news: () => deltaMessage(rumour(old, now)) })
    this.#persistNext(out)
  }

  /** Updates this node's facts (after a start, fence or rebuild) as a new revision of this boot. */
  describeSelf(change: Partial<MemberFacts>, out: MembershipEffect[]): void {
    this.#own = { ...this.#own, ...change, revision: this.#own.revision + 1 }
    this.gate.setWhole(!this.#own.incomplete)
    if (this.#confirmed) this.offer(withFacts(this.#adopted, this.#own), out)
  }

  /** Marks this node's identity as confirmed. A sole or newly joined member needs no peer for that. */
  confirm(out: MembershipEffect[]): void {
    if (this.#confirmed) return
    this.#confirmed = true
    out.push({ kind: 'confirmed' })
    this.offer(withFacts(this.#adopted, this.#own), out)
  }

  /** Call often; `chance` is a random integer, `peers` are those connected. */
  tick(nowMs: number, peers: readonly string[], chance: number, out: MembershipEffect[]): void {
    this.#freeDropped(out)
    if (nowMs < this.#gossipAtMs || peers.length === 0) return
    this.#gossipAtMs = nowMs + GOSSIP_EVERY_MS
    this.greet(peers[chance % peers.length]!, out)
    const { collector } = this.#dropped
    if (collector !== undefined && peers.includes(collector)) this.greet(collector, out)
  }

  #freeDropped(out: MembershipEffect[]): void {
    const before = this.latest
    const freed = this.#confirmed ? this.#dropped.free(before) : undefined
    if (freed === undefined) return
    out.push({
      kind: 'freed',
      buckets: countSettings(before.buckets).dropped - countSettings(freed.buckets).dropped,
    })
    this.offer(freed, out)
  }

  /** Starts a gossip exchange with one peer. This is also the first message on a new connection. */
  greet(peer: string, out: MembershipEffect[]): void {
    out.push({ kind: 'tell', to: peer, message: { type: 'gossipDigest', id: 0, digest: this.#digest } })
  }

  /** Throws WireError for a malformed message. */
  message(from: string, message: Message, out: MembershipEffect[]): void {
    if (message.type === 'gossipDigest') {
      this.#dropped.shown(from, message.digest)
      const same = Buffer.compare(message.digest, this.#digest) === 0
      if (same) this.#peerKnowsNothingLater(from, this.#adopted, out)
      else this.#ask(from, out)
    } else if (message.type === 'gossipState') this.learn(from, message.state, message.final, out)
    else if (message.type === 'gossipSummary') this.#compare(from, decodeSummary(message.summary), out)
    else if (message.type === 'gossipNews') this.#hear(from, message, out)
  }

  /** Asks a peer for a delta by sending it this node's summary. */
  #ask(peer: string, out: MembershipEffect[]): void {
    const summary = encodeSummary(summaryOf(this.#adopted))
    out.push({ kind: 'tell', to: peer, message: { type: 'gossipSummary', id: 0, summary } })
  }

  /** Answers even if the peer lacks nothing, because then this node lacks something. */
  #compare(peer: string, theirs: Summary, out: MembershipEffect[]): void {
    const news = deltaFor(this.#adopted, theirs) ?? EMPTY_DELTA
    const summary = encodeSummary(summaryOf(this.#adopted))
    out.push({ kind: 'tell', to: peer, message: { ...deltaMessage(news), summary } })
  }

  #hear(from: string, message: GossipNews, out: MembershipEffect[]): void {
    if (message.summary.length === 0 && this.#rumours.has(message.news)) return
    const news = decodeDelta(message.news)
    if (this.#isOvertaken(from, news.facts, out)) return
    this.#peerKnowsLeft(from, news.ring?.moves.left)
    const heard = applyDelta(this.#adopted, news)
    this.offer(heard.state, out)
    if (!heard.lacks) this.#rumours.add(message.news)
    if (message.summary.length > 0) this.#answer(from, decodeSummary(message.summary), out)
    else if (heard.lacks) this.#ask(from, out)
  }

  /** The last step of an exchange: the peer has sent its delta and summary, and gets what it lacks. */
  #answer(peer: string, theirs: Summary, out: MembershipEffect[]): void {
    const own = factsOf(this.#adopted, this.self)
    // The peer either has the same facts about this node, or has just sent its own.
    const mine = summaryOf(this.#adopted)
    if (sameDigest(mine.moves, theirs.moves)) this.#peerKnowsLeft(peer, this.#adopted.moves?.left)
    if (own !== undefined && !mine.mayLack(theirs, own)) this.confirm(out)
    const known = this.#next ?? this.#writing ?? this.#adopted
    const news = deltaFor(this.#adopted, theirs, known)
    if (news !== undefined) out.push({ kind: 'tell', to: peer, message: deltaMessage(news) })
  }

  /** Merges a peer's whole state. Unless `final`, sends this node's state back if that has more. */
  learn(from: string, bytes: Uint8Array, final: boolean, out: MembershipEffect[]): boolean {
    const heard = this.#heard.of(bytes)
    const theirs = heard.state
    if (theirs.birth.clusterId !== this.#adopted.birth.clusterId)
      throw new WireError('the state of another cluster')
    if (this.#isOvertaken(from, theirs.facts, out)) return false
    this.#peerKnowsNothingLater(from, theirs, out)
    const news = !heard.isKnown && this.offer(theirs, out)
    heard.isKnown = true
    if (!final && !news && this.#theyLack(heard))
      out.push({ kind: 'tell', to: from, message: this.#stateMessage() })
    return news
  }

  /** Merges the state of a peer whose ring differs, and at once sends the peer what it lacks. */
  compareWith(from: string, bytes: Uint8Array, out: MembershipEffect[]): void {
    this.learn(from, bytes, true, out)
    if (this.#theyLack(this.#heard.of(bytes)))
      out.push({ kind: 'tell', to: from, message: this.#stateMessage() })
  }

  /** True if the peer's state lacks part of the adopted one. */
  #theyLack(heard: DecodedState): boolean {
    const adopted = this.#adopted
    // The adopted state includes the peer's, so any difference is something that the peer lacks.
    if (this.#writing === undefined && this.#next === undefined)
      return Buffer.compare(this.#encoded, heard.bytes) !== 0
    if (heard.lack?.of !== adopted) {
      const theyLack = Buffer.compare(encodeState(mergeStates(adopted, heard.state)), heard.bytes) !== 0
      heard.lack = { of: adopted, theyLack }
    }
    return heard.lack.theyLack
  }

  #isOvertaken(from: string, theirs: readonly MemberFacts[], out: MembershipEffect[]): boolean {
    const rival = theirs.find(({ id }) => id === this.self)
    if (rival === undefined || !isOtherLaterStart(rival, this.#own)) return false
    out.push({ kind: 'overtaken', from, rival })
    return true
  }

  #peerKnowsNothingLater(peer: string, theirs: ClusterState, out: MembershipEffect[]): void {
    this.#peerKnowsLeft(peer, theirs.moves?.left)
    if (factsOf(theirs, this.self) !== undefined) this.confirm(out)
  }

  /** Two nodes that have both left must not exit on each other's word: no member that stays may have heard of it. */
  #peerKnowsLeft(peer: string, left: readonly string[] | undefined): void {
    if (left?.includes(this.self) && !left.includes(peer)) this.#isKnownToHaveLeft = true
  }

  #stateMessage(): Message {
    return { type: 'gossipState', id: 0, final: true, state: this.#encoded }
  }

  #persistNext(out: MembershipEffect[]): void {
    if (this.#writing !== undefined || this.#next === undefined) return
    this.#writing = this.#next
    this.#next = undefined
    out.push({ kind: 'persist', state: encodeState(this.#writing) })
  }
}

/** A bucket's properties, if any are set. */
export function propertiesOf(membership: Membership, bucket: Uint8Array): BucketProperties | undefined {
  const { buckets } = membership
  return buckets.size === 0 ? undefined : buckets.get(bucketText(bucket))
}

/** True if the bucket of this row has `resolve: newest`. */
export function resolvesNewest(membership: Membership, rowKey: Uint8Array): boolean {
  return membership.buckets.size > 0 && propertiesOf(membership, splitRowKey(rowKey).bucket)?.newest === true
}

/** Caps a numeric quorum at `n`: there may be fewer members than the N under which it was set. */
export function clampQuorum(choice: QuorumChoice | undefined, n: number): QuorumChoice | undefined {
  return typeof choice === 'number' ? Math.min(choice, n) : choice
}

export function bucketText({ buffer, byteOffset, length }: Uint8Array): string {
  return Buffer.from(buffer, byteOffset, length).toString('latin1')
}

function deltaMessage(news: GossipDelta): GossipNews {
  return { type: 'gossipNews', id: 0, summary: NO_SUMMARY, news: encodeDelta(news) }
}

const CACHED_STATES = 16

interface DecodedState {
  readonly bytes: Uint8Array
  readonly state: ClusterState
  /** True once merged. The local state only grows, so one merge is enough. */
  isKnown: boolean
  /** The cached result of `#theyLack`, and the adopted state that it holds for. */
  lack: { readonly of: ClusterState; readonly theyLack: boolean } | undefined
}

/**
 * Recently received states. While partitions move, every answer from a peer with another ring
 * carries a state, so the same bytes arrive many times.
 */
class DecodedStateCache {
  readonly #heard: DecodedState[] = []

  /** Throws WireError for malformed bytes. */
  of(bytes: Uint8Array): DecodedState {
    const known = this.#heard.find((heard) => Buffer.compare(heard.bytes, bytes) === 0)
    return known ?? this.#add(bytes, decodeState(bytes))
  }

  /** Adds this node's own state, which needs no merge when a peer sends it. */
  own(bytes: Uint8Array, state: ClusterState): void {
    this.#add(bytes, state).isKnown = true
  }

  #add(bytes: Uint8Array, state: ClusterState): DecodedState {
    // Copied, because the bytes are part of a frame that may be large.
    const heard: DecodedState = { bytes: Uint8Array.from(bytes), state, isKnown: false, lack: undefined }
    if (this.#heard.push(heard) > CACHED_STATES) this.#heard.shift()
    return heard
  }
}

/** Digests of recent rumours. The state only grows, so a repeated rumour adds nothing. */
class SeenRumours {
  readonly #names = new Set<string>()

  has(rumour: Uint8Array): boolean {
    return this.#names.has(rumourKey(rumour))
  }

  add(rumour: Uint8Array): void {
    this.#names.add(rumourKey(rumour))
    const [oldest] = this.#names
    if (this.#names.size > limits.rumoursRemembered && oldest !== undefined) this.#names.delete(oldest)
  }
}

function rumourKey(rumour: Uint8Array): string {
  return digestText(digest64(rumour))
}
