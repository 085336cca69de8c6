/** Checks for members that are down, partly unreachable, not joined yet, or not reporting. */

import { hostName, isCoreName } from '../../common/core-names.js'
import type { Absence, MemberJson, RefusedNode } from '../../common/status/cluster-json.js'
import { share } from '../../common/status/loss-forecast.js'
import { ABSENCES, LINK_TROUBLES } from '../../common/status/terms.js'
import { joinNames } from '../../common/status/wording.js'
import { duration } from '../amounts.js'
import type { Check, Finding } from '../finding.js'
import { PROBES_ONLY_REMEDY } from '../load/requests.js'
import { isUp, urlOf } from '../members.js'
import { largestOf } from '../storage/losses.js'
import type { Survey, SurveyedMember } from '../survey.js'

/** A member cannot serve because others are missing. Other checks report its storage problems. */
export const unableToServe: Check = (survey) =>
  survey.members.flatMap(({ name, report }) => {
    if (report === undefined) return []
    const { reasons, storage } = report.condition
    if (reasons.length === 0 || storage.state !== 'open' || storage.stalledSeconds > 0) return []
    const missing = missingMembers(survey)
    const isOfSecrets = missing.length > 0 && missing.every((member) => isRefused(survey, member))
    const areStopped =
      missing.length > 0 && missing.every((member) => absenceOf(survey, member) === 'stopped')
    return {
      urgency: 'now',
      members: [name],
      problem: `${name} cannot serve requests: ${reasons.join('; ')}`,
      remedy: isOfSecrets
        ? 'It serves again when the secrets are the same'
        : areStopped
          ? 'It serves again when the stopped members are back'
          : 'Check the network between the peer ports (--peer-listen), and start members that do not run',
    }
  })

/** Fallbacks keep single keys working, which hides this. A member that serves nothing at all has its own finding. */
export const failingListings: Check = (survey) =>
  largestOf(survey, ({ reasons, withoutMajority }) => (reasons.length === 0 ? withoutMajority : null)).map(
    ({ members, partitions, of }) => {
      const names = members.filter((name) => !isCoreName(name) || !members.includes(hostName(name)))
      return {
        urgency: 'now',
        members: names,
        problem: `Listings, queries, exports and new watches fail: without ${joinNames(names)}, ${share(partitions, of)} lack a majority of their owners. Those within one group still work, if its partition has a majority`,
        remedy:
          'Bring those members back, or wait until "rotunda status" shows that their copies are restored',
      }
    },
  )

/** Members that no answering member reaches. Worker processes do not count. */
export function missingMembers(survey: Survey): readonly SurveyedMember[] {
  return survey.members.filter(
    (member) => member.address !== '' && !isCoreName(member.name) && !isReached(survey, member),
  )
}

/** The missing members may be the other side of a network partition: there are several, or the rest is no majority. */
function mayBeSplit(survey: Survey): boolean {
  const missing = missingMembers(survey).length
  const hosts = survey.members.filter(({ name }) => !isCoreName(name))
  const reached = hosts.filter((member) => isReached(survey, member)).length
  return missing > 1 || (missing === 1 && 2 * reached <= hosts.length)
}

/** By default: the member runs with another secret, which `secrets` reports. */
function isRefused(
  { members }: Survey,
  { id }: MemberJson,
  why: RefusedNode['why'] = 'other-secret',
): boolean {
  return members.some(({ report }) => report?.refused.some((one) => one.id === id && one.why === why))
}

export const network: Check = (survey) => {
  const missing = missingMembers(survey).filter(
    (member) => !isRefused(survey, member) && absenceOf(survey, member) !== 'stopped',
  )
  const [first] = missing
  if (first === undefined || !mayBeSplit(survey)) return []
  const names = missing.map(({ name }) => name)
  return [
    {
      urgency: 'now',
      members: names,
      problem: `There may be a network partition: ${survey.asked} cannot reach ${joinNames(names)}, which may still be serving clients`,
      remedy: `Check the network between the peer ports first (docs/operate/troubleshooting.md#several-members-are-unreachable), and ask the other side: rotunda doctor --url ${urlOf(first)}`,
    },
  ]
}

