/**
 * An exact update that a higher ballot has passed over has failed, and every merge drops its version (updates/ballots.ts).
 * But a change may have built on it, and that version stays. Before it is joined, it loses what the failed update wrote in
 * the fields that the other side has written since:
 *
 *     read                       seats 1   owner "ann"
 *     failed update, a change    seats 2   owner "bob"   note "late"
 *     higher ballot              seats 5                                  it has removed the owner
 *     joined                     seats 5                 note "late"
 *
 * Its other fields stay. It has dropped their old cells, which no join brings back.
 */
import { type ChangeDot, type Document, hasSeen, termOf } from '../document.js'
import { type Cell, type Field, isEmpty, mapCells, ORIGIN } from '../fields.js'
import { namesWhere } from '../names.js'
import { isMadeBy } from '../replaces.js'
import { typeOf } from '../show.js'
import { isCount } from '../totals.js'

/**
 * An exact update gives a cell the stamp of those that it replaces, so it loses to every change that it has not read. These
 * are its lowest stamps, in a new field and in one that it has read. Those of defaults are below both.
 */
export const [STAMP_OF_NEW, STAMP_OF_REPLACED] = [2, 3]

/** Concurrent versions of one document, each without what higher ballots in the others overrule. */
export function afterFailedUpdates(parts: readonly Document[]): readonly Document[] {
  return parts.map((part) => (part.updates.length === 0 ? part : parts.reduce(overruledBy, part)))
}

function overruledBy(part: Document, other: Document): Document {
  const highest = other.updates.at(-1)?.ballot ?? 0
  const failed = part.updates.filter((update) => update.ballot < highest && !isSeenBy(other, update, part))
  if (failed.length === 0) return part
  // A restored document beside a new one lacks fields that nobody has removed.
  const isSameLife = part.begunMs === other.begunMs
  const isNews = (cell: Cell) => !isSeenBy(part, cell, other)
  const hasFailed = (cell: Cell) => isMadeBy(cell, failed)

  /** True if the other side has written the field, and so needs none of the cells that the update has dropped. */
  const isWritten = (own: Field, theirs: Field): boolean => {
    if (isEmpty(theirs)) return isSameLife && own.cells.some((cell) => hasFailed(cell) && isReplacement(cell))
    if (typeOf(theirs) === 'object') return theirs.cells.some(isNews)
    const members = theirs.members.entries().flatMap(([, member]) => member.cells)
    return [...theirs.cells, ...members].every(isNews)
  }
  const overruled = (own: Field, theirs: Field): Field => {
    if (typeOf(own) === 'object' && typeOf(theirs) === 'object') return inFields(own, theirs)
    return isWritten(own, theirs) ? mapCells(own, (cells) => cells.filter((cell) => !hasFailed(cell))) : own
  }
  const inFields = (own: Field, theirs: Field): Field => {
    const names = [...own.fields.differences(theirs.fields)]
    const edits = names.map(
      (name) => [name, overruled(own.fields.get(name), theirs.fields.get(name))] as const,
    )
    const cells = own.cells.map((cell) => (hasFailed(cell) ? { ...cell, role: undefined } : cell))
    // As a replace, it could hide all values of the other side's (replaces.ts).
    const isRival = theirs.cells.some((cell) => cell.role === 'whole' && isNews(cell))
    return { ...own, cells: isRival ? cells : own.cells, fields: own.fields.with(edits) }
  }
  // With its name, a repeat of the update would pass for applied.
  const names = namesWhere(part, (dot) => !isMadeBy(dot, failed))
  return { ...part, names, root: inFields(part.root, other.root) }
}

function isReplacement(cell: Cell): boolean {
  return !isCount(cell) && cell.amount >= STAMP_OF_REPLACED
}

/** `dot` is one of `owner`. A term that is no longer listed has no cells. */
function isSeenBy(document: Document, dot: ChangeDot, owner: Document): boolean {
  if (dot.term === ORIGIN) return document.origin === owner.origin
  const term = termOf(owner, dot.term)
  return term === undefined || hasSeen(document, dot, term.writer)
}
