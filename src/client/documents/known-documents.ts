/**
 * The documents as this client's last change through a schema has left them, so that its next one needs no read.
 *
 * Of the changes that build on one state, only the first is written. So that all get their turn, a client holds back:
 *
 *   after it has lost to rivals     for a multiple of the time that it has lost, so that those who still wait have fewer
 *   after a long streak             for one gap, since a writer that needs no read would always beat one that does
 */
import type { Platform } from '../platform.js'
import type { RecentValues } from '../schemas/recent-values.js'

export type KnownDocuments = RecentValues<KnownDocument>

const WARY_CHANGES = 4
/** A client that changes a document without a break pauses for rivals, after this many times the length of that pause. */
const STREAK_GAPS = 16
const MAX_STREAK_MS = 1_000
const MIN_GAP_MS = 16
const MAX_GAP_MS = 250
/** The part of its pause that a client keeps for the next change. In a steady crowd it pauses four times as long as it loses. */
const KEPT_PAUSE = 0.75
const MAX_PAUSE_MS = 1_000

export class KnownDocument {
  #value: Uint8Array | undefined
  /** So many changes read first, because the client has met a rival. */
  #wary = 0
  #pauseMs = 0
  #gapMs = 0
  #streakSinceMs = 0
  #endMs = Number.NEGATIVE_INFINITY

  get length(): number {
    return this.#value?.length ?? 0
  }

  /** Undefined if the next change must read. */
  get value(): Uint8Array | undefined {
    return this.#wary > 0 ? undefined : this.#value
  }

  /** How long the change that begins now holds back. */
  begin(platform: Platform): number {
    const nowMs = platform.monotonicMs()
    const idleMs = nowMs - this.#endMs
    const isStreak = this.#wary === 0 && idleMs < this.#gapMs
    const isDue = isStreak && nowMs - this.#streakSinceMs > Math.min(STREAK_GAPS * this.#gapMs, MAX_STREAK_MS)
    if (isDue || !isStreak) this.#streakSinceMs = nowMs
    return isDue ? this.#gapMs : this.#pauseMs * (0.5 + platform.random()) - idleMs
  }

  /** `isAsLeft` tells whether a read has found what the last change had left. */
  read(isAsLeft: (value: Uint8Array) => boolean): void {
    if (this.#wary > 0 && this.#value && isAsLeft(this.#value)) this.#wary--
  }

  lost(): void {
    this.#wary = WARY_CHANGES
  }

  /** `runMs`: the run that has got through. `lostMs`: those before it that had read in vain. */
  written(value: Uint8Array | undefined, nowMs: number, runMs: number, lostMs: number): this {
    this.#value = value
    this.#endMs = nowMs
    this.#gapMs = Math.min(MIN_GAP_MS + 2 * runMs, MAX_GAP_MS)
    this.#pauseMs = Math.min(KEPT_PAUSE * this.#pauseMs + lostMs, MAX_PAUSE_MS)
    return this
  }
}
