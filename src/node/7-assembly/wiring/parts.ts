/**
 * Creates the parts of a running node, group by group, and states the order in which its services get events.
 *
 * To add a service, create it in the `wire…` function of its group, return it, and list it in `inEventOrder`.
 * A group takes the earlier groups that it needs as arguments, so the compiler refuses a wrong order of creation.
 */

import { type Service, Services } from '../../1-base/service.js'
import { ConditionLog } from '../../4-upkeep/health/condition-log.js'
import { Trends } from '../trends.js'
import { wireBackups } from './backups.js'
import { type Base, type Inputs, wireRequests, wireShared } from './base.js'
import { type Atomic, type Settings, wireAtomic, wireListing, wireSettings } from './clients.js'
import { type Cluster, type Identity, wireIdentity, wireMembership } from './cluster.js'
import { textsOf, troublesOf } from './conditions.js'
import { type Gc, wireGc } from './gc.js'
import { type Health, wireHealth, wireSettling } from './health.js'
import { type Handoff, type Repair, wireHandoff, wireRepair } from './repair.js'
import { wireWatches } from './watches.js'

export interface NodeParts
  extends Base,
    Cluster,
    Identity,
    Settings,
    Atomic,
    ReturnType<typeof wireListing>,
    Health,
    Handoff,
    Repair,
    ReturnType<typeof wireSettling>,
    Gc,
    ReturnType<typeof wireBackups>,
    ReturnType<typeof wireWatches> {
  readonly trends: Trends
  readonly services: Services
}

export function wireNode(inputs: Inputs): Readonly<NodeParts> {
  const shared = wireShared(inputs)
  // The parts that earlier ones call, from callbacks only. To read one too early throws, and names its group.
  // biome-ignore format: one row a part
  const later = {
    ...shared,
    get peerMonitor(): Cluster['peerMonitor'] { return cluster.peerMonitor },
    get membershipService(): Cluster['membershipService'] { return cluster.membershipService },
    get identity(): Identity['identity'] { return identity.identity },
    get progress(): Identity['progress'] { return identity.progress },
    get rebuilder(): Repair['rebuilder'] { return repair.rebuilder },
    get listing(): NodeParts['listing'] { return listing.listing },
    get jobs(): Repair['jobs'] { return repair.jobs },
    get prunable(): Gc['prunable'] { return gc.prunable },
    get tombstoneGc(): Gc['tombstoneGc'] { return gc.tombstoneGc },
    get watches(): NodeParts['watches'] { return parts.watches },
    get services(): Services { return services },
  }
  const base = { ...shared, ...wireRequests(shared, later) }
  const cluster = wireMembership(base, later)
  const identity = wireIdentity(base, cluster)
  const settings = wireSettings(base, cluster)
  const atomic = wireAtomic(base, cluster, later)
  const listing = wireListing(base, cluster, atomic)
  const health = wireHealth(base, cluster, settings)
  const handoff = wireHandoff(base, cluster, health)
  const repair = wireRepair(base, cluster, atomic, health, handoff)
  const conditions = (column: 'damage' | 'symptom'): string[] => textsOf(column, parts)
  const settling = wireSettling(base, health, { ...handoff, ...repair }, conditions)
  const gc = wireGc(base, identity, atomic, handoff, later)
  const backups = wireBackups(
    base,
    cluster,
    { ...atomic, ...settings, ...listing },
    { ...repair, ...handoff, ...health },
    gc,
  )
  const parts = {
    ...base,
    ...cluster,
    ...identity,
    ...settings,
    ...atomic,
    ...listing,
    ...health,
    ...handoff,
    ...repair,
    ...settling,
    ...gc,
    ...backups,
    ...wireWatches(base, atomic, repair, { ...listing, ...backups }),
  }
  const services = new Services(inputs.guard.slices, inEventOrder(parts))
  return { ...parts, services, trends: new Trends(parts) }
}

/**
 * Services get each tick and event in this order. A comment marks each place that is known to matter. Any change of
 * the order gives each seed of the simulator another history.
 */
function inEventOrder(parts: Omit<NodeParts, 'services' | 'trends'>): Service[] {
  return [
    // First, so that the others know whether to keep waiting for a peer.
    parts.peerMonitor,
    parts.healthProbes,
    // Before those whose measurements a pause spoils.
    parts.sickness,
    parts.clocks,
    parts.diskStalls,
    parts.slowDisk,
    parts.poorLinks,
    parts.scrub,
    parts.tableRepair,
    // Before those that write when the storage reopens, so that no row overtakes its record.
    parts.indexBuilder,
    parts.requests.inFlight,
    ...[parts.listing, parts.keyLister],
    parts.buckets,
    parts.tokens,
    parts.tokenMonitor.lastUses,
    parts.clientOutcomes,
    parts.replicaAnswers,
    parts.restarts,
    parts.placementWarnings,
    parts.atomicAvailability,
    parts.losses,
    parts.register,
    parts.indexRegister,
    parts.pace,
    parts.secondCopy,
    parts.memberProxy,
    ...[parts.openMembers, parts.firstToken, parts.hostTokens],
    parts.identity,
    parts.progress,
    parts.rollback,
    parts.membershipService,
    parts.prunable,
    parts.adoptions,
    // Before the atomic keys, so that the end of a run stops them before it fails their steps.
    ...[parts.transactions, parts.sweeper, parts.atomicKeys],
    parts.rebuilder,
    // After the rebuilder, whose plan it follows.
    parts.pageReceiver,
    parts.pageSender,
    parts.refillProgress,
    // These two share one rate limit, and hints have priority.
    parts.hintReplay,
    parts.transfers,
    // After transfers, because it runs the comparisons that they plan.
    parts.antiEntropy,
    parts.jobs,
    parts.partitionSizes,
    parts.tombstoneGc,
    // After tombstone GC, whose round would take the failure of this node's flush for this node's fault.
    parts.serviceConversations,
    parts.expiryBacklog,
    parts.settling,
    parts.readiness,
    new ConditionLog(parts, () => troublesOf(parts)),
    parts.backups,
    parts.spaceReports,
    parts.compaction,
    parts.publisher,
    parts.watchReads,
    ...[parts.watches, parts.windows],
    // After the watches, which must know the placement of the writes that it lets go.
    parts.groups,
    parts.largeGroups,
    // Last, so that deferred requests resume after all others have handled the event.
    parts.requests.deferred,
  ]
}
