/**
 * Lets a delete win over *conditional* changes: those with `create: false`, and updates that have read a document.
 *
 * A document exists because of its *creators*: puts, and writers of ordinary changes. A delete records how far it has seen
 * each of them, and all later versions keep that record. A version that still counts on such a write has missed the
 * delete, and loses the cells of its conditional writers (terms.ts) before it is joined:
 *
 *     stored            name (A1)                       A: written 1, deleted 0
 *     heartbeat         name (A1)  seenAt (b1)          A: written 1, deleted 0       has missed the delete
 *     delete, change    owner (A2)                      A: written 2, deleted 1       joined: owner
 *
 * A count of deletes would be smaller. But it starts again after a put or tombstone GC, and an old version with a higher
 * count would then undo the updates of a document that nobody has deleted.
 */
import { type Creator, type Document, hasSeen, latestOf, type Put, writerOf } from '../document.js'
import { mapCells } from '../fields.js'
import { namesWhere } from '../names.js'

export function creatorsOf(document: Document): Creator[] {
  const puts = document.puts.map(({ id, isDeleted }) => ({ id, written: 1, deleted: Number(isDeleted) }))
  return joinCreators([...document.creators, ...ordinaryWriters(document), ...puts])
}

function ordinaryWriters(document: Document): Creator[] {
  return document.writers
    .map(({ id, isConditional }) => ({ id, written: isConditional ? 0 : latestOf(document, id), deleted: 0 }))
    .filter(({ written }) => written > 0)
}

/** One entry for each id, by rising id. */
export function joinCreators(creators: readonly Creator[]): Creator[] {
  if (creators.length < 2) return [...creators]
  const joined: Creator[] = []
  for (const next of creators.toSorted((a, b) => a.id - b.id)) {
    const { id, written, deleted } = joined.at(-1)?.id === next.id ? joined.pop()! : next
    joined.push({ id, written: Math.max(written, next.written), deleted: Math.max(deleted, next.deleted) })
  }
  return joined
}

/** Records that all writes which the document has seen are deleted, and those that a conditional put has replaced. */
export function withDelete(document: Document): Document {
  const inherited = document.puts.some(({ isConditional }) => isConditional) ? document.creators : []
  const writers = [...ordinaryWriters(document), ...inherited].map((writer) => ({
    ...writer,
    deleted: writer.written,
  }))
  const puts = document.puts.map((put) => ({ ...put, isDeleted: true }))
  return { ...document, puts, creators: joinCreators([...document.creators, ...writers]) }
}

/** True for a conditional put whose fields are still there. */
export function isConditionalPut({ isConditional = false, isRemoved }: Put): boolean {
  return isConditional && !isRemoved
}

export function isLive({ written, deleted }: Creator): boolean {
  return written > deleted
}

/** True if `known` tells of the delete of a write that is still live in `own`. */
export function hasMissedDelete(own: readonly Creator[], known: readonly Creator[]): boolean {
  if (known.every(({ deleted }) => deleted === 0)) return false
  const deleted = new Map(known.map((creator) => [creator.id, creator.deleted]))
  return own.some((creator) => isLive(creator) && (deleted.get(creator.id) ?? 0) > creator.deleted)
}

/** Concurrent versions and remains, each without the conditional changes that a delete in another one wins over. */
export function afterDeletes(parts: readonly Document[]): readonly Document[] {
  const hasDeletedPut = parts.some(({ puts }) => puts.some(({ isDeleted }) => isDeleted))
  if (!hasDeletedPut && parts.every(({ creators }) => creators.length === 0)) return parts
  const creators = parts.map(creatorsOf)
  const known = joinCreators(creators.flat())
  const informed = parts.filter((_, at) => {
    // The read of a put names no creators, so its update has none at a node that lacks the put.
    const hasMissed = creators[at]!.length === 0 ? hasDeletedPut : hasMissedDelete(creators[at]!, known)
    return !hasMissed
  })
  return parts.map((part) => (informed.includes(part) ? part : withoutConditional(part, informed)))
}

/**
 * Adds what the read of an update knew and this node does not. The update then loses to a delete of the document that was
 * read, even if this node lacks that document, and does not lose to a delete that came before the read.
 */
export function withCreatorsOfRead(document: Document, read: readonly Creator[]): Document {
  const own = creatorsOf(document)
  const news = read.filter(({ id, written, deleted }) => {
    const known = own.find((creator) => creator.id === id)
    return known === undefined || deleted > known.deleted || (!isLive(known) && written > known.written)
  })
  if (news.length === 0) return document
  const creators = joinCreators([...document.creators, ...news])
  if (!hasMissedDelete(own, news)) return { ...document, creators }
  // Readers drop the fields of a removed put.
  const puts = document.puts.map((put) => (isConditionalPut(put) ? { ...put, isRemoved: true } : put))
  return { ...withoutConditional(document, []), puts, creators }
}

/**
 * A change that no `informed` version has seen loses its name too. Otherwise it would pass for one that was removed, and
 * take with it another attempt that was made after the document had been created again (names.ts).
 */
function withoutConditional(document: Document, informed: readonly Document[]): Document {
  const conditional = document.terms.filter(({ writer }) => writerOf(document, writer)!.isConditional)
  if (conditional.length === 0) return document
  const writers = new Map(conditional.map(({ id, writer }) => [id, writer]))
  const names = namesWhere(document, (dot) => {
    const writer = writers.get(dot.term)
    return writer === undefined || informed.some((other) => hasSeen(other, dot, writer))
  })
  const root = mapCells(document.root, (cells) => cells.filter(({ term }) => !writers.has(term)))
  return { ...document, names, root }
}
