// An application's tsconfig may lack Symbol.asyncDispose.
/// <reference lib="esnext.disposable" preserve="true" />
/**
 * A live copy of a bucket, kept by a watch. It is never partly filled: after a `restart` it keeps what it has, and drops
 * at `ready` the keys that were not shown again. A live window takes all of that at `ready`, and later each step of its node
 * at once, so it goes from one state of its query to the next. A state that is shown twice changes nothing, so a value stays
 * the same object until it is written.
 */
import { isPromise } from '../../common/values/realms.js'
import { bound } from '../async-context.js'
import type { Caller } from '../caller.js'
import { closedError } from '../closing.js'
import { answerTimer } from '../deadline.js'
import { RotundaError } from '../errors.js'
import { checkListing, type Listable, type RangeOptions } from '../many-keys/listing.js'
import { checkOption, only } from '../options/arguments.js'
import type { Platform, Timer } from '../platform.js'
import { isSignOut } from '../transport/token-source.js'
import { ExpiryQueue } from './expiry-queue.js'
import type { EndlessWatch, WatchChange, WatchError, WatchEvent } from './watch.js'

/** With `start`, `end`, `reverse`, `limit` or `cursor`, a mirror is a live window: it has the keys of that listing, in its order. */
export interface MirrorOptions extends RangeOptions {
  /** Only the first keys, up to 100,000. When one leaves, the next moves up. */
  readonly limit?: number | undefined
  /** Begin where `page` would with this cursor. With a `previous`, it has the last keys before that place. */
  readonly cursor?: string | null | undefined
  /** Only this key. A token for it is enough. */
  readonly key?: string
  /** False: resolve at once, also while no node answers. The copy stays empty until `isComplete`, however long that takes. */
  readonly wait?: boolean | undefined
}

/**
 * Reads need no network. Values expire by the cluster's time. Only a live window has its keys in a set order. For a key in
 * `errors`, `get` and `has` throw.
 */
export interface Mirror<Value> extends ReadonlyMap<string, Value>, AsyncDisposable {
  /** False only with `wait: false`, until the first copy is whole. It then shows all its keys at once. */
  readonly isComplete: boolean
  /** False while it is disconnected, cut off or catching up, and after its end. */
  readonly isCurrent: boolean
  /** Rises with each change of a key. */
  readonly revision: number
  /** The keys that the bucket's `get` would reject, each with its error. `size` and iterations leave them out. */
  readonly errors: ReadonlyMap<string, Error>
  /** Why it has ended, unless it was closed: the reason of its signal, or an error. It is empty if its user has signed out, or changed to one who may not read it. */
  readonly error: unknown
  /** What a listener last threw or rejected with. `onEvent` gets each such error. */
  readonly listenerError: unknown
  /** Calls `listener` after each change of a key. Returns a function that removes the listener. It needs no `this`. */
  readonly subscribe: (listener: (key: string) => void) => () => void
  /** Like `subscribe`, for changes of `isComplete`, `isCurrent` and `error`. */
  readonly subscribeToStatus: (listener: () => void) => () => void
  /** Ends the watch. The copy can still be read. */
  close(): Promise<void>
}

/** Timers stand still while a machine sleeps, and its clock may be set. */
const LONGEST_EXPIRY_WAIT_MS = 10_000
/** If its node takes longer to refill a window, the window shows the changes so far, and is short of keys meanwhile. */
const LONGEST_STEP_MS = 3_000
/** The program's two clocks may differ by this much without a jump. */
const JUMP_MS = 1_000

/** Resolves when the copy is complete. It gives up if it gets no further for `timeoutMs` before that. */
export async function openMirror<Value>(
  caller: Caller,
  source: Listable<Value>,
  options: MirrorOptions,
): Promise<Mirror<Value>> {
  checkListing(options)
  const { key, prefix, start, end, reverse, limit, wait } = options
  checkOption('cursor', options.cursor, typeof options.cursor === 'string', 'that of a page')
  const page = options.cursor || undefined
  const isWindow = (source.fields.index ?? start ?? end ?? reverse ?? limit ?? page ?? null) !== null
  checkOption('key', key, typeof key === 'string', 'a text in a mirror')
  checkOption('key', key, prefix === undefined && !isWindow, 'left out with a prefix, a range or a query')
  const deadline = caller.deadline(options)
  const fields = {
    ...source.fields,
    ...(key === undefined ? { prefix } : { key }),
    initial: true,
    brief: true,
    // `reverse` tells the node that it is a window, even without bounds or a limit.
    ...(isWindow && {
      start,
      end,
      reverse: !!reverse,
      limit: Number.isFinite(limit) ? limit : undefined,
      page,
    }),
  }
  const watch = source.watch(fields, only(options)) as EndlessWatch<WatchEvent<Value>>
  const direction = isWindow ? (reverse ? -1 : 1) : 0
  return new Promise((resolve, reject) => {
    const copy = new LiveCopy(
      watch,
      { direction, limit },
      wait === false ? undefined : deadline.timeoutMs,
      resolve,
      reject,
    )
    if (wait === false) resolve(copy)
  })
}

