/**
 * A put, or the last part of a delete (paper 4.5): mint the dot and merge here, make it durable here, and in parallel send the merged
 * object to the other owners; success when W distinct nodes hold it durably.
 *
 * Sending before it is durable here is safe: should this node crash and lose the row, it comes back with a new
 * incarnation and never mints that dot again. One client write is one dot: whatever happens later, this machine applies once.
 *
 * An owner that is away (not connected, suspected, or unable to store) gets its copy as a hint: the next node beyond the owners keeps it
 * durably and hands it on later (paper 4.6). With a sloppy quorum such a copy counts towards W where the owners themselves are too
 * few. Where nobody is left to ask, this node keeps a hint itself, which counts for nothing. After its answer the machine stays until every owner has
 * answered or is taken care of, so that one that dies under way is not forgotten.
 *
 * When no owner can be reached, a node that is none coordinates: it mints and keeps what it writes as hints for all of them.
 *
 * Where nodes hold rows in memory before their disks have them (durability `buffered`), one copy at least is on a disk when the client is answered
 * (paper 6.1): one owner is asked to answer only then, in the preference list's order and this node last; if it cannot, the next one is.
 *
 * With `object` instead of a write it makes an already merged state durable on W nodes without minting anything (a delete that
 * finds nothing live must not acknowledge a tombstone that only one node holds; a put that finds itself there, not a version that only one has).
 */
import type { Failure } from '../../errors.js'
import {
  CODES,
  decodeObject,
  isExtended,
  readContext,
  siblingCount,
  writtenContext,
} from '../../kernel/index.js'
import {
  type HintedWrite,
  ReplicaStatus,
  type ReplicaWrite,
  type ReplicaWritten,
} from '../../wire/messages.js'
import type {
  DurableBy,
  Effect,
  Input,
  LocalFault,
  Placement,
  StateMachine,
  WriteFields,
} from '../effects.js'
import { type QuorumChoice, QuorumTally, quorumOf } from './quorum.js'
import { timedOut } from './read.js'

export interface Written {
  readonly status: 'ok'
  readonly context: Uint8Array
  readonly object: Uint8Array | undefined
  readonly fastest: string
}

export type WriteTask =
  | { readonly kind: 'write'; readonly write: WriteFields; readonly context: Uint8Array }
  /** `operation`: whose write it is that is there already. */
  | { readonly kind: 'keep'; readonly object: Uint8Array; readonly operation?: Uint8Array }

/**
 * A put, delete or touch with the bucket's defaults filled in. The coordinator builds it once, from a client's request or a
 * forwarded one. The same object then goes through the state machine and the key queue to the kernel.
 */
export interface CoordinatedWrite extends WriteFields {
  readonly rowKey: Uint8Array
  /** Undefined for a blind write. */
  readonly context: Uint8Array | undefined
  /** The context is taken from a quorum read. */
  readonly replaces: boolean
  /** Extends the expiry to `expiryMs` and writes no version. */
  readonly touches: boolean
  /** Resolved again if the owners change during the write. */
  readonly w: QuorumChoice
  /** Fallbacks count towards W. */
  readonly sloppy: boolean
  readonly returnObject: boolean
  /** The owner to try first when forwarding, or ''. */
  readonly preferred: string
  readonly deadlineMs: number
  /** Another node forwarded it, so it is not forwarded again. */
  readonly forwarded: boolean
  /** Set when the write begins, since it may wait in a queue first. */
  prunable: WriteFields['prunable']
}

/** The coordinator's decisions when a write begins. */
export interface WritePlan {
  readonly id: number
  readonly self: string
  readonly placement: Placement
  /** W as a number of nodes under `placement`. */
  readonly needed: number
  readonly durableBy: DurableBy
}

const NO_ACTOR = new Uint8Array(14)
const NOTHING = new Uint8Array(0)

