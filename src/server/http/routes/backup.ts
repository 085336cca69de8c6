/**
 * GET /v1/cluster/backup returns a page of a member's rows, and POST /v1/cluster/restore writes rows back. Each page
 * is a bounded request of its own, so a slow client holds no resources and an interrupted one can resume. Any node
 * proxies a request that names another member.
 */

import { RotundaError } from '../../../common/errors.js'
import { limits } from '../../../common/limits.js'
import { checkObject, KernelError, makeRowKey, splitRowKey } from '../../../kernel/index.js'
import type { CopiedRange, Restored } from '../../../node/administration.js'
import { HIGHEST_RESTORED } from '../../../protocol/atomic/floor.js'
import { isAtomicRowKey } from '../../../protocol/atomic/key-space.js'
import { decodeRegister } from '../../../protocol/atomic/register.js'
import { type CopiedRow, decodeRows, ROW_KEY_BYTES } from '../../../wire/backup-rows.js'
import { WireError } from '../../../wire/bytes.js'
import { sendBuffered } from '../response-budget.js'
import { defineRoute, inJson, MEMBER_HEADER, memberHeader, sendJson, uncachedHeaders } from '../route.js'
import { BYTES, COUNT, fits, NamedSchema, object, project } from '../schema.js'
import { badParameter, MEMBER, number, type Parameter, rawText, TIMEOUT, word } from '../url.js'
import { HISTORY } from './cluster.js'

const OK = 200
const OBJECT_AT_LEAST = 2

const ROWS_TYPE = 'application/octet-stream'
const ROWS = { [ROWS_TYPE]: { schema: BYTES } }

const HEX = { type: 'string', pattern: '^([0-9a-f]{2})*$' }

function rowKey(description: string): Parameter<Uint8Array | undefined> {
  return {
    description,
    schema: HEX,
    read(text, name) {
      if (text === undefined) return undefined
      if (text.length <= 2 * (ROW_KEY_BYTES + 1) && fits(HEX, text)) return Buffer.from(text, 'hex')
      throw badParameter(`The parameter ${name} takes hex digits, two for each byte`)
    },
  }
}

/** One page of a range of row keys. */
export const readBackupPage = defineRoute({
  method: 'GET',
  operation: 'backup',
  needs: 'admin',
  isPart: true,
  summary: 'A page of rows of one member, for a backup',
  description: "Only this member's rows: a backup combines those of all owners, as `rotunda backup` does.",
  query: {
    member: MEMBER,
    of: word('Rows with their objects, rows with digests of them, or hints for owners that are away.', [
      'rows',
      'digests',
      'kept',
    ]),
    from: rowKey('The first row key, in hex. Default: the very first.'),
    to: rowKey('Where to stop, exclusive. Default: after the last row.'),
    timeout: TIMEOUT,
  },
  admits: true,
  answers: {
    200: {
      description: 'A page, in the form that docs/internals/storage-format.md describes.',
      headers: MEMBER_HEADER,
      content: ROWS,
    },
  },
  errors: ['NOT_PASSED_ON'],
  work({ exchange, query, sinceMs }) {
    const { member, of = 'rows', from = new Uint8Array(0), to, timeout } = query
    const request = { member, of, from, to, deadlineMs: sinceMs + timeout }
    exchange.ask<CopiedRange>(
      (done) => exchange.server.database.copy(request, done),
      ({ page }) =>
        sendBuffered(exchange, OK, [...uncachedHeaders(ROWS_TYPE), ...memberHeader(exchange, member)], page),
    )
  },
})

const RESTORED = new NamedSchema(
  'Restored',
  object({
    written: { ...COUNT, description: 'A quorum of their owners has them on its disks.' },
    known: { ...COUNT, description: 'Their owners had all of it already.' },
    held: {
      ...COUNT,
      description: 'Left out: they would bring back a value that may have been deleted since the backup.',
    },
    failed: { ...COUNT, description: 'Not written, or only in part. They may be sent again.' },
  }),
)

type Mark = { readonly history: string; readonly rounds: number }

/** Read with `rounds`, which means nothing alone. */
const MARK: Parameter<Mark | undefined> = {
  description: 'This member’s history of tombstone GC when the backup started.',
  schema: HISTORY,
  read: (history, _, texts) => markIn(history, texts.get('rounds')),
}

