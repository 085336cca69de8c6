/** The routes of one atomic key. Its version is its entity tag, which a write names as its condition. */

import { RotundaError } from '../../../common/errors.js'
import { limits } from '../../../common/limits.js'
import { ABSENT, ANY, type AtomicValue } from '../../../common/values/atomic-operation.js'
import { type AtomicWritten, atomicExpiry, atomicValueBytes } from '../../atomic.js'
import { badParameter } from '../../parameter.js'
import { attributesOf } from '../../values.js'
import { withBase64 } from '../../websocket/formats.js'
import { tooLarge } from '../body-reader.js'
import type { Exchange } from '../exchange.js'
import {
  ANY_BYTES,
  attributeHeaders,
  EXPIRES,
  matchesIfNoneMatch,
  VALUE_HEADERS,
  withExpires,
} from '../representation.js'
import { sendBuffered } from '../response-budget.js'
import { defineRoute, inJson, ofOperation, sendJson } from '../route.js'
import { TEXT } from '../schema.js'
import type { HeaderList } from '../types.js'
import {
  attributesFrom,
  CONTENT_ENCODING,
  OPERATION,
  operationOf,
  refuseHeader,
  refuseIdempotencyKey,
  refuseMisspeltHeaders,
  refuseReadConditions,
} from './values.js'

const OK = 200
const CREATED = 201
const NO_CONTENT = 204
const NOT_MODIFIED = 304

/** Stands for a tag that no key can have. Versions stay far below it. */
const NO_SUCH_VERSION = Number.MAX_SAFE_INTEGER
const VERSION_TAG = /^"(0|[1-9]\d{0,15})"$/

function etagOf(version: number): string {
  return `"${version}"`
}

function versionHeaders(written: Pick<AtomicValue, 'version' | 'expiryMs'>): HeaderList {
  return withExpires(['ETag', etagOf(written.version)], atomicExpiry(written))
}

/** Ignoring one of these would do what the client ruled out. Throws BAD_PARAM. */
function refuseOtherConditions(exchange: Exchange): void {
  refuseMisspeltHeaders(exchange)
  const { fields } = exchange.request
  const why = 'is not taken with an atomic key, whose writes name a version. Nothing was written.'
  if (fields['rotunda-context'] !== undefined) refuseHeader('Rotunda-Context', why)
  if (fields['if-modified-since'] !== undefined) refuseHeader('If-Modified-Since', why)
  if (fields['if-unmodified-since'] !== undefined) refuseHeader('If-Unmodified-Since', why)
  if (fields['content-range'] !== undefined) refuseHeader('Content-Range', why)
}

/** The version that a PUT or DELETE expects; ABSENT for a create, or ANY. Throws BAD_PARAM, CONDITION_REQUIRED. */
function conditionOf(exchange: Exchange, unconditional: boolean): number {
  refuseOtherConditions(exchange)
  const { method, fields } = exchange.request
  const { 'if-match': match, 'if-none-match': noneMatch } = fields
  if (unconditional) {
    if (match === undefined && noneMatch === undefined) return ANY
    throw badParameter('An unconditional write takes neither If-Match nor If-None-Match. Nothing was written')
  }
  if (noneMatch !== undefined) {
    if (noneMatch === '*' && match === undefined && method === 'PUT') return ABSENT
    refuseHeader('If-None-Match', 'takes only *, with a PUT that has no If-Match. Nothing was written.')
  }
  if (match === undefined) throw new RotundaError('CONDITION_REQUIRED')
  const version = Number(VERSION_TAG.exec(match)?.[1])
  if (!Number.isSafeInteger(version))
    refuseHeader('If-Match', 'takes one version in double quotes, as the ETag has it. Nothing was written.')
  return version === ABSENT ? NO_SUCH_VERSION : version
}

function answerWrite(exchange: Exchange, status: number, outcome: AtomicWritten): void {
  if (outcome.result === 'written')
    exchange.send(status, versionHeaders(outcome), status === CREATED ? '' : undefined)
  else {
    const headers = outcome.current === undefined ? [] : versionHeaders(outcome.current)
    exchange.fail('CONDITION_FAILED', {
      headers,
      written: outcome.written,
      fields: withBase64(outcome.fields),
    })
  }
}

function valueHeaders(value: AtomicValue): HeaderList {
  return [...versionHeaders(value), ...VALUE_HEADERS, ...attributeHeaders(attributesOf(value))]
}

const ETAG = { description: 'The version in double quotes. It grows with every write.', schema: TEXT }
const VERSIONED = { ETag: ETAG, 'Rotunda-Expires': EXPIRES }
const IF_MATCH = { description: 'The version that the key must have, as its ETag.', schema: TEXT }

const REFUSED = { 412: { headers: VERSIONED } }

const WRITE_ERRORS = [
  'CONDITION_FAILED',
  'CONDITION_REQUIRED',
  'QUORUM_UNMET',
  'STORAGE_FULL',
  'OPERATION_REUSED',
] as const

