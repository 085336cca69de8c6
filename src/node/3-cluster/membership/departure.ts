/**
 * How a node ends once it has left. It had handed over everything when it recorded its leave. But a snapshot from before
 * then may have taken writes since, and no member accepts rows from a former one.
 */
import type { StartFailure } from '../../1-base/options.js'
import type { StorageGuard } from '../../1-base/storage/index.js'

export const LEFT: StartFailure = {
  kind: 'left',
  message:
    'This node has left the cluster: all that it held is with other members. To join again, run "rotunda join" with a new invitation. If it was set up by hand, start it with an empty data directory; on Kubernetes, delete its volume claim and its pod.',
}

const LEFT_WITH_ROWS: StartFailure = {
  kind: 'left',
  unmerged: 'old-copy',
  message:
    'This node has left the cluster, but its data directory may be an old copy with writes that the cluster lacks. Keep it: "rotunda backup --data DIR OUT" reads them, and docs/operate/snapshots.md#writes-in-a-directory-that-was-set-aside says how to copy them. To join again, start the node with an empty directory.',
}

/** Asks the disk, so that each later start says the same. A scan that fails proves nothing. */
export function judgeDeparture(guard: StorageGuard, done: (ending: StartFailure) => void): void {
  const first = { from: new Uint8Array(0), maxRows: 1, maxBytes: 1 }
  guard.scan(first, ({ rows, failed }) =>
    guard.scanRecords('fallback', first, (hints) =>
      done(failed || hints.failed || rows.length + hints.records.length > 0 ? LEFT_WITH_ROWS : LEFT),
    ),
  )
}
