/** The client's API for one bucket: typed reads and writes, with codec, schema and merge. */
import { decoder } from '../common/encoding/msgpack.js'
import { isPromise } from '../common/values/realms.js'
import type { Caller } from './caller.js'
import type { Closing } from './closing.js'
import type { Deadline } from './deadline.js'
import { RotundaError, repeatableAs } from './errors.js'
import { KeyReader } from './key-reader.js'
import { KeyUpdate, type UpdateCall, type UpdateResult } from './key-update.js'
import { type KeyWriter, PutWriter } from './key-writer.js'
import {
  type ClearOptions,
  clearKeys,
  forMany,
  type GetManyOptions,
  type Many,
  type MaybeUnreadable,
  readMany,
} from './many-keys/bulk.js'
import type { FieldPath, FieldPaths, TermAt, TermsAt } from './many-keys/conditions.js'
import {
  type FieldsIndex,
  type Index,
  type Indexable,
  type IndexOptions,
  openIndex,
} from './many-keys/indexes.js'
import {
  type CountOptions,
  keyText,
  type Listable,
  Listing,
  type ListOptions,
  type Page,
  type PageOptions,
} from './many-keys/listing.js'
import {
  type Migratable,
  type Migrated,
  type MigrateOptions,
  migrateKeys,
  unedited,
} from './many-keys/migrate.js'
import type { Merge } from './merges.js'
import { type MirrorSource, SOURCE } from './mirror-source.js'
import { badArgument, checkFields, checkOption, only, ownKey } from './options/arguments.js'
import type {
  CallOptions,
  PutOptions,
  Quorum,
  ReadOptions,
  RepeatOptions,
  RerunOptions,
  SetOptions,
  TouchOptions,
  WriteOptions,
} from './options/call-options.js'
import { checkOptions, TAKES } from './options/option-check.js'
import type { KeyQueue } from './queue/key-queue.js'
import type { DocumentChange, Get, Work } from './queue/key-work.js'
import type { Read, Updated, Versions } from './results.js'
import type { Writable } from './schemas/types.js'
import type { Skip, Skipped, Updater } from './skip.js'
import { traceMethods } from './tracing.js'
import {
  type CallReply,
  type ChangeReply,
  type Fields,
  type Marked,
  type Written,
  writtenIn,
} from './transport/target.js'
import { UpdateAttempts } from './update-attempts.js'
import type { ValueOptions } from './value-coder.js'
import { type Mirror, type MirrorOptions, openMirror } from './watch/mirror.js'
import type { Watch, WatchEvent, WatchOptions } from './watch/watch.js'

export interface BucketOptions<Value, Input = unknown> extends ValueOptions<Value, Input>, RerunOptions {
  /** Merges siblings into one value. Without it, reading a key with siblings rejects with SiblingsError. */
  readonly merge?: Merge<Value>
  /** The default quorum of this object's reads, in place of the client's `r`. */
  readonly r?: Quorum | undefined
  /** Like `r`, for writes. */
  readonly w?: Quorum | undefined
}

export interface EntriesOptions extends ListOptions, ReadOptions {}

type Key = string | Uint8Array

const NULL_CONTEXT =
  'delete got { context: null }, so the read found nothing to delete; skip the call, or leave out context to delete whatever the key holds now'

/** The options of a client that its buckets need. */
export interface OfClient extends RerunOptions {
  readonly r?: Quorum | undefined
  readonly w?: Quorum | undefined
}

/** A text and its UTF-8 get the same id. Other bytes are marked with a lone surrogate, which no valid key has. */
function idOf(name: Key): string {
  try {
    return typeof name === 'string' ? name : decoder.decode(name)
  } catch {
    return `\ud800${(name as Uint8Array).join()}`
  }
}

/** It begins with a digit. */
export function queueIdOf(name: Key, key: Key): string {
  const bucket = idOf(name)
  return `${bucket.length} ${bucket}${idOf(key)}`
}

/** Runs `work` as one call of the client, however long it waits and however many requests it makes. */
export async function asOneCall<Result>(
  caller: Caller,
  deadline: Deadline,
  work: () => Promise<Result>,
): Promise<Result> {
  if (deadline.signal?.aborted) throw deadline.signal.reason
  caller.admit(deadline)
  try {
    return await work()
  } catch (error) {
    // The error was created in the queue, so its stack lacks the caller.
    if (error instanceof RotundaError)
      (Error as { captureStackTrace?(error: Error): void }).captureStackTrace?.(error)
    throw error
  } finally {
    caller.release(deadline)
  }
}

