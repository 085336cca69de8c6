/** Which secrets and CAs the members have, and how far a rotation of them has come. */

import { hostName } from '../../common/core-names.js'
import type { KeysJson } from '../../common/status/cluster-json.js'
import { joinNames } from '../../common/status/wording.js'
import type { Check } from '../finding.js'
import type { Survey, SurveyedMember } from '../survey.js'

const ROTATION = 'docs/operate/keys.md'

export function keysOf({ report }: SurveyedMember): KeysJson | undefined {
  return report?.condition.keys
}

/** The names of the members of which some process fails the test. A place that is only reserved has no host. */
export function hostsWithout({ members }: Survey, test: (keys: KeysJson) => boolean): string[] {
  const failing = members.filter((member) => {
    const keys = keysOf(member)
    return member.address !== '' && !(keys !== undefined && test(keys))
  })
  return [...new Set(failing.map(({ name }) => hostName(name)))]
}

/** The names of the members of which some process has not reported its keys. */
export function silentHosts(survey: Survey): string[] {
  return hostsWithout(survey, () => true)
}

/** `ca`: the id of the new CA. A host's command drops the old one from its file last. */
export function hasNewKeys({ cas }: KeysJson, ca: string): boolean {
  return cas.length === 1 && cas[0] === ca
}

/** Each different text with the members that have it, the most common first. */
function groupsOf({ members }: Survey, textOf: (keys: KeysJson) => string): [string, string[]][] {
  const groups = new Map<string, Set<string>>()
  for (const member of members) {
    const keys = keysOf(member)
    const text = keys && textOf(keys)
    if (text) groups.set(text, (groups.get(text) ?? new Set<string>()).add(hostName(member.name)))
  }
  return Array.from(groups, ([text, names]): [string, string[]] => [text, [...names]]).sort(
    (one, other) => other[1].length - one[1].length,
  )
}

/** Their order does not count, since each is accepted. */
const secretsText = ({ secrets }: KeysJson) =>
  `${secrets.length === 1 ? 'secret' : 'secrets'} ${secrets.toSorted().join(' + ')}`

const casText = ({ cas: [signer, ...others] }: KeysJson) =>
  signer === undefined ? '' : `CA ${[signer, ...others.toSorted()].join(' + ')}`

/** The rotation that most members are in: the id of its CA, and those members. */
export function rotationIn(survey: Survey): [string, string[]] | undefined {
  return groupsOf(survey, ({ rotatesTo = '' }) => rotatesTo)[0]
}

const unfinishedRotation: Check = (survey) => {
  const [ca, rotating] = rotationIn(survey) ?? []
  if (ca === undefined) return []
  const lacking = hostsWithout(survey, (keys) => hasNewKeys(keys, ca))
  return [
    {
      urgency: 'soon',
      members: lacking.length > 0 ? lacking : rotating!,
      problem: `A rotation is not finished, so the old secret and CA still work${lacking.length > 0 ? `: the new ones are not known to be on ${joinNames(lacking)}` : ''}`,
      remedy:
        lacking.length > 0
          ? `Run the rotation's command there, which ${rotating![0]} can print again: ${ROTATION}`
          : `Give the applications new connection strings, and finish it: ${ROTATION}`,
    },
  ]
}

const differentKeys: Check = (survey) =>
  [secretsText, casText].flatMap((textOf) => {
    const [common, ...others] = groupsOf(survey, textOf)
    return others.map(([text, names]) => ({
      urgency: 'soon',
      members: names,
      problem: `${joinNames(names)} ${names.length === 1 ? 'has' : 'have'} the ${text}, unlike ${joinNames(common![1])} with the ${common![0]}`,
      remedy: `Take the step that was missed there, or an old key keeps working: docs/reference/manual-rotation.md`,
    }))
  })

/** During a rotation the keys are meant to differ. */
export const keys: Check = (survey) => (rotationIn(survey) ? unfinishedRotation : differentKeys)(survey)

/** For `rotunda status`. A cluster without a CA gets a line only if there is more than one secret. */
export function keysLines(survey: Survey): string[] {
  const groups = groupsOf(survey, (one) => [secretsText(one), casText(one)].filter(Boolean).join(', '))
  const isPlain = survey.members.map(keysOf).every((one) => !one || one.secrets.length + one.cas.length === 1)
  if (isPlain && groups.length <= 1) return []
  const isOfAll = groups.length === 1 && silentHosts(survey).length === 0
  const texts = groups.map(([text, names]) => `${text} on ${isOfAll ? 'all members' : joinNames(names)}`)
  return [`Keys: ${texts.join('; ')}`, ...unfinishedRotation(survey).map(({ problem }) => problem)]
}
