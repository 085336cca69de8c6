/** The route of transactions. Its body has the lists of the WebSocket request, spelled as in `rotunda.v1.json`. */

import { limits } from '../../../common/limits.js'
import {
  CHECK_FAILED,
  failedFields,
  labelOfTransaction,
  listsOf,
  transactedFields,
} from '../../transactions.js'
import { TTL_SECONDS } from '../../values.js'
import { hasManyCommas, withBase64, withBytes } from '../../websocket/formats.js'
import { jsonHeaders } from '../headers.js'
import { canBuffer, sendBuffered } from '../response-budget.js'
import { badBody, checkedLater, defineRoute, inJson, jsonBody, ofOperation, sendJson } from '../route.js'
import {
  COUNT,
  closedObject,
  described,
  enumOf,
  FLAG,
  listOf,
  NamedSchema,
  object,
  type Schema,
  TEXT,
  TIME,
  TRANSACTION_KEY,
} from '../schema.js'
import {
  OPERATION,
  operationOf,
  refuseHeader,
  refuseIdempotencyKey,
  refuseMisspeltHeaders,
} from './values.js'

const OK = 200

const VALUE = {
  value: { ...TEXT, contentEncoding: 'base64' },
  contentType: TEXT,
  contentEncoding: TEXT,
  meta: { type: 'object', additionalProperties: TEXT },
}

const CHECK = new NamedSchema(
  'TransactionCheck',
  closedObject(
    {
      version: {
        type: ['integer', 'null'],
        minimum: 1,
        description: 'The version that the key must have. null: it must be missing.',
      },
    },
    TRANSACTION_KEY.schema.properties,
  ),
)

const WRITE = new NamedSchema(
  'TransactionWrite',
  closedObject(
    {},
    {
      ...TRANSACTION_KEY.schema.properties,
      ...VALUE,
      ttl: { ...TTL_SECONDS, description: 'The value expires this many seconds after the commit.' },
      expiresAt: described(TIME, 'Instead of ttl. Default: the value never expires.'),
      delete: described(FLAG, 'Instead of a value. true: delete the key.'),
    },
  ),
)

function list(items: Schema, description: string) {
  return checkedLater({ ...listOf(items, description), maxItems: limits.transactionKeys }, true)
}

const LISTS = jsonBody({
  name: 'Transaction',
  what: 'A transaction',
  example: {
    checks: [{ bucket: 'users', key: 'alice', version: null }],
    writes: [{ bucket: 'users', key: 'alice', value: 'e30=', contentType: 'application/json' }],
  },
  fields: {
    checks: list(CHECK, 'If one fails, nothing is written. Each needs the scope read.'),
    writes: list(WRITE, 'All take effect at one moment, or none does. Each needs the scope write.'),
    reads: list(
      TRANSACTION_KEY,
      'Only without writes: keys to read at one moment. Each needs the scope read.',
    ),
  },
  surplus: (name) => `A transaction has no property ${name}, only checks, writes and reads`,
  maxBytes: limits.socketFrameBytes,
})

const WRITTEN = new NamedSchema('TransactionWritten', object({ version: COUNT }, { expiresAt: TIME }))
const READ = new NamedSchema(
  'TransactionRead',
  object({ status: enumOf(['value', 'missing']) }, { version: COUNT, expiresAt: TIME, ...VALUE }),
)
const RESULT = new NamedSchema(
  'TransactionResult',
  object(
    { status: enumOf(['committed', 'snapshot'], 'snapshot: the request had no writes.') },
    {
      written: listOf(WRITTEN, 'If committed: in the order of writes.'),
      values: listOf(READ, 'Of a snapshot: in the order of reads.'),
    },
  ),
)

/** Ignoring one of these would do what the client ruled out. */
const CONDITIONS = [
  'If-Match',
  'If-None-Match',
  'If-Modified-Since',
  'If-Unmodified-Since',
  'Rotunda-Context',
] as const

export const runTransaction = defineRoute({
  ...ofOperation('transaction'),
  summary: 'Check and write several atomic keys at one moment, or read them',
  description: `It takes up to ${limits.transactionKeys} keys of any buckets, and ${limits.transactionValueBytes} bytes of values. Without writes it is a read, and needs only the scope read. With Rotunda-Operation it is safe to repeat for ten minutes. CONDITION_FAILED and TRANSACTION_CONFLICT are final for that name: no attempt has committed, or ever will.`,
  headers: { 'Rotunda-Operation': OPERATION },
  body: {
    ...LISTS,
    read(bytes) {
      if (hasManyCommas(bytes)) throw badBody(`The body has more than ${limits.socketFrameValues} values`)
      return withBytes(LISTS.read(bytes))
    },
  },
  answers: { 200: { description: 'Committed, or read.', content: inJson(RESULT) } },
  errors: [
    'BAD_KEY',
    'CONDITION_FAILED',
    'TRANSACTION_CONFLICT',
    'OPERATION_REUSED',
    'REPEAT_TOO_LATE',
    'QUORUM_UNMET',
    'STORAGE_FULL',
  ],
  work({ exchange, query, body, sinceMs }) {
    exchange.operation = labelOfTransaction(body)
    refuseMisspeltHeaders(exchange)
    refuseIdempotencyKey(exchange, 'is unknown; use Rotunda-Operation. Nothing was written.')
    for (const name of CONDITIONS)
      if (exchange.request.fields[name.toLowerCase() as Lowercase<typeof name>] !== undefined)
        refuseHeader(name, 'is not taken with a transaction, which has checks. Nothing was written.')
    const given = {
      ...listsOf(exchange.server, body),
      operation: operationOf(exchange),
      from: exchange.from,
      ageMs: query.age,
      deadlineMs: sinceMs + query.timeout,
    }
    exchange.carryOut('transaction', given, (outcome) => {
      if (outcome.result === 'refused') {
        const fields = withBase64(failedFields(outcome.failed))
        return exchange.fail('CONDITION_FAILED', { message: CHECK_FAILED, fields })
      }
      const answer = withBase64(transactedFields(outcome))
      if (outcome.result === 'committed') return sendJson(exchange, answer)
      const json = Buffer.from(JSON.stringify(answer))
      // If `sendBuffered` refused it, the error would say that something may have been written.
      if (canBuffer(exchange, json.length)) sendBuffered(exchange, OK, jsonHeaders(), json)
      else exchange.fail('OVERLOADED')
    })
  },
})