export const away: Check = (survey) => {
  const isSplit = mayBeSplit(survey)
  const needsForce = survey.members.some(({ report }) => report?.needsAllOwners && report.condition.atomic)
  const [force, cost] = needsForce
    ? [' --force', '. Atomic keys may then lack their latest writes']
    : ['', '']
  return survey.members
    .filter((member) => !isRefused(survey, member))
    .filter((member) => member.address !== '' && !isReached(survey, member) && !isHostDown(survey, member))
    .map((member) => {
      const { name } = member
      const seconds = silence(survey, member)
      const since =
        seconds === undefined ? `since before ${survey.asked} started` : `for ${duration(seconds)}`
      const found = { urgency: 'now', members: [name] } as const
      if (member.liveness === 'suspected')
        return {
          ...found,
          problem: `${name} has not answered ${since}, though it is still connected`,
          remedy:
            'Look at its machine: the process or the machine is frozen, or the network lets nothing through',
        }
      const absence = absenceOf(survey, member)
      const problem = `${name} has been unreachable ${since}${absence ? `: ${ABSENCES[absence]}` : ''}`
      if (isRefused(survey, member, 'no-common-version') || ranUnsupportedRelease(survey, member))
        return {
          ...found,
          problem,
          remedy: 'The other members cannot link with its release. Install theirs on its host, and start it',
        }
      if (isSplit && !isCoreName(name))
        return {
          ...found,
          problem,
          remedy: 'Does its process run? If not, start it again by the same command, on the same directory',
        }
      if (survey.members.some((other) => other.name === name && isReached(survey, other)))
        return {
          ...found,
          problem: `${name} is a member twice, and as one of them it has been unreachable ${since}`,
          remedy: `Are both the same machine, or is the other one gone for good? Only then: rotunda remove ${member.id}${force}${cost}`,
        }
      if (isCoreName(name)) return { ...found, problem, remedy: startedBy(name) }
      const first =
        absence === 'silent'
          ? 'See whether its machine is on, its process is frozen, or the network is broken'
          : 'Start it again by the same command; if it runs, check the network'
      return {
        ...found,
        problem,
        remedy: `${first}. Is its machine gone for good? Only then: rotunda replace ${name} NEW${force}, or rotunda remove ${name}${force}${cost}`,
      }
    })
}

/** True for a worker whose primary process is down too. Only the primary is reported. */
function isHostDown(survey: Survey, { name }: MemberJson): boolean {
  const host = hostName(name)
  const first = survey.members.filter((member) => member.name === host)
  return host !== name && first.length > 0 && !first.some((member) => isReached(survey, member))
}

function startedBy(core: string): string {
  const host = hostName(core)
  return `${host} restarts it automatically; the cause is in the log of ${host}, at "core-ended"`
}

/** Others may notice a little later that a member has gone. */
const NOTICED_SECONDS = 5

/** Reports each pair once. */
export const cutOff: Check = (survey) => {
  const pairs = new Map<string, Finding>()
  for (const { name, report } of survey.members)
    for (const missed of report?.misses ?? []) {
      const other = survey.members.find(({ id }) => id === missed.id)
      // It has answered this survey, and sees nothing wrong: it was late for a moment.
      const isOneSided = other?.report?.misses.every((one) => one.name !== name)
      const isNew = (missed.silentSeconds ?? NOTICED_SECONDS) < NOTICED_SECONDS
      if (other === undefined || (isNew && isOneSided) || !isReached(survey, other)) continue
      const [one, two] = [name, other.name].sort() as [string, string]
      pairs.set(`${one} ${two}`, {
        urgency: 'now',
        members: [one, two],
        problem: `${one} and ${two} ${isNew ? 'have just lost each other' : 'do not reach each other, and others reach both'}`,
        remedy: isNew
          ? 'Ask again in a few seconds, when the others have noticed what happened'
          : 'Repair the network between their peer ports (--peer-listen)',
      })
    }
  return [...pairs.values()]
}

/** Reports each pair once. */
export const poorLinks: Check = ({ members }) => {
  const pairs = new Map<string, Finding>()
  for (const { name, report } of members)
    for (const { id, trouble } of report?.condition.poorLinks ?? []) {
      const ends = [name, members.find((member) => member.id === id)?.name ?? id].sort()
      pairs.set(ends.join(), {
        urgency: 'now',
        members: ends,
        problem: `The link between ${joinNames(ends)} ${LINK_TROUBLES[trouble]}`,
        remedy:
          trouble === 'drift'
            ? 'Compare both clocks with a third one, and check the clock source of the machine that is wrong'
            : 'Look at the network between their peer ports, at their load, and in their logs for peer-down',
      })
    }
  return [...pairs.values()]
}

