/** Watches, for WebSocket and server-sent events alike: access, cursors as text, and events as answers. */
import { keptCopy } from '../common/encoding/bytes.js'
import { type Failure, RotundaError } from '../common/errors.js'
import { earliestExpiryMs } from '../kernel/index.js'
import type { Watch, WatchEvent, WindowRequest } from '../node/1-base/api/requests.js'
import { atomicBucketName, isAtomicBucket } from '../protocol/atomic/key-space.js'
import { atomicValueOf } from '../protocol/atomic/register.js'
import { keptRange } from '../protocol/watch/ranges.js'
import type { KeyRange } from '../wire/messages.js'
import type { Caller } from './access.js'
import { valueFields } from './atomic.js'
import { type Holder, idsOf, type Share } from './fair-shares.js'
import { digestText } from './http/representation.js'
import type { Keys } from './narrow-token.js'
import { logBug, type ServerState } from './state.js'
import { expiresAt, textOrBytes } from './values.js'
import type { Permit, PermitHolder } from './watch-access.js'
import { type Answer, briefEntry, errorAnswer, thrown, versionsAnswer } from './websocket/answers.js'
import { takeWindowShare, windowStartOf } from './windows.js'

export interface WatchQuery extends KeyRange {
  readonly initial: boolean
  readonly cursor: string | undefined
  /** The change of a plain key with one version has no context, meta and time of writing. */
  readonly brief?: boolean
  /** Makes it a live window, which ignores the cursor. */
  readonly live?: WindowRequest['window'] | undefined
  /** The cursor of the page at which the window begins. */
  readonly page?: string | undefined
}

export interface WatchHolder extends Holder {
  readonly caller: Caller
}

/** Like any text that is no cursor, it leads to a `restart`. An empty one would count as absent. */
const START_AGAIN = '0'
const NO_CURSOR = new Uint8Array(0)

/** Answers to changes that other watches have still to show: whole and brief ones, and each of them with `more`. */
const SHARED = Array.from({ length: 4 }, () => new WeakMap<WatchEvent, Answer>())

export class ServedWatch implements PermitHolder {
  readonly keys: Keys
  readonly #server: ServerState
  readonly #holder: Holder
  readonly #permit: Permit
  readonly #range: KeyRange
  readonly #watch: Watch
  readonly #wake: () => void
  readonly #isWindow: boolean
  readonly #isBrief: boolean
  #marks = 0
  #share: Share | undefined
  #windowShare: Share | undefined
  #failure: Omit<Failure, 'status'> | undefined

