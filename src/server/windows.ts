/** The parameters of a live window, for WebSocket and server-sent events alike, and how many one caller may have. */
import { RotundaError } from '../common/errors.js'
import { limits } from '../common/limits.js'
import type { WindowRequest } from '../node/1-base/api/requests.js'
import { type IndexQuery, positionAt } from '../protocol/indexes/query.js'
import { isOneTerm } from '../protocol/indexes/terms.js'
import { pageStartOf } from './buckets.js'
import { type FairShares, type Holder, idsOf, type Share } from './fair-shares.js'
import { type QueryTexts, queryOf } from './indexes.js'
import { badParameter } from './parameter.js'
import type { ServerState } from './state.js'

export interface WindowParameters {
  readonly prefix: Uint8Array
  readonly exact: boolean
  readonly initial: boolean
  readonly start: Uint8Array
  readonly end: Uint8Array
  readonly reverse: boolean | undefined
  readonly limit: number | undefined
  readonly grouped: boolean
  readonly page: string | undefined
}

/** Undefined for an ordinary watch. Throws BAD_PARAM. */
export function windowOf(texts: QueryTexts, given: WindowParameters): WindowRequest['window'] | undefined {
  const { start, end, reverse, limit } = given
  const query = queryOf(texts, given, given.grouped)
  if ((query ?? reverse ?? limit ?? given.page) === undefined && start.length + end.length === 0)
    return undefined
  if (given.exact) throw badParameter('A watch of one key takes no index, start, end, reverse, limit or page')
  if (!given.initial)
    throw badParameter('A live window always begins with its keys, so initial cannot be false')
  return { start, end, reverse: reverse ?? false, limit, query }
}

/** Where the page with this cursor begins. A client may add a dot and a position in hex, to go on behind that. Throws BAD_PARAM. */
export function windowStartOf(
  server: ServerState,
  { bucket, prefix, window }: WindowRequest,
  page: string,
): WindowRequest['window']['page'] {
  const [, cursor = page, behind] = /^([\w-]*)\.((?:[\da-f]{2})+)$/.exec(page) ?? []
  const start = pageStartOf(server, { bucket, prefix, ...window }, cursor)
  return { ...start, behind: behind === undefined ? undefined : positionOf(behind, window.query) }
}

/** The keys of one term are in their own order, so there a client may give the key instead. */
function positionOf(hex: string, query: IndexQuery | undefined): Uint8Array {
  const given = Buffer.from(hex, 'hex')
  if (query === undefined || !isOneTerm(query)) return given
  const head = positionAt(query.low, new Uint8Array(0), query.group)
  return head.equals(given.subarray(0, head.length)) ? given : positionAt(query.low, given, query.group)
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
