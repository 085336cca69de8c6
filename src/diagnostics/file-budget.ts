/**
 * How the files that a process may have open are shared out: each connection is one, and so is each table of the database. Whoever takes the last one
 * leaves the database none for its log, and a write that fails there fences the storage.
 */
import { limits } from '../limits.js'

export interface FileBudget {
  /** Tables that the database may keep open. */
  readonly tables: number
  /** Connections of clients. */
  readonly clients: number
}

/** Two for each member, twice while two nodes call each other, and strangers that are yet to prove themselves. */
const MAX_PEERS = 4 * limits.members + limits.peerUnprovenConnections

/** The least that each part can work with. */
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