/** The fields of the op `watch`, and the options that are left for the call. */
export function watchRequest(ofBucket: Fields, options: WatchOptions<Key>): [Fields, CallOptions] {
  const { key, prefix, initial, cursor, ...rest } = options
  checkOption('prefix', prefix, key === undefined, 'left out with a key')
  const keys = key === undefined ? { prefix } : { key }
  return [{ ...ofBucket, ...keys, initial: initial ?? true, cursor: cursor ?? undefined }, rest]
}

/** A watch whose changes have the fields that `readOf` gives. If that rejects, the event has the type `error`. */
export function watchOf<Watched extends Key, Shown>(
  caller: Caller,
  fields: Fields,
  rest: CallOptions,
  readOf: (key: Key, reply: ChangeReply, deadline: Deadline) => Promise<Shown>,
) {
  const key = fields.key as Watched | undefined
  return caller.watch(fields, rest, async (reply, cursor) => {
    const changed = key ?? reply.key
    try {
      const read = await readOf(changed, reply, caller.deadline(rest))
      return { type: 'change' as const, key: key ?? (keyText(changed) as Watched), ...read, cursor }
    } catch (error) {
      return { type: 'error' as const, key: changed, error: error as Error, cursor }
    }
  })
}

/** A write whose error says under which name to repeat it. */
function named<Result>(operation: string, write: Promise<Result>): Promise<Result> {
  return write.catch((error) => Promise.reject(repeatableAs(operation, error)))
}

/** `ttlMs` as the `ttl` of a request, in seconds. The node checks the upper limit. */
function ttlOf(ttlMs: number | undefined): number | 'none' {
  if (ttlMs === Number.POSITIVE_INFINITY) return 'none'
  if (typeof ttlMs === 'number' && ttlMs > 0) return Math.ceil(ttlMs) / 1_000
  throw new RotundaError({ code: 'BAD_PARAM', message: 'ttlMs must be a number of milliseconds above 0' })
}

export function ttlField(ttlMs: number | undefined): Fields | undefined {
  return ttlMs === undefined ? undefined : { ttl: ttlOf(ttlMs) }
}

type UpdateOptions = ReadOptions & SetOptions & RerunOptions

/** Without its private members, so that a bucket of `rotunda` is also one of `rotunda-client`. */
export interface Bucket<Value, Input = never>
  extends Pick<PlainBucket<Value, Input>, keyof PlainBucket<unknown>> {}

export class PlainBucket<Value, Input = never, Writer extends KeyWriter = KeyWriter> {
  readonly #caller: Caller
  readonly #name: Key
  protected readonly reader: KeyReader<Value>
  protected readonly writer: Writer
  readonly #quorums: Pick<BucketOptions<Value>, 'r' | 'w'>
  /** The default of `rerun`. */
  readonly #reruns: boolean

