/**
 * Proxies a request that names another member over the peer link, and returns the answer. One address is thus enough
 * to reach every member, whether it is a load balancer's or one that several members advertise.
 *
 *     client ──▶ n1      meant for n2
 *                n1 ──▶ n2      56: the request and its remaining time
 *                n1 ◀── n2      57: the answer
 *                n1 ──▶ n2      58: acknowledgement
 *     client ◀── n1
 *
 * Pages and rows are bulk traffic. They may use only part of a link's window, and count against the background rate
 * limit on both nodes. An answer is sent again if client traffic has filled the window.
 */

import { limits } from '../../../common/limits.js'
import type { Clock } from '../../../ports/clock.js'
import type { Scheduler } from '../../../ports/scheduler.js'
import type { BackgroundTask, Governor } from '../../../protocol/background/governor.js'
import { SendWindow } from '../../../protocol/background/send-window.js'
import { localFailure, remoteFailure } from '../../../protocol/coordinator/forward.js'
import type { Effect, Input } from '../../../protocol/effects.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { factsOf, presentMembers } from '../../../protocol/membership/state.js'
import type {
  MemberRequest,
  ProxyAck,
  ProxyAnswer,
  ProxyMessage,
  ProxyRequest,
} from '../../../wire/messages.js'
import { isBegun, OVERLOADED } from '../../1-base/api/refusals.js'
import type { Failure } from '../../1-base/api/requests.js'
import type { MessageHandlers, PeerUnavailable, Service } from '../../1-base/service.js'
import { Waits } from '../../1-base/waits.js'
import type { Conversations } from './conversations.js'
import type { Peers } from './peers.js'

const RETRY_MS = 25

export interface MemberProxyDeps {
  readonly clock: Clock
  readonly scheduler: Scheduler
  readonly membership: Pick<Membership, 'state'>
  readonly peers: Pick<Peers, 'isConnected'>
  readonly governor: Pick<Governor, 'may' | 'spend'>
  readonly conversations: Pick<Conversations, 'nextId'>
  /** Sends a message that expects an answer. */
  perform(effect: Effect & { kind: 'send' }): void
  post(to: string, message: ProxyMessage, conversation: number): void
  /** Handles a request that is meant for this node. */
  answer(request: MemberRequest, deadlineMs: number, done: (outcome: Answered | Failure) => void): void
}

export interface Answered {
  readonly status: 'ok'
  readonly body: Uint8Array
}

type Done = (outcome: Answered | Failure) => void

/** A request that this node proxies. */
interface PendingRequest {
  readonly id: number
  readonly to: string
  readonly request: MemberRequest
  readonly deadlineMs: number
  readonly done: Done
  isSent: boolean
}

/** An answer on its way back to the proxying node. */
interface Answer {
  readonly to: string
  readonly deadlineMs: number
  /** Undefined: it is too late to send it again. */
  message: ProxyAnswer | undefined
  isSent: boolean
}

export class MemberProxy implements Service {
  readonly handlers: MessageHandlers = { proxyRequest: (from, message) => this.#handle(from, message) }
  readonly replyHandlers: MessageHandlers = {
    proxyAnswer: (from, message) => this.#answered(from, message),
    proxyAck: (from, message) => this.#arrived(from, message),
  }
  readonly waits = new Waits<PendingRequest>((asked) => this.#end(asked, asked.isSent ? TIMEOUT : OVERLOADED))
  readonly #deps: MemberProxyDeps
  readonly #answers = new Map<number, Answer>()
  readonly #sendWindow = new SendWindow(limits.proxiedBytes)

  constructor(deps: MemberProxyDeps) {
    this.#deps = deps
  }

  /** Calls `done` once. NOT_PASSED_ON and OVERLOADED mean that nothing was done. */
  pass(to: string, request: MemberRequest, deadlineMs: number, done: Done): void {
    const isTooLarge = request.kind === 'restore' && request.rows.length > limits.peerMessageBytes
    const refusal = isTooLarge ? TOO_LARGE : this.#refusal(to)
    if (refusal !== undefined) return done(refusal)
    const id = this.#deps.conversations.nextId()
    this.waits.add({ id, to, request, deadlineMs, done, isSent: false })
    this.#sendWhenAllowed(id)
  }

  readonly idsInUse = () => [...this.waits.all.map(({ id }) => id), ...this.#answers.keys()]

  owns(id: number): boolean {
    return this.#asked(id) !== undefined || this.#answers.has(id)
  }

  #asked(id: number): PendingRequest | undefined {
    return this.waits.all.find((asked) => asked.id === id)
  }

  /** Handles a message that could not be sent. */
  step(id: number, input: Input): void {
    if (input.kind !== 'unsent') return
    const asked = this.#asked(id)
    if (asked === undefined) this.#sendAgain(id)
    else
      this.#end(asked, this.#deps.peers.isConnected(asked.to) ? this.#busy(asked.to) : this.#away(asked.to))
  }

  /** Everything in transit is lost with the connection. */
  away({ kind, to: peer }: PeerUnavailable): void {
    if (kind !== 'lost') return
    this.#sendWindow.lost(peer)
    for (const [id, { to }] of this.#answers) if (to === peer) this.#answers.delete(id)
    for (const asked of this.waits.take(({ to }) => to === peer))
      this.#end(asked, asked.isSent && asked.request.kind === 'restore' ? MEMBER_LOST : this.#away(peer))
  }

  tick(nowMs: number): void {
    for (const [id, answer] of this.#answers) {
      if (nowMs < answer.deadlineMs) continue
      if (answer.isSent) answer.message = undefined
      else this.#forgetAnswer(id)
    }
  }

  #refusal(to: string): Failure | undefined {
    const { membership, peers } = this.#deps
    if (!peers.isConnected(to)) {
      const isMember = presentMembers(membership.state).some(({ id }) => id === to)
      return isMember ? this.#away(to) : notPassedOn('This node knows no member with that id')
    }
    return this.waits.all.filter((asked) => asked.to === to).length >= limits.proxiedAtOnce
      ? OVERLOADED
      : undefined
  }

  #sendWhenAllowed(id: number): void {
    const asked = this.#asked(id)
    if (asked === undefined) return
    const { governor, scheduler } = this.#deps
    const task = taskOf(asked.request)
    if (task === undefined || governor.may(task)) this.#send(asked)
    else scheduler.after(RETRY_MS, () => this.#sendWhenAllowed(id))
  }

  #send(asked: PendingRequest): void {
    const { id, to, request, deadlineMs } = asked
    const leave = () => {
      asked.isSent = true
      const leftMs = Math.max(0, Math.ceil(deadlineMs - this.#deps.clock.monotonicMs()))
      this.#deps.perform({
        kind: 'send',
        conversation: id,
        to,
        message: { type: 'proxyRequest', id, leftMs, request },
      })
    }
    if (request.kind !== 'restore') return leave()
    this.#spend(request, request.rows.length)
    this.#sendWindow.send(to, { number: id, bytes: request.rows.length, leave })
  }

  #answered(from: string, { id, number, outcome }: ProxyAnswer): void {
    this.#deps.post(from, { type: 'proxyAck', id: number }, 0)
    const asked = this.#asked(id)
    if (asked?.to !== from) return
    const { request } = asked
    if (outcome.status === 'error') return this.#end(asked, localFailure(outcome))
    this.#spend(request, outcome.body.length)
    this.#end(asked, outcome)
  }

