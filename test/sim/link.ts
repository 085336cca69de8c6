/** One direction between two hosts: its latency and its present faults. */
import type { Prng } from './prng.js'

export interface LinkProfile {
  readonly minMs: number
  readonly meanMs: number
  /**
   * Above TCP's promises: single frames vanish, come twice, overtake each other. The protocol must bear even
   * that, but a watch need not notice a last frame that vanished.
   */
  readonly dropChance: number
  readonly repeatChance: number
  readonly overtakeChance: number
}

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

  drops(): boolean {
    return this.linkProfile.dropChance > 0 && this.prng.chance(this.linkProfile.dropChance)
  }

  repeats(): boolean {
    return this.linkProfile.repeatChance > 0 && this.prng.chance(this.linkProfile.repeatChance)
  }

  overtakes(): boolean {
    return this.linkProfile.overtakeChance > 0 && this.prng.chance(this.linkProfile.overtakeChance)
  }
}
