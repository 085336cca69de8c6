/** Applies a change to a document: it drops the cells that it replaces, and adds cells with its own dot. */

import { RotundaError } from '../../common/errors.js'
import { limits } from '../../common/limits.js'
import { arrayEdit } from '../../common/values/array-edit.js'
import { onlyRemoves } from '../../common/values/removals.js'
import { type Change, fieldName, isObject, type Json, type JsonObject, type Mirror } from './change.js'
import {
  type ChangeDot,
  type Cut,
  type Document,
  latestOf,
  NEVER_MS,
  ordinaryOf,
  pathTo,
  ROOT_PATH,
  termOf,
  updated,
} from './document.js'
import { isFloat } from './encoding/exact-numbers.js'
import {
  arrayOf,
  asMember,
  asMembers,
  elementsOf,
  isSameMember,
  membersIn,
  memberText,
  nameText,
  parsed,
  surplusOf,
  textOf,
} from './encoding/json-text.js'
import {
  byDot,
  CELL,
  type Cell,
  EMPTY_FIELD,
  type Field,
  fieldOf,
  isMarker,
  NO_FIELDS,
  newCell,
} from './fields.js'
import { withName } from './names.js'
import { isMadeBy, lostReplaces, withoutLost } from './replaces.js'
import { type FieldType, latestValue, numberIn, showArray, typeOf } from './show.js'
import { cutsOf, isCount } from './totals.js'
import { asBackfilled, withoutBackfill } from './updates/backfills.js'
import { STAMP_OF_NEW, STAMP_OF_REPLACED } from './updates/failed-updates.js'
import { type ArrayChanges, addedSince, arrayChanges, isPartlyRewritten, Seen } from './updates/update.js'

export interface Attempt {
  readonly change: Change
  /** From `nameOf`, if the client named the change. */
  readonly name: Uint8Array | undefined
  readonly wallMs: number
  /** Of an exact update. */
  readonly ballot?: number | undefined
}

/**
 * The document after the next change of `term` (see `beginWrite`). Throws RotundaError WRONG_TYPE if an operator does not
 * fit what is shown in a field. The given document stays as it is.
 */
export function applyChange(document: Document, term: number, attempt: Attempt): Document {
  const { change, name, wallMs, ballot } = attempt
  const { writer } = termOf(document, term)!
  const dot = { term, number: latestOf(document, writer) + 1 }
  const edit = new Edit(document, dot, attempt)
  const { replaceAll, update, replace, set, increment, remove, add } = change
  let { root } = document
  if (replaceAll !== undefined) root = edit.replaceAll(root, replaceAll, ROOT_PATH)
  if (update?.defaults !== undefined) root = edit.fill(root, update.defaults, update.from, ROOT_PATH)
  if (update !== undefined)
    root = edit.update(root, edit.assumed(update.from, update.defaults), update.to, ROOT_PATH)
  if (replace !== undefined) root = edit.replace(root, replace, ROOT_PATH)
  if (set !== undefined) root = edit.set(root, set, ROOT_PATH)
  if (increment !== undefined)
    root = edit.each('increment', root, increment, (field, amount) => edit.increment(field, Number(amount)))
  if (remove !== undefined)
    root = edit.each('remove', root, remove, (field, members) => edit.remove(field, members))
  if (add !== undefined) root = edit.each('add', root, add, (field, members) => edit.add(field, members))
  const changed = {
    ...document,
    begunMs: Math.min(document.begunMs, Math.floor(wallMs)),
    unswept: document.unswept + 1,
    terms: updated(document.terms, term, { seen: dot.number }),
    cuts: [...document.cuts, ...edit.cuts].slice(-limits.documentCuts),
    updates: ballot === undefined ? document.updates : [{ term, number: dot.number, ballot }],
    root,
  }
  return name === undefined ? changed : withName(changed, dot, name, wallMs)
}

type Operator = 'increment' | 'add' | 'remove'

