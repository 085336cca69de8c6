/**
 * The value of a lock's atomic key, and the steps that change it. Nodes apply them in a round. The key's expiry is the
 * holder's lease.
 *
 *   (missing) ─ a acquires ─▶ { holder: a granted, waiting: [] } ─ b acquires ─▶ { holder: a granted, waiting: [b] }
 *             ─ a releases ─▶ { holder: b offered, waiting: [] }, for OFFER_MS ─ b acquires ─▶ { holder: b granted, … }
 *
 * If the holder or the next waiter has died, the key expires with its queue, and the other waiters join a new one.
 * Every step may be repeated.
 *
 * A grant is stored as one text: `LEASE VERSION TTL ATTEMPT LABEL`. A bare lease is an offer, or a grant that a client of
 * 0.2.0 has stored.
 */

/** A request for a lock. `lease` names the caller, and `attempt` this one of its requests. */
export interface LockClaim {
  readonly lease: string
  readonly attempt: string
  readonly label: string
  readonly ttlMs: number
}

/** `ttlMs` is 0 in an offer, and in any other bare lease. `version` is the fencing token, or 0 if the value does not tell it. */
export interface LockHolder extends LockClaim {
  readonly version: number
}

export interface LockValue {
  readonly holder: LockHolder
  readonly waiting: readonly string[]
}

export type LockStep =
  /** If the lock is held, the claim joins the queue, or without `queues` leaves it. */
  | ({ readonly step: 'acquire'; readonly queues: boolean } & LockClaim)
  /** A `ttlMs` of 0 stands for the last one. */
  | { readonly step: 'renew'; readonly lease: string; readonly ttlMs: number }
  | {
      readonly step: 'release'
      readonly lease: string
      /** Set for a request whose caller has gone. It ends no grant that another attempt may have been told of. */
      readonly attempt?: string | undefined
      /** A waiter that is known to be alive. If it is the next one, it is granted the lock without an offer. */
      readonly heir?: LockClaim | undefined
    }

export interface LockChange {
  /** Undefined: the key is deleted. */
  readonly lock: LockValue | undefined
  /** Absent: the key keeps its expiry. */
  readonly ttlMs?: number
}

export const DEFAULT_LEASE_MS = 30_000
/** Further waiters get their places later. */
export const MAX_QUEUED = 256
/** The `attempt` of a grant that only its holder can release. */
const NO_ATTEMPT = '-'
/** The next waiter has this long to take a lock that was offered to it. */
const OFFER_MS = 2_000

/** Stands for another program's value, which is waited for like a holder. */
const FOREIGN: LockValue = { holder: holderIn(''), waiting: [] }

export function isLease(text: unknown): text is string {
  return typeof text === 'string' && /^[!-~]{1,64}$/.test(text)
}

function holderIn(text: string): LockHolder {
  const [, lease = text, version = 0, ttlMs = 0, attempt = '', label = ''] =
    /^(\S+) (\d{1,16}) ([1-9]\d{0,11}) (\S{1,64}) (.{0,256})$/s.exec(text) ?? []
  return { lease, version: Number(version), ttlMs: Number(ttlMs), attempt, label }
}

const utf8 = new TextDecoder()

/** Takes any bytes. */
export function lockIn(value: Uint8Array | undefined): LockValue | undefined {
  if (value === undefined) return undefined
  try {
    const { holder: text, waiting } = JSON.parse(utf8.decode(value))
    const holder = holderIn(text)
    const isLock =
      typeof text === 'string' &&
      isLease(holder.lease) &&
      waiting.length <= MAX_QUEUED &&
      waiting.every(isLease)
    return isLock ? { holder, waiting } : FOREIGN
  } catch {
    return FOREIGN
  }
}

export function lockText({ holder: { lease, version, ttlMs, attempt, label }, waiting }: LockValue): string {
  return JSON.stringify({
    holder: ttlMs ? `${lease} ${version} ${ttlMs} ${attempt} ${label}` : lease,
    waiting,
  })
}

export function isGrantedTo(lock: LockValue | undefined, lease: string): lock is LockValue {
  return lock?.holder.lease === lease && lock.holder.ttlMs > 0
}

/** How many more waiters can join the queue. */
export function placesIn(lock: LockValue | undefined): number {
  return lock === FOREIGN ? 0 : MAX_QUEUED - (lock?.waiting.length ?? 0)
}

function granted(claim: LockClaim, version: number, waiting: readonly string[]): LockChange {
  return { lock: { holder: { ...claim, version }, waiting }, ttlMs: claim.ttlMs }
}

/** Undefined if the step changes nothing. `version` is the fencing token for a new holder. */
export function afterStep(
  lock: LockValue | undefined,
  step: LockStep,
  version: number,
): LockChange | undefined {
  if (lock === undefined) return step.step === 'acquire' ? granted(step, version, []) : undefined
  const { holder, waiting } = lock
  const isGranted = holder.ttlMs > 0
  if (step.step === 'renew') {
    if (holder.lease !== step.lease || !isGranted) return undefined
    return granted({ ...holder, ttlMs: step.ttlMs || holder.ttlMs }, holder.version, waiting)
  }
  if (holder.lease !== step.lease) {
    const queues = step.step === 'acquire' && step.queues
    if (waiting.includes(step.lease) === queues || (queues && placesIn(lock) === 0)) return undefined
    const others = waiting.filter((lease) => lease !== step.lease)
    return { lock: { holder, waiting: queues ? [...others, step.lease] : others } }
  }
  const isOfOtherAttempt = isGranted && step.attempt !== undefined && step.attempt !== holder.attempt
  if (step.step === 'acquire')
    return granted(
      isOfOtherAttempt ? { ...step, attempt: NO_ATTEMPT } : step,
      holder.version || version,
      waiting,
    )
  if (isOfOtherAttempt) return undefined
  const [next, ...rest] = waiting
  if (next === undefined) return { lock: undefined }
  if (step.heir?.lease === next) return granted(step.heir, version, rest)
  return { lock: { holder: holderIn(next), waiting: rest }, ttlMs: OFFER_MS }
}
