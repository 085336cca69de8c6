/**
 * Finds the sessions of a user. A third bucket has an entry `"user"/id` for each, which is written before the session and outlives it:
 * for twice the session's life, so that most saves and touches need not renew it.
 *
 * A session that a store without `userOf` has saved has no entry. To end those too, the key `"user"` says when all were last ended.
 */
import type { Bucket } from '../client/bucket.js'
import type { Client } from '../client/client.js'
import { newest } from '../client/merges.js'
import { type Expiring, type ExpirySupport, pagesOf, purge } from './expiring.js'

/** What a session says about its entry. */
export interface Listing {
  readonly user: string
  /** The entry lasts at least until then. */
  readonly untilMs: number
}

const HOUR_MS = 60 * 60 * 1_000
/** Browsers keep no cookie for longer. */
const LONGEST_SESSION_MS = 400 * 24 * HOUR_MS

/** The quotes keep one user's keys from beginning like another's. */
function keyOf(user: string, id?: string): string {
  return id === undefined ? JSON.stringify(user) : `${JSON.stringify(user)}/${id}`
}

export class SessionUsers {
  readonly #entries: Bucket<Expiring<true>>
  readonly #expiry: ExpirySupport

  constructor(db: Pick<Client, 'bucket'>, bucket: string, expiry: ExpirySupport) {
    this.#entries = db.bucket<Expiring<true>>(`${bucket}-users`, { merge: newest })
    this.#expiry = expiry
  }

  /** `ttlMs`: what is left of the session's life. */
  async add(user: string, id: string, ttlMs: number): Promise<Listing> {
    const untilMs = Date.now() + 2 * ttlMs
    await this.#expiry.set(this.#entries, keyOf(user, id), { value: true }, 2 * ttlMs + HOUR_MS)
    return { user, untilMs }
  }

  async remove(user: string, id: string): Promise<void> {
    await this.#entries.delete(keyOf(user, id))
  }

  /** In pages. Some of these sessions have ended, have another user now, or are not written yet. */
  async *ids(user: string): AsyncGenerator<string[]> {
    const prefix = keyOf(user, '')
    for await (const keys of pagesOf(this.#entries.keys({ prefix })))
      yield keys.map((key) => key.slice(prefix.length))
  }

  endUnlisted(user: string): Promise<void> {
    return this.#expiry.set(this.#entries, keyOf(user), { value: true }, LONGEST_SESSION_MS)
  }

  /** Whether a session without an entry has been ended. Both times are the cluster's. */
  async hasEnded(user: string, savedAt: Date): Promise<boolean> {
    const { versions } = await this.#entries.versions(keyOf(user))
    return versions.some(({ writtenAt }) => writtenAt >= savedAt)
  }

  purge(): Promise<number> {
    return purge(this.#entries)
  }
}
