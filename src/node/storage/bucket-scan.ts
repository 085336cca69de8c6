/**
 * The names of buckets, found by seeking in the key index: one seek for each name and at most two for each length of names, however many keys there are.
 *
 * The index is ordered by [length][bucket][key], so names of one length are a sorted run. The runs are merged into byte order.
 */
import { limits } from '../../limits.js'
import type { BucketRange } from '../../wire/messages.js'
import { afterPrefix, indexOfLength, successor } from './key-space.js'

/** Yields an index key, and is given the bucket of the first entry at or after it: undefined at the end of the index. */
type Seeks<Result> = Generator<Uint8Array, Result, Uint8Array | undefined>

export function* bucketScan({ from, to, limit }: BucketRange): Seeks<Uint8Array[]> {
  const heads: Uint8Array[] = []
  for (let length = 1; length <= limits.bucketBytes; ) {
    const name = yield startOf(length, from)
    if (name === undefined) break
    if (name.length === length) heads.push(name)
    length = Math.max(length + 1, name.length)
  }
  const names: Uint8Array[] = []
  while (names.length < limit) {
    const name = heads.sort(Buffer.compare).shift()
    if (name === undefined || Buffer.compare(name, to) >= 0) break
    names.push(name)
    const next = yield startOf(name.length, successor(name))
    if (next?.length === name.length) heads.push(next)
  }
  return names
}

/** Where the names of this length begin that are not below `from`. */
function startOf(length: number, from: Uint8Array): Uint8Array {
  const start = indexOfLength(length, from.subarray(0, length))
  return from.length > length ? afterPrefix(start)! : start
}
