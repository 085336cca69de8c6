/** Sends client requests to simulated nodes. Each ends exactly once, with an answer or with silence. */

import { limits } from '../../../src/common/limits.js'
import type {
  Failure,
  Found,
  Listed,
  ListRequest,
  QuorumChoice,
  WriteRequest,
  Written,
} from '../../../src/node/1-base/api/requests.js'
import type { AnswerCheck } from './check/answer-check.js'
import type { RowBook } from './check/row-book.js'
import type { Violations } from './check/violation.js'
import type { Counters } from './counters.js'
import type { SimHost } from './host.js'
import type { Ledger } from './ledger.js'
import type { Prng } from './prng.js'
import type { SimProcess } from './process.js'
import type { World } from './world.js'

export const BUCKET = 'b'

/** The name of a bucket that is grouped in the seeds with groups. */
export function bucketIn({ groups }: World['config'], name: string): string {
  return groups ? `${name}@grouped` : name
}

export interface ClientWorld {
  readonly world: World
  readonly ledger: Ledger
  readonly book: RowBook
  readonly check: AnswerCheck
  readonly violations: Violations
  readonly counters: Counters
}

interface Asked<T> {
  readonly host: SimHost
  readonly what: string
  readonly timeoutMs: number
  /** In the node's process, at the instant of the answer. */
  readonly answered: (outcome: T | Failure) => void
  /** No answer came: the process died, or the client gave up. */
  readonly silence: () => void
}

const ATTEMPT_WAYS_MS = 0.4
const OVERLOADED: Failure = { status: 'error', code: 'OVERLOADED' }
/** Beyond its deadline on the node's own clock, an answer is overdue; clocks run at half speed at worst. */
const OVERDUE_MS = 4_000

/** Sends one request into a node and sees to it that exactly one of `answered` and `silence` follows, once. */
export class Caller {
  readonly #deps: ClientWorld
  readonly #prng: Prng

  constructor(deps: ClientWorld, prng: Prng) {
    this.#deps = deps
    this.#prng = prng
  }

  get(
    host: SimHost,
    key: string,
    { r, sloppy }: { readonly r: QuorumChoice; readonly sloppy: boolean },
    asked: Omit<Asked<Found>, 'host' | 'what'>,
  ): void {
    this.ask<Found>({ ...asked, host, what: `get of ${key} at ${host.name}` }, (deadlineMs, done) => {
      const choice = typeof r === 'number' ? this.#deps.world.replicationFactors.choice(r) : r
      host.node?.get({ bucket: bytes(BUCKET), key: bytes(key), r: choice, sloppy, deadlineMs }, done)
    })
  }

  write(
    host: SimHost,
    fields: Omit<WriteRequest, 'bucket' | 'deadlineMs' | 'wallMs' | 'key'> & { key: string },
    asked: Omit<Asked<Written>, 'host' | 'what'>,
  ): void {
    const { key } = fields
    this.ask<Written>({ ...asked, host, what: `write of ${key} at ${host.name}` }, (deadlineMs, done) => {
      const wallMs = host.timeMs()
      const w = typeof fields.w === 'number' ? this.#deps.world.replicationFactors.choice(fields.w) : fields.w
      const request = { ...fields, ...(w === undefined ? {} : { w }), wallMs, deadlineMs }
      host.node?.write({ ...request, bucket: bytes(BUCKET), key: bytes(key) }, done)
    })
  }

  list(
    host: SimHost,
    request: Omit<ListRequest, 'bucket' | 'deadlineMs'>,
    asked: Omit<Asked<Listed>, 'host' | 'what'>,
  ): void {
    this.ask<Listed>({ ...asked, host, what: `listing at ${host.name}` }, (deadlineMs, done) => {
      host.node?.list({ ...request, bucket: bytes(BUCKET), deadlineMs }, done)
    })
  }

  ask<T>(asked: Asked<T>, send: (deadlineMs: number, done: (outcome: T | Failure) => void) => void): void {
    const { host } = asked
    const { timeline } = this.#deps.world
    const process = host.process
    let open = true
    const finish = (run: () => void): void => {
      if (!open) return
      open = false
      run()
    }
    timeline.after(this.#prng.exponential(ATTEMPT_WAYS_MS), 'request', () => {
      if (process === undefined || process !== host.process || !process.alive) return finish(asked.silence)
      let answers = 0
      process.enter(`request at ${host.name}`, () => {
        if (!this.#isLetIn(host, process)) return finish(() => asked.answered(OVERLOADED))
        process.requests += 1
        send(host.clock.monotonicMs() + asked.timeoutMs, (outcome) => {
          answers += 1
          if (answers === 1) process.requests -= 1
          if (answers > 1) this.#deps.violations.add('A11', `${asked.what} was answered twice`)
          else finish(() => asked.answered(outcome))
        })
      })
    })
    this.#watch(asked, () => open, finish)
  }

  /** Applies admission control first, as the server does. */
  #isLetIn(host: SimHost, process: SimProcess): boolean {
    const admitted = host.node?.admits(process.requests, 1) ?? true
    const most = limits.requestsInFlight
    if (process.requests > most)
      this.#deps.violations.add('A11', `${host.name} has more than ${most} requests in progress`)
    return admitted
  }

  /** Checks that a request is answered by its deadline, unless the process died or was paused. */
  #watch<T>(asked: Asked<T>, isOpen: () => boolean, finish: (run: () => void) => void): void {
    const { host } = asked
    const { timeline } = this.#deps.world
    const process = host.process
    const sentMs = timeline.nowMs
    const watch = (): void => {
      if (!isOpen()) return
      const gone = process === undefined || !process.alive
      const waitedMs = timeline.nowMs - Math.max(sentMs, host.disturbedAtMs)
      const overdue = !gone && !process.stopped && waitedMs > 2 * asked.timeoutMs + OVERDUE_MS
      if (overdue)
        this.#deps.violations.add(
          'A5',
          `${asked.what} was not answered ${Math.round(waitedMs)} ms after it was sent`,
        )
      if (gone || overdue) finish(asked.silence)
      else timeline.after(500, 'client watch', watch)
    }
    timeline.after(500, 'client watch', watch)
  }
}

function bytes(text: string): Uint8Array {
  return Buffer.from(text, 'latin1')
}
