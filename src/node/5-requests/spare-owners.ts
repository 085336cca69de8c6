/**
 * Picks the owners that a write's quorum can do without. They get the write at once like the others, but may store it
 * together with their next one (gathered-writes.ts). Under light load that saves one sync in three.
 *
 *     coordinator   write ── sync ───┬─ answer to the client
 *     owner         write ── sync ───┘
 *     spare owner   write · · · · · · · · · · · · another write ── one sync
 *
 * A write that takes longer than usual hurries its spare owners. If that happens again soon, none is spare for a while,
 * which doubles each time. So a slow owner delays few writes, and those by a few milliseconds.
 */
import { limits } from '../../common/limits.js'
import type { Clock } from '../../ports/clock.js'
import type { Scheduler } from '../../ports/scheduler.js'
import { NO_NODES, type Placement } from '../../protocol/effects.js'
import { LatencyEstimate } from '../../protocol/liveness/failure-detector.js'
import type { Message } from '../../wire/messages.js'
import type { Peers } from '../2-local/peers/peers.js'

/** Timers are no more exact than this. */
const LEAST_LATE_MS = 3
const PAUSE_MS = 100
const LONGEST_PAUSE_MS = 30_000

interface SpareOwnersDeps {
  readonly clock: Clock
  readonly scheduler: Scheduler
  readonly self: string
  readonly peers: Pick<Peers, 'isUp' | 'near' | 'health'>
  readonly guard: { readonly stats: { readonly commits: number } }
  readonly counts: { writesSparing: number; writesHurried: number }
  reply(to: string, message: Message): void
}

/** The spare owners of one write. */
export interface Spared {
  /** Empty once the write is late. */
  owners: readonly string[]
  /** Call it when the write is answered. */
  answered(): void
}

const NO_TIMER = () => {}

export class SpareOwners {
  readonly #deps: SpareOwnersDeps
  /** Of the writes that were not hurried, so that a slow owner does not become usual. */
  readonly #usual = new LatencyEstimate(LEAST_LATE_MS, LEAST_LATE_MS)
  #pausedUntilMs = Number.NEGATIVE_INFINITY
  #pauseMs = PAUSE_MS
  #turn = 0
  #lateTurn = Number.NEGATIVE_INFINITY
  /** When the last write began, and how many commits this node had made by then. */
  #lastMs = Number.NEGATIVE_INFINITY
  #lastCommits = 0

  constructor(deps: SpareOwnersDeps) {
    this.#deps = deps
  }

  /** For a write that begins now and needs `needed` owners. `hurry` is called if it is late. */
  of(placement: Placement, needed: number, nowMs: number, hurry = this.#hurry): Spared {
    const { clock, scheduler, counts } = this.#deps
    const owners = this.#pick(placement, needed, nowMs)
    let isLate = false
    const late = () => {
      isLate = true
      spared.owners = NO_NODES
      counts.writesHurried++
      // A slow owner has its next turn before all owners have had one.
      const isRepeated = this.#turn - this.#lateTurn <= placement.owners.length
      if (isRepeated) this.#pausedUntilMs = clock.monotonicMs() + this.#pauseMs
      this.#pauseMs = isRepeated ? Math.min(2 * this.#pauseMs, LONGEST_PAUSE_MS) : PAUSE_MS
      this.#lateTurn = this.#turn
      hurry(owners)
    }
    const cancel = owners.length === 0 ? NO_TIMER : scheduler.after(this.#usual.lateAfterMs, late)
    if (owners.length > 0) counts.writesSparing++
    const answered = () => {
      cancel()
      if (!isLate) this.#usual.took(clock.monotonicMs() - nowMs)
    }
    const spared = { owners, answered }
    return spared
  }

  /** Distant owners first, and near ones in turn. None unless all are up, none is late, and there is a sync to share. */
  #pick({ owners, others }: Placement, needed: number, nowMs: number): readonly string[] {
    const { self, peers } = this.#deps
    const spare = owners.length - needed
    if (spare <= 0 || (others?.length ?? 0) > 0 || !owners.includes(self)) return NO_NODES
    const rest = owners.filter((owner) => owner !== self)
    const isFrequent = this.#areCommitsFrequent(nowMs)
    if (!isFrequent || nowMs < this.#pausedUntilMs || this.#usual.lateAfterMs >= limits.gatherMs)
      return NO_NODES
    if (!rest.every((owner) => peers.isUp(owner))) return NO_NODES
    if (owners.some(peers.health.isAvoided)) return NO_NODES
    const near = peers.near(rest)
    const from = this.#turn++ % near.length
    const far = rest.filter((owner) => !near.includes(owner))
    return far.concat(near.slice(from), near.slice(0, from)).slice(0, spare)
  }

  /** The other owners are taken to commit as often as this node, whichever node coordinates. */
  #areCommitsFrequent(nowMs: number): boolean {
    const { commits } = this.#deps.guard.stats
    const apartMs = (nowMs - this.#lastMs) / Math.max(1, commits - this.#lastCommits)
    this.#lastMs = nowMs
    this.#lastCommits = commits
    return apartMs < limits.gatherMs
  }

  readonly #hurry = (owners: readonly string[]): void => {
    for (const owner of owners) this.#deps.reply(owner, { type: 'replicaHurry', id: 0 })
  }
}
