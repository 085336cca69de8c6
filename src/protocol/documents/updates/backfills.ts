/**
 * An update that meets a backfill which its read had not seen. Elements of an array are known by their values, and the
 * backfill has changed those:
 *
 *     read        [{ id: 'ann' }, { id: 'bob' }]                     the update removes bob
 *     backfilled  [{ id: 'ann', role: 1 }, { id: 'bob', role: 1 }]   no element equals the removed one
 *
 * The cells of a backfill are those with the earliest stamp (`#fill` in update-merge.ts).
 */

import { RotundaError } from '../../../common/errors.js'
import { arrayEdit } from '../../../common/values/array-edit.js'
import { keepsValue } from '../../../common/values/same-value.js'
import type { Json } from '../change.js'
import { memberText, parsed, surplusOf } from '../encoding/json-text.js'
import { CELL, type Cell, EMPTY_FIELD, type Field, ORIGIN } from '../fields.js'
import type { Seen } from './update.js'

/** Bounds the search for elements that have moved. */
const MAX_COMPARISONS = 100_000

function isNewDefault(cell: Cell, seen: Seen | undefined): boolean {
  const isEarliest =
    cell.kind === CELL.OBJECT ? cell.amount === 1 : cell.kind === CELL.VALUE && cell.amount === 0
  return isEarliest && cell.term !== ORIGIN && !seen?.has(cell)
}

/** The field without the parts that only a backfill has written since the read. */
export function withoutBackfill(field: Field, seen: Seen | undefined): Field {
  const fields = field.fields.with(
    field.fields.entries().map(([name, inner]) => [name, withoutBackfill(inner, seen)]),
  )
  const isDefault =
    fields.isEmpty && field.members.isEmpty && field.cells.every((cell) => isNewDefault(cell, seen))
  return isDefault ? EMPTY_FIELD : { ...field, fields }
}

/**
 * Both sides of an update, with each element in the form that a backfill has given it since. Throws DOCUMENT_CHANGED if
 * an element to remove may be there in a form that is not recognised.
 */
export function asBackfilled(
  read: readonly Json[],
  made: readonly Json[],
  field: Field,
  seen: Seen | undefined,
): [read: readonly Json[], made: readonly Json[]] {
  const backfill = field.cells.find((cell) => cell.text.startsWith('[') && isNewDefault(cell, seen))
  if (backfill === undefined) return [read, made]
  const [from, to] = [read.map(memberText), made.map(memberText)]
  const elements = parsed(backfill.text) as readonly Json[]
  const forms = formsAmong(elements, read)
  const formOf = (text: string) => forms.get(text) ?? text
  const strangers = new Set(surplusOf(elements.map(memberText), from.map(formOf)))
  // A removal goes by value, so it would also take a stranger that has become equal to its element.
  const isUnclear = surplusOf(from, to).some((text) =>
    forms.has(text) ? strangers.has(formOf(text)) : strangers.size > 0,
  )
  if (isUnclear && arrayEdit(from, to) === 'removal')
    throw new RotundaError(
      'DOCUMENT_CHANGED',
      'A backfill has changed the array from which this update removes an element: run the update again; nothing was written.',
    )
  const inNewForm = (text: string) => parsed(formOf(text))
  return [from.map(inNewForm), to.map(inNewForm)]
}

/** The new member for each one that was read. A backfill moves no element. If another write has, only a single match counts. */
function formsAmong(elements: readonly Json[], read: readonly Json[]): Map<string, string> {
  const texts = elements.map(memberText)
  const isInPlace = read.every((one, at) => keepsValue(one, elements[at]))
  const [present, wasRead] = [new Set(texts), new Set(read.map(memberText))]
  const candidates = read.length * texts.length <= MAX_COMPARISONS ? texts : []
  const forms = new Map<string, string>()
  for (const [place, one] of read.entries()) {
    const text = memberText(one)
    const isMatch = (other: string, at: number) => !wasRead.has(other) && keepsValue(one, elements[at])
    const [match, second] = present.has(text)
      ? [text]
      : isInPlace
        ? [texts[place]]
        : new Set(candidates.filter(isMatch))
    if (match !== undefined && second === undefined) forms.set(text, match)
  }
  return forms
}
