/**
 * `rotunda/keyv`: a store for Keyv (https://keyv.org), which many caches use: `new Keyv({ store: new KeyvRotunda(db) })`.
 *
 * Keyv 5 and 6 call the same methods with other meanings, so the store notes which of them takes it:
 *
 *                    Keyv 5                                       Keyv 6
 *   keys             with the namespace, unless `useKeyPrefix`    without it
 *                    is false
 *   stored as        namespace:key                                namespace::key
 *   `set` gets       a time to live                               the time of expiry
 *   `deleteMany`     one result                                   one for each key
 *   failed reads     the store emits the error                    Keyv emits it
 */
import type { Client } from '../../client/client.js'
import { isExpired } from '../expiring.js'
import { storedKey } from '../keys.js'
import { StoreCalls } from '../store-calls.js'
import { checkStoreOptions } from '../store-options.js'
import { Turns } from '../turns.js'
import { Entries, type Entry } from './keyv-entries.js'
import { Outage } from './outage.js'

export interface KeyvRotundaOptions {
  /** Default `keyv`. */
  readonly bucket?: string | undefined
  /** `getMany` and `has` reject when the cluster fails, and do not report a miss. Keyv 5's option of this name does not reach these two. */
  readonly throwOnErrors?: boolean | undefined
  /** With Keyv 6: what stands between namespace and key. Default `::`; with `:` it finds the values of Keyv 5. */
  readonly namespaceSeparator?: string | undefined
}

interface SetEntry {
  readonly key: string
  readonly value: unknown
  /** Only Keyv 6 sets it. */
  readonly expires?: number | undefined
  readonly ttl?: number | undefined
}

/** Where a key of Keyv is in the bucket. */
interface Place {
  /** The key with its namespace. */
  readonly whole: string
  readonly stored: string
  /** Where older stores kept the key, if they left out its namespace. */
  readonly former: string | undefined
}

// biome-ignore lint/suspicious/noExplicitAny: the types of Keyv 5 and 6 demand results that exclude each other
type ByVersion = any

const MAX_LISTENERS = 100
/** Writes of one bulk call that are under way at a time. */
const AT_ONCE = 100
const YEAR_MS = 365 * 24 * 60 * 60 * 1_000
const METHODS = 'get getMany has hasMany set setMany delete deleteMany clear iterator disconnect'.split(' ')

/** Keyv passes on whatever it was given. Text counts as its number; 0 and anything that is no number mean that none was given. */
function ttlMsOf(ttl: unknown): number | undefined {
  return (typeof ttl === 'number' || typeof ttl === 'string' ? Number(ttl) : 0) || undefined
}

/** Calls `work` for all items, a bounded number at a time. The results are in the order of the items. */
async function settleAll<Item, Result>(
  items: readonly Item[],
  work: (item: Item) => Promise<Result>,
): Promise<PromiseSettledResult<Result>[]> {
  const results: PromiseSettledResult<Result>[] = []
  for (let at = 0; at < items.length; at += AT_ONCE) {
    const page = await Promise.allSettled(items.slice(at, at + AT_ONCE).map(work))
    // With the cluster away, each further page would take a whole timeout to fail.
    if (page.every(isFailure) && at + AT_ONCE < items.length)
      return results.concat(items.slice(at).map((_, index) => page[index] ?? page[0]!))
    results.push(...page)
  }
  return results
}

function isFailure(result: PromiseSettledResult<unknown>): result is PromiseRejectedResult {
  return result.status === 'rejected'
}

/** The entry, if an older store wrote it. A newer one at the same key belongs to another cache. */
function formerEntry(entry: Entry | undefined): Entry | undefined {
  return entry?.isBare === undefined ? entry : undefined
}

