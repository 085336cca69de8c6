/**
 * One client's writes of one key, in the order of their calls. Sent at once they would all become siblings, and the node
 * would refuse them at its sibling cap. So one write is under way at a time, and the calls that gather behind it share the next:
 *
 *   set 1, set 2, delete, set 3   →   put 1, put 3            each replaces the one before, so the last stands for all
 *   update f, update g, update h  →   get, put f(x), get, put h(g(f(x)))
 *
 * A call whose value was replaced within a shared write resolves with an older context. The context of the shared write
 * would let its caller overwrite changes that it has never seen.
 */
import { type Deadline, onAbort } from './deadline.js'
import { RotundaError } from './errors.js'
import type { Platform, Timer } from './platform.js'
import type { Fields, Reply } from './target.js'

/** The result of an update, not written yet. */
export interface Draft {
  readonly value: Uint8Array
  readonly contentType: string
  /** The request fields `ttl` or `expiresAt`. */
  readonly expiry: Fields
}

/** A write that does not depend on the value before it. Resolves with its context. */
export type Overwrite = () => Promise<string | undefined>

export interface Update {
  read(): Promise<Reply>
  /** Builds on `before` if there is one, else on what was read. */
  change(read: Reply, before: Draft | undefined, queue: KeyQueue): Promise<Draft>
  write(draft: Draft, context: string | undefined, deadline: Deadline): Promise<string>
}

interface Job<Work = Overwrite | Update> {
  readonly work: Work
  /** Adjacent jobs of the same group may share a write. */
  readonly group: string
  readonly deadline: Deadline
  readonly resolve: (context: string) => void
  readonly reject: (error: unknown) => void
  /** Enforces the deadline while the job waits. After that, the work enforces it. */
  timer?: Timer
  stopListening?: (() => void) | undefined
}

interface Drafted extends Draft {
  readonly job: Job<Update>
}

/** Bounds of one shared write: calls, bytes of their drafts, and the time that the first draft waits for the others. */
const MAX_JOBS = 4_096
const MAX_DRAFT_BYTES = 32 * 1024 * 1024
const GATHER_MS = 50

/** A promise callback runs in the async context in which it was attached, so `change` sees its own caller's AsyncLocalStorage. */
function inCallersContext(update: Update): Update {
  let begin: (given: Parameters<Update['change']>) => void
  const draft = new Promise<Parameters<Update['change']>>((resolve) => {
    begin = resolve
  }).then((given) => update.change(...given))
  return {
    read: update.read,
    write: update.write,
    change(...given) {
      begin(given)
      return draft
    },
  }
}

export class KeyQueue {
  readonly #platform: Platform
  readonly #whenEmpty: () => void
  /** The unfinished jobs. Bounded by the client's limit on pending calls. */
  readonly #jobs = new Set<Job>()
  #isRunning = false
  /** The context of the last read or write. */
  #context: string | undefined
  /** Called on each abort while a shared update is being written. */
  #aborted: (() => void) | undefined
  /**
   * True while an update's callback runs, up to its first await, and again once it is stuck. New calls then bypass the
   * queue.
   */
  isChanging = false
  /** The jobs that were added while the function of an update has been pending: it may be waiting for them. */
  #duringChange: Job[] | undefined
  #endChange: (() => void) | undefined

  constructor(platform: Platform, whenEmpty: () => void) {
    this.#platform = platform
    this.#whenEmpty = whenEmpty
  }

