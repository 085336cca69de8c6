/** Routes for buckets: listing them, a bucket's properties, and clearing it. */

import { setTimeout as sleep } from 'node:timers/promises'
import { backoffMs } from '../../../common/backoff.js'
import { ERRORS, writtenOf } from '../../../common/errors.js'
import { limits } from '../../../common/limits.js'
import { quorumSyntax } from '../../../common/quorum-words.js'
import { clearInterval, setInterval } from '../../../common/real-timers.js'
import type { BucketSet, BucketView } from '../../../node/1-base/api/administration.js'
import type { Failure, QuorumChoice } from '../../../node/1-base/api/requests.js'
import { quorumOf } from '../../../protocol/coordinator/quorum.js'
import { withCallback } from '../../buckets.js'
import { type ClearStep, clearStep } from '../../clear.js'
import { authorizeClear } from '../../handlers.js'
import { quorumSchema, TIMEOUT } from '../../parameter.js'
import { TTL_SECONDS, TTL_SYNTAX, ttlMsOf } from '../../values.js'
import { auditedName } from '../audit.js'
import { type Exchange, errorJson } from '../exchange.js'
import { jsonHeaders } from '../headers.js'
import { bytesMember } from '../representation.js'
import {
  defineRoute,
  type Field,
  field,
  inJson,
  jsonBody,
  ofOperation,
  optional,
  sendJson,
  WARNING_HEADER,
  warningHeader,
} from '../route.js'
import { BASE64URL, COUNT, closedObject, FLAG, type Json, listOf, NamedSchema, TEXT } from '../schema.js'
import { refuseAllConditions } from './values.js'

// The list of buckets, and their properties

const NO_CONTENT = 204

const RESOLVE = { enum: ['siblings', 'newest'] } as const

