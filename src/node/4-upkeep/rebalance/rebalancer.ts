/**
 * This node's part in rebalancing: it records finished transfers and acknowledged cutovers, and runs cleanup.
 * `PartitionTransfer` picks the exchanges, and anti-entropy carries them out.
 */

import type { Log } from '../../../ports/log.js'
import { CLEANUP_UNITS } from '../../../protocol/background/governor.js'
import { withTransferRecord } from '../../../protocol/membership/moves.js'
import type { ClusterState } from '../../../protocol/membership/state.js'
import {
  departed,
  factsOf,
  movesOf,
  presentMembers,
  removed,
  withMoves,
} from '../../../protocol/membership/state.js'
import { hostOf } from '../../../protocol/membership/table.js'
import { PartitionTransfer } from '../../../protocol/transfer/partition-transfer.js'
import { bytesMoving, ProgressMeter, partitionsMoved, waitsFor } from '../../../protocol/transfer/progress.js'
import type { MoveView } from '../../1-base/api/cluster-view.js'
import { RECORDS } from '../../1-base/records.js'
import type { PeerUnavailable, Service } from '../../1-base/service.js'
import type { LossRegister } from '../losses/loss-register.js'
import { UnreadableRows } from '../repair/unreadable-rows.js'
import type { StreamThrottle } from '../streaming/stream-throttle.js'
import { Cleanup, type CleanupDeps } from './cleanup.js'
import { sizesOf } from './planning.js'

/** Progress is recorded in batches, because each record goes to every member. */
const RECORD_EVERY_MS = 200

interface RebalancerDeps extends CleanupDeps {
  readonly losses: Pick<LossRegister, 'found'>
  readonly log: Log
  offer(state: ClusterState): void
}

export class Rebalancer implements Service {
  readonly task = 'handoff'
  readonly partitionTransfer: PartitionTransfer
  readonly throttle: StreamThrottle
  readonly cleanup: Cleanup
  readonly unreadableRows: UnreadableRows
  readonly #deps: RebalancerDeps
  #recordMs = 0
  /** The number of the latest write barrier. */
  #barrier = 0
  /** Tells whether the writes in flight at the last ring change have finished. Undefined if not waiting for that. */
  #isDrained: (() => boolean) | undefined
  readonly #progressMeter = new ProgressMeter()

  constructor(deps: RebalancerDeps) {
    this.#deps = deps
    const { membership, throttle } = deps
    this.throttle = throttle
    this.partitionTransfer = new PartitionTransfer(
      membership.self,
      (peer) => factsOf(membership.state, peer)?.boot ?? 0,
    )
    this.cleanup = new Cleanup(deps)
    this.unreadableRows = new UnreadableRows(deps)
    this.adopted()
  }

  /** The number of moving partitions. */
  get moving(): number {
    return this.#deps.membership.ring.moving.size
  }

  /** The progress of the latest change. Undefined if no partition is moving. `stalled`: why it stands still. */
  progress(isThere: (member: string) => boolean, stalled: string | undefined): MoveView | undefined {
    const { membership, clock, throttle } = this.#deps
    const { state, ring, self } = membership
    const left = this.moving
    if (left === 0) return undefined
    const { perSecond, leftMs } = this.#progressMeter.pace(clock.monotonicMs(), left)
    const isHere = (member: string) => member === self || isThere(member)
    return {
      partitions: partitionsMoved(state, ring),
      left,
      perSecond,
      stalled,
      leftSeconds: leftMs === undefined || stalled !== undefined ? undefined : leftMs / 1_000,
      rowsSent: throttle.rowsSent,
      bytesSent: throttle.bytesSent,
      ...this.#bytesMoving,
      waitsFor: waitsFor(ring.moving, state.moves?.transfers ?? [], isHere).map(({ member, ...rest }) => {
        return { id: member, name: factsOf(state, member)?.name ?? member, isThere: isHere(member), ...rest }
      }),
    }
  }

