/** The routes for disk space. */

import { limits } from '../../../common/limits.js'
import type { BucketUsageJson, CompactionJson, UsageJson } from '../../../common/status/cluster-json.js'
import type { Compacting, CompactRequest, Usage } from '../../../node/administration.js'
import { bucketNameJson } from '../../../protocol/atomic/key-space.js'
import { covers } from '../../../protocol/tokens/tokens.js'
import type { BucketAmount } from '../../../wire/space.js'
import type { Exchange } from '../exchange.js'
import { defineRoute, inJson, type Route, sendJson } from '../route.js'
import { AMOUNT, BASE64URL, COUNT, FLAG, type Json, listOf, NamedSchema, object, TEXT } from '../schema.js'
import { names, TIMEOUT } from '../url.js'
import { GROUPED_FIELD } from './indexes.js'

const SHARE = { type: 'number', minimum: 0, maximum: 1 }

const COMPACTION = object<keyof CompactionJson>({
  state: { enum: ['running', 'ended'] },
  done: { ...SHARE, description: 'The share of its database that is rewritten.' },
  waitsFor: { type: ['string', 'null'] },
  problems: listOf(TEXT, 'Why old values may be left. If it has ended without any, none are.'),
})

const MEMBERS = listOf(
  object(
    {
      name: TEXT,
      bytes: { ...AMOUNT, description: 'The size of its database on the disk.' },
      freeBytes: { ...AMOUNT, description: 'Its free space, less what is set aside for compaction.' },
    },
    { problem: { ...TEXT, description: 'Why it has no figures.' }, compaction: COMPACTION },
  ),
)

const COMPACTING = new NamedSchema('Compacting', object({ members: MEMBERS }))

/** The schema of a `BucketNameJson` with further fields. */
export function ofBucket(fields: Readonly<Record<string, Json>>, optional = {}): Json {
  return object(
    { bucket: TEXT, atomic: FLAG, ...fields },
    { bucket64: { ...BASE64URL, description: 'The exact name, if it is not UTF-8.' }, ...optional },
  )
}

const USAGE = new NamedSchema(
  'Usage',
  object<keyof UsageJson>({
    buckets: listOf(
      ofBucket({ keys: COUNT, bytes: COUNT }),
      `One copy of the live values of up to ${limits.usageBuckets} buckets, the largest first.`,
    ),
    indexes: listOf(
      ofBucket({ field: TEXT, bytes: COUNT, ready: FLAG }, GROUPED_FIELD),
      'The size of their entries at all members that have answered, before compression.',
    ),
    members: MEMBERS,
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
      ({ buckets, indexes, members, hasMore, coverage }) => {
        const mayList = mayListBucket(exchange)
        const shown = { buckets: buckets.map(bucketJson).filter(mayList), indexes: indexes.filter(mayList) }
        sendJson(exchange, { ...shown, members, hasMore, coverage } satisfies UsageJson)
      },
    )
  },
})

function compactionRoute(
  wants: CompactRequest['wants'],
  described: Pick<Route, 'method' | 'needs' | 'summary' | 'description'>,
): Route {
  return defineRoute({
    ...described,
    operation: 'cluster',
    query: { member: names('The names or ids of the members. Default: all.'), timeout: TIMEOUT },
    admits: true,
    answers: {
      200: { description: 'A member with a `problem` was not reached.', content: inJson(COMPACTING) },
    },
    errors: ['NOT_FOUND'],
    work({ exchange, query, sinceMs }) {
      const request = { wants, members: query.member, deadlineMs: sinceMs + query.timeout }
      exchange.ask<Compacting>(
        (done) => exchange.server.database.compact(request, done),
        ({ members }) => sendJson(exchange, { members }),
      )
    },
  })
}

export const COMPACTION_ROUTES = [
  compactionRoute('report', { method: 'GET', needs: 'status', summary: 'The progress of compaction' }),
  compactionRoute('compaction', {
    method: 'POST',
    needs: 'admin',
    summary: 'Rewrite the databases of members',
    description:
      'It removes deleted, replaced and expired values from their files, in the background. A compaction that is under way starts over.',
  }),
  compactionRoute('cancellation', { method: 'DELETE', needs: 'admin', summary: 'Cancel compaction' }),
]

export function bucketJson({ name, keys, bytes }: BucketAmount): BucketUsageJson {
  return { ...bucketNameJson(Buffer.from(name, 'latin1')), keys, bytes }
}

/** Tells whether a listing of buckets would show one to this caller. */
export function mayListBucket({ server, caller }: Exchange) {
  const grants = caller && server.access.readGrantsOf(caller)
  return ({ bucket, bucket64 }: { readonly bucket?: unknown; readonly bucket64?: unknown }): boolean => {
    const name = bucket64 === undefined ? Buffer.from(`${bucket}`) : Buffer.from(`${bucket64}`, 'base64url')
    return grants?.some((grant) => covers(grant, name)) ?? true
  }
}
