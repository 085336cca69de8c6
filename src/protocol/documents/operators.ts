/** The operators `set`, `increment`, `add` and `remove`. Each takes the fields as they are, and returns them changed. */

import { RotundaError } from '../../common/errors.js'
import { onlyRemoves } from '../../common/values/removals.js'
import { fieldName, isObject, type Json, type JsonObject, type Mirror } from './change.js'
import { ROOT_PATH } from './document.js'
import { type Edit, withCell } from './edit.js'
import { type ExactNumber, isFloat } from './encoding/exact-numbers.js'
import { arrayOf, asMembers, elementsOf, memberText } from './encoding/json-text.js'
import { CELL, type Cell, EMPTY_FIELD, type Field, fieldOf, isMarker, newCell } from './fields.js'
import { type FieldType, latestValue, numberIn, typeOf } from './show.js'

/** RFC 7396, section 2. */
export function setFields(edit: Edit, object: Field, patch: JsonObject, path: number): Field {
  return edit.withFields(object, Object.keys(patch), path, (name, field, innerPath) => {
    const value = patch[name]!
    if (!isObject(value)) return edit.replaced(field, value ?? undefined, innerPath)
    return setFields(edit, edit.asObject(field, innerPath, onlyRemoves(value)), value, innerPath)
  })
}

/** An operator whose argument mirrors the document, with a `Leaf` at each field that it changes. */
interface LeafOperator<Leaf> {
  readonly name: 'increment' | 'add' | 'remove'
  readonly needs: 'number' | 'array'
  /** `names` lead to the field, for errors. */
  atLeaf(edit: Edit, field: Field, leaf: Leaf, names: readonly string[], path: number): Field
}

type Amount = number | ExactNumber

export const INCREMENT: LeafOperator<Amount> = { name: 'increment', needs: 'number', atLeaf: incremented }
export const ADD: LeafOperator<readonly Json[]> = { name: 'add', needs: 'array', atLeaf: withAdded }
export const REMOVE: LeafOperator<readonly Json[]> = { name: 'remove', needs: 'array', atLeaf: withRemoved }

/** Follows the mirror down to its leaves. Missing objects on the way are created, except by `remove`. */
export function applyAtLeaves<Leaf>(
  edit: Edit,
  operator: LeafOperator<Leaf>,
  object: Field,
  mirror: Mirror<Leaf>,
  names: string[] = [],
  path = ROOT_PATH,
): Field {
  const isRemoval = operator.name === 'remove'
  return edit.withFields(object, Object.keys(mirror), path, (name, shown, innerPath) => {
    const argument = mirror[name]!
    let field = shown
    const type = typeOf(field)
    const isAbsent = type === 'missing' || type === 'null'
    const needed = isObject(argument) ? 'object' : operator.needs
    names.push(name)
    if (!isAbsent && type !== needed)
      throw wrongType(names, `is ${TYPE_NAMES[type]}, and ${operator.name} needs ${TYPE_NAMES[needed]} there`)
    if (!isAbsent || !isRemoval) {
      // What a null hides must not show again.
      if (type === 'null') field = fieldOf(...field.cells.filter((cell) => !isMarker(cell)))
      if (isObject(argument)) {
        const marked = edit.marked(field, CELL.OBJECT, isRemoval)
        field = applyAtLeaves(edit, operator, marked, argument as Mirror<Leaf>, names, innerPath)
      } else field = operator.atLeaf(edit, field, argument as Leaf, names, innerPath)
    }
    names.pop()
    return field
  })
}

function incremented(edit: Edit, field: Field, leaf: Amount, names: readonly string[], path: number): Field {
  const amount = Number(leaf)
  const value = latestValue(field)?.text ?? 'null'
  if (value !== 'null' && !isFloat(value))
    throw wrongType(names, 'has more digits than a 64-bit float holds, and increment would round it')
  const sum = numberIn(field) + amount
  if (!(Math.abs(sum) <= Number.MAX_SAFE_INTEGER))
    throw wrongType(names, 'would pass 2^53, beyond which numbers are not exact')
  // A sum of fractions depends on their order. An exact change must store the very number that its client has checked.
  if (edit.isExact && ![sum, amount].every(Number.isInteger)) return edit.replaced(field, sum, path)
  return withCell(field, newCell(CELL.INCREMENT, edit.dot, amount))
}

/** A member that is there gets a new cell too, which a concurrent removal has not seen. */
function withAdded(edit: Edit, field: Field, members: readonly Json[]): Field {
  const present = fieldOf(newCell(CELL.PRESENT, edit.dot))
  return edit.withMembers(field, members.map(memberText), present)
}

/** An array that was set loses the members under its own dot, since the rest of it is no new value. */
export function withRemoved(edit: Edit, field: Field, members: readonly Json[]): Field {
  const gone = new Set(members.map(memberText))
  const cells = field.cells.map((cell) => (cell.text.startsWith('[') ? withoutMembers(cell, gone) : cell))
  return edit.withMembers({ ...field, cells }, [...gone], EMPTY_FIELD)
}

function wrongType(names: readonly string[], fault: string): RotundaError {
  return new RotundaError('WRONG_TYPE', `The field ${fieldName(names)} ${fault}; nothing was written.`)
}

const TYPE_NAMES: Readonly<Record<Exclude<FieldType, 'missing' | 'null'>, string>> = {
  object: 'an object',
  array: 'an array',
  number: 'a number',
  text: 'a text',
  boolean: 'a boolean',
}

/** The changes of one write pass their cells on. So a long array is parsed once, and not for each removal. */
const parsedArrays = new WeakMap<Cell, readonly { element: string; member: string }[]>()

function withoutMembers(array: Cell, gone: ReadonlySet<string>): Cell {
  let elements = parsedArrays.get(array)
  if (elements === undefined) {
    const texts = elementsOf(array.text)
    elements = asMembers(texts).map((member, at) => ({ element: texts[at]!, member }))
  }
  const left = elements.filter(({ member }) => !gone.has(member))
  const cell = { ...array, text: arrayOf(left.map(({ element }) => element)) }
  parsedArrays.set(cell, left)
  return cell
}
