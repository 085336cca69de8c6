/**
 * Updates without the context of their read, which the HTTP API allows. They do not name the life that they have
 * read (lives.ts), so its end is inferred from dots, times and field names. That misses deletes beside a put. Add no cases.
 */
import { limits } from '../../../common/limits.js'
import { isRemoval } from '../../../common/values/removals.js'
import { type Change, hasReadDocument, isObject, type JsonObject } from '../change.js'
import { creatorsOf, hasMissedDelete } from '../deletes/deletes.js'
import type { Creator } from '../document.js'
import { memberText, nameText } from '../encoding/json-text.js'
import { isEmpty } from '../fields.js'
import type { ChangeOrder } from '../order.js'
import { documentIn, hasRemains } from '../origins.js'
import { hasExpired, type Stored } from './stale-reads.js'
import { Seen } from './update.js'

/** True if the document that an update read is known to be deleted or expired. Another may have begun since. */
export function isGoneSinceRead(change: Change, stored: Stored): boolean {
  const { update } = change
  if (update === undefined || !hasReadDocument(change)) return false
  const { document, isNew, tombstones, isInformed, nowMs } = stored
  if (!update.seen) return (isNew && isInformed) || isPutGone(update.from, stored)
  const seen = new Seen(document, update.seen)
  if (hasMissedDelete(seen.creators, creatorsOf(document))) return true
  const remains = tombstones.filter(hasRemains).flatMap((tombstone) => documentIn(tombstone) ?? [])
  if (remains.some((removed) => seen.isPartOf(removed))) return true
  const { begunMs = Number.POSITIVE_INFINITY } = seen
  if (!isNew && (document.origin !== 0 || document.begunMs <= begunMs)) return false
  if (seen.isPartOf(document)) return true
  // No trace is left. If the document is too young for GC, its first change has not yet reached a majority.
  return isInformed && (hasExpired(update.expiresAt, nowMs) || nowMs - begunMs > limits.gcAfterMs)
}

/** For the put of an update: without `seen`, a recorded delete cannot be told from one before the read. */
export function mayHaveMissedDelete(read: readonly Creator[], known: readonly Creator[]): boolean {
  return read.length === 0 && known.some(({ deleted }) => deleted > 0)
}

/** The read of a put has no `seen`. It counts as gone if a put was deleted, and none of the fields that were read is there. */
function isPutGone(read: JsonObject, { document: { origin, puts, root }, exists }: Stored): boolean {
  if (origin !== 0 || !puts.some(({ isDeleted }) => isDeleted)) return false
  const names = Object.keys(read)
  return !exists || (names.length > 0 && names.every((name) => isEmpty(root.fields.get(nameText(name)))))
}

/** True if the update of a document that is gone would have left no more, had it come just before that. */
export function losesNothing(
  { change: { update, ...others }, expiryMs }: ChangeOrder,
  nowMs: number,
): boolean {
  if (expiryMs === undefined && hasExpired(update!.expiresAt, nowMs) && Object.keys(others).length === 0)
    return true
  return addsNothing(update!.from, update!.to) && (Object.keys(others).length === 0 || isRemoval(others))
}

/** True if `to` has no field, value or member that `from` lacks. */
function addsNothing(from: JsonObject, to: JsonObject): boolean {
  return Object.entries(to).every(([name, made]) => {
    if (!Object.hasOwn(from, name)) return false
    const read = from[name]!
    if (isObject(read) && isObject(made)) return addsNothing(read, made)
    if (!Array.isArray(read) || !Array.isArray(made)) return memberText(read) === memberText(made)
    const members = new Set(read.map(memberText))
    return made.every((member) => members.has(memberText(member)))
  })
}
