/**
 * Schedules anti-entropy exchanges.
 *
 * The partitions that two nodes share are compared in chunks. Both number the chunks alike, since they use the same
 * ring. The node with the lower id starts the exchange, so a pair never runs it twice. A chunk is due periodically
 * with jitter, soon after the peer returns, and soon after an interrupted exchange.
 */
import { backoffMs } from '../../common/backoff.js'
import { limits } from '../../common/limits.js'
import { nextInTurn } from '../background/next-in-turn.js'
import type { ExchangeOutcome } from './exchange.js'

/** The delay when differences are likely: the peer has returned, or an exchange ran out of time. */
const SOON_MS = 1_000
/** The delay after a failure. It doubles each time, up to the normal interval. */
const RETRY_MS = 2_000
const MAX_RETRY_MS = 1_024 * RETRY_MS

export interface Chunk {
  readonly peer: string
  readonly chunk: number
  readonly partitions: readonly number[]
  dueMs: number
  failures: number
}

/** The partitions that each other owner shares with this node, ascending. */
export function sharedPartitions(
  owners: readonly (readonly string[])[],
  self: string,
): ReadonlyMap<string, readonly number[]> {
  const shared = new Map<string, number[]>()
  owners.forEach((list, partition) => {
    if (!list.includes(self)) return
    for (const owner of list) {
      if (owner !== self) shared.getOrInsert(owner, []).push(partition)
    }
  })
  return shared
}

export function chunkOf(shared: readonly number[], chunk: number): readonly number[] {
  const size = limits.exchangePartitions
  return shared.slice(chunk * size, (chunk + 1) * size)
}

/** How many chunks there are. */
export function chunksOf(shared: readonly number[]): number {
  return Math.ceil(shared.length / limits.exchangePartitions)
}

export class Schedule {
  readonly #everyMs: number
  #chunks: Chunk[] = []

  /** `everyMs`: the mean interval between exchanges of one chunk. */
  constructor(everyMs: number) {
    this.#everyMs = everyMs
  }

  /** Plans for a new ring. `shared`: the partitions shared with each other owner. `chance` returns 0 to 1. */
  plan(
    self: string,
    shared: ReadonlyMap<string, readonly number[]>,
    nowMs: number,
    chance: () => number,
  ): void {
    this.#chunks = []
    for (const [peer, partitions] of shared) {
      for (let chunk = 0; self < peer && chunk < chunksOf(partitions); chunk++) {
        const dueMs = nowMs + SOON_MS * chance()
        this.#chunks.push({ peer, chunk, partitions: chunkOf(partitions, chunk), dueMs, failures: 0 })
      }
    }
  }

  peerUp(peer: string, nowMs: number, chance: () => number): void {
    for (const chunk of this.#chunks) {
      if (chunk.peer !== peer) continue
      chunk.dueMs = Math.min(chunk.dueMs, nowMs + SOON_MS * (0.5 + chance()))
      chunk.failures = 0
    }
  }

  /** The most overdue chunk that `isFree` accepts. */
  due(nowMs: number, isFree: (chunk: Chunk) => boolean): Chunk | undefined {
    return nextInTurn(this.#chunks, nowMs, isFree)
  }

  ended(chunk: Chunk, outcome: ExchangeOutcome, nowMs: number, chance: () => number): void {
    const jitter = 0.5 + chance()
    if (isWhole(outcome)) chunk.failures = 0
    chunk.dueMs = nowMs + jitter * this.#delayMs(chunk, outcome)
  }

  /** With very many chunks the round takes as long as the gaps between them. */
  get #roundMs(): number {
    return Math.max(this.#everyMs, this.#chunks.length * limits.exchangeGapMs)
  }

  #delayMs(chunk: Chunk, { result, pulled, pushed }: ExchangeOutcome): number {
    switch (result) {
      case 'same':
        return this.#roundMs
      case 'repaired':
        // Check again soon: one digest tells whether that was all.
        return pulled + pushed > 0 ? Math.min(this.#roundMs, RETRY_MS) : this.#roundMs
      case 'late':
        return SOON_MS
      default:
        return Math.min(this.#roundMs, backoffMs(chunk.failures++, RETRY_MS, MAX_RETRY_MS))
    }
  }
}

/** The partitions of a chunk that an exchange has not left out. */
export function comparedOf({ partitions }: Chunk, { skipped }: ExchangeOutcome): readonly number[] {
  return skipped.length === 0 ? partitions : partitions.filter((partition) => !skipped.includes(partition))
}

/** True if the exchange repaired every difference that existed when it began, in all partitions but those left out. */
export function isWhole({ result }: ExchangeOutcome): boolean {
  return result === 'same' || result === 'repaired'
}
