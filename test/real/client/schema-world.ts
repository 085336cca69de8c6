/** Buckets of each kind with a schema, on the node of expiry-world.ts. */
import type { Bucket, Schema } from '../../../src/client/node.js'
import { db, newBucket } from './expiry-world.js'

export const KINDS = ['bucket', 'documents', 'atomic'] as const

/** A bucket with the schema, whose key `k` holds `first`. The calls that are used here are alike in all kinds. */
export async function opened<Value>(kind: (typeof KINDS)[number], schema: Schema<Value>, first?: unknown) {
  const name = await newBucket()
  const raw = db[kind as 'bucket'](name)
  if (first !== undefined) await raw.set('k', first)
  const typed = db[kind as 'bucket'](name, { schema }) as Bucket<Value, object>
  return { name, raw, typed, stored: async () => (await raw.get('k')).value }
}
