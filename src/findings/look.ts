/**
 * What the checks are made on: how the asked node sees the cluster, and what every member that answers says of itself, through that node. Who asks, and how, is the caller's: the command asks
 * with Node's own HTTP, the page with the browser's.
 */
import { WIRE_OF_PASSING } from '../wire/versions.js'

export interface Member {
  readonly id: string
  readonly name: string
  /** host:port for clients; empty for a machine that has not come yet. */
  readonly address: string
  /** Builds that know no TLS do not say it. */
  readonly tls?: boolean
  /** Builds that are older still do not say it. */
  readonly speaks?: { readonly wire: readonly [number, number] }
  readonly status: string
  readonly liveness: string
  readonly incomplete: boolean
  /** Since the node that says so heard it; null or absent: it cannot tell. */
  readonly silentSeconds?: number | null
}

/** See src/edges/http/routes/cluster.ts. */
export interface Condition {
  readonly build: string
  readonly wallMs: number
  readonly reasons: readonly string[]
  readonly knownElsewhere: string | null
  /** Earlier builds do not say it. */
  readonly exposure?: readonly string[] | null
  readonly storage: {
    readonly state: string
    readonly stalledSeconds: number
    readonly tablesDamaged: number
    readonly rowsDamaged: number
    readonly fences: number
    readonly freeBytes: number | null
    readonly floorBytes: number
    readonly shrinking: { readonly bytes: number; readonly seconds: number } | null
  }
  readonly hints: { readonly bytes: number; readonly limitBytes: number; readonly stillSeconds: number }
  readonly reapingStillSeconds: number
  readonly comparedSeconds: number
  /** Earlier builds do not say it. */
  readonly inTheClear?: readonly string[] | null
  readonly certificateEndsMs: number | null
  /** Earlier builds do not say it. */
  readonly clientAuthoritiesEndMs?: number | null
  readonly means: {
    readonly openFilesLimit: number | null
    readonly memoryBytes: number
    readonly memoryLimitBytes: number
    readonly swappedBytes: number | null
    /** Earlier builds do not say it. */
    readonly cores?: number
  } | null
  /** Earlier builds do not say it. */
  readonly busyPercent?: number | null
}

/** A node that a member does not talk to. */
export interface Refused {
  readonly id: string
  readonly why?: string
  readonly reason: string
}

/** GET /v1/cluster, as far as it matters here. */
export interface Cluster {
  readonly self: string
  readonly members: readonly Member[]
  readonly pendingHints: number
  readonly tombstones: number
  readonly reapingStoppedBy?: readonly { readonly name: string; readonly reason: string }[]
  readonly refused?: readonly Refused[]
  readonly waitsFor?: string | null
  /** Builds that do not say how they are have none. */
  readonly condition?: Condition | null
}

/** What a member says. */
export interface Report {
  /** Members that it does not reach. */
  readonly misses: readonly Member[]
  readonly pendingHints: number
  readonly tombstones: number
  readonly reapingStoppedBy: readonly { readonly name: string; readonly reason: string }[]
  readonly refused: readonly Refused[]
  readonly condition: Condition | undefined
  /** Its wall clock less the one here, and by how much that may be wrong: it was read at some moment between question and answer. */
  readonly clock: { readonly aheadMs: number; readonly uncertainMs: number } | undefined
}

/** A member, as the asked node shows it, and what it says itself; undefined: it did not answer in time, or is not up. */
export interface Seen extends Member {
  readonly report: Report | undefined
}

export interface Look {
  /** Who was asked. */
  readonly asked: string
  /** Those that belong to the cluster now, by name. */
  readonly members: readonly Seen[]
}

/** What a member answered, and when, by the wall clock here. */
export interface View {
  readonly cluster: Cluster
  readonly askedMs: number
  readonly answeredMs: number
}

/** Asks for GET /v1/cluster, of the member with this id or of whoever is asked. Undefined: it did not answer in time. */
export type Ask = (member: string | undefined) => Promise<View | undefined>

/** A large cluster is not asked all at once: all answers come through one node. */
const AT_ONCE = 16

/** A sentence where the node is no member yet, and says for what it waits. `own`: what the asked node has said. */
export async function lookAt(own: View, ask: Ask): Promise<Look | string> {
  const { cluster } = own
  if (cluster.waitsFor != null) return cluster.waitsFor
  const present = cluster.members
    .filter(({ status }) => status !== 'removed')
    .sort((one, other) => (one.name < other.name ? -1 : 1))
  const members: Seen[] = []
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
export function takesNames({ speaks }: Pick<Member, 'speaks'>): boolean {
  return (speaks?.wire[1] ?? 1) >= WIRE_OF_PASSING
}
