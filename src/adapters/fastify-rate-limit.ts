/**
 * `rotunda/fastify-rate-limit`: one exact limit for all replicas: `app.register(rateLimit, { store: rotundaStore(db), … })`.
 * Without a majority the calls fail, and the plugin's `skipOnError` decides.
 */
import type { Client } from '../client/client.js'
import { type Count, Counters, type RateLimitOptions } from './counters.js'

export interface RotundaStoreOptions extends RateLimitOptions {
  /** Stands before each key. Applications that share a bucket need different ones. */
  readonly prefix?: string
}

/** `ttl`: milliseconds until the window ends. */
type Done = (error: Error | null, result?: { current: number; ttl: number }) => void

export interface RateLimitStore {
  incr(key: string, done: Done, timeWindow?: number, max?: number): void
  read(key: string, done: Done): void
  /** Never goes below 0. */
  decr(key: string, done: Done): void
  child(settings: object): RateLimitStore
}

export interface RateLimitStoreClass {
  new (settings: object): RateLimitStore
  /** Forgets the hits of `key` under the global limit, or under that of a route (`'POST /login'`) or a `groupId`. */
  reset(key: string, scope?: { readonly route?: string; readonly groupId?: string }): Promise<void>
}

/** The plugin's options, or those of a route. */
interface Settings {
  readonly max?: unknown
  readonly timeWindow?: unknown
  readonly continueExceeding?: boolean
  readonly exponentialBackoff?: boolean
  readonly groupId?: string
  /** Absent for the global limit, and empty for one that belongs to no route. */
  readonly routeInfo?: { readonly method?: string | string[]; readonly url?: string }
}

/** Limits with the same scope share their counters. */
function scopeOf({ groupId, routeInfo, max, timeWindow }: Settings): string {
  if (routeInfo === undefined) return 'global'
  if (groupId) return `group ${groupId}`
  if (routeInfo.url !== undefined) return `${routeInfo.method} ${routeInfo.url}`
  return [max, timeWindow].map((value) => (typeof value === 'number' ? value : '')).join('/')
}

function settle(work: Promise<Count | undefined>, done: Done): void {
  work.then((count) => {
    const ttl = count === undefined ? 0 : Math.max(count.resetAt.getTime() - Date.now(), 0)
    done(null, { current: count?.hits ?? 0, ttl })
  }, done)
}

/** The plugin takes a class, and makes the stores itself. */
export function rotundaStore(
  db: Pick<Client, 'atomic'>,
  options: RotundaStoreOptions = {},
): RateLimitStoreClass {
  const counters = new Counters(db, options)
  const nameOf = (scope: string, key: string) => `${options.prefix ?? ''}${scope} ${key}`

  return class RotundaStore implements RateLimitStore {
    static reset: RateLimitStoreClass['reset'] = (key, { route = 'global', groupId } = {}) =>
      // The plugin appends the group to the key.
      counters.reset(groupId ? nameOf(`group ${groupId}`, key + groupId) : nameOf(route, key))

    readonly #settings: Settings
    readonly #scope: string

    constructor(settings: Settings) {
      this.#settings = settings
      this.#scope = scopeOf(settings)
    }

    /** Older versions of the plugin give window and limit only to the constructor. */
    incr(
      key: string,
      done: Done,
      timeWindow = Number(this.#settings.timeWindow),
      max = Number(this.#settings.max),
    ): void {
      settle(this.#hit(nameOf(this.#scope, key), timeWindow, max), done)
    }

    read(key: string, done: Done): void {
      settle(counters.read(nameOf(this.#scope, key)), done)
    }

    decr(key: string, done: Done): void {
      settle(counters.refund(nameOf(this.#scope, key)), done)
    }

    child(settings: Settings): RateLimitStore {
      return new RotundaStore(settings)
    }

    async #hit(name: string, windowMs: number, max: number): Promise<Count> {
      const { continueExceeding, exponentialBackoff } = this.#settings
      const hit = await counters.hit(name, windowMs)
      if (hit.hits <= max || !(continueExceeding || exponentialBackoff)) return hit
      const ms = continueExceeding ? windowMs : windowMs * 2 ** (hit.hits - max - 1)
      // The request is over the limit either way. With `skipOnError`, an error would let it pass.
      return await counters.prolong(name, hit, ms).catch(() => hit)
    }
  }
}
