import { setImmediate } from '../../common/real-timers.js'
import { type Completion, EngineError } from '../../ports/engine.js'
import { toCompletion } from '../files.js'

/**
 * Admits calls while an engine is open, and delays its close until they have finished. RocksDB crashes the process when it
 * is called after close.
 *
 * The storage guard does the same for its own calls (`OwnedEngine`), but it does not see them all. RocksDB's compaction and
 * table repair start inside the engine, and backups open engines without a guard.
 */
export class Gate {
  #open = false
  #inFlight = 0
  #whenIdle: (() => void) | undefined
  #lastCommit: Promise<EngineError | undefined> = Promise.resolve(undefined)

  get isOpen(): boolean {
    return this.#open
  }

  open(): void {
    this.#open = true
    this.#lastCommit = Promise.resolve(undefined)
  }

  /** Returns false if closed. Otherwise the call must end with one `leave`. */
  enter(): boolean {
    if (this.#open) this.#inFlight++
    return this.#open
  }

  leave(): void {
    this.#inFlight--
    if (this.#inFlight > 0 || this.#whenIdle === undefined) return
    const whenIdle = this.#whenIdle
    this.#whenIdle = undefined
    whenIdle()
  }

  /** Runs `work` as one call, or refuses it if closed. */
  run<T>(work: () => Promise<T>, done: Completion<T>): void {
    if (!this.enter()) return refuse(done)
    this.follow(work(), done)
  }

  /** Ends a call that has entered when its work does. */
  follow<T>(work: Promise<T>, done: Completion<T>): void {
    toCompletion(work, (error, result) => {
      this.leave()
      done(error, result)
    })
  }

  /**
   * Runs `write`, which must not reject, after all earlier ones. Grouping writes is the job of the guard's `CommitQueue`.
   * After a failure all commits fail until the next `open`: LMDB could hang, and MySQL may be left inside a transaction.
   */
  commit(write: () => Promise<EngineError | undefined>, done: Completion<void>): void {
    if (!this.enter()) return refuse(done)
    this.#lastCommit = this.#lastCommit.then(async (earlier) => {
      const failure = earlier ?? (await write())
      setImmediate(() => {
        this.leave()
        done(failure)
      })
      return failure
    })
  }

  /** Admits no more calls. Runs `whenIdle` once none is in flight, which may be at once. */
  shut(whenIdle: () => void): void {
    this.#open = false
    if (this.#inFlight === 0) whenIdle()
    else this.#whenIdle = whenIdle
  }
}

/** Fails a call on a closed engine. */
export function refuse<T>(done: Completion<T>): void {
  setImmediate(() => done(new EngineError('closed', 'the database is not open'), undefined as T))
}

export function toPromise<T>(call: (done: Completion<T>) => void): Promise<T> {
  return new Promise((resolve, reject) => {
    call((error, result) => (error === undefined ? resolve(result) : reject(error)))
  })
}
