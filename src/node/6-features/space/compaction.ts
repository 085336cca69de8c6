/**
 * Runs `rotunda compact` on this process. It waits until no row or hint holds an old value (old-values.ts), and then
 * has the engine rewrite its files, step by step at the cluster's pace.
 *
 * A wait that makes no progress is given up and reported, and the rewrite still frees what it can. After a restart or
 * a fence the job begins again, because an engine cannot resume a rewrite.
 */
import { hostName } from '../../../common/core-names.js'
import { limits } from '../../../common/limits.js'
import type { Rewrite } from '../../../ports/engine.js'
import type { Log } from '../../../ports/log.js'
import type { Governor } from '../../../protocol/background/governor.js'
import { presentMembers } from '../../../protocol/membership/state.js'
import { type CompactionReport, NO_COMPACTION } from '../../../wire/space.js'
import { RECORDS } from '../../1-base/records.js'
import type { Service } from '../../1-base/service.js'
import { type Checked, type Obstacle, OldValues, type OldValuesDeps } from './old-values.js'
import { REPORT } from './space-reports.js'

export interface CompactionDeps extends OldValuesDeps {
  readonly log: Log
  readonly governor: Pick<Governor, 'take' | 'moving'>
  readonly engineName: string
  /** Undefined if the engine has no files of its own. */
  rewrite(): Rewrite | undefined
  /** The directories with rows that this member no longer uses. */
  setAside(): readonly string[]
}

interface Job {
  readonly oldValues: OldValues
  /** Those that have yet to pass. */
  readonly checks: ((done: Checked) => void)[]
  readonly problems: string[]
  /** A fence has ended an earlier attempt. */
  readonly isRetry: boolean
  obstacle: Obstacle | undefined
  obstacleMs: number
  rewrite: Rewrite | undefined
  done: number
  /** When its next step is due. Infinite during a step. */
  nextMs: number
}

const CHECK_MS = 1_000
/** The least share of the time for the rewrite, at the gentle pace. */
const LEAST_SHARE = 0.1
const UNDER_WAY = Uint8Array.of(1)
const MYSQL = "keeps its rows in a MySQL server: run OPTIMIZE TABLE there, and purge the server's binary logs"

export class Compaction implements Service {
  readonly #deps: CompactionDeps
  #job: Job | undefined
  #last = NO_COMPACTION

  /** `wasUnderWay`: the last run of this process did not finish its job. */
  constructor(deps: CompactionDeps, wasUnderWay: boolean) {
    this.#deps = deps
    // The other members must have had time to connect.
    if (wasUnderWay) this.#job = this.#newJob(false, deps.clock.monotonicMs() + limits.seedsAfterMs)
  }

