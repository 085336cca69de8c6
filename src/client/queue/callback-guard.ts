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
import type { Written } from '../transport/target.js'
import type { Job } from './job.js'
import type { Work } from './key-work.js'
import { beginCallback, endCallback } from './running-callbacks.js'

type Enqueue = (job: Job) => void

export class CallbackGuard {
  readonly #platform: Platform
  readonly #dequeue: (job: Job) => boolean
  readonly #newQueue: () => Enqueue
  /** The queued jobs that are nested. */
  readonly #nested = new Set<Job>()
  #passesAll = false
  #isOpen = false
  /** The jobs that were queued while the callback has been pending: it may be waiting for them. */
  #during: Job[] | undefined
  #timer: Timer | undefined
  #beside: Enqueue | undefined
  /** Writes the drafts that the callback builds on. Absent if there are none. */
  #writeEarlier: (() => Promise<unknown>) | undefined
  #token: object | undefined
  #hasPassedUpdate = false
  /** Resolves when the sets and deletes that have passed are over, but for those behind an update. Later calls wait for it. */
  overwrites: Promise<unknown> | undefined

  /** `dequeue` takes a job out of the key's queue, and is false if it has ended. */
  constructor(platform: Platform, dequeue: (job: Job) => boolean, newQueue: () => Enqueue) {
    this.#platform = platform
    this.#dequeue = dequeue
    this.#newQueue = newQueue
  }

  /** True if the new job has passed the callback, and so must not be queued. */
  letsPass(job: Job): boolean {
    const passes = this.#passesAll || (job.isNested && (this.#isOpen || this.#during !== undefined))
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
    this.#during = []
    this.#passQueued(this.#nested)
    this.#timer = this.#platform.later(patienceMs, () => {
      this.#passesAll = true
      this.#passQueued(this.#during!)
    })
  }

  /** Lets the nested calls pass until `close`, whether or not a callback is running. */
  open(): void {
    this.#isOpen = true
    this.#passQueued(this.#nested)
  }

  close(): void {
    this.#isOpen = false
    this.end()
  }

  /** May be repeated. */
  end(): void {
    if (this.#token) endCallback(this.#token)
    this.#timer?.cancel()
    this.#during = this.#beside = this.#token = this.#timer = this.#writeEarlier = undefined
    this.#passesAll = this.#hasPassedUpdate = false
  }

  #passQueued(jobs: Iterable<Job>): void {
    for (const job of [...jobs]) if (this.#dequeue(job)) this.#pass(job)
  }

  /** The job still follows the updates before the one that it passes, and the sets and deletes that have passed those. */
  #pass({ work, isNested, deadline, resolve, reject }: Job): void {
    const enqueue = (work: Work, isNested = false) =>
      new Promise<Written>((resolve, reject) => this.#beside!({ work, isNested, deadline, resolve, reject }))
    if (this.#beside === undefined) {
      this.#beside = this.#newQueue()
      const earlier = [this.#writeEarlier?.(), this.overwrites]
      if (earlier.some(Boolean))
        enqueue({ kind: 'alone', send: async () => void (await Promise.all(earlier)) }).catch(() => {})
    }
    this.#hasPassedUpdate ||= work.kind === 'update'
    const isAwaited = work.kind === 'overwrite' && !this.#hasPassedUpdate
    const ended = enqueue(work, isNested).then(resolve, reject)
    if (!isAwaited) return
    const all = Promise.all([this.overwrites, ended]).then(() => {
      if (this.overwrites === all) this.overwrites = undefined
    })
    this.overwrites = all
  }
}
