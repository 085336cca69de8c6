/**
 * Tells whether this node's disk is slow. Quorums hide such a disk from clients until another member stops. Only commits
 * change the answer, so a disk that has none gets a test write.
 */
import { RECORDS } from '../../1-base/records.js'
import type { Service } from '../../1-base/service.js'
import type { StorageGuard } from '../../1-base/storage/index.js'
import type { Sickness } from './sickness.js'

/** A write of an atomic key waits for several commits in turn, so from here on a burst of them can time out. */
const SLOW_MS = 250
/** A slow disk is well again when all samples are below this. With one threshold, a disk near it would flap. */
const WELL_MS = 200
/** The median of this many commits makes a disk slow, so that a compaction does not. */
const SAMPLES = 7
/** The time without a commit before a test write. `changing`: the last sample contradicts the answer. */
const TEST_AFTER_MS = { well: 20_000, slow: 5_000, changing: 500 }

interface SlowDiskDeps {
  readonly guard: Pick<StorageGuard, 'batchMs' | 'stats' | 'isWriting' | 'refusal' | 'write'>
  readonly sickness: Pick<Sickness, 'longestPauseMs'>
  readonly peers: { readonly ids: readonly string[] }
}

export class SlowDisk implements Service {
  readonly #deps: SlowDiskDeps
  readonly #samples: number[] = []
  #commits = 0
  #committedMs = 0
  /** How long a commit takes, or 0 unless that is slow. */
  commitMs = 0

  constructor(deps: SlowDiskDeps) {
    this.#deps = deps
  }

  tick(nowMs: number): void {
    const { guard } = this.#deps
    if (guard.stats.commits !== this.#commits) {
      this.#commits = guard.stats.commits
      this.#committedMs = nowMs
      this.#sample(guard.batchMs)
    } else if (nowMs - this.#committedMs >= this.#testAfterMs && !guard.isWriting && !guard.refusal(false))
      // A failure fences the storage, which reports it.
      guard.write([{ type: 'system', name: RECORDS.barrier, value: undefined }], () => {})
  }

  get #testAfterMs(): number {
    const lastMs = this.#samples.at(-1) ?? 0
    if (this.commitMs > 0) return TEST_AFTER_MS[lastMs < WELL_MS ? 'changing' : 'slow']
    if (lastMs >= SLOW_MS) return TEST_AFTER_MS.changing
    // No quorum hides the disk of a single node.
    return this.#deps.peers.ids.length > 0 ? TEST_AFTER_MS.well : Number.POSITIVE_INFINITY
  }

  #sample(ms: number): void {
    if (ms >= WELL_MS && this.#deps.sickness.longestPauseMs(ms) > ms / 2) return
    if (this.#samples.push(ms) > SAMPLES) this.#samples.shift()
    const slowestFirst = this.#samples.toSorted((one, other) => other - one)
    const medianMs = slowestFirst[SAMPLES >> 1] ?? 0
    if (medianMs >= SLOW_MS) this.commitMs = Math.round(medianMs)
    else if (slowestFirst[0]! < WELL_MS) this.commitMs = 0
  }
}
