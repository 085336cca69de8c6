/** One direction between two hosts: its latency and its present faults. */
import type { Prng } from './prng.js'

export interface LinkProfile {
  readonly minMs: number
  readonly meanMs: number
  /** A frame's packet is lost. TCP sends it again, and the frames behind it wait. */
  readonly dropChance: number
  /** Beyond what TCP does: single frames come twice, or overtake each other. */
  readonly repeatChance: number
  readonly overtakeChance: number
}

/** TCP's least retransmission timeout on Linux. It doubles with each loss. */
const RETRANSMIT_MS = 200

export class Link {
  readonly prng: Prng
  linkProfile: LinkProfile
  /** Nothing gets through; what was sent waits, as TCP would keep trying. */
  cut = false
  /** Extra delay of a clogged way. */
  clogMs = 0
  /** Extra delay between two sites. */
  farMs = 0
  /** The share of frames that get a flipped bit. */
  damageChance = 0

  constructor(prng: Prng, linkProfile: LinkProfile) {
    this.prng = prng
    this.linkProfile = linkProfile
  }

  /** Bytes cost time too: a large frame takes longer, and small ones of other connections pass it. */
  delayMs(bytes: number): number {
    const wireMs = bytes / 12_500
    return (
      this.linkProfile.minMs +
      this.prng.exponential(this.linkProfile.meanMs) +
      this.clogMs +
      this.farMs +
      wireMs
    )
  }

  damages(): boolean {
    return this.damageChance > 0 && this.prng.chance(this.damageChance)
  }

  /** The time that a frame loses to retransmissions; mostly 0. */
  retransmitMs(): number {
    const { dropChance } = this.linkProfile
    let delayMs = 0
    while (dropChance > 0 && this.prng.chance(dropChance)) delayMs = 2 * delayMs + RETRANSMIT_MS
    return delayMs
  }

  repeats(): boolean {
    return this.linkProfile.repeatChance > 0 && this.prng.chance(this.linkProfile.repeatChance)
  }

  overtakes(): boolean {
    return this.linkProfile.overtakeChance > 0 && this.prng.chance(this.linkProfile.overtakeChance)
  }
}
