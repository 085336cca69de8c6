/**
 * Finds the rows whose expired values this node should propose to remove. They leave the disks in two steps:
 *
 *   1. In a round like that of tombstone GC, the members (attendance.ts) confirm that they hold nothing newer of the key, not
 *      even a hint with a touch, and that the end is past as far as each can tell. Rows and hints then lose those versions.
 *   2. A row without any value is left to tombstone GC, which needs no clock, and every member.
 *
 * The first owner that takes part proposes a key when the cursor of the expiry index reaches it. What is left behind the cursor
 * (the key was busy, its partition moved, its end was in doubt, the first owner has no entry or has just started) is proposed by
 * any owner after a rewind. A former owner's copy may be one that no owner proposes, so it then goes to the owners.
 */

import { limits } from '../../../common/limits.js'
import { decodeObject, digestOf, earliestExpiryMs, liveCount } from '../../../kernel/index.js'
import type { Governor } from '../../../protocol/background/governor.js'
import { needsDeleteRecord } from '../../../protocol/documents/deletes/missed-deletes.js'
import { withoutEnded } from '../../../protocol/documents/shared-expiry.js'
import { removalOf } from '../../../protocol/hints/expiry.js'
import { type Membership, resolvesNewest } from '../../../protocol/membership/membership.js'
import { type Cadence, untilNextTurnMs } from '../../../protocol/tombstone-gc/cadence.js'
import { ExpiryClock } from '../../../protocol/tombstone-gc/expiry-clock.js'
import type { GcCandidate } from '../../../protocol/tombstone-gc/round.js'
import { Urgency } from '../../../protocol/tombstone-gc/urgency.js'
import { indexedExpiryMs } from '../../1-base/storage/format.js'
import type { StorageGuard } from '../../1-base/storage/index.js'
import type { ExpiryEntry } from '../../2-local/replica/expiry-index.js'
import { type LocalRow, type Replica, readEach } from '../../2-local/replica/replica.js'
import type { ClusterClock } from '../../3-cluster/time/cluster-clock.js'

export interface ExpiredRowsDeps {
  readonly clock: ClusterClock
  readonly guard: StorageGuard
  readonly membership: Membership
  readonly replica: Replica
  readonly governor: Governor
  /** See `Cleanup.dropExpired`. */
  dropUnowned(
    row: { rowKey: Uint8Array; object: Uint8Array },
    without: readonly string[],
    done: () => void,
  ): void
  /** True if a transaction holds the key. That hold is then seen to, since its coordinator may be dead. */
  awaitsHold(rowKey: Uint8Array, object: Uint8Array): boolean
  /** The pause after a round has failed. */
  readonly everyMs: number
  /** See `limits.expiryGraceMs`. */
  readonly expiryGraceMs: number
}

/** Pauses between two rewinds: a minute by default. */
const REWIND_EVERY = 12
/** Entries of the index that cost as much to read as a client's request. */
const ENTRIES_PER_UNIT = 64

/** The size of a removed version in a `removalAsk`. */
const VERSION_BYTES = 30

export class ExpiredRows {
  readonly #deps: ExpiredRowsDeps
  readonly #clock: ExpiryClock
  readonly #urgency = new Urgency()
  #nextMs = 0
  #rewindMs = 0
  /** Any owner may propose entries that end by this time: the first owner has had its turn. */
  #anyOwnerUntilMs = 0
  /** How far the cursor had come at the last rewind. */
  #passedMs = 0
  /** The last entry of the proposal under way. */
  #last: ExpiryEntry | undefined
  /** A turn removes what was due at its start. If it took in later values, it would go on for ever in tiny rounds. */
  #turn: { readonly pastMs: number; readonly nextMs: number } | undefined
  readonly #cadence: () => Cadence

  constructor(deps: ExpiredRowsDeps, cadence: () => Cadence) {
    this.#cadence = cadence
    this.#deps = deps
    this.#clock = new ExpiryClock(deps.expiryGraceMs)
  }

