/**
 * Slows down a runaway loop while other callers wait behind it.
 *
 * A loop sends its next request as soon as it has an answer. It keeps a node busy without ever overloading it, so
 * admission does not notice. Three patterns count as such a loop: one caller's long pages, one caller's requests for
 * one key, and one subject's requests. A program that uses many keys is what a node is for, and is never slowed.
 *
 * The requests of the loop wait for a pause, and then begin together and in order. The pause follows the load of the
 * main thread, and has a bound. So nothing fails for it, and traffic that does not wait for answers keeps its rate.
 * Long pages begin one for each pause, because a few of them together keep the node busy until the next one.
 */
import { compareShort } from '../common/bytes.js'
import type { Failure } from '../common/errors.js'
import { limits } from '../common/limits.js'
import { clearTimeout, setTimeout } from '../common/real-timers.js'
import type { Clock } from '../ports/clock.js'
import type { Holder } from './fair-shares.js'
import type { Operation } from './request-metrics.js'

const INTERVAL_MS = 500
/** The shares of the main thread's time at which a pause begins, and down to which it grows. */
const BUSY = 0.6
const EASED = 0.25
/** A loop makes this share of the recent load, and at first at least this much, in small requests. */
const LOOP_SHARE = 0.75
const LOOP_LOAD = 100
/** The pause itself lowers that share, which must not end it. */
const SLOWED_SHARE = 0.25
/** Other callers count from about this many requests a second. A monitor sends fewer. */
const OTHER_REQUESTS = 2
/** A request waits for about this share of its time at most. */
const WAIT_SHARE = 0.25

/** Atomic keys and locks are left out: many wait for one of them by design. */
const PLAIN = new Set<Operation>(['get', 'put', 'delete', 'touch', 'change', 'list'])

/** The arguments of handlers that matter here. */
export interface Asked {
  readonly bucket?: Uint8Array | undefined
  readonly key?: Uint8Array | undefined
  readonly limit?: number
  readonly deadlineMs?: number
}

interface Request extends Holder {
  readonly operation: Operation
  readonly given: Asked | undefined
}

/** With a subject: all its requests. Otherwise those for the key, or without one the long pages. */
interface Loop extends Asked {
  readonly id: string
  readonly subject: string
}

export interface ThrottleDeps {
  readonly clock: Pick<Clock, 'monotonicMs'>
  /** The total time that the main thread has been busy. */
  busyMs(): number
  /** Turns what a delayed request throws into its outcome. */
  failureOf(operation: Operation, error: unknown): Failure
}

type Done<Outcome> = (outcome: Outcome | Failure) => void

const TOO_LATE: Failure = { status: 'error', code: 'TIMEOUT', begun: false }

export class Throttle {
  /** How long the loop's requests wait at most. 0: no loop is slowed. */
  pauseMs = 0
  readonly #deps: ThrottleDeps
  #sinceMs = Number.NEGATIVE_INFINITY
  #busyMs = 0
  /** A majority vote (Boyer and Moore) finds a suspect in one interval, and the next ones measure it. */
  #leader: Loop | undefined
  #lead = 0
  #suspect: Loop | undefined
  #load = 0
  #loopLoad = 0
  #otherRequests = 0
  /** Each holds an in-flight slot, which bounds their number. */
  readonly #waiting: { readonly latestMs: number; begin(): void }[] = []
  #timer: NodeJS.Timeout | undefined

  constructor(deps: ThrottleDeps) {
    this.#deps = deps
  }

