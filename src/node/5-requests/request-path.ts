/**
 * Connects the state machines to the disk and the network.
 *
 * 1. The coordinator starts a state machine for a request.
 * 2. `perform` runs its effects. Rows collect in the replica, messages in the outbox.
 * 3. `wake` flushes both at the end of the turn: one batch for the disk, one frame for each peer.
 * 4. `receiveFrame` dispatches peer messages. Replies and disk results go through `#route` to the state machine with
 *    their id.
 *
 * Background services use the same path. They are looked up only for messages and ids that belong to no client
 * request.
 */

import type { Failure } from '../../common/errors.js'
import { limits } from '../../common/limits.js'
import { WireError } from '../../formats/bytes.js'
import { KernelError, liveCount } from '../../kernel/index.js'
import type { Channel } from '../../ports/network.js'
import type { Scheduler } from '../../ports/scheduler.js'
import type { Governor } from '../../protocol/background/governor.js'
import type { Effect, Input, IoEffect, KeyMachine } from '../../protocol/effects.js'
import type { HintEffect } from '../../protocol/hints/hint-queues.js'
import type { Membership } from '../../protocol/membership/membership.js'
import { ActorSource } from '../../protocol/replica/actor-source.js'
import type { KeyEffect } from '../../protocol/replica/key-queues.js'
import type { Ticket } from '../../protocol/replica/read-gate.js'
import { Promises } from '../../protocol/updates/promises.js'
import { decodeBatch, type Message } from '../../wire/messages.js'
import { type Bugs, contained, containedScheduler } from '../1-base/bugs.js'
import { InFlightTracker } from '../1-base/in-flight-tracker.js'
import type { Counts } from '../1-base/metrics.js'
import type { NodeOptions, NodePorts } from '../1-base/options.js'
import type { Service, Services } from '../1-base/service.js'
import type { StorageGuard } from '../1-base/storage/index.js'
import { HintEffects } from '../2-local/hints/hint-effects.js'
import { Conversations } from '../2-local/peers/conversations.js'
import { PartJoiner } from '../2-local/peers/large-messages.js'
import { Outbox } from '../2-local/peers/outbox.js'
import type { PeerMonitor, Peers } from '../2-local/peers/peers.js'
import type { PrunableFingerprints } from '../2-local/replica/prunable-fingerprints.js'
import { type LocalRow, needsDisk, Replica } from '../2-local/replica/replica.js'
import type { Started } from '../2-local/startup.js'
import type { StartupMembers } from '../3-cluster/joining/startup-members.js'
import type { MembershipService } from '../3-cluster/membership/membership-service.js'
import type { ReplicaAnswers } from '../4-upkeep/health/replica-answers.js'
import type { Rebuilder } from '../4-upkeep/repair/rebuilder.js'
import { StreamThrottle } from '../4-upkeep/streaming/stream-throttle.js'
import type { TombstoneGc } from '../4-upkeep/tombstone-gc/tombstone-gc.js'
import { Admission } from './admission.js'
import { Coordinator } from './coordinator.js'
import { ForwardHandler } from './forward-handler.js'
import { ReplicaHandler } from './replica-handler.js'
import { giveUpOnSickReplicas } from './sick-replicas.js'
import { StartingCores } from './starting-cores.js'

/** The rest of the running node. `services` and the members below it are created after the request path, so the constructor must not read them. */
export interface NodeServices {
  readonly membership: Membership
  readonly peers: Peers
  readonly peerMonitor: PeerMonitor
  readonly counts: Counts
  readonly bugs: Bugs
  readonly governor: Governor
  readonly startupMembers: StartupMembers
  readonly services: Services
  readonly membershipService: MembershipService
  readonly prunable: PrunableFingerprints
  readonly rebuilder: Rebuilder
  readonly tombstoneGc: TombstoneGc
  readonly replicaAnswers: ReplicaAnswers
}

/**
 * The first conversation id is drawn from this range. It is wide enough to avoid the ids of an earlier run, and far
 * below the integers that V8 has to allocate.
 */
const FIRST_IDS = 3 * 2 ** 28

/** How often requests are checked for lateness. The node's own tick is ten times slower when it was idle. */
const LATE_CHECK_MS = 25

/** Of an operation whose result goes nowhere. */
const UNAWAITED = { conversation: 0, peer: '', messageId: 0 } as const

const NOT_APPLIED: Failure = { status: 'error', code: 'INTERNAL', begun: false }

