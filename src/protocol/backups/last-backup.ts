/** When the last complete backup finished, when the next one is overdue, and which cluster this one was restored from. */
import { limits } from '../../common/limits.js'
import {
  backupEntry,
  backupIn,
  hasBackupRecordsOf,
  restoreEntry,
  restoreIn,
} from '../buckets/reserved-entries.js'
import { type ClusterState, withBucket } from '../membership/state.js'

/** Undefined if the cluster has never had a backup, and expects none. */
export function lastBackupOf({ buckets }: ClusterState) {
  const backup = backupIn(buckets)
  return backup && { ...backup, restoredFrom: restoreIn(buckets) }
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
  const overdueSeconds = news.overdueSeconds ?? last?.overdueSeconds ?? limits.backupOverdueSeconds
  const endedMs = news.endedMs === undefined ? nowMs : last?.endedMs || Math.min(news.endedMs, nowMs)
  const recorded = withBucket(state, backupEntry(state.buckets, { endedMs, overdueSeconds }))
  if (news.restoredFrom === undefined) return recorded
  return withBucket(recorded, restoreEntry(state.buckets, { cluster: news.restoredFrom, atMs: nowMs }))
}

/** Whether `state` has the records of `recorded`, or later ones. */
export function knowsBackupOf(state: ClusterState, recorded: ClusterState): boolean {
  return hasBackupRecordsOf(state.buckets, recorded.buckets)
}
