/** What brings rows to their owners: hint replay, transfers, anti-entropy, and the repair of a damaged or lost disk. */

import { limits } from '../../../common/limits.js'
import { HintReplay } from '../../2-local/hints/hint-replay.js'
import { PartitionSizes } from '../../4-upkeep/rebalance/partition-sizes.js'
import { Rebalancer } from '../../4-upkeep/rebalance/rebalancer.js'
import { Room } from '../../4-upkeep/rebalance/room.js'
import { Rebuilder } from '../../4-upkeep/repair/rebuilder.js'
import { RefillProgress } from '../../4-upkeep/repair/refill-progress.js'
import { Scrub } from '../../4-upkeep/repair/scrub.js'
import { TableRepair } from '../../4-upkeep/repair/table-repair.js'
import { PageReceiver } from '../../4-upkeep/streaming/page-receiver.js'
import { PageSender, type PageSenderDeps } from '../../4-upkeep/streaming/page-sender.js'
import { AntiEntropy, exchangeSettings } from '../../6-features/anti-entropy/anti-entropy.js'
import { JobMonitor, type JobMonitorDeps } from '../job-monitor.js'
import type { Base } from './base.js'
import type { Atomic } from './clients.js'
import type { Cluster } from './cluster.js'
import type { Health } from './health.js'

export type Handoff = ReturnType<typeof wireHandoff>
export type Repair = ReturnType<typeof wireRepair>

export function wireHandoff(base: Base, { membershipService }: Cluster, { losses }: Health) {
  const { guard, membership, peers, governor } = base
  const { clock, random, log } = base.ports
  const { conversations, coordinator, replica, throttle } = base.requests
  const { trees } = base.started
  const hintReplay = new HintReplay({
    clock,
    random,
    peers,
    membership,
    replica,
    conversations,
    coordinator,
    governor,
    guard,
  })
  const transfers = new Rebalancer({
    clock,
    log,
    losses,
    guard,
    membership,
    conversations,
    replica,
    trees,
    governor,
    throttle,
    offer: (state) => membershipService.offer(state),
  })
  return { hintReplay, transfers }
}

function wirePages(base: Base, repair: Pick<PageSenderDeps, 'copiesFrom' | 'scanFailed'>) {
  const { guard, started, membership, peers, governor } = base
  const { conversations, replica, reads, throttle, outbox, perform, reply } = base.requests
  const shared = { clock: base.ports.clock, guard, membership, governor, ...repair }
  const nextId = () => conversations.nextId()
  const peersAtOnce = exchangeSettings(base.options).atOnce
  const { space, engine } = base.ports
  const { minFreeBytes } = base.options
  const room = new Room({ ...shared, trees: started.trees, space, engineName: engine.name, minFreeBytes })
  return {
    room,
    pageSender: new PageSender({ ...shared, reads, throttle, outbox, reply }),
    pageReceiver: new PageReceiver(
      { ...shared, peers, peersAtOnce, replica, room, nextId, perform },
      started.arrived,
    ),
  }
}

export function wireRepair(
  base: Base,
  { membershipService }: Cluster,
  { adoptions }: Atomic,
  { losses }: Health,
  { hintReplay, transfers }: Handoff,
) {
  const { guard, started, options, membership, peers, governor } = base
  const { clock, random, log, engine } = base.ports
  const { conversations, coordinator, replica, reads, throttle, perform, reply } = base.requests
  const { trees, treeTurn, indexHasGaps } = started
  const canRepair = engine.repair !== undefined
  const isCopying = (member: string): boolean => refillProgress.isCopying(member)
  const history = base.repairHistory
  const tableRepair = new TableRepair({ history, clock, log, guard, membership, peers, canRepair, isCopying })
  const periodMs = options.scrubPeriodMs ?? limits.scrubPeriodMs
  const scrub = new Scrub({ clock, log, guard, governor, periodMs })
  const scanFailed = (peer: string) => tableRepair.holdsUp(peer)
  const copiesFrom = (partition: number) => rebuilder.copies.from(partition)
  const { room, pageSender, pageReceiver } = wirePages(base, { copiesFrom, scanFailed })
  const antiEntropy: AntiEntropy = new AntiEntropy({
    clock,
    random,
    log,
    guard,
    membership,
    conversations,
    replica,
    peers,
    trees,
    treeTurn,
    indexHasGaps,
    governor,
    reads,
    throttle,
    reply,
    perform,
    ...exchangeSettings(options),
    hintReplay,
    partitionTransfer: transfers.partitionTransfer,
    handOver: transfers.cleanup.handOver,
    isDropping: (partition) => transfers.cleanup.isDropping(partition),
    isCopying: (partition) => pageReceiver.isCopying(partition),
    refill: () => rebuilder.refill,
    adoptions,
    scanFailed,
  })
  const rebuilder: Rebuilder = new Rebuilder(
    {
      log,
      guard,
      membership,
      conversations,
      coordinator,
      peers,
      receiver: pageReceiver,
      replica,
      trees,
      awaitsMembers: () => base.hooks.phase() === 'lost',
      mayCompare: () => antiEntropy.mayCompare,
      completed: () => membershipService.describeSelf({ incomplete: false }),
      losses,
      durability: options.durability,
      adoptions,
      revise: () => membershipService.describeSelf({}),
      send: base.send,
    },
    started,
  )
  const working = { pageReceiver, antiEntropy, rebuilder }
  const { jobs, refillProgress, partitionSizes } = wireProgress(base, {
    ...working,
    room,
    transfers,
  })
  return { ...working, jobs, partitionSizes, tableRepair, scrub, refillProgress, pageSender }
}

function wireProgress(base: Base, parts: Omit<JobMonitorDeps, keyof Base | 'log' | 'partitionSizes'>) {
  const { guard, membership, peers, send } = base
  const { clock, log } = base.ports
  const shared = { membership, peers, send, ...parts }
  const partitionSizes = new PartitionSizes({ ...shared, trees: base.started.trees })
  const jobs = new JobMonitor({ ...shared, partitionSizes, log, guard })
  const bytesPulled = () => parts.antiEntropy.counts.bytesPulled
  const isStalled = () => jobs.own.some(({ job }) => job === 'refill')
  return {
    jobs,
    partitionSizes,
    refillProgress: new RefillProgress({ ...shared, clock, bytesPulled, isStalled }),
  }
}
