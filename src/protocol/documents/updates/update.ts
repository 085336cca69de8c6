/**
 * The operator `update`: a client has read `from` and made `to` of it. Other changes may have come between its read and
 * its write. They are kept, as if the update had been concurrent with them.
 *
 * For a counter the values alone cannot tell which increments the client had seen. So a read also gives it the document's
 * dots, as the text `seen`, and the update removes only those increments.
 */

import { limits } from '../../../common/limits.js'
import { arrayEdit } from '../../../common/values/array-edit.js'
import { creatorsOf, isConditionalPut } from '../deletes/deletes.js'
import { type ChangeDot, type Creator, type Document, HASH_BYTES, termOf } from '../document.js'
import { asMembers, elementsOf } from '../encoding/json-text.js'
import { CELL, type Cell, type Field, ORIGIN } from '../fields.js'
import { latestValue, numberIn, showArray } from '../show.js'
import { isCount, sumOf } from '../totals.js'

/** What other changes have done to an array since an update read it. */
export interface ArrayChanges {
  /** Elements, in the order in which they are shown. */
  readonly appended: readonly string[]
  /** Members. Undefined if the array was rewritten or emptied, or this node lacks a part of what was read. */
  readonly removed: ReadonlySet<string> | undefined
}

/** `from` has the members that were read. */
export function arrayChanges(from: readonly string[], field: Field, seen: Seen | undefined): ArrayChanges {
  const elements = elementsOf(showArray(field))
  const members = asMembers(elements)
  if (from.length > 0 && !seen?.isAhead && arrayEdit(from, members) === 'append')
    return { appended: elements.slice(from.length), removed: new Set() }
  const read = new Set(from)
  const isAppended = members.map(
    (member) => !read.has(member) && field.members.get(member).cells.some((cell) => !seen?.has(cell)),
  )
  const appended = elements.filter((_, at) => isAppended[at])
  const left = members.filter((_, at) => !isAppended[at])
  if (left.length === 0 || seen?.isAhead || arrayEdit(from, left) === 'rewrite')
    return { appended, removed: undefined }
  for (const member of left) read.delete(member)
  return { appended, removed: read }
}

/** True if a rewrite since the read has kept some of the members in `from`, and replaced others. */
export function isPartlyRewritten(from: readonly string[], field: Field, seen: Seen | undefined): boolean {
  const array = latestValue(field)
  if (array === undefined || seen?.has(array) || arrayChanges(from, field, seen).removed !== undefined)
    return false
  const [read, members] = [new Set(from), new Set(asMembers(elementsOf(showArray(field))))]
  const kept = [...read].filter((member) => members.has(member)).length
  return kept > 0 && kept < Math.min(read.size, members.size)
}

/**
 * Without `seen`: what was added to a number since it showed `from`. If its counts cannot explain the difference, it was set since, and
 * they all came after that.
 */
export function addedSince(from: number, field: Field): number {
  const counts = field.cells.filter(isCount)
  const difference = numberIn(field) - from
  const reach = sumOf(counts.filter(({ amount }) => amount * difference > 0))
  const roundingError = 4 * Number.EPSILON * Math.max(Math.abs(from), Math.abs(reach))
  const isExplained = Math.abs(difference) <= Math.abs(reach) + roundingError
  return isExplained ? difference : sumOf(counts)
}

/**
 * Each term and its latest change, in base 36. Undefined if there are too many for a header. The last term also has the time
 * at which the document began, and three numbers for each creator. Releases ignore the numbers that they do not know.
 */
export function seenText(document: Document): string | undefined {
  const { begunMs, puts } = document
  if (document.terms.length === 0 && !puts.some(isConditionalPut)) return ''
  const terms = document.terms.length > 0 ? document.terms : [{ id: ORIGIN, seen: 0 }]
  const dots = `${terms.map(({ id, seen }) => `${base36(id)}.${base36(seen)}`).join('-')}.${base36(begunMs)}`
  let text = dots
  for (const { id, written, deleted } of creatorsOf(document))
    text += `.${base36(id)}.${base36(written)}.${base36(deleted)}`
  return [text, dots].find(({ length }) => length <= limits.seenChars)
}

const LOW_DIGITS = 5
const LOW_RANGE = 36 ** LOW_DIGITS

