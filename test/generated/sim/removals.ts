/**
 * Finds the time after which a delete or a replacing put without a context removes no further write. Its client cannot
 * know that if no answer came. But such a write removes only what its coordinator had read before it reached any disk.
 */
import { writtenOf } from '../../../src/common/errors.js'
import type { Failure, Written } from '../../../src/node/1-base/api/requests.js'
import type { Timeline } from './timeline.js'

/** The longest delay of a link. */
const CLOG_MS = 1_500

export class Removals {
  readonly #timeline: Timeline
  readonly #isBuffered: boolean
  /** By the bytes that a version with its operation has. */
  readonly #awaited = new Map<Buffer, () => void>()

  constructor(timeline: Timeline, isBuffered: boolean) {
    this.#timeline = timeline
    this.#isBuffered = isBuffered
  }

  /**
   * Calls `ended` when the write with this name has removed all that it will. If no answer came and no disk has it, that
   * is presumed after its deadline, and `ended` is called again should it turn up. Give the result the outcome.
   */
  follow(
    operation: Uint8Array,
    ended: () => void,
  ): (outcome: Written | Failure | undefined, timeoutMs: number) => void {
    const bytes = Buffer.concat([Uint8Array.of(operation.length), operation])
    this.#awaited.set(bytes, ended)
    return (outcome, timeoutMs) => {
      const isCertain = outcome !== undefined && (outcome.status === 'ok' || writtenOf(outcome) === 'no')
      if (isCertain) return void (this.#awaited.delete(bytes) && ended())
      // An owner goes on after the node that forwarded has died. In memory, the version may be replaced before a disk has it.
      const graceMs = (outcome === undefined ? timeoutMs : 0) + (this.#isBuffered ? timeoutMs + CLOG_MS : 0)
      this.#timeline.after(graceMs, 'removal is overdue', () => this.#awaited.has(bytes) && ended())
    }
  }

  /** A disk has been given this row or hint. */
  written(value: Uint8Array): void {
    for (const [bytes, ended] of this.#awaited) {
      if (!Buffer.from(value.buffer, value.byteOffset, value.length).includes(bytes)) continue
      this.#awaited.delete(bytes)
      ended()
    }
  }
}
