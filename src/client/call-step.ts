/**
 * What a call does next. `step` is pure: it gets the call's phase, its history and an input, and call.ts acts on the result.
 *
 *   queued → asking → ended           the usual way
 *            asking ⇄ without-node    no connection can take the request now
 *            asking → checking-miss   a sloppy miss is checked at other nodes
 *            asking ⇄ renewing-token  after FORBIDDEN
 *            asking → backing-off     every node has failed; it is queued again afterwards
 */
import type { Attempt, ClientErrorCode } from './errors.js'
import { type Failure, meaningOf } from './reply-meaning.js'
import { FAIR_TIMEOUT_MS } from './transport/node-health.js'
import type { ErrorReply, Fields, Lost, Reply, Target } from './transport/target.js'
import { noTokenText, type TokenSource } from './transport/token-source.js'

export type Phase =
  'queued' | 'without-node' | 'asking' | 'checking-miss' | 'renewing-token' | 'backing-off' | 'ended'

/** What a call has learned. Most calls end with their first answer, and keep `NO_HISTORY`. */
export interface History {
  /** The latest failed attempts. */
  readonly attempts: readonly Attempt[]
  /** The last error that a node answered with. */
  readonly error?: ErrorReply | undefined
  /** When the first attempt was sent that may have been written. */
  readonly writtenSinceMs?: number | undefined
  /** The answer, unless another node gives a better one before a hedge would be due. */
  readonly sloppyMiss?: Reply
  readonly missChecks: number
  /** The targets that have refused a token, and so have had their one retry. */
  readonly renewed: readonly Target[]
  /** It was FORBIDDEN, and the `token` function has given another token since. */
  readonly hasNewToken?: true
  /** What the `token` function has thrown to say that the user has signed out. */
  readonly signOut?: TokenSource['failure']
  /** A cluster with a member of 0.11.0 has refused the `age` of a create. */
  readonly isAgeRefused?: true
  readonly shortTimeouts: number
  /** Its last attempt has used up its time, before the call has waited for a fair time. */
  readonly wasHasty?: boolean
}

export const NO_HISTORY: History = { attempts: [], missChecks: 0, renewed: [], shortTimeouts: 0 }

/** What never changes during a call. */
export interface Terms {
  readonly fields: Fields
  readonly isWrite: boolean
  /** With one, UNAUTHENTICATED is retried, because the token may have been renewed. */
  readonly token: Pick<TokenSource, 'isFunction'> | undefined
  readonly deadline: { readonly endMs: number }
}

/** One attempt, as it was sent. */
export interface Sent {
  readonly target: Target
  readonly sinceMs: number
  /** The time that the node was given. A ping before the request has none. */
  readonly timeout?: number
  /** See short-attempts.ts. */
  readonly isShort?: boolean
}

export type Input =
  /** The deadline, the end of a backoff, or a late answer. */
  | { readonly is: 'timer' }
  | { readonly is: 'answer'; readonly sent: Sent; readonly reply: Reply | Lost; readonly startMs: number }
  /** The `token` function has given a token, or has said that the user has signed out. */
  | { readonly is: 'token'; readonly signOut: TokenSource['failure'] }
  | { readonly is: 'token-renewed' }

export type Effect =
  | { readonly is: 'end'; readonly reply: Reply }
  /** With `listsAttempts` the message names the last failure of each address. */
  | {
      readonly is: 'fail'
      readonly code: ClientErrorCode
      readonly said: string
      readonly listsAttempts?: true
    }
  | { readonly is: 'sleep'; readonly ms: number }
  /** Asks another node once no attempt is in flight, or else backs off. */
  | { readonly is: 'retry'; readonly error: ErrorReply | undefined }
  | { readonly is: 'check-miss'; readonly asksAnother: boolean }
  /** `repeat-long` follows a short attempt that needs fallbacks, or a refused `age`. `begin-anew` asks all nodes again. */
  | { readonly is: 'nothing' | 'queue' | 'probe' | 'expire' | 'renew-token' | 'repeat-long' | 'begin-anew' }

export type Step = Effect & { readonly history: History }

/** An error lists only the latest attempts. */
const MAX_REPORTED_ATTEMPTS = 32
/** A sloppy miss is checked at this many further nodes. Of five members, at most two are outside the majority. */
const MISS_CHECKS = 2
/** A node is probed this often while a request waits there. It ends the wait at the deadline, and its answer may take this long. */
export const WAIT_PROBE_MS = 1_500
/** A bad token is refused sooner than this. */
const ACCEPTED_MS = 1_000

const FORGOTTEN =
  'the key has changed too often since an unanswered attempt of this write, which may have succeeded'

export function step(terms: Terms, phase: Phase, history: History, input: Input, nowMs: number): Step {
  if (phase === 'ended') return { is: 'nothing', history }
  switch (input.is) {
    case 'timer':
      return { ...afterTimer(terms, phase, history, terms.deadline.endMs - nowMs), history }
    case 'answer':
      return afterAnswer(terms, history, input, nowMs)
    case 'token': {
      const told = { ...history, signOut: input.signOut }
      // An attempt in flight ends by itself, and then says whether it may have been written.
      const isInFlight = phase === 'asking' || phase === 'checking-miss'
      return told.signOut && !isInFlight ? signedOut(told) : { is: 'nothing', history: told }
    }
    case 'token-renewed':
      return { is: 'begin-anew', history: { ...history, hasNewToken: true } }
  }
}

