/**
 * Reopens storage after a fence.
 *
 * After a failed write RocksDB acknowledges later synced writes, then loses them at the next start. A reopen makes it
 * replay its log from disk into a new table, so whatever it holds then is durable. The order is always:
 *
 *   close → record a new incarnation in the side file → open → check mark and failed batch → new mark → resume
 *
 * Any failure starts over, with exponential backoff and jitter. Meanwhile the engine is opened read-only if possible,
 * so the node still serves reads. RocksDB can do that on a full disk. A fence soon after a reopen keeps the long
 * backoff, because each reopen costs every key a new actor.
 *
 * Table repair takes the same path, and repairs the engine before opening it. Rows in damaged blocks count as lost,
 * which is recorded first. If the repair fails, the database is opened as it was.
 */

import { backoffMs } from '../../../common/backoff.js'
import type { Clock } from '../../../ports/clock.js'
import { EngineError, WENT_BACK } from '../../../ports/engine.js'
import type { Log } from '../../../ports/log.js'
import type { Random } from '../../../ports/random.js'
import type { Scheduler } from '../../../ports/scheduler.js'
import type { InFlightBatch, WatermarkWriter } from './commit-queue.js'
import { markOperation } from './format.js'
import type { FreeSpace } from './free-space.js'
import { findBatch, type Inspection, inspect, newIncarnation, worse } from './opening.js'
import type { OwnedEngine } from './owned-engine.js'
import type { Lost, ReopenReport } from './types.js'

/** The reason for a fence that starts a table repair, where no write has failed. */
export const TABLE_REPAIR = new EngineError('corrupt', 'damaged tables are being taken out of the database')

interface RecoveryDeps {
  readonly engine: OwnedEngine
  readonly watermark: WatermarkWriter
  readonly freeSpace: FreeSpace
  readonly random: Random
  readonly scheduler: Scheduler
  readonly clock: Clock
  readonly log: Log
  /** Called only after the engine was closed, when no batch is in flight. */
  commitState(): CommitState
  /** Recovery succeeded. Commits continue after `lastCommit`. */
  reopened(report: ReopenReport, lastCommit: number): void
}

export interface CommitState {
  readonly boot: number
  readonly lastCommit: number
  readonly hasRows: boolean
  /** An earlier loss that the node has not recorded yet. */
  readonly lost: Lost
  /** The batch that failed, if one did. */
  readonly flight: InFlightBatch | undefined
}

const FIRST_PAUSE_MS = 100
/** Peers then find the node sick for up to 30 s more, and it must have its calls back a minute after the fault. */
const LONGEST_PAUSE_MS = 20_000
/** The backoff resets after this long without a fence. */
const CALM_MS = 60_000
const NOT_REPAIRED = { mended: 0 }

export class Recovery {
  readonly #deps: RecoveryDeps
  #active = false
  #reading = false
  #fencedAtMs = 0
  #reopenedMs = Number.NEGATIVE_INFINITY
  #attempts = 0
  /** A table repair is pending. */
  #repairs = false
  #repaired: Pick<ReopenReport, 'mended' | 'repairError'> = NOT_REPAIRED
  #incarnation = ''
  /** The worst loss found by any attempt since the fence. Each open may destroy the evidence. */
  #lost: Lost = 'nothing'
  #cancelPause: (() => void) | undefined
  #whenStopped: (() => void) | undefined

  constructor(deps: RecoveryDeps) {
    this.#deps = deps
  }

  /** True while the engine is open read-only and holds every acknowledged write. */
  get reading(): boolean {
    return this.#reading
  }

  begin(reason: EngineError): void {
    const now = this.#deps.clock.monotonicMs()
    this.#active = true
    this.#fencedAtMs = now
    this.#repairs = reason === TABLE_REPAIR
    this.#repaired = NOT_REPAIRED
    this.#lost = this.#repairs ? 'table' : 'nothing'
    this.#incarnation = newIncarnation(this.#deps.random)
    // Table repair has a backoff of its own.
    if (this.#repairs || now - this.#reopenedMs > CALM_MS) this.#attempts = 0
    this.#deps.watermark.stop(() => this.#close(reason))
  }

  /** Stops at the next step, with the engine closed. */
  stop(stopped: () => void): void {
    this.#whenStopped = stopped
    if (!this.#active) this.#isStopped()
    else if (this.#cancelPause !== undefined) this.#resume()
  }

  /** Ignores errors, because the engine counts as closed either way. */
  #close(reason: EngineError): void {
    this.#deps.engine.close(() => {
      if (this.#isStopped()) return
      if (reason.kind === 'full') this.#deps.freeSpace.release(() => this.#next())
      else this.#next()
    })
  }

  #next(): void {
    if (this.#attempts === 0) {
      this.#attempts++
      this.#examine()
    } else {
      this.#openForReading()
    }
  }

