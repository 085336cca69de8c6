/**
 * What a document stores and no read shows: fields that a concurrent version or a delete has removed, and values that
 * have lost to a later one. They stay until the next write of the document or of their field. `rotunda compact` cannot
 * wait for that, so it sends a *purge*: a change that joins the versions and drops these values.
 */
import { KernelError, type Sibling } from '../../../kernel/index.js'
import type { ChangeDot, Document } from '../document.js'
import { arrayOf, asMember, elementsOf } from '../encoding/json-text.js'
import { CELL, type Cell, EMPTY_FIELD, type Field, NO_FIELDS } from '../fields.js'
import { documentsAmong, hasRemains } from '../origins.js'
import { lostReplaces, withoutLost } from '../replaces.js'
import { latestValue, showArray, typeOf } from '../show.js'

/** The versions of documents that may hold such values. */
export function versionsToPurge(siblings: readonly Sibling[]): Sibling[] {
  return documentsAmong(siblings).flatMap((versions) => {
    try {
      const isJoined = versions.siblings.length === 1 && !siblings.some(hasRemains)
      return isJoined && purged(versions.joined).root === versions.joined.root ? [] : versions.siblings
    } catch (error) {
      // A client may put any bytes under the type of documents. They are shown as they are.
      if (error instanceof KernelError) return []
      throw error
    }
  })
}

/** It shows the same JSON. Markers and counts stay, because joins need them. */
export function purged(document: Document): Document {
  return { ...document, root: purgedField(document.root, [], true) }
}

/** The same object if nothing is hidden. */
function purgedField(field: Field, outer: readonly ChangeDot[], isShown: boolean): Field {
  const shown = isShown ? withoutLost(field, outer) : EMPTY_FIELD
  const [type, lost] = [typeOf(shown), lostReplaces(field, outer)]
  const cells = field.cells.flatMap((cell) => (cell.kind === CELL.VALUE ? shownOf(cell, shown) : cell))
  const members = type === 'array' || field.members.isEmpty ? field.members : NO_FIELDS
  const edits = field.fields.entries().flatMap(([name, inner]) => {
    const left = purgedField(inner, lost, type === 'object')
    return left === inner ? [] : [[name, left] as const]
  })
  const isSame = members === field.members && field.cells.every((cell, at) => cell === cells[at])
  return isSame && edits.length === 0 ? field : { cells, members, fields: field.fields.with(edits) }
}

function shownOf(value: Cell, shown: Field): Cell | [] {
  const type = typeOf(shown)
  if (type === 'object' || (type === 'array') !== value.text.startsWith('[')) return []
  if (value.role !== 'order') return value === latestValue(shown) ? value : []
  // The order of an array is a copy of it, from before concurrent removals.
  const members = new Set(elementsOf(showArray(shown)).map(asMember))
  const text = arrayOf(elementsOf(value.text).filter((element) => members.has(asMember(element))))
  return text === value.text ? value : { ...value, text }
}
