/**
 * Peer liveness. `Peers` holds the connected peers and a failure detector for each, and `PeerMonitor` probes them.
 * Liveness is this node's own opinion and is never gossiped.
 */

import type { Absence } from '../../../common/status/cluster-json.js'
import type { Clock } from '../../../ports/clock.js'
import type { Log } from '../../../ports/log.js'
import type { Hello } from '../../../ports/network.js'
import type { Random } from '../../../ports/random.js'
import { FailureDetector } from '../../../protocol/liveness/failure-detector.js'
import { MemberHealth, unless } from '../../../protocol/liveness/member-health.js'
import { BACKLOG_MS, PAUSE_MS, type PauseMark, WAITED } from '../../../protocol/liveness/pause-mark.js'
import type { Message } from '../../../wire/messages.js'
import type { MessageHandlers, Service } from '../../1-base/service.js'

/** A write is forwarded without a ping first if the peer was heard within this time. */
const FRESH_MS = 1000

/** A peer is far if its round trip exceeds the nearest one's both by this factor and by this time. */
const FAR_TIMES = 2
const FAR_MS = 5

/** `suspected`: connected but silent, so new requests skip it. `down`: not connected. */
type PeerState = 'up' | 'suspected' | 'down'

interface Peer {
  readonly hello: Hello
  readonly detector: FailureDetector
  /** When it connected, or last recovered from suspicion. */
  upSinceMs: number
  lastHeardMs: number
  /**
   * Unanswered pings. One follows each local pause, silence of the peer and notice of a stop. Until the last is
   * answered, the peer's messages may be older than that event.
   */
  owedRoundTrips: number
  isStopping?: true
  /** The highest challenge that it has answered. */
  challenge?: number
}

export class Peers {
  readonly health = new MemberHealth()
  readonly #connected = new Map<string, Peer>()
  /** When each disconnected member was last heard, and how it went. */
  readonly #gone = new Map<string, { readonly heardMs: number; readonly absence: Absence }>()
  /** Computed lazily, because a node that starts in a large cluster connects to its peers one by one. */
  #listed: readonly string[] | undefined

