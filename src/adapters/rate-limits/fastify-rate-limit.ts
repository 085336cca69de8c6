/**
 * `rotunda/fastify-rate-limit`: one exact limit for all replicas: `app.register(rateLimit, { store: rotundaStore(db), … })`.
 * Without a majority the calls fail, and the plugin's `skipOnError` decides.
 */
import type { Client } from '../../client/client.js'
import { type ReportOptions, reported, reporter } from '../report.js'
import { checkStoreOptions } from '../store-options.js'
import { type Count, Counters, type RateLimitOptions } from './counters.js'

export interface RotundaStoreOptions extends RateLimitOptions, ReportOptions {
  /** A prefix for each key. Applications that share a bucket need different ones. */
  readonly prefix?: string | undefined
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
  /**
   * Forgets the hits of `key` under the global limit, or under that of a route (`'POST /login'`) or a `groupId`.
   * Rejects for a route that has no limit of its own.
   */
  reset(key: string, target?: Target): Promise<void>
}

interface Target {
  readonly route?: string
  readonly groupId?: string
}

/** The plugin's options, or those of a route. */
interface Settings {
  readonly global?: boolean
  readonly skipOnError?: boolean
  readonly max?: unknown
  readonly timeWindow?: unknown
  readonly continueExceeding?: boolean
  readonly exponentialBackoff?: boolean
  readonly groupId?: string
  /** Absent for the global limit, and empty for one that belongs to no route. */
  readonly routeInfo?: {
    readonly method?: string | string[]
    readonly url?: string
    readonly constraints?: object
  }
}

/** A global limit, or that of a route. */
interface Limit {
  readonly scope: string
  /** `global`, or methods and URL as in `GET,POST /login`. */
  readonly route: string
  readonly groupId?: string | undefined
}

/** For the options of each route, the number of registrations of the plugin that limit it. */
const registrations = new WeakMap<object, number>()

/** Limits with the same scope share their counters. The plugin does not tell a store its `nameSpace`. */
function scopeOf({ groupId, routeInfo, max, timeWindow }: Settings): string {
  const rate = [max, timeWindow].map((value) => (typeof value === 'number' ? value : '')).join('/')
  if (routeInfo === undefined) return `global ${rate}`
  if (routeInfo.url === undefined) return groupId ? `group ${groupId}` : rate
  const count = (registrations.get(routeInfo) ?? 0) + 1
  registrations.set(routeInfo, count)
  // Routes with one method and URL differ in their constraints, such as a host or a version.
  const constraints = Object.entries(routeInfo.constraints ?? {}).map(
    (pair) => `#${encodeURI(pair.join('='))}`,
  )
  const route = `${routeInfo.method} ${routeInfo.url}${constraints.sort().join('')}`
  return (groupId ? `group ${groupId}` : route) + (count > 1 ? `#${count}` : '')
}

/** True if `route` has the URL of `asked`, and its methods among others. */
function covers(route: string, asked: string): boolean {
  const [[methods, url], [askedMethods, askedUrl]] = [route.split(/ (.*)/), asked.split(/ (.*)/)]
  return url === askedUrl && askedMethods!.split(',').every((method) => methods!.split(',').includes(method))
}

function settle(work: Promise<Count | undefined>, done: Done): void {
  work.then((count) => {
    const ttl = count === undefined ? 0 : Math.max(count.resetAt.getTime() - Date.now(), 0)
    done(null, { current: count?.hits ?? 0, ttl })
  }, done)
}

