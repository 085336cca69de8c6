/**
 * Leaves members out of a listing where the others are a majority of every partition: one of three, a whole zone of
 * three, or all processes of one machine. Distant ones are left out first, and the others in turn.
 * Late ones come before all, even this node.
 *
 * Only late ones are left out while another member may be behind: if it is down, refills or has just come back. All are
 * asked while this node refills, or while their partitions move.
 */
import type { ListTask } from '../../../protocol/coordinator/list.js'
import { shortfallOf } from '../../../protocol/membership/majorities.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { isMoving, type Scope } from '../../../protocol/membership/scope.js'
import { factsOf } from '../../../protocol/membership/state.js'
import type { Peers } from '../../2-local/peers/peers.js'

export interface SpareMembersDeps {
  readonly membership: Membership
  readonly peers: Pick<Peers, 'upForMs' | 'near' | 'health'>
  /** A member that has been up this long is no more likely to be behind than others. */
  readonly steadyMs: number
  holdsHintsFor(member: string): boolean
}

type Asked = Pick<ListTask, 'members' | 'voters'>

export class SpareMembers {
  readonly #deps: SpareMembersDeps
  /** For the voters of a scope: who is asked, by the first member that is left out. */
  readonly #known = new WeakMap<Asked['voters'], Map<string, readonly string[]>>()
  #turn = 0

  constructor(deps: SpareMembersDeps) {
    this.#deps = deps
  }

  /** The members that must be asked. */
  leaveOut({ scope, members, voters }: Asked & { readonly scope: Scope }, nowMs: number): readonly string[] {
    const { membership, peers, steadyMs, holdsHintsFor } = this.#deps
    const { self, own, state } = membership
    const others = members.filter((member) => member !== self)
    if (others.length === 0 || isMoving(scope) || own.incomplete) return members
    const late = members.filter(peers.health.isAvoided)
    const isAble = (member: string) =>
      member === self ||
      (peers.upForMs(member, nowMs) > 0 &&
        !factsOf(state, member)?.incomplete &&
        (late.includes(member) || !holdsHintsFor(member)))
    // To have just come back is only a sign of being behind, so such a member still counts for a majority.
    const isSteady = (member: string) => late.includes(member) || peers.upForMs(member, nowMs) > steadyMs
    if (!others.every(isAble) || !others.every(isSteady)) return without(late, { members, voters }, isAble)
    const near = peers.near(others)
    const choices = near.length < others.length ? others.filter((member) => !near.includes(member)) : near
    const first = choices[this.#turn++ % choices.length]!
    if (late.length > 0) return without([...late, first, ...choices, ...near], { members, voters })
    const known = this.#known.getOrInsertComputed(voters, () => new Map())
    return known.getOrInsertComputed(first, () => without([first, ...choices, ...near], { members, voters }))
  }
}

/** Leaves out as many as it can, in this order. Only members that are able count for a majority. */
function without(
  choices: readonly string[],
  { members, voters }: Asked,
  isAble = (_: string) => true,
): string[] {
  const asked = new Set(members)
  for (const member of new Set(choices)) {
    asked.delete(member)
    const owned = voters.filter((owners) => owners.includes(member))
    if (shortfallOf(owned, 'quorum', (owner) => asked.has(owner) && isAble(owner)) !== undefined)
      asked.add(member)
  }
  return [...asked]
}
