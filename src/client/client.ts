// An application's tsconfig may lack Symbol.asyncDispose.
/// <reference lib="esnext.disposable" preserve="true" />
/** The client of one cluster. It admits calls, gives each a deadline, and creates buckets. */

import { isAtomicRequest, operationNamed } from '../common/operations.js'
import { type AtomicBucket, AtomicKeys } from './atomic/atomic.js'
import { asOneCall, type Bucket, type BucketOptions, PlainBucket } from './bucket.js'
import { Call } from './call.js'
import { CallWindow } from './call-window.js'
import type { Caller } from './caller.js'
import { Closing } from './closing.js'
import { checkedTimeout, DEFAULT_TIMEOUT_MS, Deadline } from './deadline.js'
import type { Json } from './documents/document-change.js'
import { DocumentBucket, type Documents, type DocumentsOptions } from './documents/documents.js'
import { UnsettledChanges } from './documents/unsettled-changes.js'
import { flagIndeterminate, hasCode, RotundaError } from './errors.js'
import type { ClientEvent } from './events.js'
import { type BucketsOptions, bucketNames } from './many-keys/bulk.js'
import { badArgument, checkFields } from './options/arguments.js'
import type { CallOptions, Quorum } from './options/call-options.js'
import { checkOptions, TAKES } from './options/option-check.js'
import type { Platform } from './platform.js'
import { KeyQueue } from './queue/key-queue.js'
import { isInTransaction } from './queue/running-callbacks.js'
import { isBlind, type Outcome } from './reply-meaning.js'
import type { Declared } from './schemas/types.js'
import { traced } from './tracing.js'
import { TransactionCall } from './transactions/transaction-call.js'
import type { Transaction } from './transactions/types.js'
import { HedgeBudget } from './transport/hedge-budget.js'
import { ShortAttempts } from './transport/short-attempts.js'
import type { CallReply, Fields, Targets } from './transport/target.js'
import { TokenSource } from './transport/token-source.js'
import type { ValueOptions } from './value-coder.js'
import { type ChangeOf, EndlessWatch, type Watch, type WatchHost, type WatchMark } from './watch/watch.js'

export interface ClientOptions {
  /** The time limit of each call, including queueing, connecting and retries. Default 5,000. */
  readonly timeoutMs?: number | undefined
  /**
   * An API token, or a function that returns one. The function is called for each connection (with `transport: 'http'`
   * for each request), when a node refuses the token or a call, and after `reauthenticate`. To say that the user has signed
   * out, it throws an error with `code: 'UNAUTHENTICATED'`.
   */
  readonly token?: string | (() => string | Promise<string>) | undefined
  /** Also connect to the addresses that nodes advertise, straight to the owners of keys. Default: not in browsers. */
  readonly direct?: boolean | undefined
  /** Calls go to the nodes of this zone while one of them answers. Default: the nearest zone. */
  readonly zone?: string | undefined
  /** The default quorum of reads, in place of the one that is set for a bucket. Not for atomic keys. */
  readonly r?: Quorum | undefined
  /** Like `r`, for writes. */
  readonly w?: Quorum | undefined
  /** With `false`, updates of plain keys and documents merge, unless the bucket or call says otherwise. */
  readonly rerun?: boolean | undefined
  /** `http`: one `fetch` a call, and nothing kept between calls. Default `websocket`. */
  readonly transport?: 'websocket' | 'http' | undefined
  /** Calls at a time, waiting or under way; more are refused with OVERLOADED. Default: as many as fit into 256 MiB. */
  readonly maxPending?: number | undefined
  /** Called for connections, changes of the cluster, retries and failed listeners. */
  readonly onEvent?: ((event: ClientEvent) => void) | undefined
}

export interface NarrowTokenOptions extends CallOptions {
  /** The user. Each gets a fair share under overload. */
  readonly subject?: string | undefined
  /** Default 15 minutes, at most a day. */
  readonly ttlMs?: number | undefined
  /**
   * Each entry allows reads, listings and watches of a key, of a prefix that is not empty, or of `all` keys of its bucket,
   * and with `write` the writes. It covers plain keys and documents, or with `atomic` the atomic keys and locks instead.
   */
  readonly allow: readonly ({
    readonly bucket: string
    readonly write?: boolean
    readonly atomic?: boolean
  } & (
    | { readonly key: string; readonly prefix?: undefined; readonly all?: undefined }
    | { readonly prefix: string; readonly key?: undefined; readonly all?: undefined }
    | { readonly all: true; readonly key?: undefined; readonly prefix?: undefined }
  ))[]
}

const EMPTY_PREFIX = 'a prefix in allow is empty; all: true grants a whole bucket. No token was made'

