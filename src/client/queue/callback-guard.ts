/**
 * Keeps the function of an update (its callback) from waiting for itself. It may await calls of its own key, which would be
 * queued behind it. So these calls pass it, into a queue beside the key's own:
 *
 *   up to its first await        all new calls
 *   while it is pending          nested calls (`Job.isNested`)
 *   after half of its timeout    all calls that were made since it began
 */
import { isPromise } from '../../common/values/realms.js'
import type { Platform, Timer } from '../platform.js'
import type { Job } from './job.js'
import { beginCallback, endCallback } from './running-callbacks.js'

type Enqueue = (job: Job) => void

export class CallbackGuard {
  readonly #platform: Platform
  readonly #dequeue: (job: Job) => boolean
  readonly #newQueue: () => Enqueue
  /** The queued jobs that are nested. */
  readonly #nested = new Set<Job>()
  #passesAll = false
  /** The jobs that were queued while the callback has been pending: it may be waiting for them. */
  #during: Job[] | undefined
  #timer: Timer | undefined
  #beside: Enqueue | undefined
  /** Writes the drafts that the callback builds on. Absent if there are none. */
  #writeEarlier: (() => Promise<unknown>) | undefined
  #token: object | undefined

  /** `dequeue` takes a job out of the key's queue, and is false if it has ended. */
  constructor(platform: Platform, dequeue: (job: Job) => boolean, newQueue: () => Enqueue) {
    this.#platform = platform
    this.#dequeue = dequeue
    this.#newQueue = newQueue
  }

  /** True if the new job has passed the callback, and so must not be queued. */
  letsPass(job: Job): boolean {
    const passes = this.#passesAll || (job.isNested && this.#during !== undefined)
    if (passes) this.#pass(job)
    return passes
  }

  queued(job: Job): void {
    if (job.isNested) this.#nested.add(job)
    this.#during?.push(job)
  }

  forget(job: Job): void {
    this.#nested.delete(job)
  }

  /** Calls the callback. If that returns a promise, `end` must follow. */
  run<Result>(callback: () => Result, timeoutMs: number, writeEarlier?: () => Promise<unknown>): Result {
    this.#writeEarlier = writeEarlier
    this.#token = {}
    this.#passesAll = true
    try {
      const result = beginCallback(this.#platform, this.#token, callback)
      if (isPromise(result)) this.#whilePending(timeoutMs / 2)
      return result
    } finally {
      this.#passesAll = false
      if (this.#during === undefined) this.end()
    }
  }

  #whilePending(patienceMs: number): void {
    const jobs: Job[] = []
    this.#during = jobs
    this.#passQueued(this.#nested)
    this.#timer = this.#platform.later(patienceMs, () => {
      this.#passesAll = true
      this.#passQueued(jobs)
    })
  }

  /** May be repeated. */
  end(): void {
    if (this.#token) endCallback(this.#platform, this.#token)
    this.#timer?.cancel()
    this.#during = this.#beside = this.#token = this.#timer = this.#writeEarlier = undefined
    this.#passesAll = false
  }

  #passQueued(jobs: Iterable<Job>): void {
    for (const job of [...jobs]) if (this.#dequeue(job)) this.#pass(job)
  }

  /** The job still follows the updates before the one that it passes. */
  #pass({ work, isNested, deadline, resolve, reject }: Job): void {
    if (this.#beside === undefined) {
      this.#beside = this.#newQueue()
      const earlier = this.#writeEarlier?.().then(() => undefined)
      const ignore = (): void => {}
      if (earlier)
        this.#beside({
          work: { kind: 'alone', send: () => earlier },
          isNested: false,
          deadline,
          resolve: ignore,
          reject: ignore,
        })
    }
    this.#beside({ work, isNested, deadline, resolve, reject })
  }
}
