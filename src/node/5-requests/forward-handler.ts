/**
 * The owner's side of forwarded requests. It admits or refuses each, hands it to the coordinator and sends the outcome
 * back. A write is refused only before it begins, so that the sender can safely try another owner.
 */

import { limits } from '../../common/limits.js'
import type { Clock } from '../../ports/clock.js'
import { choiceOf, remoteFailure } from '../../protocol/coordinator/forward.js'
import { markedIf } from '../../protocol/coordinator/quorum.js'
import type { CoordinatedWrite } from '../../protocol/coordinator/write-plan.js'
import { decodeOrder } from '../../protocol/documents/order.js'
import type { PauseMark } from '../../protocol/liveness/pause-mark.js'
import { blindTimesOf } from '../../wire/forwarding.js'
import type { ForwardRead, ForwardWrite, Message } from '../../wire/messages.js'
import { isBegun, OVERLOADED } from '../1-base/api/refusals.js'
import type { Failure } from '../1-base/api/requests.js'
import type { Bugs } from '../1-base/bugs.js'
import type { Peers } from '../2-local/peers/peers.js'
import type { Admission } from './admission.js'
import type { ReadDone, WriteDone } from './coordinated.js'
import type { Coordinator } from './coordinator.js'

export interface ForwardHandlerDeps {
  readonly bugs: Pick<Bugs, 'guard'>
  readonly clock: Clock
  readonly peers: Peers
  readonly admission: Admission
  readonly coordinator: Coordinator
  reply(to: string, message: Message): void
  /** Pings the peer, which `owesRoundTrip` until it has answered. */
  requireRoundTrip(peer: string): void
  freshMark(): PauseMark
}

interface TakenForward {
  readonly status: 'ok'
  readonly deadlineMs: number
  /** Call it with the answer. Only the first call counts. */
  ended(): void
}

/**
 * A peer that knows of a stop still tries this node when other owners refuse. So a stopping node also waits this long
 * after the last write that it refused. The total wait is capped, because such a sender may keep trying.
 */
const QUIET_MS = 100
const LONGEST_QUIET_MS = 500

const STOPPING: Failure = {
  status: 'error',
  code: 'NOT_READY',
  message: 'The owner is stopping; nothing was written.',
}
const WAS_OUT_OF_REACH: Failure = {
  status: 'error',
  code: 'NOT_READY',
  message: 'The owner was out of reach for a while; nothing was written.',
}
/** The id of an unsolicited reply. */
const NO_CONVERSATION = 0
const NOTHING = new Uint8Array(0)

export class ForwardHandler {
  readonly #deps: ForwardHandlerDeps
  /** Recently forwarded writes, by peer and message id. */
  readonly #seenForwards = new Map<string, number>()
  /** Forwarded requests in progress here. */
  #forwarded = 0
  /** When this node began to refuse forwarded writes, and when it last refused one. Undefined while it accepts them. */
  #refusingForwards: { readonly sinceMs: number; lastMs: number } | undefined
  #hasSentLastPing = false

  constructor(deps: ForwardHandlerDeps) {
    this.#deps = deps
  }

  /**
   * Called when the node stops. A write forwarded now could be cut off with an unknown outcome, so it should go to
   * another owner. Peers are told in advance: if they learned it only from a refusal, they might send that write into
   * a closed connection. A ping follows, whose answer arrives behind all that the peer sent before it knew.
   */
  refuseWrites(): void {
    const { clock, peers } = this.#deps
    const nowMs = clock.monotonicMs()
    this.#refusingForwards = { sinceMs: nowMs, lastMs: nowMs }
    for (const peer of peers.ids) this.announceStop(peer)
  }