function withEmptyPrefix(entry: NarrowTokenOptions['allow'][number]): unknown {
  const { all, ...rest } = entry ?? {}
  return all === true && entry.prefix === undefined ? { ...rest, prefix: '' } : entry
}

/** A client, a node of `startNode`, or a test cluster or one of its nodes: for code that works with any of them. */
export type Database = Pick<Client, 'bucket' | 'documents' | 'atomic' | 'transaction'>

/**
 * Selects the overload of `documents` for a type with a Date or the like, whose fields then take no value. A constraint
 * on the type would also refuse generic callers.
 */
type NameIfNotJson<Document> = [Document] extends [Json<Document>] ? never : string | Uint8Array

/** How a client reaches its nodes: by WebSocket, by HTTP, or within the process. */
export interface Transport extends Targets {
  /** Requests that may be under way; more wait for their turn. */
  readonly capacity?: number
  close?(): Promise<void>
}

const DEFAULT_CAPACITY = 1_024
/** The memory budget for one client's calls, and the estimated size of a call without its value. */
const PENDING_MIB = 256
const CALL_BYTES = 4_096
/** A light client takes so little of each connection that no node refuses requests because of it. */
const LIGHT_SHARE = 1 / 6
const LIGHT_MIB = 4

export class Client implements Caller {
  readonly #timeoutMs: number
  readonly #platform: Platform
  readonly #transport: Transport
  readonly #options: ClientOptions
  readonly #token: TokenSource | undefined
  readonly unsettled = new UnsettledChanges()
  /** Apart, so that they displace no change. */
  readonly #unsettledBlind = new UnsettledChanges()
  readonly #queues = new Map<string, KeyQueue>()
  readonly closing: Closing
  /** Admitted calls of the program. */
  #pending = 0
  #pendingBytes = 0
  readonly #hedges = new HedgeBudget()
  readonly #shortAttempts = new ShortAttempts()
  readonly #window: CallWindow | undefined
  #name: string | undefined
  #operations = 0
  #closed: Promise<void> | undefined
  #whenIdle: (() => void) | undefined

  /** `token`: the source that the transport uses too. */
  constructor(platform: Platform, transport: Transport, options: ClientOptions, token?: TokenSource) {
    this.#platform = platform
    this.closing = new Closing(platform)
    this.#token = token ?? (options.token === undefined ? undefined : new TokenSource(options.token))
    this.#transport = transport
    this.#options = options
    if (!platform.isolatesRequests)
      this.#window = new CallWindow(() => transport.capacity ?? DEFAULT_CAPACITY)
    this.#timeoutMs = checkedTimeout(options.timeoutMs ?? DEFAULT_TIMEOUT_MS)
  }

