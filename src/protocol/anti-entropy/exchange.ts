/**
 * One exchange of two replicas: find the rows in which they differ by talking about few others, and bring both to the join (paper 4.7).
 *
 *     this node                                      the peer
 *     digest over the roots of a chunk     ──▶
 *                                          ◀──       same (that was all), or its roots
 *     which nodes are below these?         ──▶       … level by level, only below what differs
 *     keys of these segments?              ──▶
 *                                          ◀──       keys with the digests of their objects
 *     rows of the keys that differ, with   ──▶
 *     the skeletons of this node's own     ◀──       the object, where this node lacks something; "yours", where the peer does
 *     rows that the peer lacks             ──▶       merged there; this node has merged the others meanwhile
 *
 * Nothing is ever put in the place of anything: a row goes through the key's lane on either side, which joins it to what is there then,
 * seen by this exchange or not. So what was compared may be out of date, and often is: the worst that comes of it is a row sent for nothing.
 * The peer answers each question for itself and remembers none; an exchange that ends anywhere has only repaired less.
 *
 * One question is under way at a time, and each has a number of its own: what answers an earlier one, and comes twice or late, would lead down another
 * branch of the tree, where nothing differs. Nodes that differ are taken from the end of their list, so that the list stays short however
 * much differs: it grows by eight for each node taken, level below level, and segments are dealt with as soon as a message is full of them.
 */
import { compareMetadata, metadataOf, objectDigest, RELATION } from '../../kernel/index.js'
import { limits } from '../../limits.js'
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

export interface ExchangeTask {
  /** The number of the exchange, and of its first question. */
  readonly id: number
  /** Numbers for its other questions. */
  nextId(): number
  readonly peer: string
  /** Of what anybody holds. */
  readonly ring: Digest64
  /** What a write of this row is sent under. */
  ringOf(rowKey: Uint8Array): Digest64
  readonly chunk: number
  /** Partitions of the chunk, rising; the peer counts them likewise. */
  readonly partitions: readonly number[]
  /** In which order they are gone through, where they differ: the lowest first, and of equal ones the last. */
  rankOf(partition: number): number
  readonly deadlineMs: number
}

export interface ListSegments {
  readonly kind: 'list-segments'
  readonly segments: readonly number[]
  /** Empty = the first row. */
  readonly from: Uint8Array
  /** Excluded; empty = the last row. */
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
   * `same`: one digest told that nothing differs. `repaired`: all that differed was exchanged. Else why it was broken off: `late`, the time was up;
   * `silent`, `lost`, `storage`; or what the peer said.
   */
  readonly result: 'same' | 'repaired' | 'late' | 'silent' | 'lost' | 'storage' | keyof typeof ReplicaStatus
  /** Partitions whose roots differed. */
  readonly differing: number
  /** Rows taken from the peer, and sent to it. */
  readonly pulled: number
  readonly pushed: number
  /** Segments that differed while all their keys agreed: rows on their way, or a tree that is wrong. */
  readonly falseAlarms: number
  /** The peer may lack rows, or could not read some that were compared: it does not tell what a replica that lost rows has to know. */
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
  /** The number of the question under way. */
  question: number
  readonly #trees: Trees
  /** Nodes above the segments that differ. */
  #nodes: TreePosition[] = []
  /** Segments that differ, counted over the ring. */
  #segments: number[] = []
  #round: Round | undefined
  #theirs: { readonly keys: readonly FoundKey[]; readonly next: Uint8Array } | undefined
  /** To be asked for, and to be sent. */
  #toPull: Difference[] = []
  #toPush: Difference[] = []
  /** What the question under way is about. */
  #askedNodes: readonly TreePosition[] = []
  #askedRows: readonly Difference[] = []
  #merging = 0
  #storing = 0
  #expects: MessageType | undefined
  #untilMs = 0
  #ended = false
  #differing = 0
  #pulled = 0
  #pushed = 0
  #falseAlarms = 0
  #doubtful = false
  /** A tree here told nothing any more: what is below it was left out. */
  #stale = false

  constructor(task: ExchangeTask, trees: Trees) {
    this.task = task
    this.question = task.id
    this.#trees = trees
  }

  start(nowMs: number, out: ExchangeEffect[]): void {
    const { ring, chunk, partitions } = this.task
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

  /** Rows that it gives wait here for their turn: the peer is not to be blamed for what it has not been sent. */
  extendTimeout(nowMs: number): void {
    this.#untilMs = nowMs + limits.exchangeAnswerMs
  }

  /** The ring has changed, or the node has no time for it. */
  abandon(out: ExchangeEffect[]): void {
    if (!this.#ended) this.#end('stale', out)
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
        if (!this.#accepts(message.status, out)) return
        this.#pushed++
        if (--this.#storing === 0) this.#next(nowMs, out)
        return
      default:
    }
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
      this.#nodes.push({ partition, level: 0, node: 0 })
    })
    // They are taken from the end.
    const { rankOf } = this.task
    this.#nodes.sort((one, other) => rankOf(other.partition) - rankOf(one.partition))
    this.#next(nowMs, out)
  }

  /** What is to be done next, the last things of the chain first. */
  #next(nowMs: number, out: ExchangeEffect[]): void {
    if (nowMs >= this.task.deadlineMs) this.#end('late', out)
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

  /** Now the same keys here: up to where the peer's list ends. */
  #keysFound(keys: readonly FoundKey[], next: Uint8Array, nowMs: number, out: ExchangeEffect[]): void {
    const { segments, from } = this.#round!
    const goesOn = next.length === 0 || Buffer.compare(next, from) > 0
    if (!goesOn || !isSorted(keys, from)) return this.#end('refused', out)
    this.#theirs = { keys, next }
    this.#expects = undefined
    this.#untilMs = nowMs + limits.exchangeAnswerMs
    out.push({ kind: 'list-segments', segments, from, to: next })
  }

