/** A query as a listing (coordinator/list.ts): which positions the members scan, and where a value is listed. */
import { latin1 } from '../../common/encoding/bytes.js'
import { shownTerms } from './extract.js'
import { filedAs, firstMatch, GROUP, isOneTerm, positionsOf, type TermRange } from './terms.js'

export interface IndexQuery extends TermRange {
  readonly field: string
  /** The one group that it reads of a grouped index, in latin1. */
  readonly group?: string | undefined
}

/** Empty means no bound. */
interface Bounds {
  readonly prefix: Uint8Array
  readonly start: Uint8Array
  readonly end: Uint8Array
}

/** The bounds of keys apply only to a query that names its terms. Several of those have a span each. */
export function positionBounds(query: IndexQuery, keys: Bounds): Bounds & { readonly spans?: Bounds[] } {
  const { group = '', only } = query
  if (isOneTerm(query)) return spanOf(query.low, group, keys)
  const all = positionsOf(query)
  const within = (rest: string) => Buffer.from(headOf(group) + rest, 'latin1')
  const bounds = { prefix: within(''), start: within(all.start), end: within(all.end) }
  if (only === undefined) return bounds
  // Long texts may be filed alike.
  const terms = new Map([...only].map((term) => [filedAs(term), term]))
  return { ...bounds, spans: [...terms.values()].map((term) => spanOf(term, group, keys)) }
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
  const path = query.field.split('.')
  return (key, visible) => {
    const term = firstMatch(shownTerms(visible, path), query, reverse)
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
