/** Waits for the operations that are in flight at one moment, ignoring those that start later. */
export class InFlightTracker {
  #epoch = 0
  /** Operations in flight that started in this epoch. */
  #current = 0
  /** The same for each earlier epoch that still has any. */
  readonly #earlier = new Map<number, number>()
  #waiting: { readonly epoch: number; readonly done: () => void }[] = []

  /** Starts an operation. Pass the result to `leave`. */
  enter(): number {
    this.#current++
    return this.#epoch
  }

  leave(epoch: number): void {
    if (epoch === this.#epoch) {
      this.#current--
      return
    }
    const left = (this.#earlier.get(epoch) ?? 1) - 1
    if (left > 0) this.#earlier.set(epoch, left)
    else this.#earlier.delete(epoch)
    if (left === 0) this.#notify()
  }

  /** Calls `done` once all operations started so far have ended; at once if there are none. */
  after(done: () => void): void {
    if (this.#current === 0 && this.#earlier.size === 0) return done()
    this.#waiting.push({ epoch: this.#epoch, done })
    if (this.#current > 0) this.#earlier.set(this.#epoch, this.#current)
    this.#current = 0
    this.#epoch++
  }

  #notify(): void {
    const oldest = Math.min(...this.#earlier.keys(), this.#epoch)
    const over = this.#waiting.filter((waiting) => waiting.epoch < oldest)
    this.#waiting = this.#waiting.filter((waiting) => waiting.epoch >= oldest)
    for (const { done } of over) done()
  }
}
