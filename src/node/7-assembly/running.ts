/** A node that has a cluster. It passes the events of peers, storage and time to its parts, which wiring/ creates. */

import type { Channel, DialFailure, Hello } from '../../ports/network.js'
import type { LifeCycle, LifeFacts, Phase } from '../../protocol/life-cycle.js'
import { factsOf } from '../../protocol/membership/state.js'
import { hasUnsupportedMember } from '../../protocol/membership/versions.js'
import { ActorSource } from '../../protocol/replica/actor-source.js'
import type { ReopenReport } from '../1-base/storage/index.js'
import { answerHello } from '../3-cluster/identity/handshake.js'
import type { InnerPorts, Inputs, NodeHooks } from './wiring/base.js'
import { type NodeParts, wireNode } from './wiring/parts.js'

const BUSY_TICK_MS = 25
const IDLE_TICK_MS = 250

export type RunningListener = Pick<
  NodeHooks,
  'fatal' | 'coresChanged' | 'unready' | 'isStopping' | 'view' | 'activitySource'
>

export class RunningNode implements LifeFacts {
  readonly parts: Readonly<NodeParts>
  readonly #ports: InnerPorts
  readonly #life: LifeCycle
  /** Members that could not be reached before the node began to serve. From then on the failure detector judges. */
  readonly #unreachable = new Set<string>()
  /** The number of membership changes that the directory knew by itself. */
  #knownChanges: number
  #stopped = false
  #tickDueMs = 0
  #hasServed = false
  #cancelTick: () => void = () => {}

  constructor(inputs: Omit<Inputs, 'hooks'>, life: LifeCycle, listener: RunningListener) {
    this.#ports = inputs.ports
    this.#life = life
    this.#knownChanges = inputs.started.state.changes.length
    const hooks: NodeHooks = {
      ...listener,
      enter: () => this.enter(),
      busyPercent: () => this.parts.trends.busyNow.percent ?? 0,
      phase: () => this.phase,
      lacksMembership: () => this.#advanced.lacksMembership,
      isStarting: () => life.phase !== 'serving',
      lostMembers: () => this.#lostMembers(),
      confirmed: () => this.#confirmed(),
      reclaim: (boot) => this.#reclaim(boot),
    }
    this.parts = wireNode({ ...inputs, hooks })
  }

  begin(): void {
    this.#life.on(this.parts.started.event, this.#ports.clock.monotonicMs())
    this.parts.clocks.begin()
    this.parts.requests.conversations.place(this.parts.membership.ring, this.#ports.clock.monotonicMs())
    this.parts.membershipService.begin(this.parts.started.freshlyJoined)
    this.#tickIn(BUSY_TICK_MS)
  }

  stop(): void {
    this.#stopped = true
    this.parts.services.stop()
    this.parts.requests.stop()
    this.#cancelTick()
  }

  /** Ends this run while the process goes on. Waiting requests are answered first. */
  leave(): void {
    this.parts.hintReplay.stop()
    this.parts.requests.conversations.abort()
    this.parts.services.abort()
    this.stop()
  }

  /** Why this node must not serve clients now; undefined if it may. */
  get refusal(): string | undefined {
    return this.#advanced.refusal(this)
  }

  get phase(): Phase {
    return this.#advanced.phase
  }

  /** True from the first moment at which this run was found serving. */
  get hasServed(): boolean {
    this.#hasServed ||= this.phase === 'serving'
    return this.#hasServed
  }

  get #advanced(): LifeCycle {
    if (this.#life.phase !== 'serving') this.#life.advance(this, this.#ports.clock.monotonicMs())
    return this.#life
  }

  get objection(): string | undefined {
    return this.parts.identity.doubt ?? this.parts.rollback.doubt
  }

  get isOut(): boolean {
    return this.parts.membership.isOut
  }

  get isConfirmed(): boolean {
    return this.parts.membership.confirmed
  }

  get hasLearnedMembers(): boolean {
    return this.parts.membership.state.changes.length > this.#knownChanges
  }

  get hasAskedSeeds(): boolean {
    return this.parts.membershipService.seeds.haveAllAnswered
  }

  get hasTriedMembers(): boolean {
    const { membership, peers, clocks, tokens } = this.parts
    const isTried = (id: string) =>
      id === membership.self || peers.isConnected(id) || this.#unreachable.has(id)
    return membership.ring.members.every(isTried) && !clocks.awaitsAnswers && !tokens.awaitsAnswers
  }

  get lacksTokens(): boolean {
    const { options, tokens } = this.parts
    return options.tokenRule?.isOpenByDefault === true && !tokens.hasHeard
  }

  get hasUnsupportedMember(): boolean {
    return hasUnsupportedMember(this.parts.membership.state)
  }

  #lostMembers(): void {
    this.#knownChanges = this.parts.membership.latest.changes.length
    this.#life.on('lose', this.#ports.clock.monotonicMs())
  }

