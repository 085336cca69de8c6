/** The services of watches: a replica's side, the reads, and the watches and live windows that the node serves. */

import { limits } from '../../../common/limits.js'
import { containedScheduler } from '../../1-base/bugs.js'
import type { ClusterIndexes } from '../../6-features/indexes/cluster-indexes.js'
import type { Listing } from '../../6-features/listing/listing.js'
import type { SpareMembers } from '../../6-features/listing/spare-members.js'
import { Publisher } from '../../6-features/watch/publisher.js'
import { QuorumReads } from '../../6-features/watch/quorum-reads.js'
import { Watches } from '../../6-features/watch/watches.js'
import { Windows } from '../../6-features/watch/windows.js'
import type { Base } from './base.js'
import type { Atomic } from './clients.js'
import type { Repair } from './repair.js'

interface Queries {
  readonly listing: Listing
  readonly spareMembers: SpareMembers
  readonly indexes: ClusterIndexes
}

export function wireWatches(
  base: Base,
  { atomicKeys }: Atomic,
  { antiEntropy }: Repair,
  { listing, spareMembers, indexes }: Queries,
) {
  const { guard, started, membership, peers, bugs } = base
  const { clock } = base.ports
  const scheduler = containedScheduler(base.ports.scheduler, (error) => watches.onBug(error))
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
    bugs,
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
  const reads: QuorumReads = new QuorumReads({
    ...deps,
    listing,
    spareMembers,
    watchPageBytes,
    hasRoom: () => watches.hasRoom,
    onLost: () => watches.interrupt(),
  })
  const watches: Watches = new Watches({ ...deps, reads, watchQueueKeys })
  const windows = new Windows({ bugs, watches, reads, indexes: () => indexes.definitions })
  return { publisher, watchReads: reads, watches, windows }
}
