/** `rotunda/express-session`: sessions of Express applications, which outlive any one node: `session({ store: new RotundaStore(db), … })`. */
import { type SessionData, Store } from 'express-session'
import { answer, type Callback } from '../callbacks.js'
import { holdResponse, OpenRequests } from './held-responses.js'
import { withCopySeen } from './session-copies.js'
import {
  type DestroyAllOptions,
  openSessions,
  type SessionDatabase,
  type SessionOptions,
  type Sessions,
  type User,
} from './sessions.js'

export interface RotundaStoreOptions extends SessionOptions<SessionData> {}

type Done = (error?: unknown) => void
type ListedSession = SessionData & { id: string }

/** Each method takes a callback, or returns a promise without one. */
export class RotundaStore extends Store {
  readonly #sessions: Sessions<SessionData>
  readonly #requests = new OpenRequests()

  constructor(db: SessionDatabase, options: RotundaStoreOptions = {}) {
    super()
    this.#sessions = openSessions(db, options)
  }

  /** Waits for this store's earlier saves of the session. */
  override get(id: string): Promise<SessionData | null>
  override get(id: string, done: Callback<SessionData | null>): void
  override get(id: string, done?: Callback<SessionData | null>): unknown {
    // express-session gives its store `generate`. It shows its copy in `createSession`, so its callbacks get plain data.
    if (done === undefined || 'generate' in this) return answer(this.#sessions.get(id), done)
    return answer(this.#sessions.get(id), (error, loaded) =>
      loaded ? withCopySeen(loaded, done, (copy) => this.#sessions.adopt(copy, loaded)) : done(error, loaded),
    )
  }

  /**
   * Of a session that was read from this store, it saves the fields that have changed, and nothing if the session has
   * since been destroyed or has expired. The response of its request waits for that.
   */
  override set(id: string, session: SessionData): Promise<void>
  override set(id: string, session: SessionData, done: Done | undefined): void
  override set(id: string, session: SessionData, done?: Done): unknown {
    const saved = this.#sessions.set(id, session)
    holdResponse(Object(session).req, saved)
    return answer(saved, done)
  }

  /** For @fastify/session 11.2, as in `rotunda/fastify-session`. */
  compareAndSet(id: string, expected: string, session: SessionData): Promise<void>
  compareAndSet(id: string, expected: string, session: SessionData, done: Done | undefined): void
  compareAndSet(id: string, expected: string, session: SessionData, done?: Done): unknown {
    return answer(this.#sessions.set(id, session, expected), done)
  }

  /** Requests that are under way cannot bring the session back, in this process or another. The responses of those in this one wait. */
  override destroy(id: string): Promise<void>
  override destroy(id: string, done: Done | undefined): void
  override destroy(id: string, done?: Done): unknown {
    const destroyed = this.#sessions.destroy(id)
    for (const request of this.#requests.of(id)) holdResponse(request, destroyed)
    return answer(destroyed, done)
  }

  /** Extends a live session. What other requests have changed meanwhile stays. */
  override touch(id: string, session: SessionData): Promise<void>
  override touch(id: string, session: SessionData, done: Done | undefined): void
  override touch(id: string, session: SessionData, done?: Done): unknown {
    return answer(this.#sessions.touch(id, session), done)
  }

  /** All live sessions, each with its `id`. */
  override all(): Promise<ListedSession[]>
  override all(done: Callback<ListedSession[]>): void
  override all(done?: Callback<ListedSession[]>): unknown {
    return answer(this.#sessions.all(), done)
  }

  /** The ids of the live sessions. It reads them all. */
  ids(): Promise<string[]>
  ids(done: Callback<string[]>): void
  ids(done?: Callback<string[]>): unknown {
    return answer(this.#sessions.ids(), done)
  }

  /** The number of live sessions. It reads them all. */
  override length(): Promise<number>
  override length(done: Callback<number>): void
  override length(done?: Callback<number>): unknown {
    return answer(this.#sessions.length(), done)
  }

  /** Destroys every session. */
  override clear(): Promise<void>
  override clear(done: Done | undefined): void
  override clear(done?: Done): unknown {
    return answer(this.#sessions.clear(), done)
  }

  /** The live sessions of a user, each with its `id`. Needs the option `userOf`. */
  allOf(user: User): Promise<ListedSession[]> {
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

  /** The middleware makes `req.session` here, from what `get` gave it. */
  override createSession(
    ...[request, data]: Parameters<Store['createSession']>
  ): ReturnType<Store['createSession']> {
    // The `toJSON` of `withCopySeen` must not become a field of the session.
    Reflect.deleteProperty(data, 'toJSON')
    // The base class replaces the cookie, by which a copy of the loaded session is known.
    this.#sessions.adopt(data, data)
    const session = super.createSession(request, data)
    this.#sessions.adopt(session, data)
    this.#requests.add(session.id, request)
    return session
  }
}
