/**
 * One client's calls of one key, in the order in which they were made. Sent at once, writes would all become siblings, and the node
 * would refuse them at its sibling cap. So one write is under way at a time, and the calls that gather behind it share the next:
 *
 *   set 1, set 2, set 3, set 4    →   put 1, put 4            each replaces the one before, so the last stands for all
 *   update f, update g, update h  →   get, put f(x), get, put h(g(f(x)))
 *   change +1, change +2, change +3  →  change +1, change +5   combined, where that means the same
 *
 * key-work.ts has the kinds of calls, and the rule of each for sharing.
 *
 * A call whose value was replaced within a shared write resolves with an older context. The context of the shared write
 * would let its caller overwrite changes that it has never seen.
 *
 * A read waits for the writes before it, and a write for the reads before it. Reads do not wait for each other.
 * The sets of a shared write take effect at one moment, so a get between two of them needs no request. It gets the value
 * before it, once the write has succeeded:
 *
 *   set 1, set 2, get, set 3, get, set 4, get   →   put 1, put 4, get       the gets return 2, 3 and 4
 *
 * Other reads and writes that alternate cost a round trip each. So in a backlog the writes share one, and the reads follow it.
 */
import { backoffMs } from '../../common/backoff.js'
import { isPromise } from '../../common/values/realms.js'
import { boundInTurns } from '../async-context.js'
import { type Deadline, onAbort } from '../deadline.js'
import { combine } from '../documents/combined-change.js'
import { addUpToRewrite } from '../documents/document-update.js'
import { amended, RotundaError } from '../errors.js'
import type { Platform, Timer } from '../platform.js'
import { type CallReply, markedAs, versionsOf, type Written } from '../transport/target.js'
import {
  type Base,
  type DocumentChange,
  type Draft,
  expireAlike,
  mayBeNested,
  mayShareTurn,
  type RunCallback,
  readsBack,
  type SetValue,
  type SingleRequest,
  SMALL_VALUE_BYTES,
  standsFor,
  type Update,
  valueBytesOf,
  valueSetBy,
  type Work,
} from './key-work.js'
import { beginCallback, endCallback, isInCallback } from './running-callbacks.js'

/** One call in the queue. */
interface Job<Own = Work> {
  readonly work: Own
  /** A `get` or `put` by the function of an update. It waits for no such function. */
  readonly isNested: boolean
  readonly deadline: Deadline
  readonly resolve: (written: Written) => void
  readonly reject: (error: unknown) => void
  /** Enforces the deadline while the job waits. After that, the work enforces it. */
  timer?: Timer
  stopListening?: (() => void) | undefined
  /** Set when a shared change was refused: the next write that begins with this job holds at most this many. */
  maxShared?: number
  /** A get may return its value, so it has perhaps taken effect even if it is never sent. */
  isReadBack?: boolean
  /** Of an update with `rerun`: how often it has run in vain, and `Base.life` of those runs. */
  staleRuns?: number | undefined
  life?: string | undefined
  /** Its function has skipped or thrown on a draft of another update. That counts once the draft is written. */
  declined?: { readonly thrown?: readonly [error: unknown] } | undefined
}

/** The jobs that go together. All have one kind, except for gets between sets. */
type Turn<Own = Work> = Own extends Work ? { readonly kind: Own['kind']; readonly jobs: Job<Own>[] } : never

interface Drafted extends Draft {
  readonly job: Job<Update>
  readonly versions: Base['versions']
}

/** Bounds of one shared write: calls, bytes of their drafts, and the time that the first draft waits for the others. */
const MAX_JOBS = 4_096
const MAX_DRAFT_BYTES = 32 * 1024 * 1024
const GATHER_MS = 50
/** More waiting calls than this are a backlog. */
const BACKLOG_JOBS = 32
/** A write waits for earlier reads for this share of its time. A read that cannot get its quorum must not fail the write. */
const READ_WAIT_SHARE = 0.25

/** The longest pause before an update runs again. With a longer one, the client that has just won would keep winning. */
const MAX_RERUN_PAUSE_MS = 32

