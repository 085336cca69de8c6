/** How a node is, as only it can say: for whoever looks for trouble in the whole cluster. */
import { limits } from '../limits.js'
import type { Condition } from './cluster-view.js'
import type { NodeOptions, NodePorts } from './options.js'
import type { RunningNode } from './running.js'
import type { StorageGuard } from './storage/index.js'

interface Parts extends Pick<Condition, 'reasons' | 'knownElsewhere'> {
  readonly running: RunningNode
  readonly guard: StorageGuard
  readonly ports: Pick<NodePorts, 'clock' | 'machine' | 'certificate' | 'network'>
  readonly options: Pick<NodeOptions, 'build' | 'exposure' | 'hintBytes' | 'freeSpaceFloorBytes'>
}

export function conditionOf(parts: Parts): Condition {
  const { running, guard, ports, options, reasons, knownElsewhere } = parts
  const { trends } = running
  const { build = '', exposure = [], hintBytes = limits.hintBytes, freeSpaceFloorBytes } = options
  const { stats } = guard
  return {
    build,
    wallMs: ports.clock.wallMs(),
    reasons,
    knownElsewhere,
    exposure,
    storage: {
      state: guard.state,
      stalledSeconds: Math.round(guard.stalledMs / 1_000),
      tablesDamaged: stats.tablesDamaged,
      rowsDamaged: stats.rowsDamaged,
      fences: stats.fences,
      freeBytes: stats.freeBytes < 0 ? undefined : stats.freeBytes,
      floorBytes: freeSpaceFloorBytes,
      shrinking: trends.room.shrinking,
    },
    hints: {
      bytes: running.requests.replica.hints.count.bytes,
      limitBytes: hintBytes,
      stillSeconds: trends.hintsStillSeconds,
    },
    reapingStillSeconds: trends.reapingStillSeconds,
    comparedSeconds: Math.round(running.entropy.alike.oldestAgeSeconds()),
    inTheClear: ports.network.inTheClear?.() ?? [],
    certificateEndsMs: ports.certificate?.endsMs,
    clientAuthoritiesEndMs: ports.certificate?.clientAuthoritiesEndMs,
    means: ports.machine?.means(),
    busyPercent: trends.busy.percent,
  }
}
