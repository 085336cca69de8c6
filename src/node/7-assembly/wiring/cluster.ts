/** Who is a member and who is up: failure detection, gossip, and the checks for clones and restored directories. */

import type { Services } from '../../1-base/service.js'
import { PeerMonitor } from '../../2-local/peers/peers.js'
import { IdentityService } from '../../3-cluster/identity/identity-service.js'
import { ProgressBook } from '../../3-cluster/identity/progress-book.js'
import { RollbackCheck } from '../../3-cluster/identity/rollback-check.js'
import { MembershipService } from '../../3-cluster/membership/membership-service.js'
import { shortageText } from '../../4-upkeep/rebalance/room.js'
import type { JobMonitor } from '../job-monitor.js'
import type { Base } from './base.js'

interface Later {
  readonly services: Services
  readonly identity: IdentityService
  readonly jobs: JobMonitor
  readonly progress: ProgressBook
}

export type Cluster = ReturnType<typeof wireMembership>
export type Identity = ReturnType<typeof wireIdentity>

export function wireMembership(base: Base, later: Later) {
  const { guard, options, hooks, membership, peers, counts } = base
  const { clock, random, scheduler, log, audit, network } = base.ports
  const { replica, outbox, reply, wake } = base.requests
  const peerMonitor = new PeerMonitor({
    clock,
    random,
    log,
    peers,
    counts,
    reply,
    probe: (to, message) => outbox.post(to, 'control', message),
    suspected: (to) => later.services.away({ kind: 'suspected', to }),
    paused: (forMs) => guard.paused(forMs),
  })
  const { speaks, join: seeds, seedsAfterMs, cores } = options
  const membershipService: MembershipService = new MembershipService({
    clock,
    random,
    log,
    audit,
    scheduler,
    network,
    guard,
    membership,
    peers,
    outbox,
    replica,
    wake,
    speaks,
    seeds,
    seedsAfterMs,
    cores,
    startupMembers: base.startupMembers,
    moveBlockers: () => later.jobs.moveBlockers,
    shortageOf: (state) => shortageText(later.jobs.demandsOf(state)),
    lacksMembership: hooks.lacksMembership,
    isStarting: hooks.isStarting,
    fatal: hooks.fatal,
    coresChanged: hooks.coresChanged,
    confirmed: hooks.confirmed,
    adopted: (ringChanged) => later.services.adopted(ringChanged),
    accepting: (peer) => {
      outbox.post(peer, 'control', later.progress.forNewMember)
    },
    overtaken: (from, rival) => later.identity.overtaken(from, rival),
  })
  return { peerMonitor, membershipService }
}

export function wireIdentity(base: Base, { peerMonitor }: Cluster) {
  const { guard, started, membership, peers } = base
  const { clock, log, network } = base.ports
  const { reply, wake } = base.requests
  const { fatal, reclaim, lostMembers } = base.hooks
  const identity = new IdentityService({
    clock,
    log,
    network,
    guard,
    membership,
    peers,
    trees: started.trees,
    fatal,
    started,
    challenge: (peer, number) => {
      peerMonitor.challenge(peer, number)
      wake()
    },
    reclaim,
  })
  const progress = new ProgressBook({ guard, membership, peers, reply }, started)
  const rollback = new RollbackCheck({
    clock,
    log,
    membership,
    peers,
    guard,
    started,
    fatal,
    lostMembers,
    book: progress,
    hasMajority: (heardAfterMs) => identity.hasMajority(heardAfterMs),
    refill: () => reclaim(membership.own.boot),
  })
  return { identity, progress, rollback }
}
