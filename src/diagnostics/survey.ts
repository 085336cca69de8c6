/**
 * The input of the checks: one node's view of the cluster, and each member's report on itself, fetched through that
 * node. The caller supplies them: the command asks by HTTP, and the dashboard has them pushed.
 */
import type {
  ConditionJson,
  GcBlocker,
  HotSpotJson,
  MemberJson,
  RefusedNode,
  StallJson,
  ViewJson,
} from '../common/status/cluster-json.js'
import { currentMembers, isAway } from './members.js'

/** A member's report on itself. */
export interface Report {
  /** Members that it does not reach. */
  readonly misses: readonly MemberJson[]
  /** By its own word, which the asked node may not have heard yet. */
  readonly isIncomplete?: boolean
  /** No other member holds its keys. */
  readonly isOnlyCopy?: boolean
  /** N is so low that a majority needs every owner. */
  readonly needsAllOwners?: boolean
  readonly pendingHints: number
  readonly tombstones: number
  readonly reapingStoppedBy: readonly Pick<GcBlocker, 'name' | 'reason'>[]
  readonly refused: readonly Pick<RefusedNode, 'id' | 'why' | 'reason'>[]
  readonly condition: ConditionJson
  /** The offset of its wall clock from ours. The uncertainty is half the round trip. */
  readonly clock: { readonly aheadMs: number; readonly uncertainMs: number }
}

/** A member as the asked node sees it. `report` is undefined if it is down, timed out, or has no condition yet. */
export interface SurveyedMember extends MemberJson {
  readonly report: Report | undefined
}

export interface Survey {
  /** The name of the asked node. */
  readonly asked: string
  /** Current members, sorted by name. */
  readonly members: readonly SurveyedMember[]
  readonly stalls: readonly StallJson[]
  /** With the subjects and keys that the members' reports leave out. Only an admin gets them. */
  readonly hotSpots?: readonly HotSpotJson[] | undefined
}

/** A member's response, timed by the local wall clock. */
export type View = ViewJson

/** Fetches GET /v1/cluster from the member with this id, or from the asked node. Undefined on timeout. */
export type Ask = (member: string | undefined) => Promise<View | undefined>

/** A large cluster is not asked all at once: all answers come through one node. */
const AT_ONCE = 16

/** `own` is the asked node's response. If that node has not joined yet, returns its explanation. */
export async function surveyMembers(own: View, ask: Ask): Promise<Survey | string> {
  const { cluster } = own
  if (cluster.waitsFor != null) return cluster.waitsFor
  const present = currentMembers(cluster.members)
  const members: SurveyedMember[] = []
  for (let from = 0; from < present.length; from += AT_ONCE) {
    const some = present.slice(from, from + AT_ONCE).map(async (member) => {
      if (member.id === cluster.self) return { ...member, report: reportOf(own) }
      const said = member.liveness === 'up' ? await ask(member.id) : undefined
      return { ...member, report: said && reportOf(said) }
    })
    members.push(...(await Promise.all(some)))
  }
  return {
    asked: present.find(({ id }) => id === cluster.self)?.name ?? 'the asked node',
    members,
    stalls: cluster.stalls,
  }
}

function reportOf({ cluster, askedMs, answeredMs }: View): Report | undefined {
  const { members, pendingHints, tombstones, reapingStoppedBy, refused, condition } = cluster
  if (condition == null) return undefined
  return {
    misses: members.filter(isAway),
    isIncomplete: members.some(({ id, incomplete }) => id === cluster.self && incomplete),
    isOnlyCopy: cluster.n === 1,
    needsAllOwners: cluster.n <= 2,
    ...{ pendingHints, tombstones, reapingStoppedBy, refused, condition },
    clock: {
      aheadMs: condition.wallMs - (askedMs + answeredMs) / 2,
      uncertainMs: (answeredMs - askedMs) / 2,
    },
  }
}

/** Adds the age of a cached view to the silence times in it, and to its clock, by which the last backup is judged. */
export function aged(view: View | undefined, nowMs: number): View | undefined {
  if (view === undefined) return undefined
  const ageMs = nowMs - view.answeredMs
  const seconds = Math.round(ageMs / 1_000)
  const members = view.cluster.members.map((member) => {
    const { silentSeconds } = member
    return silentSeconds == null || member.liveness === 'up'
      ? member
      : { ...member, silentSeconds: silentSeconds + seconds }
  })
  const { condition } = view.cluster
  const clock = condition == null ? {} : { condition: { ...condition, wallMs: condition.wallMs + ageMs } }
  return { askedMs: view.askedMs + ageMs, answeredMs: nowMs, cluster: { ...view.cluster, members, ...clock } }
}
