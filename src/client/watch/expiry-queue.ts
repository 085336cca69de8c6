/** Keys by the time at which they expire: a binary heap, in which entries that were replaced stay until they surface. */

type Entry = readonly [expiryMs: number, key: string]

export class ExpiryQueue {
  readonly #times = new Map<string, number>()
  #heap: Entry[] = []

  /** No key expires before this. Infinity if there is none. */
  get nextMs(): number {
    return this.#timeAt(0)
  }

  /** `expiryMs` is undefined for a key that is gone or never expires. */
  set(key: string, expiryMs: number | undefined): void {
    if (expiryMs === undefined) this.#times.delete(key)
    else if (this.#times.get(key) !== expiryMs) {
      this.#times.set(key, expiryMs)
      this.#push([expiryMs, key])
    }
    // A key that is written again and again must not fill the heap. A sorted array is a heap.
    if (this.#heap.length > 2 * this.#times.size)
      this.#heap = Array.from(this.#times, ([name, ms]): Entry => [ms, name]).sort(([a], [b]) => a - b)
  }

  /** Removes and returns the keys that have expired. */
  takeDue(nowMs: number): string[] {
    const due: string[] = []
    while (this.nextMs <= nowMs) {
      const [expiryMs, key] = this.#pop()
      if (this.#times.get(key) === expiryMs && this.#times.delete(key)) due.push(key)
    }
    return due
  }

  #timeAt(index: number): number {
    return this.#heap[index]?.[0] ?? Number.POSITIVE_INFINITY
  }

  #push(entry: Entry): void {
    const heap = this.#heap
    let at = heap.length
    for (; at > 0 && this.#timeAt((at - 1) >> 1) > entry[0]; at = (at - 1) >> 1)
      heap[at] = heap[(at - 1) >> 1]!
    heap[at] = entry
  }

  #pop(): Entry {
    const heap = this.#heap
    const first = heap[0]!
    const last = heap.pop()!
    for (let at = 0; at < heap.length;) {
      const left = 2 * at + 1
      const child = this.#timeAt(left + 1) < this.#timeAt(left) ? left + 1 : left
      const sinks = this.#timeAt(child) < last[0]
      heap[at] = sinks ? heap[child]! : last
      if (!sinks) break
      at = child
    }
    return first
  }
}