/** In two parts, because V8 is quick only with numbers of 31 bits. */
function base36(number: number): string {
  const high = Math.floor(number / LOW_RANGE)
  const low = ((number - high * LOW_RANGE) | 0).toString(36)
  return high === 0 ? low : (high | 0).toString(36) + low.padStart(LOW_DIGITS, '0')
}

/** The stamps of wall clocks are above this, and those of updates of counters below. */
const FIRST_WALL_MS = 2 ** 39

function parseSeen(text: string) {
  const terms = text
    .split('-')
    .map((term) => term.split('.').map((digits) => Number.parseInt(digits, 36) || 0))
  const [, , begunMs, ...rest] = terms.at(-1)!
  const creators: Creator[] = []
  while (rest.length >= 3) {
    const [id, written, deleted] = rest.splice(0, 3) as [number, number, number]
    if (Math.max(id, written, deleted) < 256 ** HASH_BYTES) creators.push({ id, written, deleted })
  }
  const numbers = new Map<number, number>()
  for (const [id = 0, number = 0] of terms) numbers.set(id, Math.abs(number))
  let changes = 1
  for (const number of numbers.values()) changes += number
  return { text, begunMs, creators, numbers, stamp: Math.min(changes, FIRST_WALL_MS - 1) }
}

/** Several steps of one update compare the same text with the document. */
let lastParsed = parseSeen('')

/** What the client's read had seen. Any text is accepted: a wrong one can do no more harm than another change. */
export class Seen {
  /**
   * The stamp for a counter's new value: the number of changes seen. That value stands for increments that are gone then.
   * So of two updates the one must stay that has read more, and not the one that was written later.
   */
  readonly stamp: number
  /** When the document that was read began. Undefined in a `seen` that an application has kept from 0.3.0. */
  readonly begunMs: number | undefined
  /** Those of the document that was read. Empty in a `seen` from before 0.5.0. */
  readonly creators: readonly Creator[]
  readonly #document: Document
  readonly #numbers: ReadonlyMap<number, number>

  constructor(document: Document, text: string) {
    if (text !== lastParsed.text) lastParsed = parseSeen(text)
    this.#document = document
    this.#numbers = lastParsed.numbers
    this.begunMs = lastParsed.begunMs
    this.creators = lastParsed.creators
    this.stamp = lastParsed.stamp
  }

  has({ term, number }: ChangeDot): boolean {
    return term === ORIGIN || number <= (this.#numbers.get(term) ?? 0)
  }

  /** True if the document has seen all that the read had. */
  isPartOf(document: Document): boolean {
    const read = [...this.#numbers].filter(([, number]) => number > 0)
    return read.length > 0 && read.every(([term, number]) => number <= (termOf(document, term)?.seen ?? 0))
  }

  /** True if the read had seen changes that have not reached this node. */
  get isAhead(): boolean {
    // The read of a conditional put has seen no change.
    if (this.stamp === 1 && this.creators.some(({ id }) => id === this.#document.origin)) return false
    return !this.isPartOf(this.#document)
  }

  /** True if the document has no change that the read had not seen. */
  get hasAll(): boolean {
    return this.#document.terms.every(({ id, seen }) => this.has({ term: id, number: seen }))
  }

  /** True for a counter in which each cell was seen whole or not at all. A total that has grown since the read was seen in part. */
  decides({ cells }: Field): boolean {
    const writerOf = (term: number) => termOf(this.#document, term)?.writer
    const isPartlySeen = (total: Cell) =>
      !this.has(total) &&
      [...this.#numbers].some(
        ([term, number]) => writerOf(term) === writerOf(total.term) && number >= total.first,
      )
    if (cells.some((cell) => cell.kind === CELL.TOTAL && isPartlySeen(cell))) return false
    return cells.some((cell) => isCount(cell) || isCounterValue(cell))
  }

  /** The increments that it has not seen, and the values of updates that had read more. */
  keeps(cell: Cell): boolean {
    return !this.has(cell) && (isCount(cell) || (isCounterValue(cell) && cell.amount > this.stamp))
  }
}

function isCounterValue({ kind, amount }: Cell): boolean {
  return kind === CELL.VALUE && amount > 0 && amount < FIRST_WALL_MS
}
