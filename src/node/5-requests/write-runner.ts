/**
 * Runs the writes that this node coordinates. It picks the state machine for the kind of write, and decides which
 * copies must be durable and which owners are spare. Large writes and changes of documents queue first.
 */

import { limits } from '../../common/limits.js'
import type { Scheduler } from '../../ports/scheduler.js'
import { isSiteQuorum, quorum, quorumOf, withinZone } from '../../protocol/coordinator/quorum.js'
import {
  DeleteMachine,
  type FirstRead,
  MakeRoomMachine,
  ReplaceMachine,
  TouchMachine,
} from '../../protocol/coordinator/read-then-write.js'
import { WriteMachine } from '../../protocol/coordinator/write.js'
import { FULL_OF_EXPIRED } from '../../protocol/coordinator/write-outcomes.js'
import type { CoordinatedWrite, WritePlan } from '../../protocol/coordinator/write-plan.js'
import type { DurableBy, Placement, StateMachine } from '../../protocol/effects.js'
import { LatencyEstimate } from '../../protocol/liveness/failure-detector.js'
import { resolvesNewest } from '../../protocol/membership/membership.js'
import { ExactPuts, UnchangedPut } from '../../protocol/updates/unchanged-put.js'
import type { Message } from '../../wire/messages.js'
import { OVERLOADED } from '../1-base/api/refusals.js'
import type { Failure, Written } from '../1-base/api/requests.js'
import type { Counts } from '../1-base/metrics.js'
import type { Durability, StorageGuard } from '../1-base/storage/index.js'
import type { Peers } from '../2-local/peers/peers.js'
import type { WriteDone } from './coordinated.js'
import type { Ended, QueuedWrite, Turn } from './documents/change-queue.js'
import { ChangeWriter, type ChangeWriterDeps } from './documents/change-writer.js'
import { type Coordination, ExactUpdates, type ExactUpdatesDeps } from './exact-updates.js'
import { LargeWriteQueue } from './large-write-queue.js'
import { hasMerge, MergeWriter, type MergeWriterDeps } from './merge-writer.js'
import type { ReadReplicaSelector } from './read-replica-selector.js'
import { type Spared, SpareOwners } from './spare-owners.js'

export interface WriteRunnerDeps extends ChangeWriterDeps, ExactUpdatesDeps {
  readonly scheduler: Scheduler
  readonly peers: Peers
  readonly counts: Pick<Counts, 'writesSparing' | 'writesHurried'> & MergeWriterDeps['counts']
  readonly guard: StorageGuard
  readonly durability: Durability
  reply(to: string, message: Message): void
}

/** How often a put makes room among expired siblings. Others may fill it again while it reads. */
const ROOM_ATTEMPTS = 4
/** Conversations are checked for lateness no more often than this. */
const LEAST_LATE_MS = 25

export class WriteRunner {
  readonly largeWrites: LargeWriteQueue
  readonly changes: ChangeWriter
  readonly merges: MergeWriter
  readonly spareOwners: SpareOwners
  readonly #deps: WriteRunnerDeps
  readonly #exact: ExactUpdates
  readonly #replicaSelector: ReadReplicaSelector
  /** Of the writes that wait for another node's disk. */
  readonly #usual = new LatencyEstimate(LEAST_LATE_MS)
  readonly #disks: { lateAfterMs: number; isLate(member: string): boolean }

