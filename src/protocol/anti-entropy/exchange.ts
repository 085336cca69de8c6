/**
 * One anti-entropy exchange: two replicas find the rows in which they differ, and merge them (paper 4.7).
 *
 *     this node                                      the peer
 *     digest over the roots of a chunk     ──▶
 *                                          ◀──       "same" (the end), or its roots
 *     children of these tree nodes?        ──▶       … level by level, only below differences
 *     keys of these segments?              ──▶
 *                                          ◀──       keys with the digests of their objects
 *     differing keys, with our metadata    ──▶
 *                                          ◀──       objects that we lack, and which of ours it wants
 *     rows that the peer lacks             ──▶       merges them
 *
 * A partition that either side is still copying is left out. The peer says so by a root of all ones.
 *
 * A move uses the same steps, but takes nothing. A former owner hands a partition over (`HAND_OVER`) from below the roots.
 * Moves and refills go on if the peer's disk is full, and report the partitions of which it still lacks rows.
 *
 * Rows are never overwritten: on both sides the key queue merges them with the present row. The comparison is often
 * out of date, which at worst sends a row needlessly. The peer keeps no state between requests, so an exchange can
 * stop at any point.
 *
 * One request is in flight at a time, each with its own id. A late or duplicate answer would otherwise lead down the
 * wrong branch. Differing tree nodes are visited depth first, which keeps their list short: each adds at most eight,
 * and segments are processed as soon as they fill a message.
 */

import { limits } from '../../common/limits.js'
import { compareMetadata, metadataOf, objectDigest, RELATION } from '../../kernel/index.js'
import {
  type Digest64,
  type Message,
  type MessageType,
  ReplicaStatus,
  type SegmentRowsFound,
  type TreePosition,
} from '../../wire/messages.js'
import type { Effect, Input } from '../effects.js'
import { digestOfRoots, type Trees } from './trees.js'

const NODE_BYTES = 16
const NOTHING = new Uint8Array(0)

/** In place of the root of a partition that is being copied. */
export const COPYING_ROOT = Buffer.alloc(NODE_BYTES, 0xff)

/** In place of a chunk's number: the partitions are not held here, and the peer is to get what it lacks of them. */
export const HAND_OVER = -1

export interface ExchangeTask {
  /** The id of the exchange and of its first request. */
  readonly id: number
  /** Gives the ids of further requests. */
  nextId(): number
  readonly peer: string
  /** The digest of all partitions' holders. */
  readonly ring: Digest64
  /** The ring digest to send with a write of this row. */
  ringOf(rowKey: Uint8Array): Digest64
  readonly chunk: number
  /** The chunk's partitions, ascending. The peer computes the same list. */
  readonly partitions: readonly number[]
  /** Orders differing partitions: the lowest rank first, and among equals the last partition. */
  rankOf(partition: number): number
  /** True if the partition is not to be compared, as while this node copies it. */
  leavesOut(partition: number): boolean
  /** `give`: for a move, which takes no rows. `take`: for a refill, which need not give any. */
  readonly purpose: 'repair' | 'give' | 'take'
  /** The timeout for each answer. */
  readonly answerMs: number
  readonly deadlineMs: number
}

export interface ListSegments {
  readonly kind: 'list-segments'
  readonly segments: readonly number[]
  /** Empty = the first row. */
  readonly from: Uint8Array
  /** Exclusive; empty = to the end. */
  readonly to: Uint8Array
}

export interface Listed {
  readonly kind: 'listed'
  readonly failed: boolean
  readonly rows: readonly ListedRow[]
  /** Where the list goes on; empty = nothing more. */
  readonly next: Uint8Array
}

export type ExchangeInput = Input | Listed

export type ExchangeEffect =
  | Extract<Effect, { kind: 'send' | 'merge' }>
  | ListSegments
  | { readonly kind: 'ended'; readonly outcome: ExchangeOutcome }

