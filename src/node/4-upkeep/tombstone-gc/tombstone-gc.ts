/**
 * The tombstone GC service. It runs rounds for the keys whose first owner this node is, within the background rate
 * limit. It also answers other members' rounds and reports the members that block GC. Rounds that remove expired
 * values (expiry/expired-rows.ts) alternate with the others.
 */

import { limits } from '../../../common/limits.js'
import { digestOf, liveCount } from '../../../kernel/index.js'
import type { Log } from '../../../ports/log.js'
import type { Random } from '../../../ports/random.js'
import type { Trees } from '../../../protocol/anti-entropy/trees.js'
import { clockBallot, floorOf, mayForget } from '../../../protocol/atomic/floor.js'
import { isAtomicRowKey } from '../../../protocol/atomic/key-space.js'
import { promiseIn } from '../../../protocol/atomic/register.js'
import type { Governor } from '../../../protocol/background/governor.js'
import type { Effect, Input } from '../../../protocol/effects.js'
import { isOnlyVersionExpired } from '../../../protocol/hints/expiry.js'
import { presentMembers } from '../../../protocol/membership/state.js'
import { mayLeaveOut, Patience, RecentBlockers } from '../../../protocol/tombstone-gc/attendance.js'
import { type Cadence, cadenceOf, untilNextTurnMs } from '../../../protocol/tombstone-gc/cadence.js'
import type { GcHistory } from '../../../protocol/tombstone-gc/history.js'
import {
  flushBarrier,
  type GcCandidate,
  type GcEffect,
  type GcOutcome,
  type GcRefusal,
  GcRound,
} from '../../../protocol/tombstone-gc/round.js'
import type { NodeOptions } from '../../1-base/options.js'
import type { MessageHandlers, PeerUnavailable, Service } from '../../1-base/service.js'
import { type LocalRow, readEach } from '../../2-local/replica/replica.js'
import type { Tombstone } from '../../2-local/replica/tombstones.js'
import type { ClusterClock } from '../../3-cluster/time/cluster-clock.js'
import { ExpiredRows, type ExpiredRowsDeps } from '../expiry/expired-rows.js'
import { GcResponder, type GcResponderDeps } from './gc-responder.js'

/** A page of the search for tombstones costs as much as one of a tree scan. It spends that budget, to starve no round. */
const SCAN_UNITS = 8
/** A round costs reads on every member and drops on the owners. For scale, a put is one write on each owner. */
const READS_PER_UNIT = 8
const DROPS_PER_UNIT = 2
/** Keys in a batch of drops at the lowest rate limit. More at once would slow clients. */
const MIN_KEYS = 32
/** Batches in a round, and the share of a second's rate limit that one of them may use. */
const NORMAL_ROUND = { batches: 1, share: 1 / 8 }
/** While removal lags, many small batches share the two dozen messages of a round. */
const URGENT_ROUND = { batches: 8, share: 1 / 16 }
/** A member that has stopped a round for expired values is left out for this many intervals: a minute by default. */
const LEFT_OUT_FOR = 12

export interface TombstoneGcDeps
  extends Omit<GcResponderDeps, 'batchKeys' | 'gatherMs' | 'flush' | 'now' | 'pastMs' | 'history'>,
    Pick<ExpiredRowsDeps, 'dropUnowned' | 'awaitsHold'> {
  readonly clock: ClusterClock
  readonly random: Random
  readonly log: Log
  readonly peers: { isUp(id: string): boolean }
  readonly governor: Governor
  readonly trees: Pick<Trees, 'stale' | 'isEmpty' | 'shape'>
  /** The mean interval between rounds in a small cluster; 0 = this node starts none. */
  readonly everyMs: number
  /** The least age of a tombstone before it is collected. */
  readonly afterMs: number
  /** How long a live row must be unchanged before its version vector is pruned. */
  readonly pruneAfterMs: number
  /** See `limits.atomicRestMs`. The floor is raised at most twice in this time. */
  readonly atomicRestMs: number
  raiseFloor(floor: number): void
  /** See `limits.expiryGraceMs`. */
  readonly expiryGraceMs: number
  /** See `limits.expiryPatienceMs`. */
  readonly expiryPatienceMs: number
  readonly minFreeBytes: number
  /** The GC history at start. */
  readonly begun: GcHistory
  perform(effect: Extract<Effect, { kind: 'send' }>): void
}

/** A member that blocks tombstone GC, and why. */
export interface StoppedBy {
  readonly member: string
  readonly reason: 'away' | 'silent' | 'rebuilding' | 'restarted' | 'unavailable'
}

