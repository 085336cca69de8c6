/** Merges an update into the document as it is now, and keeps what other changes wrote since the read. See update.ts. */

import { arrayEdit } from '../../../common/values/array-edit.js'
import { isObject, type Json, type JsonObject, type Update } from '../change.js'
import { ROOT_PATH } from '../document.js'
import { type Edit, withCell } from '../edit.js'
import {
  arrayOf,
  asMember,
  asMembers,
  elementsOf,
  isSameMember,
  membersIn,
  memberText,
  parsed,
  surplusOf,
  textOf,
} from '../encoding/json-text.js'
import { CELL, EMPTY_FIELD, type Field, fieldOf, NO_FIELDS, newCell } from '../fields.js'
import { withRemoved } from '../operators.js'
import { isMadeBy } from '../replaces.js'
import { showArray, typeOf } from '../show.js'
import { asBackfilled, withoutBackfill } from './backfills.js'
import { type ArrayChanges, addedSince, arrayChanges, isPartlyRewritten, type Seen } from './update.js'

export class UpdateMerge {
  readonly #edit: Edit
  readonly #seen: Seen | undefined
  readonly #given: Update

  constructor(edit: Edit, update: Update, seen: Seen | undefined) {
    this.#edit = edit
    this.#given = update
    this.#seen = seen
  }

  /** The document's fields after the update. */
  into(root: Field): Field {
    const { from, to, defaults } = this.#given
    const filled = defaults === undefined ? root : this.#fill(root, defaults, from, ROOT_PATH)
    return this.#update(filled, this.#assumed(from, defaults), to, ROOT_PATH)
  }

  /**
   * Writes the defaults of fields that are missing here and in what was read, and those that stand for a value that was read.
   * They get the earliest stamps, so they lose to every concurrent write.
   */
  #fill(object: Field, defaults: JsonObject, read: Json | undefined, path: number): Field {
    return this.#edit.withFields(object, Object.keys(defaults), path, (name, field, innerPath) => {
      const [value, type] = [defaults[name]!, typeOf(field)]
      const found = isObject(read) && Object.hasOwn(read, name) ? read[name] : undefined
      if (isObject(value) && type === 'object') return this.#fill(field, value, found, innerPath)
      if (this.#standsFor(value, found)) this.#edit.noteCuts(field, innerPath)
      else if (type !== 'missing' || found !== undefined) return field
      if (!isObject(value)) return fieldOf(newCell(CELL.VALUE, this.#edit.dot, 0, textOf(value)))
      // A marker with the stamp 0 would count as the latest.
      const marker = newCell(CELL.OBJECT, this.#edit.dot, 1)
      return this.#fill(fieldOf(marker), value, found, innerPath)
    })
  }

  /** What was read, as it would have been after `fill`. */
  #assumed(read: JsonObject, defaults: Json | undefined): JsonObject {
    if (!isObject(defaults)) return read
    const fields = Object.entries(read).map(([name, found]) => {
      if (!Object.hasOwn(defaults, name)) return [name, found]
      const value = defaults[name]!
      if (isObject(found)) return [name, this.#assumed(found, value)]
      return [name, this.#standsFor(value, found) ? value : found]
    })
    return { ...defaults, ...Object.fromEntries(fields) }
  }

  /** True if a default replaces the value that was read: the client's `normalize` has tidied it. */
  #standsFor(value: Json, found: Json | undefined): boolean {
    // An update with a digest has read the document as it is.
    const isAsRead = this.#given.digest !== undefined
    return isAsRead && found !== undefined && !isObject(found) && !isObject(value)
  }

  /** Writes only what differs between `from` and `to`. */
  #update(object: Field, from: JsonObject, to: JsonObject, path: number): Field {
    const names = [...new Set([...Object.keys(from), ...Object.keys(to)])]
    return this.#edit.withFields(object, names, path, (name, field, innerPath) => {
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
      const object = this.#update(this.#edit.asObject(own, path, made === undefined), from, to, path)
      return made === undefined && this.#edit.showsNoFields(object) ? EMPTY_FIELD : object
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
        return this.#appended(this.#edit.replaced(field, [], path), made.map(textOf), read.length)
    }
    if (typeof before === 'number' && typeof after === 'number' && type === 'number') {
      if (this.#seen?.decides(field)) return this.#recounted(field, made, this.#seen, path)
      const added = addedSince(Number(read ?? 0), field)
      if (added !== 0) return this.#edit.replaced(field, Number(made ?? 0) + added, path)
    }
    return this.#edit.replaced(field, made, path)
  }

  /** Replaces the counts that the client had seen with this value, and keeps the others. */
  #recounted(field: Field, value: Json | undefined, seen: Seen, path: number): Field {
    const kept = fieldOf(...field.cells.filter((cell) => seen.keeps(cell)))
    this.#edit.noteCuts({ ...field, cells: field.cells.filter((cell) => !seen.keeps(cell)) }, path)
    return value === undefined
      ? kept
      : withCell(kept, newCell(CELL.VALUE, this.#edit.dot, seen.stamp, textOf(value)))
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
    return withRemoved(
      this.#edit,
      field,
      read!.filter((_, at) => !kept.has(from[at]!)),
    )
  }

  /** Removes the field, but for what was appended since the read. A rewrite goes whole, or half a position could be left. */
  #withoutArray(field: Field, read: readonly Json[], path: number): Field {
    const since = arrayChanges(read.map(memberText), field, this.#seen)
    const isRewritten = read.length > 0 && since.removed === undefined
    const left = isRewritten
      ? this.#rewritten(field, [], [], since, path)
      : withRemoved(this.#edit, field, read)
    return showArray(left) === '[]' ? this.#edit.replaced(left, undefined, path) : left
  }

  /** Appends the elements from the index `start` on, unless another change has appended equal ones since the read. */
  #appended(field: Field, elements: readonly string[], start: number): Field {
    const [shown, tail] = [showArray(field), elements.slice(start)]
    const members = asMembers(tail)
    const meanwhile = surplusOf(membersIn(shown, members), elements.slice(0, start))
    const wanted = [...elementsOf(shown), ...surplusOf(tail, meanwhile)]
    const set = this.#edit.withMembers(field, members, fieldOf(newCell(CELL.PRESENT, this.#edit.dot)))
    const cells = set.cells.filter(({ role }) => role !== 'order')
    const isWanted = (array: readonly string[]) =>
      array.length === wanted.length &&
      array.every((one, at) => one === wanted[at] || asMember(one) === asMember(wanted[at]!))
    if (cells.length === set.cells.length && isWanted(elementsOf(showArray(set)))) return set
    const array = newCell(CELL.VALUE, this.#edit.dot, this.#edit.stampAbove(field), arrayOf(wanted))
    // A dot names only one value in a field, and `replaceAll` may have used it.
    const isDotUsed = cells.some((cell) => cell.kind === CELL.VALUE && isMadeBy(cell, [this.#edit.dot]))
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
    const array = this.#edit.replaced(field, [...made.filter(isKept), ...others], path)
    const members = NO_FIELDS.with(
      appended.map(asMember).map((member) => [member, field.members.get(member)]),
    )
    return members.isEmpty ? array : this.#edit.marked({ ...array, members }, CELL.PRESENT, false)
  }
}