  /** Resolves with the context for the caller. */
  add(group: string, deadline: Deadline, work: Overwrite | Update): Promise<string> {
    return new Promise((resolve, reject) => {
      const job: Job = {
        work: typeof work === 'function' ? work : inCallersContext(work),
        group,
        deadline,
        resolve,
        reject,
      }
      const { signal } = deadline
      job.stopListening = onAbort(signal, () => {
        this.#reject(job, signal!.reason)
        this.#aborted?.()
      })
      this.#jobs.add(job)
      this.#duringChange?.push(job)
      if (!this.#isRunning) void this.#run()
      else job.timer = this.#platform.later(Math.max(0, Math.ceil(deadline.leftMs)), () => this.#expire(job))
    })
  }

  /** Calls the program's function of an update. */
  runChange<Result>(change: () => Result, timeoutMs: number): Result {
    this.isChanging = true
    try {
      const result = change()
      if (result instanceof Promise) this.#preventDeadlock(timeoutMs / 2)
      return result
    } finally {
      this.isChanging = false
    }
  }

  /** A function that awaits a write of its own key would wait for itself. After `ms` such writes go ahead, as concurrent ones. */
  #preventDeadlock(ms: number): void {
    const jobs: Job[] = []
    this.#duringChange = jobs
    const timer = this.#platform.later(ms, () => {
      this.isChanging = true
      const beside = new KeyQueue(this.#platform, () => {})
      for (const job of jobs.filter((one) => this.#jobs.has(one))) {
        this.#remove(job)
        beside.add(job.group, job.deadline, job.work).then(job.resolve, job.reject)
      }
    })
    this.#endChange = () => {
      timer.cancel()
      this.#duringChange = this.#endChange = undefined
      this.isChanging = false
    }
  }

  #expire(job: Job): void {
    const message = `earlier writes of this key by this client took all of ${job.deadline.timeoutMs} ms; nothing was sent`
    this.#reject(job, new RotundaError({ code: 'TIMEOUT', message, isRetryable: true }))
  }

  #remove(job: Job): void {
    this.#jobs.delete(job)
    job.timer?.cancel()
    job.stopListening?.()
  }

  #reject(job: Job, error: unknown): void {
    this.#remove(job)
    job.reject(error)
  }

  /** The last of `jobs` was written, with this context. */
  #resolve(jobs: readonly Job[], context: string | undefined): void {
    for (const job of jobs) {
      this.#remove(job)
      job.resolve((job === jobs.at(-1) ? context : this.#context)!)
    }
    this.#context = context ?? this.#context
  }

  /** False if the job has already ended. */
  #begin(job: Job): boolean {
    job.timer?.cancel()
    return this.#jobs.has(job)
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    while (this.#jobs.size > 0) {
      const batch: Job[] = []
      for (const job of this.#jobs)
        if (job.group !== (batch[0] ?? job).group || batch.push(job) === MAX_JOBS) break
      if (typeof batch[0]!.work === 'function') await this.#overwrite(batch as Job<Overwrite>[])
      else await this.#update(batch as Job<Update>[])
    }
    this.#whenEmpty()
  }

  /** Sends the last one. If that fails, it fails alone, and the one before it is sent. */
  async #overwrite(batch: Job<Overwrite>[]): Promise<void> {
    if (this.#context === undefined) batch.length = 1
    for (let last = batch.at(-1); last !== undefined; batch.pop(), last = batch.at(-1)) {
      try {
        if (this.#begin(last)) return this.#resolve(batch, await last.work())
      } catch (error) {
        this.#reject(last, error)
      }
    }
  }

  /** All of `batch` were called before the read, so each sees what was acknowledged before its call. Those not reached stay queued. */
  async #update(batch: Job<Update>[]): Promise<void> {
    const first = batch[0]!
    let read: Reply
    try {
      this.#begin(first)
      read = await first.work.read()
    } catch (error) {
      return this.#reject(first, error)
    }
    this.#context = read.context as string | undefined
    const drafts: Drafted[] = []
    const { leftMs } = first.deadline
    const endMs = this.#platform.monotonicMs() + Math.min(GATHER_MS, leftMs / 8)
    let bytes = 0
    for (const job of batch) {
      const waitMs = endMs - this.#platform.monotonicMs()
      // A shared write ends with the earliest deadline, so only calls with about as much time share one.
      const hasLikeTime = job.deadline.leftMs > leftMs / 2 && job.deadline.leftMs < leftMs * 2
      if (job !== first && (waitMs <= 0 || !hasLikeTime || bytes > MAX_DRAFT_BYTES || !this.#context)) break
      if (this.#begin(job)) bytes += await this.#draft(job, read, drafts, waitMs)
    }
    await this.#write(drafts)
  }

  /** Adds the job's draft and returns its size. If that takes longer than `waitMs`, the earlier drafts are written meanwhile. */
  async #draft(job: Job<Update>, read: Reply, drafts: Drafted[], waitMs: number): Promise<number> {
    let writing: Promise<boolean> | undefined
    const writeEarlier = (): void => {
      writing = this.#write(drafts.splice(0), true)
    }
    const timer = drafts.length > 0 ? this.#platform.later(waitMs, writeEarlier) : undefined
    const draft = await job.work.change(read, drafts.at(-1), this).catch((error) => this.#reject(job, error))
    this.#endChange?.()
    timer?.cancel()
    if ((await writing) === false) {
      const message = 'this update built on an earlier one that failed; nothing was sent'
      this.#reject(job, new RotundaError({ code: 'TIMEOUT', message, isRetryable: true }))
    } else if (draft && this.#jobs.has(job)) drafts.push({ job, ...draft })
    // After a write, what was read is outdated: the batch must end.
    return writing ? Number.POSITIVE_INFINITY : (draft?.value.length ?? 0)
  }

  /** Writes the last draft, which holds the changes of all. Resolves with whether it did. `isBuiltOn`: a further update needs it. */
  async #write(drafts: Drafted[], isBuiltOn = false): Promise<boolean> {
    const { length } = drafts
    for (let last = drafts.at(-1); last !== undefined; drafts.pop(), last = drafts.at(-1)) {
      if (!isBuiltOn && !this.#jobs.has(last.job)) continue
      const jobs = drafts.map(({ job }) => job)
      try {
        this.#resolve(jobs, await last.job.work.write(last, this.#context, this.#sharedDeadline(jobs)))
        return drafts.length === length
      } catch (error) {
        this.#reject(last.job, error)
        // The drafts before it may be small enough.
        if ((error as RotundaError)?.code === 'TOO_LARGE') continue
        for (const job of jobs)
          this.#reject(job, error instanceof RotundaError ? new RotundaError(error) : error)
        break
      }
    }
    return false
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
