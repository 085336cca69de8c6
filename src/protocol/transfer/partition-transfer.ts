/**
 * Plans this node's partition transfers to new owners (paper 4.9; docs/internals/correctness.md).
 *
 * A new owner first copies the partition from one of the present owners (arrivals.ts). Then each older owner compares
 * hash trees with every new owner and sends the missing rows. An exchange that starts after this node adopted the
 * new table covers every row that it accepted before. Coordinators send later writes to both lists. So
 * one clean exchange with each new owner is enough, however many writes go on.
 *
 *     adopt the table ─► drain writes in flight ─► exchange with each new owner ─► record "transferred"
 *                     ─► wait for the other old owners ─► acknowledge the cutover
 *
 * An owner that stays is sent what it lacks too, unless its disk is full (full-owners.ts).
 *
 * No progress needs to survive a restart: a new exchange finds only the rows that are still missing.
 */

import type { ExchangeOutcome } from '../anti-entropy/exchange.js'
import {
  type Chunk,
  chunkOf,
  chunksOf,
  comparedOf,
  isWhole,
  sharedPartitions,
} from '../anti-entropy/schedule.js'
import { nextInTurn } from '../background/next-in-turn.js'
import { nextTransferStep, type TransferRecord } from '../membership/moves.js'
import type { Ring } from '../membership/ring.js'
import { mayMoveWithout } from './full-owners.js'

/** The retry delays after an aborted exchange, and after an inconclusive one. */
const RETRY_MS = 500
const DOUBTFUL_MS = 2_000
/** Chunks go in their order, unless one has waited this long: those that are retried could take every turn. */
const OVERDUE_MS = 30_000

/** A partition that is still being copied is compared again after an eighth of the time so far, within these bounds. */
const COPYING_MS = { least: 250, most: 30_000 }

/** The rank of a partition that this node only receives. */
const LAST = 255

interface Entry {
  readonly list: readonly string[]
  /** This node's position among the current owners. */
  readonly rank: number
  /** The peers that have the whole partition, each with its boot count at that time. */
  readonly covered: Map<string, number>
  /** The peers that had no room for what they lack. */
  readonly full: Set<string>
}

interface Comparison extends Chunk {
  /** An exchange does not count if the lists have changed since it began. */
  readonly epoch: number
}

/** The progress that can be recorded now. */
interface Due {
  readonly transferred: ReadonlyMap<number, readonly string[]>
  readonly cutoverAcked: ReadonlySet<number>
}

export class PartitionTransfer {
  readonly #self: string
  readonly #bootOf: (peer: string) => number
  readonly #entries = new Map<number, Entry>()
  #cutoverAcked: ReadonlySet<number> = new Set()
  #shared: ReadonlyMap<string, readonly number[]> = new Map()
  #partitions = 0
  #epoch = 0
  /** True once the writes that were in flight when the lists changed have finished. */
  #drained = false
  /** The inputs of the latest plan. */
  #planned: { readonly ring: Ring; readonly own: readonly TransferRecord[] } | undefined
  /** When the first exchange of this epoch began. */
  #begunMs: number | undefined
  readonly #running = new Set<Chunk>()
  readonly #retryAtMs = new Map<string, number>()

  /** `bootOf`: a peer's latest known boot count. */
  constructor(self: string, bootOf: (peer: string) => number) {
    this.#self = self
    this.#bootOf = bootOf
  }

  /** The number of partitions that this node still has to transfer. */
  get left(): number {
    return this.#entries.size
  }

