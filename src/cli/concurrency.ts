/** Work under way, bounded by its number and by its bytes. One that is larger than all the room goes alone. */
export class ConcurrencyLimiter {
  readonly #maxCount: number
  readonly #maxBytes: number
  #count = 0
  #bytes = 0
  #waiting: (() => void) | undefined

  constructor(maxCount: number, maxBytes: number) {
    this.#maxCount = maxCount
    this.#maxBytes = maxBytes
  }

  /** Begins the work as soon as there is room for it; one caller waits at a time. It must not reject. */
  async begin(bytes: number, work: () => Promise<void>): Promise<void> {
    while (this.#count > 0 && (this.#count >= this.#maxCount || this.#bytes + bytes > this.#maxBytes))
      await this.#change()
    this.#count++
    this.#bytes += bytes
    void work().then(() => {
      this.#count--
      this.#bytes -= bytes
      this.#waiting?.()
    })
  }

  async empty(): Promise<void> {
    while (this.#count > 0) await this.#change()
  }

  #change(): Promise<void> {
    return new Promise((resolve) => {
      this.#waiting = resolve
    })
  }
}

/** Does `work` for each item, so many at a time. The first error ends it, once what is under way has ended; nothing more is begun then. */
export async function forEachConcurrently<Item>(
  items: Iterable<Item>,
  concurrency: number,
  work: (item: Item) => Promise<void>,
): Promise<void> {
  const left = items[Symbol.iterator]()
  let failed: { readonly error: unknown } | undefined
  const worker = async (): Promise<void> => {
    while (failed === undefined) {
      const next = left.next()
      if (next.done === true) return
      try {
        await work(next.value)
      } catch (error) {
        failed ??= { error }
      }
    }
  }
  await Promise.all(Array.from({ length: concurrency }, worker))
  if (failed !== undefined) throw failed.error
}
