/**
 * What the checks are made on: how the asked node sees the cluster, and what every member that answers says of itself, through that node. Who asks, and how, is the caller's: the command asks
 * with Node's own HTTP, the page with the browser's.
 */
import type { ClusterJson, ConditionJson, GcBlocker, MemberJson, RefusedNode } from '../cluster-json.js'
import { WIRE_OF_MEMBER_PROXY } from '../wire/versions.js'

/** What a member says. */
export interface Report {
  /** Members that it does not reach. */
  readonly misses: readonly MemberJson[]
  readonly pendingHints: number
  readonly tombstones: number
  readonly reapingStoppedBy: readonly Pick<GcBlocker, 'name' | 'reason'>[]
  readonly refused: readonly Pick<RefusedNode, 'id' | 'why' | 'reason'>[]
  readonly condition: ConditionJson | undefined
  /** Its wall clock less the one here, and by how much that may be wrong: it was read at some moment between question and answer. */
  readonly clock: { readonly aheadMs: number; readonly uncertainMs: number } | undefined
}

/** A member, as the asked node shows it, and what it says itself; undefined: it did not answer in time, or is not up. */
export interface SurveyedMember extends MemberJson {
  readonly report: Report | undefined
}

export interface Survey {
  /** Who was asked. */
  readonly asked: string
  /** Those that belong to the cluster now, by name. */
  readonly members: readonly SurveyedMember[]
}

/** What a member answered, and when, by the wall clock here. */
export interface View {
  readonly cluster: ClusterJson
  readonly askedMs: number
  readonly answeredMs: number
}

/** Asks for GET /v1/cluster, of the member with this id or of whoever is asked. Undefined: it did not answer in time. */
type Ask = (member: string | undefined) => Promise<View | undefined>

/** A large cluster is not asked all at once: all answers come through one node. */
const AT_ONCE = 16

/** A sentence where the node is no member yet, and says for what it waits. `own`: what the asked node has said. */
export async function surveyMembers(own: View, ask: Ask): Promise<Survey | string> {
  const { cluster } = own
  if (cluster.waitsFor != null) return cluster.waitsFor
  const present = cluster.members
    .filter(({ status }) => status !== 'removed')
    .sort((one, other) => (one.name < other.name ? -1 : 1))
  const members: SurveyedMember[] = []
  for (let from = 0; from < present.length; from += AT_ONCE) {
    const some = present.slice(from, from + AT_ONCE).map(async (member) => {
      if (member.id === cluster.self) return { ...member, report: reportOf(own) }
      const said = member.liveness === 'up' ? await ask(member.id) : undefined
      return { ...member, report: said && reportOf(said) }
    })
    members.push(...(await Promise.all(some)))
  }
  return { asked: present.find(({ id }) => id === cluster.self)?.name ?? 'the asked node', members }
}

function reportOf({ cluster, askedMs, answeredMs }: View): Report {
  const { members, pendingHints, tombstones, reapingStoppedBy = [], refused = [] } = cluster
  const condition = cluster.condition ?? undefined
  return {
    misses: members.filter(({ status, liveness }) => status !== 'removed' && !/^(self|up)$/.test(liveness)),
    ...{ pendingHints, tombstones, reapingStoppedBy, refused, condition },
    clock: condition && {
      aheadMs: condition.wallMs - (askedMs + answeredMs) / 2,
      uncertainMs: (answeredMs - askedMs) / 2,
    },
  }
}

/** Does its build take requests that another node passes on to it? */
export function supportsMemberProxy({ speaks }: Pick<MemberJson, 'speaks'>): boolean {
  return (speaks?.wire[1] ?? 1) >= WIRE_OF_MEMBER_PROXY
}
