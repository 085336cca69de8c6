// An application's tsconfig may lack Symbol.asyncDispose.
/// <reference lib="esnext.disposable" preserve="true" />
/**
 * A lock in one atomic key. The value names the holder and those who wait, and its expiry is the holder's lease:
 *
 *   (missing)  ── a creates ──▶  { holder: a, waiting: [] }  ── b joins, keeping the expiry ──▶  { holder: a, waiting: [b] }
 *              ── a releases ──▶  { holder: b, waiting: [] }, for HANDOVER_MS  ── b renews ──▶  b has the lock
 *
 * So waiters are served in order, and a holder that asks again goes to the back. If the holder or the next waiter has
 * died, the key expires with its queue, and the others race for it. Every step is a conditional write.
 *
 * A lease is counted from before its write was sent, so it ends here before it ends on the nodes.
 */
import { backoffMs } from '../common/backoff.js'
import { decoder, encoder } from '../common/msgpack.js'
import { type AtomicKey, type AtomicReply, isWritten, timedOut } from './atomic-key.js'
import { asOneCall, ttlField } from './bucket.js'
import { type Deadline, onAbort } from './deadline.js'
import { RotundaError } from './errors.js'
import type { Timer } from './platform.js'
import type { Fields } from './target.js'

export interface Lock extends AsyncDisposable {
  /** A fencing token: greater than that of every earlier holder. Give it to what the lock protects. */
  readonly version: number
  /** Aborts before the lease can have ended, with the code LOCK_LOST, and when the lock is released or its client closed. */
  readonly signal: AbortSignal
  /** Hands the lock to the next waiter. May be repeated. It never rejects: if no node answers, the lease just ends. */
  release(): Promise<void>
}

interface Queue {
  readonly holder: string
  readonly waiting: readonly string[]
}

/** The next waiter has this long to take a lock that was handed to it. */
const HANDOVER_MS = 2_000
/** A waiter reads the key this often, in case its watch is late. */
const POLL_MS = 500
/** Further clients wait for a place in the queue. An id has some 30 bytes. */
const MAX_WAITING = 256
/** The share of a lease that the holder uses. The rest allows for clocks that differ. */
const USED_SHARE = 0.9
const RENEW_SHARE = 1 / 3
/** Long leases are renewed at least this often, so that a lock that was deleted by hand is noticed. */
const MAX_RENEW_MS = 60_000
const RETRY_MS = 100
/** Waiters that refuse each other pause up to this long. A crowd of them would otherwise starve the holder's writes. */
const MAX_YIELD_MS = 2_000

/** Undefined if the key is missing, or holds another program's value. */
function queueIn({ value }: AtomicReply): Queue | undefined {
  try {
    const queue = JSON.parse(decoder.decode(value))
    return Array.isArray(queue.waiting) ? queue : undefined
  } catch {
    return undefined
  }
}

/** Resolves with the lock. After a failure it leaves the queue in the background. */
export async function acquireLock(key: AtomicKey, ttlMs: number, deadline: Deadline): Promise<Lock> {
  if (deadline.signal?.aborted) throw deadline.signal.reason
  const claim = new Claim(key, ttlMs)
  const stopListening = onAbort(deadline.signal, () => claim.end(deadline.signal!.reason))
  try {
    return await claim.acquire(deadline.withSignal(claim.signal))
  } catch (error) {
    void claim.end(error)
    throw error
  } finally {
    stopListening?.()
  }
}

/** One caller's way through the queue, and then its lease. */
class Claim {
  readonly #aborter = new AbortController()
  readonly signal = this.#aborter.signal
  readonly #key: AtomicKey
  readonly #id: string
  readonly #ttlMs: number
  readonly #forgetClose: () => void
  /** The key as last seen. It is taken to be missing at first, so a free lock costs one request. */
  #state = { status: 'missing' } as AtomicReply
  /** When the last write of a lease was sent, by both clocks: the monotonic one stands still while a machine sleeps. */
  #since = { monotonicMs: 0, wallMs: 0 }
  #renewTimer: Timer | undefined
  #leaseTimer: Timer | undefined
  /** Why the last renewal failed. */
  #failure: unknown
  /** The key may name this claim: one of its writes may have succeeded, or is under way. */
  #mayBeNamed = false
  #writes = 0
  #isOver = false
  #released: Promise<void> | undefined

