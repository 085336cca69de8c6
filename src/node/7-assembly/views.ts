/** Builds the reports of a running node: cluster, ring, key placement, health and condition. */

import { isGroupedBucket } from '../../common/groups.js'
import { limits } from '../../common/limits.js'
import type { GroupsJson } from '../../common/status/cluster-json.js'
import { clientAddress } from '../../formats/client-address.js'
import { bucketNameJson } from '../../protocol/atomic/key-space.js'
import { lastBackupOf } from '../../protocol/backups/last-backup.js'
import type { ReplicaAnswer } from '../../protocol/coordinator/explain.js'
import { quorum } from '../../protocol/coordinator/quorum.js'
import { EVERY_BUCKET, isMarked, layoutOf } from '../../protocol/groups/layout.js'
import type { Membership } from '../../protocol/membership/membership.js'
import { digestText } from '../../protocol/membership/ring.js'
import {
  departed,
  factsOf,
  gone,
  isArrival,
  removed,
  successorOf,
  weightAndZone,
} from '../../protocol/membership/state.js'
import { hostsByProcess } from '../../protocol/membership/table.js'
import { speaksOf } from '../../protocol/membership/versions.js'
import { runOf } from '../../protocol/tombstone-gc/history.js'
import type { Explained } from '../1-base/api/administration.js'
import type { ClusterView, Condition, MemberView, RingView } from '../1-base/api/cluster-view.js'
import { cannotStart, misnamedCertificate } from '../4-upkeep/health/placement-warnings.js'
import { partitionsWithoutMajority } from '../4-upkeep/health/quorum-reach.js'
import { isMeasured } from '../4-upkeep/rebalance/room.js'
import { unbuiltIndexes } from '../6-features/indexes/cluster-indexes.js'
import { stuckTransactions } from '../6-features/transactions/stuck.js'
import { unknownBacklogs } from './collect-metrics.js'
import type { NodeParts } from './wiring/parts.js'

export function clusterView(running: NodeParts): ClusterView {
  const { membership, transfers, tombstoneGc } = running
  const { replica } = running.requests
  const { versions } = running.membershipService
  const { history } = tombstoneGc
  const { state, ring, self } = membership
  const statusOf = statuses(membership)
  return {
    clusterId: state.birth.clusterId,
    self,
    n: ring.n,
    r: quorum(ring.n),
    w: quorum(ring.n),
    partitions: ring.partitions,
    ringDigest: digestText(ring.digest),
    indexDigest: running.indexes.digest,
    members: state.facts
      .filter(({ id }) => isJoined(membership, id))
      .map(({ id }) => memberView(running, id, statusOf(id))),
    ...(running.firstToken.locksOut && { hasOpenCallers: true }),
    versions: versions.inUse,
    refused: [...running.identity.conflicts, ...running.membershipService.refusedNodes],
    pendingHints: replica.hints.held.hints,
    tombstones: replica.tombstones.count,
    reapingStoppedBy: tombstoneGc.stoppedBy.map(({ member, reason }) => {
      return { id: member, name: factsOf(state, member)?.name ?? member, reason }
    }),
    transfers: transfers.moving,
    toHandOver: transfers.partitionTransfer.left,
    /** A getter, because it visits every moving partition. */
    get move() {
      return running.jobs.move
    },
    stalls: running.jobs.stalls,
    reapHistory: {
      history: history.name,
      rounds: history.rounds,
      fromFoundation: history.fromFoundation,
      run: runOf(membership.own),
    },
    waitsFor: undefined,
    get condition() {
      return conditionOf(running)
    },
  }
}

function isJoined({ state }: Membership, id: string): boolean {
  return (
    hostsByProcess(state.changes).has(id) || state.changes.some((one) => isArrival(one) && one.member === id)
  )
}

/** `joining`: nothing is read from it yet, as its rows are still on their way. */
function statuses({ state, ring }: Membership): (id: string) => MemberView['status'] {
  const [away, leaving] = [gone(state), departed(state)]
  const isRead = (id: string) => ring.owners.some((owners) => owners.includes(id))
  return (id) => {
    if (away.has(id)) return 'removed'
    if (leaving.has(id)) return 'leaving'
    return ring.moving.size > 0 && !isRead(id) ? 'joining' : 'member'
  }
}

