/**
 * The requests that wait for locks at this node. A lock's key has the order of all waiters (src/common/values/lock-value.ts).
 * This class takes the steps for its own: it joins the queue, takes an offer, and leaves when a wait ends.
 *
 * It learns a lock's state from the results of those steps, and from one watch of the key that all waiters share.
 * What it has learnt only suggests the next step, which a round decides. So an outdated state only costs a step.
 */

import { latin1 } from '../../../common/encoding/bytes.js'
import { limits } from '../../../common/limits.js'
import type { AtomicOperation, AtomicValue } from '../../../common/values/atomic-operation.js'
import {
  isGrantedTo,
  type LockClaim,
  type LockStep,
  lockIn,
  MAX_QUEUED,
  placesIn,
} from '../../../common/values/lock-value.js'
import { makeRowKey } from '../../../kernel/index.js'
import type { Clock } from '../../../ports/clock.js'
import type { Random } from '../../../ports/random.js'
import type { Scheduler } from '../../../ports/scheduler.js'
import { atomicBucket } from '../../../protocol/atomic/key-space.js'
import { decodeRegister, valueIn } from '../../../protocol/atomic/register.js'
import { keyCursor } from '../../../protocol/watch/cursor.js'
import type {
  DataRequests,
  Failure,
  LockName,
  LockRequest,
  LockSeen,
  Locks,
  Watch,
} from '../../1-base/api/requests.js'
import { BUG, type Bugs, callBack, contained } from '../../1-base/bugs.js'

export interface LockWaitersDeps {
  readonly bugs: Pick<Bugs, 'report'>
  readonly clock: Clock
  readonly scheduler: Scheduler
  readonly random: Pick<Random, 'bytes'>
  readonly database: Pick<DataRequests, 'atomic' | 'watch'>
}

type Done = (outcome: LockSeen | Failure) => void

interface Waiter {
  readonly claim: LockClaim
  readonly timeoutMs: number
  /** Undefined once it is answered. */
  done: Done | undefined
  /** Its wait is over, so its next step is the last. */
  isDue: boolean
  /** It is not told of a grant meanwhile: the step could take the lock again after its release. */
  isStepping: boolean
  /** The key may name it. */
  mayBeNamed: boolean
  cancelTimer: (() => void) | undefined
}

/** The waiters of one lock. */
interface Line extends LockName {
  readonly name: string
  /** By lease, oldest first. */
  readonly waiters: Map<string, Waiter>
  /** The newest state that is known. */
  seen: LockSeen | undefined
  stepping: number
  isReviewDue: boolean
  watch: Watch | undefined
  cancelTimer: (() => void) | undefined
}

/** The pause after a failure, and between reads while there is no watch or a lease is overdue. */
const RETRY_MS = 200
/** A watch misses nothing, so this only bounds the timer. */
const LONGEST_QUIET_MS = 60_000
/** After this many handovers the results of steps tell all, and a watch would only add reads. It is back after a pause. */
const HANDOVERS_WITHOUT_WATCH = 8
const HANDOVER_PAUSE_MS = 100
const RUNS_REMEMBERED = 256
const LEAVE_ATTEMPTS = 5

const TOO_MANY: Failure = {
  status: 'error',
  code: 'OVERLOADED',
  message: 'Too many requests wait for locks at this node already.',
  begun: false,
}
const REPEATED: Failure = {
  status: 'error',
  code: 'NOT_READY',
  message: 'A retry of this request now waits for the lock in its place.',
}
const RELEASED: Failure = {
  status: 'error',
  code: 'LOCK_LOST',
  message: 'The wait for the lock was cancelled: its caller has released the lease.',
}
const INTERRUPTED: Failure = {
  status: 'error',
  code: 'NOT_READY',
  message: 'The wait has ended, because the connection closes or this node stops.',
}