  /** Whether to link with this peer. */
  admits(hello: Hello, isDialled: boolean): boolean {
    return answerHello(this.parts, hello, isDialled).links
  }

  get isIdle(): boolean {
    return this.parts.requests.isIdle && !this.parts.services.delayStop
  }

  /** Call at the start of each outside event. Detects process pauses and returns the time. */
  enter(): number {
    return this.parts.peerMonitor.enter(this.#ports.clock.monotonicMs())
  }

  peerUp(peer: string, hello: Hello): void {
    this.parts.peers.connected(hello, this.enter())
    this.parts.services.peerUp(peer, hello)
    this.parts.requests.forwards.announceStop(peer)
  }

  peerDown(peer: string): void {
    this.enter()
    this.parts.peers.gone(peer)
    this.parts.services.away({ kind: 'lost', to: peer })
  }

  peerDialFailed(peer: string): void {
    if (this.#life.phase !== 'serving') this.#unreachable.add(peer)
    this.parts.identity.dialFailed(peer)
  }

  seedFailed(address: string, reason: DialFailure): void {
    if (reason === 'same-node' || reason === 'other-cluster')
      this.parts.membershipService.seeds.answered(address)
  }

  seedReached(address: string, peer: string): void {
    if (this.parts.peers.helloOf(peer)?.clusterId === '') this.parts.membershipService.seeds.answered(address)
  }

  frame(peer: string, channel: Channel, bytes: Uint8Array): void {
    if (this.#stopped) return
    const nowMs = this.enter()
    this.parts.peers.heard(peer, nowMs)
    this.parts.counts.framesIn++
    if (this.parts.requests.receiveFrame(peer, bytes, channel)) this.parts.peerMonitor.answered(peer, nowMs)
  }

  /** The peer's connection takes data again. */
  drained(peer: string): void {
    if (!this.#stopped) this.parts.requests.outbox.drained(peer)
  }

  fenced(): void {
    this.parts.requests.wake()
  }

  reopened(report: ReopenReport): void {
    const { incarnation } = report
    const { replica } = this.parts.requests
    replica.renew(new ActorSource(incarnation, report.boot))
    // The failed batch may be on the disk after all.
    replica.hints.recount()
    replica.tombstones.restart()
    this.parts.services.reopened(report)
    this.parts.membershipService.describeSelf({ incarnation })
  }

  /**
   * Peers know no later run of this directory, so the actors of its incarnation can be reused. After a clean stop that
   * takes a peer which has kept running: the others may have been reverted together with this node.
   */
  #confirmed(): void {
    const { incarnation, boot } = this.parts.guard
    const { own, ring } = this.parts.membership
    this.#ports.log.info('identity-confirmed', { boot: own.boot, incarnation })
    const { started, peers } = this.parts
    const hasKeptRunning = (id: string) => peers.helloOf(id)?.session === factsOf(started.state, id)?.session
    const isSafe = started.report.clean ? peers.ids.some(hasKeptRunning) : ring.members.length > 1
    if (isSafe) this.parts.requests.replica.renew(new ActorSource(incarnation, boot))
  }

  /** A clone has run as this member, or the directory has gone back. Its actors may have been used, and it lacks writes. */
  #reclaim(boot: number): void {
    if (this.#stopped) return
    const incarnation = Buffer.from(this.#ports.random.bytes(8)).toString('hex')
    this.parts.requests.replica.renew(new ActorSource(incarnation, boot))
    this.parts.rebuilder.lacksWrites()
    this.parts.membershipService.describeSelf({ boot, incomplete: true })
  }

  #tickIn(delayMs: number): void {
    this.#tickDueMs = this.#ports.clock.monotonicMs() + delayMs
    this.#cancelTick = this.#ports.scheduler.after(delayMs, () => this.#tick())
  }

  #tick(): void {
    if (this.#stopped) return
    const nowMs = this.enter()
    const pausedMs = Math.max(0, nowMs - this.#tickDueMs)
    // Update the limits before the services use them.
    this.parts.requests.admission.sample(pausedMs, nowMs)
    this.parts.governor.tick(nowMs)
    this.parts.services.tick(nowMs, pausedMs)
    this.parts.trends.sample(nowMs, this.parts.guard.stats.freeBytes, this.#ports.host?.busyMs)
    this.#tickIn(this.parts.services.isBusy ? BUSY_TICK_MS : IDLE_TICK_MS)
  }
}
