/** The routes for disk space. */

import {
  type BucketUsageJson,
  MEMBER_USAGE,
  USAGE,
  type UsageJson,
} from '../../../common/status/cluster-json.js'
import type { Compacting, CompactRequest, Usage } from '../../../node/1-base/api/administration.js'
import { bucketNameJson } from '../../../protocol/atomic/key-space.js'
import { covers } from '../../../protocol/tokens/tokens.js'
import type { BucketAmount } from '../../../wire/space.js'
import { names, TIMEOUT } from '../../parameter.js'
import type { Exchange } from '../exchange.js'
import { defineRoute, inJson, type Route, sendJson } from '../route.js'
import { listOf, NamedSchema, object } from '../schema.js'

const COMPACTING = new NamedSchema('Compacting', object({ members: listOf(MEMBER_USAGE) }))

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
