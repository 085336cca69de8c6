/**
 * Serves requests for atomic keys. They queue at the key's first reachable owner, whose rounds take all that wait.
 * That only avoids collisions: any node may run a round at any time. Other owners serve what a read can answer, and
 * forward the rest.
 */

import { latin1 } from '../../../common/encoding/bytes.js'
import { limits } from '../../../common/limits.js'
import type { AtomicOperation, Hold } from '../../../common/values/atomic-operation.js'
import { WireError } from '../../../formats/bytes.js'
import type { Random } from '../../../ports/random.js'
import type { Scheduler } from '../../../ports/scheduler.js'
import { idOf } from '../../../protocol/atomic/decide.js'
import { clockBallot, IN_USE } from '../../../protocol/atomic/floor.js'
import { FENCED, ForwardedRequest, type NextStep } from '../../../protocol/atomic/forwarded-request.js'
import { endsTransaction, isOfTransaction } from '../../../protocol/atomic/holds.js'
import { atomicBucket, isAtomicRowKey } from '../../../protocol/atomic/key-space.js'
import {
  AtomicRound,
  hasWaited,
  type Outlook,
  type RoundContext,
  type RoundOutcome,
  type RoundRequest,
} from '../../../protocol/atomic/round.js'
import { Streaks } from '../../../protocol/atomic/streak.js'
import { OPERATION_REUSED } from '../../../protocol/coordinator/chosen-names.js'
import { ForwardMachine, remoteFailure } from '../../../protocol/coordinator/forward.js'
import { quorum } from '../../../protocol/coordinator/quorum.js'
import { rowKeyIn } from '../../../protocol/groups/layout.js'
import { type PauseMark, WAS_PAUSED } from '../../../protocol/liveness/pause-mark.js'
import type { ForwardAtomic, ForwardAtomicDone, ForwardTicket } from '../../../wire/atomic.js'
import { WIRE_NEEDED } from '../../../wire/versions.js'
import { OVERLOADED } from '../../1-base/api/refusals.js'
import type { AtomicDone, AtomicRequest, Failure } from '../../1-base/api/requests.js'
import { BUG, type Bugs, callBack, contained } from '../../1-base/bugs.js'
import type { MessageHandlers, Service } from '../../1-base/service.js'
import { Waits } from '../../1-base/waits.js'
import type { Conversations } from '../../2-local/peers/conversations.js'
import type { Outbox } from '../../2-local/peers/outbox.js'
import type { Peers } from '../../2-local/peers/peers.js'
import type { ClusterClock } from '../../3-cluster/time/cluster-clock.js'
import type { ForwardHandler } from '../../5-requests/forward-handler.js'
import type { Spared, SpareOwners } from '../../5-requests/spare-owners.js'
import { advanceFirstUse, type FirstUseDeps } from './first-use.js'
import { HeldKeys, type HoldEnder } from './held-keys.js'
import { OverdueForwards } from './overdue-forwards.js'
import { Tickets } from './tickets.js'
import { UpdateLines } from './update-lines.js'
import { Voter, type VoterDeps } from './voter.js'

export interface AtomicKeysDeps extends VoterDeps, FirstUseDeps {
  readonly bugs: Pick<Bugs, 'report'>
  readonly clock: ClusterClock
  readonly scheduler: Scheduler
  readonly random: Random
  readonly peers: Peers
  readonly peerMonitor: { readonly freshMark: PauseMark }
  readonly conversations: Conversations
  readonly forwards: Pick<ForwardHandler, 'takeForward'>
  readonly spareOwners: SpareOwners
  readonly outbox: Pick<Outbox, 'hold'>
  readonly startupMembers: { readonly isTooSmall: boolean }
  readonly startingCores: { has(id: string): boolean }
  readonly holdEnder: HoldEnder
  /** See `NodeOptions.atomicAllLead`. */
  readonly allLead: boolean
}

type Done = (outcome: AtomicDone | Failure) => void

interface Waiting extends RoundRequest {
  readonly rowKey: Uint8Array
  /** The row key as the key of a Map. */
  readonly name: string
  /** It counts in `sharing`. */
  isSharing: boolean
  /** False while another owner is to lead the key. */
  mayPropose: boolean
  outOfTurn: boolean
  /** Undefined once it is answered. */
  done: Done | undefined
}

