/**
 * The steps that every operator is made of: they write the cells of one change, under its dot and with a stamp above the
 * cells that they replace.
 */

import { limits } from '../../common/limits.js'
import { isObject, type Json, type JsonObject } from './change.js'
import {
  type ChangeDot,
  type Cut,
  type Document,
  NEVER_MS,
  ordinaryOf,
  pathTo,
  termOf,
  writerOf,
} from './document.js'
import { nameText, textOf } from './encoding/json-text.js'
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
import { isMadeBy, lostReplaces, withoutLost } from './replaces.js'
import { latestValue, typeOf } from './show.js'
import { cutsOf, isCount } from './totals.js'
import { STAMP_OF_NEW, STAMP_OF_REPLACED } from './updates/failed-updates.js'

export class Edit {
  readonly cuts: Cut[] = []
  readonly dot: ChangeDot
  readonly #document: Document
  readonly #wallMs: number
  readonly isExact: boolean
  /** The replaces that have lost above the field at hand. */
  #lost: readonly ChangeDot[] = []

  constructor(document: Document, dot: ChangeDot, wallMs: number, isExact: boolean) {
    this.dot = dot
    this.#document = document
    this.#wallMs = Math.floor(wallMs)
    this.isExact = isExact
  }

  /** True if an object at the field at hand shows no fields. */
  showsNoFields(object: Field): boolean {
    return withoutLost(object, this.#lost).fields.isEmpty
  }

  /** Replaces the fields that `values` names. */
  replace(object: Field, values: JsonObject, path: number): Field {
    return this.withFields(object, Object.keys(values), path, (name, field, innerPath) =>
      this.replaced(field, values[name], innerPath),
    )
  }

  /** Also removes all other fields. */
  replaceAll(object: Field, values: JsonObject, path: number): Field {
    const names = new Set(Object.keys(values).map(nameText))
    const kept = object.fields.entries().filter(([text, field]) => {
      if (!names.has(text)) this.noteCuts(field, pathTo(path, text))
      return names.has(text)
    })
    const earlier = fieldOf(...object.cells.filter(({ role }) => role === 'whole'))
    const stamp = Math.max(this.stampAbove(object, CELL.OBJECT), this.stampAbove(earlier))
    const whole = { ...newCell(CELL.OBJECT, this.dot, stamp), role: 'whole' } as const
    return this.replace({ ...object, cells: [whole], fields: NO_FIELDS.with(kept) }, values, path)
  }

  withFields(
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
  replaced(field: Field, value: Json | undefined, path: number): Field {
    if (isObject(value)) return this.replaceAll(this.asObject(field, path, false), value, path)
    this.noteCuts(field, path)
    if (value === undefined) return EMPTY_FIELD
    return fieldOf(newCell(CELL.VALUE, this.dot, this.stampAbove(field), textOf(value)))
  }

  /** The field as an object and nothing else. It keeps its fields only if they are shown. */
  asObject(field: Field, path: number, isRemoval: boolean): Field {
    const isShown = typeOf(field) === 'object'
    this.noteCuts(isShown ? { ...field, fields: NO_FIELDS } : field, path)
    const { cells } = this.marked(field, CELL.OBJECT, isRemoval && isShown)
    const fields = isShown ? field.fields : NO_FIELDS
    return { cells: cells.filter(({ kind }) => kind === CELL.OBJECT), members: NO_FIELDS, fields }
  }

  /**
   * Notes cuts for the totals of other writers. This writer's later totals already lack what it removes. But an exact update
   * may be taken back elsewhere, and a cut that is made there then spans what it has removed. So it notes its own counts too.
   */
  noteCuts(removed: Field, path: number): void {
    if (removed.fields.isEmpty && !removed.cells.some(isCount)) return
    const writer = ordinaryOf(this.#document, termOf(this.#document, this.dot.term)!.writer)
    for (const cut of cutsOf(this.#document, removed, path)) {
      if (this.cuts.length >= limits.documentCuts) return
      if (this.isExact || ordinaryOf(this.#document, cut.writer) !== writer) this.cuts.push(cut)
    }
  }

  /** A node with a slow clock must not stamp a cell as older than those that it replaces. */
  stampAbove({ cells }: Field, renewed?: Cell['kind']): number {
    if (this.isExact) {
      const lowest = cells.every((cell) => isMadeBy(cell, [this.dot])) ? STAMP_OF_NEW : STAMP_OF_REPLACED
      return cells.reduce((stamp, cell) => (isCount(cell) ? stamp : Math.max(stamp, cell.amount)), lowest)
    }
    const above = (stamp: number, cell: Cell) =>
      isCount(cell) ? stamp : Math.max(stamp, cell.amount + Number(cell.kind !== renewed))
    return Math.min(cells.reduce(above, this.#wallMs), NEVER_MS)
  }

  withMembers(field: Field, members: readonly string[], state: Field): Field {
    const isRemoval = state === EMPTY_FIELD
    const needsNoMarker = latestValue(field)?.text.startsWith('[') && isRemoval
    const array = needsNoMarker ? field : this.marked(field, CELL.PRESENT, isRemoval)
    return { ...array, members: field.members.with(members.map((member) => [member, state])) }
  }

  /**
   * A marker keeps an object or a set in the document when its last field or member goes, and its stamp decides against
   * concurrent values. A removal leaves it as it is, so that it adds nothing to a document that is deleted meanwhile.
   */
  marked(field: Field, kind: Cell['kind'], isRemoval: boolean): Field {
    if (isRemoval && field.cells.some((cell) => cell.kind === kind)) return field
    const others = field.cells.filter((cell) => cell.kind !== kind || this.#keepsMarker(cell))
    if (others.some((cell) => cell.kind === kind && isMadeBy(cell, [this.dot]))) return field
    return withCell({ ...field, cells: others }, newCell(kind, this.dot, this.stampAbove(field, kind)))
  }

  /**
   * The marker of a replace stays until the next replace. And a delete may take the marker of a conditional change, but
   * leave the members of ordinary ones (deletes.ts). So their marker stays too, or the next removal would write a new one.
   */
  #keepsMarker({ kind, role, term }: Cell): boolean {
    if (kind !== CELL.PRESENT) return role === 'whole'
    return this.#isConditional(this.dot.term) && !this.#isConditional(term)
  }

  #isConditional(term: number): boolean {
    const writer = termOf(this.#document, term)?.writer
    return writer !== undefined && writerOf(this.#document, writer)!.isConditional
  }
}

export function withCell(field: Field, cell: Cell): Field {
  const at = field.cells.findLastIndex((other) => byDot(other, cell) < 0) + 1
  return { ...field, cells: field.cells.toSpliced(at, 0, cell) }
}
