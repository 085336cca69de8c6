/**
 * Creates the parts of a running node, group by group, and states the order in which its services get events.
 *
 * To add a service, create it in the `wire…` function of its group, return it, and list it in `inEventOrder`.
 * A group takes the earlier groups that it needs as arguments, so the compiler refuses a wrong order of creation.
 */

import { type Service, Services } from '../service.js'
import { Trends } from '../trends.js'
import { wireBackups } from './backups.js'
import { type Base, type Inputs, wireRequests, wireShared } from './base.js'
import { type Atomic, type Settings, wireAtomic, wireListing, wireSettings } from './clients.js'
import { type Cluster, type Identity, wireIdentity, wireMembership } from './cluster.js'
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
  // Filled as the groups are created. A group that calls a later part gets this as `later`, and reads it in
  // callbacks only.
  const parts = {} as NodeParts
  const add = <Group extends Partial<NodeParts>>(group: Group): Group => {
    Object.assign(parts, group)
    return group
  }
  const shared = add(wireShared(inputs))
  const base = { ...shared, ...add(wireRequests(shared, parts)) }
  const cluster = add(wireMembership(base, parts))
  const identity = add(wireIdentity(base, cluster))
  const settings = add(wireSettings(base, cluster))
  const atomic = add(wireAtomic(base, cluster, parts))
  add(wireListing(base, cluster, atomic))
  const health = add(wireHealth(base, cluster, settings))
  const handoff = add(wireHandoff(base, cluster))
  const repair = add(wireRepair(base, cluster, atomic, health, handoff))
  add(wireSettling(base, cluster, handoff.hintReplay, repair.rebuilder))
  const gc = add(wireGc(base, cluster, identity, atomic, parts))
  add(wireBackups(base, cluster, atomic, repair, gc))
  add(wireWatches(base, cluster, atomic, repair))
  add({ trends: new Trends(parts), services: new Services(inputs.guard.slices, inEventOrder(parts)) })
  return parts
}

/**
 * Services get each tick and event in this order. A comment marks each place that is known to matter. Any change of
 * the order gives each seed of the simulator another history.
 */
function inEventOrder(parts: NodeParts): Service[] {
  return [
    // First, so that the others know whether to keep waiting for a peer.
    parts.peerMonitor,
    parts.clocks,
    parts.diskStalls,
    parts.tableRepair,
    parts.requests.inFlight,
    parts.listing,
    parts.bucketNames,
    parts.keyLister,
    parts.buckets,
    parts.tokens,
    parts.clientOutcomes,
    parts.replicaAnswers,
    parts.restarts,
    parts.placementWarnings,
    parts.atomicAvailability,
    parts.losses,
    parts.register,
    parts.pace,
    parts.secondCopy,
    parts.memberProxy,
    parts.identity,
    parts.progress,
    parts.rollback,
    parts.membershipService,
    parts.prunable,
    parts.adoptions,
    parts.atomicKeys,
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
    parts.tombstoneGc,
    parts.expiryBacklog,
    parts.settling,
    parts.backups,
    parts.spaceReports,
    parts.publisher,
    parts.watchReads,
    parts.watches,
    // Last, so that deferred requests resume after all others have handled the event.
    parts.requests.deferred,
  ]
}