  get report(): CompactionReport {
    if (this.#job === undefined) return this.#last
    const { done, obstacle, problems } = this.#job
    return { state: 'running', done, waitsFor: obstacle?.waitsFor ?? '', problems }
  }

  get isBusy(): boolean {
    return this.#job?.rewrite !== undefined
  }

  /** A job that is under way starts over, since it may have passed values that were deleted meanwhile. */
  begin(isRetry = false): void {
    this.abort()
    this.#job = this.#newJob(isRetry, Number.NEGATIVE_INFINITY)
    this.#deps.log.info('compaction-began')
    this.#record(UNDER_WAY)
  }

  cancel(): void {
    if (this.#job !== undefined) this.#end(this.#job, 'was told to stop compacting')
  }

  /** The rewrite itself may have caused the fence, so it is tried only once more. */
  reopened(): void {
    if (this.#job?.isRetry) this.#end(this.#job, 'could not rewrite its database: writes to its disk fail')
    else if (this.#job !== undefined) this.begin(true)
  }

  tick(nowMs: number): void {
    const job = this.#job
    if (job === undefined || nowMs < job.nextMs) return
    job.nextMs = Number.POSITIVE_INFINITY
    const [check] = job.checks
    if (check !== undefined) check((obstacle) => this.#checked(job, obstacle))
    else this.#record(UNDER_WAY, (fault) => this.#step(job, fault))
  }

  #newJob(isRetry: boolean, nextMs: number): Job {
    const oldValues = new OldValues(this.#deps)
    const checks: Job['checks'] = [
      (done) => oldValues.inMovedRows(done),
      (done) => oldValues.inStaleRows(done),
      (done) => oldValues.inExpiredRows(done),
      (done) => oldValues.inChangedDocuments(done),
      (done) => oldValues.inDeletedDocuments(done),
      (done) => oldValues.inHints(done),
      (done) => oldValues.inIndexes(done),
      (done) => this.#awaitTurn(done),
    ]
    return {
      oldValues,
      checks,
      problems: [],
      isRetry,
      obstacle: undefined,
      obstacleMs: 0,
      rewrite: undefined,
      done: 0,
      nextMs,
    }
  }

  /** The processes of a member share its free space, so they rewrite one after the other. */
  #awaitTurn(done: Checked): void {
    const { clock, membership, reports } = this.#deps
    const own = membership.own.name
    const earlier = presentMembers(membership.state).filter(
      ({ name }) => hostName(name) === hostName(own) && name < own,
    )
    const nowMs = clock.monotonicMs()
    reports.ask(
      earlier.map(({ id }) => id),
      REPORT,
      nowMs + limits.defaultTimeoutMs,
      (answers) => {
        const isTaken = [...answers.values()].some(
          (one) => typeof one !== 'string' && one.compaction.state === 'running',
        )
        done(isTaken ? { waitsFor: '', progress: nowMs } : undefined)
      },
    )
  }

  #checked(job: Job, obstacle: Obstacle | undefined): void {
    if (job !== this.#job) return
    const nowMs = this.#deps.clock.monotonicMs()
    if (obstacle !== undefined && this.#waits(job, obstacle, nowMs)) return
    if (obstacle !== undefined)
      job.problems.push(`may still hold old values: it could not wait for ${obstacle.waitsFor}`)
    job.checks.shift()
    job.obstacle = undefined
    job.nextMs = nowMs
    this.tick(nowMs)
  }

  /** Returns false if it is time to give up. */
  #waits(job: Job, obstacle: Obstacle, nowMs: number): boolean {
    if (job.obstacle === undefined || job.obstacle.progress !== obstacle.progress) job.obstacleMs = nowMs
    job.obstacle = obstacle
    job.nextMs = nowMs + CHECK_MS
    return !obstacle.lasts && nowMs - job.obstacleMs < limits.compactionPatienceMs
  }

  /** Runs after a commit, which `Rewrite.step` needs, and which takes buffered rows to the disk. */
  #step(job: Job, fault: Error | undefined): void {
    if (job !== this.#job) return
    const { clock, governor, guard } = this.#deps
    const beganMs = clock.monotonicMs()
    const fail = ({ message }: Error) => this.#end(job, `could not rewrite its database: ${message}`)
    if (fault !== undefined) {
      if (!this.#waits(job, { waitsFor: 'its disk to take writes' }, beganMs)) fail(fault)
      return
    }
    job.obstacle = undefined
    job.rewrite ??= this.#deps.rewrite()
    if (job.rewrite === undefined) return this.#end(job)
    job.rewrite.step((error, done) => {
      if (job !== this.#job) return
      const nowMs = clock.monotonicMs()
      job.nextMs = nowMs + (nowMs - beganMs) * (1 / Math.max(LEAST_SHARE, governor.moving.share) - 1)
      // The job begins again when the storage opens.
      if (guard.state !== 'open') return
      if (error !== undefined) fail(error)
      else if (done === 1) this.#end(job)
      else job.done = Math.max(job.done, done)
    })
  }

  #end(job: Job, failure?: string): void {
    const { log, guard, engineName, setAside } = this.#deps
    const problems = [
      ...job.problems,
      ...(failure === undefined ? [] : [failure]),
      ...(engineName === 'mysql' ? [MYSQL] : []),
      ...setAside().map(
        (path) => `has old rows in ${path}, which was set aside: delete it if it is no longer needed`,
      ),
    ]
    this.abort()
    this.#last = { state: 'ended', done: failure === undefined ? 1 : job.done, waitsFor: '', problems }
    if (problems.length === 0) log.info('compaction-ended')
    else log.warn('compaction-incomplete', { reason: `this node ${problems.join('; it ')}` })
    this.#record(undefined)
    guard.size.measure(() => {})
  }

  /** Leaves its record, so the next start begins the job again. */
  abort(): void {
    if (this.#job === undefined) return
    this.#job.oldValues.isCancelled = true
    this.#job.rewrite?.abandon()
    this.#job = undefined
  }

  #record(value: Uint8Array | undefined, done: (fault: Error | undefined) => void = () => {}): void {
    this.#deps.guard.write([{ type: 'system', name: RECORDS.compaction, value }], done)
  }
}