export const getAtomic = defineRoute({
  ...ofOperation('atomic.get'),
  summary: 'Read an atomic key',
  description: 'The read is linearizable, and needs a majority of the owners.',
  headers: { 'If-None-Match': { description: '304 if the key still has this version.', schema: TEXT } },
  answers: {
    200: {
      description: 'The value, with the Content-Type and the Rotunda-Meta- headers of its put.',
      headers: VERSIONED,
      content: ANY_BYTES,
    },
    304: { description: 'The client has this already.', headers: VERSIONED },
  },
  errors: ['NOT_FOUND', 'QUORUM_UNMET'],
  work({ exchange, bucket, key, query, sinceMs }) {
    refuseReadConditions(exchange)
    if (exchange.request.fields['rotunda-context'] !== undefined)
      refuseHeader('Rotunda-Context', 'is not taken with an atomic key, which has a version instead.')
    exchange.carryOut('atomic.get', { bucket, key, deadlineMs: sinceMs + query.timeout }, ({ current }) => {
      if (current === undefined) return exchange.fail('NOT_FOUND')
      const noneMatch = exchange.request.fields['if-none-match']
      if (noneMatch !== undefined && matchesIfNoneMatch(noneMatch, etagOf(current.version)))
        return exchange.send(NOT_MODIFIED, [...versionHeaders(current), ...VALUE_HEADERS])
      sendBuffered(exchange, OK, valueHeaders(current), current.value)
    })
  },
})

export const putAtomic = defineRoute({
  ...ofOperation('atomic.replace'),
  summary: 'Create, replace or set an atomic key',
  description: 'It needs If-None-Match, If-Match or unconditional=true.',
  headers: {
    'If-None-Match': {
      description: 'Create the key only if it is missing.',
      schema: { ...TEXT, enum: ['*'] },
    },
    'If-Match': IF_MATCH,
    'Rotunda-Operation': OPERATION,
    'Content-Encoding': CONTENT_ENCODING,
  },
  body: {
    what: 'The value of an atomic key',
    maxBytes: limits.atomicValueBytes,
    read: (bytes) => bytes,
    content: ANY_BYTES,
  },
  answers: {
    201: { description: 'Created.', headers: VERSIONED },
    204: { description: 'Replaced, or set.', headers: VERSIONED },
  },
  errors: WRITE_ERRORS,
  besideErrors: REFUSED,
  work({ exchange, bucket, key, query, body: value, sinceMs }) {
    const limitBytes = atomicValueBytes(exchange.server)
    if (value.length > limitBytes) throw tooLarge('A value', limitBytes, value.length)
    const expects = conditionOf(exchange, query.unconditional)
    const given = {
      bucket,
      key,
      expects,
      value,
      attributes: attributesFrom(exchange),
      operation: operationOf(exchange),
      ttlMs: query.ttl,
      expiresAtMs: query.expiresAt,
      ageMs: query.age,
      deadlineMs: sinceMs + query.timeout,
    }
    const creates = expects === ABSENT
    exchange.carryOut(creates ? 'atomic.create' : 'atomic.replace', given, (outcome) =>
      answerWrite(exchange, creates ? CREATED : NO_CONTENT, outcome),
    )
  },
})

export const deleteAtomic = defineRoute({
  ...ofOperation('atomic.delete'),
  summary: 'Delete an atomic key',
  description: 'It needs If-Match or unconditional=true.',
  headers: { 'If-Match': IF_MATCH, 'Rotunda-Operation': OPERATION },
  answers: {
    200: { description: 'The removed value, as GET showed it.', headers: VERSIONED, content: ANY_BYTES },
    204: { description: 'Deleted. Without an ETag, the key was missing.', headers: { ETag: ETAG } },
  },
  errors: [...WRITE_ERRORS, 'NOT_FOUND', 'REPEAT_TOO_LATE'],
  besideErrors: REFUSED,
  work({ exchange, bucket, key, query, sinceMs }) {
    const expects = conditionOf(exchange, query.unconditional)
    const [operation, takes] = [operationOf(exchange), query.return]
    const given = { bucket, key, expects, operation, takes, deadlineMs: sinceMs + query.timeout }
    exchange.carryOut('atomic.delete', given, (outcome) => {
      // It is never refused for lack of memory: the value is nowhere else any more.
      if (outcome.result === 'taken') exchange.send(OK, valueHeaders(outcome.removed), outcome.removed.value)
      else if (outcome.result !== 'missing') answerWrite(exchange, NO_CONTENT, outcome)
      else if (takes) exchange.fail('NOT_FOUND')
      else exchange.send(NO_CONTENT, [])
    })
  },
})

export const incrementAtomic = defineRoute({
  ...ofOperation('atomic.increment'),
  summary: 'Add to the number in an atomic key',
  description:
    'A missing key counts from 0. Needs the scopes write and read. Do not repeat it after an error with "written":"maybe".',
  answers: {
    200: { description: 'The new number.', headers: VERSIONED, content: inJson({ type: 'integer' }) },
  },
  errors: ['WRONG_TYPE', 'QUORUM_UNMET', 'STORAGE_FULL'],
  work({ exchange, bucket, key, query: { increment: by, ttl, timeout }, sinceMs }) {
    if (by === undefined) throw badParameter('A POST needs the parameter increment, such as ?increment=1')
    refuseOtherConditions(exchange)
    const { fields } = exchange.request
    if (fields['if-match'] !== undefined || fields['if-none-match'] !== undefined)
      throw badParameter('An increment takes no condition. Nothing was written')
    const why = 'is not taken with an increment, whose repeat would count again.'
    if (fields['rotunda-operation'] !== undefined) refuseHeader('Rotunda-Operation', why)
    refuseIdempotencyKey(exchange, why)
    const given = { bucket, key, by, ttlMs: ttl, deadlineMs: sinceMs + timeout }
    exchange.carryOut('atomic.increment', given, (counted) =>
      sendJson(exchange, counted.count, versionHeaders(counted)),
    )
  },
})
