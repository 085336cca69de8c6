/** Applies a change to a document: it drops the cells that it replaces, and adds cells with its own dot. */
import { RotundaError } from '../../common/errors.js'
import { limits } from '../../common/limits.js'
import { type Change, fieldName, isObject, type Json, type JsonObject, type Mirror } from './change.js'
import {
  type ChangeDot,
  type Cut,
  type Document,
  latestOf,
  pathTo,
  ROOT_PATH,
  termOf,
  updated,
} from './document.js'
import { byDot, CELL, type Cell, EMPTY_FIELD, type Field, fieldOf, NO_FIELDS, newCell } from './fields.js'
import { arrayOf, asMember, elementsOf, memberText, nameText, textOf } from './json-text.js'
import { withName } from './names.js'
import { type FieldType, latestValue, numberIn, typeOf } from './show.js'
import { cutsOf } from './totals.js'

export interface Attempt {
  readonly change: Change
  /** From `nameOf`, if the client named the change. */
  readonly name: Uint8Array | undefined
  readonly wallMs: number
}

/**
 * The document after the next change of `term` (see `beginWrite`). Throws RotundaError WRONG_TYPE if an operator does not
 * fit what is shown in a field. The given document stays as it is.
 */
export function applyChange(document: Document, term: number, { change, name, wallMs }: Attempt): Document {
  const { writer } = termOf(document, term)!
  const dot = { term, number: latestOf(document, writer) + 1 }
  const edit = new Edit(document, dot, wallMs)
  const { set, increment, remove, add } = change
  let { root } = document
  if (set !== undefined) root = edit.set(root, set, ROOT_PATH)
  if (increment !== undefined)
    root = edit.each('increment', root, increment, (field, amount) => edit.increment(field, amount))
  if (remove !== undefined)
    root = edit.each('remove', root, remove, (field, members) => edit.remove(field, members))
  if (add !== undefined) root = edit.each('add', root, add, (field, members) => edit.add(field, members))
  const changed = {
    ...document,
    unswept: document.unswept + 1,
    terms: updated(document.terms, term, { seen: dot.number }),
    cuts: [...document.cuts, ...edit.cuts].slice(-limits.documentCuts),
    root,
  }
  return name === undefined ? changed : withName(changed, dot, name, wallMs)
}

type Operator = 'increment' | 'add' | 'remove'

const MAX_STAMP = 2 ** 48 - 1

class Edit {
  readonly cuts: Cut[] = []
  readonly #document: Document
  readonly #dot: ChangeDot
  readonly #wallMs: number
  /** The names that lead to the field at hand, for errors. */
  readonly #names: string[] = []

  constructor(document: Document, dot: ChangeDot, wallMs: number) {
    this.#document = document
    this.#dot = dot
    this.#wallMs = Math.floor(wallMs)
  }

