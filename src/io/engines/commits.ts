import type { BatchOperation, Completion, EngineError } from '../../ports/engine.js'
import { setImmediate } from '../../real-timers.js'
import type { Gate } from './gate.js'

interface Waiting {
  readonly operations: readonly BatchOperation[]
  readonly done: Completion<void>
  readonly sync: boolean
}

/** Never rejects. */
type Commit = (operations: readonly BatchOperation[], sync: boolean) => Promise<EngineError | undefined>

/**
 * One commit at a time; what comes meanwhile is the next one, together. After a failure nothing is committed any more until `resume`: whoever asked for it has to look first
 * what became of it. Each batch has entered the gate, and leaves it here.
 */
export class Commits {
  readonly #gate: Gate
  readonly #commit: Commit
  #waiting: Waiting[] = []
  #committing = false
  #failure: EngineError | undefined

  constructor(gate: Gate, commit: Commit) {
    this.#gate = gate
    this.#commit = commit
  }

  add(operations: readonly BatchOperation[], done: Completion<void>, sync = true): void {
    this.#waiting.push({ operations, done, sync })
    if (!this.#committing) void this.#commitAll()
  }

  resume(): void {
    this.#failure = undefined
  }

  async #commitAll(): Promise<void> {
    this.#committing = true
    while (this.#waiting.length > 0) {
      const batches = this.#waiting
      this.#waiting = []
      const operations = batches.flatMap((batch) => batch.operations)
      const sync = batches.some((batch) => batch.sync)
      this.#failure ??= await this.#commit(operations, sync)
      const failure = this.#failure
      await new Promise((resolve) => setImmediate(resolve))
      for (const { done } of batches) {
        this.#gate.leave()
        done(failure)
      }
    }
    this.#committing = false
  }
}
