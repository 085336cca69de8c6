/**
 * The join of two versions of a document. It is the equation of objects, one level down:
 *
 *     seen  = a.seen ∪ b.seen
 *     cells = (a ∩ b)  ∪  { c of a : c.dot ∉ b.seen }  ∪  { c of b : c.dot ∉ a.seen }
 *
 * So it is commutative, associative and idempotent. An increment that went into a total is still held (totals.ts).
 */
import { joinCreators } from './deletes/deletes.js'
import {
  type Cut,
  type Document,
  isUnseen,
  latestOf,
  type Put,
  pathTo,
  ROOT_PATH,
  type Term,
  type Writer,
} from './document.js'
import { byDot, type Cell, type Field, type Fields } from './fields.js'
import { joinCopies, joinNames } from './names.js'
import { Count, countsByWriter, isCount } from './totals.js'
import { joinUpdates } from './updates/failed-updates.js'

/** They must have the same origin, or one of them none. The result may hold several attempts of a change; see `withoutRepeats`. */
export function joinDocuments(a: Document, b: Document): Document {
  const cuts = [...a.cuts, ...b.cuts.filter((cut) => !a.cuts.some((other) => isSameCut(cut, other)))]
  return {
    origin: a.origin || b.origin,
    puts: union(a.puts, b.puts, joinPuts),
    creators: joinCreators([...a.creators, ...b.creators]),
    begunMs: Math.min(a.begunMs, b.begunMs),
    time: Math.max(a.time, b.time),
    unswept: Math.max(a.unswept, b.unswept),
    writers: union(a.writers, b.writers, (x, y) => joinWriters(a, x, b, y)),
    terms: union(a.terms, b.terms, joinTerms),
    names: joinNames(a, b),
    cuts,
    updates: joinUpdates(a, b),
    expiry: undefined,
    root: new FieldJoin(a, b).field(a.root, b.root, ROOT_PATH),
  }
}

/** The entries of `a` keep their places, so that its bytes can be copied. */
function union<Entry extends { readonly id: number }>(
  a: readonly Entry[],
  b: readonly Entry[],
  join: (x: Entry, y: Entry) => Entry,
): Entry[] {
  const entries = new Map(a.map((entry) => [entry.id, entry]))
  for (const entry of b) {
    const known = entries.get(entry.id)
    entries.set(entry.id, known === undefined ? entry : join(known, entry))
  }
  return [...entries.values()]
}

function joinWriters(a: Document, x: Writer, b: Document, y: Writer): Writer {
  const order =
    latestOf(a, x.id) - latestOf(b, y.id) ||
    conditionalChanges(a, x) - conditionalChanges(b, y) ||
    x.mark - y.mark
  return {
    ...(order < 0 ? y : x),
    isConditional: x.isConditional || y.isConditional,
    seenUpTo: Math.max(x.seenUpTo, y.seenUpTo),
    forgotten: Math.max(x.forgotten, y.forgotten),
  }
}

/** A write of conditional changes moves the mark of the ordinary writer too. */
function conditionalChanges(document: Document, ordinary: Writer): number {
  return document.writers.reduce(
    (sum, { id, node }) => (node === ordinary.id ? sum + latestOf(document, id) : sum),
    0,
  )
}

function joinPuts(x: Put, y: Put): Put {
  const [wallMs, expiryMs] = [Math.min(x.wallMs, y.wallMs), Math.max(x.expiryMs, y.expiryMs)]
  const [isRemoved, isDeleted] = [x.isRemoved || y.isRemoved, x.isDeleted || y.isDeleted]
  return { ...x, ...y, wallMs, expiryMs, isRemoved, isDeleted }
}

function joinTerms(x: Term, y: Term): Term {
  return { ...x, seen: Math.max(x.seen, y.seen), settled: Math.max(x.settled, y.settled) }
}

function isSameCut(x: Cut, y: Cut): boolean {
  return x.path === y.path && x.writer === y.writer && x.first === y.first && x.last === y.last
}

class FieldJoin {
  readonly #a: Document
  readonly #b: Document

  constructor(a: Document, b: Document) {
    this.#a = a
    this.#b = b
  }

  field(a: Field, b: Field, path: number): Field {
    return {
      cells: [...this.#cells(a.cells, b.cells), ...this.#counts(a.cells, b.cells, path)].sort(byDot),
      members: this.#fields(a.members, b.members, path),
      fields: this.#fields(a.fields, b.fields, path),
    }
  }

  #fields(a: Fields, b: Fields, path: number): Fields {
    if (a === b) return a
    const names = [...a.differences(b)]
    return a.with(names.map((name) => [name, this.field(a.get(name), b.get(name), pathTo(path, name))]))
  }

  /** All but counts. */
  #cells(a: readonly Cell[], b: readonly Cell[]): Cell[] {
    const copyIn = (cells: readonly Cell[], cell: Cell) => cells.find((other) => byDot(cell, other) === 0)
    const cells = b.filter((cell) => !isCount(cell) && isUnseen(cell, this.#b, this.#a) && !copyIn(a, cell))
    for (const cell of a) {
      if (isCount(cell)) continue
      const copy = copyIn(b, cell)
      if (copy !== undefined) cells.push(joinCopies(cell, copy))
      else if (isUnseen(cell, this.#a, this.#b)) cells.push(cell)
    }
    return cells
  }

  #counts(a: readonly Cell[], b: readonly Cell[], path: number): Cell[] {
    const [mine, theirs] = [countsByWriter(this.#a, a), countsByWriter(this.#b, b)]
    return [...new Set([...mine.keys(), ...theirs.keys()])].flatMap((writer) => {
      const count = new Count(this.#a, writer, path, mine.get(writer))
      return count.join(new Count(this.#b, writer, path, theirs.get(writer)))
    })
  }
}
