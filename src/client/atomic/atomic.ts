/** The client's API for a bucket of atomic keys: linearizable reads and conditional writes. See docs/develop/atomic-keys.md. */
import { lockIn } from '../../common/values/lock-value.js'
import { isPromise } from '../../common/values/realms.js'
import { asOneCall, ttlField, watchOf, watchRequest } from '../bucket.js'
import type { Caller } from '../caller.js'
import type { Closing } from '../closing.js'
import { CODECS } from '../codecs.js'
import type { Deadline } from '../deadline.js'
import { asIndeterminate, RotundaError, repeatableAs } from '../errors.js'
import {
  type ClearOptions,
  checkClear,
  forMany,
  type GetManyOptions,
  type MaybeUnreadable,
  readMany,
} from '../many-keys/bulk.js'
import type { FieldPath, FieldPaths, TermAt, TermsAt } from '../many-keys/conditions.js'
import {
  type FieldsIndex,
  type Index,
  type Indexable,
  type IndexOptions,
  openIndex,
} from '../many-keys/indexes.js'
import {
  type CountOptions,
  type Listable,
  Listing,
  type ListOptions,
  type Page,
  type PageOptions,
} from '../many-keys/listing.js'
import {
  type Migratable,
  type Migrated,
  type MigrateOptions,
  migrateKeys,
  unedited,
} from '../many-keys/migrate.js'
import { type MirrorSource, SOURCE } from '../mirror-source.js'
import { badArgument } from '../options/arguments.js'
import type { CallOptions, RepeatOptions } from '../options/call-options.js'
import { checkOptions, TAKES } from '../options/option-check.js'
import { asCheck } from '../queue/running-callbacks.js'
import type { Writable } from '../schemas/types.js'
import type { Skip, Skipped, Updater } from '../skip.js'
import { traceMethods } from '../tracing.js'
import type { Fields, KeyState } from '../transport/target.js'
import { ValueCoder, type ValueOptions } from '../value-coder.js'
import { type Mirror, type MirrorOptions, openMirror } from '../watch/mirror.js'
import type { Watch, WatchError, WatchMark, WatchOptions } from '../watch/watch.js'
import { AtomicKey, type AtomicReply, isWritten, type Versioned, versionIn } from './atomic-key.js'
import { AtomicUpdate } from './atomic-update.js'
import { acquireLock, type Lock, type LockHolder, type LockOptions } from './lock.js'

export interface AtomicWriteOptions extends CallOptions {
  /** The value expires after this time: from 1 ms to ten years, or `Infinity` for never. Default: never. */
  readonly ttlMs?: number | undefined
}

export interface AtomicValue<Value> extends Versioned {
  readonly value: Value
}

export interface AtomicUpdated<Value> extends AtomicValue<Value> {
  readonly skipped?: undefined
}

interface NoValue {
  readonly value?: undefined
  readonly version?: undefined
  readonly expiresAt?: undefined
}

export type AtomicRead<Value> =
  ({ readonly found: true } & AtomicValue<Value>) | ({ readonly found: false } & NoValue)

export interface AtomicWritten extends Versioned {
  readonly written: true
  readonly value?: undefined
}

/** The condition failed. It shows the key as it is: without a version if it is missing, without a value if the token may not read. */
export interface AtomicRefused<Value> extends Partial<AtomicValue<Value>> {
  readonly written: false
}

export type AtomicOutcome<Value> = AtomicWritten | AtomicRefused<Value>

/** A `create` is refused because the key is there, so the refusal has its value. Only a token that may not read gets none. */
export type AtomicCreated<Value> = AtomicWritten | (AtomicRefused<Value> & AtomicValue<Value>)

export type AtomicChange<Value, Key = string> = AtomicRead<Value> & {
  readonly type: 'change'
  readonly key: Key
  /** Where a later watch can go on. Save it after handling this event, which that watch may show again. */
  readonly cursor: string | undefined
}

export type AtomicWatchEvent<Value, Key = string> = WatchMark | AtomicChange<Value, Key> | WatchError

type Key = string | Uint8Array

