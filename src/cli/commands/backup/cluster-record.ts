/** Tells the cluster about its backups (protocol/backups/last-backup.ts), for the doctor, the metrics and the next backup. */

import type { Manifest } from '../../../backup/files/manifest.js'
import type { Members } from '../../../backup/members.js'
import { Fault } from '../../../config/errors.js'
import type { Settings } from '../../../config/settings.js'
import { printError } from '../../terminal.js'

/** The value of --overdue-after as the cluster stores it; 0: never. */
export function overdueSecondsOf({ overdueAfter }: Settings): number | undefined {
  return overdueAfter === 'none' ? 0 : overdueAfter && Math.ceil(overdueAfter)
}

export async function recordBackup(members: Members, settings: Settings): Promise<void> {
  const failure = 'the backup is complete, but the cluster has not recorded it'
  await record(members, overdueSecondsOf(settings), {}, failure)
}

/** A job that fails from its first run on must become overdue too. --overdue-after tells a job from a run by hand. */
export async function recordFailure(members: Members, settings: Settings): Promise<void> {
  const overdueSeconds = overdueSecondsOf(settings)
  if (overdueSeconds && members.lastBackup === undefined)
    await record(members, overdueSeconds, { ended: '0' }, 'the cluster has not recorded that a backup is due')
}

/**
 * After a restore of another cluster's backup, this cluster counts as having had that backup. If nothing was left out
 * (`isComplete`), it may also go on with that cluster's series.
 */
export async function recordRecovery(
  members: Members,
  manifest: Manifest,
  settings: Settings,
  isComplete: boolean,
): Promise<void> {
  const inherited = members.lastBackup === undefined ? manifest.overdueSeconds : undefined
  const query = {
    ended: String(Date.parse(manifest.ended ?? manifest.begun)),
    restoredFrom: isComplete ? manifest.cluster : undefined,
  }
  const failure =
    'the cluster has not recorded the restore, so its first backup into this series needs --adopt'
  await record(members, overdueSecondsOf(settings) ?? inherited, query, failure)
}

async function record(
  members: Members,
  overdueSeconds: number | undefined,
  query: Readonly<Record<string, string | undefined>>,
  failure: string,
): Promise<void> {
  try {
    await members.askAny({
      method: 'POST',
      path: '/v1/cluster/backup/done',
      query: { ...query, overdue: overdueSeconds?.toString() },
    })
  } catch (error) {
    if (!(error instanceof Fault)) throw error
    printError(`${failure}: ${error.message}`)
  }
}
