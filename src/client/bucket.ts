/** Keys of one bucket, with values of one kind. */
import { type ClearOptions, clearKeys, type EntriesOptions, entriesOf, forMany, type Many } from './bulk.js'
import type { Caller, CallOptions } from './client.js'
import { CODECS, type Codec, type CodecName } from './codecs.js'
import type { Deadline } from './deadline.js'
import { CodecError, RotundaError, SiblingsError, type Version } from './errors.js'
import { listedKeys } from './keys.js'
import type { Merge } from './merges.js'
import { issueText, type Schema } from './schema.js'
import type { Fields } from './target.js'

export type Quorum = number | 'one' | 'quorum' | 'all'

export interface BucketOptions<Value> {
  /** What several versions amount to. Without it a read of them rejects with SiblingsError. */
  readonly merge?: Merge<Value>
  /** How values become bytes. Default `json`. */
  readonly codec?: CodecName | Codec<Value>
  /** Checks values that are read and written, and gives their type. */
  readonly schema?: Schema<Value>
}

export interface ReadOptions extends CallOptions {
  /** Nodes that must answer. Default: as set for the bucket, else a quorum. */
  readonly r?: Quorum
}

export interface WriteOptions extends CallOptions {
  /** Nodes that must have it on their disks. Default: as set for the bucket, else a quorum. */
  readonly w?: Quorum
}

export interface SetOptions extends WriteOptions {
  /** The value expires after this time: from 1 ms to ten years, or `Infinity` for never. Default: the bucket's `ttlSeconds`, else never. */
  readonly ttlMs?: number | undefined
}

export interface TouchOptions extends WriteOptions {
  /** The value lives at least this long from now: from 1 ms to ten years. */
  readonly ttlMs: number
}

export interface PutOptions extends SetOptions {
  /** What the value replaces: the context of what was read. `null`: nothing; it becomes a sibling of what is there. */
  readonly context: string | null
}

export interface Present<Value> {
  readonly found: true
  readonly value: Value
  /** "I have seen this": a write that carries it replaces it. */
  readonly context: string
  /** When the value expires; absent if it never does. A merged value expires with the last of its versions. */
  readonly expiresAt?: Date
}

export interface Absent {
  readonly found: false
  readonly expiresAt?: undefined
  readonly value?: undefined
  /** Null where nothing is known of the key; else it covers the deletion. */
  readonly context: string | null
}

export type Read<Value> = Present<Value> | Absent

export interface Versions<Value> {
  readonly versions: readonly Version<Value>[]
  /** Covers them all; null where nothing is known of the key. */
  readonly context: string | null
}

export interface Written {
  readonly context: string
}

export interface Updated<Value> extends Written {
  readonly value: Value
}

interface RawVersion {
  readonly value: Uint8Array
  readonly contentType: string
  readonly meta: Readonly<Record<string, string>>
  readonly writtenAt: string
  readonly expiresAt?: string | null
}

type Key = string | Uint8Array

/** `ttlMs` as the `ttl` of a request, in seconds. The node checks the upper limit. */
function ttlOf(ttlMs: number | undefined): number | 'none' {
  if (ttlMs === Number.POSITIVE_INFINITY) return 'none'
  if (typeof ttlMs === 'number' && ttlMs > 0) return Math.ceil(ttlMs) / 1_000
  throw new RotundaError({ code: 'BAD_PARAM', message: 'ttlMs must be a number of milliseconds above 0' })
}

function ttlField(ttlMs: number | undefined): Fields | undefined {
  return ttlMs === undefined ? undefined : { ttl: ttlOf(ttlMs) }
}

/** The fields that give a write the expiry of what was read. A new key gets the bucket's default. */
function sameExpiry({ found, expiresAt }: Read<unknown>): Fields {
  if (!found) return {}
  return expiresAt === undefined ? { ttl: 'none' } : { expiresAt: expiresAt.toISOString() }
}

function lastExpiry(versions: readonly Version<unknown>[]): { expiresAt: Date } | undefined {
  if (versions.some(({ expiresAt }) => expiresAt === undefined)) return undefined
  return { expiresAt: new Date(Math.max(...versions.map(({ expiresAt }) => expiresAt!.getTime()))) }
}

