/** Measures the clocks of the other members for the cluster's time: on each new connection, after a jump, and now and then. */
import { limits } from '../../../common/limits.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { presentMembers } from '../../../protocol/membership/state.js'
import { hostOf } from '../../../protocol/membership/table.js'
import type { TimeAnswer, TimeAsk, TimeMessage } from '../../../wire/time.js'
import type { MessageHandlers, PeerUnavailable, Service } from '../../1-base/service.js'
import type { Peers } from '../../2-local/peers/peers.js'
import type { ClusterClock } from './cluster-clock.js'

/** How often a peer is measured. Large clusters measure less often, so that the total rate stays the same. */
const EVERY_MS = 2_000
const EVERY_MS_PER_PEER = 50
/** Up to this many peers, each answer counts at once. With more, the next tick takes them together. */
const FEW_PEERS = 32
/** Input may be read before the tick that notices a pause, so those of the last two questions count too. */
const PAUSES_MS = 3 * EVERY_MS

export interface ClockComparisonDeps {
  readonly clock: ClusterClock
  readonly membership: Pick<Membership, 'self' | 'state'>
  readonly peers: Pick<Peers, 'ids' | 'isUp' | 'health'>
  readonly poorLinks: {
    roundTrip(peer: string, askedMs: number, nowMs: number, peerMs?: number, pausedMs?: number): void
  }
  readonly sickness: { longestPauseMs(spanMs: number): number }
  /** True while this node has lost its list of members, and would take itself for the only one. */
  lacksMembership(): boolean
  nextId(): number
  send(to: string, message: TimeMessage): void
}

interface Question {
  readonly id: number
  readonly askedMs: number
  isOpen: boolean
  /** The peer's clock has changed since, so the answer may be old. */
  isOutdated: boolean
}

