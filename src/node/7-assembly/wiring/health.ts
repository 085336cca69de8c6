/** What the node observes about itself and its cluster, for the doctor, the alerts and `/health/settled`. */

import { isSlowBeside } from '../../../common/health-judge.js'
import { floorAfterLoss, floorOf } from '../../../protocol/atomic/floor.js'
import { withNextEra } from '../../../protocol/updates/ballots.js'
import type { HintReplay } from '../../2-local/hints/hint-replay.js'
import { DiskStallMonitor } from '../../2-local/replica/disk-stall-monitor.js'
import { SecondCopy } from '../../3-cluster/identity/second-copy.js'
import { PaceService } from '../../3-cluster/membership/pace-service.js'
import { REGISTERS, RegisterService } from '../../3-cluster/membership/register-service.js'
import { ClockComparison } from '../../3-cluster/time/clock-comparison.js'
import { AtomicAvailability } from '../../4-upkeep/health/atomic-availability.js'
import { HealthProbes } from '../../4-upkeep/health/health-probes.js'
import { PoorLinks } from '../../4-upkeep/health/poor-links.js'
import { isInMinority } from '../../4-upkeep/health/quorum-reach.js'
import { Readiness } from '../../4-upkeep/health/readiness.js'
import { Restarts } from '../../4-upkeep/health/restarts.js'
import { Settling } from '../../4-upkeep/health/settling.js'
import { Sickness } from '../../4-upkeep/health/sickness.js'
import { SlowDisk } from '../../4-upkeep/health/slow-disk.js'
import { LossRegister } from '../../4-upkeep/losses/loss-register.js'
import type { Rebuilder } from '../../4-upkeep/repair/rebuilder.js'
import type { Base } from './base.js'
import type { Settings } from './clients.js'
import type { Cluster } from './cluster.js'

export type Health = ReturnType<typeof wireHealth>

export function wireHealth(base: Base, { membershipService }: Cluster, { tokens }: Settings) {
  const { guard, governor, started, membership, peers, send } = base
  const { clock, log } = base.ports
  const { durability } = base.options
  const { lacksMembership } = base.hooks
  const diskStalls = new DiskStallMonitor(guard, log)
  const restarts = new Restarts({ clock, log, membership, guard })
  const poorLinks = new PoorLinks()
  const { reply } = base.requests
  const healthProbes = new HealthProbes({ clock, guard, membership, peers, reply })
  const sickness: Sickness = new Sickness({
    isSick: () => healthProbes.isSick,
    peersPauseMs: () => clocks.peersPauseMs,
    isExplained: () =>
      guard.refusal(false) !== undefined ||
      slowDisk.commitMs > 0 ||
      poorLinks.found.length > 0 ||
      isInMinority(membership, (id) => id === membership.self || peers.isUp(id)),
  })
  const slowDisk = new SlowDisk({ guard, sickness, peers })
  const asking = { send, nextId: () => base.requests.conversations.nextId() }
  const clocks = new ClockComparison({
    clock,
    membership,
    peers,
    poorLinks,
    sickness,
    lacksMembership,
    ...asking,
  })
  const atomicAvailability = new AtomicAvailability({ membership, peers, durability, send })
  const outrunLostVersions = () => {
    membershipService.raiseFloor(floorAfterLoss(floorOf(membership.state), clock.wallMs(), clock.fastestMs()))
    const next = withNextEra(membership.latest)
    if (next !== membership.latest) membershipService.offer(next)
  }
  const losses = new LossRegister({
    clock,
    log,
    guard,
    membership,
    peers,
    send,
    outrunLostVersions,
  })
  restarts.recordStart(started.report)
  losses.load()
  const register = new RegisterService({ clock, guard, membership, peers, send })
  register.load()
  const pace = new PaceService({ clock, log, membership, governor, register })
  const indexRegister = new RegisterService({ clock, guard, membership, peers, send }, REGISTERS.indexes)
  indexRegister.load()
  const registers = { tokens, losses, register, indexes: indexRegister }
  const secondCopy = new SecondCopy({ clock, guard, membership, peers, registers, send })
  return {
    healthProbes,
    sickness,
    diskStalls,
    slowDisk,
    poorLinks,
    restarts,
    clocks,
    atomicAvailability,
    losses,
    register,
    indexRegister,
    pace,
    secondCopy,
  }
}

export function wireSettling(
  { guard, hooks, membership, peers, ports, replicaAnswers, send }: Base,
  { healthProbes, poorLinks }: Health,
  { hintReplay, rebuilder }: { hintReplay: HintReplay; rebuilder: Rebuilder },
  conditions: (column: 'damage' | 'symptom') => string[],
) {
  const settling = new Settling({
    membership,
    peers,
    unready: hooks.unready,
    damage: () => conditions('damage'),
    takesRows: () => !conditions('symptom').includes('full-disk'),
    hasOnlyCrashed: () => rebuilder.hasOnlyCrashed,
    hasHintsFor: (peer) => hintReplay.hasHintsFor(peer),
    send,
  })
  const hasQuickLink = (id: string) =>
    id === membership.self ||
    (peers.isUp(id) && !isSlowBeside(peers.health.of(id).linkDelayMs(ports.clock.monotonicMs()), 0))
  const hasSlowDisk = () => peers.health.judge.isSlow(guard.readMs + guard.batchMs, ports.clock.monotonicMs())
  const readiness = new Readiness(ports.clock.monotonicMs(), {
    membership,
    peers,
    unsettled: () => settling.reasonsForReadiness,
    symptoms: () => conditions('symptom'),
    isSlow: () => healthProbes.isSick && (hasSlowDisk() || isInMinority(membership, hasQuickLink)),
    poorlyLinked: () => [...poorLinks.found, ...replicaAnswers.unanswered],
    send,
  })
  return { settling, readiness }
}