  constructor(deps: WriteRunnerDeps, replicaSelector: ReadReplicaSelector) {
    this.#deps = deps
    this.#replicaSelector = replicaSelector
    this.#disks = { lateAfterMs: this.#usual.lateAfterMs, isLate: deps.peers.health.isAvoided }
    this.spareOwners = new SpareOwners({ ...deps, self: deps.membership.self })
    this.largeWrites = new LargeWriteQueue(() => deps.clock.monotonicMs())
    const durably = { durableBy: () => this.#durableBy, disks: this.#disks }
    this.merges = new MergeWriter(deps, durably)
    const coordination: Coordination = {
      ...durably,
      replicaSelector,
      canRelay: this.#canRelay,
      merges: this.merges,
      onAnswer: (done) => this.#onAnswer(done),
    }
    this.#exact = new ExactUpdates(deps, coordination)
    this.changes = new ChangeWriter(deps, coordination, this.#exact)
  }

  /** Refuses queued writes that can no longer finish in time. */
  tick(): void {
    this.largeWrites.tick()
    this.changes.tick()
  }

  run(write: CoordinatedWrite, needed: number, placement: Placement, done: WriteDone): void {
    const { value, order } = write
    if (order !== undefined) return this.changes.take({ write, order, done })
    if (write.isOrdered || write.ifUnchanged) this.changes.take({ write, done, begin: this.#beginOrdered })
    else if (value.length > limits.largeValueBytes)
      this.#queueLarge<Written>([write], done, (ended) => this.#beginNow(write, ended))
    else this.#begin(write, needed, placement, done)
  }

  /** Only one of `writes` is stored. */
  #queueLarge<Outcome>(
    writes: readonly CoordinatedWrite[],
    done: (outcome: Outcome | Failure) => void,
    begin: (ended: typeof done) => void,
  ): void {
    const deadlineMs = Math.max(...writes.map((write) => write.deadlineMs))
    this.largeWrites.take({
      bytes: Math.max(...writes.map(({ value }) => value.length)),
      deadlineMs,
      begin: (ended) => {
        const answer: typeof done = (outcome) => {
          ended()
          done(outcome)
        }
        this.#deps.bugs.guard(deadlineMs, answer, begin)
      },
      refuse: () => done(OVERLOADED),
    })
  }

  readonly #beginOrdered = (turn: Turn<QueuedWrite>, done: Ended<QueuedWrite>): void => {
    const writes = turn.changes.map(({ write }) => write)
    const begin = (ended: Ended<QueuedWrite>): void => {
      const write = writes[0]!
      if (write.isExact) return this.#putExactly(turn, ended)
      if (!write.ifUnchanged) return this.#beginNow(write, ended)
      write.prunable = this.#deps.node.prunable.at(write.wallMs)
      const deriver = new UnchangedPut(write, this.#visibilityOf(write))
      this.#beginNow({ ...write, deriver }, (outcome) => ended(deriver.refusal ?? outcome))
    }
    if (writes.every(({ value }) => value.length <= limits.largeValueBytes)) begin(done)
    else this.#queueLarge(writes, done, begin)
  }

  /** After a wait, the key may have other owners. */
  #beginNow(write: CoordinatedWrite, done: WriteDone, attempt = 0): void {
    const now = this.#deps.membership.ring.placementOf(write.rowKey)
    this.#begin(write, quorumOf(write.w, now.owners.length), now, done, attempt)
  }

  #visibilityOf({ rowKey }: CoordinatedWrite): { nowMs: number; newest: boolean } {
    return { nowMs: this.#deps.clock.wallMs(), newest: resolvesNewest(this.#deps.membership, rowKey) }
  }

  #putExactly(turn: Turn<QueuedWrite>, ended: Ended<QueuedWrite>): void {
    const { node } = this.#deps
    const wanted = () => turn.wanted().map(({ write }) => write)
    this.#exact.run<ExactPuts>(
      turn.changes.map(({ write }) => write),
      (dot, applied) => {
        const { nowMs, newest } = this.#visibilityOf(turn.changes[0]!.write)
        const appliedAt = (put: CoordinatedWrite) =>
          applied.filter(({ update }) => update.written.includes(put)).map(({ dot }) => dot.counter)
        return new ExactPuts(wanted, { dot, nowMs, newest, prunable: node.prunable.at(nowMs), appliedAt })
      },
      ({ judged, outcome, failureOf }) =>
        ended(
          ({ write }) =>
            failureOf(write, write.isRepeat === true) ?? judged!.answerTo(write, outcome as Written),
        ),
    )
  }

