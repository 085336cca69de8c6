/**
 * One node's copy of the membership: what it has adopted, what it is about to, and how it hears of what others know (paper 4.8.1).
 *
 * Nothing is acted upon or passed on before it is on this node's disk: a state is first persisted, then adopted, then told. Every second
 * one random peer is asked to compare digests; a change is told at once: to some peers what is new in it (gossip.ts), who tell others in turn, or, where
 * they do not understand that yet (wire version 1), to everybody the whole state.
 */
import { splitRowKey } from '../../kernel/index.js'
import { limits } from '../../limits.js'
import { WireError } from '../../wire/bytes.js'
import type { GossipNews, Message } from '../../wire/messages.js'
import type { QuorumChoice } from '../coordinator/quorum.js'
import { type BucketProperties, bucketProperties, nextRegister } from './buckets.js'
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
  /** A new state is in force; `ringChanged` when the placement table differs. */
  | { readonly kind: 'adopted'; readonly ringChanged: boolean }
  | { readonly kind: 'tell'; readonly to: string; readonly message: Message }
  /** Something was adopted: `news` for some of those who understand it, `state` for all who do not. */
  | { readonly kind: 'spread'; readonly state: Message; readonly news: () => Message }
  /** Others know a later life of this identity: this directory is an old copy, or somebody else has taken the identity over. */
  | { readonly kind: 'superseded'; readonly boot: number }
  /** A peer was heard that knows no later life of this identity than this one. */
  | { readonly kind: 'confirmed' }

export class Membership {
  readonly self: string
  /** Whether a peer understands news. */
  supportsDeltas: (peer: string) => boolean = () => false
  #adopted: ClusterState
  #ring: Ring
  #buckets: ReadonlyMap<string, BucketProperties>
  #encoded: Uint8Array
  #digest: Uint8Array
  readonly #heard = new DecodedStateCache()
  /** Merged but not adopted: being written, and to be written next. */
  #writing: ClusterState | undefined
  #next: ClusterState | undefined
  /** Own facts, told once a peer has confirmed that they are the latest (or at once in a cluster of one). */
  #own: MemberFacts
  #confirmed = false
  #isKnownToHaveLeft = false
  #gossipAtMs = 0
  /** The same rumour comes from several sides; what was merged once need not be merged again. */
  readonly #rumours = new SeenRumours()

  constructor(adopted: ClusterState, own: MemberFacts) {
    this.self = own.id
    this.#adopted = adopted
    this.#own = own
    this.#ring = new Ring(adopted)
    this.#buckets = bucketProperties(adopted.buckets)
    this.#encoded = encodeState(adopted)
    this.#digest = stateDigest(adopted)
    this.#heard.own(this.#encoded, adopted)
  }

  get state(): ClusterState {
    return this.#adopted
  }

  /** A state is on its way to the disk, and will be in force when it is there. */
  get isAdopting(): boolean {
    return this.#writing !== undefined
  }

  /** The state in force and all that is about to be: what is decided anew has to go beyond it. */
  get latest(): ClusterState {
    return this.#next ?? this.#writing ?? this.#adopted
  }

  get ring(): Ring {
    return this.#ring
  }

  /** What is set for buckets, by their bytes with one character each. */
  get buckets(): ReadonlyMap<string, BucketProperties> {
    return this.#buckets
  }

  get encoded(): Uint8Array {
    return this.#encoded
  }

  /** 16 bytes over the state in force, facts and all. */
  get digest(): Uint8Array {
    return this.#digest
  }

  get own(): MemberFacts {
    return this.#own
  }

  get confirmed(): boolean {
    return this.#confirmed
  }

  /** It has heard, and is about to adopt, that it was removed or replaced: nobody is served from what it holds. */
  get isOut(): boolean {
    const ahead = this.#next ?? this.#writing
    return ahead !== undefined && removed(ahead).includes(this.self)
  }

