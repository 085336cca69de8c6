/**
 * How sessions are stored, and why a logout holds.
 *
 * A delete does not remove a concurrent write, so a request that saves its session during a logout would bring it back. But a save has the context of
 * a read from before the logout, which does not cover the delete's tombstone. **A session beside a tombstone is logged out.** So a load is one read, and a
 * save one write.
 *
 * That rule cannot see everything. Tombstone GC removes tombstones, and an import or a save by a store of 0.2.0 may have covered them. So a
 * logout first leaves a mark in a second bucket, and a session with a mark does not exist:
 *
 *     logout:  write the mark,     then delete the session
 *     save:    write the session,  then read the mark; if it is there, delete the session
 *
 * With quorums one of the two sees the other's write. A save reads the mark where it may not have met a tombstone, and a load where the record does not
 * say `checkedMs`.
 */
import type { Bucket } from '../../client/bucket.js'
import type { Client } from '../../client/client.js'
import type { Version } from '../../client/errors.js'
import { type Merge, newest } from '../../client/merges.js'
import type { Quorum } from '../../client/options/call-options.js'
import { limits } from '../../common/limits.js'
import { canExpire, type Expiring, pagesOf, purge, setExpiring } from '../expiring.js'
import { mergedByField, type Stamps } from './session-fields.js'
import { currentVersions, generationOf, inGeneration, type Lineage } from './session-generations.js'
import { type GroupUsers, type Listing, SessionUsers } from './session-users.js'

/** What the stores need of a session. */
export interface SessionData {
  readonly cookie: {
    readonly expires?: Date | null | undefined
    readonly originalMaxAge: number | null
  }
}

/** The first stores wrote only `value` and `until`. Their touch changed `until` and kept the other fields. */
interface SessionRecord extends Expiring<SessionData> {
  /** Grows with each save. A write that only extends the session keeps it, and so loses against a concurrent save. */
  readonly revision?: number
  readonly stamps?: Stamps | undefined
  /** Where the cluster expires the record: its expiry when it was written. `until` is then GRACE_MS later, unless it has a lineage. */
  readonly expires?: number
  /** The time of the write. It is set only if the write's context covered no tombstone of a logout. */
  readonly checkedMs?: number
  readonly listing?: Listing | undefined
  readonly lineage?: Lineage | undefined
}

export interface StoredSession {
  readonly data: SessionData
  readonly revision: number
  readonly stamps?: Stamps | undefined
  /** When it expires, in milliseconds since 1970. */
  readonly expiryMs: number
  /** Absent unless it has been regenerated under its id. */
  readonly lineage?: Lineage | undefined
}

export interface LiveSession extends StoredSession {
  /** The revision of each of its versions. */
  readonly revisions: readonly number[]
  /** True if it has one version, which the cluster expires. Any other session is extended by writing it again. */
  readonly isTouchable: boolean
  /** Absent without `userOf`. */
  readonly user: string | undefined
  /** It can be found by its user until then; 0 if it is unlisted. */
  readonly listedUntilMs: number
  /** When the session was first written without being listed for its user. */
  readonly savedAt: Date
}

export interface SessionRead {
  /** Absent if it is missing, expired or logged out. */
  readonly session: LiveSession | undefined
  readonly context: string | null
  /** The context of the logout mark, if there is one. */
  readonly logout: string | undefined
  /** When the read began. */
  readonly atMs: number
  /** The session has a sibling of a generation that it has replaced. */
  readonly hasReplaced?: boolean
}

export interface RecordOptions {
  readonly bucket: string
  readonly merge: Merge<Expiring<SessionData>> | undefined
  readonly userOf: ((session: SessionData) => unknown) | undefined
  readonly groupUsers: GroupUsers
}

const HOUR_MS = 60 * 60 * 1_000
/** Part of the stored format: `until` is this much later than `expires` in a record that goes by the cluster's expiry. */
const GRACE_MS = 24 * HOUR_MS

