/**
 * Restores one row of a backup. Its object is sent to all holders of the key, which merge it, so repeating it is
 * harmless. It succeeds when a quorum of every list of owners, current and pending, has it on disk.
 *
 * A ring change ends it. The caller has checked the GC history in the same turn, and under a new ring that history may
 * belong to a node that is no longer a member.
 */
import { ReplicaStatus } from '../../wire/messages.js'
import { QuorumTally, quorum } from '../coordinator/quorum.js'
import { type Effect, holdersOf, type Input, type Placement, type StateMachine } from '../effects.js'

/** `moved`: the ring changed, and the row must be started again. */
export type RowRestored = 'written' | 'moved' | 'failed'

export interface RestoreRowTask {
  readonly id: number
  readonly self: string
  readonly rowKey: Uint8Array
  readonly object: Uint8Array
  readonly placement: Placement
  readonly deadlineMs: number
}

type Effects = Effect<RowRestored>[]

export class RestoreRowMachine implements StateMachine<RowRestored> {
  readonly id: number
  readonly rowKey: Uint8Array
  readonly deadlineMs: number
  readonly #task: RestoreRowTask
  readonly #tally: QuorumTally
  #closed = false

  constructor(task: RestoreRowTask) {
    const { id, rowKey, deadlineMs, placement } = task
    this.id = id
    this.rowKey = rowKey
    this.deadlineMs = deadlineMs
    this.#task = task
    this.#tally = new QuorumTally(placement.owners, quorum(placement.owners.length))
    if (placement.others !== undefined) this.#tally.requireAlsoIn(placement.others, 'quorum')
  }

  start(nowMs: number, out: Effects): void {
    const { id, self, rowKey, object, placement, deadlineMs } = this.#task
    const { ring } = placement
    const leftMs = Math.max(0, Math.ceil(deadlineMs - nowMs))
    const message = { type: 'replicaWrite', id, leftMs, ring, rowKey, object, durable: true } as const
    for (const to of holdersOf(placement)) {
      if (to === self) out.push({ kind: 'merge', conversation: id, rowKey, object, durable: true })
      else out.push({ kind: 'send', conversation: id, to, message })
    }
  }

  step(input: Input, _nowMs: number, out: Effects): void {
    if (this.#closed) return
    switch (input.kind) {
      case 'answer':
        if (input.message.type !== 'replicaWritten') return
        this.#answer(input.from, input.message.status, input.message.state, out)
        break
      case 'committed':
        this.#count(this.#task.self, input.fault === undefined)
        break
      case 'unsent':
      case 'lost':
      case 'suspected':
        this.#tally.fail(input.to)
        break
      case 'placement':
        this.#finish('moved', out)
        return
      default:
        return
    }
    // Wait for all holders, so that the restore goes no faster than the slowest.
    if (this.#tally.allAnswered) this.#conclude(out)
  }

  expire(_nowMs: number, out: Effects): void {
    this.#conclude(out)
  }

  #answer(from: string, status: ReplicaStatus, state: Uint8Array, out: Effects): void {
    if (status !== ReplicaStatus.stale) {
      this.#count(from, status === ReplicaStatus.ok)
      return
    }
    out.push({ kind: 'learn', conversation: 0, from, state })
    this.#finish('moved', out)
  }

  #count(node: string, hasIt: boolean): void {
    if (hasIt) this.#tally.count(node)
    else this.#tally.fail(node)
  }

  #conclude(out: Effects): void {
    this.#finish(this.#tally.enough ? 'written' : 'failed', out)
  }

  #finish(outcome: RowRestored, out: Effects): void {
    if (this.#closed) return
    this.#closed = true
    out.push({ kind: 'done', conversation: this.id, outcome }, { kind: 'close', conversation: this.id })
  }
}