const DURABLE: Input = { kind: 'committed', fault: undefined }
const BUFFERED: Input = { kind: 'committed', fault: undefined, buffered: true }

/** True if the effect writes only tombstones. */
function isRemoval(effect: Effect & { kind: 'write' | 'merge' }): boolean {
  if (effect.kind === 'merge') return liveCount(effect.object) === 0
  return effect.write.tombstone && (effect.base === undefined || liveCount(effect.base) === 0)
}

/** True for the requests that `replicaWritten` or `replicaRow` answers. */
function isForReplica({ type }: Message): boolean {
  return type === 'replicaWrite' || type === 'replicaRead' || type === 'hintedWrite'
}

function committed({ fault, operation }: KeyEffect & { kind: 'committed' }, buffered: boolean): Input {
  const met = operation.kind === 'merge' ? operation.met : undefined
  if (fault === undefined && met !== undefined) return { kind: 'committed', fault, buffered, met }
  if (fault === undefined) return buffered ? BUFFERED : DURABLE
  return { kind: 'committed', fault: fault === 'refused' ? 'unavailable' : fault }
}

export class RequestPath {
  readonly admission: Admission
  readonly outbox: Outbox
  readonly replica: Replica
  readonly conversations: Conversations
  readonly coordinator: Coordinator
  readonly forwards: ForwardHandler
  /** Rows that were read and not yet sent. */
  readonly reads = new InFlightTracker()
  readonly throttle: StreamThrottle
  readonly startingCores: StartingCores
  readonly promises: Promises
  readonly #ports: NodePorts
  /** For all but the flush, whose exceptions are storage's. */
  readonly #scheduler: Scheduler
  readonly #node: NodeServices
  readonly #replicaHandler: ReplicaHandler
  readonly #hintEffects: HintEffects
  /**
   * Conversations that met a peer with a different ring. They retry after a growing pause, or as soon as the new
   * membership is adopted.
   */
  readonly #retryTimers = new Map<number, () => void>()
  readonly #awaitingMembership = new Set<number>()
  readonly #partJoiner = new PartJoiner()
  /** The frame being read holds an answer. */
  #answered = false
  #cancelLateCheck: (() => void) | undefined
  #woken = false
  #isFlushing = false
  #stopped = false

