/**
 * Writes that build on a read which no longer holds. An update has only the fields that its client changed, so after a
 * delete it would leave a fragment. A context names versions and not fields, so after a change a delete would remove nothing.
 */
import type { Failure } from '../../../common/errors.js'
import { limits } from '../../../common/limits.js'
import {
  coveredBy,
  coversContext,
  decodeObject,
  liveCount,
  liveCovered,
  objectClock,
  type Sibling,
} from '../../../kernel/index.js'
import { type Change, parseExpiry } from '../change.js'
import { creatorsOf, hasMissedDelete } from '../deletes/deletes.js'
import { type Document, NEVER_MS } from '../document.js'
import { storedLife } from '../lives.js'
import { isDocument } from '../origins.js'
import { visibleVersions } from '../versions.js'
import { Seen } from './update.js'

export const STALE_READ: Failure = { status: 'error', code: 'STALE_READ' }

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

const BEHIND_READ: Failure = {
  status: 'error',
  code: 'QUORUM_UNMET',
  message: 'The nodes that answered do not have the document that this update has read; nothing was written.',
  begun: false,
}

/** What the coordinator of a change has found. */
export interface Stored {
  /** Empty if the key is unknown. */
  readonly object: Uint8Array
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

/** The refusal of an update whose read, with this context, was of another life than the stored one (lives.ts). */
export function refusalForLife(context: Uint8Array, { update }: Change, stored: Stored): Failure | undefined {
  const { object, document, exists, isInformed, nowMs } = stored
  const life = storedLife(object.length === 0 ? object : objectClock(object), context)
  const seen = new Seen(document, update?.seen ?? '')
  const creators = creatorsOf(document)
  // Of two concurrent deletes, the version vector keeps only the higher number.
  if (life === 'later' || hasMissedDelete(seen.creators, creators)) return GONE_SINCE_READ
  if (life === 'unrelated' && isInformed)
    return mayBeCollected(seen.begunMs, stored) ? GONE_SINCE_READ : BEHIND_READ
  if (exists)
    return life === 'earlier' && !isInformed && !hasMissedDelete(creators, seen.creators)
      ? BEHIND_READ
      : undefined
  const hasAllRead = life === 'same' && coversContext(object, context) === 1
  return hasAllRead || (isInformed && hasExpired(update?.expiresAt, nowMs)) ? GONE_SINCE_READ : undefined
}

/**
 * False if the document that was read must still be on its way here: it is too young for GC, or this one is older. So
 * clocks decide only whether the update is worth a retry.
 */
function mayBeCollected(begunMs = 0, { document, exists, nowMs }: Stored): boolean {
  const sinceMs = Math.min(document.begunMs, ...document.puts.map(({ wallMs }) => wallMs || NEVER_MS))
  return nowMs - begunMs > limits.gcAfterMs && !(exists && sinceMs <= begunMs)
}

export function hasExpired(expiresAt: string | undefined, nowMs: number): boolean {
  return (parseExpiry(expiresAt) ?? Number.POSITIVE_INFINITY) <= nowMs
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