class Edit {
  readonly cuts: Cut[] = []
  readonly #document: Document
  readonly #dot: ChangeDot
  readonly #wallMs: number
  readonly #seen: Seen | undefined
  /** The update has a digest, so the document is what it has read. */
  readonly #isAsRead: boolean
  readonly #isExact: boolean
  /** The names that lead to the field at hand, for errors. */
  readonly #names: string[] = []
  /** The replaces that have lost above the field at hand. */
  #lost: readonly ChangeDot[] = []

  constructor(document: Document, dot: ChangeDot, { change, wallMs, ballot }: Attempt) {
    this.#document = document
    this.#dot = dot
    this.#wallMs = Math.floor(wallMs)
    this.#seen = change.update?.seen === undefined ? undefined : new Seen(document, change.update.seen)
    this.#isAsRead = change.update?.digest !== undefined
    this.#isExact = ballot !== undefined
  }

  /** RFC 7396, section 2. */
  set(object: Field, patch: JsonObject, path: number): Field {
    return this.#withFields(object, Object.keys(patch), path, (name, field, innerPath) => {
      const value = patch[name]!
      if (!isObject(value)) return this.#replaced(field, value ?? undefined, innerPath)
      return this.set(this.#asObject(field, innerPath, onlyRemoves(value)), value, innerPath)
    })
  }

  /** Replaces the fields that `values` names. */
  replace(object: Field, values: JsonObject, path: number): Field {
    return this.#withFields(object, Object.keys(values), path, (name, field, innerPath) =>
      this.#replaced(field, values[name], innerPath),
    )
  }

  /** Also removes all other fields. */
  replaceAll(object: Field, values: JsonObject, path: number): Field {
    const names = new Set(Object.keys(values).map(nameText))
    const kept = object.fields.entries().filter(([text, field]) => {
      if (!names.has(text)) this.#noteCuts(field, pathTo(path, text))
      return names.has(text)
    })
    const earlier = fieldOf(...object.cells.filter(({ role }) => role === 'whole'))
    const stamp = Math.max(this.#stampAbove(object, CELL.OBJECT), this.#stampAbove(earlier))
    const whole = { ...newCell(CELL.OBJECT, this.#dot, stamp), role: 'whole' } as const
    return this.replace({ ...object, cells: [whole], fields: NO_FIELDS.with(kept) }, values, path)
  }

  /**
   * Writes the defaults of fields that are missing here and in what was read, and those that stand for a value that was read.
   * They get the earliest stamps, so they lose to every concurrent write.
   */
  fill(object: Field, defaults: JsonObject, read: Json | undefined, path: number): Field {
    return this.#withFields(object, Object.keys(defaults), path, (name, field, innerPath) => {
      const [value, type] = [defaults[name]!, typeOf(field)]
      const found = isObject(read) && Object.hasOwn(read, name) ? read[name] : undefined
      if (isObject(value) && type === 'object') return this.fill(field, value, found, innerPath)
      if (this.#standsFor(value, found)) this.#noteCuts(field, innerPath)
      else if (type !== 'missing' || found !== undefined) return field
      if (!isObject(value)) return fieldOf(newCell(CELL.VALUE, this.#dot, 0, textOf(value)))
      // A marker with the stamp 0 would count as the latest.
      const marker = newCell(CELL.OBJECT, this.#dot, 1)
      return this.fill(fieldOf(marker), value, found, innerPath)
    })
  }

  /** What was read, as it would have been after `fill`. */
  assumed(read: JsonObject, defaults: Json | undefined): JsonObject {
    if (!isObject(defaults)) return read
    const fields = Object.entries(read).map(([name, found]) => {
      if (!Object.hasOwn(defaults, name)) return [name, found]
      const value = defaults[name]!
      if (isObject(found)) return [name, this.assumed(found, value)]
      return [name, this.#standsFor(value, found) ? value : found]
    })
    return { ...defaults, ...Object.fromEntries(fields) }
  }

  /** True if a default replaces the value that was read: the client's `normalize` has tidied it. */
  #standsFor(value: Json, found: Json | undefined): boolean {
    return this.#isAsRead && found !== undefined && !isObject(found) && !isObject(value)
  }

  /** Writes only what differs between `from` and `to`; see update.ts. */
  update(object: Field, from: JsonObject, to: JsonObject, path: number): Field {
    const names = [...new Set([...Object.keys(from), ...Object.keys(to)])]
    return this.#withFields(object, names, path, (name, field, innerPath) => {
      const [read, made] = [from, to].map((side) => (Object.hasOwn(side, name) ? side[name] : undefined))
      const isSame = read !== undefined && made !== undefined && isSameMember(read, made)
      return isSame ? field : this.#updated(field, read, made, innerPath)
    })
  }

  /** Undefined stands for a missing field. */
  #updated(field: Field, read: Json | undefined, made: Json | undefined, path: number): Field {
    const type = typeOf(field)
    // An object or array that the update makes or removes keeps no defaults that were stored since. Without `seen`, `from` may omit it.
    const isWhole = made === undefined || (read === undefined && this.#seen !== undefined)
    const own = isWhole ? withoutBackfill(field, this.#seen) : field
    const [before, after] = [read ?? made, made === undefined ? read : made]
    if (isObject(after) && (type === 'object' || type === 'missing')) {
      const [from, to] = [isObject(read) ? read : {}, isObject(made) ? made : {}]
      const object = this.update(this.#asObject(own, path, made === undefined), from, to, path)
      return made === undefined && withoutLost(object, this.#lost).fields.isEmpty ? EMPTY_FIELD : object
    }
    if (Array.isArray(before) && Array.isArray(after) && (type === 'array' || type === 'missing')) {
      if (!Array.isArray(read)) return this.#updatedArray(own, undefined, after, path)
      const [from, to] = asBackfilled(read, after, field, this.#seen)
      return made === undefined
        ? this.#withoutArray(field, from, path)
        : this.#updatedArray(field, from, to, path)
    }
    // Another write has given the field another type. The elements that were read must not come back.
    if (Array.isArray(read) && Array.isArray(made)) {
      const edit = arrayEdit(read.map(memberText), made.map(memberText))
      if (edit === 'removal') return field
      if (edit === 'append')
        return this.#appended(this.#replaced(field, [], path), made.map(textOf), read.length)
    }
    if (typeof before === 'number' && typeof after === 'number' && type === 'number') {
      if (this.#seen?.decides(field)) return this.#recounted(field, made, this.#seen, path)
      const added = addedSince(Number(read ?? 0), field)
      if (added !== 0) return this.#replaced(field, Number(made ?? 0) + added, path)
    }
    return this.#replaced(field, made, path)
  }

  /** Replaces the counts that the client had seen with this value, and keeps the others. */
  #recounted(field: Field, value: Json | undefined, seen: Seen, path: number): Field {
    const kept = fieldOf(...field.cells.filter((cell) => seen.keeps(cell)))
    this.#noteCuts({ ...field, cells: field.cells.filter((cell) => !seen.keeps(cell)) }, path)
    return value === undefined
      ? kept
      : withCell(kept, newCell(CELL.VALUE, this.#dot, seen.stamp, textOf(value)))
  }

  /** Appends and removals change members, which merge. A rewrite is a value, of which the later one stays. */
  #updatedArray(field: Field, read: readonly Json[] | undefined, made: readonly Json[], path: number): Field {
    const [from = [], to] = [read?.map(memberText), made.map(memberText)]
    const edit = arrayEdit(read && from, to)
    if (edit === 'append') return this.#appended(field, made.map(textOf), from.length)
    if (edit === 'rewrite')
      return this.#rewritten(field, made, to, arrayChanges(from, field, this.#seen), path)
    // Emptying a position must not leave the half that another update has changed. That rewrite stays whole.
    if (to.length === 0 && isPartlyRewritten(from, field, this.#seen)) return field
    const kept = new Set(to)
    return this.remove(
      field,
      read!.filter((_, at) => !kept.has(from[at]!)),
    )
  }

  /** Removes the field, but for what was appended since the read. A rewrite goes whole, or half a position could be left. */
  #withoutArray(field: Field, read: readonly Json[], path: number): Field {
    const since = arrayChanges(read.map(memberText), field, this.#seen)
    const isRewritten = read.length > 0 && since.removed === undefined
    const left = isRewritten ? this.#rewritten(field, [], [], since, path) : this.remove(field, read)
    return showArray(left) === '[]' ? this.#replaced(left, undefined, path) : left
  }

  /** Appends the elements from the index `start` on, unless another change has appended equal ones since the read. */
  #appended(field: Field, elements: readonly string[], start: number): Field {
    const [shown, tail] = [showArray(field), elements.slice(start)]
    const members = asMembers(tail)
    const meanwhile = surplusOf(membersIn(shown, members), elements.slice(0, start))
    const wanted = [...elementsOf(shown), ...surplusOf(tail, meanwhile)]
    const set = this.#withMembers(field, members, fieldOf(newCell(CELL.PRESENT, this.#dot)))
    const cells = set.cells.filter(({ role }) => role !== 'order')
    const isWanted = (array: readonly string[]) =>
      array.length === wanted.length &&
      array.every((one, at) => one === wanted[at] || asMember(one) === asMember(wanted[at]!))
    if (cells.length === set.cells.length && isWanted(elementsOf(showArray(set)))) return set
    const array = newCell(CELL.VALUE, this.#dot, this.#stampAbove(field), arrayOf(wanted))
    // A dot names only one value in a field, and `replaceAll` may have used it.
    const isDotUsed = cells.some((cell) => cell.kind === CELL.VALUE && isMadeBy(cell, [this.#dot]))
    if (!isDotUsed) return withCell({ ...set, cells }, { ...array, role: 'order' })
    return withCell({ ...set, cells: cells.filter(({ kind }) => kind !== CELL.VALUE) }, array)
  }

  /** What others have appended also stays a member, so it outlasts a concurrent rewrite. `texts` are `made` as members. */
  #rewritten(
    field: Field,
    made: readonly Json[],
    texts: readonly string[],
    { appended, removed }: ArrayChanges,
    path: number,
  ): Field {
    const isKept = (_: unknown, at: number) => !removed?.has(texts[at]!)
    const others = surplusOf(appended, texts.filter(isKept)).map(parsed)
    const array = this.#replaced(field, [...made.filter(isKept), ...others], path)
    const members = NO_FIELDS.with(
      appended.map(asMember).map((member) => [member, field.members.get(member)]),
    )
    return members.isEmpty ? array : this.#marked({ ...array, members }, CELL.PRESENT, false)
  }

  #withFields(
    object: Field,
    names: readonly string[],
    path: number,
    edit: (name: string, field: Field, path: number) => Field,
  ): Field {
    const outer = this.#lost
    this.#lost = lostReplaces(object, outer)
    const edits = names.map((name) => {
      const text = nameText(name)
      return [text, edit(name, this.#asShown(object.fields.get(text)), pathTo(path, text))] as const
    })
    this.#lost = outer
    return { ...object, fields: object.fields.with(edits) }
  }

  /** Drops the hidden values of a field that is written. Those in the fields of an object stay until these are written. */
  #asShown(field: Field): Field {
    if (this.#lost.length === 0) return field
    const shown = withoutLost(field, this.#lost)
    if (typeOf(shown) !== 'object') return shown
    return { ...field, cells: field.cells.filter((cell) => isMarker(cell) || shown.cells.includes(cell)) }
  }

  /** The field with exactly this value. Undefined removes it. */
  #replaced(field: Field, value: Json | undefined, path: number): Field {
    if (isObject(value)) return this.replaceAll(this.#asObject(field, path, false), value, path)
    this.#noteCuts(field, path)
    if (value === undefined) return EMPTY_FIELD
    return fieldOf(newCell(CELL.VALUE, this.#dot, this.#stampAbove(field), textOf(value)))
  }

  /** The field as an object and nothing else. It keeps its fields only if they are shown. */
  #asObject(field: Field, path: number, isRemoval: boolean): Field {
    const isShown = typeOf(field) === 'object'
    this.#noteCuts(isShown ? { ...field, fields: NO_FIELDS } : field, path)
    const { cells } = this.#marked(field, CELL.OBJECT, isRemoval && isShown)
    const fields = isShown ? field.fields : NO_FIELDS
    return { cells: cells.filter(({ kind }) => kind === CELL.OBJECT), members: NO_FIELDS, fields }
  }

  /** Notes cuts for the totals of other writers. This writer's later totals already lack what it removes. */
  #noteCuts(removed: Field, path: number): void {
    if (removed.fields.isEmpty && !removed.cells.some(isCount)) return
    const writer = ordinaryOf(this.#document, termOf(this.#document, this.#dot.term)!.writer)
    for (const cut of cutsOf(this.#document, removed, path)) {
      if (this.cuts.length >= limits.documentCuts) return
      if (ordinaryOf(this.#document, cut.writer) !== writer) this.cuts.push(cut)
    }
  }

  /** A node with a slow clock must not stamp a cell as older than those that it replaces. */
  #stampAbove({ cells }: Field, renewed?: Cell['kind']): number {
    if (this.#isExact) {
      const lowest = cells.every((cell) => isMadeBy(cell, [this.#dot])) ? STAMP_OF_NEW : STAMP_OF_REPLACED
      return cells.reduce((stamp, cell) => (isCount(cell) ? stamp : Math.max(stamp, cell.amount)), lowest)
    }
    const above = (stamp: number, cell: Cell) =>
      isCount(cell) ? stamp : Math.max(stamp, cell.amount + Number(cell.kind !== renewed))
    return Math.min(cells.reduce(above, this.#wallMs), NEVER_MS)
  }

  /** Follows the mirror down to its leaves. Missing objects on the way are created, except by `remove`. */
  each<Leaf>(
    operator: Operator,
    object: Field,
    mirror: Mirror<Leaf>,
    atLeaf: (field: Field, leaf: Leaf) => Field,
  ): Field {
    // These operators remove no counts, so they need no path.
    return this.#withFields(object, Object.keys(mirror), ROOT_PATH, (name, shown) => {
      const argument = mirror[name]!
      let field = shown
      const type = typeOf(field)
      const isAbsent = type === 'missing' || type === 'null'
      const needed = isObject(argument) ? 'object' : operator === 'increment' ? 'number' : 'array'
      this.#names.push(name)
      if (!isAbsent && type !== needed)
        throw this.#wrongType(`is ${TYPE_NAMES[type]}, and ${operator} needs ${TYPE_NAMES[needed]} there`)
      if (!isAbsent || operator !== 'remove') {
        // What a null hides must not show again.
        if (type === 'null') field = fieldOf(...field.cells.filter((cell) => !isMarker(cell)))
        if (isObject(argument)) {
          const marked = this.#marked(field, CELL.OBJECT, operator === 'remove')
          field = this.each(operator, marked, argument as Mirror<Leaf>, atLeaf)
        } else field = atLeaf(field, argument as Leaf)
      }
      this.#names.pop()
      return field
    })
  }

  increment(field: Field, amount: number): Field {
    const value = latestValue(field)?.text ?? 'null'
    if (value !== 'null' && !isFloat(value))
      throw this.#wrongType('has more digits than a 64-bit float holds, and increment would round it')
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
    const isRemoval = state === EMPTY_FIELD
    const needsNoMarker = latestValue(field)?.text.startsWith('[') && isRemoval
    const array = needsNoMarker ? field : this.#marked(field, CELL.PRESENT, isRemoval)
    return { ...array, members: field.members.with(members.map((member) => [member, state])) }
  }

  /**
   * A marker keeps an object or a set in the document when its last field or member goes, and its stamp decides against
   * concurrent values. A removal leaves it as it is, so that it adds nothing to a document that is deleted meanwhile.
   */
  #marked(field: Field, kind: Cell['kind'], isRemoval: boolean): Field {
    if (isRemoval && field.cells.some((cell) => cell.kind === kind)) return field
    // The marker of a replace stays until the next replace.
    const others = field.cells.filter((cell) => cell.kind !== kind || cell.role === 'whole')
    if (others.some((cell) => cell.kind === kind && isMadeBy(cell, [this.#dot]))) return field
    return withCell({ ...field, cells: others }, newCell(kind, this.#dot, this.#stampAbove(field, kind)))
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

function withCell(field: Field, cell: Cell): Field {
  const at = field.cells.findLastIndex((other) => byDot(other, cell) < 0) + 1
  return { ...field, cells: field.cells.toSpliced(at, 0, cell) }
}
