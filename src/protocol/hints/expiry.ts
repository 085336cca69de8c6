/**
 * Expired values in hints. A hint for a member that is away cannot be replayed, so it must not stop their removal, and
 * it must give up their bytes too.
 *
 *     the owners agree on   v1 (ended)                the hint holds   v1 (ended)   or an older state: it agrees
 *     and will hold         no version, clock {v1}                     v1 (touched) or an unknown write: it objects
 *
 * A hint that agrees is merged with what the owners will hold, like with any later state of the key.
 */

import { limits } from '../../common/limits.js'
import {
  coversContext,
  type Dot,
  decodeClock,
  decodeObject,
  digestOf,
  liveCount,
  objectClock,
  siblingCount,
} from '../../kernel/index.js'
import type { Expiry, GcKey, Removal } from '../../wire/tombstone-gc.js'
import { withoutEnded } from '../documents/shared-expiry.js'
import { hasLaterTouch } from '../replica/lineage.js'

const NOTHING = new Uint8Array(0)

/** What members need to know of an owner's object to judge their hints. */
export function removalOf(object: Uint8Array, { expiryMs, newest }: Expiry): Removal {
  const left = withoutEnded(object, expiryMs, newest)
  if (left.length > limits.inlineObjectBytes && liveCount(left) > 0) return { left: NOTHING, versions: [] }
  const kept =
    siblingCount(left) === 0 ? undefined : new Set(decodeObject(left).siblings.map(({ dot }) => nameOf(dot)))
  // Copies, since views would keep the values in memory for the whole round.
  const versions = decodeObject(object).siblings.flatMap(({ dot, expiryMs }) =>
    expiryMs === undefined || kept?.has(nameOf(dot))
      ? []
      : [{ dot: { actor: new Uint8Array(dot.actor), counter: dot.counter }, expiryMs }],
  )
  return { left: new Uint8Array(left), versions }
}

/** True if the hinted object has no write that the owners lack, and no touch of a version that is to go. */
export function hintAgrees(hinted: Uint8Array, { digest, removal }: GcKey): boolean {
  if (removal === undefined) return false
  if (removal.left.length === 0) return Buffer.compare(digestOf(hinted), digest) === 0
  if (coversContext(removal.left, objectClock(hinted)) !== 1 || hasLaterTouch(hinted, removal.left))
    return false
  const ends = new Map(removal.versions.map(({ dot, expiryMs }) => [nameOf(dot), expiryMs]))
  const isTouched = (dot: Dot, expiryMs: number) => expiryMs > (ends.get(nameOf(dot)) ?? expiryMs)
  return !decodeObject(hinted).siblings.some(({ dot, expiryMs = 0 }) => isTouched(dot, expiryMs))
}

/** True if the key was written once, and expiry has removed that version. A delete would have left a tombstone and a second dot. */
export function isOnlyVersionExpired(object: Uint8Array): boolean {
  if (siblingCount(object) > 0) return false
  const [entry, another] = decodeClock(objectClock(object))
  return another === undefined && entry?.contiguous === 1 && entry.beyond.length === 0
}

function nameOf({ actor, counter }: Dot): string {
  return `${Buffer.from(actor).toString('latin1')}${counter}`
}
