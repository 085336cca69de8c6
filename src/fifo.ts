/** A first-in-first-out queue whose `shift` does not move what is left, however long it grows. Its bound is its owner's. */
export class Fifo<T> {
  #items: (T | undefined)[] = []
  #head = 0

  get length(): number {
    return this.#items.length - this.#head
  }

  push(item: T): void {
    this.#items.push(item)
  }

  peek(): T | undefined {
    return this.#items[this.#head]
  }

  shift(): T | undefined {
    const item = this.#items[this.#head]
    if (this.#head < this.#items.length) this.#items[this.#head++] = undefined
    if (this.#head > 64 && this.#head * 2 > this.#items.length) {
      this.#items = this.#items.slice(this.#head)
      this.#head = 0
    }
    return item
  }

  /** Takes out those of which this is true, and gives them. */
  remove(isOut: (item: T) => boolean): T[] {
    const out: T[] = []
    this.#items = this.#items.slice(this.#head).filter((item) => {
      if (!isOut(item!)) return true
      out.push(item!)
      return false
    })
    this.#head = 0
    return out
  }
}

/**
 * Takes everything out of a list that is filled and emptied again and again, and keeps its room. Item by item: setting `length` leaves
 * V8's compiled code for its runtime each time (measured: half a microsecond, several times a request).
 */
export function empty(list: unknown[]): void {
  while (list.length > 0) list.pop()
}
