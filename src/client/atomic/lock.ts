// An application's tsconfig may lack Symbol.asyncDispose.
/// <reference lib="esnext.disposable" preserve="true" />
/**
 * A lock as its caller has it: the request that waits for it, then the renewals of its lease. The node decides each
 * step (src/common/values/lock-value.ts).
 *
 * A lease is counted from before its request was sent, so it ends here before it ends on the nodes.
 */

import { encoder } from '../../common/encoding/msgpack.js'
import { DEFAULT_LEASE_MS } from '../../common/values/lock-value.js'
import { asOneCall, ttlField } from '../bucket.js'
import { closedError, type GoOn, RELEASING } from '../closing.js'
import { type Deadline, onAbort } from '../deadline.js'
import { amended, hasCode, RotundaError, timedOut } from '../errors.js'
import { checkOption } from '../options/arguments.js'
import type { CallOptions } from '../options/call-options.js'
import type { Timer } from '../platform.js'
import { isSignOut } from '../transport/token-source.js'
import type { AtomicKey } from './atomic-key.js'

export interface Lock extends AsyncDisposable {
  /** A fencing token: greater than that of every earlier holder. Give it to what the lock protects. */
  readonly version: number
  /** Aborts before the lease can have ended, with the code LOCK_LOST, and when the lock is released or its client closed. */
  readonly signal: AbortSignal
  /** Hands the lock to the next waiter. May be repeated. It never rejects: if no node answers, the lease just ends. */
  release(): Promise<void>
}

export interface LockOptions extends CallOptions {
  /** How long the lock outlives a holder that has died: 100 ms or more. Default 30,000. */
  readonly ttlMs?: number | undefined
  /** Tells others who holds the lock: text of at most 256 bytes. */
  readonly label?: string | undefined
}

export interface LockHolder {
  /** Empty if the holder gave none. */
  readonly label: string
  /** The holder's fencing token. */
  readonly version: number
  /** When the lease ends unless it is renewed. */
  readonly expiresAt?: Date
}

const SHORTEST_LEASE_MS = 100
const LABEL_BYTES = 256
/** The share of a lease that the holder uses. The rest allows for clocks that differ. */
const USED_SHARE = 0.9
const RENEW_SHARE = 1 / 3
/** Long leases are renewed at least this often, so that a lock that was deleted by hand is noticed. */
const MAX_RENEW_MS = 60_000
const RETRY_MS = 100

/**
 * Resolves with the lock, or if it does not wait perhaps with undefined. After a failure it leaves the queue in the
 * background.
 */
export async function acquireLock(
  key: AtomicKey,
  options: LockOptions,
  waits: boolean,
  deadline: Deadline,
): Promise<Lock | undefined> {
  const [ttlMs, label] = [options.ttlMs ?? DEFAULT_LEASE_MS, options.label ?? '']
  checkOption('ttlMs', ttlMs, Number.isFinite(ttlMs) && ttlMs >= SHORTEST_LEASE_MS, '100 or more, and finite')
  const isLabel = typeof label === 'string' && encoder.encode(label).length <= LABEL_BYTES
  checkOption('label', label, isLabel, 'text of at most 256 bytes')
  if (deadline.signal?.aborted) throw deadline.signal.reason
  const claim = new Claim(key, Math.ceil(ttlMs), label)
  const stopListening = onAbort(deadline.signal, () => claim.end(deadline.signal!.reason))
  try {
    const lock = await claim.acquire(waits, deadline.withSignal(claim.signal))
    if (lock === undefined) void claim.end(undefined)
    return lock
  } catch (error) {
    void claim.end(error)
    throw error
  } finally {
    stopListening?.()
  }
}

/** TIMEOUT says that another holds the lock, so a majority that does not answer gets another code. */
function asUnserved(error: unknown): never {
  if (!hasCode(error, 'TIMEOUT') || error.attempts.length === 0) throw error
  const message = `no majority of the lock's owners has answered: ${error.message}`
  throw amended(error, { code: 'QUORUM_UNMET', message })
}

/** One caller's claim on a lock: first its place in the queue, then its lease. */
class Claim {
  readonly #aborter = new AbortController()
  readonly signal = this.#aborter.signal
  /** Tells the holder to stop. When the client closes, that comes before the claim's end. */
  readonly #holderAborter = new AbortController()
  readonly #key: AtomicKey
  readonly #lease: string
  readonly #ttlMs: number
  readonly #label: string
  readonly #forgetClose: () => void
  readonly #goOn: GoOn
  /** When the last request for a lease was sent, by both clocks: the monotonic one stands still while a machine sleeps. */
  #since = { monotonicMs: 0, wallMs: 0 }
  #renewTimer: Timer | undefined
  #leaseTimer: Timer | undefined
  /** Why the last renewal failed. */
  #failure: unknown
  /** True if the stored lock may list this claim, as its holder or in its queue. */
  #mayBeNamed = false
  #isHeld = false
  #isOver = false
  #released: Promise<void> | undefined