/** Refusals that one change of a shared write may cause alone. */
const REFUSALS: readonly unknown[] = ['WRONG_TYPE', 'TOO_LARGE', 'BAD_PARAM', 'CODEC']

/** A shared write ends with the earliest deadline, so only calls with about as much time share one. */
function hasLikeTime({ deadline }: Job, leftMs: number): boolean {
  return deadline.leftMs > leftMs / 2 && deadline.leftMs < leftMs * 2
}

/** `draft` calls the program's functions, and so does a `write` that has to merge siblings. */
function bindToCaller(update: Update, deadline: Deadline): void {
  const write = update.write.bind(update)
  update.draft = boundInTurns(update.draft.bind(update))
  update.write = (...given) => deadline.inContext(() => write(...given))
}

function keptChanging({ staleRuns, deadline }: Job, lastRunMs: number): string {
  const cause =
    lastRunMs > deadline.timeoutMs / 3
      ? `the last run took ${Math.round(lastRunMs)} ms, so a node or the function is slow`
      : 'other writes come too often, or the function writes its own key'
  return `the document kept changing while this update's function ran (runs: ${staleRuns}): ${cause}`
}

/** Each caller gets an error of its own, for its stack. */
function copyOf(error: unknown): unknown {
  return error instanceof RotundaError ? new RotundaError(error) : error
}

/** Stays empty. Most queues serve only one read, and need no sets of their own. */
const NO_JOBS = new Set<Job>()

function withJob(jobs: Set<Job>, job: Job): Set<Job> {
  return (jobs === NO_JOBS ? new Set<Job>() : jobs).add(job)
}

export class KeyQueue {
  readonly #platform: Platform
  readonly #whenEmpty: () => void
  /** The unfinished jobs. Bounded by the client's limit on pending calls. */
  #jobs = NO_JOBS
  #nested = NO_JOBS
  /** The reads that are under way. They are no longer jobs. */
  readonly #reads = new Set<Promise<unknown>>()
  #isRunning = false
  /** The context of the last read or write. */
  #context: string | undefined
  /** Which changes of a document the last read had seen. */
  #seen: unknown
  #life: string | undefined
  /** When the last read of an update began. */
  #readMs = 0
  /** The largest value that is known to be accepted. */
  #takenBytes = SMALL_VALUE_BYTES
  /** Called on each abort while a shared update is being written. */
  #aborted: (() => void) | undefined

  // The function of an update (its callback) may await calls of its own key. They must pass it, or both would wait for ever.
  /** True while an update's function runs, up to its first await, and again once it is stuck. All new calls then pass it. */
  #passesAll = false
  /** The jobs that were added while the function of an update has been pending: it may be waiting for them. */
  #duringCallback: Job[] | undefined
  #endCallback: (() => void) | undefined
  /** The queue of the calls that pass the function of an update. */
  #beside: KeyQueue | undefined
  /** Writes the drafts that the running function builds on. Absent if there are none. */
  #writeEarlier: (() => Promise<boolean>) | undefined

  constructor(platform: Platform, whenEmpty: () => void) {
    this.#platform = platform
    this.#whenEmpty = whenEmpty
  }

  /** True if a read has no write to wait for. */
  get isIdle(): boolean {
    return !this.#isRunning
  }

  /** Makes later writes wait for a read that has been sent. */
  track<Result>(read: Promise<Result>): Promise<Result> {
    this.#reads.add(read)
    return read
  }

  /** Must follow `track` once the read has settled. */
  untrack(read: Promise<unknown>): void {
    if (this.#reads.delete(read) && this.#reads.size === 0 && !this.#isRunning) this.#whenEmpty()
  }

  /** Resolves with the result for the caller, if the work writes a version. */
  add(work: Work, deadline: Deadline): Promise<Written> {
    if (work.kind === 'update') bindToCaller(work, deadline)
    return new Promise((resolve, reject) =>
      this.#add({
        work,
        isNested: mayBeNested(work) && isInCallback(this.#platform),
        deadline,
        resolve,
        reject,
      }),
    )
  }

