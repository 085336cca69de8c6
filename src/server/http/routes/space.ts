/** The routes for disk space. */
import { isUtf8 } from 'node:buffer'
import type { BucketUsageJson, UsageJson } from '../../../common/cluster-json.js'
import { limits } from '../../../common/limits.js'
import type { Usage } from '../../../node/administration.js'
import { atomicBucketName, isAtomicBucket } from '../../../protocol/atomic/key-space.js'
import { covers } from '../../../protocol/tokens/tokens.js'
import type { BucketAmount } from '../../../wire/space.js'
import type { Exchange } from '../exchange.js'
import { defineRoute, inJson, sendJson } from '../route.js'
import { AMOUNT, BASE64URL, COUNT, FLAG, listOf, NamedSchema, object, TEXT } from '../schema.js'
import { TIMEOUT } from '../url.js'

const SHARE = { type: 'number', minimum: 0, maximum: 1 }

const USAGE = new NamedSchema(
  'Usage',
  object<keyof UsageJson>({
    buckets: listOf(
      object(
        { bucket: TEXT, atomic: FLAG, keys: COUNT, bytes: COUNT },
        { bucket64: { ...BASE64URL, description: 'The exact name, if it is not UTF-8.' } },
      ),
      `One copy of the live values of up to ${limits.usageBuckets} buckets, the largest first.`,
    ),
    members: listOf(
      object(
        {
          name: TEXT,
          bytes: { ...AMOUNT, description: 'The size of its database on the disk.' },
          freeBytes: { ...AMOUNT, description: 'Its free space, less what is set aside for compaction.' },
        },
        { problem: { ...TEXT, description: 'Why it has no figures.' } },
      ),
    ),
    hasMore: { ...FLAG, description: 'True if small buckets are left out.' },
    coverage: {
      ...SHARE,
      description:
        'The share of the partitions that were counted. The figures of buckets are scaled up from it.',
    },
  }),
)

export const showUsage = defineRoute({
  method: 'GET',
  operation: 'cluster',
  needs: 'status',
  summary: 'What takes the space',
  description: 'It reads no rows. A token sees the buckets that it may read.',
  query: { timeout: TIMEOUT },
  admits: true,
  answers: { 200: { content: inJson(USAGE) } },
  work({ exchange, query, sinceMs }) {
    exchange.ask<Usage>(
      (done) => exchange.server.database.usage({ deadlineMs: sinceMs + query.timeout }, done),
      ({ buckets, members, hasMore, coverage }) => {
        const shown = buckets.map(bucketJson).filter(mayListBucket(exchange))
        sendJson(exchange, { buckets: shown, members, hasMore, coverage } satisfies UsageJson)
      },
    )
  },
})

export function bucketJson({ name, keys, bytes }: BucketAmount): BucketUsageJson {
  const stored = Buffer.from(name, 'latin1')
  const atomic = isAtomicBucket(stored)
  const own = Buffer.from(atomic ? atomicBucketName(stored) : stored)
  const exact = isUtf8(own) ? {} : { bucket64: own.toString('base64url') }
  return { bucket: own.toString(), ...exact, atomic, keys, bytes }
}

/** Tells whether a listing of buckets would show one to this caller. */
export function mayListBucket({ server, caller }: Exchange) {
  const grants = caller && server.access.readGrantsOf(caller)
  return ({ bucket, bucket64 }: { readonly bucket?: unknown; readonly bucket64?: unknown }): boolean => {
    const name = bucket64 === undefined ? Buffer.from(`${bucket}`) : Buffer.from(`${bucket64}`, 'base64url')
    return grants?.some((grant) => covers(grant, name)) ?? true
  }
}
