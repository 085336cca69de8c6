/** What shows the use of the disks, compacts them on request, and builds indexes. */

import type { MemberProxy } from '../../2-local/peers/member-proxy.js'
import type { VersionNegotiation } from '../../2-local/peers/version-negotiation.js'
import { ClusterIndexes } from '../../6-features/indexes/cluster-indexes.js'
import { IndexBuilder } from '../../6-features/indexes/index-builder.js'
import { Compaction } from '../../6-features/space/compaction.js'
import { SpaceReports } from '../../6-features/space/space-reports.js'
import { ClusterUsage } from '../../6-features/space/usage.js'
import type { Base } from './base.js'
import type { Health } from './health.js'
import type { Handoff, Repair } from './repair.js'

export function wireSpace(
  base: Base,
  { antiEntropy, rebuilder, hintReplay, transfers, indexRegister: register }: Repair & Handoff & Health,
  memberProxy: MemberProxy,
  versions: VersionNegotiation,
) {
  const { guard, membership, peers, governor } = base
  const { clock, scheduler, log, engine } = base.ports
  const { replica, coordinator } = base.requests
  const { trees, bucketCounts: counts, wasCompacting } = base.started
  const comparedAgoMs = (peer: string) =>
    antiEntropy.syncTimes.comparedAgoMs(membership.self, peer) ?? Number.MAX_SAFE_INTEGER
  const shared = { clock, scheduler, guard, membership, peers, engineName: engine.name, comparedAgoMs }
  const builder = new IndexBuilder({
    ...base.ports,
    guard,
    membership: base.membership,
    replica,
    rebuilder,
    merges: coordinator.merges,
    governor,
    keyIndexHasGaps: () => antiEntropy.treeStore.indexHasGaps,
    keysByBucket: () =>
      counts.cursor
        ? undefined
        : new Map(counts.tally.buckets(clock.wallMs()).map(({ name, keys }) => [name, keys])),
  })
  const reports: SpaceReports = new SpaceReports({
    ...shared,
    trees,
    counts,
    memberProxy,
    hasHintsFor: (peer) => hintReplay.hasHintsFor(peer),
    compaction: () => compaction,
    indexBuilder: builder,
  })
  const compaction = new Compaction(
    {
      ...shared,
      log,
      governor,
      replica,
      coordinator,
      reports,
      indexBuilder: builder,
      cleanup: transfers.cleanup,
      rewrite: () => engine.rewrite?.(),
      setAside: () => base.options.setAside?.() ?? [],
    },
    wasCompacting,
  )
  const indexes = new ClusterIndexes({ ...shared, register, builder, reports, versions })
  const usage = new ClusterUsage({ ...shared, reports })
  return { spaceReports: reports, compaction, usage, indexes, indexBuilder: builder }
}
