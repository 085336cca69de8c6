/**
 * Finds the watched ranges that contain a key. A key's *name* is its row key without the hash, as text: the length of
 * the bucket, the bucket and the key. The name of a range is a prefix of the names of its keys.
 */
import type { KeyRange } from '../../wire/messages.js'
import { bucketText } from '../membership/membership.js'

const HASH_BYTES = 2

export const BUCKET_SLOTS = 1_024

export function nameOfRow(rowKey: Uint8Array): string {
  return Buffer.isBuffer(rowKey)
    ? rowKey.toString('latin1', HASH_BYTES)
    : bucketText(rowKey).slice(HASH_BYTES)
}

export function nameOfRange({ bucket, prefix }: KeyRange): string {
  return String.fromCharCode(bucket.length) + bucketText(bucket) + bucketText(prefix)
}

/** A hash of the bucket whose length is at `at`. Saved change logs depend on it. */
export function bucketSlot(bytes: Uint8Array, at: number): number {
  let hash = 0x811c9dc5
  for (let index = at + bytes[at]!; index > at; index--) hash = Math.imul(hash ^ bytes[index]!, 0x01000193)
  return (hash >>> 16) % BUCKET_SLOTS
}

export function slotOfRange({ bucket }: KeyRange): number {
  return bucketSlot(Uint8Array.of(bucket.length, ...bucket), 0)
}

/** A copy to keep. One from Buffer's pool would keep 64 KiB alive, and a view its whole frame. */
export function keptRange({ bucket, prefix, exact }: KeyRange): KeyRange & { readonly bucket: Buffer } {
  const [keptBucket, keptPrefix] = [Buffer.alloc(bucket.length), Buffer.alloc(prefix.length)]
  keptBucket.set(bucket)
  keptPrefix.set(prefix)
  return { bucket: keptBucket, prefix: keptPrefix, exact }
}

/** A lookup costs one step for each distinct length of prefixes, however many items there are. */
export class RangeIndex<Item extends { readonly range: KeyRange }> {
  readonly #exact = new Map<string, Set<Item>>()
  /** By the length of their name, and by that name. */
  readonly #prefixes = new Map<number, Map<string, Set<Item>>>()
  /** Items by bucket slot, so that keys of other buckets need no name. */
  readonly #counts = new Uint32Array(BUCKET_SLOTS)

  add(item: Item): void {
    const name = nameOfRange(item.range)
    const table = item.range.exact ? this.#exact : this.#prefixes.getOrInsert(name.length, new Map())
    table.getOrInsert(name, new Set()).add(item)
    this.#counts[slotOfRange(item.range)]!++
  }

  /** The item must have been added. */
  delete(item: Item): void {
    const name = nameOfRange(item.range)
    const table = item.range.exact ? this.#exact : this.#prefixes.get(name.length)!
    const items = table.get(name)!
    items.delete(item)
    if (items.size === 0) table.delete(name)
    if (table.size === 0 && !item.range.exact) this.#prefixes.delete(name.length)
    this.#counts[slotOfRange(item.range)]!--
  }

  /** Appends the items whose range contains this key. */
  find(rowKey: Uint8Array, out: Item[]): void {
    if (this.#counts[bucketSlot(rowKey, HASH_BYTES)] === 0) return
    const name = nameOfRow(rowKey)
    if (this.#exact.size > 0) for (const item of this.#exact.get(name) ?? []) out.push(item)
    for (const [length, table] of this.#prefixes)
      if (length <= name.length) for (const item of table.get(name.slice(0, length)) ?? []) out.push(item)
  }
}
