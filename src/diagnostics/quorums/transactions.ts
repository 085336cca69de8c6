/** Names a transaction that stays open although its members try to end it. */

import { hostName } from '../../common/core-names.js'
import { joinNames } from '../../common/status/wording.js'
import { duration } from '../amounts.js'
import type { Check } from '../finding.js'

const THEN = 'The members then end it by themselves'

/** By the code with which the last try has failed. */
const CAUSES: Readonly<Record<string, readonly [why: string, remedy: string]>> = {
  QUORUM_UNMET: [
    'its record or one of its keys lacks a majority of owners',
    `Bring the missing members back. ${THEN}`,
  ],
  STORAGE_FULL: ['the disks of its owners are full', `Make room on them. ${THEN}`],
  TIMEOUT: ['its owners do not answer in time', `Look for members that are slow or cut off. ${THEN}`],
  OVERLOADED: ['its owners are overloaded', `Lower the load. ${THEN}`],
}

function causeOf(code: string | undefined): readonly [why: string, remedy: string] {
  if (code === undefined) return ['it waits for its turn behind others', 'Ask again in a minute']
  return CAUSES[code] ?? [`ending it fails with ${code}`, 'Read the logs of these members']
}

/** Each owner of a record reports it, so the counts overlap. */
export const stuckTransactions: Check = ({ members }) => {
  const reports = members.flatMap(({ name, report }) => {
    const stuck = report?.condition.stuckTransactions
    return stuck === undefined ? [] : [{ member: hostName(name), ...stuck }]
  })
  const named = reports.flatMap(({ member, oldest }) => oldest.map((one) => ({ ...one, member })))
  const [first] = named.sort((one, other) => other.seconds - one.seconds)
  if (first === undefined) return []
  const views = named.filter(({ id }) => id === first.id)
  const names = [...new Set(views.map(({ member }) => member))].sort()
  const [why, remedy] = causeOf(views.find(({ code }) => code !== undefined)?.code)
  const all = Math.max(new Set(named.map(({ id }) => id)).size, ...reports.map(({ count }) => count))
  const more = all > 1 ? `. At least ${all - 1} more ${all === 2 ? 'is' : 'are'} open too` : ''
  const problem = `The transaction ${first.id} has been open for ${duration(first.seconds)} at ${joinNames(names)}, and calls of its keys may fail: ${why}${more}`
  return [{ urgency: 'soon', members: names, problem, remedy }]
}
