/** What the session stores share: it orders the loads, saves and logouts of a process, and knows which stored session each save is based on. */

import { boundOnce } from '../../client/async-context.js'
import type { Client } from '../../client/client.js'
import type { RotundaError } from '../../client/errors.js'
import type { Merge } from '../../client/merges.js'
import type { Quorum } from '../../client/options/call-options.js'
import { canExpire, type Expiring } from '../expiring.js'
import { StoreCalls } from '../store-calls.js'
import { checkStoreOptions } from '../store-options.js'
import { SessionClaims } from './session-claims.js'
import { type Edit, Edits, withChanges } from './session-fields.js'
import { generationOf, inGeneration, lineageAfter } from './session-generations.js'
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
  readonly bucket?: string | undefined
  /** How long a session lives whose cookie ends with the browser. Default: a day. */
  readonly ttlMs?: number | undefined
  /** A request extends its session only if the expiry moves by at least this much. Default: a tenth of the session's life, at most a minute. */
  readonly touchAfterMs?: number | undefined
  /** Merges concurrent saves of a session. Default: each field has the value of its last change. */
  readonly merge?: Merge<Expiring<Data>>
  /** Names the user of a session, if it has one, for `allOf` and `destroyAllOf`. They use a third bucket, with `-users` appended. */
  readonly userOf?: (session: Data) => User | null | undefined
  /**
   * Keeps the lists of `userOf` in a grouped bucket, with `-users@grouped` appended, so that a listing can ask only one user's owners.
   * With `'only'`, `allOf` and `destroyAllOf` skip the ungrouped lists too: set it once no store runs without `groupUsers`. Default: false.
   */
  readonly groupUsers?: boolean | 'only' | undefined
}

/** Without `atomic`, two concurrent regenerates of a session end it. */
export type SessionDatabase = Pick<Client, 'bucket'> & Partial<Pick<Client, 'atomic'>>

export type User = string | number

export interface DestroyAllOptions {
  /** The id of a session that stays, such as that of the request. With @fastify/session 11.2, its `sessionStoreId`. */
  readonly except?: string
}

/** The stored session that a session object was made from. */
interface Origin
  extends Pick<LiveSession, 'revisions' | 'expiryMs' | 'isTouchable' | 'listedUntilMs' | 'lineage'> {
  readonly id: string
  readonly lifeMs: number
  /** True if the cookie is kept after the browser closes. */
  readonly isPersistent: boolean
  /** Absent with `merge`, which gets whole sessions. */
  readonly edits?: Edits | undefined
  /** The load, and how many batches had ended when it began. Absent once the object has been saved. */
  readonly load?: { readonly read: SessionRead; readonly batches: number }
}

interface Save {
  readonly edits: Edits | undefined
  readonly expected: string | undefined
}

/** A save, or a touch that has to write. */
interface Change {
  readonly isSave: boolean
  readonly data: SessionData
  readonly expiryMs: number
  /** Absent for a new session. */
  readonly origin: Origin | undefined
  /** What a save has changed. Without it, or without an origin, it replaces the whole session. */
  readonly edit: Edit | undefined
  /** True if it may begin a session under the id of a destroyed one. */
  readonly mayReuseId: boolean
  /** Of a `compareAndSet`: the generation that must be stored. */
  readonly expected: string | undefined
  /** Runs the write, with its calls of `merge` and `userOf`, in the context of this change's request. */
  readonly inContext: (write: () => Promise<Written>) => Promise<Written>
}

/** Changes of one session that are written together, or its logout. Resolves with the session, if one was written. */
interface Batch {
  /** The changes to write. More can join until the write begins. */
  gathering: Change[] | undefined
  readonly written: Promise<Written>
}

/** An id that is listed for a user, and what is stored under it. */
interface Entry {
  readonly id: string
  readonly session: LiveSession | undefined
}

type Written = StoredSession | undefined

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
  const { sessionId, sessionStoreId = sessionId } = session as { sessionId?: string; sessionStoreId?: string }
  return 'save' in session && sessionStoreId === id
}

