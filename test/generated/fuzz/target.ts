/** A fuzz target: a decoder, and the properties that must hold for any input. */
import { isDeepStrictEqual } from 'node:util'

export interface Target {
  readonly name: string
  /** Sound inputs, from which others are made. */
  readonly seeds: () => readonly Uint8Array[]
  /** The format's dictionary. */
  readonly words?: readonly (string | Uint8Array)[]
  /** Returns if the input is accepted or properly refused; throws otherwise. */
  readonly run: (bytes: Buffer) => void
  readonly mostBytes?: number
  /** Memory that it may take beside a multiple of the input. */
  readonly memoryBytes?: number
}

/** An error that the decoder is documented to throw. */
type Refusal = abstract new (...args: never[]) => Error

/** The decoded value, or undefined after a documented error. */
export function decoded<Value>(decode: () => Value, ...refusals: readonly Refusal[]): Value | undefined {
  try {
    return decode()
  } catch (error) {
    if (refusals.some((refusal) => error instanceof refusal)) return undefined
    throw error
  }
}

/** Checks that a decoded value encodes to canonical bytes with the same meaning. */
export function roundTrip<Value>(
  bytes: Uint8Array,
  decode: (bytes: Uint8Array) => Value,
  encode: (value: Value) => Uint8Array,
  ...refusals: readonly Refusal[]
): void {
  const value = decoded(() => decode(bytes), ...refusals)
  if (value === undefined) return
  const written = encode(value)
  if (Buffer.compare(written, bytes) === 0) return
  const again = decode(written)
  if (!isDeepStrictEqual(again, value))
    throw new Error('what was decoded means something else once it is encoded')
  if (Buffer.compare(encode(again), written) !== 0) throw new Error('one meaning is encoded in two ways')
}
