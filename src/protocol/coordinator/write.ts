/**
 * A quorum write (paper 4.5), with sloppy quorum and hinted handoff (4.6). The class reads in this order:
 *
 * 1. The coordinator mints the dot and merges the write into its own copy.
 * 2. While that is committed, it sends the merged object to the other owners.
 * 3. It counts the nodes that have stored the object.
 * 4. For an owner that is down or cannot store, the next fallback keeps a hint, and replays it later. In a sloppy quorum
 *    the hint counts towards W if the owners are too few. If no fallback is left, this node keeps a hint that does not.
 * 5. It answers once W distinct nodes hold the write, at least one of them on disk (6.1). Then it stays until each owner
 *    has answered or has a hint, in case one dies meanwhile.
 * 6. If the ring changes meanwhile, it goes on with the new owners.
 *
 * Sending before the local commit is safe: a node that crashes and loses the row comes back with a new incarnation and
 * never mints that dot again. The write is applied only once, so one client write is one dot.
 *
 * If no owner is reachable, a fallback coordinates. It mints the dot and keeps the object as a hint for all owners.
 *
 * A `keep` task makes an existing object durable on W nodes without minting. A delete that finds nothing live, or a
 * retried put, must not acknowledge a state that only one node holds.
 */
import type { Failure } from '../../common/errors.js'
import { CODES, isExtended, joinObjects } from '../../kernel/index.js'
import { ReplicaStatus, type ReplicaWritten } from '../../wire/messages.js'
import {
  type Effect,
  holdersOf,
  type Input,
  NO_NODES,
  type Placement,
  type StateMachine,
} from '../effects.js'
import { WAS_PAUSED } from '../liveness/pause-mark.js'
import { sameDigest } from '../membership/ring.js'
import { OF_VALUES, OPERATION_REUSED, withChosenName } from './chosen-names.js'
import { DurableCopy } from './durable-copy.js'
import { LocalCopy } from './local-copy.js'
import { OUTBID, promisedIn } from './outbid.js'
import { markedIf, QuorumTally, quorumOf } from './quorum.js'
import { repairOf, timedOut } from './read.js'
import { withRetryMark } from './retry-marks.js'
import {
  contextForClient,
  isReused,
  notApplied,
  notBegun,
  quorumUnmet,
  refusalOfRepeat,
} from './write-outcomes.js'
import type { CoordinatedWrite, WritePlan, WriteTask, Written } from './write-plan.js'
import { WriteSender } from './write-sender.js'

const NOTHING = new Uint8Array(0)

type Effects = Effect<Written | Failure>[]

export class WriteMachine implements StateMachine<Written | Failure> {
  readonly id: number
  readonly rowKey: Uint8Array
  readonly deadlineMs: number
  readonly #write: CoordinatedWrite
  readonly #plan: WritePlan
  readonly #task: WriteTask
  /** Which nodes count towards W. */
  readonly #tally: QuorumTally
  readonly #local: LocalCopy
  readonly #durable: DurableCopy
  readonly #sender: WriteSender
  /** The actor that has minted the dot. Undefined for a retry. */
  #actor: Uint8Array | undefined
  /** The object with all that it has met at the owners; undefined if it has met nothing. */
  #merge: Uint8Array | undefined
  #hasMetFullDisk = false
  #phase: 'writing' | 'answered' | 'closed' = 'writing'

  /** `task` is given by writes that read first. */
  constructor(write: CoordinatedWrite, plan: WritePlan, task?: WriteTask) {
    const { placement, needed, durableBy, self } = plan
    const { sloppy } = write
    const isOwner = holdersOf(placement).includes(self)
    this.id = plan.id
    this.rowKey = write.rowKey
    this.deadlineMs = write.deadlineMs
    this.#write = write
    this.#plan = plan
    this.#task = task ?? { kind: 'write', write, context: write.context ?? NOTHING }
    this.#tally = new QuorumTally(placement.owners, needed, sloppy)
    this.#local = new LocalCopy(isOwner)
    // A fallback stores a hint. Hints are never acknowledged from memory, and do not count in a strict quorum.
    this.#durable = new DurableCopy(plan, isOwner || !sloppy ? durableBy : 'self')
    this.#sender = new WriteSender(write, plan)
    this.#setQuorumRules(placement)
  }

  get heldBytes(): number {
    return this.#object?.length ?? 0
  }

