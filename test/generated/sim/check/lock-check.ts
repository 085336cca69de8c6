/**
 * What the workers of one lock were told. Fencing tokens grow, and a holder keeps its lock until it releases it or a
 * right clock has reached its expiry. Where that expiry may have been set anew, the lease still lasts its length in true time.
 */
import type { World } from '../world.js'
import type { AtomicCheck } from './atomic-check.js'
import type { Answer } from './linearizability.js'
import type { Violations } from './violation.js'

/** When a request was sent: in the order of all calls, and in true time. */
export interface Sending {
  readonly start: number
  readonly sentMs: number
}

interface TimedAnswer extends Answer {
  /** In true time. */
  readonly answeredMs: number
}

/** The answer to an acquisition or a renewal. `sentMs` is that of the first attempt, which a repeat may find granted. */
interface Grant extends TimedAnswer, Sending {
  readonly lease: string
  readonly version: number
  readonly expiryMs: number
}

export class LockCheck {
  readonly #world: World
  readonly #atomic: AtomicCheck
  readonly #violations: Violations
  readonly #grants: Grant[] = []
  readonly #losses: (TimedAnswer & { readonly lease: string })[] = []
  readonly #releasedAt = new Map<string, number>()
  readonly #unanswered = new Set<string>()
  /** By lease: when it was first asked for, and its shortest length. */
  readonly #asked = new Map<string, { readonly sentMs: number; readonly ttlMs: number }>()

  constructor(world: World, atomic: AtomicCheck, violations: Violations) {
    this.#world = world
    this.#atomic = atomic
    this.#violations = violations
  }

  acquiring(lease: string, ttlMs: number): Sending {
    const known = this.#asked.get(lease) ?? { sentMs: this.#world.timeline.nowMs, ttlMs }
    this.#asked.set(lease, { ...known, ttlMs: Math.min(ttlMs, known.ttlMs) })
    return { start: this.#atomic.step(), sentMs: known.sentMs }
  }

  renewing(): Sending {
    return { start: this.#atomic.step(), sentMs: this.#world.timeline.nowMs }
  }

  granted(lease: string, version: number, expiryMs: number, sending: Sending): void {
    this.#grants.push({ ...this.#answered(), ...sending, lease, version, expiryMs })
  }

  lost(lease: string): void {
    this.#losses.push({ ...this.#answered(), lease })
  }

  #answered(): TimedAnswer {
    return { ...this.#atomic.answered(), answeredMs: this.#world.timeline.nowMs }
  }

  /** The release is about to be sent. */
  released(lease: string): void {
    this.#releasedAt.set(lease, this.#atomic.step())
  }

  unanswered(lease: string): void {
    this.#unanswered.add(lease)
  }

  judge(): void {
    const fault = this.#fault()
    if (fault !== undefined) this.#violations.add('atomic', `the lock: ${fault}`)
  }

  #fault(): string | undefined {
    const named = ({ lease, version }: Grant) => `${lease} with version ${version}`
    for (const one of this.#grants)
      for (const other of this.#grants) {
        if (one.lease === other.lease) continue
        if (one.version === other.version) return `${named(one)} and ${other.lease} share a version`
        if (one.version > other.version) continue
        if (other.end < one.start) return `${named(one)} held it after ${named(other)}`
        if (this.#holdsAt(one, other)) return `${named(other)} was granted it while ${named(one)} held it`
      }
    for (const loss of this.#losses) {
      const last = this.#grants.findLast(({ lease }) => lease === loss.lease)!
      if (this.#holdsAt(last, loss)) return `${named(last)} lost it before its lease had ended`
    }
    return undefined
  }

  /** True if the grant must still have been in force when this answer came. */
  #holdsAt({ lease, version }: Grant, answer: TimedAnswer): boolean {
    const told = this.#grants.filter((one) => one.lease === lease && one.version === version)
    // Each renewal was made while the grant was in force, so only the last expiry can have ended it.
    const last = told.at(-1)!
    const { end, latestWallMs, answeredMs } = answer
    if (end > (this.#releasedAt.get(lease) ?? Number.POSITIVE_INFINITY)) return false
    // The clocks may have been far ahead at the grant, or have gone far back since.
    const isStampedAnew = [last, answer].some(
      ({ futureMs = Number.POSITIVE_INFINITY }) => last.expiryMs > futureMs,
    )
    // A request without an answer may set the expiry anew at any time, with its own length.
    if (!isStampedAnew && !this.#unanswered.has(lease) && latestWallMs < last.expiryMs) return true
    const lastedMs = answeredMs - last.sentMs + this.#world.time.gainedMs(last.sentMs, answeredMs)
    return lastedMs < this.#asked.get(lease)!.ttlMs
  }
}
