/** `rotunda/express-session`: sessions of Express applications, which outlive any one node: `session({ store: new RotundaStore(db), … })`. */
import { type SessionData, Store } from 'express-session'
import type { Client } from '../client/client.js'
import type { Merge } from '../client/merges.js'
import type { Expiring } from './expiring.js'
import { type LiveSession, SessionRecords, type StoredSession } from './session-records.js'

export interface RotundaStoreOptions {
  /** Default `sessions`. Logouts are noted in a second bucket, whose name has `-logouts` appended. */
  readonly bucket?: string
  /** How long a session lives whose cookie ends with the browser. Default: a day. */
  readonly ttlMs?: number
  /** A request extends its session only if the expiry moves by at least this much. Default: a tenth of the session's life, at most a minute. */
  readonly touchAfterMs?: number
  /** Merges concurrent saves of a session. Default: the last save wins. */
  readonly merge?: Merge<Expiring<SessionData>>
}

/** The stored session that a session object was made from. */
interface Origin extends Omit<LiveSession, 'data'> {
  readonly id: string
  readonly lifeMs: number
}

/** A save, or a touch that has to write. */
interface Change {
  readonly isSave: boolean
  readonly data: SessionData
  readonly endMs: number
  /** Absent for a new session. */
  readonly origin: Origin | undefined
}

/** Changes of one session that are written together. Resolves with the revision that was written. */
interface Batch {
  readonly changes: Change[]
  readonly written: Promise<number>
  hasBegun: boolean
}

type Callback<Result> = (error: unknown, result?: Result) => void

const MINUTE_MS = 60 * 1_000
const DAY_MS = 24 * 60 * MINUTE_MS
/** The middleware computes `originalMaxAge` from the clock each time, so it drifts by less than this without being changed. */
const DRIFT_MS = 100
/** A handler sees at least this much of `cookie.maxAge` left: its request is about to extend the session. */
const LEAST_MAX_AGE_MS = 1_000

function toCallback<Result>(work: Promise<Result>, done: Callback<Result> | undefined): void {
  work.then(
    (result) => done?.(null, result),
    (error: unknown) => done?.(error),
  )
}

function milliseconds(name: string, given: number): number {
  // Settings from the environment are text.
  const ms = Number(given)
  if (Number.isFinite(ms) && ms >= 0) return ms
  throw new TypeError(`${name} must be a number of milliseconds, not ${given}`)
}

/** A touch leaves the stored cookie as it was saved. This gives it the session's present expiry. */
function withPresentExpiry({ data, endMs }: StoredSession): SessionData {
  if (!data.cookie?.expires || !Number.isFinite(endMs)) return data
  const savedMs = new Date(data.cookie.expires).getTime()
  const leastMs = Date.now() + Math.min(data.cookie.originalMaxAge ?? LEAST_MAX_AGE_MS, LEAST_MAX_AGE_MS)
  const expiresMs = Math.max(Math.abs(endMs - savedMs) < DRIFT_MS ? savedMs : endMs, leastMs)
  // Text, as JSON has it: the middleware makes the Date.
  return {
    ...data,
    cookie: { ...data.cookie, expires: new Date(expiresMs).toISOString() as unknown as Date },
  }
}

export class RotundaStore extends Store {
  readonly #records: SessionRecords
  readonly #ttlMs: number
  readonly #touchAfterMs: number | undefined
  readonly #merge: RotundaStoreOptions['merge']
  /** By session object, and by its cookie, which copies of the object share. */
  readonly #origins = new WeakMap<object, Origin>()
  /** The last batch of each session that is being written. It holds one change for each request that waits. */
  readonly #batches = new Map<string, Batch>()

  constructor(
    db: Pick<Client, 'bucket'>,
    { bucket = 'sessions', ttlMs = DAY_MS, touchAfterMs, merge }: RotundaStoreOptions = {},
  ) {
    super()
    this.#ttlMs = milliseconds('ttlMs', ttlMs)
    this.#touchAfterMs = touchAfterMs === undefined ? undefined : milliseconds('touchAfterMs', touchAfterMs)
    this.#merge = merge
    this.#records = new SessionRecords(db, bucket, merge)
  }

