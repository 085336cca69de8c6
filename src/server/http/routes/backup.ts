/**
 * GET /v1/cluster/backup returns a page of a member's rows, and POST /v1/cluster/restore writes rows back. Each page
 * is a bounded request of its own, so a slow client holds no resources and an interrupted one can resume. Any node
 * proxies a request that names another member. POST /v1/cluster/overwrite takes the same rows, and makes new writes of them.
 */

import { LAST_TIME_MS } from '../../../common/encoding/iso-time.js'
import { ERRORS, RotundaError } from '../../../common/errors.js'
import { limits } from '../../../common/limits.js'
import { HISTORY, INDEX_DEFINITION } from '../../../common/status/cluster-json.js'
import { type CopiedRow, decodeRows, ROW_KEY_BYTES } from '../../../formats/backup-rows.js'
import { WireError } from '../../../formats/bytes.js'
import { checkObject, KernelError, makeRowKey, splitRowKey } from '../../../kernel/index.js'
import type { CopiedRange, Recorded, Restored } from '../../../node/1-base/api/administration.js'
import { HIGHEST_RESTORED } from '../../../protocol/atomic/floor.js'
import { isAtomicRowKey } from '../../../protocol/atomic/key-space.js'
import { decodeRegister } from '../../../protocol/atomic/register.js'
import { definitionJson } from '../../../protocol/indexes/definitions.js'
import { withCallback } from '../../buckets.js'
import { bucketNameOf, type Overwritten, overwrite } from '../../overwrite.js'
import {
  badParameter,
  flag,
  keyBoundIn,
  MEMBER,
  number,
  type Parameter,
  rawText,
  TIMEOUT,
  word,
} from '../../parameter.js'
import { EFFECTS } from '../../restore-effects.js'
import { refuseReservedBucket } from '../../values.js'
import { auditedName } from '../audit.js'
import type { Exchange } from '../exchange.js'
import { jsonHeaders, uncachedHeaders, userAgentOf } from '../headers.js'
import { sendBuffered } from '../response-budget.js'
import { defineRoute, inJson, MEMBER_HEADER, memberHeader, sendJson } from '../route.js'
import { BYTES, COUNT, fits, listOf, NamedSchema, object, project, TEXT } from '../schema.js'
import { decodePercent, queryComponent } from '../url.js'

const OK = 200
const NO_CONTENT = 204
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

function hexId(description: string): Parameter<string | undefined> {
  return {
    description,
    schema: HEX,
    read(text, name) {
      if (text === undefined || /^[0-9a-f]{32}$/.test(text)) return text
      throw badParameter(`The parameter ${name} takes 32 hex digits`)
    },
  }
}

/** The commands before 0.12.0 would tear transactions, and report success. Throws BAD_PARAM. */
function refuseOldCommand({ request, server }: Exchange): void {
  if (server.database.usesTransactions && /^rotunda\/0\.(\d|1[01])\./.test(userAgentOf(request)))
    throw badParameter(
      'This cluster has used transactions, so its backups and restores need the command of 0.12.0 or later',
    )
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
    of: word(
      'Rows with their objects, rows with digests of them, hints for owners that are down, or the committed transactions of the whole cluster.',
      ['rows', 'digests', 'kept', 'transactions'],
    ),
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
  errors: ['NOT_PASSED_ON', 'STORAGE_DAMAGED'],
  work({ exchange, query, sinceMs }) {
    refuseOldCommand(exchange)
    const { member, of = 'rows', from = new Uint8Array(0), to, timeout } = query
    const request = { member, of, from, to, deadlineMs: sinceMs + timeout }
    exchange.ask<CopiedRange>(
      (done) => exchange.server.database.copy(request, done),
      ({ page }) =>
        sendBuffered(exchange, OK, [...uncachedHeaders(ROWS_TYPE), ...memberHeader(exchange, member)], page),
    )
  },
})

export const listBucketProperties = defineRoute({
  method: 'GET',
  operation: 'backup',
  needs: 'admin',
  summary: 'The properties of all buckets that have some, and all indexes, for a backup',
  answers: {
    200: {
      description: 'Each with the properties that are set, as `PUT /v1/buckets/{bucket}` takes them.',
      content: inJson(
        object(
          {
            buckets: listOf(object({ bucket: TEXT, properties: { type: 'object' } })),
            indexes: listOf(INDEX_DEFINITION),
          },
          { transactions: { const: true, description: 'Present once the cluster has used transactions.' } },
        ),
      ),
    },
  },
  errors: ['NOT_READY'],
  work({ exchange }) {
    const buckets = exchange.server.database.savedBuckets()
    const indexes = exchange.server.database.indexes()?.map(definitionJson)
    const transactions = exchange.server.database.usesTransactions || undefined
    if (buckets === undefined || indexes === undefined) exchange.fail('NOT_READY')
    else sendJson(exchange, { buckets, indexes, transactions })
  },
})

