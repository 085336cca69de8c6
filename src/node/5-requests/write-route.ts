/** Decides where a write runs. It changes nothing: the coordinator acts on the result. */

import { isHalf, quorum, quorumOf, withinZone } from '../../protocol/coordinator/quorum.js'
import type { CoordinatedWrite } from '../../protocol/coordinator/write-plan.js'
import { isRerunUpdate } from '../../protocol/documents/change.js'
import type { Placement } from '../../protocol/effects.js'
import type { Ring } from '../../protocol/membership/ring.js'
import {
  isOutOfRange,
  NO_VOTE,
  noSecondZone,
  ONE_COPY,
  OVERLOADED,
  outOfRange,
  unreachable,
} from '../1-base/api/refusals.js'
import type { Failure } from '../1-base/api/requests.js'

/** A `Failure` refuses the write before anything is written. */
export type WriteRoute =
  | Failure
  /** It waits, and is routed again later. */
  | 'hold'
  /** It goes on to an owner that its sender does not reach. */
  | 'relay'
  /** It goes to an owner, and fails if none begins it. */
  | 'forward'
  /** If no owner begins it, it runs here: as a fallback, or as an owner that reports why it cannot store it. */
  | 'forward-or-run'
  /** An ordered write runs here only if no owner before this one begins it. */
  | 'earlier-owner-or-run'
  | 'run'

/** What the decision reads of its node. */
export interface RoutingFacts {
  readonly membership: { readonly self: string; readonly ring: Ring }
  /** This node has as many requests in flight as it may. */
  isFull(): boolean
  /** A member is joining, or the expected members have not arrived. */
  holdsWrites(): boolean
  /** True for this node too. */
  isUp(node: string): boolean
  /** This node's disk refuses the write, but another's might not. Overload does not count, so that it does not spread. */
  cannotStore(write: CoordinatedWrite): boolean
  /** This node can promise ballots. */
  mayVote(): boolean
  /** This node has asked the others to order no writes here, and another owner can. */
  isPassedOver(write: CoordinatedWrite, placement: Placement): boolean
}

const PASSED_OVER: Failure = {
  status: 'error',
  code: 'NOT_READY',
  message: 'The node that coordinates the writes of this key is too slow: try again; nothing was written.',
  begun: false,
}

/** True for an update that runs again, unless its W is `local` or below a majority. */
export function isExactUpdate({ ifUnchanged, order, w }: CoordinatedWrite, { owners }: Placement): boolean {
  const isUpdate = order === undefined ? ifUnchanged === true : isRerunUpdate(order.change)
  return isUpdate && w !== 'local' && quorumOf(w, owners.length) >= quorum(owners.length)
}

export function routeOf(write: CoordinatedWrite, placement: Placement, facts: RoutingFacts): WriteRoute {
  const { self, ring } = facts.membership
  if (isOutOfRange(write.w, write, ring.n)) return outOfRange('w', ring.n)
  if (facts.isFull()) return OVERLOADED
  if (facts.holdsWrites()) return 'hold'
  if (write.w === 'zones' && ring.n === 1 && ring.hasZones) return ONE_COPY
  if (write.isRelayed) return 'relay'
  if (!placement.owners.includes(self)) {
    // Never forward twice: the sender may know different owners.
    if (write.forwarded) return 'run'
    return write.sloppy ? 'forward-or-run' : 'forward'
  }
  if (write.isOrdered && write.forwarded && facts.isPassedOver(write, placement)) return PASSED_OVER
  const unmet = unmetAtOnce(write, placement, facts)
  if (unmet !== undefined) return unmet
  if (!write.forwarded && facts.cannotStore(write)) return 'forward-or-run'
  if (!write.isOrdered) return 'run'
  // The first owner only saves collisions, and may be the one that left the earlier attempt unanswered.
  if (write.isExact && write.isRepeat && facts.mayVote()) return 'run'
  if (write.isExact && !facts.mayVote()) return write.forwarded ? NO_VOTE : 'forward-or-run'
  // The next owner would take `local` for this node's zone.
  return write.w === 'local' && write.zone !== ring.zones.of(self) ? 'run' : 'earlier-owner-or-run'
}

/** The refusal of a write for which too few nodes are up. */
function unmetAtOnce(
  { w, zone, sloppy }: CoordinatedWrite,
  placement: Placement,
  { membership, isUp }: RoutingFacts,
): Failure | undefined {
  const { zones, members } = membership.ring
  const counted = withinZone(placement, zone)
  const { owners } = counted
  const [needed, got] = [quorumOf(w, owners.length), countOf(owners, isUp)]
  if (got === owners.length) return undefined
  const hasMajority = countOf(placement.owners, isUp) >= quorumOf('quorum', placement.owners.length)
  if (counted !== placement && isHalf(got, owners.length) && hasMajority) return undefined
  const able = !sloppy ? owners : counted === placement ? members : zones.within(members, zone!)
  if (got < needed && countOf(able, isUp) < needed) return unreachable(needed, got, owners.length)
  if (w !== 'zones' || !zones.span(owners) || zones.span(able.filter(isUp))) return undefined
  return noSecondZone(needed, got, owners.length)
}

function countOf(nodes: readonly string[], isUp: RoutingFacts['isUp']): number {
  let count = 0
  for (const node of nodes) if (isUp(node)) count++
  return count
}
