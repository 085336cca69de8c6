/** What only time shows of a node: work that stands still though it should go on by itself (hints, tombstones), room on the disk that shrinks, and a main thread that has no time left. */
import type { RunningNode } from './running.js'
import { FreeSpaceTrend } from './storage/free-space.js'

const SAMPLE_MS = 1_000

type Watched = Pick<RunningNode, 'peers' | 'requests' | 'tombstoneGc'>

export class Trends {
  readonly freeSpace = new FreeSpaceTrend()
  readonly busy = new BusyTrend()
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

  /** Since a hint was handed over, none was held, or a member came or went. */
  get hintsStillSeconds(): number {
    return this.#secondsSince(this.#replayProgressMs)
  }

  /** Since a tombstone went, there was none, or a member came or went. */
  get gcStillSeconds(): number {
    return this.#secondsSince(this.#gcProgressMs)
  }

  /** Call often. `freeBytes` below 0: not known yet. `busyMs`: undefined for a node that has no machine of its own. */
  sample(nowMs: number, freeBytes: number, busyMs?: () => number): void {
    if (nowMs - this.#nowMs < SAMPLE_MS) return
    this.#nowMs = nowMs
    this.freeSpace.sample(nowMs, freeBytes)
    if (busyMs !== undefined) this.busy.sample(nowMs, busyMs())
    const { peers, requests, tombstoneGc } = this.#running
    const up = peers.ids.length - peers.suspected
    const { hints, replayed } = requests.replica.hints.count
    const tombstones = requests.replica.tombstones.count
    const { collected } = tombstoneGc.counts
    // What waited for somebody who was away can only be done now.
    const peersChanged = up !== this.#up
    if (peersChanged || hints === 0 || replayed !== this.#replayed) this.#replayProgressMs = nowMs
    if (peersChanged || tombstones === 0 || tombstones < this.#tombstones || collected !== this.#collected)
      this.#gcProgressMs = nowMs
    this.#up = up
    this.#replayed = replayed
    this.#tombstones = tombstones
    this.#collected = collected
  }

  /** 0 before the first look. */
  #secondsSince(ms: number): number {
    return Math.max(0, Math.round((this.#nowMs - ms) / 1_000))
  }
}

/** How busy this process's main thread has been: whatever a node does for clients passes through it, and it uses one processor core at most. */
const EVERY_MS = 60_000
const SAMPLES = 10

export class BusyTrend {
  /** When it was looked at, and how long the thread had worked by then; the oldest first. */
  #samples: (readonly [nowMs: number, busyMs: number])[] = []

  /** May be called as often as one likes. */
  sample(nowMs: number, busyMs: number): void {
    const last = this.#samples.at(-1)
    if (last !== undefined && nowMs < last[0] + EVERY_MS) return
    this.#samples.push([nowMs, busyMs])
    if (this.#samples.length > SAMPLES + 1) this.#samples.shift()
  }

  /** Of the last ten minutes; undefined: it is too early to tell. */
  get percent(): number | undefined {
    if (this.#samples.length <= SAMPLES) return undefined
    const [[fromMs, before], [toMs, after]] = [this.#samples[0]!, this.#samples.at(-1)!]
    return Math.round((100 * (after - before)) / (toMs - fromMs))
  }
}
