/**
 * A transaction's turn in the queues of several keys (queue/key-queue.ts), so that the writes of one client do not refuse
 * each other. It joins all queues at one moment, and no further one while it lasts, so two turns never wait for each other.
 *
 * A turn only saves work and keeps the order of calls. The node checks each commit.
 */
import type { AtomicKey } from '../atomic/atomic-key.js'
import type { Deadline } from '../deadline.js'

export class Turn {
  /** True if an earlier write of this client was ahead in one of the queues. */
  readonly hasWaited: boolean
  /** Resolves when it is first in all queues. */
  readonly begun: Promise<unknown>
  readonly #keys: ReadonlyMap<string, AtomicKey>
  /** In place of the caller's signal, whose reason a queue would mark as indeterminate. */
  readonly #leaving = new AbortController()
  readonly #releases: (() => void)[] = []

  constructor(keys: readonly AtomicKey[], deadline: Deadline) {
    this.#keys = new Map(keys.map((key) => [key.id, key]))
    const own = deadline.withSignal(this.#leaving.signal)
    let hasWaited = false
    const join = (key: AtomicKey) =>
      new Promise<void>((begin, fail) => {
        hasWaited ||= key.isBeingWritten
        key.inTurn('write', own, (letPass) => this.#hold(key, own, letPass, begin)).catch(fail)
      })
    this.begun = deadline.aborts(Promise.all(Array.from(this.#keys.values(), join)))
    this.hasWaited = hasWaited
  }

  has({ id }: AtomicKey): boolean {
    return this.#keys.has(id)
  }

  /** May be repeated. */
  end(): void {
    if (this.#releases.length < this.#keys.size) this.#leaving.abort(null)
    for (const release of this.#releases) release()
  }

  /**
   * Reads pass at once. Writes pass after a third of the time, since the function, or a call ahead in another queue, may
   * await one. After half of it, a run that has waited would seem too long to be made again.
   */
  async #hold(
    { caller }: AtomicKey,
    deadline: Deadline,
    letPass: () => void,
    begin: () => void,
  ): Promise<void> {
    if (deadline.signal!.aborted) return
    letPass()
    begin()
    await new Promise<void>((resolve) => {
      const patience = caller.platform.later(Math.max(0, deadline.leftMs / 3), resolve)
      this.#releases.push(() => resolve(patience.cancel()))
    })
  }
}
