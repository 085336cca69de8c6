/**
 * When the last complete backup finished, when the next one is overdue, and which cluster this one was restored from.
 *
 * These are two reserved registers among the bucket properties, which older builds gossip and store too. The `author`
 * field of each holds two values in hex. The stamp is a plain counter, so the next backup corrects a record with a
 * wrong time.
 */
import { limits } from '../../common/limits.js'
import { atomicBucket } from '../atomic/key-space.js'
import { type ClusterState, withBucket } from '../membership/state.js'

const [BACKUP, RESTORE] = ['backup', 'restored'].map((name) =>
  Buffer.from(atomicBucket(Buffer.from(name))).toString('latin1'),
) as [string, string]
const DIGITS = 16

function registerIn({ buckets }: ClusterState, entry: string) {
  return buckets.findLast(({ bucket }) => bucket === entry)
}

function withRegister(state: ClusterState, entry: string, author: string): ClusterState {
  const stamp = (registerIn(state, entry)?.stamp ?? 0) + 1
  return withBucket(state, { bucket: entry, stamp, author, properties: undefined })
}

function hex(number: number): string {
  return Math.max(0, Math.floor(number)).toString(16).padStart(DIGITS, '0')
}

/** Undefined if the cluster has never had a backup, and expects none. */
export function lastBackupOf(state: ClusterState) {
  const [backup, restore] = [registerIn(state, BACKUP)?.author, registerIn(state, RESTORE)?.author]
  if (backup === undefined) return undefined
  return {
    endedMs: Number.parseInt(backup.slice(0, DIGITS), 16),
    overdueSeconds: Number.parseInt(backup.slice(DIGITS), 16),
    restoredFrom:
      restore === undefined
        ? undefined
        : { cluster: restore.slice(0, DIGITS), atMs: Number.parseInt(restore.slice(DIGITS), 16) },
  }
}

export interface BackupNews {
  /**
   * The age at which the backup counts as overdue; 0: never. Default: unchanged, so that a manual backup keeps a
   * scheduled job's limit.
   */
  readonly overdueSeconds: number | undefined
  /**
   * Set if no backup has just ended. It is recorded as the last backup's end if the cluster has had none; 0 means that
   * one is due.
   */
  readonly endedMs?: number | undefined
  /** The id of the cluster whose backup has just been restored here. */
  readonly restoredFrom?: string | undefined
}

export function withBackup(state: ClusterState, nowMs: number, news: BackupNews): ClusterState {
  const last = lastBackupOf(state)
  const limit = news.overdueSeconds ?? last?.overdueSeconds ?? limits.backupOverdueSeconds
  const endedMs = news.endedMs === undefined ? nowMs : last?.endedMs || Math.min(news.endedMs, nowMs)
  const recorded = withRegister(state, BACKUP, hex(endedMs) + hex(limit))
  return news.restoredFrom === undefined
    ? recorded
    : withRegister(recorded, RESTORE, news.restoredFrom.slice(0, DIGITS) + hex(nowMs))
}

/** Whether `state` has the records of `recorded`, or later ones. */
export function knowsBackupOf(state: ClusterState, recorded: ClusterState): boolean {
  return [BACKUP, RESTORE].every(
    (entry) => (registerIn(state, entry)?.stamp ?? 0) >= (registerIn(recorded, entry)?.stamp ?? 0),
  )
}
