/**
 * Versions of a document that a restore brings beside those of the cluster (backups/merged-row.ts).
 *
 * - **Ballots of two histories say nothing of each other.** A join would take the lower one for a failed update
 *   (failed-updates.ts). So a version from another history names no update.
 * - **An update loses to every write that it has not read.** So such a version also gives up the values that an update has
 *   written over since the backup.
 */
import type { Sibling, SiblingEdit } from '../../../kernel/index.js'
import { creatorsOf } from '../deletes/deletes.js'
import { type Document, termOf, writerOf } from '../document.js'
import { decodeCarried, encodeCarried, encodeDocument } from '../encoding/format.js'
import { CELL, type Cell, type Field, mapCells, ORIGIN } from '../fields.js'
import { documentIn, documentsAmong } from '../origins.js'
import { withoutLost } from '../replaces.js'
import { latestValue, typeOf } from '../show.js'
import { isCount } from '../totals.js'
import { afterFailedUpdates, isSeenBy, STAMP_OF_NEW, STAMP_OF_REPLACED } from './failed-updates.js'

type CellTest = (cell: Cell) => boolean

export interface Beside {
  /** The cluster's versions that were written after all of the backup's. */
  readonly later: readonly Sibling[]
  /** The cluster's row has seen all that the backup's versions have replaced. */
  readonly knowsPast: boolean
}

export function recordsDelete(document: Document): boolean {
  return creatorsOf(document).some(({ deleted }) => deleted > 0)
}

/** The new content of those of the backup's versions that need one. */
export function restoredVersions(
  news: readonly Sibling[],
  present: readonly Sibling[],
  { later, knowsPast }: Beside,
): Map<Sibling, SiblingEdit> {
  const versions = news.filter(documentIn)
  const [saved, own] = [documentsIn(versions), documentsIn(present)]
  const highest = Math.max(0, ...own.map(({ updates }) => updates.at(-1)?.ballot ?? 0))
  const isOfThisHistory = (document: Document) =>
    document.updates.every(
      (update) =>
        update.ballot <= highest && (knowsPast || own.some((one) => isSeenBy(one, update, document))),
    )
  if (saved.every(isOfThisHistory)) return new Map()
  const updated = documentsIn(later)
  return new Map(
    afterFailedUpdates(saved).map((document, at): [Sibling, SiblingEdit] => {
      const version = versions[at]!
      const { value } = encodeDocument({ ...updated.reduce(yieldingTo, document), updates: [] })
      if (!version.tombstone) return [version, { value }]
      return [
        version,
        { attributes: encodeCarried({ ...decodeCarried(version.attributes), remains: value }) },
      ]
    }),
  )
}

/** True if readers of the `merged` siblings miss something that an update has written in the `later` ones. */
export function hidesUpdate(
  merged: readonly Sibling[],
  later: readonly Sibling[],
  news: readonly Sibling[],
): boolean {
  const saved = documentsIn(news)
  if (saved.length === 0) return false
  const documents = documentsAmong(merged)
  return documentsIn(later).some((updated) => {
    const isUpdate = madeByUpdate(updated, saved)
    const isKept = (before: Field, after: Field): boolean => {
      if (!hasCell(before, isUpdate)) return true
      if (typeOf(before) !== typeOf(after)) return false
      if (typeOf(before) === 'object') return keepsFields(before, after)
      const value = latestValue(before)
      if (value !== undefined && isUpdate(value) && value.text !== latestValue(after)?.text) return false
      return before.members.entries().every(([name, member]) => {
        return !member.cells.some(isUpdate) || after.members.get(name).cells.length > 0
      })
    }
    const keepsFields = (before: Field, after: Field): boolean => {
      const { fields } = withoutLost(after)
      return withoutLost(before)
        .fields.entries()
        .every(([name, field]) => isKept(field, fields.get(name)))
    }
    if (!hasCell(updated.root, isUpdate)) return false
    return !documents.some(({ joined }) => keepsFields(updated.root, joined.root))
  })
}

/** The document without its values in the fields that an update of the other one has written. */
function yieldingTo(document: Document, updated: Document): Document {
  const isUpdate = madeByUpdate(updated, [document])
  const stays = (cell: Cell) => isCount(cell) || isSeenBy(updated, cell, document)
  const yielding = (own: Field, theirs: Field): Field => {
    if (!hasCell(theirs, isUpdate)) return own
    if (typeOf(own) !== typeOf(theirs)) return mapCells(own, (cells) => cells.filter(stays))
    if (typeOf(own) === 'object') return inFields(own, theirs)
    const value = latestValue(theirs)
    if (value === undefined || !isUpdate(value)) return own
    return { ...own, cells: own.cells.filter((cell) => cell.kind !== CELL.VALUE || stays(cell)) }
  }
  const inFields = (own: Field, theirs: Field): Field => {
    const edits = own.fields
      .entries()
      .map(([name, field]) => [name, yielding(field, theirs.fields.get(name))] as const)
    // As a replace, it could hide all values of the update's (replaces.ts).
    const isRival = theirs.cells.some((cell) => cell.role === 'whole' && isUpdate(cell))
    const cells = isRival ? own.cells.map((cell) => ({ ...cell, role: undefined })) : own.cells
    return { ...own, cells, fields: own.fields.with(edits) }
  }
  return { ...document, root: inFields(document.root, updated.root) }
}

/** Cells that the `saved` documents have not seen. An update is conditional, unless it creates its document. */
function madeByUpdate(document: Document, saved: readonly Document[]): CellTest {
  return (cell) => {
    if (cell.term === ORIGIN || isCount(cell) || saved.some((one) => isSeenBy(one, cell, document)))
      return false
    const hasLowStamp = cell.amount === STAMP_OF_NEW || cell.amount === STAMP_OF_REPLACED
    return hasLowStamp || writerOf(document, termOf(document, cell.term)!.writer)?.isConditional === true
  }
}

function hasCell({ cells, members, fields }: Field, test: CellTest): boolean {
  return (
    cells.some(test) || [...members.entries(), ...fields.entries()].some(([, inner]) => hasCell(inner, test))
  )
}

function documentsIn(siblings: readonly Sibling[]): Document[] {
  return siblings.flatMap((sibling) => documentIn(sibling) ?? [])
}
