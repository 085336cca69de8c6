/** The peers connected now, when each was last heard, and whether it answers. Liveness is this node's own opinion and goes no further. */

import type { Log } from '../../ports/log.js'
import type { Hello } from '../../ports/network.js'
import type { Random } from '../../ports/random.js'
import { FailureDetector } from '../../protocol/liveness/failure-detector.js'
import type { Message } from '../../wire/messages.js'
import type { MessageHandlers, Service } from '../service.js'

/** Heard from within this time, a peer is handed a write without being asked first. */
const FRESH_MS = 1000

/** For so long others are given what it has turned away: by then a node that stops is gone. */
const UNWILLING_MS = 1000

/** A peer is far if the way to it is longer than that to the nearest by this factor, and by so much. */
const FAR_TIMES = 2
const FAR_MS = 5

/** `suspected`: its connection stands, but it does not answer; nothing new waits for it. `down`: there is no connection. */
type PeerState = 'up' | 'suspected' | 'down'

interface Peer {
  readonly hello: Hello
  readonly detector: FailureDetector
  /** Since when it is connected and answers. */
  upSinceMs: number
  lastHeardMs: number
  /** This node stood still, or did not hear the peer: what was sent before a fresh round trip may be long out of date. */
  owesRoundTrip: boolean
  /** When it last turned a forwarded write away. */
  unwillingMs?: number
}

export class Peers {
  readonly #connected = new Map<string, Peer>()
  /** When members were last heard that are gone. */
  readonly #goneMs = new Map<string, number>()
  /** Made when they are asked for: a node that starts in a large cluster is connected with all of them one by one. */
  #listed: readonly string[] | undefined