  /** Tells a member that this node is stopping, if it is. Call it for each new connection. */
  announceStop(peer: string): void {
    const { peers, reply, requireRoundTrip } = this.#deps
    if (this.#refusingForwards === undefined || peers.isStranger(peer)) return
    this.#hasSentLastPing = false
    reply(peer, stopRefusal(NO_CONVERSATION))
    requireRoundTrip(peer)
  }

  /** A stopping node refuses an offer, because the write would come after the ping's answer. */
  offered(from: string, id: number): void {
    const isStopping = this.#refusingForwards !== undefined
    this.#deps.reply(from, isStopping ? stopRefusal(id) : { type: 'forwardAccept', id })
  }

  /**
   * Poll this while a stopping node has nothing else to do. True once the peers that are up have stopped forwarding
   * writes, and have the answers. A second ping shows the latter: the close of the control socket could overtake them.
   */
  pollStop(): boolean {
    const { peers, clock, requireRoundTrip } = this.#deps
    if (this.#refusingForwards === undefined || peers.ids.length === 0) return true
    if (peers.ids.some((peer) => peers.isUp(peer) && peers.owesRoundTrip(peer))) return false
    if (this.#hasSentLastPing) return true
    const { sinceMs, lastMs } = this.#refusingForwards
    const nowMs = clock.monotonicMs()
    if (nowMs - lastMs > QUIET_MS || nowMs - sinceMs > LONGEST_QUIET_MS) {
      this.#hasSentLastPing = true
      for (const peer of peers.ids) requireRoundTrip(peer)
    }
    return false
  }

  read(from: string, { id, leftMs, r, strict, rowKey }: ForwardRead): void {
    const deadlineMs = this.#deadline(from, leftMs)
    const zone = this.#deps.coordinator.zoneFor(choiceOf(r), from)
    const order = { rowKey, r: choiceOf(r), zone, sloppy: !strict, deadlineMs, forwarded: true }
    if (this.#hasTooManyForwards) {
      this.#deps.reply(from, { type: 'forwardReadDone', id, outcome: remoteFailure(OVERLOADED, false) })
      return
    }
    const ended = this.#count()
    const done: ReadDone = (outcome) => {
      ended()
      const remote =
        outcome.status === 'error'
          ? remoteFailure(outcome, false)
          : markedIf(outcome.sloppy, {
              status: 'ok',
              known: outcome.object !== undefined,
              object: outcome.object ?? NOTHING,
              fastest: outcome.fastest,
            } as const)
      this.#deps.reply(from, { type: 'forwardReadDone', id, outcome: remote })
    }
    this.#deps.bugs.guard(deadlineMs, done, (answer) => this.#deps.coordinator.read(order, answer))
  }

  write(from: string, message: ForwardWrite): void {
    const { id, leftMs, w } = message
    const order = message.kind === 'change' ? decodeOrder(message) : undefined
    const forward = this.takeForward(from, id, leftMs)
    if (forward === undefined) return
    if (forward.status === 'error')
      return this.#deps.reply(from, { type: 'forwardWriteDone', id, outcome: remoteFailure(forward, false) })
    const { firstSentMs, writtenUpToMs } = blindTimesOf(message)
    // Same field order as in `Coordinator.write`, so that V8 gives both one shape.
    const write: CoordinatedWrite = {
      rowKey: message.rowKey,
      kind: message.kind,
      tombstone: message.kind === 'delete',
      incomplete: false,
      wallMs: message.wallMs,
      expiryMs: message.expiryMs ?? 0,
      operation: message.operation,
      operationIsClients: message.operation.length > 0,
      attributes: message.attributes,
      value: message.value,
      prunable: undefined,
      context: message.blind ? undefined : message.context,
      w: choiceOf(w) ?? 'quorum',
      zone: this.#deps.coordinator.zoneFor(choiceOf(w), from),
      sloppy: !message.strict,
      returnObject: message.returnObject,
      preferred: '',
      deadlineMs: forward.deadlineMs,
      pauseMark: this.#deps.freshMark(),
      forwarded: true,
      isOrdered: message.isOrdered,
      firstSentMs,
      writtenUpToMs,
      content: message.content,
      keepsExpiry: message.keepsExpiry,
    }
    const { isRelayed, isRepeat, ageMs, mustExist } = message
    const sent = message.isOrdered
      ? { ...write, sender: from, isRelayed, isRepeat, ageMs, mustExist, ifUnchanged: message.kind === 'put' }
      : write
    const done: WriteDone = (outcome) => {
      forward.ended()
      const remote =
        outcome.status === 'error'
          ? remoteFailure(outcome, isBegun(outcome))
          : markedIf(outcome.sloppy, {
              status: 'ok',
              context: outcome.context,
              known: outcome.object !== undefined,
              object: outcome.object ?? NOTHING,
              fastest: outcome.fastest,
              ...(outcome.expiryMs === undefined ? undefined : { expiryMs: outcome.expiryMs }),
            } as const)
      this.#deps.reply(from, { type: 'forwardWriteDone', id, outcome: remote })
    }
    this.#deps.bugs.guard(forward.deadlineMs, done, (answer) =>
      this.#deps.coordinator.route(order === undefined ? sent : { ...sent, order }, answer),
    )
  }

  /**
   * Admits a forwarded write, or refuses it before it begins. Undefined for a duplicate, which gets no answer. One
   * that `isShared` with a write under way does not count against the limit.
   */
  takeForward(
    from: string,
    id: number,
    leftMs: number,
    isShared = false,
  ): TakenForward | Failure | undefined {
    if (!this.#isNew(`${from} ${id}`)) return undefined
    if (this.#refusingForwards !== undefined) {
      this.#refusingForwards.lastMs = this.#deps.clock.monotonicMs()
      return STOPPING
    }
    if (this.#deps.peers.owesRoundTrip(from)) return WAS_OUT_OF_REACH
    if (isShared) return { status: 'ok', deadlineMs: this.#deadline(from, leftMs), ended: () => {} }
    if (this.#hasTooManyForwards) return OVERLOADED
    return { status: 'ok', deadlineMs: this.#deadline(from, leftMs), ended: this.#count() }
  }

  /** Counts a request as in progress, until the returned function is called. */
  #count(): () => void {
    let isOpen = true
    this.#forwarded++
    return () => {
      if (isOpen) this.#forwarded--
      isOpen = false
    }
  }

  /**
   * Detects duplicate frames. If a duplicate were refused while the original runs, the sender would give the write to
   * a second owner.
   */
  #isNew(forward: string): boolean {
    const [nowMs, seenMs] = [this.#deps.clock.monotonicMs(), this.#seenForwards.get(forward)]
    if (seenMs !== undefined && nowMs - seenMs < limits.forwardMemoryMs) return false
    this.#seenForwards.delete(forward)
    this.#seenForwards.set(forward, nowMs)
    if (this.#seenForwards.size > limits.forwardsRemembered)
      this.#seenForwards.delete(this.#seenForwards.keys().next().value!)
    return true
  }

  /** Forwarded requests are limited like those of clients. Another owner may have capacity. */
  get #hasTooManyForwards(): boolean {
    return this.#forwarded >= this.#deps.admission.limit
  }

  /**
   * The deadline of a forwarded request, less the transit time. A slow link may have used it up; the client has then
   * moved on, and a write would come too late.
   */
  #deadline(from: string, leftMs: number): number {
    const { clock, peers } = this.#deps
    return clock.monotonicMs() + Math.min(leftMs, limits.maxTimeoutMs) - peers.oneWayMs(from)
  }
}

function stopRefusal(id: number): Message {
  return { type: 'forwardWriteDone', id, outcome: remoteFailure(STOPPING, false) }
}
