/** Bounds running tasks by count and bytes. A task above the byte limit runs alone. */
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

  /** Waits for capacity, then starts `work`, which must not reject. Only one caller may wait at a time. */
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

/** After the first error it starts no more items, waits for the running ones, and throws it. */
export async function forEachConcurrently<Item>(
  items: Iterable<Item> | AsyncIterable<Item>,
  concurrency: number,
  work: (item: Item) => Promise<void>,
): Promise<void> {
  const limiter = new ConcurrencyLimiter(concurrency, Number.POSITIVE_INFINITY)
  let failed: { readonly error: unknown } | undefined
  const attempt = async (item: Item): Promise<void> => {
    try {
      if (failed === undefined) await work(item)
    } catch (error) {
      failed ??= { error }
    }
  }
  for await (const item of items) {
    if (failed !== undefined) break
    await limiter.begin(0, () => attempt(item))
  }
  await limiter.empty()
  if (failed !== undefined) throw failed.error
}
