/**
 * When the last whole backup ended, and when the next one is overdue.
 *
 * It is a reserved register among the bucket properties, which older builds gossip and store too. Its `author` field
 * holds the two numbers in hex. The stamp is a plain counter, so the next backup corrects a record with a wrong time.
 */
import type { LastBackupJson } from '../../common/cluster-json.js'
import { limits } from '../../common/limits.js'
import { atomicBucket } from '../atomic/key-space.js'
import { type ClusterState, withBucket } from '../membership/state.js'

const ENTRY = Buffer.from(atomicBucket(Buffer.from('backup'))).toString('latin1')
const DIGITS = 16

function registerIn({ buckets }: ClusterState) {
  return buckets.findLast(({ bucket }) => bucket === ENTRY)
}

/** Undefined if the cluster has never had a backup. */
export function lastBackupOf(state: ClusterState): LastBackupJson | undefined {
  const digits = registerIn(state)?.author
  if (digits === undefined) return undefined
  return {
    endedMs: Number.parseInt(digits.slice(0, DIGITS), 16),
    overdueSeconds: Number.parseInt(digits.slice(DIGITS), 16),
  }
}

/** Without `overdueSeconds` the limit stays, so that a backup by hand does not undo the setting of a timer. */
export function withBackup(state: ClusterState, endedMs: number, overdueSeconds?: number): ClusterState {
  const limit = overdueSeconds ?? lastBackupOf(state)?.overdueSeconds ?? limits.backupOverdueSeconds
  const author = [Math.max(0, Math.floor(endedMs)), limit]
    .map((number) => number.toString(16).padStart(DIGITS, '0'))
    .join('')
  const stamp = (registerIn(state)?.stamp ?? 0) + 1
  return withBucket(state, { bucket: ENTRY, stamp, author, properties: undefined })
}

/** Whether `state` has the record of `recorded`, or a later one. */
export function knowsBackupOf(state: ClusterState, recorded: ClusterState): boolean {
  return (registerIn(state)?.stamp ?? 0) >= (registerIn(recorded)?.stamp ?? 0)
}
