/**
 * Finds out whether a cluster has ever had a token. Nodes without tokens do not gossip about them, so silence proves
 * nothing, and a starting node that has none asks its peers.
 *
 * - A node *has heard* once a peer has answered. It saves that, so that it can start alone later.
 * - A node that has not heard gives no answer: two new members must not convince each other.
 * - A question shows that its sender has no tokens either. If all other members ask, nobody has any.
 */

/** Sent as a digest. It matches no set of tokens, so the peer answers with its own. */
export const INQUIRY = new Uint8Array(16)

const ASK_AGAIN_MS = 100

export class TokenInquiry {
  #hasHeard = false
  readonly #answered = new Set<string>()
  readonly #asking = new Set<string>()
  readonly #askedMs = new Map<string, number>()

  get hasHeard(): boolean {
    return this.#hasHeard
  }

  /** An earlier run has heard. */
  resume(): void {
    this.#hasHeard = true
  }

  answeredBy(peer: string): void {
    this.#answered.add(peer)
    this.#hasHeard = true
  }

  askedBy(peer: string): void {
    this.#asking.add(peer)
  }

  /** `others`: all other members, connected or not. */
  review(others: readonly string[]): void {
    this.#hasHeard ||= others.every((member) => this.#asking.has(member))
  }

  /** True if the peer may have tokens that this node lacks. */
  awaits(peer: string): boolean {
    return !this.#answered.has(peer) && !this.#asking.has(peer)
  }

  /** The peers to ask now. */
  due(peers: readonly string[], nowMs: number): string[] {
    const due = peers.filter(
      (peer) =>
        !this.#answered.has(peer) && nowMs - (this.#askedMs.get(peer) ?? -ASK_AGAIN_MS) >= ASK_AGAIN_MS,
    )
    for (const peer of due) this.#askedMs.set(peer, nowMs)
    return due
  }
}
