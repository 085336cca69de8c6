/**
 * Splits a JSON object into concurrent versions of a document, which readers are shown joined. Each side of a partition
 * may fill a document up to the limit of a value. Its export is then too large for a put, and is imported in this way.
 */

import { RotundaError } from '../../common/errors.js'
import { limits } from '../../common/limits.js'
import { byShownOrder } from '../../common/values/member-order.js'
import { type Document, EMPTY_DOCUMENT, hashOf } from './document.js'
import { encodeDocument } from './encoding/format.js'
import { arrayOf, asMember, elementsOf, fieldsOfPut, isJsonObject } from './encoding/json-text.js'
import { CELL, type Cell, EMPTY_FIELD, type Field, fieldOf, NO_FIELDS, newCell } from './fields.js'

/** More than the bookkeeping of a field or a member. */
const ENTRY_BYTES = 20

/** The stored values of the versions. Undefined if this is no JSON object, or none that changes could have made. */
export function splitDocument(json: Uint8Array, limitBytes: number): Uint8Array[] | undefined {
  if (json.length > limits.siblingBytes || !isJsonObject(json)) return undefined
  try {
    // With an origin it stays apart from concurrent changes, as a put does.
    const origin = hashOf(json)
    const splitter = new Splitter(origin, limitBytes)
    const parts = [...splitter.split(fieldsOfPut(json))].map(([id, root]): Document => {
      const writers = [{ id, node: id, isConditional: false, mark: id, seenUpTo: 0, forgotten: 0 }]
      const terms = [{ id, writer: id, seen: 1, settled: 0 }]
      return { ...EMPTY_DOCUMENT, origin, begunMs: 0, writers, terms, root }
    })
    const values = parts.map((part) => encodeDocument(part).value)
    const bytes = values.reduce((sum, { length }) => sum + length, 0)
    const isWithinLimits = values.length <= limits.siblings && bytes <= limits.siblingBytes
    return isWithinLimits && values.every(({ length }) => length <= limitBytes) ? values : undefined
  } catch (error) {
    // It is too deep.
    if (error instanceof RotundaError) return undefined
    throw error
  }
}

class Splitter {
  readonly #limitBytes: number
  /** The term of the version that is being filled. */
  #term: number
  #bytes = 0

  constructor(origin: number, limitBytes: number) {
    this.#term = origin
    this.#limitBytes = limitBytes
  }

  /** What each version holds of the field, by its term. */
  split(field: Field, nameBytes = 0): Map<number, Field> {
    const { kind, text } = field.cells[0]!
    const [start, members] = text.length > this.#limitBytes / 2 ? withoutAdded(text) : [text, []]
    const first = this.#cell(kind, nameBytes + start.length, start)
    const parts = new Map([[first.term, fieldOf(first)]])
    const entries = new Map<number, [string, Field][]>()
    const add = (term: number, entry: [string, Field]) =>
      entries.get(term)?.push(entry) ?? entries.set(term, [entry])
    for (const [name, inner] of field.fields.entries())
      for (const [term, part] of this.split(inner, name.length)) add(term, [name, part])
    for (const member of members) {
      const cell = { ...this.#cell(CELL.PRESENT, member.length), amount: 0 }
      add(cell.term, [member, fieldOf(cell)])
    }
    for (const [term, own] of entries) {
      const section = kind === CELL.OBJECT ? 'fields' : 'members'
      parts.set(term, { ...(parts.get(term) ?? EMPTY_FIELD), [section]: NO_FIELDS.with(own) })
    }
    return parts
  }

  /** A quarter of each version stays free, for its head and the names that lead to its first field. */
  #cell(kind: Cell['kind'], bytes: number, text = ''): Cell {
    if (this.#bytes > 0 && this.#bytes + bytes + ENTRY_BYTES > 0.75 * this.#limitBytes) {
      this.#term = hashOf(Buffer.from(`${this.#term} ${this.#limitBytes}`))
      this.#bytes = 0
    }
    this.#bytes += bytes + ENTRY_BYTES
    return newCell(kind, { term: this.#term, number: 1 }, 1, text)
  }
}

/** The start of an array, and the members that would be shown as its end if they were added. */
function withoutAdded(value: string): [string, string[]] {
  if (!value.startsWith('[')) return [value, []]
  const elements = elementsOf(value)
  const firstAt = new Map(elements.map((element, at) => [asMember(element), at] as const).reverse())
  const isAdded = (element: string, at: number) =>
    firstAt.get(element) === at &&
    (at === elements.length - 1 || byShownOrder(element, elements[at + 1]!) < 0)
  const length = elements.findLastIndex((element, at) => !isAdded(element, at)) + 1
  return [arrayOf(elements.slice(0, length)), elements.slice(length)]
}
