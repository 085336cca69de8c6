/** A queue with amortised constant-time `shift`. Its owner must bound its length. */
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

  /** Removes and returns the matching items. */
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
 * Empties a reused array and keeps its capacity. It pops, because setting `length` calls into V8's runtime (measured:
 * half a microsecond, several times per request).
 */
export function empty(list: unknown[]): void {
  while (list.length > 0) list.pop()
}