function memberView(running: NodeParts, id: string, status: MemberView['status']): MemberView {
  const { membership, peers, refillProgress, ports } = running
  const facts = factsOf(membership.state, id)!
  const { weight, zone } = weightAndZone(membership.state, id)
  const { name, peerAddress, incomplete } = facts
  const successor = successorOf(membership.state, id)
  const isSelf = id === membership.self
  const nowMs = ports.clock.monotonicMs()
  const heardMs = isSelf ? nowMs : peers.heardMs(id)
  const absence = peers.absenceOf(id)
  return {
    id,
    name,
    ...clientAddress(facts.address),
    peerAddress,
    zone,
    weight,
    // After a start, this node knows of a loss before its record in the membership does.
    incomplete: incomplete || (isSelf && membership.own.incomplete),
    refill: refillProgress.of(id),
    liveness: isSelf ? 'self' : peers.stateOf(id),
    silentSeconds: heardMs === undefined ? undefined : Math.round((nowMs - heardMs) / 1_000),
    ...(absence && { absence }),
    status,
    ...(hasJustJoined(running, id, status) && { isNew: true }),
    ...(status === 'removed' && !removed(membership.state).includes(id) && { hasLeft: true }),
    replacedBy:
      successor === undefined ? undefined : (factsOf(membership.state, successor)?.name ?? successor),
    speaks: speaksOf(facts),
  }
}

/** Several rounds of gossip and of dialling. */
const NEW_MS = 15_000

/** A replacement may start long after its place was reserved, and may own a small one before it is ready. */
function hasJustJoined(
  { membership, restarts, ports }: NodeParts,
  id: string,
  status: MemberView['status'],
): boolean {
  if (status !== 'joining' && status !== 'member') return false
  const join = membership.state.changes.find((one) =>
    isArrival(one) ? one.member === id : one.cores?.includes(id),
  )
  if (status === 'member' && join?.kind !== 'replace') return false
  const isRecent = (ms?: number) => ms !== undefined && Math.abs(ports.clock.wallMs() - ms) < NEW_MS
  return isRecent(join?.atMs) || isRecent(restarts.firstStartMs(id))
}

/** One that has been emptied needs no attention. */
function ungroupedBuckets({ membership, started, ports }: NodeParts): GroupsJson['ungrouped'] {
  const layout = layoutOf(membership.state)
  if (layout.ungrouped.size === 0) return []
  if (layout.ungrouped.has(EVERY_BUCKET)) return [{ name: { bucket: '', atomic: false } }]
  return started.bucketCounts.tally
    .buckets(ports.clock.wallMs())
    .flatMap(({ name }) => (isGroupedBucket(name) ? [Buffer.from(name, 'latin1')] : []))
    .flatMap((bucket) => (isMarked(layout, bucket) ? { name: bucketNameJson(bucket) } : []))
}

export function ringView({ state, ring }: Membership): RingView {
  const index = new Map(ring.members.map((id, i) => [id, i]))
  return {
    partitions: ring.partitions,
    n: ring.n,
    ringDigest: digestText(ring.digest),
    members: ring.members.map((id) => ({
      id,
      name: factsOf(state, id)?.name ?? id,
      ...clientAddress(factsOf(state, id)?.address ?? ''),
    })),
    owners: ring.owners.map((owners) => owners.map((id) => index.get(id)!)),
  }
}

/** Captures a key's placement now. The returned function adds the replicas' answers. */
export function explainPlacement(
  { ring, state }: Membership,
  rowKey: Uint8Array,
): (hash: bigint, answers: readonly ReplicaAnswer[]) => Explained {
  const nameOf = (id: string) => factsOf(state, id)?.name ?? id
  const owners = ring.ownersOf(rowKey)
  const preferenceList = ring.preferenceList(rowKey).map((nodeId) => {
    return { nodeId, name: nameOf(nodeId), zone: ring.zones.of(nodeId), owner: owners.includes(nodeId) }
  })
  const partition = ring.partitionOf(rowKey)
  return (hash, answers) => {
    const replicas = answers.map((answer) => ({ ...answer, name: nameOf(answer.nodeId) }))
    return { status: 'ok', partition, hash, preferenceList, replicas }
  }
}

function expiryOf({ expiryBacklog, membership, tombstoneGc }: NodeParts): Condition['expiry'] {
  if (!expiryBacklog.isUsed) return undefined
  const { keys, bytes, stoppedBy, growthBytesPerSecond } = expiryBacklog
  const leftOut = tombstoneGc.counts.expired > 0 ? expiryBacklog.leftOut : []
  const nameOf = (member: string) => factsOf(membership.state, member)?.name ?? member
  return {
    keys,
    bytes,
    waitsFor: stoppedBy.map(({ member, reason }) => ({ name: nameOf(member), reason })),
    leftOut: leftOut.map(({ member, reason }) => ({ name: nameOf(member), reason })),
    growthBytesPerHour: Math.round(growthBytesPerSecond * 3_600),
  }
}

