/** `rotunda/express-session`: sessions of Express applications, which outlive any one node: `session({ store: new RotundaStore(db), … })`. */
import { type SessionData, Store } from 'express-session'
import { answer, type Callback } from '../callbacks.js'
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

  constructor(db: SessionDatabase, options: RotundaStoreOptions = {}) {
    super()
    this.#sessions = openSessions(db, options)
  }

  /** Waits for this store's earlier saves of the session: the middleware sends a redirect before it has saved. */
  override get(id: string): Promise<SessionData | null>
  override get(id: string, done: Callback<SessionData | null>): void
  override get(id: string, done?: Callback<SessionData | null>): unknown {
    return answer(this.#sessions.get(id), done)
  }

  /** Does nothing if the session was read from this store and has since been destroyed or has expired. */
  override set(id: string, session: SessionData): Promise<void>
  override set(id: string, session: SessionData, done: Done | undefined): void
  override set(id: string, session: SessionData, done?: Done): unknown {
    return answer(this.#sessions.set(id, session), done)
  }

  /** For @fastify/session 11.2, as in `rotunda/fastify-session`. */
  compareAndSet(id: string, expected: string, session: SessionData): Promise<void>
  compareAndSet(id: string, expected: string, session: SessionData, done: Done | undefined): void
  compareAndSet(id: string, expected: string, session: SessionData, done?: Done): unknown {
    return answer(this.#sessions.set(id, session, expected), done)
  }

  /** Requests that are under way cannot bring the session back, in this process or another. */
  override destroy(id: string): Promise<void>
  override destroy(id: string, done: Done | undefined): void
  override destroy(id: string, done?: Done): unknown {
    return answer(this.#sessions.destroy(id), done)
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
    // The base class replaces the cookie, by which a copy of the loaded session is known.
    this.#sessions.adopt(data, data)
    const session = super.createSession(request, data)
    this.#sessions.adopt(session, data)
    return session
  }
}
