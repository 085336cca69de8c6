/** The three services of watches: a replica's side, the reads, and the watches that the node serves. */

import { limits } from '../../common/limits.js'
import { WIRE_OF } from '../../wire/versions.js'
import { Publisher } from '../watch/publisher.js'
import { QuorumReads } from '../watch/quorum-reads.js'
import { Watches } from '../watch/watches.js'
import type { Base } from './base.js'
import type { Atomic } from './clients.js'
import type { Cluster } from './cluster.js'
import type { Repair } from './repair.js'

export function wireWatches(
  base: Base,
  { wireInUse, wireWith }: Cluster,
  { atomicKeys }: Atomic,
  { antiEntropy }: Repair,
) {
  const { guard, started, membership, peers } = base
  const { clock, scheduler } = base.ports
  const { conversations, coordinator, replica, outbox, perform, reply } = base.requests
  const {
    changeLogBytes = limits.changeLogBytes,
    inlineObjectBytes = limits.inlineObjectBytes,
    watchPageBytes = limits.watchPageBytes,
    watchPageKeys = limits.watchPageKeys,
    watchQueueKeys = limits.watchQueueKeys,
  } = base.options
  const speaks = (member: string, wire: number) => member === membership.self || wireWith(member) >= wire
  const hasWatches = (member: string) => speaks(member, WIRE_OF.watches)
  const deps = {
    clock,
    scheduler,
    guard,
    membership,
    peers,
    atomicKeys,
    syncTimes: antiEntropy.syncTimes,
    conversations,
    coordinator,
    replica,
    outbox,
    perform,
    reply,
    speaks,
    wireInUse,
    hasWatches,
  }
  const publisher = new Publisher({ ...deps, changeLogBytes, watchPageKeys, inlineObjectBytes }, started)
  replica.onCommitted = (commits) => publisher.committed(commits)
  publisher.onRefused = () => base.clientOutcomes.crowded('subscriptions', true)
  const reads: QuorumReads = new QuorumReads({ ...deps, watchPageBytes, hasRoom: () => watches.hasRoom })
  const lacksHistory = (member: string) => hasWatches(member) && !speaks(member, WIRE_OF.logGaps)
  const watches = new Watches({ ...deps, reads, watchQueueKeys, lacksHistory })
  return { publisher, watchReads: reads, watches }
}
