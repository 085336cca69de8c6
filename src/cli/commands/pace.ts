/** `rotunda pace`: shows how fast data may move, or sets it for all members. */
import type { PaceSetJson } from '../../common/status/cluster-json.js'
import { Fault, UsageError } from '../../config/errors.js'
import type { Invocation, Settings } from '../../config/settings.js'
import { PACE_MEANINGS, paceRow, pacesOf, paceText } from '../../diagnostics/jobs/pace.js'
import { json, postJson } from '../remote/http.js'
import { surveyCluster } from '../remote/member-routes.js'
import { printJson, printLine, table } from '../terminal.js'

export async function pace({ settings, operands }: Invocation): Promise<number> {
  const [wanted] = operands
  if (wanted !== undefined) await set(wanted.toLowerCase(), settings)
  else if (settings.paceFor === undefined) await show(settings)
  else throw new UsageError('--for needs a pace, as in: rotunda pace urgent --for 2h')
  return 0
}

async function show({ url, timeout: timeoutMs, json: asJson }: Settings): Promise<void> {
  const survey = await surveyCluster(url, timeoutMs)
  if (typeof survey === 'string') throw new Fault(`the node is not a member of a cluster yet: ${survey}`)
  const members = pacesOf(survey)
  const asked = survey.members.find(({ liveness }) => liveness === 'self')?.report?.condition.pace
  const told = asked ?? members.find((member) => member.pace !== null)?.pace
  if (told == null) throw new Fault('no member has told its pace: check them with "rotunda status"')
  const { pace, untilMs, afterwards } = told
  const inEffect = { pace, untilMs, afterwards }
  if (asJson) return await printJson({ ...inEffect, members })
  const rows = table(['NAME', 'PACE', 'SHARE OF TIME', 'LIMITED BY'], members.map(paceRow))
  await printLine(`The pace is ${paceText(inEffect)}.\n${PACE_MEANINGS[pace]}\n\n${rows}`)
}

async function set(pace: string, settings: Settings): Promise<void> {
  const { url, timeout: timeoutMs, paceFor: forSeconds } = settings
  const answer = await postJson(url, '/v1/cluster/pace', { pace, forSeconds }, timeoutMs)
  const result = json<PaceSetJson>(answer, url, ['pace'])
  if (result.pace !== pace)
    throw new Fault(
      `another request has set the pace to ${paceText(result)}: run this command again to replace it`,
    )
  if (settings.json) return await printJson(result)
  await printLine(`The pace is now ${paceText(result)}.\n${PACE_MEANINGS[result.pace]}`)
}
