/** The errors of client calls. `code` identifies each one, so callers need no `instanceof`. */
import type { ErrorCode, ErrorReason } from '../common/errors.js'
import { sayingWritten, type WrittenState } from '../common/written.js'

/** The server's codes (docs/reference/errors.md) and those that only a client knows. */
export type ClientErrorCode =
  | ErrorCode
  /** The client was closed, or a lock released. */
  | 'CLOSED'
  /** No node could be reached in time. */
  | 'UNREACHABLE'
  /** Several versions, and the bucket has no `merge`. */
  | 'SIBLINGS'
  /** A value that the codec or the schema of the bucket refuses. */
  | 'CODEC'

/** One failed attempt of a call. */
export interface Attempt {
  readonly address: string
  readonly reason: string
  readonly ms: number
}

export interface ErrorFacts {
  readonly code: ClientErrorCode
  readonly message: string
  readonly reason?: ErrorReason | undefined
  readonly isRetryable: boolean
  readonly isIndeterminate: boolean
  readonly attempts: readonly Attempt[]
  readonly numbers: Readonly<Record<string, number>>
  readonly operation?: string | undefined
  /** What the `token` function has thrown. */
  readonly cause?: unknown
}

/** Marks the errors of every copy of this file: a program may have both `rotunda` and `rotunda-client`. */
const BRAND = Symbol.for('rotunda.client-error')

// Fields that a constructor sets are only declared, which makes the browser bundle smaller.
export class RotundaError extends Error {
  override readonly name: string = 'RotundaError'
  declare readonly code: ClientErrorCode
  /** Tells some cases of one code apart (docs/reference/errors.md). */
  declare readonly reason?: ErrorReason
  /** True if the same call may succeed later. */
  declare readonly isRetryable: boolean
  /** True if a write, or a part of it, may have happened. */
  declare readonly isIndeterminate: boolean
  /** `maybe` if it is indeterminate. */
  declare readonly written: WrittenState
  /** The nodes that were asked, and why each attempt failed. */
  declare readonly attempts: readonly Attempt[]
  /** Numbers that the node sent with the error, such as `needed`, `got` and `limitBytes`. */
  declare readonly numbers: Readonly<Record<string, number>>
  /** Of a `set`, `put`, `delete`, `change` or `update` that may have happened: repeat the call with this option, and it counts once. */
  declare readonly operation?: string

  static {
    Object.defineProperty(RotundaError.prototype, BRAND, { value: true })
    Object.defineProperty(RotundaError, Symbol.hasInstance, { value: hasInstance })
  }

  constructor(facts: Partial<ErrorFacts> & Pick<ErrorFacts, 'code' | 'message'>, options?: ErrorOptions) {
    const { message, isIndeterminate = false } = facts
    super(
      isIndeterminate ? sayingWritten(message, 'maybe') : message,
      options ?? ('cause' in facts ? facts : undefined),
    )
    this.code = facts.code
    this.isRetryable = facts.isRetryable ?? false
    this.isIndeterminate = isIndeterminate
    this.written = isIndeterminate ? 'maybe' : 'no'
    this.attempts = facts.attempts ?? []
    this.numbers = facts.numbers ?? {}
    if (facts.reason !== undefined) this.reason = facts.reason
    if (facts.operation !== undefined) this.operation = facts.operation
  }
}

/** `instanceof` for the three classes here. The subclasses of programs inherit it, and get the usual answer. */
function hasInstance(this: { readonly prototype: object }, value: unknown): boolean {
  const { [BRAND]: isOurs, name } = Object(value)
  if (this === RotundaError) return isOurs === true
  const ownName = this === SiblingsError ? 'SiblingsError' : this === CodecError && 'CodecError'
  return (
    Object.prototype.isPrototypeOf.call(this.prototype, value as object) ||
    (isOurs === true && name === ownName)
  )
}

