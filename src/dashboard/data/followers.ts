/**
 * Keeps the key or the list of keys that is on screen up to date.
 *
 * Both read first and watch afterwards: a read also works by fallbacks, where a watch does not.
 * Both close their watch while changes come faster than anybody could read them, and open it again after a pause. So
 * the cost depends neither on the size of the bucket nor on the rate of writes.
 */
import { RotundaError } from '../../client/errors.js'
import type { IndexJson } from '../../common/status/cluster-json.js'
import { type Explained, lettered } from '../../diagnostics/storage/replicas.js'
import type { Range } from './filter.js'
import {
  type Bucket,
  callNode,
  explain,
  type Found,
  isSame,
  type Key,
  type Keys,
  listKeys,
  read,
  watchBucket,
  watchKey,
} from './keys.js'

/** A key is shown anew at most this often, after a first quick change. */
const KEY_PAUSE_MS = 500
/** A value waits this long for the replicas' view, so that both change together. */
const EXPLAIN_WAIT_MS = 300
/** A write shows before its last replica has it, so replicas that differ are asked again after these pauses. */
const SETTLE_MS = [250, 1_000, 4_000]
/** The least time between two listings. A slow one is followed by a pause of so many times its duration. */
const LIST_PAUSE_MS = 2_000
const LIST_PAUSE_FACTOR = 10
/** A watch that is started anew counts as live for this long, so that the page does not flicker. */
const GRACE_MS = 2_000
const RETRY_MS = 5_000

export abstract class Follower {
  /** True while changes show by themselves. */
  isLive = false
  /** Why the last read or the watch failed. */
  failure: string | undefined
  protected readonly changed: () => void
  #running: AbortController | undefined
  /** Waits for the watch to begin, or for the next try. */
  #timer: ReturnType<typeof setTimeout> | undefined

  constructor(changed: () => void) {
    this.changed = changed
  }

  /** Reads again and goes on from there. What is shown stays until then. A hidden tab only stops. */
  start(): void {
    this.stop()
    if (document.hidden) return
    this.#running = new AbortController()
    const { signal } = this.#running
    this.#timer = setTimeout(() => this.#stalled(), GRACE_MS)
    this.follow(signal).catch((error: Error) => {
      if (signal.aborted) return
      this.#running?.abort()
      clearTimeout(this.#timer)
      if (error instanceof RotundaError && error.isRetryable)
        this.#timer = setTimeout(() => this.start(), RETRY_MS)
      this.failure = error.message
      this.#stalled()
    })
  }

  /** Reads again, unless it was stopped. */
  refresh(): void {
    if (this.#running !== undefined) this.start()
  }

  stop(): void {
    this.#running?.abort()
    this.#running = undefined
    clearTimeout(this.#timer)
  }

  #stalled(): void {
    this.isLive = false
    this.changed()
  }

  protected abstract follow(signal: AbortSignal): Promise<void>

  /** Call it before taking a result. Throws if the follower was stopped meanwhile. */
  protected succeeded(signal: AbortSignal, isWatching: boolean): void {
    signal.throwIfAborted()
    this.failure = undefined
    if (!isWatching) return
    clearTimeout(this.#timer)
    this.isLive = true
  }
}

export class KeyFollower extends Follower {
  readonly bucket: Bucket
  readonly key: Key
  found: Found | undefined
  /** Undefined for keys that cannot be put into a URL path, and if the node did not tell. */
  explained: Explained | undefined
  /** Ends the questions to the replicas that the previous state has started. */
  #explaining: AbortController | undefined

  constructor(bucket: Bucket, key: Key, changed: () => void) {
    super(changed)
    this.bucket = bucket
    this.key = key
  }

  override stop(): void {
    super.stop()
    this.#explaining?.abort()
  }

  protected async follow(signal: AbortSignal): Promise<void> {
    await this.#show(await read(this.bucket, this.key), signal, false)
    for (;;) {
      let shownMs = Number.NEGATIVE_INFINITY
      for await (const found of watchKey(this.bucket, this.key, signal)) {
        const isHurried = performance.now() - shownMs < KEY_PAUSE_MS
        await this.#show(found, signal, true)
        if (isHurried) break
        shownMs = performance.now()
      }
      await pause(KEY_PAUSE_MS, signal)
    }
  }

  async #show(found: Found, signal: AbortSignal, isWatching: boolean): Promise<void> {
    signal.throwIfAborted()
    this.#explaining?.abort()
    this.#explaining = new AbortController()
    const explaining = this.#explaining.signal
    const first = explain(this.bucket, this.key, explaining).catch(() => undefined)
    const explained = await Promise.race([first, pause(EXPLAIN_WAIT_MS, signal)])
    this.succeeded(signal, isWatching)
    // The view of an earlier state would contradict the value.
    const isNew = this.found === undefined || !isSame(found, this.found)
    this.explained = explained ?? (isNew ? undefined : this.explained)
    this.found = found
    this.changed()
    // It fails when the next state comes, or the node is gone. What is shown stays then.
    this.#settle(first, explaining).catch(() => {})
  }

  async #settle(first: Promise<Explained | undefined>, signal: AbortSignal): Promise<void> {
    let explained = await first
    for (const pauseMs of [...SETTLE_MS, undefined]) {
      signal.throwIfAborted()
      this.explained = explained
      this.changed()
      if (pauseMs === undefined || explained === undefined || isSettled(explained)) return
      await pause(pauseMs, signal)
      explained = await explain(this.bucket, this.key, signal)
    }
  }
}

function isSettled({ replicas }: Explained): boolean {
  return new Set(lettered(replicas).held.map((letters) => letters.join())).size <= 1
}

/** One page of a bucket's keys. Its watch only tells when to list again, and never replays the bucket. */
export class ListFollower extends Follower {
  readonly bucket: Bucket
  readonly range: Range
  keys: Keys | undefined
  indexes: readonly IndexJson[] = []

  constructor(bucket: Bucket, range: Range, changed: () => void) {
    super(changed)
    this.bucket = bucket
    this.range = range
  }

  protected async follow(signal: AbortSignal): Promise<void> {
    // Failures show in the listing.
    this.#followIndexes(signal).catch(() => {})
    await this.#list(signal, false)
    for (;;) {
      const { changed } = await watchBucket(this.bucket, this.range.prefix, signal)
      const startMs = performance.now()
      await this.#list(signal, true)
      const pauseMs = Math.max(LIST_PAUSE_MS, LIST_PAUSE_FACTOR * (performance.now() - startMs))
      await Promise.all([changed, pause(pauseMs, signal)])
    }
  }

  /** Ends when all are built. */
  async #followIndexes(signal: AbortSignal): Promise<void> {
    for (; ; await pause(LIST_PAUSE_MS, signal)) {
      const { indexes } = await callNode({ op: 'index.list', ...this.bucket })
      signal.throwIfAborted()
      this.indexes = indexes as IndexJson[]
      this.changed()
      if (this.indexes.every(({ ready }) => ready)) return
    }
  }

  async #list(signal: AbortSignal, isWatching: boolean): Promise<void> {
    const keys = await listKeys(this.bucket, this.range)
    this.succeeded(signal, isWatching)
    this.keys = keys
    this.changed()
  }
}

/** Rejects if the signal has been aborted by its end. */
async function pause(ms: number, signal: AbortSignal): Promise<void> {
  await new Promise((resolve) => setTimeout(resolve, ms))
  signal.throwIfAborted()
}
