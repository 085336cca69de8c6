/**
 * A quorum write (paper 4.5). The coordinator mints the dot and merges locally, then commits while it sends the merged
 * object to the other owners. The write succeeds when W distinct nodes hold it durably.
 *
 * Sending before the local commit is safe: a node that crashes and loses the row comes back with a new incarnation and
 * never mints that dot again. The write is applied only once, so one client write is one dot.
 *
 * If an owner is disconnected, suspected or unable to store, the next fallback stores a hint durably and replays it
 * later (paper 4.6). In a sloppy quorum the hint counts towards W if the owners are too few. If no fallback is left,
 * this node keeps a hint that does not count. After answering, the state machine stays until each owner has answered
 * or has a hint, in case one dies meanwhile.
 *
 * If no owner is reachable, a fallback coordinates. It mints the dot and keeps the object as a hint for all owners.
 *
 * With durability `buffered`, at least one copy is on disk before the client is answered (paper 6.1). One owner is
 * asked for a durable write, and if it fails the next, in the order of the preference list with this node last.
 *
 * A `keep` task makes an existing object durable on W nodes without minting. A delete that finds nothing live, or a
 * retried put, must not acknowledge a state that only one node holds.
 */
import type { Failure } from '../../common/errors.js'
import {
  CODES,
  contextAfterWrite,
  decodeObject,
  earliestExpiryMs,
  isExtended,
  readContext,
  siblingCount,
} from '../../kernel/index.js'
import {
  type HintedWrite,
  ReplicaStatus,
  type ReplicaWrite,
  type ReplicaWritten,
  type WriteKind,
} from '../../wire/messages.js'
import type { ChangeOrder } from '../documents/order.js'
import {
  type DurableBy,
  type Effect,
  holdersOf,
  type Input,
  type LocalFault,
  type Placement,
  type StateMachine,
  type WriteFields,
} from '../effects.js'
import { sameDigest } from '../membership/ring.js'
import { markedIf, type QuorumChoice, QuorumTally, quorumOf } from './quorum.js'
import { timedOut } from './read.js'
import { Relays } from './relays.js'

export interface Written {
  readonly status: 'ok'
  readonly context: Uint8Array
  readonly object: Uint8Array | undefined
  readonly fastest: string
  /** The expiry of a changed document, if it has one. */
  readonly expiryMs?: number
  /** A fallback counted towards W, or towards the read before the write. */
  readonly sloppy?: true
}

export type WriteTask =
  /** `base` is merged into the local copy first. */
  | {
      readonly kind: 'write'
      readonly write: WriteFields
      readonly context: Uint8Array
      readonly base?: Uint8Array
    }
  /** Replicates an existing object. `operation` identifies the earlier attempt in it. */
  | { readonly kind: 'keep'; readonly object: Uint8Array; readonly operation?: Uint8Array }

/**
 * A put, delete or touch with the bucket's defaults filled in. The coordinator builds it once, from a client's request or a
 * forwarded one. The same object then goes through the state machine and the key queue to the kernel.
 */
export interface CoordinatedWrite extends WriteFields {
  readonly rowKey: Uint8Array
  /** Undefined for a blind write. */
  readonly context: Uint8Array | undefined
  readonly kind: WriteKind
  /** Resolved again if the owners change during the write. */
  readonly w: QuorumChoice
  /** With `local`: the zone of the node that the client asked. */
  readonly zone?: string | undefined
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
  /** Only a change has it. */
  readonly order?: ChangeOrder
}

/** The coordinator's decisions when a write begins. */
export interface WritePlan {
  readonly id: number
  readonly self: string
  readonly placement: Placement
  /** W as a number of nodes under `placement`. */
  readonly needed: number
  readonly durableBy: DurableBy
  /** The owners that may take their time, as of when the write is sent. */
  readonly spared?: { readonly owners: readonly string[] } | undefined
  /** With `local`: true if this owner of another zone can pass the write on now, or get it that way. */
  readonly canRelay?: ((owner: string) => boolean) | undefined
  /** A fallback counted for the read before this write. */
  readonly hasReadSloppily?: true | undefined
}

/** The refusal of a key at its limit of siblings, if some of them have expired. See `MakeRoomMachine`. */
export const FULL_OF_EXPIRED: Failure = { status: 'error', code: 'TOO_MANY_SIBLINGS' }

const NO_SECOND_ZONE =
  'The write needs nodes in two zones, and has not reached a second one. It may still survive.'

const NO_ACTOR = new Uint8Array(14)
const NOTHING = new Uint8Array(0)
const NO_NODES: readonly string[] = []

type Effects = Effect<Written | Failure>[]