  /** A bucket of plain keys. Give it the same `codec` and `merge` wherever you use it. */
  bucket<Value = unknown, Input = unknown>(
    name: string | Uint8Array,
    options: BucketOptions<Value, Input> = {},
  ): Bucket<Value, Declared<Input, Value>> {
    checkOptions(TAKES.db.bucket, options)
    return new PlainBucket(this, name, options, this.#options)
  }

  /** A bucket of JSON objects that are changed in place, without conflicts. */
  documents<Document extends object = Record<string, unknown>>(
    name: NameIfNotJson<Document>,
    options?: DocumentsOptions<Document> & { readonly schema?: undefined },
  ): Documents<Json<Document> & object>
  documents<Document extends object = Record<string, unknown>, Input = unknown>(
    name: string | Uint8Array,
    options?: DocumentsOptions<Document, Input>,
  ): Documents<Document, Declared<Input, Document>>
  documents(name: string | Uint8Array, options: DocumentsOptions<object> = {}): Documents<object> {
    // Documents are JSON, so that codec asks for nothing else.
    const isJson = (options as ValueOptions<object>)?.codec === 'json'
    checkOptions(TAKES.db.documents, isJson ? { ...options, codec: undefined } : options)
    return new DocumentBucket(this, name, options, this.#options)
  }

  /** A bucket of atomic keys, with conditional writes. It is separate from the plain bucket of the same name. */
  atomic<Value = unknown, Input = unknown>(
    name: string | Uint8Array,
    options: ValueOptions<Value, Input> = {},
  ): AtomicBucket<Value, Declared<Input, Value>> {
    checkOptions(TAKES.db.atomic, options)
    return new AtomicKeys(this, name, options)
  }

  /**
   * Reads and writes atomic keys of any buckets at one moment, and resolves with what `work` returns. If something that it
   * has read changes before the commit, `work` runs again, so it must have no other effects. If it throws, nothing is written.
   */
  transaction<Result>(
    work: (tx: Transaction) => Result | Promise<Result>,
    options: CallOptions = {},
  ): Promise<Result> {
    return traced(this.#platform, { op: 'transaction', bucket: undefined, key: undefined }, async () => {
      if (typeof work !== 'function') throw badArgument('transaction takes a function')
      // The inner one would commit once for each run of the outer one.
      if (isInTransaction(this.#platform, this))
        throw badArgument('transactions do not nest: pass tx to the inner function')
      checkOptions(TAKES.db.transaction, options)
      const deadline = this.deadline(options)
      return await asOneCall(this, deadline, () => new TransactionCall(this, deadline).perform(work))
    })
  }

  /** The names of the buckets that hold keys and that the token may read, in byte order. */
  buckets(options: BucketsOptions = {}): AsyncGenerator<string, void, undefined> {
    return bucketNames(this, options)
  }

  /** Makes a short-lived token for some keys, to give to a browser. It ends with this client's token at the latest. */
  async narrowToken(options: NarrowTokenOptions): Promise<{ token: string; expiresAt: Date }> {
    checkOptions(TAKES.db.narrowToken, options)
    const deadline = this.deadline(options)
    const { subject, ttlMs, allow } = options
    const fields = { op: 'narrow', subject, ttlSeconds: ttlMs === undefined ? undefined : ttlMs / 1_000 }
    const call = { op: 'narrowToken', bucket: undefined, key: undefined }
    // A node of 0.11.0 takes an empty prefix for all keys, and does not know `all`.
    if (Array.isArray(allow) && allow.some((entry) => entry?.prefix === ''))
      throw new RotundaError({ code: 'BAD_PARAM', message: EMPTY_PREFIX })
    const ask = (entries: unknown) => this.call({ ...fields, allow: entries }, false, deadline)
    const { token, expiresAt } = await traced(this.#platform, call, () =>
      ask(allow).catch((error) =>
        hasCode(error, 'BAD_PARAM') && error.message.includes('("" for all keys)')
          ? ask(allow.map(withEmptyPrefix))
          : Promise.reject(error),
      ),
    )
    return { token: token as string, expiresAt: new Date(expiresAt as string) }
  }

  /**
   * Says that the user has signed in or out. Later calls wait for what the `token` function gives now. Watches and
   * mirrors go on with that token, or end if it does not allow them.
   */
  reauthenticate(): void {
    if (this.#closed === undefined && this.#token?.isFunction) this.#token.userChanged()
  }

  /** @internal For `useMirror`. */
  onUserChange(listener: () => void): (() => void) | undefined {
    return this.#token?.listen((event) => event === 'user-changed' && listener())
  }

  deadline(options: CallOptions): Deadline {
    const { timeoutMs = this.#timeoutMs, signal } = options
    return new Deadline(this.#platform, timeoutMs, signal)
  }

  operation(): string {
    // Nodes tell these names from chosen ones by their form (protocol/coordinator/chosen-names.ts).
    // Not in the constructor: Cloudflare Workers give no random values while a module loads.
    this.#name ??= Array.from({ length: 3 }, () =>
      this.#platform.random().toString(36).slice(2, 9).padEnd(7, '0'),
    ).join('')
    this.#operations++
    return `${this.#name}-${this.#operations.toString(36)}`
  }

  async call(fields: Fields, isWrite: boolean, deadline: Deadline): Promise<CallReply> {
    checkFields(fields)
    const isAdmitted = deadline.heldBytes > 0
    const mayBeSent = isWrite && !deadline.signal?.aborted
    if (!isAdmitted) this.admit(deadline, (fields.value as Uint8Array | undefined)?.length)
    const outcome = await this.#outcome(this.#withQuorum(this.#withAge(fields), isWrite), isWrite, deadline)
    if (!isAdmitted) this.release(deadline)
    // The error is created here, so that its stack includes the caller.
    if ('reply' in outcome) return outcome.reply as CallReply
    if (isBlind(fields) && ('aborted' in outcome || outcome.failure.isIndeterminate))
      this.#unsettledBlind.add('', `${fields.operation}`, {
        sinceMs: this.#platform.wallMs() - (deadline.timeoutMs - deadline.leftMs),
      })
    if ('aborted' in outcome && mayBeSent) flagIndeterminate(outcome.aborted)
    throw 'aborted' in outcome ? outcome.aborted : new RotundaError(outcome.failure)
  }

  /** The program's repeat of a blind write is a retry too. */
  #withAge(fields: Fields): Fields {
    const sinceMs = isBlind(fields) ? this.#unsettledBlind.sinceMsOf(`${fields.operation}`) : undefined
    if (sinceMs === undefined) return fields
    return { ...fields, age: Math.max(0, Math.ceil(this.#platform.wallMs() - sinceMs)) }
  }

  #withQuorum(fields: Fields, isWrite: boolean): Fields {
    const name = isWrite ? 'w' : 'r'
    const choice = this.#options[name]
    if (choice === undefined || fields[name] !== undefined || isAtomicRequest(fields)) return fields
    // A listing knows no other choice.
    const takesIt =
      operationNamed(fields.op)?.parameters.includes(name) && (fields.op !== 'list' || choice === 'local')
    return takesIt ? { ...fields, [name]: choice } : fields
  }

  watch<Change>(fields: Fields, options: CallOptions, changeOf: ChangeOf<Change>): Watch<WatchMark | Change> {
    checkFields(fields)
    const host: WatchHost = {
      platform: this.#platform,
      targets: this.#transport,
      token: this.#token,
      onClose: (end) => this.closing.onClose(end),
      tell: (event) => this.tell(event),
    }
    return new EndlessWatch(host, { op: 'watch', ...fields }, this.deadline(options), changeOf)
  }

  get platform(): Platform {
    return this.#platform
  }

  admit(deadline: Deadline, bytes = 0, requests = 1): void {
    this.closing.check()
    if (this.#pending >= this.maxPending) throw this.#overloaded('')
    this.charge(deadline, requests * CALL_BYTES + bytes)
    this.#pending++
  }

  charge(deadline: Deadline, bytes: number): void {
    if (this.#pendingBytes >= PENDING_MIB * 2 ** 20)
      throw this.#overloaded(`, and take all of its ${PENDING_MIB} MiB`)
    deadline.heldBytes += bytes
    this.#pendingBytes += bytes
  }

  #overloaded(more: string): RotundaError {
    const message = `${this.#pending} calls of this client are under way${more}`
    return new RotundaError({ code: 'OVERLOADED', message, isRetryable: true })
  }

  get maxPending(): number {
    return this.#options.maxPending ?? Number.POSITIVE_INFINITY
  }

  isLight(calls: number): boolean {
    const room = Math.min(this.maxPending, this.#transport.capacity ?? DEFAULT_CAPACITY)
    const bytes = Math.max(this.#pendingBytes, calls * CALL_BYTES)
    return Math.max(this.#pending, calls) < room * LIGHT_SHARE && bytes < LIGHT_MIB * 2 ** 20
  }

  release(deadline: Deadline): void {
    this.#pendingBytes -= deadline.heldBytes
    deadline.heldBytes = 0
    if (--this.#pending === 0) this.#whenIdle?.()
  }

  queueOf(id: string): KeyQueue {
    if (this.#platform.isolatesRequests) return new KeyQueue(this.#platform, () => {})
    let queue = this.#queues.get(id)
    if (queue === undefined) {
      queue = new KeyQueue(this.#platform, () => this.#queues.delete(id))
      this.#queues.set(id, queue)
    }
    return queue
  }

  isQueued(id: string): boolean {
    return this.#queues.get(id)?.isIdle === false
  }

  /**
   * Refuses new calls and ends the watches. Waits for the calls that were made before it to finish or time out. Then
   * releases the locks and closes the connections. May be repeated.
   */
  close(): Promise<void> {
    if (this.#closed === undefined) {
      // Set first, since the listener of a lock's signal may call `close` again.
      let resolve!: (closed: Promise<void> | undefined) => void
      this.#closed = new Promise((resolves) => {
        resolve = resolves
      })
      resolve(this.closing.close(() => this.#idle()).then(() => this.#transport.close?.()))
    }
    return this.#closed
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #idle(): Promise<void> | undefined {
    if (this.#pending === 0) return undefined
    return new Promise((resolve) => {
      this.#whenIdle = resolve
    })
  }

  #outcome(fields: Fields, isWrite: boolean, deadline: Deadline): Promise<Outcome> {
    return new Promise((resolve) => {
      const startMs = this.#platform.monotonicMs()
      const request = {
        fields,
        isWrite,
        deadline,
        token: this.#token,
        callWindow: this.#window,
        hedges: this.#hedges,
        shortAttempts: this.#shortAttempts,
      }
      const call = new Call(this.#platform, this.#transport, request, (outcome) => {
        resolve(outcome)
        const { attempts } = call
        deadline.inContext(() => {
          if (attempts.length > 0) this.tell({ type: 'retried', op: fields.op as string, attempts })
          this.#platform.traced?.(fields, outcome, attempts.length, startMs)
        })
      })
      call.start()
    })
  }

  /** Passes an event to `onEvent`. */
  tell(event: ClientEvent): void {
    try {
      this.#options.onEvent?.(event)
    } catch {
      // A failing listener must not affect the client.
    }
  }
}