export class WriteMachine implements StateMachine {
  readonly id: number
  readonly deadlineMs: number
  readonly #self: string
  readonly rowKey: Uint8Array
  readonly #tally: QuorumTally
  readonly #task: WriteTask
  readonly #returnObject: boolean
  #placement: Placement
  #object: Uint8Array | undefined
  #actor: Uint8Array | undefined
  #isOwner: boolean
  readonly #choice: QuorumChoice
  /** What this node writes goes into its own row, and not into what it keeps for others. */
  #ownRow: boolean
  #pendingCommits = 1
  #writtenHere = false
  readonly #durable: DurableCopy
  readonly #sloppy: boolean
  #full = 0
  #answered = false
  #closed = false

  /** `task` is given by writes that read first. */
  constructor(write: CoordinatedWrite, plan: WritePlan, task?: WriteTask) {
    const { placement, needed, durableBy, self } = plan
    const { sloppy } = write
    this.id = plan.id
    this.#self = self
    this.rowKey = write.rowKey
    this.#task = task ?? { kind: 'write', write, context: write.context ?? NOTHING }
    this.#placement = placement
    this.#returnObject = write.returnObject
    this.deadlineMs = write.deadlineMs
    this.#sloppy = sloppy
    this.#choice = write.w
    this.#tally = new QuorumTally(placement.owners, needed, sloppy)
    if (placement.others !== undefined) this.#tally.requireAlsoIn(placement.others, this.#choice)
    this.#isOwner = this.#holders.includes(self)
    this.#ownRow = this.#isOwner
    // What a node that is no owner keeps is a hint. Those are never acknowledged from memory, and count for no strict write.
    this.#durable = new DurableCopy(self, this.#isOwner || !sloppy ? durableBy : 'self')
    if (!this.#isOwner) this.#tally.useSelfAsFallback(self, placement)
  }

  get heldBytes(): number {
    return this.#object?.length ?? 0
  }

  start(nowMs: number, out: Effect[]): void {
    if (nowMs >= this.deadlineMs) {
      this.#refuse(timedOut(this.#tally, this.#placement.owners.length), out)
      return
    }
    const { id: conversation, rowKey } = this
    const hintFor = this.#isOwner ? undefined : this.#holders
    if (this.#task.kind === 'write') {
      const { write, context } = this.#task
      out.push({ kind: 'write', conversation, rowKey, write, context, hintFor })
    } else {
      this.#object = this.#task.object
      out.push({ kind: 'merge', conversation, rowKey, object: this.#task.object, hintFor })
      this.#replicate(nowMs, out)
    }
  }

  step(input: Input, nowMs: number, out: Effect[]): void {
    if (this.#closed) return
    switch (input.kind) {
      case 'applied':
        this.#applied(input, nowMs, out)
        break
      case 'committed':
        this.#committed(input, nowMs, out)
        break
      case 'answer':
        if (input.message.type !== 'replicaWritten') return
        this.#answer(input.from, input.message, nowMs, out)
        break
      case 'unsent':
      case 'lost':
      case 'suspected':
        this.#unavailable(input.to, nowMs, out)
        break
      case 'placement':
        this.#updatePlacement(input.placement, out)
        if (this.#object !== undefined) this.#replicate(nowMs, out)
        break
      default:
        return
    }
    this.#conclude(nowMs, out)
  }

  expire(_nowMs: number, out: Effect[]): void {
    if (!this.#answered) this.#reply(timedOut(this.#tally, this.#placement.owners.length), out)
    this.#close(out)
  }

  get #holders(): readonly string[] {
    return this.#placement.holders ?? this.#placement.owners
  }

  #updatePlacement(placement: Placement, out: Effect[]): void {
    this.#placement = placement
    this.#tally.place(placement.owners, quorumOf(this.#choice, placement.owners.length))
    if (placement.others !== undefined) this.#tally.requireAlsoIn(placement.others, this.#choice)
    this.#durable.place()
    this.#isOwner = this.#holders.includes(this.#self)
    if (!this.#isOwner) this.#tally.useSelfAsFallback(this.#self, placement)
    this.#moveToOwnRow(out)
    if (this.#writtenHere) this.#count(this.#self)
  }

  /** An owner counts only with its own row. */
  #moveToOwnRow(out: Effect[]): void {
    if (!this.#isOwner || this.#ownRow || this.#object === undefined) return
    this.#ownRow = true
    this.#pendingCommits++
    this.#writtenHere = false
    out.push({ kind: 'merge', conversation: this.id, rowKey: this.rowKey, object: this.#object })
  }

  #applied(applied: Input & { kind: 'applied' }, nowMs: number, out: Effect[]): void {
    if (applied.code < 0 && applied.code !== CODES.ALREADY) {
      this.#refuse(refusal(applied.code), out)
      return
    }
    this.#object = applied.object
    this.#actor = applied.code === CODES.ALREADY ? undefined : applied.actor
    this.#moveToOwnRow(out)
    this.#replicate(nowMs, out)
  }

  /** To every owner not heard yet, and in place of those that are away already to others. */
  #replicate(nowMs: number, out: Effect[]): void {
    const message = this.#replica(nowMs, false)
    const isOpen = (owner: string) => owner !== this.#self && this.#tally.isOpen(owner)
    const asked = this.#durable.isOpen ? this.#durable.ask(this.#placement.owners.filter(isOpen)) : undefined
    for (const owner of this.#holders) {
      if (owner === this.#self) continue
      if (!this.#tally.isOpen(owner)) this.#askFallback(owner, nowMs, out)
      else if (owner !== asked) out.push({ kind: 'send', conversation: this.id, to: owner, message })
      else out.push({ kind: 'send', conversation: this.id, to: owner, message: this.#replica(nowMs, true) })
    }
  }

  /** Who was asked for a durable copy cannot give it: the next one is asked, though it may hold the write in memory already. */
  #askAgain(nowMs: number, out: Effect[]): void {
    if (this.#object === undefined || !this.#durable.isOpen) return
    const able = this.#placement.owners.filter(
      (owner) => owner !== this.#self && !this.#tally.hasFailed(owner),
    )
    const to = this.#durable.ask(this.#writtenHere ? [...able, this.#self] : able)
    const { id: conversation, rowKey } = this
    if (to === this.#self)
      out.push({ kind: 'merge', conversation, rowKey, object: this.#object, durable: true })
    else if (to !== undefined) {
      out.push({ kind: 'send', conversation, to, message: this.#replica(nowMs, true) })
    }
  }

  /** For an owner's replica. */
  #replica(nowMs: number, durable: boolean): ReplicaWrite {
    const { id, rowKey } = this
    const { ring } = this.#placement
    return {
      type: 'replicaWrite',
      id,
      durable,
      leftMs: this.#leftMs(nowMs),
      ring,
      rowKey,
      object: this.#object!,
    }
  }

  /** For one who stands in for `target`. */
  #hinted(nowMs: number, target: string): HintedWrite {
    const { id, rowKey } = this
    const { ring } = this.#placement
    return {
      type: 'hintedWrite',
      id,
      leftMs: this.#leftMs(nowMs),
      ring,
      target,
      rowKey,
      object: this.#object!,
    }
  }

  #leftMs(nowMs: number): number {
    return Math.max(0, Math.ceil(this.deadlineMs - nowMs))
  }

  /** An owner, or one who stands in for one, cannot be expected to store this. */
  #unavailable(node: string, nowMs: number, out: Effect[]): void {
    this.#durable.fail(node)
    const owner = this.#tally.fallbackTarget(node) ?? node
    if (owner === node) this.#tally.fail(node)
    else this.#tally.failFallback(node)
    if (this.#object !== undefined && this.#holders.includes(owner)) this.#askFallback(owner, nowMs, out)
  }

  #askFallback(owner: string, nowMs: number, out: Effect[]): void {
    if (this.#tally.hasCounted(owner) || this.#tally.hasFallback(owner)) return
    const to = this.#tally.nextFallback(owner, this.#placement, this.#self)
    if (to !== undefined) {
      out.push({ kind: 'send', conversation: this.id, to, message: this.#hinted(nowMs, owner) })
    } else if (this.#isOwner && owner !== this.#self) {
      const { rowKey } = this
      out.push({ kind: 'merge', conversation: 0, rowKey, object: NOTHING, hintFor: [owner] })
    }
  }

  #committed(input: Input & { kind: 'committed' }, nowMs: number, out: Effect[]): void {
    const { fault, buffered } = input
    if (this.#pendingCommits > 0) this.#pendingCommits--
    if (this.#object === undefined) this.#refuse(notBegun(fault ?? 'unavailable'), out)
    else if (fault === undefined) {
      if (this.#pendingCommits > 0) return
      this.#writtenHere = true
      if (buffered !== true && (this.#ownRow || this.#sloppy)) this.#durable.found()
      this.#count(this.#self)
    } else {
      if (fault === 'full') this.#full++
      this.#unavailable(this.#self, nowMs, out)
    }
  }

  #answer(from: string, written: ReplicaWritten, nowMs: number, out: Effect[]): void {
    switch (written.status) {
      case ReplicaStatus.ok:
        // Of a strict write what counts is on owners' disks.
        if (this.#sloppy || this.#tally.fallbackTarget(from) === undefined) this.#durable.found()
        this.#count(from)
        return
      case ReplicaStatus.buffered:
        this.#count(from)
        return
      case ReplicaStatus.stale:
        out.push({ kind: 'learn', conversation: this.id, from, state: written.state })
        return
      case ReplicaStatus.full:
        this.#full++
        this.#unavailable(from, nowMs, out)
        return
      case ReplicaStatus.unavailable:
        this.#unavailable(from, nowMs, out)
        return
      default:
        this.#durable.fail(from)
        if (this.#tally.fallbackTarget(from) === undefined) this.#tally.fail(from)
        else this.#unavailable(from, nowMs, out)
    }
  }

  #count(node: string): void {
    if (this.#tally.fallbackTarget(node) === undefined) this.#tally.count(node)
    else this.#tally.countFallback(node)
  }

  #conclude(nowMs: number, out: Effect[]): void {
    if (this.#closed) return
    if (!this.#answered && this.#object !== undefined) {
      this.#askAgain(nowMs, out)
      if (this.#tally.enough && this.#durable.exists) this.#reply(this.#written(this.#object), out)
      else if (this.#tally.hopeless || (this.#tally.allAnswered && this.#durable.isOpen))
        this.#reply(this.#unmet(), out)
    }
    if (this.#answered && this.#tally.allAnswered) {
      this.#reportFullyReplicated(out)
      this.#close(out)
    }
  }

  #reportFullyReplicated(out: Effect[]): void {
    const object = this.#object
    if (object === undefined || !isExtended(object)) return
    if (this.#holders.every((owner) => this.#tally.hasCounted(owner)))
      out.push({ kind: 'fully-replicated', conversation: this.id, object })
  }

  #written(object: Uint8Array): Written {
    return {
      status: 'ok',
      context: this.#context(object),
      object: this.#returnObject ? object : undefined,
      fastest: this.#self,
    }
  }

  /** The context of the answer: this write and everything already replaced, and of live versions that the given context did not cover only those that are one with it. */
  #context(object: Uint8Array): Uint8Array {
    if (this.#actor !== undefined && siblingCount(object) === 1) return readContext(object)
    const dot = this.#ownDot(object)
    const out = Buffer.allocUnsafe(object.length + 64)
    const length = writtenContext(object, dot.actor, dot.counter, out)
    return out.subarray(0, Math.max(0, length))
  }

  /** The newest dot of our actor is the one just minted; of a repeated operation it is the dot of the sibling that carries it. */
  #ownDot(object: Uint8Array): { actor: Uint8Array; counter: number } {
    let own = { actor: NO_ACTOR as Uint8Array, counter: 0 }
    const operation = (this.#task.kind === 'write' ? this.#task.write : this.#task).operation ?? NOTHING
    for (const { dot, operation: theirs } of decodeObject(object).siblings) {
      const mine =
        this.#actor !== undefined
          ? Buffer.compare(dot.actor, this.#actor) === 0 && dot.counter > own.counter
          : operation.length > 0 && Buffer.compare(theirs, operation) === 0
      if (mine) own = dot
    }
    return own
  }

  #unmet(): Failure {
    const numbers = {
      needed: this.#tally.needed,
      got: this.#tally.reachable,
      n: this.#placement.owners.length,
    }
    return { status: 'error', code: this.#full > 0 ? 'STORAGE_FULL' : 'QUORUM_UNMET', numbers }
  }

  /** Nothing was begun, and nothing is left to do. */
  #refuse(outcome: Failure, out: Effect[]): void {
    this.#reply(outcome, out)
    this.#close(out)
  }

  #reply(outcome: Written | Failure, out: Effect[]): void {
    this.#answered = true
    out.push({ kind: 'done', conversation: this.id, outcome })
  }

  #close(out: Effect[]): void {
    this.#closed = true
    out.push({ kind: 'close', conversation: this.id })
  }
}

function refusal(code: number): Failure {
  switch (code) {
    case CODES.TOO_MANY_SIBLINGS:
      return { status: 'error', code: 'TOO_MANY_SIBLINGS' }
    case CODES.BAD_CONTEXT:
      return { status: 'error', code: 'BAD_CONTEXT' }
    default:
      return { status: 'error', code: 'INTERNAL', message: `The write could not be applied (code ${code}).` }
  }
}

/** The replica here refused before anything was minted. */
function notBegun(fault: LocalFault): Failure {
  switch (fault) {
    case 'overloaded':
      return { status: 'error', code: 'OVERLOADED' }
    case 'full':
      return {
        status: 'error',
        code: 'STORAGE_FULL',
        message: 'The storage of this node is full; nothing was written.',
        begun: false,
      }
    case 'unavailable':
      return {
        status: 'error',
        code: 'NOT_READY',
        message: 'This node cannot write to its disk now; nothing was written.',
      }
  }
}

/**
 * Of one write: is a copy of it on a disk, and who was asked for one? (Paper 6.1: of the N copies one is a durable write.) Each node is asked once
 * under each placement; who holds it in memory only is no durable copy until it has said otherwise.
 */

export class DurableCopy {
  readonly #self: string
  #exists: boolean
  /** Whose answer is waited for. */
  #waitsFor: string | undefined
  #asked: string[] = []

  /** `self`: this node's own write is one, and is under way. */
  constructor(self: string, by: DurableBy) {
    this.#self = self
    this.#exists = by === 'nobody'
    if (by === 'self') this.#wait(self)
  }

  get exists(): boolean {
    return this.#exists
  }

  /** There is none, and nobody is being waited for. */
  get isOpen(): boolean {
    return !this.#exists && this.#waitsFor === undefined
  }

  /** The first of these that was not asked yet, if one is to be asked now; it is waited for from now on. */
  ask(able: readonly string[]): string | undefined {
    if (!this.isOpen) return undefined
    const next = able.find((node) => !this.#asked.includes(node))
    if (next !== undefined) this.#wait(next)
    return next
  }

  /** This node answered that its disk has the write. */
  found(): void {
    this.#exists = true
  }

  /** This node cannot be expected to. */
  fail(node: string): void {
    if (this.#waitsFor === node) this.#waitsFor = undefined
  }

  /** Another table: whoever was asked under the old one may have refused. What this node does itself goes on. */
  place(): void {
    if (this.#waitsFor !== this.#self) this.#waitsFor = undefined
    this.#asked = this.#asked.filter((node) => node === this.#self)
  }

  #wait(node: string): void {
    this.#waitsFor = node
    this.#asked.push(node)
  }
}
