/**
 * `rotunda/keyv`: a store for Keyv (https://keyv.org), which many caches use: `new Keyv({ store: new KeyvRotunda(db)
 * })`.
 */
import type { Bucket } from '../client/bucket.js'
import type { Client } from '../client/client.js'
import { newest } from '../client/merges.js'
import { limits } from '../limits.js'
import { type Expiring, ExpirySupport, isExpired, purge } from './expiring.js'

export interface KeyvRotundaOptions {
  /** Default `keyv`. */
  readonly bucket?: string
  /** `getMany` and `has` reject when the cluster fails, and do not report a miss. Keyv's option of this name does not reach these two. */
  readonly throwOnErrors?: boolean
}

interface Entry extends Expiring<string> {
  /** The whole key, if it is stored under a hash. */
  readonly key?: string
}

const MAX_LISTENERS = 100

const encoder = new TextEncoder()

/** A key that is too long keeps its beginning, and so its namespace, and ends in its SHA-256. */
async function storedKey(key: string): Promise<string> {
  // A UTF-16 unit takes at most three bytes.
  if (key.length * 3 <= limits.keyBytes) return key
  const bytes = encoder.encode(key)
  if (bytes.length <= limits.keyBytes) return key
  const digest = new Uint8Array(await crypto.subtle.digest('SHA-256', bytes))
  const suffix = `#${Array.from(digest, (byte) => byte.toString(16).padStart(2, '0')).join('')}`
  const { read } = encoder.encodeInto(key, new Uint8Array(limits.keyBytes - suffix.length))
  return key.slice(0, read) + suffix
}

/** Keyv passes on whatever it was given. Text counts as its number; 0 and anything that is no number mean that none was given. */
function ttlMsOf(ttl: unknown): number | undefined {
  return (typeof ttl === 'number' || typeof ttl === 'string' ? Number(ttl) : 0) || undefined
}

function prefixOf(namespace: string | undefined): { prefix?: string } {
  return namespace ? { prefix: `${namespace}:` } : {}
}

export class KeyvRotunda {
  /** Keyv offers iteration only for dialects that it knows, and uses the dialect for nothing else. */
  readonly opts: KeyvRotundaOptions & { readonly dialect: 'redis'; readonly url: '' }
  readonly #bucket: Bucket<Entry>
  readonly #expiry = new ExpirySupport()
  readonly #errorListeners: ((error: unknown) => void)[] = []
  #namespace: string | undefined
  /** A Keyv that takes this store calls `on`, and sets the namespace right after. */
  #isAttaching = false
  #isAttached = false
  /** The namespaces of the Keyv instances that took this store before the last one. */
  readonly #earlierNamespaces = new Set<string | undefined>()

  constructor(db: Pick<Client, 'bucket'>, options: KeyvRotundaOptions = {}) {
    this.opts = { ...options, dialect: 'redis', url: '' }
    // A cache can keep either of two concurrent values.
    this.#bucket = db.bucket<Entry>(options.bucket ?? 'keyv', { merge: newest })
  }

  /** Keyv sets it, and puts it before each key. */
  get namespace(): string | undefined {
    return this.#namespace
  }

  set namespace(namespace: string | undefined) {
    if (this.#isAttaching && this.#isAttached) this.#earlierNamespaces.add(this.#namespace)
    this.#isAttached ||= this.#isAttaching
    this.#isAttaching = false
    this.#namespace = namespace
  }

  /** `error`: a read failed. Failed writes reject, and Keyv reports them itself. */
  on(event?: string, listener?: (error: unknown) => void): this {
    if (event !== 'error' || listener === undefined) return this
    // A program may make a Keyv for each request, and none ever removes its listener.
    if (this.#errorListeners.length === MAX_LISTENERS) this.#errorListeners.pop()
    this.#errorListeners.push(listener)
    this.#isAttaching = true
    queueMicrotask(() => {
      this.#isAttaching = false
    })
    return this
  }

  /** Keyv turns a rejection into a miss, unless it has `throwOnErrors`. */
  async get(key: string): Promise<string | undefined> {
    return (await this.#read([key], true))[0]
  }

  getMany(keys: readonly string[]): Promise<(string | undefined)[]> {
    return this.#read(keys)
  }

  async has(key: string): Promise<boolean> {
    return (await this.#read([key]))[0] !== undefined
  }

  async hasMany(keys: readonly string[]): Promise<boolean[]> {
    return (await this.#read(keys)).map((value) => value !== undefined)
  }

  /** Without a `ttl`, in milliseconds, the bucket's default applies. */
  async set(key: string, value: string, ttl?: number | string): Promise<void> {
    const stored = await storedKey(key)
    const content = stored === key ? { value } : { value, key }
    const ttlMs = ttlMsOf(ttl)
    if (ttlMs === undefined) await this.#bucket.set(stored, { ...content, until: null })
    else if (ttlMs < 0) await this.#bucket.delete(stored)
    else await this.#expiry.set(this.#bucket, stored, content, ttlMs)
  }

  async delete(key: string): Promise<boolean> {
    const stored = await storedKey(key)
    const read = await this.#bucket.get(stored)
    if (!read.found) return false
    await this.#bucket.delete(stored, { context: read.context })
    return !isExpired(read.value)
  }

  /** True if any of the keys existed. */
  async deleteMany(keys: readonly string[]): Promise<boolean> {
    return (await Promise.all(keys.map((key) => this.delete(key)))).includes(true)
  }

  /** Iterates over live entries, within the namespace if one is given. Keys keep their namespace prefix. */
  get iterator(): (namespace?: string) => AsyncGenerator<[key: string, value: string]> {
    // Each Keyv takes this function once, but calls it with the namespace of the last Keyv that took the store.
    const takenBy = this.#namespace
    return (namespace) => this.#entries(takenBy, namespace)
  }

  /** Removes the keys of the namespace, or all of the bucket where there is none. */
  async clear(): Promise<void> {
    for (const other of this.#earlierNamespaces)
      if (other !== this.#namespace) throw this.#sharedError('clear', other)
    await this.#bucket.clear(prefixOf(this.namespace))
  }

  /** Removes expired values that an older store wrote, or that were written to a cluster without expiry. Resolves with their number. */
  purge(): Promise<number> {
    return purge(this.#bucket)
  }

  async #read(keys: readonly string[], throws = this.opts.throwOnErrors): Promise<(string | undefined)[]> {
    try {
      const found = await this.#bucket.getMany(await Promise.all(keys.map(storedKey)))
      return found.map((read) => (read.found && !isExpired(read.value) ? read.value.value : undefined))
    } catch (error) {
      this.#report(error)
      if (throws || this.#errorListeners.length === 0) throw error
      return keys.map(() => undefined)
    }
  }

  async *#entries(
    takenBy: string | undefined,
    namespace: string | undefined,
  ): AsyncGenerator<[string, string]> {
    if (takenBy !== this.#namespace && this.#earlierNamespaces.has(takenBy))
      return this.#report(this.#sharedError('iterator', takenBy))
    for await (const [key, entry] of this.#bucket.entries(prefixOf(namespace)))
      if (!isExpired(entry)) yield [entry.key ?? key, entry.value]
  }

  #report(error: unknown): void {
    for (const listener of this.#errorListeners) listener(error)
  }

  /** Keyv does not tell a store which instance is calling. A guess would delete or show another cache's values. */
  #sharedError(call: string, other: string | undefined): Error {
    return new Error(
      `${call}() cannot tell which cache is meant, because "${other}" and "${this.#namespace}" share one store: give each Keyv its own new KeyvRotunda(db)`,
    )
  }
}

export default KeyvRotunda
