/**
 * Loads the native core, and holds what its wrappers share: result codes, errors and a byte reader. The wrappers must
 * check their arguments, because the core silently turns -1 into 0.
 */

import { loadKernel } from '#native'
import { MAX_VARINT_BYTES } from '../common/encoding/varint.js'

/** The core fills any Uint8Array where the generated types say Buffer. */
type Widened<T> = T extends Buffer ? Uint8Array : T
type Arguments<T extends unknown[]> = { [I in keyof T]: Widened<T[I]> }
type Functions = ReturnType<typeof loadKernel>

/** The native functions as they are: positional arguments, numbers back, results into the caller's buffer. */
type Binding = {
  readonly [Name in keyof Functions]: (
    ...args: Arguments<Parameters<Functions[Name]>>
  ) => ReturnType<Functions[Name]>
}

/**
 * Copied into a plain object: V8 keeps an addon's exports as a dictionary, which would cost a look-up for each call.
 * @internal So the package's types do not import `#native`.
 */
export const binding = { ...(loadKernel() as unknown as Binding) }

/** Negative results. The first six are outcomes that a caller must expect; the others are mistakes and are thrown. */
export const CODES = {
  /** The operation is already a sibling here, or among those replaced lately. */
  ALREADY: -1,
  /** The write would leave more live values, or bytes of them, than the limits allow. */
  TOO_MANY_SIBLINGS: -2,
  /** The row is damaged or of an unknown version. */
  BAD_ROW: -3,
  /** The bytes are not a canonical clock. */
  BAD_CONTEXT: -4,
  /** The actor's counter has reached 2^53 - 1. */
  EXHAUSTED: -5,
  /** The bytes are not a canonical object. */
  BAD_OBJECT: -6,
  /** The output buffer is smaller than its bound, or shares memory with an input. */
  OUT_TOO_SMALL: -7,
  /** An argument does not fit its format. */
  BAD_WRITE: -8,
  /** The packed membership changes are malformed. */
  BAD_CHANGES: -9,
  /** The tree does not exist (any more), or its bytes are malformed. */
  BAD_TREE: -10,
} as const

export type KernelErrorCode =
  | 'bad-argument'
  | 'out-too-small'
  | 'bad-object'
  | 'bad-context'
  | 'bad-row'
  | 'bad-attributes'
  | 'bad-changes'
  | 'bad-tree'

/** A mistake of the caller, or bytes that a decoder refuses. */
export class KernelError extends Error {
  readonly code: KernelErrorCode

  constructor(code: KernelErrorCode, message: string) {
    super(message)
    this.name = 'KernelError'
    this.code = code
  }
}

/** Passes lengths and expected outcomes through; throws for a mistake of the caller. */
export function outcome(code: number): number {
  if (code > CODES.OUT_TOO_SMALL) return code
  switch (code) {
    case CODES.OUT_TOO_SMALL:
      throw new KernelError(
        'out-too-small',
        'The output buffer is smaller than its bound, or shares memory with an input.',
      )
    case CODES.BAD_CHANGES:
      throw new KernelError('bad-changes', 'These bytes are not a valid set of membership changes.')
    case CODES.BAD_TREE:
      throw new KernelError(
        'bad-tree',
        'There is no such tree (any more), or the bytes are not the levels of one.',
      )
    default:
      throw new KernelError('bad-argument', 'An argument does not fit its format.')
  }
}

/** A whole number from `min` to `max`; anything else is a mistake of the caller. */
export function wholeNumber(name: string, value: number, min: number, max: number): number {
  if (Number.isSafeInteger(value) && value >= min && value <= max) return value
  throw new KernelError('bad-argument', `${name} must be a whole number from ${min} to ${max}, not ${value}.`)
}

/** A cursor for the decoders in TypeScript. A read past the end throws a KernelError with the cursor's code. */
export class Reader {
  #bytes: Uint8Array
  readonly #code: KernelErrorCode
  at: number
  #end: number

  constructor(bytes: Uint8Array, code: KernelErrorCode, at = 0, end = bytes.length) {
    this.#bytes = bytes
    this.#code = code
    this.at = at
    this.#end = end
  }

  /** Reuses the cursor for other bytes, to save an allocation. */
  over(bytes: Uint8Array, at = 0): this {
    this.#bytes = bytes
    this.#end = bytes.length
    this.at = at
    return this
  }

  get left(): number {
    return this.#end - this.at
  }

  fail(what: string): never {
    throw new KernelError(this.#code, `${what} at byte ${this.at}.`)
  }

  byte(): number {
    if (this.at >= this.#end) this.fail('The bytes end too early')
    return this.#bytes[this.at++]!
  }

  /** LEB128 in its shortest form, at most 2^53 - 1. */
  varint(): number {
    let number = this.byte()
    if (number < 0x80) return number
    number &= 0x7f
    for (let bytes = 2, scale = 128; bytes <= MAX_VARINT_BYTES; bytes++) {
      const byte = this.byte()
      number += (byte & 0x7f) * scale
      scale *= 128
      if (byte >= 0x80) continue
      if (byte === 0 || number > Number.MAX_SAFE_INTEGER) break
      return number
    }
    return this.fail('A number is too long')
  }

  /** Six bytes, big endian. */
  u48(): number {
    let number = 0
    for (let i = 0; i < 6; i++) number = number * 256 + this.byte()
    return number
  }

  /** The next `length` bytes, not copied. */
  take(length: number): Uint8Array {
    this.skip(length)
    return this.#bytes.subarray(this.at - length, this.at)
  }

  skip(length: number): void {
    if (length > this.left) this.fail('The bytes end too early')
    this.at += length
  }

  /** A varint length and that many bytes. */
  sized(): Uint8Array {
    return this.take(this.varint())
  }

  /** A cursor over the next `length` bytes, which this one skips. */
  within(length: number): Reader {
    this.skip(length)
    return new Reader(this.#bytes, this.#code, this.at - length, this.at)
  }
}
