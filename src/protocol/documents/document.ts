/**
 * A document is a JSON object whose concurrent versions can be joined (docs/internals/correctness.md#documents).
 *
 * Its fields form a tree. Each field holds *cells*, and each cell has the dot of the change that made it:
 *
 *     items ─ milk    total 4 (A1 to A7)   increment 1 (A9)   increment 2 (B3)        shown: 7
 *     labels          present (A2), with the member "gift": present (A2)              shown: ["gift"]
 *     note            value "ring twice" (B1)   value "leave it" (A8)                 shown: the later one
 *
 * The document also knows which dots it has seen. A cell that it has seen and does not hold was removed, so a removal
 * leaves nothing behind.
 *
 * These dots are the document's own. The version vector of its object cannot serve: several changes share one write,
 * and pruning drops entries that cells still need.
 */
import { DIGEST_BYTES, type Dot, objectDigest } from '../../kernel/index.js'
import { type Cell, EMPTY_FIELD, type Field, ORIGIN } from './fields.js'

/**
 * A node that has changed the document. It has one total for each counter, however often it restarts. Ids and marks are
 * hashes of 48 bits.
 */
export interface Writer {
  readonly id: number
  /** For a conditional writer: the id of its node's ordinary writer. */
  readonly node: number
  /** It makes the changes that a concurrent delete wins over (deletes.ts). */
  readonly isConditional: boolean
  /** Stands for the kernel's dot of its latest write. */
  readonly mark: number
  /** Its changes up to this number count as seen, though their terms are no longer listed. */
  readonly seenUpTo: number
  /** Its latest named change whose name was forgotten. */
  readonly forgotten: number
}

/**
 * An unbroken series of a writer's changes. A node that cannot prove that the document has its latest write starts a new
 * term, so no dot is used twice. The numbers go on from term to term.
 */
export interface Term {
  readonly id: number
  readonly writer: number
  /** Its changes up to this number were seen. */
  readonly seen: number
  /** Every later change of the writer builds on the changes up to this number. Only these may go into totals. */
  readonly settled: number
}

/** The names of consecutive changes of one term. */
export interface NameBlock {
  readonly term: number
  /** The number of the first change. */
  readonly from: number
  /** `NAME_BYTES` for each change. Zeros stand for a repeat that was taken back. */
  readonly names: Uint8Array
  /** The `time` of the first and of the last change. */
  readonly firstTime: number
  readonly lastTime: number
}

/** What a removal took from a writer's count. It corrects a total that another version has made of these increments. */
export interface Cut {
  /** See `pathTo`. */
  readonly path: number
  readonly writer: number
  /** The numbers of the first and the last increment. */
  readonly first: number
  readonly last: number
  readonly amount: number
}

/** A put of a JSON object that the document began from, or that a delete or `replaceAll` has removed. */
export interface Put {
  /** The hash of its dot. */
  readonly id: number
  /** 0 once it is removed. */
  readonly wallMs: number
  /** Its expiry when a change replaced it. A later one shows that it was touched meanwhile. */
  readonly expiryMs: number
  readonly isRemoved: boolean
  /** A delete has seen it, or has seen the `replaceAll` that removed it. */
  readonly isDeleted: boolean
  /** A delete of any creator of its document removes it (conditional-put.ts). Its id is then that origin. */
  readonly isConditional?: boolean
}

/** An ordinary writer or a put (deletes.ts). A put counts as one change. */
export interface Creator {
  readonly id: number
  /** The number of its latest change, and that of the latest which a delete has seen. */
  readonly written: number
  readonly deleted: number
}

/** An exact update (updates/failed-updates.ts). */
export interface ExactUpdate extends ChangeDot {
  readonly ballot: number
  /** See updates/traces.ts. Undefined if it was too large, or 0.11.0 has written the document. */
  readonly trace?: Field | undefined
}

/** One of the kernel's dots, by `markOf` and its counter. That is enough to find it in a version vector. */
export interface MarkedDot {
  readonly mark: number
  readonly counter: number
}

/** A change that has named an expiry (named-expiry.ts). */
export interface Naming extends ChangeDot {
  /** NEVER_MS for none. */
  readonly endMs: number
  readonly write: MarkedDot
}

export interface NamedExpiry {
  readonly named: readonly Naming[]
  /** The wall time of the latest touch that the document has seen, or 0. */
  readonly touchMs: number
  /** The expiry that touches have asked for since the namings, or 0. */
  readonly touchedUntilMs: number
}