export interface ExchangeOutcome {
  /**
   * `same`: the root digests matched. `repaired`: all differences were exchanged. Any other result is why it stopped
   * early: `late` (its deadline), `silent`, `lost`, `storage`, or the peer's status.
   */
  readonly result: 'same' | 'repaired' | 'late' | 'silent' | 'lost' | 'storage' | keyof typeof ReplicaStatus
  /** Partitions whose roots differed. */
  readonly differing: number
  /** Those of them that were left out, as when one side is copying them. */
  readonly skipped: readonly number[]
  /** Present if the peer's disk was full: the partitions of which it may still lack rows. */
  readonly unsent?: ReadonlySet<number>
  /** Rows taken from the peer, and sent to it. */
  readonly pulled: number
  readonly pushed: number
  /** Segments that differed although all their keys agreed, because of writes in flight or a wrong tree. */
  readonly falseAlarms: number
  /** The peer may lack rows or could not read some, so a refill cannot rely on this exchange. */
  readonly doubtful: boolean
}

/** Segments whose keys are being compared, from a row key on. */
interface Round {
  readonly segments: readonly number[]
  readonly from: Uint8Array
  readonly found: number
}

export class Exchange {
  readonly task: ExchangeTask
  /** The id of the request in flight. */
  question: number
  readonly #trees: Trees
  /** Inner tree nodes that differ. */
  #nodes: TreePosition[] = []
  /** Segments that differ, counted over the ring. */
  #segments: number[] = []
  #round: Round | undefined
  #theirs: { readonly keys: readonly FoundKey[]; readonly next: Uint8Array } | undefined
  #toPull: Difference[] = []
  #toPush: Difference[] = []
  /** The subjects of the request in flight. */
  #askedNodes: readonly TreePosition[] = []
  #askedRows: readonly Difference[] = []
  #merging = 0
  #storing = 0
  #expects: MessageType | undefined
  #untilMs = 0
  /** When the last page of keys was compared, and the time that has gone into pages within one range. */
  #listedMs = 0
  #withinRangesMs = 0
  #ended = false
  #differing = 0
  readonly #skipped: number[] = []
  /** Set once the peer has refused a row for lack of space. */
  #unsent: Set<number> | undefined
  #pulled = 0
  #pushed = 0
  #falseAlarms = 0
  #doubtful = false
  /** A local tree became stale, so part of it was skipped. */
  #stale = false

  constructor(task: ExchangeTask, trees: Trees) {
    this.task = task
    this.question = task.id
    this.#trees = trees
  }

