/**
 * Delta gossip. Two copies of the membership state are compared like hash trees of one level:
 *
 *     A ── digest of the whole ──────────────▶ B     equal: done, whatever the size of the cluster
 *     A ◀── summary: a sum for each slot ──── B      64 slots for changes, 64 for facts and buckets, one for moves
 *     A ── delta: the slots that differ,
 *          and A's own summary ──────────────▶ B
 *     A ◀── delta: what A lacks, if anything ─ B
 *
 * After adopting a state, a node also sends a few peers a *rumour*: the delta from its previous state. The wire
 * messages call a delta `news`.
 *
 * Member facts and buckets can be merged into any state. Changes cannot: the progress of moves refers to all changes
 * that the sender knows, and would be misread with fewer. So changes travel with the full moves, and a node accepts
 * them only if it then knows all of the sender's changes. That holds if the delta answers its own summary, or if its
 * changes equal the sender's from before or after the rumour. Otherwise it sends its summary.
 */

import { limits } from '../../common/limits.js'
import { ByteReader, ByteWriter, readDigest64, WireError, writeDigest64 } from '../../formats/bytes.js'
import type { Digest64 } from '../../wire/messages.js'
import { decodeBuckets, encodeBuckets } from '../buckets/buckets.js'
import type { BucketRegister } from '../buckets/register.js'
import { horizonOf } from '../buckets/reserved-entries.js'
import { decodeChange, encodeChange, isPartitionCount } from './change-codec.js'
import type { Change } from './history.js'
import type { Moves } from './moves.js'
import { decodeMoves, encodeMoves } from './moves-codec.js'
import { sameDigest } from './ring.js'
import { type ClusterState, type MemberFacts, mergeChanges, movesOf, partitionsIn } from './state.js'
import { decodeFacts, encodeFacts } from './state-codec.js'
import { digest64, tableOf } from './table.js'

const COMPLETE = 1
const RING = 2

/** The changes and moves of a delta. */
interface RingDelta {
  /** Digests of all the sender's changes, before and after this delta. */
  readonly before: Digest64
  readonly after: Digest64
  readonly changes: readonly Change[]
  /** Always in full, even if no partition is moving. */
  readonly moves: Moves
}

export interface GossipDelta {
  /** True if the delta answers the receiver's summary, and so has all that the receiver lacks. */
  readonly complete: boolean
  readonly facts: readonly MemberFacts[]
  readonly buckets: readonly BucketRegister[]
  readonly ring: RingDelta | undefined
}

/** The delta from `before` to `after`, for peers whose state is close to `before`. */
export function rumour(before: ClusterState, after: ClusterState): GossipDelta {
  // Merging keeps known entries as the same objects, so identity shows what is new.
  const old = new Set<Entry>([...before.changes, ...before.facts, ...before.buckets])
  const isNew = (one: Entry) => !old.has(one)
  const changes = after.changes.filter(isNew)
  const facts = after.facts.filter(isNew)
  // A new horizon ends old settings, also those whose replacement the peer has not heard of yet.
  const hasMoved = horizonOf(before.buckets) !== horizonOf(after.buckets)
  const buckets = hasMoved ? after.buckets : after.buckets.filter(isNew)
  const same = changes.length === 0 && sameMoves(before.moves, after.moves)
  return { complete: false, facts, buckets, ring: same ? undefined : ringDelta(before, after, changes) }
}

/**
 * The entries of `state` that a peer with this summary lacks, or undefined if none. `known` includes what this node is
 * still saving, so that entries just received from the peer are not sent back.
 */
export function deltaFor(state: ClusterState, theirs: Summary, known = state): GossipDelta | undefined {
  const [mine, toBe] = [summaryOf(state), summaryOf(known)]
  const isNew = (one: Entry) => mine.mayLack(theirs, one, toBe)
  const changes = state.changes.filter(isNew)
  const facts = state.facts.filter(isNew)
  const buckets = state.buckets.filter(isNew)
  const same = changes.length === 0 && sameDigest(toBe.moves, theirs.moves)
  if (facts.length + buckets.length === 0 && same) return undefined
  return { complete: true, facts, buckets, ring: same ? undefined : ringDelta(state, state, changes) }
}

function sameMoves(a: Moves | undefined, b: Moves | undefined): boolean {
  if (a === undefined || b === undefined) return a === b
  return sameDigest(digestOf(a), digestOf(b))
}

function digestOf(moves: Moves): Digest64 {
  const writer = new ByteWriter(1024)
  encodeMoves(writer, moves)
  return digest64(writer.take())
}

function ringDelta(before: ClusterState, after: ClusterState, changes: readonly Change[]): RingDelta {
  return { before: changesOf(before), after: changesOf(after), changes, moves: movesOf(after) }
}

function changesOf({ birth, changes }: ClusterState): Digest64 {
  return tableOf(birth, changes).digest
}

/** Turns a delta into a state to merge. `lacks`: its changes were skipped, as they depend on unknown ones. */
export function applyDelta(
  state: ClusterState,
  news: GossipDelta,
): { readonly state: ClusterState; readonly lacks: boolean } {
  const { ring, facts, buckets } = news
  const known = changesOf(state)
  const fits =
    ring === undefined || news.complete || sameDigest(known, ring.before) || sameDigest(known, ring.after)
  if (ring === undefined || !fits) return { state: { ...state, facts, buckets }, lacks: !fits }
  const changes = mergeChanges(state.changes, ring.changes)
  // A peer may leave out a split that it assumes this node knows.
  if (ring.moves.current.length > partitionsIn(state.birth, changes))
    return { state: { ...state, facts, buckets }, lacks: true }
  return { state: { birth: state.birth, changes, facts, buckets, moves: ring.moves }, lacks: false }
}

