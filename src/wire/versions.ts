/**
 * Which versions this build speaks, of two things that change each in its own time:
 *
 *   wire      what nodes say to each other. Two nodes use the highest that both speak, and no node uses one that some member does not
 *             speak. It falls again when a member goes back to an earlier build.
 *   storage   what is on the disks: rows, and the node's own records. Rows travel as they lie, so nobody writes a version before every
 *             member can read it; and what was written stays, so this one never falls.
 *
 * A build that changes either one raises the highest version here, keeps what it did before under the lower ones, and asks which
 * one is in use (docs/protocol.md). The lowest goes up when what it stood for is taken out.
 */
export interface VersionRange {
  readonly min: number
  readonly max: number
}

export interface SupportedVersions {
  readonly wire: VersionRange
  readonly storage: VersionRange
}

/**
 * Wire 2: gossip of what differs (messages 27 and 28) instead of whole states; `all` of a forwarded request is 255.
 * Wire 3: requests that are meant for another member are passed on to it (messages 56 to 58). Nobody else hears of it, so what these two nodes speak decides alone.
 * Wire 4: a forwarded put may replace what its coordinator reads. The same holds.
 * Wire 5: contexts name the operations that they cover, and versions carry them. Contexts go by what two nodes speak; versions carry nothing before all members know of it.
 * Wire 6: members tell each other of API tokens (messages 30 and 31). What two nodes speak decides alone.
 * Wire 7: members may be made of several processes. None is before all members know of it.
 * Wire 8: the further ones are reached at the addresses of their member (core-address.ts). No new one is before all members know of it.
 * Wire 9: versions have ends, and buckets `ttlSeconds` and `resolve` (message 60). None is written before all members speak it.
 */
export const SPEAKS: SupportedVersions = { wire: { min: 1, max: 9 }, storage: { min: 1, max: 1 } }

/** From this wire version on gossip tells what differs. */
export const WIRE_OF_DELTA_GOSSIP = 2

/** From this wire version on a member takes requests that another one passes on. */
export const WIRE_OF_MEMBER_PROXY = 3

/** From this wire version on a put that replaces what is there is forwarded as what it is. */
export const WIRE_OF_REPLACING = 4

/** From this wire version on contexts may hold fingerprints of operations. */
export const WIRE_OF_FINGERPRINTS = 5

/** From this wire version on members tell each other of API tokens. */
export const WIRE_OF_TOKENS = 6

/** From this wire version on a member may be made of several processes. */
export const WIRE_OF_CORES = 7

/** From this wire version on all processes of a member are reached at its addresses. */
export const WIRE_OF_CORE_ADDRESSES = 8

/** From this wire version on members hide and remove expired values. */
export const WIRE_OF_EXPIRY = 9

/** From this wire version on a new API token is proposed to an arbiter (message 75). */
export const WIRE_OF_TOKEN_PROPOSALS = 9

/** From this wire version on a member honours scopes for one bucket (`read=BUCKET`). */
export const WIRE_OF_EXACT_SCOPES = 9

/** From this wire version on members tell the names of their buckets (messages 80 and 81). */
export const WIRE_OF_BUCKET_NAMES = 9

/** From this wire version on a page of keys marks those with conflicts. */
export const WIRE_OF_CONFLICT_MARKS = 9

/** What a member speaks whose facts do not say. */
export const FIRST: SupportedVersions = { wire: { min: 1, max: 1 }, storage: { min: 1, max: 1 } }

/** As a handshake's Hello has them. */
export function announced({ wire, storage }: SupportedVersions) {
  const [wireMin, wireMax, storageMin, storageMax] = [wire.min, wire.max, storage.min, storage.max]
  return { wireMin, wireMax, storageMin, storageMax }
}

export function sameRanges(a: SupportedVersions, b: SupportedVersions): boolean {
  return rangeText(a.wire) === rangeText(b.wire) && rangeText(a.storage) === rangeText(b.storage)
}

/** The highest version that both speak, or undefined. */
export function highestCommon(a: VersionRange, b: VersionRange): number | undefined {
  const highest = Math.min(a.max, b.max)
  return highest >= Math.max(a.min, b.min) ? highest : undefined
}

/** Who says what it speaks, for people. */
export interface Announced {
  readonly name: string
  readonly build: string
  readonly speaks: SupportedVersions
}

/** Why these two cannot talk, in a sentence of the first; undefined where they can. */
export function mismatch(own: Announced, other: Announced): string | undefined {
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

export function rangeText({ min, max }: VersionRange): string {
  return min === max ? `${min}` : `${min} to ${max}`
}

function named({ name, build }: Announced): string {
  return build === '' ? name : `${name} (Rotunda ${build})`
}
