const MAX_KEYS = 1_000
const MAX_LENGTH = 4 * 1024 * 1024

/** Stored values of the latest keys, as bytes or text. */
export class RecentValues<Value extends { readonly length: number }> {
  /** The oldest first. */
  readonly #byKey = new Map<string, Value>()
  #length = 0

  get(key: string): Value | undefined {
    return this.#byKey.get(key)
  }

  set(key: string, value: Value): void {
    this.delete(key)
    while (this.#byKey.size >= MAX_KEYS || this.#length > MAX_LENGTH)
      this.delete(this.#byKey.keys().next().value!)
    this.#byKey.set(key, value)
    this.#length += value.length
  }

  delete(key: string): void {
    this.#length -= this.#byKey.get(key)?.length ?? 0
    this.#byKey.delete(key)
  }
}
