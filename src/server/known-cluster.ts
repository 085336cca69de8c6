/** A node's views of its cluster, for clients. All throw NOT_READY where an empty view would pass for a fact. */

import { RotundaError } from '../common/errors.js'
import type { ClusterView, RingView } from '../node/1-base/api/cluster-view.js'
import type { Database } from '../node/1-base/api/database.js'
import type { ServerState } from './state.js'

export function knownCluster(database: Database): ClusterView {
  const view = database.cluster()
  if (view.isUnknown) throw new RotundaError('NOT_READY')
  return view
}

/** The same, after the node has checked the files of its next start. */
export async function checkedCluster({ database, nextStart }: ServerState): Promise<ClusterView> {
  if (nextStart !== undefined) await new Promise<void>((done) => nextStart.check(done))
  return knownCluster(database)
}

export function knownRing(database: Database): RingView {
  const { waitsFor } = database.cluster()
  if (waitsFor === undefined) return database.ring()
  throw new RotundaError('NOT_READY', `The node does not know the members yet: ${waitsFor}.`)
}
