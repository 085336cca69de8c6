/**
 * Answers a peer's anti-entropy requests. It keeps no state from one request to the next.
 *
 * An answer leaves only when the rows that it rests on are on disk, because a former owner drops its own rows on the
 * strength of it (cleanup.ts). Lists of keys come from scans, which wait for the disk themselves.
 */

import { limits } from '../../../common/limits.js'
import { DIGEST_BYTES, digestOf } from '../../../kernel/index.js'
import type { Clock } from '../../../ports/clock.js'
import { COPYING_ROOT, type ListedRow, relate } from '../../../protocol/anti-entropy/exchange.js'
import { chunkOf } from '../../../protocol/anti-entropy/schedule.js'
import { digestOfRoots, RING_BITS, type Trees } from '../../../protocol/anti-entropy/trees.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { sameDigest } from '../../../protocol/membership/ring.js'
import type { EntropyMessage } from '../../../wire/anti-entropy.js'
import {
  type Digest64,
  ReplicaStatus,
  type SegmentKeys,
  type SegmentRows,
  type SegmentRowsFound,
  type TreeNodes,
  type TreePosition,
  type TreeRoots,
} from '../../../wire/messages.js'
import type { InFlightTracker } from '../../1-base/in-flight-tracker.js'
import type { StorageGuard } from '../../1-base/storage/index.js'
import { type Replica, readEach } from '../../2-local/replica/replica.js'
import type { OutgoingRow, StreamThrottle } from '../../4-upkeep/streaming/stream-throttle.js'
import type { SegmentLister } from './segment-lister.js'

const NOTHING = new Uint8Array(0)

export interface ExchangeResponderDeps {
  readonly clock: Clock
  readonly throttle: StreamThrottle
  readonly guard: StorageGuard
  readonly membership: Membership
  readonly replica: Replica
  readonly trees: Trees
  readonly lister: SegmentLister
  /** Rows that were read and not yet sent. */
  readonly reads: InFlightTracker
  /** The partitions that this node and the peer both own in the current ring, ascending. */
  shared(peer: string): readonly number[]
  /** True if this chunk should wait for hint replay to the peer. */
  waits(peer: string, chunk: number): boolean
  /** True if this node is copying the partition. */
  isCopying(partition: number): boolean
  /** True while cleanup drops rows of it, which its tree still shows. */
  isDropping(partition: number): boolean
  reply(to: string, message: EntropyMessage): void
  /** Called when a peer has compared this chunk's roots with ours. */
  compared(peer: string, chunk: number, same: boolean): void
  /** Called when a peer is refused because this node cannot build its trees or list its keys. */
  scanFailed(peer: string): void
}

export class ExchangeResponder {
  readonly #deps: ExchangeResponderDeps
  /** Peers with a read in progress. Each may have one at a time. */
  readonly #reading = new Set<string>()

  constructor(deps: ExchangeResponderDeps) {
    this.#deps = deps
  }

  roots(from: string, { id, ring, chunk, digest }: TreeRoots): void {
    const { trees, shared, waits, reply, compared, isCopying } = this.#deps
    const partitions = chunkOf(shared(from), chunk)
    const none = partitions.length === 0 ? ReplicaStatus.refused : undefined
    const busy = waits(from, chunk) ? ReplicaStatus.overloaded : undefined
    const refused = this.#refusal(ring, partitions) ?? none ?? busy
    if (refused === ReplicaStatus.unavailable) this.#deps.scanFailed(from)
    if (refused !== undefined) {
      reply(from, { type: 'treeRootsFound', id, status: refused, incomplete: true, roots: NOTHING })
      return
    }
    const roots = trees.roots(partitions)
    const same = digestOfRoots(roots).equals(digest)
    compared(from, chunk, same)
    const incomplete =
      this.#isIncomplete || partitions.some((partition) => trees.hasUnreadableRows(partition))
    for (const [index, partition] of partitions.entries())
      if (!same && isCopying(partition)) roots.set(COPYING_ROOT, index * COPYING_ROOT.length)
    const found = same ? { status: ReplicaStatus.same, roots: NOTHING } : { status: ReplicaStatus.ok, roots }
    this.#whenDurable({ type: 'treeRootsFound', id, incomplete, ...found }, (answer) => reply(from, answer))
  }

  nodes(from: string, { id, ring, places }: TreeNodes): void {
    const { trees, reply } = this.#deps
    const refused =
      this.#refusal(
        ring,
        places.map(({ partition }) => partition),
      ) ?? this.#misplaced(places)
    if (refused !== undefined) {
      reply(from, { type: 'treeNodesFound', id, status: refused, incomplete: true, nodes: NOTHING })
      return
    }
    const nodes = places.map(({ partition, level, node }) => trees.below(partition, level, node))
    const found = { status: ReplicaStatus.ok, incomplete: this.#isIncomplete, nodes: Buffer.concat(nodes) }
    this.#whenDurable({ type: 'treeNodesFound', id, ...found }, (answer) => reply(from, answer))
  }

