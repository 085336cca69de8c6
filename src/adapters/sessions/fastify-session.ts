/** `rotunda/fastify-session`: sessions of Fastify applications: `app.register(fastifySession, { store: new RotundaStore(db), … })`. */
import { answer, type Callback, eitherStyle } from '../callbacks.js'
import { withCopySeen } from './session-copies.js'
import { generationOf, METADATA } from './session-generations.js'
import type { SessionData } from './session-records.js'
import {
  type DestroyAllOptions,
  openSessions,
  type SessionDatabase,
  type SessionOptions,
  type Sessions,
  type User,
} from './sessions.js'

export interface RotundaStoreOptions<Data = SessionData> extends SessionOptions<Data> {}

/**
 * The text of a session. For a cookie with a `maxAge`, it lacks the expiry that the plugin has computed from that since
 * `sinceMs`, because each request moves it. Any other expiry was set by the application.
 */
function contentOf(session: SessionData, sinceMs?: number): string {
  const { originalExpires: _, expires, ...cookie } = JSON.parse(JSON.stringify(session.cookie ?? {}))
  const computedMs = new Date(expires).getTime() - cookie.originalMaxAge
  const isComputed =
    cookie.originalMaxAge && (sinceMs === undefined || (computedMs >= sinceMs && computedMs <= Date.now()))
  // Sessions from before 11.2 lack the metadata, which is no change.
  return JSON.stringify({
    ...session,
    [METADATA]: undefined,
    cookie: isComputed ? cookie : { ...cookie, expires },
  })
}

interface Content {
  readonly id: string
  readonly text: string
  /** When the session was loaded. */
  readonly sinceMs: number
}

/** Each method takes a callback, or returns a promise without one. `Data` is the application's `Session` of Fastify. */
export class RotundaStore<Data extends SessionData = SessionData> {
  readonly #sessions: Sessions<Data>
  /** For each session object of the plugin, its content when it was loaded or last saved. */
  readonly #contents = new WeakMap<object, Content>()

  constructor(db: SessionDatabase, options: RotundaStoreOptions<Data> = {}) {
    this.#sessions = openSessions(db, options)
  }

  /** Waits for this store's earlier saves of the session. */
  get(id: string): Promise<Data | null>
  get(id: string, done: Callback<Data | null>): void
  get(id: string, done?: Callback<Data | null>): unknown {
    if (done === undefined) return answer(this.#sessions.get(id), undefined)
    return answer(this.#sessions.get(id), (error, loaded) =>
      loaded ? this.#lend(id, loaded, done) : done(error, loaded),
    )
  }

  /**
   * Of a session that was read from this store, it saves the fields that have changed, and nothing if the session has
   * since been destroyed or has expired. A session that has not changed is only extended.
   */
  readonly set = eitherStyle((id: string, session: Data) => this.#set(id, session))
  /**
   * The save and the `regenerate` of @fastify/session 11.2. It has no effect unless the session is of the generation
   * `expected`. A regenerate then fails with ENOENT; a save that needs no read is dropped without an error.
   */
  readonly compareAndSet = eitherStyle((id: string, expected: string, session: Data) =>
    this.#set(id, session, expected),
  )
  /** Requests that are under way cannot bring the session back, in this process or another. */
  readonly destroy = eitherStyle((id: string) => this.#sessions.destroy(id))
  /** Extends a live session. What other requests have changed meanwhile stays. */
  readonly touch = eitherStyle((id: string, session: Data) => this.#sessions.touch(id, session))
  /** All live sessions, each with its `id`. */
  readonly all = eitherStyle(() => this.#sessions.all())
  /** The ids of the live sessions. It reads them all. */
  readonly ids = eitherStyle(() => this.#sessions.ids())
  /** The number of live sessions. It reads them all. */
  readonly length = eitherStyle(() => this.#sessions.length())
  /** Destroys every session. */
  readonly clear = eitherStyle(() => this.#sessions.clear())

  /** The live sessions of a user, each with its `id`. Needs the option `userOf`. */
  allOf(user: User): Promise<(Data & { id: string })[]> {
    return this.#sessions.allOf(user)
  }

  /** Logs a user out everywhere. Resolves with the number of sessions that `allOf` had. Needs the option `userOf`. */
  destroyAllOf(user: User, options?: DestroyAllOptions): Promise<number> {
    return this.#sessions.destroyAllOf(user, options)
  }

  /** Removes expired sessions that the cluster keeps: they had over ten years to live, or were stored before it had expiry. Resolves with their number. */
  purge(): Promise<number> {
    return this.#sessions.purge()
  }

  #lend(id: string, loaded: Data, done: Callback<Data>): void {
    const content = { id, text: contentOf(loaded), sinceMs: Date.now() }
    withCopySeen(loaded, done, (copy) => {
      this.#sessions.adopt(copy, loaded)
      this.#contents.set(copy, content)
    })
  }

  /** With `rolling` the plugin saves after every request. Most of these saves need no write. */
  async #set(id: string, session: Data, expected?: string): Promise<void> {
    if (!('save' in session)) return await this.#sessions.set(id, session, expected)
    const before = this.#contents.get(session)
    const sinceMs = before?.sinceMs ?? 0
    const text = contentOf(session, sinceMs)
    const isSame = before?.id === id && before.text === text
    if (isSame && (expected === undefined || expected === generationOf(id, session)))
      return await this.#sessions.touch(id, session)
    this.#contents.delete(session)
    await this.#sessions.set(id, session, expected)
    this.#contents.set(session, { id, text, sinceMs })
  }
}
