/**
 * A key's *group* is its beginning, up to and with its first slash. A bucket whose name ends in `@grouped` places each
 * key by the hash of its group, so that one set of owners has all of a group. Nodes and clients share these rules.
 */

export const GROUPED_SUFFIX = '@grouped'

const SLASH = 0x2f

/** Bounds of keys. An absent or empty one does not bound. `end` is excluded. */
export interface KeyBounds {
  readonly prefix?: Uint8Array | undefined
  readonly start?: Uint8Array | undefined
  readonly end?: Uint8Array | undefined
}

export function isGroupedBucket(bucket: string | Uint8Array): boolean {
  if (typeof bucket === 'string') return bucket.endsWith(GROUPED_SUFFIX)
  const at = bucket.length - GROUPED_SUFFIX.length
  if (at < 0) return false
  for (let i = 0; i < GROUPED_SUFFIX.length; i++)
    if (bucket[at + i] !== GROUPED_SUFFIX.charCodeAt(i)) return false
  return true
}

/** The group of a key in any bucket, not copied. Undefined if the key has no slash. */
export function groupOfKey(key: Uint8Array): Uint8Array | undefined {
  const at = key.indexOf(SLASH)
  return at < 0 ? undefined : key.subarray(0, at + 1)
}

/** The group of all keys within these bounds, in any bucket. Undefined if they may have several. */
export function groupOfRange({ prefix, start, end }: KeyBounds): Uint8Array | undefined {
  const ofPrefix = prefix && groupOfKey(prefix)
  if (ofPrefix !== undefined) return ofPrefix
  const group = start && groupOfKey(start)
  return group?.every((byte, at) => end?.[at] === byte) ? group : undefined
}
