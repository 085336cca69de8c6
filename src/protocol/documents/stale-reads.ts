/**
 * Writes that build on a read which no longer holds. An update has only the fields that its client changed, so after a
 * delete it would leave a fragment. A context names versions and not fields, so after a change a delete would remove nothing.
 */
import type { Failure } from '../../common/errors.js'
import { limits } from '../../common/limits.js'
import { coveredBy, decodeObject, liveCount, liveCovered, type Sibling } from '../../kernel/index.js'
import { type Change, hasReadDocument, isObject, type JsonObject, parseExpiry } from './change.js'
import { creatorsOf, hasMissedDelete } from './deletes.js'
import type { Document } from './document.js'
import { isEmpty } from './fields.js'
import { memberText, nameText } from './json-text.js'
import { documentIn, hasRemains, isDocument } from './origins.js'
import { Seen } from './update.js'
import { visibleVersions } from './versions.js'

export const GONE_SINCE_READ: Failure = {
  status: 'error',
  code: 'DOCUMENT_CHANGED',
  message: 'The document was deleted or has expired since this update read it; nothing was written.',
}

export const CHANGED_SINCE_READ: Failure = {
  status: 'error',
  code: 'DOCUMENT_CHANGED',
  message:
    'The document has changes that this context has not seen: read it again, or delete without a context; nothing was written.',
}

/** What the coordinator of a change has found. */
export interface Stored {
  readonly document: Document
  /** The key is missing, or all is replaced. */
  readonly isNew: boolean
  /** Readers are shown a document, or a JSON object that was put. */
  readonly exists: boolean
  readonly tombstones: readonly Sibling[]
  /** A majority of the owners was read, or one of this zone that knows the key. */
  readonly isInformed: boolean
  readonly nowMs: number
}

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

/** The read of a put has no `seen`. It counts as gone if a put was deleted, and none of the fields that were read is there. */
function isPutGone(read: JsonObject, { document: { origin, puts, root }, exists }: Stored): boolean {
  if (origin !== 0 || !puts.some(({ isDeleted }) => isDeleted)) return false
  const names = Object.keys(read)
  return !exists || (names.length > 0 && names.every((name) => isEmpty(root.fields.get(nameText(name)))))
}

export function hasExpired(expiresAt: string | undefined, nowMs: number): boolean {
  return (parseExpiry(expiresAt) ?? Number.POSITIVE_INFINITY) <= nowMs
}

/** True if `to` has no field, value or member that `from` lacks. */
export function addsNothing(from: JsonObject, to: JsonObject): boolean {
  return Object.entries(to).every(([name, made]) => {
    if (!Object.hasOwn(from, name)) return false
    const read = from[name]!
    if (isObject(read) && isObject(made)) return addsNothing(read, made)
    if (!Array.isArray(read) || !Array.isArray(made)) return memberText(read) === memberText(made)
    const members = new Set(read.map(memberText))
    return made.every((member) => members.has(memberText(member)))
  })
}

/** True if readers are shown a version of a document that the context does not cover. */
export function hasUnseenChanges(
  object: Uint8Array,
  context: Uint8Array,
  nowMs: number,
  newest: boolean,
): boolean {
  if (liveCovered(object, context) === liveCount(object)) return false
  const versions = decodeObject(visibleVersions(object, nowMs, newest)).siblings.filter(isDocument)
  return coveredBy(context, versions).length < versions.length
}
