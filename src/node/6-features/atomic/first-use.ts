/**
 * Records the first use of atomic keys in the membership state. Writes wait until a majority of the members has that
 * on disk: from then on a removal needs --force if a key could lose its majority.
 */
import type { Failure } from '../../../common/errors.js'
import { ANNOUNCED, floorOf, IN_USE } from '../../../protocol/atomic/floor.js'
import { quorum } from '../../../protocol/coordinator/quorum.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import type { Adoptions } from './adoptions.js'

export interface FirstUseDeps {
  readonly membership: Membership
  readonly peers: { isUp(id: string): boolean }
  readonly adoptions: Pick<Adoptions, 'knowsOfAtomicKeys'>
  raiseFloor(floor: number): void
}

/** Takes the next step. Call it until the floor is IN_USE. Returns a failure if no majority can be reached. */
export function advanceFirstUse(deps: FirstUseDeps): Failure | undefined {
  const { membership, peers, adoptions, raiseFloor } = deps
  const { self, ring, state } = membership
  const { hosts } = ring.table
  const here = hosts.filter((id) => id === self || peers.isUp(id))
  const [needed, got, n] = [quorum(hosts.length), here.length, hosts.length]
  if (got < needed) {
    const message = `A cluster's first atomic write needs ${needed} of its ${n} members, and ${got} can be reached.`
    return { status: 'error', code: 'QUORUM_UNMET', message, numbers: { needed, got, n } }
  }
  if (floorOf(state) < ANNOUNCED) raiseFloor(ANNOUNCED)
  else if (here.filter((id) => id === self || adoptions.knowsOfAtomicKeys(id)).length >= needed)
    raiseFloor(IN_USE)
  return undefined
}