  connected(hello: Hello, nowMs: number): void {
    const detector = new FailureDetector(nowMs)
    this.#connected.set(hello.nodeId, {
      hello,
      detector,
      upSinceMs: nowMs,
      lastHeardMs: nowMs,
      owedRoundTrips: 0,
    })
    this.#listed = undefined
  }

  gone(id: string): void {
    const peer = this.#connected.get(id)
    if (peer !== undefined && !this.isStranger(id)) {
      const absence = this.isStopping(id) ? 'stopped' : (this.absenceOf(id) ?? 'broken')
      this.#gone.set(id, { heardMs: peer.lastHeardMs, absence })
    }
    this.#connected.delete(id)
    this.#listed = undefined
  }

  heard(id: string, nowMs: number): void {
    const peer = this.#connected.get(id)
    if (peer !== undefined) peer.lastHeardMs = nowMs
  }

  /** When the peer was last heard, if ever. */
  heardMs(id: string): number | undefined {
    return this.#connected.get(id)?.lastHeardMs ?? this.#gone.get(id)?.heardMs
  }

  /** Undefined if the peer is up, or has never been. */
  absenceOf(id: string): Absence | undefined {
    if (!this.isConnected(id)) return this.#gone.get(id)?.absence
    return this.isUp(id) ? undefined : 'silent'
  }

  /** Notes an answer to a request or probe. True if that ends a suspicion. */
  answered(id: string, nowMs: number): boolean {
    const peer = this.#connected.get(id)
    if (peer?.detector.answered(nowMs) !== true) return false
    peer.upSinceMs = nowMs
    return true
  }

  probeAnswered(id: string, nowMs: number): void {
    this.#connected.get(id)?.detector.probeAnswered(nowMs)
  }

  noteChallengeAnswer(id: string, number: number): void {
    const peer = this.#connected.get(id)
    if (peer !== undefined) peer.challenge = Math.max(number, peer.challenge ?? 0)
  }

  challengeAnswered(id: string): number {
    return this.#connected.get(id)?.challenge ?? 0
  }

  /** Notes that a request is about to be sent. False if the peer is down or suspected. */
  ask(id: string): boolean {
    const detector = this.#connected.get(id)?.detector
    if (detector === undefined || detector.suspected) return false
    detector.ask()
    return true
  }

  /** The handshake of a connected peer. */
  helloOf(id: string): Hello | undefined {
    return this.#connected.get(id)?.hello
  }

  /** Connected, and not suspected. */
  isUp(id: string): boolean {
    return this.#connected.get(id)?.detector.suspected === false
  }

  /** Connected, but it answers nothing just now, not even a probe. It need not be suspected yet. */
  readonly isSilent = (id: string): boolean => this.#connected.get(id)?.detector.isSilent === true

  /** 0 if the peer is down or suspected. */
  upForMs(id: string, nowMs: number): number {
    const peer = this.#connected.get(id)
    return peer === undefined || peer.detector.suspected ? 0 : nowMs - peer.upSinceMs
  }

  isConnected(id: string): boolean {
    return this.#connected.has(id)
  }

  stateOf(id: string): PeerState {
    const peer = this.#connected.get(id)
    if (peer === undefined) return 'down'
    return peer.detector.suspected ? 'suspected' : 'up'
  }

  get suspected(): number {
    return this.ids.filter((id) => !this.isUp(id)).length
  }

  /** The longest of the last probes' round trips, in ms. */
  get longestRoundTripMs(): number {
    return this.ids.reduce(
      (longest, id) => Math.max(longest, this.#connected.get(id)!.detector.roundTripMs),
      0,
    )
  }

  noteStopping(id: string): void {
    const peer = this.#connected.get(id)
    if (peer !== undefined) peer.isStopping = true
  }

  /** True if the peer has said that it refuses all forwarded writes until it is gone. */
  isStopping(id: string): boolean {
    return this.#connected.get(id)?.isStopping === true
  }

  /**
   * The peers about as close as the nearest one that is not sick, and of those the ones that are not avoided. Others cost
   * more than they gain.
   */
  near(ids: readonly string[]): readonly string[] {
    return this.health.best(this.#closest(unless(this.health.isSick, ids)))
  }

  #closest(ids: readonly string[]): readonly string[] {
    let nearestMs = Number.POSITIVE_INFINITY
    for (const id of ids) nearestMs = Math.min(nearestMs, this.#baseRoundTripMs(id))
    const mostMs = Math.max(FAR_TIMES * nearestMs, nearestMs + FAR_MS)
    return ids.every((id) => this.#baseRoundTripMs(id) <= mostMs)
      ? ids
      : ids.filter((id) => this.#baseRoundTripMs(id) <= mostMs)
  }

  /** The estimated network delay from this peer. 0 if unknown. */
  oneWayMs(id: string): number {
    const baseRoundTripMs = this.#baseRoundTripMs(id)
    return baseRoundTripMs === Number.POSITIVE_INFINITY ? 0 : baseRoundTripMs / 2
  }

  #baseRoundTripMs(id: string): number {
    return this.#connected.get(id)?.detector.baseRoundTripMs ?? Number.POSITIVE_INFINITY
  }

  /** Calls `check` for every connected member. */
  watch(check: (id: string, detector: FailureDetector) => void): void {
    for (const id of this.ids) check(id, this.#connected.get(id)!.detector)
  }

  /** How long to wait for this peer before another one is asked as well. */
  lateAfterMs(id: string): number {
    return this.#connected.get(id)?.detector.lateAfterMs ?? 0
  }

  isFresh(id: string, nowMs: number): boolean {
    const peer = this.#connected.get(id)
    return peer !== undefined && nowMs - peer.lastHeardMs < FRESH_MS
  }

  /** True for a node without a cluster, which may only ask to join. */
  isStranger(id: string): boolean {
    return this.#connected.get(id)?.hello.clusterId === ''
  }

  requireRoundTrip(id: string): void {
    const peer = this.#connected.get(id)
    if (peer !== undefined) peer.owedRoundTrips++
  }

  madeRoundTrip(id: string): void {
    const peer = this.#connected.get(id)
    if (peer !== undefined && peer.owedRoundTrips > 0) peer.owedRoundTrips--
  }

  owesRoundTrip(id: string): boolean {
    return (this.#connected.get(id)?.owedRoundTrips ?? 0) > 0
  }

  /** All connected nodes, including those without a cluster. */
  get allIds(): readonly string[] {
    return [...this.#connected.keys()]
  }

  /** The connected nodes that belong to the cluster, sorted. */
  get ids(): readonly string[] {
    this.#listed ??= [...this.#connected.keys()].filter((id) => !this.isStranger(id)).sort()
    return this.#listed
  }
}

/**
 * Ping ids. `roundTrip` counts for `Peer.owedRoundTrips`, and is ordered with other messages. `probe` belongs
 * to the failure detector. The ids above it are challenges, which prove that a process runs while a clone calls.
 */
export const PING = { roundTrip: 1, probe: 2 } as const

/** A slow process needs longer than `BACKLOG_MS` for its backlog. Between two ticks it has read from every socket. */
const BACKLOG_TICKS = 3

/** How often an idle peer is probed. Large clusters probe less often, so that the total rate stays the same. */
const IDLE_PROBE_MS = 1000
const IDLE_PROBE_MS_PER_PEER = 10

interface PeerMonitorDeps {
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly random: Random
  readonly log: Log
  readonly peers: Peers
  readonly counts: { suspicions: number; probes: number; pauses: number }
  /** Sends on the control socket. */
  probe(to: string, message: Message): void
  /** Sends in order with other messages. */
  reply(to: string, message: Message): void
  suspected(peer: string): void
  paused(forMs: number): void
}

/** Probes peers on the control socket, reports those that fall silent, and detects this node's own pauses. */
export class PeerMonitor implements Service {
  readonly replyHandlers: MessageHandlers = { pong: (from, { id }) => this.#pong(from, id) }
  readonly #deps: PeerMonitorDeps
  #lastTurnMs: number
  #backlogUntilMs = Number.NEGATIVE_INFINITY
  #backlogTicks = 0
  /** Shared by all requests between two pauses. */
  #mark = this.#newMark()

  constructor(deps: PeerMonitorDeps) {
    this.#lastTurnMs = deps.clock.monotonicMs()
    this.#deps = deps
  }

  /** Call at the start of each turn. Detects that the process was paused. */
  enter(nowMs: number): number {
    if (nowMs - this.#lastTurnMs > PAUSE_MS) {
      this.#backlogUntilMs = nowMs + BACKLOG_MS
      this.#backlogTicks = BACKLOG_TICKS
      this.#mark = this.#newMark()
      this.#paused(nowMs - this.#lastTurnMs)
    }
    this.#lastTurnMs = nowMs
    return nowMs
  }

  /** For a request that arrives in this turn. Shortly after a pause it may be old, and its sender may have moved on. */
  get pauseMark(): PauseMark {
    return this.#backlogTicks > 0 || this.#lastTurnMs < this.#backlogUntilMs ? WAITED : this.#mark
  }

  /** For a write that is known to be recent: it has passed the gates, or a round trip has preceded it. */
  get freshMark(): PauseMark {
    return this.#mark
  }

  /** It looks at the clock, since a pause may have struck within this turn. */
  #newMark(): PauseMark {
    const isOld = (): boolean => {
      this.enter(this.#deps.clock.monotonicMs())
      return mark !== this.#mark
    }
    const mark = {
      get hasWaited() {
        return isOld()
      },
    }
    return mark
  }

  tick(nowMs: number, pausedMs: number): void {
    if (this.#backlogTicks > 0) this.#backlogTicks--
    const { peers, counts, log } = this.#deps
    const idleMs = Math.max(IDLE_PROBE_MS, peers.ids.length * IDLE_PROBE_MS_PER_PEER)
    peers.watch((peer, detector) => {
      if (detector.check(nowMs, pausedMs)) {
        counts.suspicions++
        log.warn('peer-suspected', { peer, name: peers.helloOf(peer)?.name })
        this.#deps.suspected(peer)
        // If the peer recovers, its old messages may arrive first.
        this.requireRoundTrip(peer)
      }
      if (!detector.probeDue(nowMs)) return
      detector.probed(nowMs, idleMs, this.#jitter())
      counts.probes++
      this.#deps.probe(peer, { type: 'ping', id: PING.probe })
    })
  }

  /** `number` starts at 1. */
  challenge(peer: string, number: number): void {
    this.#deps.probe(peer, { type: 'ping', id: PING.probe + number })
  }

  answered(peer: string, nowMs: number): void {
    const { peers, log } = this.#deps
    if (peers.answered(peer, nowMs)) log.info('peer-answers-again', { peer, name: peers.helloOf(peer)?.name })
  }

  /** Only the ordered ping proves that all earlier messages have arrived. */
  #pong(from: string, id: number): void {
    if (id === PING.probe) this.#deps.peers.probeAnswered(from, this.#lastTurnMs)
    else if (id > PING.probe) this.#deps.peers.noteChallengeAnswer(from, id - PING.probe)
    else this.#deps.peers.madeRoundTrip(from)
  }

  #paused(forMs: number): void {
    const { counts, log, peers } = this.#deps
    counts.pauses++
    this.#deps.paused(forMs)
    log.warn('stood-still', { forMs: Math.round(forMs) })
    for (const peer of peers.ids) this.requireRoundTrip(peer)
  }

  /** Refuses the peer's forwarded writes until a round trip proves that they are recent. */
  requireRoundTrip(peer: string): void {
    this.#deps.peers.requireRoundTrip(peer)
    this.#deps.reply(peer, { type: 'ping', id: PING.roundTrip })
  }

  /** 0.75 to 1.25, so that nodes started together do not probe in step. */
  #jitter(): number {
    return 0.75 + this.#deps.random.below(512) / 1024
  }
}