  /** The caller must be authorized for the bucket. `wake` is as for `DataRequests.watch`. Throws the node's refusal. */
  constructor(server: ServerState, holder: WatchHolder, query: WatchQuery, wake: () => void) {
    const { caller } = holder
    const { initial, live } = query
    const range = keptRange(query)
    const kind = isAtomicBucket(range.bucket) ? 'atomic' : 'plain'
    const name = kind === 'atomic' ? keptCopy(atomicBucketName(range.bucket)) : range.bucket
    const bounds = live && { start: keptCopy(live.start), end: keptCopy(live.end) }
    this.keys = range.exact ? range.prefix : { ...range, ...bounds }
    if (caller.narrow !== undefined) server.access.authorize(caller, 'read', name, this.keys, kind)
    const opened = query.cursor && server.tokens.open('watch', range.bucket, range.prefix, query.cursor)
    const cursor = query.cursor
      ? opened
        ? server.cursorCipher.decrypt(opened.payload)
        : NO_CURSOR
      : undefined
    const ids = idsOf(holder)
    const headroom = server.watchShares.headroom(...ids)
    const [token, subject, host] = ids
    const page =
      live && query.page ? windowStartOf(server, { ...range, window: live }, query.page) : undefined
    const request = live
      ? {
          ...range,
          window: { ...live, ...bounds, page },
          headroom: server.windowShares.headroom(...ids),
          holder: { token, part: subject === undefined ? `host ${host}` : `subject ${subject}` },
        }
      : { ...range, initial, cursor, headroom }
    this.#windowShare = live && takeWindowShare(server.windowShares, holder)
    const watch = server.database.watch(request, wake)
    if (watch.status === 'error') {
      if (this.#windowShare !== undefined) server.windowShares.release(this.#windowShare)
      const share = server.watchShares.flooder(...ids)
      if (watch.code === 'OVERLOADED') server.crowded('watches', true, share && { holder, share })
      throw new RotundaError(watch.code, watch.message, watch.numbers)
    }
    this.#share = server.watchShares.take(...ids)
    this.#server = server
    this.#holder = holder
    this.#range = range
    this.#isWindow = live !== undefined
    this.#isBrief = query.brief === true
    this.#watch = watch
    this.#wake = wake
    this.#permit = server.watchAccess.add(this, caller, name, kind)
  }

  /** True if the next answer is the error that ends it. */
  get hasFailed(): boolean {
    return this.#failure !== undefined
  }

  /** The next answer, or undefined until `wake`. An error is its last. Never throws. */
  next(): Answer | undefined {
    try {
      return this.#next()
    } catch (error) {
      return thrown(this.#server, 'watch', error)
    }
  }

  #next(): Answer | undefined {
    this.#checkAccess()
    if (this.#failure !== undefined) return errorAnswer('watch', this.#failure)
    const event = this.#watch.next()
    switch (event?.type) {
      case undefined:
        return undefined
      case 'restart':
        return { status: 'restart', cursor: START_AGAIN }
      case 'change':
        this.#server.activity.streamed(this.#holder, 1, event.object?.length ?? 0)
        return this.#change(event)
      case 'ready':
      case 'cursor':
        if (!this.#isWindow) return { status: event.type, cursor: this.#seal(event.cursor) }
        // Clients take a new cursor as a sign of progress.
        return { status: event.type, cursor: event.type === 'ready' ? START_AGAIN : `${++this.#marks}` }
      case 'isolated':
        return { status: 'cursor', isolated: true }
      case 'error':
        this.close()
        return errorAnswer('watch', event.failure)
    }
  }

  refused(error: RotundaError): void {
    this.#failure = error
    this.close()
    this.#wake()
  }

  /** Never throws. */
  close(): void {
    if (this.#share !== undefined) this.#server.watchShares.release(this.#share)
    if (this.#windowShare !== undefined) this.#server.windowShares.release(this.#windowShare)
    this.#share = undefined
    this.#windowShare = undefined
    this.#server.watchAccess.delete(this, this.#permit)
    try {
      this.#watch.close()
    } catch (error) {
      logBug(this.#server, 'watch', error)
    }
  }

  #change(event: WatchEvent & { type: 'change' }): Answer {
    const more = this.#watch.isAmid === true
    const shared = SHARED[Number(this.#isBrief) + 2 * Number(more)]!
    const known = shared.get(event)
    if (known !== undefined) return known
    const { key, object, holders, position } = event
    const state = this.#stateOf(key, object)
    const versions = (state.versions ?? [state]) as readonly { readonly expiresAt?: unknown }[]
    const answer = {
      status: 'change',
      key: textOrBytes(key),
      ...state,
      position: position && Buffer.from(position, 'latin1').toString('hex'),
      cursor: event.cursor && this.#seal(event.cursor),
      ...(more && { more }),
      ...(versions.some((one) => one.expiresAt) && { atMs: Math.floor(this.#server.clock.wallMs()) }),
    }
    if (holders > 0) shared.set(event, answer)
    return answer
  }

  #stateOf(key: Uint8Array, object: Uint8Array | undefined): Record<string, unknown> {
    const { bucket } = this.#range
    if (isAtomicBucket(bucket)) {
      const current = atomicValueOf(object)
      return { found: current !== undefined, ...(current && valueFields(current)) }
    }
    const only = this.#isBrief && object !== undefined && briefEntry(object)
    if (only) {
      const version = { expiresAt: expiresAt(earliestExpiryMs(object) || undefined), ...only }
      return { found: true, etag: digestText(object), versions: [version] }
    }
    const { context, etag, versions } = versionsAnswer(this.#server, bucket, key, object, '', true)
    return { found: versions !== undefined, context, etag, versions }
  }

  #seal(cursor: Uint8Array): string {
    const server = this.#server
    const { bucket, prefix, exact } = this.#range
    // The cursor of one key holds only a digest of its state. A WebSocket may have changed its token since the start.
    const isSecret = !exact && this.#permit.caller.narrow !== undefined
    return server.tokens.seal(
      'watch',
      bucket,
      prefix,
      '',
      isSecret ? server.cursorCipher.encrypt(cursor) : cursor,
    )
  }

  #checkAccess(): void {
    if (this.#failure !== undefined) return
    this.#failure = this.#server.watchAccess.refusalOf(this.#permit, this.keys)
    if (this.hasFailed) this.close()
  }
}
