/**
 * Retries, hedging and backoff for one call, and the window that limits the calls in flight.
 *
 * A late read is hedged, within a budget: a second node gets it too, and the first answer wins.
 *
 * A sloppy miss is checked at other nodes: in a partial network partition, they may reach the key's owners.
 *
 * A write goes to a second node only after the first attempt has failed or been abandoned. It keeps its operation id,
 * value and context, so the cluster treats all attempts as one write. An increment or an unconditional write of an
 * atomic key has no id, so it ends with the first attempt that may have begun.
 *
 * A retry leaves the client's zone only if the zone has failed, or has had a fair time.
 */
import { backoffMs, jittered } from '../common/backoff.js'
import { sayingWritten } from '../common/written.js'
import { afterInput, type Deadline, onAbort } from './deadline.js'
import type { Attempt, ClientErrorCode } from './errors.js'
import type { Platform, Timer } from './platform.js'
import { type Failure, isBlind, isRepeatable, meaningOf, type Outcome, RETRYABLE } from './reply-meaning.js'
import { MAX_SILENT_MS } from './transport/connection.js'
import type { HedgeBudget } from './transport/hedge-budget.js'
import { FAIR_TIMEOUT_MS } from './transport/node-health.js'
import { SHORT_ATTEMPT_MS, type ShortAttempts } from './transport/short-attempts.js'
import type { ErrorReply, Fields, Lost, Reply, Target, Targets } from './transport/target.js'
import { noTokenText, type TokenEvent, type TokenSource } from './transport/token-source.js'

interface CallRequest {
  readonly fields: Fields
  readonly isWrite: boolean
  readonly deadline: Deadline
  /** With one, UNAUTHENTICATED is retried, because the token may have been renewed. */
  readonly token: TokenSource | undefined
  readonly callWindow: CallWindow | undefined
  readonly hedges: HedgeBudget
  readonly shortAttempts: ShortAttempts
}

/** An error lists only the latest attempts. */
const MAX_REPORTED_ATTEMPTS = 32
/** A node gets this share of the time that is left, so that another one can still be asked. */
const SHARE_OF_TIME = 0.45
const SHORTEST_TRY_MS = 100
/** Nodes refuse a longer timeout. */
const LONGEST_TRY_MS = 60_000
/** Late reads are hedged and silent nodes probed after this share of the timeout, at most MAX_HEDGE_MS. */
const HEDGE_SHARE = 0.1
const MAX_HEDGE_MS = 250
/** After this share of the time, a read that has no other node to go to takes a second connection. */
const RACE_SHARE = 0.2
/** A sloppy miss is checked at this many further nodes. Of five members, at most two are outside the majority. */
const MISS_CHECKS = 2
/** Two of five nodes may fall sick together. */
const MAX_SHORT_ATTEMPTS = 2
/** A call that is shed more often than this pauses for as long as the node asks. */
const MAX_REQUEUES = 8
/** Before an increment goes to a node that has been silent this long, a ping shows that the node is still there. */
const QUIET_MS = 100
/** A node is probed this often while a request waits there. It ends the wait at the deadline, and its answer may take this long. */
const WAIT_PROBE_MS = 1_500
/** A bad token is refused sooner than this. */
const ACCEPTED_MS = 1_000
const FIRST_BACKOFF_MS = 10
const MAX_BACKOFF_MS = 1_000

const FORGOTTEN =
  'the key has changed too often since an unanswered attempt of this write, which may have succeeded'

interface Try {
  readonly target: Target
  readonly sinceMs: number
  /** When the last piece of a long answer came. */
  arrivingMs?: number
  /** The request itself has not been sent yet. */
  isPing?: true
  /** The time that the node was given. */
  readonly timeout?: number
  forget: () => void
}