  constructor(
    ports: NodePorts,
    guard: StorageGuard,
    node: NodeServices,
    started: Started,
    options: NodeOptions,
  ) {
    this.#ports = ports
    this.#node = node
    const { clock, random, network } = ports
    const { membership, peers, counts, governor, bugs } = node
    this.#scheduler = containedScheduler(ports.scheduler, bugs.report)
    this.throttle = new StreamThrottle(membership, clock.monotonicMs(), options.transferRate)
    const { perform, reply, wake } = this
    this.outbox = new Outbox({
      network,
      scheduler: this.#scheduler,
      unsent: (id, to) => this.#route(id, { kind: 'unsent', to }),
      isOpen: (id) => this.#isOpen(id),
      wake,
    })
    this.replica = this.#newReplica(guard, started, options)
    const begun = ({ rowKey, onlyReads }: KeyMachine) => {
      this.replica.gcWatchList.touched(rowKey, onlyReads)
      this.#checkLateSoon()
    }
    const firstId = (random.below(0xffff_fff0) % FIRST_IDS) + 1
    const ids = { taken: () => node.services.idsInUse(), candidate: options.idCandidate }
    this.conversations = new Conversations(firstId, perform, bugs.report, begun, ids)
    const { outbox, replica, conversations } = this
    this.#hintEffects = this.#newHintEffects()
    this.startingCores = new StartingCores({
      clock,
      membership,
      peers,
      conversations,
      send: (to, write) => {
        // A closed write must stay unsent: tombstone GC no longer sees it.
        if (conversations.has(write.id)) this.#sendToPeer(to, write, write.id)
      },
    })
    this.admission = new Admission(clock.monotonicMs(), guard.stats, () => replica.operations)
    this.promises = new Promises(membership, (state) => node.membershipService.offer(state))
    const { admission, reads, promises } = this
    const { inlineObjectBytes = limits.inlineObjectBytes, steadyMs = limits.steadyMs } = options
    const shared = { bugs, promises, clock, scheduler: this.#scheduler, membership, replica, reply }
    this.#replicaHandler = new ReplicaHandler({
      ...shared,
      governor,
      reads,
      admission,
      outbox,
      inlineObjectBytes,
    })
    this.coordinator = new Coordinator({
      ...shared,
      random,
      guard,
      peers,
      counts,
      conversations,
      node,
      steadyMs,
      hasFrameFor: (peer) => this.outbox.hasFrameFor(peer),
      durability: options.durability,
      documentOperations: options.documentOperations ?? limits.documentOperations,
    })
    this.forwards = new ForwardHandler({
      bugs,
      clock,
      peers,
      admission,
      coordinator: this.coordinator,
      reply,
      requireRoundTrip: (peer) => node.peerMonitor.requireRoundTrip(peer),
      freshMark: () => node.peerMonitor.freshMark,
    })
  }

  #newReplica(
    guard: StorageGuard,
    { own, hasRows, trees, unseen, bucketCounts, indexBuilds }: Started,
    options: NodeOptions,
  ): Replica {
    const { scheduler, log, random } = this.#ports
    const { hintBytes = limits.hintBytes, unusedEntries = limits.unusedEntries } = options
    const { tombstoneBytes = limits.tombstoneBytes } = options
    const stores = {
      guard,
      scheduler,
      log,
      hintBytes,
      unseen,
      bucketCounts,
      indexBuilds,
      unusedEntries,
      tombstoneBytes,
      startedMs: this.#ports.clock.wallMs(),
    }
    const provisional = new ActorSource(Buffer.from(random.bytes(8)).toString('hex'), own.boot)
    return new Replica(stores, provisional, hasRows, trees, {
      keyEffect: this.#listening((effect) => this.#keyEffect(effect)),
      hintEffect: this.#listening((effect) => this.#hintEffects.report(effect)),
      wake: this.wake,
    })
  }

  /** A queue's listener must not throw: the results of other keys come after it. */
  #listening<Result extends KeyEffect | HintEffect>(
    take: (effect: Result) => void,
  ): (effect: Result) => void {
    const { report } = this.#node.bugs
    return (effect) => {
      if (effect.kind === 'committed' && effect.bug !== undefined) {
        const { operation, bug } = effect
        report(bug.error)
        if (operation.kind === 'write') return this.conversations.fail(operation.conversation, NOT_APPLIED)
      }
      try {
        take(effect)
      } catch (error) {
        report(error)
      }
    }
  }

  #newHintEffects(): HintEffects {
    return new HintEffects({
      replica: this.replica,
      conversations: this.conversations,
      route: (id, input) => this.#route(id, input),
      stored: (peer, id, fault) => this.#replicaHandler.stored(peer, id, fault, false),
      expired: (ticket) => this.#node.tombstoneGc.dropFinished(ticket, false),
    })
  }

  get isIdle(): boolean {
    return this.conversations.unanswered === 0 && this.replica.isIdle && this.#replicaHandler.gathered.isEmpty
  }

  stop(): void {
    this.#stopped = true
    this.#cancelLateCheck?.()
    this.#replicaHandler.stop()
  }

  #checkLateSoon(): void {
    if (this.#cancelLateCheck !== undefined || this.#stopped) return
    const { clock } = this.#ports
    const dueMs = clock.monotonicMs() + LATE_CHECK_MS
    this.#cancelLateCheck = this.#scheduler.after(LATE_CHECK_MS, () => {
      this.#cancelLateCheck = undefined
      const nowMs = clock.monotonicMs()
      this.#checkLate(nowMs, Math.max(0, nowMs - dueMs))
      if (this.conversations.unanswered > 0) this.#checkLateSoon()
    })
  }

  /** Marks the members whose answers are overdue. Time in which this process was paused does not count against them. */
  #checkLate(nowMs: number, pausedMs: number): void {
    const { health } = this.#node.peers
    this.conversations.findOverdue(nowMs - pausedMs, (member, id) => health.overdue(member, id, nowMs))
    this.conversations.expire(nowMs, pausedMs)
    giveUpOnSickReplicas(this.conversations, this.#node, nowMs)
  }

  /** Sends a message that expects no answer. Never throws, so that a refusal after a bug can be sent with it. */
  readonly reply = (to: string, message: Message): void => {
    try {
      if (to === this.#node.membership.self) this.#dispatch(to, message, 'data')
      else this.post(to, message, 0)
    } catch (error) {
      this.#node.bugs.report(error)
    }
  }

  readonly post = (to: string, message: Message, conversation: number): void => {
    this.outbox.post(to, 'data', message, conversation)
    this.wake()
  }

  /** Schedules a flush at the end of this turn. Under light load it need not wait for the turn's other inputs. */
  readonly wake = (): void => {
    if (this.#woken || this.#stopped) return
    this.#woken = true
    this.#ports.scheduler.afterTurn(this.#flush, !this.#isFlushing && this.#isLight)
  }

  get #isLight(): boolean {
    return (
      this.conversations.unanswered <= limits.fewRequests && this.replica.operations <= limits.fewRequests
    )
  }

  readonly #flush = (): void => {
    const { gathered } = this.#replicaHandler
    if (!gathered.isEmpty && this.replica.operations > 0 && !this.#stopped) {
      // Peers get on with their part meanwhile.
      this.outbox.flush()
      gathered.release()
    }
    this.#woken = false
    if (this.#stopped) return
    this.#isFlushing = true
    this.replica.flush()
    this.outbox.flush()
    this.#isFlushing = false
  }

  /** The requests in flight as a service, so that they get events in the services' order. */
  get inFlight(): Service {
    const { conversations, outbox } = this
    const { clock } = this.#ports
    const { membership } = this.#node
    return {
      onBug: this.#node.bugs.report,
      get isBusy() {
        return conversations.isBusy
      },
      away: (input) => {
        // The outbox goes first: an unsent message has certainly not been acted on.
        outbox.away(input.to, input.kind === 'lost')
        if (input.kind === 'lost') this.#partJoiner.forget(input.to)
        conversations.stepAll(input, clock.monotonicMs())
      },
      adopted: () => {
        this.promises.follow()
        this.startingCores.adopted()
        conversations.place(membership.ring, clock.monotonicMs())
        this.#adopted()
      },
      tick: (nowMs, pausedMs) => {
        outbox.tick()
        this.startingCores.tick(nowMs)
        this.#replicaHandler.gathered.release()
        if (!outbox.isEmpty) this.wake()
        // While the timer runs, it checks more often.
        if (this.#cancelLateCheck === undefined) this.#checkLate(nowMs, pausedMs)
      },
    }
  }

  /** The deferred and queued requests as a service. It is the last to get each event. */
  get deferred(): Service {
    const { coordinator } = this
    return {
      onBug: this.#node.bugs.report,
      waits: coordinator.waits,
      adopted: () => {
        this.#replicaHandler.adopted()
        coordinator.resumeDeferred(this.#ports.clock.monotonicMs())
      },
      tick: (nowMs) => coordinator.resumeDeferred(nowMs),
    }
  }

  /** Dispatches the messages of a frame and returns true if one was an answer. A malformed frame closes the connection. */
  receiveFrame(peer: string, bytes: Uint8Array, channel: Channel): boolean {
    try {
      this.#answered = false
      decodeBatch(bytes, (message) => this.#receive(peer, message, channel))
      return this.#answered
    } catch (error) {
      this.#badFrame(peer, error)
      return false
    }
  }

  /** A bug fails only its own message: the frame may also hold other requests, or a ping that is never repeated. */
  #receive(from: string, message: Message, channel: Channel): void {
    try {
      this.#dispatch(from, message, channel)
    } catch (error) {
      if (isMalformed(error)) throw error
      this.#node.bugs.report(error)
    }
  }

  /**
   * Routes by type: client traffic first, without a lookup, then services. Anything else answers a conversation.
   * Throws WireError for a message that this peer may not send.
   */
  #dispatch(from: string, message: Message, channel: Channel): void {
    const replicaHandler = this.#replicaHandler
    // A late message from the time before this node had a cluster.
    if (message.type === 'birth') return
    if (this.#node.peers.isStranger(from) && message.type !== 'joinRequest')
      throw new WireError('a node that has no cluster may only ask to join')
    switch (message.type) {
      case 'replicaWrite':
        replicaHandler.write(from, message)
        return
      case 'replicaHurry':
        replicaHandler.hurry(from)
        return
      case 'replicaRead':
        replicaHandler.read(from, message)
        return
      case 'replicaWritten':
      case 'replicaRow':
        this.#node.replicaAnswers.answered(from)
        this.#routeAnswer(from, message)
        return
      case 'atomicVote':
        this.#routeAnswer(from, message)
        return
      case 'forwardRead':
        this.forwards.read(from, message)
        return
      case 'forwardWrite':
        this.forwards.write(from, message)
        return
      case 'forwardWriteDone':
      case 'forwardAtomicDone':
        this.coordinator.forwarder.writeDone(from, message)
        this.#routeAnswer(from, message)
        return
      case 'messagePart': {
        const whole = this.#partJoiner.take(from, message)
        if (whole !== undefined) decodeBatch(whole, (joined) => this.#dispatch(from, joined, channel))
        return
      }
      case 'hintedWrite':
        replicaHandler.hint(from, message)
        return
      default:
        // Some of these confirm all that came before them.
        if (channel === 'data') replicaHandler.gathered.release()
        if (!this.#acknowledged(from, message, channel)) this.#dispatchToService(from, message)
    }
  }

  /** Answers messages that need only an acknowledgement. */
  #acknowledged(from: string, { type, id }: Message, channel: Channel): boolean {
    const { outbox, reply, wake } = this
    if (type === 'ping') {
      outbox.post(from, channel, { type: 'pong', id })
      wake()
    } else if (type === 'forwardOffer') this.forwards.offered(from, id)
    else if (type === 'gcFlush') reply(from, { type: 'gcFlushed', id })
    else return false
    return true
  }

  #dispatchToService(from: string, message: Message): void {
    const route = this.#node.services.routeOf(message.type)
    if (route === undefined) return this.#routeAnswer(from, message)
    if (route.isAnswer) this.#answered = true
    route.handle(from, message)
  }

  #routeAnswer(from: string, message: Message): void {
    this.#answered = true
    this.#route(message.id, { kind: 'answer', from, message })
  }

  readonly perform = (effect: IoEffect): void => {
    switch (effect.kind) {
      case 'send':
        this.#send(effect)
        return
      case 'read':
        this.#read(effect)
        return
      case 'write':
      case 'merge':
        if (effect.hintFor === undefined) this.#submit(effect)
        else this.#hintEffects.store(effect, effect.hintFor)
        return
      case 'read-hint':
        this.#hintEffects.read(effect)
        return
      case 'release':
        this.#hintEffects.release(effect)
        return
      case 'fully-replicated':
        this.#node.prunable.fullyReplicated(effect.object)
        return
      case 'learn':
        this.#learn(effect)
        return
      default:
        effect satisfies never
    }
  }

  /** Resumes the conversations that waited for the new membership. */
  #adopted(): void {
    const learners = [...this.#awaitingMembership]
    this.#awaitingMembership.clear()
    for (const conversation of learners) {
      this.#retryTimers.get(conversation)?.()
      this.#retryTimers.delete(conversation)
      this.#updatePlacement(conversation)
    }
  }

  #send({ conversation, to, message }: Effect & { kind: 'send' }): void {
    if (message.type === 'replicaWrite' && conversation === 0) this.#node.counts.repairsSent++
    if (message.type === 'forwardRead' || message.type === 'forwardWrite') this.#node.counts.forwarded++
    if (to === this.#node.membership.self) this.#dispatch(to, message, 'data')
    else if (message.id !== conversation || !this.startingCores.holds(to, message))
      this.#sendToPeer(to, message, conversation)
  }

  #sendToPeer(to: string, message: Message, conversation: number): void {
    if (!this.#node.peers.ask(to)) this.#route(conversation, { kind: 'unsent', to })
    else {
      if (conversation !== 0 && isForReplica(message)) this.#node.replicaAnswers.sent(to)
      this.post(to, message, conversation)
    }
  }

  /** A read that is put off keeps its ticket, since its conversation keeps its owners. */
  #read(effect: Effect & { kind: 'read' }, ticket = this.#node.membership.gate.ticket()): void {
    const { gathered } = this.#replicaHandler
    if (gathered.isEmpty || !gathered.delays(effect.rowKey, () => this.#readNow(effect, ticket)))
      this.#readNow(effect, ticket)
  }

  #readNow(effect: Effect & { kind: 'read' }, ticket: Ticket): void {
    const { conversation, rowKey } = effect
    const tell = ({ object, known, incomplete }: LocalRow): void => {
      const bytes = object?.length ?? 0
      if (!this.conversations.mayHold(conversation, 'requests', bytes, () => this.#read(effect, ticket)))
        return
      const counts = !incomplete && this.#node.membership.gate.counts(ticket, rowKey)
      this.#route(conversation, { kind: 'row', object, known, counts })
    }
    this.replica.read(rowKey, contained(tell, this.#node.bugs.report), () => this.#isOpen(conversation))
  }

  #isOpen(conversation: number): boolean {
    return this.conversations.has(conversation) || this.#node.services.owns(conversation)
  }

  #submit(effect: Effect & { kind: 'write' | 'merge' }): void {
    const { conversation, rowKey } = effect
    const fault = this.replica.refusal(() => isRemoval(effect))
    if (fault !== undefined) this.#route(conversation, { kind: 'committed', fault })
    else if (effect.kind === 'write') {
      const { write, context, base } = effect
      const basis = base && ({ kind: 'merge', ...UNAWAITED, object: base } as const)
      if (basis !== undefined) this.replica.submit(rowKey, basis)
      this.replica.submit(rowKey, { kind: 'write', conversation, write, context, basis })
    } else {
      const { object, completes = false, durable = false, isOfJob = false } = effect
      this.replica.submit(rowKey, {
        kind: 'merge',
        conversation,
        peer: '',
        messageId: 0,
        object,
        completes,
        durable,
        isOfJob,
      })
    }
  }

  #keyEffect(effect: Exclude<KeyEffect, { kind: 'read-row' }>): void {
    switch (effect.kind) {
      case 'applied': {
        const { code, object, actor } = effect
        this.#route(effect.operation.conversation, { kind: 'applied', code, object, actor })
        return
      }
      case 'committed': {
        const { operation, fault } = effect
        const buffered = this.replica.isBuffered && !needsDisk(operation)
        if (operation.kind !== 'write' && operation.done !== undefined) operation.done(fault)
        else if (operation.kind === 'drop')
          this.#node.tombstoneGc.dropFinished(operation.ticket, fault === undefined)
        else if (operation.kind === 'merge' && operation.vote !== undefined) operation.vote.done(fault)
        else if (operation.kind === 'merge' && operation.peer !== '')
          this.#replicaHandler.stored(operation.peer, operation.messageId, fault, buffered, operation)
        else this.#route(operation.conversation, committed(effect, buffered))
        return
      }
      case 'suspect':
        this.#node.rebuilder.suspect(effect.rowKey)
        return
      default:
        effect satisfies never
    }
  }

  /** Exchanges membership with the peer, then retries the conversation with the current ring. */
  #learn({ conversation, from, state }: Effect & { kind: 'learn' }): void {
    this.#node.counts.learned++
    if (this.#mergeMembership(from, state)) this.#awaitingMembership.add(conversation)
    this.#scheduleRetry(conversation)
  }

  /** One retry is enough however many peers differ, since it asks all of them again. */
  #scheduleRetry(conversation: number): void {
    if (this.#retryTimers.has(conversation)) return
    const cancel = this.#scheduler.after(this.conversations.nextRetryMs(conversation), () => {
      this.#retryTimers.delete(conversation)
      this.#awaitingMembership.delete(conversation)
      this.#updatePlacement(conversation)
    })
    this.#retryTimers.set(conversation, cancel)
  }

  /** Gives an input to the conversation with this id, if it still runs. */
  #route(id: number, input: Input): void {
    if (id === 0) return
    const nowMs = this.#ports.clock.monotonicMs()
    const { peers, membership } = this.#node
    if (peers.health.avoided > 0) {
      if (input.kind === 'answer') peers.health.answered(input.from, id)
      else if (input.kind === 'row' || input.kind === 'committed') peers.health.answered(membership.self, id)
    }
    const isTaken = this.conversations.step(id, input, nowMs)
    if (!isTaken) this.#node.services.step(id, input)
  }

  #updatePlacement(conversation: number): void {
    if (this.#stopped) return
    const rowKey = this.conversations.rowKeyOf(conversation)
    if (rowKey === undefined) return
    this.#route(conversation, { kind: 'placement', placement: this.coordinator.placement(rowKey) })
  }

  #mergeMembership(from: string, state: Uint8Array): boolean {
    try {
      return this.#node.membershipService.learn(from, state)
    } catch (error) {
      this.#badFrame(from, error)
      return false
    }
  }

  #badFrame(peer: string, error: unknown): void {
    if (!isMalformed(error)) return this.#node.bugs.report(error)
    const { log, network } = this.#ports
    this.#node.counts.badFrames++
    log.warn('bad-frame', { peer, reason: error.message })
    network.drop(peer, `it sent a malformed message: ${error.message}`)
  }
}

function isMalformed(error: unknown): error is WireError | KernelError {
  return error instanceof WireError || error instanceof KernelError
}
