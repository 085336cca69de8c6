/**
 * The anti-entropy service. It starts the exchanges that are due, answers those of peers, and tracks when each
 * partition was last in sync. Exchanges run within the background rate limit, so clients come first.
 */

import { limits } from '../../../common/limits.js'
import { ByteWriter } from '../../../formats/bytes.js'
import type { Clock } from '../../../ports/clock.js'
import type { Log } from '../../../ports/log.js'
import type { Random } from '../../../ports/random.js'
import {
  Exchange,
  type ExchangeEffect,
  type ExchangeInput,
  type ExchangeOutcome,
  type ExchangeTask,
  NOT_BEGUN,
} from '../../../protocol/anti-entropy/exchange.js'
import { TreeRefill } from '../../../protocol/anti-entropy/refill.js'
import {
  type Chunk,
  chunksOf,
  isWhole,
  Schedule,
  sharedPartitions,
} from '../../../protocol/anti-entropy/schedule.js'
import type { Trees } from '../../../protocol/anti-entropy/trees.js'
import type { Governor } from '../../../protocol/background/governor.js'
import { nextInTurn } from '../../../protocol/background/next-in-turn.js'
import type { Effect } from '../../../protocol/effects.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { sameDigest } from '../../../protocol/membership/ring.js'
import { factsOf } from '../../../protocol/membership/state.js'
import type { HandOver } from '../../../protocol/transfer/hand-over.js'
import type { PartitionTransfer } from '../../../protocol/transfer/partition-transfer.js'
import type { EntropyMessage } from '../../../wire/anti-entropy.js'
import { type Digest64, encodeMessage, type Message } from '../../../wire/messages.js'
import type { Obstacle } from '../../../wire/standing.js'
import type { InFlightTracker } from '../../1-base/in-flight-tracker.js'
import type { NodeOptions } from '../../1-base/options.js'
import type { MessageHandlers, PeerUnavailable, Service } from '../../1-base/service.js'
import type { StorageGuard } from '../../1-base/storage/index.js'
import type { Conversations } from '../../2-local/peers/conversations.js'
import type { Peers } from '../../2-local/peers/peers.js'
import type { Replica } from '../../2-local/replica/replica.js'
import { TreeStore } from '../../2-local/replica/tree-store.js'
import type { StreamThrottle } from '../../4-upkeep/streaming/stream-throttle.js'
import { ExchangeResponder } from './exchange-responder.js'
import { SegmentLister } from './segment-lister.js'

/** The buffer size kept for measuring encoded messages. */
const KEPT_BYTES = 64 * 1024
/** Cleanup and scheduled exchanges yield this long for each turn. A stalled move would otherwise stop them. */
const YIELDS_MS = 5_000

export interface AntiEntropyDeps {
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  readonly guard: StorageGuard
  readonly membership: Membership
  readonly conversations: Conversations
  readonly replica: Replica
  readonly peers: Peers
  readonly trees: Trees
  readonly indexHasGaps: boolean
  readonly treeTurn: Uint8Array | undefined
  readonly governor: Governor
  /** Tracks rows that were read and not yet sent. An exchange counts for its whole duration. */
  readonly reads: InFlightTracker
  readonly throttle: StreamThrottle
  /** The most exchanges that this node runs at once, each with a different peer. */
  readonly atOnce: number
  /** The mean interval between exchanges of one chunk; 0 = none are scheduled. */
  readonly everyMs: number
  readonly hintReplay: { isReplayingTo(peer: string): boolean }
  /** The refill in progress, if this replica lost the end of its log. */
  refill(): TreeRefill | undefined
  readonly adoptions: { mayRefillFrom(peer: string): boolean }
  /** A peer was refused because this node cannot scan its rows. */
  scanFailed(peer: string): void
  /** Requests exchanges with pending owners. */
  readonly partitionTransfer: PartitionTransfer
  /** Requests exchanges for the partitions that this node no longer holds. */
  readonly handOver: HandOver
  /** True while this node is copying the partition. */
  isCopying(partition: number): boolean
  /** True while cleanup drops rows of it. */
  isDropping(partition: number): boolean
  reply(to: string, message: Message): void
  perform(effect: Extract<Effect, { kind: 'send' | 'merge' }>): void
}