  /** Call it for every answered request. `load` is 0 unless it is in the sample. */
  answered(request: Request, load: number, nowMs: number): void {
    if (nowMs - this.#sinceMs >= INTERVAL_MS) this.#adjust(nowMs)
    const suspect = this.#suspect
    if (suspect !== undefined && !isBy(suspect, request)) this.#otherRequests++
    if (load === 0) return
    this.#load += load
    if (isOf(suspect, request)) this.#loopLoad += load
    this.#lead += isOf(this.#leader, request) ? load : -load
    if (this.#lead >= 0) return
    this.#leader = loopOf(request)
    this.#lead = this.#leader === undefined ? 0 : -this.#lead
  }

  /** Calls `start`, after the pause if the request belongs to a loop that is slowed. */
  begin<Outcome>(request: Request, start: (done: Done<Outcome>) => void, done: Done<Outcome>): void {
    // A pause has just ended. Later requests of its loop must not overtake those that wait.
    if (this.pauseMs === 0 && this.#waiting.length > 0) this.#release()
    if (this.pauseMs === 0 || !isOf(this.#suspect, request)) return start(done)
    const { clock } = this.#deps
    const deadlineMs = request.given!.deadlineMs!
    if (this.#waiting.length === 0) this.#pause()
    const begin = () => {
      try {
        if (clock.monotonicMs() < deadlineMs) start(done)
        else done(TOO_LATE)
      } catch (error) {
        done(this.#deps.failureOf(request.operation, error))
      }
    }
    const nowMs = clock.monotonicMs()
    const mostMs = WAIT_SHARE * (deadlineMs - nowMs)
    this.#waiting.push({ latestMs: nowMs + mostMs, begin })
    if (mostMs < this.pauseMs) this.#release()
  }

  #pause(): void {
    this.#timer = setTimeout(() => {
      const isPages = this.pauseMs > 0 && this.#suspect?.subject === '' && this.#suspect.key === undefined
      if (!isPages) return this.#release()
      const nextMs = this.#deps.clock.monotonicMs() + this.pauseMs
      this.#release(Math.max(1, 1 + this.#waiting.findLastIndex(({ latestMs }) => latestMs < nextMs)))
    }, this.pauseMs)
  }

  #release(count = this.#waiting.length): void {
    clearTimeout(this.#timer)
    const released = this.#waiting.splice(0, count)
    if (this.#waiting.length > 0) this.#pause()
    for (const { begin } of released) begin()
  }

  #adjust(nowMs: number): void {
    const busyMs = this.#deps.busyMs()
    const busy = (busyMs - this.#busyMs) / (nowMs - this.#sinceMs)
    const decay = 0.5 ** ((nowMs - this.#sinceMs) / INTERVAL_MS)
    const share = this.pauseMs > 0 ? SLOWED_SHARE : LOOP_SHARE
    const harms = this.#loopLoad > share * this.#load && this.#otherRequests >= OTHER_REQUESTS
    const mostMs = this.#suspect?.key === undefined ? limits.loopPauseMs : limits.hotKeyPauseMs
    if (this.pauseMs > 0) {
      const factor = harms ? Math.min(2, Math.max(0.75, busy / EASED)) : decay
      this.pauseMs = Math.min(mostMs, Math.floor(this.pauseMs * factor))
    } else if (harms && busy >= BUSY && this.#loopLoad >= LOOP_LOAD) this.pauseMs = Math.ceil(mostMs / 2)
    const isNew = this.pauseMs === 0 && this.#suspect !== this.#leader
    if (isNew) this.#suspect = this.#leader
    // Long pages are answered in bursts, so one interval alone says little.
    const kept = isNew ? 0 : decay
    this.#load *= kept
    this.#loopLoad *= kept
    this.#otherRequests *= kept
    this.#lead *= decay
    this.#sinceMs = nowMs
    this.#busyMs = busyMs
  }
}

function idOf(holder: Holder): string {
  return holder.caller?.hash ?? holder.caller?.certificate?.name ?? holder.from ?? ''
}

function isBy({ id, subject }: Loop, holder: Holder): boolean {
  return id === idOf(holder) && subject === (holder.caller?.narrow?.subject ?? '')
}

function isOf(loop: Loop | undefined, request: Request): boolean {
  const { given, operation } = request
  if (loop === undefined || given === undefined || !PLAIN.has(operation) || !isBy(loop, request)) return false
  if (loop.subject !== '') return true
  if (loop.key === undefined) return (given.limit ?? 0) > limits.listPageKeysDefault
  return (
    given.key !== undefined &&
    compareShort(given.key, loop.key) === 0 &&
    compareShort(given.bucket!, loop.bucket!) === 0
  )
}

/** The loop that this request would belong to. The program that embeds the node shares its thread, and is left alone. */
function loopOf(request: Request): Loop | undefined {
  const { caller, given } = request
  const subject = caller?.narrow?.subject ?? ''
  const loop = {
    id: idOf(request),
    subject,
    bucket: given?.bucket,
    key: subject === '' ? given?.key : undefined,
  }
  return caller?.isOwner !== true && isOf(loop, request) ? loop : undefined
}
