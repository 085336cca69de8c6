/** The parameters of a live window, for WebSocket and server-sent events alike, and how many one caller may have. */
import { RotundaError } from '../common/errors.js'
import { limits } from '../common/limits.js'
import type { WindowRequest } from '../node/1-base/api/requests.js'
import { type FairShares, type Holder, idsOf, type Share } from './fair-shares.js'
import { type QueryTexts, queryOf } from './indexes.js'
import { badParameter } from './parameter.js'

export interface WindowParameters {
  readonly prefix: Uint8Array
  readonly exact: boolean
  readonly initial: boolean
  readonly start: Uint8Array
  readonly end: Uint8Array
  readonly reverse: boolean | undefined
  readonly limit: number | undefined
  readonly grouped: boolean
}

/** Undefined for an ordinary watch. Throws BAD_PARAM. */
export function windowOf(texts: QueryTexts, given: WindowParameters): WindowRequest['window'] | undefined {
  const { start, end, reverse, limit } = given
  const query = queryOf(texts, given, given.grouped)
  if ((query ?? reverse ?? limit) === undefined && start.length + end.length === 0) return undefined
  if (given.exact) throw badParameter('A watch of one key takes no index, start, end, reverse or limit')
  if (!given.initial)
    throw badParameter('A live window always begins with its keys, so initial cannot be false')
  return { start, end, reverse: reverse ?? false, limit, query }
}

/** Counts a window of this holder. Throws OVERLOADED if it has too many. */
export function takeWindowShare(shares: FairShares, holder: Holder): Share {
  const share = shares.take(...idsOf(holder))
  // Narrow tokens without a subject cannot be told apart, so together they count as a program does.
  const most = holder.caller?.narrow?.subject ? limits.subjectWindows : limits.windows / 2
  if (share.underWay <= most) return share
  shares.release(share)
  throw new RotundaError(
    'OVERLOADED',
    `This caller has ${most} live windows on this node already. Close some.`,
  )
}
