/**
 * Reads all tables of the database again and again, so that damage is found while the other copies are intact. The
 * engine verifies; this decides when. What is found goes to table-repair.ts.
 *
 * A *round* begins once per period. It takes the tables that there are then, oldest first, at a rate that ends it in
 * half of the period. It yields to clients like other background work. Its position is saved after each table.
 *
 * *Suspects* go before it and faster: listings are slow until the indexes in the tables of an earlier run are
 * verified, and writes pile up until the cause of a failing compaction is found.
 */
import type { TablesJson } from '../../../common/status/cluster-json.js'
import type { Clock } from '../../../ports/clock.js'
import type { ScrubStep, ScrubTarget, TableHealth } from '../../../ports/engine.js'
import type { Log } from '../../../ports/log.js'
import type { Governor } from '../../../protocol/background/governor.js'
import {
  decodeScrubRound,
  encodeScrubRound,
  RECORDS,
  readRecord,
  type ScrubRound,
} from '../../1-base/records.js'
import type { Service } from '../../1-base/service.js'
import type { StorageGuard } from '../../1-base/storage/index.js'

const CHECK_MS = 500
/** The scrub does not slow a start. */
const START_DELAY_MS = 10_000
const RETRY_MS = 10_000
/** Steps that were due between two ticks are made up for. */
const CATCH_UP_MS = 250
const LEAST_BYTES_PER_MS = 1_000
/** Verifying this much costs about as much as a client's request. */
const BYTES_PER_UNIT = 64 * 1024
/** The share of time for suspects, by pace. While compactions fail, it is that of `urgent`. */
const SUSPECT_SHARE = { gentle: 0.03, normal: 0.1, urgent: 0.5 } as const
/** Listings wait for the indexes, which are about 2 % of the bytes. These get so many times the share. */
const URGENT_FACTOR = 5

const NO_ROUND: ScrubRound = { beganMs: 0, endedMs: 0, after: 0, last: 0 }

interface ScrubDeps {
  readonly clock: Pick<Clock, 'monotonicMs' | 'wallMs'>
  readonly log: Pick<Log, 'info' | 'warn'>
  readonly guard: Pick<
    StorageGuard,
    'state' | 'health' | 'checkHealth' | 'isClogged' | 'scrub' | 'readSystem' | 'write'
  >
  readonly governor: Pick<Governor, 'pace' | 'may' | 'spend'>
  readonly periodMs: number
}

export class Scrub implements Service {
  /** Bytes verified since the start. */
  bytes = 0
  readonly #deps: ScrubDeps
  /** Undefined until the record has been read. */
  #round: ScrubRound | undefined
  #isWorking = false
  #hasFailed = false
  #checkMs = 0
  #stepMs: number

  constructor(deps: ScrubDeps) {
    this.#deps = deps
    this.#stepMs = deps.clock.monotonicMs() + START_DELAY_MS
    deps.guard.checkHealth()
    if (deps.guard.health === undefined) return
    readRecord(deps.guard, RECORDS.scrub, (record) => {
      this.#round = decodeScrubRound(record) ?? NO_ROUND
    })
  }

  get isLoaded(): boolean {
    return this.#round !== undefined || this.#deps.guard.health === undefined
  }

  /** Undefined if the engine has no tables. */
  get report(): TablesJson | undefined {
    const { guard, clock, periodMs } = this.#deps
    if (guard.health === undefined) return undefined
    const { level0Tables, backgroundErrors, isFailing, stall } = guard.health
    const { beganMs, endedMs, after, last } = this.#round ?? NO_ROUND
    return {
      level0Tables,
      backgroundErrors,
      compactionFails: isFailing,
      stall: guard.isClogged ? 'refused' : stall,
      scrubbedMs: Math.floor(endedMs),
      scrubbingSeconds: after < last ? Math.max(0, Math.round((clock.wallMs() - beganMs) / 1_000)) : 0,
      scrubPeriodSeconds: periodMs / 1_000,
    }
  }

  tick(nowMs: number): void {
    const { guard, log } = this.#deps
    if (nowMs >= this.#checkMs) {
      this.#checkMs = nowMs + CHECK_MS
      const wasFailing = guard.health?.isFailing
      guard.checkHealth()
      if (guard.health?.isFailing && !wasFailing) {
        log.warn('storage-not-compacted', {
          reason: 'a flush or compaction has failed; the tables are searched for damage',
        })
        this.#stepMs = nowMs
      }
    }
    this.#step(nowMs)
  }

  #step(nowMs: number): void {
    const { guard, clock, log } = this.#deps
    const { health } = guard
    if (health === undefined || this.#isWorking || nowMs < this.#stepMs || guard.state !== 'open') return
    const target = this.#target(health)
    if (target === undefined) return
    this.#isWorking = true
    guard.scrub(target, (error, step) => {
      this.#isWorking = false
      const endedMs = clock.monotonicMs()
      if (error !== undefined && error.kind !== 'closed' && !this.#hasFailed)
        log.warn('scrub-put-off', { reason: error.message })
      this.#hasFailed = error !== undefined
      const costMs = error === undefined ? this.#count(target, step, endedMs - nowMs) : RETRY_MS
      this.#stepMs = Math.max(this.#stepMs, nowMs - CATCH_UP_MS) + costMs
      this.#step(endedMs)
    })
  }

  #target({ hasSuspects, lastTable }: TableHealth): ScrubTarget | undefined {
    const { clock, governor, periodMs } = this.#deps
    const [round, wallMs] = [this.#round, clock.wallMs()]
    // The clock may have been set back.
    if (round !== undefined && round.after >= round.last && Math.abs(wallMs - round.beganMs) >= periodMs)
      this.#advance({ ...round, beganMs: wallMs, after: 0, last: lastTable })
    if (hasSuspects) return 'suspects'
    const { after, last } = this.#round ?? NO_ROUND
    return after < last && governor.may('scrub') ? { after, last } : undefined
  }

  /** Returns the time from this step's start to the next. */
  #count(target: ScrubTarget, { bytes, finished, isUrgent }: ScrubStep, tookMs: number): number {
    const { guard, governor, periodMs } = this.#deps
    const health = guard.health!
    this.bytes += bytes
    if (target === 'suspects') {
      if (bytes === 0) guard.checkHealth()
      const share =
        SUSPECT_SHARE[health.isFailing ? 'urgent' : governor.pace] * (isUrgent ? URGENT_FACTOR : 1)
      // One slow read must not stop the search for long.
      return Math.min(RETRY_MS, tookMs / Math.min(1, share))
    }
    governor.spend('scrub', 1 + bytes / BYTES_PER_UNIT)
    if (finished !== undefined) this.#advance({ ...this.#round!, after: finished })
    return bytes / Math.max(LEAST_BYTES_PER_MS, health.bytes / (periodMs / 2))
  }

  /** If the write fails, a restart reads a table once more. */
  #advance(round: ScrubRound): void {
    const { guard, clock, log } = this.#deps
    const hasEnded = round.after >= round.last
    this.#round = hasEnded ? { ...round, endedMs: clock.wallMs() } : round
    if (round.last === 0) return
    if (hasEnded)
      log.info('scrub-complete', { seconds: Math.round((clock.wallMs() - round.beganMs) / 1_000) })
    guard.write([{ type: 'system', name: RECORDS.scrub, value: encodeScrubRound(this.#round) }], () => {})
  }
}
