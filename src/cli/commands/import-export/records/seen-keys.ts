/**
 * The keys of an import so far, to find two records with one key. A Map of a million texts would take half of the
 * command's memory, and ends at 2²⁴. This hash table keeps 96 bits of each key's hash, and the record's place.
 */
import { hash } from 'node:crypto'
import type { Place } from './record.js'

/** A slot is three words of the hash, the line (0: free), and which record of the line it is. */
const WORDS = 5
const LINE = 3
const MAX_LOAD = 0.75

export class SeenKeys {
  #slots = new Uint32Array(WORDS * 1_024)
  size = 0

  /** Returns the place of an earlier record with this key, if there is one. */
  add(key: string, { line, nth = 1 }: Place): Place | undefined {
    const digest = hash('sha256', key, 'hex')
    const words = [0, 8, 16].map((at) => Number.parseInt(digest.slice(at, at + 8), 16))
    const [slots, at] = [this.#slots, this.#slotOf(words)]
    if (slots[at + LINE] !== 0) return { line: slots[at + LINE]!, nth: slots[at + LINE + 1]! }
    slots.set([...words, line, nth], at)
    if (++this.size * WORDS > MAX_LOAD * slots.length) this.#grow()
    return undefined
  }

  /** The slot with this hash, or the free one where it belongs. */
  #slotOf(words: ArrayLike<number>): number {
    const slots = this.#slots
    for (let at = (words[0]! * WORDS) % slots.length; ; at = (at + WORDS) % slots.length)
      if (
        slots[at + LINE] === 0 ||
        (slots[at] === words[0] && slots[at + 1] === words[1] && slots[at + 2] === words[2])
      )
        return at
  }

  #grow(): void {
    const old = this.#slots
    this.#slots = new Uint32Array(2 * old.length)
    for (let at = 0; at < old.length; at += WORDS) {
      const slot = old.subarray(at, at + WORDS)
      if (slot[LINE] !== 0) this.#slots.set(slot, this.#slotOf(slot))
    }
  }
}