export class KeyvRotunda {
  /** Keyv 5 offers iteration only for dialects that it knows, and uses the dialect for nothing else. */
  readonly opts: KeyvRotundaOptions & { readonly dialect: 'redis'; readonly url: '' }
  readonly #entries: Entries
  readonly #calls: StoreCalls<Pick<Client, 'bucket'>>
  readonly #outage = new Outage(
    (key, options) => this.#entries.bucket.get(key, options),
    (call) => this.#calls.awaited(call),
  )
  /** A listing must wait for the earlier writes of all keys. */
  readonly #writes = new Turns(Number.POSITIVE_INFINITY)
  readonly #errorListeners: ((error: unknown) => void)[] = []
  #namespace: string | undefined
  /** The major version of the Keyv that has taken the store. */
  #version: 5 | 6 | undefined
  /** Keyv 6 reads `capabilities` when it takes a store, and calls `on` right after. */
  #wasAskedForCapabilities = false
  /** A Keyv 5 that takes this store calls `on`, and sets the namespace right after. */
  #isAttaching = false
  /** The namespaces of the Keyv instances that took this store before the last one. */
  readonly #earlierNamespaces = new Set<string | undefined>()

  constructor(db: Pick<Client, 'bucket'>, options: KeyvRotundaOptions = {}) {
    checkStoreOptions('KeyvRotunda', options)
    this.opts = { ...options, dialect: 'redis', url: '' }
    this.#calls = new StoreCalls(db)
    this.#entries = new Entries(this.#calls.db, options.bucket ?? 'keyv', (error) => this.#report(error))
  }

  /** `expires` makes Keyv 6 use the store directly, with its bulk calls. */
  get capabilities() {
    this.#wasAskedForCapabilities = true
    queueMicrotask(() => {
      this.#wasAskedForCapabilities = false
    })
    const methods: ByVersion = Object.fromEntries(
      METHODS.map((name) => [name, { exists: name in this, methodType: name in this ? 'async' : 'none' }]),
    )
    return { compatible: true, store: 'keyvStorage', methods, expires: true } as const
  }

  /** Keyv sets the namespace when it takes the store. */
  get namespace(): string | undefined {
    return this.#namespace
  }

  set namespace(namespace: string | undefined) {
    if (this.#isAttaching) this.#attach(this.#version ?? 5)
    this.#isAttaching = false
    this.#namespace = namespace
  }

  /** `error`: a read failed, or a part of a bulk call. Other failures reject, and Keyv reports them itself. */
  on(event?: string, listener?: (error: unknown) => void): this {
    if (event !== 'error' || listener === undefined) return this
    // A program may make a Keyv for each request, and none ever removes its listener.
    if (this.#errorListeners.length === MAX_LISTENERS) this.#errorListeners.pop()
    this.#errorListeners.push(listener)
    if (this.#wasAskedForCapabilities) this.#attach(6)
    this.#wasAskedForCapabilities = false
    this.#isAttaching = this.#version !== 6
    queueMicrotask(() => {
      this.#isAttaching = false
    })
    return this
  }

  /** Keyv turns a rejection into a miss, unless it is to throw. The types of Keyv 5 demand the generic forms. */
  get(key: string): Promise<string | undefined>
  get<Value>(key: string): Promise<Value | undefined>
  async get(key: string) {
    return (await this.#read([key], true))[0]
  }

  getMany(keys: readonly string[]): Promise<(string | undefined)[]>
  getMany<Value>(keys: readonly string[]): Promise<(Value | undefined)[]>
  getMany(keys: readonly string[]) {
    return this.#read(keys)
  }

  async has(key: string): Promise<boolean> {
    return (await this.#read([key]))[0] !== undefined
  }

  async hasMany(keys: readonly string[]): Promise<boolean[]> {
    return (await this.#read(keys)).map((value) => value !== undefined)
  }

  /** `time`, in milliseconds: to live from Keyv 5, since 1970 from Keyv 6. Without it, the bucket's default applies. */
  set(key: string, value: unknown, time?: number | string): Promise<boolean> {
    // A caller that is no Keyv may follow either contract, and no time to live is as long as the time since 1970.
    const isExpiry =
      this.#version === 6 || (this.#version === undefined && Number(time) > Date.now() - YEAR_MS)
    return this.#set(isExpiry ? { key, value, expires: time as number } : { key, value, ttl: time as number })
  }

  /** Resolves with whether each entry was written. Keyv 5 does not get it, because it would skip its own hooks. */
  get setMany(): (entries: readonly SetEntry[]) => Promise<ByVersion> {
    const setMany = async (entries: readonly SetEntry[]) =>
      this.#outcomes(await this.#writeAll(entries, (entry) => this.#set(entry)))
    return (this.#version === 5 ? undefined : setMany)!
  }

  /** True if the key had a live value. */
  async delete(key: string): Promise<boolean> {
    const place = this.#placeOf(key)
    const calls = [this.#entries.delete(place.stored), this.#deleteFormer(place)]
    const [deleted, former] = await this.#outage.write(this.#writes.include(Promise.all(calls)))
    const entry = deleted ?? former
    return entry !== undefined && !isExpired(entry)
  }

  /** For Keyv 6, whether each key existed; else whether any did. */
  async deleteMany(keys: readonly string[]): Promise<ByVersion> {
    const results = await this.#writeAll(keys, (key) => this.delete(key))
    return this.#version === 6 ? this.#outcomes(results) : this.#outcomes(results, true).includes(true)
  }

  /** Iterates over the live entries of the namespace. Keys are as Keyv gives them to `set`. */
  get iterator(): (namespace?: string) => AsyncGenerator<[key: string, value: string]> {
    // Each Keyv 5 takes this function once, but calls it with the namespace of the last Keyv that took the store.
    const takenBy = this.#namespace
    return (namespace) => this.#iterate(takenBy, namespace ?? this.#namespace)
  }

  /** Removes the keys of this cache. A store with neither a Keyv nor a namespace clears the whole bucket. */
  async clear(): Promise<void> {
    this.#refuseIfShared('clear()')
    const prefix = this.#prefixOf(this.#namespace)
    const clear = () =>
      prefix || this.#version === undefined
        ? this.#entries.clear(prefix)
        : this.#entries.clearWhere((key, entry) => this.#lacksNamespace(key, entry))
    await this.#outage.write(this.#writes.settled().then(clear))
  }

  /** Removes expired values that the cluster keeps: they had over ten years to live, or were stored before it had expiry. Resolves with their number. */
  purge(): Promise<number> {
    return this.#calls.awaited(this.#entries.purge())
  }

  #attach(version: 5 | 6): void {
    if (this.#version !== undefined) this.#earlierNamespaces.add(this.#namespace)
    this.#version = version
  }

  #prefixOf(namespace: string | undefined): string {
    return namespace ? namespace + (this.#version === 6 ? (this.opts.namespaceSeparator ?? '::') : ':') : ''
  }

  /** Undefined if nothing tells: older stores wrote the key `a::b` without a namespace exactly like the key `b` of the namespace `a`. */
  #lacksNamespace(key: string, entry: Entry | undefined): boolean | undefined {
    if (entry?.hasNamespace !== undefined) return !entry.hasNamespace
    if (this.#version !== 6 || !key.includes(this.opts.namespaceSeparator || '::', 1)) return true
    return entry && !isExpired(entry) ? undefined : false
  }

  /** True if Keyv 5 has put its namespace before the key. Like Keyv itself, this goes by how the key begins. */
  #hasNamespace(key: string): boolean {
    // Any key may be one of an earlier cache without a namespace.
    if (!this.#namespace || this.#earlierNamespaces.has(undefined) || this.#earlierNamespaces.has(''))
      return true
    if (key.startsWith(`${this.#namespace}:`)) return true
    for (let at = key.indexOf(':'); at >= 0; at = key.indexOf(':', at + 1))
      if (this.#earlierNamespaces.has(key.slice(0, at))) return true
    return false
  }

  #placeOf(key: string): Place {
    const isWhole = this.#version !== 6 && this.#hasNamespace(key)
    if (!isWhole) this.#refuseIfShared('a key without its namespace')
    const whole = isWhole ? key : this.#prefixOf(this.#namespace) + key
    const former = isWhole || this.#version === 6 || key === '' ? undefined : storedKey(key)
    return { whole, stored: storedKey(whole), former }
  }

  #writeAll<Item>(items: readonly Item[], write: (item: Item) => Promise<boolean>) {
    return this.#calls.awaited(this.#writes.include(settleAll(items, write)))
  }

  #set(entry: SetEntry): Promise<boolean> {
    return this.#outage.write(this.#writes.include(this.#write(entry)))
  }

  async #write({ key, value, expires, ttl }: SetEntry): Promise<boolean> {
    const place = this.#placeOf(key)
    const { whole, stored, former } = place
    const isBare = former !== undefined
    const hasNamespace = Boolean(this.#namespace)
    const content = { value: value as string, isBare, hasNamespace, ...(stored !== whole && { key: whole }) }
    const ttlMs = typeof expires === 'number' ? expires - Date.now() : ttlMsOf(ttl)
    if (ttlMs !== undefined && ttlMs <= 0) await this.#entries.delete(stored)
    else await this.#entries.set(stored, content, ttlMs)
    // The value that an older store wrote would come back once the new one has expired.
    await this.#deleteFormer(place)
    return true
  }

  /** Resolves with the entry that it deleted. */
  async #deleteFormer({ former }: Place): Promise<Entry | undefined> {
    if (former === undefined) return undefined
    const { bucket } = this.#entries
    const read = await bucket.get(former)
    const entry = formerEntry(read.value)
    if (entry !== undefined) await bucket.delete(former, { context: read.context! })
    return entry
  }

  /** A failed item is `false`, and one error is reported for all. Throws it if `throws`, or if there is no listener. */
  #outcomes(results: readonly PromiseSettledResult<boolean>[], throws = this.opts.throwOnErrors): boolean[] {
    const failure = results.find(isFailure)
    if (failure !== undefined && (throws || this.#errorListeners.length === 0)) throw failure.reason
    if (failure !== undefined) this.#report(failure.reason)
    return results.map((result) => !isFailure(result) && result.value)
  }

  async #read(keys: readonly string[], throws = this.opts.throwOnErrors): Promise<(string | undefined)[]> {
    try {
      const places = keys.map((key) => this.#placeOf(key))
      const formerKeys = places.flatMap(({ former }) => former ?? [])
      const reads = await this.#outage.read(
        this.#entries.getMany([...places.map(({ stored }) => stored), ...formerKeys]),
      )
      let formerAt = places.length
      return places.map((place, index) => {
        const former = place.former === undefined ? undefined : formerEntry(reads[formerAt++])
        const entry = reads[index] ?? former
        const isGone = entry === undefined || isExpired(entry) || (entry.isCleared && !this.#namespace)
        return isGone ? undefined : entry.value
      })
    } catch (error) {
      if (this.#version === 6) throw error
      this.#report(error)
      if (throws || this.#errorListeners.length === 0) throw error
      return keys.map(() => undefined)
    }
  }

  async *#iterate(
    takenBy: string | undefined,
    namespace: string | undefined,
  ): AsyncGenerator<[string, string]> {
    if (this.#version === 6) this.#refuseIfShared('iterator()')
    if (takenBy !== this.#namespace && this.#earlierNamespaces.has(takenBy))
      return this.#report(this.#sharedError('iterator()', takenBy))
    const prefix = this.#prefixOf(namespace)
    await this.#writes.settled()
    for await (const [stored, entry] of this.#entries.list(prefix)) {
      const isOwn = !!prefix || this.#version === undefined || this.#lacksNamespace(stored, entry)
      if (isOwn === undefined)
        throw new Error(
          `iterator() cannot tell whether ${JSON.stringify(stored)} belongs to this cache or to one with a namespace, since a store up to 0.8.0 wrote it: set or delete it through its own cache, or clear() this one`,
        )
      if (!isOwn) continue
      const isBare = this.#version === 6 || entry.isBare
      yield [(entry.key ?? stored).slice(isBare ? prefix.length : 0), entry.value]
    }
  }

  #refuseIfShared(what: string): void {
    for (const other of this.#earlierNamespaces)
      if (other !== this.#namespace) throw this.#sharedError(what, other)
  }

  #report(error: unknown): void {
    for (const listener of this.#errorListeners) listener(error)
  }

  /** Keyv does not tell a store which instance is calling. A guess would delete or show another cache's values. */
  #sharedError(what: string, other: string | undefined): Error {
    return new Error(
      `the store cannot tell which cache ${what} is meant for, because "${other}" and "${this.#namespace}" share one store: give each Keyv its own new KeyvRotunda(db)`,
    )
  }
}

export default KeyvRotunda
