/**
 * Values that expire. Each also carries its own expiry, which the stores check. The cluster keeps some for ever, until
 * `purge` removes them: those that live longer than it allows, and those that were stored before it had expiry.
 */
import type { Bucket } from '../client/bucket.js'
import type { RotundaError } from '../client/errors.js'
import type { Written } from '../client/transport/target.js'
import { limits } from '../common/limits.js'

/** `until`: milliseconds since 1970; null: never. */
export interface Expiring<Value> {
  readonly value: Value
  readonly until: number | null
}

/** Keys that a scan reads or deletes at a time. */
const PAGE_KEYS = 100

export function isExpired({ until }: Expiring<unknown>): boolean {
  return until !== null && until <= Date.now()
}

/** False if this time is longer than the cluster allows. */
export function canExpire(ttlMs: number): boolean {
  return ttlMs <= limits.ttlSeconds * 1_000
}

/**
 * Replaces the value of `key` with one that expires after `ttlMs`, which may be Infinity.
 * `mayBeSibling` saves the cluster the read of a key that is probably new: a value that is there may then stay.
 */
export async function setExpiring<Entry extends Expiring<unknown>>(
  bucket: Bucket<Entry>,
  key: string,
  content: Omit<Entry, 'until'>,
  ttlMs: number,
  mayBeSibling = false,
): Promise<Written> {
  const entry = { ...content, until: Number.isFinite(ttlMs) ? Date.now() + ttlMs : null } as Entry
  const keptMs = canExpire(ttlMs) ? ttlMs : Number.POSITIVE_INFINITY
  try {
    if (mayBeSibling) return await bucket.put(key, entry, { context: null, ttlMs: keptMs })
  } catch (error) {
    if ((error as RotundaError)?.code !== 'TOO_MANY_SIBLINGS') throw error
  }
  return await bucket.set(key, entry, { ttlMs: keptMs })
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