/** A member that blocks the removal of expired values. `clock`: they have not expired by its clock. */
export interface ExpiryStoppedBy {
  readonly member: string
  readonly reason: StoppedBy['reason'] | 'clock'
}

interface Flushing {
  readonly without: readonly string[]
  readonly callers: ((complete: boolean) => void)[]
}

export class TombstoneGc implements Service {
  readonly task = 'reaping'
  /** Requests from the coordinator of a round, which may be this node. */
  readonly handlers: MessageHandlers = {
    gcAsk: (from, message) => this.#responder.ask(from, message),
    expiryAsk: (from, message) => this.#responder.ask(from, message),
    removalAsk: (from, message) => this.#responder.ask(from, message),
    gcAgree: (from, message) => this.#responder.agree(from, message),
    gcDrop: (from, message) => this.#responder.drop(from, message),
  }
  readonly counts = { rounds: 0, stopped: 0, collected: 0, pruned: 0, expired: 0 }
  readonly expiredRows: ExpiredRows
  readonly #deps: TombstoneGcDeps
  readonly #responder: GcResponder
  #round: GcRound | undefined
  #readingCandidates = false
  #isFlushing = false
  /** Callers that came during a flush. Their messages may be behind it, so they need the next one. */
  readonly #flushNext: Flushing[] = []
  #nextMs = 0
  /** When this node last looked for tombstones that are due. */
  #lookedMs = 0
  /** The highest promise that keeps a row of an atomic key from its round, and when the floor may be raised again. */
  #neededFloor = 0
  #floorAgainMs = 0
  /** Expired values wait for a round. */
  #hasExpired = false
  /** Expired values had the last turn. */
  #wasExpiry = false
  #stoppedBy: readonly StoppedBy[] = []
  #expiryStoppedBy: readonly ExpiryStoppedBy[] = []
  readonly #blockers: RecentBlockers<StoppedBy>
  readonly #patience: Patience
  readonly #history: GcHistory

