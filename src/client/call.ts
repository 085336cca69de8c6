/**
 * Retries, hedging and backoff for one call. call-step.ts has its phases, and decides what follows each input.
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
import {
  type History,
  hasTimedOut,
  type Input,
  NO_HISTORY,
  type Phase,
  type Sent,
  type Step,
  step,
  type Terms,
  WAIT_PROBE_MS,
} from './call-step.js'
import type { CallWindow } from './call-window.js'
import { afterInput, type Deadline, onAbort } from './deadline.js'
import type { Attempt, ClientErrorCode } from './errors.js'
import type { Platform, Timer } from './platform.js'
import { isBlind, isRepeatable, type Outcome, RETRYABLE } from './reply-meaning.js'
import { MAX_SILENT_MS } from './transport/connection.js'
import type { HedgeBudget } from './transport/hedge-budget.js'
import { SHORT_ATTEMPT_MS, type ShortAttempts } from './transport/short-attempts.js'
import type { ErrorReply, Fields, Lost, Reply, Target, Targets } from './transport/target.js'
import type { TokenSource } from './transport/token-source.js'

interface CallRequest extends Terms {
  readonly deadline: Deadline
  readonly token: TokenSource | undefined
  readonly callWindow: CallWindow | undefined
  readonly hedges: HedgeBudget
  readonly shortAttempts: ShortAttempts
}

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
/** Two of five nodes may fall sick together. */
const MAX_SHORT_ATTEMPTS = 2
/** A call that is shed more often than this pauses for as long as the node asks. */
const MAX_REQUEUES = 8
/** Before an increment goes to a node that has been silent this long, a ping shows that the node is still there. */
const QUIET_MS = 100
const FIRST_BACKOFF_MS = 10
const MAX_BACKOFF_MS = 1_000

/** An attempt in flight. */
interface Try extends Sent {
  /** When the last piece of a long answer came. */
  arrivingMs?: number
  /** The request itself has not been sent yet. */
  readonly isPing?: true
  forget: () => void
}

export class Call {
  readonly #platform: Platform
  readonly #targets: Targets
  readonly #request: CallRequest
  readonly #done: (outcome: Outcome) => void
  readonly #hedgeMs: number
  readonly #startMs: number
  /** Only of a transaction. */
  readonly #startWallMs: number | undefined
  #phase: Phase = 'queued'
  /** Only `step` changes it. */
  #history: History = NO_HISTORY
  /** Empty unless the phase is `asking` or `checking-miss`. */
  #tries: Try[] = []
  /** The targets tried since the last backoff. */
  #tried: Target[] = []
  /** Made by the first backoff. */
  #backoffs: { requeues: number; pauses: number } | undefined
  #timer: Timer | undefined
  #stopListening: (() => void) | undefined
  /** Ends the phase `without-node`. */
  #stopWaiting: (() => void) | undefined
  readonly #abort = (): void => this.#end({ aborted: this.#request.deadline.signal!.reason })

  constructor(platform: Platform, targets: Targets, request: CallRequest, done: (outcome: Outcome) => void) {
    this.#platform = platform
    this.#targets = targets
    this.#request = request
    this.#done = done
    this.#startMs = platform.monotonicMs()
    this.#startWallMs = request.fields.op === 'transaction' ? platform.wallMs() : undefined
    this.#hedgeMs = Math.min(request.deadline.timeoutMs * HEDGE_SHARE, MAX_HEDGE_MS)
  }

  get attempts(): readonly Attempt[] {
    return this.#history.attempts
  }

  start(): void {
    const { token, deadline } = this.#request
    const ofSignal = onAbort(deadline.signal, this.#abort)
    this.#stopListening = ofSignal
    if (token?.isFunction) {
      const ofToken = token.listen((event) =>
        this.#take({ is: 'token', signOut: event === 'signed-out' ? token.failure : undefined }),
      )
      this.#stopListening = () => {
        ofSignal?.()
        ofToken()
      }
    }
    if (deadline.signal?.aborted === true) this.#abort()
    else this.#queue()
  }