export function encodeDelta(news: GossipDelta): Uint8Array {
  const { complete, facts, buckets, ring } = news
  const writer = new ByteWriter(512)
  writer.u8((complete ? COMPLETE : 0) | (ring === undefined ? 0 : RING))
  writer.u32(facts.length)
  for (const one of facts) encodeFacts(writer, one, true)
  encodeBuckets(writer, buckets)
  if (ring === undefined) return writer.take()
  writeDigest64(writer, ring.before)
  writeDigest64(writer, ring.after)
  writer.u32(ring.changes.length)
  for (const one of ring.changes) encodeChange(writer, one, true)
  writer.u32(ring.moves.current.length)
  encodeMoves(writer, ring.moves)
  return writer.take()
}

/** Throws WireError for malformed bytes. */
export function decodeDelta(bytes: Uint8Array): GossipDelta {
  const reader = new ByteReader(bytes)
  const flags = reader.u8()
  if (flags > (COMPLETE | RING)) throw new WireError('news with unknown flags')
  const complete = (flags & COMPLETE) !== 0
  const facts: MemberFacts[] = []
  for (let left = reader.count(40); left > 0; left--) facts.push(decodeFacts(reader, true))
  const buckets = decodeBuckets(reader)
  if ((flags & RING) === 0) {
    reader.end()
    return { complete, facts, buckets, ring: undefined }
  }
  const [before, after] = [readDigest64(reader), readDigest64(reader)]
  const changes: Change[] = []
  for (let left = reader.count(40); left > 0; left--) changes.push(decodeChange(reader, true))
  const partitions = reader.u32()
  if (!isPartitionCount(partitions))
    throw new WireError('the number of partitions is not a power of two in range')
  const moves = decodeMoves(reader, partitions)
  reader.end()
  return { complete, facts, buckets, ring: { before, after, changes, moves } }
}

export type Entry = Change | MemberFacts | BucketRegister

const SLOTS = limits.gossipSlots
/** The slots of changes, the slots of facts and buckets, and one sum for the moves. */
const SUMMARY_BYTES = (2 * SLOTS + 1) * 8
const NOTHING: Digest64 = { high: 0, low: 0 }

/** A summary as on the wire: two words per slot, then the moves. */
export interface Summary {
  readonly words: Uint32Array
  readonly moves: Digest64
}

/**
 * A fixed-size summary of a state. Changes, facts and buckets are hashed into slots, and a slot's sum is
 * the XOR of their digests. Equal sums mean equal contents: 64 bits rule out chance collisions among a cluster's
 * entries.
 */
class StateSummary implements Summary {
  readonly words = new Uint32Array(4 * SLOTS)
  readonly moves: Digest64
  readonly #slots = new Map<Entry, number>()

  constructor(state: ClusterState) {
    for (const one of state.changes)
      this.#add(
        one,
        0,
        bytesOf((writer) => encodeChange(writer, one, true)),
      )
    for (const one of state.facts)
      this.#add(
        one,
        SLOTS,
        bytesOf((writer) => encodeFacts(writer, one, true)),
      )
    for (const one of state.buckets)
      this.#add(
        one,
        SLOTS,
        bytesOf((writer) => encodeBuckets(writer, [one])),
      )
    const { moves } = state
    this.moves = moves === undefined ? NOTHING : digest64(bytesOf((writer) => encodeMoves(writer, moves)))
  }

  /** True if the entry's slot differs in `other`. If `known` is given, its sums are compared instead of these. */
  mayLack(other: Summary, one: Entry, known: Summary = this): boolean {
    const slot = this.#slots.get(one)
    return slot !== undefined && [2 * slot, 2 * slot + 1].some((at) => known.words[at] !== other.words[at])
  }

  #add(one: Entry, from: number, bytes: Uint8Array): void {
    const digest = digest64(bytes)
    const slot = from + (digest.low % SLOTS)
    this.#slots.set(one, slot)
    this.words[2 * slot]! ^= digest.high
    this.words[2 * slot + 1]! ^= digest.low
  }
}

function bytesOf(write: (writer: ByteWriter) => void): Uint8Array {
  const writer = new ByteWriter(256)
  write(writer)
  return writer.take()
}

const SUMMARIES = new WeakMap<ClusterState, StateSummary>()

/** Computed once per state, and only when gossip finds a difference. */
export function summaryOf(state: ClusterState): StateSummary {
  return SUMMARIES.getOrInsertComputed(state, () => new StateSummary(state))
}

export function encodeSummary({ words, moves }: Summary): Uint8Array {
  const bytes = new DataView(new ArrayBuffer(SUMMARY_BYTES))
  for (const [at, word] of [...words, moves.high, moves.low].entries()) bytes.setUint32(4 * at, word, true)
  return new Uint8Array(bytes.buffer)
}

/** Throws WireError for a wrong length. */
export function decodeSummary(bytes: Uint8Array): Summary {
  if (bytes.length !== SUMMARY_BYTES) throw new WireError('a summary of another length')
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  const all = Uint32Array.from({ length: SUMMARY_BYTES / 4 }, (_, at) => view.getUint32(4 * at, true))
  return { words: all.subarray(0, 4 * SLOTS), moves: { high: all[4 * SLOTS]!, low: all[4 * SLOTS + 1]! } }
}