function regenerates(id: string, { expected, data }: Change): boolean {
  return expected !== undefined && expected !== generationOf(id, data)
}

/** False for the change of a session that has since been destroyed or regenerated, or has expired. */
function applies(id: string, { session, logout }: SessionRead, change: Change): boolean {
  const { data, origin, mayReuseId, expected } = change
  const isNew = origin === undefined && expected === undefined
  if (isNew && mayReuseId) return true
  if (session === undefined) return isNew && logout === undefined
  return generationOf(id, session.data) === (expected ?? generationOf(id, data))
}

/** True if the stored session holds no save that the request has not loaded or made. Two saves may have one revision. */
function hasSeen({ revisions: known }: Origin, { revisions }: LiveSession): boolean {
  const count = (list: readonly number[], revision: number) => list.filter((one) => one === revision).length
  return revisions.every((revision) => count(revisions, revision) <= count(known, revision))
}

/** With the time in it, the later of two saves from different loads wins. */
function revisionAfter(stored: StoredSession | undefined): number {
  return Math.max((stored?.revision ?? 0) + 1, Date.now())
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

/** Sessions whose calls the client's `close` waits for. */
export function openSessions<Data extends SessionData>(
  db: SessionDatabase,
  options: SessionOptions<Data>,
): Sessions<Data> {
  checkStoreOptions('a session store', options)
  const calls = new StoreCalls(db)
  return calls.around(new Sessions(calls.db, options))
}

export class Sessions<Data extends SessionData> {
  readonly #records: SessionRecords
  readonly #claims: SessionClaims
  readonly #ttlMs: number
  readonly #touchAfterMs: number | undefined
  readonly #merge: Merge<Expiring<SessionData>> | undefined
  /** By session object, and by its cookie, which copies of the object share. */
  readonly #origins = new WeakMap<object, Origin>()
  /** Of session objects that were not loaded. */
  readonly #firstEdits = new WeakMap<object, Edits>()
  /** The last batch of each session that is being written. It holds one change for each request that waits. */
  readonly #batches = new Map<string, Batch>()
  #batchesEnded = 0
  /** For the sessions that were written last, `#batchesEnded` after that, in this order. */
  readonly #lastBatches = new Map<string, number>()
  readonly #knowsUsers: boolean

  constructor(
    db: SessionDatabase,
    {
      bucket = 'sessions',
      ttlMs = DAY_MS,
      touchAfterMs,
      merge,
      userOf,
      groupUsers = false,
    }: SessionOptions<Data>,
  ) {
    this.#ttlMs = milliseconds('ttlMs', ttlMs)
    this.#touchAfterMs = touchAfterMs === undefined ? undefined : milliseconds('touchAfterMs', touchAfterMs)
    this.#merge = merge as Merge<Expiring<SessionData>> | undefined
    if (userOf !== undefined && typeof userOf !== 'function')
      throw new TypeError('userOf must be a function, such as (session) => session.userId')
    if (typeof groupUsers !== 'boolean' && groupUsers !== 'only')
      throw new TypeError("groupUsers must be true, false or 'only'")
    this.#knowsUsers = userOf !== undefined
    this.#claims = new SessionClaims(db, bucket)
    this.#records = new SessionRecords(db, {
      bucket,
      merge: this.#merge,
      userOf: userOf as (session: SessionData) => unknown,
      groupUsers,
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
    const name = this.#named(user)
    const all: (Data & { id: string })[] = []
    for await (const page of this.#entriesOf(name))
      for (const { id, session } of page) {
        if (session?.user !== name) continue
        all.push(Object.assign(this.#lend(id, session), { id }))
      }
    return all
  }

  async destroyAllOf(user: User, options: DestroyAllOptions = {}): Promise<number> {
    checkStoreOptions('destroyAllOf', options)
    const { except } = options
    const name = this.#named(user)
    // If an earlier call has ended this session, the load removes it before it is excepted.
    if (except !== undefined) await this.get(except)
    let destroyed = 0
    const end = async ({ id, session }: Entry): Promise<void> => {
      if (id === except || (session && generationOf(id, session.data) === except)) return
      // Where the session is missing or has no user, the write of its login may not have arrived.
      if ((session?.user ?? name) !== name) return
      await this.destroy(id)
      if (session?.user === name) destroyed++
      else await this.#records.users.remove(name, id)
    }
    try {
      // A client with `r: local` ends what its site knows, also if the call then rejects.
      for await (const page of this.#entriesOf(name)) await Promise.all(page.map(end))
    } finally {
      await this.#records.users.endUnlisted(name, except)
    }
    // Only a majority knows all entries. A session that was listed before the note does not read it.
    for await (const page of this.#entriesOf(name, 'quorum')) await Promise.all(page.map(end))
    return destroyed
  }

  #named(user: User): string {
    if (this.#knowsUsers) return userText(user)
    throw new TypeError('The store needs the option userOf to find the sessions of a user')
  }

  async *#entriesOf(user: string, r?: Quorum): AsyncGenerator<Entry[]> {
    await this.#idle()
    for await (const ids of this.#records.users.ids(user, r))
      yield await Promise.all(
        ids.map(async (id) => ({ id, session: (await this.#records.read(id)).session })),
      )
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
    return read.session === undefined ? null : this.#lend(id, read.session, { load: { read, batches } })
  }

  /** The session for the application, whose changes are later told from what was stored. */
  #lend(id: string, stored: LiveSession, load?: Pick<Origin, 'load'>): Data {
    const edits = this.#merge ? undefined : new Edits(stored.data)
    const data = edits ? structuredClone(withPresentExpiry(stored)) : withPresentExpiry(stored)
    this.#remember(data, { ...this.#originFrom(id, stored), edits, ...load })
    return data as Data
  }

  #editsOf(id: string, session: SessionData): Edits | undefined {
    const origin = this.#originOf(id, session)
    if (origin !== undefined || this.#merge) return origin?.edits
    if (!this.#firstEdits.has(session)) this.#firstEdits.set(session, new Edits({}))
    return this.#firstEdits.get(session)
  }

  /** With `expected`, it rejects with ENOENT if it finds no session of that generation. */
  async set(id: string, session: SessionData, expected?: string): Promise<void> {
    const expiryMs = this.#endOf(session)
    const edits = this.#editsOf(id, session)
    const written = await this.#enqueue(id, session, { edits, expected })
    if (expected !== undefined && !(written && generationOf(id, written.data) === generationOf(id, session)))
      throw Object.assign(new Error('The session has ended or has been regenerated'), { code: 'ENOENT' })
    // A request may save again after a logout. A plain object that a program sets again is a new session.
    if ('save' in session)
      this.#remember(session, {
        edits,
        ...this.#originFrom(id, {
          data: session,
          revisions: [written?.revision ?? 0],
          expiryMs,
          isTouchable: false,
          listedUntilMs: expiryMs,
        }),
      })
  }

  async touch(id: string, session: SessionData): Promise<void> {
    const known = this.#originOf(id, session)
    let origin = known
    if (origin === undefined) {
      const { session: stored } = await this.#records.read(id)
      if (stored === undefined) return
      origin = this.#originFrom(id, stored)
    }
    const rewrite = async () => void (await this.#enqueue(id, session))
    const expiryMs = this.#endOf(session)
    const ttlMs = expiryMs - Date.now()
    const lifeMs = this.#lifeOf(session)
    // Siblings expire one by one, and the last would be the session without the others' changes.
    const isSplit = this.#merge === undefined && new Set(origin.revisions).size > 1
    if (
      ttlMs <= 0 ||
      isSplit ||
      this.#changesLife(session, known, origin.lifeMs) ||
      origin.listedUntilMs === 0
    )
      return await rewrite()
    // An expiry far beyond the new one may come from a clock that is ahead of ours, and is no reason to skip.
    if (Math.abs(expiryMs - origin.expiryMs) < (this.#touchAfterMs ?? Math.min(lifeMs / 10, MINUTE_MS)))
      return
    const isTouchable = origin.isTouchable && expiryMs <= origin.listedUntilMs
    const keptMs = ttlMs + (origin.lineage?.heldMs ?? 0)
    await (isTouchable && canExpire(keptMs) ? this.#records.touch(id, keptMs) : rewrite())
  }

  async destroy(id: string): Promise<void> {
    const logOut = async (): Promise<undefined> => {
      // An unreadable session does not stop a logout.
      const stored = (await this.#records.read(id).catch(() => undefined))?.session
      await this.#records.destroy(
        id,
        stored === undefined ? this.#ttlMs : Math.max(0, this.#lifeOf(stored.data)),
        stored !== undefined,
      )
      // An entry that stays is skipped, and expires.
      if (stored?.user !== undefined) await this.#records.users.remove(stored.user, id).catch(() => {})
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
  #enqueue(id: string, session: SessionData, save?: Save): Promise<Written> {
    const [isSave, expected] = [save !== undefined, save?.expected]
    // The cookie has methods. The middleware rebuilds it from its JSON form.
    const data = JSON.parse(JSON.stringify(session))
    const origin = this.#originOf(id, session)
    const mayReuseId = !isFastifySession(id, session)
    const inContext = boundOnce((write: () => Promise<Written>) => write())
    const edit = save?.edits?.take(
      data,
      origin !== undefined && this.#changesLife(data, origin, origin.lifeMs),
    )
    const expiryMs = this.#endOf(session)
    const change = { isSave, data, expiryMs, origin, edit, mayReuseId, expected, inContext }
    const written = this.#join(id, change)
    if (edit) written.then(edit.stored, () => {})
    return written
  }

  #join(id: string, change: Change): Promise<Written> {
    if (regenerates(id, change))
      return this.#addBatch(id, undefined, () =>
        this.#claims.run(id, change.expected!, () => this.#regenerate(id, change)),
      )
    const last = this.#batches.get(id)
    if (last?.gathering === undefined) {
      const changes = [change]
      // The last save is the one whose data is written.
      const writer = () => changes.findLast((one) => one.isSave) ?? change
      return this.#addBatch(id, changes, () => writer().inContext(() => this.#write(id, changes)))
    }
    last.gathering.push(change)
    return last.written
  }

  /** Runs `write` after the session's earlier batches, whether they fail or not. */
  #addBatch(id: string, gathering: Change[] | undefined, write: () => Promise<Written>): Promise<Written> {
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

  /** It reads anew: a request that was under way during another's regenerate must fail. */
  async #regenerate(id: string, change: Change): Promise<Written> {
    const read = await this.#records.read(id)
    if (!applies(id, read, change)) return undefined
    const stored = read.session!
    const lineage = lineageAfter(change.expected!, stored.lineage, this.#longestLifeOf(stored))
    const next = { data: change.data, expiryMs: change.expiryMs, revision: stored.revision + 1, lineage }
    return (await this.#records.writeChecked(id, next, read)) ? next : undefined
  }

  async #write(id: string, changes: readonly Change[]): Promise<Written> {
    const load = this.#sharedLoad(id, changes)
    try {
      if (load !== undefined) return await this.#writeAfter(load, id, changes)
    } catch (error) {
      // Saves from many processes have gone on from the same load. A new read covers them.
      if ((error as RotundaError).code !== 'TOO_MANY_SIBLINGS') throw error
    }
    const mayBeNew = changes.some(({ origin, expected }) => origin === undefined && expected === undefined)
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

  async #writeAfter(read: SessionRead, id: string, all: readonly Change[]): Promise<Written> {
    const stored = read.session
    const changes = all.filter((change) => applies(id, read, change))
    if (changes.length === 0) return undefined
    const saves = changes.filter(({ isSave }) => isSave)
    const next = saves.length > 0 ? this.#saved(id, saves, stored) : stored && this.#touched(changes, stored)
    if (next === undefined) return undefined
    // With a longer life, as for "remember me", it could outlast the record of a concurrent regenerate.
    const mayOutlast =
      saves.some(({ expected }) => expected !== undefined) &&
      next.expiryMs > Date.now() + this.#longestLifeOf(stored!) + MINUTE_MS
    if (mayOutlast) return (await this.#records.writeChecked(id, next, read)) ? next : undefined
    await this.#records.write(id, next, read)
    return next
  }

  #saved(id: string, saves: readonly Change[], stored: LiveSession | undefined): StoredSession {
    const { data, expiryMs } = saves.at(-1)!
    const generation = generationOf(id, data)
    const lineage = stored && generationOf(id, stored.data) === generation ? stored.lineage : undefined
    const revision = revisionAfter(stored)
    if (this.#merge === undefined) {
      const apply = (before: Written, save: Change) => this.#edited(id, before, save, revision)
      return { ...saves.reduce(apply, stored)!, lineage }
    }
    const isUnseen = stored !== undefined && saves.every(({ origin }) => origin && !hasSeen(origin, stored))
    const concurrent = isUnseen ? [stored, ...saves] : saves
    if (concurrent.length === 1) return { data, expiryMs, revision, lineage }
    // These would be siblings if other processes had saved them, so the application's merge gets them as such, in order.
    const values = concurrent.map((one) => ({ value: one.data, until: one.expiryMs }))
    const firstMs = Date.now() - values.length
    const versions = values.map((value, index) => ({
      value,
      contentType: 'application/json',
      meta: {},
      writtenAt: new Date(firstMs + index),
    }))
    const merged = inGeneration(id, this.#merge(values, versions).value, generation)
    return { data: merged, expiryMs, revision, lineage }
  }

  #edited(id: string, before: Written, save: Change, revision: number): StoredSession {
    const { data, expiryMs, origin, edit } = save
    if (!before || !origin || !edit || generationOf(id, before.data) !== generationOf(id, data))
      return { data, expiryMs, revision }
    const next = withChanges(before, edit.changes, revision)
    // Another request has given the cookie a new life, as for "remember me".
    if (
      this.#changesLife(next.data, origin, origin.lifeMs) &&
      !edit.changes.some(([name]) => name === 'cookie')
    )
      return { ...next, expiryMs: Date.now() + this.#lifeOf(next.data) }
    return { ...next, data: { ...next.data, cookie: data.cookie }, expiryMs }
  }

  /** The stored data with a new expiry. It comes sooner only if a handler has changed the cookie's life. */
  #touched(touches: readonly Change[], stored: StoredSession): StoredSession {
    const changed = touches.findLast(({ data, origin }) =>
      this.#changesLife(data, origin, this.#lifeOf(stored.data)),
    )
    if (changed === undefined)
      return { ...stored, expiryMs: Math.max(stored.expiryMs, touches.at(-1)!.expiryMs) }
    const { cookie } = changed.data
    const next = this.#merge
      ? { data: { ...stored.data, cookie } }
      : withChanges(stored, [['cookie', cookie]], revisionAfter(stored))
    return { ...stored, ...next, expiryMs: changed.expiryMs }
  }

  /** Whether a handler has set `cookie.maxAge` or `expires`. Of an object that was not loaded, only a shorter life counts. */
  #changesLife(session: SessionData, origin: Origin | undefined, storedLifeMs: number): boolean {
    const lifeMs = this.#lifeOf(session)
    if (origin === undefined) return lifeMs < storedLifeMs - DRIFT_MS
    return (
      Math.abs(lifeMs - origin.lifeMs) > DRIFT_MS || Boolean(session.cookie?.expires) !== origin.isPersistent
    )
  }

  #originFrom(id: string, { data, ...stored }: Omit<LiveSession, 'user' | 'savedAt' | 'revision'>): Origin {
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

  /** How long a save that does not lengthen the session's life would let it live. */
  #longestLifeOf({ data, expiryMs }: StoredSession): number {
    return Math.max(this.#lifeOf(data), Number.isFinite(expiryMs) ? expiryMs - Date.now() : 0)
  }

  /** How long the session lives after each request. */
  #lifeOf(session: SessionData): number {
    if (!session.cookie?.expires) return this.#ttlMs
    return session.cookie.originalMaxAge ?? this.#endOf(session) - Date.now()
  }
}
