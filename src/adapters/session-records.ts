/**
 * How sessions are stored, and why a logout holds.
 *
 * A delete does not remove a concurrent write, so a request that saves its session during a logout would bring it back. A logout therefore leaves a mark
 * in a second bucket, and a session with a mark does not exist:
 *
 *     logout:  write the mark,     then delete the session
 *     save:    write the session,  then read the mark; if it is there, delete the session
 *
 * With quorums one of the two sees the other's write, and the session is removed. Every read checks the mark too, which covers the moment in between and
 * a process that dies there. The mark has its own key so that no save can replace it: not one by an older store, nor one in a bucket with `resolve: newest`.
 */
import type { Bucket } from '../client/bucket.js'
import type { Client } from '../client/client.js'
import type { Version } from '../client/errors.js'
import { type Merge, newest } from '../client/merges.js'
import { type Expiring, ExpirySupport, pagesOf, purge } from './expiring.js'

/** What the stores need of a session. */
export interface SessionData {
  readonly cookie: {
    readonly expires?: Date | null | undefined
    readonly originalMaxAge: number | null
  }
}

/** Older stores know `value` and `until` only. Their touch changes `until` and keeps the other fields. */
interface SessionRecord extends Expiring<SessionData> {
  /** Counts the saves. A write that only extends the session keeps it, and so loses against a concurrent save. */
  readonly revision?: number
  /** Where the cluster expires the record: its expiry when it was written. `until` is then GRACE_MS later. */
  readonly expires?: number
}

export interface StoredSession {
  readonly data: SessionData
  readonly revision: number
  /** When it expires, in milliseconds since 1970. */
  readonly expiryMs: number
}

export interface LiveSession extends StoredSession {
  /** It has one version, which the cluster expires. Any other session is extended by writing it again. */
  readonly isTouchable: boolean
}

export interface SessionRead {
  /** Absent if it is missing, expired or logged out. */
  readonly session: LiveSession | undefined
  readonly context: string | null
  /** The context of the logout mark, if there is one. */
  readonly logout: string | undefined
}

const HOUR_MS = 60 * 60 * 1_000
/** A touch does not change `until`. Without this margin, an older store beside this one would end or purge sessions that are in use. */
const GRACE_MS = 24 * HOUR_MS

function hasGrace({ expires, until }: SessionRecord): boolean {
  return expires !== undefined && until === expires + GRACE_MS
}

function expiresByCluster({ value, expiresAt }: Version<SessionRecord>): boolean {
  return expiresAt !== undefined && hasGrace(value)
}

function endOf({ value, expiresAt }: Version<SessionRecord>): number {
  if (hasGrace(value)) return expiresAt?.getTime() ?? value.expires!
  return value.until ?? Number.POSITIVE_INFINITY
}

/** The version of the last save. One without a revision is a save by an older store. */
function lastSaved(versions: readonly Version<SessionRecord>[]): SessionRecord {
  const rank = ({ value }: Version<SessionRecord>) => value.revision ?? Number.POSITIVE_INFINITY
  const highest = Math.max(...versions.map(rank))
  return newest(
    [],
    versions.filter((version) => rank(version) === highest),
  )
}

export class SessionRecords {
  readonly #sessions: Bucket<SessionRecord>
  readonly #logouts: Bucket<Expiring<true>>
  readonly #merge: Merge<Expiring<SessionData>> | undefined
  readonly #expiry = new ExpirySupport()

  constructor(db: Pick<Client, 'bucket'>, bucket: string, merge: Merge<Expiring<SessionData>> | undefined) {
    // Only `purge` reads through this merge: a session is over when all its versions are.
    const longestLived: Merge<SessionRecord> = (_, versions) =>
      versions.reduce((best, version) => (endOf(version) > endOf(best) ? version : best)).value
    this.#sessions = db.bucket(bucket, { merge: longestLived })
    this.#logouts = db.bucket<Expiring<true>>(`${bucket}-logouts`, { merge: newest })
    this.#merge = merge
  }

  async read(id: string): Promise<SessionRead> {
    const [{ versions, context }, mark] = await Promise.all([
      this.#sessions.versions(id),
      this.#logouts.get(id),
    ])
    if (!mark.found) return { session: this.#live(versions), context, logout: undefined }
    // If this delete fails, the mark still hides the session.
    if (versions.length > 0) await this.#sessions.delete(id, { context: context! }).catch(() => {})
    return { session: undefined, context, logout: mark.context }
  }

  /** Does not look for a logout. That is enough before changing an existing session, since `write` looks afterwards. */
  async readForChange(id: string): Promise<SessionRead> {
    const { versions, context } = await this.#sessions.versions(id)
    return { session: this.#live(versions), context, logout: undefined }
  }

  /** Replaces what `read` found. If it found a logout, this begins a new session under the same id. */
  async write(id: string, { data, revision, expiryMs }: StoredSession, read: SessionRead): Promise<void> {
    if (read.logout !== undefined) await this.#logouts.delete(id, { context: read.logout })
    const { context } = read
    const ttlMs = expiryMs - Date.now()
    if (ttlMs <= 0) return await this.destroy(id, 0)
    const record = { value: data, revision, until: expiryMs }
    await this.#expiry.attempt(
      ttlMs,
      () =>
        this.#sessions.put(
          id,
          { ...record, expires: expiryMs, until: expiryMs + GRACE_MS },
          { context, ttlMs },
        ),
      () => this.#sessions.put(id, record, { context, ttlMs: Number.POSITIVE_INFINITY }),
    )
    if (read.session !== undefined && (await this.#logouts.get(id)).found) await this.#sessions.delete(id)
  }

  /** Extends a touchable session. Calls `otherwise` if the cluster cannot. */
  touch(id: string, ttlMs: number, otherwise: () => Promise<void>): Promise<void> {
    return this.#expiry.attempt(ttlMs, () => this.#sessions.touch(id, { ttlMs }), otherwise)
  }

  /** `lifeMs`: how long a concurrent save would live. The mark outlives that. */
  async destroy(id: string, lifeMs: number): Promise<void> {
    try {
      await this.#expiry.set(this.#logouts, id, { value: true }, lifeMs + HOUR_MS)
    } finally {
      await this.#sessions.delete(id)
    }
  }

  ids(): AsyncGenerator<string[]> {
    return pagesOf(this.#sessions.keys())
  }

  async purge(): Promise<number> {
    const purged = await purge(this.#sessions)
    await purge(this.#logouts)
    return purged
  }

  #live(stored: readonly Version<SessionRecord>[]): LiveSession | undefined {
    // The cluster's expiry is by the cluster's clock: what it shows is live.
    const versions = stored.filter((version) => expiresByCluster(version) || endOf(version) > Date.now())
    if (versions.length === 0) return undefined
    const records = versions.map(({ value }) => value)
    const merged = this.#merge && versions.length > 1 ? this.#merge(records, versions) : lastSaved(versions)
    return {
      data: merged.value,
      revision: Math.max(...records.map(({ revision = 0 }) => revision)),
      expiryMs: Math.max(...versions.map(endOf)),
      isTouchable: stored.length === 1 && expiresByCluster(stored[0]!),
    }
  }
}