interface RunningExchange extends Sender {
  readonly exchange: Exchange
  readonly chunk: Chunk
  /** The ticket for leaving `reads`. */
  readonly begun: number
  readonly begunMs: number
  /** Undefined for a scheduled exchange. */
  readonly requester: Requester | undefined
}

export type Requester = TreeRefill | PartitionTransfer | HandOver

export class AntiEntropy implements Service {
  readonly task = 'exchange'
  /** Requests of peers that run an exchange with this node. */
  readonly handlers: MessageHandlers = {
    treeRoots: (from, message) => this.#responder.roots(from, message),
    treeNodes: (from, message) => this.#responder.nodes(from, message),
    segmentKeys: (from, message) => this.#responder.keys(from, message),
    segmentRows: (from, message) => this.#responder.rows(from, message),
  }
  readonly counts = {
    same: 0,
    repaired: 0,
    brokenOff: 0,
    keysPulled: 0,
    keysPushed: 0,
    bytesPulled: 0,
    bytesSent: 0,
    falseAlarms: 0,
  }
  readonly treeStore: TreeStore
  readonly syncTimes: SyncTimes
  readonly #deps: AntiEntropyDeps
  readonly #schedule: Schedule
  readonly #responder: ExchangeResponder
  readonly #lister: SegmentLister
  readonly #running = new Map<number, RunningExchange>()
  readonly #throttle: ExchangeThrottle<RunningExchange>
  /** The partitions shared with each other owner in the current ring. */
  #shared: ReadonlyMap<string, readonly number[]> = new Map()
  #holding: Digest64
  /** By peer and chunk: when the last scheduled exchange started, or the first began to wait. */
  readonly #startedMs = new Map<string, number[]>()
  /** What exchanges are begun for, the most urgent first. The schedule has no requester. */
  readonly #jobs: readonly { readonly requester: Requester | undefined; dueMs: number }[]
  /** By peer: why the last exchange of a move or a refill achieved nothing. */
  readonly #obstacles = new WeakMap<Requester, Map<string, Obstacle>>()
  /** By peer: a longer timeout, after one has passed. A large row on a slow link would otherwise never arrive. */
  readonly #answerMs = new Map<string, number>()
  #gapMs = 0
  readonly #writer = new ByteWriter(1024)
  readonly #chance: () => number