/** Awaits a schema within a turn. After half of the time, calls pass it: it may be waiting for one of them. */
type Checked = <Result>(check: Promise<Result>) => Promise<Result>

/** The longest time that a timer accepts. An endless wait is a series of such waits. */
const LONGEST_WAIT_MS = 2e9

function checkedVersion(version: unknown): number {
  if (Number.isSafeInteger(version) && (version as number) > 0) return version as number
  throw badArgument('version must be that of an earlier read or write')
}

/** The version of a key. A token that may only write guesses one, and learns the right one from the refusal. */
async function readVersion(key: AtomicKey, deadline: Deadline): Promise<AtomicReply> {
  try {
    return await key.read(deadline)
  } catch (error) {
    if ((error as RotundaError | undefined)?.code !== 'FORBIDDEN') throw error
    return { status: 'value', version: 1, contentType: '' }
  }
}

/** Without its private members, as `Bucket`. */
export interface AtomicBucket<Value, Input = never>
  extends Pick<AtomicKeys<Value, Input>, keyof AtomicKeys<unknown>> {}

export class AtomicKeys<Value, Input = never> {
  readonly #caller: Caller
  readonly #name: Key
  readonly #coder: ValueCoder<Value>

  static {
    traceMethods<AtomicKeys<unknown>>(
      AtomicKeys,
      [
        'get',
        'getMany',
        'clear',
        'migrate',
        'create',
        'replace',
        'delete',
        'set',
        'update',
        'take',
        'increment',
        'lock',
        'tryLock',
        'holder',
      ],
      (bucket) => ({ platform: bucket.#caller.platform, bucket: bucket.#name }),
      'atomic.',
    )
  }

  constructor(caller: Caller, name: Key, options: ValueOptions<Value>) {
    this.#caller = caller
    this.#name = name
    this.#coder = new ValueCoder(caller, name, options)
  }

  /** @internal For transactions. Throws a TypeError for anything but an atomic bucket of this client. */
  static partsOf(bucket: unknown, caller: Caller): { name: Key; coder: ValueCoder<unknown> } {
    if (!(bucket instanceof AtomicKeys))
      throw badArgument(
        'a transaction takes a bucket of db.atomic(name) first, and no plain keys or documents',
      )
    if (bucket.#caller !== caller)
      throw badArgument('this bucket belongs to another client than the transaction')
    return { name: bucket.#name, coder: bucket.#coder }
  }

  /** Shows every write that has finished before this call, through whichever client. */
  async get(key: Key, options: CallOptions = {}): Promise<AtomicRead<Value>> {
    checkOptions(TAKES.atomic.get, options)
    return await this.#call(key, options, async (it, deadline) =>
      this.#toRead(key, await it.get(deadline), deadline),
    )
  }

  /** A `get` of each key, within one timeout but not at one moment. Results are in the order of the keys. */
  async getMany(
    keys: readonly Key[],
    options: GetManyOptions = {},
  ): Promise<(AtomicRead<Value> & MaybeUnreadable)[]> {
    checkOptions(TAKES.atomic.getMany, options)
    const read = async (key: Key, deadline: Deadline) =>
      this.#toRead(key, await new AtomicKey(this.#caller, this.#name, key).get(deadline), deadline)
    return await readMany(this.#caller, keys, options, read, { found: false })
  }

  /** Writes only if the key is missing. Of any number of callers, one is told `written: true`. */
  async create(
    key: Key,
    value: Writable<Value, Input>,
    options: AtomicWriteOptions = {},
  ): Promise<AtomicCreated<Value>> {
    checkOptions(TAKES.atomic.create, options)
    return (await this.#writeIf(key, undefined, value, options)) as AtomicCreated<Value>
  }

  /** Writes only if the key still has `version`. The new value has its own `ttlMs`, or never expires. */
  async replace(
    key: Key,
    value: Writable<Value, Input>,
    options: AtomicWriteOptions & { readonly version: number },
  ): Promise<AtomicOutcome<Value>> {
    const version = checkedVersion(options?.version)
    checkOptions(TAKES.atomic.replace, options)
    return await this.#writeIf(key, version, value, options)
  }

  /** Deletes the key if it still has `version`. Without a version it deletes any value, and `written` says whether there was one. */
  async delete(
    key: Key,
    options: CallOptions & { readonly version?: number } = {},
  ): Promise<AtomicOutcome<Value>> {
    checkOptions(TAKES.atomic.delete, options)
    // A version that is undefined by mistake must not make the delete unconditional.
    const version = 'version' in options ? checkedVersion(options.version) : undefined
    return await this.#call(key, options, async (it, deadline) => {
      const reply = await (version === undefined
        ? this.#overwrite(
            it,
            deadline,
            (state) => (state.version ? it.delete(state.version, deadline) : undefined),
            () => it.unconditional('atomic.delete', {}, deadline),
          )
        : it.inOrder(deadline, () => it.delete(version, deadline)))
      return this.#toOutcome(key, reply, deadline)
    })
  }

  /** Writes the value, whether or not the key is there. */
  async set(
    key: Key,
    value: Writable<Value, Input>,
    options: AtomicWriteOptions = {},
  ): Promise<AtomicWritten> {
    checkOptions(TAKES.atomic.set, options)
    return await this.#call(key, options, async (it, deadline) => {
      const ttl = ttlField(options.ttlMs)
      // The call takes its turn now, while a schema may still be checking the value.
      const content = this.#checking(async () => this.#content(key, value, ttl, deadline))
      const written = this.#overwrite(
        it,
        deadline,
        async ({ version }) => it.writeOnce(version, await content, deadline),
        async () => it.unconditional('atomic.replace', await content, deadline),
        (checked) => checked(content).then(() => readVersion(it, deadline)),
      )
      const [, reply] = await Promise.all([content, written])
      return { written: true, ...versionIn(reply) }
    })
  }

  /**
   * Writes what `change` makes of the value, unless another write came between. Then `change` runs again, so it must
   * have no other effects. Without `ttlMs` the value keeps its expiry. If `change` returns `SKIP`, nothing is written.
   *
   * Updates that wait in one client are written together. All but the last then get the version from before that write.
   */
  update(
    key: Key,
    change: Updater<Value, Writable<Value, Input>>,
    options?: AtomicWriteOptions & { readonly operation?: undefined },
  ): Promise<AtomicUpdated<Value>>
  update(
    key: Key,
    change: Updater<Value, Writable<Value, Input> | Skip>,
    options?: AtomicWriteOptions & RepeatOptions,
  ): Promise<AtomicUpdated<Value> | Skipped<Value>>
  async update(
    key: Key,
    change: Updater<Value, unknown>,
    options: AtomicWriteOptions & RepeatOptions = {},
  ): Promise<AtomicUpdated<Value> | Skipped<Value>> {
    if (typeof change !== 'function') throw badArgument('update takes a function; set takes a value')
    checkOptions(TAKES.atomic.update, options)
    return await this.#call(key, options, async (it, deadline) => {
      const call = {
        change,
        deadline,
        operation: options.operation,
        ttl: ttlField(options.ttlMs),
      }
      const update = new AtomicUpdate(it, this.#coder, call)
      return update.resultOf(it.update(update, deadline))
    })
  }

  /** As `migrate` of a plain bucket. A key that it writes gets a new version. */
  migrate(options: MigrateOptions = {}): Promise<Migrated> {
    const bucket: Migratable = {
      takes: TAKES.atomic.migrate,
      hasSchema: !!this.#coder.schema,
      keys: (range) => this.keys(range),
      update: (key, migration, each) =>
        this.#call(key, each, (it, deadline) => {
          const update = new AtomicUpdate(it, this.#coder, { change: unedited, migration, deadline })
          return update.resultOf(it.update(update, deadline))
        }),
    }
    return migrateKeys(this.#caller, bucket, options)
  }

  /** Deletes the key and resolves with what it held. Of any number of callers, one finds it. */
  async take(key: Key, options: CallOptions = {}): Promise<AtomicRead<Value>> {
    checkOptions(TAKES.atomic.take, options)
    return await this.#call(key, options, async (it, deadline) => {
      let taken!: AtomicRead<Value>
      const remove = async (state: AtomicReply, checked: Checked): Promise<AtomicReply> => {
        // A value that cannot be decoded stays where it is.
        taken = await checked(this.#checking(() => this.#toRead(key, state, deadline)))
        return it.delete(state.version!, deadline)
      }
      const reply = await this.#overwrite(
        it,
        deadline,
        (state, checked) => (state.version ? remove(state, checked) : undefined),
        () => it.unconditional('atomic.delete', { return: 'body' }, deadline),
        () => it.read(deadline),
      )
      // The value is gone by now, so a timeout of its check would lose it.
      if (isWritten(reply)) return taken
      return this.#toRead(key, reply, this.#caller.deadline({})).catch((error) =>
        Promise.reject(asIndeterminate(error, 'the delete')),
      )
    })
  }

  /**
   * Adds a safe integer, and resolves with the sum. A missing key counts from 0, and only then does `ttlMs` apply. An
   * increment that may have counted is never repeated: its error has `isIndeterminate`. With a schema, it is an `update`.
   */
  async increment(key: Key, by = 1, options: AtomicWriteOptions = {}): Promise<AtomicValue<number>> {
    checkOptions(TAKES.atomic.increment, options)
    return await this.#call(key, options, async (it, deadline) => {
      if (!Number.isSafeInteger(by)) throw badArgument('increment takes a key, a safe integer, and options')
      if (this.#coder.codec === CODECS.msgpack)
        throw badArgument('a counter is JSON, which msgpack would misread')
      if (this.#coder.schema) return this.#checkedIncrement(it, by, options, deadline)
      const fields = { increment: by, ...ttlField(options.ttlMs) }
      const reply = await it.inOrder(deadline, () => it.ask('atomic.increment', fields, deadline))
      return { value: reply.count as number, ...versionIn(reply) }
    })
  }

  /** Through a schema, it is the update that means the same. */
  async #checkedIncrement(
    it: AtomicKey,
    by: number,
    { ttlMs }: AtomicWriteOptions,
    deadline: Deadline,
  ): Promise<AtomicValue<number>> {
    const change = (count: unknown = 0) => {
      if (typeof count === 'number' && Math.abs(count + by) <= Number.MAX_SAFE_INTEGER) return count + by
      const message = 'the value is no number, or the sum is beyond 2^53; nothing was written'
      throw new RotundaError({ code: 'WRONG_TYPE', message })
    }
    const update = new AtomicUpdate(it, this.#coder, {
      change,
      increments: true,
      deadline,
      firstTtl: ttlField(ttlMs),
    })
    // It has no function of the program. A read that passed it would also pass the sets behind it.
    update.letsPass = false
    const counted = update.resultOf(this.#checking(() => it.update(update, deadline)))
    // An increment takes no operation.
    return (await counted.catch((error) =>
      Promise.reject(repeatableAs(undefined, error)),
    )) as AtomicValue<number>
  }

  /**
   * Waits for its turn until `timeoutMs`, which may be `Infinity`, and holds the lock until it is released or lost. If
   * another holds it for so long, the error is TIMEOUT; without a majority it is QUORUM_UNMET or UNREACHABLE. `signal` of
   * the options ends only the wait. The key's value belongs to the lock, whichever codec and schema the bucket has.
   */
  async lock(key: Key, options: LockOptions = {}): Promise<Lock> {
    checkOptions(TAKES.atomic.lock, options)
    const isEndless = options.timeoutMs === Number.POSITIVE_INFINITY
    const given = { ...options, ...(isEndless && { timeoutMs: LONGEST_WAIT_MS }) }
    for (;;) {
      const lock = await this.#call(key, given, async (it, deadline) => {
        const join = () => it.inTurn('lock', deadline, () => acquireLock(it, given, true, deadline))
        try {
          // In an array, since later writes of the key must not wait for the grant.
          const [granted] = await it.inOrder(deadline, async () => [join()])
          return await granted
        } catch (error) {
          if (isEndless && (error as RotundaError)?.isRetryable && !deadline.signal?.aborted) return undefined
          throw error
        }
      })
      if (lock !== undefined) return lock
    }
  }

  /** Like `lock`, but resolves with undefined at once if another holds the lock. */
  async tryLock(key: Key, options: LockOptions = {}): Promise<Lock | undefined> {
    checkOptions(TAKES.atomic.tryLock, options)
    return await this.#call(key, options, (it, deadline) =>
      it.inOrder(deadline, () => acquireLock(it, options, false, deadline)),
    )
  }

  /** Who holds the lock; undefined if it is free. */
  async holder(key: Key, options: CallOptions = {}): Promise<LockHolder | undefined> {
    checkOptions(TAKES.atomic.holder, options)
    return await this.#call(key, options, async (it, deadline) => {
      const reply = await it.get(deadline)
      const holder = lockIn(reply.value)?.holder
      return (
        holder && {
          label: holder.label,
          ...versionIn({ ...reply, version: holder.version || reply.version! }),
        }
      )
    })
  }

  /** Iterates over the live keys of a range in byte order. A listing is not linearizable. */
  keys(options: ListOptions = {}): AsyncGenerator<string, void, undefined> {
    checkOptions(TAKES.atomic.keys, options)
    return this.#listing().keys(options)
  }

  /** Keys with their values, in the order of `keys`. Each value is one that `get` could have given. */
  entries(options: PageOptions = {}): AsyncGenerator<[key: string, value: Value], void, undefined> {
    checkOptions(TAKES.atomic.entries, options)
    return this.#listing().entries(options)
  }

  /** The next `limit` of `entries`, and the cursor to go on with. */
  async page(options: PageOptions = {}): Promise<Page<Value>> {
    checkOptions(TAKES.atomic.page, options)
    return await this.#listing().page(options)
  }

  /** The number of live keys in a range. It lists them, so it takes as long as `keys`. */
  async count(options: CountOptions = {}): Promise<number> {
    checkOptions(TAKES.atomic.count, options)
    return await this.#listing().count(options)
  }

  /**
   * Deletes all keys, or those with a prefix, each by itself, and resolves with their number. Keys written meanwhile may
   * stay or go. Locks are deleted too, even while they are held.
   */
  async clear(options: Omit<ClearOptions, 'w'> = {}): Promise<number> {
    checkClear(TAKES.atomic.clear, options)
    const { prefix, onProgress, ...rest } = options
    const { closing } = this.#caller
    const goOn = closing.steps()
    let deleted = 0
    const remove = async (key: Key): Promise<void> => {
      if (!(await goOn(() => this.delete(key, rest))).written) return
      deleted++
      onProgress?.(deleted)
    }
    // A key that is no text goes to `onError`.
    await closing
      .awaits(
        forMany(
          this.#caller,
          rest,
          this.keys({ ...rest, ...(prefix && { prefix }), onError: remove }),
          remove,
        ),
      )
      .catch((error) => Promise.reject(deleted > 0 ? asIndeterminate(error) : error))
    return deleted
  }

  /** The index on a field of the values, such as `address.city`. A query is not linearizable. */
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
    checkOptions(TAKES.atomic.index, options ?? {})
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
      fields: { bucket: this.#name, atomic: true },
      watch: (fields, options) => this.#watch(fields, options),
      coder: this.#coder,
      readOf: (key, reply, deadline) => this.#toRead(key, reply, deadline),
    }
  }

  /** As the watch of a plain bucket. It shows only states that `get` could have given. */
  watch<Watched extends Key = string>(
    options: WatchOptions<Watched> = {},
  ): Watch<AtomicWatchEvent<Value, Watched>> {
    checkOptions(TAKES.atomic.watch, options)
    return this.#watch(...watchRequest({ bucket: this.#name, atomic: true }, options))
  }

  /** As the mirror of a plain bucket. */
  async mirror(options: MirrorOptions = {}): Promise<Mirror<Value>> {
    checkOptions(TAKES.atomic.mirror, options)
    return await openMirror(this.#caller, this.#listable(), options)
  }

  #watch<Watched extends Key>(fields: Fields, rest: CallOptions): Watch<AtomicWatchEvent<Value, Watched>> {
    return watchOf(this.#caller, fields, rest, (key, reply, deadline) => this.#toRead(key, reply, deadline))
  }

  /** @internal For the stores, whose calls are series of calls. */
  get closing(): Closing {
    return this.#caller.closing
  }

  async #call<Result>(
    key: Key,
    options: CallOptions,
    work: (it: AtomicKey, deadline: Deadline) => Promise<Result>,
  ): Promise<Result> {
    const deadline = this.#caller.deadline(options)
    const it = new AtomicKey(this.#caller, this.#name, key)
    return await asOneCall(this.#caller, deadline, () => work(it, deadline))
  }

  #writeIf(
    key: Key,
    version: number | undefined,
    value: unknown,
    options: AtomicWriteOptions,
  ): Promise<AtomicOutcome<Value>> {
    return this.#call(key, options, async (it, deadline) => {
      const content = this.#content(key, value, ttlField(options.ttlMs), deadline)
      // The call takes its turn now, while a schema may still be checking the value.
      const written = it.inOrder(deadline, async () =>
        it.write(version, isPromise(content) ? await content : content, deadline),
      )
      const [, reply] = await Promise.all([content, written])
      return this.#toOutcome(key, reply, deadline)
    })
  }

  /**
   * A write that needs no condition. It first names the version that it has read, because such a write can be repeated
   * safely if a node dies. After a refusal the node decides, so that other writers cannot starve it.
   */
  #overwrite(
    it: AtomicKey,
    deadline: Deadline,
    conditional: (state: AtomicReply, checked: Checked) => Promise<AtomicReply> | undefined,
    atNode: () => Promise<AtomicReply>,
    read: (checked: Checked) => Promise<AtomicReply> = () => readVersion(it, deadline),
  ): Promise<AtomicReply> {
    return it.inTurn('write', deadline, async (letPass) => {
      const checked: Checked = (check) => {
        if (!this.#coder.schema) return check
        const timer = this.#caller.platform.later(deadline.leftMs / 2, letPass)
        return check.finally(() => timer.cancel())
      }
      const state = await read(checked)
      const reply = await conditional(state, checked)
      if (reply === undefined || isWritten(reply)) return reply ?? state
      return await atNode()
    })
  }

  #checking<Result>(check: () => Promise<Result>): Promise<Result> {
    return this.#coder.schema ? asCheck(this.#caller.platform, check) : check()
  }

  /** Without a schema it is there at once, so that requests go out in the order of their calls. */
  #content(
    key: Key,
    value: unknown,
    expiry: Fields | undefined,
    deadline: Deadline,
  ): Fields | Promise<Fields> {
    const bytes = this.#coder.encoded(key, value, deadline)
    const content = (value: Uint8Array) => ({ value, contentType: this.#coder.codec.contentType, ...expiry })
    return isPromise(bytes) ? bytes.then(content) : content(bytes)
  }

  #valueIn(key: Key, { value, contentType }: KeyState, deadline: Deadline): Promise<Value> {
    return this.#coder.checked(
      key,
      this.#coder.decoded(key, { value: value!, contentType: contentType! }),
      deadline,
      value!,
    )
  }

  async #toRead(key: Key, reply: KeyState, deadline: Deadline): Promise<AtomicRead<Value>> {
    if (reply.version === undefined) return { found: false }
    return { found: true, value: await this.#valueIn(key, reply, deadline), ...versionIn(reply) }
  }

  async #toOutcome(key: Key, reply: AtomicReply, deadline: Deadline): Promise<AtomicOutcome<Value>> {
    if (isWritten(reply)) return { written: true, ...versionIn(reply) }
    if (reply.version === undefined) return { written: false }
    // A repeat may have been refused because of its own first attempt.
    const failed = (error: unknown) => Promise.reject(reply.isRepeat ? asIndeterminate(error) : error)
    const shown = reply.value && {
      value: await (async () => this.#valueIn(key, reply, deadline))().catch(failed),
    }
    return { written: false, ...shown, ...versionIn(reply) }
  }
}