/** For a process that only resets, such as a script: the limits that have counters now. */
async function storedLimits(counters: Counters, prefix: string): Promise<Limit[]> {
  const scopes = new Set<string>()
  for await (const name of counters.keys(prefix))
    scopes.add(name.slice(prefix.length).split(' ', 2).join(' '))
  return [...scopes].map((scope) => ({ scope, route: scope.replace(/(?<=^global) .*|#.*/, '') }))
}

/** `registered`: the limits that the plugin has made in this process. */
async function reset(
  counters: Counters,
  prefix: string,
  registered: readonly Limit[],
  key: string,
  { route = 'global', groupId }: Target = {},
): Promise<void> {
  const known = registered.length > 0 || groupId ? registered : await storedLimits(counters, prefix)
  const meant = known.filter((limit) => (groupId ? limit.groupId === groupId : covers(limit.route, route)))
  if (registered.length > 0 && meant.length === 0 && !groupId)
    throw new TypeError(
      `there is no limit for the route "${route}"; name one with its own, as in "POST /login"`,
    )
  // The plugin appends the group to the key for a route, but not for `rateLimit()` and `createRateLimit()`.
  const names = meant.map((limit) => `${limit.scope} ${key}${limit.groupId ?? ''}`)
  if (groupId) names.push(`group ${groupId} ${key}`, `group ${groupId} ${key}${groupId}`)
  await Promise.all([...new Set(names)].map((name) => counters.reset(prefix + name)))
}

/** The plugin takes a class, and makes the stores itself. */
export function rotundaStore(
  db: Pick<Client, 'atomic'>,
  options: RotundaStoreOptions = {},
): RateLimitStoreClass {
  checkStoreOptions('a store for rate limits', options)
  const counters = new Counters(db, options)
  const nameOf = (scope: string, key: string) => `${options.prefix ?? ''}${scope} ${key}`
  const report = reporter(options)
  /** The limits that the plugin has made of this class. */
  const registered = new Map<string, Limit>()

  return class RotundaStore implements RateLimitStore {
    static reset: RateLimitStoreClass['reset'] = (key, to) =>
      reported(
        counters.calls.awaited(reset(counters, options.prefix ?? '', [...registered.values()], key, to)),
        report,
      )

    readonly #settings: Settings
    readonly #scope: string
    /** With `global: false`, the plugin's own limit may never be used, so its first hit claims the counters. */
    #mustClaim = false

    /** Throws if the limit would share its counters by accident. `parent` is the store of the plugin's registration. */
    constructor(settings: Settings, parent?: object) {
      this.#settings = settings
      this.#scope = scopeOf(settings)
      const { routeInfo, groupId } = settings
      const hasPrefix = options.prefix !== undefined
      if (routeInfo !== undefined && routeInfo.url === undefined) {
        // Registrations with one prefix are meant to count together.
        if (!groupId) counters.claim(nameOf(this.#scope, ''), 'give each a groupId', hasPrefix ? parent : db)
        return
      }
      this.#mustClaim = routeInfo === undefined && !hasPrefix
      if (settings.global !== false) this.#claim()
      const route = routeInfo ? `${routeInfo.method} ${routeInfo.url}` : 'global'
      registered.set(`${route} ${this.#scope}`, { scope: this.#scope, route, groupId })
    }

    /** Older versions of the plugin give window and limit only to the constructor. */
    incr(
      key: string,
      done: Done,
      timeWindow = Number(this.#settings.timeWindow),
      max = Number(this.#settings.max),
    ): void {
      try {
        this.#claim()
      } catch (error) {
        if (!this.#settings.skipOnError) throw error
        // The route must not be left without a limit.
        report(error)
        done(null, { current: Number.MAX_SAFE_INTEGER, ttl: 0 })
        return
      }
      settle(counters.calls.awaited(this.#hit(nameOf(this.#scope, key), timeWindow, max)), done)
    }

    read(key: string, done: Done): void {
      settle(counters.read(nameOf(this.#scope, key)), done)
    }

    decr(key: string, done: Done): void {
      settle(counters.refund(nameOf(this.#scope, key)), done)
    }

    child(settings: Settings): RateLimitStore {
      return new RotundaStore(settings, this)
    }

    #claim(): void {
      if (this.#mustClaim) counters.claim(nameOf(this.#scope, ''), 'give each store a prefix')
      this.#mustClaim = false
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