  connected(hello: Hello, nowMs: number): void {
    const detector = new FailureDetector(nowMs)
    this.#connected.set(hello.nodeId, {
      hello,
      detector,
      upSinceMs: nowMs,
      lastHeardMs: nowMs,
      owesRoundTrip: false,
    })
    this.#listed = undefined
  }

  gone(id: string): void {
    const peer = this.#connected.get(id)
    if (peer !== undefined && !this.isStranger(id)) this.#goneMs.set(id, peer.lastHeardMs)
    this.#connected.delete(id)
    this.#listed = undefined
  }

  heard(id: string, nowMs: number): void {
    const peer = this.#connected.get(id)
    if (peer !== undefined) peer.lastHeardMs = nowMs
  }

  /** When it was heard last; undefined: never. */
  heardMs(id: string): number | undefined {
    return this.#connected.get(id)?.lastHeardMs ?? this.#goneMs.get(id)
  }

  /** It answered a request or a probe. True when it was suspected until now. */
  answered(id: string, nowMs: number): boolean {
    const peer = this.#connected.get(id)
    if (peer?.detector.answered(nowMs) !== true) return false
    peer.upSinceMs = nowMs
    return true
  }

  probeAnswered(id: string, nowMs: number): void {
    this.#connected.get(id)?.detector.probeAnswered(nowMs)
  }

  /** A request is about to be sent: false where nothing should wait for this peer now. */
  ask(id: string): boolean {
    const detector = this.#connected.get(id)?.detector
    if (detector === undefined || detector.suspected) return false
    detector.ask()
    return true
  }

  /** What a connected peer told of itself. */
  helloOf(id: string): Hello | undefined {
    return this.#connected.get(id)?.hello
  }

  /** Connected, and not suspected. */
  isUp(id: string): boolean {
    return this.#connected.get(id)?.detector.suspected === false
  }

  /** For how long it has been connected and has answered; 0 where it is not there. */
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

  /** It is stopping, or stood still, and takes no forwarded writes. */
  turnedAway(id: string, nowMs: number): void {
    const peer = this.#connected.get(id)
    if (peer !== undefined) peer.unwillingMs = nowMs
  }

  /** Those of them that take forwarded writes, as far as is known; all, if none does. */
  willing(ids: readonly string[], nowMs: number): readonly string[] {
    const willing = ids.filter((id) => {
      const { unwillingMs = Number.NEGATIVE_INFINITY } = this.#connected.get(id) ?? {}
      return nowMs - unwillingMs > UNWILLING_MS
    })
    return willing.length === 0 ? ids : willing
  }

  /** Those of them that are not much further away than the nearest: another region, or a node that is slow, costs a request more than it gains. */
  near(ids: readonly string[]): readonly string[] {
    let nearestMs = Number.POSITIVE_INFINITY
    for (const id of ids) nearestMs = Math.min(nearestMs, this.#baseRoundTripMs(id))
    const mostMs = Math.max(FAR_TIMES * nearestMs, nearestMs + FAR_MS)
    return ids.every((id) => this.#baseRoundTripMs(id) <= mostMs)
      ? ids
      : ids.filter((id) => this.#baseRoundTripMs(id) <= mostMs)
  }

  /** How long a message from this peer takes, about; 0: not known yet. */
  oneWayMs(id: string): number {
    const baseRoundTripMs = this.#baseRoundTripMs(id)
    return baseRoundTripMs === Number.POSITIVE_INFINITY ? 0 : baseRoundTripMs / 2
  }

  #baseRoundTripMs(id: string): number {
    return this.#connected.get(id)?.detector.baseRoundTripMs ?? Number.POSITIVE_INFINITY
  }

  /** Looks at every member that is connected. */
  watch(check: (id: string, detector: FailureDetector) => void): void {
    for (const id of this.ids) check(id, this.#connected.get(id)!.detector)
  }

  /** How long a request may take this peer before somebody else is asked as well, in ms. */
  lateAfterMs(id: string): number {
    return this.#connected.get(id)?.detector.lateAfterMs ?? 0
  }

  isFresh(id: string, nowMs: number): boolean {
    const peer = this.#connected.get(id)
    return peer !== undefined && nowMs - peer.lastHeardMs < FRESH_MS
  }

  /** It has no cluster yet and may ask for nothing but to join. */
  isStranger(id: string): boolean {
    return this.#connected.get(id)?.hello.clusterId === ''
  }

  /** It owes a round trip from now on. */
  requireRoundTrip(id: string): void {
    const peer = this.#connected.get(id)
    if (peer !== undefined) peer.owesRoundTrip = true
  }

  madeRoundTrip(id: string): void {
    const peer = this.#connected.get(id)
    if (peer !== undefined) peer.owesRoundTrip = false
  }

  owesRoundTrip(id: string): boolean {
    return this.#connected.get(id)?.owesRoundTrip === true
  }

  /** Ids of all that are connected. */
  get allIds(): readonly string[] {
    return [...this.#connected.keys()]
  }

  /** Ids of those connected that belong to the cluster. */
  get ids(): readonly string[] {
    this.#listed ??= [...this.#connected.keys()].filter((id) => !this.isStranger(id)).sort()
    return this.#listed
  }
}

/** Watches over the peers, and over this node's own pauses: probes them on the control socket, and tells those who wait for a peer when it does not answer any more. */

/** Ids of pings: of one that a node sends after it stood still, or to a peer that fell silent, in order with everything else, and of a probe. */
export const PING = { roundTrip: 1, probe: 2 } as const

/** Standing still for longer than this, a node no longer trusts what reached it meanwhile. */
const PAUSE_MS = 1000

/** For so long after that it may still be reading what waited for it. */
const BACKLOG_MS = 500

/** How often a peer of which nothing is wanted is probed; in a large cluster less often, so that the sum stays the same. */
const IDLE_PROBE_MS = 1000
const IDLE_PROBE_MS_PER_PEER = 10

interface PeerMonitorDeps {
  readonly random: Random
  readonly log: Log
  readonly peers: Peers
  readonly counts: { suspicions: number; probes: number; pauses: number }
  /** On the control socket. */
  probe(to: string, message: Message): void
  /** In order with everything else. */
  reply(to: string, message: Message): void
  suspected(peer: string): void
}

export class PeerMonitor implements Service {
  readonly replyHandlers: MessageHandlers = { pong: (from, { id }) => this.#pong(from, id) }
  readonly #deps: PeerMonitorDeps
  #lastTurnMs: number
  #backlogUntilMs = Number.NEGATIVE_INFINITY

  constructor(nowMs: number, deps: PeerMonitorDeps) {
    this.#lastTurnMs = nowMs
    this.#deps = deps
  }

  /** A turn begins: notices when the process has stood still. */
  enter(nowMs: number): number {
    if (nowMs - this.#lastTurnMs > PAUSE_MS) {
      this.#backlogUntilMs = nowMs + BACKLOG_MS
      this.#paused(nowMs - this.#lastTurnMs)
    }
    this.#lastTurnMs = nowMs
    return nowMs
  }

  /** What is read now may have waited while this node stood still, and whoever sent it may have gone on without it. */
  mayReadBacklog(nowMs: number): boolean {
    return nowMs < this.#backlogUntilMs
  }

  tick(nowMs: number): void {
    const { peers, counts, log } = this.#deps
    const idleMs = Math.max(IDLE_PROBE_MS, peers.ids.length * IDLE_PROBE_MS_PER_PEER)
    peers.watch((peer, detector) => {
      if (detector.check(nowMs)) {
        counts.suspicions++
        log.warn('peer-suspected', { peer })
        this.#deps.suspected(peer)
        // Should it be heard again, what it sent before may come first.
        this.#requireRoundTrip(peer)
      }
      if (!detector.probeDue(nowMs)) return
      detector.probed(nowMs, idleMs, this.#jitter())
      counts.probes++
      this.#deps.probe(peer, { type: 'ping', id: PING.probe })
    })
  }

  /** An answer of this peer has come. */
  answered(peer: string, nowMs: number): void {
    if (this.#deps.peers.answered(peer, nowMs)) this.#deps.log.info('peer-answers-again', { peer })
  }

  /** Only this ping says that all that was sent before it has arrived. */
  #pong(from: string, id: number): void {
    if (id === PING.probe) this.#deps.peers.probeAnswered(from, this.#lastTurnMs)
    else this.#deps.peers.madeRoundTrip(from)
  }

  #paused(forMs: number): void {
    const { counts, log, peers } = this.#deps
    counts.pauses++
    log.warn('stood-still', { forMs: Math.round(forMs) })
    for (const peer of peers.ids) this.#requireRoundTrip(peer)
  }

  /** Takes no writes that it passes on, until it is certain that they have not been on their way for long. */
  #requireRoundTrip(peer: string): void {
    this.#deps.peers.requireRoundTrip(peer)
    this.#deps.reply(peer, { type: 'ping', id: PING.roundTrip })
  }

  /** 0.75 to 1.25: nodes that began at the same moment do not probe at the same moments for ever. */
  #jitter(): number {
    return 0.75 + this.#deps.random.below(512) / 1024
  }
}
