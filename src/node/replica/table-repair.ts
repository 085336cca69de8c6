/**
 * Has damaged tables taken out of this node's database, when the others can do without it.
 *
 *     scans meet a damaged table ─▶ can reads be served by the others alone?
 *                                   who this node is, written anew (it may lie in that table)
 *                                   the guard takes the table out; what could not be read is lost here
 *     fewer rows than before    ◀── from here on as after any loss: a new incarnation, and no reads until what is missing was
 *                                   fetched from a majority of the other owners (rebuilder.ts)
 *
 * A node that is alone leaves its table where it is: a row that is unreadable says so, one that is gone does not.
 */
import type { Clock } from '../../ports/clock.js'
import type { Log } from '../../ports/log.js'
import { quorum } from '../../protocol/coordinator/quorum.js'
import type { Membership } from '../../protocol/membership/membership.js'
import { factsOf } from '../../protocol/membership/state.js'
import { speaksOf } from '../../protocol/membership/versions.js'
import { INDEX_HAS_GAPS } from '../anti-entropy/tree-store.js'
import { encodeIdentity, RECORDS } from '../records.js'
import type { Service } from '../service.js'
import type { StorageGuard, WriteOperation } from '../storage/index.js'

/** Between two looks whether the others are there. */
const CHECK_MS = 1_000
/** After an attempt, before the next table that is found damaged is taken out; doubled each time. */
const BACKOFF_MS = 60_000
const MAX_BACKOFF_MS = 3_600_000
/** Where reads have met damage, tables are looked at as a whole, but not more often than this. */
const SEARCH_MS = 60_000

interface TableRepairDeps {
  readonly clock: Clock
  readonly log: Log
  readonly guard: StorageGuard
  readonly membership: Membership
  readonly peers: { isUp(id: string): boolean }
  /** The engine can take tables out. */
  readonly canRepair: boolean
}

export class TableRepair implements Service {
  readonly #deps: TableRepairDeps
  #nextMs = 0
  #pauseMs = BACKOFF_MS
  #searchMs = 0
  /** The tables have been looked at since the start. On a node that nobody asks for lists, nothing else may do so for weeks. */
  #hasSearched = false
  #rowsDamaged: number
  #waits = false
  /** How many tables had been taken out before the last attempt; undefined: there was none. */
  #repairedBefore: number | undefined

  constructor(deps: TableRepairDeps) {
    this.#deps = deps
    this.#rowsDamaged = deps.guard.stats.rowsDamaged
  }

  tick(nowMs: number): void {
    const { guard, log, canRepair } = this.#deps
    if (!canRepair || guard.state !== 'open') return
    const { tablesDamaged, rowsDamaged } = guard.stats
    if (tablesDamaged === 0) {
      this.#waits = false
      const isDue = !this.#hasSearched || rowsDamaged > this.#rowsDamaged
      if (isDue && nowMs >= this.#searchMs) this.#search(nowMs, rowsDamaged)
      return
    }
    // What could not be mended once is for a person: each attempt makes this node one that lost rows.
    const isHopeless = this.#repairedBefore === guard.stats.tablesRepaired
    if (isHopeless || nowMs < this.#nextMs) return
    this.#nextMs = nowMs + CHECK_MS
    if (this.#canBeSpared()) this.#repair(nowMs)
    else if (!this.#waits) {
      this.#waits = true
      log.info('mending-waits', {
        reason: 'reads need this node until the other owners of its keys are here',
      })
    }
  }

  /** Scanning one row makes the engine look at all its tables. */
  #search(nowMs: number, rowsDamaged: number): void {
    this.#hasSearched = true
    this.#searchMs = nowMs + SEARCH_MS
    this.#rowsDamaged = rowsDamaged
    this.#deps.guard.scan({ from: NOTHING, maxRows: 1, maxBytes: 1 }, () => {})
  }

  /** Every read of this node's keys finds its quorum among the others; or this node counts for no read already. */
  #canBeSpared(): boolean {
    const { membership, peers } = this.#deps
    const { ring, self, state, own } = membership
    const isSound = (id: string) => peers.isUp(id) && factsOf(state, id)?.incomplete !== true
    return ring.owners.every((owners) => {
      const others = owners.filter((owner) => owner !== self)
      if (others.length === owners.length) return true
      if (others.length === 0) return false
      return own.incomplete || others.filter(isSound).length >= Math.min(quorum(ring.n), others.length)
    })
  }

  #repair(nowMs: number): void {
    const { guard, membership, log } = this.#deps
    this.#nextMs = nowMs + this.#pauseMs
    this.#pauseMs = Math.min(MAX_BACKOFF_MS, this.#pauseMs * 2)
    const { self, own, encoded } = membership
    const bootBase = own.boot - guard.boot
    const storage = speaksOf(own).storage.min
    const identity = encodeIdentity({ nodeId: self, name: own.name, bootBase, storage })
    const records: WriteOperation[] = [
      { type: 'system', name: RECORDS.identity, value: identity },
      { type: 'system', name: RECORDS.membership, value: encoded },
      { type: 'system', name: RECORDS.trees, value: INDEX_HAS_GAPS },
    ]
    guard.write(records, (fault) => {
      if (fault === undefined) {
        this.#repairedBefore = guard.stats.tablesRepaired
        guard.repair()
      } else log.warn('mending-put-off', { reason: fault.message })
    })
  }
}

const NOTHING = new Uint8Array(0)
