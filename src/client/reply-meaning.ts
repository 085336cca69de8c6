/** What the end of one attempt means for its call. call-step.ts acts on it. */
import type { ClientErrorCode, ErrorFacts } from './errors.js'
import type { ErrorReply, Fields, Lost, Reply } from './transport/target.js'

/** The codes with `retry` in the table of errors, whose sentences would add a kilobyte to the browser bundle. A test compares the two. */
export const RETRYABLE: readonly ClientErrorCode[] = [
  'REQUEST_TIMEOUT',
  'OVERLOADED',
  'QUORUM_UNMET',
  'NOT_READY',
  'NOT_PASSED_ON',
  'STORAGE_FULL',
  'TIMEOUT',
]

/** What the call knows when the attempt ends. */
export interface CallState {
  readonly fields: Fields
  readonly isWrite: boolean
  /** An earlier attempt may have been written. */
  readonly mayBeWritten: boolean
  /** An earlier attempt has brought a sloppy miss. */
  readonly isCheckingMiss: boolean
  readonly isSignedOut: boolean
  /** After FORBIDDEN, the `token` function may be asked for another token. */
  readonly mayRenewToken: boolean
  /** After UNAUTHENTICATED, this node may be asked once more. */
  readonly mayResendToken: boolean
}

/** How a call has ended. */
export type Outcome =
  | { readonly reply: Reply }
  | { readonly failure: ErrorFacts }
  /** The reason of the signal, or whatever was thrown within the call. */
  | { readonly aborted: unknown }

export type Meaning =
  /** The call's result. */
  | { readonly is: 'answer'; readonly reply: Reply }
  /** The key seems missing, or the check of that has failed. Another node may know better. */
  | { readonly is: 'doubtful-miss' }
  | Failure

export interface Failure {
  /** `final`: a retry would get the same error. `unrepeatable`: a retry might count twice. */
  readonly is: 'signed-out' | 'needs-token' | 'final' | 'unrepeatable' | 'retryable'
  /** Undefined if the connection broke. */
  readonly error: ErrorReply | undefined
  readonly reason: string
  /** The node may have begun this attempt. */
  readonly mayHaveBegun: boolean
}

/** An increment and an unconditional write of an atomic key have no operation id. */
export function isRepeatable({ op, unconditional }: Fields): boolean {
  return op !== 'atomic.increment' && !unconditional
}

/** True for a write without a context. A late first attempt of it would replace whatever was written since its retry. */
export function isBlind({ op, context, operation }: Fields): boolean {
  return (op === 'put' || op === 'delete' || (op === 'touch' && !!operation)) && !context
}

export function meaningOf(reply: Reply | Lost, call: CallState): Meaning {
  if (reply.status === 'lost' || reply.status === 'error')
    return call.isCheckingMiss ? { is: 'doubtful-miss' } : (asRefusal(reply, call) ?? asFailure(reply, call))
  // With a context, the node has seen a delete.
  if (reply.status === 'missing' && reply.sloppy && !reply.context && !call.isWrite)
    return { is: 'doubtful-miss' }
  // The mark stays: this may be another site's answer, which can lack the `local` writes of the first.
  return { is: 'answer', reply: call.isCheckingMiss ? { ...reply, sloppy: true } : reply }
}

/** A held lock and an aborted transaction are answers. So is a failed condition, unless the key has forgotten whether an earlier attempt caused it. */
function asRefusal(reply: ErrorReply | Lost, { mayBeWritten }: CallState): Meaning | undefined {
  if (reply.status === 'lost') return undefined
  if (reply.code === 'LOCK_HELD' || reply.code === 'TRANSACTION_CONFLICT') return { is: 'answer', reply }
  if (reply.code !== 'CONDITION_FAILED' || (reply.forgotten && mayBeWritten)) return undefined
  return { is: 'answer', reply: mayBeWritten ? { ...reply, isRepeat: true } : reply }
}

function asFailure(reply: ErrorReply | Lost, call: CallState): Failure {
  const facts =
    reply.status === 'lost'
      ? { error: undefined, reason: reply.reason, mayHaveBegun: reply.mayHaveBegun }
      : { error: reply, reason: `${reply.code}: ${reply.message}`, mayHaveBegun: reply.written === 'maybe' }
  if (call.isSignedOut) return { is: 'signed-out', ...facts }
  if (facts.error?.code === 'FORBIDDEN' && call.mayRenewToken) return { is: 'needs-token', ...facts }
  if (facts.error && !mayPass(facts.error, call)) return { is: 'final', ...facts }
  return { is: facts.mayHaveBegun && !isRepeatable(call.fields) ? 'unrepeatable' : 'retryable', ...facts }
}

function mayPass({ code }: ErrorReply, { fields, mayResendToken }: CallState): boolean {
  // Each attempt to replace reads anew, and then covers the siblings that have come since.
  if (code === 'TOO_MANY_SIBLINGS') return fields.replace === true
  return code === 'UNAUTHENTICATED' ? mayResendToken : RETRYABLE.includes(code)
}
