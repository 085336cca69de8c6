/**
 * Finds the moves, refills and cleanups of this node that stand still, and why. It tells its peers of them and of its
 * room, and keeps what they tell, so that any node can show a stall and check a change. Nothing is saved or passed on.
 */

import { hostName } from '../../common/core-names.js'
import { limits } from '../../common/limits.js'
import type { StallJson } from '../../common/status/cluster-json.js'
import { stallCauses } from '../../common/status/stall-causes.js'
import type { Log } from '../../ports/log.js'
import type { Membership } from '../../protocol/membership/membership.js'
import { type ClusterState, factsOf } from '../../protocol/membership/state.js'
import type { Table } from '../../protocol/membership/table.js'
import { waitsFor } from '../../protocol/transfer/progress.js'
import type { JobReport, Obstacle, Stall } from '../../wire/standing.js'
import type { MoveView } from '../1-base/api/cluster-view.js'
import { PeerReports } from '../1-base/peer-reports.js'
import type { MessageHandlers, Service } from '../1-base/service.js'
import type { StorageGuard } from '../1-base/storage/index.js'
import type { Peers } from '../2-local/peers/peers.js'
import type { PartitionSizes } from '../4-upkeep/rebalance/partition-sizes.js'
import type { Rebalancer } from '../4-upkeep/rebalance/rebalancer.js'
import type { Demand, Room } from '../4-upkeep/rebalance/room.js'
import type { Rebuilder } from '../4-upkeep/repair/rebuilder.js'
import type { PageReceiver } from '../4-upkeep/streaming/page-receiver.js'
import type { AntiEntropy, Requester } from '../6-features/anti-entropy/anti-entropy.js'

/** Large clusters look less often, so that a node sends at most a hundred reports a second. */
const LOOK_EVERY_MS = 500
const LOOK_EVERY_MS_PER_PEER = 10
/** Room is told again when it has changed by this share. */
const ROOM_STEP = 1 / 32

/** An obstacle counts once it has lasted this long: longer than a restart, or than a few timeouts. */
const PATIENCE_MS: Readonly<Record<Obstacle['reason'], number>> = {
  'no-room': 2_000,
  unreachable: 10_000,
  disk: 10_000,
  refilling: 30_000,
  unreadable: 30_000,
  silent: 30_000,
}

export interface JobMonitorDeps {
  readonly log: Log
  readonly guard: StorageGuard
  readonly membership: Membership
  readonly peers: Peers
  readonly room: Room
  readonly partitionSizes: Pick<PartitionSizes, 'large'>
  readonly transfers: Rebalancer
  readonly pageReceiver: PageReceiver
  readonly antiEntropy: AntiEntropy
  readonly rebuilder: Rebuilder
  send(to: string, message: JobReport): void
}

export class JobMonitor implements Service {
  readonly handlers: MessageHandlers = {
    jobReport: (from, report) =>
      this.peerReports.hear(from, { ...report, stalls: report.stalls.slice(0, limits.stallsReported) }),
  }
  readonly peerReports = new PeerReports<JobReport>(
    (to, report) => this.#deps.send(to, report),
    (told, { stalls, roomBytes }) =>
      told.stalls === stalls && Math.abs(roomBytes - told.roomBytes) <= ROOM_STEP * told.roomBytes,
  )
  /** This node's jobs that stand still. */
  own: readonly Stall[] = []
  readonly #deps: JobMonitorDeps
  /** By job and member: since when it has been an obstacle. */
  #sinceMs = new Map<string, number>()
  #lookAtMs = 0
  #pagesStored = 0
  #table: Table

  constructor(deps: JobMonitorDeps) {
    this.#deps = deps
    this.#table = deps.membership.ring.table
  }

  /** The stalls of this node and its peers, each once. */
  get stalls(): (Omit<StallJson, 'of'> & { readonly of: string | undefined })[] {
    const { state, ring, self } = this.#deps.membership
    const nameOf = (id: string) => hostName(factsOf(state, id)?.name ?? id)
    const all = [[self, { stalls: this.own }] as const, ...this.peerReports.heard].flatMap(
      ([id, { stalls }]) =>
        stalls
          .filter(({ job }) => job !== 'move' || ring.moving.size > 0)
          .map(({ job, member, reason }) => {
            return { job, of: job === 'move' ? undefined : nameOf(id), waitsFor: nameOf(member), reason }
          }),
    )
    const byText = new Map(all.map((stall) => [JSON.stringify(stall), stall]))
    return [...byText.keys()].sort().map((text) => byText.get(text)!)
  }

  /** Undefined if no partition is moving. */
  get move(): MoveView | undefined {
    const { transfers, peers } = this.#deps
    const causes = stallCauses(this.stalls.filter(({ job }) => job === 'move'))
    return transfers.progress((peer) => peers.isUp(peer), causes || undefined)
  }

  /** The names of the members because of which the move stands still. */
  get moveBlockers(): readonly string[] {
    return this.stalls.flatMap(({ job, waitsFor }) => (job === 'move' ? waitsFor : []))
  }

  demandsOf(after: ClusterState): Demand[] {
    const { room, membership } = this.#deps
    return room.demandsOf(
      after,
      (id) => (id === membership.self ? room.bytes : this.peerReports.heard.get(id)?.roomBytes),
      this.#deps.partitionSizes.large,
    )
  }

