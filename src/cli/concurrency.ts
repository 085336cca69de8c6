/** Work under way, bounded by its number and by its bytes. One that is larger than all the room goes alone. */
export class Room {
  readonly #most: number
  readonly #mostBytes: number
  #count = 0
  #bytes = 0
  #waiting: (() => void) | undefined

  constructor(most: number, mostBytes: number) {
    this.#most = most
    this.#mostBytes = mostBytes
  }

  /** Begins the work as soon as there is room for it; one caller waits at a time. It must not reject. */
  async begin(bytes: number, work: () => Promise<void>): Promise<void> {
    while (this.#count > 0 && (this.#count >= this.#most || this.#bytes + bytes > this.#mostBytes))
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
export async function inTurn<Item>(
  items: Iterable<Item>,
  atOnce: number,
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
  await Promise.all(Array.from({ length: atOnce }, worker))
  if (failed !== undefined) throw failed.error
}
