/**
 * One client's calls of one key, in the order in which they were made. Sent at once, writes would all become siblings, and the node
 * would refuse them at its sibling cap. So one write is under way at a time, and the calls that gather behind it share the next:
 *
 *   set 1, set 2, set 3, set 4    →   put 1, put 4            each replaces the one before, so the last stands for all
 *   update f, update g, update h  →   get, put f(x), get, put h(g(f(x)))
 *   change +1, change +2, change +3  →  change +1, change +5   combined, where that means the same
 *
 * key-work.ts has the kinds of calls, and the rule of each for sharing. update-turn.ts runs the updates that share a write.
 * callback-guard.ts lets calls pass the function of an update that may be waiting for them.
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
 *
 * Of an atomic key, `set`, `take` and a `delete` without a version take several requests, and go alone. Its updates share
 * a write. Its other calls are one request each, which the node orders. They go as reads do, but pass an update and what is
 * queued behind it. A transaction goes alone too, in the queues of all keys that it writes, and is passed like an update.
 */
import { type Deadline, onAbort } from '../deadline.js'
import { combine } from '../documents/combined-change.js'
import { flagIndeterminate, RotundaError } from '../errors.js'
import type { Platform, Timer } from '../platform.js'
import type { Written } from '../transport/target.js'
import { CallbackGuard } from './callback-guard.js'
import { copyOf, hasLikeTime, type Job } from './job.js'
import {
  type DocumentChange,
  expireAlike,
  mayBeNested,
  mayShareTurn,
  readsBack,
  type SetValue,
  type SingleRequest,
  SMALL_VALUE_BYTES,
  standsFor,
  valueBytesOf,
  valueSetBy,
  type Work,
} from './key-work.js'
import { isInCallback } from './running-callbacks.js'
import { bindToCaller, explained, type TurnHost, UpdateTurn } from './update-turn.js'

/** The jobs that go together. All have one kind, except for gets between sets. */
type Turn<Own = Work> = Own extends Work ? { readonly kind: Own['kind']; readonly jobs: Job<Own>[] } : never

/** The most calls that share one write. */
const MAX_JOBS = 4_096
/** More waiting calls than this are a backlog. */
const BACKLOG_JOBS = 32
/** A write waits for earlier reads for this share of its time. A read that cannot get its quorum must not fail the write. */
const READ_WAIT_SHARE = 0.25

/** Refusals that one change of a shared write may cause alone. */
const REFUSALS: readonly unknown[] = ['WRONG_TYPE', 'TOO_LARGE', 'BAD_PARAM']

/** Stays empty. Most queues serve only one read, and need no set of their own. */
const NO_JOBS = new Set<Job>()

export class KeyQueue implements TurnHost {
  readonly #platform: Platform
  readonly #whenEmpty: () => void
  /** The unfinished jobs. Bounded by the client's limit on pending calls. */
  #jobs = NO_JOBS
  /** The reads that are under way. They are no longer jobs. */
  readonly #reads = new Set<Promise<unknown>>()
  #isRunning = false
  /** The context of the last read or write. */
  context: string | undefined
  /** When the last read of an update began. */
  readMs = 0
  /** The largest value that is known to be accepted. */
  #takenBytes = SMALL_VALUE_BYTES
  /** Called on each abort while a shared write is under way. */
  #aborted: (() => void) | undefined
  /** Made for the first call that has a function of the program, or may pass one. */
  #guard: CallbackGuard | undefined

  constructor(platform: Platform, whenEmpty: () => void) {
    this.#platform = platform
    this.#whenEmpty = whenEmpty
  }

  /** True if a read has no write to wait for. */
  get isIdle(): boolean {
    return !this.#isRunning
  }

