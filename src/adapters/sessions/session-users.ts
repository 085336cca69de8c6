/**
 * Finds the sessions of a user. A third bucket has an entry `"user"/id` for each, which is written before the session and outlives it:
 * for twice the session's life, so that most saves and touches need not renew it.
 *
 * An entry counts only once a read has shown it that asked a majority of its owners, and no fallbacks. Listings ask the same, so they show it too. A session
 * is *unlisted* until then, as in a partition, or if a store without `userOf` has saved it. To end those too, the key `"user"` says when all were last
 * ended. Each load of an unlisted session reads that key, and each write tries to list the session.
 *
 * With `groupUsers`, entries go to a grouped bucket, so that a listing asks only one user's owners. Such a store takes a session
 * that is listed in the plain bucket for unlisted, which moves it over. Stores with and without the option read both buckets,
 * because they run side by side while it is rolled out.
 */
import type { Bucket } from '../../client/bucket.js'
import type { Client } from '../../client/client.js'
import type { RotundaError } from '../../client/errors.js'
import { newest } from '../../client/merges.js'
import type { Quorum } from '../../client/options/call-options.js'
import { GROUPED_SUFFIX } from '../../common/groups.js'
import { limits } from '../../common/limits.js'
import { type Expiring, pagesOf, purge, setExpiring } from '../expiring.js'

/** What a session's record notes about its entry in the bucket of users. */
export interface Listing {
  readonly user: string
  /** The entry lasts at least until then. 0 if the session is unlisted. */
  readonly untilMs: number
  /** Of an unlisted session that has been written again: the cluster's time of its first write. */
  readonly sinceMs?: number | undefined
  /** The entry is in the grouped bucket. */
  readonly isGrouped?: true
}

export type GroupUsers = boolean | 'only'

/** The key of a user may name a session that was not ended. */
interface Entry extends Expiring<true> {
  readonly except?: string | undefined
}

const HOUR_MS = 60 * 60 * 1_000
/** Browsers keep no cookie for longer. */
const LONGEST_SESSION_MS = 400 * 24 * HOUR_MS
/** A login waits this long for the read of its entry. */
const CONFIRM_MS = 1_000
/** After such a read has failed, saves do not wait for another for this long. */
const CONFIRM_AGAIN_MS = 5_000

/** The quotes keep one user's keys from beginning like another's. */
function keyOf(user: string): string {
  return JSON.stringify(user)
}

/** A bucket of entries. */
interface List {
  readonly entries: Bucket<Entry>
  prefixOf(user: string): string
}

/** Over HTTP, the time of a write is rounded down to a second. */
function latestMs(writtenAt: Date): number {
  return writtenAt.getTime() + (writtenAt.getMilliseconds() === 0 ? 999 : 0)
}

export class SessionUsers {
  readonly #notes: Bucket<Entry>
  /** The list that this store writes, and all that it reads. */
  readonly #own: List
  readonly #lists: readonly List[]
  #failedMs = Number.NEGATIVE_INFINITY

  constructor(db: Pick<Client, 'bucket'>, bucket: string, groupUsers: GroupUsers) {
    this.#notes = db.bucket<Entry>(`${bucket}-users`, { merge: newest })
    const plain: List = { entries: this.#notes, prefixOf: (user) => `${keyOf(user)}/` }
    const name = `${bucket}-users${GROUPED_SUFFIX}`
    const hasGrouped = groupUsers || new TextEncoder().encode(name).length <= limits.bucketBytes
    // Users such as `https://…` would all be one group.
    const prefixOf = (user: string) => `${keyOf(user).replaceAll('/', '\\u002f')}/`
    const grouped = hasGrouped ? [{ entries: db.bucket<Entry>(name, { merge: newest }), prefixOf }] : []
    if (groupUsers === 'only') this.#lists = grouped
    else this.#lists = groupUsers ? [...grouped, plain] : [plain, ...grouped]
    this.#own = this.#lists[0]!
  }

  /** `ttlMs`: what is left of the session's life. Resolves with the listing's `untilMs`. */
  async add(user: string, id: string, ttlMs: number, isNew: boolean): Promise<number> {
    const untilMs = Date.now() + 2 * ttlMs
    const { entries, prefixOf } = this.#own
    const key = prefixOf(user) + id
    const written = await setExpiring(entries, key, { value: true }, 2 * ttlMs + HOUR_MS, isNew)
    // A read merges what fallbacks hold, which no listing sees.
    if (written.sloppy || Math.abs(Date.now() - this.#failedMs) < CONFIRM_AGAIN_MS) return 0
    try {
      const { versions, sloppy } = await entries.versions(key, { r: 'quorum', timeoutMs: CONFIRM_MS })
      if (!sloppy) return versions.length > 0 ? untilMs : 0
    } catch {}
    this.#failedMs = Date.now()
    return 0
  }

  /** An entry in the other list is left to expire. */
  async remove(user: string, id: string): Promise<void> {
    await this.#own.entries.delete(this.#own.prefixOf(user) + id)
  }

  /** Removes the entry of a session that goes on. If this delete arrives late, it spares the entry of the next login. */
  async release(user: string, id: string): Promise<void> {
    for (const { entries, prefixOf } of this.#lists) {
      const read = await entries.get(prefixOf(user) + id)
      if (read.found) await entries.delete(prefixOf(user) + id, { context: read.context })
    }
  }

  /** In pages. Some of these sessions have ended, have another user now, or are not written yet. */
  async *ids(user: string, r?: Quorum): AsyncGenerator<string[]> {
    const seen = new Set<string>()
    for (const list of this.#lists) {
      const prefix = list.prefixOf(user)
      try {
        for await (const keys of pagesOf(list.entries.keys(r ? { prefix, r } : { prefix }))) {
          const ids = keys.map((key) => key.slice(prefix.length)).filter((id) => !seen.has(id))
          for (const id of ids) seen.add(id)
          yield ids
        }
      } catch (error) {
        // The token of an application that has never used groups may name its buckets one by one.
        const isOptional = list !== this.#own && list.entries !== this.#notes
        if (!isOptional || (error as RotundaError)?.code !== 'FORBIDDEN') throw error
      }
    }
  }

  async endUnlisted(user: string, except: string | undefined): Promise<void> {
    await setExpiring(this.#notes, keyOf(user), { value: true, except }, LONGEST_SESSION_MS)
  }

  /** Whether an unlisted session has been ended. `names`: its id and generation. Both times are the cluster's. */
  async hasEnded(user: string, names: readonly string[], savedAt: Date, r?: Quorum): Promise<boolean> {
    const { versions } = await this.#notes.versions(keyOf(user), r ? { r } : {})
    return versions.some(
      ({ value, writtenAt }) => latestMs(writtenAt) >= savedAt.getTime() && !names.includes(value.except!),
    )
  }

  async purge(): Promise<void> {
    for (const bucket of new Set([this.#notes, this.#own.entries])) await purge(bucket)
  }
}
