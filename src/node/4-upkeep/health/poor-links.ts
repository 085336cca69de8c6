/** Finds links over which calls fail or time out, although their peers count as up. */
import type { PoorLinkJson } from '../../../common/status/cluster-json.js'
import type { Hello } from '../../../ports/network.js'
import type { PeerUnavailable, Service } from '../../1-base/service.js'

/** Connections to one process, none of which has lasted `STEADY_MS`. Two nodes that dial each other may need two. */
const MAX_CONNECTIONS = 3
const STEADY_MS = 15_000
/** Three times a round trip around the world. */
const SLOW_MS = 1_000
/** A clock that runs faster than the peer's gives it less time than a call allows. Slewing by NTP stays below this. */
const MAX_SPEED_RATIO = 1.25
/** Speeds are compared over at least this time. */
const SPAN_MS = 1_500
/** A pause, or a jump of a clock, spoils only one measurement. */
const IN_A_ROW = 2

export class PoorLinks implements Service {
  readonly #recent = new Map<string, { boot: number; connections: number; lastMs: number }>()
  readonly #slowTrips = new Map<string, number>()
  /** By peer: both clocks when the current span began, and in how many spans in a row ours was too fast. */
  readonly #spans = new Map<string, { ownMs: number; peerMs: number; fast: number }>()
  #nowMs = 0

  get found(): readonly PoorLinkJson[] {
    return [...new Set([...this.#slowTrips.keys(), ...this.#recent.keys()])].flatMap((id): PoorLinkJson[] => {
      if ((this.#recent.get(id)?.connections ?? 0) > MAX_CONNECTIONS) return [{ id, trouble: 'breaks' }]
      if ((this.#spans.get(id)?.fast ?? 0) >= IN_A_ROW) return [{ id, trouble: 'drift' }]
      return (this.#slowTrips.get(id) ?? 0) >= IN_A_ROW ? [{ id, trouble: 'slow' }] : []
    })
  }

  /**
   * Takes a question for the peer's clock, with its answer if one came. Probes cannot time a round trip, since their
   * answers all look alike. `pausedMs` adds the longest recent pause of each end. Sending and receiving may each meet one.
   */
  roundTrip(peer: string, askedMs: number, nowMs: number, peerMs?: number, pausedMs = 0): void {
    const [ms, slowTrips] = [nowMs - askedMs, this.#slowTrips.get(peer) ?? 0]
    // A trip that pauses explain says nothing about the link.
    this.#slowTrips.set(peer, ms < SLOW_MS ? 0 : slowTrips + Number(ms - 2 * pausedMs >= SLOW_MS))
    const span = this.#spans.get(peer)
    if (peerMs === undefined || (span && askedMs - span.ownMs < SPAN_MS)) return
    // From the last answer to this question, so that no delay can pass for drift.
    const isFast = span && askedMs - span.ownMs > MAX_SPEED_RATIO * (peerMs - span.peerMs)
    this.#spans.set(peer, { ownMs: nowMs, peerMs, fast: isFast ? span.fast + 1 : 0 })
  }

  peerUp(peer: string, { boot, clusterId }: Pick<Hello, 'boot' | 'clusterId'>): void {
    if (clusterId === '') return
    const before = this.#recent.get(peer)
    const connections = before?.boot === boot ? before.connections + 1 : 1
    this.#recent.set(peer, { boot, connections, lastMs: this.#nowMs })
  }

  away({ kind, to }: PeerUnavailable): void {
    if (kind !== 'lost') return
    this.#slowTrips.delete(to)
    this.#spans.delete(to)
  }

  tick(nowMs: number): void {
    this.#nowMs = nowMs
    for (const [peer, { lastMs }] of this.#recent) if (nowMs - lastMs > STEADY_MS) this.#recent.delete(peer)
  }
}
