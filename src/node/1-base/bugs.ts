/**
 * Keeps a bug in the code of a request from ending the node. Such an exception is logged and counted, and its request
 * fails with INTERNAL. Exceptions in storage's commits and in background jobs still end the process, since only a
 * start can rebuild what they leave half done (docs/internals/architecture.md).
 *
 * A callback that throws is called once more, with `BUG`, so that each layer frees what it holds and passes the
 * failure on. So a callback must free things only once.
 */
import type { Failure } from '../../common/errors.js'
import type { Clock } from '../../ports/clock.js'
import type { Log } from '../../ports/log.js'
import type { Scheduler } from '../../ports/scheduler.js'

/** The code may have stopped anywhere, so `written` overrules what a layer concludes from its own state. */
export const BUG: Failure = { status: 'error', code: 'INTERNAL', written: 'maybe' }

/** Ordinary timeouts come first. */
const GRACE_MS = 1_000
/** A bug in a tick would otherwise fill the log. */
const SAME_LINE_MS = 1_000

interface BugsDeps {
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly scheduler: Scheduler
  readonly log: Pick<Log, 'error'>
}

interface OpenRequest {
  readonly deadlineMs: number
  readonly answer: (failure: Failure) => void
  /** Its index in `#open`, as long as it is there. */
  at: number
}

export class Bugs {
  count = 0
  readonly #deps: BugsDeps
  /** The guarded requests that have begun since the last bug, and have no answer yet. */
  readonly #open: OpenRequest[] = []
  #logged = { text: '', atMs: 0 }

  constructor(deps: BugsDeps) {
    this.#deps = deps
  }

  /** Any open request may have lost its callback to this bug, so each gets a timer. */
  readonly report = (error: unknown): void => {
    const { clock, scheduler, log } = this.#deps
    const nowMs = clock.monotonicMs()
    const text = error instanceof Error ? (error.stack ?? error.message) : String(error)
    this.count++
    for (const { deadlineMs, answer } of this.#open.splice(0))
      scheduler.after(Math.max(0, deadlineMs - nowMs) + GRACE_MS, () => answer(BUG))
    if (text === this.#logged.text && nowMs - this.#logged.atMs < SAME_LINE_MS) return
    this.#logged = { text, atMs: nowMs }
    log.error('bug', { error: text })
  }

  /**
   * Runs a request, and never throws. `done` gets the first outcome that `start` gives. It gets `BUG` if `start`
   * throws, or if a bug elsewhere leaves the request unanswered beyond its deadline.
   */
  guard<Outcome>(
    deadlineMs: number,
    done: (outcome: Outcome | Failure) => void,
    start: (answer: typeof done) => void,
  ): void {
    const open = this.#open
    let isAnswered = false
    const answer: typeof done = (outcome) => {
      if (isAnswered) return
      isAnswered = true
      if (open[request.at] === request) {
        const last = open.pop()!
        last.at = request.at
        if (last !== request) open[last.at] = last
      }
      callBack(done, outcome, this.report)
    }
    const request = { deadlineMs, answer, at: open.length }
    open.push(request)
    try {
      start(answer)
    } catch (error) {
      this.report(error)
      answer(BUG)
    }
  }
}

/** Gives a callback its outcome, and `BUG` after that if it throws. Never throws. */
export function callBack<Outcome>(
  done: (outcome: Outcome | Failure) => void,
  outcome: Outcome | Failure,
  report: (error: unknown) => void,
): void {
  try {
    done(outcome)
  } catch (error) {
    report(error)
    contained(done, report)(BUG)
  }
}

/** The same function, except that `failed` gets what it throws. */
export function contained<Given extends unknown[]>(
  work: (...given: Given) => void,
  failed: (error: unknown) => void,
): (...given: Given) => void {
  return (...given) => {
    try {
      work(...given)
    } catch (error) {
      failed(error)
    }
  }
}

/** The same scheduler, except that `failed` gets what its callbacks throw. */
export function containedScheduler(scheduler: Scheduler, failed: (error: unknown) => void): Scheduler {
  return {
    afterTurn: (run, isAlone) => scheduler.afterTurn(contained(run, failed), isAlone),
    after: (delayMs, run) => scheduler.after(delayMs, contained(run, failed)),
  }
}
