/** A query as a listing (coordinator/list.ts): which positions the members scan, and where a value is listed. */
import { latin1 } from '../../common/encoding/bytes.js'
import { type Indexed, indexedBy, shownAside, shownTerms } from './extract.js'
import { filedAs, firstMatch, GROUP, isOneTerm, MISSING, positionsOf, type TermRange } from './terms.js'

export interface IndexQuery extends TermRange {
  readonly field: string
  /** The one group that it reads of a grouped index, in latin1. */
  readonly group?: string | undefined
  /** The listing's prefix is longer than the group, and the terms do not bound the scan to it. */
  readonly isInPart?: boolean
}

export function isAside({ low }: TermRange): boolean {
  return low[0] === MISSING
}

/** The terms of a value among which the query looks. `visible` is from `visibleVersions`. */
export function termsFor(
  query: IndexQuery,
  visible: Uint8Array,
  indexed: Indexed = indexedBy(query.field),
): string[] {
  return isAside(query) ? shownAside(visible, indexed) : shownTerms(visible, indexed)
}

/** Empty means no bound. */
interface Bounds {
  readonly prefix: Uint8Array
  readonly start: Uint8Array
  readonly end: Uint8Array
}

/** The bounds of keys apply only to a query that names its terms. Several of those have a span each. */
export function positionBounds(query: IndexQuery, keys: Bounds): Bounds & { readonly spans?: Bounds[] } {
  const { group = '', only, among } = query
  if (isOneTerm(query)) return spanOf(query.low, group, keys)
  const all = positionsOf(query)
  const within = (rest: string) => Buffer.from(headOf(group) + rest, 'latin1')
  const bounds = { prefix: within(''), start: within(all.start), end: within(all.end) }
  if (only !== undefined)
    return { ...bounds, spans: inFiledOrder(only, filedAs).map((term) => spanOf(term, group, keys)) }
  const spans =
    among &&
    inFiledOrder(among, ({ head }) => filedAs(head)).map((range) => {
      const { start, end } = positionsOf(range)
      return { prefix: within(filedAs(range.head)), start: within(start), end: within(end) }
    })
  return spans ? { ...bounds, spans } : bounds
}

/** Long texts may be filed alike. Of those it keeps one. */
function inFiledOrder<Item>(items: Iterable<Item>, filedOf: (item: Item) => string): Item[] {
  const byFiled = new Map(Array.from(items, (item) => [filedOf(item), item]))
  return [...byFiled.keys()].sort().map((filed) => byFiled.get(filed)!)
}

function spanOf(term: string, group: string, { prefix, start, end }: Bounds): Bounds {
  // A bound outside the group lies before or behind all its positions.
  const at = (key: Uint8Array) =>
    latin1(key).startsWith(group) ? positionAt(term, key, group) : Buffer.from(GROUP + latin1(key), 'latin1')
  return {
    prefix: at(prefix),
    start: start.length > 0 ? at(start) : start,
    end: end.length > 0 ? at(end) : end,
  }
}

/** Gives the position of a key at the first term of its value that matches; undefined if none does. */
export type Placer = (key: Uint8Array, visible: Uint8Array) => Uint8Array | undefined

export function placerOf(query: IndexQuery, reverse: boolean): Placer {
  const path = indexedBy(query.field)
  return (key, visible) => {
    const term = firstMatch(termsFor(query, visible, path), query, reverse)
    return term === undefined ? undefined : positionAt(term, key, query.group)
  }
}

function headOf(group: string): string {
  return group && GROUP + group
}

export function positionAt(term: string, key: Uint8Array, group = ''): Buffer {
  const filed = headOf(group) + filedAs(term)
  const rest = group ? key.subarray(group.length) : key
  const position = Buffer.allocUnsafe(filed.length + rest.length)
  for (let at = 0; at < filed.length; at++) position[at] = filed.charCodeAt(at)
  position.set(rest, filed.length)
  return position
}
