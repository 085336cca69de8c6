/** The properties of buckets as a backup holds them. */
import type { BucketProperties } from '../buckets/register.js'

export interface SavedBucket {
  readonly bucket: string
  /** The body of `PUT /v1/buckets/{bucket}`, without the properties that are not set. */
  readonly properties: Partial<Pick<BucketProperties, 'r' | 'w' | 'sloppy'>> & {
    readonly resolve?: 'newest'
    readonly ttlSeconds?: number
  }
}

export function resolvesNewest(
  buckets: readonly SavedBucket[] | undefined,
  name: string | undefined,
): boolean {
  return buckets?.find(({ bucket }) => bucket === name)?.properties.resolve === 'newest'
}

/** `buckets` has the bytes of each name as Latin-1. Only names in UTF-8 can have properties. */
export function savedBuckets(buckets: ReadonlyMap<string, BucketProperties>): SavedBucket[] {
  return [...buckets].map(([name, { r, w, sloppy, newest, ttlMs }]) => ({
    bucket: Buffer.from(name, 'latin1').toString(),
    properties: {
      ...(r !== undefined && { r }),
      ...(w !== undefined && { w }),
      ...(sloppy !== undefined && { sloppy }),
      ...(newest === true && { resolve: 'newest' as const }),
      ...(ttlMs !== undefined && { ttlSeconds: ttlMs / 1_000 }),
    },
  }))
}