function afterTimer({ fields }: Terms, phase: Phase, { sloppyMiss }: History, leftMs: number): Effect {
  if (phase === 'checking-miss') return { is: 'end', reply: sloppyMiss! }
  if (leftMs <= 0) {
    const isWaitEnding = phase === 'asking' && fields.wait && leftMs > -WAIT_PROBE_MS
    return isWaitEnding ? { is: 'sleep', ms: leftMs + WAIT_PROBE_MS } : { is: 'expire' }
  }
  if (phase === 'asking') return { is: 'probe' }
  return phase === 'backing-off' ? { is: 'queue' } : { is: 'sleep', ms: leftMs }
}

function afterAnswer(
  { fields, isWrite, token }: Terms,
  before: History,
  { sent, reply, startMs }: Extract<Input, { is: 'answer' }>,
  nowMs: number,
): Step {
  if (needsFallbacks(sent, reply)) {
    const writtenSinceMs =
      before.writtenSinceMs ?? ((reply as ErrorReply).written === 'maybe' ? sent.sinceMs : undefined)
    return { is: 'repeat-long', history: { ...before, writtenSinceMs } }
  }
  if (refusesAge(fields, before, reply))
    return { is: 'repeat-long', history: { ...before, isAgeRefused: true } }
  const ms = Math.round(nowMs - sent.sinceMs)
  // The token was accepted at first, and has ended during a long wait.
  const renewed = ms >= ACCEPTED_MS ? [] : before.renewed
  const meaning = meaningOf(reply, {
    fields,
    isWrite,
    mayBeWritten: before.writtenSinceMs !== undefined,
    isCheckingMiss: before.sloppyMiss !== undefined,
    isSignedOut: before.signOut !== undefined,
    mayRenewToken: !!token?.isFunction && !before.hasNewToken,
    mayResendToken: token !== undefined && !renewed.includes(sent.target),
  })
  if (meaning.is === 'answer') {
    return { is: 'end', reply: withHistory(meaning.reply, before), history: before }
  }
  if (meaning.is === 'doubtful-miss') {
    const { sloppyMiss = reply as Reply, missChecks } = before
    const history = { ...before, sloppyMiss, missChecks: missChecks + 1 }
    return { is: 'check-miss', asksAnother: missChecks < MISS_CHECKS, history }
  }
  const { error, reason, mayHaveBegun } = meaning
  const isLate = hasTimedOut(sent, reply, ms)
  return afterFailure(fields, meaning, {
    ...before,
    attempts: [
      ...before.attempts.slice(1 - MAX_REPORTED_ATTEMPTS),
      { address: sent.target.address, reason, ms },
    ],
    error: error ?? before.error,
    writtenSinceMs: before.writtenSinceMs ?? (isWrite && mayHaveBegun ? sent.sinceMs : undefined),
    renewed: error?.code === 'UNAUTHENTICATED' ? [...renewed, sent.target] : renewed,
    shortTimeouts: before.shortTimeouts + Number(isLate && !!sent.isShort),
    wasHasty: isLate && nowMs - startMs < FAIR_TIMEOUT_MS,
  })
}

function withHistory(reply: Reply, { isAgeRefused, error }: History): Reply {
  if (isAgeRefused) return { ...reply, isInDoubt: true }
  return error && reply.code === 'TRANSACTION_CONFLICT' ? { ...reply, after: error } : reply
}

function afterFailure(fields: Fields, { is, error }: Failure, history: History): Step {
  switch (is) {
    case 'signed-out':
      return signedOut(history)
    case 'needs-token':
      return { is: 'renew-token', history }
    case 'final':
      return { is: 'fail', code: error!.code, said: error!.forgotten ? FORGOTTEN : error!.message, history }
    case 'unrepeatable': {
      const said = `the ${fields.unconditional ? 'write' : 'increment'} may have counted, so it was not repeated`
      return { is: 'fail', code: error?.code ?? 'UNREACHABLE', said, listsAttempts: true, history }
    }
    case 'retryable':
      return { is: 'retry', error, history }
  }
}

function signedOut(history: History): Step {
  return { is: 'fail', code: 'UNAUTHENTICATED', said: noTokenText(history.signOut!.cause), history }
}

function refusesAge({ op, age }: Fields, history: History, reply: Reply | Lost): boolean {
  const hadAge =
    op === 'atomic.create' && !history.isAgeRefused && (age ?? history.writtenSinceMs) !== undefined
  return hadAge && (reply as ErrorReply).code === 'BAD_PARAM'
}

/** Only a coordinator says how many answers it has `got`. */
function needsFallbacks({ isShort }: Sent, reply: Reply | Lost): boolean {
  if (!isShort || reply.status !== 'error') return false
  return reply.code === 'FALLBACK_NEEDED' || (reply.code === 'QUORUM_UNMET' && 'got' in reply)
}

export function hasTimedOut({ timeout }: Sent, reply: Reply | Lost, ms: number): boolean {
  return reply.status === 'lost' ? ms >= timeout! : reply.status === 'error' && reply.code === 'TIMEOUT'
}
