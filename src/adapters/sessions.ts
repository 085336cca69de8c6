/** What the session stores share: it orders the loads, saves and logouts of a process, and knows which stored session each save is based on. */
import type { Client } from '../client/client.js'
import type { RotundaError } from '../client/errors.js'
import type { Merge } from '../client/merges.js'
import type { Expiring } from './expiring.js'
import {
  isBaseForSave,
  type LiveSession,
  type SessionData,
  type SessionRead,
  SessionRecords,
  type StoredSession,
  userText,
} from './session-records.js'

export interface SessionOptions<Data> {
  /** Default `sessions`. Logouts are noted in a second bucket, whose name has `-logouts` appended. */
  readonly bucket?: string
  /** How long a session lives whose cookie ends with the browser. Default: a day. */
  readonly ttlMs?: number
  /** A request extends its session only if the expiry moves by at least this much. Default: a tenth of the session's life, at most a minute. */
  readonly touchAfterMs?: number
  /** Merges concurrent saves of a session. Default: the last save wins. */
  readonly merge?: Merge<Expiring<Data>>
  /** Names the user of a session, if it has one, for `allOf` and `destroyAllOf`. They use a third bucket, with `-users` appended. */
  readonly userOf?: (session: Data) => User | null | undefined
}

export type User = string | number

export interface DestroyAllOptions {
  /** The id of a session that stays, such as that of the request. */
  readonly except?: string
}

/** The stored session that a session object was made from. */
interface Origin extends Pick<LiveSession, 'revision' | 'expiryMs' | 'isTouchable' | 'listedUntilMs'> {
  readonly id: string
  readonly lifeMs: number
  /** Its cookie outlives the browser. */
  readonly isPersistent: boolean
  /** The load, and how many batches had ended when it began. Absent once the object has been saved. */
  readonly load?: { readonly read: SessionRead; readonly batches: number }
}

/** A save, or a touch that has to write. */
interface Change {
  readonly isSave: boolean
  readonly data: SessionData
  readonly expiryMs: number
  /** Absent for a new session. */
  readonly origin: Origin | undefined
  /** True if it may begin a session under the id of a destroyed one. */
  readonly mayReuseId: boolean
}

/** Changes of one session that are written together, or its logout. Resolves with the revision that was written. */
interface Batch {
  /** Further changes can join these until the write begins. */
  gathering: Change[] | undefined
  readonly written: Promise<number>
}

const MINUTE_MS = 60 * 1_000
const DAY_MS = 24 * 60 * MINUTE_MS
/** The middleware computes `originalMaxAge` from the clock each time, so it drifts by less than this without being changed. */
const DRIFT_MS = 100
/** A handler sees at least this much of `cookie.maxAge` left: its request is about to extend the session. */
const LEAST_MAX_AGE_MS = 1_000
/** The store remembers this many sessions that it has written last. */
const WRITES_REMEMBERED = 4_096

/**
 * A session of @fastify/session may look like a new one although it was loaded, as after a `reload` that found nothing.
 * Its ids are random: under a destroyed id, it is a request that was under way.
 */
function isFastifySession(id: string, session: SessionData): boolean {
  return 'save' in session && 'sessionId' in session && session.sessionId === id
}

function milliseconds(name: string, given: number): number {
  // Settings from the environment are text.
  const ms = Number(given)
  if (Number.isFinite(ms) && ms >= 0) return ms
  throw new TypeError(`${name} must be a number of milliseconds, not ${given}`)
}

/** A touch leaves the stored cookie as it was saved. This gives it the session's present expiry. */
function withPresentExpiry({ data, expiryMs }: StoredSession): SessionData {
  const { expires, originalMaxAge } = data.cookie ?? {}
  // Without `originalMaxAge` the expiry is fixed.
  if (!expires || originalMaxAge === null || !Number.isFinite(expiryMs)) return data
  const savedMs = new Date(expires).getTime()
  const leastMs = Date.now() + Math.min(originalMaxAge ?? LEAST_MAX_AGE_MS, LEAST_MAX_AGE_MS)
  const expiresMs = Math.max(Math.abs(expiryMs - savedMs) < DRIFT_MS ? savedMs : expiryMs, leastMs)
  // Text, as JSON has it: the middleware makes the Date.
  return {
    ...data,
    cookie: { ...data.cookie, expires: new Date(expiresMs).toISOString() as unknown as Date },
  }
}

