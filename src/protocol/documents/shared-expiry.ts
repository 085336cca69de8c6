/**
 * Gives the concurrent versions of a document one expiry, the latest. Each version expires by itself, so one that ended
 * early would take its changes out of a document that lives on.
 */
import { LAST_TIME_MS } from '../../common/iso-time.js'
import { decodeObject, earliestExpiryMs, siblingCount, touchObject } from '../../kernel/index.js'
import { lastExpiryMs, newestOf, versionsWith } from './versions.js'

/**
 * Changes the object in place. This is a touch, so it merges like one. A version that had expired before the newest was
 * written stays expired, since the document may have started anew.
 */
export function shareExpiry(object: Uint8Array): void {
  if (siblingCount(object) < 2 || earliestExpiryMs(object) === 0) return
  const values = decodeObject(object).siblings.filter(({ tombstone }) => !tombstone)
  const newest = newestOf(values)!
  // A touch would extend a put beside the document too.
  if (versionsWith(newest, values).length < values.length) return
  // A touch cannot remove an expiry. Readers are shown none, as long as one version has none.
  object.set(touchObject(object, newest.wallMs, lastExpiryMs(values) ?? LAST_TIME_MS))
}
