/**
 * Finds the sessions of a user. A third bucket has an entry `"user"/id` for each, which is written before the session and outlives it:
 * for twice the session's life, so that most saves and touches need not renew it.
 *
 * An entry counts only once a listing has shown it. Listings ask a majority of the owners, and no fallbacks, so later ones show it too. A session
 * is *unlisted* until then, as in a partition, or if a store without `userOf` has saved it. To end those too, the key `"user"` says when all were last
 * ended. Each load of an unlisted session reads that key, and each write tries to list the session.
 */
import type { Bucket, Quorum } from '../../client/bucket.js'
import type { Client } from '../../client/client.js'
import { newest } from '../../client/merges.js'
import { type Expiring, type ExpirySupport, pagesOf, purge } from '../expiring.js'

/** What a session's record notes about its entry in the bucket of users. */
export interface Listing {
  readonly user: string
  /** The entry lasts at least until then. 0 if the session is unlisted. */
  readonly untilMs: number
  /** Of an unlisted session that has been written again: the cluster's time of its first write. */
  readonly sinceMs?: number | undefined
}

/** The key of a user may name a session that was not ended. */
interface Entry extends Expiring<true> {
  readonly except?: string | undefined
}

const HOUR_MS = 60 * 60 * 1_000
/** Browsers keep no cookie for longer. */
const LONGEST_SESSION_MS = 400 * 24 * HOUR_MS
/** A login waits this long for the listing of its entry. */
const CONFIRM_MS = 1_000
/** After a listing has failed, saves do not wait for another for this long. */
const CONFIRM_AGAIN_MS = 5_000

/** The quotes keep one user's keys from beginning like another's. */
function keyOf(user: string, id?: string): string {
  return id === undefined ? JSON.stringify(user) : `${JSON.stringify(user)}/${id}`
}

/** Over HTTP, the time of a write is rounded down to a second. */
function latestMs(writtenAt: Date): number {
  return writtenAt.getTime() + (writtenAt.getMilliseconds() === 0 ? 999 : 0)
}

export class SessionUsers {
  readonly #entries: Bucket<Entry>
  readonly #expiry: ExpirySupport
  #failedMs = Number.NEGATIVE_INFINITY

  constructor(db: Pick<Client, 'bucket'>, bucket: string, expiry: ExpirySupport) {
    this.#entries = db.bucket<Entry>(`${bucket}-users`, { merge: newest })
    this.#expiry = expiry
  }

  /** `ttlMs`: what is left of the session's life. Resolves with the listing's `untilMs`. */
  async add(user: string, id: string, ttlMs: number): Promise<number> {
    const untilMs = Date.now() + 2 * ttlMs
    const key = keyOf(user, id)
    await this.#expiry.set(this.#entries, key, { value: true }, 2 * ttlMs + HOUR_MS)
    if (Math.abs(Date.now() - this.#failedMs) < CONFIRM_AGAIN_MS) return 0
    try {
      const keys = this.#entries.keys({ prefix: key, limit: 1, r: 'quorum', timeoutMs: CONFIRM_MS })
      for await (const listed of keys) if (listed === key) return untilMs
    } catch {
      this.#failedMs = Date.now()
    }
    return 0
  }

  async remove(user: string, id: string): Promise<void> {
    await this.#entries.delete(keyOf(user, id))
  }

  /** Removes the entry of a session that goes on. If this delete arrives late, it spares the entry of the next login. */
  async release(user: string, id: string): Promise<void> {
    const read = await this.#entries.get(keyOf(user, id))
    if (read.found) await this.#entries.delete(keyOf(user, id), { context: read.context })
  }

  /** In pages. Some of these sessions have ended, have another user now, or are not written yet. */
  async *ids(user: string, r?: Quorum): AsyncGenerator<string[]> {
    const prefix = keyOf(user, '')
    for await (const keys of pagesOf(this.#entries.keys(r ? { prefix, r } : { prefix })))
      yield keys.map((key) => key.slice(prefix.length))
  }

  endUnlisted(user: string, except: string | undefined): Promise<void> {
    return this.#expiry.set(this.#entries, keyOf(user), { value: true, except }, LONGEST_SESSION_MS)
  }

  /** Whether an unlisted session has been ended. `names`: its id and generation. Both times are the cluster's. */
  async hasEnded(user: string, names: readonly string[], savedAt: Date, r?: Quorum): Promise<boolean> {
    const { versions } = await this.#entries.versions(keyOf(user), r ? { r } : {})
    return versions.some(
      ({ value, writtenAt }) => latestMs(writtenAt) >= savedAt.getTime() && !names.includes(value.except!),
    )
  }

  purge(): Promise<number> {
    return purge(this.#entries)
  }
}
