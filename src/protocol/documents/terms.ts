/**
 * Gives each write of a document its term.
 *
 * A node that restarts may have lost a write that it had sent already. So it goes on in a new term, whose dots differ
 * from those of that write:
 *
 *     term A   1 2 3 4 ─ 5          5 reached one peer only. It is joined like any concurrent change
 *     term B            └ 5 6 7
 *
 * The new term belongs to the same writer and takes over its totals. So a counter does not grow with restarts, and no
 * node ever moves a count that another one may still add to.
 *
 * A node makes its conditional changes (deletes.ts) as a second writer, so that no total mixes them with ordinary ones.
 */
import { type Document, hashOf, latestOf, type Term, termOf, updated, writerOf } from './document.js'
import { type Cell, mapCells } from './fields.js'

/** The latest terms of a writer are listed even without cells. A write that an older one left behind is dropped. */
const KEPT_TERMS = 6

/** All are hashes. */
export interface Author {
  readonly node: number
  /** The kernel's dots of the node's latest write of this key, and of the one that begins. */
  readonly lastMark: number
  readonly mark: number
  /** A majority of the owners was read, so the document has what this node's earlier writes had acknowledged. */
  readonly isInformed: boolean
}

/** The document with the term that the changes of this write belong to. */
export function beginWrite(document: Document, author: Author): { document: Document; term: number } {
  const { node, lastMark, mark, isInformed } = author
  const own = document.writers.filter((writer) => writer.node === node)
  const unbroken = own.find((writer) => writer.mark === lastMark)
  const [earlier] = own.toSorted((a, b) => latestOf(document, b.id) - latestOf(document, a.id))
  const writer = unbroken ?? (isInformed ? earlier : undefined)
  const [latest, ...older] = writer === undefined ? [] : termsOf(document, writer.id)
  if (writer === undefined || latest === undefined) {
    const writers = [
      ...document.writers,
      { id: mark, node, isConditional: false, mark, seenUpTo: 0, forgotten: 0 },
    ]
    const terms = [...document.terms, { id: mark, writer: mark, seen: 0, settled: 0 }]
    return { document: { ...document, writers, terms }, term: mark }
  }
  const writers = updated(document.writers, writer.id, { mark })
  const terms = updated(document.terms, latest.id, { settled: latest.seen })
  // After a tie the mark does not tell which of the terms is this node's.
  if (unbroken !== undefined && older[0]?.seen !== latest.seen)
    return { document: { ...document, writers, terms }, term: latest.id }
  terms.push({ id: mark, writer: writer.id, seen: 0, settled: 0 })
  return { document: withoutUnused({ ...document, writers, terms }, older.slice(KEPT_TERMS - 2)), term: mark }
}

/**
 * The term for the conditional changes of a write that `beginWrite` has given the term `ordinary`. Its id follows from that
 * one's, so both end together. Call it once for a write.
 */
export function beginConditional(begun: Document, ordinary: number): { document: Document; term: number } {
  const { writer: node, seen } = termOf(begun, ordinary)!
  let { writers, terms } = begun
  // A new term takes a number, or the next write would go on in the one before it.
  if (seen === 0 && termsOf(begun, node).length > 1)
    terms = updated(terms, ordinary, { seen: latestOf(begun, node) + 1 })
  let writer = writers.find((other) => other.isConditional && other.node === node)?.id
  if (writer === undefined) {
    writer = idOf(node, writerOf(begun, node)!.mark)
    writers = [...writers, { id: writer, node, isConditional: true, mark: 0, seenUpTo: 0, forgotten: 0 }]
  }
  const term = idOf(writer, ordinary)
  const [latest, ...older] = termsOf(begun, writer)
  const last = termOf(begun, term) ?? latest
  if (last !== undefined) terms = updated(terms, last.id, { settled: last.seen })
  if (last?.id === term) return { document: { ...begun, terms }, term }
  terms = [...terms, { id: term, writer, seen: 0, settled: 0 }]
  return { document: withoutUnused({ ...begun, writers, terms }, older.slice(KEPT_TERMS - 2)), term }
}

function idOf(...hashes: number[]): number {
  return hashOf(Buffer.from(hashes.join()))
}

/** Latest first. */
function termsOf({ terms }: Document, writer: number): Term[] {
  return terms.filter((term) => term.writer === writer).sort((a, b) => b.seen - a.seen || a.id - b.id)
}

/** Drops those of a writer's `old` terms that have no cells, ghosts, names or namings of the expiry. */
function withoutUnused(document: Document, old: readonly Term[]): Document {
  if (old.length === 0) return document
  const used = new Set([...document.names, ...(document.expiry?.named ?? [])].map(({ term }) => term))
  const noteTerms = (cells: readonly Cell[]) => {
    for (const { term } of cells) used.add(term)
    return cells
  }
  const root = mapCells(document.root, noteTerms)
  for (const { trace } of document.updates) if (trace !== undefined) mapCells(trace, noteTerms)
  const gone = old.filter(({ id }) => !used.has(id))
  const writers = document.writers.map((writer) =>
    writer.id === gone[0]?.writer ? { ...writer, seenUpTo: Math.max(writer.seenUpTo, gone[0].seen) } : writer,
  )
  return { ...document, writers, terms: document.terms.filter((term) => !gone.includes(term)), root }
}