  constructor(deps: AntiEntropyDeps) {
    this.#deps = deps
    const { tombstones, expiryIndex, bucketCounts } = deps.replica
    const { guard, membership, replica, trees, clock, random, reads, governor, throttle } = deps
    const { log, indexHasGaps, treeTurn } = deps
    this.treeStore = new TreeStore({
      clock,
      log,
      guard,
      trees,
      governor,
      tombstones,
      expiryIndex,
      bucketCounts,
      indexHasGaps,
      treeTurn,
    })
    this.#chance = () => random.below(1024) / 1024
    this.#schedule = new Schedule(deps.everyMs)
    const dueMs = clock.monotonicMs()
    this.#jobs = [deps.partitionTransfer, deps.handOver, undefined].map((requester) => ({ requester, dueMs }))
    this.#lister = new SegmentLister(guard, trees, governor)
    this.syncTimes = new SyncTimes(clock)
    this.#holding = membership.ring.holdersDigest
    this.#throttle = new ExchangeThrottle<RunningExchange>({
      governor,
      throttle,
      isUnderWay: ({ exchange }) => this.#running.has(exchange.task.id),
      perform: (effect) => {
        this.#count(effect.message)
        deps.perform(effect)
      },
    })
    this.#responder = new ExchangeResponder({
      clock,
      throttle,
      guard,
      membership,
      replica,
      trees,
      lister: this.#lister,
      reads,
      shared: (peer) => this.#shared.get(peer) ?? [],
      waits: (peer, chunk) => this.#waitsForHints(peer, chunk),
      isCopying: deps.isCopying,
      isDropping: deps.isDropping,
      reply: (to, message) => this.#reply(to, message),
      scanFailed: deps.scanFailed,
      compared: (peer, chunk, same) => {
        if (same) this.syncTimes.found(peer, chunk)
      },
    })
    this.#plan()
  }

  /** True if anti-entropy is on and this node can build trees. */
  get mayCompare(): boolean {
    return this.#deps.everyMs > 0 && !this.treeStore.cannotScan
  }

  get exchanging(): number {
    return this.#running.size
  }

  get isBusy(): boolean {
    return this.#running.size > 0 || this.#lister.isWaiting || this.treeStore.isBuilding
  }

  readonly idsInUse = () => [...this.#running].flatMap(([id, { exchange }]) => [id, exchange.question ?? id])

  owns(id: number): boolean {
    return this.#exchangeOf(id) !== undefined
  }

  /** What keeps the requester's exchanges with this peer from getting on, if anything. */
  obstacleOf(requester: Requester, peer: string, nowMs: number): Obstacle | undefined {
    // An exchange that has outlasted its timeout gets answers.
    for (const { chunk, begunMs, exchange } of this.#running.values())
      if (chunk.peer === peer && nowMs - begunMs > exchange.task.answerMs) return undefined
    return this.#obstacles.get(requester)?.get(peer)
  }

  /** Finds an exchange by its own id or that of its open request. */
  #exchangeOf(id: number): Exchange | undefined {
    if (this.#running.size === 0) return undefined
    const running = this.#running.get(id)
    if (running !== undefined) return running.exchange
    for (const { exchange } of this.#running.values()) if (exchange.question === id) return exchange
    return undefined
  }

  /** Abandons all exchanges and plans again if any partition has other holders now. */
  adopted(ringChanged: boolean): void {
    if (!ringChanged || sameDigest(this.#holding, this.#deps.membership.ring.holdersDigest)) return
    for (const { exchange } of [...this.#running.values()])
      this.#run(exchange, (out) => exchange.abandon(out))
    this.treeStore.split(this.#deps.membership.ring.partitions)
    this.#plan()
  }

  peerUp(peer: string): void {
    this.#schedule.peerUp(peer, this.#deps.clock.monotonicMs(), this.#chance)
  }

  away({ to }: PeerUnavailable): void {
    for (const id of [...this.#running.keys()]) this.step(id, { kind: 'lost', to })
  }

  step(id: number, input: ExchangeInput): void {
    const exchange = this.#exchangeOf(id)
    const nowMs = this.#deps.clock.monotonicMs()
    if (exchange !== undefined) this.#run(exchange, (out) => exchange.step(input, nowMs, out))
  }

  tick(nowMs: number): void {
    if (this.#servesMove) this.#deps.governor.hurry()
    this.treeStore.tick(nowMs)
    for (const { exchange, rowsWaiting } of [...this.#running.values()]) {
      if (rowsWaiting > 0) exchange.extendTimeout(nowMs)
      this.#run(exchange, (out) => exchange.tick(nowMs, out))
    }
    this.#lister.tick()
    this.#throttle.release()
    this.#begin(nowMs)
  }

  /** True while exchanges and trees decide when a refill or a move ends, here or at a peer. */
  get #servesMove(): boolean {
    const { membership, handOver } = this.#deps
    const isRefilled = (id: string) =>
      factsOf(membership.state, id)?.incomplete === true && this.#deps.peers.isUp(id)
    if (membership.own.incomplete || membership.ring.moving.size > 0 || handOver.isWaiting) return true
    return this.isBusy && [...this.#shared.keys()].some(isRefilled)
  }

  #plan(): void {
    const { membership, clock } = this.#deps
    const { ring, self } = membership
    this.#holding = ring.holdersDigest
    this.#shared = sharedPartitions(ring.holders, self)
    this.syncTimes.begin(this.#shared)
    this.#answerMs.clear()
    for (const peer of this.#startedMs.keys()) if (!this.#shared.has(peer)) this.#startedMs.delete(peer)
    this.#schedule.plan(self, this.#shared, clock.monotonicMs(), this.#chance)
  }

  #begin(nowMs: number): void {
    const { guard, conversations, membership, trees, partitionTransfer } = this.#deps
    if (nowMs < this.#gapMs || this.#running.size >= this.#deps.atOnce || guard.state !== 'open') return
    const { chunk, requester } = this.#next(nowMs)
    if (chunk === undefined) return
    this.#gapMs = nowMs + limits.exchangeGapMs
    if (chunk.partitions.some((partition) => !trees.isReady(partition))) {
      this.#reschedule(chunk, NOT_BEGUN, requester)
      return
    }
    const { peer, chunk: number, partitions } = chunk
    const id = conversations.nextId()
    const nextId = () => conversations.nextId()
    const deadlineMs = nowMs + limits.exchangeMs
    const ringOf = (rowKey: Uint8Array) => membership.ring.placementOf(rowKey).ring
    const where = { peer, ring: membership.ring.holdersDigest, ringOf, chunk: number, partitions }
    const rankOf = (partition: number) =>
      requester === partitionTransfer ? partitionTransfer.rankOf(partition) : 0
    // Only a transfer's own partitions are compared, so that the differences in others do not delay it.
    const leavesOut = (partition: number) =>
      this.#deps.isCopying(partition) ||
      (requester === partitionTransfer && !partitionTransfer.waitsFor(peer, partition))
    const answerMs = this.#answerMs.get(peer) ?? limits.exchangeAnswerMs
    const task = {
      id,
      nextId,
      ...where,
      rankOf,
      leavesOut,
      purpose: purposeOf(requester),
      answerMs,
      deadlineMs,
    }
    const exchange = new Exchange(task, trees)
    if (requester === undefined) this.#startsWith(peer)[number] = nowMs
    this.#running.set(id, {
      exchange,
      chunk,
      begun: this.#deps.reads.enter(),
      begunMs: nowMs,
      requester,
      rowsWaiting: 0,
    })
    this.#run(exchange, (out) => exchange.start(nowMs, out))
  }

  /** A refill takes every turn, since the other jobs need a complete replica. */
  #next(nowMs: number): { chunk: Chunk | undefined; requester: Requester | undefined } {
    const refill = this.#deps.refill()
    if (refill !== undefined) {
      const isUsable = (peer: string) => this.#mayAsk(peer) && this.#deps.adoptions.mayRefillFrom(peer)
      return { chunk: refill.next(nowMs, isUsable), requester: refill }
    }
    for (;;) {
      const job = nextInTurn(this.#jobs, nowMs, () => true, YIELDS_MS)
      if (job === undefined) return { chunk: undefined, requester: undefined }
      // A job without work has had its turn too.
      job.dueMs = nowMs + 1
      const { requester } = job
      const chunk = requester
        ? requester.next(nowMs, (peer) => this.#mayAsk(peer))
        : this.#nextScheduled(nowMs)
      if (chunk !== undefined) return { chunk, requester }
    }
  }

  #nextScheduled(nowMs: number): Chunk | undefined {
    const isDue = (due: Chunk) =>
      this.#isFree(due.peer) &&
      !this.#waitsForHints(due.peer, due.chunk) &&
      !this.#waitsForTransfer(due, nowMs)
    return this.#deps.everyMs > 0 ? this.#schedule.due(nowMs, isDue) : undefined
  }

  #reschedule(chunk: Chunk, outcome: ExchangeOutcome, requester: Requester | undefined): void {
    const nowMs = this.#deps.clock.monotonicMs()
    if (requester === undefined) return this.#schedule.ended(chunk, outcome, nowMs, this.#chance)
    requester.ended(chunk, outcome, nowMs)
    const obstacles = this.#obstacles.getOrInsert(requester, new Map())
    const obstacle = this.#obstacleIn(outcome, chunk.peer, requester)
    if (obstacle === undefined) obstacles.delete(chunk.peer)
    else obstacles.set(chunk.peer, obstacle)
  }

  #obstacleIn(outcome: ExchangeOutcome, peer: string, requester: Requester): Obstacle | undefined {
    const { result, pulled, pushed, doubtful, unsent = [] } = outcome
    if (outcome === NOT_BEGUN || result === 'storage')
      return { member: this.#deps.membership.self, reason: 'unreadable' }
    if (!(requester instanceof TreeRefill) && [...unsent].some((one) => requester.waitsFor(peer, one)))
      return { member: peer, reason: 'no-room' }
    if (pulled + pushed > 0 || (isWhole(outcome) && !doubtful)) return undefined
    return { member: peer, reason: isWhole(outcome) || result === 'unavailable' ? 'unreadable' : 'silent' }
  }

  /** Scheduled exchanges skip a replica that is being refilled: it would get the same rows twice. */
  #isFree(peer: string): boolean {
    const { membership } = this.#deps
    const doubtful = membership.own.incomplete || factsOf(membership.state, peer)?.incomplete === true
    return !doubtful && this.#mayAsk(peer)
  }

  /**
   * An exchange waits for hint replay, which sends the same rows. The wait is bounded, since replay may be slow and
   * hints do not cover every difference. A partition transfer never waits.
   */
  #waitsForHints(peer: string, chunk: number): boolean {
    const { hintReplay, membership } = this.#deps
    if (!hintReplay.isReplayingTo(peer) || factsOf(membership.state, peer)?.incomplete === true) return false
    const isMoving = this.#shared.get(peer)?.some((partition) => membership.ring.moving.has(partition))
    return isMoving !== true && this.syncTimes.ageSeconds(peer, chunk) * 1_000 < limits.exchangeWaitsMs
  }

  /**
   * An exchange waits while either side is still to receive one of its partitions: the transfer sends the same rows.
   * The wait is bounded, since a move may take hours or stall, and other differences need repair meanwhile.
   */
  #waitsForTransfer({ peer, chunk, partitions }: Chunk, nowMs: number): boolean {
    const { ring, self } = this.#deps.membership
    const isInTransfer = (partition: number): boolean => {
      const current = ring.moving.get(partition)?.current
      return current !== undefined && !(current.includes(self) && current.includes(peer))
    }
    if (ring.moving.size === 0 || !partitions.some(isInTransfer)) return false
    const startedMs = this.#startsWith(peer)
    startedMs[chunk] ??= nowMs
    return nowMs - startedMs[chunk] < limits.exchangeWaitsMs
  }

  #startsWith(peer: string): number[] {
    return this.#startedMs.getOrInsert(peer, [])
  }

  #mayAsk(peer: string): boolean {
    const busy = [...this.#running.values()].some(({ chunk }) => chunk.peer === peer)
    return this.#deps.peers.isUp(peer) && !busy
  }

  #run(exchange: Exchange, step: (out: ExchangeEffect[]) => void): void {
    const out: ExchangeEffect[] = []
    step(out)
    for (const effect of out) this.#perform(exchange, effect)
  }

  #perform(exchange: Exchange, effect: ExchangeEffect): void {
    const { id } = exchange.task
    switch (effect.kind) {
      case 'send':
        this.#throttle.send(this.#running.get(id)!, effect)
        return
      case 'merge':
        this.counts.bytesPulled += effect.rowKey.length + effect.object.length
        this.#deps.perform(effect)
        return
      case 'list-segments':
        this.#lister.list(effect, (listed) => this.step(id, listed))
        return
      case 'ended':
        this.#ended(id, effect.outcome)
        return
      default:
        effect satisfies never
    }
  }

  #reply(to: string, message: EntropyMessage): void {
    this.#count(message)
    this.#deps.reply(to, message)
  }

  #count(message: Message): void {
    encodeMessage(this.#writer, message)
    this.counts.bytesSent += this.#writer.length
    this.#writer.clear(KEPT_BYTES)
  }

  #ended(id: number, outcome: ExchangeOutcome): void {
    const { exchange, chunk, begun, begunMs, requester } = this.#running.get(id)!
    const { log, reads } = this.#deps
    const { counts } = this
    this.#running.delete(id)
    reads.leave(begun)
    const { result, pulled, pushed, falseAlarms } = outcome
    if (result === 'same') counts.same++
    else if (result === 'repaired') counts.repaired++
    else counts.brokenOff++
    counts.keysPulled += pulled
    counts.keysPushed += pushed
    counts.falseAlarms += falseAlarms
    const skipped = outcome.skipped.length
    const { purpose, answerMs } = exchange.task
    if (result === 'silent') this.#answerMs.set(chunk.peer, Math.min(2 * answerMs, limits.exchangeMs))
    else if (isWhole(outcome)) this.#answerMs.delete(chunk.peer)
    const wasMutual = purpose !== 'give' && skipped === 0 && outcome.unsent === undefined
    if (result === 'same' || (result === 'repaired' && wasMutual))
      this.syncTimes.completed(chunk.peer, chunk.chunk, begunMs)
    if (result !== 'same')
      log.debug('exchange', {
        peer: chunk.peer,
        chunk: chunk.chunk,
        ...outcome,
        skipped,
        unsent: outcome.unsent?.size ?? 0,
      })
    this.#reschedule(chunk, outcome, requester)
  }
}

function purposeOf(requester: Requester | undefined): ExchangeTask['purpose'] {
  if (requester === undefined) return 'repair'
  return requester instanceof TreeRefill ? 'take' : 'give'
}

export function exchangeSettings(options: NodeOptions): Pick<AntiEntropyDeps, 'everyMs' | 'atOnce'> {
  const { exchangeEveryMs = limits.exchangeEveryMs, transfers = limits.exchanges } = options
  return { everyMs: exchangeEveryMs, atOnce: transfers }
}

/** Tracks when each chunk was last in sync with each peer. Ages start at the node's start or the last ring change. */
class SyncTimes {
  readonly #clock: Clock
  /** By peer and chunk. */
  readonly #atMs = new Map<string, number[]>()
  /** Likewise: when the last complete exchange that this node led began. */
  readonly #begunMs = new Map<string, number[]>()
  #sinceMs: number
  /** The partitions shared with each other owner. */
  #shared: ReadonlyMap<string, readonly number[]> = new Map()

  constructor(clock: Clock) {
    this.#clock = clock
    this.#sinceMs = clock.monotonicMs()
  }

  /** Resets all ages: comparisons under another ring do not count. */
  begin(shared: ReadonlyMap<string, readonly number[]>): void {
    this.#atMs.clear()
    this.#begunMs.clear()
    this.#sinceMs = this.#clock.monotonicMs()
    this.#shared = shared
  }

  found(peer: string, chunk: number): void {
    this.#atMs.getOrInsert(peer, [])[chunk] = this.#clock.monotonicMs()
  }

  /** An exchange that this node led has repaired every difference that existed at `begunMs`. */
  completed(peer: string, chunk: number, begunMs: number): void {
    this.#begunMs.getOrInsert(peer, [])[chunk] = begunMs
    this.found(peer, chunk)
  }

  /** See `WatchGapAnswer.comparedAgoMs`. Of two nodes, the one with the lower id leads. */
  comparedAgoMs(self: string, member: string): number | undefined {
    const nowMs = this.#clock.monotonicMs()
    let oldestMs = nowMs
    for (const [peer, shared] of this.#shared) {
      if (peer < self || (member !== self && member !== peer)) continue
      for (let chunk = 0; chunk < chunksOf(shared); chunk++) {
        const begunMs = this.#begunMs.get(peer)?.[chunk]
        if (begunMs === undefined) return undefined
        oldestMs = Math.min(oldestMs, begunMs)
      }
    }
    return nowMs - oldestMs
  }

  ageSeconds(peer: string, chunk: number): number {
    const sinceMs = this.#atMs.get(peer)?.[chunk] ?? this.#sinceMs
    return (this.#clock.monotonicMs() - sinceMs) / 1_000
  }

  /** Seconds since each partition was last in sync with all its other owners. */
  agesSeconds(): ReadonlyMap<number, number> {
    const ages = new Map<number, number>()
    for (const [peer, shared] of this.#shared) {
      shared.forEach((partition, index) => {
        const age = this.ageSeconds(peer, Math.floor(index / limits.exchangePartitions))
        ages.set(partition, Math.max(age, ages.get(partition) ?? 0))
      })
    }
    return ages
  }

  /** Until then, some ages count only from the start or from the last change of the ring. */
  get hasComparedAll(): boolean {
    const compared = (peer: string) => Object.keys(this.#atMs.get(peer) ?? []).length
    return [...this.#shared].every(([peer, shared]) => compared(peer) >= chunksOf(shared))
  }

  /** The highest age; 0 if this node shares no partition. */
  oldestAgeSeconds(): number {
    let oldest = 0
    for (const [peer, shared] of this.#shared) {
      for (let chunk = 0; chunk < chunksOf(shared); chunk++)
        oldest = Math.max(oldest, this.ageSeconds(peer, chunk))
    }
    return oldest
  }
}

/** A peer merges this many rows for the cost of one request. */
const ROWS_PER_UNIT = 4

type Send = Extract<Effect, { kind: 'send' }>

/** The part of an exchange that the throttle updates. */
export interface Sender {
  /** Rows waiting in the stream throttle. */
  rowsWaiting: number
}

interface Held<S> {
  readonly sender: S
  readonly effect: Send
}

export interface ExchangeThrottleDeps<S> {
  readonly governor: Pick<Governor, 'may' | 'spend'>
  readonly throttle: Pick<StreamThrottle, 'send'>
  /** False once the exchange has ended; its messages are dropped then. */
  isUnderWay(sender: S): boolean
  perform(effect: Send): void
}

/** Paces the messages of this node's exchanges. All obey the background rate limit, and rows also the stream throttle. */
export class ExchangeThrottle<S extends Sender> {
  readonly #deps: ExchangeThrottleDeps<S>
  /** Messages waiting for the rate limit: at most one request or one batch of rows per exchange. */
  #held: Held<S>[] = []

  constructor(deps: ExchangeThrottleDeps<S>) {
    this.#deps = deps
  }

  send(sender: S, effect: Send): void {
    if (this.#held.length === 0 && this.#deps.governor.may('exchange')) this.#sendNow(sender, effect)
    else this.#held.push({ sender, effect })
  }

  /** Sends the waiting messages that the rate limit now allows. Call often. */
  release(): void {
    while (this.#held.length > 0 && this.#deps.governor.may('exchange')) {
      const { sender, effect } = this.#held.shift()!
      if (this.#deps.isUnderWay(sender)) this.#sendNow(sender, effect)
    }
  }

  #sendNow(sender: S, effect: Send): void {
    const { governor, perform, throttle, isUnderWay } = this.#deps
    const { message } = effect
    governor.spend('exchange', message.type === 'segmentRows' ? 1 + message.keys.length / ROWS_PER_UNIT : 1)
    if (message.type !== 'replicaWrite') return perform(effect)
    sender.rowsWaiting++
    throttle.send('given', [message], {
      isWanted: () => isUnderWay(sender),
      leave: () => {
        sender.rowsWaiting--
        perform(effect)
      },
    })
  }
}
