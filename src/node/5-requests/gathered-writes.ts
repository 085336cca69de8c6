/**
 * Holds the writes of which this node is a spare owner (spare-owners.ts), until another write needs a sync anyway, or
 * for `limits.gatherMs`. Their answers then wait for the next frame to the coordinator. A write that needs no answer
 * (id 0) waits until the node's next tick at most.
 *
 * To the rest of the node such a write has only been longer on its way. A read of its key waits until it is stored, so
 * that it is not answered with an older value than without gathering.
 */
import { limits } from '../../common/limits.js'
import type { Scheduler } from '../../ports/scheduler.js'
import type { ReplicaWrite } from '../../wire/messages.js'

interface Gathered {
  readonly from: string
  readonly message: ReplicaWrite
  /** Its coordinator waits for the answer after all. */
  isHurried: boolean
  readonly readers: (() => void)[]
}

export class GatheredWrites {
  readonly #scheduler: Scheduler
  readonly #store: (from: string, message: ReplicaWrite) => void
  /** Oldest first, until they are answered or need no answer. The last `#held` are not being stored yet. */
  readonly #writes: Gathered[] = []
  #held = 0
  #cancelTimer: (() => void) | undefined

  /** `store` must end in a call of `answered`, unless the write has the id 0. */
  constructor(scheduler: Scheduler, store: (from: string, message: ReplicaWrite) => void) {
    this.#scheduler = scheduler
    this.#store = store
  }

  get isEmpty(): boolean {
    return this.#writes.length === 0
  }

  /** False if too many are here. */
  hold(from: string, message: ReplicaWrite): boolean {
    if (this.#writes.length >= limits.gatheredWrites) return false
    this.#writes.push({ from, message, isHurried: false, readers: [] })
    this.#held++
    // Even a cancelled timer wakes the process.
    if (message.id !== 0) this.#cancelTimer ??= this.#scheduler.after(limits.gatherMs, () => this.release())
    return true
  }

  /** Stores all that are held. */
  release(): void {
    if (this.#held === 0) return
    const held = this.#writes.splice(-this.#held)
    this.#writes.push(...held.filter(({ message }) => message.id !== 0))
    this.stop()
    for (const { from, message } of held) this.#store(from, message)
  }

  hurry(from: string): void {
    for (const write of this.#writes) if (write.from === from) write.isHurried = true
    this.release()
  }

  /** True if a write of the key is here. Then `read` is called once that is answered. */
  delays(rowKey: Uint8Array, read: () => void): boolean {
    const write = this.#writes.findLast(
      ({ message }) => message.id !== 0 && Buffer.compare(message.rowKey, rowKey) === 0,
    )
    if (write === undefined || write.readers.length >= limits.gatheredReaders) return false
    write.readers.push(read)
    this.release()
    return true
  }

  /** Call it for the answer to any write. True if the answer can wait. */
  answered(to: string, id: number): boolean {
    const at = this.#writes.findIndex(({ from, message }) => message.id === id && from === to)
    if (at < 0 || at >= this.#writes.length - this.#held) return false
    const { isHurried, readers } = this.#writes.splice(at, 1)[0]!
    for (const read of readers) read()
    return !isHurried
  }

  /** Those that are held stay unanswered. */
  stop(): void {
    this.#held = 0
    this.#cancelTimer?.()
    this.#cancelTimer = undefined
  }
}
