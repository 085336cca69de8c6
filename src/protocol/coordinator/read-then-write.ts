/**
 * A write that reads at quorum before it decides what to write: a delete, a touch, and a put that replaces what is there. The read's effects are this conversation's
 * own; its answer starts the write.
 */
import type { Failure } from '../../errors.js'
import {
  coversContext,
  decodeObject,
  liveCount,
  liveCovered,
  readContext,
  type Sibling,
  touchObject,
  visibleObject,
  writtenContext,
  writtenContextBound,
} from '../../kernel/index.js'
import type { Effect, Input, Placement, StateMachine, WriteFields } from '../effects.js'
import type { QuorumChoice } from './quorum.js'
import { type Found, ReadMachine } from './read.js'
import { type CoordinatedWrite, WriteMachine, type WritePlan, type WriteTask } from './write.js'

const NOTHING = new Uint8Array(0)

/** The read that comes before the write. */
export interface FirstRead {
  readonly r: number
  /** Resolved again if the owners change. Default: `r`. */
  readonly readChoice?: QuorumChoice
  /** The bucket has `resolve: newest`. */
  readonly newest?: boolean
}

export abstract class ReadThenWriteMachine implements StateMachine {
  readonly id: number
  readonly deadlineMs: number
  readonly rowKey: Uint8Array
  protected readonly write: CoordinatedWrite
  protected readonly firstRead: FirstRead
  readonly #plan: WritePlan
  #placement: Placement
  #reading: ReadMachine | undefined
  #writing: WriteMachine | undefined
  #readOpen = true

  constructor(write: CoordinatedWrite, plan: WritePlan, firstRead: FirstRead) {
    this.id = plan.id
    this.rowKey = write.rowKey
    this.deadlineMs = write.deadlineMs
    this.write = write
    this.firstRead = firstRead
    this.#plan = plan
    this.#placement = plan.placement
  }

  /** What follows from what the read has found (undefined: nobody asked has ever heard of the key). Undefined: nothing is left to do. */
  protected abstract task(object: Uint8Array | undefined): WriteTask | undefined

  get lateMs(): number {
    return (this.#readOpen ? this.#reading?.lateMs : undefined) ?? Number.POSITIVE_INFINITY
  }

  get heldBytes(): number {
    return (this.#writing ?? this.#reading)?.heldBytes ?? 0
  }

  start(nowMs: number, out: Effect[]): void {
    const { r: needed, readChoice: choice } = this.firstRead
    const { id, self } = this.#plan
    const { rowKey, sloppy, deadlineMs } = this.write
    this.#reading = new ReadMachine({
      id,
      self,
      rowKey,
      needed,
      choice,
      sloppy,
      placement: this.#placement,
      deadlineMs,
    })
    this.#reading.start(nowMs, out)
  }

  step(input: Input, nowMs: number, out: Effect[]): void {
    if (input.kind === 'placement') this.#placement = input.placement
    if (this.#readOpen) this.#relay(nowMs, out, (own) => this.#reading?.step(input, nowMs, own))
    this.#writing?.step(input, nowMs, out)
  }

  expire(nowMs: number, out: Effect[]): void {
    if (this.#writing === undefined) this.#relay(nowMs, out, (own) => this.#reading?.expire(nowMs, own))
    else this.#writing.expire(nowMs, out)
  }

  /** The read's effects pass through, but for its answer, which starts the write, and its end, which is not ours. */
  #relay(nowMs: number, out: Effect[], run: (own: Effect[]) => void): void {
    const own: Effect[] = []
    run(own)
    for (const effect of own) {
      if (effect.kind === 'close') this.#readOpen = false
      else if (effect.kind === 'done') this.#decide(effect.outcome as Found | Failure, nowMs, out)
      else out.push(effect)
    }
  }

  #decide(outcome: Found | Failure, nowMs: number, out: Effect[]): void {
    if (outcome.status === 'error') {
      out.push({ kind: 'done', conversation: this.id, outcome }, { kind: 'close', conversation: this.id })
      return
    }
    const task = this.task(outcome.object)
    if (task === undefined) {
      const nothing = {
        status: 'ok',
        context: NOTHING,
        object: undefined,
        fastest: this.#plan.self,
      } as const
      out.push(
        { kind: 'done', conversation: this.id, outcome: nothing },
        { kind: 'close', conversation: this.id },
      )
      return
    }
    const { id, self, needed, durableBy } = this.#plan
    this.#writing = new WriteMachine(
      this.write,
      { id, self, placement: this.#placement, needed, durableBy },
      task,
    )
    this.#writing.start(nowMs, out)
  }
}

