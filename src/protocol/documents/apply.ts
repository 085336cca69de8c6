/** Applies a change to a document: it drops the cells that it replaces, and adds cells with its own dot. */

import { limits } from '../../common/limits.js'
import type { Change } from './change.js'
import { type Document, latestOf, ROOT_PATH, termOf, updated } from './document.js'
import { Edit } from './edit.js'
import { withName } from './names.js'
import { ADD, applyAtLeaves, INCREMENT, REMOVE, setFields } from './operators.js'
import { updatesAfter, updatesWith } from './updates/failed-updates.js'
import { Seen } from './updates/update.js'
import { UpdateMerge } from './updates/update-merge.js'

export interface Attempt {
  readonly change: Change
  /** From `nameOf`, if the client named the change. */
  readonly name: Uint8Array | undefined
  /** A second name of an exact update. It has the next dot, and is taken back with the first. */
  readonly alsoNamed?: Uint8Array | undefined
  readonly wallMs: number
  /** Of an exact update. */
  readonly ballot?: number | undefined
}

/**
 * The document after the next change of `term` (see `beginWrite`). Throws RotundaError WRONG_TYPE if an operator does not
 * fit what is shown in a field. The given document stays as it is.
 */
export function applyChange(document: Document, term: number, attempt: Attempt): Document {
  const { change, name, alsoNamed, wallMs, ballot } = attempt
  const { writer } = termOf(document, term)!
  const dot = { term, number: latestOf(document, writer) + 1 }
  const edit = new Edit(document, dot, wallMs, ballot !== undefined)
  const { replaceAll, update, replace, set, increment, remove, add } = change
  const seen = update?.seen === undefined ? undefined : new Seen(document, update.seen)
  let { root } = document
  if (replaceAll !== undefined) root = edit.replaceAll(root, replaceAll, ROOT_PATH)
  if (update !== undefined) root = new UpdateMerge(edit, update, seen).into(root)
  if (replace !== undefined) root = edit.replace(root, replace, ROOT_PATH)
  if (set !== undefined) root = setFields(edit, root, set, ROOT_PATH)
  if (increment !== undefined) root = applyAtLeaves(edit, INCREMENT, root, increment)
  if (remove !== undefined) root = applyAtLeaves(edit, REMOVE, root, remove)
  if (add !== undefined) root = applyAtLeaves(edit, ADD, root, add)
  const dots = alsoNamed === undefined ? [dot] : [dot, { term, number: dot.number + 1 }]
  const changed = {
    ...document,
    begunMs: Math.min(document.begunMs, Math.floor(wallMs)),
    unswept: document.unswept + 1,
    terms: updated(document.terms, term, { seen: dots.at(-1)!.number }),
    cuts: [...document.cuts, ...edit.cuts].slice(-limits.documentCuts),
    updates:
      ballot === undefined ? updatesAfter(document, change, seen) : updatesWith(document, dots, ballot, root),
    root,
  }
  const named = name === undefined ? changed : withName(changed, dot, name, wallMs)
  return alsoNamed === undefined ? named : withName(named, dots[1]!, alsoNamed, wallMs)
}
