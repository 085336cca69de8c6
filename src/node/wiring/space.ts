/** What shows the use of the disks. */

import type { MemberProxy } from '../peers/member-proxy.js'
import { SpaceReports } from '../space/space-reports.js'
import { ClusterUsage } from '../space/usage.js'
import type { Base } from './base.js'
import type { Cluster } from './cluster.js'

export function wireSpace(base: Base, { wireWith }: Cluster, memberProxy: MemberProxy) {
  const { guard, membership, peers } = base
  const { clock, scheduler, engine } = base.ports
  const { trees, bucketCounts: counts } = base.started
  const shared = { clock, scheduler, guard, membership, peers, engineName: engine.name }
  const reports: SpaceReports = new SpaceReports({ ...shared, trees, counts, memberProxy, wireWith })
  return { spaceReports: reports, usage: new ClusterUsage({ ...shared, reports }) }
}