  get lateMs(): number {
    return Math.min(this.#sender.lateMs, this.#diskLateMs)
  }

  /** If this node's own write is the durable one, another disk helps only once nothing else is missing. */
  get #diskLateMs(): number {
    if (this.#phase !== 'writing' || this.#durable.exists) return Number.POSITIVE_INFINITY
    const mayHelp = this.#plan.durableBy === 'another' || this.#tally.enough
    return mayHelp ? this.#durable.lateMs : Number.POSITIVE_INFINITY
  }

  /** No owner is awaited before the write has been applied here and sent. */
  fallbacksFor(node: string): readonly string[] | undefined {
    return this.#object && this.#tally.fallbacksFor(node, this.#sender.placement)
  }

  overdue(nowMs: number): readonly string[] {
    return nowMs < this.#diskLateMs ? NO_NODES : [this.#durable.expected!]
  }

  get isPatient(): boolean {
    return this.#sender.hasSpareOwners || this.#write.zone !== undefined
  }

  get #self(): string {
    return this.#plan.self
  }

  /** Undefined until the write has been applied here. */
  get #object(): Uint8Array | undefined {
    return this.#sender.object
  }

  /** While the partition moves, these include its next owners. */
  get #owners(): readonly string[] {
    return holdersOf(this.#sender.placement)
  }

  step(input: Input, nowMs: number, out: Effects): void {
    if (this.#phase === 'closed') return
    switch (input.kind) {
      case 'applied':
        this.#applied(input, nowMs, out)
        break
      case 'committed':
        this.#committed(input, nowMs, out)
        break
      case 'answer':
        if (input.message.type !== 'replicaWritten') return
        this.#replicaAnswered(input.from, input.message, nowMs, out)
        break
      case 'unsent':
      case 'lost':
      case 'suspected':
        this.#giveUpOn(input.to, nowMs, out)
        break
      case 'placement':
        this.#ringLearned(input.placement, nowMs, out)
        break
      case 'late':
        if (nowMs >= this.#diskLateMs) this.#durable.late()
        break
      default:
        return
    }
    this.#sender.checkRelays(this.#tally, nowMs, out)
    this.#conclude(nowMs, out)
  }

  // 1. Write locally

  start(nowMs: number, out: Effects): void {
    if (nowMs >= this.deadlineMs) {
      this.#refuse({ ...timedOut(this.#tally, this.#tally.voters.length), begun: false }, out)
      return
    }
    if (this.#write.pauseMark?.hasWaited) return this.#refuse(WAS_PAUSED, out)
    this.#durable.begin(nowMs)
    const { id: conversation, rowKey } = this
    const hintFor = this.#hintFor
    if (this.#task.kind === 'write') {
      const { write, context, base } = this.#task
      out.push({ kind: 'write', conversation, rowKey, write, context, base, hintFor })
    } else if (isReused(this.#task.object, this.#write)) this.#refuse(OPERATION_REUSED, out)
    else {
      this.#sender.object = this.#task.object
      out.push({ kind: 'merge', conversation, rowKey, object: this.#task.object, hintFor })
      this.#replicate(nowMs, out)
    }
  }

  get #hintFor(): readonly string[] | undefined {
    return this.#local.isOwner ? undefined : this.#owners
  }

  #marked(object: Uint8Array, hasCounted: boolean): Uint8Array {
    const write = this.#write
    const deriver = this.#task.kind === 'write' ? this.#task.write.deriver : undefined
    if (deriver?.withNames !== undefined) return deriver.withNames(object, hasCounted)
    if (write.kind === 'change') return object
    return withChosenName(
      write.firstSentMs !== undefined ? withRetryMark(object, write) : object,
      write,
      OF_VALUES,
    )
  }

  #applied({ code, object, actor }: Input & { kind: 'applied' }, nowMs: number, out: Effects): void {
    if (code < 0 && code !== CODES.ALREADY) {
      this.#refuse(notApplied(code, object, this.#task), out)
      return
    }
    const refusal = code === CODES.ALREADY ? refusalOfRepeat(object, this.#write) : undefined
    if (refusal !== undefined) {
      this.#refuse(refusal, out)
      return
    }
    const marked = code === CODES.ALREADY ? object : this.#marked(object, false)
    if (marked !== object)
      out.push({
        kind: 'merge',
        conversation: 0,
        rowKey: this.rowKey,
        object: marked,
        hintFor: this.#hintFor,
      })
    this.#sender.object = marked
    this.#actor = code === CODES.ALREADY ? undefined : actor
    this.#moveToOwnRow(out)
    this.#replicate(nowMs, out)
  }

  // 2. Send to the other owners

  /** Sends the object to each owner that has not answered, or to a fallback if the owner has failed. */
  #replicate(nowMs: number, out: Effects): void {
    const tally = this.#tally
    const isOpen = (owner: string) => owner !== this.#self && tally.isOpen(owner)
    const durableAt = this.#durable.isOpen ? this.#durable.ask(tally.voters.filter(isOpen), nowMs) : undefined
    const relayed = this.#sender.chooseRelays(tally, nowMs)
    for (const owner of this.#sender.owners) {
      if (owner === this.#self) continue
      if (!tally.isOpen(owner)) this.#askFallback(owner, nowMs, out)
      else if (!relayed.includes(owner)) this.#sender.toOwner(owner, owner === durableAt, nowMs, out)
    }
  }

  // 3. Count the copies

  #committed({ fault, buffered, met }: Input & { kind: 'committed' }, nowMs: number, out: Effects): void {
    const isStored = this.#local.committed(fault === undefined)
    if (this.#object === undefined) this.#refuse(notBegun(fault ?? 'unavailable'), out)
    else if (fault !== undefined) {
      if (fault === 'full') this.#hasMetFullDisk = true
      this.#giveUpOn(this.#self, nowMs, out)
    } else if (isStored) {
      if (buffered !== true && (this.#local.isInOwnRow || this.#write.sloppy)) this.#durable.found()
      this.#countOwn(out)
    }
    if (met !== undefined) this.#meet(met)
  }

  #meet(object: Uint8Array): void {
    if (object.length > 0 && this.#phase === 'writing')
      this.#merge = joinObjects(this.#merge ?? this.#object!, object) ?? this.#merge
  }

  #countOwn(out: Effects): void {
    if (this.#plan.ballot?.isHeld() === false) this.#outbid(this.#self, true, out)
    else this.#count(this.#self)
  }

  /** The node has stored the object, and does not count. A round that `isLost` does not wait for slower owners. */
  #outbid(node: string, isLost: boolean, out: Effects): void {
    this.#tally.fail(node)
    if (isLost && this.#phase === 'writing') this.#reply(OUTBID, out)
  }

  #replicaAnswered(from: string, written: ReplicaWritten, nowMs: number, out: Effects): void {
    switch (written.status) {
      case ReplicaStatus.ok:
        // In a strict quorum the durable copy must be an owner's.
        if (this.#write.sloppy || !this.#isFallback(from)) this.#durable.found()
        this.#count(from)
        return this.#meet(written.state)
      case ReplicaStatus.buffered:
        this.#count(from)
        return this.#meet(written.state)
      case ReplicaStatus.stale:
        this.#sender.noteStale(from)
        out.push({ kind: 'learn', conversation: this.id, from, state: written.state })
        return
      case ReplicaStatus.outbid: {
        const promised = promisedIn(written.state)
        this.#plan.ballot?.outbidBy(promised)
        return this.#outbid(from, promised > 0, out)
      }
      case ReplicaStatus.full:
        this.#hasMetFullDisk = true
        this.#giveUpOn(from, nowMs, out)
        return
      case ReplicaStatus.unavailable:
        this.#giveUpOn(from, nowMs, out)
        return
      default:
        // An owner that refuses the object itself gets no hint.
        this.#durable.fail(from)
        if (this.#isFallback(from)) this.#giveUpOn(from, nowMs, out)
        else this.#tally.fail(from)
    }
  }

  #count(node: string): void {
    if (this.#isFallback(node)) this.#tally.countFallback(node)
    else this.#tally.count(node)
  }

  // 4. Hinted handoff

  #isFallback(node: string): boolean {
    return this.#tally.fallbackTarget(node) !== undefined
  }

  /** Gives up on an owner or fallback, and asks the next fallback. */
  #giveUpOn(node: string, nowMs: number, out: Effects): void {
    this.#durable.fail(node)
    const owner = this.#tally.fallbackTarget(node) ?? node
    if (owner === node) this.#tally.fail(node)
    else this.#tally.failFallback(node)
    if (this.#object !== undefined && this.#owners.includes(owner)) this.#askFallback(owner, nowMs, out)
  }

  #askFallback(owner: string, nowMs: number, out: Effects): void {
    if (this.#tally.hasCounted(owner) || this.#tally.hasFallback(owner)) return
    const fallback = this.#tally.nextFallback(owner, this.#sender.placement, this.#self)
    if (fallback !== undefined) this.#sender.toFallback(fallback, owner, nowMs, out)
    else if (this.#local.isOwner && owner !== this.#self)
      out.push({ kind: 'merge', conversation: 0, rowKey: this.rowKey, object: NOTHING, hintFor: [owner] })
  }

  // 5. Answer the client

  #conclude(nowMs: number, out: Effects): void {
    const tally = this.#tally
    const object = this.#object
    if (this.#phase === 'writing' && object !== undefined) {
      if (this.#durable.isOpen) this.#askNextDisk(object, nowMs, out)
      if (tally.enough && this.#durable.exists) this.#succeed(object, out)
      else if (tally.hopeless || (tally.allAnswered && this.#durable.isHopeless))
        this.#reply(quorumUnmet(tally, this.#hasMetFullDisk), out)
    }
    if (this.#phase === 'answered' && tally.allAnswered) {
      this.#reportFullyReplicated(out)
      this.#close(out)
    }
  }

  /**
   * A retry that has found an earlier attempt marks the key only now, so that it waits for no further commit. So does an exact
   * update with a chosen name, which a higher ballot could drop until now.
   */
  #succeed(object: Uint8Array, out: Effects): void {
    const marked = this.#marked(object, true)
    if (marked !== object)
      for (const owner of this.#owners)
        out.push(repairOf(owner, this.#self, this.#sender.placement, this.rowKey, marked))
    const written = this.#written(object)
    this.#reply(this.#merge === undefined ? written : { ...written, merge: this.#merge }, out)
  }

  /** Asks the next owner for the durable copy, even if it has the write in memory already. */
  #askNextDisk(object: Uint8Array, nowMs: number, out: Effects): void {
    const able = this.#tally.voters.filter((owner) => owner !== this.#self && !this.#tally.hasFailed(owner))
    if (this.#local.isStored && this.#local.isInOwnRow) able.push(this.#self)
    const next = this.#durable.ask(able, nowMs)
    const { id: conversation, rowKey } = this
    for (const to of next === undefined ? this.#durable.askTheRest(able) : [next]) {
      if (to === this.#self) out.push({ kind: 'merge', conversation, rowKey, object, durable: true })
      else this.#sender.toOwner(to, true, nowMs, out)
    }
  }

  #written(object: Uint8Array): Written {
    return markedIf(this.#plan.hasReadSloppily || this.#tally.restsOnFallbacks, {
      status: 'ok',
      context: contextForClient(object, this.#actor, this.#task, this.#write.context),
      object: this.#write.returnObject ? object : undefined,
      fastest: this.#self,
    } as const)
  }

  #reportFullyReplicated(out: Effects): void {
    const object = this.#object
    if (object === undefined || !isExtended(object)) return
    if (this.#owners.every((owner) => this.#tally.hasCounted(owner)))
      out.push({ kind: 'fully-replicated', conversation: this.id, object })
  }

  expire(_nowMs: number, out: Effects): void {
    if (this.#phase === 'writing') this.#reply(timedOut(this.#tally, this.#tally.voters.length), out)
    this.#close(out)
  }

  /** Fails a write that has not started. */
  #refuse(outcome: Failure, out: Effects): void {
    this.#reply(outcome, out)
    this.#close(out)
  }

  #reply(outcome: Written | Failure, out: Effects): void {
    this.#phase = 'answered'
    out.push({ kind: 'done', conversation: this.id, outcome })
  }

  #close(out: Effects): void {
    this.#phase = 'closed'
    out.push({ kind: 'close', conversation: this.id })
  }

  // 6. Follow a change of the ring

  /** If this node's ring is unchanged, the stale nodes were behind, and only they are sent the write again. */
  #ringLearned(placement: Placement, nowMs: number, out: Effects): void {
    const stale = this.#sender.takeStale()
    if (!sameDigest(placement.ring, this.#sender.placement.ring)) {
      this.#changeOwners(placement, nowMs, out)
      return
    }
    for (const to of stale) {
      const owner = this.#tally.fallbackTarget(to)
      if (owner === undefined) this.#sender.toOwner(to, this.#durable.isAwaitedFrom(to), nowMs, out)
      else this.#sender.toFallback(to, owner, nowMs, out)
    }
  }

  #changeOwners(placement: Placement, nowMs: number, out: Effects): void {
    this.#sender.placement = placement
    this.#local.isOwner = this.#owners.includes(this.#self)
    this.#tally.place(placement.owners, quorumOf(this.#write.w, placement.owners.length))
    this.#setQuorumRules(placement)
    this.#durable.place()
    this.#moveToOwnRow(out)
    if (this.#local.isStored) this.#countOwn(out)
    if (this.#object !== undefined) this.#replicate(nowMs, out)
  }

  /** Adds the rules for a moving partition, for zones, and for a coordinator that is no owner. */
  #setQuorumRules(placement: Placement): void {
    const { w, zone } = this.#write
    if (placement.others !== undefined) this.#tally.requireAlsoIn(placement.others, w)
    if (zone !== undefined) this.#tally.requireLocal(placement, zone)
    else if (w === 'zones') this.#tally.requireTwoZones(placement)
    if (!this.#local.isOwner) this.#tally.useSelfAsFallback(this.#self, placement)
  }

  /** An owner counts only with its own row. */
  #moveToOwnRow(out: Effects): void {
    if (!this.#local.mustMove || this.#object === undefined) return
    this.#local.move()
    out.push({ kind: 'merge', conversation: this.id, rowKey: this.rowKey, object: this.#object })
  }
}
