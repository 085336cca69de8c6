/**
 * Divides the open-file limit among database tables, peers and clients. If descriptors ran out, the database could not
 * open its log, and the failed write would fence storage.
 */
import { limits } from '../../common/limits.js'

export interface FileBudget {
  /** Tables that the database may keep open. */
  readonly tables: number
  /** Client connections. */
  readonly clients: number
}

/** Two connections per member, doubled while both sides dial, plus unauthenticated ones. */
const MAX_PEERS = 4 * limits.members + limits.peerUnprovenConnections

const MIN_TABLES = 32
const MIN_PEERS = 16
const MIN_CLIENTS = 16

function share(limit: number, part: number, least: number, most: number): number {
  return Math.min(most, Math.max(least, Math.floor(limit / part)))
}

/** A quarter is for tables, an eighth for peers, and clients have what is left. `limit` may be Infinity. */
export function fileBudget(limit: number): FileBudget {
  const tables = share(limit, 4, MIN_TABLES, limits.tableFiles)
  const peers = share(limit, 8, MIN_PEERS, MAX_PEERS)
  const clients = limit - limits.ownFiles - tables - peers
  return { tables, clients: Math.min(limits.clientConnections, Math.max(MIN_CLIENTS, clients)) }
}
