/** What shows the use of the disks, and compacts them on request. */

import type { MemberProxy } from '../peers/member-proxy.js'
import { Compaction } from '../space/compaction.js'
import { SpaceReports } from '../space/space-reports.js'
import { ClusterUsage } from '../space/usage.js'
import type { Base } from './base.js'
import type { Cluster } from './cluster.js'
import type { Handoff, Repair } from './repair.js'

export function wireSpace(
  base: Base,
  { wireWith, wireInUse }: Cluster,
  { antiEntropy, hintReplay, transfers }: Repair & Handoff,
  memberProxy: MemberProxy,
) {
  const { guard, membership, peers, governor } = base
  const { clock, scheduler, log, engine } = base.ports
  const { replica, coordinator } = base.requests
  const { trees, bucketCounts: counts, wasCompacting } = base.started
  const comparedAgoMs = (peer: string) =>
    antiEntropy.syncTimes.comparedAgoMs(membership.self, peer) ?? Number.MAX_SAFE_INTEGER
  const shared = { clock, scheduler, guard, membership, peers, engineName: engine.name, comparedAgoMs }
  const reports: SpaceReports = new SpaceReports({
    ...shared,
    trees,
    counts,
    memberProxy,
    wireWith,
    hasHintsFor: (peer) => hintReplay.hasHintsFor(peer),
    compaction: () => compaction,
  })
  const compaction = new Compaction(
    {
      ...shared,
      log,
      governor,
      replica,
      coordinator,
      reports,
      cleanup: transfers.cleanup,
      rewrite: () => engine.rewrite?.(),
      setAside: () => base.options.setAside?.() ?? [],
    },
    wasCompacting,
  )
  return { spaceReports: reports, compaction, usage: new ClusterUsage({ ...shared, reports, wireInUse }) }
}