  /** Plans for a new ring. If it returns true, no exchange starts until `drained` is called. */
  plan(ring: Ring, transfers: readonly TransferRecord[]): boolean {
    const own = transfers.filter(({ by }) => by === this.#self)
    if (this.#planned?.ring.moving === ring.moving && sameItems(this.#planned.own, own)) return false
    this.#planned = { ring, own }
    const cutoverAcked = new Set<number>()
    const due = new Map<number, Entry>()
    for (const [partition, lists] of ring.moving) {
      const now = nextTransferStep(this.#self, partition, lists, transfers)
      const { current, pending } = lists
      if (now === 'transfer') due.set(partition, entryOf(pending.at(-1)!.list, current.indexOf(this.#self)))
      else if (now === 'ackCutover') cutoverAcked.add(partition)
    }
    // A split renumbers the partitions. They are compared again, at the cost of one digest each.
    if (ring.partitions !== this.#partitions) this.#entries.clear()
    this.#partitions = ring.partitions
    this.#cutoverAcked = cutoverAcked
    this.#shared = due.size === 0 ? new Map() : sharedPartitions(ring.holders, this.#self)
    return this.#take(due)
  }

  /** A partition keeps its progress if its target is unchanged, because writes went to that list all along. */
  #take(due: ReadonlyMap<number, Entry>): boolean {
    let isNew = false
    for (const [partition, { list }] of this.#entries)
      if (due.get(partition)?.list.join() !== list.join()) this.#entries.delete(partition)
    for (const [partition, entry] of due) {
      if (this.#entries.has(partition)) continue
      this.#entries.set(partition, entry)
      isNew = true
    }
    if (isNew) {
      this.#epoch++
      this.#drained = false
      this.#begunMs = undefined
    }
    return isNew
  }

  /** Call when every write that was in flight at `plan` is on the disk or has failed. */
  drained(): void {
    this.#drained = true
  }

  /** The next chunk to compare with a free peer. Report the result to `ended`. */
  next(nowMs: number, isFree: (peer: string) => boolean): Chunk | undefined {
    if (!this.#drained || this.#entries.size === 0) return undefined
    const chunks: Comparison[] = []
    for (const [peer, shared] of this.#shared) {
      if (!isFree(peer)) continue
      for (let chunk = 0; chunk < chunksOf(shared); chunk++) {
        const partitions = chunkOf(shared, chunk)
        const dueMs = Math.max(this.#retryAtMs.get(`${peer} ${chunk}`) ?? 0, this.#begunMs ?? nowMs)
        chunks.push({ peer, chunk, partitions, dueMs, failures: 0, epoch: this.#epoch })
      }
    }
    const isOpen = ({ peer, partitions }: Chunk) => partitions.some((one) => this.#isOpen(one, peer))
    const next = nextInTurn(chunks, nowMs, isOpen, OVERDUE_MS)
    if (next === undefined) return undefined
    this.#begunMs ??= nowMs
    this.#running.add(next)
    return next
  }

  /**
   * The order in which partitions are sent. Several owners have the same rows, so each starts with the partitions in
   * whose list it is first. By the time it reaches the others, little is left to send. Partitions that it only
   * receives come last.
   */
  rankOf(partition: number): number {
    return this.#entries.get(partition)?.rank ?? LAST
  }

  ended(chunk: Chunk, outcome: ExchangeOutcome, nowMs: number): void {
    const { peer } = chunk
    const isCurrentEpoch = this.#running.delete(chunk) && (chunk as Comparison).epoch === this.#epoch
    const whole = isWhole(outcome)
    const isSound = whole && !outcome.doubtful && isCurrentEpoch
    const delayMs = isSound ? this.#copyingMs(outcome, nowMs) : whole ? DOUBTFUL_MS : RETRY_MS
    this.#retryAtMs.set(`${peer} ${chunk.chunk}`, nowMs + delayMs)
    if (!isSound) return
    for (const partition of comparedOf(chunk, outcome)) {
      const entry = this.#entries.get(partition)
      if (entry?.list.includes(peer) !== true) continue
      if (outcome.unsent?.has(partition)) entry.full.add(peer)
      else {
        entry.full.delete(peer)
        entry.covered.set(peer, this.#bootOf(peer))
      }
    }
  }

  /** The peers that have yet to get a partition. */
  get awaited(): readonly string[] {
    return [...this.#shared].flatMap(([peer, shared]) =>
      shared.some((one) => this.#isOpen(one, peer)) ? peer : [],
    )
  }

  /** True if this peer has yet to get the partition. */
  waitsFor(peer: string, partition: number): boolean {
    return this.#isOpen(partition, peer)
  }

  #copyingMs({ skipped, unsent }: ExchangeOutcome, nowMs: number): number {
    if (unsent !== undefined) return DOUBTFUL_MS
    if (skipped.length === 0) return 0
    return Math.max(COPYING_MS.least, Math.min(COPYING_MS.most, (nowMs - (this.#begunMs ?? nowMs)) / 8))
  }

  /** `isFullyReadable`: whether this node knows all its rows of a partition for certain. */
  due(isFullyReadable: (partition: number) => boolean): Due {
    const transferred = new Map<number, readonly string[]>()
    if (this.#drained)
      for (const [partition, { list }] of this.#entries) {
        const isOpen = list.some((peer) => peer !== this.#self && this.#isOpen(partition, peer))
        if (!isOpen && isFullyReadable(partition)) transferred.set(partition, list)
      }
    return { transferred, cutoverAcked: this.#cutoverAcked }
  }

  /** True if the peer still needs an exchange. One that has restarted since the last may have lost rows. */
  #isOpen(partition: number, peer: string): boolean {
    const entry = this.#entries.get(partition)
    if (entry?.list.includes(peer) !== true) return false
    if (entry.covered.get(peer) === this.#bootOf(peer)) return false
    const { moving, zones } = this.#planned!.ring
    return (
      !entry.full.has(peer) || !mayMoveWithout([...entry.full], this.#self, moving.get(partition)!, zones)
    )
  }
}

function sameItems<T>(a: readonly T[], b: readonly T[]): boolean {
  return a.length === b.length && a.every((item, i) => item === b[i])
}

function entryOf(list: readonly string[], place: number): Entry {
  return { list, rank: place < 0 ? LAST : place, covered: new Map(), full: new Set() }
}
