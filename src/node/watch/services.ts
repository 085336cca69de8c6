/** Puts together the three services of watches: a replica's side, the reads, and the watches that the node serves. */
import { limits } from '../../common/limits.js'
import { WIRE_OF_LOG_GAPS, WIRE_OF_WATCHES } from '../../wire/versions.js'
import type { NodeOptions } from '../options.js'
import type { RequestPath } from '../requests/request-path.js'
import type { Started } from '../startup.js'
import type { StorageGuard } from '../storage/index.js'
import { Publisher, type PublisherDeps } from './publisher.js'
import { QuorumReads, type QuorumReadsDeps } from './quorum-reads.js'
import { Watches, type WatchesDeps } from './watches.js'

export interface WatchServicesDeps extends Pick<WatchesDeps, 'clock' | 'scheduler' | 'membership' | 'peers'> {
  readonly guard: StorageGuard
  readonly requests: RequestPath
  readonly atomicKeys: QuorumReadsDeps['atomicKeys']
  readonly syncTimes: PublisherDeps['syncTimes']
  wireWith(peer: string): number
}

export function watchServices(
  { requests, wireWith, ...node }: WatchServicesDeps,
  started: Started,
  {
    changeLogBytes = limits.changeLogBytes,
    inlineObjectBytes = limits.inlineObjectBytes,
    watchPageBytes = limits.watchPageBytes,
    watchPageKeys = limits.watchPageKeys,
    watchQueueKeys = limits.watchQueueKeys,
  }: NodeOptions,
): { readonly publisher: Publisher; readonly watchReads: QuorumReads; readonly watches: Watches } {
  const { conversations, coordinator, replica, outbox, perform, reply } = requests
  const speaks = (member: string, wire: number) => member === node.membership.self || wireWith(member) >= wire
  const hasWatches = (member: string) => speaks(member, WIRE_OF_WATCHES)
  const deps = { ...node, conversations, coordinator, replica, outbox, perform, reply, speaks, hasWatches }
  const publisher = new Publisher({ ...deps, changeLogBytes, watchPageKeys, inlineObjectBytes }, started)
  replica.onCommitted = (commits) => publisher.committed(commits)
  const reads: QuorumReads = new QuorumReads({ ...deps, watchPageBytes, hasRoom: () => watches.hasRoom })
  const lacksHistory = (member: string) => hasWatches(member) && !speaks(member, WIRE_OF_LOG_GAPS)
  const watches = new Watches({ ...deps, reads, watchQueueKeys, lacksHistory })
  return { publisher, watchReads: reads, watches }
}