export const recordBackup = defineRoute({
  method: 'POST',
  operation: 'backup',
  needs: 'admin',
  summary: 'Record that a whole backup has just ended',
  description: 'All members show it as `condition.lastBackup`, and in their metrics.',
  query: {
    overdue: number(
      'The age in seconds at which it counts as overdue; 0: never. Default: as before, and at first 26 hours.',
      0,
      limits.ttlSeconds,
      undefined,
    ),
    ended: number(
      'No backup has just ended. If the cluster has had none, it takes this time, in milliseconds since 1970: that of the backup which it was restored from, or 0 after a failed backup.',
      0,
      LAST_TIME_MS,
      undefined,
    ),
    restoredFrom: hexId('The id of the cluster whose backup has just been restored here in full.'),
    timeout: TIMEOUT,
  },
  admits: true,
  answers: { 204: { description: 'Recorded.' } },
  work({ exchange, query, sinceMs }) {
    const { overdue: overdueSeconds, ended: endedMs, restoredFrom, timeout } = query
    const record = { overdueSeconds, endedMs, restoredFrom, deadlineMs: sinceMs + timeout }
    exchange.ask<Recorded>(
      (done) => exchange.server.database.recordBackup(record, done),
      () => exchange.send(NO_CONTENT, jsonHeaders().slice(2)),
    )
  },
})

const BUCKET_NAME = queryComponent('parameter bucket', 1, limits.bucketBytes)

/** What both kinds of restore say about themselves. */
const RESTORE_QUERY = {
  backup: hexId('For the audit log: the id of the backup.'),
  prefix: rawText('For the audit log: the prefix to which the restore is limited, percent-encoded.'),
  dryRun: flag('Only count, and write nothing.', false),
  timeout: TIMEOUT,
}

/** Equal for all requests of one restore, so that the audit log folds them into one line. */
function auditedRestore(
  query: { backup?: string | undefined; prefix?: string | undefined; dryRun: boolean },
  bucket: Uint8Array | undefined,
) {
  return {
    backup: query.backup,
    bucket: bucket && auditedName(bucket),
    prefix: query.prefix && auditedName(keyBoundIn(query.prefix, 'prefix', false)),
    dryRun: query.dryRun || undefined,
  }
}