  /** This node has recorded that it left. */
  get hasLeft(): boolean {
    return hasLeft(this.#adopted, this.self)
  }

  /** A peer has it on its disk that this node left, and will tell the others. */
  get isKnownToHaveLeft(): boolean {
    return this.#isKnownToHaveLeft
  }

  /** Merges `state` into what this node knows. False when nothing new was in it. */
  offer(state: ClusterState, out: MembershipEffect[]): boolean {
    const base = this.latest
    const merged = mergeStates(base, state)
    if (Buffer.compare(encodeState(merged), encodeState(base)) === 0) return false
    this.#next = merged
    this.#persistNext(out)
    return true
  }

  /** Sets a bucket's properties, or drops them (undefined). The stamp: it is in force here when the adopted state has that one, or a later one. */
  setBucket(bucket: string, properties: BucketProperties | undefined, out: MembershipEffect[]): number {
    const known = this.latest
    const register = nextRegister(known.buckets, this.self, bucket, properties)
    this.offer(withBucket(known, register), out)
    return register.stamp
  }

  /** The state given out with `persist` is on the disk. */
  persisted(out: MembershipEffect[]): void {
    const before = this.#ring.digest
    const [old, now] = [this.#adopted, this.#writing!]
    this.#adopted = now
    this.#writing = undefined
    this.#ring = new Ring(this.#adopted, this.#ring)
    this.#buckets = bucketProperties(this.#adopted.buckets)
    this.#encoded = encodeState(this.#adopted)
    this.#digest = stateDigest(this.#adopted)
    this.#heard.own(this.#encoded, this.#adopted)
    const ringChanged = before.high !== this.#ring.digest.high || before.low !== this.#ring.digest.low
    out.push({ kind: 'adopted', ringChanged })
    out.push({ kind: 'spread', state: this.#stateMessage(false), news: () => deltaMessage(rumour(old, now)) })
    this.#persistNext(out)
  }

  /** This node's own facts changed (start, fence, rebuilt): they count on in revisions of this boot. */
  describeSelf(change: Partial<MemberFacts>, out: MembershipEffect[]): void {
    this.#own = { ...this.#own, ...change, revision: this.#own.revision + 1 }
    if (this.#confirmed) this.offer(withFacts(this.#adopted, this.#own), out)
  }

  /** No peer need confirm (a cluster of one, or one that was just joined). */
  confirm(out: MembershipEffect[]): void {
    if (this.#confirmed) return
    this.#confirmed = true
    out.push({ kind: 'confirmed' })
    this.offer(withFacts(this.#adopted, this.#own), out)
  }

  /** Call often; `chance` is a random integer, `peers` are those connected. */
  tick(nowMs: number, peers: readonly string[], chance: number, out: MembershipEffect[]): void {
    if (nowMs < this.#gossipAtMs || peers.length === 0) return
    this.#gossipAtMs = nowMs + GOSSIP_EVERY_MS
    this.greet(peers[chance % peers.length]!, out)
  }

  /** Compares notes with one peer: also the first thing said on a new connection. */
  greet(peer: string, out: MembershipEffect[]): void {
    out.push({ kind: 'tell', to: peer, message: { type: 'gossipDigest', id: 0, digest: this.#digest } })
  }

  /** Throws WireError when the peer sent nonsense. */
  message(from: string, message: Message, out: MembershipEffect[]): void {
    if (message.type === 'gossipDigest') {
      const same = Buffer.compare(message.digest, this.#digest) === 0
      if (same) this.#peerKnowsNothingLater(this.#adopted, out)
      else if (this.supportsDeltas(from)) this.#ask(from, out)
      else out.push({ kind: 'tell', to: from, message: this.#stateMessage(false) })
    } else if (message.type === 'gossipState') this.learn(from, message.state, message.final, out)
    else if (message.type === 'gossipSummary') this.#compare(from, decodeSummary(message.summary), out)
    else if (message.type === 'gossipNews') this.#hear(from, message, out)
  }

  /** Shows a peer in short what is known here. */
  #ask(peer: string, out: MembershipEffect[]): void {
    const summary = encodeSummary(summaryOf(this.#adopted))
    out.push({ kind: 'tell', to: peer, message: { type: 'gossipSummary', id: 0, summary } })
  }

  /** Also where the peer lacks nothing: then it is this node that does. */
  #compare(peer: string, theirs: Summary, out: MembershipEffect[]): void {
    const news = deltaFor(this.#adopted, theirs) ?? EMPTY_DELTA
    const summary = encodeSummary(summaryOf(this.#adopted))
    out.push({ kind: 'tell', to: peer, message: { ...deltaMessage(news), summary } })
  }

  #hear(from: string, message: GossipNews, out: MembershipEffect[]): void {
    if (message.summary.length === 0 && this.#rumours.has(message.news)) return
    const news = decodeDelta(message.news)
    if (this.#isSuperseded(news.facts, out)) return
    if (news.ring?.moves.left.includes(this.self) === true) this.#isKnownToHaveLeft = true
    const heard = applyDelta(this.#adopted, news)
    this.offer(heard.state, out)
    if (!heard.lacks) this.#rumours.add(message.news)
    if (message.summary.length > 0) this.#answer(from, decodeSummary(message.summary), out)
    else if (heard.lacks) this.#ask(from, out)
  }

  /** The peer has told what is missing here, and what it knows: what it lacks in turn. */
  #answer(peer: string, theirs: Summary, out: MembershipEffect[]): void {
    const own = factsOf(this.#adopted, this.self)
    // It knows this node as it is known here, or has just told otherwise.
    const mine = summaryOf(this.#adopted)
    if (this.hasLeft && sameDigest(mine.moves, theirs.moves)) this.#isKnownToHaveLeft = true
    if (own !== undefined && !mine.mayLack(theirs, own)) this.confirm(out)
    const known = this.#next ?? this.#writing ?? this.#adopted
    const news = deltaFor(this.#adopted, theirs, known)
    if (news !== undefined) out.push({ kind: 'tell', to: peer, message: deltaMessage(news) })
  }

  /** A peer's whole state. Unless it was its last word, it gets ours back where that says more. */
  learn(from: string, bytes: Uint8Array, final: boolean, out: MembershipEffect[]): boolean {
    const heard = this.#heard.of(bytes)
    const theirs = heard.state
    if (theirs.birth.clusterId !== this.#adopted.birth.clusterId)
      throw new WireError('the state of another cluster')
    if (this.#isSuperseded(theirs.facts, out)) return false
    this.#peerKnowsNothingLater(theirs, out)
    const news = !heard.isKnown && this.offer(theirs, out)
    heard.isKnown = true
    if (!final && !news && this.#theyLack(heard))
      out.push({ kind: 'tell', to: from, message: this.#stateMessage(true) })
    return news
  }

  /** From a peer that counts by other lists of owners: takes its state over, and tells it at once what it lacks. */
  compareWith(from: string, bytes: Uint8Array, out: MembershipEffect[]): void {
    this.learn(from, bytes, true, out)
    if (this.#theyLack(this.#heard.of(bytes)))
      out.push({ kind: 'tell', to: from, message: this.#stateMessage(true) })
  }

  /** Something of the state in force here. */
  #theyLack(heard: DecodedState): boolean {
    const adopted = this.#adopted
    // It is known here, and all that is known is in force.
    if (this.#writing === undefined && this.#next === undefined)
      return Buffer.compare(this.#encoded, heard.bytes) !== 0
    if (heard.lack?.of !== adopted) {
      const theyLack = Buffer.compare(encodeState(mergeStates(adopted, heard.state)), heard.bytes) !== 0
      heard.lack = { of: adopted, theyLack }
    }
    return heard.lack.theyLack
  }

  #isSuperseded(theirs: readonly MemberFacts[], out: MembershipEffect[]): boolean {
    const seen = theirs.find(({ id }) => id === this.self)
    if (seen === undefined) return false
    const { boot, session } = this.#own
    const later = seen.boot > boot || (seen.boot === boot && seen.session !== session)
    if (later) out.push({ kind: 'superseded', boot: seen.boot })
    return later
  }

  #peerKnowsNothingLater(theirs: ClusterState, out: MembershipEffect[]): void {
    if (hasLeft(theirs, this.self)) this.#isKnownToHaveLeft = true
    if (factsOf(theirs, this.self) !== undefined) this.confirm(out)
  }

  #stateMessage(final: boolean): Message {
    return { type: 'gossipState', id: 0, final, state: this.#encoded }
  }

  #persistNext(out: MembershipEffect[]): void {
    if (this.#writing !== undefined || this.#next === undefined) return
    this.#writing = this.#next
    this.#next = undefined
    out.push({ kind: 'persist', state: encodeState(this.#writing) })
  }
}

/** What is set for a bucket, if anything is. */
export function propertiesOf(membership: Membership, bucket: Uint8Array): BucketProperties | undefined {
  const { buckets } = membership
  return buckets.size === 0 ? undefined : buckets.get(bucketText(bucket))
}

/** True if the bucket of this row has `resolve: newest`. */
export function resolvesNewest(membership: Membership, rowKey: Uint8Array): boolean {
  return membership.buckets.size > 0 && propertiesOf(membership, splitRowKey(rowKey).bucket)?.newest === true
}

/** A number above the copies in force means all of them: there may be fewer members than the N that it was set under. */
export function clampQuorum(choice: QuorumChoice | undefined, n: number): QuorumChoice | undefined {
  return typeof choice === 'number' ? Math.min(choice, n) : choice
}

export function bucketText({ buffer, byteOffset, length }: Uint8Array): string {
  return Buffer.from(buffer, byteOffset, length).toString('latin1')
}

function hasLeft(state: ClusterState, member: string): boolean {
  return state.moves?.left.includes(member) === true
}

function deltaMessage(news: GossipDelta): GossipNews {
  return { type: 'gossipNews', id: 0, summary: NO_SUMMARY, news: encodeDelta(news) }
}

/** States that were heard lately. While partitions move a state comes with every answer that was counted by another one, so the same bytes are heard many times. */

/** So many different ones are remembered. */
const CACHED_STATES = 16

interface DecodedState {
  readonly bytes: Uint8Array
  readonly state: ClusterState
  /** It has been merged into what this node knows, which only grows. */
  isKnown: boolean
  /** Whether it lacked something of the state that was in force then. */
  lack: { readonly of: ClusterState; readonly theyLack: boolean } | undefined
}

class DecodedStateCache {
  readonly #heard: DecodedState[] = []

  /** Throws WireError when the bytes are no state. */
  of(bytes: Uint8Array): DecodedState {
    const known = this.#heard.find((heard) => Buffer.compare(heard.bytes, bytes) === 0)
    return known ?? this.#add(bytes, decodeState(bytes))
  }

  /** This node's own state: whoever has the same says nothing new. */
  own(bytes: Uint8Array, state: ClusterState): void {
    this.#add(bytes, state).isKnown = true
  }

  #add(bytes: Uint8Array, state: ClusterState): DecodedState {
    // A copy: what was heard is part of a frame, which may be large.
    const heard: DecodedState = { bytes: Uint8Array.from(bytes), state, isKnown: false, lack: undefined }
    if (this.#heard.push(heard) > CACHED_STATES) this.#heard.shift()
    return heard
  }
}

/** Rumours that were heard lately, by their bytes: a state only grows, so hearing one again says nothing. */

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
