/**
 * Removes damaged tables from this node's database when the cluster can spare the node.
 *
 * 1. A read, a scan or the scrub (scrub.ts) finds a damaged table.
 * 2. Wait until the other owners can serve reads alone, or until one of them cannot be refilled without this node.
 * 3. Rewrite the node's identity, membership and other records, which may be in that table.
 * 4. The guard removes the table. Its unreadable rows are lost here.
 * 5. As after any loss, the node starts again in its process. It counts for no reads until it has fetched the missing rows
 *    from a majority of the other owners (rebuilder.ts).
 *
 * A node with a damaged table cannot scan, so it refills no other owner. If it waited for that one to be complete, both
 * would wait for ever. Going ahead at once is bad too, since two incomplete owners fail reads. So the rule is:
 *
 *     A repair waits for a refill that it has refused only while that refill copies rows from another owner.
 *
 * The refill says so in its progress reports (refill-progress.ts). That copying waits for no repair, so there is no
 * cycle.
 *
 * The only owner of a partition keeps the table, because an unreadable row gives an error while a removed row looks
 * missing. It gives that up when partitions must move or an operator asks (`rotunda repair`), and the refill then
 * reports the loss.
 */

import { backoffMs } from '../../../common/backoff.js'
import type { Clock } from '../../../ports/clock.js'
import type { Log } from '../../../ports/log.js'
import { quorum } from '../../../protocol/coordinator/quorum.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { factsOf, removed } from '../../../protocol/membership/state.js'
import type { Repaired } from '../../1-base/api/administration.js'
import type { Failure } from '../../1-base/api/requests.js'
import type { Service } from '../../1-base/service.js'
import type { ReopenReport, StorageGuard } from '../../1-base/storage/index.js'
import { Waits } from '../../1-base/waits.js'

/** The interval between checks that the other owners are up. */
const CHECK_MS = 1_000
/**
 * The pause before the next repair. It doubles each time, so that a dying disk is not refilled without end. It begins
 * short, because with N = 2 all listings fail meanwhile, and begins anew once the disk has been sound for a while.
 */
const BACKOFF_MS = 5_000
const MAX_BACKOFF_MS = 3_600_000
/** The shortest interval between checks of all tables after reads have found damage. */
const SEARCH_MS = 60_000

const HAS_OTHER_COPIES: Failure = {
  status: 'error',
  code: 'BAD_PARAM',
  message:
    'Other members hold the same keys, and this node repairs itself once they are up; nothing was changed.',
}
const BEYOND_REPAIR: Failure = {
  status: 'error',
  code: 'STORAGE_DAMAGED',
  message:
    'The damage cannot be repaired; the log of the node says why. Start it on an empty directory, keep the old one, and restore a backup.',
}
const BUSY: Failure = {
  status: 'error',
  code: 'NOT_READY',
  message: 'The storage of this node is being repaired or takes no writes; nothing was changed.',
}
const GOES_ON: Failure = {
  status: 'error',
  code: 'TIMEOUT',
  message: 'The repair goes on; "rotunda doctor" shows when it has ended.',
  reason: 'see-doctor',
}

/** The repairs of this process. It outlasts the start that follows each of them. */
export class RepairHistory {
  repairs = 0
  nextMs = 0
  /** `tablesRepaired` before the last attempt, unless that failed for a cause that may pass. */
  repairedBefore: number | undefined
}

type Done = (outcome: Repaired | Failure) => void

interface TableRepairDeps {
  readonly history: RepairHistory
  readonly clock: Clock
  readonly log: Log
  readonly guard: StorageGuard
  readonly membership: Membership
  readonly peers: { isUp(id: string): boolean }
  readonly canRepair: boolean
  /** True while this member's refill may be copying rows from an owner that serves it. */
  isCopying(member: string): boolean
}

export class TableRepair implements Service {
  /** The operator who waits for a repair. */
  readonly waits = new Waits<{ deadlineMs: number; done: Done }>(({ done }) => done(GOES_ON))
  readonly #deps: TableRepairDeps
  #searchMs = 0
  /** Tables are checked once after startup. On a node that serves no listings, nothing else may scan for weeks. */
  #hasSearched = false
  #rowsDamaged: number
  #waits = false
  /** The members whose present refill this node has refused because of its damage. */
  readonly #refused = new Set<string>()

  constructor(deps: TableRepairDeps) {
    this.#deps = deps
    this.#rowsDamaged = deps.guard.stats.rowsDamaged
  }

  /** Call when a peer's request fails because this node cannot scan. */
  holdsUp(peer: string): void {
    if (this.#isRefilling(peer)) this.#refused.add(peer)
  }

  #isRefilling(peer: string): boolean {
    const { membership, peers } = this.#deps
    return peers.isUp(peer) && factsOf(membership.state, peer)?.incomplete === true
  }

