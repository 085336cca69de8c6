/**
 * What a read or a write passes in this node. Coordination begins its conversation; the performer does what that asks for; replica and outbox gather it, and at the end of the turn
 * everything leaves at once: one batch for the disk, one frame for each peer. What comes back is routed to the conversation by its number.
 *
 * Services go the same ways. They are asked only for messages and numbers that are none of a request.
 */
import { KernelError } from '../../kernel/index.js'
import { limits } from '../../limits.js'
import type { Channel } from '../../ports/network.js'
import type { Governor } from '../../protocol/background/governor.js'
import type { Input } from '../../protocol/effects.js'
import type { Membership } from '../../protocol/membership/membership.js'
import { ActorSource } from '../../protocol/replica/actor.js'
import { WireError } from '../../wire/bytes.js'
import type { Message } from '../../wire/messages.js'
import type { Counts } from '../counts.js'
import type { Company, Keeper } from '../membership/keeper.js'
import type { Peers } from '../membership/peers.js'
import type { NodePorts, RunningOptions } from '../options.js'
import { Outflow } from '../rebalance/outflow.js'
import type { Transfers } from '../rebalance/transfers.js'
import type { Rebuilder } from '../replica/rebuilder.js'
import { Replica } from '../replica/replica.js'
import type { Service } from '../service.js'
import type { Services } from '../services.js'
import type { Started } from '../startup.js'
import type { StorageGuard } from '../storage/index.js'
import type { Reaper } from '../tombstones/reaper.js'
import { Admission } from './admission.js'
import { Answering } from './answering.js'
import { Conversations } from './conversations.js'
import { Coordination } from './coordination.js'
import { Drain } from './drain.js'
import { Outbox } from './outbox.js'
import { type Performed, Performer } from './performer.js'
import type { SettledOperations } from './settled.js'
import { Switchboard } from './switchboard.js'

export interface RequestPathParts extends NodePorts {
  readonly guard: StorageGuard
  readonly membership: Membership
  readonly peers: Peers
  readonly counts: Counts
  readonly governor: Governor
  readonly company: Company
}

/** Services that have a word in what becomes of requests. They are made after this, and looked at only when something is under way. */
export interface Neighbours {
  readonly services: Services
  readonly keeper: Keeper
  readonly settled: SettledOperations
  readonly rebuilder: Rebuilder
  readonly transfers: Transfers
  readonly reaper: Reaper
}

/** Conversations begin at one of so many numbers: far from those of an earlier life, and from where V8 would need an object for each. */
const FIRST_IDS = 3 * 2 ** 28

export class RequestPath {
  readonly admission: Admission
  readonly outbox: Outbox
  readonly replica: Replica
  readonly conversations: Conversations
  readonly coordination: Coordination
  /** Rows that were read and not yet sent. */
  readonly #reads = new Drain()
  readonly #outflow: Outflow
  readonly #parts: RequestPathParts
  readonly #neighbours: Neighbours
  readonly #performer: Performer
  readonly #answering: Answering
  readonly #switchboard: Switchboard
  #woken = false
  #stopped = false

  constructor(parts: RequestPathParts, neighbours: Neighbours, started: Started, options: RunningOptions) {
    this.#parts = parts
    this.#neighbours = neighbours
    const { clock, random, guard, membership } = parts
    this.#outflow = new Outflow(membership, clock.monotonicMs(), options.transferRate)
    const { perform, reply, wake } = this
    this.outbox = new Outbox({
      network: parts.network,
      unsent: (id, to) => this.#route(id, { kind: 'unsent', to }),
      isOpen: (id) => this.conversations.has(id) || neighbours.services.owns(id),
      wake,
    })
    this.replica = this.#newReplica(started, options)
    const touched = (rowKey: Uint8Array) => this.replica.marks.touched(rowKey)
    const bug = (error: unknown) => this.#bug(error)
    this.conversations = new Conversations((random.below(0xffff_fff0) % FIRST_IDS) + 1, perform, bug, touched)
    const { outbox, replica, conversations } = this
    this.admission = new Admission(clock.monotonicMs(), guard.stats, () => replica.operations)
    const { admission } = this
    const { shownWholeBytes = limits.shownWholeBytes, steadyMs = limits.steadyMs } = options
    const stores = { replica, reads: this.#reads, outflow: this.#outflow }
    this.#answering = new Answering({ ...parts, ...stores, admission, outbox, reply, shownWholeBytes })
    this.coordination = new Coordination({
      ...{ ...parts, conversations, reply, steadyMs },
      refusal: (removes) => replica.wouldRefuse(removes),
      holdsHintsFor: (owner) => replica.hints.count.hintsFor(owner) > 0,
      holdsWrites: () => neighbours.keeper.holdsWrites || parts.company.isTooSmall,
      forwardLimit: () => admission.limit,
      wireWith: (peer) => neighbours.keeper.versions.wireWith(peer),
      hasExpiry: () => neighbours.keeper.versions.hasExpiry,
      durability: options.durability,
      writeOut: () => guard.writeOut(),
      settledAt: (wallMs) => neighbours.settled.at(wallMs),
    })
    this.#performer = this.#newPerformer()
    this.#switchboard = new Switchboard({
      ...{ peers: parts.peers, answering: this.#answering, coordination: this.coordination },
      ...{ outbox, reply, wake },
      takerOf: (type) => neighbours.services.takerOf(type),
      route: (id, input) => this.#route(id, input),
    })
  }

