/**
 * The coordinator turns a request into a state machine. It applies the bucket's defaults, looks up the owners,
 * resolves R or W, and then refuses the request, runs it here or forwards it to an owner. For a read it also picks the
 * replicas to ask. Requests that other nodes forward here take the same path.
 */

import { DOCUMENTS_NEED_UPGRADE } from '../../common/document-upgrade.js'
import { limits } from '../../common/limits.js'
import { fingerprintBytes, makeRowKey } from '../../kernel/index.js'
import type { Clock } from '../../ports/clock.js'
import type { Random } from '../../ports/random.js'
import type { Scheduler } from '../../ports/scheduler.js'
import { ExplainMachine, type ReplicaAnswer } from '../../protocol/coordinator/explain.js'
import {
  type ForwardAnswer,
  type ForwardBody,
  type ForwardedWrite,
  ForwardMachine,
  remoteFailure,
} from '../../protocol/coordinator/forward.js'
import { quorum, quorumOf, resolveQuorum } from '../../protocol/coordinator/quorum.js'
import { ReadMachine } from '../../protocol/coordinator/read.js'
import {
  contextToReplace,
  DeleteMachine,
  type FirstRead,
  MakeRoomMachine,
  ReplaceMachine,
  TouchMachine,
} from '../../protocol/coordinator/read-then-write.js'
import {
  type CoordinatedWrite,
  FULL_OF_EXPIRED,
  WriteMachine,
  type WritePlan,
} from '../../protocol/coordinator/write.js'
import { decodeOrder, encodeOrder } from '../../protocol/documents/order.js'
import { visibleVersions } from '../../protocol/documents/versions.js'
import type { DurableBy, Placement, StateMachine } from '../../protocol/effects.js'
import { LatencyEstimate } from '../../protocol/liveness/failure-detector.js'
import {
  clampQuorum,
  type Membership,
  propertiesOf,
  resolvesNewest,
} from '../../protocol/membership/membership.js'
import type { ForwardRead, ForwardWrite, ForwardWriteDone, Message } from '../../wire/messages.js'
import {
  WIRE_OF_DOCUMENTS,
  WIRE_OF_EXPIRY,
  WIRE_OF_FINGERPRINTS,
  WIRE_OF_REPLACING,
} from '../../wire/versions.js'
import type { MembershipService, StartupMembers } from '../membership/membership-service.js'
import type { Peers } from '../membership/peers.js'
import type { Counts } from '../metrics.js'
import type { Replica } from '../replica/replica.js'
import type {
  DocumentRequest,
  Failure,
  Found,
  GetRequest,
  QuorumChoice,
  WriteRequest,
  Written,
} from '../requests.js'
import type { Durability, StorageGuard } from '../storage/index.js'
import type { Admission } from './admission.js'
import { ChangeWriter } from './change-writer.js'
import type { Conversations } from './conversations.js'
import { LargeWriteQueue } from './large-write-queue.js'
import type { PrunableFingerprints } from './prunable-fingerprints.js'
import { type Spared, SpareOwners } from './spare-owners.js'

export interface CoordinatorDeps {
  readonly clock: Clock
  readonly scheduler: Scheduler
  readonly random: Random
  readonly membership: Membership
  readonly peers: Peers
  readonly conversations: Conversations
  readonly counts: Pick<Counts, 'coordinatedAsFallback' | 'sparing' | 'writesSparing' | 'writesHurried'>
  /** See ReadReplicaSelectorDeps. */
  readonly steadyMs: number
  readonly sparesOwners: boolean
  readonly guard: StorageGuard
  readonly replica: Replica
  readonly admission: Admission
  readonly durability: Durability
  /** How many named changes a document remembers. */
  readonly documentOperations: number
  /** Services that are created after the coordinator. */
  readonly node: {
    readonly membershipService: MembershipService
    readonly startupMembers: StartupMembers
    readonly prunable: PrunableFingerprints
  }
  reply(to: string, message: Message): void
}

/**
 * A stopping node waits this long after the last forwarded write that it refused, by which time the sender has stopped
 * forwarding. The total wait is capped, because a sender that knows no other owner keeps trying.
 */
const QUIET_MS = 100
const LONGEST_QUIET_MS = 500

/** How often a put makes room among expired siblings. Others may fill it again while it reads. */
const ROOM_ATTEMPTS = 4

/** A read from a client or a forwarding node, with the bucket's defaults filled in. */
export interface CoordinatedRead {
  readonly rowKey: Uint8Array
  readonly r: QuorumChoice | undefined
  readonly sloppy: boolean
  readonly deadlineMs: number
  /** Another node forwarded it, so it is not forwarded again. */
  readonly forwarded: boolean
}

