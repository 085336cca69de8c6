/**
 * Closes the records that a dead coordinator has left open, also if no request meets their holds. The owners of a record
 * note it as they vote. A restart or a move loses those notes, so one member also lists all records now and then.
 */
import { latin1 } from '../../../common/encoding/bytes.js'
import type { Failure } from '../../../common/errors.js'
import { limits } from '../../../common/limits.js'
import { earliestExpiryMs, liveCount } from '../../../kernel/index.js'
import type { Clock } from '../../../ports/clock.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { presentMembers } from '../../../protocol/membership/state.js'
import { usesTransactions } from '../../../protocol/transactions/first-use.js'
import { STORED_RECORDS } from '../../../protocol/transactions/record.js'
import type { Listed, ListRequest } from '../../1-base/api/requests.js'
import type { Bugs } from '../../1-base/bugs.js'
import type { Service } from '../../1-base/service.js'
import type { Transactions } from './transactions.js'

export interface SweeperDeps {
  readonly bugs: Pick<Bugs, 'report'>
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly membership: Membership
  readonly peers: { isUp(id: string): boolean }
  readonly transactions: Pick<Transactions, 'recover' | 'patienceMs'>
  list(request: ListRequest, done: (outcome: Listed | Failure) => void): void
}

/** A record that this node has seen open, and not yet closed. */
export interface OpenRecord {
  /** On the monotonic clock. */
  readonly sinceMs: number
  /** Why the last try has not closed it. */
  failure: Failure | undefined
}

const SWEEP_EVERY_MS = 1_000
/** Longer than a transaction with the default timeout can run. */
const LEAST_AGE_MS = 5_000
const SWEEPS_AT_ONCE = 16
const FIRST_SCAN_MS = 10_000
const SCAN_EVERY_MS = 300_000
const PAGE = { keys: 500, timeoutMs: 10_000 }
const NOTHING = new Uint8Array(0)

export class Sweeper implements Service {
  readonly #deps: SweeperDeps
  /** By id in latin1. Those whose last try has failed come last. */
  readonly #open = new Map<string, OpenRecord>()
  readonly #sweeping = new Set<string>()
  #sweepMs = 0
  /** Never while a page is being listed. */
  #scanMs: number
  #after: Uint8Array | undefined

  constructor(deps: SweeperDeps) {
    this.#deps = deps
    this.#scanMs = deps.clock.monotonicMs() + FIRST_SCAN_MS
  }

  get open(): ReadonlyMap<string, Readonly<OpenRecord>> {
    return this.#open
  }

  /** Takes a record's object. Only a closed record has an expiry. False if there is no room to note it. */
  saw(id: Uint8Array, object: Uint8Array): boolean {
    const name = latin1(id)
    if (earliestExpiryMs(object) > 0 || liveCount(object) === 0) this.#open.delete(name)
    else if (!this.#open.has(name)) {
      if (this.#open.size >= limits.openTransactions) return false
      this.#open.set(name, { sinceMs: this.#deps.clock.monotonicMs(), failure: undefined })
    }
    return true
  }

  tick(nowMs: number): void {
    if (nowMs >= this.#scanMs) this.#scan(nowMs)
    if (nowMs < this.#sweepMs || this.#open.size === 0) return
    this.#sweepMs = nowMs + SWEEP_EVERY_MS
    this.#sweep()
  }

  onBug(error: unknown): void {
    this.#deps.bugs.report(error)
  }

  #sweep(): void {
    const { clock, transactions } = this.#deps
    const latestMs = clock.monotonicMs() - Math.max(LEAST_AGE_MS, 2 * transactions.patienceMs())
    const due = this.#open
      .entries()
      .filter(([name, { sinceMs }]) => sinceMs <= latestMs && !this.#sweeping.has(name))
      .take(SWEEPS_AT_ONCE - this.#sweeping.size)
      .toArray()
    for (const [name] of due) this.#sweeping.add(name)
    for (const [name, open] of due)
      transactions.recover(Buffer.from(name, 'latin1'), true, (outcome) => {
        this.#sweeping.delete(name)
        const isOpen = this.#open.delete(name)
        if (outcome.status === 'ok') return this.#sweep()
        open.failure = outcome
        if (isOpen) this.#open.set(name, open)
      })
  }

  /** Lists one page a tick. A page is listed again until all its open records have been noted. */
  #scan(nowMs: number): void {
    const { clock, membership, peers, list } = this.#deps
    const { state, self } = membership
    const isMine =
      usesTransactions(state) &&
      presentMembers(state).find(({ id }) => id === self || peers.isUp(id))?.id === self
    this.#scanMs = isMine ? Number.POSITIVE_INFINITY : nowMs + FIRST_SCAN_MS
    if (!isMine) return
    const range = { bucket: STORED_RECORDS, prefix: NOTHING, after: this.#after }
    list({ ...range, values: true, limit: PAGE.keys, deadlineMs: nowMs + PAGE.timeoutMs }, (page) => {
      const listedMs = clock.monotonicMs()
      this.#scanMs = listedMs + (page.status === 'error' ? FIRST_SCAN_MS : SWEEP_EVERY_MS)
      if (page.status === 'error') return
      if (page.keys.map((id, at) => this.saw(id, page.objects![at]!)).includes(false)) return
      this.#scanMs = listedMs + (page.done ? SCAN_EVERY_MS : 0)
      this.#after = page.next
    })
  }
}