export class ClockComparison implements Service {
  readonly handlers: MessageHandlers = { timeAsk: (from, message) => this.#asked(from, message) }
  readonly replyHandlers: MessageHandlers = { timeAnswer: (from, message) => this.#answered(from, message) }
  readonly #deps: ClockComparisonDeps
  /** The last one to each connected peer. */
  readonly #questions = new Map<string, Question>()
  /** By peer, from its last answer, even if that came too late. */
  readonly #pausedMs = new Map<string, number>()
  /** The member of each process. */
  #memberOf = new Map<string, string>()
  /** The number of members. */
  #voters = 0

  constructor(deps: ClockComparisonDeps) {
    this.#deps = deps
  }

  begin(): void {
    this.#deps.clock.onChange = () => {
      for (const peer of this.#deps.peers.ids) this.#ask(peer)
    }
    this.adopted()
  }

  stop(): void {
    const { clock } = this.#deps
    clock.onChange = () => {}
    clock.time.forgetAll()
  }

  /** True while the node does not know the time, and a peer is about to tell. */
  get awaitsAnswers(): boolean {
    if (this.#deps.clock.time.basis !== 'unknown') return false
    return [...this.#questions].some(([peer, { isOpen }]) => isOpen && this.#deps.peers.isUp(peer))
  }

  /** The median of the longest recent pauses of other members' processes. */
  get peersPauseMs(): number {
    const self = this.#memberOf.get(this.#deps.membership.self)
    const told = [...this.#pausedMs].flatMap(([peer, ms]) => (this.#memberOf.get(peer) === self ? [] : ms))
    return told.sort((one, other) => other - one)[told.length >> 1] ?? 0
  }

  adopted(): void {
    const { state } = this.#deps.membership
    const present = presentMembers(state)
    this.#memberOf = new Map(present.map(({ id }) => [id, hostOf(state, id)]))
    this.#voters = Math.max(1, new Set(this.#memberOf.values()).size)
    for (const peer of this.#questions.keys()) if (!this.#memberOf.has(peer)) this.#forget(peer)
    for (const peer of this.#deps.peers.ids) if (!this.#questions.has(peer)) this.#ask(peer)
    this.#update()
  }

  peerUp(peer: string): void {
    this.#forget(peer)
    this.#ask(peer)
  }

  away({ kind, to }: PeerUnavailable): void {
    if (kind === 'lost') this.#pausedMs.delete(to)
    this.#forget(to)
  }

  tick(nowMs: number): void {
    const { peers } = this.#deps
    this.#update()
    const everyMs = Math.max(EVERY_MS, peers.ids.length * EVERY_MS_PER_PEER)
    for (const peer of peers.ids) {
      const last = this.#questions.get(peer)
      if (last !== undefined && nowMs - last.askedMs < everyMs) continue
      if (last?.isOpen && peers.isUp(peer)) this.#roundTrip(peer, last.askedMs, nowMs)
      this.#ask(peer)
    }
  }

  #roundTrip(peer: string, askedMs: number, nowMs: number, peerMs?: number): void {
    const { poorLinks, sickness } = this.#deps
    const pausedMs = sickness.longestPauseMs(PAUSES_MS) + (this.#pausedMs.get(peer) ?? 0)
    poorLinks.roundTrip(peer, askedMs, nowMs, peerMs, pausedMs)
  }

  #update(): void {
    const { clock, membership, lacksMembership } = this.#deps
    // A process that has left its member still reads that member's clock, and must not add a vote to it.
    const self = hostOf(membership.state, membership.self)
    const count = lacksMembership() ? Number.POSITIVE_INFINITY : this.#voters
    clock.update({ self, count })
  }

  #forget(peer: string): void {
    this.#questions.delete(peer)
    this.#deps.clock.time.forget(peer)
  }

  #ask(peer: string): void {
    const { clock, send } = this.#deps
    if (clock.isTrusted || !this.#memberOf.has(peer)) return
    const { reading } = clock
    const id = this.#deps.nextId()
    this.#questions.set(peer, { id, askedMs: clock.monotonicMs(), isOpen: true, isOutdated: false })
    send(peer, { type: 'timeAsk', id, ...reading })
  }

  #asked(from: string, ask: TimeAsk): void {
    const { clock, sickness, send } = this.#deps
    const pausedMs = sickness.longestPauseMs(PAUSES_MS) || undefined
    send(from, { type: 'timeAnswer', id: ask.id, ...clock.reading, pausedMs })
    if (!clock.time.isNews(from, ask, clock.monotonicMs())) return
    const last = this.#questions.get(from)
    if (last?.isOpen) last.isOutdated = true
    else this.#ask(from)
  }

  #answered(from: string, answer: TimeAnswer): void {
    const { clock, peers } = this.#deps
    this.#pausedMs.set(from, answer.pausedMs ?? 0)
    // Reading the clock notices a jump, which replaces all open questions.
    const clusterMs = clock.wallMs()
    const question = this.#questions.get(from)
    if (question?.id !== answer.id || !question.isOpen) return
    question.isOpen = false
    const nowMs = clock.monotonicMs()
    this.#roundTrip(from, question.askedMs, nowMs, answer.hostMs)
    peers.health.judge.took(peers.health.of(from), nowMs - question.askedMs, nowMs)
    const isAhead = answer.basis !== 'unknown' && answer.clusterMs > clusterMs + limits.clockSkewMs
    const isNews = clock.time.isNews(from, answer, nowMs)
    const isMeasured = clock.time.measured(from, this.#memberOf.get(from)!, answer, question.askedMs, nowMs)
    if (question.isOutdated || !isMeasured) this.#ask(from)
    // This host may have been suspended with both its clocks. The other measurements are off then.
    if (isAhead && isNews)
      for (const [peer, { isOpen }] of this.#questions) if (!isOpen && peer !== from) this.#ask(peer)
    if (peers.ids.length <= FEW_PEERS) this.#update()
  }
}