export const pendingJoins: Check = ({ members }) =>
  members
    .filter(({ address }) => address === '')
    .map(({ name }) => {
      const found = { urgency: 'soon', members: [name] } as const
      if (isCoreName(name))
        return { ...found, problem: `${name} has not joined yet`, remedy: startedBy(name) }
      return {
        ...found,
        problem: `${name} is to replace a dead member, and has not joined yet`,
        remedy: members.some(({ report }) => report?.condition?.hasClusterCa)
          ? `If it does not run yet, run "rotunda invite" on a member. Run the command that it prints on the new host, with --name ${name}`
          : `If it does not run yet, start it on an empty directory, with the other members' settings in FILE: rotunda start --name ${name} --join HOST:PORT --config FILE`,
      }
    })

/**
 * A node that joins needs a moment to start and to link with every member. Until then the checks get the survey without
 * it, and it has a finding of its own. That ends when a member has lost it, or its first seconds are over.
 */
export function withoutNewcomers(survey: Survey): { settled: Survey; findings: Finding[] } {
  const misses = survey.members.flatMap(({ report }) => report?.misses ?? [])
  const awaited = survey.members.filter((one) => one.address === '' && !isReached(survey, one))
  const newcomers = survey.members.filter(({ id, name, isNew, report }) => {
    // Its place is only reserved, as `pendingJoins` tells.
    if (awaited.some((one) => one.name === hostName(name))) return false
    const gaps = [...misses.filter((missed) => missed.id === id), ...(report?.misses ?? [])]
    const isStarting = gaps.length > 0 || report === undefined || report.condition.reasons.length > 0
    return isNew && isStarting && misses.every((missed) => missed.id !== id || missed.silentSeconds == null)
  })
  if (newcomers.length === 0) return { settled: survey, findings: [] }
  const isNewcomer = ({ id }: MemberJson) => newcomers.some((one) => one.id === id)
  const members = survey.members
    .filter((member) => !isNewcomer(member) || member.liveness === 'self')
    .map(({ report, ...member }) => {
      const isLost = (missed: MemberJson) =>
        !isNewcomer(missed) && (!isNewcomer(member) || missed.silentSeconds != null)
      return { ...member, report: report && { ...report, misses: report.misses.filter(isLost) } }
    })
  const names = [...new Set(newcomers.map(({ name }) => hostName(name)))]
  const problem = `${joinNames(names)} ${names.length === 1 ? 'has' : 'have'} just joined, and not all links are up yet`
  const finding = { urgency: 'later', members: names, problem, remedy: 'Ask again in a few seconds' } as const
  return { settled: { ...survey, members }, findings: [finding] }
}

/** A member whose condition is unknown does not count as healthy. */
export const unknown: Check = ({ members }) => {
  const silent = members.filter(({ liveness, report }) => liveness === 'up' && report === undefined)
  // A node that is starting or stopping passes no question on, so the silence proves nothing.
  const wasAsked = members.find(({ liveness }) => liveness === 'self')?.report?.condition.reasons.length === 0
  return silent.map((member): Finding => {
    const found = {
      members: [member.name],
      problem: `${member.name} is up, but did not report its condition: its disk, clock and memory are not known`,
    }
    const askIt = `Ask it directly: rotunda doctor --url ${urlOf(member)}`
    return wasAsked
      ? {
          urgency: 'now',
          ...found,
          remedy: `It answers probes, so its requests may fail unseen. ${PROBES_ONLY_REMEDY}. ${askIt}`,
        }
      : { urgency: 'soon', ...found, remedy: askIt }
  })
}

/** True if the asked node or any reporting member reaches it. */
function isReached({ members }: Survey, member: MemberJson): boolean {
  if (isUp(member)) return true
  const { id } = member
  return members.some(({ id: other, report }) => {
    return other !== id && report !== undefined && report.misses.every((missed) => missed.id !== id)
  })
}

/** As the member that heard from it last has seen it go. */
function absenceOf({ members }: Survey, { id }: MemberJson): Absence | undefined {
  return members
    .flatMap(({ report }) => report?.misses.find((one) => one.id === id && one.absence !== undefined) ?? [])
    .sort((one, other) => one.silentSeconds! - other.silentSeconds!)[0]?.absence
}

/** Seconds since any member last heard from it. */
function silence({ members }: Survey, { id }: MemberJson): number | undefined {
  const seconds = members.flatMap(({ report }) => {
    const missed = report?.misses.find((each) => each.id === id)
    return missed?.silentSeconds ?? []
  })
  return seconds.length === 0 ? undefined : Math.min(...seconds)
}

/** True if a member that is up speaks no wire version as low as those that this one spoke last. */
function ranUnsupportedRelease({ members }: Survey, { address, speaks }: SurveyedMember): boolean {
  return address !== '' && members.some((other) => isUp(other) && other.speaks.wire[0] > speaks.wire[1])
}