export class LockWaiters implements Locks {
  readonly #deps: LockWaitersDeps
  readonly #lines = new Map<string, Line>()
  /**
   * By lock: the releases in a row that came through this node and granted it to one of its waiters, and when the last
   * did. It outlasts a line, which ends with each grant if a client sends its waiters one by one.
   */
  readonly #runs = new Map<string, { readonly handovers: number; readonly lastMs: number }>()
  #size = 0

  constructor(deps: LockWaitersDeps) {
    this.#deps = deps
  }

  get size(): number {
    return this.#size
  }

  acquire(request: LockRequest, done: Done): () => void {
    if (this.#size >= limits.lockWaiters) {
      done(TOO_MANY)
      return () => {}
    }
    const { lease, label, ttlMs, waitMs, timeoutMs } = request
    const attempt = Buffer.from(this.#deps.random.bytes(6)).toString('hex')
    const waiter: Waiter = {
      claim: { lease, attempt, label, ttlMs },
      timeoutMs,
      done,
      isDue: waitMs === 0,
      isStepping: false,
      mayBeNamed: false,
      cancelTimer: undefined,
    }
    const line = this.#lineOf(request)
    const earlier = line.waiters.get(lease)
    line.waiters.set(lease, waiter)
    this.#size++
    // A repeat inherits the place of its earlier attempt.
    if (earlier !== undefined) {
      waiter.mayBeNamed = earlier.mayBeNamed || earlier.isStepping
      this.#answer(line, earlier, REPEATED)
    }
    if (waitMs > 0)
      waiter.cancelTimer = this.#deps.scheduler.after(waitMs, () => {
        waiter.isDue = true
        this.#reviewSoon(line)
      })
    if (line.waiters.size === 1) this.#step(line, waiter)
    else this.#reviewSoon(line)
    return () => this.#giveUp(line, waiter, INTERRUPTED)
  }

  release(request: LockName & { readonly lease: string; readonly deadlineMs: number }, done: Done): void {
    const { lease, deadlineMs } = request
    const line = this.#lines.get(nameOf(request))
    const waiter = line?.waiters.get(lease)
    if (waiter !== undefined) this.#giveUp(line!, waiter, RELEASED)
    // The oldest waiter may be joining the queue just now.
    const next = line?.waiters.get(line.seen?.lock?.waiting[0] ?? '') ?? line?.waiters.values().next().value
    const heir = next?.claim
    this.#ask(request, { step: 'release', lease, heir }, deadlineMs, (outcome) => {
      if (heir !== undefined)
        this.#released(line!.name, outcome.status === 'ok' && isGrantedTo(outcome.lock, heir.lease))
      done(outcome)
    })
  }

  #released(name: string, isHandedOver: boolean): void {
    const handovers = this.#handoversOf(name) + 1
    this.#runs.delete(name)
    if (isHandedOver) this.#runs.set(name, { handovers, lastMs: this.#deps.clock.monotonicMs() })
    if (this.#runs.size > RUNS_REMEMBERED) this.#runs.delete(this.#runs.keys().next().value!)
  }

  /** A pause ends a run. */
  #handoversOf(name: string): number {
    const run = this.#runs.get(name)
    return run && this.#deps.clock.monotonicMs() - run.lastMs < HANDOVER_PAUSE_MS ? run.handovers : 0
  }

  interrupt(): void {
    for (const line of this.#lines.values())
      for (const waiter of line.waiters.values()) if (!waiter.isDue) this.#giveUp(line, waiter, INTERRUPTED)
  }

  #lineOf(request: LockName): Line {
    const name = nameOf(request)
    const line = this.#lines.get(name) ?? {
      name,
      // The request's bytes may be part of a large frame.
      bucket: new Uint8Array(request.bucket),
      key: new Uint8Array(request.key),
      waiters: new Map(),
      seen: undefined,
      stepping: 0,
      isReviewDue: false,
      watch: undefined,
      cancelTimer: undefined,
    }
    this.#lines.set(name, line)
    return line
  }

  /** Takes a step, or without one reads the key. The waiters learn from its result. */
  #ask(lock: LockName, step: LockStep | undefined, deadlineMs: number, done: Done): void {
    const { bucket, key } = lock
    const operation: AtomicOperation = step === undefined ? { kind: 'get' } : { kind: 'lock', ...step }
    this.#deps.database.atomic({ bucket, key, operation, deadlineMs }, (outcome) => {
      if (outcome.status === 'error') return done(outcome)
      const { current, asOf = 0 } = outcome as Pick<LockSeen, 'current'> & { readonly asOf?: number }
      done(this.#learn(this.#lines.get(nameOf(lock)), current, asOf))
    })
  }

  #learn(line: Line | undefined, current: AtomicValue | undefined, asOf: number): LockSeen {
    const known = line?.seen
    const before = known?.current
    if (before && before.version === current?.version && before.expiryMs === current.expiryMs) return known
    const seen: LockSeen = { status: 'ok', current, lock: lockIn(current?.value), asOf }
    // A value expires or gets a corrected expiry under its own version, and a key whose row was collected has none.
    const isNews = asOf === 0 || asOf > (known?.asOf ?? 0) || (asOf === known?.asOf && before !== undefined)
    if (line !== undefined && isNews) {
      line.seen = seen
      this.#reviewSoon(line)
    }
    return seen
  }

  #step(line: Line, waiter: Waiter): void {
    const { clock, scheduler } = this.#deps
    const { claim, isDue, timeoutMs } = waiter
    waiter.isStepping = true
    line.stepping++
    const stepped = (): void => {
      if (!waiter.isStepping) return
      waiter.isStepping = false
      line.stepping--
      if (waiter.done !== undefined) this.#reviewSoon(line)
      else if (waiter.mayBeNamed && !line.waiters.has(claim.lease)) this.#leave(line, claim)
    }
    const step: LockStep = { step: 'acquire', ...claim, queues: !isDue }
    this.#ask(line, step, clock.monotonicMs() + timeoutMs, (outcome) => {
      const isFailed = outcome.status === 'error'
      waiter.mayBeNamed ||= !isFailed || outcome.begun !== false
      if (isFailed && waiter.done !== undefined && !waiter.isDue && isPassing(outcome))
        return void scheduler.after(RETRY_MS, stepped)
      stepped()
      if (isFailed) this.#giveUp(line, waiter, outcome)
      else if (isDue || isGrantedTo(outcome.lock, claim.lease)) this.#answer(line, waiter, outcome)
    })
  }

  #reviewSoon(line: Line): void {
    if (line.isReviewDue) return
    line.isReviewDue = true
    this.#deps.scheduler.afterTurn(() => {
      line.isReviewDue = false
      this.#guarded(line, () => this.#review(line))
    }, true)
  }

  /** A bug ends the waits for this lock. */
  #guarded(line: Line, work: () => void): void {
    contained(work, (error) => {
      this.#deps.bugs.report(error)
      for (const waiter of line.waiters.values()) this.#giveUp(line, waiter, BUG)
    })()
  }

  /** Takes the steps that the newest state calls for. Their number is bounded, so a holder's steps always find room. */
  #review(line: Line): void {
    const { seen } = line
    const lock = seen?.lock
    const queued = new Set(lock?.waiting)
    let places = placesIn(lock)
    for (const waiter of line.waiters.values()) {
      const { lease, attempt } = waiter.claim
      const isNext = lock?.holder.lease === lease
      const joins = !isNext && !queued.has(lease) && !waiter.isDue && places-- > 0
      if (waiter.isStepping) continue
      if (isGrantedTo(lock, lease) && lock.holder.attempt === attempt) this.#answer(line, waiter, seen!)
      else if (isNext || ((joins || waiter.isDue) && line.stepping < MAX_QUEUED)) this.#step(line, waiter)
    }
    if (line.waiters.size > 0 && lock !== undefined) this.#follow(line)
  }

  /** Watches the key, and reads it when its lease ends: only a round finds that out. */
  #follow(line: Line): void {
    const { clock, scheduler, database } = this.#deps
    if (this.#handoversOf(line.name) >= HANDOVERS_WITHOUT_WATCH)
      return this.#readWithoutWatch(line, HANDOVER_PAUSE_MS)
    if (line.watch === undefined) {
      const range = { bucket: atomicBucket(line.bucket), prefix: line.key, exact: true }
      // The key may have gone since the last step. Without this cursor, the watch would not show that.
      const cursor = keyCursor(undefined)
      const watch = database.watch({ ...range, initial: true, cursor }, () =>
        this.#guarded(line, () => this.#drain(line)),
      )
      if (watch.status === 'ok') line.watch = watch
      this.#drain(line)
      if (line.waiters.size === 0) return
    }
    const leftMs = (line.seen?.current?.expiryMs || Number.POSITIVE_INFINITY) - clock.wallMs()
    const longestMs = line.watch === undefined ? RETRY_MS : LONGEST_QUIET_MS
    line.cancelTimer?.()
    line.cancelTimer = scheduler.after(Math.min(leftMs > 0 ? leftMs + 1 : RETRY_MS, longestMs), () =>
      this.#read(line),
    )
  }

  #drain(line: Line): void {
    for (let event = line.watch?.next(); event !== undefined; event = line.watch?.next()) {
      if (event.type === 'change') {
        const { state, accepted } = decodeRegister(event.object)
        this.#learn(line, valueIn(state), accepted)
      } else if (event.type === 'isolated') this.#read(line)
      else if (event.type === 'error') this.#readWithoutWatch(line, RETRY_MS)
    }
  }

  /** The review after that read begins a new watch. */
  #readWithoutWatch(line: Line, afterMs: number): void {
    line.watch?.close()
    line.watch = undefined
    line.cancelTimer?.()
    line.cancelTimer = this.#deps.scheduler.after(afterMs, () => this.#read(line))
  }

  /** If this node cannot serve the key, its waiters are told, so that they ask another. */
  #read(line: Line): void {
    this.#ask(line, undefined, this.#deps.clock.monotonicMs() + limits.defaultTimeoutMs, (outcome) => {
      if (outcome.status === 'ok' || isPassing(outcome)) return this.#reviewSoon(line)
      for (const waiter of line.waiters.values()) this.#giveUp(line, waiter, outcome)
    })
  }

  #giveUp(line: Line, waiter: Waiter, { begun, ...failure }: Failure): void {
    if (waiter.done === undefined) return
    const { mayBeNamed, isStepping, claim } = waiter
    if (mayBeNamed && !isStepping) this.#leave(line, claim)
    this.#answer(line, waiter, mayBeNamed || isStepping ? failure : { ...failure, begun: false })
  }

  /** Gives up the place of a request that was not told of a grant, or the lock itself. If that fails, the key expires. */
  #leave(line: Line, claim: LockClaim, attempts = LEAVE_ATTEMPTS): void {
    const { clock, scheduler } = this.#deps
    const step: LockStep = { step: 'release', lease: claim.lease, attempt: claim.attempt }
    this.#ask(line, step, clock.monotonicMs() + limits.defaultTimeoutMs, ({ status }) => {
      if (status === 'error' && attempts > 1)
        scheduler.after(RETRY_MS, () => this.#leave(line, claim, attempts - 1))
    })
  }

  #answer(line: Line, waiter: Waiter, outcome: LockSeen | Failure): void {
    const { done, claim } = waiter
    if (done === undefined) return
    waiter.done = undefined
    waiter.cancelTimer?.()
    this.#size--
    if (line.waiters.get(claim.lease) === waiter) line.waiters.delete(claim.lease)
    if (line.waiters.size === 0) {
      line.cancelTimer?.()
      line.watch?.close()
      line.watch = undefined
      this.#lines.delete(line.name)
    }
    callBack(done, outcome, this.#deps.bugs.report)
  }
}

function nameOf({ bucket, key }: LockName): string {
  return latin1(makeRowKey(bucket, key))
}

/** True if a waiter does better to keep its place here than to ask another node. */
function isPassing({ code }: Failure): boolean {
  return code === 'TIMEOUT' || code === 'OVERLOADED'
}
