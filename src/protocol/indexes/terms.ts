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
}

const [NULL, FALSE, TRUE, NUMBER, TEXT, END] = ['\x01', '\x02', '\x03', '\x04', '\x05', '\x06'] as const
/** Begins the positions of a grouped index. */
export const GROUP = '\x07'
const NUMBER_BYTES = 8
const NOT_ASCII = /[\u0080-\uffff]/
const FLOAT = Buffer.alloc(NUMBER_BYTES)

export const ALL_TERMS: TermRange = { low: NULL, high: END }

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

export function isOneTerm({ low, high }: TermRange): boolean {
  return high === `${low}\0`
}

/** The part of a position before the key. The bytes 0 and 1 in a text become 1 1 and 1 2, which keeps the order. */
export function filedAs(term: string): string {
  if (term[0] !== TEXT) return term
  const cut = term.slice(0, 1 + limits.indexTermBytes)
  const isPlain = !cut.includes('\0') && !cut.includes('\x01')
  return `${isPlain ? cut : cut.replaceAll('\x01', '\x01\x02').replaceAll('\0', '\x01\x01')}\0`
}

/** The positions at which keys with these terms stand. Long texts outside the range may stand there too. */
export function positionsOf({ low, high }: TermRange): { start: string; end: string } {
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
  const tag = String.fromCharCode(position[0]!)
  let last = tag === NUMBER ? NUMBER_BYTES : 0
  // A loop is cheaper than the native `indexOf` for terms of the usual length.
  if (tag === TEXT) while (position[last]) last++
  return position.subarray(last + 1)
}

export function hasTerm({ low, high, only }: TermRange, term: string): boolean {
  return only === undefined ? low <= term && term < high : only.has(term)
}

/** The first of the terms in the range, in the direction of a query. */
export function firstMatch(terms: Iterable<string>, range: TermRange, reverse: boolean): string | undefined {
  let first: string | undefined
  for (const term of terms)
    if (hasTerm(range, term) && (first === undefined || term > first === reverse)) first = term
  return first
}
