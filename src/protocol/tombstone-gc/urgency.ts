/**
 * Decides how fast expired values must go, however slow that makes clients. The governor alone may leave removal at some
 * 240 values a second on three nodes, and the disks would fill if clients wrote more.
 *
 * The *urgency* is a multiple of the governor's lowest rate limit. It grows with the lag of removal. Beyond `GENTLE`
 * clients notice it, so it goes higher only for a reason: new values keep coming, the lag is very long, or the disk is full.
 */

/** Each such lag adds one. */
const LAG_STEP_MS = 5_000
const GENTLE = 4
const HIGHEST = 12
/** Each such lag allows one more. That covers values which are written in bursts and are too many on average. */
const LONG_LAG_STEP_MS = 600_000
/** So many new values a second, of those that this node will propose, allow one more. It removes twice as many. */
const VALUES_PER_STEP = 40
const WINDOW_MS = 5_000
/** A lag counts for this long, for the empty rows that are left to tombstone GC. */
const LAG_LASTS_MS = 60_000

export interface RemovalState {
  /** How long the next value has been waiting. */
  readonly lagMs: number
  /** Keys that have got an expiry so far, and that this node will propose. */
  readonly added: number
  /** The disk refuses new values. */
  readonly isFull: boolean
}

export class Urgency {
  #value = 1
  /** What the lag alone asks for. */
  #wanted = 1
  #wantedUntilMs = 0
  #window: { readonly sinceMs: number; readonly added: number } | undefined
  #addedPerSecond = 0

  /** 1 if removal does not lag. */
  get value(): number {
    return this.#value
  }

  /** Call often. */
  tick(nowMs: number, { lagMs, added, isFull }: RemovalState): void {
    const wanted = Math.min(HIGHEST, 1 + Math.floor(lagMs / LAG_STEP_MS))
    if (wanted >= this.#wanted || nowMs >= this.#wantedUntilMs) {
      this.#wanted = wanted
      this.#wantedUntilMs = nowMs + LAG_LASTS_MS
    }
    this.#window ??= { sinceMs: nowMs, added }
    const passedMs = nowMs - this.#window.sinceMs
    if (passedMs >= WINDOW_MS) {
      this.#addedPerSecond = (Math.max(0, added - this.#window.added) * 1_000) / passedMs
      this.#window = { sinceMs: nowMs, added }
    }
    const allowed = GENTLE + this.#addedPerSecond / VALUES_PER_STEP + lagMs / LONG_LAG_STEP_MS
    this.#value = isFull ? this.#wanted : Math.min(this.#wanted, Math.floor(allowed))
  }
}
