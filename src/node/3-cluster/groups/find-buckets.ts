/** Finds the buckets with a grouped name of which this node has rows or hints. */
import { latin1 } from '../../../common/encoding/bytes.js'
import { isGroupedBucket } from '../../../common/groups.js'
import { limits } from '../../../common/limits.js'
import { splitRowKey } from '../../../kernel/index.js'
import { successor } from '../../1-base/storage/format.js'
import type { StorageGuard } from '../../1-base/storage/index.js'

const FIRST = new Uint8Array(0)
const AFTER_ALL_NAMES = new Uint8Array(256).fill(0xff)

/** Undefined if a scan has failed. It stops beyond `limits.ungroupedBuckets`. */
export function findGroupedNames(
  guard: Pick<StorageGuard, 'scanBuckets' | 'scanRecords'>,
  done: (buckets: Uint8Array[] | undefined) => void,
): void {
  const names = new Set<string>()
  const note = (bucket: Uint8Array) => {
    if (isGroupedBucket(bucket) && names.size <= limits.ungroupedBuckets) names.add(latin1(bucket))
  }
  const inRows = (from: Uint8Array): void =>
    guard.scanBuckets({ from, to: AFTER_ALL_NAMES, limit: limits.listPageBuckets }, (found) => {
      if (found === undefined) return done(undefined)
      for (const { bucket } of found) note(bucket)
      if (found.length > 0 && names.size <= limits.ungroupedBuckets) inRows(successor(found.at(-1)!.bucket))
      else done([...names].map((name) => Buffer.from(name, 'latin1')))
    })
  const inHints = (from: Uint8Array): void =>
    guard.scanRecords('fallback', { from, maxRows: limits.storageScanRows }, ({ records, next, failed }) => {
      if (failed) return done(undefined)
      for (const { key, value } of records) if (value !== 'unreadable') note(splitRowKey(key).bucket)
      if (next === undefined) inRows(FIRST)
      else inHints(next)
    })
  // Hints first, because they become rows.
  inHints(FIRST)
}
