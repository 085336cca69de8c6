/**
 * An `add` of objects reads its document, to find them in another stored form. A document that is stored exactly as it reads
 * has no other forms. So a short sample of it is kept, and later additions that also read as given need no read.
 */
import type { Schema } from '../codecs.js'
import { RecentValues } from '../schemas/recent-values.js'

/** Enough for a tuple. If the schema refuses a sample, the document is read each time. */
const SAMPLE_ELEMENTS = 8

const bySchema = new WeakMap<Schema, RecentValues<string>>()

export function exactSamples(schema: Schema): RecentValues<string> {
  if (!bySchema.has(schema)) bySchema.set(schema, new RecentValues())
  return bySchema.get(schema)!
}

export function sampleOf(document: unknown): string {
  return JSON.stringify(document, (_, part) => (Array.isArray(part) ? part.slice(0, SAMPLE_ELEMENTS) : part))
}