function markIn(history: string | undefined, rounds: string | undefined): Mark | undefined {
  if (history === undefined && rounds === undefined) return undefined
  if (history === undefined || rounds === undefined)
    throw badParameter('history and rounds are given together or not at all')
  if (!fits(HISTORY, history) || !/^\d{1,15}$/.test(rounds))
    throw badParameter('history takes 16 hex digits, and rounds a number')
  return { history, rounds: Number(rounds) }
}

/** Takes rows in the format of the backup files. */
export const restoreRows = defineRoute({
  method: 'POST',
  operation: 'restore',
  needs: 'admin',
  isPart: true,
  summary: 'Restore rows of a backup into the cluster',
  description:
    'Each row is merged with the versions on the owners of its key, so nothing newer is lost and the same rows may be sent again. A key of which something may have been deleted since the backup is left out, unless `reaped` allows it.',
  query: {
    member: MEMBER,
    history: MARK,
    rounds: rawText('The number of rounds in that history when the backup started.', COUNT),
    reaped: word('Also restore values that may have been deleted since the backup.', ['allow']),
    floor: number(
      'New versions of atomic keys will be above this number, `condition.atomic.floor` of the backup’s cluster. Not with `member`.',
      1,
      HIGHEST_RESTORED,
      undefined,
    ),
    timeout: TIMEOUT,
  },
  body: { what: 'A batch of rows', maxBytes: limits.restoredBytes, content: ROWS, read: rowsIn },
  admits: true,
  answers: {
    200: {
      description: 'The number of rows for each outcome.',
      headers: MEMBER_HEADER,
      content: inJson(RESTORED),
    },
  },
  errors: ['NOT_PASSED_ON'],
  work({ exchange, query, body: rows, sinceMs }) {
    const { member, history: mark, reaped, floor: atomicFloor, timeout } = query
    if (atomicFloor !== undefined && member !== undefined)
      throw badParameter('The parameter floor is for the whole cluster, and is not given with member')
    const request = {
      member,
      rows,
      mark,
      atomicFloor,
      allowReaped: reaped === 'allow',
      deadlineMs: sinceMs + timeout,
    }
    exchange.ask<Restored>(
      (done) => exchange.server.database.restore(request, done),
      (restored) => sendJson(exchange, project(RESTORED, restored), memberHeader(exchange, member)),
    )
  },
})

/** Validates all rows before any is written. */
function rowsIn(body: Uint8Array): readonly CopiedRow[] {
  try {
    const rows = decodeRows(body)
    if (rows.length > limits.restoredRows)
      throw new WireError(`${rows.length} rows are more than ${limits.restoredRows}`)
    for (const row of rows) checkRow(row)
    return rows
  } catch (error) {
    if (!(error instanceof WireError)) throw error
    throw new RotundaError(
      'BAD_PARAM',
      `The body is not a batch of rows: ${error.message}; nothing was written.`,
    )
  }
}

function checkRow({ rowKey, object }: CopiedRow): void {
  const { bucket, key } = isWhole(rowKey) ? splitRowKey(rowKey) : NO_KEY
  if (
    key.length === 0 ||
    key.length > limits.keyBytes ||
    Buffer.compare(makeRowKey(bucket, key), rowKey) !== 0
  )
    throw new WireError('a row key is not that of its bucket and key')
  if (object.length < OBJECT_AT_LEAST || checkObject(object) !== 0)
    throw new WireError('an object is damaged')
  if (isAtomicRowKey(rowKey) && !isRegister(object))
    throw new WireError('the object of an atomic key has another form, or too high a version')
}

function isRegister(object: Uint8Array): boolean {
  try {
    return decodeRegister(object).promised <= HIGHEST_RESTORED
  } catch (error) {
    if (!(error instanceof KernelError)) throw error
    return false
  }
}

const NO_KEY = { bucket: new Uint8Array(0), key: new Uint8Array(0) }

/** True if the row key is longer than its bucket length requires. */
function isWhole(rowKey: Uint8Array): boolean {
  return rowKey.length > 3 && rowKey.length > 3 + rowKey[2]!
}
