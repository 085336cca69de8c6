/**
 * The terms of an index, and the ranges of them that queries ask for.
 *
 * A term is a latin1 string that sorts like its value: a tag for the type, then the bytes of the number or text. A
 * *position* is where a key stands in an index: the term as it is filed, then the key. A text is filed cut to 256 bytes
 * and ends with a zero, so that no key can be taken for a part of it:
 *
 *     "paid"   term  05 p a i d      position  05 p a i d 00 k e y
 *
 * In a grouped index the key's group moves before the term. It is not repeated, so the longest entry still fits LMDB:
 *
 *     "paid" of a/17                 position  07 a / 05 p a i d 00 1 7
 *
 * The term of several fields is a *tuple*: a tag for their number, then the term of each, with texts escaped and ended as
 * they are filed. So tuples sort by their first field, then by the next. A zero stands for a field that is missing:
 *
 *     "bonn", missing, true          position  09 05 b o n n 00 00 03 k e y
 *
 * A client may read other terms in a key than are stored, by a default or a merge. So that it can find out, such keys are
 * also *set aside*, where no condition reaches: behind a zero, and the number of the field that they lack, or 0 for siblings.
 *
 *     lacks the first field          position  00 01 k e y
 */
import { groupOfKey } from '../../common/groups.js'
import { limits } from '../../common/limits.js'

export type Scalar = null | boolean | number | string

/** The terms from `low` (included) to `high` (excluded). */
export interface TermRange {
  readonly low: string
  readonly high: string
  /** Only these of them, lowest first. */
  readonly only?: ReadonlySet<string> | undefined
  /** Only the tuples in these ranges. Each has its own terms of the first fields, its `head`. */
  readonly among?: readonly (TermRange & { readonly head: string })[] | undefined
}

const [NULL, FALSE, TRUE, NUMBER, TEXT, END] = ['\x01', '\x02', '\x03', '\x04', '\x05', '\x06'] as const
/** Begins the positions of a grouped index. */
export const GROUP = '\x07'
/** The tag of a tuple is this plus the number of its fields, which is at least 2. */
const TUPLE = 6
export const MISSING = '\0'
export const ASIDE_SIBLINGS = '\0\0'
const NUMBER_BYTES = 8
const NOT_ASCII = /[\u0080-\uffff]/
const FLOAT = Buffer.alloc(NUMBER_BYTES)

export const ALL_TERMS: TermRange = { low: NULL, high: END }

/** `at` counts the fields of the index from 0. */
export function asideLacking(at: number): string {
  return MISSING + String.fromCharCode(1 + at)
}

export function isScalar(json: unknown): json is Scalar {
  return json === null || (typeof json !== 'object' && json !== undefined)
}

export function termOf(value: Scalar): string {
  if (typeof value === 'string') return TEXT + (NOT_ASCII.test(value) ? utf8Of(value) : value)
  if (typeof value !== 'number') return value === null ? NULL : value ? TRUE : FALSE
  // The sum turns −0 into 0.
  FLOAT.writeDoubleBE(value + 0)
  if (value >= 0) FLOAT[0]! ^= 0x80
  else for (let at = 0; at < NUMBER_BYTES; at++) FLOAT[at]! ^= 0xff
  return NUMBER + FLOAT.toString('latin1')
}

/** JSON can hold lone surrogates. They are encoded like other code points (WTF-8), so each matches only itself. */
function utf8Of(text: string): string {
  if (text.isWellFormed()) return Buffer.from(text).toString('latin1')
  const pieces = text.split(/(\p{Surrogate})/u).map((piece, at) => {
    const code = piece.charCodeAt(0)
    return at % 2 === 0
      ? utf8Of(piece)
      : String.fromCharCode(0xed, 0x80 | ((code >> 6) & 63), 0x80 | (code & 63))
  })
  return pieces.join('')
}

export function equalTo(value: Scalar): TermRange {
  const low = termOf(value)
  return justTerm(low)
}

/** The range that holds one encoded term. */
export function justTerm(low: string): TermRange {
  return { low, high: `${low}\0` }
}

export function oneOf(values: readonly Scalar[]): TermRange {
  const terms = [...new Set(values.map(termOf))].sort()
  if (terms.length === 1) return equalTo(values[0]!)
  return { ...ALL_TERMS, only: new Set(terms) }
}

/** UTF-8 has no byte 0xff. */
export function startingWith(text: string): TermRange {
  const low = termOf(text)
  return { low, high: `${low}\xff` }
}

/** One bound may be missing. The other gives the type. */
export function between<Bound extends number | string>(
  from: Bound | undefined,
  below: Bound | undefined,
): TermRange {
  const [first, end] = typeof (from ?? below) === 'number' ? [NUMBER, TEXT] : [TEXT, END]
  return { low: from === undefined ? first : termOf(from), high: below === undefined ? end : termOf(below) }
}

