/**
 * Gives the concurrent versions of a document one expiry, the latest that still holds (named-expiry.ts). Each version expires
 * by itself, so one that ended early would take its changes out of a document that lives on. A put that has only kept its
 * expiry follows touches and other puts likewise (replica/lineage.ts).
 *
 * A later expiry is stored, and merges like a touch. An earlier one cannot be, since a merge keeps the later of two. So
 * readers, changes and the removal of expired values each work it out from the siblings.
 *
 * A version that has missed a delete is of an earlier life, and extends nothing. If the delete leaves nothing of it, it is
 * dropped: it would show again when the others have expired.
 */
import { LAST_TIME_MS } from '../../common/encoding/iso-time.js'
import {
  decodeObject,
  earliestExpiryMs,
  joinObjects,
  KernelError,
  rowExpiryMs,
  rowObject,
  type Sibling,
  siblingCount,
  touchObject,
  withExpiries,
  withoutExpired,
  withSiblings,
} from '../../kernel/index.js'
import { extendedEnds, mayLackTouch, shortenedEnds } from '../replica/lineage.js'
import { missedDeletes } from './deletes/missed-deletes.js'
import { isTouch } from './deletes/tombstone.js'
import { markOf, NEVER_MS } from './document.js'
import { replacedEnds } from './named-expiry.js'
import { documentIn, documentsAmong, isDocument } from './origins.js'

/** Changes the row in the first `length` bytes in place, and returns its new length. */
export function shareExpiry(buffer: Uint8Array, length: number): number {
  const object = rowObject(buffer.subarray(0, length))
  const shared = withSharedExpiry(object)
  if (shared !== object) object.set(shared)
  return length - object.length + shared.length
}

/** The same bytes if there is nothing to share; else a copy that is no longer. */
export function withSharedExpiry(stored: Uint8Array): Uint8Array {
  const isShared = hasSiblingsThatExpire(stored)
  if (!isShared && !mayLackTouch(stored)) return stored
  const object = withEnds(stored, extendedEnds(stored))
  return isShared ? sharedByDocument(object) : object
}

/** The object as readers and changes take it, with the expiry that each version has by now. It must never be merged. */
export function withTrueExpiry(stored: Uint8Array): Uint8Array {
  const shared = withSharedExpiry(stored)
  const shortened = withEarlierEnds(shared)
  return shortened === shared ? shared : sharedByDocument(shortened)
}

/** The kernel's `withoutExpired`, which also takes the versions whose expiry a sibling has shortened. */
export function withoutEnded(object: Uint8Array, nowMs: number, newest: boolean): Uint8Array {
  const shortened = withEarlierEnds(object)
  const left = withoutExpired(shortened, nowMs, newest)
  if (shortened === object) return left
  const kept = new Set(decodeObject(left).siblings.map(({ dot }) => markOf(dot)))
  return withSiblings(object, ({ dot }) => kept.has(markOf(dot)))
}

function hasSiblingsThatExpire(object: Uint8Array): boolean {
  return siblingCount(object) > 1 && earliestExpiryMs(object) > 0
}

function withEarlierEnds(object: Uint8Array): Uint8Array {
  return hasSiblingsThatExpire(object)
    ? withEnds(object, earlierEnds(object, decodeObject(object).siblings))
    : object
}

/** By `markOf` the dots. */
function earlierEnds(object: Uint8Array, siblings: readonly Sibling[]): Map<number, number> {
  const [first, ...others] = siblings.filter(({ tombstone }) => !tombstone)
  if (others.every(({ expiryMs }) => expiryMs === first!.expiryMs)) return new Map()
  const ends = shortenedEnds(object)
  for (const [mark, endMs] of replacedEnds(siblings, siblings.filter(isTouch))) ends.set(mark, endMs)
  return ends
}

function withEnds(object: Uint8Array, ends: ReadonlyMap<number, number>): Uint8Array {
  if (ends.size === 0) return object
  return withExpiries(object, ({ dot }) => {
    const endMs = ends.get(markOf(dot))
    return endMs && (endMs === NEVER_MS ? LAST_TIME_MS : endMs)
  })
}

function sharedByDocument(stored: Uint8Array): Uint8Array {
  const { siblings } = decodeObject(stored)
  if (!siblings.some(isDocument)) return stored
  const missed = missedDeletes(siblings)
  const lost = missed.find(({ isLost }) => isLost)?.old
  if (lost) return withSharedExpiry(withSiblings(stored, ({ dot }) => markOf(dot) !== markOf(lost.dot)))
  const touches = siblings.filter(isTouch)
  const values = siblings.filter(({ tombstone }) => !tombstone)
  const newestMs = Math.max(...values.map(({ wallMs }) => wallMs))
  const sinceMs = Math.min(newestMs, ...touches.map(({ wallMs }) => wallMs))
  // A touch would extend a put beside the document too.
  const living = livingAt(sinceMs, values)
  const [versions] = documentsAmong([...living, ...siblings.filter(({ tombstone }) => tombstone)])
  if (versions?.siblings.length !== living.length) return stored
  const object = touches.reduce(
    (touched, { wallMs, expiryMs }) => touchObject(touched, Math.min(wallMs, newestMs), expiryMs!),
    stored,
  )
  const informed = values.filter((value) => !missed.some(({ old }) => old === value))
  const earlier = earlierEnds(stored, siblings)
  const ends = (informed.length > 0 ? informed : values).map(
    ({ dot, expiryMs }) => earlier.get(markOf(dot)) ?? expiryMs ?? LAST_TIME_MS,
  )
  // A version that had expired before the newest was written stays expired, since the document has started anew.
  // A touch cannot remove an expiry. Readers are shown none, as long as one version has none.
  return touchObject(object, newestMs, Math.max(...ends))
}

function livingAt(nowMs: number, values: readonly Sibling[]): Sibling[] {
  return values.filter(({ expiryMs }) => expiryMs === undefined || expiryMs > nowMs)
}

/**
 * What a replica merges into its row in place of `incoming`. A touch of a JSON object that was put leaves no tombstone, which would
 * be a sibling. So where the touched put meets the first change that has replaced it, the document gets its expiry.
 */
export function withTouchOfPut(row: Uint8Array, incoming: Uint8Array): Uint8Array {
  if (row.length === 0 || incoming.length === 0 || rowExpiryMs(row) === 0) return incoming
  const own = rowObject(row)
  const touched = touchedLike(own, incoming) ?? touchedLike(incoming, own)
  return (touched && joinObjects(touched, incoming)) ?? incoming
}

function touchedLike(object: Uint8Array, other: Uint8Array): Uint8Array | undefined {
  try {
    const values = decodeObject(object).siblings.filter(({ tombstone }) => !tombstone)
    if (values.length === 0 || !values.every(isDocument)) return undefined
    for (const put of decodeObject(other).siblings) {
      const { dot, expiryMs, tombstone } = put
      if (tombstone || expiryMs === undefined || isDocument(put)) continue
      const began = values
        .flatMap((value) => documentIn(value)?.puts ?? [])
        .find(({ id }) => id === markOf(dot))
      if (began !== undefined && began.expiryMs < expiryMs)
        return touchObject(object, Math.max(...values.map(({ wallMs }) => wallMs)), expiryMs)
    }
    return undefined
  } catch (error) {
    // The merge refuses malformed objects.
    if (error instanceof KernelError) return undefined
    throw error
  }
}