/**
 * A delete: read at quorum, then write a tombstone over what is to go.
 *
 * Without a context it removes what the read sees now. With one it removes what that context has seen. Where nothing that it
 * would remove is live, it mints nothing; but it still makes sure that W nodes hold the state in which it is gone: answering from one
 * surviving tombstone, which may die with its node, would let an acknowledged delete be undone.
 */
export class DeleteMachine extends ReadThenWriteMachine {
  protected override task(object: Uint8Array | undefined): WriteTask | undefined {
    const { write } = this
    const { context } = write
    if (object === undefined) return context === undefined ? undefined : { kind: 'write', write, context }
    const removes = context === undefined ? liveCount(object) > 0 : this.#removes(object, context)
    if (!removes) return { kind: 'keep', object }
    return { kind: 'write', write, context: context ?? readContext(object) }
  }

  /** A context that knows more than the replicas asked must be recorded: what it saw may still be somewhere. */
  #removes(object: Uint8Array, context: Uint8Array): boolean {
    return liveCovered(object, context) > 0 || coversContext(object, context) !== 1
  }
}

/**
 * A put that replaces whatever is there: read at quorum, then write with the context of what was found. Puts one after the other leave one value; those that were under
 * way together have not seen each other, and are siblings.
 *
 * Where the read finds that the operation has been carried out already, nothing is minted: what was written beside it since is not for this attempt to
 * replace. What it found is still made durable on W nodes.
 */
export class ReplaceMachine extends ReadThenWriteMachine {
  protected override task(object: Uint8Array | undefined): WriteTask {
    const write =
      this.firstRead.newest && object !== undefined ? stampedAbove(object, this.write) : this.write
    if (object === undefined) return { kind: 'write', write, context: NOTHING }
    const { operation } = write
    if (attemptIn(object, operation) !== undefined) return { kind: 'keep', object, operation }
    return { kind: 'write', write, context: readContext(object) }
  }
}

/** A node with a slow clock must not stamp a write as older than the versions that it has seen. */
function stampedAbove(object: Uint8Array, write: WriteFields): WriteFields {
  const latestMs = decodeObject(object).siblings.reduce((latest, { wallMs }) => Math.max(latest, wallMs), 0)
  return write.wallMs > latestMs ? write : { ...write, wallMs: latestMs + 1 }
}

/**
 * The same for owners that know of contexts only: what the put is to carry. Where the operation has been carried out already, that covers it, and nothing
 * that was written beside it since.
 */
export function contextToReplace(object: Uint8Array | undefined, operation: Uint8Array): Uint8Array {
  if (object === undefined) return NOTHING
  const attempt = attemptIn(object, operation)
  if (attempt === undefined) return readContext(object)
  const out = new Uint8Array(writtenContextBound(object))
  return out.subarray(0, writtenContext(object, attempt.dot.actor, attempt.dot.counter, out))
}

function attemptIn(object: Uint8Array, operation: Uint8Array): Sibling | undefined {
  if (operation.length === 0) return undefined
  return decodeObject(object).siblings.find((sibling) => Buffer.compare(sibling.operation, operation) === 0)
}

/**
 * A touch: read at quorum, raise the ends of the live versions, and make the result durable on W nodes.
 *
 * It mints no dot, so it makes no sibling and cannot outlive a delete. The read is needed because this replica may lack the
 * version that the client means. Ends that are late enough already are replicated too: only one node may have them.
 */
export class TouchMachine extends ReadThenWriteMachine {
  protected override task(object: Uint8Array | undefined): WriteTask | undefined {
    const { newest = false } = this.firstRead
    const { wallMs, expiryMs = 0 } = this.write
    if (object === undefined || liveCount(visibleObject(object, wallMs, newest)) === 0) return undefined
    return { kind: 'keep', object: touchObject(object, wallMs, expiryMs) }
  }
}