function bucketIn(text: string): Uint8Array {
  const bucket = decodePercent(text, 0, text.length, BUCKET_NAME)
  refuseReservedBucket(bucket)
  return bucket
}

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
    bucket: rawText('For the audit log: the bucket to which the restore is limited, percent-encoded.'),
    ...RESTORE_QUERY,
  },
  body: rowsBody(false),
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
    refuseOldCommand(exchange)
    const { member, history: mark, reaped, floor: atomicFloor, timeout } = query
    if (atomicFloor !== undefined && member !== undefined)
      throw badParameter('The parameter floor is for the whole cluster, and is not given with member')
    const what = auditedRestore(query, query.bucket === undefined ? undefined : bucketIn(query.bucket))
    if (exchange.audited !== undefined && query.backup !== undefined)
      exchange.audited.what = { ...what, reaped }
    const request = {
      ...(what.dryRun && { isDryRun: true }),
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

export const overwriteKeys = defineRoute({
  method: 'POST',
  operation: 'restore',
  needs: 'admin',
  isPart: true,
  summary: 'Make keys read as in rows of a backup, by new writes',
  description:
    'Each key is read from a strict quorum, and written with that context if it differs. A row without an object deletes its key. The same rows may be sent again.',
  query: {
    bucket: rawText('The bucket to write to, percent-encoded. Required without `allBuckets`.'),
    allBuckets: flag('Write each row to the bucket that it is from.', false),
    values: word('keep: write only keys that have no value.', ['replace', 'keep'], 'replace'),
    writtenAfter: number(
      'Only keys that were written or deleted after this time, in milliseconds since 1970, or are gone without a trace.',
      0,
      LAST_TIME_MS,
      undefined,
    ),
    undated: word(
      'With `writtenAfter`. keep: keys that are gone without a trace stay deleted.',
      ['restore', 'keep'],
      'restore',
    ),
    writtenBefore: number(
      'Only keys that were last written before this time, in milliseconds since 1970, or have no value.',
      0,
      LAST_TIME_MS,
      undefined,
    ),
    ...RESTORE_QUERY,
  },
  body: rowsBody(true),
  admits: true,
  answers: {
    200: {
      description: 'What has become of each row.',
      content: inJson(
        object(
          {
            effects: listOf(
              { enum: [...EFFECTS, 'failed'] },
              'In the order of the rows. Send those again that have failed.',
            ),
          },
          {
            undated: {
              ...COUNT,
              description:
                'With `writtenAfter`: how many keys were gone without a trace, so that their time of deletion is unknown. Absent if none.',
            },
            spared: {
              ...COUNT,
              description: 'How many keys stay because of `writtenBefore`. Absent if none.',
            },
            code: { ...TEXT, description: 'The code of the error that `reason` describes.' },
            reason: {
              ...TEXT,
              description: 'Why a row has failed. Absent if only the time was too short for it.',
            },
          },
        ),
      ),
    },
  },
  work({ exchange, query, body: rows, sinceMs }) {
    refuseOldCommand(exchange)
    const { server, audited } = exchange
    const { values, writtenAfter: writtenAfterMs, writtenBefore: writtenBeforeMs } = query
    if (query.allBuckets && query.bucket !== undefined)
      throw badParameter('Give only one of bucket and allBuckets')
    const bucket = query.allBuckets ? undefined : bucketIn(query.bucket ?? '')
    if (bucket === undefined) for (const { rowKey } of rows) refuseReservedBucket(bucketNameOf(rowKey))
    else if (bucket.length > limits.atomicBucketBytes && rows.some(({ rowKey }) => isAtomicRowKey(rowKey)))
      throw badParameter(`The name of a bucket of atomic keys has at most ${limits.atomicBucketBytes} bytes`)
    const what = {
      ...auditedRestore(query, bucket),
      values,
      writtenAfter: writtenAfterMs === undefined ? undefined : new Date(writtenAfterMs).toISOString(),
      undated: query.undated === 'keep' ? 'keep' : undefined,
      prune: rows.some(({ object }) => object.length === 0) || undefined,
      atomic: rows.some(({ rowKey }) => isAtomicRowKey(rowKey)) || undefined,
    }
    if (audited !== undefined) audited.what = what
    const request = {
      ...{ bucket, rows, writtenAfterMs, writtenBeforeMs },
      keepsUndated: query.undated === 'keep',
      keepsValues: values === 'keep',
      isDryRun: query.dryRun,
      deadlineMs: sinceMs + query.timeout,
    }
    exchange.ask<Overwritten>(
      withCallback(server, 'restore', () => overwrite(server, request)),
      ({ effects, undated, spared, failure }) => {
        const reason = failure && `${failure.code}: ${failure.message ?? ERRORS[failure.code].sentence}`
        sendJson(exchange, {
          effects,
          undated: undated || undefined,
          spared: spared || undefined,
          code: failure?.code,
          reason,
        })
      },
    )
  },
})

function rowsBody(takesDeletes: boolean) {
  const read = (body: Uint8Array) => rowsIn(body, takesDeletes)
  return { what: 'A batch of rows', maxBytes: limits.restoredBytes, content: ROWS, read }
}

/** Validates all rows before any is written. */
function rowsIn(body: Uint8Array, takesDeletes: boolean): readonly CopiedRow[] {
  try {
    const rows = decodeRows(body)
    if (rows.length > limits.restoredRows)
      throw new WireError(`${rows.length} rows are more than ${limits.restoredRows}`)
    for (const row of rows) checkRow(row, takesDeletes)
    return rows
  } catch (error) {
    if (!(error instanceof WireError)) throw error
    throw new RotundaError(
      'BAD_PARAM',
      `The body is not a batch of rows: ${error.message}; nothing was written.`,
    )
  }
}

function checkRow({ rowKey, object }: CopiedRow, takesDeletes: boolean): void {
  const { bucket, key } = isWhole(rowKey) ? splitRowKey(rowKey) : NO_KEY
  if (
    key.length === 0 ||
    key.length > limits.keyBytes ||
    !(makeRowKey(bucket, key).equals(rowKey) || makeRowKey(bucket, key, false).equals(rowKey))
  )
    throw new WireError('a row key is not that of its bucket and key')
  if (takesDeletes && object.length === 0) return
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