export class Sessions<Data extends SessionData> {
  readonly #records: SessionRecords
  readonly #ttlMs: number
  readonly #touchAfterMs: number | undefined
  readonly #merge: Merge<Expiring<SessionData>> | undefined
  /** By session object, and by its cookie, which copies of the object share. */
  readonly #origins = new WeakMap<object, Origin>()
  /** The last batch of each session that is being written. It holds one change for each request that waits. */
  readonly #batches = new Map<string, Batch>()
  #batchesEnded = 0
  /** For the sessions that were written last, `#batchesEnded` after that, in this order. */
  readonly #lastBatches = new Map<string, number>()
  readonly #knowsUsers: boolean

  constructor(
    db: Pick<Client, 'bucket'>,
    { bucket = 'sessions', ttlMs = DAY_MS, touchAfterMs, merge, userOf }: SessionOptions<Data>,
  ) {
    this.#ttlMs = milliseconds('ttlMs', ttlMs)
    this.#touchAfterMs = touchAfterMs === undefined ? undefined : milliseconds('touchAfterMs', touchAfterMs)
    this.#merge = merge as Merge<Expiring<SessionData>> | undefined
    if (userOf !== undefined && typeof userOf !== 'function')
      throw new TypeError('userOf must be a function, such as (session) => session.userId')
    this.#knowsUsers = userOf !== undefined
    this.#records = new SessionRecords(db, {
      bucket,
      merge: this.#merge,
      userOf: userOf as (session: SessionData) => unknown,
    })
  }

  all(): Promise<(Data & { id: string })[]> {
    return this.#map((session, id) => ({ ...session, id }))
  }

  ids(): Promise<string[]> {
    return this.#map((_, id) => id)
  }

  async length(): Promise<number> {
    let length = 0
    await this.#forEach(() => length++)
    return length
  }

  async allOf(user: User): Promise<(Data & { id: string })[]> {
    const all: (Data & { id: string })[] = []
    for await (const page of this.#sessionsOf(this.#named(user)))
      all.push(...page.map(({ id, session }) => ({ ...(withPresentExpiry(session) as Data), id })))
    return all
  }

  async destroyAllOf(user: User, { except }: DestroyAllOptions = {}): Promise<number> {
    const name = this.#named(user)
    const kept = except === undefined ? null : await this.get(except)
    // A touch gives it an entry, if it has none.
    if (kept !== null) await this.touch(except!, kept)
    await this.#records.users.endUnlisted(name)
    let destroyed = 0
    for await (const page of this.#sessionsOf(name)) {
      const ended = page.filter(({ id }) => id !== except)
      await Promise.all(ended.map(({ id }) => this.destroy(id)))
      destroyed += ended.length
    }
    return destroyed
  }

  #named(user: User): string {
    if (this.#knowsUsers) return userText(user)
    throw new TypeError('The store needs the option userOf to find the sessions of a user')
  }

  async *#sessionsOf(user: string): AsyncGenerator<{ id: string; session: LiveSession }[]> {
    await this.#idle()
    for await (const ids of this.#records.users.ids(user)) {
      const reads = await Promise.all(ids.map((id) => this.#records.read(id)))
      yield reads.flatMap(({ session }, at) => (session?.user === user ? [{ id: ids[at]!, session }] : []))
    }
  }

  purge(): Promise<number> {
    return this.#records.purge()
  }

  /** Notes that `copy` stands for the stored session that `get` has given as `loaded`. */
  adopt(copy: SessionData, loaded: SessionData): void {
    const origin = this.#origins.get(loaded) ?? this.#origins.get(loaded.cookie)
    if (origin !== undefined) this.#remember(copy, origin)
  }

  async get(id: string): Promise<Data | null> {
    // A save that fails is reported to its own caller.
    await this.#batches.get(id)?.written.catch(() => {})
    const batches = this.#batchesEnded
    const read = await this.#records.read(id)
    if (read.session === undefined) return null
    const data = withPresentExpiry(read.session)
    this.#remember(data, { ...this.#originFrom(id, read.session), load: { read, batches } })
    return data as Data
  }

  async set(id: string, session: SessionData): Promise<void> {
    const expiryMs = this.#endOf(session)
    const revision = await this.#enqueue(id, session, true)
    // A request may save again after a logout. A plain object that a program sets again is a new session.
    if ('save' in session)
      this.#remember(
        session,
        this.#originFrom(id, {
          data: session,
          revision,
          expiryMs,
          isTouchable: false,
          listedUntilMs: expiryMs,
        }),
      )
  }

  async touch(id: string, session: SessionData): Promise<void> {
    const known = this.#originOf(id, session)
    let origin = known
    if (origin === undefined) {
      const { session: stored } = await this.#records.read(id)
      if (stored === undefined) return
      origin = this.#originFrom(id, stored)
    }
    const rewrite = async () => void (await this.#enqueue(id, session, false))
    const expiryMs = this.#endOf(session)
    const ttlMs = expiryMs - Date.now()
    const lifeMs = this.#lifeOf(session)
    if (ttlMs <= 0 || this.#changesLife(session, known, origin.lifeMs) || origin.listedUntilMs === 0)
      return await rewrite()
    // An expiry far beyond the new one may come from a clock that is ahead of ours, and is no reason to skip.
    if (Math.abs(expiryMs - origin.expiryMs) < (this.#touchAfterMs ?? Math.min(lifeMs / 10, MINUTE_MS)))
      return
    const isTouchable = origin.isTouchable && expiryMs <= origin.listedUntilMs
    await (isTouchable ? this.#records.touch(id, ttlMs, rewrite) : rewrite())
  }

  async destroy(id: string): Promise<void> {
    const logOut = async (): Promise<number> => {
      // An unreadable session does not stop a logout.
      const stored = (await this.#records.read(id).catch(() => undefined))?.session
      await this.#records.destroy(
        id,
        stored === undefined ? this.#ttlMs : Math.max(0, this.#lifeOf(stored.data)),
        stored !== undefined,
      )
      // An entry that stays is skipped, and expires.
      if (stored?.user !== undefined) await this.#records.users.remove(stored.user, id).catch(() => {})
      return 0
    }
    await this.#addBatch(id, undefined, logOut)
  }

  /** The stored ids in pages, with those of the sessions that this store is saving now. */
  async *#ids(): AsyncGenerator<string[]> {
    await this.#idle()
    yield* this.#records.ids()
  }

  #idle(): Promise<unknown> {
    return Promise.allSettled([...this.#batches.values()].map(({ written }) => written))
  }

  /** Not the cluster's `clear`: its deletes would lose against concurrent saves. */
  async clear(): Promise<void> {
    for await (const ids of this.#ids()) await Promise.all(ids.map((id) => this.destroy(id)))
  }

  async #forEach(visit: (session: Data, id: string) => void): Promise<void> {
    for await (const ids of this.#ids()) {
      const sessions = await Promise.all(ids.map((id) => this.get(id)))
      for (const [index, session] of sessions.entries()) if (session !== null) visit(session, ids[index]!)
    }
  }

  async #map<Item>(itemOf: (session: Data, id: string) => Item): Promise<Item[]> {
    const items: Item[] = []
    await this.#forEach((session, id) => items.push(itemOf(session, id)))
    return items
  }

  /** One write of a session at a time, for all changes that have gathered: parallel requests make no siblings. */
  #enqueue(id: string, session: SessionData, isSave: boolean): Promise<number> {
    // The cookie has methods. The middleware rebuilds it from its JSON form.
    const data = JSON.parse(JSON.stringify(session))
    const origin = this.#originOf(id, session)
    const mayReuseId = !isFastifySession(id, session)
    const change = { isSave, data, expiryMs: this.#endOf(session), origin, mayReuseId }
    const last = this.#batches.get(id)
    if (last?.gathering === undefined) {
      const changes = [change]
      return this.#addBatch(id, changes, () => this.#write(id, changes))
    }
    last.gathering.push(change)
    return last.written
  }

  /** Runs `write` after the session's earlier batches, whether they fail or not. */
  #addBatch(id: string, gathering: Change[] | undefined, write: () => Promise<number>): Promise<number> {
    const written = Promise.allSettled([this.#batches.get(id)?.written])
      .then(() => {
        batch.gathering = undefined
        return write()
      })
      .finally(() => {
        if (this.#batches.get(id) === batch) this.#batches.delete(id)
        this.#lastBatches.delete(id)
        this.#lastBatches.set(id, ++this.#batchesEnded)
        if (this.#lastBatches.size > WRITES_REMEMBERED)
          this.#lastBatches.delete(this.#lastBatches.keys().next().value!)
      })
    const batch: Batch = { gathering, written }
    this.#batches.set(id, batch)
    return written
  }

  async #write(id: string, changes: readonly Change[]): Promise<number> {
    const load = this.#sharedLoad(id, changes)
    try {
      if (load !== undefined) return await this.#writeAfter(load, id, changes)
    } catch (error) {
      // Saves from many processes have gone on from the same load. A new read covers them.
      if ((error as RotundaError).code !== 'TOO_MANY_SIBLINGS') throw error
    }
    const mayBeNew = changes.some(({ origin }) => origin === undefined)
    return await this.#writeAfter(await this.#records.read(id, mayBeNew), id, changes)
  }

  /** The load that all these saves began with, if it can stand for a new read: this store has not written the session since. */
  #sharedLoad(id: string, changes: readonly Change[]): SessionRead | undefined {
    const load = changes[0]!.origin?.load
    if (load === undefined || (this.#lastBatches.get(id) ?? 0) > load.batches) return undefined
    const { read } = load
    const isShared = changes.every(
      ({ isSave, origin }) => isSave && origin?.load?.read.context === read.context,
    )
    return isShared && isBaseForSave(read) ? read : undefined
  }

  async #writeAfter(read: SessionRead, id: string, changes: readonly Change[]): Promise<number> {
    const stored = read.session
    const saves = changes.filter(
      ({ isSave, origin, mayReuseId }) =>
        isSave &&
        (stored !== undefined || (origin === undefined && (mayReuseId || read.logout === undefined))),
    )
    const next = saves.length > 0 ? this.#saved(saves, stored) : stored && this.#touched(changes, stored)
    if (next === undefined) return 0
    await this.#records.write(id, next, read)
    return next.revision
  }

  #saved(saves: readonly Change[], stored: StoredSession | undefined): StoredSession {
    const { data, expiryMs } = saves.at(-1)!
    // With the time in it, the later of two saves from different loads wins.
    const revision = Math.max((stored?.revision ?? 0) + 1, Date.now())
    const isUnseen =
      stored !== undefined && saves.every(({ origin }) => origin && origin.revision !== stored.revision)
    const concurrent = isUnseen ? [stored, ...saves] : saves
    if (this.#merge === undefined || concurrent.length === 1) return { data, expiryMs, revision }
    // These would be siblings if other processes had saved them, so the application's merge gets them as such, in order.
    const values = concurrent.map((one) => ({ value: one.data, until: one.expiryMs }))
    const firstMs = Date.now() - values.length
    const versions = values.map((value, index) => ({
      value,
      contentType: 'application/json',
      meta: {},
      writtenAt: new Date(firstMs + index),
    }))
    return { data: this.#merge(values, versions).value, expiryMs, revision }
  }

  /** The stored data with a new expiry. It comes sooner only if a handler has changed the cookie's life. */
  #touched(touches: readonly Change[], stored: StoredSession): StoredSession {
    const changed = touches.findLast(({ data, origin }) =>
      this.#changesLife(data, origin, this.#lifeOf(stored.data)),
    )
    if (changed === undefined)
      return { ...stored, expiryMs: Math.max(stored.expiryMs, touches.at(-1)!.expiryMs) }
    return {
      ...stored,
      data: { ...stored.data, cookie: changed.data.cookie },
      expiryMs: changed.expiryMs,
    }
  }

  /** Whether a handler has set `cookie.maxAge` or `expires`. Of an object that was not loaded, only a shorter life counts. */
  #changesLife(session: SessionData, origin: Origin | undefined, storedLifeMs: number): boolean {
    const lifeMs = this.#lifeOf(session)
    if (origin === undefined) return lifeMs < storedLifeMs - DRIFT_MS
    return (
      Math.abs(lifeMs - origin.lifeMs) > DRIFT_MS || Boolean(session.cookie?.expires) !== origin.isPersistent
    )
  }

  #originFrom(id: string, { data, ...stored }: Omit<LiveSession, 'user' | 'savedAt'>): Origin {
    return { ...stored, id, lifeMs: this.#lifeOf(data), isPersistent: Boolean(data.cookie?.expires) }
  }

  #remember(session: SessionData, origin: Origin): void {
    this.#origins.set(session, origin)
    if (session.cookie) this.#origins.set(session.cookie, origin)
  }

  #originOf(id: string, session: SessionData): Origin | undefined {
    const origin = this.#origins.get(session) ?? this.#origins.get(session.cookie)
    // Passport copies the cookie of the old session into a regenerated one.
    return origin?.id === id ? origin : undefined
  }

  #endOf({ cookie }: SessionData): number {
    return cookie?.expires ? new Date(cookie.expires).getTime() : Date.now() + this.#ttlMs
  }

  /** How long the session lives after each request. */
  #lifeOf(session: SessionData): number {
    if (!session.cookie?.expires) return this.#ttlMs
    return session.cookie.originalMaxAge ?? this.#endOf(session) - Date.now()
  }
}
