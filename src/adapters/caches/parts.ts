/**
 * Values that are too large for one key. They are cut into parts, and their key holds a head that names these.
 *
 * Each write has parts of its own and stores its head last, so one that fails leaves the old value whole.
 */
import type { Bucket } from '../../client/bucket.js'
import type { Client } from '../../client/client.js'
import { concatBytes } from '../../client/codecs.js'
import { limits } from '../../common/limits.js'
import { boundedTtlMs } from '../durations.js'
import { pagesOf } from '../expiring.js'

export interface Head {
  /** The id of the write. It begins with the write's time. */
  readonly id: string
  readonly size: number
  readonly count: number
}

/** A part's key begins with this many characters of its value's key, so that a clear by prefix finds it. */
export const PREFIX_CHARACTERS = 200
const PARTS_AT_ONCE = 16
/** Parts are written before their head, and must not expire before it. */
const PARTS_MARGIN_MS = 600_000

export function beginningOf(key: string): string {
  return [...key].slice(0, PREFIX_CHARACTERS).join('')
}

export class Parts {
  readonly #bucket: Bucket<Uint8Array>
  readonly #prefixOf: (key: string) => string

  /** The parts of a key are stored as `PREFIX/ID/N`. */
  constructor(db: Pick<Client, 'bucket'>, bucket: string, prefixOf: (key: string) => string) {
    this.#bucket = db.bucket(bucket, { codec: 'bytes' })
    this.#prefixOf = prefixOf
  }

  async write(key: string, bytes: Uint8Array, ttlMs: number | undefined): Promise<Head> {
    const { storePartBytes } = limits
    const head = {
      id: `${Date.now()}-${crypto.randomUUID()}`,
      size: bytes.length,
      count: Math.ceil(bytes.length / storePartBytes),
    }
    const keys = this.#keysOf(key, head)
    const how = {
      context: null,
      ttlMs: Number.isFinite(ttlMs) ? boundedTtlMs(ttlMs! + PARTS_MARGIN_MS) : ttlMs,
    }
    const write = (index: number) =>
      this.#bucket.put(
        keys[index]!,
        bytes.subarray(index * storePartBytes, (index + 1) * storePartBytes),
        how,
      )
    try {
      for (let at = 0; at < keys.length; at += PARTS_AT_ONCE)
        await Promise.all(keys.slice(at, at + PARTS_AT_ONCE).map((_, index) => write(at + index)))
    } catch (error) {
      // The caller hears why the cluster takes no writes.
      this.delete(key, head).catch(() => {})
      throw error
    }
    return head
  }

  /** Undefined if a part is missing: a later write has replaced the head, or the parts have expired or were cleared. */
  async read(key: string, head: Head): Promise<Uint8Array | undefined> {
    const parts = await this.#bucket.getMany(this.#keysOf(key, head))
    return parts.every(({ found }) => found) ? concatBytes(parts.map(({ value }) => value!)) : undefined
  }

  delete(key: string, head: Head): Promise<void> {
    return this.#bucket.deleteMany(this.#keysOf(key, head))
  }

  /** Deletes what writes long before `sinceMs` have left behind. No other key may have the same prefix. */
  async sweep(key: string, sinceMs: number): Promise<void> {
    const prefix = `${this.#prefixOf(key)}/`
    const beforeMs = sinceMs - PARTS_MARGIN_MS
    for await (const keys of pagesOf(this.#bucket.keys({ prefix })))
      await this.#bucket.deleteMany(
        keys.filter((one) => Number.parseInt(one.slice(prefix.length), 10) < beforeMs),
      )
  }

  #keysOf(key: string, { id, count }: Head): string[] {
    const prefix = this.#prefixOf(key)
    return Array.from({ length: count }, (_, index) => `${prefix}/${id}/${index}`)
  }
}