interface TakenForward {
  readonly status: 'ok'
  readonly deadlineMs: number
  /** Call it with the answer. */
  ended(): void
}

type WriteDone = (outcome: Written | Failure) => void
type ReadDone = (outcome: Found | Failure) => void

const STOPPING: Failure = {
  status: 'error',
  code: 'NOT_READY',
  message: 'The owner is stopping; nothing was written.',
}
const WAS_OUT_OF_REACH: Failure = {
  status: 'error',
  code: 'NOT_READY',
  message: 'The owner was out of reach for a while; nothing was written.',
}
/** The id of an unsolicited reply. */
const NO_CONVERSATION = 0
const NOTHING = new Uint8Array(0)
const OPERATION_BYTES = 8
/** Prefix of the operation ids that this node generates. No client's id starts with it, so the two cannot be confused. */
const UNNAMED = Uint8Array.of(0)

export class Coordinator {
  readonly #deps: CoordinatorDeps
  /** Writes that wait until a member has joined. */
  #deferred: { write: CoordinatedWrite; done: WriteDone }[] = []
  /** Recently forwarded writes, by peer and message id. */
  readonly #seenForwards = new Set<string>()
  /** Forwarded requests in progress here. */
  #forwarded = 0
  /** When this node began to refuse forwarded writes, and when it last refused one. Undefined while it accepts them. */
  #refusingForwards: { readonly sinceMs: number; lastMs: number } | undefined
  readonly #largeWrites: LargeWriteQueue
  readonly #changes: ChangeWriter
  readonly #replicaSelector: ReadReplicaSelector
  readonly #spareOwners: SpareOwners

