/**
 * Keeps this process's builds (replica/index-builds.ts) in line with the definitions. It builds new indexes and sweeps
 * old entries, one step at a time and in turns, with the share of time that the pace gives to moving data.
 */
import { latin1 } from '../../../common/encoding/bytes.js'
import { limits } from '../../../common/limits.js'
import type { Log } from '../../../ports/log.js'
import type { Random } from '../../../ports/random.js'
import type { Governor } from '../../../protocol/background/governor.js'
import { fieldText } from '../../../protocol/indexes/extract.js'
import type { IndexReport } from '../../../wire/space.js'
import { RECORDS } from '../../1-base/records.js'
import type { Service } from '../../1-base/service.js'
import { BUILD_ID_BYTES, type Build, type IndexBuilds } from '../../2-local/replica/index-builds.js'
import { buildStep, type StepDeps, type StepDone, type Sweep, sweepStep, WAITS } from './index-steps.js'

export interface IndexBuilderDeps extends StepDeps {
  readonly random: Pick<Random, 'bytes'>
  readonly log: Log
  readonly governor: Pick<Governor, 'mayPage' | 'pageBegan' | 'pageEnded' | 'pageSize'>
  keyIndexHasGaps(): boolean
  /** About how many keys this process has, by bucket in latin1. Undefined while it counts them. */
  keysByBucket(): ReadonlyMap<string, number> | undefined
}

/** A build or a sweep that is under way. */
interface Job {
  /** When its next step is due. The job that has waited longest goes first. */
  dueMs: number
  waitsFor: string
  /** Since when it has gone on without a wait, and the keys since then. */
  sinceMs: number
  keys: number
}

const RETRY_MS = 1_000
/** How often the record is saved if it has changed: during a build, and for the sizes alone. */
const SAVE_MS = { building: 1_000, built: 60_000 }
const NOTHING = new Uint8Array(0)

export class IndexBuilder implements Service {
  readonly counts = { keysFiled: 0, entriesSwept: 0 }
  readonly #deps: IndexBuilderDeps
  readonly #builds: IndexBuilds
  readonly #jobs = new WeakMap<Build | Sweep, Job>()
  /** The names of the definitions; undefined until they are loaded. */
  #wanted: readonly string[] | undefined
  #sweep: Sweep = { from: undefined }
  /** The record that was last submitted. */
  #saved: Uint8Array = NOTHING
  #savedMs = 0
  #isWorking = false
  #isStopped = false

