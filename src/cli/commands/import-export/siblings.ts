/**
 * A line of an export has no write times, so the order of its versions tells which is the newest. An import writes them
 * one after the other, each at a later time.
 */
import { CODECS } from '../../../client/codecs.js'
import { canonicalText } from '../../../client/merges.js'
import { fieldsOf, type Version } from './entry.js'

/** The last one is the one that the client's `newest` chooses. */
export function oldestFirst(versions: readonly Version[]): readonly Version[] {
  if (versions.length < 2) return versions
  const order = (one = '', other = '') => Number(one > other) - Number(one < other)
  return versions.toSorted(
    (a, b) =>
      order(a.writtenAt, b.writtenAt) || order(tieText(a), tieText(b)) || order(fieldsOf(a), fieldsOf(b)),
  )
}

/** `newest` breaks a tie by the decoded values. The content type tells the likeliest codec. */
function tieText({ value, contentType = '' }: Version): string {
  const isIts = (type: string) => contentType.startsWith(type.split(';')[0]!)
  const codec = Object.values(CODECS).find((one) => isIts(one.contentType)) ?? CODECS.json
  try {
    return canonicalText(codec.decode(new Uint8Array(value)))
  } catch {
    return canonicalText(value)
  }
}

/** False if `shown` are the `written` versions, but their write times do not rise in that order. */
export function keepsOrder(written: readonly Version[], shown: readonly Version[]): boolean {
  // With another count the orders cannot be compared: siblings were resolved, have expired, or were added.
  if (shown.length !== written.length) return true
  return oldestFirst(shown).every(
    ({ value, writtenAt }, at, all) =>
      writtenAt !== all[at - 1]?.writtenAt && Buffer.compare(value, written[at]!.value) === 0,
  )
}

/** Exports before 0.7.0 had siblings in this order. */
export function isSortedAsText(versions: readonly Version[]): boolean {
  return versions.map(fieldsOf).every((text, at, all) => at === 0 || all[at - 1]! <= text)
}
