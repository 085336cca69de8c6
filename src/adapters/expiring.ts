/**
 * Values that expire, on any cluster. The cluster expires them where all its members can.
 * Each value also carries its own expiry, which the stores check: older builds show a value for ever, until `purge` removes it.
 */
import type { Bucket } from '../client/bucket.js'
import type { RotundaError } from '../client/errors.js'
import { limits } from '../common/limits.js'

/** `until`: milliseconds since 1970; null: never. */
export interface Expiring<Value> {
  readonly value: Value
  readonly until: number | null
}

/** Keys that a scan reads or deletes at a time. */
const PAGE_KEYS = 100
/** A cluster that refused expiry is asked again after this time: it may have been upgraded. */
const ASK_AGAIN_MS = 5_000

export function isExpired({ until }: Expiring<unknown>): boolean {
  return until !== null && until <= Date.now()
}

/** How nodes refuse a field, an operation or a route that they or other members do not know. They write nothing then. */
function isUnsupported(error: unknown): boolean {
  return ['BAD_PARAM', 'METHOD_NOT_ALLOWED'].includes((error as RotundaError)?.code)
}

/** Whether the cluster expires values. Learned from its answers, because the HTTP transport gets no greeting that says so. */
export class ExpirySupport {
  #refusedMs = Number.NEGATIVE_INFINITY

  /** Calls `withTtl` if the cluster can expire a value after `ttlMs`, else `otherwise`. */
  async attempt(
    ttlMs: number,
    withTtl: () => Promise<unknown>,
    otherwise: () => Promise<unknown>,
  ): Promise<void> {
    if (ttlMs <= limits.ttlSeconds * 1_000 && Math.abs(Date.now() - this.#refusedMs) >= ASK_AGAIN_MS) {
      try {
        await withTtl()
        return
      } catch (error) {
        if (!isUnsupported(error)) throw error
        this.#refusedMs = Date.now()
      }
    }
    await otherwise()
  }

  /** Replaces the value of `key` with one that expires after `ttlMs`, which may be Infinity. */
  set<Entry extends Expiring<unknown>>(
    bucket: Bucket<Entry>,
    key: string,
    content: Omit<Entry, 'until'>,
    ttlMs: number,
  ): Promise<void> {
    const entry = { ...content, until: Number.isFinite(ttlMs) ? Date.now() + ttlMs : null } as Entry
    return this.attempt(
      ttlMs,
      () => bucket.set(key, entry, { ttlMs }),
      () => bucket.set(key, entry, { ttlMs: Number.POSITIVE_INFINITY }),
    )
  }
}

export async function* pagesOf<One>(all: AsyncIterable<One>): AsyncGenerator<One[]> {
  let page: One[] = []
  for await (const one of all) {
    page.push(one)
    if (page.length < PAGE_KEYS) continue
    yield page
    page = []
  }
  if (page.length > 0) yield page
}

/** Removes expired values that the cluster does not remove by itself. Resolves with their number. */
export async function purge<Entry extends Expiring<unknown>>(
  bucket: Bucket<Entry>,
  isEntry = (_key: string) => true,
): Promise<number> {
  let purged = 0
  for await (const page of pagesOf(bucket.keys())) {
    const keys = page.filter(isEntry)
    const found = await bucket.getMany(keys)
    const expired = keys.flatMap((key, index) => {
      const read = found[index]!
      return read.found && read.expiresAt === undefined && isExpired(read.value)
        ? [{ key, context: read.context }]
        : []
    })
    // With the context of the read: what was written since stays.
    await Promise.all(expired.map(({ key, context }) => bucket.delete(key, { context })))
    purged += expired.length
  }
  return purged
}