/** Well within the time for which a cluster keeps every tombstone. */
const RECENT_MS = limits.gcAfterMs / 3

/** Allows for the clocks of application and cluster. Beyond it, loads only cost a second read. */
const SAME_WRITE_MS = 60_000

/** Whether a logout since this read still has its tombstone. */
function isRecent({ atMs }: SessionRead): boolean {
  return Math.abs(Date.now() - atMs) < RECENT_MS
}

/** Whether a save can go on from this read without another: the session is not about to expire, and a logout would hold. */
export function isBaseForSave(read: SessionRead): boolean {
  return isRecent(read) && read.session !== undefined && read.session.expiryMs > Date.now() + RECENT_MS
}

const ENDED: SessionRecord = { value: { cookie: { originalMaxAge: 0 } }, until: 0 }

function graceMsOf(lineage: Lineage | undefined): number {
  return lineage === undefined ? GRACE_MS : 0
}

function hasGrace({ expires, until, lineage }: SessionRecord): boolean {
  return expires !== undefined && until === expires + graceMsOf(lineage)
}

function expiresByCluster({ value, expiresAt }: Version<SessionRecord>): boolean {
  return expiresAt !== undefined && hasGrace(value)
}

/** False for a record that an import or an early store's touch has rewritten: that write may have dropped a logout's tombstone. */
function keepsTombstones(version: Version<SessionRecord>): boolean {
  const { value, writtenAt } = version
  return Math.abs(writtenAt.getTime() - (value.checkedMs ?? 0)) < SAME_WRITE_MS && expiresByCluster(version)
}

function endOf({ value, expiresAt }: Version<SessionRecord>): number {
  if (!hasGrace(value)) return value.until ?? Number.POSITIVE_INFINITY
  return expiresAt === undefined ? value.expires! : expiresAt.getTime() - (value.lineage?.heldMs ?? 0)
}

/** Each field as it was last changed. The last save decides ties. */
function lastChanged(versions: readonly Version<SessionRecord>[]): Pick<SessionRecord, 'value' | 'stamps'> {
  const siblings = versions
    .map(({ value: { value, revision = 0, stamps }, writtenAt }) => ({
      data: value,
      revision,
      stamps,
      writtenAt,
    }))
    .sort((a, b) => b.revision - a.revision || b.writtenAt.getTime() - a.writtenAt.getTime())
  const { data, stamps } = mergedByField(siblings)
  return { value: data, stamps }
}

export class SessionRecords {
  readonly #sessions: Bucket<SessionRecord>
  readonly #logouts: Bucket<Expiring<true>>
  readonly #options: RecordOptions
  /** A read has shown siblings, so the bucket does not have `resolve: newest`. */
  #showsSiblings = false
  readonly users: SessionUsers

  constructor(db: Pick<Client, 'bucket'>, options: RecordOptions) {
    const { bucket } = options
    // Only `purge` reads through this merge: a session is over when all its versions are.
    const longestLived: Merge<SessionRecord> = (_, versions) =>
      versions.reduce((best, version) => (endOf(version) > endOf(best) ? version : best)).value
    this.#sessions = db.bucket(bucket, { merge: longestLived })
    this.#logouts = db.bucket<Expiring<true>>(`${bucket}-logouts`, { merge: newest })
    this.users = new SessionUsers(db, bucket, options.groupUsers)
    this.#options = options
  }