export class Call {
  readonly #platform: Platform
  readonly #targets: Targets
  readonly #request: CallRequest
  readonly #done: (outcome: Outcome) => void
  readonly #hedgeMs: number
  readonly #startMs: number
  readonly attempts: Attempt[] = []
  /** The attempts in flight. */
  #tries: Try[] = []
  /** The targets tried since the last backoff. */
  #tried: Target[] = []
  #timer: Timer | undefined
  #dueMs = 0
  #isBackingOff = false
  #requeues = 0
  #stopListening: (() => void) | undefined
  #stopWaiting: (() => void) | undefined
  #pauses = 0
  /** The last error that a node answered with. */
  #error: ErrorReply | undefined
  /** The answer, unless another node gives a better one before a hedge would be due. */
  #sloppyMiss: Reply | undefined
  #missChecks = 0
  /** When the first attempt was sent that may have been written. */
  #writtenSinceMs: number | undefined
  /** The targets that have refused a token, and so have had their one retry. */
  #renewed: Target[] = []
  /** It was FORBIDDEN, and the `token` function has given another token since. */
  #hasNewToken = false
  /** What the `token` function has thrown to say that the user has signed out. */
  #signOut: TokenSource['failure']
  #stopListeningToToken: (() => void) | undefined
  /** The target of its short attempt, until that has ended. */
  #shortAt: Target | undefined
  #shortTimeouts = 0
  /** Its last attempt has used up its time, before the call has waited for a fair time. */
  #wasHasty = false
  #isDone = false
  readonly #abort = (): void => this.#end({ aborted: this.#request.deadline.signal!.reason })

  constructor(platform: Platform, targets: Targets, request: CallRequest, done: (outcome: Outcome) => void) {
    this.#platform = platform
    this.#targets = targets
    this.#request = request
    this.#done = done
    this.#startMs = platform.monotonicMs()
    this.#hedgeMs = Math.min(request.deadline.timeoutMs * HEDGE_SHARE, MAX_HEDGE_MS)
  }

  start(): void {
    const {
      token,
      deadline: { signal },
    } = this.#request
    this.#stopListening = onAbort(signal, this.#abort)
    if (token?.isFunction) this.#stopListeningToToken = token.listen((event) => this.#tokenChanged(event))
    if (signal?.aborted === true) this.#abort()
    else this.#enter()
  }

  /** An attempt in flight ends by itself, and then says whether it may have been written. */
  #tokenChanged(event: TokenEvent): void {
    this.#signOut = event === 'signed-out' ? this.#request.token!.failure : undefined
    if (this.#signOut && this.#tries.length === 0) this.#failSignedOut()
  }

