/** The list of buckets, and the properties of one: GET shows what is in force, PUT replaces them, DELETE drops them. */

import { limits } from '../../limits.js'
import type { BucketSet, BucketView } from '../../node/administration.js'
import type { QuorumChoice } from '../../node/requests.js'
import { type BucketList, bucketList } from '../bucket-list.js'
import { TTL_SECONDS, TTL_WORDS, ttlMsOf } from '../expiry.js'
import { asCall } from '../waves.js'
import type { Exchange } from './exchange.js'
import { inJson, jsonHeaders, sendJson } from './json.js'
import { type Field, field, jsonBody, optional } from './json-body.js'
import { prefixIn } from './listing.js'
import { number, QUORUM, QUORUM_WORDS, rawText, TIMEOUT } from './query.js'
import { bytesMember } from './representation.js'
import { control } from './route.js'
import { BASE64URL, closedObject, FLAG, type Json, listOf, Named, TEXT } from './schema.js'

const NO_CONTENT = 204

const RESOLVE = { enum: ['siblings', 'newest'] } as const

const BUCKET = new Named(
  'Bucket',
  closedObject(
    {
      r: QUORUM,
      w: QUORUM,
      sloppy: FLAG,
      resolve: RESOLVE,
      ttlSeconds: { anyOf: [TTL_SECONDS, { type: 'null' }] },
    },
    { bucket: TEXT, bucket64: { ...BASE64URL, description: 'Instead of bucket, where it is no UTF-8.' } },
  ),
)

function viewJson(bucket: Uint8Array, { r, w, sloppy, newest, ttlMs }: BucketView): Record<string, unknown> {
  const ttlSeconds = ttlMs === undefined ? null : ttlMs / 1_000
  return {
    ...bytesMember('bucket', bucket),
    r,
    w,
    sloppy,
    resolve: newest ? 'newest' : 'siblings',
    ttlSeconds,
  }
}

/** Null is what was not set: the cluster's default. */
function property<Value>(schema: Json, is: string, description: string): Field<Value | null | undefined> {
  return optional(field<Value | null>({ anyOf: [schema, { type: 'null' }], description }, is))
}

const IS_QUORUM = `is ${QUORUM_WORDS}`
const PROPERTIES = {
  r: property<QuorumChoice>(QUORUM, IS_QUORUM, 'For reads that do not say.'),
  w: property<QuorumChoice>(QUORUM, IS_QUORUM, 'For writes that do not say.'),
  sloppy: property<boolean>(
    FLAG,
    'is true or false',
    'Sloppy quorum: do fallbacks for owners that are away count towards R and W? They do by default.',
  ),
  resolve: property<string>(
    RESOLVE,
    'is "siblings" or "newest"',
    'siblings: reads show all siblings. newest: reads show the one written last, and puts without a context replace.',
  ),
  ttlSeconds: property<number>(
    TTL_SECONDS,
    `is ${TTL_WORDS}, or null`,
    'The time to live of puts that name none.',
  ),
}

function showInForce(exchange: Exchange, bucket: Uint8Array): void {
  const view = exchange.edge.database.bucket(bucket)
  if (view === undefined) exchange.fail('NOT_READY')
  else sendJson(exchange, viewJson(bucket, view))
}

const SHOWN = {
  200: { description: 'The properties that the bucket has on this node.', content: inJson(BUCKET) },
}

const BUCKETS = new Named(
  'Buckets',
  closedObject({
    buckets: listOf({ oneOf: [TEXT, closedObject({ bucket64: BASE64URL })] }, 'In byte order.'),
    cursor: {
      type: ['string', 'null'],
      description: 'For the next page; null after the last. Go on after an empty page.',
    },
  }),
)

export const listBuckets = control({
  method: 'GET',
  operation: 'bucket',
  needs: 'status',
  summary: 'List the buckets that hold keys',
  description:
    'A token sees the buckets that it may read. A large bucket that was emptied is listed until its tombstones are gone.',
  query: {
    prefix: rawText('What the names begin with, percent-encoded.'),
    limit: number('How many buckets a page has at most.', 1, limits.listPageBuckets, limits.listPageBuckets),
    cursor: rawText('From the page before. Empty: from the start.'),
    timeout: TIMEOUT,
  },
  admits: true,
  answers: { 200: { description: 'A page of names.', content: inJson(BUCKETS) } },
  errors: ['QUORUM_UNMET'],
  work({ exchange, query: { prefix = '', cursor, limit, timeout }, sinceMs }) {
    const { edge, caller } = exchange
    const query = { prefix: prefixIn(prefix, false), cursor, limit, deadlineMs: sinceMs + timeout }
    exchange.ask<BucketList>(
      asCall(edge, 'bucket', () => bucketList(edge, caller, query)),
      (page) => sendJson(exchange, { buckets: page.buckets, cursor: page.cursor }),
    )
  },
})

export const showBucket = control({
  method: 'GET',
  operation: 'bucket',
  needs: 'read',
  summary: 'Properties of a bucket',
  answers: SHOWN,
  work: ({ exchange, bucket }) => showInForce(exchange, bucket),
})

export const putBucket = control({
  method: 'PUT',
  operation: 'bucket',
  needs: 'admin',
  summary: 'Set the properties of a bucket',
  description:
    'They replace what was set before; what is left out is the default. Answered once this node has them on its disk; the others hear of them at once.',
  query: { timeout: TIMEOUT },
  body: jsonBody({
    name: 'BucketProperties',
    what: 'A description of a bucket',
    example: { r: 1, w: 'quorum', sloppy: false },
    fields: PROPERTIES,
    surplus: (name) => `A bucket has no property ${name}, only ${Object.keys(PROPERTIES).join(', ')}`,
  }),
  admits: true,
  answers: SHOWN,
  work({ exchange, bucket, query, body: { r, w, sloppy, resolve, ttlSeconds }, sinceMs }) {
    const ttlMs = ttlMsOf(ttlSeconds)
    const properties = {
      ...(r == null ? {} : { r }),
      ...(w == null ? {} : { w }),
      ...(sloppy == null ? {} : { sloppy }),
      ...(resolve === 'newest' ? { newest: true } : {}),
      ...(ttlMs === undefined ? {} : { ttlMs }),
    }
    const request = { bucket, properties, deadlineMs: sinceMs + query.timeout }
    exchange.ask<BucketSet>(
      (done) => exchange.edge.database.setBucket(request, done),
      () => showInForce(exchange, bucket),
    )
  },
})

export const dropBucket = control({
  method: 'DELETE',
  operation: 'bucket',
  needs: 'admin',
  summary: 'Drop the properties of a bucket',
  description: 'Its keys stay; requests take the defaults again.',
  query: { timeout: TIMEOUT },
  admits: true,
  answers: { 204: { description: 'Dropped, or never set.' } },
  work({ exchange, bucket, query, sinceMs }) {
    const request = { bucket, properties: undefined, deadlineMs: sinceMs + query.timeout }
    exchange.ask<BucketSet>(
      (done) => exchange.edge.database.setBucket(request, done),
      () => exchange.send(NO_CONTENT, jsonHeaders().slice(2)),
    )
  },
})
