/** Runs the machines of transactions (protocol/transactions/steps.ts) on this node's atomic keys. */
import type { Failure } from '../../../common/errors.js'
import type { Clock } from '../../../ports/clock.js'
import type { Scheduler } from '../../../ports/scheduler.js'
import type { Reply, Steps, TransactionOutcome } from '../../../protocol/transactions/steps.js'
import type { AtomicRequest } from '../../1-base/api/requests.js'
import { BUG, type Bugs, callBack } from '../../1-base/bugs.js'

export interface StepRunnerDeps {
  readonly bugs: Pick<Bugs, 'report'>
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly scheduler: Pick<Scheduler, 'after'>
  readonly atomicKeys: { request(request: AtomicRequest, done: (reply: Reply) => void): void }
}

interface Run<Result> {
  readonly steps: Steps<Result>
  /** Without one, the steps get `CLEAN_UP_MS`. */
  readonly deadlineMs?: number
  answer?(outcome: TransactionOutcome): void
  /** Called once, also after a bug and at the end of the node's run. */
  ended(result: Result | Failure): void
}

const CLEAN_UP_MS = 5_000
const STOPPED: Failure = { status: 'error', code: 'TIMEOUT', written: 'maybe' }
const NO_REPLIES: readonly Reply[] = []

export class StepRunner {
  readonly #deps: StepRunnerDeps
  readonly #running = new Set<(failure: Failure) => void>()
  #isAborted = false

  constructor(deps: StepRunnerDeps) {
    this.#deps = deps
  }

  run<Result>(run: Run<Result>): void {
    const { atomicKeys, bugs, clock, scheduler } = this.#deps
    let { deadlineMs = clock.monotonicMs() + CLEAN_UP_MS } = run
    const end = (result: Result | Failure): void => {
      if (this.#running.delete(end)) callBack(run.ended, result, bugs.report)
    }
    const take = (replies: readonly Reply[]): void => {
      const { done, value: step } = run.steps.next(replies)
      if (done) return end(step)
      if (step.kind === 'pause') return void scheduler.after(step.ms, () => goOn(NO_REPLIES))
      if (step.kind === 'answer') {
        deadlineMs = clock.monotonicMs() + CLEAN_UP_MS
        run.answer?.(step.outcome)
        return goOn(NO_REPLIES)
      }
      const next: Reply[] = new Array(step.asks.length)
      let left = next.length
      step.asks.forEach(({ bucket, key, operation }, at) => {
        atomicKeys.request({ bucket, key, operation, deadlineMs }, (reply) => {
          next[at] = reply
          // A step with a bug may have done anything, so the record decides.
          if (reply.status === 'error' && reply.code === BUG.code) end(BUG)
          else if (--left === 0) goOn(next)
        })
      })
    }
    const goOn = (replies: readonly Reply[]): void => {
      try {
        if (this.#running.has(end)) take(replies)
      } catch (error) {
        bugs.report(error)
        end(BUG)
      }
    }
    this.#running.add(end)
    if (this.#isAborted) end(STOPPED)
    else goOn(NO_REPLIES)
  }

  /** Other nodes recover what the machines leave. */
  abort(): void {
    this.#isAborted = true
    for (const end of [...this.#running]) end(STOPPED)
  }
}