  /** Makes later writes wait for a read that has been sent. */
  async track<Result>(read: Promise<Result>): Promise<Result> {
    this.#reads.add(read)
    try {
      return await read
    } finally {
      if (this.#reads.delete(read) && this.#reads.size === 0 && !this.#isRunning) this.#whenEmpty()
    }
  }

  /** Resolves with the result for the caller, if the work writes a version. */
  add(
    work: Work,
    deadline: Deadline,
    isNested = mayBeNested(work) && isInCallback(this.#platform),
  ): Promise<Written> {
    if (work.kind === 'update') bindToCaller(work, deadline)
    return new Promise((resolve, reject) => this.#add({ work, isNested, deadline, resolve, reject }))
  }

  #add(job: Job): void {
    if (this.#guard?.letsPass(job)) return
    const { signal } = job.deadline
    job.stopListening = onAbort(signal, () => {
      if (job.hasBegun || job.isReadBack) flagIndeterminate(signal!.reason)
      this.reject(job, signal!.reason)
      this.#aborted?.()
    })
    this.#jobs = (this.#jobs === NO_JOBS ? new Set<Job>() : this.#jobs).add(job)
    if (job.isNested || this.#guard) this.guard.queued(job)
    if (!this.#isRunning) void this.#run()
    else this.wait(job)
  }

  wait(job: Job): void {
    job.timer = this.#platform.later(Math.max(0, Math.ceil(job.deadline.leftMs)), () => this.#expire(job))
  }

  get guard(): CallbackGuard {
    this.#guard ??= new CallbackGuard(
      this.#platform,
      (job) => this.#remove(job),
      () => {
        const beside = new KeyQueue(this.#platform, () => {})
        return (job) => beside.#add(job)
      },
    )
    return this.#guard
  }

  #expire(job: Job): void {
    const isIndeterminate = job.isReadBack === true
    const message = `earlier calls of this key by this client took all of ${job.deadline.timeoutMs} ms${isIndeterminate ? '' : '; nothing was sent'}`
    this.reject(job, new RotundaError({ code: 'TIMEOUT', message, isRetryable: true, isIndeterminate }))
  }

  /** False if the job has already ended. */
  #remove(job: Job): boolean {
    this.#guard?.forget(job)
    job.timer?.cancel()
    job.stopListening?.()
    return this.#jobs.delete(job)
  }

  has(job: Job): boolean {
    return this.#jobs.has(job)
  }

  reject(job: Job, error: unknown): void {
    this.#remove(job)
    job.reject(explained(job, error, this.#platform.monotonicMs() - this.readMs))
  }

  /** The last of `jobs` that has not declined was written. */
  resolve(jobs: readonly Job[], written: Written | undefined): void {
    const last = jobs.findLast(({ declined }) => !declined)
    for (const job of jobs) {
      this.#remove(job)
      if (job.declined?.thrown) job.reject(job.declined.thrown[0])
      else job.resolve(job === last ? written! : { ...written, context: this.context! })
    }
    this.context = written?.context ?? this.context
  }

  /** False if the job has already ended. */
  begin(job: Job): boolean {
    job.hasBegun = true
    job.timer?.cancel()
    return this.#jobs.has(job)
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    while (this.#jobs.size > 0) {
      const turn = this.#nextTurn()
      if (turn.kind !== 'get' && this.#reads.size > 0) {
        await this.#awaitReads(turn.jobs[0]!.deadline)
        this.#reads.clear()
      } else {
        const writing = this.#perform(turn)
        if (writing) await writing
        if (this.#guard?.overwrites) await this.#guard.overwrites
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
        for (const job of jobs) this.#read(job)
        return null
      case 'touch':
      case 'put':
        return Promise.all(jobs.map((job) => this.#sendLast([job])))
      case 'alone':
      case 'overwrite':
        return this.#sendLast(jobs)
      case 'update':
        return new UpdateTurn(this.#platform, this).run(jobs)
      case 'change':
        return this.#sendCombined(jobs)
    }
  }

  #read(job: Job<SingleRequest>): void {
    this.#remove(job)
    this.track(job.work.send()).then((nothing) => job.resolve(nothing!), job.reject)
  }

  /** Waits for the reads that are under way, for as long as a write would. */
  async readsEnded(deadline: Deadline): Promise<void> {
    if (this.#reads.size > 0) await deadline.aborts(this.#awaitReads(deadline))
  }

  async #awaitReads({ leftMs }: Deadline): Promise<void> {
    let timer!: Timer
    await new Promise<unknown>((resolve) => {
      timer = this.#platform.later(Math.max(0, leftMs * READ_WAIT_SHARE), () => resolve(undefined))
      void Promise.allSettled(this.#reads).then(resolve)
    })
    timer.cancel()
  }

  /**
   * Sends the last write. If that is refused, it fails alone, and the one before it is sent. If it may have been written,
   * an earlier one would undo it, so those fail too. The gets of a failed write stay queued.
   */
  async #sendLast(batch: Job<SingleRequest>[]): Promise<void> {
    if (this.context === undefined) batch.length = 1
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
      this.begin(last)
      for (let at = 1; at < batch.length; at++)
        if (readsBack(batch[at - 1]!.work, batch[at]!.work)) batch[at - 1]!.isReadBack = true
      try {
        const { deadline } = last
        const written = await last.work.send(deadline.signal && this.sharedDeadline(batch, deadline))
        this.#takenBytes = Math.max(this.#takenBytes, valueBytesOf(last.work))
        this.#readBack(batch, written)
        return this.resolve(batch, written)
      } catch (error) {
        this.reject(last, error)
        if (!(error instanceof RotundaError && error.isIndeterminate)) continue
        const message = `a later call of this key has replaced this one, and may have been written (${error.code}); this one was not sent`
        const writes = batch.filter(({ work }) => work.kind !== 'get')
        return this.#rejectAll(writes, new RotundaError({ code: error.code, message }))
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
          context: this.context,
          etag,
          versions,
          ...(written?.sloppy && { sloppy: true }),
        }
      } else before = valueSetBy(work)
    }
  }

  #rejectAll(jobs: readonly Job[], error: unknown): void {
    for (const job of jobs) this.reject(job, copyOf(error))
  }

  /**
   * Sends the first changes of `batch` as one. If the node refuses that, they stay queued and are sent in halves, until
   * the change that it refuses fails alone.
   */
  async #sendCombined(batch: Job<DocumentChange>[]): Promise<void> {
    const { work, deadline, maxShared = MAX_JOBS } = batch[0]!
    const { leftMs } = deadline
    const end = batch.findIndex((job, at) => at > 0 && !(at < maxShared && hasLikeTime(job, leftMs)))
    const texts = (end < 0 ? batch : batch.slice(0, end)).map((job) => job.work.text)
    const { text, count } = combine(texts)
    const jobs = batch.slice(0, count)
    for (const job of jobs) this.begin(job)
    try {
      const reply = await work.send(text, this.sharedDeadline(jobs), count > 1)
      for (const job of jobs) job.work.reply = reply
      this.resolve(jobs, undefined)
    } catch (error) {
      const code = error instanceof RotundaError && !error.isIndeterminate && error.code
      if (!REFUSALS.includes(code) || jobs.length === 1) return this.#rejectAll(jobs, error)
      for (const job of jobs) {
        job.maxShared = Math.ceil(jobs.length / 2)
        if (this.#jobs.has(job)) this.wait(job)
      }
    }
  }

  /** The deadline, by default the earliest, with a signal that aborts once all callers have. */
  sharedDeadline(
    jobs: readonly Job[],
    deadline = jobs.reduce((best, job) => (job.deadline.endMs < best.deadline.endMs ? job : best)).deadline,
  ): Deadline {
    if (jobs.length === 1) return deadline
    const aborter = new AbortController()
    this.#aborted = () => jobs.some((job) => this.#jobs.has(job)) || aborter.abort()
    return deadline.withSignal(aborter.signal)
  }
}
