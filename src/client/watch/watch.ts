/**
 * One endless watch, made of streams from one node after another.
 *
 * A stream's answers wait in a queue, and are handled only when the program asks for the next event. So the cursor
 * never runs ahead of the program, a node gets credit only for what was taken, and the next stream begins when the
 * queue of the last one is empty: a watch holds one window of changes, however slow its reader is.
 */
import { backoffMs, jittered } from '../../common/backoff.js'
import { type Deadline, onAbort } from '../deadline.js'
import { type Attempt, RotundaError, type Version } from '../errors.js'
import type { ClientEvent } from '../events.js'
import type { CallOptions } from '../options/call-options.js'
import type { Platform, Timer } from '../platform.js'
import { RETRYABLE } from '../reply-meaning.js'
import type { Read } from '../results.js'
import {
  type ChangeReply,
  type CursorReply,
  creditFor,
  type ErrorReply,
  type Fields,
  type Lost,
  type Stream,
  type Target,
  type Targets,
  versionsOf,
} from '../transport/target.js'
import { noTokenText, type TokenEvent, type TokenSource } from '../transport/token-source.js'
import { ClusterClock } from './cluster-clock.js'
import { MIN_WINDOW_BYTES, WatchWindow } from './watch-window.js'

export interface WatchOptions<Key = string> extends CallOptions {
  /** Only keys that begin with this. */
  readonly prefix?: string
  /** Only this key. */
  readonly key?: Key
  /** False: do not begin with the keys that are there. */
  readonly initial?: boolean | undefined
  /** Go on where an earlier watch of the same keys ended. */
  readonly cursor?: string | null | undefined
}

/** `restart`: all that is there follows, and a key that is not shown again before `ready` is gone. `ready`: it has caught up. */
export type WatchMark =
  { readonly type: 'restart'; readonly cursor: string } | { readonly type: 'ready'; readonly cursor: string }

/** The state of a key, as `get` shows it. */
export type WatchChange<Value, Key = string> = Read<Value> & {
  readonly type: 'change'
  readonly key: Key
  /** Unmerged. Empty if the key was not found. */
  readonly versions: readonly Version<Value>[]
  /** Where a later watch can go on. Save it after handling this event, which that watch may show again. */
  readonly cursor: string | undefined
}

/** A key has changed to a state that `get` would reject. The watch goes on. */
export interface WatchError {
  readonly type: 'error'
  /** Bytes if the key is not text. */
  readonly key: string | Uint8Array
  /** A SiblingsError, a CodecError, or what `merge` has thrown. */
  readonly error: Error
  /** Where a later watch can go on. Save it after handling this event, which that watch may show again. */
  readonly cursor: string | undefined
}

export type WatchEvent<Value, Key = string> = WatchMark | WatchChange<Value, Key> | WatchError

export interface Watch<Event> extends AsyncIterableIterator<Event> {
  /** Where a later watch can go on. It covers only events that were yielded, and advances while the loop waits. */
  readonly cursor: string | undefined
  /** False while it is disconnected, cut off or catching up. It moves only while the loop runs. */
  readonly isCurrent: boolean
  /** Ends the watch, also while a `next` waits. */
  return(): Promise<IteratorResult<Event>>
}

/** What watches need of a client. */
export interface WatchHost {
  readonly platform: Platform
  readonly targets: Targets
  /** With one, UNAUTHENTICATED is retried, because the token may have been renewed. */
  readonly token: TokenSource | undefined
  /** Has `end` called when the client closes. Returns a function that cancels this. Throws CLOSED. */
  onClose(end: () => void): () => void
  tell(event: ClientEvent): void
}

/** Steers a live window, which asks no node until its pilot has called `aim`. */
export interface Pilot<Event> {
  begin(): void
  /** The event to yield for this one, if any. */
  take(event: Event, reply?: ChangeReply): Event | undefined
  end(): void
}

const AIMED = 'its query has changed'
/** A node that is cut off says so every two seconds. After this long without that, it has the others back. */
const CUT_OFF_MS = 5_000
const CUT_OFF = 'it is cut off from the other nodes'
/** Bounds the list of tried targets, which would grow with each new connection. */
const MAX_TRIED = 64
const FIRST_BACKOFF_MS = 50
const MAX_BACKOFF_MS = 2_000
/** After this many failed streams, reading the same keys once more is no progress. */
const FRESH_STREAMS = 3
/** What a node of 0.11 says to a live window with a cursor. During an upgrade, another node may serve it. */
const NO_PAGES = /^Unknown (field|parameter) "page"/

type StreamReply = ChangeReply | CursorReply | ErrorReply | Lost

