/** A query as a listing (coordinator/list.ts): which positions the members scan, and where a value is listed. */
import { shownTerms } from './extract.js'
import { filedAs, firstMatch, isOneTerm, positionsOf, type TermRange } from './terms.js'

export interface IndexQuery extends TermRange {
  readonly field: string
}

/** Empty means no bound. */
interface Bounds {
  readonly prefix: Uint8Array
  readonly start: Uint8Array
  readonly end: Uint8Array
}

const NOTHING = new Uint8Array(0)

/** The bounds of keys apply only to a query for one term. */
export function positionBounds(query: IndexQuery, { prefix, start, end }: Bounds): Bounds {
  if (isOneTerm(query)) {
    const at = (key: Uint8Array) => positionAt(query.low, key)
    return {
      prefix: at(prefix),
      start: start.length > 0 ? at(start) : start,
      end: end.length > 0 ? at(end) : end,
    }
  }
  const all = positionsOf(query)
  return { prefix: NOTHING, start: Buffer.from(all.start, 'latin1'), end: Buffer.from(all.end, 'latin1') }
}

/** Gives the position of a key at the first term of its value that matches; undefined if none does. */
export type Placer = (key: Uint8Array, visible: Uint8Array) => Uint8Array | undefined

export function placerOf(query: IndexQuery, reverse: boolean): Placer {
  const path = query.field.split('.')
  return (key, visible) => {
    const term = firstMatch(shownTerms(visible, path), query, reverse)
    return term === undefined ? undefined : positionAt(term, key)
  }
}

function positionAt(term: string, key: Uint8Array): Buffer {
  const filed = filedAs(term)
  const position = Buffer.allocUnsafe(filed.length + key.length)
  for (let at = 0; at < filed.length; at++) position[at] = filed.charCodeAt(at)
  position.set(key, filed.length)
  return position
}