  #end({ id, to, done }: PendingRequest, outcome: Answered | Failure): void {
    this.waits.take((asked) => asked.id === id)
    this.#sendWindow.release(to, id)
    done(outcome)
  }

  /** Proxying one piece costs about as much as one client request. */
  #spend(request: MemberRequest, bytes: number): void {
    const task = taskOf(request)
    if (task !== undefined) this.#deps.governor.spend(task, bytes / limits.peerPieceBytes)
  }

  #handle(from: string, { id, leftMs, request }: ProxyRequest): void {
    const { clock, answer, conversations } = this.#deps
    const deadlineMs = clock.monotonicMs() + Math.min(leftMs, limits.maxTimeoutMs)
    answer(request, deadlineMs, (outcome) => {
      const number = conversations.nextId()
      const isTooLarge = outcome.status === 'ok' && outcome.body.length > limits.peerMessageBytes
      const told = isTooLarge ? TOO_LARGE : outcome
      const remote = told.status === 'error' ? remoteFailure(told, isBegun(told)) : told
      const bytes = told.status === 'error' ? 0 : told.body.length
      const message: ProxyAnswer = { type: 'proxyAnswer', id, number, outcome: remote }
      this.#answers.set(number, { to: from, deadlineMs, message, isSent: false })
      this.#sendWindow.send(from, { number, bytes, leave: () => this.#sendAnswer(number) })
    })
  }

  #sendAnswer(number: number): void {
    const answer = this.#answers.get(number)
    if (answer?.message === undefined) return
    answer.isSent = true
    this.#deps.post(answer.to, answer.message, number)
  }

  /** The window was full. */
  #sendAgain(number: number): void {
    const answer = this.#answers.get(number)
    if (answer === undefined) return
    answer.isSent = false
    const isWanted = answer.message !== undefined && this.#deps.peers.isConnected(answer.to)
    if (!isWanted) this.#forgetAnswer(number)
    else this.#deps.scheduler.after(RETRY_MS, () => this.#sendAnswer(number))
  }

  #arrived(from: string, { id: number }: ProxyAck): void {
    if (this.#answers.get(number)?.to === from) this.#forgetAnswer(number)
  }

  #forgetAnswer(number: number): void {
    const { to } = this.#answers.get(number)!
    this.#answers.delete(number)
    this.#sendWindow.release(to, number)
  }

  #away(member: string): Failure {
    return notPassedOn(`${this.#nameOf(member)} cannot be reached from this node`)
  }

  #busy(member: string): Failure {
    const message = `The connection to ${this.#nameOf(member)} is down or congested: try again, or ask that member itself; nothing was done.`
    return { status: 'error', code: 'NOT_READY', message }
  }

  #nameOf(member: string): string {
    return factsOf(this.#deps.membership.state, member)?.name ?? member
  }
}

const TIMEOUT: Failure = { status: 'error', code: 'TIMEOUT' }
const MEMBER_LOST: Failure = {
  ...TIMEOUT,
  reason: 'connection-lost',
  message:
    'The rows were passed on to a member, and the connection to it was lost before it answered. They may or may not have been restored.',
}
const TOO_LARGE = notPassedOn('A row is too large to be passed on: ask its member at its own address')

function notPassedOn(why: string): Failure {
  return { status: 'error', code: 'NOT_PASSED_ON', message: `${why}; nothing was done.` }
}

function taskOf({ kind }: MemberRequest): BackgroundTask | undefined {
  if (kind === 'view' || kind === 'repair' || kind === 'space' || kind === 'activity') return undefined
  return kind === 'restore' ? 'restore' : 'backup'
}
