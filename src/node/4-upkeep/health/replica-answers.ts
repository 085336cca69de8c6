/**
 * Finds members that answer probes but not requests. Probes are small and have a socket of their own, so they pass a
 * link that drops large packets. Quorums hide such a member from clients until a second one fails.
 */

import { limits } from '../../../common/limits.js'
import type { UnansweredJson } from '../../../common/status/cluster-json.js'
import type { Hello } from '../../../ports/network.js'
import type { PeerUnavailable, Service } from '../../1-base/service.js'
import type { Peers } from '../../2-local/peers/peers.js'

/** A request has at least this long to be answered before it counts. */
const SAMPLE_MS = limits.defaultTimeoutMs
const SAMPLES = 5
/** Fewer requests prove nothing: a connection that breaks takes a few with it. */
const MIN_REQUESTS = 3

interface Counts {
  sent: number
  answered: number
}

interface Tally extends Counts {
  readonly boot: number
  /** Oldest first. */
  readonly samples: Readonly<Counts>[]
}

export class ReplicaAnswers implements Service {
  readonly #tallies = new Map<string, Tally>()
  readonly #peers: Pick<Peers, 'isUp' | 'isConnected'>
  #sampleAtMs = 0

  constructor(peers: Pick<Peers, 'isUp' | 'isConnected'>) {
    this.#peers = peers
  }

  /** A read or write of a replica was sent to the peer. */
  sent(peer: string): void {
    const tally = this.#tallies.get(peer)
    if (tally !== undefined) tally.sent++
  }

  answered(peer: string): void {
    const tally = this.#tallies.get(peer)
    if (tally !== undefined) tally.answered++
  }

  /** Counts go on over a new connection, because a bad link breaks often. A new process starts from zero. */
  peerUp(peer: string, { boot }: Pick<Hello, 'boot'>): void {
    if (this.#tallies.get(peer)?.boot !== boot) this.#reset(peer, boot)
  }

  /** A peer that misses probes too is the failure detector's case. */
  away({ kind, to }: PeerUnavailable): void {
    const tally = this.#tallies.get(to)
    if (kind === 'suspected' && tally !== undefined) this.#reset(to, tally.boot)
  }

  #reset(peer: string, boot: number): void {
    this.#tallies.set(peer, { boot, sent: 0, answered: 0, samples: [{ sent: 0, answered: 0 }] })
  }

  tick(nowMs: number): void {
    if (nowMs < this.#sampleAtMs) return
    this.#sampleAtMs = nowMs + SAMPLE_MS
    for (const [peer, { sent, answered, samples }] of this.#tallies) {
      if (samples.push({ sent, answered }) > SAMPLES) samples.shift()
      if (sent === samples[0]!.sent && !this.#peers.isConnected(peer)) this.#tallies.delete(peer)
    }
  }

  /** Peers that are up and have left most of the recent requests unanswered. */
  get unanswered(): readonly UnansweredJson[] {
    return [...this.#tallies].flatMap(([id, { answered, samples }]) => {
      const [first, due] = [samples[0]!, samples.at(-2)]
      if (due === undefined || !this.#peers.isUp(id)) return []
      const requests = due.sent - first.sent
      const unanswered = requests - (answered - first.answered)
      return unanswered >= MIN_REQUESTS && 2 * unanswered > requests ? { id, requests, unanswered } : []
    })
  }
}
