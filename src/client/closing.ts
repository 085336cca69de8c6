/**
 * How a client closes. It refuses new calls at once, and finishes those that were made before. Some of these are a series
 * of calls themselves, such as `setMany` or a store's logout. So each call has a rank, which must reach the stage:
 *
 *   stage        admits                                 until
 *   OPEN         all calls
 *   FINISHING    the further steps of earlier calls     every series has ended
 *   RELEASING    the release of locks                   no call is pending; locks are held until then
 *   CLOSED       nothing
 */
import { RotundaError } from './errors.js'
import type { Platform } from './platform.js'

const OPEN = 0
const FINISHING = 1
export const RELEASING = 2
const CLOSED = 3

/** Runs a further step of a call. The calls that `step` makes before its first await are admitted with the first. */
export type GoOn = <Result>(step: () => Result) => Result

/** A running call that `close` waits for. V8 frees deleted entries of a set late, so this must not refer to the call's result. */
interface Series {
  /** How long `close` waits for it. */
  readonly limitMs: number | undefined
  end?: () => void
}

export function closedError(): RotundaError {
  return new RotundaError({ code: 'CLOSED', message: 'the client was closed' })
}

export class Closing {
  readonly #platform: Platform
  #stage = OPEN
  /** That of the running step. */
  #rank = OPEN
  /** The series that `close` waits for. */
  readonly #series = new Set<Series>()
  /** The functions that end the open watches and locks. */
  readonly #ends = new Set<(isLast: boolean) => void>()

  constructor(platform: Platform) {
    this.#platform = platform
  }

  /** Throws CLOSED unless a call may begin. */
  check(): void {
    if (this.#rank < this.#stage) throw closedError()
  }

  /** Call when a series begins. One that begins too late gets its steps refused. */
  steps(rank = FINISHING): GoOn {
    const own = this.#rank < this.#stage ? OPEN : rank
    return (step) => {
      const before = this.#rank
      this.#rank = own
      try {
        return step()
      } finally {
        this.#rank = before
      }
    }
  }

  /** Makes `close` wait for a series that has just begun. One that may never end has a limit on that wait. */
  awaits<Result>(series: Promise<Result>, limitMs?: number): Promise<Result> {
    if (this.#stage !== OPEN) return series
    const one: Series = { limitMs }
    this.#series.add(one)
    return series.finally(() => {
      this.#series.delete(one)
      one.end?.()
    })
  }

  /** Has `end` called when the client begins to close, and again once its calls are over. Returns a function that cancels this. Throws CLOSED. */
  onClose(end: (isLast: boolean) => void): () => void {
    if (this.#stage !== OPEN) throw closedError()
    this.#ends.add(end)
    return () => this.#ends.delete(end)
  }

  /** `pending` returns a promise for the end of all admitted calls, unless there are none. */
  async close(pending: () => Promise<void> | undefined): Promise<void> {
    const release = this.steps(RELEASING)
    const endAll = (isLast: boolean): void => {
      for (const end of this.#ends) release(() => end(isLast))
    }
    this.#stage = FINISHING
    endAll(false)
    if (this.#series.size > 0) await Promise.all([...this.#series].map((one) => this.#ended(one)))
    this.#stage = RELEASING
    const calls = pending()
    if (calls) await calls
    endAll(true)
    this.#stage = CLOSED
    await pending()
  }

  #ended(series: Series): Promise<void> {
    return new Promise((resolve) => {
      const timer = series.limitMs === undefined ? undefined : this.#platform.later(series.limitMs, resolve)
      series.end = () => resolve(timer?.cancel())
    })
  }
}