  #failSignedOut(): void {
    this.#fail('UNAUTHENTICATED', noTokenText(this.#signOut!.cause))
  }

  #enter(): void {
    this.#isBackingOff = false
    if (this.#request.callWindow?.enter(this) === false) this.#wakeIn(this.#leftMs)
    else this.#ask()
  }

  /** Called by the window. A call near its deadline expires unsent: otherwise no call in a long queue would succeed. */
  resume(): void {
    if (this.#request.deadline.signal?.aborted === true) this.#abort()
    else if (this.#leftMs < this.#hedgeMs) this.#expire()
    else this.#ask()
  }

  get #leftMs(): number {
    return this.#request.deadline.leftMs
  }

  get #mayBeWritten(): boolean {
    return this.#writtenSinceMs !== undefined
  }

  get #probeMs(): number {
    return this.#request.fields.wait ? WAIT_PROBE_MS : this.#hedgeMs
  }

  #choose(): Target | undefined {
    const { fields, isWrite } = this.#request
    // A hedge may go to another zone, unless that could lack the write that a `local` read must see, or the read only
    // waits behind the client's own download.
    const isExtra = this.#tries.length > 0 || this.#sloppyMiss
    const isBehind = ({ target }: Try) => this.#platform.monotonicMs() - target.lastPartMs! < this.#hedgeMs
    const areBusy = isExtra
      ? fields.r === 'local' || this.#tries.some(isBehind)
      : this.#error?.code === 'OVERLOADED' || this.#wasHasty
    return this.#targets.choose({ fields, isWrite, tried: this.#tried, areBusy })
  }

  /** Asks the next node, or waits for one. */
  #ask(): void {
    this.#stopWaiting = undefined
    try {
      if (this.#leftMs <= 0) {
        this.#expire()
        return
      }
      const target = this.#choose()
      if (target !== undefined) {
        this.#send(target)
        return
      }
      this.#stopWaiting = this.#targets.wait(() => this.#ask())
      this.#wakeIn(this.#leftMs)
    } catch (error) {
      // The call must end, or it would keep its slot for ever.
      this.#end({ aborted: error })
    }
  }

  #send(target: Target): void {
    const sinceMs = this.#platform.monotonicMs()
    if (isRepeatable(this.#request.fields) || sinceMs - target.lastHeardMs < QUIET_MS)
      return this.#sendNow(target)
    const one: Try = { target, sinceMs, isPing: true, forget: () => {} }
    this.#tries.push(one)
    this.#tried.push(target)
    one.forget = target.ask({ op: 'ping' }, (reply) => {
      if (reply.status !== 'pong')
        return this.#answered(one, reply.status === 'lost' ? { ...reply, mayHaveBegun: false } : reply)
      this.#tries = []
      if (this.#leftMs > 0) this.#sendNow(target)
      else this.#expire()
    })
    this.#wakeIn(Math.min(this.#leftMs, this.#hedgeMs))
  }

  #sendNow(target: Target): void {
    const leftMs = this.#leftMs
    // The first long attempt gets as much time as without the short ones: all nodes may have turned slow.
    const spentMs = this.attempts.length === this.#shortTimeouts ? this.#shortTimeouts * SHORT_ATTEMPT_MS : 0
    const shareMs = Math.max(
      Math.min((leftMs + spentMs) * SHARE_OF_TIME, leftMs, LONGEST_TRY_MS),
      this.#request.fields.wait ? WAIT_PROBE_MS : Math.min(leftMs, SHORTEST_TRY_MS),
    )
    const isShort = this.#beginsShort(target, shareMs)
    const timeout = isShort ? SHORT_ATTEMPT_MS : Math.max(1, Math.floor(shareMs))
    const sinceMs = this.#platform.monotonicMs()
    const fields = this.#fieldsAt(sinceMs)
    const one: Try = { target, sinceMs, timeout, forget: () => {} }
    this.#tries.push(one)
    this.#tried.push(target)
    // A ping is answered at once or never. The spread comes last: V8 is slow to add a field after one.
    const timed =
      fields.op === 'ping' ? fields : isShort ? { timeout, strict: true, ...fields } : { timeout, ...fields }
    const answered = (reply: Reply | Lost): void => this.#answered(one, reply)
    const arriving = (): void => {
      one.arrivingMs = this.#platform.monotonicMs()
    }
    // A node that has paused for less than this may still begin the write, so a retry must not come sooner.
    const patienceMs = isShort ? MAX_SILENT_MS : undefined
    // Over HTTP this calls the program's `token` function, and a `fetch` that may be traced.
    one.forget = this.#request.deadline.inContext(() => target.ask(timed, answered, arriving, patienceMs))
    // Waiters must not fill the window, or the renewals of the client's locks would wait too.
    if (fields.wait) this.#request.callWindow?.leave(this)
    this.#wakeIn(Math.min(leftMs, this.#probeMs))
  }

  #beginsShort(target: Target, shareMs: number): boolean {
    const { fields, shortAttempts } = this.#request
    const before = this.attempts.length
    if (before > this.#shortTimeouts || before >= MAX_SHORT_ATTEMPTS || shareMs < MAX_SILENT_MS) return false
    if (shortAttempts.isPaused(this.#targets.sickNodes ?? 0, this.#platform.monotonicMs())) return false
    if (shortAttempts.begin(fields, target)) this.#shortAt = target
    return this.#shortAt !== undefined
  }

  #endShort(hasTimedOut: boolean): void {
    if (this.#shortAt === undefined) return
    this.#request.shortAttempts.ended(this.#shortAt, hasTimedOut, this.#platform.monotonicMs())
    if (hasTimedOut) this.#shortTimeouts++
    this.#shortAt = undefined
  }

  /**
   * A document remembers only its latest changes. The age of a repeat lets the node refuse one that might count twice.
   * With that of a blind write, the node marks the key, so that an earlier attempt that comes late undoes nothing.
   */
  #fieldsAt(nowMs: number): Fields {
    const { fields } = this.#request
    if (fields.wait) return { ...fields, wait: Math.max(1, Math.ceil(this.#leftMs)) }
    // The program's own repeat comes with the age that it had at the start.
    const sinceMs = typeof fields.age === 'number' ? this.#startMs - fields.age : this.#writtenSinceMs
    if (sinceMs === undefined || !(fields.op === 'change' || isBlind(fields))) return fields
    return { ...fields, age: Math.ceil(nowMs - sinceMs) }
  }

  #wakeIn(ms: number): void {
    this.#timer?.cancel()
    this.#dueMs = this.#platform.monotonicMs() + ms
    this.#timer = this.#platform.later(Math.max(0, Math.ceil(ms)), () => this.#wake())
  }

  /** Handles the timer: the deadline, the end of a backoff, or a late answer. */
  #wake(): void {
    if (this.#sloppyMiss) return this.#end({ reply: this.#sloppyMiss })
    const leftMs = this.#leftMs
    const lateMs = this.#platform.monotonicMs() - this.#dueMs
    const isWaitEnding = this.#request.fields.wait && leftMs <= 0 && leftMs > -WAIT_PROBE_MS
    if (isWaitEnding && this.#tries.length > 0) this.#wakeIn(leftMs + WAIT_PROBE_MS)
    else if (leftMs <= 0 && this.#tries.length > 0)
      this.#timer = afterInput(this.#platform, lateMs, () => this.#expire())
    else if (leftMs <= 0) this.#expire()
    else if (this.#tries.length > 0) this.#probeAndHedge()
    else if (this.#isBackingOff) this.#enter()
    else this.#wakeIn(leftMs)
  }

  #probeAndHedge(): void {
    const nowMs = this.#platform.monotonicMs()
    this.#wakeIn(Math.min(this.#leftMs, this.#probeMs))
    for (const { target, sinceMs } of this.#tries)
      if (nowMs - Math.max(sinceMs, target.lastHeardMs) >= this.#probeMs / 2) target.probe()
    if (this.#request.isWrite) return
    // A second copy of a long answer would take half of a slow line.
    if (
      this.#tries.some(({ arrivingMs }) => arrivingMs !== undefined && nowMs - arrivingMs < 2 * this.#hedgeMs)
    )
      return
    const [first, second] = this.#tries
    if (second !== undefined && !this.#tries.every(({ target }) => target.isSuspected)) return
    const { target, sinceMs } = first!
    const { fields, deadline, hedges } = this.#request
    const hedge = (): boolean => {
      if (this.#askAnother()) return true
      const races = target.hasPool === true && nowMs - sinceMs >= deadline.timeoutMs * RACE_SHARE
      if (races) this.#send(target)
      return races
    }
    // By then a working node has answered, if only with TIMEOUT.
    if (nowMs - sinceMs >= deadline.timeoutMs * SHARE_OF_TIME) hedge()
    else hedges.spend(fields, target, sinceMs, nowMs, hedge)
  }

  /** Sends to a target that has not been tried. False if there is none. */
  #askAnother(): boolean {
    if (this.#leftMs <= 0) return false
    const target = this.#choose()
    if (target === undefined || this.#tried.includes(target)) return false
    if (this.#sloppyMiss && target.standing?.isDoubted) return false
    this.#send(target)
    return true
  }

  #answered(one: Try, reply: Reply | Lost): void {
    this.#tries = this.#tries.filter((other) => other !== one)
    if (this.#isDone) return
    const { fields, isWrite, token, deadline, hedges, shortAttempts } = this.#request
    const nowMs = this.#platform.monotonicMs()
    const ms = Math.round(nowMs - one.sinceMs)
    const error = reply.status === 'error' ? reply : undefined
    // Only a coordinator says how many answers it has `got`.
    const isUnmet = error?.code === 'FALLBACK_NEEDED' || (error?.code === 'QUORUM_UNMET' && 'got' in error)
    if (this.#shortAt && isUnmet) return this.#repeatLong(one, error!, nowMs)
    const hasTimedOut = reply.status === 'lost' ? ms >= one.timeout! : error?.code === 'TIMEOUT'
    this.#wasHasty = hasTimedOut && nowMs - this.#startMs < FAIR_TIMEOUT_MS
    this.#endShort(hasTimedOut)
    shortAttempts.took(fields, one.target, ms, reply.status === 'written')
    if ((reply as Reply).sloppy) shortAttempts.pause(nowMs)
    // The token was accepted at first, and has ended during a long wait.
    if (ms >= ACCEPTED_MS) this.#renewed = []
    const meaning = meaningOf(reply, {
      fields,
      isWrite,
      mayBeWritten: this.#mayBeWritten,
      isCheckingMiss: this.#sloppyMiss !== undefined,
      isSignedOut: this.#signOut !== undefined,
      mayRenewToken: !!token?.isFunction && !deadline.isOptional && !this.#hasNewToken,
      mayResendToken: token !== undefined && !this.#renewed.includes(one.target),
    })
    if ('reason' in meaning) this.#noteFailure(one, meaning, ms)
    switch (meaning.is) {
      case 'answer':
        if (!isWrite && !this.#sloppyMiss) hedges.answered(fields, one.target, one.sinceMs, nowMs)
        return this.#end({ reply: meaning.reply })
      case 'doubtful-miss':
        return this.#checkMiss(this.#sloppyMiss ?? (reply as Reply))
      case 'signed-out':
        return this.#failSignedOut()
      case 'needs-token':
        return void this.#retryWithNewToken(one.sinceMs)
      case 'final':
        return this.#fail(meaning.error!.code, meaning.error!.forgotten ? FORGOTTEN : meaning.error!.message)
      case 'unrepeatable': {
        const said = `the ${fields.unconditional ? 'write' : 'increment'} may have counted, so it was not repeated`
        return this.#fail(meaning.error?.code ?? 'UNREACHABLE', said, this.attempts)
      }
      case 'retryable':
        if (this.#tries.length === 0 && !this.#askAnother()) this.#backOff(meaning.error)
    }
  }

  /** Follows a short attempt that needs fallbacks. */
  #repeatLong({ sinceMs }: Try, { written }: ErrorReply, nowMs: number): void {
    if (written === 'maybe') this.#writtenSinceMs ??= sinceMs
    this.#endShort(false)
    this.#request.shortAttempts.pause(nowMs)
    this.#tried.pop()
    this.#ask()
  }

  #noteFailure({ target, sinceMs }: Try, { error, reason, mayHaveBegun }: Failure, ms: number): void {
    if (this.#request.isWrite && mayHaveBegun) this.#writtenSinceMs ??= sinceMs
    if (error?.code === 'UNAUTHENTICATED') this.#renewed.push(target)
    this.#error = error ?? this.#error
    if (this.attempts.length === MAX_REPORTED_ATTEMPTS) this.attempts.shift()
    this.attempts.push({ address: target.address, reason, ms })
  }

  #checkMiss(miss: Reply): void {
    this.#sloppyMiss = miss
    if (this.#missChecks++ < MISS_CHECKS) this.#askAnother()
    if (this.#tries.length === 0) this.#end({ reply: miss })
  }

  /** The user may have signed in since the token was given. */
  async #retryWithNewToken(sentMs: number): Promise<void> {
    // A hedged read has the old token too.
    for (const { forget } of this.#tries.splice(0)) forget()
    this.#wakeIn(this.#leftMs)
    try {
      await this.#targets.renewToken?.(sentMs)
    } catch {
      if (!this.#isDone) this.#backOff(undefined)
      return
    }
    this.#hasNewToken = true
    this.#tried = []
    if (!this.#isDone) this.#ask()
  }

  /** Every target has failed. Starts another round after an exponential backoff. */
  #backOff(error: ErrorReply | undefined): void {
    const { callWindow } = this.#request
    this.#tried = []
    this.#wakeIn(this.#leftMs)
    if (error?.code === 'OVERLOADED' && this.#requeues++ < MAX_REQUEUES && callWindow?.requeue(this)) return
    const askedMs = (error?.retryAfterSeconds ?? 0) * 1_000
    const ownMs = backoffMs(this.#pauses++, FIRST_BACKOFF_MS, MAX_BACKOFF_MS)
    const pauseMs = jittered(Math.max(ownMs, askedMs), this.#platform.random())
    this.#isBackingOff = true
    if (pauseMs < this.#leftMs) this.#wakeIn(pauseMs)
    else this.#expire()
    callWindow?.leave(this)
  }

  #expire(): void {
    const { timeoutMs } = this.#request.deadline
    if (this.#tries.length > 0) {
      const unanswered = this.#tries.map(({ target: { address }, sinceMs }) => {
        return { address, reason: 'no answer', ms: Math.round(this.#platform.monotonicMs() - sinceMs) }
      })
      this.#fail('TIMEOUT', `no answer within ${timeoutMs} ms`, [...this.attempts, ...unanswered])
    } else if (this.#error !== undefined) this.#fail(this.#error.code, this.#error.message)
    else if (this.attempts.length === 0 && this.#targets.isReachable !== false)
      this.#fail('TIMEOUT', `the call did not get its turn within ${timeoutMs} ms; nothing was sent`)
    else {
      const unreached = this.#targets.connectErrors.map((one) => ({ ...one, ms: Math.round(timeoutMs) }))
      this.#fail('UNREACHABLE', 'no node could be reached', [...this.attempts, ...unreached])
    }
  }

  /** The message names the last failure of each address in `reported`. */
  #fail(code: ClientErrorCode, said: string, reported?: readonly Attempt[]): void {
    const reasons = new Map(reported?.map(({ address, reason }) => [address, reason]))
    const why = [...reasons].map(([address, reason]) => `${address}: ${reason}`).join('; ')
    const numbers = Object.entries(this.#error ?? {}).filter(
      ([name, value]) => name !== 'id' && typeof value === 'number',
    )
    const isIndeterminate =
      this.#request.isWrite && (this.#mayBeWritten || this.#tries.some(({ isPing }) => !isPing))
    const isPassing = code === 'UNREACHABLE' || RETRYABLE.includes(code)
    const told = this.#request.isWrite ? sayingWritten(said, isIndeterminate ? 'maybe' : 'no') : said
    const mayLackToken = /^(UNREACHABLE|TIMEOUT|UNAUTHENTICATED|FORBIDDEN)$/.test(code)
    this.#end({
      failure: {
        ...(mayLackToken && (this.#signOut ?? this.#request.token?.failure)),
        code,
        reason: code === this.#error?.code ? this.#error.reason : undefined,
        message: why === '' ? told : `${told} (${why})`,
        isRetryable: isPassing && (isRepeatable(this.#request.fields) || !isIndeterminate),
        isIndeterminate,
        attempts: reported ?? this.attempts,
        numbers: Object.fromEntries(numbers) as Record<string, number>,
      },
    })
  }

  #end(outcome: Outcome): void {
    if (this.#isDone) return
    this.#isDone = true
    this.#endShort(false)
    this.#timer?.cancel()
    this.#stopWaiting?.()
    for (const { forget } of this.#tries) forget()
    this.#stopListening?.()
    this.#stopListeningToToken?.()
    this.#done(outcome)
    this.#request.callWindow?.leave(this)
  }
}

/** With fewer requests than this, the client is not the cause of an overload. */
const MIN_WINDOW = 32
const GROWTH_PER_CALL = 1 / 16

/**
 * Limits the requests that one client has in flight; the others wait in order. Nodes shed load, so part of a large
 * burst fails. The window then shrinks to the number that the nodes accepted, and grows with each answer.
 */
export class CallWindow {
  readonly #capacity: () => number
  /** Maps each call to the number of calls in flight when it was sent. */
  readonly #inFlight = new Map<Call, number>()
  /** Bounded by the client's limit on pending calls. */
  readonly #waiting = new Set<Call>()
  /** Kept, because a new iterator would walk over all entries deleted so far. */
  #next: Iterator<Call> | undefined
  #size = Number.POSITIVE_INFINITY
  #isStarting = false

  /** `capacity`: what the connections can carry now. */
  constructor(capacity: () => number) {
    this.#capacity = capacity
  }

  get #hasCapacity(): boolean {
    return this.#inFlight.size + 1 <= Math.min(this.#size, this.#capacity())
  }

  /** True if the call may send now. Otherwise its `resume` is called in its turn. */
  enter(call: Call): boolean {
    const maySend = this.#waiting.size === 0 && this.#hasCapacity
    if (maySend) this.#inFlight.set(call, this.#inFlight.size)
    else this.#waiting.add(call)
    return maySend
  }

  /** The nodes have shed this call. True if it now waits for another turn, behind the client's other calls. */
  requeue(call: Call): boolean {
    if (this.#inFlight.get(call)! < MIN_WINDOW) return false
    this.#inFlight.delete(call)
    this.#waiting.add(call)
    this.#size = Math.max(MIN_WINDOW, this.#inFlight.size)
    this.#resumeWaiting()
    return true
  }

  /** The call has ended, or pauses. */
  leave(call: Call): void {
    if (this.#inFlight.delete(call)) this.#size += GROWTH_PER_CALL
    else this.#waiting.delete(call)
    this.#resumeWaiting()
  }

  #resumeWaiting(): void {
    // A call may end as it resumes; thousands of those would overflow the stack.
    if (this.#isStarting) return
    this.#isStarting = true
    while (this.#waiting.size > 0 && this.#hasCapacity) {
      this.#next ??= this.#waiting.values()
      const next: Call = this.#next.next().value
      this.#waiting.delete(next)
      this.#inFlight.set(next, this.#inFlight.size)
      next.resume()
    }
    if (this.#waiting.size === 0) this.#next = undefined
    if (this.#inFlight.size === 0) this.#size = Number.POSITIVE_INFINITY
    this.#isStarting = false
  }
}
