/**
 * The requests that wait in a service, each until its deadline. The service takes out those that it can answer. If it names
 * the list as its `waits`, the others are given up at their deadline, or when the run ends (service.ts).
 */
export class Waits<Wait extends { readonly deadlineMs: number }> {
  #all: Wait[] = []
  readonly #giveUp: (wait: Wait, isAborted: boolean) => void

  constructor(giveUp: (wait: Wait, isAborted: boolean) => void) {
    this.#giveUp = giveUp
  }

  /** The oldest first. The service bounds their number. */
  get all(): readonly Wait[] {
    return this.#all
  }

  /** Returns how many wait now. */
  add(wait: Wait): number {
    return this.#all.push(wait)
  }

  take(isOver: (wait: Wait) => boolean = () => true): Wait[] {
    if (this.#all.length === 0) return []
    const over = new Set(this.#all.filter(isOver))
    if (over.size > 0) this.#all = this.#all.filter((wait) => !over.has(wait))
    return [...over]
  }

  expire(nowMs: number): void {
    for (const wait of this.take(({ deadlineMs }) => deadlineMs <= nowMs)) this.#giveUp(wait, false)
  }

  abort(): void {
    for (const wait of this.take()) this.#giveUp(wait, true)
  }
}