  /** Throws CLOSED. */
  constructor(key: AtomicKey, ttlMs: number) {
    this.#key = key
    this.#id = key.caller.operation()
    this.#ttlMs = ttlMs
    this.#forgetClose = key.caller.onClose(
      () => void this.end(new RotundaError({ code: 'CLOSED', message: 'the client was closed' })),
    )
  }

  async acquire(deadline: Deadline): Promise<Lock> {
    const { caller, fields } = this.#key
    let wake: (() => void) | undefined
    let isDue = false
    // It starts only when it is iterated.
    const watch = caller.watch({ ...fields, atomic: true }, {}, (reply) => {
      isDue ||= this.#stepFor(reply as AtomicReply) !== undefined
      if (isDue) wake?.()
    })
    const follow = async (): Promise<void> => {
      for await (const _ of watch);
    }
    let isWatching = false
    try {
      for (;;) {
        await this.#writeUntil(deadline, (state) => this.#stepFor(state)?.(deadline))
        if (this.#isHolder(this.#state)) {
          // If the answer came late, the lease is renewed first.
          if (this.#ageMs < this.#ttlMs / 2) return this.#held()
        } else {
          // Without the watch, reads still find the turn.
          if (!isWatching) follow().catch(() => {})
          isWatching = true
          await deadline.pause(isDue ? 0 : POLL_MS, (end) => (wake = end))
          isDue = false
          if (deadline.leftMs > 0) this.#state = await this.#key.read(deadline)
        }
        if (deadline.leftMs <= 0)
          throw timedOut(`the lock did not become free within ${deadline.timeoutMs} ms`)
      }
    } finally {
      void watch.return()
    }
  }

  /** Aborts the signal, and gives up the lock or the place in its queue. */
  end(reason: unknown): Promise<void> {
    this.#abort(reason)
    this.#released ??= this.#leave().catch(() => {})
    return this.#released
  }

  #isHolder(state: AtomicReply): boolean {
    return queueIn(state)?.holder === this.#id
  }

  /** The write that brings a waiter nearer to the lock. Undefined if it can only wait. */
  #stepFor(state: AtomicReply): ((deadline: Deadline) => Promise<AtomicReply>) | undefined {
    if (state.version === undefined || this.#isHolder(state))
      return (deadline) => this.#lease(state, deadline)
    const queue = queueIn(state)
    if (queue === undefined || queue.waiting.includes(this.#id) || queue.waiting.length >= MAX_WAITING)
      return undefined
    const joined = { ...queue, waiting: [...queue.waiting, this.#id] }
    return (deadline) => this.#write(state, joined, undefined, deadline)
  }

  async #lease(state: AtomicReply, deadline: Deadline): Promise<AtomicReply> {
    const { platform } = this.#key.caller
    const since = { monotonicMs: platform.monotonicMs(), wallMs: platform.wallMs() }
    const queue = { holder: this.#id, waiting: queueIn(state)?.waiting ?? [] }
    const reply = await this.#write(state, queue, this.#ttlMs, deadline)
    if (isWritten(reply)) this.#since = since
    return reply
  }

  /** Without `ttlMs` the key keeps its expiry. The answer to a write shows the new value, as that to a read does. */
  async #write(
    state: AtomicReply,
    queue: Queue,
    ttlMs: number | undefined,
    deadline: Deadline,
  ): Promise<AtomicReply> {
    const content = { value: encoder.encode(JSON.stringify(queue)), contentType: 'application/json' }
    const expiry: Fields = ttlField(ttlMs) ?? { expiresAt: state.expiresAt ?? undefined }
    this.#writes++
    try {
      const reply = await this.#key.write(state.version, { ...content, ...expiry }, deadline)
      this.#mayBeNamed ||= isWritten(reply) || reply.isRepeat === true
      return isWritten(reply) ? { ...reply, ...content } : reply
    } catch (error) {
      const { code, isIndeterminate } = Object(error)
      this.#mayBeNamed ||= isIndeterminate
      if (code !== 'CONDITION_FAILED') throw error
      // The key has forgotten whether the write succeeded, but its value tells.
      return this.#key.read(deadline)
    } finally {
      this.#writes--
    }
  }

  async #writeUntil(
    deadline: Deadline,
    attempt: (state: AtomicReply) => Promise<AtomicReply> | undefined,
  ): Promise<void> {
    // The holder never pauses: all others wait for its renewal or release.
    this.#state = await this.#key.untilWritten(
      this.#state,
      deadline,
      attempt,
      undefined,
      (refusals, state) => (this.#isHolder(state) ? 0 : backoffMs(refusals, 4, MAX_YIELD_MS)),
    )
  }

  get #ageMs(): number {
    const { platform } = this.#key.caller
    const { monotonicMs, wallMs } = this.#since
    return Math.max(platform.monotonicMs() - monotonicMs, platform.wallMs() - wallMs)
  }

  get #leftMs(): number {
    return this.#ttlMs * USED_SHARE - this.#ageMs
  }

  #held(): Lock {
    const { signal } = this
    // After a pause of the process, the program may run before any timer does.
    const check = (): boolean => {
      if (!this.#isOver && this.#leftMs <= 0) this.#lose('its lease was not renewed in time')
      return this.#isOver
    }
    Object.defineProperties(signal, {
      aborted: { get: check },
      throwIfAborted: {
        value() {
          if (check()) throw signal.reason
        },
      },
    })
    this.#renewIn(this.#ttlMs * RENEW_SHARE - this.#ageMs)
    this.#guardLease()
    const release = (): Promise<void> =>
      this.end(new RotundaError({ code: 'CLOSED', message: 'the lock was released' }))
    return { version: this.#state.version!, signal, release, [Symbol.asyncDispose]: release }
  }

  /** Asking the signal aborts it if the lease is over. */
  #guardLease(): void {
    if (this.signal.aborted) return
    const delayMs = Math.min(Math.max(0, this.#leftMs), MAX_RENEW_MS)
    this.#leaseTimer = this.#key.caller.platform.later(delayMs, () => this.#guardLease(), true)
  }

  /** A held lock keeps no process alive. */
  #renewIn(ms: number): void {
    if (this.signal.aborted) return
    const delayMs = Math.min(Math.max(0, ms), MAX_RENEW_MS)
    this.#renewTimer = this.#key.caller.platform.later(delayMs, () => void this.#renew(), true)
  }

  async #renew(): Promise<void> {
    const { signal } = this
    if (signal.aborted) return
    const { caller } = this.#key
    const timeoutMs = Math.min(Math.max(1, this.#leftMs), MAX_RENEW_MS)
    try {
      // It counts as admitted, so that a client with too many calls does not lose its locks.
      const deadline = caller.deadline({ timeoutMs }).withSignal(signal)
      await this.#writeUntil(deadline, (state) =>
        this.#isHolder(state) ? this.#lease(state, deadline) : undefined,
      )
      if (this.#isHolder(this.#state)) this.#renewIn(this.#ttlMs * RENEW_SHARE - this.#ageMs)
      else this.#lose('its key has expired, or was changed by another program')
    } catch (error) {
      this.#failure = error
      this.#renewIn(RETRY_MS)
    }
  }

  #lose(why: string): void {
    this.#abort(
      new RotundaError({ code: 'LOCK_LOST', message: `the lock was lost: ${why}` }, { cause: this.#failure }),
    )
  }

  #abort(reason: unknown): void {
    this.#isOver = true
    this.#forgetClose()
    this.#renewTimer?.cancel()
    this.#leaseTimer?.cancel()
    this.#aborter.abort(reason)
  }

  async #leave(): Promise<void> {
    if (!this.#mayBeNamed && this.#writes === 0) return
    const key = this.#key
    const deadline = key.caller.deadline({})
    await asOneCall(key.caller, deadline, async () => {
      // A write that has failed may have changed the key.
      if (!this.#isHolder(this.#state)) this.#state = await key.read(deadline)
      await this.#writeUntil(deadline, (state) => {
        const { holder, waiting = [] } = queueIn(state) ?? {}
        const others = waiting.filter((id) => id !== this.#id)
        if (holder !== this.#id)
          return others.length < waiting.length
            ? this.#write(state, { holder: holder!, waiting: others }, undefined, deadline)
            : undefined
        const [next, ...rest] = others
        if (next === undefined) return key.delete(state.version!, deadline)
        return this.#write(state, { holder: next, waiting: rest }, HANDOVER_MS, deadline)
      })
    })
  }
}