  constructor(deps: IndexBuilderDeps) {
    this.#deps = deps
    this.#builds = deps.replica.indexBuilds
    this.#builds.onSuspect = () => this.#save()
    if (this.#builds.wasUsed) this.#sweep = { from: NOTHING }
    this.#save()
  }

  get isBusy(): boolean {
    return this.#builds.wasUsed && this.#open.some((work) => this.#jobOf(work).waitsFor === '')
  }

  /** True while there may be entries that no row accounts for. They hold parts of old values. */
  get hasOldEntries(): boolean {
    return (
      this.#sweep.from !== undefined || this.#builds.all.some((build) => build.isDropped || build.isSuspect)
    )
  }

  get reports(): IndexReport[] {
    const { clock, keysByBucket } = this.#deps
    const builds = this.#builds.live.filter((build) => this.#builds.of(build.name) === build)
    const counted = builds.every(({ isBuilt }) => isBuilt) ? undefined : keysByBucket()
    return builds.map((build) => {
      const { name, isBuilt } = build
      const bytes = Math.max(0, build.bytes)
      if (isBuilt) return { name, isBuilt, bytes, done: 1, secondsLeft: 0, waitsFor: '' }
      const { waitsFor, sinceMs, keys } = this.#jobOf(build)
      const all = Math.max(counted?.get(latin1(build.bucket)) ?? 0, build.keys + 1)
      const leftMs = ((all - build.keys) * (clock.monotonicMs() - sinceMs)) / keys
      const secondsLeft = counted && keys > 0 ? Math.ceil(leftMs / 1_000) : -1
      return { name, isBuilt, bytes, done: counted ? build.keys / all : 0, secondsLeft, waitsFor }
    })
  }

  /** `wereUsed`: the cluster has had an index. Its entries may be here even if a table repair took their record. */
  define(names: readonly string[], wereUsed: boolean): void {
    if (wereUsed && !this.#builds.wasUsed) {
      this.#builds.wasUsed = true
      this.#sweep = { from: NOTHING }
    }
    this.#wanted = names
    this.#reconcile()
    this.#step()
  }

  reopened(): void {
    // Only the newest write of a key is retried, without the removals of those before it.
    for (const build of this.#builds.all) build.isSuspect ||= this.#deps.guard.isBuffered
    this.#saved = NOTHING
    this.#reconcile()
  }

  tick(nowMs: number): void {
    if (!this.#builds.wasUsed) return
    const { all } = this.#builds
    if (all.some(({ isSuspect }) => isSuspect) && nowMs - this.#savedMs >= RETRY_MS) this.#reconcile()
    if (nowMs - this.#savedMs >= SAVE_MS[all.every(({ isBuilt }) => isBuilt) ? 'built' : 'building'])
      this.#save()
    this.#step()
  }

  stop(): void {
    this.#save()
    this.#isStopped = true
  }

  /** An index has at most two builds: a suspect one that serves, and its successor. */
  #reconcile(): void {
    const { live } = this.#builds
    for (const build of live) build.isDropped = this.#wanted?.includes(build.name) === false
    for (const name of this.#wanted ?? []) {
      const own = live.filter((build) => build.name === name)
      const newest = own.pop()
      if (newest?.isBuilt === false) continue
      for (const replaced of own) replaced.isDropped = true
      if (newest?.isSuspect)
        this.#deps.log.warn('index-rebuilding', { field: fieldText(newest.path), grouped: newest.grouped })
      if (newest === undefined || newest.isSuspect)
        this.#builds.add(latin1(this.#deps.random.bytes(BUILD_ID_BYTES)), name)
    }
    this.#save()
  }

  /** Only a fence or a close fails this write. `reopened` then repeats it before any row. */
  #save(): void {
    const { guard, clock } = this.#deps
    if (!this.#builds.wasUsed || this.#isStopped) return
    const value = this.#builds.record(guard.boot)
    this.#savedMs = clock.monotonicMs()
    if (Buffer.compare(value, this.#saved) === 0) return
    this.#saved = value
    const dropped = this.#builds.all.filter(({ isDropped }) => isDropped)
    const saved = (fault: Error | undefined): void => {
      if (fault !== undefined || dropped.length === 0) return
      this.#builds.remove(dropped)
      this.#sweep = { from: NOTHING }
    }
    guard.write([{ type: 'system', name: RECORDS.indexBuilds, value }], saved, true)
  }

  get #open(): (Build | Sweep)[] {
    const unbuilt = this.#builds.all.filter(({ isBuilt, isDropped }) => !isBuilt && !isDropped)
    return this.#sweep.from === undefined ? unbuilt : [...unbuilt, this.#sweep]
  }

  #jobOf(work: Build | Sweep): Job {
    const nowMs = this.#deps.clock.monotonicMs()
    return this.#jobs.getOrInsert(work, { dueMs: nowMs, waitsFor: '', sinceMs: nowMs, keys: 0 })
  }

  #step(): void {
    const { clock, governor, guard, keyIndexHasGaps } = this.#deps
    if (this.#isWorking || this.#isStopped) return
    const [work] = this.#open.sort((one, other) => this.#jobOf(one).dueMs - this.#jobOf(other).dueMs)
    if (work === undefined || this.#jobOf(work).dueMs > clock.monotonicMs()) return
    if (!governor.mayPage(clock.monotonicMs())) return
    this.#isWorking = true
    governor.pageBegan(clock.monotonicMs())
    const maxRows = Math.min(limits.indexStepKeys, governor.pageSize.maxRows)
    const done: StepDone = (keys, waitsFor) => this.#stepped(work, keys, waitsFor)
    if ('from' in work) sweepStep(this.#deps, work, maxRows, done)
    else if (guard.refusal(false) === 'full') done(0, WAITS.space)
    else if (keyIndexHasGaps()) done(0, WAITS.keyIndex)
    else buildStep(this.#deps, work, maxRows, done)
  }

  #stepped(work: Build | Sweep, keys: number, waitsFor: string): void {
    const { clock, governor, log } = this.#deps
    const [job, nowMs] = [this.#jobOf(work), clock.monotonicMs()]
    this.#isWorking = false
    governor.pageEnded(nowMs, keys)
    this.counts['from' in work ? 'entriesSwept' : 'keysFiled'] += keys
    if (waitsFor === '') Object.assign(job, { waitsFor, dueMs: nowMs, keys: job.keys + keys })
    else Object.assign(job, { waitsFor, dueMs: nowMs + RETRY_MS, sinceMs: nowMs + RETRY_MS, keys: 0 })
    if ('isBuilt' in work && work.isBuilt && !work.isDropped) {
      log.info('index-built', { field: fieldText(work.path), grouped: work.grouped, keys: work.keys })
      this.#reconcile()
    }
    this.#step()
  }
}
