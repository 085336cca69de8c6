/**
 * Knows true time, and judges the cluster's time by it.
 *
 * The *right* clocks are all but the one that the fault `wrong-clock` has set. They may be apart, jump and drift, which
 * widens the bounds. A node that claims to know the time must stay within them, and so must the ends of leases,
 * wherever the wrong clock is.
 */
import { CLOSE_MS } from '../../../../src/protocol/time/cluster-time.js'
import type { SimHost } from '../host.js'
import type { World } from '../world.js'
import type { Violations } from './violation.js'

/** A measurement may take a second, and clocks that are a second apart count as equal. */
const MARGIN_MS = 1_200
/** Nodes restart the time to live of an atomic value that was stamped so far ahead. */
const FUTURE_MS = 30_000
/** Nodes compute their time at each tick. */
const TICK_MS = 300

/** The lowest and highest time that running nodes go by, minus true time. It holds until the next one. */
interface Offsets {
  readonly atMs: number
  readonly lowMs: number
  readonly highMs: number
}

export class TimeCheck {
  readonly #world: World
  readonly #violations: Violations
  /** The lowest and highest that a right clock has been, minus true time. */
  #lowMs = Number.POSITIVE_INFINITY
  #highMs = Number.NEGATIVE_INFINITY
  #doubtedAtMs = Number.NEGATIVE_INFINITY
  /** The wrong clock counts as a right one, because it has been the only one of a cluster, or its node goes by it. */
  #isExcused: boolean
  #hasErred = false
  readonly #offsets: Offsets[] = []

  constructor(world: World, violations: Violations) {
    this.#world = world
    this.#isExcused = world.config.ownClocks
    this.#violations = violations
  }

  /** No node that knows the time has ever been behind this, by its own time or that of its older leases. */
  get earliestMs(): number {
    return this.earliestAt(this.#world.timeline.nowMs)
  }

  /** The same for a request that was sent at this true time. Clocks may have gone back while it was under way. */
  earliestAt(sentMs: number): number {
    this.note()
    return sentMs + this.#lowMs - this.#allowanceMs
  }

  /** No lease that ends later may have ended. */
  get latestMs(): number {
    const { allHosts, timeline } = this.#world
    const shownMs = Math.max(...allHosts.map(({ clock }) => clock.latestWallMs))
    this.note()
    return Math.min(shownMs, timeline.nowMs + this.#highMs + this.#allowanceMs)
  }

  /** A lease that ends later may be stamped anew. */
  get futureMs(): number {
    return this.earliestMs + FUTURE_MS
  }

  /** True if every lease is stamped with a second clock in view. */
  get isWitnessed(): boolean {
    return this.#world.replicationFactors.least >= 2
  }

  /** True if a node has been unsure of the time since then, and may have ended leases late. */
  wasDoubted(sinceMs: number): boolean {
    return this.#doubtedAtMs + TICK_MS >= sinceMs
  }

  /**
   * How much shorter than in true time a lease can have been that ran between these true times: the most by which one
   * node's time was ahead of another's, or of its own before. A time that goes back shortens no lease.
   */
  gainedMs(fromMs: number, toMs: number): number {
    const first = this.#offsets.findLastIndex(({ atMs }) => atMs < fromMs)
    let [lowestMs, gainedMs] = [Number.POSITIVE_INFINITY, 0]
    for (const { atMs, lowMs, highMs } of this.#offsets.slice(Math.max(0, first))) {
      if (atMs > toMs) break
      lowestMs = Math.min(lowestMs, lowMs)
      gainedMs = Math.max(gainedMs, highMs - lowestMs)
    }
    return gainedMs + this.#driftMs + 2 * CLOSE_MS
  }

  /** Call before and after clocks are set. */
  note(): void {
    const { allHosts, timeline } = this.#world
    for (const { clock } of allHosts) {
      const rightMs = clock.wallMs() - clock.wrongByMs - timeline.nowMs
      const wrongMs = rightMs + (this.#isExcused ? clock.wrongByMs : 0)
      this.#lowMs = Math.min(this.#lowMs, rightMs, wrongMs)
      this.#highMs = Math.max(this.#highMs, rightMs, wrongMs)
      this.#hasErred ||= clock.wrongByMs !== 0
    }
    this.#noteOffsets()
  }

  /** Only locks need them. */
  #noteOffsets(): void {
    const { allHosts, config, timeline } = this.#world
    if (config.lockWorkers === 0) return
    const times = allHosts.flatMap(({ node, clock }) => {
      if (node === undefined) return []
      const { time, members, isTrusted } = node.clock
      if (isTrusted || members === 1) return [clock.wallMs()]
      return [clock.monotonicMs() + time.offsetMs]
    })
    const [lowMs, highMs] = [Math.min(...times) - timeline.nowMs, Math.max(...times) - timeline.nowMs]
    const last = this.#offsets.at(-1)
    const isSame = last !== undefined && Math.abs(last.lowMs - lowMs) + Math.abs(last.highMs - highMs) < 4
    if (!isSame) this.#offsets.push({ atMs: timeline.nowMs, lowMs, highMs })
  }

  /** A node has computed its time. */
  updated(host: SimHost): void {
    const { timeline } = this.#world
    const { time, members, isTrusted } = host.node!.clock
    this.#noteOffsets()
    if (isTrusted) return
    const isWrong = host.clock.wrongByMs !== 0
    if (members === 1 && isWrong) this.#isExcused = true
    if (time.basis === 'unknown') {
      if (isWrong || time.earliestOffsetMs < time.offsetMs - 1) this.#doubtedAtMs = timeline.nowMs
      return
    }
    const shownMs = host.clock.monotonicMs() + time.offsetMs
    const lateMs = this.earliestMs - shownMs
    const earlyMs = shownMs - (timeline.nowMs + this.#highMs + this.#allowanceMs)
    const offMs = Math.round(Math.max(lateMs, earlyMs))
    if (offMs > 1)
      this.#violations.add(
        'time',
        `${host.name}'s ${time.basis} time is ${offMs} ms ${lateMs > 0 ? 'behind' : 'ahead of'} all right clocks`,
      )
  }

  /** None while all clocks have been alike. */
  get #allowanceMs(): number {
    return this.#driftMs + (this.#hasErred || this.#highMs - this.#lowMs > 2 ? MARGIN_MS : 0)
  }

  get #driftMs(): number {
    return this.#world.allHosts.reduce((sum, { clock }) => sum + clock.driftMs, 0)
  }
}
