/**
 * The versions that this build supports. Two kinds change independently:
 *
 * - wire: messages between nodes. Two nodes use the highest that both support, and no node uses one that some member
 *   lacks. It falls again when a member is downgraded.
 * - storage: rows and the node's own records. Rows are sent in their stored form, so a version is written only when
 *   every member can read it. Written data stays, so this one never falls.
 *
 * A build that changes a format raises the highest version here, keeps the old behaviour for lower ones, and checks
 * which is in use (docs/internals/protocol.md). It also needs a new release (docs/internals/releasing.md).
 * Each release links with the one before it. The lowest wire version rises, and the code for lower ones is deleted, when
 * OLDEST_LINKED does.
 */
import { rangeText, type SupportedVersions, type VersionRange } from '../formats/version-ranges.js'

export const SPEAKS: SupportedVersions = { wire: { min: 20, max: 21 }, storage: { min: 1, max: 1 } }

/** The wire version that each feature needs. Once the lowest of SPEAKS reaches it, delete the row and its checks. */
export const WIRE_NEEDED = {
  /** Each flag of a forwarded write has one meaning, so an ordered put carries its content's digest and its age. */
  updateNames: 21,
  /** Atomic keys have holds, which every coordinator must heed. */
  transactions: 21,
  /** An index may have several fields. */
  severalFields: 21,
  /** A node on another host asks for the place of the member with its own name. Earlier sponsors give it unasked. */
  ownPlace: 21,
  /** The question for a page may carry the digest of the asker's own. */
  pageDigests: 21,
} as const

/** The first release with the lowest wire version of SPEAKS. */
export const OLDEST_LINKED = '0.11.0'

/** The ranges as fields of a Hello. */
export function announced({ wire, storage }: SupportedVersions) {
  const [wireMin, wireMax, storageMin, storageMax] = [wire.min, wire.max, storage.min, storage.max]
  return { wireMin, wireMax, storageMin, storageMax }
}

/** The highest version that both speak, or undefined. */
export function highestCommon(a: VersionRange, b: VersionRange): number | undefined {
  const highest = Math.min(a.max, b.max)
  return highest >= Math.max(a.min, b.min) ? highest : undefined
}

/** True for the wire version of a release before OLDEST_LINKED. */
export function isUnsupported(wire: number): boolean {
  return wire < SPEAKS.wire.min
}

/** A node and its versions, for error messages. */
export interface Announced {
  readonly name: string
  readonly build: string
  readonly speaks: SupportedVersions
}

/** A sentence on why the two nodes are incompatible; undefined if they are compatible. */
export function mismatch(own: Announced, other: Announced): string | undefined {
  if (isUnsupported(other.speaks.wire.max) && !isUnsupported(own.speaks.wire.min))
    return (
      `${other.name} runs ${other.build === '' ? 'an older release' : `Rotunda ${other.build}`}, and this release links with ${OLDEST_LINKED} or later. ` +
      `Upgrade every member to ${OLDEST_LINKED} first, or stop all members and start them with this release`
    )
  for (const what of ['wire', 'storage'] as const) {
    const [mine, theirs] = [own.speaks[what], other.speaks[what]]
    if (highestCommon(mine, theirs) !== undefined) continue
    const word = mine.max < theirs.min ? 'old' : 'new'
    return (
      `${named(own)} speaks ${what} version ${rangeText(mine)} and ${named(other)} ${rangeText(theirs)}: ` +
      `${own.name} is too ${word} for ${other.name}`
    )
  }
  return undefined
}

function named({ name, build }: Announced): string {
  return build === '' ? name : `${name} (Rotunda ${build})`
}
