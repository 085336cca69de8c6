/** Tells whether this node's disk is slow. Quorums hide such a disk from clients until another member stops. */
import type { Service } from '../service.js'
import type { StorageGuard } from '../storage/index.js'

/** A write of an atomic key waits for several commits in turn, so from here on a burst of them can time out. */
const SLOW_MS = 250
/** The median of this many commits decides, so that a pause or a compaction does not. */
const SAMPLES = 7
/** Without commits, nothing is known about the disk after this time. */
const KEPT_MS = 60_000

export class SlowDisk implements Service {
  readonly #guard: Pick<StorageGuard, 'batchMs' | 'stats'>
  #samples: number[] = []
  #commits = 0
  #sampledMs = 0

  constructor(guard: Pick<StorageGuard, 'batchMs' | 'stats'>) {
    this.#guard = guard
  }

  /** How long a commit takes, or 0 unless that is slow. */
  get commitMs(): number {
    const medianMs = this.#samples.toSorted((one, other) => other - one)[SAMPLES >> 1] ?? 0
    return medianMs < SLOW_MS ? 0 : Math.round(medianMs)
  }

  tick(nowMs: number): void {
    if (nowMs - this.#sampledMs > KEPT_MS) this.#samples = []
    const { commits } = this.#guard.stats
    if (commits === this.#commits) return
    this.#commits = commits
    this.#sampledMs = nowMs
    if (this.#samples.push(this.#guard.batchMs) > SAMPLES) this.#samples.shift()
  }
}
