/**
 * GET of a bucket: its live keys in byte order, in pages. A cursor is a sealed token that holds the key after which the next page begins,
 * bound to bucket and prefix: it cannot be made up, and it works on every node.
 */

import { limits } from '../../limits.js'
import type { Listed } from '../../node/requests.js'
import { afterCursor, cursorAt } from '../bucket-list.js'
import { decodeBase64urlPiece, decodePercent, type Piece } from './bytes-in-url.js'
import { inJson, sendJson } from './json.js'
import { number, rawText, TIMEOUT, word } from './query.js'
import { bytesMember } from './representation.js'
import { control } from './route.js'
import { BASE64URL, closedObject, listOf, Named, TEXT } from './schema.js'

const KEYS = new Named(
  'Keys',
  closedObject({
    keys: listOf(
      { oneOf: [TEXT, { ...closedObject({ key64: BASE64URL }), description: 'A key that is not UTF-8.' }] },
      'In byte order.',
    ),
    cursor: {
      type: ['string', 'null'],
      description: 'For the next page; null after the last. A page may be empty and not the last.',
    },
  }),
)

function keyEntry(key: Uint8Array): string | Record<string, string> {
  const member = bytesMember('key', key)
  return member.key ?? member
}

const PREFIX: Piece = {
  name: 'parameter prefix',
  minBytes: 0,
  maxBytes: limits.keyBytes,
  code: 'BAD_PARAM',
  form: true,
}

/** The bytes that listed keys begin with: percent-encoded UTF-8, or base64url on a kv64 path. */
export function prefixIn(raw: string, base64: boolean): Uint8Array {
  return base64 ? decodeBase64urlPiece(raw, 0, raw.length, PREFIX) : decodePercent(raw, 0, raw.length, PREFIX)
}

export const listKeys = control({
  method: 'GET',
  operation: 'list',
  needs: 'read',
  summary: 'List the live keys of a bucket, in byte order',
  query: {
    prefix: rawText(
      'Bytes with which the keys begin: percent-encoded UTF-8, or base64url on a kv64 path.',
      TEXT,
    ),
    limit: number('How many keys a page has at most.', 1, limits.listPageKeys, limits.listPageKeysDefault),
    cursor: rawText(
      'From the page before; opaque, and bound to bucket and prefix. Empty: from the start.',
      TEXT,
    ),
    conflicts: word(
      'Only keys with siblings. A page examines `limit` keys, so most pages are empty.',
      ['true', 'false'],
      'false',
    ),
    timeout: TIMEOUT,
  },
  admits: true,
  answers: { 200: { description: 'A page of live keys.', content: inJson(KEYS) } },
  errors: ['QUORUM_UNMET'],
  work({ exchange, bucket, query, sinceMs }) {
    const { edge, target } = exchange
    const prefix = prefixIn(query.prefix ?? '', target.base64)
    const after = query.cursor ? afterCursor(edge, bucket, prefix, query.cursor) : undefined
    const conflicts = query.conflicts === 'true'
    const request = {
      bucket,
      prefix,
      after,
      conflicts,
      limit: query.limit,
      deadlineMs: sinceMs + query.timeout,
    }
    exchange.ask<Listed>(
      (done) => edge.database.list(request, done),
      ({ keys, next }) => {
        const cursor = cursorAt(edge, bucket, prefix, next)
        sendJson(exchange, { keys: keys.map(keyEntry), cursor })
      },
    )
  },
})