/** A copy of the error with some other facts. A spread would leave out its message and its cause. */
export function amended(error: RotundaError, facts: Partial<ErrorFacts>): RotundaError {
  return new RotundaError({ ...error, message: error.message, ...facts }, error)
}

/** Flags an error that the program compares by identity, such as the reason of its signal. */
export function flagIndeterminate(error: unknown): unknown {
  if (Object(error) === error) Reflect.set(error as object, 'isIndeterminate', true)
  return error
}

/** For the failure of a call that has done a part of its writes, or may have. `applied` names what it has certainly written. */
export function asIndeterminate(error: unknown, applied?: string): unknown {
  if (!(error instanceof RotundaError)) return flagIndeterminate(error)
  const message = applied ? `${applied} was applied, and then: ${error.message}` : error.message
  const told = amended(error, { isIndeterminate: true, message })
  // A subclass keeps its own fields.
  return error.name === told.name
    ? told
    : Object.assign(error, told, { name: error.name, message: told.message })
}

/** Gives the error of a write that may have happened the name under which to repeat it, or none if no repeat is safe. */
export function repeatableAs(operation: string | undefined, error: unknown): unknown {
  if (!(error instanceof RotundaError) || !error.isIndeterminate || error.operation === operation)
    return error
  return error.name === 'RotundaError' ? amended(error, { operation }) : error
}

/** One version of a key. Concurrent writes leave several, called siblings. */
export interface Version<Value> {
  readonly value: Value
  readonly contentType: string
  /** The `Rotunda-Meta-*` headers that were stored with it. */
  readonly meta: Readonly<Record<string, string>>
  /** By the clock of the node that took the write. It is for display, and does not order writes. */
  readonly writtenAt: Date
  /** Absent if this version never expires. */
  readonly expiresAt?: Date
}

const SIBLINGS_ADVICE = 'give the bucket a merge, or put the merged value with the context of this error'

/** A read found siblings. To resolve them, write the merged value with `context`. */
export class SiblingsError<Value = unknown> extends RotundaError {
  override readonly name = 'SiblingsError'
  /** The siblings. */
  declare readonly versions: readonly Version<Value>[]
  /** A `put` with it replaces all of them. */
  declare readonly context: string
  constructor(key: string, versions: readonly Version<Value>[], context: string, advice = SIBLINGS_ADVICE) {
    super({
      code: 'SIBLINGS',
      message: `${key} has ${versions.length} versions that have not been merged: ${advice}`,
    })
    this.versions = versions
    this.context = context
  }
}

/** A value would not survive encoding, or stored bytes are not a valid value for this bucket. */
export class CodecError extends RotundaError {
  override readonly name = 'CodecError'
  /** True if the stored value is invalid, and false if it is the value that the caller gave. */
  declare readonly isStored: boolean
  /** The stored bytes, if `isStored`. */
  declare readonly bytes: Uint8Array | undefined
  /** The schema's issues (https://standardschema.dev). */
  declare readonly issues: readonly unknown[]
  constructor(message: string, bytes?: Uint8Array, issues: readonly unknown[] = [], cause?: unknown) {
    super({ code: 'CODEC', message }, cause === undefined ? undefined : { cause })
    this.isStored = bytes !== undefined
    this.bytes = bytes
    this.issues = issues
  }
}

/** Throws TOO_LARGE before anything is sent. `what` is the subject of the message, such as "a change". */
export function checkSize(what: string, gotBytes: number, limitBytes: number): void {
  if (gotBytes <= limitBytes) return
  const message = `${what} has at most ${limitBytes} bytes, this one ${gotBytes}; nothing was sent`
  throw new RotundaError({ code: 'TOO_LARGE', message, numbers: { limitBytes, gotBytes } })
}

export function timedOut(message: string, options?: ErrorOptions): RotundaError {
  return new RotundaError({ code: 'TIMEOUT', message, isRetryable: true }, options)
}

export function hasCode(error: unknown, code: RotundaError['code']): error is RotundaError {
  return error instanceof RotundaError && error.code === code
}
