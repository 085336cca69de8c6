/** What a call rejects with. `code` suffices to decide; nothing here needs `instanceof`. */
import type { ErrorCode } from '../errors.js'

/** The server's codes (docs/errors.md) and those that only a client knows. */
export type ClientErrorCode =
  | ErrorCode
  /** The client was closed. */
  | 'CLOSED'
  /** No node could be reached in time. */
  | 'UNREACHABLE'
  /** Several versions, and the bucket has no `merge`. */
  | 'SIBLINGS'
  /** A value that the codec or the schema of the bucket refuses. */
  | 'CODEC'

/** One try of a call: where, what became of it, and how long that took. */
export interface Attempt {
  readonly address: string
  readonly reason: string
  readonly ms: number
}

export interface ErrorFacts {
  readonly code: ClientErrorCode
  readonly message: string
  readonly isRetryable: boolean
  /** A write that may or may not have happened. */
  readonly isIndeterminate: boolean
  readonly attempts: readonly Attempt[]
  /** `needed`, `got`, `n`, `limitBytes` … as the server gave them. */
  readonly numbers: Readonly<Record<string, number>>
}

export class RotundaError extends Error {
  override readonly name: string = 'RotundaError'
  readonly code: ClientErrorCode
  readonly isRetryable: boolean
  readonly isIndeterminate: boolean
  readonly attempts: readonly Attempt[]
  readonly numbers: Readonly<Record<string, number>>

  constructor(facts: Partial<ErrorFacts> & Pick<ErrorFacts, 'code' | 'message'>, options?: ErrorOptions) {
    super(facts.message, options)
    this.code = facts.code
    this.isRetryable = facts.isRetryable ?? false
    this.isIndeterminate = facts.isIndeterminate ?? false
    this.attempts = facts.attempts ?? []
    this.numbers = facts.numbers ?? {}
  }
}

/** One of several values of a key that nobody has reconciled. */
export interface Version<Value> {
  readonly value: Value
  readonly contentType: string
  readonly meta: Readonly<Record<string, string>>
  /** By the clock of the node that took it: for people, not for order. */
  readonly writtenAt: Date
  /** Absent if this version never expires. */
  readonly expiresAt?: Date
}

/** A read found several versions. Write what they amount to with `context`, and one is left. */
export class SiblingsError<Value = unknown> extends RotundaError {
  override readonly name = 'SiblingsError'
  readonly versions: readonly Version<Value>[]
  readonly context: string
  constructor(key: string, versions: readonly Version<Value>[], context: string) {
    super({
      code: 'SIBLINGS',
      message: `${key} has ${versions.length} versions that nobody has reconciled: give the bucket a merge, or put what they amount to with the context of this error`,
    })
    this.versions = versions
    this.context = context
  }
}

/** A value that cannot be written so that it comes back the same, or bytes that are no value of this bucket. */
export class CodecError extends RotundaError {
  override readonly name = 'CodecError'
  /** What was read; undefined for a write. */
  readonly bytes: Uint8Array | undefined
  /** Of a schema (https://standardschema.dev). */
  readonly issues: readonly unknown[]
  constructor(message: string, bytes?: Uint8Array, issues: readonly unknown[] = [], cause?: unknown) {
    super({ code: 'CODEC', message }, cause === undefined ? undefined : { cause })
    this.bytes = bytes
    this.issues = issues
  }
}
