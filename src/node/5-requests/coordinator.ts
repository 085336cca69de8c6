/**
 * The coordinator decides where a request runs. It applies the bucket's defaults, looks up the owners and resolves R or
 * W. Then it refuses the request, defers it, runs it here (write-runner.ts) or forwards it to an owner (forwarder.ts),
 * as write-route.ts says for a write.
 * Requests that other nodes forward here (forward-handler.ts) take the same path.
 */

import { limits } from '../../common/limits.js'
import { contentOf, isChosen } from '../../protocol/coordinator/chosen-names.js'
import { ExplainMachine, type ReplicaAnswer } from '../../protocol/coordinator/explain.js'
import { type QuorumChoice, quorumOf, withinZone } from '../../protocol/coordinator/quorum.js'
import { ReadMachine } from '../../protocol/coordinator/read.js'
import type { CoordinatedWrite } from '../../protocol/coordinator/write-plan.js'
import { encodeOrder } from '../../protocol/documents/order.js'
import { visibleVersions } from '../../protocol/documents/versions.js'
import type { Placement } from '../../protocol/effects.js'
import { rowKeyIn } from '../../protocol/groups/layout.js'
import type { PauseMark } from '../../protocol/liveness/pause-mark.js'
import { clampQuorum, propertiesOf } from '../../protocol/membership/membership.js'
import { WIRE_NEEDED } from '../../wire/versions.js'
import { isOutOfRange, OVERLOADED, outOfRange } from '../1-base/api/refusals.js'
import type { DocumentRequest, Failure, Found, GetRequest, WriteRequest } from '../1-base/api/requests.js'
import type { Counts } from '../1-base/metrics.js'
import { Waits } from '../1-base/waits.js'
import type { VersionNegotiation } from '../2-local/peers/version-negotiation.js'
import type { Replica } from '../2-local/replica/replica.js'
import type { StartupMembers } from '../3-cluster/joining/startup-members.js'
import type { CoordinatedRead, ReadDone, WriteDone } from './coordinated.js'
import { putUpdate } from './documents/update-put.js'
import { Forwarder, type ForwarderDeps } from './forwarder.js'
import type { MergeWriter } from './merge-writer.js'
import { ReadReplicaSelector } from './read-replica-selector.js'
import type { SpareOwners } from './spare-owners.js'
import { isExactUpdate, type RoutingFacts, routeOf } from './write-route.js'
import { WriteRunner, type WriteRunnerDeps } from './write-runner.js'

export interface CoordinatorDeps extends ForwarderDeps, WriteRunnerDeps {
  readonly counts: Pick<Counts, 'coordinatedAsFallback' | 'readsSkipping'> & WriteRunnerDeps['counts']
  /** See ReadReplicaSelectorDeps. */
  readonly steadyMs: number
  hasFrameFor(peer: string): boolean
  readonly replica: Replica
  /** Services that are created after the coordinator. */
  readonly node: WriteRunnerDeps['node'] & {
    readonly peerMonitor: { readonly freshMark: PauseMark }
    readonly startupMembers: StartupMembers
    readonly membershipService: {
      readonly holdsWrites: boolean
      readonly versions: Pick<VersionNegotiation, 'inUse' | 'wireWith'>
    }
  }
}

const NOTHING = new Uint8Array(0)

const JOIN_TIMEOUT: Failure = {
  status: 'error',
  code: 'TIMEOUT',
  message: 'Writes were paused while a node joined the cluster: try again; nothing was written.',
  begun: false,
}
const NO_UPDATE_NAMES: Failure = {
  status: 'error',
  code: 'BAD_PARAM',
  message:
    'An update of a plain key takes a chosen idempotency key only once every member runs 0.12.0 or later; nothing was written.',
}
const NO_CLUSTER: Failure = {
  status: 'error',
  code: 'NOT_READY',
  message: 'This node is no longer in the cluster: ask another; nothing was written.',
}

export class Coordinator {
  readonly forwarder: Forwarder
  /** Writes that wait until a member has joined. */
  readonly waits = new Waits<{ write: CoordinatedWrite; deadlineMs: number; done: WriteDone }>(
    ({ done }, isAborted) => done(isAborted ? NO_CLUSTER : JOIN_TIMEOUT),
  )
  readonly #deps: CoordinatorDeps
  readonly #writes: WriteRunner
  readonly #replicaSelector: ReadReplicaSelector
  readonly #routingFacts: RoutingFacts