  /** A new change gets its own time, so that changes still go one at a time. */
  adopted(): void {
    const { table } = this.#deps.membership.ring
    if (table.name === this.#table.name) return
    this.#table = table
    this.#sinceMs.clear()
    this.own = []
    this.#lookAtMs = 0
  }

  tick(nowMs: number): void {
    const { peers, room } = this.#deps
    if (nowMs < this.#lookAtMs) return
    this.#lookAtMs = nowMs + Math.max(LOOK_EVERY_MS, peers.ids.length * LOOK_EVERY_MS_PER_PEER)
    room.measure()
    this.#look(nowMs)
    const report = { type: 'jobReport', id: 0, roomBytes: room.bytes, stalls: this.own } as const
    for (const peer of peers.ids) this.peerReports.tell(peer, report)
  }

  #look(nowMs: number): void {
    const { transfers, pageReceiver, membership, log } = this.#deps
    const jobs = [
      ['move', this.#ofMove(nowMs)],
      ['refill', this.#ofRefill(nowMs)],
      ['cleanup', this.#ofExchanges(transfers.cleanup.handOver, nowMs)],
    ] as const
    this.#pagesStored = pageReceiver.pagesStored
    const before = this.#sinceMs
    this.#sinceMs = new Map()
    const stalls: Stall[] = []
    for (const [job, obstacles] of jobs)
      for (const { member, reason } of obstacles) {
        const key = `${job} ${member}`
        if (this.#sinceMs.has(key)) continue
        const sinceMs = before.get(key) ?? nowMs
        this.#sinceMs.set(key, sinceMs)
        if (nowMs - sinceMs >= PATIENCE_MS[reason] && stalls.length < limits.stallsReported)
          stalls.push({ job, member, reason })
      }
    if (JSON.stringify(stalls) === JSON.stringify(this.own)) return
    for (const { job, member, reason } of stalls)
      if (!this.own.some((one) => one.job === job && one.member === member))
        log.warn('job-stalled', { job, waitsFor: factsOf(membership.state, member)?.name ?? member, reason })
    this.own = stalls
  }

  #ofMove(nowMs: number): Obstacle[] {
    const { membership, transfers, pageReceiver } = this.#deps
    const { ring, self: member, own, state, latest } = membership
    // With a disk that hangs, this node cannot even save the change that began the move.
    if (ring.moving.size === 0 && latest.changes.length === state.changes.length) return []
    const gives = transfers.partitionTransfer.left > 0
    if (this.#hasDiskTrouble)
      return gives || pageReceiver.isBusy || membership.isAdopting ? [{ member, reason: 'disk' }] : []
    if (own.incomplete) return gives ? [{ member, reason: 'refilling' }] : []
    return [
      ...this.#unreachable(),
      ...(pageReceiver.isPaused ? [{ member, reason: 'no-room' } as const] : this.#ofCopy()),
      ...(transfers.hasUnreadableRows ? [{ member, reason: 'unreadable' } as const] : []),
      ...this.#ofExchanges(transfers.partitionTransfer, nowMs),
    ]
  }

  /** A refill goes on as long as one of the other owners serves it. */
  #ofRefill(nowMs: number): Obstacle[] {
    const { rebuilder, guard, membership } = this.#deps
    const { refill, isBusy } = rebuilder
    if (!isBusy) return []
    if (guard.refusal(false) === 'full') return [{ member: membership.self, reason: 'no-room' }]
    if (this.#hasDiskTrouble) return [{ member: membership.self, reason: 'disk' }]
    if (refill === undefined) return this.#ofCopy()
    const obstacles = this.#ofExchanges(refill, nowMs)
    return obstacles.length === refill.awaited.length ? obstacles : []
  }

  get #hasDiskTrouble(): boolean {
    const { guard } = this.#deps
    return guard.state !== 'open' || guard.stalledMs > 0
  }

  #unreachable(): Obstacle[] {
    const { membership, peers } = this.#deps
    const { ring, state, self } = membership
    const isThere = (id: string) => id === self || peers.isUp(id)
    if (ring.members.every(isThere)) return []
    return waitsFor(ring.moving, state.moves?.transfers ?? [], isThere)
      .filter(({ member }) => !isThere(member))
      .map(({ member }) => ({ member, reason: 'unreachable' }))
  }

  #ofCopy(): Obstacle[] {
    const { pageReceiver, peers } = this.#deps
    if (pageReceiver.pagesStored > this.#pagesStored) return []
    return pageReceiver.awaited.map((member) => ({
      member,
      reason: peers.isUp(member) ? 'silent' : 'unreachable',
    }))
  }

  #ofExchanges(requester: Requester, nowMs: number): Obstacle[] {
    const { antiEntropy, peers, membership } = this.#deps
    return requester.awaited.flatMap((member): Obstacle | [] => {
      if (!peers.isUp(member)) return { member, reason: 'unreachable' }
      const obstacle = antiEntropy.obstacleOf(requester, member, nowMs)
      const isRefilled = obstacle?.member === member && factsOf(membership.state, member)?.incomplete === true
      return isRefilled ? { member, reason: 'refilling' } : (obstacle ?? [])
    })
  }
}