const BUCKET_SCHEMA = new NamedSchema(
  'Bucket',
  closedObject(
    {
      r: quorumSchema('r'),
      w: quorumSchema('w'),
      sloppy: FLAG,
      resolve: RESOLVE,
      ttlSeconds: { anyOf: [TTL_SECONDS, { type: 'null' }] },
    },
    { bucket: TEXT, bucket64: { ...BASE64URL, description: 'Instead of bucket, if the name is not UTF-8.' } },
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

/** Null means the cluster's default. */
function property<Value>(schema: Json, is: string, description: string): Field<Value | null | undefined> {
  return optional(field<Value | null>({ anyOf: [schema, { type: 'null' }], description }, is))
}

const PROPERTIES = {
  r: property<QuorumChoice>(quorumSchema('r'), `is ${quorumSyntax('r')}`, 'The default r for reads.'),
  w: property<QuorumChoice>(quorumSchema('w'), `is ${quorumSyntax('w')}`, 'The default w for writes.'),
  sloppy: property<boolean>(
    FLAG,
    'is true or false',
    'Sloppy quorum: do fallbacks for owners that are down count towards R and W? They do by default.',
  ),
  resolve: property<string>(
    RESOLVE,
    'is "siblings" or "newest"',
    'siblings: reads show all siblings. newest: reads show the one written last, and puts without a context replace.',
  ),
  ttlSeconds: property<number>(
    TTL_SECONDS,
    `is ${TTL_SYNTAX}, or null`,
    'The default time to live for puts.',
  ),
}

const INEXACT = "With this w, the bucket's updates are not exact: in a failover, two may count as one."

function isBelowMajority(w: QuorumChoice, { server }: Exchange): boolean {
  if (w === 'local') return true
  const { n } = server.database.cluster()
  return quorumOf(w, n) < quorumOf('quorum', n)
}

function sendProperties(exchange: Exchange, bucket: Uint8Array, set?: BucketSet): void {
  const view = exchange.server.database.bucket(bucket)
  if (view === undefined) return exchange.fail('NOT_READY')
  const isInexact = set !== undefined && isBelowMajority(view.w, exchange)
  const warning = [set?.warning, isInexact && INEXACT].filter(Boolean).join(' ') || undefined
  sendJson(exchange, viewJson(bucket, view), warningHeader({ warning }))
}

const SHOWN = {
  200: { description: 'The properties that the bucket has on this node.', content: inJson(BUCKET_SCHEMA) },
}

const BUCKETS = new NamedSchema(
  'Buckets',
  closedObject({
    buckets: listOf({ oneOf: [TEXT, closedObject({ bucket64: BASE64URL })] }, 'In byte order.'),
    cursor: {
      type: ['string', 'null'],
      description: 'For the next page; null after the last. Continue after an empty page.',
    },
  }),
)

export const listBuckets = defineRoute({
  summary: 'List the buckets that hold keys',
  description:
    'A token sees the buckets that it may read. A large bucket that was emptied is listed until its tombstones are gone.',
  ...ofOperation('buckets'),
  answers: { 200: { description: 'A page of names.', content: inJson(BUCKETS) } },
  errors: ['QUORUM_UNMET'],
  work({ exchange, query, sinceMs }) {
    exchange.carryOut('buckets', { ...query, deadlineMs: sinceMs + query.timeout }, (page) =>
      sendJson(exchange, { buckets: page.buckets, cursor: page.cursor }),
    )
  },
})

export const showBucket = defineRoute({
  method: 'GET',
  operation: 'bucket',
  needs: 'read',
  summary: 'Properties of a bucket',
  answers: SHOWN,
  work: ({ exchange, bucket }) => sendProperties(exchange, bucket),
})

export const putBucket = defineRoute({
  method: 'PUT',
  operation: 'bucket',
  needs: 'admin',
  summary: 'Set the properties of a bucket',
  description:
    'Omitted properties stay as they are, and null resets one. The node answers once the healthy members have them too.',
  query: { timeout: TIMEOUT },
  body: jsonBody({
    name: 'BucketProperties',
    what: 'A description of a bucket',
    example: { r: 1, w: 'quorum', sloppy: false },
    fields: PROPERTIES,
    surplus: (name) => `A bucket has no property ${name}, only ${Object.keys(PROPERTIES).join(', ')}`,
  }),
  admits: true,
  answers: { 200: { ...SHOWN[200], headers: WARNING_HEADER } },
  work({ exchange, bucket, query, body: { r, w, sloppy, resolve, ttlSeconds }, sinceMs }) {
    const named = { r, w, sloppy, newest: resolve, ttlMs: ttlSeconds } satisfies Record<
      keyof BucketView,
      unknown
    >
    const kept = (Object.keys(named) as (keyof BucketView)[]).filter((name) => named[name] === undefined)
    const ttlMs = ttlMsOf(ttlSeconds)
    const properties = {
      ...(r == null ? {} : { r }),
      ...(w == null ? {} : { w }),
      ...(sloppy == null ? {} : { sloppy }),
      ...(resolve === 'newest' ? { newest: true } : {}),
      ...(ttlMs === undefined ? {} : { ttlMs }),
    }
    const request = { bucket, properties, kept, deadlineMs: sinceMs + query.timeout }
    exchange.ask<BucketSet>(
      (done) => exchange.server.database.setBucket(request, done),
      (set) => sendProperties(exchange, bucket, set),
    )
  },
})

export const dropBucket = defineRoute({
  method: 'DELETE',
  operation: 'bucket',
  needs: 'admin',
  summary: 'Drop the properties of a bucket',
  description: 'Its keys stay; requests take the defaults again.',
  query: { timeout: TIMEOUT },
  admits: true,
  answers: { 204: { description: 'Dropped, or never set.', headers: WARNING_HEADER } },
  work({ exchange, bucket, query, sinceMs }) {
    const request = { bucket, properties: undefined, deadlineMs: sinceMs + query.timeout }
    exchange.ask<BucketSet>(
      (done) => exchange.server.database.setBucket(request, done),
      (set) => exchange.send(NO_CONTENT, [...jsonHeaders().slice(2), ...warningHeader(set)]),
    )
  },
})

// POST …/clear: all steps of a clear in one request, or with `cursor` a single one.
//
// A clear that takes longer than a second sends its head early, and then its count each second as part of one JSON object:
//
//   {"progress":[
//   4500,
//   9000
//   ],"deleted":9312}
//
// So people see it count, programs parse it as usual, proxies keep the connection, and the node notices a client that has gone.

const FIRST_PAUSE_MS = 100
const INTERRUPTED: Failure = {
  status: 'error',
  code: 'NOT_READY',
  message: 'The clear was interrupted; send it again to delete the remaining keys.',
}

const CLEARED = new NamedSchema(
  'Cleared',
  closedObject(
    { deleted: { ...COUNT, description: 'Keys whose delete was acknowledged.' } },
    {
      progress: listOf(COUNT, 'The count after each second, sent while the clear works.'),
      cursor: {
        type: ['string', 'null'],
        description: 'For a single step: the cursor of the next step; null after the last.',
      },
      error: {
        type: 'object',
        description:
          'Why it failed after the status was sent. The connection is then cut before the last chunk.',
      },
    },
  ),
)

export const clearBucket = defineRoute({
  isAudited: true,
  summary: 'Delete all keys of a bucket, or those with a prefix',
  description:
    'Needs the scopes write and read. It is not atomic: keys that are written meanwhile may stay or go. It stops when the client disconnects, and may be repeated.',
  ...ofOperation('clear'),
  answers: { 200: { description: 'How many keys were deleted.', content: inJson(CLEARED) } },
  errors: ['QUORUM_UNMET', 'STORAGE_FULL'],
  work({ exchange, bucket, query: { prefix, cursor, w, timeout }, sinceMs }) {
    refuseAllConditions(exchange, 'a clear')
    const { server, caller, audited } = exchange
    if (audited !== undefined) {
      audited.what = { prefix: auditedName(prefix) }
      audited.isPart = Boolean(cursor)
    }
    if (cursor === undefined) {
      authorizeClear(server, caller, { bucket, prefix })
      exchange.refuseIfWaited()
      return new FullClear(exchange, { bucket, prefix, w }, timeout).start()
    }
    exchange.carryOut('clear', { bucket, prefix, cursor, w, deadlineMs: sinceMs + timeout }, (step) =>
      sendJson(exchange, { deleted: step.deleted, cursor: step.cursor }),
    )
  },
})

type Range = Pick<ClearStep, 'bucket' | 'prefix' | 'w'>

class FullClear {
  readonly #exchange: Exchange
  readonly #range: Range
  readonly #stepMs: number
  #deleted = 0
  /** A step has failed that may have deleted keys. */
  #isInDoubt = false

  constructor(exchange: Exchange, range: Range, stepMs: number) {
    this.#exchange = exchange
    this.#range = range
    this.#stepMs = stepMs
  }

  start(): void {
    const exchange = this.#exchange
    exchange.given = this.#range
    const counting = setInterval(() => this.#count(), limits.clearProgressMs)
    const run = withCallback<undefined>(exchange.server, 'clear', () => this.#steps())
    run((failure) => {
      clearInterval(counting)
      exchange.release()
      exchange.attempt(() => this.#answer(failure))
    })
  }

  async #steps(): Promise<Failure | undefined> {
    const { server, request } = this.#exchange
    let after: Uint8Array | undefined
    let failures = 0
    while (!server.closing && !request.socket.destroyed) {
      // Revoking the token stops its clear.
      authorizeClear(server, this.#exchange.caller, this.#range)
      const deadlineMs = server.clock.monotonicMs() + this.#stepMs
      const step = await clearStep(server, { ...this.#range, after, deadlineMs })
      if (step.status === 'ok') {
        this.#deleted += step.deleted
        server.activity.streamed(this.#exchange, step.deleted, 0)
        if (step.next === undefined) return undefined
        after = step.next
        failures = 0
        continue
      }
      this.#isInDoubt ||= writtenOf(step) === 'maybe'
      // The first step fails at once, while the status can still say so.
      if (after === undefined || !ERRORS[step.code].retry || failures === limits.clearRetries) return step
      await sleep(backoffMs(failures++, FIRST_PAUSE_MS))
    }
    return INTERRUPTED
  }

  #count(): void {
    const exchange = this.#exchange
    if (exchange.response.headersSent) exchange.response.write(`,\n${this.#deleted}`)
    else if (this.#deleted > 0) exchange.beginStream(jsonHeaders(), `{"progress":[\n${this.#deleted}`)
    // Until something is deleted the status stays open, however many tombstones come first.
    else exchange.request.socket.setTimeout(exchange.server.bounds.idleSocketMs)
  }

  #answer(last: Failure | undefined): void {
    const exchange = this.#exchange
    const deleted = this.#deleted
    const failure = last && (deleted > 0 || this.#isInDoubt) ? { ...last, written: 'maybe' as const } : last
    if (exchange.audited !== undefined)
      exchange.audited.what = { prefix: auditedName(this.#range.prefix), deleted }
    if (exchange.response.headersSent) {
      const end = failure
        ? errorJson(failure.code, { ...failure, beside: { deleted } }, true)
        : JSON.stringify({ deleted })
      exchange.endStream(`\n],${end.slice(1)}\n`, failure?.code)
    } else if (failure === undefined) sendJson(exchange, { deleted })
    else exchange.fail(failure.code, { ...failure, numbers: { ...failure.numbers, deleted } })
  }
}
