/** The versions that a member supports, as its stored facts have them. wire/versions.ts explains them. */

export interface VersionRange {
  readonly min: number
  readonly max: number
}

export interface SupportedVersions {
  readonly wire: VersionRange
  readonly storage: VersionRange
}

/** The versions of the first release. Stored facts of a member without versions mean these. */
export const FIRST: SupportedVersions = { wire: { min: 2, max: 2 }, storage: { min: 1, max: 1 } }

export function sameRanges(a: SupportedVersions, b: SupportedVersions): boolean {
  return rangeText(a.wire) === rangeText(b.wire) && rangeText(a.storage) === rangeText(b.storage)
}

export function rangeText({ min, max }: VersionRange): string {
  return min === max ? `${min}` : `${min} to ${max}`
}
