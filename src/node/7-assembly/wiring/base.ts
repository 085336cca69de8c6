/** What every group of services builds on: the ports, the membership, the peers and the request path. */

import { limits } from '../../../common/limits.js'
import { Governor } from '../../../protocol/background/governor.js'
import type { Phase } from '../../../protocol/life-cycle.js'
import { Membership } from '../../../protocol/membership/membership.js'
import type { Message } from '../../../wire/messages.js'
import type { ActivitySource } from '../../1-base/api/administration.js'
import type { ClusterView } from '../../1-base/api/cluster-view.js'
import { Bugs } from '../../1-base/bugs.js'
import { newCounts } from '../../1-base/metrics.js'
import type { NodeOptions, NodePorts, StartFailure } from '../../1-base/options.js'
import type { Service } from '../../1-base/service.js'
import type { StorageGuard } from '../../1-base/storage/index.js'
import { Peers } from '../../2-local/peers/peers.js'
import type { Started } from '../../2-local/startup.js'
import { ForeignClusterCheck } from '../../3-cluster/joining/joiner.js'
import { StartupMembers } from '../../3-cluster/joining/startup-members.js'
import type { ClusterClock } from '../../3-cluster/time/cluster-clock.js'
import { ClientOutcomes } from '../../4-upkeep/health/client-outcomes.js'
import type { Episode } from '../../4-upkeep/health/condition-log.js'
import { PlacementWarnings } from '../../4-upkeep/health/placement-warnings.js'
import { ReplicaAnswers } from '../../4-upkeep/health/replica-answers.js'
import { RepairHistory } from '../../4-upkeep/repair/table-repair.js'
import { type NodeServices, RequestPath } from '../../5-requests/request-path.js'

/** The ports within a node, whose clock shows the cluster's time. */
export interface InnerPorts extends NodePorts {
  readonly clock: ClusterClock
}

/** What services report to the running node, and ask of it. */
export interface NodeHooks {
  fatal(failure: StartFailure): void
  coresChanged(names: readonly string[]): void
  /** Why the node is not ready, or is about to stop. */
  unready(): readonly string[]
  isStopping(): boolean
  view(): ClusterView
  activitySource(): ActivitySource | undefined
  /** The load of the main thread in the last seconds. */
  busyPercent(): number
  /** Call at the start of each outside event. Detects process pauses and returns the time. */
  enter(): number
  phase(): Phase
  /** See `LifeCycle.lacksMembership`. */
  lacksMembership(): boolean
  /** True until the node begins to serve. */
  isStarting(): boolean
  /** The cluster has grown since this directory was its only member. */
  lostMembers(): void
  /** Peers know no later run of this data directory. */
  confirmed(): void
  /** A clone has run as this member, or the directory has gone back. */
  reclaim(boot: number): void
}

/** What belongs to the process, and outlasts the start that follows a loss of rows. None of it is derived from rows. */
export function lastingParts(ports: InnerPorts) {
  return {
    counts: newCounts(),
    bugs: new Bugs(ports),
    clientOutcomes: new ClientOutcomes(ports.clock),
    foreignCluster: new ForeignClusterCheck(ports),
    episodes: new Map<string, Episode>(),
    repairHistory: new RepairHistory(),
  }
}

export type Lasting = ReturnType<typeof lastingParts>

export interface Inputs extends Lasting {
  readonly ports: InnerPorts
  readonly guard: StorageGuard
  readonly started: Started
  readonly options: NodeOptions
  readonly hooks: NodeHooks
  /** The number of nodes that have just founded the cluster together. */
  readonly founders: number
}

export type Shared = ReturnType<typeof wireShared>
export type Base = Shared & ReturnType<typeof wireRequests>

export function wireShared(inputs: Inputs) {
  const { ports, started, options, founders } = inputs
  const nowMs = ports.clock.monotonicMs()
  const peers = new Peers()
  const membership = new Membership(started.state, started.own)
  return {
    ...inputs,
    peers,
    membership,
    replicaAnswers: new ReplicaAnswers(peers),
    startupMembers: new StartupMembers(ports.clock, membership, options.awaitMembers, founders),
    placementWarnings: new PlacementWarnings(membership, options.given, ports.log),
    governor: new Governor(nowMs, limits.background),
  }
}

export function wireRequests({ ports, guard, started, options }: Shared, later: NodeServices) {
  const requests = new RequestPath(ports, guard, later, started, options)
  /** Sends a message that expects no answer on the control channel. */
  const send = (to: string, message: Message): void => {
    requests.outbox.post(to, 'control', message)
    requests.wake()
  }
  const serviceConversations: Service = {
    away: (input) => requests.conversations.stepAll(input, ports.clock.monotonicMs(), 'services'),
  }
  return { requests, send, serviceConversations }
}