  /** Sizes come only from current owners, because a new owner has just part of a partition. */
  get #bytesMoving(): Pick<MoveView, 'bytesMoving' | 'bytesArrived'> {
    const { membership, trees } = this.#deps
    const { ring, self } = membership
    const isWhole = (partition: number) =>
      (ring.moving.get(partition)?.current ?? ring.owners[partition]!).includes(self)
    const { of } = sizesOf(trees, isWhole)
    const here = (partition: number) => (trees.isReady(partition) ? trees.bytesOf(partition) : 0)
    const { all, arrived } = bytesMoving(self, ring.moving, of(1), here)
    return { bytesMoving: all === undefined ? undefined : Math.round(all), bytesArrived: arrived }
  }

  /** True if a partition that this node is to transfer has rows that cannot be read. */
  get hasUnreadableRows(): boolean {
    const { membership, trees } = this.#deps
    return (
      this.partitionTransfer.left > 0 &&
      [...membership.ring.moving.keys()].some((one) => trees.hasUnreadableRows(one))
    )
  }

  get isBusy(): boolean {
    return this.moving > 0 || this.cleanup.isBusy || this.throttle.isWaiting
  }

  adopted(): void {
    const { membership, replica } = this.#deps
    const isNew = this.partitionTransfer.plan(membership.ring, membership.state.moves?.transfers ?? [])
    this.cleanup.rescan()
    if (!isNew) return
    this.#barrier++
    this.#isDrained = replica.submitBarrier()
  }

  away({ kind, to }: PeerUnavailable): void {
    if (kind === 'lost') this.cleanup.handOver.distrust(to)
  }

  tick(nowMs: number): void {
    const { governor, membership, throttle } = this.#deps
    throttle.tick(nowMs)
    this.#progressMeter.sample(nowMs, membership.ring.table.name, this.moving)
    if (this.#isDrained?.() === true) this.#writeBarrier()
    if (nowMs >= this.#recordMs) {
      this.#recordMs = nowMs + RECORD_EVERY_MS
      this.#record()
      this.#leave()
    }
    this.cleanup.tick()
    this.unreadableRows.tick(nowMs, () => governor.take('handoff', CLEANUP_UNITS))
  }

  /** Queues an empty write, which completes after all earlier ones. */
  #writeBarrier(): void {
    const barrier = this.#barrier
    this.#isDrained = undefined
    this.#deps.guard.write([{ type: 'system', name: RECORDS.barrier, value: undefined }], (fault) => {
      if (barrier !== this.#barrier) return
      if (fault === undefined) this.partitionTransfer.drained()
      else this.#isDrained = () => this.#deps.guard.state === 'open'
    })
  }

  #record(): void {
    const { membership, trees, guard, log } = this.#deps
    const { state, ring, self, own } = membership
    if (ring.moving.size === 0 || own.incomplete || !membership.confirmed || guard.state !== 'open') return
    const isFullyReadable = (partition: number) =>
      trees.isReady(partition) && !trees.hasUnreadableRows(partition)
    const { transferred, cutoverAcked } = this.partitionTransfer.due(isFullyReadable)
    if (transferred.size + cutoverAcked.size === 0) return
    const { level, name: table } = ring.table
    const version = { level, table, gone: removed(state) }
    this.#deps.offer(
      withMoves(state, withTransferRecord(movesOf(state), self, version, transferred, cutoverAcked)),
    )
    log.debug('handed-over', { handed: transferred.size, released: cutoverAcked.size })
  }

  /**
   * A member leaves as a whole, and its first process last. So a cancel finds either all processes, or a member that
   * holds nothing any more.
   */
  get #waitsForOwnCores(): boolean {
    const { state, ring, self } = this.#deps.membership
    const host = hostOf(state, self)
    const others = host === self ? presentMembers(state).map(({ id }) => id) : ring.members
    return departed(state).has(host) && others.some((id) => id !== self && hostOf(state, id) === host)
  }

  /** Records that this leaving node has left, once it holds no rows or hints. */
  #leave(): void {
    const { membership, replica } = this.#deps
    const { state, ring, self } = membership
    if (!departed(state).has(self) || ring.members.includes(self) || this.#waitsForOwnCores) return
    if (!this.cleanup.isClean || !replica.hints.isEmpty || !replica.isIdle) return
    const moves = movesOf(state)
    if (moves.left.includes(self)) return
    // It could otherwise still take hints as a fallback before it exits.
    replica.retire()
    this.#deps.offer(withMoves(state, { ...moves, left: [...moves.left, self].sort() }))
  }
}
