/** Checks of the API tokens that clients use. */
import type { TokensJson } from '../../common/status/cluster-json.js'
import { TOKEN_MISTAKES } from '../../common/status/terms.js'
import { joinNames } from '../../common/status/wording.js'
import { longDuration } from '../amounts.js'
import type { Check } from '../finding.js'
import type { Survey } from '../survey.js'

/** The entries of all members' reports, grouped by `keyOf`. */
function reported<Entry>(
  { members }: Survey,
  entriesOf: (tokens: TokensJson) => readonly Entry[],
  keyOf: (entry: Entry) => string,
) {
  const all = members.flatMap(({ name, report }) =>
    report ? entriesOf(report.condition.tokens).map((entry) => ({ ...entry, member: name })) : [],
  )
  return [...new Set(all.map(keyOf))].map((key) => all.filter((entry) => keyOf(entry) === key))
}

export const expiringTokens: Check = (survey) =>
  reported(
    survey,
    ({ expiring }) => expiring,
    ({ id }) => id,
  ).map((reports) => {
    const { id, name, leftSeconds } = reports[0]!
    const refusing = reports.filter(({ isRefused }) => isRefused).map(({ member }) => member)
    const when =
      leftSeconds > 0
        ? `expires in ${longDuration(leftSeconds)}`
        : `expired ${longDuration(-leftSeconds)} ago`
    const effect =
      refusing.length > 0 ? `: its calls fail with UNAUTHENTICATED at ${joinNames(refusing)}` : ''
    return {
      urgency: refusing.length > 0 ? 'now' : 'soon',
      members: refusing,
      problem: `The API token ${name} is in use, and ${when}${effect}`,
      remedy: `Give its clients a new one from "rotunda token create NAME --scope SCOPES", then revoke this one: rotunda token revoke ${id}`,
    }
  })

export const tokenMistakes: Check = (survey) =>
  reported(
    survey,
    ({ mistakes }) => mistakes,
    ({ mistake }) => mistake,
  ).map((reports) => {
    const addresses = joinNames([...new Set(reports.map(({ from }) => from))])
    return {
      urgency: 'later',
      members: reports.map(({ member }) => member),
      problem: `Requests from ${addresses} have ${TOKEN_MISTAKES[reports[0]!.mistake]}: --require-auth would refuse them`,
      remedy: 'Correct the token in the settings of these clients: docs/operate/tokens.md#turning-tokens-on',
    }
  })