  /** RFC 7396, section 2. */
  set(field: Field, patch: JsonObject, path: number): Field {
    this.#noteCuts({ ...field, fields: NO_FIELDS }, path)
    const edits = Object.keys(patch).map((name) => {
      const [text, value] = [nameText(name), patch[name]!]
      const [inner, innerPath] = [field.fields.get(text), pathTo(path, text)]
      if (isObject(value))
        return [text, this.#marked(this.set(inner, value, innerPath), CELL.OBJECT)] as const
      this.#noteCuts(inner, innerPath)
      return [text, value === null ? EMPTY_FIELD : this.#value(inner, value)] as const
    })
    const cells = field.cells.filter(({ kind }) => kind === CELL.OBJECT)
    return { cells, members: NO_FIELDS, fields: field.fields.with(edits) }
  }

  /** This writer's own later totals all build on this removal, so they need no cut. */
  #noteCuts(removed: Field, path: number): void {
    if (removed === EMPTY_FIELD) return
    const { writer } = termOf(this.#document, this.#dot.term)!
    for (const cut of cutsOf(this.#document, removed, path)) {
      if (this.cuts.length >= limits.documentCuts) return
      if (cut.writer !== writer) this.cuts.push(cut)
    }
  }

  /** A node with a slow clock must not stamp a value as older than those that it replaces. */
  #value({ cells }: Field, value: Json): Field {
    const above = (stamp: number, cell: Cell) =>
      cell.kind === CELL.VALUE ? Math.max(stamp, cell.amount + 1) : stamp
    const stamp = Math.min(cells.reduce(above, this.#wallMs), MAX_STAMP)
    return fieldOf(newCell(CELL.VALUE, this.#dot, stamp, textOf(value)))
  }

  /** Follows the mirror down to its leaves. Missing objects on the way are created, except by `remove`. */
  each<Leaf>(
    operator: Operator,
    object: Field,
    mirror: Mirror<Leaf>,
    atLeaf: (field: Field, leaf: Leaf) => Field,
  ): Field {
    const edits = Object.keys(mirror).map((name) => {
      const [text, argument] = [nameText(name), mirror[name]!]
      let field = object.fields.get(text)
      const type = typeOf(field)
      const isAbsent = type === 'missing' || type === 'null'
      const needed = isObject(argument) ? 'object' : operator === 'increment' ? 'number' : 'array'
      this.#names.push(name)
      if (!isAbsent && type !== needed)
        throw this.#wrongType(`is ${TYPE_NAMES[type]}, and ${operator} needs ${TYPE_NAMES[needed]} there`)
      if (!isAbsent || operator !== 'remove') {
        field = isObject(argument)
          ? this.each(operator, this.#marked(field, CELL.OBJECT), argument as Mirror<Leaf>, atLeaf)
          : atLeaf(field, argument as Leaf)
      }
      this.#names.pop()
      return [text, field] as const
    })
    return { ...object, fields: object.fields.with(edits) }
  }

  increment(field: Field, amount: number): Field {
    if (!(Math.abs(numberIn(field) + amount) <= Number.MAX_SAFE_INTEGER))
      throw this.#wrongType('would pass 2^53, beyond which numbers are not exact')
    return withCell(field, newCell(CELL.INCREMENT, this.#dot, amount))
  }

  /** A member that is there gets a new cell too, which a concurrent removal has not seen. */
  add(field: Field, members: readonly Json[]): Field {
    const present = fieldOf(newCell(CELL.PRESENT, this.#dot))
    return this.#withMembers(field, members.map(memberText), present)
  }

  /** An array that was set loses the members under its own dot, since the rest of it is no new value. */
  remove(field: Field, members: readonly Json[]): Field {
    const gone = new Set(members.map(memberText))
    const cells = field.cells.map((cell) => (cell.text.startsWith('[') ? withoutMembers(cell, gone) : cell))
    return this.#withMembers({ ...field, cells }, [...gone], EMPTY_FIELD)
  }

  #withMembers(field: Field, members: readonly string[], state: Field): Field {
    const array = latestValue(field)?.text.startsWith('[') ? field : this.#marked(field, CELL.PRESENT)
    return { ...array, members: field.members.with(members.map((member) => [member, state])) }
  }

  /** Keeps an object or a set in the document when its last field or member goes. */
  #marked(field: Field, kind: Cell['kind']): Field {
    return field.cells.some((cell) => cell.kind === kind) ? field : withCell(field, newCell(kind, this.#dot))
  }

  #wrongType(fault: string): RotundaError {
    return new RotundaError(
      'WRONG_TYPE',
      `The field ${fieldName(this.#names)} ${fault}; nothing was written.`,
    )
  }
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
  const parsed =
    parsedArrays.get(array) ??
    elementsOf(array.text).map((element) => ({ element, member: asMember(element) }))
  const left = parsed.filter(({ member }) => !gone.has(member))
  const cell = { ...array, text: arrayOf(left.map(({ element }) => element)) }
  parsedArrays.set(cell, left)
  return cell
}

function withCell(field: Field, cell: Cell): Field {
  const at = field.cells.findLastIndex((other) => byDot(other, cell) < 0) + 1
  return { ...field, cells: field.cells.toSpliced(at, 0, cell) }
}
