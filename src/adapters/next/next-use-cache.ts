/**
 * The entries of `'use cache'`, as `cacheHandlers` of Next.js 16 store them. Next.js puts the build, or a hash of the
 * function's code, into their keys, and the function's id, which is salted with the application's encryption key.
 */
import { boundedTtlMs } from '../durations.js'
import type { Shared } from './next-pages.js'
import type { Stamp } from './next-tags.js'

export interface UseCacheEntry {
  value: ReadableStream<Uint8Array>
  tags: string[]
  /** When its function began, in milliseconds since 1970. The others are seconds from then. */
  timestamp: number
  stale: number
  revalidate: number
  expire: number
}

type Stored = Omit<UseCacheEntry, 'value'> & { body: Uint8Array<ArrayBuffer>; stamp: Stamp }

export class UseCache {
  readonly #shared: Shared
  /** Next.js demands that a read waits for a write whose value is still being made. */
  readonly #writes = new Map<string, Promise<unknown>>()

  constructor(shared: Shared) {
    this.#shared = shared
  }

  async get(key: string, softTags: readonly string[] = []): Promise<UseCacheEntry | undefined> {
    await this.#writes.get(key)
    const stored = await this.#shared.entries.get(`use/${key}`)
    if (!stored) return undefined
    const { body, stamp, ...entry } = stored as Stored
    const freshness = await this.#shared.tags.freshness(stamp, softTags)
    if (freshness === 'expired') return undefined
    const revalidate = freshness === 'stale' ? -1 : entry.revalidate
    return { ...entry, revalidate, value: new Response(body).body! }
  }

  async set(key: string, pending: Promise<UseCacheEntry>): Promise<void> {
    const write = this.#write(key, pending)
    const settled = Promise.allSettled([write])
    this.#writes.set(key, settled)
    await settled
    if (this.#writes.get(key) === settled) this.#writes.delete(key)
    await write
  }

  async #write(key: string, pending: Promise<UseCacheEntry>): Promise<void> {
    let made: UseCacheEntry
    let body: Uint8Array
    try {
      made = await pending
      body = new Uint8Array(await new Response(made.value).arrayBuffer())
    } catch {
      // The function has failed, which Next.js reports. Half of a value is not cached.
      return
    }
    if (made.expire <= 0) return
    const stamp = await this.#shared.tags.stamp(made.tags, made.timestamp)
    const ttlMs = boundedTtlMs(Math.min(made.expire * 1_000, this.#shared.ttlMs))
    await this.#shared.entries.set(`use/${key}`, { ...made, value: undefined, body, stamp }, ttlMs)
  }
}