  #listed({ failed, rows, next }: Listed, nowMs: number, out: ExchangeEffect[]): void {
    const theirs = this.#theirs!
    const round = this.#round!
    this.#theirs = undefined
    if (failed) return this.#end('storage', out)
    // Both lists are whole up to where the shorter one ends.
    const end = earlierEnd(next, theirs.next)
    const { wants, gives } = differences(rows, theirs.keys, end)
    if (theirs.keys.some(isUnreadable)) this.#doubtful = true
    this.#toPull.push(...wants)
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
    this.#untilMs = nowMs + limits.exchangeAnswerMs
    rows.forEach(({ wants, object }, index) => {
      const difference = asked[index]!
      if (wants && difference.object !== undefined) this.#toPush.push(difference)
      if (object.length === 0) return
      this.#merging++
      const { rowKey } = difference
      out.push({ kind: 'merge', conversation: this.task.id, rowKey, object })
    })
    if (this.#merging === 0) this.#next(nowMs, out)
  }

  #merged(stored: boolean, nowMs: number, out: ExchangeEffect[]): void {
    if (!stored) return this.#end('storage', out)
    this.#pulled++
    if (--this.#merging === 0) this.#next(nowMs, out)
  }

  /** As many as may be on their way; each is answered when it is durable there. */
  #push(nowMs: number, out: ExchangeEffect[]): void {
    const { peer: to, ringOf } = this.task
    const id = this.#nextQuestion()
    this.#expects = 'replicaWritten'
    this.#untilMs = nowMs + limits.exchangeAnswerMs
    const leftMs = limits.exchangeAnswerMs
    for (let bytes = 0; bytes < limits.exchangeBytes && this.#storing < limits.exchangeRows; ) {
      const difference = this.#toPush.shift()
      if (difference === undefined) break
      const { rowKey, object = NOTHING } = difference
      bytes += object.length
      this.#storing++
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
    this.#untilMs = nowMs + limits.exchangeAnswerMs
    out.push({ kind: 'send', conversation: this.question, to: this.task.peer, message })
  }

  #end(result: ExchangeOutcome['result'], out: ExchangeEffect[]): void {
    this.#ended = true
    const [differing, pulled, pushed] = [this.#differing, this.#pulled, this.#pushed]
    const [falseAlarms, doubtful] = [this.#falseAlarms, this.#doubtful]
    out.push({ kind: 'ended', outcome: { result, differing, pulled, pushed, falseAlarms, doubtful } })
  }
}

/** How a comparison ends that is not begun: a tree of the chunk is being built. */
export const NOT_BEGUN: ExchangeOutcome = {
  result: 'unavailable',
  differing: 0,
  pulled: 0,
  pushed: 0,
  falseAlarms: 0,
  doubtful: false,
}

/** Which keys of some segments differ between two replicas, and which of the two lacks something. */

const DIGEST_BYTES = 16

/** A row of a segment as it is here; `object` undefined: unreadable. */
export interface ListedRow {
  readonly rowKey: Uint8Array
  readonly object: Uint8Array | undefined
}

/** A key as a peer lists it, with the digest of its object; all zero: unreadable there. */
export interface FoundKey {
  readonly rowKey: Uint8Array
  readonly digest: Uint8Array
}

/** A key that differs, with what this node holds. */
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

/** Two lists of the same segments, rising, up to `end` (no bytes: all). */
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

/** The earlier of two ends; no bytes are behind the last row. */
export function earlierEnd(one: Uint8Array, other: Uint8Array): Uint8Array {
  if (one.length === 0 || other.length === 0) return one.length === 0 ? other : one
  return Buffer.compare(one, other) < 0 ? one : other
}

/** Rising, and none before `from`. */
export function isSorted(keys: readonly FoundKey[], from: Uint8Array): boolean {
  return keys.every(({ rowKey }, index) => {
    const before = keys[index - 1]?.rowKey
    return before === undefined ? Buffer.compare(rowKey, from) >= 0 : Buffer.compare(rowKey, before) > 0
  })
}

/** What an answerer that holds `object` has to say to an asker that holds the object of `metadata` (no bytes: none). */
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
      // Each has something, or the same versions lie in other bytes: both join both.
      return { wants: true, object }
  }
}
