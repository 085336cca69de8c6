/**
 * A dry run of a membership change: what it would move, and each member's share before and after. It uses the same
 * tables as the real change.
 *
 * Bytes are an estimate. This node knows the sizes of its own partitions and assumes their mean for the others. That
 * is close, because hashing spreads keys evenly, unless a few keys hold most of the bytes.
 */

import { DEFAULT_PLACE } from '../../../common/default-place.js'
import { LABEL_PATTERN, LABEL_RULE } from '../../../common/limits.js'
import { STRANDED_REMEDY } from '../../../common/status/wording.js'
import { zoneCopies } from '../../../common/status/zone-copies.js'
import { type Act, KernelError, type Move } from '../../../kernel/index.js'
import type { Trees } from '../../../protocol/anti-entropy/trees.js'
import { areJoining, partitionsLosingMajority } from '../../../protocol/atomic/removals.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { hashedId, withActs, withJoin } from '../../../protocol/membership/redirect.js'
import {
  type ClusterState,
  clusterAct,
  departed,
  factsOf,
  nextChange,
  presentMembers,
  type Act as RecordedAct,
  weightAndZone,
  withChange,
} from '../../../protocol/membership/state.js'
import { type ChangePreview, previewChange } from '../../../protocol/membership/table.js'
import { strandedTokens } from '../../../protocol/tokens/stranded-strings.js'
import type { TokenRecord } from '../../../protocol/tokens/tokens.js'
import type { Planned, PlannedShare, PlanRequest, Share } from '../../1-base/api/administration.js'
import type { Failure } from '../../1-base/api/requests.js'
import type { Peers } from '../../2-local/peers/peers.js'
import {
  amountOf,
  amountRefusal,
  lossOfRemoval,
  namesIn,
  resolveMember,
  tooFewMembers,
} from '../../3-cluster/membership/changes.js'
import { crowdedZones } from '../health/placement-warnings.js'
import type { LargeSizes } from './partition-sizes.js'
import { type Demand, shortageText } from './room.js'

type Connected = Pick<Peers, 'isConnected'>

/** It names no token, since any caller may ask for a plan. */
function strandedWarning(tokens: readonly TokenRecord[]) {
  if (tokens.length === 0) return undefined
  const last = new Date(tokens.reduce((most, { madeMs }) => Math.max(most, madeMs), 0)).toISOString()
  const problem = `connection strings that were made until ${last.slice(0, 16).replace('T', ' ')} UTC may name no member any more`
  return { problem, remedy: STRANDED_REMEDY }
}

export function plan(
  request: PlanRequest,
  membership: Membership,
  trees: Trees,
  peers: Connected,
  demandsOf: (after: ClusterState) => readonly Demand[],
  large?: LargeSizes,
  tokens: readonly TokenRecord[] = [],
): Planned | Failure {
  const { state, ring, self } = membership
  const requests =
    'member' in request ? namesIn(request).map((member) => ({ ...request, member })) : [request]
  const acts: Act[] = []
  for (const one of requests) {
    const act = actOf(one, membership, peers)
    if ('status' in act) return act
    acts.push(act)
  }
  const gone = acts.flatMap((act) =>
    act.kind === 'replace' ? act.replaced : act.kind === 'remove' ? act.member : [],
  )
  // No member records its own removal: another one would.
  const isOwn = gone.includes(ring.table.cores.hostOf(self))
  const author = isOwn ? (ring.table.hosts.find((id) => !gone.includes(id)) ?? self) : self
  let changed: ClusterState
  let preview: ChangePreview
  try {
    changed = withPlanned(state, acts.map(recorded), author)
    preview = previewChange(state.birth, state.changes, changed.changes)
  } catch (error) {
    if (!(error instanceof KernelError)) throw error
    return refused(error.message)
  }
  const newcomers = new Map(
    requests.flatMap((one) => newcomerOf(one) ?? []).map((name) => [idOfNewcomer(name), name]),
  )
  const nameOf = (id: string) => factsOf(state, id)?.name ?? newcomers.get(id) ?? id
  const sizes = sizesOf(trees, (partition) => ring.holders[partition]!.includes(self), large)
  const { after } = preview
  if (after.members.length === 0) return refused('The last member cannot leave or be removed')
  const losing = gone.length === 0 ? 0 : partitionsLosingMajority(membership, gone)
  const demands = demandsOf(changed)
  const shortage = shortageText(demands)
  const zones = zonesOf(membership, preview, nameOf)
  const shrinks = after.members.length < ring.table.hosts.length
  const warnings = [
    shortage && { problem: `the data does not fit: ${shortage}`, remedy: MAKE_ROOM },
    shrinks && tooFewMembers({ hosts: after.members, copies: after.n }),
    request.kind === 'copies' && fewerCopies(ring.table.lists[0]!.length, after.copies),
    strandedWarning(strandedTokens(state, changed, tokens)),
    ...(zones.warnings ?? []),
  ].flatMap((warning) => warning || [])
  return {
    status: 'ok',
    basis: ring.table.name,
    partitions: { before: ring.partitions, after: after.partitions },
    copies: { before: ring.table.copies, after: after.n },
    moving: ring.moving.size,
    moves: preview.plan.moves.map((move) =>
      planned(move, nameOf, sizes.of(ring.partitions / after.partitions)),
    ),
    members: sharesOf(membership, preview, nameOf, demands),
    known: sizes.known,
    ...zones,
    ...(warnings.length > 0 && { warnings }),
    ...(gone.length > 0 && { loss: lossOfRemoval(gone, membership, peers) }),
    ...(losing > 0 && {
      majorityLoss: { partitions: losing, of: ring.partitions, joining: areJoining(membership, gone) },
    }),
  }
}

