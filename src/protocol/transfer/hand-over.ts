/**
 * Decides when a former owner may drop its rows of a partition: once every holder has them on disk.
 *
 * The transfer has brought nearly all of them. But a row may have come here since, as a hint or a repair, and to no new
 * owner. So the partition is compared with each holder once more, and only what that lacks is sent. The proof holds
 * until a row is written here, the holders change, or the connection to one breaks: it may come back with fewer rows.
 *
 * A holder whose disk is full is passed over, if another has the rows. The cutover has left a quorum of the holders with
 * every acknowledged write, and full nodes would otherwise wait for each other to make room.
 *
 * Where hash trees prove nothing, each row is sent to all holders before it is dropped (row-transfer.ts).
 */
import { limits } from '../../common/limits.js'
import { type ExchangeOutcome, HAND_OVER } from '../anti-entropy/exchange.js'
import { type Chunk, isWhole } from '../anti-entropy/schedule.js'
import { sameNodes } from '../membership/moves.js'

const RETRY_MS = 500
const FULL_MS = 2_000
/** After so many failed comparisons in a row a holder gets the rows themselves. It may be restarting in a loop. */
const MAX_FAILURES = 60

/** A partition that this node does not hold, and has rows of. */
export interface Unowned {
  readonly partition: number
  readonly holders: readonly string[]
  /** The holders that have every row. */
  readonly covered: Set<string>
  /** The holders that had no room for what they lack. */
  readonly full: Set<string>
  /** Each row is sent before it is dropped. */
  isByRows: boolean
  /** Where cleanup goes on. It does not search from the start, which would pass over every dropped row again. */
  cursor: Uint8Array | undefined
}

interface Comparison extends Chunk {
  /** An entry that was replaced meanwhile gains nothing by it. */
  readonly entries: readonly Unowned[]
}

export class HandOver {
  readonly #entries = new Map<number, Unowned>()
  readonly #retryAtMs = new Map<string, number>()
  readonly #failures = new Map<string, number>()
  /** Partitions per exchange. An exchange that ran out of time would find the same differences again, so it is halved. */
  #atOnce: number = limits.exchangePlaces

  get isWaiting(): boolean {
    return this.#entries.size > 0
  }

  /** `canCompare`: false if this node's tree leaves rows out, or a holder's answers may rest on rows in memory. */
  add(partition: number, holders: readonly string[], canCompare: boolean): void {
    if (this.#entries.size === 0) this.#atOnce = limits.exchangePlaces
    const entry = this.#entries.get(partition) ?? {
      partition,
      holders,
      covered: new Set(),
      full: new Set(),
      isByRows: false,
      cursor: undefined,
    }
    entry.isByRows ||= !canCompare
    this.#entries.set(partition, entry)
  }

  /** Forgets the proof and the progress of a partition. */
  remove(partition: number): void {
    this.#entries.delete(partition)
  }

  /** Call with the holders of a new ring. */
  place(holders: readonly (readonly string[])[], isSplit: boolean): void {
    for (const [partition, entry] of this.#entries)
      if (isSplit || !sameNodes(entry.holders, holders[partition]!)) this.remove(partition)
  }

  distrust(peer: string): void {
    for (const { covered } of this.#entries.values()) covered.delete(peer)
  }

  /** True if its rows may be dropped without being sent. */
  isProved(entry: Unowned): boolean {
    return this.isCurrent(entry) && !entry.isByRows && openHolders(entry).length === 0
  }

  get awaited(): readonly string[] {
    return [...new Set([...this.#entries.values()].flatMap(openHolders))]
  }

  /** True if the partition stays until this peer has its rows. */
  waitsFor(peer: string, partition: number): boolean {
    const entry = this.#entries.get(partition)
    return entry !== undefined && openHolders(entry).includes(peer)
  }

  isCurrent(entry: Unowned): boolean {
    return this.#entries.get(entry.partition) === entry
  }

  /** A partition that waits for no comparison. Proved ones come first, since they need no other node. */
  nextToClean(): Unowned | undefined {
    let byRows: Unowned | undefined
    for (const entry of this.#entries.values()) {
      if (this.isProved(entry)) return entry
      if (entry.isByRows) byRows ??= entry
    }
    return byRows
  }

  /** The next partitions to compare with a free peer. Report the result to `ended`. */
  next(nowMs: number, isFree: (peer: string) => boolean): Chunk | undefined {
    const isDue = (peer: string) => nowMs >= (this.#retryAtMs.get(peer) ?? 0) && isFree(peer)
    const entries: Unowned[] = []
    let peer: string | undefined
    for (const entry of this.#entries.values()) {
      const open = entry.isByRows ? [] : openHolders(entry)
      peer ??= open.find(isDue)
      if (peer !== undefined && open.includes(peer) && entries.push(entry) >= this.#atOnce) break
    }
    if (peer === undefined) return undefined
    const partitions = entries.map(({ partition }) => partition)
    const comparison: Comparison = { peer, chunk: HAND_OVER, partitions, entries, dueMs: nowMs, failures: 0 }
    return comparison
  }

  ended(chunk: Chunk, outcome: ExchangeOutcome, nowMs: number): void {
    const { peer, entries } = chunk as Comparison
    const { result, doubtful, unsent } = outcome
    const failures = isWhole(outcome) ? 0 : (this.#failures.get(peer) ?? 0) + 1
    this.#failures.set(peer, failures)
    if (result === 'late') this.#atOnce = Math.ceil(entries.length / 2)
    const isHopeless = result === 'late' ? entries.length === 1 : failures >= MAX_FAILURES
    if (!isWhole(outcome)) this.#retryAtMs.set(peer, nowMs + RETRY_MS)
    else if (unsent !== undefined) this.#retryAtMs.set(peer, nowMs + FULL_MS)
    for (const entry of entries) {
      if (isWhole(outcome) ? doubtful : isHopeless) entry.isByRows = true
      else if (unsent?.has(entry.partition)) entry.full.add(peer)
      else if (isWhole(outcome)) entry.covered.add(peer)
    }
  }
}

function openHolders({ holders, covered, full }: Unowned): string[] {
  return holders.filter((holder) => !covered.has(holder) && !(covered.size > 0 && full.has(holder)))
}
