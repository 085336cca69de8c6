/**
 * Remembers the reads in which a schema has converted a value. If its output is also a valid input,
 * a write of it would be converted a second time: 5 seconds, read as 5000, would become 5000 seconds.
 */

import type { Schema } from '../codecs.js'
import { asFields } from './instances.js'
import { RecentValues } from './recent-values.js'
import { differingNames, fieldOf, fingerprint, isFields } from './trees.js'

export interface EarlierRead {
  readonly bytes: Uint8Array
  /** The value to be written is the very object that this read gave. */
  readonly isItself: boolean
}

/** Programs often make a bucket for each call, but keep their schemas. */
const bySchema = new WeakMap<Schema, ConvertedReads>()

export class ConvertedReads {
  readonly #byOutput = new WeakMap<object, Uint8Array>()
  readonly #byKey = new RecentValues<Uint8Array>()

  static of(schema: Schema): ConvertedReads {
    if (!bySchema.has(schema)) bySchema.set(schema, new ConvertedReads())
    return bySchema.get(schema)!
  }

  add(key: string, stored: Uint8Array, output: unknown): void {
    const bytes = new Uint8Array(stored)
    if (typeof output === 'object' && output) this.#byOutput.set(output, bytes)
    this.#byKey.set(key, bytes)
  }

  find(key: string, value: unknown): EarlierRead | undefined {
    const own = this.#byOutput.get(value as object)
    const bytes = own ?? this.#byKey.get(key)
    return bytes && { bytes, isItself: own !== undefined }
  }
}

/** The refusal of a write that would convert what a read has already converted. */
export function convertedTwice(
  ofRead: readonly { path: string; output: unknown }[],
  ofWrite: readonly { path: string; input: unknown }[],
): { reason: string } | undefined {
  const outputs = new Set(ofRead.map(({ path, output }) => `${path} ${fingerprint(output)}`))
  const twice = ofWrite.find(({ path, input }) => outputs.has(`${path} ${fingerprint(input)}`))
  return (
    twice && {
      reason: `${twice.path.slice(1) || 'the value'} is what a read of this key gave, and the schema would convert it a second time. Use update, or write the stored form through a bucket without the schema`,
    }
  )
}

/** The parts that differ, except dates and wrappers, which JSON refuses. Paths have no indexes, since elements move. */
export function conversions(
  input: unknown,
  shown: unknown,
  path = '',
): { path: string; input: unknown; output: unknown }[] {
  const output = asFields(input, shown)
  if (input === output || input === undefined || output === undefined) return []
  if (Array.isArray(input) && Array.isArray(output))
    return output.flatMap((one, at) => conversions(input[at], one, path))
  if (Object(output) === output && !isFields(output) && !Array.isArray(output)) return []
  if (!isFields(input) || !isFields(output)) return [{ path, input, output }]
  return differingNames(output, input).flatMap((name) =>
    conversions(fieldOf(input, name), fieldOf(output, name), `${path}.${name}`),
  )
}
