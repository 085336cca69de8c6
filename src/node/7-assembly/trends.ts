/** Trends for diagnostics: stalled hint replay or tombstone GC, shrinking disk space, and a saturated main thread. */

import { FreeSpaceTrend } from '../1-base/storage/free-space.js'
import type { Peers } from '../2-local/peers/peers.js'
import type { TombstoneGc } from '../4-upkeep/tombstone-gc/tombstone-gc.js'
import type { RequestPath } from '../5-requests/request-path.js'

const SAMPLE_MS = 1_000

interface Watched {
  readonly peers: Peers
  readonly requests: RequestPath
  readonly tombstoneGc: TombstoneGc
}

export class Trends {
  readonly freeSpace = new FreeSpaceTrend()
  readonly busy = new BusyTrend()
  readonly busyNow = new BusyTrend(SAMPLE_MS)
  readonly #running: Watched
  #nowMs = Number.NEGATIVE_INFINITY
  #up = -1
  #replayed = 0
  #replayProgressMs = 0
  #tombstones = 0
  #collected = 0
  #gcProgressMs = 0

  constructor(running: Watched) {
    this.#running = running
  }

  /** Time since a hint was replayed, none was held, or a member came or went. */
  get hintsStillSeconds(): number {
    return this.#secondsSince(this.#replayProgressMs)
  }

  /** Time since a tombstone was removed, none was held, or a member came or went. */
  get gcStillSeconds(): number {
    return this.#secondsSince(this.#gcProgressMs)
  }

  /** Call it often. `freeBytes` is negative while unknown. `busyMs` is undefined for a node without a host of its own. */
  sample(nowMs: number, freeBytes: number, busyMs?: () => number): void {
    if (nowMs - this.#nowMs < SAMPLE_MS) return
    this.#nowMs = nowMs
    this.freeSpace.sample(nowMs, freeBytes)
    if (busyMs !== undefined) for (const trend of [this.busy, this.busyNow]) trend.sample(nowMs, busyMs())
    const { peers, requests, tombstoneGc } = this.#running
    const up = peers.ids.length - peers.suspected
    const [{ hints }, { replayed }] = [requests.replica.hints.held, requests.replica.hints.count]
    const tombstones = requests.replica.tombstones.count
    const { collected } = tombstoneGc.counts
    // Restart the timers: work that waited for an absent member can only begin now.
    const peersChanged = up !== this.#up
    if (peersChanged || hints === 0 || replayed !== this.#replayed) this.#replayProgressMs = nowMs
    if (peersChanged || tombstones === 0 || tombstones < this.#tombstones || collected !== this.#collected)
      this.#gcProgressMs = nowMs
    this.#up = up
    this.#replayed = replayed
    this.#tombstones = tombstones
    this.#collected = collected
  }

  /** 0 before the first sample. */
  #secondsSince(ms: number): number {
    return Math.max(0, Math.round((this.#nowMs - ms) / 1_000))
  }
}

const EVERY_MS = 60_000
const SAMPLES = 10

/** Utilisation of the main thread. All client work runs on it, and it can use only one core. */
export class BusyTrend {
  readonly #everyMs: number
  /** The thread's total busy time at each sample, oldest first. */
  #samples: (readonly [nowMs: number, busyMs: number])[] = []

  constructor(everyMs = EVERY_MS) {
    this.#everyMs = everyMs
  }

  /** Keeps at most one sample for each interval. */
  sample(nowMs: number, busyMs: number): void {
    const last = this.#samples.at(-1)
    if (last !== undefined && nowMs < last[0] + this.#everyMs) return
    this.#samples.push([nowMs, busyMs])
    if (this.#samples.length > SAMPLES + 1) this.#samples.shift()
  }

  /** Over the last ten intervals; undefined until they have passed. */
  get percent(): number | undefined {
    if (this.#samples.length <= SAMPLES) return undefined
    const [[fromMs, before], [toMs, after]] = [this.#samples[0]!, this.#samples.at(-1)!]
    return Math.round((100 * (after - before)) / (toMs - fromMs))
  }
}
