/**
 * Measures how fast each peer delivers pages, so that a copy can leave one that is alive but slow. Only the time spent
 * waiting for the peer counts, not that of merging its pages or of yielding to clients.
 */

/** A speed is known after this much waiting. */
const WINDOW_MS = 5_000
/** A peer that was left gets another try after this time. */
const FORGET_MS = 300_000
/** Another source must be this many times as fast, so that copies do not go back and forth. */
const MUCH_FASTER = 4
/** Bytes per millisecond that an untried peer is taken to deliver. One of a worse rank, as in another site, is the last resort. */
const ASSUMED = { equal: 16_000, worse: 400 }

export class SourceSpeeds {
  readonly #windows = new Map<string, { bytes: number; waitedMs: number }>()
  readonly #speeds = new Map<string, { readonly perMs: number; readonly atMs: number }>()

  waited(peer: string, waitedMs: number, bytes: number, nowMs: number): void {
    const window = this.#windows.getOrInsert(peer, { bytes: 0, waitedMs: 0 })
    window.bytes += bytes
    window.waitedMs += waitedMs
    if (window.waitedMs < WINDOW_MS) return
    this.#speeds.set(peer, { perMs: window.bytes / window.waitedMs, atMs: nowMs })
    this.#windows.delete(peer)
  }

  /** Leaves out the peers that are much slower than another. Never all of them. */
  withoutSlow(peers: readonly string[], rankOf: (peer: string) => number, nowMs: number): string[] {
    return peers.filter((peer) => {
      const own = this.#speedOf(peer, nowMs)
      const expected = (other: string) =>
        this.#speedOf(other, nowMs) ?? (rankOf(other) > rankOf(peer) ? ASSUMED.worse : ASSUMED.equal)
      return own === undefined || peers.every((other) => expected(other) <= MUCH_FASTER * own)
    })
  }

  #speedOf(peer: string, nowMs: number): number | undefined {
    const speed = this.#speeds.get(peer)
    return speed !== undefined && nowMs - speed.atMs < FORGET_MS ? speed.perMs : undefined
  }
}