  /** `attempt` counts the refusals for expired siblings so far. */
  #begin(write: CoordinatedWrite, needed: number, placement: Placement, done: WriteDone, attempt = 0): void {
    const { conversations, membership, clock } = this.#deps
    write.prunable = this.#deps.node.prunable.at(write.wallMs)
    const id = conversations.nextId()
    const nowMs = clock.monotonicMs()
    const isPlain = write.kind === 'put' && attempt === 0
    const spared = isPlain ? this.#spared(write, needed, placement, nowMs) : undefined
    const plan: WritePlan = {
      id,
      self: membership.self,
      placement,
      needed,
      durableBy: this.#durableBy,
      disks: this.#disks,
      spared,
      canRelay: write.zone === undefined ? undefined : this.#canRelay,
    }
    const machine = this.#machineFor(write, plan, attempt)
    const answer = this.#onAnswer(done)
    conversations.begin(machine, nowMs, (outcome) => {
      spared?.answered()
      if (hasMerge(outcome)) return this.merges.beforeAnswer([write], outcome.merge, () => answer(outcome))
      if (outcome !== FULL_OF_EXPIRED || attempt === ROOM_ATTEMPTS) return answer(outcome)
      this.#beginNow(write, done, attempt + 1)
    })
  }

  readonly #canRelay = (owner: string): boolean =>
    this.#deps.peers.isUp(owner) && !this.#deps.peers.health.isSick(owner)

  /**
   * Under load, and in the buffered modes, writes share syncs anyway. Where zones count, any owner may be needed. Writes
   * that read first gain nothing from spare owners.
   */
  #spared(
    { value, w }: CoordinatedWrite,
    needed: number,
    placement: Placement,
    nowMs: number,
  ): Spared | undefined {
    const isLight = this.#deps.conversations.unanswered < limits.fewRequests
    if (!isLight || this.#durableBy !== 'self' || value.length > limits.gatheredValueBytes) return undefined
    return isSiteQuorum(w) ? undefined : this.spareOwners.of(placement, needed, nowMs)
  }

  /**
   * With durability `memory`, the coordinator still flushes its copy at once (paper 6.1). The other owners batch rows
   * for a few milliseconds. With `buffered`, it learns how long a durable copy takes.
   */
  #onAnswer(done: WriteDone): WriteDone {
    const { durability, guard, clock } = this.#deps
    if (durability !== 'memory' && durability !== 'buffered') return done
    const begunMs = clock.monotonicMs()
    return (outcome) => {
      if (durability === 'memory') guard.writeOut()
      else if (outcome.status === 'ok') {
        this.#usual.took(clock.monotonicMs() - begunMs)
        this.#disks.lateAfterMs = this.#usual.lateAfterMs
      }
      done(outcome)
    }
  }

  /** All but a plain put read first. After a refusal for expired siblings it does too, to drop them. */
  #machineFor(write: CoordinatedWrite, plan: WritePlan, attempt: number): StateMachine<Written | Failure> {
    switch (write.kind) {
      case 'put':
        if (attempt === 0) return new WriteMachine(write, plan)
        return new MakeRoomMachine(write, plan, this.#firstRead(write, plan, false))
      case 'replace':
        return new ReplaceMachine(write, plan, this.#firstRead(write, plan, true))
      case 'delete':
        return new DeleteMachine(write, plan, this.#firstRead(write, plan, write.context === undefined))
      case 'touch':
        return new TouchMachine(write, plan, this.#firstRead(write, plan, true))
      case 'change':
        throw new RangeError('changes of documents have a queue of their own')
    }
  }

  /** `findsContext`: the read decides what is replaced, so it needs a majority even if W is less. */
  #firstRead(
    { rowKey, zone, kind }: CoordinatedWrite,
    { needed, placement }: WritePlan,
    findsContext: boolean,
  ): FirstRead {
    const read = withinZone(placement, zone)
    const majority = quorum(read.owners.length)
    const r = findsContext ? majority : Math.min(needed, majority)
    const newest = resolvesNewest(this.#deps.membership, rowKey)
    // A replacing put goes to all owners next, so none of them needs the read's repair.
    const skipped =
      kind === 'replace'
        ? this.#replicaSelector.of(read, r, this.#deps.clock.monotonicMs())
        : this.#replicaSelector.ofAll(read)
    const { lateAfterMs } = this.#replicaSelector
    return { r, readChoice: r === majority ? 'quorum' : r, zone, newest, skipped, lateAfterMs }
  }

  get #durableBy(): DurableBy {
    const { durability, membership } = this.#deps
    if (durability === 'memory') return 'nobody'
    if (durability !== 'buffered') return 'self'
    return membership.ring.members.length > 1 ? 'another' : 'nobody'
  }
}