  /** Values that end at this wall time or before may be removed, as far as this node can tell. */
  pastMs(): number {
    const { clock } = this.#deps
    this.#clock.tick(clock.monotonicMs(), clock.wallMs(), clock.earliestMs())
    return this.#clock.pastMs
  }

  /** Another node may have values removed that end at this wall time or before. */
  agreedMs(): number {
    this.pastMs()
    return this.#clock.agreedMs
  }

  /** How long the next entry has been waiting beyond the grace period and the interval of rounds. */
  get lagMs(): number {
    const { nextExpiryMs } = this.#deps.replica.expiryIndex
    const { pastMs, doubtedBeforeMs } = this.#clock
    const dueMs = Math.max(nextExpiryMs, doubtedBeforeMs) + this.#cadence().intervalMs
    return nextExpiryMs === 0 ? 0 : Math.max(0, pastMs - dueMs)
  }

  /** True if `find` may find something. Call it at every tick. */
  isDue(nowMs: number): boolean {
    const { guard, membership, replica } = this.#deps
    const { expiryIndex } = replica
    const pastMs = this.pastMs()
    if (expiryIndex.isUsed) {
      const added = expiryIndex.newEntries / membership.ring.n
      this.#urgency.tick(nowMs, { lagMs: this.lagMs, added, isFull: guard.refusal(false) === 'full' })
    }
    return (
      nowMs >= this.#nextMs && pastMs >= 0 && (expiryIndex.nextExpiryMs <= pastMs || this.#rewinds(nowMs))
    )
  }

