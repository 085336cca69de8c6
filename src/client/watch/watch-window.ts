/**
 * The bytes of changes that a node may send ahead of a watch's reader. Calls on the same connection wait behind them, so
 * the window follows the speed of line and reader: it holds about what they take in half a second.
 */

/** Half a second at 1 Mbit/s. */
export const MIN_WINDOW_BYTES = 65_536
const MAX_WINDOW_BYTES = 1_048_576
/** The window doubles if half of it was taken within GROW_MS, and halves if that took longer than SHRINK_MS. */
const GROW_MS = 250
const SHRINK_MS = 1_000

export class WatchWindow {
  #bytes = MIN_WINDOW_BYTES
  #takenBytes = 0
  #creditedMs: number

  constructor(nowMs: number) {
    this.#creditedMs = nowMs
  }

  /** Counts a change that the reader has taken. Returns the credit to give now, or 0. */
  take(bytes: number, nowMs: number): number {
    this.#takenBytes += bytes
    const before = this.#bytes
    if (this.#takenBytes <= before / 2) return 0
    const ms = nowMs - this.#creditedMs
    if (ms < GROW_MS) this.#bytes = Math.min(before * 2, MAX_WINDOW_BYTES)
    else if (ms > SHRINK_MS) this.#bytes = Math.max(before / 2, MIN_WINDOW_BYTES)
    const credit = this.#takenBytes + this.#bytes - before
    this.#takenBytes = 0
    this.#creditedMs = nowMs
    return credit
  }
}
