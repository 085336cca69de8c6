/** The route that lists the keys of a bucket, plain or atomic, with or without their values. */

import { limits } from '../../../common/limits.js'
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
import {
  decodeBase64urlComponent,
  decodePercent,
  flag,
  number,
  queryComponent,
  quorum,
  rawText,
  storedBucketOf,
  TIMEOUT,
} from '../url.js'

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
      positions: listOf(TEXT, 'With positions=true: one for each key, in hex.'),
      entries: listOf(
        { oneOf: [VERSIONS, ATOMIC_ENTRY] },
        'With values=true: one for each key, in their order.',
      ),
    },
  ),
)

/** A prefix or a bound of keys: percent-encoded UTF-8, or base64url on a kv64 path. */
export function prefixIn(raw: string, base64: boolean, name = 'prefix'): Uint8Array {
  const component = queryComponent(`parameter ${name}`, 0, limits.keyBytes)
  return (base64 ? decodeBase64urlComponent : decodePercent)(raw, 0, raw.length, component)
}

function textIn(raw: string, parameter: string): string {
  const component = queryComponent(`parameter ${parameter}`, 0, limits.queryTermBytes)
  return decodePercent(raw, 0, raw.length, component).toString()
}

export const listKeys = defineRoute({
  summary: 'List the live keys of a bucket, in byte order',
  ...ofOperation('list', {
    prefix: rawText(
      'Bytes with which the keys begin: percent-encoded UTF-8, or base64url on a kv64 or atomic64 path.',
    ),
    start: rawText('The lowest key to list, also in reverse. Encoded like prefix.'),
    end: rawText('Only keys below this one, also in reverse. Encoded like prefix. Empty: no bound.'),
    reverse: flag('From the highest key to the lowest.', false),
    values: flag(
      'Also the values, as entries. A page then holds about 4 MiB of them at most, or one key.',
      false,
    ),
    limit: number('How many keys a page has at most.', 1, limits.listPageKeys, limits.listPageKeysDefault),
    cursor: rawText(
      'From the page before; opaque, and bound to bucket, prefix, start, end, reverse and the query. Empty: from the start.',
    ),
    conflicts: flag('Only keys with siblings. A page examines `limit` keys, so most pages are empty.', false),
    index: rawText('An indexed field. Lists the keys that have a term in it, by term and then by key.'),
    grouped: flag(
      'With index: the grouped index of that field. prefix is then one group, such as acme/, and goes with every condition.',
      false,
    ),
    equals: rawText(
      'With index: only this term, as JSON, such as "paid" or 5. Only this condition goes with prefix, start and end.',
    ),
    from: rawText('With index: the lowest number or text, as JSON.'),
    below: rawText('With index: only numbers or texts below this one, as JSON.'),
    startsWith: rawText('With index: only texts that begin with this one, as JSON.'),
    positions: flag('Also a text for each key that sorts as the listing does.', false),
    r: quorum(
      'r',
      'How many owners of every key must answer. Default: local if the bucket has that, else quorum. Not for atomic keys.',
    ),
    timeout: TIMEOUT,
  }),
  answers: { 200: { description: 'A page of live keys.', content: inJson(KEYS) } },
  errors: ['QUORUM_UNMET'],
  work({ exchange, query, sinceMs }) {
    const { cursor, limit, r, timeout } = query
    const bound = (name: 'prefix' | 'start' | 'end') =>
      prefixIn(query[name] ?? '', exchange.target.base64, name)
    const texts: QueryTexts = (name) => query[name] && textIn(query[name], name)
    const bucket = storedBucketOf(exchange.target)
    const given = {
      bucket,
      prefix: bound('prefix'),
      start: bound('start'),
      end: bound('end'),
      reverse: query.reverse,
      values: query.values,
      conflicts: query.conflicts,
      texts,
      grouped: query.grouped,
      showsPositions: query.positions,
      cursor,
      limit,
      r,
      deadlineMs: sinceMs + timeout,
    }
    exchange.carryOut('list', given, (page) => sendPage(exchange, bucket, page))
  },
})

function sendPage(
  exchange: Exchange,
  bucket: Uint8Array,
  { keys, objects, positions, cursor }: Results['list'],
): void {
  const page = {
    keys: keys.map((key) => bytesMember('key', key)).map((named) => named.key ?? named),
    positions,
    cursor,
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