  #newReplica({ own, report, hasRows, trees, unseen }: Started, options: RunningOptions): Replica {
    const { guard, scheduler, log, random } = this.#parts
    const { hintBytes = limits.hintBytes, spareEntries = limits.spareEntries } = options
    const { tombstoneBytes = limits.tombstoneBytes } = options
    const ofTombstones = { unseen, spareEntries, tombstoneBytes }
    const stores = { guard, scheduler, log, hintBytes, ...ofTombstones, lost: report.lost }
    const provisional = new ActorSource(Buffer.from(random.bytes(8)).toString('hex'), own.boot)
    return new Replica(stores, provisional, hasRows, trees, {
      laneEffect: (effect) => this.#performer.laneEffect(effect),
      hintEffect: (effect) => this.#performer.hintEffect(effect),
      wake: this.wake,
    })
  }

  #newPerformer(): Performer {
    const neighbours = this.#neighbours
    return new Performer({
      ...{ ...this.#parts, replica: this.replica, post: this.post },
      route: (id, input) => this.#route(id, input),
      toSelf: (message) => this.reply(this.#parts.membership.self, message),
      learn: (from, state) => this.#learn(from, state),
      stored: (...stored) => this.#answering.stored(...stored),
      suspect: (rowKey) => neighbours.rebuilder.suspect(rowKey),
      everywhere: (object) => neighbours.settled.everywhere(object),
      dropped: (ticket, gone) => {
        if (!neighbours.transfers.sweep.settled(ticket, gone)) neighbours.reaper.settled(ticket, gone)
      },
      replace: (conversation) => this.#replace(conversation),
    })
  }

  /** What services make use of. */
  get ways() {
    const { conversations, coordination, replica, outbox, perform, reply, post, wake } = this
    const [reads, outflow] = [this.#reads, this.#outflow]
    return { conversations, coordination, replica, outbox, perform, reply, post, wake, reads, outflow }
  }

  get isIdle(): boolean {
    return this.conversations.unanswered === 0 && this.replica.isIdle
  }

  stop(): void {
    this.#stopped = true
    this.#answering.stop()
  }

  /** All messages of a peer's frame; whether one of them is an answer. A malformed frame ends its connection. */
  takeFrame(peer: string, bytes: Uint8Array, channel: Channel): boolean {
    try {
      return this.#switchboard.takeFrame(peer, bytes, channel)
    } catch (error) {
      this.#badFrame(peer, error)
      return false
    }
  }

  readonly perform = (effect: Performed): void => this.#performer.perform(effect)

  /** Nobody here waits for an answer to this. */
  readonly reply = (to: string, message: Message): void => {
    if (to === this.#parts.membership.self) this.#switchboard.take(to, message, 'data')
    else this.post(to, message, 0)
  }

  readonly post = (to: string, message: Message, conversation: number): void => {
    this.outbox.post(to, 'data', message, conversation)
    this.wake()
  }

  /** Something is to leave at the end of this turn. */
  readonly wake = (): void => {
    if (this.#woken || this.#stopped) return
    this.#woken = true
    this.#parts.scheduler.afterTurn(() => {
      this.#woken = false
      if (this.#stopped) return
      this.replica.flush()
      this.outbox.flush()
    })
  }

  /** Requests under way, in their place among the services. */
  get underWay(): Service {
    const { conversations, outbox } = this
    const { clock, membership } = this.#parts
    return {
      get isBusy() {
        return conversations.size > 0
      },
      away: (input) => {
        // First: what has not left has certainly not been begun there.
        outbox.away(input.to, input.kind === 'lost')
        conversations.stepAll(input, clock.monotonicMs())
      },
      adopted: () => {
        conversations.place(membership.ring, clock.monotonicMs())
        this.#performer.adopted()
      },
      tick: (nowMs, stoodStillMs) => {
        outbox.tick()
        if (!outbox.isEmpty) this.wake()
        conversations.expire(nowMs, stoodStillMs)
      },
    }
  }

  /** Requests that wait for other owners, or for their turn: they go on when all others have had theirs. */
  get heldBack(): Service {
    const { coordination } = this
    return {
      adopted: () => {
        this.#answering.adopted()
        coordination.releaseHeld(this.#parts.clock.monotonicMs())
      },
      tick: (nowMs) => coordination.releaseHeld(nowMs),
    }
  }

  /** An input for the conversation with this number, if it still goes on. */
  #route(id: number, input: Input): void {
    if (id === 0) return
    const isTaken = this.conversations.step(id, input, this.#parts.clock.monotonicMs())
    if (!isTaken) this.#neighbours.services.step(id, input)
  }

  #replace(conversation: number): void {
    if (this.#stopped) return
    const rowKey = this.conversations.rowKeyOf(conversation)
    if (rowKey === undefined) return
    this.#route(conversation, { kind: 'placement', placement: this.coordination.placement(rowKey) })
  }

  #learn(from: string, state: Uint8Array): boolean {
    try {
      return this.#neighbours.keeper.learn(from, state)
    } catch (error) {
      this.#badFrame(from, error)
      return false
    }
  }

  #badFrame(peer: string, error: unknown): void {
    if (!(error instanceof WireError) && !(error instanceof KernelError)) return this.#bug(error)
    const { counts, log, network } = this.#parts
    counts.badFrames++
    log.warn('bad-frame', { peer, reason: error.message })
    network.drop(peer, `it sent a malformed message: ${error.message}`)
  }

  #bug(error: unknown): void {
    const { counts, log } = this.#parts
    counts.bugs++
    log.error('bug', { error: error instanceof Error ? (error.stack ?? error.message) : String(error) })
  }
}
