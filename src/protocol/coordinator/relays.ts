/**
 * Sends a `local` write over the link to another zone once. One owner there gets it and passes it on; each answers the
 * coordinator itself.
 *
 *     coordinator ── write ──▶ relay ── write ──▶ other owner of its zone
 *                 ◀── written ─┘                  │
 *                 ◀── written ────────────────────┘
 *
 * If the relay fails or an answer is late, the coordinator sends directly, so hints work as for any write.
 */
import type { Placement } from '../effects.js'

/** Longer than a round trip between continents. Too short a time only costs a second copy. */
const LATE_MS = 500

export class Relays {
  /** When the owners that have not answered get the write directly. */
  readonly lateMs: number
  /** Each owner that is not sent the write, and its relay. */
  readonly #behind = new Map<string, string>()
  readonly #owners: readonly string[]

  /** `able`: the owners of other zones that are up. A moving partition has no relays. */
  constructor(
    { owners, zones, others }: Placement,
    able: readonly string[],
    nowMs: number,
    deadlineMs: number,
  ) {
    this.#owners = owners
    this.lateMs = nowMs + Math.min(LATE_MS, (deadlineMs - nowMs) / 2)
    if (zones === undefined || (others?.length ?? 0) > 0) return
    for (const owner of able) {
      const relay = able.find((other) => zones.of(other) === zones.of(owner))!
      if (relay !== owner) this.#behind.set(owner, relay)
    }
  }

  get behind(): readonly string[] {
    return [...this.#behind.keys()]
  }

  /** The `onward` of the message to this owner. */
  onwardOf(relay: string): number {
    return this.#owners.reduce(
      (bits, owner, at) => (this.#behind.get(owner) === relay ? bits | (1 << at) : bits),
      0,
    )
  }

  isRelay(owner: string): boolean {
    return this.onwardOf(owner) !== 0
  }
}
