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
import { nextInTurn } from '../background/next-in-turn.js'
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
  /** Its place in the queue of cleanup: 0, or the end of the pause after its last failed page. */
  dueMs: number
}

interface Comparison extends Chunk {
  /** An entry that was replaced meanwhile gains nothing by it. */
  readonly entries: readonly Unowned[]
}

export class HandOver {
  readonly #entries = new Map<number, Unowned>()
  /** By peer. */
  readonly #dueMs = new Map<string, number>()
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
      dueMs: 0,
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

  /** A partition that waits for no comparison. Proved ones need no other node, so they come first unless they fail. */
  nextToClean(): Unowned | undefined {
    const first = (isReady: (entry: Unowned) => boolean) =>
      nextInTurn(this.#entries.values(), Number.POSITIVE_INFINITY, isReady)
    const [proved, byRows] = [first((entry) => this.isProved(entry)), first(({ isByRows }) => isByRows)]
    return proved === undefined || (byRows !== undefined && byRows.dueMs < proved.dueMs) ? byRows : proved
  }

  /** The next partitions to compare with a free peer. Report the result to `ended`. */
  next(nowMs: number, isFree: (peer: string) => boolean): Chunk | undefined {
    if (!this.isWaiting) return undefined
    const open = [...this.#entries.values()].filter(({ isByRows }) => !isByRows)
    const peers = [...new Set(open.flatMap(openHolders))].map((id) => ({
      id,
      dueMs: this.#dueMs.get(id) ?? 0,
    }))
    const peer = nextInTurn(peers, nowMs, ({ id }) => isFree(id))?.id
    if (peer === undefined) return undefined
    // Partitions for which the peer had no room go last. It may have all rows of the others.
    const entries = open
      .filter((entry) => openHolders(entry).includes(peer))
      .sort((one, other) => Number(one.full.has(peer)) - Number(other.full.has(peer)))
      .slice(0, this.#atOnce)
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
    const delayMs = !isWhole(outcome) ? RETRY_MS : unsent === undefined ? 0 : FULL_MS
    this.#dueMs.set(peer, nowMs + delayMs)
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
