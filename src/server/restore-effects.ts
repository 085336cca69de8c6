/** What a restore changes for readers of a key. The command and the server judge by the same rules. */
import { liveCount, type Sibling } from '../kernel/index.js'
import { mergedRow } from '../protocol/backups/merged-row.js'
import { visibleVersions } from '../protocol/documents/versions.js'
import { versionsOf } from './values.js'

/**
 * - `returned`, `changed`, `removed`: it reads differently afterwards. It was missing, had other values, or is missing now.
 * - `same`: it reads as in the backup already.
 * - `deleted`, `newer`: it stays missing, or keeps what was written since.
 * - `expired`: the backup's value has expired, and replaces nothing.
 */
export const EFFECTS = ['returned', 'changed', 'removed', 'same', 'deleted', 'newer', 'expired'] as const
export type RestoreEffect = (typeof EFFECTS)[number]

export interface ShownValue extends Pick<Sibling, 'value' | 'attributes'> {
  /** Undefined or 0: never. */
  readonly expiryMs: number | undefined
  /** When it was written. An atomic value has no such time. */
  readonly wallMs?: number
}

/** The values that a read of the stored object gives. `newest` is the bucket's `resolve: newest`. */
export function shownIn(object: Uint8Array | undefined, nowMs: number, newest: boolean): readonly Sibling[] {
  return object === undefined || object.length === 0
    ? []
    : versionsOf(visibleVersions(object, nowMs, newest)).live
}

/** Compares values, attributes and expiry times, in any order. */
export function readAlike(one: readonly ShownValue[], other: readonly ShownValue[]): boolean {
  const isIn = (values: readonly ShownValue[]) => (wanted: ShownValue) =>
    values.some(
      ({ value, attributes, expiryMs = 0 }) =>
        expiryMs === (wanted.expiryMs ?? 0) &&
        Buffer.compare(value, wanted.value) === 0 &&
        Buffer.compare(attributes, wanted.attributes) === 0,
    )
  return one.every(isIn(other)) && other.every(isIn(one))
}

/** How many of the versions' write times lie after that of each. Versions of one millisecond have one age. */
export function agesOf(versions: readonly ShownValue[]): number[] {
  const times = [...new Set(versions.map(({ wallMs = 0 }) => wallMs))].sort((a, b) => b - a)
  return versions.map(({ wallMs = 0 }) => times.indexOf(wallMs))
}

/** Like `readAlike`, but equal siblings are counted, and their order in time matters. Merges go by both. */
export function isCopyOf(one: readonly ShownValue[], other: readonly ShownValue[]): boolean {
  if (one.length !== other.length) return false
  const [ages, otherAges] = [agesOf(one), agesOf(other)]
  const unmatched = new Set(other.keys())
  return one.every((version, at) => {
    const match = [...unmatched].find((i) => ages[at] === otherAges[i] && readAlike([version], [other[i]!]))
    return match !== undefined && unmatched.delete(match)
  })
}

/** For a key that reads differently afterwards. */
export function changeOf(before: readonly ShownValue[], after: readonly ShownValue[]): RestoreEffect {
  if (before.length === 0) return 'returned'
  return after.length === 0 ? 'removed' : 'changed'
}

/** The effect of merging a backup's object into the present one. */
export function effectOfMerge(
  saved: Uint8Array,
  present: Uint8Array | undefined,
  nowMs: number,
  newest: boolean,
): RestoreEffect {
  const wanted = shownIn(saved, nowMs, newest)
  const before = shownIn(present, nowMs, newest)
  const after = present === undefined ? wanted : shownIn(mergedRow(saved, present), nowMs, newest)
  if (!readAlike(before, after)) return changeOf(before, after)
  if (wanted.length === 0 && liveCount(saved) > 0) return 'expired'
  if (readAlike(before, wanted)) return 'same'
  return before.length === 0 ? 'deleted' : 'newer'
}
