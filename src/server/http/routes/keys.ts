/** The route that lists the keys of a bucket, plain or atomic, with or without their values. */

import { atomicBucketName, isAtomicBucket } from '../../../protocol/atomic/key-space.js'
import { atomicValueOf } from '../../../protocol/atomic/register.js'
import { valueFields } from '../../atomic.js'
import type { Results } from '../../handlers.js'
import type { QueryTexts } from '../../indexes.js'
import { versionsOf } from '../../values.js'
import type { Exchange } from '../exchange.js'
import { jsonHeaders } from '../headers.js'
import { bytesMember, listed, NAMED_KEY, VERSIONS, versionsParts, withValue } from '../representation.js'
import { sendBuffered } from '../response-budget.js'
import { defineRoute, inJson, ofOperation, sendJson } from '../route.js'
import { BASE64URL, COUNT, closedObject, listOf, NamedSchema, TEXT, TIME } from '../schema.js'
import { type BodyPart, StreamedBody } from '../streamed-body.js'
import { storedBucketOf } from '../url.js'

const OK = 200

const ATOMIC_ENTRY = new NamedSchema(
  'AtomicEntry',
  closedObject(
    {
      version: COUNT,
      contentType: TEXT,
      meta: { type: 'object', additionalProperties: TEXT },
      value: { ...TEXT, contentEncoding: 'base64' },
    },
    { ...NAMED_KEY, contentEncoding: TEXT, expiresAt: TIME },
  ),
)

const KEYS = new NamedSchema(
  'Keys',
  closedObject(
    {
      keys: listOf(
        { oneOf: [TEXT, { ...closedObject({ key64: BASE64URL }), description: 'A key that is not UTF-8.' }] },
        'In byte order, or its reverse.',
      ),
      cursor: {
        type: ['string', 'null'],
        description: 'For the next page; null after the last. A page may be short or empty and not the last.',
      },
    },
    {
      previous: { ...TEXT, description: 'The cursor of the page before. The first page has none.' },
      positions: listOf(TEXT, 'With positions=true: one for each key, in hex.'),
      entries: listOf(
        { oneOf: [VERSIONS, ATOMIC_ENTRY] },
        'With values=true: one for each key, in their order.',
      ),
    },
  ),
)

export const listKeys = defineRoute({
  summary: 'List the live keys of a bucket, in byte order',
  ...ofOperation('list'),
  answers: { 200: { description: 'A page of live keys.', content: inJson(KEYS) } },
  errors: ['QUORUM_UNMET'],
  work({ exchange, query, sinceMs }) {
    const { positions: showsPositions, timeout } = query
    const texts: QueryTexts = (name) => query[name]
    const bucket = storedBucketOf(exchange.target)
    const given = { ...query, bucket, texts, showsPositions, deadlineMs: sinceMs + timeout }
    exchange.carryOut('list', given, (page) => sendPage(exchange, bucket, page))
  },
})

function sendPage(
  exchange: Exchange,
  bucket: Uint8Array,
  { keys, objects, positions, cursor, previous }: Results['list'],
): void {
  const page = {
    keys: keys.map((key) => bytesMember('key', key)).map((named) => named.key ?? named),
    positions,
    cursor,
    previous,
  }
  if (objects === undefined) return sendJson(exchange, page)
  const parts: BodyPart[] = [Buffer.from(`${JSON.stringify(page).slice(0, -1)},"entries":[`)]
  for (const [at, object] of objects.entries()) {
    if (at > 0) parts.push(Buffer.from(','))
    parts.push(...entryParts(exchange, bucket, keys[at]!, object))
  }
  parts.push(Buffer.from(']}'))
  sendBuffered(exchange, OK, jsonHeaders(), new StreamedBody(parts))
}

function entryParts(
  { server }: Exchange,
  bucket: Uint8Array,
  key: Uint8Array,
  object: Uint8Array,
): BodyPart[] {
  if (isAtomicBucket(bucket)) {
    const current = atomicValueOf(object)!
    const names = { ...bytesMember('bucket', atomicBucketName(bucket)), ...bytesMember('key', key) }
    return withValue(JSON.stringify({ ...names, ...valueFields(current), value: undefined }), current.value)
  }
  const versions = versionsOf(object)
  const context = server.tokens.seal('context', bucket, key, '', versions.context)
  return versionsParts(bucket, key, context, listed(versions, true))
}
