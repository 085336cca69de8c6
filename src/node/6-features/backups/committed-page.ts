/**
 * Lists committed transactions for a backup (protocol/backups/redo.ts). The merged rows of a record could show a commit
 * that was never chosen, which a listing with values does not.
 */
import type { Failure } from '../../../common/errors.js'
import { limits } from '../../../common/limits.js'
import type { CopiedRow } from '../../../formats/backup-rows.js'
import { ByteWriter } from '../../../formats/bytes.js'
import { atomicValueOf } from '../../../protocol/atomic/register.js'
import { encodeTouches, touchesOf } from '../../../protocol/backups/redo.js'
import type { LayoutSource } from '../../../protocol/groups/layout.js'
import { decodeRecord, STORED_RECORDS } from '../../../protocol/transactions/record.js'
import type { Recovery } from '../../../protocol/transactions/recovery.js'
import type { CopyRequest } from '../../1-base/api/administration.js'
import type { Listed, ListRequest } from '../../1-base/api/requests.js'

export interface RecordSource {
  list(request: ListRequest, done: (outcome: Listed | Failure) => void): void
  finish(id: Uint8Array, done: (outcome: Recovery | Failure) => void): void
}

export interface CommittedPage {
  readonly status: 'ok'
  /** The touches of each transaction, under its id and attempt: an id may be used again once its record has expired. */
  readonly rows: CopiedRow[]
  readonly next: Uint8Array | undefined
}

const FINISHES_AT_ONCE = 8
const NOTHING = new Uint8Array(0)

/** `from` is empty, or the `next` of the page before. All transactions of the page have written their keys. */
export function committedPage(
  records: RecordSource,
  membership: LayoutSource,
  { from, deadlineMs }: CopyRequest,
  done: (outcome: CommittedPage | Failure) => void,
): void {
  const range = { bucket: STORED_RECORDS, prefix: NOTHING, after: from.length > 0 ? from : undefined }
  records.list({ ...range, values: true, limit: limits.listPageKeys, deadlineMs }, (listed) => {
    if (listed.status === 'error') return done(listed)
    const [rows, open] = [[] as CopiedRow[], [] as Uint8Array[]]
    for (const [at, id] of listed.keys.entries()) {
      const record = decodeRecord(atomicValueOf(listed.objects![at])!.value)
      if (!('parts' in record)) continue
      const name = new ByteWriter(id.length + 8)
      name.raw(id)
      name.u53(record.attempt)
      rows.push({ rowKey: name.take(), object: encodeTouches(touchesOf(record, membership)) })
      if (record.state === 'committed') open.push(id)
    }
    finishAll(records, open, (failure) => done(failure ?? { status: 'ok', rows, next: listed.next }))
  })
}

function finishAll(records: RecordSource, ids: Uint8Array[], done: (failure?: Failure) => void): void {
  const some = ids.splice(0, FINISHES_AT_ONCE)
  if (some.length === 0) return done()
  let left = some.length
  let failure: Failure | undefined
  for (const id of some)
    records.finish(id, (outcome) => {
      if (outcome.status === 'error') failure = outcome
      if (--left > 0) return
      if (failure === undefined) finishAll(records, ids, done)
      else done(failure)
    })
}