  /** Gives up the unreadable rows of an only copy. Answers when the database is open again. */
  begin(deadlineMs: number, done: Done): void {
    const { guard, membership, clock, canRepair } = this.#deps
    if (guard.state !== 'open' || this.waits.all.length > 0) return done(BUSY)
    if (guard.stats.tablesDamaged === 0) return done({ status: 'ok', tables: 0 })
    if (membership.ring.n > 1) return done(HAS_OTHER_COPIES)
    if (!canRepair) return done(BEYOND_REPAIR)
    this.waits.add({ deadlineMs, done })
    this.#repair(clock.monotonicMs())
  }

  /** The database was reopened after a loss, which every repair is. */
  ended({ repairError }: ReopenReport): void {
    const { guard, history } = this.#deps
    const tables = guard.stats.tablesRepaired - (history.repairedBefore ?? 0)
    if (repairError === undefined) return this.#answer(tables > 0 ? { status: 'ok', tables } : BEYOND_REPAIR)
    history.repairedBefore = undefined
    const message = `The repair has stopped (${repairError}). Remove that cause, and repair again.`
    this.#answer({ status: 'error', code: 'NOT_READY', message })
  }

  #answer(outcome: Repaired | Failure): void {
    for (const { done } of this.waits.take()) done(outcome)
  }

  tick(nowMs: number): void {
    const { guard, log, canRepair, isCopying, history } = this.#deps
    const { tablesDamaged, rowsDamaged } = guard.stats
    for (const peer of this.#refused)
      if (tablesDamaged === 0 || !this.#isRefilling(peer)) this.#refused.delete(peer)
    if (!canRepair || guard.state !== 'open') return
    if (tablesDamaged === 0) {
      this.#waits = false
      if (nowMs >= history.nextMs + MAX_BACKOFF_MS) history.repairs = 0
      const isDue = !this.#hasSearched || rowsDamaged > this.#rowsDamaged
      if (isDue && nowMs >= this.#searchMs) this.#search(nowMs, rowsDamaged)
      return
    }
    const holdsUpRefill = [...this.#refused].some((peer) => !isCopying(peer))
    // Damage beyond repair is tried again only for a refill, because every attempt marks this node as having lost rows.
    const isHopeless = history.repairedBefore === guard.stats.tablesRepaired && !holdsUpRefill
    if (isHopeless || nowMs < history.nextMs) return
    history.nextMs = nowMs + CHECK_MS
    if (this.#canBeSpared(holdsUpRefill)) this.#repair(nowMs)
    else if (!this.#waits) {
      this.#waits = true
      log.info('mending-waits', {
        reason: 'reads need this node until the other owners of its keys are here',
      })
    }
  }

  /** Any scan fails if the engine knows of a damaged table. The first one also verifies a small database whole. */
  #search(nowMs: number, rowsDamaged: number): void {
    // The check after startup does not delay one for damage.
    if (this.#hasSearched) this.#searchMs = nowMs + SEARCH_MS
    this.#hasSearched = true
    this.#rowsDamaged = rowsDamaged
    this.#deps.guard.scan({ from: NOTHING, maxRows: 1, maxBytes: 1 }, () => {})
  }

  /**
   * True if the other owners make a quorum for all of this node's keys, or this node already counts for no reads.
   * Waiting does not help for an owner that is removed, or while a refill waits for this node.
   */
  #canBeSpared(holdsUpRefill: boolean): boolean {
    const { membership, peers } = this.#deps
    const { ring, self, state, own } = membership
    const gone = removed(state)
    const isSound = (id: string) => peers.isUp(id) && (holdsUpRefill || !factsOf(state, id)?.incomplete)
    const holdsUpMove = [...ring.moving.keys()].some((partition) => ring.holders[partition]!.includes(self))
    return ring.owners.every((owners) => {
      if (!owners.includes(self)) return true
      const others = owners.filter((owner) => owner !== self && !gone.includes(owner))
      if (others.length === 0) return holdsUpMove
      return own.incomplete || others.filter(isSound).length >= Math.min(quorum(ring.n), others.length)
    })
  }

  #repair(nowMs: number): void {
    const { guard, history, log } = this.#deps
    history.nextMs = nowMs + backoffMs(history.repairs++, BACKOFF_MS, MAX_BACKOFF_MS)
    guard.write(guard.recordsToKeep('table'), (fault) => {
      if (fault === undefined && guard.state === 'open') {
        history.repairedBefore = guard.stats.tablesRepaired
        guard.repair()
      } else {
        log.warn('mending-put-off', { reason: fault?.message ?? 'the storage is fenced' })
        this.#answer(BUSY)
      }
    })
  }
}

const NOTHING = new Uint8Array(0)