  /**
   * Finds up to `maxKeys` keys for a round. If it finds any, `finished` must follow. `without` is that of the round's task.
   */
  find(
    maxKeys: number,
    without: readonly string[] | undefined,
    done: (keys: readonly GcCandidate[]) => void,
  ): void {
    const { replica, membership, clock } = this.#deps
    const pastMs = this.pastMs()
    this.#turn ??= { pastMs, nextMs: clock.monotonicMs() + untilNextTurnMs(this.#cadence(), clock.wallMs()) }
    replica.expiryIndex.read(
      Math.min(pastMs, this.#turn.pastMs),
      Math.ceil(maxKeys) * membership.ring.n,
      (due) => {
        this.spend(1 + due.length / ENTRIES_PER_UNIT)
        const { doubtedBeforeMs } = this.#clock
        if (due.length > 0 && due[0]!.expiryMs < doubtedBeforeMs) {
          replica.expiryIndex.skip(doubtedBeforeMs)
          return done([])
        }
        const mine = this.#choose(due, maxKeys, without ?? [])
        const keys: GcCandidate[] = []
        let [bytes, open] = [0, 1]
        const closed = () => {
          if (--open > 0) return
          if (keys.length === 0) this.finished(true)
          done(keys)
        }
        readEach(
          this.#deps,
          mine.map(({ rowKey }) => rowKey),
          {
            kind: 'reaping',
            each: (row, index) => {
              const key = this.#candidate(mine[index]!, row, pastMs, without)
              if (key === undefined) return true
              if (key === 'unowned') {
                open++
                bytes += row.object!.length
                this.spend(1)
                this.#deps.dropUnowned({ rowKey: mine[index]!.rowKey, object: row.object! }, without!, closed)
              } else keys.push(key)
              const removal = key === 'unowned' ? undefined : key.removal
              if (removal !== undefined)
                bytes += removal.left.length + removal.versions.length * VERSION_BYTES
              if (bytes < limits.gcKeyBytes) return true
              this.#last = mine[index]
              return false
            },
            done: closed,
          },
        )
      },
    )
  }

  /** The round is over. If a member stopped it, the same keys are proposed again after a pause. */
  finished(allAnswered: boolean): void {
    const last = this.#last
    this.#last = undefined
    if (allAnswered && last !== undefined) this.#deps.replica.expiryIndex.pass(last)
    else this.pause(allAnswered ? this.#turn?.nextMs : undefined)
  }

  /** True if removal lags, and runs faster than the governor would let it. */
  get isUrgent(): boolean {
    return this.#urgency.value > 1 && this.rateLimit > this.#deps.governor.rateLimit
  }

  /** Units a second for all rounds: the governor's limit, or more while removal lags. */
  get rateLimit(): number {
    return Math.max(this.#deps.governor.rateLimit, this.#urgency.value * limits.background.least)
  }

  /** Pays for work at `rateLimit`. */
  spend(units: number): void {
    const { governor } = this.#deps
    // The governor's limit is 0 during a probe.
    governor.spend(
      'reaping',
      (units * Math.max(governor.rateLimit, limits.background.least)) / this.rateLimit,
    )
  }

  /** Backs off while a member is missing. The first entry is still read, so that `lagMs` tells how long it has waited. */
  blocked(): void {
    const { expiryIndex } = this.#deps.replica
    this.pause()
    if (expiryIndex.nextExpiryMs === 0) expiryIndex.read(0, 1, () => {})
  }

  /** Backs off when nothing can be removed. */
  pause(untilMs?: number): void {
    const nowMs = this.#deps.clock.monotonicMs()
    this.#turn = undefined
    this.#nextMs = untilMs ?? nowMs + this.#deps.everyMs
    this.#rewinds(nowMs)
  }

  /** Rewinds the index if it is time. True if there is something to read then. */
  #rewinds(nowMs: number): boolean {
    const { replica, everyMs } = this.#deps
    if (nowMs < this.#rewindMs) return false
    this.#rewindMs = nowMs + REWIND_EVERY * everyMs
    this.#anyOwnerUntilMs = this.#passedMs
    this.#passedMs = replica.expiryIndex.rewind()
    return replica.expiryIndex.nextExpiryMs === 0
  }

  /** The entries that are this node's to look at, as many as fit into a round. */
  #choose(due: readonly ExpiryEntry[], maxKeys: number, without: readonly string[]): ExpiryEntry[] {
    const { ring, self } = this.#deps.membership
    const mine: ExpiryEntry[] = []
    let bytes = 0
    for (const entry of due) {
      if (mine.length >= maxKeys || bytes >= limits.gcKeyBytes) break
      this.#last = entry
      const first = ring.ownersOf(entry.rowKey).find((owner) => !without.includes(owner))
      if (entry.expiryMs > this.#anyOwnerUntilMs && first !== self) continue
      mine.push(entry)
      bytes += entry.rowKey.length
    }
    return mine
  }

  #candidate(
    entry: ExpiryEntry,
    { object, known, incomplete }: LocalRow,
    pastMs: number,
    without: readonly string[] | undefined,
  ): GcCandidate | 'unowned' | undefined {
    const { replica, membership } = this.#deps
    const { rowKey } = entry
    if (!known || incomplete || replica.isBusy(rowKey)) return undefined
    const firstExpiryMs = object === undefined ? 0 : earliestExpiryMs(object)
    if (object === undefined || indexedExpiryMs(firstExpiryMs) !== entry.expiryMs) {
      replica.expiryIndex.correct(entry, firstExpiryMs)
      return undefined
    }
    const { ring, self } = membership
    const owners = ring.holdersOf(rowKey)
    if (!owners.includes(self)) {
      const cleanupWaits = owners.some((owner) => without?.includes(owner))
      return cleanupWaits && liveCount(withoutEnded(object, pastMs, false)) === 0 ? 'unowned' : undefined
    }
    if (this.#deps.awaitsHold(rowKey, object)) return undefined
    const { siblings } = decodeObject(object)
    if (needsDeleteRecord(siblings, pastMs, Boolean(without?.length))) return undefined
    let lastExpiryMs = firstExpiryMs
    for (const { expiryMs = 0 } of siblings)
      if (expiryMs <= pastMs) lastExpiryMs = Math.max(lastExpiryMs, expiryMs)
    const expiry = { expiryMs: lastExpiryMs, newest: resolvesNewest(membership, rowKey) }
    const removal = without && removalOf(object, expiry)
    return { rowKey, isLive: true, digest: digestOf(object), owners, expiry, removal }
  }
}
