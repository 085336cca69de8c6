/**
 * Finds the tokens whose connection strings may lose their last address by a change. The cluster keeps no strings. But
 * each names members of the time when its token was made: all of them, or as many as a string holds.
 */
import { limits } from '../../common/limits.js'
import { type ClusterState, departed, factsOf, isArrival, removedBy } from '../membership/state.js'
import { HOST_SCOPES, hostTokenName } from './host-token-names.js'
import type { TokenRecord } from './tokens.js'

export function strandedTokens(
  before: ClusterState,
  after: ClusterState,
  tokens: readonly TokenRecord[],
): TokenRecord[] {
  const [wereGone, areGone] = [departed(before), departed(after)]
  const arrivals = before.changes.filter(isArrival)
  const goneMs = new Map(
    before.changes.map((act) => [act.kind === 'leave' ? act.member : removedBy(act), act.atMs]),
  )
  const ofHosts = new Set(
    arrivals.flatMap(({ member }) =>
      HOST_SCOPES.map((scope) => hostTokenName(scope, factsOf(before, member)?.name ?? '')),
    ),
  )
  return tokens.filter(({ name, madeMs, byCertificate }) => {
    if (byCertificate || ofHosts.has(name)) return false
    const named = arrivals.filter(
      ({ member, atMs }) => atMs <= madeMs && !(wereGone.has(member) && goneMs.get(member)! <= madeMs),
    )
    const lost = named.filter(({ member }) => areGone.has(member))
    const isLast = lost.length >= Math.min(named.length, limits.connectionStringAddresses)
    return isLast && lost.some(({ member }) => !wereGone.has(member))
  })
}
