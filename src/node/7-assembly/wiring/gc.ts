/** What frees space: tombstone GC, the removal of expired values, and the pruning of version vectors. */

import { limits } from '../../../common/limits.js'
import { holdIn } from '../../../protocol/atomic/holds.js'
import { PrunableFingerprints } from '../../2-local/replica/prunable-fingerprints.js'
import { ExpiryBacklog } from '../../4-upkeep/health/expiry-backlog.js'
import { gcTimings, TombstoneGc } from '../../4-upkeep/tombstone-gc/tombstone-gc.js'
import type { Watches } from '../../6-features/watch/watches.js'
import type { Base } from './base.js'
import type { Atomic } from './clients.js'
import type { Identity } from './cluster.js'
import type { Handoff } from './repair.js'

export type Gc = ReturnType<typeof wireGc>

export function wireGc(
  base: Base,
  { progress }: Identity,
  { atomicKeys, raiseFloor }: Atomic,
  { transfers }: Pick<Handoff, 'transfers'>,
  later: { readonly watches: Watches },
) {
  const { guard, started, options, membership, peers, governor } = base
  const { clock, random, log } = base.ports
  const { conversations, replica, reads, perform, reply } = base.requests
  const afterMs = options.prunableAfterMs ?? limits.prunableAfterMs
  const prunable = new PrunableFingerprints({ membership, peers, afterMs })
  const timings = gcTimings(options)
  const tombstoneGc = new TombstoneGc({
    clock,
    random,
    log,
    guard,
    membership,
    conversations,
    replica,
    peers,
    governor,
    trees: started.trees,
    reads,
    reply,
    perform,
    ...timings,
    isRemembered: (rowKey) => {
      atomicKeys.endStreak(rowKey)
      return later.watches.remembers(rowKey)
    },
    dropUnowned: (row, without, done) => transfers.cleanup.dropExpired(row, without, done),
    begun: started.history,
    progress,
    raiseFloor,
    awaitsHold: (rowKey, object) => {
      const hold = holdIn(rowKey, object)
      if (hold !== undefined) atomicKeys.endHold(rowKey, hold)
      return hold !== undefined
    },
  })
  const expiryBacklog = new ExpiryBacklog({ clock, guard, replica, governor, tombstoneGc, ...timings })
  return { prunable, tombstoneGc, expiryBacklog }
}