export class WriteMachine implements StateMachine<Written | Failure> {
  readonly id: number
  readonly deadlineMs: number
  readonly #self: string
  readonly rowKey: Uint8Array
  readonly #tally: QuorumTally
  readonly #task: WriteTask
  /** The versions that the write replaces. */
  readonly #given: Uint8Array
  readonly #returnObject: boolean
  #placement: Placement
  #object: Uint8Array | undefined
  #actor: Uint8Array | undefined
  #isOwner: boolean
  readonly #choice: QuorumChoice
  readonly #zone: string | undefined
  /** The local copy goes into this node's own row, not into a hint. */
  #ownRow: boolean
  #pendingCommits = 1
  #writtenHere = false
  readonly #durable: DurableCopy
  readonly #sloppy: boolean
  readonly #hasReadSloppily: boolean
  readonly #spared: WritePlan['spared']
  #canRelay: WritePlan['canRelay']
  #relays: Relays | undefined
  /** The nodes that have another ring. While this node's stays, only they are sent the write again. */
  #stale = NO_NODES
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
    this.#given = this.#task.kind === 'write' ? this.#task.context : (write.context ?? NOTHING)
    this.#placement = placement
    this.#returnObject = write.returnObject
    this.deadlineMs = write.deadlineMs
    this.#sloppy = sloppy
    this.#hasReadSloppily = plan.hasReadSloppily === true
    this.#spared = plan.spared
    this.#canRelay = plan.canRelay
    this.#choice = write.w
    this.#zone = write.zone
    this.#tally = new QuorumTally(placement.owners, needed, sloppy)
    this.#require(placement)
    this.#isOwner = this.#holders.includes(self)
    this.#ownRow = this.#isOwner
    // A fallback stores a hint. Hints are never acknowledged from memory, and do not count in a strict quorum.
    this.#durable = new DurableCopy(self, this.#isOwner || !sloppy ? durableBy : 'self')
    if (!this.#isOwner) this.#tally.useSelfAsFallback(self, placement)
  }

  get heldBytes(): number {
    return this.#object?.length ?? 0
  }

  get lateMs(): number {
    return this.#relays?.lateMs ?? Number.POSITIVE_INFINITY
  }