  #examine(): void {
    this.#deps.engine.examine((error, hasLogGap) => {
      if (hasLogGap) this.#lost = worse(this.#lost, 'tail')
      if (error === undefined) this.#record(() => (this.#repairs ? this.#repair() : this.#open()))
      else this.#retry(error)
    })
  }

  /** Writes the new incarnation and the losses so far into the side file. */
  #record(then: () => void): void {
    const { boot, lastCommit, lost } = this.#deps.commitState()
    const incarnation = this.#incarnation
    const position = { boot, commit: lastCommit, incarnation, lost: worse(lost, this.#lost) }
    this.#deps.watermark.record(position, {}, (error) => {
      if (error === undefined) then()
      else this.#retry(error)
    })
  }

  /** Runs once per fence. The first attempt has recorded all that later ones need. */
  #repair(): void {
    this.#repairs = false
    this.#deps.engine.repair((error, mended) => {
      if (error === undefined) {
        this.#repaired = { mended: mended.tables.length }
        this.#deps.log.warn('storage-mended', { ...mended })
      } else {
        if (error.kind !== 'corrupt') this.#repaired = { mended: 0, repairError: error.message }
        this.#deps.log.error('storage-not-mended', { reason: error.message })
      }
      this.#open()
    })
  }

  #open(): void {
    this.#deps.engine.open((error) => {
      if (error === undefined) this.#inspect()
      else this.#retry(error)
    })
  }

  #inspect(): void {
    inspect(this.#deps.engine, (error, inspection) => {
      if (error === undefined) this.#verify(inspection)
      else this.#retry(error)
    })
  }

  #verify(inspection: Inspection): void {
    const { flight, lastCommit } = this.#deps.commitState()
    findBatch(this.#deps.engine, flight, inspection.mark, (failedBatch) => {
      const broken = failedBatch === 'partly' ? 'tail' : 'nothing'
      this.#lost = worse(worse(this.#lost, broken), lostSince(inspection, lastCommit))
      if (this.#lost === 'nothing') this.#mark(failedBatch, inspection)
      // A loss is recorded before the new mark, which would hide a missing tail.
      else this.#record(() => this.#mark(failedBatch, inspection))
    })
  }

  #mark(failedBatch: ReopenReport['failedBatch'], { mark }: Inspection): void {
    const { boot, lastCommit, flight, hasRows, lost } = this.#deps.commitState()
    const incarnation = this.#incarnation
    const commit = Math.max(lastCommit, flight?.commit ?? 0) + 1
    this.#deps.engine.batch([markOperation({ boot, incarnation, commit, hasRows }, mark)], true, (error) => {
      if (error !== undefined) this.#retry(error)
      else if (!this.#isStopped()) {
        this.#finish(
          { boot, incarnation, lost: worse(lost, this.#lost), failedBatch, ...this.#repaired },
          commit,
        )
      }
    })
  }

  #finish(report: Omit<ReopenReport, 'fencedMs'>, commit: number): void {
    this.#active = false
    this.#reopenedMs = this.#deps.clock.monotonicMs()
    this.#deps.reopened({ ...report, fencedMs: this.#reopenedMs - this.#fencedAtMs }, commit)
  }

  #retry(error: EngineError): void {
    this.#deps.log.error('storage-reopen-failed', { reason: error.message, attempt: this.#attempts })
    this.#close(error)
  }

  /** Serves reads until the next attempt, if every acknowledged write is present. */
  #openForReading(): void {
    this.#deps.engine.openReadOnly((error) => {
      if (error !== undefined) this.#pause()
      else inspect(this.#deps.engine, (failed, inspection) => this.#keepReading(failed, inspection))
    })
  }

  #keepReading(error: EngineError | undefined, inspection: Inspection): void {
    // The mark shows neither the rows that a table repair has taken, nor a gap in the log.
    const hasLost =
      (this.#lost !== 'nothing' && !this.#repairs) || this.#deps.commitState().lost !== 'nothing'
    const whole =
      error === undefined &&
      !hasLost &&
      lostSince(inspection, this.#deps.commitState().lastCommit) === 'nothing'
    this.#reading = whole
    if (whole) this.#pause()
    else this.#deps.engine.close(() => this.#pause())
  }

  #pause(): void {
    if (this.#isStopped()) return
    const full = backoffMs(this.#attempts - 1, FIRST_PAUSE_MS, LONGEST_PAUSE_MS)
    const jittered = full / 2 + this.#deps.random.below(Math.ceil(full / 2))
    this.#attempts++
    this.#cancelPause = this.#deps.scheduler.after(jittered, () => this.#resume())
  }

  #resume(): void {
    this.#cancelPause?.()
    this.#cancelPause = undefined
    this.#reading = false
    this.#deps.engine.close(() => {
      if (!this.#isStopped()) this.#examine()
    })
  }

  #isStopped(): boolean {
    const stopped = this.#whenStopped
    if (stopped === undefined) return false
    this.#whenStopped = undefined
    this.#active = false
    this.#deps.engine.close(stopped)
    return true
  }
}

/** Fails unless the open database still has this commit. */
export function checkMark(
  engine: OwnedEngine,
  commit: number,
  done: (error: EngineError | undefined) => void,
): void {
  inspect(engine, (error, found) =>
    done(error ?? (lostSince(found, commit) === 'nothing' ? undefined : WENT_BACK)),
  )
}

/** Tells whether acknowledged writes are missing. */
function lostSince(inspection: Inspection, lastCommit: number): Lost {
  const { mark, empty } = inspection
  if (empty) return 'everything'
  if (mark === undefined) return 'tail'
  if (mark === 'damaged') return 'tail'
  return mark.commit < lastCommit ? 'tail' : 'nothing'
}