/** A value is part of a frame, which would stay in memory with it. */
function withOwnValues(reply: StreamReply): StreamReply {
  if (reply.status !== 'change') return reply
  if (reply.value) return { ...reply, value: new Uint8Array(reply.value) }
  if (!reply.versions) return reply
  return {
    ...reply,
    versions: versionsOf(reply).map((one) => ({ ...one, value: new Uint8Array(one.value) })),
  }
}

/** Makes the event for a `change`. It must not reject. */
export type ChangeOf<Change> = (reply: ChangeReply, cursor: string | undefined) => Change | Promise<Change>

/**
 * Watches from the first `next` on. The iteration throws the reason of the signal, and the errors of nodes that a
 * retry would get again.
 */
export class EndlessWatch<Change> implements Watch<WatchMark | Change> {
  cursor: string | undefined
  /** That of the last change, in a live window. */
  position: string | undefined
  /** In a live window: the changes so far end between two states of its query. */
  isAmid = false
  /** Called when that is over without a further change. */
  onStep: (() => void) | undefined
  pilot: Pilot<WatchMark | Change> | undefined
  #isAimed = false
  readonly clock: ClusterClock
  isCurrent = false
  /** Called when `isCurrent` has changed. */
  onStatus: (() => void) | undefined
  /** How long nodes may have no room for it before it throws. Infinity once it has been ready. */
  patienceMs: number
  #refusedSinceMs: number | undefined
  /** Why the last stream ended. */
  #lastAttempt: Attempt | undefined
  readonly #host: WatchHost
  #fields: Fields
  readonly #changeOf: ChangeOf<Change>
  readonly #events: AsyncGenerator<WatchMark | Change, undefined>
  #isEnded = false
  #isReady = false
  /** The targets that have failed since the last `ready`, and the addresses that have refused a token since the last answer. */
  #tried: Target[] = []
  #renewed: string[] = []
  /** True if the watch got FORBIDDEN, and the `token` function has given another token since. */
  #hasNewToken = false
  /** The error of a sign-out, or of its pilot. */
  #failure: unknown
  /** The answers of the present stream that have not been handled yet. */
  #queue: StreamReply[] = []
  #stream: Stream | undefined
  /** The streams that have failed since the last `ready`. */
  #pauses = 0
  /** The changes and new cursors since the last `restart`, and the most that there have been. */
  #answers = 0
  #mostAnswers = 0
  #movedMs: number
  #mustRestart = false
  /** Cancels the stream, the backoff, or the wait for a target. */
  #cancel: (() => void) | undefined
  #resolve: (() => void) | undefined
  readonly #wake = (): void => this.#resolve?.()
  readonly #end = (): void => {
    this.#isEnded = true
    this.#cancel?.()
    this.pilot?.end()
    this.#wake()
    this.isCurrent = false
  }

  constructor(host: WatchHost, fields: Fields, { signal, timeoutMs }: Deadline, changeOf: ChangeOf<Change>) {
    this.patienceMs = timeoutMs
    this.#host = host
    this.clock = new ClusterClock(host.platform)
    this.#movedMs = host.platform.monotonicMs()
    this.#fields = fields
    this.#changeOf = changeOf
    this.#events = this.#run(signal)
    this.cursor = fields.cursor as string | undefined
  }

  get platform(): Platform {
    return this.#host.platform
  }

  tell(event: ClientEvent): void {
    this.#host.tell(event)
  }

  /** Why no node can be reached, or else why the last stream ended. */
  get failures(): readonly Attempt[] {
    const { isReachable, connectErrors } = this.#host.targets
    if (isReachable === false) return connectErrors.map((one) => ({ ...one, ms: 0 }))
    return this.#lastAttempt === undefined ? [] : [this.#lastAttempt]
  }

  get token(): TokenSource | undefined {
    return this.#host.token
  }

  /** When it last got further, on the monotonic clock. */
  get movedMs(): number {
    const partMs = this.#pauses < FRESH_STREAMS ? this.#stream?.lastPartMs : undefined
    return Math.max(this.#movedMs, partMs ?? this.#movedMs)
  }

  /** Has all keys shown again. */
  restart(reason = "the program's clock has jumped"): void {
    this.#mustRestart = true
    this.#queue.unshift({ status: 'lost', reason, mayHaveBegun: true })
    this.#wake()
  }

  /** Begins anew, with these fields in its request. */
  aim(fields: Fields): void {
    this.#fields = { ...this.#fields, ...fields }
    this.#isAimed = true
    this.restart(AIMED)
  }

  /** Makes the iteration throw. */
  fail(error: unknown): void {
    if (this.#isEnded) return
    this.#failure = error
    this.#end()
  }

  next(): Promise<IteratorResult<WatchMark | Change>> {
    return this.#events.next()
  }

  return(): Promise<IteratorResult<WatchMark | Change>> {
    // A generator would first wait for its next event.
    this.#end()
    return this.#events.return(undefined)
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  async *#run(signal: AbortSignal | undefined): AsyncGenerator<WatchMark | Change, undefined> {
    const { platform, targets, onClose, tell, token } = this.#host
    if (signal?.aborted) throw signal.reason
    const forget = onClose(this.#end)
    const stopListening = onAbort(signal, this.#end)
    const stopListeningToToken = token?.listen((event) => this.#tokenChanged(event))
    try {
      this.pilot?.begin()
      while (this.pilot && !this.#isAimed && !this.#isEnded) await this.#woken()
      while (!this.#isEnded) {
        const target = this.#choose(this.#tried)
        if (target === undefined) this.#cancel = targets.wait(this.#wake)
        else {
          const sinceMs = platform.monotonicMs()
          const reason = yield* this.#streamFrom(target)
          if (reason === undefined) break
          this.#cancel!()
          this.#movedMs = this.movedMs
          if (reason === AIMED) {
            this.#setCurrent(false)
            continue
          }
          this.#tried = this.#tried.includes(target) ? [target] : [...this.#tried.slice(-MAX_TRIED), target]
          const pauseMs = backoffMs(this.#pauses++, FIRST_BACKOFF_MS, MAX_BACKOFF_MS)
          this.#cancel = platform.later(jittered(pauseMs, platform.random()), this.#wake).cancel
          const ms = Math.round(platform.monotonicMs() - sinceMs)
          this.#lastAttempt = { address: target.address, reason, ms }
          this.#setCurrent(false)
          tell({ type: 'retried', op: 'watch', attempts: [this.#lastAttempt] })
        }
        await this.#woken()
        // A change of the user ends the pause or the wait early.
        this.#cancel?.()
      }
      if (signal?.aborted) throw signal.reason
      if (this.#failure) throw this.#failure
    } finally {
      this.#end()
      forget()
      stopListening?.()
      stopListeningToToken?.()
    }
  }

  #tokenChanged(event: TokenEvent): void {
    if (this.#isEnded) return
    if (event === 'signed-out') {
      const { cause } = this.token!.failure!
      this.fail(new RotundaError({ code: 'UNAUTHENTICATED', message: noTokenText(cause), cause }))
      return
    }
    // The stream was opened with the previous user's token, so nothing more of it is shown.
    this.#queue.unshift({ status: 'lost', reason: 'the user has changed', mayHaveBegun: true })
    this.#hasNewToken = false
    this.#wake()
  }

  /** After FORBIDDEN: the user may have signed in since the token was given. It does not wait for a watch that has ended. */
  async #renewToken(sentMs: number): Promise<void> {
    let isAnswered = false
    const answered = (hasToken: boolean) => (): void => {
      this.#hasNewToken = hasToken
      isAnswered = true
      this.#wake()
    }
    Promise.resolve(this.#host.targets.renewToken?.(sentMs)).then(answered(true), answered(false))
    while (!isAnswered && !this.#isEnded) await this.#woken()
  }

  /** Yields the events of one stream. Returns why it is over, or undefined if the watch has ended. */
  async *#streamFrom(target: Target): AsyncGenerator<WatchMark | Change, string | undefined> {
    const { platform, targets, tell } = this.#host
    const queue: StreamReply[] = []
    this.#queue = queue
    if (this.#mustRestart) this.cursor = undefined
    this.#mustRestart = false
    const sentMs = platform.monotonicMs()
    const stream = target.watch(
      { ...this.#fields, cursor: this.cursor, window: MIN_WINDOW_BYTES },
      (reply) => {
        // Cursors use up no credit, so they must not pile up.
        if (reply.status === 'cursor' && queue.at(-1)?.status === 'cursor') queue.pop()
        // A mirror takes each answer at once.
        queue.push(this.#fields.brief ? (reply as StreamReply) : withOwnValues(reply as StreamReply))
        this.#wake()
      },
    )
    this.#stream = stream
    let cutOffTimer: Timer | undefined
    this.#cancel = () => {
      cutOffTimer?.cancel()
      stream.close()
    }
    const window = new WatchWindow(platform.monotonicMs())
    while (!this.#isEnded) {
      const reply = queue.shift()
      if (reply === undefined) {
        await this.#woken()
        continue
      }
      if (reply.status === 'lost') return reply.reason
      if (reply.status === 'error') {
        if (reply.code === 'FORBIDDEN' && this.#host.token?.isFunction && !this.#hasNewToken) {
          this.#setCurrent(false)
          await this.#renewToken(sentMs)
          return this.#isEnded ? undefined : `${reply.code}: ${reply.message}`
        }
        if (reply.code === 'QUORUM_UNMET' || reply.code === 'NOT_READY') targets.lookBehind?.(target)
        return this.#reasonToRetry(reply, target)
      }
      // The token was accepted. It may end again before the watch has caught up.
      this.#renewed = []
      this.#hasNewToken = false
      if (reply.isolated) {
        targets.lookBehind?.(target)
        // Another request to the same address may reach another node.
        if (target.hasPool || (this.#choose([target]) ?? target) !== target) return CUT_OFF
        const isNews = cutOffTimer === undefined
        cutOffTimer?.cancel()
        // Only a new stream says when the watch has caught up.
        cutOffTimer = platform.later(CUT_OFF_MS, () => {
          queue.push({ status: 'lost', reason: 'it was cut off from the other nodes', mayHaveBegun: true })
          this.#wake()
        })
        this.#setCurrent(false)
        if (isNews) tell({ type: 'stale', address: target.address, reason: CUT_OFF })
      } else if (reply.status === 'change') {
        if (reply.atMs !== undefined) this.clock.hear(reply.atMs)
        const credit = window.take(creditFor(reply), platform.monotonicMs())
        if (credit > 0) stream.credit(credit)
        const change = await this.#changeOf(reply, this.cursor)
        if (this.#isEnded) break
        // The change of a single key carries the cursor that covers it.
        this.cursor = reply.cursor ?? this.cursor
        this.position = reply.position
        this.isAmid = reply.more === true
        this.#moved()
        const event = this.pilot?.take(change, reply)
        if (!this.pilot) yield change
        else if (event) yield event
      } else {
        const { status, cursor } = reply
        this.#marked(reply)
        if (status === 'restart' || status === 'ready')
          this.#setCurrent(status === 'ready' && cutOffTimer === undefined)
        const mark = this.#isNews(status) && { type: status, cursor: cursor! }
        if (mark && (!this.pilot || this.pilot.take(mark))) yield mark
      }
    }
    return undefined
  }

  #marked({ status, cursor }: CursorReply): void {
    if (status === 'restart') this.#answers = 0
    // A node that reads past deleted keys shows none, but moves the cursor.
    else if (cursor !== this.cursor) this.#moved()
    this.cursor = cursor ?? this.cursor
    const endsStep = this.isAmid && status === 'cursor'
    this.isAmid = false
    if (endsStep) this.onStep?.()
  }

  #moved(): void {
    if (++this.#answers > this.#mostAnswers) this.#mostAnswers = this.#answers
    else if (this.#pauses >= FRESH_STREAMS) return
    this.#movedMs = this.platform.monotonicMs()
  }

  #setCurrent(isCurrent: boolean): void {
    if (this.isCurrent === isCurrent || this.#isEnded) return
    this.isCurrent = isCurrent
    this.onStatus?.()
  }

  /** Takes note of a `restart` or `ready`. False for other answers, and for the `ready` after a mere reconnect. */
  #isNews(status: string): status is WatchMark['type'] {
    if (status === 'restart') this.#isReady = false
    if (status !== 'ready') return status === 'restart'
    const isFirst = !this.#isReady
    this.#isReady = true
    this.patienceMs = Number.POSITIVE_INFINITY
    this.#tried = []
    this.#pauses = 0
    return isFirst
  }

  /** Throws if a retry would get the same error. */
  #reasonToRetry({ code, message, reason }: ErrorReply, target: Target): string {
    const { address } = target
    if (NO_PAGES.test(message)) return 'its release cannot begin a live window at a cursor'
    if (code === 'OVERLOADED' && this.#findsNoRoom(target))
      throw new RotundaError({ code, message, isRetryable: true })
    if (code === 'UNAUTHENTICATED' && this.#host.token && !this.#renewed.includes(address))
      this.#renewed.push(address)
    else if (!RETRYABLE.includes(code)) throw new RotundaError({ code, message, reason })
    return `${code}: ${message}`
  }

  /** Notes a refusal. True if they have gone on for too long, and other nodes have had their chance. */
  #findsNoRoom(target: Target): boolean {
    const nowMs = this.platform.monotonicMs()
    this.#refusedSinceMs ??= nowMs
    const hasTriedOthers = this.#tried.includes(target) || this.#tried.length >= 2
    return hasTriedOthers && nowMs - this.#refusedSinceMs >= this.patienceMs
  }

  /** Chooses as for a write of the prefix, so that all clients prefer the same node. */
  #choose(tried: readonly Target[]): Target | undefined {
    const fields = this.#fields
    return this.#host.targets.choose({
      fields: { key: fields.prefix ?? '', ...fields },
      isWrite: true,
      tried,
    })
  }

  #woken(): Promise<void> {
    return new Promise((resolve) => {
      this.#resolve = resolve
      if (this.#isEnded) resolve()
    })
  }
}