  start(nowMs: number, out: ExchangeEffect[]): void {
    const { ring, chunk, partitions } = this.task
    if (chunk === HAND_OVER) {
      this.#nodes = partitions.map((partition) => ({ partition, level: 0, node: 0 }))
      return this.#next(nowMs, out)
    }
    const digest = digestOfRoots(this.#trees.roots(partitions))
    this.#ask({ type: 'treeRoots', id: this.question, ring, chunk, digest }, 'treeRootsFound', nowMs, out)
  }

  step(input: ExchangeInput, nowMs: number, out: ExchangeEffect[]): void {
    if (this.#ended) return
    switch (input.kind) {
      case 'answer':
        if (input.from === this.task.peer && this.#isAsked(input.message))
          this.#answered(input.message, nowMs, out)
        return
      case 'listed':
        if (this.#theirs !== undefined) this.#listed(input, nowMs, out)
        return
      case 'committed':
        this.#merged(input.fault === undefined, nowMs, out)
        return
      case 'unsent':
      case 'lost':
        if (input.to === this.task.peer) this.#end('lost', out)
        return
      default:
    }
  }

  /** Call often. */
  tick(nowMs: number, out: ExchangeEffect[]): void {
    if (!this.#ended && nowMs >= this.#untilMs) this.#end('silent', out)
  }

  /** Call while rows wait in the stream throttle, so that the peer is not timed out for rows that it never got. */
  extendTimeout(nowMs: number): void {
    this.#untilMs = nowMs + this.task.answerMs
  }

  /** The ring has changed, or the node has no time for it. */
  abandon(out: ExchangeEffect[]): void {
    if (!this.#ended) this.#end('stale', out)
  }

  get #onlyGives(): boolean {
    return this.task.purpose === 'give'
  }

  #isAsked(message: Message): boolean {
    return message.type === this.#expects && 'id' in message && message.id === this.question
  }

  #answered(message: Message, nowMs: number, out: ExchangeEffect[]): void {
    if ('incomplete' in message && message.incomplete) this.#doubtful = true
    switch (message.type) {
      case 'treeRootsFound':
        if (message.status === ReplicaStatus.same) this.#end('same', out)
        else if (this.#accepts(message.status, out)) this.#rootsFound(message.roots, nowMs, out)
        return
      case 'treeNodesFound':
        if (this.#accepts(message.status, out)) this.#nodesFound(message.nodes, nowMs, out)
        return
      case 'segmentKeysFound':
        if (this.#accepts(message.status, out)) this.#keysFound(message.keys, message.next, nowMs, out)
        return
      case 'segmentRowsFound':
        if (this.#accepts(message.status, out)) this.#rowsFound(message.rows, nowMs, out)
        return
      case 'replicaWritten':
        this.#written(message.status, nowMs, out)
        return
      default:
    }
  }

  /** An answer does not say which row of the batch it is for. */
  #written(status: ReplicaStatus, nowMs: number, out: ExchangeEffect[]): void {
    if (status === ReplicaStatus.full && this.task.purpose !== 'repair') this.#withhold(this.#askedRows)
    else if (this.#accepts(status, out)) this.#pushed++
    else return
    if (--this.#storing === 0) this.#next(nowMs, out)
  }

  /** The peer has no room for these rows. A move need not look further into their partitions. */
  #withhold(rows: readonly Difference[]): void {
    const { shape } = this.#trees
    const unsent = this.#unsent ?? new Set()
    this.#unsent = unsent
    for (const { rowKey } of rows) unsent.add(shape.partitionOf(rowKey))
    if (!this.#onlyGives) return
    const isOpen = (segment: number) => !unsent.has(shape.partitionOfSegment(segment))
    this.#nodes = this.#nodes.filter(({ partition }) => !unsent.has(partition))
    this.#segments = this.#segments.filter(isOpen)
    if (this.#round?.segments.some(isOpen) === false) this.#round = undefined
  }

  #accepts(status: ReplicaStatus, out: ExchangeEffect[]): boolean {
    if (status === ReplicaStatus.ok || status === ReplicaStatus.buffered) return true
    const names = Object.keys(ReplicaStatus) as (keyof typeof ReplicaStatus)[]
    this.#end(names.find((name) => ReplicaStatus[name] === status)!, out)
    return false
  }

  #rootsFound(roots: Uint8Array, nowMs: number, out: ExchangeEffect[]): void {
    const { partitions } = this.task
    if (roots.length !== partitions.length * NODE_BYTES) return this.#end('refused', out)
    const mine = this.#trees.roots(partitions)
    partitions.forEach((partition, index) => {
      const [from, to] = [index * NODE_BYTES, (index + 1) * NODE_BYTES]
      if (mine.compare(roots, from, to, from, to) === 0) return
      this.#differing++
      if (this.task.leavesOut(partition) || COPYING_ROOT.compare(roots, from, to) === 0)
        this.#skipped.push(partition)
      else this.#nodes.push({ partition, level: 0, node: 0 })
    })
    // They are taken from the end.
    const { rankOf } = this.task
    this.#nodes.sort((one, other) => rankOf(other.partition) - rankOf(one.partition))
    this.#next(nowMs, out)
  }

  /** Picks the next step. Later stages go first. */
  #next(nowMs: number, out: ExchangeEffect[]): void {
    if (this.#unsent !== undefined) this.#withhold(this.#toPush.splice(0))
    if (nowMs >= this.task.deadlineMs + this.#withinRangesMs) this.#end('late', out)
    else if (this.#toPush.length > 0) this.#push(nowMs, out)
    else if (this.#toPull.length > 0) this.#askRows(nowMs, out)
    else if (this.#round !== undefined) this.#askKeys(this.#round, nowMs, out)
    else if (this.#segments.length >= limits.exchangeSegments) this.#beginRound(nowMs, out)
    else if (this.#nodes.length > 0) this.#askNodes(nowMs, out)
    else if (this.#segments.length > 0) this.#beginRound(nowMs, out)
    else this.#end(this.#stale ? 'unavailable' : 'repaired', out)
  }

  #askNodes(nowMs: number, out: ExchangeEffect[]): void {
    const { ring } = this.task
    const places = this.#nodes.splice(-limits.exchangePlaces)
    this.#askedNodes = places
    this.#ask({ type: 'treeNodes', id: this.#nextQuestion(), ring, places }, 'treeNodesFound', nowMs, out)
  }

  #nodesFound(nodes: Uint8Array, nowMs: number, out: ExchangeEffect[]): void {
    const { shape } = this.#trees
    const asked = this.#askedNodes
    const sizes = asked.map(({ level }) => shape.fan(level) * NODE_BYTES)
    if (nodes.length !== sizes.reduce((sum, size) => sum + size, 0)) return this.#end('refused', out)
    let at = 0
    asked.forEach((place, index) => {
      const theirs = nodes.subarray(at, at + sizes[index]!)
      at += sizes[index]!
      this.#descend(place, theirs)
    })
    this.#next(nowMs, out)
  }

  #descend({ partition, level, node }: TreePosition, theirs: Uint8Array): void {
    if (!this.#trees.isReady(partition)) {
      this.#stale = true
      return
    }
    for (const below of this.#trees.differing(partition, level, node, theirs)) {
      if (level + 1 < this.#trees.shape.depth) this.#nodes.push({ partition, level: level + 1, node: below })
      else this.#segments.push(this.#trees.shape.ringSegment(partition, below))
    }
  }

  #beginRound(nowMs: number, out: ExchangeEffect[]): void {
    const segments = this.#segments.splice(-limits.exchangeSegments).sort((left, right) => left - right)
    this.#askKeys({ segments, from: NOTHING, found: 0 }, nowMs, out)
  }

  #askKeys(round: Round, nowMs: number, out: ExchangeEffect[]): void {
    const { ring } = this.task
    const { segments, from } = round
    this.#round = round
    this.#ask(
      { type: 'segmentKeys', id: this.#nextQuestion(), ring, from, segments },
      'segmentKeysFound',
      nowMs,
      out,
    )
  }

  /** Lists the same segments locally, up to the end of the peer's list. */
  #keysFound(keys: readonly FoundKey[], next: Uint8Array, nowMs: number, out: ExchangeEffect[]): void {
    const { segments, from } = this.#round!
    const goesOn = next.length === 0 || Buffer.compare(next, from) > 0
    if (!goesOn || !isSorted(keys, from)) return this.#end('refused', out)
    this.#theirs = { keys, next }
    this.#expects = undefined
    this.#untilMs = nowMs + this.task.answerMs
    out.push({ kind: 'list-segments', segments, from, to: next })
  }

  #listed({ failed, rows, next }: Listed, nowMs: number, out: ExchangeEffect[]): void {
    const theirs = this.#theirs!
    const round = this.#round!
    this.#theirs = undefined
    if (failed) return this.#end('storage', out)
    // Both lists are whole up to where the shorter one ends.
    const end = earlierEnd(next, theirs.next)
    // The trees cannot tell where in a large group an exchange has stopped. If it ran out of time there, each later one
    // would begin the group again, and none would reach its end.
    if (end.length > 0 && end[0] === round.from[0] && end[1] === round.from[1])
      this.#withinRangesMs += nowMs - this.#listedMs
    this.#listedMs = nowMs
    const { wants, gives } = differences(rows, theirs.keys, end)
    if (theirs.keys.some(isUnreadable)) this.#doubtful = true
    if (this.task.chunk === HAND_OVER && rows.some(({ object }) => object === undefined))
      this.#doubtful = true
    this.#toPull.push(...(this.#onlyGives ? wants.filter(({ object }) => object !== undefined) : wants))
    this.#toPush.push(...gives)
    const found = round.found + wants.length + gives.length
    this.#round = end.length > 0 ? { ...round, from: end, found } : undefined
    if (this.#round === undefined && found === 0) this.#falseAlarms += round.segments.length
    this.#next(nowMs, out)
  }

  #askRows(nowMs: number, out: ExchangeEffect[]): void {
    const { ring } = this.task
    const asked = this.#toPull.splice(0, limits.exchangeRows)
    const keys = asked.map(({ rowKey, object }) => ({ rowKey, metadata: metadataOf(object) }))
    this.#askedRows = asked
    this.#ask({ type: 'segmentRows', id: this.#nextQuestion(), ring, keys }, 'segmentRowsFound', nowMs, out)
  }

  #rowsFound(rows: SegmentRowsFound['rows'], nowMs: number, out: ExchangeEffect[]): void {
    const asked = this.#askedRows
    if (rows.length === 0 || rows.length > asked.length) return this.#end('refused', out)
    this.#toPull.unshift(...asked.slice(rows.length))
    this.#expects = undefined
    this.#untilMs = nowMs + this.task.answerMs
    rows.forEach(({ wants, object }, index) => {
      const difference = asked[index]!
      if (wants && difference.object !== undefined) this.#toPush.push(difference)
      if (object.length === 0 || this.#onlyGives) return
      this.#merging++
      const { rowKey } = difference
      out.push({ kind: 'merge', conversation: this.task.id, rowKey, object, isOfJob: true })
    })
    if (this.#merging === 0) this.#next(nowMs, out)
  }

  #merged(stored: boolean, nowMs: number, out: ExchangeEffect[]): void {
    if (!stored) return this.#end('storage', out)
    this.#pulled++
    if (--this.#merging === 0) this.#next(nowMs, out)
  }

  /** Sends one batch of rows. The peer answers each when it is durable. */
  #push(nowMs: number, out: ExchangeEffect[]): void {
    const { peer: to, ringOf } = this.task
    const id = this.#nextQuestion()
    this.#expects = 'replicaWritten'
    this.#untilMs = nowMs + this.task.answerMs
    const leftMs = this.task.answerMs
    const batch: Difference[] = []
    this.#askedRows = batch
    for (let bytes = 0; bytes < limits.exchangeBytes && this.#storing < limits.exchangeRows;) {
      const difference = this.#toPush.shift()
      if (difference === undefined) break
      const { rowKey, object = NOTHING } = difference
      bytes += object.length
      this.#storing++
      batch.push(difference)
      const message = {
        type: 'replicaWrite',
        id,
        leftMs,
        ring: ringOf(rowKey),
        rowKey,
        object,
        durable: true,
      } as const
      out.push({ kind: 'send', conversation: id, to, message })
    }
  }

  #nextQuestion(): number {
    this.question = this.task.nextId()
    return this.question
  }

  #ask(message: Message, expects: MessageType, nowMs: number, out: ExchangeEffect[]): void {
    this.#expects = expects
    this.#untilMs = nowMs + this.task.answerMs
    out.push({ kind: 'send', conversation: this.question, to: this.task.peer, message })
  }

  #end(result: ExchangeOutcome['result'], out: ExchangeEffect[]): void {
    this.#ended = true
    const [differing, pulled, pushed] = [this.#differing, this.#pulled, this.#pushed]
    const [skipped, falseAlarms, doubtful] = [this.#skipped, this.#falseAlarms, this.#doubtful]
    const unsent = this.#unsent && { unsent: this.#unsent }
    out.push({
      kind: 'ended',
      outcome: { result, differing, skipped, pulled, pushed, falseAlarms, doubtful, ...unsent },
    })
  }
}

/** The outcome of an exchange that could not start because one of its trees is being built. */
export const NOT_BEGUN: ExchangeOutcome = {
  result: 'unavailable',
  differing: 0,
  skipped: [],
  pulled: 0,
  pushed: 0,
  falseAlarms: 0,
  doubtful: false,
}

const DIGEST_BYTES = 16

/** A local row of a segment. `object` is undefined if it is unreadable. */
export interface ListedRow {
  readonly rowKey: Uint8Array
  readonly object: Uint8Array | undefined
}

/** A key as a peer lists it, with the digest of its object; all zero: unreadable there. */
export interface FoundKey {
  readonly rowKey: Uint8Array
  readonly digest: Uint8Array
}

/** A key that differs, with the local object. */
export interface Difference {
  readonly rowKey: Uint8Array
  readonly object: Uint8Array | undefined
}

export interface Differences {
  /** The peer has something that may be new here. */
  readonly wants: readonly Difference[]
  /** The peer has nothing, or nothing that it can read. */
  readonly gives: readonly Difference[]
}

/** Compares two ascending lists of the same segments up to `end` (empty = all), and tells which side may lack each key. */
export function differences(
  mine: readonly ListedRow[],
  theirs: readonly FoundKey[],
  end: Uint8Array,
): Differences {
  const wants: Difference[] = []
  const gives: Difference[] = []
  let at = 0
  const onlyTheirs = (until: Uint8Array): void => {
    for (; at < theirs.length && isBefore(theirs[at]!.rowKey, until); at++)
      if (!isUnreadable(theirs[at]!)) wants.push({ rowKey: theirs[at]!.rowKey, object: undefined })
  }
  for (const row of mine) {
    if (!isBefore(row.rowKey, end)) break
    onlyTheirs(row.rowKey)
    const key = theirs[at]
    const same = key !== undefined && Buffer.compare(key.rowKey, row.rowKey) === 0
    if (same) at++
    if (!same || isUnreadable(key)) {
      if (row.object !== undefined) gives.push(row)
    } else if (row.object === undefined || !hasDigest(row.object, key.digest)) wants.push(row)
  }
  onlyTheirs(end)
  return { wants, gives }
}

function isBefore(rowKey: Uint8Array, end: Uint8Array): boolean {
  return end.length === 0 || Buffer.compare(rowKey, end) < 0
}

export function isUnreadable({ digest }: FoundKey): boolean {
  return digest.every((byte) => byte === 0)
}

const scratch = new Uint8Array(DIGEST_BYTES)

function hasDigest(object: Uint8Array, digest: Uint8Array): boolean {
  objectDigest(object, scratch)
  return Buffer.compare(scratch, digest) === 0
}

/** The lower of two upper bounds. Empty means unbounded. */
export function earlierEnd(one: Uint8Array, other: Uint8Array): Uint8Array {
  if (one.length === 0 || other.length === 0) return one.length === 0 ? other : one
  return Buffer.compare(one, other) < 0 ? one : other
}

/** True if the keys ascend and none is before `from`. */
export function isSorted(keys: readonly FoundKey[], from: Uint8Array): boolean {
  return keys.every(({ rowKey }, index) => {
    const before = keys[index - 1]?.rowKey
    return before === undefined ? Buffer.compare(rowKey, from) >= 0 : Buffer.compare(rowKey, before) > 0
  })
}

/** Compares the responder's object with the requester's metadata (empty = no row), and decides which side sends. */
export function relate(
  object: Uint8Array | undefined,
  metadata: Uint8Array,
): { readonly wants: boolean; readonly object: Uint8Array } {
  if (object === undefined) return { wants: metadata.length > 0, object: NOTHING }
  if (metadata.length === 0) return { wants: false, object }
  switch (compareMetadata(object, metadata)) {
    case RELATION.FIRST_NEWER:
      return { wants: false, object }
    case RELATION.SECOND_NEWER:
      return { wants: true, object: NOTHING }
    default:
      // Concurrent, or the same versions in different bytes: both sides merge.
      return { wants: true, object }
  }
}
