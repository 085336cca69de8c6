/** Describes the jobs that stand still, for `rotunda status`, the doctor and the dashboard. */

import { hostName, isCoreName } from '../../common/core-names.js'
import type { StallJson } from '../../common/status/cluster-json.js'
import { stallCauses } from '../../common/status/stall-causes.js'
import { joinNames } from '../../common/status/wording.js'
import { missingMembers } from '../cluster/reachability.js'
import type { Check } from '../finding.js'
import type { Survey } from '../survey.js'

const REMEDIES: Readonly<Record<StallJson['reason'], string>> = {
  'no-room': 'Free disk space there, delete keys, or add a node (docs/operate/disk-space.md)',
  unreachable: 'Start the member, or repair the network between the peer ports',
  disk: 'Look at the disk, and in the log for storage-fenced',
  refilling: 'Wait for that refill; "rotunda pace urgent --for 2h" hurries it',
  unreadable: 'After a crash, wait for the trees. Otherwise look at the disk (docs/reference/disk-faults.md)',
  silent: 'Look at the load, the disk and the network of the member, and at its --transfer-rate',
}

/** One finding for each job. It goes on by itself once the cause is gone. */
export const stalledJobs: Check = (survey) => {
  const byJob = new Map<string, StallJson[]>()
  for (const stall of survey.stalls) byJob.set(titleOf(stall), [...(byJob.get(titleOf(stall)) ?? []), stall])
  return [...byJob].map(([title, stalls]) => ({
    urgency: 'soon',
    members: [...new Set(stalls.map(({ waitsFor }) => waitsFor))],
    problem: `${title} stands still: ${stallCauses(stalls)}`,
    remedy: [
      ...new Set(stalls.map(({ reason }) => REMEDIES[reason])),
      ...(stalls[0]!.job === 'move' ? [...wayBack(survey), ...wayWithout(survey)] : []),
    ].join('. '),
  }))
}

function titleOf({ job, of }: StallJson): string {
  if (job === 'move') return 'The move of partitions'
  return job === 'refill' ? `The refill of ${of}` : `The removal of the rows that ${of} has given away`
}

function wayBack({ members }: Survey): string[] {
  const leaving = members.filter(({ status, name }) => status === 'leaving' && !isCoreName(name))
  if (leaving.length === 0) return []
  return [`Or take the leave back: rotunda leave ${leaving.map(({ name }) => name).join()} --cancel`]
}

/** The missing members, if there are several and none of them owns anything yet. */
function missingJoiners(survey: Survey): string[] {
  const names = missingMembers(survey).map(({ name }) => name)
  const processes = survey.members.filter(({ name }) => names.includes(hostName(name)))
  return names.length > 1 && processes.every(({ status }) => status === 'joining') ? names : []
}

/** A write needs a majority of a key's future owners too, so two missing nodes can stop it before they own anything. */
export const deadJoiners: Check = (survey) => {
  const names = missingJoiners(survey)
  if (names.length === 0) return []
  return [
    {
      urgency: 'now',
      members: names,
      problem: `${joinNames(names)} became unreachable while they joined: atomic keys and strict writes fail for the partitions that move to several of them`,
      remedy: `Start them again, or repair the network. They own nothing yet. If their machines are gone for good, this loses no data: rotunda remove ${names.join()} --force`,
    },
  ]
}

function wayWithout(survey: Survey): string[] {
  if (missingMembers(survey).length < 2) return []
  const joiners = missingJoiners(survey)
  return joiners.length > 0
    ? [`If their machines are gone for good: rotunda remove ${joiners.join()} --force`]
    : ['If their machines are gone for good: docs/operate/data-loss.md#losing-two-machines-at-once']
}
