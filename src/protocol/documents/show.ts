/**
 * A document as JSON. Where concurrent changes gave a field an object, a set or several values, the one with the latest
 * stamp is shown. A number is that value plus all counts; beside any other type counts are hidden.
 */
import { byShownOrder } from '../../common/values/member-order.js'
import type { Document } from './document.js'
import { arrayOf, asMembers, elementsOf, membersIn, surplusOf } from './encoding/json-text.js'
import { Output } from './encoding/output.js'
import { CELL, type Cell, type Field, type Fields } from './fields.js'
import { withoutLost } from './replaces.js'
import { isCount, sumOf } from './totals.js'

export type FieldType = 'missing' | 'null' | 'object' | 'array' | 'number' | 'text' | 'boolean'

/** JSON is written here and copied, since its length is not known before. */
const SHARED_BUFFER = Buffer.allocUnsafeSlow(256 * 1024)

/** Fields are in the byte order of their names. Call `withoutRepeats` on a joined document first. */
export function showDocument({ root }: Document): Buffer {
  const out = new Output(SHARED_BUFFER)
  showObject(root, out)
  return Buffer.from(out.written)
}

export function typeOf(field: Field): FieldType {
  const { cells } = field
  const value = latestValue(field)
  const object = stampOf(cells, CELL.OBJECT, field.fields)
  const set = stampOf(cells, CELL.PRESENT, field.members)
  if (Math.max(object, set) >= (value?.amount ?? 0)) return object >= set ? 'object' : 'array'
  const start = value?.text[0]
  if (start === '[') return 'array'
  if (start === '"') return 'text'
  if (start === 't' || start === 'f') return 'boolean'
  if ((start !== undefined && start !== 'n') || cells.some(isCount)) return 'number'
  return start === undefined ? 'missing' : 'null'
}

/**
 * When the field was last written as an object or as a set; −1 if it is none. Without a stamp that counts as latest, since
 * 0.2.0 showed these types before all values.
 */
function stampOf(cells: readonly Cell[], kind: Cell['kind'], content: Fields): number {
  let stamp = -1
  for (const cell of cells) if (cell.kind === kind) stamp = Math.max(stamp, cell.amount)
  return stamp === 0 || (stamp < 0 && !content.isEmpty) ? Number.POSITIVE_INFINITY : stamp
}

/** Of equal stamps the greater dot is later. */
export function latestValue({ cells }: Field): Cell | undefined {
  let latest: Cell | undefined
  for (const cell of cells)
    if (cell.kind === CELL.VALUE && cell.role !== 'order' && cell.amount >= (latest?.amount ?? 0))
      latest = cell
  return latest
}

/** For a field that is a number, null or missing. */
export function numberIn(field: Field): number {
  const text = latestValue(field)?.text ?? 'null'
  return (text === 'null' ? 0 : Number(text)) + sumOf(field.cells)
}

/** For a field that is no object. */
export function showLeaf(field: Field, type = typeOf(field)): string {
  if (type === 'array') return showArray(field)
  if (type === 'number' && field.cells.some(isCount)) return showCount(field)
  return latestValue(field)?.text ?? 'null'
}

/** Increments that were concurrent with each other, or with a large value, can add up to more than a float holds exactly. */
function showCount(field: Field): string {
  const sum = numberIn(field)
  const value = latestValue(field)?.text.replace('null', '0') ?? '0'
  const amounts = field.cells.filter(isCount).map(({ amount }) => amount)
  const isLarge = [sum, Number(value)].some((number) => Math.abs(number) > Number.MAX_SAFE_INTEGER)
  if (!isLarge || !/^-?\d+$/.test(value) || !amounts.every(Number.isInteger)) return JSON.stringify(sum)
  return String(amounts.reduce((all, amount) => all + BigInt(amount), BigInt(value)))
}

function showObject(object: Field, out: Output): void {
  out.latin1('{')
  withoutLost(object).fields.show(out, showField)
  out.latin1('}')
}

function showField(field: Field, out: Output): void {
  const type = typeOf(field)
  if (type === 'object') showObject(field, out)
  else out.latin1(showLeaf(field, type))
}

/**
 * An array that was set keeps its order. Members follow: first in the order that updates have appended them in, and the
 * rest sorted. That order is stored as a copy of the whole array.
 */
export function showArray(field: Field): string {
  const value = latestValue(field)?.text
  const array = value?.startsWith('[') ? value : '[]'
  if (field.members.isEmpty) return array
  const members = new Set(field.members.names())
  const unplaced = new Set(members)
  let ordered: string[] = []
  const orders = field.cells.filter(({ role }) => role === 'order').sort((a, b) => a.amount - b.amount)
  for (const { text } of orders) {
    const further = surplusOf(elementsOf(text), elementsOf(array).concat(ordered))
    const own = asMembers(further)
    for (const member of own) unplaced.delete(member)
    ordered = ordered.concat(further.filter((_, at) => members.has(own[at]!)))
  }
  for (const member of membersIn(array, [...unplaced])) unplaced.delete(member)
  const added = ordered.concat([...unplaced].sort(byShownOrder))
  return arrayOf(array === '[]' ? added : [array.slice(1, -1), ...added])
}