interface Origin extends Pick<AtomicRequest, 'waitedMs'> {
  readonly forwarded?: Pick<ForwardAtomic, 'ticket'>
}

interface RoundQueue {
  running: readonly Waiting[]
  waiting: Waiting[]
}

const TIMEOUT: Failure = { status: 'error', code: 'TIMEOUT' }
const FORGOTTEN: Failure = {
  status: 'error',
  code: 'TIMEOUT',
  message:
    'The write was interrupted, and the key has changed too often since to tell. It may or may not have happened.',
}
const GET: AtomicOperation = { kind: 'get' }
const NONE: readonly never[] = []

function waitsForHolds({ operation }: Waiting): boolean {
  return operation.kind !== 'hold' || operation.waits
}

export class AtomicKeys implements Service {
  readonly handlers: MessageHandlers = {
    atomicAsk: (from, message) => this.#voter.ask(from, message),
    forwardAtomic: (from, message) => this.#forwarded(from, message),
  }
  readonly counts = { rounds: 0, collisions: 0, preparesSkipped: 0, inquiries: 0 }
  /** Writes that wait for the cluster's members, or for the record of the first use. */
  readonly waits = new Waits<Waiting>((request) => this.#fail(request, TIMEOUT))
  readonly delaysStop = true
  readonly #deps: AtomicKeysDeps
  readonly #voter: Voter
  readonly #context: RoundContext
  readonly #queues = new Map<string, RoundQueue>()
  /** Unanswered increments by key, also those that this node has forwarded. */
  readonly #increments = new Map<string, number>()
  readonly #streaks = new Streaks()
  readonly #lines: UpdateLines<Waiting>
  readonly #overdue = new OverdueForwards()
  readonly #tickets: Tickets
  readonly #heldKeys: HeldKeys<Waiting>
  #unanswered = 0
  #sharing = 0
  #lastClockBallot = 0

  constructor(deps: AtomicKeysDeps) {
    this.#deps = deps
    this.#voter = new Voter(deps)
    const { membership, clock, random } = deps
    this.#lines = new UpdateLines(deps, (request) => this.#route(request))
    this.#tickets = new Tickets(clock, random)
    this.#heldKeys = new HeldKeys(deps.holdEnder, (requests, failure) => {
      for (const request of requests) {
        if (failure?.code === 'QUORUM_UNMET') this.#fail(request, failure)
        else this.#enqueue(request)
      }
    })
    this.#context = {
      self: membership.self,
      outlook: (rowKey) => this.#outlook(rowKey),
      wallMs: () => clock.latestMs(),
      leases: clock,
      clockBallot: (count) => {
        this.#lastClockBallot = Math.max(this.#lastClockBallot, clockBallot(clock.wallMs())) + count
        return this.#lastClockBallot
      },
      chance: (bound) => random.below(bound),
    }
  }

  get isBusy(): boolean {
    return this.#unanswered + this.#heldKeys.size > 0
  }

  /**
   * Increments of this node's clients that came while another of their key was open. They share writes and cost little
   * more than a refusal would, so admission control does not count them.
   */
  get sharing(): number {
    return this.#sharing
  }

  request({ bucket, key, operation, deadlineMs, waitedMs }: AtomicRequest, done: Done): void {
    const rowKey = rowKeyIn(this.#deps.membership, atomicBucket(bucket), key)
    this.#take(rowKey, operation, deadlineMs, done, { waitedMs })
  }

  /** A get, for watches. */
  read(rowKey: Uint8Array, deadlineMs: number, done: Done): void {
    this.#take(rowKey, GET, deadlineMs, done)
  }

  /** For GC, which has to wait for the end of a hold. */
  endHold(rowKey: Uint8Array, hold: Hold): void {
    this.#heldKeys.add(latin1(rowKey), rowKey, hold, this.#deps.clock.monotonicMs())
  }

  /** For restores. Records the first use and raises the floor. Call it until it returns true or a failure. */
  advanceFloor(wanted: number): boolean | Failure {
    const { electorates, raiseFloor } = this.#deps
    if (electorates.floor < IN_USE) return advanceFirstUse(this.#deps) ?? false
    raiseFloor(wanted)
    return electorates.floor >= wanted
  }

  onBug(error: unknown): void {
    this.#deps.bugs.report(error)
  }

  adopted(): void {
    this.#releaseHeld()
  }

  /** The others may go on without this node: remove an expired value. */
  away(): void {
    this.#streaks.clear()
  }

  /** Call it before this node agrees to GC of the key. The removal of an expired value leaves the ballots as they are. */
  endStreak(rowKey: Uint8Array): void {
    if (isAtomicRowKey(rowKey)) this.#streaks.end(latin1(rowKey))
  }

  tick(nowMs: number): void {
    this.#streaks.tick(nowMs)
    this.#overdue.tick(nowMs, this.#deps.guard.batchMs)
    this.#timeOut(({ deadlineMs }) => nowMs >= deadlineMs)
    this.#releaseHeld()
    this.#heldKeys.tick(nowMs)
    this.#lines.tick(nowMs)
  }

  abort(): void {
    for (const read of this.#lines.clear()) this.#fail(read, TIMEOUT)
    this.#timeOut(() => true)
  }

  #timeOut(isDue: (request: Waiting) => boolean): void {
    for (const request of this.#heldKeys.takeDue(isDue)) this.#fail(request, TIMEOUT)
    for (const queue of [...this.#queues.values()]) {
      for (const request of [...queue.running, ...queue.waiting].filter(isDue)) this.#fail(request, TIMEOUT)
      queue.waiting = queue.waiting.filter(({ done }) => done !== undefined)
    }
  }

  #take(
    rowKey: Uint8Array,
    operation: AtomicOperation,
    deadlineMs: number,
    done: Done,
    { forwarded, waitedMs }: Origin = {},
  ): void {
    if (this.#unanswered >= limits.requestsInFlight && !endsTransaction(operation))
      return done({ ...OVERLOADED, begun: false })
    const request = this.#open(rowKey, operation, forwarded?.ticket, deadlineMs, done)
    request.mayPropose = forwarded !== undefined
    if (operation.kind === 'increment') {
      const others = this.#increments.get(request.name) ?? 0
      this.#increments.set(request.name, others + 1)
      if (others >= limits.keyIncrements) return this.#fail(request, OVERLOADED)
      request.isSharing = others > 0 && forwarded === undefined
      if (request.isSharing) this.#sharing++
    }
    this.#lines.add(request, waitedMs)
  }

  #open(
    rowKey: Uint8Array,
    operation: AtomicOperation,
    ticket: ForwardTicket | undefined,
    deadlineMs: number,
    done: Done,
  ): Waiting {
    this.#unanswered++
    return {
      rowKey,
      name: latin1(rowKey),
      isSharing: false,
      operation,
      id: idOf(operation),
      ticket,
      proposals: NONE,
      deadlineMs,
      pauseMark: operation.kind === 'get' ? undefined : this.#deps.peerMonitor.freshMark,
      mayPropose: false,
      outOfTurn: false,
      done,
    }
  }

  #route(request: Waiting): void {
    const { allLead, electorates, membership } = this.#deps
    const { rowKey, operation } = request
    const mayBeRead = () =>
      operation.kind !== 'increment' &&
      !isOfTransaction(operation) &&
      electorates.of(rowKey).holders.includes(membership.self)
    try {
      // A record has one writer as a rule, so a leader would only add a hop to each step.
      request.mayPropose ||= allLead || 'isRecord' in operation || this.#ownersAhead(request).length === 0
      if (request.mayPropose || mayBeRead()) this.#enqueue(request)
      else this.#forward(request)
    } catch (error) {
      this.#threw([request], error)
    }
  }

  #threw(requests: readonly Waiting[], error: unknown): void {
    this.onBug(error)
    for (const request of requests) this.#answer(request, BUG)
  }

  /** The owners before this node in the preference list that are reachable, and not stopping, silent or sick. A sick node comes last. */
  #ownersAhead({ rowKey }: Waiting): readonly string[] {
    const { membership, peers } = this.#deps
    const owners = membership.ring.ownersOf(rowKey)
    const place = peers.health.isSick(membership.self) ? -1 : owners.indexOf(membership.self)
    if (place === 0) return NONE
    const isAble = (owner: string) =>
      peers.isUp(owner) && !peers.isStopping(owner) && !peers.isSilent(owner) && peers.health.mayLead(owner)
    return (place < 0 ? owners : owners.slice(0, place)).filter(isAble)
  }

  /** If no owner ahead can serve the request, this node runs it. */
  #forward(request: Waiting, takesTicket = request.operation.kind !== 'get'): void {
    const { conversations, peers, clock, membership, versions } = this.#deps
    const { rowKey, operation, deadlineMs, pauseMark } = request
    const nowMs = clock.monotonicMs()
    // The links know of a downgrade before the version in use falls.
    const needed = isOfTransaction(operation)
      ? WIRE_NEEDED.transactions
      : 'retry' in operation
        ? WIRE_NEEDED.updateNames
        : 0
    const canRead = (id: string) => needed === 0 || versions.wireWith(id) >= needed
    const targets = this.#ownersAhead(request)
      .filter(canRead)
      .map((id) => {
        return { id, fresh: peers.isFresh(id, nowMs), lateAfterMs: peers.lateAfterMs(id) }
      })
    const issued = takesTicket ? this.#tickets.issue() : undefined
    const ticket = issued ?? request.ticket
    const body = { type: 'forwardAtomic', rowKey, operation, ...(ticket && { ticket }) } as const
    const machine = new ForwardMachine(
      conversations.nextId(),
      body,
      targets,
      membership.ring.n,
      deadlineMs,
      pauseMark,
    )
    const [hasTicket, isLock] = [issued !== undefined, operation.kind === 'lock']
    const forwarded = new ForwardedRequest<AtomicDone>({ hasTicket, isLock, deadlineMs })
    const take = (step: NextStep<AtomicDone>): void => {
      if (step.kind === 'wait') return
      if (step.kind !== 'inquire') return this.#afterForward(request, issued, step)
      this.counts.inquiries++
      const told: Done = (outcome) =>
        outcome === BUG
          ? this.#answer(request, BUG)
          : take(forwarded.inquiryEnded(outcome, clock.monotonicMs()))
      this.#route(this.#open(rowKey, GET, issued, deadlineMs, told))
    }
    const onOverdue = (): void => {
      const lateMs = clock.monotonicMs()
      if (lateMs >= deadlineMs) return
      const { awaited, mayBeApplied } = machine
      for (const owner of awaited) peers.health.choked(owner, lateMs, lateMs - nowMs)
      const kind = forwarded.overdue(mayBeApplied)
      if (kind !== 'give-up') take({ kind })
      else for (const to of awaited) conversations.step(machine.id, { kind: 'suspected', to }, lateMs)
    }
    const watched = this.#overdue.watch(nowMs, deadlineMs, onOverdue, () =>
      machine.awaited.some(peers.isSilent),
    )
    conversations.begin(machine, nowMs, (outcome) => {
      watched.onOverdue = undefined
      if (outcome === BUG) return this.#answer(request, BUG)
      take(forwarded.forwardEnded(outcome, clock.monotonicMs()))
    })
  }

  #afterForward(request: Waiting, issued: ForwardTicket | undefined, step: NextStep<AtomicDone>): void {
    if (issued !== undefined) this.#tickets.close(issued)
    if (step.kind === 'answer') return this.#answer(request, step.outcome)
    if (step.kind === 'forward-without-ticket') return this.#forward(request, false)
    if (step.kind === 'send-again') {
      const [done, { failure }] = [request.done!, step]
      if (failure !== undefined) request.done = (second) => done(second.status === 'error' ? failure : second)
      return this.#route(request)
    }
    request.mayPropose = true
    this.#enqueue(request)
  }

  #forwarded(from: string, message: ForwardAtomic): void {
    const { id, leftMs, rowKey, operation } = message
    if (!isAtomicRowKey(rowKey)) throw new WireError('a forwarded atomic request names a plain key')
    const { forwards, reply } = this.#deps
    const answer = (outcome: ForwardAtomicDone['outcome']) =>
      reply(from, { type: 'forwardAtomicDone', id, outcome })
    const isShared = operation.kind === 'increment' && this.#increments.has(latin1(rowKey))
    const forward = forwards.takeForward(from, id, leftMs, isShared)
    if (forward === undefined) return
    if (forward.status === 'error') return answer(remoteFailure(forward, false))
    const done: Done = (outcome) => {
      forward.ended()
      answer(outcome.status === 'ok' ? outcome : remoteFailure(outcome, outcome.begun !== false))
    }
    this.#take(rowKey, operation, forward.deadlineMs, done, { forwarded: message })
  }

  get #holdsWrites(): boolean {
    return this.#deps.electorates.floor < IN_USE || this.#deps.startupMembers.isTooSmall
  }

  #releaseHeld(): void {
    if (this.waits.all.length === 0 || this.#deps.startupMembers.isTooSmall) return
    const failure = this.#holdsWrites ? advanceFirstUse(this.#deps) : undefined
    if (failure === undefined && this.#holdsWrites) return
    for (const request of this.waits.take()) {
      if (failure === undefined) this.#enqueue(request)
      else this.#fail(request, failure)
    }
  }

  #enqueue(request: Waiting): void {
    if (request.operation.kind !== 'get' && this.#holdsWrites) {
      if (this.waits.add(request) === 1) this.#releaseHeld()
      return
    }
    const { name, operation } = request
    const queue = this.#queues.get(name)
    if (queue === undefined) {
      const first = { running: NONE, waiting: [request] }
      // A release often comes together with the next acquisition, and a write with the next update's read. One round does both.
      const isFollowed = operation.kind === 'lock' ? operation.step !== 'renew' : this.#lines.hasWaiting(name)
      if (!isFollowed) return this.#run(name, first)
      this.#queues.set(name, first)
      return this.#deps.scheduler.afterTurn(() => this.#run(name, first))
    }
    // Increments have a bound of their own, and must not keep out the write that resets their counter.
    const others = queue.waiting.length + this.#heldKeys.waitingFor(name) - (this.#increments.get(name) ?? 0)
    if (others < limits.keyQueueOperations || endsTransaction(operation)) queue.waiting.push(request)
    else this.#fail(request, OVERLOADED)
  }

  /** A round takes only requests that came before it began. A later one might have to see a newer state. */
  #run(name: string, queue: RoundQueue): void {
    if (this.#heldKeys.size > 0 && queue.waiting.some(({ operation }) => operation.kind === 'release'))
      queue.waiting = [...this.#heldKeys.take(name), ...queue.waiting]
    const requests = queue.waiting.filter(({ done }) => done !== undefined)
    if (requests.length === 0) return void this.#queues.delete(name)
    this.#queues.set(name, queue)
    queue.running = requests
    queue.waiting = []
    const failed = (error: unknown): void => {
      this.endStreak(requests[0]!.rowKey)
      this.#threw(requests, error)
      this.#run(name, queue)
    }
    contained(() => this.#beginRound(name, queue, failed), failed)()
  }

  #beginRound(name: string, queue: RoundQueue, failed: (error: unknown) => void): void {
    const { conversations, clock } = this.#deps
    const requests = queue.running
    const mayPropose = requests.some((request) => request.mayPropose)
    const mayWrite =
      mayPropose && requests.some(({ operation, ticket }) => operation.kind !== 'get' || ticket)
    const streak = mayWrite ? this.#streaks.of(name) : undefined
    const [id, { rowKey }, signature] = [conversations.nextId(), requests[0]!, this.#tickets.signature()]
    const hurry = () => {
      if (round.leftOut.length > 0) conversations.step(id, { kind: 'late' }, clock.monotonicMs())
    }
    const spared = streak && this.#spared(requests, hurry)
    const task = { id, rowKey, requests, mayPropose, signature, streak, spare: spared?.owners }
    const round = new AtomicRound(task, this.#context)
    this.counts.rounds++
    const ended = (outcome: RoundOutcome): void => {
      spared?.answered()
      if (outcome.status === 'decided') this.#sendToLeftOut(round)
      this.counts.collisions += round.collisions
      this.counts.preparesSkipped += round.preparesSkipped
      // A kept state serves one accept. Two that went on from it would share a ballot.
      const hasThrown = outcome.status === 'error' && outcome.code === 'INTERNAL'
      const isLast = 'isRecord' in requests[0]!.operation && endsTransaction(requests[0]!.operation)
      if (hasThrown || isLast || (round.streak === undefined && streak !== undefined)) this.#streaks.end(name)
      else if (round.streak !== undefined && round.streak !== streak) this.#streaks.keep(name, round.streak)
      this.#ended(queue, outcome)
      this.#run(name, queue)
    }
    conversations.begin(round, clock.monotonicMs(), contained(ended, failed))
  }

  /** Only for increments. Other writes are often followed by a read, which would find the spare owner behind. */
  #spared(requests: readonly Waiting[], hurry: () => void): Spared | undefined {
    const { conversations, spareOwners, membership, clock } = this.#deps
    if (conversations.unanswered >= limits.fewRequests) return undefined
    if (requests.some(({ operation }) => operation.kind !== 'increment')) return undefined
    const placement = membership.ring.placementOf(requests[0]!.rowKey)
    return spareOwners.of(placement, quorum(placement.owners.length), clock.monotonicMs(), hurry)
  }

  /** The chosen state goes to them as a repair, which needs no frame, sync or answer of its own. */
  #sendToLeftOut({ leftOut, rowKey, streak }: AtomicRound): void {
    if (leftOut.length === 0) return
    const { ring } = this.#deps.membership.ring.placementOf(rowKey)
    const { object } = streak!
    const message = {
      type: 'replicaWrite',
      id: 0,
      leftMs: 0,
      ring,
      rowKey,
      object,
      durable: false,
      spare: true,
    } as const
    for (const owner of leftOut) this.#deps.outbox.hold(owner, message)
  }

  #ended(queue: RoundQueue, outcome: RoundOutcome): void {
    const { running } = queue
    if (outcome.status === 'error') for (const request of running) this.#fail(request, outcome)
    else if (outcome.status === 'unsettled') {
      for (const request of running) if (request.done !== undefined) this.#forward(request)
    } else {
      const later = new Set<Waiting>()
      const blocked = new Map<Waiting, Hold>()
      outcome.verdicts.forEach((verdict, index) => {
        const request = outcome.requests[index] as Waiting
        if (verdict === 'later') later.add(request)
        else if (verdict === 'unknown') this.#fail(request, FORGOTTEN)
        else if (verdict === 'reused') this.#answer(request, { ...OPERATION_REUSED, begun: false })
        else if (verdict === 'fenced') this.#answer(request, FENCED)
        else if (verdict.result === 'blocked' && waitsForHolds(request)) blocked.set(request, verdict.hold)
        else
          this.#answer(request, { status: 'ok', ...verdict, ...(request.outOfTurn && { outOfTurn: true }) })
      })
      for (const request of running)
        if (!later.has(request) && !blocked.has(request)) this.#fail(request, TIMEOUT)
      // A state without their proposals was chosen, so those can never take effect.
      for (const request of later) request.proposals = NONE
      queue.waiting = [...later, ...queue.waiting]
      for (const [request, hold] of blocked) this.#awaitRelease(request, hold)
    }
  }

  /** Only the leader of a key sees its releases. */
  #awaitRelease(request: Waiting, hold: Hold): void {
    if (request.done === undefined) return
    request.proposals = NONE
    if (!request.mayPropose) return this.#forward(request)
    this.#heldKeys.add(request.name, request.rowKey, hold, this.#deps.clock.monotonicMs(), request)
  }

  #fail(request: Waiting, failure: Failure): void {
    if (request.done === undefined) return
    if (hasWaited(request)) return this.#answer(request, WAS_PAUSED)
    this.#answer(request, request.proposals.length > 0 ? failure : { ...failure, begun: false })
  }

  #answer(request: Waiting, outcome: AtomicDone | Failure): void {
    const { done } = request
    if (done === undefined) return
    request.done = undefined
    this.#unanswered--
    this.#lines.answered(request, outcome.status === 'ok' && request.mayPropose ? outcome : undefined)
    if (request.isSharing) this.#sharing--
    if (request.operation.kind === 'increment') {
      const left = this.#increments.get(request.name)! - 1
      if (left === 0) this.#increments.delete(request.name)
      else this.#increments.set(request.name, left)
    }
    callBack(done, outcome, this.#deps.bugs.report)
  }

  /** Reads take turns among the near owners. */
  #outlook(rowKey: Uint8Array): Outlook {
    const { electorates, membership, peers } = this.#deps
    const { self } = membership
    const electorate = electorates.of(rowKey)
    const able = electorate.holders.filter(
      (holder) => (holder === self || peers.isUp(holder)) && !electorate.incomplete.includes(holder),
    )
    const near = peers.near(able.filter((holder) => holder !== self))
    const first = near[this.counts.rounds % near.length]
    const voters = first === undefined ? able : [first, ...able.filter((holder) => holder !== first)]
    const lateAfterMs = peers.lateAfterMs(first ?? self)
    const starting = electorate.holders.filter((holder) => this.#deps.startingCores.has(holder))
    return {
      electorate,
      voters,
      starting,
      late: peers.health.avoided === 0 ? NONE : able.filter(peers.health.isAvoided),
      floor: electorates.floor,
      lateAfterMs,
    }
  }
}
