/**
 * While a process is paused, the client of a write may give up, repeat it at another node, and write newer values. Carried
 * out afterwards, the write would undo those. So each write gets a mark when it arrives, and is refused wherever it is
 * about to take effect with a mark that `hasWaited`. The node's `PeerMonitor` hands out the marks.
 */
import type { Failure } from '../../common/errors.js'

export interface PauseMark {
  /** True if the process has been paused since the mark was taken, or was still reading the backlog of a pause. */
  readonly hasWaited: boolean
}

/** After a longer pause, a node distrusts the messages that arrived meanwhile. */
export const PAUSE_MS = 1000

/** How long a node may still be reading its backlog after a pause. */
export const BACKLOG_MS = 500

export const WAITED: PauseMark = { hasWaited: true }

export const WAS_PAUSED = {
  status: 'error',
  code: 'NOT_READY',
  message: 'The node was paused for a while; nothing was written.',
  begun: false,
} as const satisfies Failure