const MAKE_ROOM = 'Add a node or free disk space first, or the move will stand still'

/** Both numbers are those that the members can hold, which may be below N. */
function fewerCopies(before: number, after: number) {
  if (after >= before) return undefined
  const risks = [
    'a member that is down takes its keys with it, and a lost disk loses them for good',
    'atomic keys and listings fail while either owner is down, and two lost disks can lose keys for good',
  ]
  const risk = risks[after - 1] ?? `${after} lost disks can lose keys for good`
  return {
    problem: `each key has ${after === 1 ? '1 copy' : `${after} copies`} instead of ${before}, and the others are deleted: ${risk}`,
    remedy: 'Make a backup first. Raising N again copies the data anew',
  }
}

/** Records the acts as the real change does. While partitions move, that decides which go where. */
function withPlanned(state: ClusterState, acts: readonly RecordedAct[], author: string): ClusterState {
  const first = acts[0]!
  if (first.kind === 'join') return acts.reduce((before, act) => withJoin(before, act, author, 0), state)
  if (first.kind === 'replace') return withChange(state, nextChange(state, author, first, 0))
  return withActs(state, acts, author, 0)
}

function recorded(act: Act): RecordedAct {
  if (act.kind === 'split') return clusterAct('split', act.partitions)
  if (act.kind === 'copies') return clusterAct('copies', act.copies)
  return { ...act, weight: ('weight' in act && act.weight) || 1, zone: ('zone' in act && act.zone) || '' }
}

/** Empty if there is one zone before and after. */
function zonesOf(
  { ring }: Membership,
  { after }: ChangePreview,
  nameOf: (id: string) => string,
): Pick<Planned, 'zones' | 'warnings'> {
  const { members, zones, weights, dues, table, copies, partitions } = after
  if (!ring.hasZones && new Set(zones).size === 1) return {}
  const before = ring.table.lists.map((owners) => owners.map((id) => ring.zones.of(id)))
  const then = Array.from({ length: partitions }, (_, p) =>
    Array.from(table.subarray(p * copies, (p + 1) * copies), (at) => zones[at]!),
  )
  const holders = members.map((id, at) => ({
    name: nameOf(id),
    zone: zones[at]!,
    weight: weights[at]!,
    due: dues[at]!,
  }))
  return {
    zones: { before: zoneCopies(before), after: zoneCopies(then) },
    warnings: [...crowdedZones(holders, partitions).values()],
  }
}

function planned(
  { from, to, which }: Move,
  nameOf: (id: string) => string,
  bytesOf: (partition: number) => number | undefined,
): Planned['moves'][number] {
  const name = (id: string | undefined) => (id === undefined ? undefined : nameOf(id))
  let bytes: number | undefined = 0
  for (const partition of which) {
    const more = bytesOf(partition)
    bytes = bytes === undefined || more === undefined ? undefined : bytes + more
  }
  const rounded = bytes === undefined ? undefined : Math.round(bytes)
  return { from: name(from), to: name(to), partitions: which.length, bytes: rounded }
}

export interface Sizes {
  readonly known: number
  /** `scale`: the present number of partitions divided by the planned one, at most 1. */
  of(scale: number): (partition: number) => number | undefined
}

/** Partition sizes in bytes, from the ready trees of the partitions that this node holds, and those that are `large`. */
export function sizesOf(trees: Trees, isHeld: (partition: number) => boolean, large?: LargeSizes): Sizes {
  const known = new Map<number, number>()
  for (let partition = 0; partition < trees.shape.partitions; partition++)
    if (isHeld(partition) && trees.isReady(partition)) known.set(partition, trees.bytesOf(partition))
  const usual = [...known].flatMap(([partition, bytes]) => (large?.has(partition) ? [] : bytes))
  const total = usual.reduce((sum, bytes) => sum + bytes, 0)
  const mean = known.size === 0 ? undefined : total / Math.max(1, usual.length)
  return {
    known: known.size,
    of: (scale) => (partition) => {
      const parent = Math.floor(partition * scale)
      const bytes = known.get(parent) ?? large?.get(parent)?.bytes ?? mean
      return bytes === undefined ? undefined : bytes * scale
    },
  }
}