class Listeners<Arguments extends unknown[]> {
  readonly #all = new Set<(...given: Arguments) => unknown>()
  readonly #platform: Platform
  readonly #failed: (error: unknown) => void

  constructor(platform: Platform, failed: (error: unknown) => void) {
    this.#platform = platform
    this.#failed = failed
  }

  readonly add = (listener: (...given: Arguments) => void): (() => void) => {
    if (typeof listener !== 'function') throw new TypeError('a listener must be a function')
    // One function may be added twice, and each is ended by itself.
    const own = bound(this.#platform, (...given: Arguments): void => listener(...given))
    this.#all.add(own)
    return () => void this.#all.delete(own)
  }

  tell(...given: Arguments): void {
    for (const listener of [...this.#all])
      try {
        const result = this.#all.has(listener) && listener(...given)
        if (isPromise(result)) result.then(undefined, this.#failed)
      } catch (error) {
        this.#failed(error)
      }
  }
}

class LiveCopy<Value> implements Mirror<Value> {
  readonly errors = new Map<string, Error>()
  error: unknown
  listenerError: unknown
  isComplete = false
  readonly #watch: EndlessWatch<WatchEvent<Value>>
  #values = new Map<string, Value>()
  /** Of a live window: 1 if its positions ascend, -1 if they descend. Otherwise 0. */
  readonly #direction: number
  readonly #limit: number | undefined
  readonly #positions = new Map<string, string | undefined>()
  #isSorted = true
  /** A live window's changes since `restart` or the last step, by key, with their positions. */
  #held: Map<unknown, [WatchChange<Value> | WatchError, string | undefined]> | undefined
  #stepTimer: Timer | undefined
  /** For each value, a text that is equal if its versions are. */
  readonly #digests = new Map<string, string>()
  readonly #expiries = new ExpiryQueue()
  /** Between `restart` and `ready`: the keys that have not been shown again. */
  #unconfirmed: Set<string> | undefined
  /** Changed keys that the listeners have not been told of yet. A read never calls a listener. */
  readonly #untold = new Set<string>()
  readonly #listenerFailed = (error: unknown): void => {
    this.listenerError = error
    this.#watch.tell({ type: 'listener-failed', error })
  }
  readonly #keyListeners: Listeners<[string]>
  readonly #statusListeners: Listeners<[]>
  readonly subscribe: Mirror<Value>['subscribe']
  readonly subscribeToStatus: Mirror<Value>['subscribeToStatus']
  #wasCurrent = false
  #revision = 0
  #expiryTimer: Timer | undefined
  #expiryDueMs = Number.POSITIVE_INFINITY
  readonly #ended: Promise<void>

  constructor(
    watch: EndlessWatch<WatchEvent<Value>>,
    { direction, limit }: { readonly direction: number; readonly limit: number | undefined },
    timeoutMs: number | undefined,
    complete: (mirror: Mirror<Value>) => void,
    fail: (error: unknown) => void,
  ) {
    this.#watch = watch
    this.#direction = direction
    this.#limit = limit
    this.#keyListeners = new Listeners(watch.platform, this.#listenerFailed)
    this.#statusListeners = new Listeners(watch.platform, this.#listenerFailed)
    this.subscribe = this.#keyListeners.add
    this.subscribeToStatus = this.#statusListeners.add
    // A mirror has its own timeout, or was told to have none.
    watch.patienceMs = Number.POSITIVE_INFINITY
    watch.onStatus = () => {
      this.#settle()
      this.#tellStatus()
    }
    watch.onStep = () => this.#endStep()
    this.#ended = this.#follow(timeoutMs, complete, fail)
  }

  get isCurrent(): boolean {
    return this.isComplete && this.#watch.isCurrent && this.#unconfirmed === undefined
  }

  get revision(): number {
    this.#dropExpired()
    return this.isComplete ? this.#revision : 0
  }

  get size(): number {
    return this.#live.size
  }

  get(key: string): Value | undefined {
    return this.#liveFor(key).get(key)
  }

  has(key: string): boolean {
    return this.#liveFor(key).has(key)
  }

  keys() {
    return this.#sorted.keys()
  }

  values() {
    return this.#sorted.values()
  }

  entries() {
    return this.#sorted.entries()
  }

  [Symbol.iterator]() {
    return this.entries()
  }

  forEach(each: (value: Value, key: string, map: ReadonlyMap<string, Value>) => void, self?: unknown): void {
    for (const [key, value] of this.#sorted) each.call(self, value, key, this)
  }

  /** Node's `console.log` shows a Map with the entries, the status and any errors. */
  [Symbol.for('nodejs.util.inspect.custom')]() {
    const { isCurrent, isComplete, errors, error, listenerError } = this
    const faults = Object.entries({ errors: errors.size > 0 && errors, error, listenerError })
    return Object.assign(
      new Map(this),
      isComplete ? { isCurrent } : { isComplete },
      Object.fromEntries(faults.filter(([, fault]) => fault)),
    )
  }

  async close(): Promise<void> {
    await this.#watch.return()
    await this.#ended
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** `fail` is called at the end, which has no effect after `complete`. */
  async #follow(
    timeoutMs: number | undefined,
    complete: (mirror: Mirror<Value>) => void,
    fail: (error: unknown) => void,
  ): Promise<void> {
    const watch = this.#watch
    let patience: Timer | undefined
    const wait = (): void => {
      const leftMs = watch.movedMs + timeoutMs! - watch.platform.monotonicMs()
      if (leftMs > 0) patience = answerTimer(watch.platform, Math.ceil(leftMs), wait)
      else {
        fail(timeoutError(watch, timeoutMs!))
        void watch.return()
      }
    }
    if (timeoutMs !== undefined) patience = answerTimer(watch.platform, timeoutMs, wait)
    try {
      for await (const event of watch) {
        this.#apply(event)
        if (event.type !== 'ready') continue
        patience?.cancel()
        complete(this)
      }
    } catch (error) {
      this.error = error
      // After a sign-out or a change of the user, the values are dropped: they belong to the previous user.
      const isForbidden = (error as RotundaError | undefined)?.code === 'FORBIDDEN'
      if (isSignOut(error) || (isForbidden && watch.token?.isFunction)) {
        for (const key of [...this.#values.keys(), ...this.errors.keys()]) this.#remove(key)
        this.#settle()
      }
    }
    patience?.cancel()
    this.#expiryTimer?.cancel()
    this.#stepTimer?.cancel()
    fail(this.error ?? closedError())
    if (this.#wasCurrent || this.error !== undefined) this.#statusListeners.tell()
  }

  #apply(event: WatchEvent<Value>): void {
    const { position, isAmid } = this.#watch
    if (event.type === 'change' || event.type === 'error') {
      if (isAmid && !this.#held) {
        this.#held = new Map()
        this.#stepTimer = answerTimer(this.#watch.platform, LONGEST_STEP_MS, () => this.#endStep())
      }
      if (!this.#held) this.#take(event, position)
      else this.#hold(event, position)
      if (!isAmid && !this.#unconfirmed) this.#takeHeld()
    } else if (event.type === 'restart') {
      this.#stepTimer?.cancel()
      this.#unconfirmed = new Set([...this.#values.keys(), ...this.errors.keys()])
      if (this.#direction) this.#held = new Map()
    } else {
      this.#takeHeld()
      for (const key of this.#unconfirmed ?? []) this.#remove(key)
      this.#unconfirmed = undefined
    }
    const isFirstReady = event.type === 'ready' && !this.isComplete
    if (isFirstReady) {
      this.isComplete = true
      for (const key of [...this.#values.keys(), ...this.errors.keys()]) this.#untold.add(key)
    }
    this.#settle()
    this.#tellStatus(isFirstReady)
  }

  #hold(event: WatchChange<Value> | WatchError, position: string | undefined): void {
    const { key } = event
    if (typeof key !== 'string') return
    // Keys that come and go within a step must not pile up.
    const isNeeded = event.type === 'error' || event.found || this.#values.has(key) || this.errors.has(key)
    if (isNeeded) this.#held!.set(key, [event, position])
    else this.#held!.delete(key)
  }

  #endStep(): void {
    this.#takeHeld()
    this.#settle()
  }

  #takeHeld(): void {
    this.#stepTimer?.cancel()
    for (const change of this.#held?.values() ?? []) this.#take(...change)
    this.#held = undefined
  }

  #take(event: WatchChange<Value> | WatchError, position: string | undefined): void {
    const { key } = event
    // A binary key is left out, because the mirror's keys are strings.
    if (typeof key !== 'string') return
    this.#unconfirmed?.delete(key)
    if (event.type === 'error') {
      this.#remove(key)
      this.errors.set(key, event.error)
      this.#changed(key)
      return
    }
    const expiryMs = event.expiresAt?.getTime()
    // With a limit, `#dropExpired` decides.
    const isOver = expiryMs !== undefined && !this.#limit && expiryMs <= this.#watch.clock.earliestMs
    if (!event.found || isOver) return this.#remove(key)
    this.#expiries.set(key, expiryMs)
    // The etag may stay when a sibling expires. An atomic key has only a version, and a brief change has no times.
    const { version } = event as { version?: number }
    const digest = `${version ?? event.etag ?? event.context} ${event.versions?.length}`
    if (this.#digests.get(key) === digest) return
    this.errors.delete(key)
    this.#digests.set(key, digest)
    this.#values.set(key, event.value)
    if (this.#positions.get(key) !== position) {
      this.#positions.set(key, position)
      this.#isSorted = false
    }
    this.#changed(key)
  }

  #remove(key: string): void {
    this.#digests.delete(key)
    this.#positions.delete(key)
    this.#expiries.set(key, undefined)
    if (this.#values.delete(key) || this.errors.delete(key)) this.#changed(key)
  }

  #changed(key: string): void {
    this.#revision++
    if (this.isComplete) this.#untold.add(key)
  }

  get #live(): ReadonlyMap<string, Value> {
    this.#dropExpired()
    return this.isComplete ? this.#values : new Map()
  }

  #liveFor(key: string): ReadonlyMap<string, Value> {
    if (this.isComplete && this.errors.has(key)) throw this.errors.get(key)
    return this.#live
  }

  get #sorted(): ReadonlyMap<string, Value> {
    const positionOf = ([key]: [string, Value]) => this.#positions.get(key)!
    if (!this.#isSorted)
      this.#values = new Map(
        [...this.#values].sort(
          (one, other) => (positionOf(one) < positionOf(other) ? -1 : 1) * this.#direction,
        ),
      )
    this.#isSorted = true
    return this.#live
  }

  /** Infinity while a full window is current: its node then sends the expiry and the next key as one step. */
  get #nextExpiryMs(): number {
    const isFull = this.#values.size + this.errors.size === this.#limit
    return isFull && this.isCurrent ? Number.POSITIVE_INFINITY : this.#expiries.nextMs
  }

  /** While it is current, its node tells of an expiry that it misses. */
  get #nowMs(): number {
    const { clock, isCurrent } = this.#watch
    return isCurrent ? clock.earliestMs : clock.latestMs
  }

  #dropExpired(): void {
    if (this.#nextExpiryMs === Number.POSITIVE_INFINITY) return
    const nowMs = this.#nowMs
    const due = this.#expiries.takeDue(nowMs)
    for (const key of due) this.#remove(key)
    // If the program's clock was only set ahead, they are still there.
    if (due.length > 0 && nowMs - this.#watch.clock.earliestMs > JUMP_MS) this.#watch.restart()
  }

  /** Tells the listeners, and sets the timer for the next expiry. */
  #settle(): void {
    this.#dropExpired()
    for (const key of this.#untold) {
      this.#untold.delete(key)
      this.#keyListeners.tell(key)
    }
    const dueMs = this.#nextExpiryMs
    if (dueMs >= this.#expiryDueMs) return
    this.#expiryDueMs = dueMs
    this.#expiryTimer?.cancel()
    const due = (): void => {
      this.#expiryDueMs = Number.POSITIVE_INFINITY
      this.#settle()
    }
    const waitMs = Math.min(Math.max(dueMs - this.#nowMs, 0), LONGEST_EXPIRY_WAIT_MS)
    this.#expiryTimer = this.#watch.platform.later(waitMs, due, true)
  }

  #tellStatus(isNews = false): void {
    if (!isNews && this.#wasCurrent === this.isCurrent) return
    this.#wasCurrent = this.isCurrent
    this.#statusListeners.tell()
  }
}

function timeoutError(watch: EndlessWatch<unknown>, timeoutMs: number): RotundaError {
  const attempts = watch.failures
  const why = attempts.map(({ address, reason }) => ` (${address}: ${reason})`).join('')
  const message = `the mirror is not complete, and has got no further for ${timeoutMs} ms${why}`
  return new RotundaError({ code: 'TIMEOUT', message, isRetryable: true, attempts }, watch.token?.failure)
}