  keys(from: string, { id, ring, from: start, segments }: SegmentKeys): void {
    const { lister, membership, reply } = this.#deps
    const many = segments.length > limits.exchangeSegments
    const wrong = many || segments.some((segment) => segment >= 2 ** RING_BITS)
    const refused = this.#refusal(ring, []) ?? this.#busy(from) ?? (wrong ? ReplicaStatus.refused : undefined)
    const fail = (status: ReplicaStatus) =>
      reply(from, { type: 'segmentKeysFound', id, status, incomplete: true, next: NOTHING, keys: [] })
    if (refused !== undefined) {
      fail(refused)
      return
    }
    this.#reading.add(from)
    const ticket = membership.gate.ticket()
    lister.list({ kind: 'list-segments', segments, from: start, to: NOTHING }, ({ failed, rows, next }) => {
      this.#reading.delete(from)
      if (failed) {
        this.#deps.scanFailed(from)
        fail(ReplicaStatus.unavailable)
      } else {
        const [incomplete, keys] = [!membership.gate.countsAll(ticket), rows.map(keyOf)]
        reply(from, { type: 'segmentKeysFound', id, status: ReplicaStatus.ok, incomplete, next, keys })
      }
    })
  }

  rows(from: string, { id, ring, keys }: SegmentRows): void {
    const { guard, membership, replica, reads, throttle } = this.#deps
    const wrong = keys.length === 0 || keys.length > limits.exchangeRows
    const refused = this.#refusal(ring, []) ?? this.#busy(from) ?? (wrong ? ReplicaStatus.refused : undefined)
    if (refused !== undefined) {
      this.#deps.reply(from, { type: 'segmentRowsFound', id, status: refused, incomplete: true, rows: [] })
      return
    }
    this.#reading.add(from)
    const begun = reads.enter()
    const ticket = membership.gate.ticket()
    const answers: { wants: boolean; object: Uint8Array }[] = []
    let [bytes, incomplete] = [0, false]
    const rowKeys = keys.map(({ rowKey }) => rowKey)
    const maxBytes = Math.min(limits.exchangeBytes, throttle.pieceBytes)
    // Read as many rows as fit into one answer, and at least one.
    readEach({ guard, replica }, rowKeys, {
      kind: 'exchange',
      each: ({ object, known, incomplete: lacksVersions }, index) => {
        const answer = relate(known ? object : undefined, keys[index]!.metadata)
        answers.push(answer)
        incomplete ||= !known || lacksVersions
        bytes += answer.object.length
        return bytes < maxBytes
      },
      done: () => {
        incomplete ||= !rowKeys.every((rowKey) => membership.gate.counts(ticket, rowKey))
        const rows = answers.map(({ object }, index) => ({ rowKey: rowKeys[index]!, object }))
        const message = {
          type: 'segmentRowsFound',
          id,
          status: ReplicaStatus.ok,
          incomplete,
          rows: answers,
        } as const
        this.#whenDurable<SegmentRowsFound>(message, (answer) =>
          this.#send(from, rows.filter(isSent), answer, () => reads.leave(begun)),
        )
      },
    })
  }

  #whenDurable<Answer extends EntropyMessage & { status: ReplicaStatus }>(
    answer: Answer,
    send: (answer: Answer) => void,
  ): void {
    this.#deps.guard.whenDurable((durable) =>
      send(durable ? answer : { ...answer, status: ReplicaStatus.unavailable }),
    )
  }

  /** Sends through the stream throttle. The answer is dropped if it waits until the peer has given up. */
  #send(from: string, rows: readonly OutgoingRow[], message: SegmentRowsFound, gone: () => void): void {
    const { clock, throttle, reply } = this.#deps
    const untilMs = clock.monotonicMs() + limits.exchangeAnswerMs
    const drop = () => {
      this.#reading.delete(from)
      gone()
    }
    const leave = () => {
      this.#reading.delete(from)
      reply(from, message)
      gone()
    }
    throttle.send('asked', rows, { leave, drop, isWanted: () => clock.monotonicMs() < untilMs })
  }

  /** For answers from the trees, which are read at once. */
  get #isIncomplete(): boolean {
    const { gate } = this.#deps.membership
    return !gate.isWhole
  }

  /** The status to refuse with, if these partitions cannot be compared now. */
  #refusal(ring: Digest64, partitions: readonly number[]): ReplicaStatus | undefined {
    const { membership, guard, trees } = this.#deps
    if (!sameDigest(ring, membership.ring.holdersDigest)) return ReplicaStatus.stale
    const { partitions: count } = trees.shape
    if (partitions.some((partition) => partition >= count)) return ReplicaStatus.refused
    if (partitions.some(this.#deps.isDropping)) return ReplicaStatus.overloaded
    const ready = guard.state === 'open' && partitions.every((partition) => trees.isReady(partition))
    return ready ? undefined : ReplicaStatus.unavailable
  }

  #misplaced(places: readonly TreePosition[]): ReplicaStatus | undefined {
    const { shape } = this.#deps.trees
    const sound = places.every(({ level, node }) => level < shape.depth && node < shape.width(level))
    return sound && places.length <= limits.exchangePlaces ? undefined : ReplicaStatus.refused
  }

  #busy(peer: string): ReplicaStatus | undefined {
    return this.#reading.has(peer) ? ReplicaStatus.overloaded : undefined
  }
}

function keyOf({ rowKey, object }: ListedRow): { rowKey: Uint8Array; digest: Uint8Array } {
  return { rowKey, digest: object === undefined ? new Uint8Array(DIGEST_BYTES) : digestOf(object) }
}

function isSent({ object }: OutgoingRow): boolean {
  return object.length > 0
}