  /** `mayBegin`: a new session may be written next, so a logout is looked for even if there is no session. */
  async read(id: string, mayBegin = false): Promise<SessionRead> {
    const atMs = Date.now()
    const [{ versions, context, tombstones }, earlyMark] = await Promise.all([
      this.#sessions.versions(id),
      mayBegin ? this.#logouts.get(id) : undefined,
    ])
    const isSettled = versions.length === 0 || (tombstones === 0 && versions.every(keepsTombstones))
    const current = currentVersions(id, versions, endOf)
    const hasReplaced = current.length < versions.length
    const isEnded =
      (Boolean(tombstones) && versions.some(keepsTombstones)) || (hasReplaced && current.length === 0)
    // Only now, if there is a context: a mark is written before its tombstone, so without a mark the context covers no logout.
    const needsMark = !isSettled || (mayBegin && versions.length === 0)
    const mark = context === null ? earlyMark : needsMark ? await this.#logouts.get(id) : undefined
    const logout = mark?.found ? mark.context : undefined
    const read = { session: undefined, context, logout, atMs }
    if (logout === undefined && !isEnded) {
      const session = this.#live(id, current, versions.length === 1)
      if (!(await this.#hasUserEnded(id, session))) return { ...read, session, hasReplaced }
    }
    // If this delete fails, the next read comes to the same result.
    const deleted =
      versions.length > 0 && (await this.#sessions.delete(id, { context: context! }).catch(() => {}))
    return deleted ? { ...read, context: deleted.context } : read
  }

  /** Replaces what `read` found. If it found a logout, this begins a new session under the same id. */
  async write(id: string, stored: StoredSession, read: SessionRead): Promise<void> {
    const { data, revision, stamps, expiryMs, lineage } = stored
    if (read.logout !== undefined) await this.#logouts.delete(id, { context: read.logout })
    const { context, session } = read
    const ttlMs = expiryMs - Date.now()
    if (ttlMs <= 0) return await this.destroy(id, 0)
    const user = this.#userOf(data)
    let listing: Listing | undefined =
      user === undefined ? undefined : { user, untilMs: session?.listedUntilMs ?? 0 }
    if (user !== undefined && (user !== session?.user || expiryMs > session.listedUntilMs)) {
      const untilMs = await this.users.add(user, id, ttlMs, user !== session?.user)
      const unlisted = user === session?.user && session.listedUntilMs === 0 ? session : undefined
      // As with a mark: either all of the user's sessions are ended with this entry in sight, or that is seen here.
      if (await this.#hasUserEnded(id, unlisted, untilMs > 0 ? 'quorum' : undefined))
        return await this.destroy(id, ttlMs)
      listing = { user, untilMs, sinceMs: untilMs > 0 ? undefined : unlisted?.savedAt.getTime() }
    }
    if (listing !== undefined && this.#options.groupUsers) listing = { ...listing, isGrouped: true }
    const record = { value: data, revision, stamps, until: expiryMs, listing, lineage }
    const until = expiryMs + graceMsOf(lineage)
    const expiring = { ...record, expires: expiryMs, until, checkedMs: Date.now() }
    const keptMs = ttlMs + (lineage?.heldMs ?? 0)
    if (canExpire(keptMs)) await this.#sessions.put(id, expiring, { context, ttlMs: keptMs })
    else await this.#sessions.put(id, record, { context, ttlMs: Number.POSITIVE_INFINITY })
    // The logout of a session that was not yet written may have left no tombstone.
    const meetsTombstone = session !== undefined && isRecent(read)
    if (!meetsTombstone && (await this.#logouts.get(id)).found) await this.#sessions.delete(id)
  }

  /**
   * Writes a session and reads it again. Resolves with false if a logout or a regenerate was concurrent.
   * With `resolve: newest` a late save would hide a regenerate. To find that out, the first one replaces nothing.
   */
  async writeChecked(id: string, stored: StoredSession, read: SessionRead): Promise<boolean> {
    const [before, after] = [generationOf(id, read.session!.data), generationOf(id, stored.data)]
    const isProbe = before !== after && !this.#showsSiblings
    await this.write(id, stored, isProbe ? { ...read, context: null } : read)
    const { session, hasReplaced } = await this.read(id)
    const found = session && generationOf(id, session.data)
    if (hasReplaced) this.#showsSiblings = true
    else if (isProbe && found === after)
      throw new Error(
        `To regenerate a session, the bucket ${this.#options.bucket} needs resolve: siblings, not newest`,
      )
    // The old generation cannot come back. With its entry, `destroyAllOf` would end the new one as a login under way.
    const { user } = read.session!
    if (before !== after && found === after && user !== undefined && user !== session!.user)
      await this.users.release(user, id).catch(() => {})
    // With a small quorum the read may miss the write.
    return found === after || found === before
  }

  /** Extends a touchable session, by a time that the cluster allows. */
  async touch(id: string, ttlMs: number): Promise<void> {
    await this.#sessions.touch(id, { ttlMs })
  }

  /** `lifeMs`: how long a concurrent save would live. The mark outlives that. */
  async destroy(id: string, lifeMs: number, isStored = true): Promise<void> {
    try {
      await setExpiring(this.#logouts, id, { value: true }, lifeMs + HOUR_MS, isStored)
      // A delete of nothing leaves no tombstone, and the session may be on the other side of a partition.
      if (!isStored) await this.#sessions.put(id, ENDED, { context: null })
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
    if (this.#options.userOf !== undefined) await this.users.purge()
    return purged
  }

  #userOf(data: SessionData): string | undefined {
    const user = this.#options.userOf?.(data)
    return user === undefined || user === null ? undefined : userText(user)
  }

  async #hasUserEnded(id: string, session: LiveSession | undefined, r?: Quorum): Promise<boolean> {
    if (session?.user === undefined || session.listedUntilMs > 0) return false
    return await this.users.hasEnded(session.user, [id, generationOf(id, session.data)], session.savedAt, r)
  }

  /** `current`: the versions of one generation. `isAlone`: the key has no other version. */
  #live(id: string, current: readonly Version<SessionRecord>[], isAlone: boolean): LiveSession | undefined {
    // The cluster's expiry is by the cluster's clock: what it shows is live, unless it is held.
    const versions = current.filter(
      (version) => (expiresByCluster(version) && !version.value.lineage) || endOf(version) > Date.now(),
    )
    if (versions.length === 0) return undefined
    const records = versions.map(({ value }) => value)
    const { merge } = this.#options
    const given = () => records.map(({ value, until }) => ({ value, until }))
    const { value, stamps } =
      merge && versions.length > 1
        ? { ...merge(given(), versions), stamps: undefined }
        : lastChanged(versions)
    const data = inGeneration(id, value, generationOf(id, records[0]!.value))
    const user = this.#userOf(data)
    // A store without `userOf` may have extended the session beyond its entry.
    const listedUntil = ({ listing }: SessionRecord) =>
      listing &&
      listing.user === user &&
      (listing.isGrouped || !this.#options.groupUsers) &&
      listing.untilMs > Date.now()
        ? listing.untilMs
        : 0
    const savedMs = ({ value: { listing }, writtenAt }: Version<SessionRecord>) =>
      (listing?.user === user ? listing?.sinceMs : undefined) ?? writtenAt.getTime()
    const revisions = records.map(({ revision = 0 }) => revision)
    return {
      data,
      stamps,
      revisions,
      revision: Math.max(...revisions),
      expiryMs: Math.max(...versions.map(endOf)),
      lineage: records.find(({ lineage }) => lineage)?.lineage,
      isTouchable: isAlone && expiresByCluster(versions[0]!),
      user,
      listedUntilMs: user === undefined ? Number.POSITIVE_INFINITY : Math.max(...records.map(listedUntil)),
      savedAt: new Date(Math.min(...versions.map(savedMs))),
    }
  }
}

/** An object would become "[object Object]", and all users one. */
export function userText(user: unknown): string {
  const text = String(user)
  if (user !== undefined && user !== null && !text.startsWith('[object ')) return text
  throw new TypeError(`A user of a session is a text or a number, not ${text}`)
}