  constructor(deps: CoordinatorDeps) {
    this.#deps = deps
    const { peers, membership, steadyMs, counts, replica } = deps
    const holdsHintsFor = (owner: string) => replica.hints.count.hintsFor(owner) > 0
    this.#replicaSelector = new ReadReplicaSelector({
      peers,
      self: membership.self,
      random: deps.random,
      steadyMs,
      counts,
      holdsHintsFor,
      hasFrameFor: deps.hasFrameFor,
    })
    this.#writes = new WriteRunner(deps, this.#replicaSelector)
    this.forwarder = new Forwarder(deps)
    this.#routingFacts = {
      membership,
      isFull: () => this.#isFull,
      holdsWrites: () => this.#holdsWrites,
      isUp: (node) => node === membership.self || peers.isUp(node),
      cannotStore: ({ tombstone }) => (replica.wouldRefuse(tombstone) ?? 'overloaded') !== 'overloaded',
      mayVote: () => deps.promises.mayVote,
      isPassedOver: (write, placement) => this.forwarder.isPassedOver(write, placement),
    }
  }

  get largeWritesWaiting(): number {
    return this.#writes.largeWrites.waiting
  }

  get merges(): MergeWriter {
    return this.#writes.merges
  }

  get spareOwners(): SpareOwners {
    return this.#writes.spareOwners
  }

  get(request: GetRequest, done: ReadDone): void {
    const { deadlineMs } = request
    const { membership } = this.#deps
    const set = propertiesOf(membership, request.bucket)
    const r = request.r ?? this.#defaultOf(set?.r)
    const sloppy = request.sloppy ?? set?.sloppy ?? true
    const rowKey = rowKeyIn(membership, request.bucket, request.key)
    this.read({ rowKey, r, zone: this.zoneFor(r), sloppy, deadlineMs, forwarded: false }, (outcome) =>
      done(asVisible(outcome, this.#deps.clock.wallMs(), set?.newest === true)),
    )
  }

  write(request: WriteRequest, done: WriteDone): void {
    if (request.update !== undefined) return putUpdate(this, request, done)
    const { wallMs, ageMs, operation = NOTHING } = request
    const { membership } = this.#deps
    const set = propertiesOf(membership, request.bucket)
    const newest = set?.newest === true
    const isPut = request.kind === 'put' || request.kind === 'replace'
    const ifUnchanged = request.ifUnchanged === true
    const context = ifUnchanged ? (request.context ?? NOTHING) : request.context
    const mayReplace = context === undefined && (newest || request.kind === 'replace')
    const kind = isPut ? (mayReplace ? 'replace' : 'put') : request.kind
    const expiryMs = request.expiryMs ?? (isPut && set?.ttlMs !== undefined ? wallMs + set.ttlMs : 0)
    const isRetry = ageMs !== undefined && request.context === undefined && kind !== 'put'
    const w = request.w ?? this.#defaultOf(set?.w) ?? 'quorum'
    const answer: WriteDone =
      expiryMs > 0 ? (outcome) => done(outcome.status === 'ok' ? { ...outcome, expiryMs } : outcome) : done
    const write: CoordinatedWrite = {
      rowKey: rowKeyIn(membership, request.bucket, request.key),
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
      context,
      w,
      zone: this.zoneFor(w),
      sloppy: request.sloppy ?? set?.sloppy ?? true,
      returnObject: request.returnObject,
      preferred: request.preferred,
      deadlineMs: request.deadlineMs,
      pauseMark: this.#deps.node.peerMonitor.freshMark,
      forwarded: false,
      isOrdered: request.isOrdered,
      firstSentMs: isRetry ? Math.max(0, wallMs - ageMs) : undefined,
      writtenUpToMs: request.writtenUpToMs,
      content: contentOf(request, kind, request.value),
      keepsExpiry: request.keepsExpiry,
    }
    this.route(
      ifUnchanged
        ? {
            ...write,
            isOrdered: true,
            ifUnchanged,
            mustExist: request.mustExist,
            isRepeat: ageMs !== undefined,
            ageMs,
            preferred: '',
          }
        : write,
      request.returnObject ? (outcome) => answer(asVisible(outcome, wallMs, newest)) : answer,
    )
  }

  changeDocument(request: DocumentRequest, done: WriteDone): void {
    const { change, wallMs, expiryMs, maxValueBytes, ageMs, mustExist, operation = NOTHING } = request
    const { membership } = this.#deps
    const set = propertiesOf(membership, request.bucket)
    const rowKey = rowKeyIn(membership, request.bucket, request.key)
    const placement = this.placement(rowKey)
    const content = contentOf(request, 'change', change)
    const order = {
      change,
      operation,
      content,
      wallMs,
      expiryMs,
      maxValueBytes,
      ageMs,
      mustExist,
      purges: request.purges,
      readContext: request.readContext,
    }
    const w = request.w ?? this.#defaultOf(set?.w) ?? 'quorum'
    const zone = this.zoneFor(w)
    const nearZone = w === 'one' || w === 1 ? this.zoneFor('local') : zone
    this.route(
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
        w,
        zone,
        sloppy: request.sloppy ?? set?.sloppy ?? true,
        returnObject: request.returnObject,
        // Changes that meet at one owner share a write, and leave no versions to join.
        preferred: withinZone(placement, nearZone).owners[0] ?? '',
        deadlineMs: request.deadlineMs,
        pauseMark: this.#deps.node.peerMonitor.freshMark,
        forwarded: false,
        isOrdered: request.isOrdered || change.update?.digest !== undefined,
        isRepeat: ageMs !== undefined,
        order,
        content,
      },
      (outcome) => done(asVisible(outcome, wallMs, set?.newest === true)),
    )
  }

  /** A bucket's R or W. It may be from a time when N was higher. */
  #defaultOf(choice: QuorumChoice | undefined): QuorumChoice | undefined {
    return clampQuorum(choice, this.#deps.membership.ring.n)
  }

  /** For `local`: the zone of the node that the client asked. */
  zoneFor(choice: QuorumChoice | undefined, asked?: string): string | undefined {
    const { ring, self } = this.#deps.membership
    return choice === 'local' ? ring.zones.of(asked ?? self) : undefined
  }

  read(order: CoordinatedRead, done: ReadDone): void {
    const { membership } = this.#deps
    if (isOutOfRange(order.r, order, membership.ring.n)) return done(outOfRange('r', membership.ring.n))
    if (this.#isFull) return done(OVERLOADED)
    const placement = this.placement(order.rowKey)
    const r = quorumOf(order.r, withinZone(placement, order.zone).owners.length)
    // Never forward twice: the sender may know different owners.
    if (placement.owners.includes(membership.self) || order.forwarded)
      return this.#coordinateRead(order, r, placement, done)
    const fallback = order.sloppy ? () => this.#coordinateRead(order, r, placement, done) : undefined
    this.forwarder.read(order, placement, done, fallback)
  }

  #coordinateRead(order: CoordinatedRead, needed: number, placement: Placement, done: ReadDone): void {
    const { conversations, membership, clock } = this.#deps
    const id = conversations.nextId()
    const nowMs = clock.monotonicMs()
    const { rowKey, zone, sloppy, deadlineMs } = order
    const selector = this.#replicaSelector
    const skipped = selector.of(withinZone(placement, zone), needed, nowMs)
    const machine = new ReadMachine({
      id,
      self: membership.self,
      rowKey,
      needed,
      choice: order.r ?? 'quorum',
      zone,
      sloppy,
      placement,
      deadlineMs,
      skipped,
      lateAfterMs: selector.lateAfterMs,
    })
    const answered = (outcome: Found | Failure) => {
      if (skipped.length > 0) selector.took(clock.monotonicMs() - nowMs)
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
    this.#writes.tick()
    this.waits.expire(nowMs)
    if (!this.#holdsWrites) for (const { write, done } of this.waits.take()) this.route(write, done)
  }

  /** Writes wait while a member joins, or until the expected members have arrived. */
  get #holdsWrites(): boolean {
    const { membershipService, startupMembers } = this.#deps.node
    return membershipService.holdsWrites || startupMembers.isTooSmall
  }

  /** A member of 0.11.0 would not keep the chosen name of an update, and exits if it finds one. */
  get #remembersUpdates(): boolean {
    return this.#deps.node.membershipService.versions.inUse.wire >= WIRE_NEEDED.updateNames
  }

  get #isFull(): boolean {
    return (
      this.#deps.conversations.unanswered + this.waits.all.length + this.#writes.changes.waiting >=
      limits.requestsInFlight
    )
  }

  /** Takes a write whose defaults are filled in. */
  route(given: CoordinatedWrite, answer: WriteDone): void {
    const placement = this.placement(given.rowKey)
    const isExact = given.isOrdered && isExactUpdate(given, placement)
    if (given.content !== undefined && (isExact || given.ifUnchanged) && !this.#remembersUpdates) {
      if (given.ifUnchanged && isChosen(given.operation)) return answer(NO_UPDATE_NAMES)
      const order = given.order && { order: { ...given.order, content: undefined } }
      return this.route({ ...given, content: undefined, ...order }, answer)
    }
    const write = isExact ? { ...given, isExact, sloppy: false } : given
    const route = routeOf(write, placement, this.#routingFacts)
    if (typeof route !== 'string') return answer(route)
    const done =
      write.isOrdered && !isExact && !write.forwarded ? markingUnordered(placement, answer) : answer
    switch (route) {
      case 'run':
        return this.#run(write, placement, done)
      case 'hold':
        return void this.waits.add({ write: given, deadlineMs: write.deadlineMs, done: answer })
      case 'relay':
        return this.forwarder.relay(write, placement, done)
      case 'forward':
        return this.forwarder.write(this.forwarder.withOperationId(write), placement, done, undefined)
      case 'forward-or-run': {
        const named = this.forwarder.withOperationId(write)
        return this.forwarder.write(named, placement, done, () => this.#run(named, placement, done))
      }
      case 'earlier-owner-or-run':
        return this.forwarder.toEarlierOwner(write, placement, done, () => this.#run(write, placement, done))
      default:
        route satisfies never
    }
  }

  #run(write: CoordinatedWrite, placement: Placement, done: WriteDone): void {
    this.#writes.run(write, quorumOf(write.w, placement.owners.length), placement, done)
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

/** Marks an ordered write that another node than the first owner has coordinated. The `fastest` of a write is its coordinator. */
function markingUnordered({ owners }: Placement, done: WriteDone): WriteDone {
  return (outcome) =>
    done(outcome.status === 'ok' && outcome.fastest !== owners[0] ? { ...outcome, unordered: true } : outcome)
}
