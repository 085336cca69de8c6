/**
 * Remembers the reads in which a schema has turned a number into another, or a text into another. Such an output is also
 * a valid input, so a `set` of it would be converted a second time: 5 seconds, read as 5000, would become 5000 seconds.
 */
import type { Schema } from '../codecs.js'
import { isFields } from './trees.js'

/** For each schema. */
const MAX_KEYS = 1_000
const MAX_BYTES = 4 * 1024 * 1024

export interface EarlierRead {
  readonly bytes: Uint8Array
  /** The value to be written is the very object that this read gave. */
  readonly isItself: boolean
}

/** Programs often make a bucket for each call, but keep their schemas. */
const bySchema = new WeakMap<Schema, ConvertedReads>()

export class ConvertedReads {
  readonly #byOutput = new WeakMap<object, Uint8Array>()
  /** The oldest first. */
  readonly #byKey = new Map<string, Uint8Array>()
  #bytes = 0

  static of(schema: Schema): ConvertedReads {
    if (!bySchema.has(schema)) bySchema.set(schema, new ConvertedReads())
    return bySchema.get(schema)!
  }

  add(key: string, stored: Uint8Array, output: unknown): void {
    const bytes = new Uint8Array(stored)
    if (typeof output === 'object') this.#byOutput.set(output!, bytes)
    this.#forget(key)
    while (this.#byKey.size >= MAX_KEYS || this.#bytes > MAX_BYTES)
      this.#forget(this.#byKey.keys().next().value!)
    this.#byKey.set(key, bytes)
    this.#bytes += bytes.length
  }

  find(key: string, value: unknown): EarlierRead | undefined {
    const own = this.#byOutput.get(value as object)
    const bytes = own ?? this.#byKey.get(key)
    return bytes && { bytes, isItself: own !== undefined }
  }

  #forget(key: string): void {
    this.#bytes -= this.#byKey.get(key)?.length ?? 0
    this.#byKey.delete(key)
  }
}

/** The leaves that differ and have kept their type. Paths have no indexes, since elements move. */
export function conversions(
  input: unknown,
  output: unknown,
  path = '',
): { path: string; input: unknown; output: unknown }[] {
  if (input === output || typeof input !== typeof output) return []
  if (typeof output !== 'object') return [{ path, input, output }]
  if (Array.isArray(input) && Array.isArray(output))
    return output.flatMap((one, at) => conversions(input[at], one, path))
  if (!isFields(input) || !isFields(output)) return []
  return Object.keys(output).flatMap((name) => conversions(input[name], output[name], `${path}.${name}`))
}
