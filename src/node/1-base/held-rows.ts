/**
 * Bounds the bytes of large rows that operations have read and still hold, for example while they wait for a peer or
 * for the disk. A row's size is known only after the read. So a row that does not fit is dropped, and read again when
 * there is room for it.
 */
import { limits } from '../../common/limits.js'

interface Waiting {
  readonly bytes: number
  readonly reads: (() => void)[]
}

export class HeldRows<Holder> {
  readonly #maxBytes: number
  readonly #held = new Map<Holder, number>()
  /** In order of arrival. */
  readonly #waiting = new Map<Holder, Waiting>()
  #bytes = 0

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes
  }

  /**
   * True if the holder may keep a row of this size until `release`. Otherwise it must drop the row, and `readAgain`
   * is called once the room is reserved. A single row always fits.
   */
  take(holder: Holder, bytes: number, readAgain: () => void): boolean {
    if (bytes <= limits.largeValueBytes) return true
    if (this.#held.has(holder) || (this.#waiting.size === 0 && this.#fits(bytes))) {
      this.#hold(holder, bytes)
      return true
    }
    const reads = this.#waiting.get(holder)?.reads ?? []
    this.#waiting.set(holder, { bytes, reads: [...reads, readAgain] })
    return false
  }

  /** Ends the holder's claim, or its wait. */
  release(holder: Holder): void {
    if (this.#held.size === 0) return
    this.#bytes -= this.#held.get(holder) ?? 0
    if (!this.#held.delete(holder) && !this.#waiting.delete(holder)) return
    for (const [next, { bytes, reads }] of this.#waiting) {
      if (!this.#fits(bytes)) return
      this.#waiting.delete(next)
      this.#hold(next, bytes)
      for (const read of reads) read()
    }
  }

  #fits(bytes: number): boolean {
    return this.#held.size === 0 || this.#bytes + bytes <= this.#maxBytes
  }

  #hold(holder: Holder, bytes: number): void {
    this.#bytes += bytes - (this.#held.get(holder) ?? 0)
    this.#held.set(holder, bytes)
  }
}