  constructor(deps: TombstoneGcDeps) {
    this.#deps = deps
    this.#history = deps.begun
    const { clock, guard, membership, conversations, replica, reads, reply, progress } = deps
    this.expiredRows = new ExpiredRows(deps, () => this.#cadence)
    this.#blockers = new RecentBlockers(LEFT_OUT_FOR * deps.everyMs)
    this.#patience = new Patience(deps.expiryPatienceMs)
    this.#responder = new GcResponder({
      guard,
      membership,
      conversations,
      replica,
      trees: deps.trees,
      reads,
      reply,
      progress,
      isRemembered: deps.isRemembered,
      now: () => clock.monotonicMs(),
      batchKeys: () => this.#sizes.batchKeys,
      gatherMs: () => this.#cadence.gatherMs,
      pastMs: () => this.expiredRows.agreedMs(),
      history: () => this.#history,
      flush: (without, done) => this.#flushAll({ without, callers: [done] }),
    })
    this.#responder.saveHistory(this.#history, () => {})
  }

  /** The record of keys that this node has confirmed. */
  get history(): GcHistory {
    return this.#history
  }

  /** The members that blocked the last attempt to collect this node's tombstones. */
  get stoppedBy(): readonly StoppedBy[] {
    return this.#deps.replica.tombstones.count > 0 ? this.#stoppedBy : []
  }

  /** The members that expired values wait for. */
  get expiryStoppedBy(): readonly ExpiryStoppedBy[] {
    return this.leftOut === undefined ? this.#absent() : this.#expiryStoppedBy
  }

  /** The members without which expired values are removed now; undefined if too many are missing for that. */
  get leftOut(): readonly StoppedBy[] | undefined {
    const { membership, clock } = this.#deps
    const absent = this.#absent()
    const isAbsent = ({ member }: StoppedBy) => absent.some((one) => one.member === member)
    const all = [...absent, ...this.#blockers.at(clock.monotonicMs()).filter((one) => !isAbsent(one))]
    return [all, absent].find((members) => {
      const ids = members.map(({ member }) => member)
      if (ids.includes(membership.self)) return false
      const { state, ring } = membership
      return mayLeaveOut(state, ring, ids) || this.#patience.mayLeaveOut(ring, ids)
    })
  }

  get isBusy(): boolean {
    return this.#round !== undefined || this.#isFlushing || this.#hasExpired || this.#responder.isGathering
  }

  readonly idsInUse = () => (this.#round === undefined ? [] : [this.#round.task.id])

  owns(id: number): boolean {
    return this.#round?.task.id === id
  }

  step(_: number, input: Input): void {
    this.#run((round, out) => round.step(input, out))
  }

  away(input: PeerUnavailable): void {
    this.#run((round, out) => round.step(input, out))
  }

  dropFinished(ticket: number, gone: boolean): void {
    this.#responder.dropFinished(ticket, gone)
  }

  /** Abandons the round, whose answers were given under the old membership. */
  adopted(): void {
    this.#run((round, out) => round.abandon(out))
  }

  tick(nowMs: number): void {
    const { replica, everyMs, governor, trees } = this.#deps
    replica.gcWatchList.tick(nowMs)
    this.#responder.tick(nowMs)
    this.#run((round, out) => round.tick(nowMs, out))
    if (everyMs === 0) return
    this.#patience.tick(
      nowMs,
      this.#absent().map(({ member }) => member),
      this.#roomBytes,
    )
    replica.tombstones.tick(
      nowMs,
      () => trees.stale === 0 && governor.take('trees', SCAN_UNITS),
      this.#isMine,
    )
    if (this.#round !== undefined || this.#readingCandidates) return
    this.#hasExpired = this.expiredRows.isDue(nowMs)
    if (!governor.may('reaping')) return
    const isDue = nowMs >= this.#nextMs || (this.#isShortOfRoom && nowMs >= this.#lookedMs + everyMs)
    const hasTombstones = isDue && replica.tombstones.count + replica.tombstones.prunable > 0
    // Expiry makes tombstones. They go first once their table is half full, because an overflow costs writes to the disk.
    const yields = hasTombstones && (this.#wasExpiry || replica.tombstones.isAboutToOverflow)
    this.#wasExpiry = this.#hasExpired && !yields
    if (this.#wasExpiry) return this.#beginExpiry()
    if (!hasTombstones) return
    this.#lookedMs = nowMs
    this.#nextMs = nowMs + this.#pauseMs()
    this.#begin()
  }

  get #cadence(): Cadence {
    const { everyMs, membership } = this.#deps
    return cadenceOf(everyMs, presentMembers(membership.state).length)
  }

  /** Where rounds share no flush, jitter keeps them out of step. It is drawn only when there is work. */
  #pauseMs(): number {
    const { clock, random } = this.#deps
    const cadence = this.#cadence
    if (cadence.gatherMs > 0) return untilNextTurnMs(cadence, clock.wallMs())
    return cadence.intervalMs * (0.5 + random.below(1024) / 1024)
  }

  /** The table of tombstones is half full, or others wait on the disk. It cannot wait for a stretched interval then. */
  get #isShortOfRoom(): boolean {
    const { tombstones } = this.#deps.replica
    return tombstones.isAboutToOverflow || !tombstones.isComplete
  }

  get #roomBytes(): number {
    const { guard, minFreeBytes } = this.#deps
    const { freeBytes } = guard.stats
    return freeBytes < 0 ? Number.POSITIVE_INFINITY : freeBytes - minFreeBytes
  }

  readonly #isMine = (rowKey: Uint8Array): boolean => {
    const { ring, self } = this.#deps.membership
    return ring.ownersOf(rowKey)[0] === self
  }

  #begin(): void {
    const { replica, membership, guard, afterMs, pruneAfterMs, atomicRestMs } = this.#deps
    if (guard.state !== 'open' || !membership.confirmed) return
    // A round with a member that hangs would keep expired values waiting until its deadline.
    this.#stoppedBy = this.leftOut ?? this.#absent()
    if (this.#stoppedBy.length > 0) return
    if (this.#raisesFloor()) return
    const ages = { afterMs, pruneAfterMs, atomicRestMs }
    const due = replica.tombstones.due({ ...ages, maxKeys: this.#sizes.roundKeys }, this.#isMine)
    if (due.length === 0) {
      if (replica.tombstones.isWalking) this.#nextMs = 0
      return
    }
    this.#readingCandidates = true
    const keys: GcCandidate[] = []
    readEach(
      this.#deps,
      due.map(({ rowKey }) => rowKey),
      {
        kind: 'reaping',
        each: (row, index) => void keys.push(...this.#candidate(due[index]!, row)),
        done: () => {
          this.#readingCandidates = false
          if (keys.length > 0) this.#startRound(keys)
        },
      },
    )
  }

  /**
   * A new floor stops the rounds of all members. So it goes up to the clock, which also covers the tombstones that
   * others will propose next.
   */
  #raisesFloor(): boolean {
    const { membership, clock, atomicRestMs, raiseFloor } = this.#deps
    const nowMs = clock.monotonicMs()
    if (this.#neededFloor === 0 || nowMs < this.#floorAgainMs) return false
    const needed = this.#neededFloor
    this.#neededFloor = 0
    if (needed <= floorOf(membership.latest)) return false
    this.#floorAgainMs = nowMs + atomicRestMs / 2
    raiseFloor(Math.max(needed, clockBallot(clock.wallMs())))
    return true
  }

  #beginExpiry(): void {
    const { membership, guard } = this.#deps
    const isPossible = guard.state === 'open' && membership.confirmed
    if (!isPossible) return this.expiredRows.pause()
    const { leftOut } = this
    if (leftOut === undefined) return this.expiredRows.blocked()
    const without = leftOut.map(({ member }) => member)
    this.#readingCandidates = true
    this.expiredRows.find(this.#sizes.roundKeys, without, (keys) => {
      this.#readingCandidates = false
      if (keys.length > 0) this.#startRound(keys, without)
    })
  }

  get #sizes(): { readonly batchKeys: number; readonly roundKeys: number } {
    const { isUrgent, rateLimit } = this.expiredRows
    const { batches, share } = isUrgent ? URGENT_ROUND : NORMAL_ROUND
    const batchKeys = Math.ceil(Math.max(MIN_KEYS, rateLimit * share))
    // In a large cluster, the messages of a round cost more than its keys.
    const roundKeys =
      this.#cadence.gatherMs > 0 ? limits.gcKeys : Math.min(limits.gcKeys, batches * batchKeys)
    return { batchKeys, roundKeys }
  }

  /** Members that are down or rebuilding, and would stop any round. */
  #absent(): StoppedBy[] {
    const { membership, peers } = this.#deps
    return presentMembers(membership.state).flatMap(({ id, incomplete }) => {
      const isHere = id === membership.self || peers.isUp(id)
      if (isHere && !incomplete) return []
      return [{ member: id, reason: isHere ? 'rebuilding' : 'away' }]
    })
  }

  #candidate(tombstone: Tombstone, { object, known, incomplete }: LocalRow): GcCandidate[] {
    const { replica, membership } = this.#deps
    if (!replica.tombstones.has(tombstone)) return []
    if (object !== undefined && isAtomicRowKey(tombstone.rowKey) && !mayForget(membership.state, object)) {
      if (liveCount(object) > 0) replica.tombstones.forget(tombstone.rowKey)
      else if (this.#deps.awaitsHold(tombstone.rowKey, object)) tombstone.sinceMs = replica.tombstones.nowMs
      else this.#neededFloor = Math.max(this.#neededFloor, promiseIn(object))
      return []
    }
    tombstone.sinceMs = replica.tombstones.nowMs
    if (!known || incomplete) return []
    if (object === undefined || replica.tombstones.kindOf(object) === undefined) {
      replica.tombstones.forget(tombstone.rowKey)
      return []
    }
    const digest = digestOf(object)
    const { rowKey, isLive } = tombstone
    const skipsHistory = isOnlyVersionExpired(object)
    return [{ rowKey, isLive, digest, skipsHistory, owners: membership.ring.holdersOf(rowKey) }]
  }

  #startRound(keys: readonly GcCandidate[], without?: readonly string[]): void {
    const { membership, conversations, clock } = this.#deps
    const id = conversations.nextId()
    const members = this.#membersWithout(without ?? [])
    const deadlineMs = clock.monotonicMs() + limits.gcRoundMs
    const { self, digest: state } = membership
    this.#round = new GcRound({ id, self, members, without, state, keys, deadlineMs })
    this.counts.rounds++
    this.expiredRows.spend(1 + keys.length / READS_PER_UNIT)
    this.#run((round, out) => round.start(out))
  }

  #membersWithout(without: readonly string[]): string[] {
    return presentMembers(this.#deps.membership.state).flatMap(({ id }) => (without.includes(id) ? [] : [id]))
  }

  #run(step: (round: GcRound, out: GcEffect[]) => void): void {
    const out: GcEffect[] = []
    if (this.#round !== undefined) step(this.#round, out)
    for (const effect of out) {
      if (effect.kind === 'send') this.#deps.perform(effect)
      else if (this.#wasExpiry) this.#expiryEnded(effect.outcome)
      else this.#ended(effect.outcome)
    }
  }

  #expiryEnded({ collected, stoppedBy }: GcOutcome): void {
    const { replica, clock } = this.#deps
    const hadAll = (this.#round?.task.without ?? []).length === 0
    this.#round = undefined
    this.#expiryStoppedBy = stoppedBy.map(({ member, reason }) => {
      return { member, reason: reason === 'refused' ? 'clock' : reasonOf(reason) }
    })
    // Other reasons pass by themselves, or must be waited for, like a slow clock.
    const blockers = stoppedBy
      .filter(({ reason }) => reason === 'silent' || reason === 'unavailable')
      .map(({ member, reason }) => ({ member, reason: reasonOf(reason) }))
    if (blockers.length > 0) this.#blockers.set(blockers, clock.monotonicMs())
    this.counts.expired += collected.length
    this.expiredRows.spend(collected.length / DROPS_PER_UNIT)
    if (stoppedBy.length > 0) this.#reportStopped(stoppedBy)
    this.expiredRows.finished(stoppedBy.length === 0)
    // Without all members tombstone GC cannot catch up, so there is nothing to wait for.
    if (hadAll && replica.tombstones.isAboutToOverflow) this.expiredRows.pause()
  }

  #ended({ collected, stoppedBy }: GcOutcome): void {
    const { log, replica } = this.#deps
    const keys = this.#round?.task.keys ?? []
    const pruned = collected.filter((index) => keys[index]?.isLive === true).length
    this.#round = undefined
    this.#stoppedBy = stoppedBy.map(({ member, reason }) => ({ member, reason: reasonOf(reason) }))
    this.counts.collected += collected.length - pruned
    this.counts.pruned += pruned
    this.expiredRows.spend(collected.length / DROPS_PER_UNIT)
    if (stoppedBy.length > 0) this.#reportStopped(stoppedBy)
    else if (collected.length > 0) {
      log.debug('reaped', { keys: collected.length })
      // Tombstones that have come of age during the round are too few for another one.
      if (replica.tombstones.isWalking) this.#nextMs = 0
    }
  }

  #reportStopped(stoppedBy: GcOutcome['stoppedBy']): void {
    this.counts.stopped++
    const by = stoppedBy.map(({ member, reason }) => `${member}: ${reason}`)
    this.#deps.log.debug('reaping-stopped', { by: by.join(', ') })
  }

  /**
   * Runs one flush at a time. Callers that come during it share a later one, if they leave out the same members. With a
   * flush for each, rounds could arrive faster than a far site answers, and the queue would grow without end.
   */
  #flushAll(flushing: Flushing): void {
    if (this.#isFlushing) {
      const alike = this.#flushNext.find(({ without }) => without.join() === flushing.without.join())
      if (alike === undefined) this.#flushNext.push(flushing)
      else alike.callers.push(...flushing.callers)
      return
    }
    const { membership, conversations, clock, progress } = this.#deps
    const others = this.#membersWithout([membership.self, ...flushing.without])
    // The barrier also shows that all have heard this node's GC mark.
    progress.tell(others)
    const nowMs = clock.monotonicMs()
    this.#isFlushing = true
    conversations.begin(
      flushBarrier(conversations.nextId(), others, nowMs + limits.gcFlushMs),
      nowMs,
      (asked) => {
        const next = this.#flushNext.splice(0)
        this.#isFlushing = false
        for (const done of flushing.callers)
          done(asked.status === 'ok' && asked.answers.size === others.length)
        for (const one of next) this.#flushAll(one)
      },
    )
  }
}

function reasonOf(refusal: GcRefusal): StoppedBy['reason'] {
  if (refusal === 'away' || refusal === 'silent') return refusal
  // `missing` means that the member has forgotten the round.
  return refusal === 'missing' ? 'restarted' : 'unavailable'
}

export function gcTimings(
  options: NodeOptions,
): Pick<
  TombstoneGcDeps,
  | 'everyMs'
  | 'afterMs'
  | 'pruneAfterMs'
  | 'expiryGraceMs'
  | 'expiryPatienceMs'
  | 'atomicRestMs'
  | 'minFreeBytes'
> {
  const { gcEveryMs = limits.gcEveryMs, gcAfterMs = limits.gcAfterMs } = options
  const { pruneAfterMs = limits.pruneAfterMs, expiryGraceMs = limits.expiryGraceMs } = options
  const {
    atomicRestMs = limits.atomicRestMs,
    expiryPatienceMs = limits.expiryPatienceMs,
    minFreeBytes,
  } = options
  return {
    everyMs: gcEveryMs,
    afterMs: gcAfterMs,
    pruneAfterMs,
    expiryGraceMs,
    expiryPatienceMs,
    atomicRestMs,
    minFreeBytes,
  }
}
