/**
 * Holds the join of documents against its laws, on the versions and tombstones that meet in a row. A broken law shows
 * to clients only after further races, which few seeds have.
 *
 *   any order      the order of the siblings changes neither the value nor the record of writes and deletes
 *   only grows     the join has seen every change, and knows of every delete, that one of its parts does
 */
import { decodeObject, type Sibling } from '../../../../src/kernel/index.js'
import { creatorsOf } from '../../../../src/protocol/documents/deletes/deletes.js'
import { type Document, latestOf } from '../../../../src/protocol/documents/document.js'
import { documentIn, documentsAmong } from '../../../../src/protocol/documents/origins.js'
import { showDocument } from '../../../../src/protocol/documents/show.js'
import { type RowBook, rowNameOf } from './row-book.js'
import type { Violations } from './violation.js'

export class JoinCheck {
  readonly #book: RowBook
  readonly #violations: Violations
  /** The sets of siblings that were judged, by their dots. */
  readonly #judged = new Set<string>()

  constructor(book: RowBook, violations: Violations) {
    this.#book = book
    this.#violations = violations
  }

  /** A row that may hold a document was written. */
  written(engineKey: string, row: Uint8Array): void {
    const { object, objectBytes } = this.#book.parse(row)
    const dots = `${object.siblings.map(({ dot }) => dot)}`
    if (object.siblings.length < 2 || this.#judged.has(dots)) return
    this.#judged.add(dots)
    const fault = brokenLaw(decodeObject(objectBytes).siblings)
    if (fault !== undefined)
      this.#violations.add('documents', `the join of the versions of ${rowNameOf(engineKey)!.key} ${fault}`)
  }
}

function brokenLaw(siblings: readonly Sibling[]): string | undefined {
  const tombstones = siblings.filter(({ tombstone }) => tombstone)
  const reversed = documentsAmong(siblings.toReversed())
  for (const { siblings: versions, joined } of documentsAmong(siblings)) {
    const twin = reversed.find((other) => other.siblings.includes(versions[0]!))!
    if (textOf(joined) !== textOf(twin.joined)) return 'depends on their order'
    for (const part of [...versions, ...tombstones].flatMap((sibling) => documentIn(sibling) ?? [])) {
      if (part.writers.some(({ id }) => latestOf(joined, id) < latestOf(part, id)))
        return 'has not seen a change that one of them has'
      const known = new Map(creatorsOf(joined).map(({ id, deleted }) => [id, deleted]))
      if (part.creators.some(({ id, deleted }) => (known.get(id) ?? 0) < deleted))
        return 'forgets how far a delete had seen'
    }
  }
  return undefined
}

function textOf(document: Document): string {
  return `${Buffer.from(showDocument(document))} ${JSON.stringify(creatorsOf(document))}`
}
