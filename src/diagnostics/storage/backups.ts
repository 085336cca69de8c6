/** Notices that backups have stopped, in a cluster that has had one, was restored from one, or has a job for them. */
import type { LastBackupJson } from '../../common/status/cluster-json.js'
import { duration } from '../amounts.js'
import type { Check } from '../finding.js'
import type { Survey } from '../survey.js'
import { timeText } from './replicas.js'

/** The latest that any member knows of, with its age by that member's clock. */
export function lastBackupIn({
  members,
}: Pick<Survey, 'members'>): (LastBackupJson & { readonly ageSeconds: number }) | undefined {
  const known = members.flatMap(({ report }) => {
    const { lastBackup, wallMs = 0 } = report?.condition ?? {}
    return lastBackup == null ? [] : [{ ...lastBackup, ageSeconds: (wallMs - lastBackup.endedMs) / 1_000 }]
  })
  return known.sort((one, other) => one.ageSeconds - other.ageSeconds)[0]
}

export const overdueBackup: Check = (survey) => {
  const last = lastBackupIn(survey)
  if (last === undefined || last.overdueSeconds === 0 || last.ageSeconds <= last.overdueSeconds) return []
  const ended = timeText(new Date(last.endedMs).toISOString())
  return [
    {
      urgency: 'soon',
      members: [],
      problem:
        last.endedMs === 0
          ? 'A backup is overdue: a job has tried, but this cluster has never had a complete one'
          : `A backup is overdue: the last complete one finished ${duration(last.ageSeconds)} ago, at ${ended}`,
      remedy: `Read the log of the job that runs rotunda backup: the backup or its upload may have failed. The limit is ${duration(last.overdueSeconds)}, and its --overdue-after sets another`,
    },
  ]
}