/** The start of a tuple of `count` fields, whose first ones have these terms. */
export function tupleOf(terms: readonly string[], count: number): string {
  let tuple = String.fromCharCode(TUPLE + count)
  for (const term of terms) tuple += term[0] === TEXT ? `${escaped(term)}\0` : term
  return tuple
}

/** The tuples that begin with one of the `heads`, which have equal lengths, and whose next field is in `next`. */
export function tuplesWith(
  heads: readonly (readonly Scalar[])[],
  count: number,
  next?: TermRange,
): TermRange {
  const tuples = [...new Set(heads.map((head) => tupleOf(head.map(termOf), count)))].sort()
  const isWhole = heads[0]?.length === count
  const inTuple = (bound: string) => (bound[0] === TEXT ? escaped(bound) : bound)
  const [low, high] = next ? [inTuple(next.low), inTuple(next.high)] : ['', isWhole ? '\0' : '\xff']
  const rangeOf = (head: string) => ({ low: head + low, high: head + high })
  if (tuples.length === 1) return rangeOf(tuples[0]!)
  const all = { low: tupleOf([], count), high: `${tupleOf([], count)}\xff` }
  if (isWhole || tuples.length === 0) return { ...all, only: new Set(tuples) }
  return { ...all, among: tuples.map((head) => ({ head, ...rangeOf(head) })) }
}

function fieldsIn(tag: number): number {
  return Math.max(1, tag - TUPLE)
}

export function isOneTerm({ low, high }: TermRange): boolean {
  return high === `${low}\0`
}

/** The part of a position before the key. */
export function filedAs(term: string): string {
  if (term[0] === TEXT) return `${escaped(term.slice(0, 1 + limits.indexTermBytes))}\0`
  return term[0]! > GROUP ? cutTuple(term, '') : term
}

/** The bytes 0 and 1 in a text become 1 1 and 1 2, which keeps the order. */
function escaped(text: string): string {
  const isPlain = !text.includes('\0') && !text.includes('\x01')
  return isPlain ? text : text.replaceAll('\x01', '\x01\x02').replaceAll('\0', '\x01\x01')
}

/**
 * The texts of a tuple share the room that one escaped text may take. A bound may end within a text, and gets `ifCut` if
 * that is too long.
 */
function cutTuple(tuple: string, ifCut: string): string {
  const room = Math.floor((2 * limits.indexTermBytes) / fieldsIn(tuple.charCodeAt(0))) - 1
  if (tuple.length <= room) return tuple
  let cut = tuple[0]!
  for (let at = 1, end = 1; at < tuple.length; at = end) {
    end =
      tuple[at] === TEXT ? tuple.indexOf('\0', at) + 1 : at + 1 + (tuple[at] === NUMBER ? NUMBER_BYTES : 0)
    if (end === 0) return cut + tuple.slice(at, at + room) + (tuple.length > at + room ? ifCut : '')
    cut += end - at > room ? `${tuple.slice(at, at + room)}\0` : tuple.slice(at, end)
  }
  return cut
}

/** The positions at which keys with these terms stand. Long texts outside the range may stand there too. */
export function positionsOf({ low, high }: TermRange): { start: string; end: string } {
  if (low[0]! > GROUP) return { start: cutTuple(low, ''), end: cutTuple(high, '\x01') }
  const isCut = high.length > 1 + limits.indexTermBytes
  return { start: filedAs(low), end: isCut ? `${filedAs(high).slice(0, -1)}\x01` : filedAs(high) }
}

export function isGroupedPosition(position: Uint8Array): boolean {
  return position[0] === GROUP.charCodeAt(0)
}

/** It may share the memory of the position. */
export function keyAt(position: Uint8Array): Uint8Array {
  const group = isGroupedPosition(position) && groupOfKey(position.subarray(1))
  if (group) return Buffer.concat([group, keyAt(position.subarray(1 + group.length))])
  if (position[0] === 0) return position.subarray(ASIDE_SIBLINGS.length)
  const fields = fieldsIn(position[0]!)
  let at = fields > 1 ? 1 : 0
  for (let left = fields; left > 0; left--, at++) {
    const tag = String.fromCharCode(position[at]!)
    // A loop is cheaper than the native `indexOf` for terms of the usual length.
    if (tag === TEXT) while (position[at]) at++
    else if (tag === NUMBER) at += NUMBER_BYTES
  }
  return position.subarray(at)
}

export function hasTerm({ low, high, only, among }: TermRange, term: string): boolean {
  if (among !== undefined) return among.some((range) => hasTerm(range, term))
  return only === undefined ? low <= term && term < high : only.has(term)
}

/** The first of the terms in the range, in the direction of a query. */
export function firstMatch(terms: Iterable<string>, range: TermRange, reverse: boolean): string | undefined {
  let first: string | undefined
  for (const term of terms)
    if (hasTerm(range, term) && (first === undefined || term > first === reverse)) first = term
  return first
}
