/** Describes the jobs that stand still, for `rotunda status`, the doctor and the dashboard. */

import type { StallJson } from '../common/cluster-json.js'
import { isCoreName } from '../common/core-names.js'
import { stallCauses } from '../common/stall-causes.js'
import type { Check } from './finding.js'
import type { Survey } from './survey.js'

const REMEDIES: Readonly<Record<StallJson['reason'], string>> = {
  'no-room': 'Free disk space there, delete keys, or add a node (docs/full-disks.md)',
  unreachable: 'Start the member, or repair the network between the peer ports',
  disk: 'Look at the disk, and in the log for storage-fenced',
  refilling: 'Wait for that refill; "rotunda pace" can hurry it',
  unreadable: 'After a crash, wait for the trees. Otherwise look at the disk (docs/storage.md)',
  silent: 'Look at the load, the disk and the network of the member, and at its --transfer-rate',
}

/** One finding for each job. It goes on by itself once the cause is gone. */
export const stalledJobs: Check = (survey) => {
  const byJob = new Map<string, StallJson[]>()
  for (const stall of survey.stalls ?? [])
    byJob.set(titleOf(stall), [...(byJob.get(titleOf(stall)) ?? []), stall])
  return [...byJob].map(([title, stalls]) => ({
    urgency: 'soon',
    members: [...new Set(stalls.map(({ waitsFor }) => waitsFor))],
    problem: `${title} stands still: ${stallCauses(stalls)}`,
    remedy: [...new Set(stalls.map(({ reason }) => REMEDIES[reason])), ...wayBack(stalls[0]!, survey)].join(
      '. ',
    ),
  }))
}

function titleOf({ job, of }: StallJson): string {
  if (job === 'move') return 'The move of partitions'
  return job === 'refill' ? `The refill of ${of}` : `The removal of the rows that ${of} has given away`
}

function wayBack({ job }: StallJson, { members }: Survey): string[] {
  const leaving = members.filter(({ status, name }) => status === 'leaving' && !isCoreName(name))
  if (job !== 'move' || leaving.length === 0) return []
  return [`Or take the leave back: rotunda leave ${leaving.map(({ name }) => name).join()} --cancel`]
}
