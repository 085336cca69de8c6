import type { ConditionJson } from '../common/status/cluster-json.js'
import { joinNames } from '../common/status/wording.js'
import { isUp, processesByHost } from './members.js'
import type { Report, Survey, SurveyedMember } from './survey.js'

/**
 * `now`: requests fail, or would after one more failure. `soon`: it will come to that. `later`: it can wait for
 * working hours.
 */
export const URGENCIES = ['now', 'soon', 'later'] as const

export interface Finding {
  readonly urgency: (typeof URGENCIES)[number]
  /** Names of the affected members. */
  readonly members: readonly string[]
  /** One line that names them. */
  readonly problem: string
  /** One line that says what to do. */
  readonly remedy: string
}

/** Looks for one kind of trouble. */
export type Check = (survey: Survey) => readonly Finding[]

type MemberCheck = (
  member: SurveyedMember,
  condition: ConditionJson,
  report: Report,
  /** The members that are checked; under `perHost`, the processes of this one. */
  among: readonly SurveyedMember[],
) => Omit<Finding, 'members'> | false | undefined

/** Runs the check on each member that reported its condition. */
export function perMember(check: MemberCheck): Check {
  return ({ members }) =>
    members.flatMap((member) => {
      const { report } = member
      const found = report !== undefined && check(member, report.condition, report, members)
      return found ? [{ ...found, members: [member.name] }] : []
    })
}

/** For resources that a member's processes share: keeps only the most urgent finding of each host. */
export function perHost(check: MemberCheck): Check {
  const each = perMember(check)
  return (survey) =>
    processesByHost(survey.members).flatMap((members) => {
      const found = each({ ...survey, members })
      return URGENCIES.flatMap((urgency) => found.filter((one) => one.urgency === urgency)).slice(0, 1)
    })
}

/** Up to this many alike findings are shown one by one. */
const MAX_ALIKE = 3

/** Folds findings that differ only in their member and their figures, so that they do not bury the others. */
export function foldAlike(findings: readonly Finding[]): readonly Finding[] {
  const shapes = findings.map(({ urgency, members, problem, remedy }, at) => {
    if (members.length !== 1) return `${at}`
    const words = problem.split(/[ :,;]+/).filter((word) => word !== members[0] && !/^[\d.]+$/.test(word))
    return [urgency, remedy, ...words].join(' ')
  })
  return findings.flatMap((finding, at) => {
    const alike = findings.filter((_, other) => shapes[other] === shapes[at])
    const members = [...new Set(alike.flatMap((one) => one.members))]
    if (alike.length <= MAX_ALIKE || members.length < alike.length) return finding
    if (finding !== alike[0]) return []
    return { ...finding, members, problem: `${finding.problem}; likewise ${joinNames(members.slice(1))}` }
  })
}

/** True if every member is up, complete, and reachable by all that reported. */
export function allMembersHealthy({ members }: Survey): boolean {
  return members.every((member) => isUp(member) && !member.incomplete && !member.report?.misses.length)
}
