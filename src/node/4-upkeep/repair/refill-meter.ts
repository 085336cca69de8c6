/**
 * Estimates how far a refill has come, and how long the rest will take. It needs no sizes: hashing spreads the data
 * evenly, so the share of the hash range that has arrived is the share of the data.
 *
 *     partitions held here    ████████ ████████ █████░░░ ░░░░░░░░      copied: (1 + 1 + 0.6 + 0) / 4
 *                             whole    whole    by its last row
 *
 * The comparison with the other owners follows the copy, and counts as the last twentieth. If the replica has kept most
 * of its rows, the comparison is all there is.
 */

import { Copy } from '../../../formats/record-fields.js'
import type { Ring } from '../../../protocol/membership/ring.js'
import type { OwnCopies } from '../../../protocol/replica/own-copies.js'
import type { RangeRows } from '../../../wire/scans.js'
import type { RefillEstimate } from '../../../wire/standing.js'

const COPY_WEIGHT = 0.95
/** Rates are those of the last half minute, so they soon follow a change of pace. */
const WINDOW_MS = 30_000
const MIN_WINDOW_MS = 1_000
/** A row key begins with two bytes of its hash. */
const PREFIXES = 2 ** 16

interface Sample {
  readonly atMs: number
  readonly done: number
  readonly bytes: number
}

export interface RefillState {
  readonly self: string
  readonly ring: Pick<Ring, 'partitions' | 'holders'>
  readonly copies: Pick<OwnCopies, 'of'>
  /** The share that has been compared. Undefined while partitions are copied. */
  readonly compared: number | undefined
  /** A count of the bytes that comparisons have fetched. */
  readonly bytesPulled: number
}

export class RefillMeter {
  #bytesCopied = 0
  /** By hash prefix: 1 if a row with it was copied. Absent until the first one is. */
  #reached: Uint8Array | undefined
  #hasCopied = false
  #held = 0
  #samples: Sample[] = []

  /** Call for each page that was copied from another owner. */
  fetched(rows: RangeRows['rows']): void {
    this.#reached ??= new Uint8Array(PREFIXES)
    for (const { rowKey, object } of rows) {
      this.#bytesCopied += rowKey.length + object.length
      this.#reached[(rowKey[0]! << 8) | rowKey[1]!] = 1
    }
  }

  /** Call when a refill has ended, or has to begin again. */
  reset(): void {
    this.#reached = undefined
    this.#hasCopied = false
    this.#samples = []
  }

  /** Call about once a second. */
  sample(nowMs: number, state: RefillState): RefillEstimate {
    const last = { atMs: nowMs, done: this.#doneIn(state), bytes: this.#bytesCopied + state.bytesPulled }
    // Other partitions make the share jump, which says nothing about its rate.
    const held = state.ring.holders.filter((holders) => holders.includes(state.self)).length
    if (held !== this.#held) this.#samples = []
    this.#held = held
    const isRecent = ({ atMs, done }: Sample) => nowMs - atMs <= WINDOW_MS && done <= last.done
    this.#samples = [...this.#samples.filter(isRecent), last]
    const first = this.#samples[0]!
    const seconds = (nowMs - first.atMs) / 1_000
    // Never 1, which is for a replica that counts again.
    const done = Math.min(0.999, Math.floor(last.done * 1_000) / 1_000)
    if (nowMs - first.atMs < MIN_WINDOW_MS) return { done, bytesPerSecond: 0, secondsLeft: undefined }
    const left = ((1 - last.done) * seconds) / (last.done - first.done)
    const bytesPerSecond = Math.round((last.bytes - first.bytes) / seconds)
    return { done, bytesPerSecond, secondsLeft: Number.isFinite(left) ? Math.ceil(left) : undefined }
  }

  #doneIn({ self, ring, copies, compared }: RefillState): number {
    if (compared !== undefined) return this.#hasCopied ? COPY_WEIGHT + (1 - COPY_WEIGHT) * compared : compared
    this.#hasCopied = true
    let [held, copied] = [0, 0]
    for (const [partition, holders] of ring.holders.entries()) {
      if (!holders.includes(self)) continue
      held++
      copied += copies.of(partition) === Copy.whole ? 1 : this.#shareOf(partition, ring.partitions)
    }
    return held === 0 ? COPY_WEIGHT : (COPY_WEIGHT * copied) / held
  }

  /** Rows arrive in the order of their hashes, so the last one tells how much of a partition is here. */
  #shareOf(partition: number, partitions: number): number {
    const width = PREFIXES / partitions
    const last = this.#reached?.subarray(partition * width, (partition + 1) * width).lastIndexOf(1) ?? 0
    return Math.max(0, last) / width
  }
}