  #step(input: Input, nowMs = this.#platform.monotonicMs()): Step {
    const next = step(this.#request, this.#phase, this.#history, input, nowMs)
    this.#history = next.history
    return next
  }

  #take(input: Input): void {
    this.#perform(this.#step(input))
  }

  /** `sinceMs`: when the attempt was sent that has ended, or when the timer was due. */
  #perform(next: Step, sinceMs = 0): void {
    switch (next.is) {
      case 'nothing':
        return
      case 'end':
        return this.#end({ reply: next.reply })
      case 'fail':
        return this.#fail(next.code, next.said, next.listsAttempts && this.attempts)
      case 'sleep':
        return this.#wakeIn(next.ms)
      case 'queue':
        return this.#queue()
      case 'probe':
        return this.#probeAndHedge()
      case 'expire':
        if (this.#phase !== 'asking') return this.#expire()
        this.#timer = afterInput(this.#platform, this.#platform.monotonicMs() - sinceMs, () => this.#expire())
        return
      case 'retry':
        if (this.#tries.length === 0 && !this.#askAnother()) this.#backOff(next.error)
        return
      case 'check-miss':
        this.#phase = 'checking-miss'
        if (next.asksAnother) this.#askAnother()
        if (this.#tries.length === 0) this.#end({ reply: next.history.sloppyMiss! })
        return
      case 'renew-token':
        return this.#renewToken(sinceMs)
      case 'repeat-long':
        this.#tried.pop()
        return this.#ask()
      case 'begin-anew':
        this.#tried = []
        return this.#ask()
    }
  }

  #queue(): void {
    this.#phase = 'queued'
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

  get #probeMs(): number {
    return this.#request.fields.wait ? WAIT_PROBE_MS : this.#hedgeMs
  }

  #choose(): Target | undefined {
    const { fields, isWrite } = this.#request
    const { error, wasHasty = false } = this.#history
    // A hedge may go to another zone, unless that could lack the write that a `local` read must see, or the read only
    // waits behind the client's own download.
    const isExtra = this.#tries.length > 0 || this.#phase === 'checking-miss'
    const isBehind = ({ target }: Try) => this.#platform.monotonicMs() - target.lastPartMs! < this.#hedgeMs
    const areBusy = isExtra
      ? fields.r === 'local' || this.#tries.some(isBehind)
      : error?.code === 'OVERLOADED' || wasHasty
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
        this.#phase = 'asking'
        this.#send(target)
        return
      }
      this.#phase = 'without-node'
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
    const { attempts, shortTimeouts } = this.#history
    const spentMs = attempts.length === shortTimeouts ? shortTimeouts * SHORT_ATTEMPT_MS : 0
    const shareMs = Math.max(
      Math.min((leftMs + spentMs) * SHARE_OF_TIME, leftMs, LONGEST_TRY_MS),
      this.#request.fields.wait ? WAIT_PROBE_MS : Math.min(leftMs, SHORTEST_TRY_MS),
    )
    const isShort = this.#beginsShort(target, shareMs)
    const timeout = isShort ? SHORT_ATTEMPT_MS : Math.max(1, Math.floor(shareMs))
    const sinceMs = this.#platform.monotonicMs()
    const fields = this.#fieldsAt(sinceMs)
    const one: Try = { target, sinceMs, timeout, isShort, forget: () => {} }
    this.#tries.push(one)
    this.#tried.push(target)
    // A ping is answered at once or never. The spread comes last: V8 is slow to add a field after one.
    // A change has no `strict`. It is short only as an exact update, for which no fallback counts.
    const isStrict = isShort && fields.op !== 'change'
    const timed =
      fields.op === 'ping' ? fields : isStrict ? { timeout, strict: true, ...fields } : { timeout, ...fields }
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
    const { attempts, shortTimeouts } = this.#history
    const before = attempts.length
    if (before > shortTimeouts || before >= MAX_SHORT_ATTEMPTS || shareMs < MAX_SILENT_MS) return false
    if (shortAttempts.isPaused(this.#targets.sickNodes ?? 0, this.#platform.monotonicMs())) return false
    return shortAttempts.begin(fields, target)
  }

  /**
   * A document remembers only its latest changes. The age of a repeat lets the node refuse one that might count twice.
   * With that of a blind write or a create, the node marks the key, so that an earlier attempt that comes late undoes nothing.
   */
  #fieldsAt(nowMs: number): Fields {
    const { fields } = this.#request
    if (fields.wait) return { ...fields, wait: Math.max(1, Math.ceil(this.#leftMs)) }
    if (this.#history.isAgeRefused) return { ...fields, age: undefined }
    // The program's own repeat comes with the age that it had at the start.
    const sinceMs = typeof fields.age === 'number' ? this.#startMs - fields.age : this.#history.writtenSinceMs
    if (sinceMs === undefined) return fields
    if (
      !(/^(change|atomic\.create|transaction)$/.test(`${fields.op}`) || fields.ifUnchanged || isBlind(fields))
    )
      return fields
    return { ...fields, age: Math.ceil(nowMs - sinceMs + this.#sleptMs(nowMs)) }
  }

  /** The monotonic clock stands still while a machine sleeps. A transaction's record expires meanwhile, so it would run twice. */
  #sleptMs(nowMs: number): number {
    if (this.#startWallMs === undefined) return 0
    return Math.max(0, this.#platform.wallMs() - this.#startWallMs - (nowMs - this.#startMs))
  }

  #wakeIn(ms: number): void {
    this.#timer?.cancel()
    const dueMs = this.#platform.monotonicMs() + ms
    this.#timer = this.#platform.later(Math.max(0, Math.ceil(ms)), () =>
      this.#perform(this.#step({ is: 'timer' }), dueMs),
    )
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
    if (this.#phase === 'checking-miss' && target.standing?.isDoubted) return false
    this.#send(target)
    return true
  }

  #answered(one: Try, reply: Reply | Lost): void {
    this.#tries = this.#tries.filter((other) => other !== one)
    if (this.#phase === 'ended') return
    const { fields, isWrite, hedges, shortAttempts } = this.#request
    const nowMs = this.#platform.monotonicMs()
    const ms = Math.round(nowMs - one.sinceMs)
    const next = this.#step({ is: 'answer', sent: one, reply, startMs: this.#startMs }, nowMs)
    // The client's later calls learn from each attempt.
    if (one.isShort) shortAttempts.ended(one.target, hasTimedOut(one, reply, ms), nowMs)
    if (next.is !== 'repeat-long') shortAttempts.took(fields, one.target, ms, reply.status === 'written')
    if (next.is === 'repeat-long' || (reply as Reply).sloppy) shortAttempts.pause(nowMs)
    if (next.is === 'end' && !isWrite && this.#phase === 'asking') {
      hedges.answered(fields, one.target, one.sinceMs, nowMs)
      for (const { target, sinceMs } of this.#tries)
        if (sinceMs < one.sinceMs) shortAttempts.overtaken(target, nowMs)
    }
    this.#perform(next, one.sinceMs)
  }

  /** The user may have signed in since the token was given. */
  #renewToken(sentMs: number): void {
    // A hedged read has the old token too.
    for (const { forget } of this.#tries.splice(0)) forget()
    this.#phase = 'renewing-token'
    this.#wakeIn(this.#leftMs)
    Promise.resolve(this.#targets.renewToken?.(sentMs)).then(
      () => this.#take({ is: 'token-renewed' }),
      () => this.#phase === 'ended' || this.#backOff(undefined),
    )
  }

  /** Every target has failed. Starts another round after an exponential backoff. */
  #backOff(error: ErrorReply | undefined): void {
    const { callWindow } = this.#request
    this.#backoffs ??= { requeues: 0, pauses: 0 }
    this.#tried = []
    this.#phase = 'queued'
    this.#wakeIn(this.#leftMs)
    if (error?.code === 'OVERLOADED' && this.#backoffs.requeues++ < MAX_REQUEUES && callWindow?.requeue(this))
      return
    const askedMs = (error?.retryAfterSeconds ?? 0) * 1_000
    const ownMs = backoffMs(this.#backoffs.pauses++, FIRST_BACKOFF_MS, MAX_BACKOFF_MS)
    const pauseMs = jittered(Math.max(ownMs, askedMs), this.#platform.random())
    this.#phase = 'backing-off'
    if (pauseMs < this.#leftMs) this.#wakeIn(pauseMs)
    else this.#expire()
    callWindow?.leave(this)
  }

  #expire(): void {
    const { timeoutMs } = this.#request.deadline
    const { error } = this.#history
    if (this.#tries.length > 0) {
      const unanswered = this.#tries.map(({ target: { address }, sinceMs }) => {
        return { address, reason: 'no answer', ms: Math.round(this.#platform.monotonicMs() - sinceMs) }
      })
      this.#fail('TIMEOUT', `no answer within ${timeoutMs} ms`, [...this.attempts, ...unanswered])
    } else if (error !== undefined) this.#fail(error.code, error.message)
    else if (this.attempts.length === 0 && this.#targets.isReachable !== false)
      this.#fail('TIMEOUT', `the call did not get its turn within ${timeoutMs} ms; nothing was sent`)
    else {
      const unreached = this.#targets.connectErrors.map((one) => ({ ...one, ms: Math.round(timeoutMs) }))
      this.#fail('UNREACHABLE', 'no node could be reached', [...this.attempts, ...unreached])
    }
  }

  /** The message names the last failure of each address in `reported`. */
  #fail(code: ClientErrorCode, said: string, reported?: readonly Attempt[]): void {
    const { error, writtenSinceMs, signOut } = this.#history
    const reasons = new Map(reported?.map(({ address, reason }) => [address, reason]))
    const why = [...reasons].map(([address, reason]) => `${address}: ${reason}`).join('; ')
    const numbers = Object.entries(error ?? {}).filter(
      ([name, value]) => name !== 'id' && typeof value === 'number',
    )
    const isIndeterminate =
      this.#request.isWrite && (writtenSinceMs !== undefined || this.#tries.some(({ isPing }) => !isPing))
    const isPassing = code === 'UNREACHABLE' || RETRYABLE.includes(code)
    const told = this.#request.isWrite ? sayingWritten(said, isIndeterminate ? 'maybe' : 'no') : said
    const mayLackToken = /^(UNREACHABLE|TIMEOUT|UNAUTHENTICATED|FORBIDDEN)$/.test(code)
    this.#end({
      failure: {
        ...(mayLackToken && (signOut ?? this.#request.token?.failure)),
        code,
        reason: code === error?.code ? error.reason : undefined,
        message: why === '' ? told : `${told} (${why})`,
        isRetryable: isPassing && (isRepeatable(this.#request.fields) || !isIndeterminate),
        isIndeterminate,
        attempts: [...(reported ?? this.attempts)],
        numbers: Object.fromEntries(numbers) as Record<string, number>,
      },
    })
  }

  #end(outcome: Outcome): void {
    if (this.#phase === 'ended') return
    this.#phase = 'ended'
    this.#timer?.cancel()
    this.#stopWaiting?.()
    for (const { target, isShort, forget } of this.#tries) {
      if (isShort) this.#request.shortAttempts.ended(target, false, this.#platform.monotonicMs())
      forget()
    }
    this.#stopListening?.()
    this.#done(outcome)
    this.#request.callWindow?.leave(this)
  }
}
