/**
 * Finds the connections that have waited through a pause of the node. The system hands over one in each turn of the event
 * loop, so the last may come long after the node has read all other input.
 */
import { setImmediate } from '../../common/real-timers.js'
import { type PauseMark, WAITED } from '../../protocol/liveness/pause-mark.js'
import type { ServerState } from '../state.js'

/** The system keeps at most this many connections for a server of Node. */
const LISTEN_BACKLOG = 512

export class AcceptBacklog {
  readonly #server: ServerState
  /** How many of the next connections may have waited. */
  #left = 0
  #arrivals = 0

  constructor(server: ServerState) {
    this.#server = server
  }

  /** Call it once for each new connection. */
  arrived(): PauseMark | undefined {
    const mark = this.#server.database.pauseMark
    if (mark?.hasWaited) this.#left = LISTEN_BACKLOG
    else if (this.#left === 0) return mark
    else this.#left--
    const arrivals = ++this.#arrivals
    // After a whole turn without a connection, none is left.
    setImmediate(() =>
      setImmediate(() => {
        if (this.#arrivals === arrivals) this.#left = 0
      }),
    )
    return WAITED
  }
}
