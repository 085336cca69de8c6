/** PATCH of one key with a body: the change of a document. Without a body it is a touch, in values.ts. */

import { RotundaError } from '../../../common/errors.js'
import { limits } from '../../../common/limits.js'
import { OPERATORS } from '../../../protocol/documents/change.js'
import { CHANGE_TYPE, changeParser, MERGE_PATCH_TYPE } from '../../document-body.js'
import { readBody } from '../body-reader.js'
import type { Exchange } from '../exchange.js'
import { Query } from '../query.js'
import { CONTEXT, EXPIRES, VALUE_RESPONSES } from '../representation.js'
import { ofOperation, type Route } from '../route.js'
import { closedObject, type Json, NamedSchema } from '../schema.js'
import { bucketOf, keyOf } from '../url.js'
import {
  answerBody,
  answerWritten,
  OPERATION_DIGEST,
  operationDigestOf,
  operationOf,
  refuseAllConditions,
  refuseIdempotencyKey,
  WRITE_HEADERS,
} from './values.js'

const CHANGE = ofOperation('change')
const CHANGE_QUERY = new Query(CHANGE.query)

const FIRST_WRITE: Json = {
  description: 'The change has created the document, and the key has had no other write.',
  schema: { const: 'true' },
}

function operator(description: string): Json {
  return { type: 'object', description }
}

const CHANGE_SCHEMA = new NamedSchema(
  'Change',
  closedObject(
    {},
    {
      replaceAll: operator(
        'The whole document. It replaces any value and its siblings, and has the expiry that a put would have.',
      ),
      update: operator(
        'Has the objects `from`, the document as it was read, and `to`; `context`, `seen` and `expiresAt` are the Rotunda-Context, Rotunda-Seen and Rotunda-Expires of that read, if it found a value. The object `defaults` has what the reader assumed for missing fields: they are stored unless another write sets them, and with `digest` they may also replace values that were read. It writes only what differs, and keeps the changes since the read. Appends to an array and removals from it merge; of two other edits of an array, one stays. A concurrent delete wins over it. If the document of `context` was deleted or has expired since, it fails with DOCUMENT_CHANGED. With `digest`, the MD5 in hex of the body that was read (of no bytes for a missing key), it fails with STALE_READ if the document has changed.',
      ),
      replace: operator(
        'Each of these fields of the document becomes exactly its value, null included. Of two concurrent replaces of a field, the later one stays whole.',
      ),
      set: operator(
        'A JSON merge patch (RFC 7396): null removes a field, so a client must not leave nulls out.',
      ),
      increment: operator('Mirrors the document down to numbers, each with the amount to add.'),
      remove: operator('Mirrors the document down to sets, each with an array of members to remove.'),
      add: operator('Mirrors the document down to sets, each with an array of members to add.'),
    },
  ),
)

const changeDocument: Route = {
  ...CHANGE,
  summary: 'Change a document, or touch a key',
  description:
    'With a body it changes a JSON object in place, whole or not at all. That needs no context, and concurrent changes make no siblings. A first change creates the document, unless it only removes or has `create=false`.',
  query: CHANGE_QUERY,
  headers: {
    'Rotunda-Operation': WRITE_HEADERS['Rotunda-Operation'],
    'Rotunda-Operation-Digest': OPERATION_DIGEST,
  },
  body: {
    isOptional: true,
    description: `Operators, which are applied in the order ${OPERATORS.join(', ')}; or a merge patch alone, which is a JSON object. At most ${limits.changeBytes} bytes, ${limits.changeFields} fields and members, and ${limits.documentDepth} levels.`,
    content: {
      [CHANGE_TYPE]: {
        schema: CHANGE_SCHEMA,
        example: { increment: { items: { milk: 1 } }, add: { labels: ['gift'] } },
      },
      // With a second schema, Python's generated client picks by the body's class, and sends a touch for a plain dict.
      [MERGE_PATCH_TYPE]: { example: { note: 'ring twice', coupon: null } },
    },
  },
  answers: {
    ...VALUE_RESPONSES,
    204: {
      description:
        'Stored on W nodes. After a change, the context covers the document as it then was. After `replaceAll` or `update` it covers nothing if the document may hold changes that this client has not seen.',
      headers: { 'Rotunda-Context': CONTEXT, 'Rotunda-Expires': EXPIRES, 'Rotunda-First': FIRST_WRITE },
    },
  },
  errors: [
    'QUORUM_UNMET',
    'STORAGE_FULL',
    'TOO_MANY_SIBLINGS',
    'WRONG_TYPE',
    'BAD_CONTEXT',
    'DOCUMENT_CHANGED',
    'STALE_READ',
    'REPEAT_TOO_LATE',
    'OPERATION_REUSED',
  ],
  answer: change,
}

/** The route of a touch, which also serves changes. The OpenAPI document describes both as one. */
export function withChange(touch: Route): Route {
  return {
    ...changeDocument,
    description: `${changeDocument.description}\n\nWithout a body it is a touch. ${touch.description}`,
    errors: [...new Set([...touch.errors!, ...changeDocument.errors!])],
    operation: touch.operation,
    answer: touch.answer,
    withBody: changeDocument,
  }
}

/** A document has no attributes, and they must not be dropped silently. Throws BAD_PARAM, BAD_REQUEST. */
function refuseAttributes({ request: { head } }: Exchange): void {
  if (head.hasTwoTypes)
    throw new RotundaError(
      'BAD_REQUEST',
      'The request has two different Content-Type headers; nothing was written.',
    )
  if (head.hasMeta || head.fields['content-encoding'] !== undefined)
    throw new RotundaError(
      'BAD_PARAM',
      'A change takes no Content-Encoding or Rotunda-Meta-* headers; nothing was written.',
    )
}

function change(exchange: Exchange): void {
  exchange.admit()
  const { server, request, target } = exchange
  const bucket = bucketOf(target)
  const key = keyOf(target)
  const { w, timeout, ttl, return: returnObject, age, create, ordered } = CHANGE_QUERY.read(target)
  refuseAllConditions(exchange, 'a change')
  refuseAttributes(exchange)
  const operation = operationOf(exchange)
  if (operation === undefined)
    refuseIdempotencyKey(exchange, 'is unknown; use Rotunda-Operation. Nothing was written.')
  const parse = changeParser(request.fields['content-type'] ?? '')
  const then = (body: Uint8Array): void => {
    const deadlineMs = server.clock.monotonicMs() + timeout
    const given = {
      bucket,
      key,
      change: parse(body),
      operation,
      operationDigest: operationDigestOf(exchange),
      ageMs: age,
      isOrdered: ordered,
      mustExist: !create,
      ttlMs: ttl,
      w,
      deadlineMs,
      returnObject,
    }
    exchange.carryOut('change', given, (written) => {
      if (!returnObject) answerWritten(exchange, bucket, key, written)
      else answerBody(exchange, { bucket, key, object: written.object, fastest: written.fastest }, written)
    })
  }
  readBody(exchange, limits.changeBytes, then, 'A change')
}
