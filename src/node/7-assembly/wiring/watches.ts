/** The three services of watches: a replica's side, the reads, and the watches that the node serves. */

import { limits } from '../../../common/limits.js'
import { Publisher } from '../../6-features/watch/publisher.js'
import { QuorumReads } from '../../6-features/watch/quorum-reads.js'
import { Watches } from '../../6-features/watch/watches.js'
import type { Base } from './base.js'
import type { Atomic } from './clients.js'
import type { Repair } from './repair.js'

export function wireWatches(base: Base, { atomicKeys }: Atomic, { antiEntropy }: Repair) {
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
  const isConnected = (member: string) => member === membership.self || peers.isConnected(member)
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
    isConnected,
  }
  const publisher = new Publisher({ ...deps, changeLogBytes, watchPageKeys, inlineObjectBytes }, started)
  replica.onCommitted = (commits) => publisher.committed(commits)
  publisher.onRefused = () => base.clientOutcomes.crowded('subscriptions', true)
  const reads: QuorumReads = new QuorumReads({ ...deps, watchPageBytes, hasRoom: () => watches.hasRoom })
  const watches = new Watches({ ...deps, reads, watchQueueKeys })
  return { publisher, watchReads: reads, watches }
}