  /** Throws CLOSED. */
  constructor(key: AtomicKey, ttlMs: number, label: string) {
    this.#key = key
    this.#lease = key.caller.operation()
    this.#ttlMs = ttlMs
    this.#label = label
    const { closing } = key.caller
    // The holder's next call would be refused, so it must stop at once. Its pending writes may still count on the lease.
    this.#forgetClose = closing.onClose((isLast) =>
      isLast || !this.#isHeld ? void this.end(closedError()) : this.#holderAborter.abort(closedError()),
    )
    this.#goOn = closing.steps(RELEASING)
  }

  async acquire(waits: boolean, deadline: Deadline): Promise<Lock | undefined> {
    do {
      this.#since = this.#now
      const { version, label } = await this.#request(waits, deadline)
      if (version === undefined) {
        if (!waits) return undefined
        const cause = new RotundaError({ code: 'LOCK_HELD', message: `it is held by ${label || 'another'}` })
        throw timedOut(`the lock did not become free within ${deadline.timeoutMs} ms: ${cause.message}`, {
          cause,
        })
      }
      // The wait counts as part of the lease, so after a long one it is renewed first.
      const isHeld = this.#isFresh || (await this.#renewed({}).catch(asUnserved))
      if (isHeld && this.#isFresh) return this.#held(version)
    } while (deadline.leftMs > 0)
    throw timedOut(`every grant of the lock came after half of its lease of ${this.#ttlMs} ms`)
  }

  get #isFresh(): boolean {
    return this.#ageMs < this.#ttlMs / 2
  }

  /** Aborts the signal, and gives up the lock or the place in its queue. */
  end(reason: unknown): Promise<void> {
    this.#abort(reason)
    this.#released ??= this.#goOn(() => this.#leave()).catch(() => {})
    return this.#released
  }

  /** Resolves with the version of the grant, or else with the label of the holder. */
  async #request(waits: boolean, deadline: Deadline): Promise<{ version?: number; label?: unknown }> {
    const [lease, label, ttlMs] = [this.#lease, this.#label, this.#ttlMs]
    const wasNamed = this.#mayBeNamed
    this.#mayBeNamed = true
    const fields = { operation: lease, label: label || undefined, wait: Number(waits), ...ttlField(ttlMs) }
    const reply = await this.#key.ask('lock.acquire', fields, deadline).catch((error) => {
      this.#mayBeNamed = wasNamed || error?.isIndeterminate
      return asUnserved(error)
    })
    if (reply.status === 'ok') return { version: reply.version! }
    this.#mayBeNamed = false
    return { label: reply.label }
  }

  /** False if the lock is lost. It counts as admitted, so that a client with too many calls does not lose its locks. */
  async #renewed(options: CallOptions): Promise<boolean> {
    const [key, lease, since] = [this.#key, this.#lease, this.#now]
    const deadline = key.caller.deadline(options).withSignal(this.signal)
    const reply = await key.ask('lock.renew', { lease }, deadline).catch((error) => {
      if (error?.code !== 'LOCK_LOST') throw error
    })
    if (reply !== undefined) this.#since = since
    return reply !== undefined
  }

  get #now() {
    const { platform } = this.#key.caller
    return { monotonicMs: platform.monotonicMs(), wallMs: platform.wallMs() }
  }

  get #ageMs(): number {
    const { monotonicMs, wallMs } = this.#now
    return Math.max(monotonicMs - this.#since.monotonicMs, wallMs - this.#since.wallMs)
  }

  get #leftMs(): number {
    return this.#ttlMs * USED_SHARE - this.#ageMs
  }

  #held(version: number): Lock {
    this.#isHeld = true
    const { signal } = this.#holderAborter
    // After a pause of the process, the program may run before any timer does.
    const check = (): boolean => {
      this.#hasEnded()
      // Not `#isOver`: Deno's `abort` asks this getter, and would do nothing.
      return Reflect.get(Object.getPrototypeOf(signal), 'aborted', signal)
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
    return { version, signal, release, [Symbol.asyncDispose]: release }
  }

  /** Loses the lock if its lease is over. */
  #hasEnded(): boolean {
    if (!this.#isOver && this.#leftMs <= 0) this.#lose('its lease was not renewed in time')
    return this.#isOver
  }

  /** Checks the lease when it is due to end. */
  #guardLease(): void {
    if (this.#hasEnded()) return
    const delayMs = Math.min(Math.max(0, this.#leftMs), MAX_RENEW_MS)
    this.#leaseTimer = this.#key.caller.platform.later(delayMs, () => this.#guardLease(), true)
  }

  /** A held lock keeps no process alive. */
  #renewIn(ms: number): void {
    if (this.#hasEnded()) return
    const delayMs = Math.min(Math.max(0, ms), MAX_RENEW_MS)
    this.#renewTimer = this.#key.caller.platform.later(delayMs, () => void this.#renew(), true)
  }

  async #renew(): Promise<void> {
    if (this.#hasEnded()) return
    const timeoutMs = Math.min(Math.max(1, this.#leftMs), MAX_RENEW_MS)
    try {
      if (await this.#renewed({ timeoutMs })) this.#renewIn(this.#ttlMs * RENEW_SHARE - this.#ageMs)
      else this.#lose('its key has expired, or was changed by another program')
    } catch (error) {
      this.#failure = error
      if (isSignOut(error) || (error as RotundaError | undefined)?.code === 'FORBIDDEN')
        this.#lose('its user has signed out, or changed')
      else this.#renewIn(RETRY_MS)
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
    this.#holderAborter.abort(reason)
  }

  async #leave(): Promise<void> {
    if (!this.#mayBeNamed) return
    const [key, lease] = [this.#key, this.#lease]
    const deadline = key.caller.deadline({})
    await asOneCall(key.caller, deadline, () => key.ask('lock.release', { lease }, deadline))
  }
}