  constructor(deps: CoordinatorDeps) {
    this.#deps = deps
    const { peers, membership, steadyMs, counts, replica } = deps
    const holdsHintsFor = (owner: string) => replica.hints.count.hintsFor(owner) > 0
    this.#replicaSelector = new ReadReplicaSelector({
      peers,
      self: membership.self,
      steadyMs,
      counts,
      holdsHintsFor,
    })
    const wireWith = (peer: string) => deps.node.membershipService.versions.wireWith(peer)
    this.#spareOwners = new SpareOwners({ ...deps, self: membership.self, wireWith })
    this.#largeWrites = new LargeWriteQueue(() => deps.clock.monotonicMs())
    this.#changes = new ChangeWriter(deps, {
      replicaSelector: this.#replicaSelector,
      durableBy: () => this.#durableBy,
      flushOnAnswer: (done) => this.#flushOnAnswer(done),
    })
  }

  /**
   * Called when the node stops. A write forwarded now could be cut off with an unknown outcome, so it should go to
   * another owner. Peers are told in advance: if they learned it only from a refusal, they might send that write into
   * a closed connection.
   */
  refuseForwards(): void {
    const { clock, peers, reply } = this.#deps
    const nowMs = clock.monotonicMs()
    this.#refusingForwards = { sinceMs: nowMs, lastMs: nowMs }
    for (const peer of peers.ids)
      reply(peer, { type: 'forwardWriteDone', id: NO_CONVERSATION, outcome: remoteFailure(STOPPING, false) })
  }

  /** True once peers have stopped forwarding writes, or the wait for that is over. */
  get forwardsHaveStopped(): boolean {
    const { peers, clock } = this.#deps
    if (this.#refusingForwards === undefined || peers.ids.length === 0) return true
    const { sinceMs, lastMs } = this.#refusingForwards
    const nowMs = clock.monotonicMs()
    return nowMs - lastMs > QUIET_MS || nowMs - sinceMs > LONGEST_QUIET_MS
  }

  get largeWritesWaiting(): number {
    return this.#largeWrites.waiting
  }

  get(request: GetRequest, done: ReadDone): void {
    const { deadlineMs } = request
    const { membership } = this.#deps
    const set = propertiesOf(membership, request.bucket)
    const r = request.r ?? clampQuorum(set?.r, membership.ring.n)
    const sloppy = request.sloppy ?? set?.sloppy ?? true
    const rowKey = makeRowKey(request.bucket, request.key)
    this.read({ rowKey, r, sloppy, deadlineMs, forwarded: false }, (outcome) =>
      done(asVisible(outcome, this.#deps.clock.wallMs(), set?.newest === true)),
    )
  }

  write(request: WriteRequest, done: WriteDone): void {
    const { wallMs, operation = NOTHING } = request
    const { membership } = this.#deps
    const set = propertiesOf(membership, request.bucket)
    const newest = set?.newest === true
    const isPut = request.kind === 'put' || request.kind === 'replace'
    const mayReplace = request.context === undefined && (newest || request.kind === 'replace')
    const kind = isPut ? (mayReplace ? 'replace' : 'put') : request.kind
    const expiryMs = request.expiryMs ?? (isPut && set?.ttlMs !== undefined ? wallMs + set.ttlMs : 0)
    if (expiryMs > 0 && !this.#deps.node.membershipService.versions.hasExpiry) return done(NO_EXPIRY)
    const answer: WriteDone =
      expiryMs > 0 ? (outcome) => done(outcome.status === 'ok' ? { ...outcome, expiryMs } : outcome) : done
    this.#write(
      {
        rowKey: makeRowKey(request.bucket, request.key),
        kind,
        tombstone: kind === 'delete',
        incomplete: false,
        wallMs,
        expiryMs,
        operation,
        operationIsClients: operation.length > 0,
        attributes: request.attributes,
        value: request.value,
        prunable: undefined,
        context: request.context,
        w: request.w ?? clampQuorum(set?.w, membership.ring.n) ?? 'quorum',
        sloppy: request.sloppy ?? set?.sloppy ?? true,
        returnObject: request.returnObject,
        preferred: request.preferred,
        deadlineMs: request.deadlineMs,
        forwarded: false,
      },
      request.returnObject ? (outcome) => answer(asVisible(outcome, wallMs, newest)) : answer,
    )
  }

  changeDocument(request: DocumentRequest, done: WriteDone): void {
    const { change, wallMs, expiryMs, maxValueBytes, ageMs, operation = NOTHING } = request
    const { membership } = this.#deps
    if (!this.#deps.node.membershipService.versions.hasDocuments) return done(NO_DOCUMENTS)
    const set = propertiesOf(membership, request.bucket)
    const rowKey = makeRowKey(request.bucket, request.key)
    const order = { change, operation, wallMs, expiryMs, maxValueBytes, ageMs }
    this.#write(
      {
        rowKey,
        kind: 'change',
        tombstone: false,
        incomplete: false,
        wallMs,
        expiryMs: expiryMs ?? 0,
        operation,
        operationIsClients: false,
        attributes: NOTHING,
        value: encodeOrder(order),
        prunable: undefined,
        context: undefined,
        w: request.w ?? clampQuorum(set?.w, membership.ring.n) ?? 'quorum',
        sloppy: request.sloppy ?? set?.sloppy ?? true,
        returnObject: request.returnObject,
        // Changes that meet at one owner share a write, and leave no versions to join.
        preferred: this.placement(rowKey).owners[0] ?? '',
        deadlineMs: request.deadlineMs,
        forwarded: false,
        order,
      },
      (outcome) => done(asVisible(outcome, wallMs, set?.newest === true)),
    )
  }

  forwardedRead(from: string, { id, leftMs, r, strict, rowKey }: ForwardRead): void {
    const deadlineMs = this.#deadline(from, leftMs)
    const order = { rowKey, r: choiceOf(r), sloppy: !strict, deadlineMs, forwarded: true }
    if (this.#hasTooManyForwards) {
      this.#deps.reply(from, { type: 'forwardReadDone', id, outcome: remoteFailure(OVERLOADED, false) })
      return
    }
    this.#forwarded++
    this.read(order, (outcome) => {
      this.#forwarded--
      const remote =
        outcome.status === 'error'
          ? remoteFailure(outcome, false)
          : ({
              status: 'ok',
              known: outcome.object !== undefined,
              object: outcome.object ?? NOTHING,
              fastest: outcome.fastest,
            } as const)
      this.#deps.reply(from, { type: 'forwardReadDone', id, outcome: remote })
    })
  }

  forwardedWrite(from: string, message: ForwardWrite): void {
    const { id, leftMs, w } = message
    const order = message.kind === 'change' ? decodeOrder(message) : undefined
    const forward = this.takeForward(from, id, leftMs)
    if (forward === undefined) return
    if (forward.status === 'error')
      return this.#deps.reply(from, { type: 'forwardWriteDone', id, outcome: remoteFailure(forward, false) })
    // Same field order as in `write`, so that V8 gives both one shape.
    const write: CoordinatedWrite = {
      rowKey: message.rowKey,
      kind: message.kind,
      tombstone: message.kind === 'delete',
      incomplete: false,
      wallMs: message.wallMs,
      expiryMs: message.expiryMs ?? 0,
      operation: message.operation,
      operationIsClients: message.operation.length > 0,
      attributes: message.attributes,
      value: message.value,
      prunable: undefined,
      context: message.blind ? undefined : message.context,
      w: choiceOf(w) ?? 'quorum',
      sloppy: !message.strict,
      returnObject: message.returnObject,
      preferred: '',
      deadlineMs: forward.deadlineMs,
      forwarded: true,
    }
    this.#write(order === undefined ? write : { ...write, order }, (outcome) => {
      forward.ended()
      const remote =
        outcome.status === 'error'
          ? remoteFailure(outcome, isBegun(outcome))
          : ({
              status: 'ok',
              context: this.#contextFor([from], outcome.context),
              known: outcome.object !== undefined,
              object: outcome.object ?? NOTHING,
              fastest: outcome.fastest,
              ...(outcome.expiryMs === undefined ? undefined : { expiryMs: outcome.expiryMs }),
            } as const)
      this.#deps.reply(from, { type: 'forwardWriteDone', id, outcome: remote })
    })
  }

  /** Admits a forwarded write, or refuses it before it begins. Undefined for a duplicate, which gets no answer. */
  takeForward(from: string, id: number, leftMs: number): TakenForward | Failure | undefined {
    if (!this.#isNew(`${from} ${id}`)) return undefined
    if (this.#refusingForwards !== undefined) {
      this.#refusingForwards.lastMs = this.#deps.clock.monotonicMs()
      return STOPPING
    }
    if (this.#deps.peers.owesRoundTrip(from)) return WAS_OUT_OF_REACH
    if (this.#hasTooManyForwards) return OVERLOADED
    this.#forwarded++
    return { status: 'ok', deadlineMs: this.#deadline(from, leftMs), ended: this.#forwardEnded }
  }

  readonly #forwardEnded = (): void => {
    this.#forwarded--
  }

  /** Notes an owner that refused a forwarded write, so that others are tried first. */
  forwardedWriteDone(from: string, { outcome }: ForwardWriteDone): void {
    if (outcome.status === 'error' && outcome.code === 'NOT_READY' && !outcome.begun)
      this.#deps.peers.turnedAway(from, this.#deps.clock.monotonicMs())
  }

  /**
   * Detects duplicate frames. If a duplicate were refused while the original runs, the sender would give the write to
   * a second owner.
   */
  #isNew(forward: string): boolean {
    if (this.#seenForwards.has(forward)) return false
    this.#seenForwards.add(forward)
    if (this.#seenForwards.size > limits.forwardsRemembered)
      this.#seenForwards.delete(this.#seenForwards.values().next().value!)
    return true
  }

  read(order: CoordinatedRead, done: ReadDone): void {
    const { membership } = this.#deps
    if (isOutOfRange(order.r, order, membership.ring.n)) return done(outOfRange('r', membership.ring.n))
    if (this.#isFull) return done(OVERLOADED)
    const placement = this.placement(order.rowKey)
    const r = quorumOf(order.r, placement.owners.length)
    // Never forward twice: the sender may know different owners.
    if (placement.owners.includes(membership.self) || order.forwarded)
      return this.#coordinateRead(order, r, placement, done)
    const { rowKey, sloppy, deadlineMs } = order
    const body = {
      type: 'forwardRead',
      r: this.#forwardedChoice(order.r, placement),
      strict: !sloppy,
      rowKey,
    } as const
    const fallback = sloppy ? () => this.#coordinateRead(order, r, placement, done) : undefined
    this.#forward(body, placement, '', deadlineMs, done, fallback)
  }

  #coordinateRead(order: CoordinatedRead, needed: number, placement: Placement, done: ReadDone): void {
    const { conversations, membership, clock } = this.#deps
    const id = conversations.nextId()
    const nowMs = clock.monotonicMs()
    const { rowKey, sloppy, deadlineMs } = order
    const sparing = this.#replicaSelector
    const skipped = sparing.of(id, placement, needed, nowMs)
    const machine = new ReadMachine({
      id,
      self: membership.self,
      rowKey,
      needed,
      choice: order.r ?? 'quorum',
      sloppy,
      placement,
      deadlineMs,
      skipped,
      lateAfterMs: sparing.lateAfterMs,
    })
    const answered = (outcome: Found | Failure) => {
      if (skipped.length > 0) sparing.took(clock.monotonicMs() - nowMs)
      done(outcome)
    }
    conversations.begin(machine, nowMs, answered)
  }

  explain(rowKey: Uint8Array, deadlineMs: number, done: (answers: readonly ReplicaAnswer[]) => void): void {
    const { conversations, membership, clock } = this.#deps
    const machine = new ExplainMachine(
      conversations.nextId(),
      membership.self,
      rowKey,
      this.placement(rowKey),
      deadlineMs,
    )
    conversations.begin(machine, clock.monotonicMs(), (outcome) => done('status' in outcome ? [] : outcome))
  }

  placement(rowKey: Uint8Array): Placement {
    return this.#deps.membership.ring.placementOf(rowKey)
  }

  /** Resumes or times out the writes that wait for a join, and those in the large write queue. */
  resumeDeferred(nowMs: number): void {
    this.#largeWrites.tick()
    this.#changes.tick()
    if (this.#deferred.length === 0) return
    const held = this.#deferred
    this.#deferred = []
    const open = !this.#holdsWrites
    for (const { write, done } of held) {
      if (nowMs >= write.deadlineMs)
        done({ status: 'error', code: 'TIMEOUT', message: 'A node was joining; nothing was written.' })
      else if (open) this.#write(write, done)
      else this.#deferred.push({ write, done })
    }
  }

  /** Fails the deferred writes when the node abandons its cluster. */
  refuseDeferred(): void {
    const held = this.#deferred
    this.#deferred = []
    const message = 'The node has no cluster any more; nothing was written.'
    for (const { done } of held) done({ status: 'error', code: 'NOT_READY', message })
  }

  /** Writes wait while a member joins, or until the expected members have arrived. */
  get #holdsWrites(): boolean {
    const { membershipService, startupMembers } = this.#deps.node
    return membershipService.holdsWrites || startupMembers.isTooSmall
  }

  get #isFull(): boolean {
    return (
      this.#deps.conversations.unanswered + this.#deferred.length + this.#changes.waiting >=
      limits.requestsInFlight
    )
  }

  /** Forwarded requests are limited like those of clients. Another owner may have capacity. */
  get #hasTooManyForwards(): boolean {
    return this.#forwarded >= this.#deps.admission.limit
  }

  /**
   * The deadline of a forwarded request, less the transit time. A slow link may have used it up; the client has then
   * moved on, and a write would come too late.
   */
  #deadline(from: string, leftMs: number): number {
    const { clock, peers } = this.#deps
    return clock.monotonicMs() + Math.min(leftMs, limits.maxTimeoutMs) - peers.oneWayMs(from)
  }

  #write(write: CoordinatedWrite, done: WriteDone): void {
    const { membership } = this.#deps
    const n = membership.ring.n
    if (isOutOfRange(write.w, write, n)) return done(outOfRange('w', n))
    if (this.#isFull) return done(OVERLOADED)
    if (this.#holdsWrites) {
      this.#deferred.push({ write, done })
      return
    }
    const placement = this.placement(write.rowKey)
    const w = quorumOf(write.w, placement.owners.length)
    if (!placement.owners.includes(membership.self)) {
      if (write.forwarded) return this.#coordinate(write, w, placement, done)
      return this.#forwardWrite(this.#withOperationId(write), w, placement, done)
    }
    const got = this.#reachable(placement.owners)
    if (got < w && !(write.sloppy && this.#reachable(membership.ring.members) >= w))
      return done(unreachable(w, got, placement.owners.length))
    if (this.#cannotStoreHere(write)) this.#forwardWrite(this.#withOperationId(write), w, placement, done)
    else this.#coordinate(write, w, placement, done)
  }

  /** True if this owner cannot store the write but another might. Overload does not count, so that it does not spread. */
  #cannotStoreHere(write: CoordinatedWrite): boolean {
    if (write.forwarded) return false
    const refusal = this.#deps.replica.wouldRefuse(write.tombstone)
    return refusal !== undefined && refusal !== 'overloaded'
  }

  /**
   * If no owner starts the write, this node coordinates it: as an owner (which reports why it cannot store it), or as
   * a fallback.
   */
  #forwardWrite(write: CoordinatedWrite, w: number, placement: Placement, done: WriteDone): void {
    // An owner may have gone back to an older build before gossip has told so.
    if (write.expiryMs && !this.#allSpeak(placement.owners, WIRE_OF_EXPIRY)) return done(NO_EXPIRY)
    if (write.kind === 'change' && !this.#allSpeak(placement.owners, WIRE_OF_DOCUMENTS))
      return done(NO_DOCUMENTS)
    if (write.kind === 'replace' && !this.#understandReplacing(placement.owners))
      return this.#replaceRead(write, done)
    const isMine = placement.owners.includes(this.#deps.membership.self)
    const fallback = write.sloppy || isMine ? () => this.#coordinate(write, w, placement, done) : undefined
    const { preferred, deadlineMs } = write
    const context = write.context && this.#contextFor(placement.owners, write.context)
    const body = forwardBody(write, context, this.#forwardedChoice(write.w, placement))
    this.#forward(body, placement, preferred, deadlineMs, done, fallback)
  }

  #forwardedChoice(choice: QuorumChoice | undefined, placement: Placement): number {
    const { membership } = this.#deps
    const { self } = membership
    return forwardedChoice(choice, placement, (owner) => owner === self || membership.supportsDeltas(owner))
  }

  #understandReplacing(owners: readonly string[]): boolean {
    return this.#allSpeak(owners, WIRE_OF_REPLACING)
  }

  #allSpeak(nodes: readonly string[], wire: number): boolean {
    const { peers, membership } = this.#deps
    const { versions } = this.#deps.node.membershipService
    return nodes.every(
      (node) => node === membership.self || !peers.isUp(node) || versions.wireWith(node) >= wire,
    )
  }

  /** Strips the fingerprints from a context if one of the nodes understands only version vectors. */
  #contextFor(nodes: readonly string[], context: Uint8Array): Uint8Array {
    const clockAt = fingerprintBytes(context)
    return clockAt === 0 || this.#allSpeak(nodes, WIRE_OF_FINGERPRINTS) ? context : context.subarray(clockAt)
  }

  /** For owners too old for replacing puts: reads the key from here and forwards the write with that context. */
  #replaceRead(write: CoordinatedWrite, done: WriteDone): void {
    const { rowKey, sloppy, deadlineMs, forwarded } = write
    this.read({ rowKey, r: 'quorum', sloppy, deadlineMs, forwarded }, (found) => {
      if (found.status === 'error') return done(found)
      const context = contextToReplace(found.object, write.operation)
      this.#write({ ...write, context, kind: 'put', preferred: found.fastest }, done)
    })
  }

  #reachable(nodes: readonly string[]): number {
    const { peers, membership } = this.#deps
    let reachable = 0
    for (const node of nodes) if (node === membership.self || peers.isUp(node)) reachable++
    return reachable
  }

  #coordinate(write: CoordinatedWrite, needed: number, placement: Placement, done: WriteDone): void {
    const { rowKey, w, value, deadlineMs, order } = write
    if (order !== undefined) return this.#changes.take({ write, order, done })
    const bytes = value.length
    if (bytes <= limits.largeValueBytes) return this.#begin(write, needed, placement, done)
    this.#largeWrites.take({
      bytes,
      deadlineMs,
      begin: (ended) => {
        // The key may have other owners by now.
        const now = this.placement(rowKey)
        this.#begin(write, quorumOf(w, now.owners.length), now, (outcome) => {
          ended()
          done(outcome)
        })
      },
      refuse: () => done(OVERLOADED),
    })
  }

  /** `attempt` counts the refusals for expired siblings so far. */
  #begin(write: CoordinatedWrite, needed: number, placement: Placement, done: WriteDone, attempt = 0): void {
    const { conversations, membership, clock } = this.#deps
    write.prunable = this.#deps.node.prunable.at(write.wallMs)
    const id = conversations.nextId()
    const nowMs = clock.monotonicMs()
    const spared = this.#spared(write, needed, placement, nowMs)
    const plan: WritePlan = {
      id,
      self: membership.self,
      placement,
      needed,
      durableBy: this.#durableBy,
      spared,
    }
    const machine = this.#machineFor(write, plan, attempt)
    const answer = this.#flushOnAnswer(done)
    conversations.begin(machine, nowMs, (outcome) => {
      spared?.answered()
      if (outcome !== FULL_OF_EXPIRED || attempt === ROOM_ATTEMPTS) return answer(outcome)
      const now = this.placement(write.rowKey)
      this.#begin(write, quorumOf(write.w, now.owners.length), now, done, attempt + 1)
    })
  }

  /** Under load, and in the buffered modes, writes share syncs anyway. */
  #spared(
    { value }: CoordinatedWrite,
    needed: number,
    placement: Placement,
    nowMs: number,
  ): Spared | undefined {
    if (!this.#deps.sparesOwners) return undefined
    const isLight = this.#deps.conversations.unanswered < limits.fewRequests
    if (!isLight || this.#durableBy !== 'self' || value.length > limits.gatheredValueBytes) return undefined
    return this.#spareOwners.of(placement, needed, nowMs)
  }

  /**
   * With durability `memory`, the coordinator still flushes its copy at once (paper 6.1). The other owners batch rows
   * for a few milliseconds.
   */
  #flushOnAnswer(done: WriteDone): WriteDone {
    if (this.#deps.durability !== 'memory') return done
    return (outcome) => {
      this.#deps.guard.writeOut()
      done(outcome)
    }
  }

  /** All but a plain put read first. After a refusal for expired siblings it does too, to drop them. */
  #machineFor(write: CoordinatedWrite, plan: WritePlan, attempt: number): StateMachine<Written | Failure> {
    switch (write.kind) {
      case 'put':
        if (attempt === 0) return new WriteMachine(write, plan)
        return new MakeRoomMachine(write, plan, this.#firstRead(write, plan, false))
      case 'replace':
        return new ReplaceMachine(write, plan, this.#firstRead(write, plan, true))
      case 'delete':
        return new DeleteMachine(write, plan, this.#firstRead(write, plan, write.context === undefined))
      case 'touch':
        return new TouchMachine(write, plan, this.#firstRead(write, plan, true))
      case 'change':
        throw new RangeError('changes of documents have a queue of their own')
    }
  }

  /** `findsContext`: the read decides what is replaced, so it needs a majority even if W is less. */
  #firstRead(
    { rowKey }: CoordinatedWrite,
    { needed, placement }: WritePlan,
    findsContext: boolean,
  ): FirstRead {
    const majority = quorum(placement.owners.length)
    const r = findsContext ? majority : Math.min(needed, majority)
    const newest = resolvesNewest(this.#deps.membership, rowKey)
    return { r, readChoice: r === majority ? 'quorum' : r, newest }
  }

  get #durableBy(): DurableBy {
    const { durability, membership } = this.#deps
    if (durability === 'memory') return 'nobody'
    if (durability !== 'buffered') return 'self'
    return membership.ring.members.length > 1 ? 'another' : 'nobody'
  }

  /**
   * Gives a write an operation id before it is forwarded, unless it has one. A duplicated frame is then still one
   * write. A change gets none, since it would take the place of a client's name in the document.
   */
  #withOperationId(write: CoordinatedWrite): CoordinatedWrite {
    if (write.operation.length > 0 || write.kind === 'change') return write
    const operation = Buffer.concat([UNNAMED, this.#deps.random.bytes(OPERATION_BYTES)])
    return { ...write, operation, operationIsClients: true }
  }

  #forward<Body extends ForwardBody>(
    body: Body,
    placement: Placement,
    preferred: string,
    deadlineMs: number,
    done: (outcome: ForwardAnswer<Body>) => void,
    fallback: (() => void) | undefined,
  ): void {
    const { conversations, peers, clock } = this.#deps
    const nowMs = clock.monotonicMs()
    const id = conversations.nextId()
    const up = placement.owners.filter((owner) => peers.isUp(owner))
    const willing = peers.willing(up, nowMs)
    const near = peers.near(willing)
    const first = near.includes(preferred) ? preferred : near[id % near.length]
    const order = first === undefined ? [] : [...new Set([first, ...willing, ...up])]
    const targets = order.map((owner) => ({
      id: owner,
      fresh: peers.isFresh(owner, nowMs),
      lateAfterMs: peers.lateAfterMs(owner),
    }))
    const machine = new ForwardMachine(id, body, targets, placement.owners.length, deadlineMs)
    conversations.begin(machine, nowMs, (outcome) => {
      if (outcome.status !== 'unreached') done(outcome)
      else if (fallback === undefined) done(outcome.failure)
      else {
        this.#deps.counts.coordinatedAsFallback++
        fallback()
      }
    })
  }
}

/** Time decides only what clients are shown. Replicas, repair and deletes work on all that is stored. */
function asVisible<Outcome extends Found>(
  outcome: Outcome | Failure,
  wallMs: number,
  newest: boolean,
): Outcome | Failure {
  if (outcome.status === 'error' || outcome.object === undefined) return outcome
  const object = visibleVersions(outcome.object, wallMs, newest)
  return object === outcome.object ? outcome : { ...outcome, object }
}

/** Encodes `all` in a forwarded request, whatever N the receiver has. */
const ALL = 255

/**
 * Encodes R or W for a forwarded request. `quorum` and `all` stay symbolic, because the receiver may know another N
 * and resolves them for each owner list. If an owner does not understand `all` yet, it is sent as the length of the
 * longest list known here.
 */
export function forwardedChoice(
  choice: QuorumChoice | undefined,
  { owners, others }: Placement,
  understandsAll: (owner: string) => boolean,
): number {
  if (choice === undefined || choice === 'quorum') return 0
  if (choice === 'one') return 1
  if (choice === 'all' && owners.every(understandsAll)) return ALL
  return choice === 'all' ? Math.max(owners.length, ...(others ?? []).map(({ length }) => length)) : choice
}

/** The inverse of `forwardedChoice`. */
export function choiceOf(forwarded: number): QuorumChoice | undefined {
  if (forwarded === 0) return undefined
  return forwarded === ALL ? 'all' : forwarded
}

function forwardBody(write: CoordinatedWrite, context: Uint8Array | undefined, w: number): ForwardedWrite {
  const { rowKey, kind, wallMs, expiryMs = 0, operation, attributes, value, returnObject } = write
  const blind = context === undefined
  return {
    type: 'forwardWrite',
    kind,
    wallMs,
    expiryMs,
    operation,
    attributes,
    value,
    rowKey,
    w,
    blind,
    returnObject,
    strict: !write.sloppy,
    context: context ?? NOTHING,
  }
}

/** A forwarded request was checked against the sender's N. If the list here is shorter, it asks for all owners. */
export function isOutOfRange(
  choice: QuorumChoice | undefined,
  { forwarded }: { readonly forwarded: boolean },
  n: number,
): boolean {
  return !forwarded && resolveQuorum(choice, n) === undefined
}

export const OVERLOADED: Failure = { status: 'error', code: 'OVERLOADED' }

/** These errors occur before a dot is minted, so nothing was written. */
const NOT_BEGUN: readonly string[] = [
  'OVERLOADED',
  'NOT_READY',
  'NOT_PASSED_ON',
  'BAD_CONTEXT',
  'BAD_PARAM',
  'TOO_MANY_SIBLINGS',
]

export function isBegun(failure: Failure): boolean {
  return failure.begun !== false && !NOT_BEGUN.includes(failure.code)
}

function outOfRange(name: string, n: number): Failure {
  return {
    status: 'error',
    code: 'BAD_PARAM',
    message: `${name} must be 1 to ${n}, or one, quorum or all${name === 'w' ? '; nothing was written' : ''}.`,
    numbers: { n },
  }
}

function unreachable(needed: number, got: number, n: number): Failure {
  const message = `A write needs ${needed} of ${n} nodes, and ${got} can be reached; nothing was written.`
  return { status: 'error', code: 'QUORUM_UNMET', message, numbers: { needed, got, n } }
}

export const NO_EXPIRY: Failure = {
  status: 'error',
  code: 'BAD_PARAM',
  message:
    'Expiry and resolve: newest work once every member is upgraded, and one still runs an older build; nothing was written.',
}

const NO_DOCUMENTS: Failure = {
  status: 'error',
  code: 'BAD_PARAM',
  message: DOCUMENTS_NEED_UPGRADE,
}

const ASKS_ALL_MASK = 15
const NO_NODES: readonly string[] = []
/** Conversations are checked for lateness no more often than this. */
const LEAST_LATE_MS = 25

export interface ReadReplicaSelectorDeps {
  readonly peers: Pick<Peers, 'upForMs' | 'near'>
  readonly self: string
  /** An owner that has been up this long is no more likely to be behind than others. */
  readonly steadyMs: number
  /** Counts reads that skipped an owner. */
  readonly counts: { sparing: number }
  holdsHintsFor(owner: string): boolean
}

/**
 * Picks the owners that a read can skip (see protocol/coordinator/read.ts). It first skips owners that may be behind,
 * because they have just come back or this node holds hints for them. Each outdated reply would cost a value, a merge
 * and a repair while the hints are already on their way.
 *
 * No owner is skipped if one is down, if the partition is moving, or if all others seem to have just come back (then
 * this node has). One read in sixteen asks all owners, which repairs hot keys. Anti-entropy repairs the rest.
 */
export class ReadReplicaSelector {
  readonly #deps: ReadReplicaSelectorDeps
  readonly #usual = new LatencyEstimate(LEAST_LATE_MS)

  constructor(deps: ReadReplicaSelectorDeps) {
    this.#deps = deps
  }

  /** How long a read may take before the skipped owners are asked. */
  get lateAfterMs(): number {
    return this.#usual.lateAfterMs
  }

  /** Records the latency of a read that skipped an owner. */
  took(ms: number): void {
    this.#usual.took(ms)
  }

  /** The owners to skip for read `id`, which needs `needed` replies. */
  of(id: number, { owners, others }: Placement, needed: number, nowMs: number): readonly string[] {
    const spare = owners.length - needed
    if (spare <= 0 || (id & ASKS_ALL_MASK) === 0 || (others?.length ?? 0) > 0) return NO_NODES
    const { self, peers, steadyMs, counts } = this.#deps
    const steady: string[] = []
    const behind: string[] = []
    for (const owner of owners) {
      if (owner === self) continue
      const upMs = peers.upForMs(owner, nowMs)
      if (upMs === 0) return NO_NODES
      const isSteady = upMs >= steadyMs && !this.#deps.holdsHintsFor(owner)
      if (isSteady) steady.push(owner)
      else behind.push(owner)
    }
    const isOwner = steady.length + behind.length < owners.length
    if (!isOwner || steady.length === 0 || behind.length > spare) return NO_NODES
    counts.sparing++
    const near = peers.near(steady)
    const far = near.length === steady.length ? NO_NODES : steady.filter((owner) => !near.includes(owner))
    return [...behind, ...far, ...rotated(near, id)].slice(0, spare)
  }
}

/** Rotates the near owners, so that reads skip them in turn. Distant ones are skipped before them. */
function rotated(nodes: readonly string[], by: number): string[] {
  const from = by % nodes.length
  return [...nodes.slice(from), ...nodes.slice(0, from)]
}
