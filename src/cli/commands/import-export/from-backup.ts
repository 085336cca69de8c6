/** `rotunda export BUCKET --from DIR`: the keys of a bucket as a backup has them, without a cluster. */

import { RANGES } from '../../../backup/files/range-file.js'
import { rowsOfBucket, type StoredBackup } from '../../../backup/files/stored-backup.js'
import { RowSorter } from '../../../backup/sorted-rows.js'
import type { Settings } from '../../../config/settings.js'
import { splitRowKey } from '../../../kernel/index.js'
import { atomicValueOf } from '../../../protocol/atomic/register.js'
import { atomicExpiry } from '../../../server/atomic.js'
import { attributeFields } from '../../../server/attribute-fields.js'
import { shownIn } from '../../../server/restore-effects.js'
import { expiresAt } from '../../../server/values.js'
import type { Entry } from './entry.js'

function liveAtomicValue(object: Uint8Array) {
  const current = atomicValueOf(object)
  if (current === undefined) return []
  const expiryMs = atomicExpiry(current)
  return expiryMs !== undefined && expiryMs <= Date.now() ? [] : [{ ...current, expiryMs }]
}

/** In key order, and without values that have expired by now. Throws Fault before the first if a file is damaged. */
export async function* entriesOfBackup(
  backup: StoredBackup,
  bucket: string,
  range: Settings,
): AsyncGenerator<Entry> {
  const isOfBucket = rowsOfBucket(bucket, range.prefix, range.atomic)
  const [start, end] = [range.start, range.end].map((text) => (text ? Buffer.from(text) : undefined))
  const isInRange = (key: Uint8Array) =>
    (start === undefined || start.compare(key) <= 0) && (end === undefined || end.compare(key) > 0)
  const newest =
    backup.manifest.buckets?.find((one) => one.bucket === bucket)?.properties.resolve === 'newest'
  // A backup is in the order of hashes.
  const sorter = new RowSorter(range.reverse)
  try {
    for (let first = 0; first < RANGES; first++)
      for await (const page of backup.rows(first)) {
        const rows = page
          .filter(isOfBucket)
          .map(({ rowKey, object }) => ({ rowKey: splitRowKey(rowKey).key, object }))
        await sorter.add(rows.filter(({ rowKey }) => isInRange(rowKey)))
      }
    let left = range.limit ?? Number.POSITIVE_INFINITY
    for await (const page of sorter.sorted())
      for (const { rowKey: key, object } of page) {
        const shown = range.atomic ? liveAtomicValue(object) : shownIn(object, Date.now(), newest)
        const versions = shown.map((sibling) => ({
          value: sibling.value,
          ...attributeFields(sibling),
          expiresAt: expiresAt(sibling.expiryMs),
        }))
        if (versions.length === 0) continue
        yield { key, versions }
        if (--left <= 0) return
      }
  } finally {
    await sorter.close()
  }
}