  #add(job: Job): void {
    if (this.#passesAll || (job.isNested && this.#duringCallback)) {
      this.#pass(job)
      return
    }
    const { signal } = job.deadline
    job.stopListening = onAbort(signal, () => {
      this.#reject(job, signal!.reason)
      this.#aborted?.()
    })
    this.#jobs = withJob(this.#jobs, job)
    if (job.isNested) this.#nested = withJob(this.#nested, job)
    this.#duringCallback?.push(job)
    if (!this.#isRunning) void this.#run()
    else this.#wait(job)
  }

  #wait(job: Job): void {
    job.timer = this.#platform.later(Math.max(0, Math.ceil(job.deadline.leftMs)), () => this.#expire(job))
  }

  /** Lets a job pass the running function of an update. It still follows the updates before that one. */
  #pass({ work, isNested, deadline, resolve, reject }: Job): void {
    if (this.#beside === undefined) {
      this.#beside = new KeyQueue(this.#platform, () => {})
      const earlier = this.#writeEarlier?.().then(() => undefined)
      if (earlier) this.#beside.add({ kind: 'alone', send: () => earlier }, deadline).catch(() => {})
    }
    this.#beside.#add({ work, isNested, deadline, resolve, reject })
  }

  #passAll(jobs: readonly Job[]): void {
    for (const job of jobs) {
      if (!this.#jobs.has(job)) continue
      this.#remove(job)
      this.#pass(job)
    }
  }

  #runCallback<Result>(callback: () => Result, timeoutMs: number): Result {
    const token = {}
    let timer: Timer | undefined
    this.#endCallback = () => {
      endCallback(this.#platform, token)
      timer?.cancel()
      this.#duringCallback = this.#endCallback = this.#beside = undefined
      this.#passesAll = false
    }
    this.#passesAll = true
    try {
      const result = beginCallback(this.#platform, token, callback)
      if (isPromise(result)) timer = this.#preventDeadlock(timeoutMs / 2)
      return result
    } finally {
      this.#passesAll = false
      if (timer === undefined) this.#endCallback()
    }
  }

  /** A function that awaits a call of its own key would wait for itself. Nested calls go ahead now, and the others after `ms`. */
  #preventDeadlock(ms: number): Timer {
    const jobs: Job[] = []
    this.#duringCallback = jobs
    this.#passAll([...this.#nested])
    return this.#platform.later(ms, () => {
      this.#passesAll = true
      this.#passAll(jobs)
    })
  }

  #expire(job: Job): void {
    const isIndeterminate = job.isReadBack === true
    const message = `earlier calls of this key by this client took all of ${job.deadline.timeoutMs} ms${isIndeterminate ? '' : '; nothing was sent'}`
    this.#reject(job, new RotundaError({ code: 'TIMEOUT', message, isRetryable: true, isIndeterminate }))
  }

  #remove(job: Job): void {
    this.#jobs.delete(job)
    this.#nested.delete(job)
    job.timer?.cancel()
    job.stopListening?.()
  }

  #reject(job: Job, error: unknown): void {
    this.#remove(job)
    const isOutOfRuns = job.staleRuns && error instanceof RotundaError && error.code === 'TIMEOUT'
    if (!isOutOfRuns) return job.reject(error)
    const cause = keptChanging(job, this.#platform.monotonicMs() - this.#readMs)
    job.reject(amended(error, { message: `${cause}; ${error.message}` }))
  }

  /** Leaves an update queued for another run. One that would end too late fails now, while it has certainly written nothing. */
  #rerun(job: Job): void {
    if (!this.#jobs.has(job)) return
    job.staleRuns = (job.staleRuns ?? 0) + 1
    job.life = this.#life
    if (job.deadline.leftMs > this.#platform.monotonicMs() - this.#readMs + MAX_RERUN_PAUSE_MS)
      this.#wait(job)
    else
      this.#reject(
        job,
        new RotundaError({ code: 'TIMEOUT', message: 'nothing was written', isRetryable: true }),
      )
  }

  /** The last of `jobs` that has not declined was written. */
  #resolve(jobs: readonly Job[], written: Written | undefined): void {
    const last = jobs.findLast(({ declined }) => !declined)
    for (const job of jobs) {
      this.#remove(job)
      if (job.declined?.thrown) job.reject(job.declined.thrown[0])
      else job.resolve(job === last ? written! : markedAs(written, { context: this.#context! }))
    }
    this.#context = written?.context ?? this.#context
  }

  /** False if the job has already ended. */
  #begin(job: Job): boolean {
    job.timer?.cancel()
    return this.#jobs.has(job)
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    while (this.#jobs.size > 0) {
      const turn = this.#nextTurn()
      if (turn.kind !== 'get' && this.#reads.size > 0)
        await this.#awaitReads(turn.jobs[0]!.deadline.leftMs * READ_WAIT_SHARE)
      else {
        const writing = this.#perform(turn)
        if (writing) await writing
      }
    }
    this.#isRunning = false
    if (this.#reads.size === 0) this.#whenEmpty()
  }

  /** The first job, and those after it that may go with it. In a backlog, writes overtake the reads between them. */
  #nextTurn(): Turn {
    const isBacklog = this.#jobs.size > BACKLOG_JOBS
    const jobs: Job[] = []
    let last: Work | undefined
    let hasGets = false
    for (const job of this.#jobs) {
      const { work } = job
      if (!last || (mayShareTurn(last, work, isBacklog) && (!hasGets || expireAlike(last, work)))) last = work
      else if (isBacklog && work.kind === 'get') continue
      else if (readsBack(last, work)) hasGets = true
      else break
      jobs.push(job)
      if (jobs.length === MAX_JOBS) break
    }
    return { kind: jobs[0]!.work.kind, jobs } as Turn
  }

  /** Returns what the next turn must wait for. Jobs that it does not settle stay queued. */
  #perform({ kind, jobs }: Turn): Promise<unknown> | null {
    switch (kind) {
      case 'get':
        for (const job of jobs) void this.#read(job)
        return null
      case 'touch':
      case 'put':
        return Promise.all(jobs.map((job) => this.#sendLast([job])))
      case 'alone':
      case 'overwrite':
        return this.#sendLast(jobs)
      case 'update':
        return this.#update(jobs)
      case 'change':
        return this.#sendCombined(jobs)
    }
  }

  async #read(job: Job<SingleRequest>): Promise<void> {
    this.#remove(job)
    const read = this.track(job.work.send())
    await read.then((nothing) => job.resolve(nothing!), job.reject)
    this.untrack(read)
  }

  async #awaitReads(ms: number): Promise<void> {
    let timer!: Timer
    await new Promise<unknown>((resolve) => {
      timer = this.#platform.later(Math.max(0, ms), () => resolve(undefined))
      void Promise.allSettled(this.#reads).then(resolve)
    })
    timer.cancel()
    this.#reads.clear()
  }

  /** Sends the last write. If that fails, it fails alone, and the one before it is sent. The gets after it stay queued. */
  async #sendLast(batch: Job<SingleRequest>[]): Promise<void> {
    if (this.#context === undefined) batch.length = 1
    for (let last = batch.at(-1); last !== undefined; batch.pop(), last = batch.at(-1)) {
      if (last.work.kind === 'get' || !this.#jobs.has(last)) continue
      const count =
        batch.length > 1
          ? standsFor(
              batch.map((job) => (this.#jobs.has(job) ? job.work : undefined)),
              this.#takenBytes,
            )
          : 1
      if (count < batch.length) return this.#sendLast(batch.slice(0, count))
      this.#begin(last)
      for (let at = 1; at < batch.length; at++)
        if (readsBack(batch[at - 1]!.work, batch[at]!.work)) batch[at - 1]!.isReadBack = true
      try {
        const written = await last.work.send()
        this.#takenBytes = Math.max(this.#takenBytes, valueBytesOf(last.work))
        this.#readBack(batch, written)
        return this.#resolve(batch, written)
      } catch (error) {
        this.#reject(last, error)
      }
    }
  }

  /** Gives each get in a written batch the value before it, with the context that its set returns. */
  #readBack(batch: readonly Job[], written: Written | undefined): void {
    const expiresAt = valueSetBy(batch.at(-1)!.work)?.expiresAt
    let before: SetValue | undefined
    for (const { work } of batch) {
      if (work.kind === 'get') {
        const { value, contentType, etag } = before!
        // A copy, because the caller of the set may use its bytes again before the get has decoded them.
        const versions = [{ value: new Uint8Array(value), contentType, expiresAt }]
        work.reply = {
          status: 'value',
          context: this.#context,
          etag,
          versions,
          ...(written?.sloppy && { sloppy: true }),
        }
      } else before = valueSetBy(work)
    }
  }

  /** All of `batch` were called before the read, so each sees what was acknowledged before its call. Those not reached stay queued. */
  async #update(batch: Job<Update>[]): Promise<void> {
    const first = batch[0]!
    let read: CallReply
    try {
      this.#begin(first)
      if (first.staleRuns)
        await first.deadline.pause(
          backoffMs(first.staleRuns, 1, MAX_RERUN_PAUSE_MS) * this.#platform.random(),
        )
      this.#readMs = this.#platform.monotonicMs()
      read = await first.work.read()
      if (first.life && versionsOf(read).length === 0) {
        if (read.sloppy) {
          const message =
            'too few owners answered to tell whether the document still exists; nothing was written'
          throw new RotundaError({ code: 'QUORUM_UNMET', message, isRetryable: true })
        }
        const message =
          'the document was deleted or has expired since this update read it; nothing was written'
        throw new RotundaError({ code: 'DOCUMENT_CHANGED', message })
      }
    } catch (error) {
      return this.#reject(first, error)
    }
    this.#context = read.context
    this.#seen = read.seen
    this.#life = first.life ?? (versionsOf(read)[0] && this.#context)
    const { life } = first
    const drafts: Drafted[] = []
    const { leftMs } = first.deadline
    const endMs = this.#platform.monotonicMs() + Math.min(GATHER_MS, leftMs / 8)
    let bytes = 0
    for (const job of batch) {
      const waitMs = endMs - this.#platform.monotonicMs()
      const mayShare = waitMs > 0 && hasLikeTime(job, leftMs) && bytes <= MAX_DRAFT_BYTES && this.#context
      if (job !== first && !(mayShare && job.life === life)) break
      if (this.#begin(job)) bytes += await this.#draft(job, read, drafts, waitMs)
    }
    await this.#write(drafts)
  }

  /** Adds the job's draft and returns its size. If that takes longer than `waitMs`, the earlier drafts are written meanwhile. */
  async #draft(job: Job<Update>, read: CallReply, drafts: Drafted[], waitMs: number): Promise<number> {
    let writing: Promise<boolean> | undefined
    const writeEarlier = (): Promise<boolean> => (writing ??= this.#write(drafts.splice(0), true))
    this.#writeEarlier = drafts.length > 0 ? writeEarlier : undefined
    const timer = this.#writeEarlier && this.#platform.later(waitMs, writeEarlier)
    const run: RunCallback = (callback, timeoutMs) => this.#runCallback(callback, timeoutMs)
    const before = drafts.at(-1)
    let thrown: readonly [unknown] | undefined
    const draft = await job.work.draft(read, before, run).catch((error) => {
      // That draft may never be written, and the function then runs again.
      if (job.work.reruns && before !== undefined && job.deadline.leftMs > 0) thrown = [error]
      else this.#reject(job, error)
    })
    job.declined = draft ? undefined : { ...(thrown && { thrown }) }
    this.#endCallback?.()
    timer?.cancel()
    if (
      draft &&
      before &&
      !before.versions[1] &&
      job.work.holdsDocuments &&
      addUpToRewrite(before.versions[0]?.value, before.value, draft.value)
    )
      void writeEarlier()
    const hasEarlierFailed = (await writing) === false
    if (hasEarlierFailed && job.work.reruns) {
      this.#rerun(job)
      return Number.POSITIVE_INFINITY
    }
    if (hasEarlierFailed) {
      const message = 'this update built on an earlier one that failed; nothing was sent'
      this.#reject(job, new RotundaError({ code: 'TIMEOUT', message, isRetryable: true }))
    } else if (draft && this.#jobs.has(job))
      drafts.push({ job, versions: writing ? [before!] : versionsOf(read), ...draft })
    else if (this.#jobs.has(job)) {
      // It has declined to write. If it saw a draft that is not written yet, it shares that draft's fate.
      if (drafts.length > 0) drafts.push({ ...before!, job })
      else this.#resolve([job], undefined)
    }
    // After a write, what was read is outdated: the batch must end.
    return writing || draft?.endsTurn ? Number.POSITIVE_INFINITY : (draft?.value.length ?? 0)
  }

  /** Writes the last draft, which holds the changes of all. Resolves with whether it did. `isBuiltOn`: a further update needs it. */
  async #write(drafts: Drafted[], isBuiltOn = false): Promise<boolean> {
    const { length } = drafts
    for (let last = drafts.at(-1); last !== undefined; drafts.pop(), last = drafts.at(-1)) {
      if (!isBuiltOn && !this.#jobs.has(last.job)) continue
      const jobs = drafts.map(({ job }) => job)
      try {
        const life = last.versions[0] && (this.#life ?? this.#context)
        const base = { versions: last.versions, context: this.#context, seen: this.#seen, life }
        const written = await last.job.work.write(last, base, this.#sharedDeadline(jobs))
        if (written) this.#resolve(jobs, written)
        else last.job.staleRuns = last.job.life = undefined
        return drafts.length === length
      } catch (error) {
        if ((error as RotundaError)?.code === 'STALE_READ') {
          for (const job of jobs) this.#rerun(job)
          break
        }
        this.#fail(last.job, error)
        // The drafts before it may be small enough, or round no number.
        if (/^(TOO_LARGE|CODEC)$/.test((error as RotundaError)?.code)) continue
        for (const job of jobs.slice(0, -1)) this.#fail(job, copyOf(error))
        break
      }
    }
    return false
  }

  /** The write of an update has failed. One that has only declined on its draft had no part in that, and runs again if it may. */
  #fail(job: Job<Update>, error: unknown): void {
    if (job.declined && job.work.reruns) this.#rerun(job)
    else this.#reject(job, error)
  }

  #rejectAll(jobs: readonly Job[], error: unknown): void {
    for (const job of jobs) this.#reject(job, copyOf(error))
  }

  /**
   * Sends the first changes of `batch` as one. If the node refuses that, they stay queued and are sent in halves, until
   * the change that it refuses fails alone.
   */
  async #sendCombined(batch: Job<DocumentChange>[]): Promise<void> {
    const { work, deadline, maxShared = MAX_JOBS } = batch[0]!
    const { leftMs } = deadline
    const end = batch.findIndex((job, at) => at > 0 && !(at < maxShared && hasLikeTime(job, leftMs)))
    const { text, count } = combine((end < 0 ? batch : batch.slice(0, end)).map((job) => job.work.text))
    const jobs = batch.slice(0, count)
    for (const job of jobs) this.#begin(job)
    try {
      const reply = await work.send(
        text,
        this.#sharedDeadline(jobs),
        jobs.map((job) => job.work),
      )
      for (const job of jobs) job.work.reply = reply
      this.#resolve(jobs, undefined)
    } catch (error) {
      const code = error instanceof RotundaError && !error.isIndeterminate && error.code
      // The document stays missing up to the first change that may create it.
      for (const job of code === 'NOT_FOUND' ? [...jobs] : []) {
        const refusal = await job.work.ifMissing?.(job.deadline).catch((late) => late)
        if (refusal === undefined) break
        this.#reject(jobs.shift()!, refusal)
      }
      const isRefused = REFUSALS.includes(code) || (code === 'NOT_FOUND' && work.ifMissing)
      if (!isRefused || count === 1) return this.#rejectAll(jobs, error)
      for (const job of jobs) {
        job.maxShared = Math.ceil(count / 2)
        if (this.#jobs.has(job)) this.#wait(job)
      }
    }
  }

  /** The earliest deadline, with a signal that aborts once all callers have. */
  #sharedDeadline(jobs: readonly Job[]): Deadline {
    const { deadline } = jobs.reduce((best, job) => (job.deadline.endMs < best.deadline.endMs ? job : best))
    if (jobs.length === 1) return deadline
    const aborter = new AbortController()
    this.#aborted = () => jobs.some((job) => this.#jobs.has(job)) || aborter.abort()
    return deadline.withSignal(aborter.signal)
  }
}