function certificateCondition({ certificate }: NodeParts['ports']) {
  return {
    hasClusterCa: certificate?.isIssued === true,
    certificateEndsMs: certificate?.endsMs,
    clientAuthoritiesEndMs: certificate?.clientAuthoritiesEndMs,
    certificateWarningMs: certificate?.warningMs,
    clientAuthoritiesWarningMs: certificate?.clientAuthoritiesWarningMs,
  }
}

function conditionOf(running: NodeParts): Condition {
  const { guard, ports, options, trends } = running
  const { build = '', exposure = [], hintBytes = limits.hintBytes, minFreeBytes } = options
  const { stats } = guard
  return {
    build,
    wallMs: ports.clock.hostMs(),
    time: ports.clock.report,
    reasons: running.hooks.unready(),
    unsettled: running.settling.reasons,
    knownElsewhere: running.foreignCluster.warning,
    exposure,
    requiresAuth: running.openMembers.requiresAuth,
    unmerged: options.unmerged?.('second-cluster') ?? [],
    unmergedSnapshots: options.unmerged?.('snapshot') ?? [],
    unmergedCopies: options.unmerged?.('old-copy') ?? [],
    placement: [
      ...running.placementWarnings.found,
      ...misnamedCertificate(options.name, ports.certificate?.lacksHost),
      ...cannotStart(options.name, ports.nextStart?.fault),
    ],
    isCheckingFiles: ports.nextStart?.isLate || undefined,
    storage: {
      state: guard.state,
      stalledSeconds: Math.round(guard.stalledMs / 1_000),
      stalledIn: guard.stalledMs > 0 ? guard.stalledIn : undefined,
      unmeasured: guard.unmeasured,
      slowMs: running.slowDisk.commitMs,
      tablesDamaged: stats.tablesDamaged,
      rowsDamaged: stats.rowsDamaged,
      fences: stats.fences,
      freeBytes: isMeasured(stats.freeBytes) ? stats.freeBytes : undefined,
      floorBytes: minFreeBytes,
      isFull: guard.refusal(false) === 'full',
      shrinking: trends.freeSpace.shrinking,
      tables: running.scrub.report,
    },
    hints: {
      bytes: running.requests.replica.hints.held.bytes,
      limitBytes: hintBytes,
      stillSeconds: trends.hintsStillSeconds,
    },
    unknownBacklogs: unknownBacklogs(running),
    reapingStillSeconds: trends.gcStillSeconds,
    expiry: expiryOf(running),
    comparedSeconds: Math.round(running.antiEntropy.syncTimes.oldestAgeSeconds()),
    inTheClear: ports.network.inTheClear?.() ?? [],
    ...certificateCondition(ports),
    keys: ports.keyIds?.(),
    tokens: running.tokenMonitor.report(),
    memoryShortage: running.options.memory?.shortage,
    means: ports.host?.resources(),
    busyPercent: trends.busy.percent,
    clients: running.clientOutcomes.failing,
    hotSpot: running.activity.publicHotSpot,
    floods: running.clientOutcomes.floods,
    shortages: running.clientOutcomes.shortages.map((one) => ({
      ...one,
      heaviest: one.heaviest ?? undefined,
    })),
    unanswered: running.replicaAnswers.unanswered,
    poorLinks: running.poorLinks.found,
    sickness: running.sickness.report,
    restarts: running.restarts.recent,
    losses: running.losses.open,
    unsyncedLoss: running.losses.unsynced,
    majorityLoss: running.losses.majority,
    withoutMajority: partitionsWithoutMajority(running.membership, running.peers),
    atomic: running.atomicAvailability.report,
    stuckTransactions: stuckTransactions(running.sweeper.open, ports.clock.monotonicMs()),
    lastBackup: lastBackupOf(running.membership.state),
    pace: { ...running.pace.inEffect, ...running.governor.moving, transferRate: options.transferRate },
    groups: { large: running.largeGroups.found, ungrouped: ungroupedBuckets(running) },
    unbuiltIndexes: unbuiltIndexes(running.indexBuilder.reports),
  }
}