export class Bucket<Value> {
  readonly #caller: Caller
  readonly #name: Key
  readonly #codec: Codec
  readonly #merge: Merge<Value> | undefined
  readonly #schema: Schema<Value> | undefined

  constructor(caller: Caller, name: Key, { codec = 'json', merge, schema }: BucketOptions<Value>) {
    this.#caller = caller
    this.#name = name
    this.#codec = typeof codec === 'string' ? CODECS[codec] : (codec as Codec)
    if (this.#codec === undefined) throw new TypeError(`no codec is called ${codec}`)
    this.#merge = merge
    this.#schema = schema
  }

  async get(key: Key, { r, ...options }: ReadOptions = {}): Promise<Read<Value>> {
    return this.#one(key, await this.#versions(key, r, this.#caller.deadline(options)))
  }

  /** In the order of the keys; rejects where one of them does. They share their way there. */
  getMany(keys: readonly Key[], options: ReadOptions = {}): Promise<Read<Value>[]> {
    return Promise.all(keys.map((key) => this.get(key, options)))
  }

  /** All that is there, unmerged. No versions: nothing. */
  async versions(key: Key, { r, ...options }: ReadOptions = {}): Promise<Versions<Value>> {
    return await this.#versions(key, r, this.#caller.deadline(options))
  }

  /** Replaces what is there now. Of two at the same moment both stay, as versions. */
  async set(key: Key, value: Value, { w, ttlMs, ...options }: SetOptions = {}): Promise<Written> {
    const how = { replace: true, w, ...ttlField(ttlMs) }
    return await this.#put(key, value, how, this.#caller.deadline(options))
  }

  /** Replaces what `context` has seen, and nothing else. */
  async put(key: Key, value: Value, options: PutOptions): Promise<Written> {
    const { context, w, ttlMs, ...rest } = options ?? {}
    if (context === undefined)
      throw new TypeError(
        'put takes { context }: that of what it replaces, or null; set replaces what is there',
      )
    const how = { context: context ?? undefined, w, ...ttlField(ttlMs) }
    return await this.#put(key, value, how, this.#caller.deadline(rest))
  }

  /**
   * Builds on what is there: reads, calls `change` once, writes the result with the context of what it was made from. This is no lock: of two updates at the same moment both
   * results stay, as versions for `merge`, and two that each added 1 may count once. Without `ttlMs` the value keeps its expiry.
   */
  async update(
    key: Key,
    change: (value: Value | undefined) => Value | Promise<Value>,
    { r, w, ttlMs, ...options }: ReadOptions & SetOptions = {},
  ): Promise<Updated<Value>> {
    const ttl = ttlField(ttlMs)
    const deadline = this.#caller.deadline(options)
    const read = this.#one(key, await this.#versions(key, r, deadline))
    const value = await deadline.holds(change(read.value))
    const how = { context: read.context ?? undefined, w, ...(ttl ?? sameExpiry(read)) }
    const { context } = await this.#put(key, value, how, deadline)
    return { value, context }
  }

  /**
   * Extends the life of a value that expires, and resolves with whether the key was there.
   * It never shortens a life, makes a sibling or undoes a delete. A value that never expires stays so.
   */
  async touch(key: Key, options: TouchOptions): Promise<boolean> {
    const { ttlMs, w, ...rest } = options ?? {}
    const fields = { op: 'touch', bucket: this.#name, key, ttl: ttlOf(ttlMs), w }
    const reply = await this.#caller.call(fields, true, this.#caller.deadline(rest))
    return reply.status === 'written'
  }

  /** Removes what `context` has seen; without one, what is there now. */
  async delete(
    key: Key,
    { context, w, ...options }: WriteOptions & { readonly context?: string } = {},
  ): Promise<Written> {
    const operation = this.#caller.operation()
    const fields = { op: 'delete', bucket: this.#name, key, context, operation, w }
    const reply = await this.#caller.call(fields, true, this.#caller.deadline(options))
    return { context: reply.context as string }
  }

  /** Live keys in the order of their bytes, page by page as they are wanted. */
  keys(options: { readonly prefix?: string } & CallOptions = {}): AsyncGenerator<string, void, undefined> {
    return listedKeys(this.#caller, this.#name, options)
  }

  /** Keys with their values, in the order of `keys`. It rejects where `get` would. */
  entries(options: EntriesOptions = {}): AsyncGenerator<[key: string, value: Value], void, undefined> {
    return entriesOf(this, options)
  }

  /** A `set` for each pair, of any number. Not atomic: after a failure, some are written. */
  setMany(entries: Many<readonly [key: Key, value: Value]>, options: SetOptions = {}): Promise<void> {
    return forMany(entries, async (entry) => {
      if (!Array.isArray(entry)) throw new TypeError('setMany takes [key, value] pairs')
      await this.set(entry[0], entry[1], options)
    })
  }

  /** A `delete` for each key, of any number. Not atomic: after a failure, some are deleted. */
  deleteMany(keys: Many<Key>, options: WriteOptions = {}): Promise<void> {
    return forMany(keys, (key) => this.delete(key, options))
  }

  /** Has the cluster delete all keys, or those with a prefix, and resolves with their number. Keys written meanwhile may stay or go. */
  clear(options: ClearOptions = {}): Promise<number> {
    return clearKeys(this.#caller, this, this.#name, options)
  }

  async #versions(key: Key, r: Quorum | undefined, deadline: Deadline): Promise<Versions<Value>> {
    const reply = await this.#caller.call({ op: 'get', bucket: this.#name, key, r }, false, deadline)
    const raw = (reply.versions ?? []) as readonly RawVersion[]
    const versions = await Promise.all(raw.map((version) => this.#decoded(key, version, deadline)))
    return { versions, context: (reply.context as string | undefined) ?? null }
  }

  #one(key: Key, { versions, context }: Versions<Value>): Read<Value> {
    const [first, second] = versions
    if (first === undefined) return { found: false, context }
    const expiry = lastExpiry(versions)
    if (second === undefined) return { found: true, value: first.value, context: context!, ...expiry }
    if (this.#merge === undefined) throw new SiblingsError(this.#nameOf(key), versions, context!)
    const values = versions.map(({ value }) => value)
    return { found: true, value: this.#merge(values, versions), context: context!, ...expiry }
  }

  async #put(key: Key, given: Value, how: Fields, deadline: Deadline): Promise<Written> {
    const value = await this.#encoded(key, given, deadline)
    const { contentType } = this.#codec
    const operation = this.#caller.operation()
    const fields = { op: 'put', bucket: this.#name, key, value, contentType, operation, ...how }
    const reply = await this.#caller.call(fields, true, deadline)
    return { context: reply.context as string }
  }

  async #encoded(key: Key, value: Value, deadline: Deadline): Promise<Uint8Array> {
    const checked = await this.#checked(key, value, deadline)
    try {
      return this.#codec.encode(checked)
    } catch (error) {
      throw new CodecError(
        `${this.#nameOf(key)} was not written: ${(error as Error).message}`,
        undefined,
        [],
        error,
      )
    }
  }

  async #decoded(
    key: Key,
    { value: bytes, contentType, meta, writtenAt, expiresAt }: RawVersion,
    deadline: Deadline,
  ): Promise<Version<Value>> {
    let value: unknown
    try {
      // A copy: the bytes are part of a frame, which would stay in memory with them.
      value = this.#codec.decode(bytes.slice())
    } catch (error) {
      const why = (error as Error).message
      throw new CodecError(
        `${this.#nameOf(key)} holds ${contentType} that this bucket cannot read: ${why}`,
        bytes.slice(),
        [],
        error,
      )
    }
    const checked = await this.#checked(key, value, deadline, bytes)
    const version = { value: checked, contentType, meta, writtenAt: new Date(writtenAt) }
    return expiresAt ? { ...version, expiresAt: new Date(expiresAt) } : version
  }

  async #checked(key: Key, value: unknown, deadline: Deadline, bytes?: Uint8Array): Promise<Value> {
    if (this.#schema === undefined) return value as Value
    const checked = await deadline.holds(this.#schema['~standard'].validate(value))
    if (checked.issues === undefined) return checked.value
    const does = bytes === undefined ? 'was not written' : 'holds a value that the schema refuses'
    throw new CodecError(
      `${this.#nameOf(key)} ${does}: ${issueText(checked)}`,
      bytes?.slice(),
      checked.issues,
    )
  }

  #nameOf(key: Key): string {
    return [this.#name, key]
      .map((part) => (typeof part === 'string' ? part : `bytes ${part.join()}`))
      .join('/')
  }
}
