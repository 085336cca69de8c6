/**
 * Keeps a delete in force when the next document expires. That document has replaced the tombstone, so it is the only
 * record of the delete. A node that was down may still bring a version from before:
 *
 *     node that was down     owner: Anna, seenAt: 1      never expires
 *     delete, then set       code: 4711                  has expired          shown: neither Anna nor the code
 */
import {
  decodeObject,
  earliestExpiryMs,
  KernelError,
  liveCount,
  type Sibling,
  withTombstones,
} from '../../../kernel/index.js'
import { type Creator, markOf, NEVER_MS } from '../document.js'
import { documentIn, isDocument } from '../origins.js'
import { creatorsOf, hasMissedDelete, isConditionalPut } from './deletes.js'
import { carriedRemains } from './tombstone.js'

interface MissedDelete {
  /** The version that has missed a delete, and one that records it. */
  readonly old: Sibling
  readonly next: Sibling
  /** All that `old` adds is conditional, so the delete leaves nothing of it. */
  readonly isLost: boolean
}

export function missedDeletes(siblings: readonly Sibling[]): MissedDelete[] {
  const values = siblings.filter(isDocument)
  if (values.length < 2) return []
  const versions = values.flatMap((sibling) => {
    const document = documentIn(sibling)
    return document === undefined ? [] : { sibling, puts: document.puts, creators: creatorsOf(document) }
  })
  return versions.flatMap((old) =>
    versions.flatMap(({ sibling: next, creators }) => {
      if (!hasMissedDelete(old.creators, creators)) return []
      const isGone = ({ id, written }: Creator) =>
        creators.some((known) => known.id === id && known.deleted >= written) ||
        old.puts.some((put) => put.id === id && isConditionalPut(put))
      return { old: old.sibling, next, isLost: old.creators.every(isGone) }
    }),
  )
}

/** The expired versions that record a delete which a living one has missed. */
function expiredRecords(siblings: readonly Sibling[], nowMs: number): Sibling[] {
  const lives = ({ expiryMs = NEVER_MS }: Sibling) => expiryMs > nowMs
  return missedDeletes(siblings).flatMap(({ old, next }) => (lives(old) && !lives(next) ? next : []))
}

/** The object as readers and changes take it: such a version counts as a tombstone. It must never be merged. */
export function withExpiredAsRemains(object: Uint8Array, nowMs: number): Uint8Array {
  if (liveCount(object) < 2 || (earliestExpiryMs(object) || NEVER_MS) > nowMs) return object
  const marks = expiredRecords(decodeObject(object).siblings, nowMs).map(({ dot }) => markOf(dot))
  if (marks.length === 0) return object
  try {
    return withTombstones(object, (one) =>
      marks.includes(markOf(one.dot)) ? carriedRemains(one) : undefined,
    )
  } catch (error) {
    // A client may put any bytes under the type of documents.
    if (error instanceof KernelError) return object
    throw error
  }
}

/** True if expired versions must stay for their record of a delete. Like a tombstone, that waits for every member. */
export function needsDeleteRecord(
  siblings: readonly Sibling[],
  nowMs: number,
  isMemberMissing: boolean,
): boolean {
  if (!isMemberMissing) return expiredRecords(siblings, nowMs).length > 0
  const documents = siblings.filter(isDocument).flatMap((version) => documentIn(version) ?? [])
  return documents.some((document) => creatorsOf(document).some(({ deleted }) => deleted > 0))
}