  static {
    traceMethods<PlainBucket<unknown>>(
      PlainBucket,
      ['get', 'getMany', 'versions', 'set', 'put', 'update', 'touch', 'delete', 'clear', 'migrate'],
      (bucket) => ({ platform: bucket.#caller.platform, bucket: bucket.#name }),
    )
  }

  /** `documentWriter` makes it a bucket of documents. */
  constructor(
    caller: Caller,
    name: Key,
    options: BucketOptions<Value>,
    ofClient: OfClient,
    documentWriter?: (reader: KeyReader<Value>) => Writer,
  ) {
    const { merge, r, w } = options
    this.#quorums = { r, w }
    checkOption('merge', merge, typeof merge === 'function', 'a function')
    this.#caller = caller
    this.#name = name
    this.reader = new KeyReader(caller, name, options, !!documentWriter)
    this.writer = documentWriter?.(this.reader) ?? (new PutWriter(this.reader) as KeyWriter as Writer)
    const { rerun } = options
    checkOption('rerun', rerun, typeof rerun === 'boolean', 'true or false')
    this.#reruns = rerun ?? ofClient.rerun !== false
  }

  /** Reads a key. Siblings are merged by `merge`. Without one, the call rejects with a SiblingsError. */
  async get(key: Key, options: ReadOptions = {}): Promise<Read<Value>> {
    checkOptions(TAKES.bucket.get, options)
    const deadline = this.#caller.deadline(options)
    return this.reader.toRead(
      key,
      await this.reader.versions(
        key,
        await this.#readInTurn(ownKey(key), this.withQuorums(options).r, deadline),
        deadline,
      ),
    )
  }

  /** Reads any number of keys within one timeout. Results are in the order of the keys. Without `onError` it rejects if any read does. */
  async getMany(
    keys: readonly Key[],
    options: ReadOptions & GetManyOptions = {},
  ): Promise<(Read<Value> & MaybeUnreadable)[]> {
    checkOptions(TAKES.bucket.getMany, options)
    const { r } = this.withQuorums(options)
    const read = async (key: Key, deadline: Deadline) =>
      this.reader.toRead(
        key,
        await this.reader.versions(key, await this.#readInTurn(key, r, deadline), deadline),
      )
    return await readMany(this.#caller, keys, options, read, { found: false, context: null })
  }

  /** Reads all siblings without merging them. A missing key has no versions. */
  async versions(key: Key, options: ReadOptions = {}): Promise<Versions<Value>> {
    checkOptions(TAKES.bucket.versions, options)
    const deadline = this.#caller.deadline(options)
    const reply = await this.#readInTurn(ownKey(key), this.withQuorums(options).r, deadline, false)
    const all = await this.reader.versions(key, reply, deadline)
    return reply.tombstones === undefined ? all : { ...all, tombstones: reply.tombstones }
  }

  /** Replaces the current value. Concurrent sets by two clients become siblings. */
  async set(
    key: Key,
    value: Writable<Value, Input>,
    options: SetOptions & RepeatOptions = {},
  ): Promise<Written> {
    checkOptions(TAKES.bucket.set, options)
    const deadline = this.#caller.deadline(options)
    const { w, ttlMs, operation } = this.withQuorums(options)
    const how = { w, operation, ...ttlField(ttlMs) }
    return await this.#putInTurn('overwrite', ownKey(key), value, how, deadline)
  }

  /** Replaces what `context` has seen, and nothing else. */
  async put(key: Key, value: Writable<Value, Input>, options: PutOptions): Promise<Written> {
    checkOptions(TAKES.bucket.put, options ?? {})
    const { context, w, ttlMs, operation, ...rest } = this.withQuorums(options ?? {})
    if (context === undefined)
      throw new TypeError(
        'put takes { context }: the context of the value that it replaces, or null; use set to replace the current value',
      )
    const how = { context: context ?? undefined, w, operation, ...ttlField(ttlMs) }
    const deadline = this.#caller.deadline(rest)
    return await this.#putInTurn('put', ownKey(key), value, how, deadline)
  }

  /**
   * Reads the key, calls `change`, and writes the result unless another write came between. Then `change` runs again, so it
   * must have no other effects. After a delete or an expiry it gets `undefined`. Without `ttlMs` the value keeps its expiry. If `change` returns `SKIP`, nothing is written.
   *
   * If a call with the same `operation` has counted, it writes nothing, and resolves with `skipped` and `repeated`.
   *
   * It needs a majority of the key's owners. With `rerun: false`, `change` runs once and
   * concurrent results merge, so two increments may count as one.
   */
  update(
    key: Key,
    change: Updater<Value, Writable<Value, Input>>,
    options?: UpdateOptions & { readonly operation?: undefined },
  ): Promise<Updated<Value>>
  update(
    key: Key,
    change: Updater<Value, Writable<Value, Input> | Skip>,
    options?: UpdateOptions & RepeatOptions,
  ): Promise<Updated<Value> | (Skipped<Value> & Marked)>
  async update(
    key: Key,
    change: Updater<Value, unknown>,
    options: UpdateOptions & RepeatOptions = {},
  ): Promise<Updated<Value> | (Skipped<Value> & Marked)> {
    if (typeof change !== 'function') throw badArgument('update takes a function; set takes a value')
    checkOptions(TAKES.bucket.update, options)
    const reruns = options.rerun ?? this.#reruns
    checkOption('rerun', reruns, typeof reruns === 'boolean', 'true or false')
    const deadline = this.#caller.deadline(options)
    const { r, w, ttlMs } = this.withQuorums(options)
    return await this.#update(
      key,
      { change, r, w, ttl: ttlField(ttlMs), reruns, deadline },
      options.operation,
    )
  }

  #update(
    key: Key,
    how: Omit<UpdateCall<Value>, 'key' | 'attempts'>,
    operation?: string,
  ): Promise<UpdateResult<Value>> {
    return this.admitted(key, how.deadline, () => {
      const attempts = new UpdateAttempts(this.#caller, queueIdOf(this.#name, key), operation)
      const update = new KeyUpdate(this.reader, this.writer, { key: ownKey(key), attempts, ...how })
      return this.updateInTurn(key, update, how.deadline)
    })
  }

  /**
   * Stores the schema's output for each key, by an exact update: it adds defaults and computed fields, and removes fields that
   * the schema reads under another name. It undoes no concurrent write, and can be stopped and repeated. The timeout applies to each key.
   */
  migrate(options: MigrateOptions = {}): Promise<Migrated> {
    const { r, w } = this.#quorums
    const bucket: Migratable = {
      takes: TAKES.bucket.migrate,
      hasSchema: !!this.reader.coder.schema,
      keys: (range) => this.keys(range),
      update: (key, migration, each) => {
        const deadline = this.#caller.deadline(each)
        return this.#update(key, {
          change: unedited,
          migration,
          r,
          w,
          ttl: undefined,
          reruns: true,
          deadline,
        })
      },
    }
    return migrateKeys(this.#caller, bucket, options)
  }

  /**
   * Extends the life of a value that expires, and resolves with whether the key was there.
   * It never shortens a life, makes a sibling or undoes a delete. A value that never expires stays so.
   */
  async touch(key: Key, options: TouchOptions): Promise<boolean> {
    checkOptions(TAKES.bucket.touch, options ?? {})
    const { ttlMs, w, ...rest } = this.withQuorums(options ?? {})
    const fields = { op: 'touch', bucket: this.#name, key: ownKey(key), ttl: ttlOf(ttlMs), w }
    const deadline = this.#caller.deadline(rest)
    const reply = await this.#callInTurn(
      'touch',
      key,
      { ...fields, operation: this.#caller.operation() },
      deadline,
    )
    return reply.status === 'written'
  }

  /** Deletes the versions that `context` covers, or all current versions if there is no context. */
  async delete(
    key: Key,
    options: WriteOptions & RepeatOptions & { readonly context?: string } = {},
  ): Promise<Written> {
    checkOptions(TAKES.bucket.delete, options)
    const deadline = this.#caller.deadline(options)
    const { context, w, operation = this.#caller.operation() } = this.withQuorums(options)
    if (context === null) throw new RotundaError({ code: 'BAD_PARAM', message: NULL_CONTEXT })
    const fields = {
      op: 'delete',
      bucket: this.#name,
      key: ownKey(key),
      context,
      operation,
      w,
      ordered: this.writer.ordered,
    }
    checkFields(fields)
    // With a context it replaces nothing else, so it cannot stand for a `set` or another delete.
    const shared = context === undefined ? `${w}` : `${w} ${context}`
    let isSent = false
    const send = async (within = deadline): Promise<Written> => {
      isSent = true
      return writtenIn(await named(operation, this.#caller.call(fields, true, within)))
    }
    const work = { kind: 'overwrite', options: options.operation ? undefined : shared, send } as const
    const written = await this.#inTurn(key, work, deadline)
    // The queue's older context may cover a value that this delete has neither seen nor removed.
    return isSent || context === undefined ? written : { ...written, context }
  }

  /** Iterates over the live keys of a range in byte order, fetching pages as needed. */
  keys(options: EntriesOptions = {}): AsyncGenerator<string, void, undefined> {
    checkOptions(TAKES.bucket.keys, options)
    return this.#listing().keys(options)
  }

  /** Keys with their values, in the order of `keys`. Without `onError` it rejects where `get` would. */
  entries(
    options: EntriesOptions & PageOptions = {},
  ): AsyncGenerator<[key: string, value: Value], void, undefined> {
    checkOptions(TAKES.bucket.entries, options)
    return this.#listing().entries(options)
  }

  /** The next `limit` of `entries`, and the cursor to go on with. It costs the same anywhere in the range. */
  async page(options: PageOptions & ReadOptions = {}): Promise<Page<Value>> {
    checkOptions(TAKES.bucket.page, options)
    return await this.#listing().page(options)
  }

  /** The number of live keys in a range. It lists them, so it takes as long as `keys`. */
  async count(options: CountOptions & ReadOptions = {}): Promise<number> {
    checkOptions(TAKES.bucket.count, options)
    return await this.#listing().count(options)
  }

  /** The index on a field of the values, such as `address.city`. */
  index<Of, Path extends FieldPath<Of>>(
    this: Indexable<Of>,
    field: Path,
    options?: IndexOptions,
  ): Index<Of, TermAt<Of, Path>>
  /** The index on up to four fields, such as `['city', 'status', 'placedAt']`. */
  index<Of, const Paths extends FieldPaths<Of>>(
    this: Indexable<Of>,
    fields: Paths,
    options?: IndexOptions,
  ): FieldsIndex<Of, TermsAt<Of, Paths>>
  index(field: unknown, options?: IndexOptions): unknown {
    checkOptions(TAKES.bucket.index, options ?? {})
    return openIndex(this.#caller, this.#listable(), field, options)
  }

  /** @internal */
  [SOURCE](): MirrorSource {
    return { ...this.#listable(), caller: this.#caller }
  }

  #listing(): Listing<Value> {
    return new Listing(this.#caller, this.#listable())
  }

  #listable(): Listable<Value> {
    return {
      fields: { bucket: this.#name },
      quorumOf: (options) => this.withQuorums(options as ReadOptions).r,
      readOf: (key, reply, deadline) => this.reader.readOf(key, reply, deadline),
      coder: this.reader.coder,
      merging: this.reader.merging,
      watch: (fields, options) => this.#watch<string>(fields, options),
    }
  }

  /**
   * Shows the keys that are there and then their changes, without end: it reconnects by itself. It shows the newest
   * state of each key, and may skip or repeat states. A key that `get` would reject is an event of type `error`.
   *
   * `break` and the client's `close()` end the iteration. It throws the reason of `signal`, and errors that no retry
   * can help, such as FORBIDDEN. A new watch throws OVERLOADED if no node has room for it within `timeoutMs`.
   */
  watch<Watched extends Key = string>(
    options: WatchOptions<Watched> = {},
  ): Watch<WatchEvent<Value, Watched>> {
    checkOptions(TAKES.bucket.watch, options)
    return this.#watch(...watchRequest({ bucket: this.#name }, options))
  }

  #watch<Watched extends Key>(fields: Fields, rest: CallOptions): Watch<WatchEvent<Value, Watched>> {
    return watchOf(this.#caller, fields, rest, async (key, reply, deadline) => {
      const all = await this.reader.versions(key, reply, deadline)
      return { versions: all.versions, ...this.reader.toRead(key, all) }
    })
  }

  /**
   * A live copy of the bucket, of a range or its first keys, or of one key, as a read-only Map. Resolves when it is complete. Rejects
   * where `watch` throws, and with TIMEOUT if it gets no further for `timeoutMs` before that. See also `wait`.
   */
  async mirror(options: MirrorOptions = {}): Promise<Mirror<Value>> {
    checkOptions(TAKES.bucket.mirror, options)
    return await openMirror(this.#caller, this.#listable(), options)
  }

  /** A `set` for each pair, of any number. Not atomic: after a failure, some are written. */
  async setMany(
    entries: Many<readonly [key: Key, value: Writable<Value, Input>]>,
    options: SetOptions = {},
  ): Promise<void> {
    checkOptions(TAKES.bucket.setMany, options)
    const each = only(this.withQuorums(options), 'w', 'ttlMs')
    await forMany(this.#caller, options, entries, async (entry) => {
      if (!Array.isArray(entry)) throw badArgument('setMany takes [key, value] pairs')
      if ((entry as unknown[])[2] !== undefined)
        throw badArgument('setMany takes [key, value] pairs, and one object of options for all of them')
      await this.set(entry[0], entry[1], each)
    })
  }

  /** A `delete` for each key, of any number. Not atomic: after a failure, some are deleted. */
  async deleteMany(keys: Many<Key>, options: WriteOptions = {}): Promise<void> {
    checkOptions(TAKES.bucket.deleteMany, options)
    const each = only(this.withQuorums(options), 'w')
    await forMany(this.#caller, options, keys, (key) => this.delete(key, each))
  }

  /** Has the cluster delete all keys, or those with a prefix, and resolves with their number. Keys written meanwhile may stay or go. */
  clear(options: ClearOptions = {}): Promise<number> {
    return this.#caller.closing.awaits(clearKeys(this.#caller, this.#name, options, this.#quorums.w))
  }

  /** @internal For the stores, whose calls are series of calls. */
  get closing(): Closing {
    return this.#caller.closing
  }

  /** The options of a call with the bucket's `r` and `w`. */
  protected withQuorums<Options extends ReadOptions & WriteOptions>(options: Options): Options {
    const { r, w } = this.#quorums
    return (r ?? w) === undefined ? options : { ...options, r: options.r ?? r, w: options.w ?? w }
  }

  /** Queues a change of a document, as one call of the client. */
  protected changeInTurn(key: Key, change: DocumentChange, deadline: Deadline): Promise<unknown> {
    return this.admitted(key, deadline, () => {
      this.#caller.charge(deadline, change.text.length)
      return this.#queueOf(key).add(change, deadline)
    })
  }

  /** Queues an update of a call that was admitted. */
  protected updateInTurn(
    key: Key,
    update: KeyUpdate<Value>,
    deadline: Deadline,
  ): Promise<UpdateResult<Value>> {
    return update.resultOf(this.#queueOf(key).add(update, deadline))
  }

  protected async admitted<Result>(
    key: Key,
    deadline: Deadline,
    work: () => Promise<Result>,
  ): Promise<Result> {
    checkFields({ bucket: this.#name, key })
    return await asOneCall(this.#caller, deadline, work)
  }

  #inTurn(key: Key, work: Work, deadline: Deadline): Promise<Written> {
    return this.admitted(key, deadline, () => this.#queueOf(key).add(work, deadline))
  }

  #queueOf(key: Key): KeyQueue {
    return this.#caller.queueOf(queueIdOf(this.#name, key))
  }

  /** Reads after the client's earlier writes of the key. */
  async #readInTurn(
    key: Key,
    r: Quorum | undefined,
    deadline: Deadline,
    mayReadBack = true,
  ): Promise<CallReply> {
    // `idOf` needs text or bytes. The request checks the rest.
    if (typeof key !== 'string' || typeof this.#name !== 'string') checkFields({ bucket: this.#name, key })
    const queue = this.#queueOf(key)
    if (!queue.isIdle) {
      const fields = { op: 'get', bucket: this.#name, key, r }
      return await this.#callInTurn('get', key, fields, deadline, mayReadBack ? `${r}` : undefined)
    }
    return await queue.track(this.reader.read(key, r, deadline))
  }

  async #callInTurn(
    kind: 'get' | 'touch',
    key: Key,
    fields: Fields,
    deadline: Deadline,
    options?: string,
  ): Promise<CallReply> {
    if (deadline.signal?.aborted) throw deadline.signal.reason
    const send = async (): Promise<undefined> => {
      work.reply = await this.#caller.call(fields, kind !== 'get', deadline)
    }
    const work: Omit<Get, 'kind'> & { kind: typeof kind } = { kind, options, send }
    const add = (): Promise<unknown> => this.#queueOf(key).add(work, deadline)
    // The reads of `getMany` are admitted as one call.
    await (deadline.heldBytes > 0 ? add() : this.admitted(key, deadline, add))
    return work.reply!
  }

  /** Queues a `set` or a `put`, with the value as it is now. */
  #putInTurn(
    kind: 'overwrite' | 'put',
    key: Key,
    value: unknown,
    given: Fields,
    deadline: Deadline,
  ): Promise<Written> {
    const operation = (given.operation as string | undefined) ?? this.#caller.operation()
    const how = { ...given, operation, ...this.reader.coder.digestField(given.operation, [value]) }
    const options = given.operation ? undefined : `${given.w}`
    return this.admitted(key, deadline, () => {
      const bytes = this.reader.coder.encoded(key, value, deadline)
      const { contentType } = this.reader.coder.codec
      const isKnown = options !== undefined && this.writer.holds === 'values' && !isPromise(bytes)
      const sets = isKnown
        ? { value: bytes, contentType, etag: operation, ttl: given.ttl, expiresAt: undefined }
        : undefined
      const add = (send: (shared?: Deadline) => Promise<Written>): Promise<Written> => {
        const work = { kind, options, send, sets, valueBytes: 0 }
        const measure = ({ length }: Uint8Array) => {
          work.valueBytes = length
        }
        if (isPromise(bytes)) bytes.then(measure, () => {})
        else measure(bytes)
        return this.#queueOf(key).add(work, deadline)
      }
      const write = (bytes: Uint8Array, within = deadline): Promise<Written> =>
        named(
          operation,
          kind === 'put'
            ? this.writer.put(key, bytes, how, deadline)
            : this.writer.set(key, bytes, how, within, sets),
        )
      if (!isPromise(bytes)) return add((shared) => write(bytes, shared))
      // The call is queued now. It fails if the schema refuses, even if a later value has replaced it.
      const written = add(async (shared) => write(await bytes, shared))
      return Promise.all([written, bytes]).then(() => written)
    })
  }
}
