/**
 * A document as JSON. Where concurrent changes gave a field several types, an object is shown before a set, and a set
 * before a value. Of several values the later one is shown. A number is that value plus all counts.
 */
import type { Document } from './document.js'
import { CELL, type Cell, type Field } from './fields.js'
import { arrayOf, asMember, elementsOf } from './json-text.js'
import { isCount, sumOf } from './totals.js'

export type FieldType = 'missing' | 'null' | 'object' | 'array' | 'number' | 'text' | 'boolean'

/** Fields are in the byte order of their names. Call `withoutRepeats` on a joined document first. */
export function showDocument({ root }: Document): Buffer {
  return Buffer.from(showObject(root), 'latin1')
}

export function typeOf(field: Field): FieldType {
  const { cells } = field
  if (!field.fields.isEmpty || cells.some(({ kind }) => kind === CELL.OBJECT)) return 'object'
  if (!field.members.isEmpty || cells.some(({ kind }) => kind === CELL.PRESENT)) return 'array'
  const start = latestValue(field)?.text[0]
  if (start === '[') return 'array'
  if (start === '"') return 'text'
  if (start === 't' || start === 'f') return 'boolean'
  if ((start !== undefined && start !== 'n') || cells.some(isCount)) return 'number'
  return start === undefined ? 'missing' : 'null'
}

/** Of equal stamps the greater dot is later. */
export function latestValue({ cells }: Field): Cell | undefined {
  let latest: Cell | undefined
  for (const cell of cells)
    if (cell.kind === CELL.VALUE && cell.amount >= (latest?.amount ?? 0)) latest = cell
  return latest
}

/** For a field that is a number, null or missing. */
export function numberIn(field: Field): number {
  const text = latestValue(field)?.text ?? 'null'
  return (text === 'null' ? 0 : Number(text)) + sumOf(field.cells)
}

function showField(field: Field): string {
  const type = typeOf(field)
  if (type === 'object') return showObject(field)
  if (type === 'array') return showArray(field)
  if (type === 'number' && field.cells.some(isCount)) return JSON.stringify(numberIn(field))
  return latestValue(field)?.text ?? 'null'
}

function showObject({ fields }: Field): string {
  const entries = fields.entries().map(([name, field]) => `"${name}":${showField(field)}`)
  return `{${entries.join(',')}}`
}

/** An array that was set keeps its order. Members that were added follow: numbers rising, then the rest by their JSON. */
function showArray(field: Field): string {
  const value = latestValue(field)?.text
  const array = value?.startsWith('[') ? value : '[]'
  if (field.members.isEmpty) return array
  const elements = elementsOf(array)
  const known = new Set(elements.map(asMember))
  const added = field.members.entries().flatMap(([member]) => (known.has(member) ? [] : [member]))
  const numbers = added.filter(isNumber).sort((a, b) => Number(a) - Number(b))
  return arrayOf([...elements, ...numbers, ...added.filter((member) => !isNumber(member))])
}

function isNumber(text: string): boolean {
  return /^[-\d]/.test(text)
}