function sharesOf(
  { ring }: Membership,
  { after }: ChangePreview,
  nameOf: (id: string) => string,
  demands: readonly Demand[],
): readonly PlannedShare[] {
  const space = new Map(demands.map(({ id, receivesBytes, roomBytes }) => [id, { receivesBytes, roomBytes }]))
  const { table } = ring
  const [owned, willOwn] = [new Map<string, number>(), new Map<string, number>()]
  for (const list of table.lists) {
    for (const core of list) {
      const id = table.cores.hostOf(core)
      owned.set(id, (owned.get(id) ?? 0) + 1)
    }
  }
  for (const index of after.table) {
    const id = after.members[index]!
    willOwn.set(id, (willOwn.get(id) ?? 0) + 1)
  }
  const share = (
    members: readonly string[],
    dues: readonly number[],
    counts: Map<string, number>,
    id: string,
  ) => {
    const index = members.indexOf(id)
    return index < 0 ? undefined : ({ partitions: counts.get(id) ?? 0, due: dues[index]! } satisfies Share)
  }
  return [...new Set([...table.hosts, ...after.members])]
    .map((id) => ({
      name: nameOf(id),
      before: share(table.hosts, table.dues, owned, id),
      after: share(after.members, after.dues, willOwn, id),
      ...space.get(id),
    }))
    .sort((a, b) => (a.name < b.name ? -1 : 1))
}

/** The change in the kernel's form, or why it is invalid. */
function actOf(request: PlanRequest, membership: Membership, peers: Connected): Act | Failure {
  if (request.kind === 'split' || request.kind === 'copies') return clusterActOf(request, membership)
  const { state, ring } = membership
  const newcomer = newcomerOf(request)
  if (newcomer !== undefined && !new RegExp(LABEL_PATTERN).test(newcomer))
    return refused(`No node can be named ${JSON.stringify(newcomer)}. Choose a name of ${LABEL_RULE}`)
  if (newcomer !== undefined && presentMembers(state).some(({ name, id }) => [name, id].includes(newcomer)))
    return refused(`A member named ${newcomer} is there already`)
  if (request.kind === 'join') {
    const { member, weight = DEFAULT_PLACE.weight, zone = DEFAULT_PLACE.zone } = request
    return { kind: 'join', member: idOfNewcomer(member), weight, zone }
  }
  const known = resolveMember(request, membership, peers)
  if ('status' in known) return known
  if (request.kind !== 'remove' && departed(state).has(known.id))
    return refused(`${request.member} is leaving already`)
  const isGoing = request.kind === 'leave' || request.kind === 'remove'
  if (isGoing && ring.table.hosts.length === 1) return refused('The last member cannot leave or be removed')
  return memberActOf(request, known.id, weightAndZone(state, known.id))
}

type MemberPlan = Exclude<PlanRequest, { readonly kind: 'join' | 'split' | 'copies' }>

function memberActOf(
  request: MemberPlan,
  member: string,
  place: { readonly weight: number; readonly zone: string },
): Act {
  switch (request.kind) {
    case 'weight':
      return { kind: 'weight', member, weight: request.weight }
    case 'zone':
      return { kind: 'zone', member, zone: request.zone }
    case 'replace': {
      const { weight = place.weight, zone = place.zone, by } = request
      return { kind: 'replace', member: idOfNewcomer(by), replaced: member, weight, zone }
    }
    default:
      return { kind: request.kind, member }
  }
}

function clusterActOf(
  request: Extract<PlanRequest, { readonly kind: 'split' | 'copies' }>,
  { ring }: Membership,
): Act | Failure {
  const amount = amountOf(request, ring.table)
  const refusal = amountRefusal(request.kind, amount, ring.table)
  if (refusal !== undefined) return refusal
  return request.kind === 'split' ? { kind: 'split', partitions: amount } : { kind: 'copies', copies: amount }
}

function newcomerOf(request: PlanRequest): string | undefined {
  if (request.kind === 'join') return request.member
  return request.kind === 'replace' ? request.by : undefined
}

/** A placeholder for the random id that the node will pick. It affects which partitions it gets, not how many. */
function idOfNewcomer(name: string): string {
  return hashedId(`newcomer ${name}`)
}

function refused(message: string): Failure {
  return { status: 'error', code: 'BAD_PARAM', message: `${message}.` }
}
