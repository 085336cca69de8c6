/** `rotunda export BUCKET --from DIR`: the keys of a bucket as a backup has them, without a cluster. */

import { RANGES } from '../../../backup/files/range-file.js'
import { rowsOfBucket, type StoredBackup } from '../../../backup/files/stored-backup.js'
import { RowSorter } from '../../../backup/sorted-rows.js'
import type { Settings } from '../../../config/settings.js'
import { splitRowKey } from '../../../kernel/index.js'
import { atomicValueOf } from '../../../protocol/atomic/register.js'
import { resolvesNewest } from '../../../protocol/backups/bucket-list.js'
import { visibleVersions } from '../../../protocol/documents/versions.js'
import { atomicExpiry } from '../../../server/atomic.js'
import { attributeFields } from '../../../server/attribute-fields.js'
import { expiresAt, versionsOf } from '../../../server/values.js'
import { otherKindText } from '../../remote/other-kind.js'
import type { Read } from './entry.js'

function liveAtomicValue(object: Uint8Array) {
  const current = atomicValueOf(object)
  if (current === undefined) return []
  const expiryMs = atomicExpiry(current)
  return expiryMs !== undefined && expiryMs <= Date.now() ? [] : [{ ...current, expiryMs }]
}

function readOf(object: Uint8Array, isAtomic: boolean, newest: boolean): Read {
  const { live, tombstones } = isAtomic
    ? { live: liveAtomicValue(object), tombstones: [] }
    : versionsOf(visibleVersions(object, Date.now(), newest))
  const versions = live.map((sibling) => ({
    value: sibling.value,
    ...attributeFields(sibling),
    expiresAt: expiresAt(sibling.expiryMs),
    writtenAt: 'wallMs' in sibling ? new Date(sibling.wallMs).toISOString() : undefined,
  }))
  return { versions, tombstones: tombstones.length }
}

/** In key order, and without values that have expired by now. Throws Fault before the first if a file is damaged. */
export async function* entriesOfBackup(
  backup: StoredBackup,
  bucket: string,
  range: Settings,
  notes: Set<string>,
): AsyncGenerator<{ key: Uint8Array; read: Read }> {
  const isOfOtherKind = rowsOfBucket(bucket, range.prefix, !range.atomic)
  const isOfBucket = rowsOfBucket(bucket, range.prefix, range.atomic)
  const [start, end] = [range.start, range.end].map((text) => (text ? Buffer.from(text) : undefined))
  const isInRange = (key: Uint8Array) =>
    (start === undefined || start.compare(key) <= 0) && (end === undefined || end.compare(key) > 0)
  const newest = resolvesNewest(backup.manifest.buckets, bucket)
  // A backup is in the order of hashes.
  await using sorter = new RowSorter(range.reverse)
  for (let first = 0; first < RANGES; first++)
    for await (const page of backup.rows(first)) {
      if (
        page.some(
          (row) => isOfOtherKind(row) && readOf(row.object, !range.atomic, newest).versions.length > 0,
        )
      )
        notes.add(otherKindText(bucket, range.atomic))
      const rows = page
        .filter(isOfBucket)
        .map(({ rowKey, object }) => ({ rowKey: splitRowKey(rowKey).key, object }))
      await sorter.add(rows.filter(({ rowKey }) => isInRange(rowKey)))
    }
  let left = range.limit ?? Number.POSITIVE_INFINITY
  for await (const page of sorter.sorted())
    for (const { rowKey: key, object } of page) {
      const read = readOf(object, range.atomic, newest)
      if (read.versions.length === 0) continue
      yield { key, read }
      if (--left <= 0) return
    }
}