  get isPatient(): boolean {
    return (this.#spared?.owners.length ?? 0) > 0 || this.#zone !== undefined
  }

  start(nowMs: number, out: Effects): void {
    if (nowMs >= this.deadlineMs) {
      this.#refuse({ ...timedOut(this.#tally, this.#tally.voters.length), begun: false }, out)
      return
    }
    const { id: conversation, rowKey } = this
    const hintFor = this.#isOwner ? undefined : this.#holders
    if (this.#task.kind === 'write') {
      const { write, context, base } = this.#task
      out.push({ kind: 'write', conversation, rowKey, write, context, base, hintFor })
    } else {
      this.#object = this.#task.object
      out.push({ kind: 'merge', conversation, rowKey, object: this.#task.object, hintFor })
      this.#replicate(nowMs, out)
    }
  }

  step(input: Input, nowMs: number, out: Effects): void {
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
        if (sameDigest(input.placement.ring, this.#placement.ring)) this.#sendToStale(nowMs, out)
        else {
          this.#updatePlacement(input.placement, out)
          if (this.#object !== undefined) this.#replicate(nowMs, out)
        }
        this.#stale = NO_NODES
        break
      case 'late':
        break
      default:
        return
    }
    if (this.#relays !== undefined) this.#checkRelays(this.#relays, nowMs, out)
    this.#conclude(nowMs, out)
  }

  expire(_nowMs: number, out: Effects): void {
    if (!this.#answered) this.#reply(timedOut(this.#tally, this.#tally.voters.length), out)
    this.#close(out)
  }

  get #holders(): readonly string[] {
    return holdersOf(this.#placement)
  }

  #require(placement: Placement): void {
    if (placement.others !== undefined) this.#tally.requireAlsoIn(placement.others, this.#choice)
    if (this.#zone !== undefined) this.#tally.requireLocal(placement, this.#zone)
    else if (this.#choice === 'zones') this.#tally.requireTwoZones(placement)
  }

  #updatePlacement(placement: Placement, out: Effects): void {
    this.#placement = placement
    this.#tally.place(placement.owners, quorumOf(this.#choice, placement.owners.length))
    this.#require(placement)
    this.#durable.place()
    this.#isOwner = this.#holders.includes(this.#self)
    if (!this.#isOwner) this.#tally.useSelfAsFallback(this.#self, placement)
    this.#moveToOwnRow(out)
    if (this.#writtenHere) this.#count(this.#self)
  }

  #sendToStale(nowMs: number, out: Effects): void {
    for (const to of this.#stale) {
      const target = this.#tally.fallbackTarget(to)
      if (target === undefined) this.#send(to, this.#durable.isAwaitedFrom(to), nowMs, out)
      else out.push({ kind: 'send', conversation: this.id, to, message: this.#hinted(nowMs, target) })
    }
  }

  /** An owner counts only with its own row. */
  #moveToOwnRow(out: Effects): void {
    if (!this.#isOwner || this.#ownRow || this.#object === undefined) return
    this.#ownRow = true
    this.#pendingCommits++
    this.#writtenHere = false
    out.push({ kind: 'merge', conversation: this.id, rowKey: this.rowKey, object: this.#object })
  }

  #applied(applied: Input & { kind: 'applied' }, nowMs: number, out: Effects): void {
    if (applied.code < 0 && applied.code !== CODES.ALREADY) {
      this.#refuse(this.#isFullOfExpired(applied) ? FULL_OF_EXPIRED : refusal(applied.code), out)
      return
    }
    this.#object = applied.object
    this.#actor = applied.code === CODES.ALREADY ? undefined : applied.actor
    this.#moveToOwnRow(out)
    this.#replicate(nowMs, out)
  }

  #isFullOfExpired({ code, object }: Input & { kind: 'applied' }): boolean {
    if (code !== CODES.TOO_MANY_SIBLINGS || object.length === 0 || this.#task.kind !== 'write') return false
    const expiryMs = earliestExpiryMs(object)
    return expiryMs > 0 && expiryMs <= this.#task.write.wallMs
  }

  /** Sends the object to each owner that has not answered, or to a fallback if the owner has failed. */
  #replicate(nowMs: number, out: Effects): void {
    const isOpen = (owner: string) => owner !== this.#self && this.#tally.isOpen(owner)
    const asked = this.#durable.isOpen ? this.#durable.ask(this.#tally.voters.filter(isOpen)) : undefined
    const spare = this.#spared?.owners ?? NO_NODES
    this.#relays = this.#firstRelays(nowMs)
    const behind = this.#relays?.behind ?? NO_NODES
    // Those that the client waits for come first.
    const inOrder =
      spare.length === 0
        ? this.#holders
        : this.#holders.toSorted((a, b) => +spare.includes(a) - +spare.includes(b))
    for (const owner of inOrder) {
      if (owner === this.#self) continue
      if (!this.#tally.isOpen(owner)) this.#askFallback(owner, nowMs, out)
      else if (!behind.includes(owner)) this.#send(owner, owner === asked, nowMs, out)
    }
  }

  /** Only the first sending uses relays, and only for owners that the quorum does not count. */
  #firstRelays(nowMs: number): Relays | undefined {
    const canRelay = this.#canRelay
    if (canRelay === undefined) return undefined
    this.#canRelay = undefined
    const isAble = (owner: string) =>
      !this.#tally.voters.includes(owner) && this.#tally.isOpen(owner) && canRelay(owner)
    return new Relays(this.#placement, this.#placement.owners.filter(isAble), nowMs, this.deadlineMs)
  }

  #checkRelays(relays: Relays, nowMs: number, out: Effects): void {
    const hasFailed = (owner: string) => this.#tally.hasFailed(owner) && relays.isRelay(owner)
    if (nowMs < relays.lateMs && !this.#placement.owners.some(hasFailed)) return
    this.#relays = undefined
    for (const owner of relays.behind) if (this.#tally.isOpen(owner)) this.#send(owner, false, nowMs, out)
  }

  /** Asks the next owner for the durable copy after one has failed, even if it has the write in memory already. */
  #askAgain(nowMs: number, out: Effects): void {
    if (this.#object === undefined || !this.#durable.isOpen) return
    const able = this.#tally.voters.filter((owner) => owner !== this.#self && !this.#tally.hasFailed(owner))
    const to = this.#durable.ask(this.#writtenHere ? [...able, this.#self] : able)
    const { id: conversation, rowKey } = this
    if (to === this.#self)
      out.push({ kind: 'merge', conversation, rowKey, object: this.#object, durable: true })
    else if (to !== undefined) this.#send(to, true, nowMs, out)
  }

  #send(to: string, durable: boolean, nowMs: number, out: Effects): void {
    const { id, rowKey } = this
    const { ring } = this.#placement
    const message: ReplicaWrite = {
      type: 'replicaWrite',
      id,
      durable,
      spare: !durable && this.#spared?.owners.includes(to) === true,
      leftMs: this.#leftMs(nowMs),
      ring,
      rowKey,
      object: this.#object!,
    }
    const onward = this.#relays?.onwardOf(to) ?? 0
    out.push({ kind: 'send', conversation: id, to, message: onward === 0 ? message : { ...message, onward } })
  }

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

  /** Gives up on an owner or fallback, and asks the next fallback. */
  #unavailable(node: string, nowMs: number, out: Effects): void {
    this.#durable.fail(node)
    const owner = this.#tally.fallbackTarget(node) ?? node
    if (owner === node) this.#tally.fail(node)
    else this.#tally.failFallback(node)
    if (this.#object !== undefined && this.#holders.includes(owner)) this.#askFallback(owner, nowMs, out)
  }

  #askFallback(owner: string, nowMs: number, out: Effects): void {
    if (this.#tally.hasCounted(owner) || this.#tally.hasFallback(owner)) return
    const to = this.#tally.nextFallback(owner, this.#placement, this.#self)
    if (to !== undefined) {
      out.push({ kind: 'send', conversation: this.id, to, message: this.#hinted(nowMs, owner) })
    } else if (this.#isOwner && owner !== this.#self) {
      const { rowKey } = this
      out.push({ kind: 'merge', conversation: 0, rowKey, object: NOTHING, hintFor: [owner] })
    }
  }

  #committed(input: Input & { kind: 'committed' }, nowMs: number, out: Effects): void {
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

  #answer(from: string, written: ReplicaWritten, nowMs: number, out: Effects): void {
    switch (written.status) {
      case ReplicaStatus.ok:
        // In a strict quorum the durable copy must be an owner's.
        if (this.#sloppy || this.#tally.fallbackTarget(from) === undefined) this.#durable.found()
        this.#count(from)
        return
      case ReplicaStatus.buffered:
        this.#count(from)
        return
      case ReplicaStatus.stale:
        if (!this.#stale.includes(from)) this.#stale = [...this.#stale, from]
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

  #conclude(nowMs: number, out: Effects): void {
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

  #reportFullyReplicated(out: Effects): void {
    const object = this.#object
    if (object === undefined || !isExtended(object)) return
    if (this.#holders.every((owner) => this.#tally.hasCounted(owner)))
      out.push({ kind: 'fully-replicated', conversation: this.id, object })
  }

  #written(object: Uint8Array): Written {
    return markedIf(this.#hasReadSloppily || this.#tally.restsOnFallbacks, {
      status: 'ok',
      context: this.#context(object),
      object: this.#returnObject ? object : undefined,
      fastest: this.#self,
    } as const)
  }

  #context(object: Uint8Array): Uint8Array {
    if (this.#actor !== undefined && siblingCount(object) === 1) return readContext(object)
    return contextAfterWrite(object, this.#ownDot(object), this.#given)
  }

  /** This write's dot: the newest of the local actor or, for a retry, that of the sibling with its operation id. */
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
      n: this.#tally.voters.length,
    }
    if (this.#full === 0 && this.#tally.lacksSecondZone)
      return { status: 'error', code: 'QUORUM_UNMET', message: NO_SECOND_ZONE, numbers }
    return { status: 'error', code: this.#full > 0 ? 'STORAGE_FULL' : 'QUORUM_UNMET', numbers }
  }

  /** Fails a write that has not started. */
  #refuse(outcome: Failure, out: Effects): void {
    this.#reply(outcome, out)
    this.#close(out)
  }

  #reply(outcome: Written | Failure, out: Effects): void {
    this.#answered = true
    out.push({ kind: 'done', conversation: this.id, outcome })
  }

  #close(out: Effects): void {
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

/** The local replica refused before a dot was minted. */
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
 * Tracks the one durable copy that a write needs (paper 6.1). Each node is asked at most once for each placement. An
 * acknowledgement from memory does not count.
 */
class DurableCopy {
  readonly #self: string
  #exists: boolean
  #waitsFor: string | undefined
  #asked: string[] = []

  /** With `by` = 'self', the local write in progress is the durable one. */
  constructor(self: string, by: DurableBy) {
    this.#self = self
    this.#exists = by === 'nobody'
    if (by === 'self') this.#wait(self)
  }

  get exists(): boolean {
    return this.#exists
  }

  /** True if no durable copy exists and none is awaited. */
  get isOpen(): boolean {
    return !this.#exists && this.#waitsFor === undefined
  }

  isAwaitedFrom(node: string): boolean {
    return !this.#exists && this.#waitsFor === node
  }

  /** Picks the first node not asked yet and waits for it. Undefined if none is needed or left. */
  ask(able: readonly string[]): string | undefined {
    if (!this.isOpen) return undefined
    const next = able.find((node) => !this.#asked.includes(node))
    if (next !== undefined) this.#wait(next)
    return next
  }

  /** Records that a node has the write on disk. */
  found(): void {
    this.#exists = true
  }

  fail(node: string): void {
    if (this.#waitsFor === node) this.#waitsFor = undefined
  }

  /** After a ring change peers may be asked again, since they may have refused the old ring. The local write continues. */
  place(): void {
    if (this.#waitsFor !== this.#self) this.#waitsFor = undefined
    this.#asked = this.#asked.filter((node) => node === this.#self)
  }

  #wait(node: string): void {
    this.#waitsFor = node
    this.#asked.push(node)
  }
}
