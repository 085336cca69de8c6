import { joinNames } from '../../common/status/wording.js'
import { ignoreFault } from '../../config/errors.js'
import type { Invocation } from '../../config/settings.js'
import { duration } from '../../diagnostics/amounts.js'
import { CHECK_TOPICS, findingsOf, notJoinedFinding, unknownTopics } from '../../diagnostics/checks.js'
import { type Finding, URGENCIES } from '../../diagnostics/finding.js'
import { processesByHost } from '../../diagnostics/members.js'
import { scrubAgeSeconds } from '../../diagnostics/storage/tables.js'
import type { Survey } from '../../diagnostics/survey.js'
import { surveyCluster } from '../remote/member-routes.js'
import { oneLine, printJson, printLine } from '../terminal.js'
import { askAboutActivity } from './top.js'

/** `rotunda doctor`: reports current and upcoming problems with their remedies. Exit code 0 if there are none. */
export async function doctor({ settings }: Invocation): Promise<number> {
  const survey = await surveyCluster(settings.url, settings.timeout)
  const findings =
    typeof survey === 'string' ? [notJoinedFinding(survey)] : findingsOf(await withNames(survey, settings))
  const members = typeof survey === 'string' ? [] : processesByHost(survey.members).map(([{ name }]) => name)
  const scrubAge = typeof survey === 'string' ? null : scrubAgeSeconds(survey)
  const unknown = typeof survey === 'string' ? [] : unknownTopics(survey)
  if (settings.json) await printJson({ members, lookedAt: CHECK_TOPICS, findings, unknown })
  else if (findings.length === 0) await printLine(allIsWell(members, scrubAge, unknown))
  else await printLine(findings.map(lines).join('\n'))
  return findings.length === 0 ? 0 : 1
}

/** Adds the subjects and keys behind busy members, if the token may see them. */
async function withNames(survey: Survey, settings: Invocation['settings']): Promise<Survey> {
  if (!survey.members.some(({ report }) => report?.condition.hotSpot)) return survey
  const activity = await askAboutActivity(settings).catch(ignoreFault)
  return { ...survey, hotSpots: activity?.hotSpots }
}

const WIDEST = Math.max(...URGENCIES.map(({ length }) => length)) + 2

/** Sanitises the text, which may come from members. */
function lines({ urgency, problem, remedy }: Finding): string {
  return `${urgency.padEnd(WIDEST)}${oneLine(problem)}\n${' '.repeat(WIDEST)}${oneLine(remedy)}`
}

function allIsWell(
  members: readonly string[],
  scrubAge: number | null,
  unknown: ReturnType<typeof unknownTopics>,
): string {
  const whose = members.length === 1 ? '1 member' : `${members.length} members`
  const scrub = scrubAge === null ? '' : `. The last scrub ended at most ${duration(scrubAge)} ago`
  const known = CHECK_TOPICS.filter((topic) => unknown.every((one) => one.topic !== topic))
  const open = unknown.map((one) => `${one.topic} on ${joinNames(one.members)}`).join('; ')
  return oneLine(
    `All is well with ${whose}: ${joinNames(known)}${open && `. Not measured yet: ${open}`}${scrub}`,
  )
}
