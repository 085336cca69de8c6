import type { ConditionJson } from '../cluster-json.js'
import { processesByHost } from './members.js'
import type { Report, Survey, SurveyedMember } from './survey.js'

/** `now`: clients fail, or what is left has to bear it alone. `soon`: it will come to that. `later`: by day. */
export const URGENCIES = ['now', 'soon', 'later'] as const

export interface Finding {
  readonly urgency: (typeof URGENCIES)[number]
  /** By name. */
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
) => Omit<Finding, 'members'> | false | undefined

/** A check of each member that says how it is, by itself. */
export function perMember(check: MemberCheck): Check {
  return ({ members }) =>
    members.flatMap((member) => {
      const { report } = member
      const found = report?.condition !== undefined && check(member, report.condition, report)
      return found ? [{ ...found, members: [member.name] }] : []
    })
}

/** The same of what the processes of a member share: the most urgent that one of them finds. */
export function perHost(check: MemberCheck): Check {
  const each = perMember(check)
  return (survey) =>
    processesByHost(survey.members).flatMap((members) => {
      const found = each({ ...survey, members })
      return URGENCIES.flatMap((urgency) => found.filter((one) => one.urgency === urgency)).slice(0, 1)
    })
}

/** Every member is there, for all who say something: nothing waits for anybody. */
export function allMembersHealthy({ members }: Survey): boolean {
  return members.every(({ liveness, incomplete, report }) => {
    return /^(self|up)$/.test(liveness) && !incomplete && !report?.misses.length
  })
}
