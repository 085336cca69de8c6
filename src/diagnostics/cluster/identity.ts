/** Checks for clones of members, and for a second cluster. */

import { hostName } from '../../common/core-names.js'
import { type Check, perMember } from '../finding.js'
import type { Survey } from '../survey.js'

function refusals({ members }: Survey, wanted: 'clone' | 'split') {
  return members.flatMap(({ name, report }) =>
    (report?.refused ?? [])
      .filter(({ why }) => why === wanted)
      .map((one) => ({ ...one, by: hostName(name) })),
  )
}

/** One finding, however many members have met the other cluster. */
export const splitCluster: Check = (survey) => {
  const all = refusals(survey, 'split')
  const [first] = all
  if (first === undefined) return []
  return [
    {
      urgency: 'now',
      members: [...new Set(all.map(({ by }) => by))],
      problem: first.reason,
      remedy:
        'Send all clients to the one that you keep. If the other has writes that you need, run "rotunda backup OUT" there and "rotunda restore OUT" here. Then stop all of its nodes: docs/operate/split-cluster.md#two-clusters-have-one-id',
    },
  ]
}

/** Reports each cloned member once. */
export const clones: Check = (survey) =>
  survey.members.flatMap(({ id, name }) => {
    const refusal = refusals(survey, 'clone').find((one) => one.id === id)
    if (refusal === undefined) return []
    return {
      urgency: 'soon',
      members: [name],
      problem: refusal.reason,
      remedy: `Make sure that the second process has stopped. If it was the original ${name}, frozen or unreachable, restore its writes: docs/operate/restore.md#from-a-data-directory. Make staging clusters from backups`,
    }
  })

export const unmergedWrites = perMember(({ name }, { unmerged, unmergedSnapshots, unmergedCopies }) => {
  const [snapshot, directory, copy] = [unmergedSnapshots[0], unmerged[0], unmergedCopies[0]]
  if (snapshot !== undefined)
    return {
      urgency: 'now',
      problem: `${name} ran alone on a snapshot from the time when it was the only member, and took writes. They are set aside, and reads do not show them`,
      remedy: `On its machine, run "rotunda backup --data ${snapshot} OUT". It also holds old values, so restore it only into another bucket and copy what you need: docs/operate/snapshots.md#a-snapshot-of-a-single-node. Then delete that directory`,
    }
  if (directory === undefined)
    return (
      copy !== undefined && {
        urgency: 'soon',
        problem: `${name} has set its data aside as an old copy. Writes that only ${name} had, such as those with w=one, may be lost`,
        remedy: `On its machine, run "rotunda backup --data ${copy} OUT", and copy the keys that you need: docs/operate/snapshots.md#writes-in-a-directory-that-was-set-aside. Then delete that directory`,
      }
    )
  return {
    urgency: 'now',
    problem: `${name} took writes in a second cluster that began by mistake. They are set aside, and reads do not show them`,
    remedy: `On its machine, run "rotunda backup --data ${directory} OUT" and "rotunda restore OUT --allow-reaped". Then delete that directory`,
  }
})
