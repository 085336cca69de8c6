/** Describes the builds of indexes, for `rotunda index`, the doctor, `ok-to-stop` and the dashboard. */
import type {
  IndexBuildJson,
  IndexFieldJson,
  IndexJson,
  UnbuiltIndexJson,
} from '../../common/status/cluster-json.js'
import { joinNames } from '../../common/status/wording.js'
import { typedFields } from '../../common/typed-fields.js'
import { duration } from '../amounts.js'
import type { Check } from '../finding.js'
import type { SurveyedMember } from '../survey.js'

type Build = IndexBuildJson & { readonly member: string }

/** `42 % done, about 5 min left`, by the slowest member. The members that wait replace the time. */
function progressText(builds: readonly Build[]): string {
  const done = `${Math.floor(100 * Math.min(...builds.map((build) => build.done)))} % done`
  const problems = builds.flatMap(({ member, problem }) => (problem === null ? [] : `${member} ${problem}`))
  if (problems.length > 0) return [done, ...problems].join(', ')
  const times = builds.map(({ secondsLeft }) => secondsLeft)
  return `${done}, ${times.every((seconds) => seconds !== null) ? `about ${duration(Math.max(...times))} left` : 'time left unknown'}`
}

export function fieldLabel({ field, grouped }: IndexFieldJson): string {
  return `${typedFields(field)}${grouped ? ' (grouped)' : ''}`
}

export function indexStateText({ ready, queriesWork, building = [] }: IndexJson): string {
  if (ready) return 'ready'
  const names = joinNames(building.map(({ member }) => member))
  return `${progressText(building)}; building on ${names}${queriesWork ? '; queries work' : ''}`
}

export function unbuiltAt({ report }: SurveyedMember): readonly UnbuiltIndexJson[] {
  return report?.condition.unbuiltIndexes ?? []
}

/** For each index that some of these members lack, their builds. */
export function buildsByIndex(members: readonly SurveyedMember[]): (Build & UnbuiltIndexJson)[][] {
  const all = members.flatMap((member) => unbuiltAt(member).map((one) => ({ ...one, member: member.name })))
  return [...new Set(all.map(({ id }) => id))].map((id) => all.filter((one) => one.id === id))
}

export function unbuiltText(builds: readonly (Build & UnbuiltIndexJson)[]): string {
  const names = joinNames(builds.map(({ member }) => member))
  return `${names} ${builds.length === 1 ? 'has' : 'have'} not built the index on ${fieldLabel(builds[0]!)}: ${progressText(builds)}`
}

export const unbuiltIndexes: Check = ({ members }) =>
  buildsByIndex(members).map((builds) => {
    const waits = builds.some(({ problem }) => problem !== null)
    return {
      urgency: waits ? 'soon' : 'later',
      members: builds.map(({ member }) => member),
      problem: unbuiltText(builds),
      remedy: waits
        ? 'Remove the cause, and the build goes on by itself: docs/develop/indexes.md#building'
        : 'Wait: "rotunda pace urgent --for 2h" hurries the build, and "rotunda usage" names its bucket',
    }
  })