  override get(id: string, done: Callback<SessionData | null>): void {
    toCallback(this.#get(id), done)
  }

  /** Does nothing if the session was read from this store and has since been destroyed or has expired. */
  override set(id: string, session: SessionData, done?: (error?: unknown) => void): void {
    toCallback(this.#set(id, session), done)
  }

  /** Requests that are under way cannot bring the session back, in this process or another. */
  override destroy(id: string, done?: (error?: unknown) => void): void {
    toCallback(this.#destroy(id), done)
  }

  /** Extends a live session. What other requests have changed meanwhile stays. */
  override touch(id: string, session: SessionData, done?: (error?: unknown) => void): void {
    toCallback(this.#touch(id, session), done)
  }

  /** All live sessions, each with its `id`. */
  override all(done: Callback<(SessionData & { id: string })[]>): void {
    const all: (SessionData & { id: string })[] = []
    toCallback(
      this.#forEach((session, id) => all.push({ ...session, id })).then(() => all),
      done,
    )
  }

  /** The number of live sessions. It reads them all. */
  override length(done: Callback<number>): void {
    let length = 0
    toCallback(
      this.#forEach(() => length++).then(() => length),
      done,
    )
  }

  /** Destroys every session. */
  override clear(done?: (error?: unknown) => void): void {
    toCallback(this.#clear(), done)
  }

  /** Removes expired sessions that an older store wrote, or that were written to a cluster without expiry. Resolves with their number. */
  purge(): Promise<number> {
    return this.#records.purge()
  }

  /** The middleware makes `req.session` here, from what `get` gave it. */
  override createSession(
    ...[request, data]: Parameters<Store['createSession']>
  ): ReturnType<Store['createSession']> {
    const origin = this.#origins.get(data) ?? this.#origins.get(data.cookie)
    const session = super.createSession(request, data)
    if (origin !== undefined) this.#remember(session, origin)
    return session
  }

  async #get(id: string): Promise<SessionData | null> {
    const { session } = await this.#records.read(id)
    if (session === undefined) return null
    const data = withPresentExpiry(session)
    this.#remember(data, this.#originFrom(id, session))
    return data
  }

  async #set(id: string, session: SessionData): Promise<void> {
    const endMs = this.#endOf(session)
    const revision = await this.#enqueue(id, session, true)
    // A request may save again after a logout. A plain object that a program sets again is a new session.
    if ('save' in session)
      this.#remember(session, this.#originFrom(id, { data: session, revision, endMs, isTouchable: false }))
  }

  async #touch(id: string, session: SessionData): Promise<void> {
    let origin = this.#originOf(id, session)
    if (origin === undefined) {
      const { session: stored } = await this.#records.read(id)
      if (stored === undefined) return
      origin = this.#originFrom(id, stored)
    }
    const rewrite = async () => void (await this.#enqueue(id, session, false))
    const endMs = this.#endOf(session)
    const ttlMs = endMs - Date.now()
    const lifeMs = this.#lifeOf(session)
    // The handler has lowered `cookie.maxAge`, and the cluster's touch shortens nothing.
    if (ttlMs <= 0 || lifeMs < origin.lifeMs - DRIFT_MS) return await rewrite()
    // An expiry far beyond the new one may come from a clock that is ahead of ours, and is no reason to skip.
    if (Math.abs(endMs - origin.endMs) < (this.#touchAfterMs ?? Math.min(lifeMs / 10, MINUTE_MS))) return
    await (origin.isTouchable ? this.#records.touch(id, ttlMs, rewrite) : rewrite())
  }

  async #destroy(id: string): Promise<void> {
    // Saves that were called before come first. Neither their failure nor an unreadable session stops a logout.
    const [read] = await Promise.allSettled([this.#records.read(id), this.#batches.get(id)?.written])
    const stored = read.status === 'fulfilled' ? read.value.session : undefined
    await this.#records.destroy(
      id,
      stored === undefined ? this.#ttlMs : Math.max(0, this.#lifeOf(stored.data)),
    )
  }

  /** Not the cluster's `clear`: its deletes would lose against concurrent saves. */
  async #clear(): Promise<void> {
    for await (const ids of this.#records.ids()) await Promise.all(ids.map((id) => this.#destroy(id)))
  }

  async #forEach(visit: (session: SessionData, id: string) => void): Promise<void> {
    for await (const ids of this.#records.ids()) {
      const sessions = await Promise.all(ids.map((id) => this.#get(id)))
      for (const [index, session] of sessions.entries()) if (session !== null) visit(session, ids[index]!)
    }
  }

  /** One write of a session at a time, for all changes that have gathered: parallel requests make no siblings. */
  #enqueue(id: string, session: SessionData, isSave: boolean): Promise<number> {
    // The cookie has methods. The middleware rebuilds it from its JSON form.
    const data = JSON.parse(JSON.stringify(session))
    const change = { isSave, data, endMs: this.#endOf(session), origin: this.#originOf(id, session) }
    const last = this.#batches.get(id)
    if (last?.hasBegun === false) {
      last.changes.push(change)
      return last.written
    }
    const written = Promise.allSettled([last?.written])
      .then(() => {
        batch.hasBegun = true
        return this.#write(id, batch.changes)
      })
      .finally(() => {
        if (this.#batches.get(id) === batch) this.#batches.delete(id)
      })
    const batch: Batch = { changes: [change], written, hasBegun: false }
    this.#batches.set(id, batch)
    return written
  }

  async #write(id: string, changes: readonly Change[]): Promise<number> {
    const mayBeNew = changes.some(({ origin }) => origin === undefined)
    const read = await (mayBeNew ? this.#records.read(id) : this.#records.readForChange(id))
    const stored = read.session
    const saves = changes.filter(
      ({ isSave, origin }) => isSave && (stored !== undefined || origin === undefined),
    )
    const next = saves.length > 0 ? this.#saved(saves, stored) : stored && this.#touched(changes, stored)
    if (next === undefined) return 0
    await this.#records.write(id, next, read)
    return next.revision
  }

  #saved(saves: readonly Change[], stored: StoredSession | undefined): StoredSession {
    const { data, endMs } = saves.at(-1)!
    const revision = (stored?.revision ?? 0) + 1
    const isUnseen =
      stored !== undefined && saves.every(({ origin }) => origin && origin.revision !== stored.revision)
    const concurrent = isUnseen ? [stored, ...saves] : saves
    if (this.#merge === undefined || concurrent.length === 1) return { data, endMs, revision }
    // These would be siblings if other processes had saved them, so the application's merge gets them as such, in order.
    const values = concurrent.map((one) => ({ value: one.data, until: one.endMs }))
    const firstMs = Date.now() - values.length
    const versions = values.map((value, index) => ({
      value,
      contentType: 'application/json',
      meta: {},
      writtenAt: new Date(firstMs + index),
    }))
    return { data: this.#merge(values, versions).value, endMs, revision }
  }

  /** The stored data with a new expiry. It comes sooner only if a handler has shortened the cookie's life. */
  #touched(touches: readonly Change[], stored: StoredSession): StoredSession {
    const shortened = touches.findLast(
      ({ data, origin }) => this.#lifeOf(data) < (origin?.lifeMs ?? this.#lifeOf(stored.data)) - DRIFT_MS,
    )
    if (shortened === undefined) return { ...stored, endMs: Math.max(stored.endMs, touches.at(-1)!.endMs) }
    return { ...stored, data: { ...stored.data, cookie: shortened.data.cookie }, endMs: shortened.endMs }
  }

  #originFrom(id: string, { data, ...stored }: LiveSession): Origin {
    return { ...stored, id, lifeMs: this.#lifeOf(data) }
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