/** Later than every time, and the greatest that 48 bits hold. */
export const NEVER_MS = 2 ** 48 - 1

export interface Document {
  /** The hash of the JSON that was put before the first change, or 0. origins.ts says which versions are joined. */
  readonly origin: number
  /** Oldest first. */
  readonly puts: readonly Put[]
  /** What `writers` and `puts` do not tell of its creators. `creatorsOf` gives all. */
  readonly creators: readonly Creator[]
  /** The wall time of its first change; 0 if that is unknown. */
  readonly begunMs: number
  /** Orders named changes. It follows the wall clock in steps of 1/256 ms, and rises with each of them. */
  readonly time: number
  /** Changes since increments were last added to totals. */
  readonly unswept: number
  readonly writers: readonly Writer[]
  readonly terms: readonly Term[]
  readonly names: readonly NameBlock[]
  /** Oldest first. */
  readonly cuts: readonly Cut[]
  /** The latest ones, and those that were joined with them. By rising ballot. */
  readonly updates: readonly ExactUpdate[]
  /** Only a stored version has it, and only once a change has named an expiry or has replaced a touch. */
  readonly expiry?: NamedExpiry | undefined
  readonly root: Field
}

export const EMPTY_DOCUMENT: Document = {
  origin: 0,
  puts: [],
  creators: [],
  begunMs: NEVER_MS,
  time: 0,
  unswept: 0,
  writers: [],
  terms: [],
  names: [],
  cuts: [],
  updates: [],
  root: EMPTY_FIELD,
}

/** Names one change. */
export type ChangeDot = Pick<Cell, 'term' | 'number'>

export const HASH_BYTES = 6

const digest = Buffer.alloc(DIGEST_BYTES)

/** A hash of 48 bits that is never 0. */
export function hashOf(bytes: Uint8Array): number {
  objectDigest(bytes, digest)
  return digest.readUIntBE(0, HASH_BYTES) || 1
}

/** The hash of one of the kernel's dots. */
export function markOf({ actor, counter }: Dot): number {
  const dot = Buffer.allocUnsafe(actor.length + 8)
  dot.set(actor)
  dot.writeDoubleBE(counter, actor.length)
  return hashOf(dot)
}

export const ROOT_PATH = 0x811c9dc5

/** The hash of a field's path (FNV-1a, 32 bits), from its parent's. */
export function pathTo(parent: number, name: string): number {
  let hash = Math.imul(parent, 0x01000193)
  for (let at = 0; at < name.length; at++) hash = Math.imul(hash ^ name.charCodeAt(at), 0x01000193)
  return hash >>> 0
}

export function termOf({ terms }: Document, id: number): Term | undefined {
  return terms.find((term) => term.id === id)
}

export function writerOf({ writers }: Document, id: number): Writer | undefined {
  return writers.find((writer) => writer.id === id)
}

/** The ordinary writer of the same node. Its changes and those of its conditional writer build on each other. */
export function ordinaryOf(document: Document, writer: number): number {
  const { isConditional, node } = writerOf(document, writer)!
  return isConditional ? node : writer
}

/** The highest number among the writer's changes. */
export function latestOf(document: Document, writer: number): number {
  let latest = writerOf(document, writer)?.seenUpTo ?? 0
  for (const term of document.terms) if (term.writer === writer) latest = Math.max(latest, term.seen)
  return latest
}

/** True if the document has seen the change. `writer` is that of the dot's term. */
export function hasSeen(document: Document, { term, number }: ChangeDot, writer: number): boolean {
  if (term === ORIGIN) return true
  return (
    number <= (termOf(document, term)?.seen ?? 0) || number <= (writerOf(document, writer)?.seenUpTo ?? 0)
  )
}

/** True if `other` has not seen this cell of `own`. */
export function isUnseen(cell: Cell, own: Document, other: Document): boolean {
  if (cell.term === ORIGIN) return own.origin !== other.origin
  return !hasSeen(other, cell, termOf(own, cell.term)!.writer)
}

/** The list with one entry changed. */
export function updated<Entry extends { readonly id: number }>(
  list: readonly Entry[],
  id: number,
  fields: Partial<Entry>,
): Entry[] {
  return list.map((entry) => (entry.id === id ? { ...entry, ...fields } : entry))
}
