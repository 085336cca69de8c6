/**
 * Keeps counters small. Each increment is a cell of its own at first, so a removal takes exactly what its writer had
 * seen, and a repeat can be taken back. Later it goes into the total of its writer:
 *
 *     increment 2 (A3)  increment 1 (A5)  increment 1 (A9)      becomes      total 3 (A3 to A5)  increment 1 (A9)
 *
 * This is no change, and has no dot. Any node may do it at any time, because a writer's settled changes form one line:
 * of two totals the later one includes the other. A join never adds totals, so nothing can count twice.
 *
 * Another version may have removed the counter when it had seen only the start of a total. It then holds a *cut*, which
 * says how much that start was. For example, A increments by 2 and by 3. B hears of that, and they part:
 *
 *     B removes the counter          no cells; it has seen A1 and A2, and holds the cut "A1 to A2 were 5"
 *     A increments by 10 and by 20   total 15 (A1 to A3)   increment 20 (A4)
 *     joined                         total 10 (A3 to A3)   increment 20 (A4)        shown: 30
 *
 * Had A made no total, B would simply take out the two cells that it has seen. Had the total ended at A2, B would have seen
 * all of it. The cut is needed only in between; where it was dropped, the total stays whole, so a count is never lost.
 *
 * So a join works on each writer's `Count` in three steps: take from each total what the other version has removed, keep
 * the total that reaches further, and keep each increment that is neither removed nor in that total.
 * test/generated/property/totals.test.ts holds all this to a model that keeps every increment.
 */
import { type Cut, type Document, hasSeen, latestOf, pathTo, termOf, writerOf } from './document.js'
import { byDot, CELL, type Cell, type Field, newCell } from './fields.js'
import { isRemembered } from './names.js'

export function isCount({ kind }: Cell): boolean {
  return kind === CELL.INCREMENT || kind === CELL.TOTAL
}

export function sumOf(cells: readonly Cell[]): number {
  return cells.reduce((sum, cell) => (isCount(cell) ? sum + cell.amount : sum), 0)
}

/** The increments and totals among the cells, by writer. */
export function countsByWriter(document: Document, cells: readonly Cell[]): Map<number, Cell[]> {
  const counts = new Map<number, Cell[]>()
  let term: number | undefined
  let own: Cell[] = []
  for (const cell of cells) {
    if (!isCount(cell)) continue
    if (cell.term !== term) {
      const { writer } = termOf(document, cell.term)!
      term = cell.term
      own = counts.get(writer) ?? []
      counts.set(writer, own)
    }
    own.push(cell)
  }
  return counts
}

function firstOf(cells: readonly Cell[]): number {
  const start = (cell: Cell) => (cell.kind === CELL.TOTAL ? cell.first : cell.number)
  return cells.reduce((first, cell) => Math.min(first, start(cell)), Number.POSITIVE_INFINITY)
}

export function lastOf(cells: readonly Cell[]): Cell {
  return cells.reduce((last, cell) => (cell.number > last.number ? cell : last))
}

/** Adds the increments to totals whose names are forgotten, or after which their writer has made `kept` changes. */
export function withTotals(document: Document, kept: number): Document {
  const oldUpTo = new Map(
    document.terms.map(({ id, writer }) => [
      id,
      Math.max(writerOf(document, writer)!.forgotten, latestOf(document, writer) - kept),
    ]),
  )
  const isOld = (increment: Cell) =>
    increment.number <= oldUpTo.get(increment.term)! && mayBeInTotal(document, increment)
  const sweep = (field: Field): Field => {
    let { cells } = field
    const hasOld = cells.some((cell) => cell.kind === CELL.INCREMENT && isOld(cell))
    for (const counts of hasOld ? countsByWriter(document, cells).values() : []) {
      const old = counts.filter((cell) => cell.kind === CELL.TOTAL || isOld(cell))
      if (old.every(({ kind }) => kind === CELL.TOTAL)) continue
      cells = withTotalOf(old, cells)
    }
    const edits: [string, Field][] = []
    for (const [name, inner] of field.fields.isEmpty ? [] : field.fields.counting()) {
      const swept = sweep(inner)
      if (swept !== inner) edits.push([name, swept])
    }
    if (edits.length === 0 && cells === field.cells) return field
    return { cells, members: field.members, fields: field.fields.with(edits) }
  }
  return { ...document, unswept: 0, root: sweep(document.root) }
}

/** The cells with one total in place of these counts of one writer. */
function withTotalOf(counts: readonly Cell[], cells: readonly Cell[]): Cell[] {
  const total = { ...newCell(CELL.TOTAL, lastOf(counts), sumOf(counts)), first: firstOf(counts) }
  const gone = new Set(counts)
  return [...cells.filter((cell) => !gone.has(cell)), total].sort(byDot)
}

/** The cells with counts that a failed update had dropped. A total of later increments takes them in, as a sweep would have. */
export function withCountsBack(document: Document, own: readonly Cell[], back: readonly Cell[]): Cell[] {
  let cells = [...own, ...back].sort(byDot)
  for (const counts of back.length > 0 ? countsByWriter(document, cells).values() : []) {
    const end = Math.max(0, ...counts.map(({ kind, number }) => (kind === CELL.TOTAL ? number : 0)))
    const isOld = (cell: Cell) => cell.number < end && mayBeInTotal(document, cell)
    const old = counts.filter((cell) => cell.kind === CELL.TOTAL || isOld(cell))
    if (old.length > 1) cells = withTotalOf(old, cells)
  }
  return cells
}

/**
 * One writer's counts that an update has dropped, without the start of their total that was removed meanwhile. `cuts` are
 * those of this writer and field. The update's own tells how much all counts were. Without it the total stays whole.
 */
export function withoutRemovedStart(counts: readonly Cell[], cuts: readonly Cut[]): readonly Cell[] {
  const total = counts.find(({ kind }) => kind === CELL.TOTAL)
  if (total === undefined) return counts
  const [first, { number: last }] = [firstOf(counts), lastOf(counts)]
  const [all] = cuts
    .filter((cut) => cut.first <= first && cut.last === last)
    .sort((x, y) => y.first - x.first)
  const removals = cuts.filter((cut) => cut.last < total.number)
  const removed = all && removedFrom(all.first, removals, [])
  if (all === undefined || removed === undefined || removed.last < total.first) return counts
  const later = counts.filter((cell) => cell !== total && cell.number > removed.last)
  return [{ ...total, amount: all.amount - removed.amount - sumOf(later), first: removed.last + 1 }, ...later]
}

/** True if `cell` holds any increment of `count`. Both are of one writer, and `count` is of the document. */
export function holdsPartOf(cell: Cell, count: Cell, document: Document): boolean {
  if (cell.number < firstOf([count]) || firstOf([cell]) > count.number) return false
  return cell.kind === CELL.TOTAL || count.kind !== CELL.TOTAL || mayBeInTotal(document, cell)
}

/**
 * Once true, this must stay true, because a join tells by it what a total holds. So a forgotten name counts as forgotten
 * even if its block is back: a join takes a block again when its writer has added to it meanwhile.
 */
function mayBeInTotal(document: Document, increment: Cell): boolean {
  const term = termOf(document, increment.term)
  if (term === undefined) return true
  if (increment.number > term.settled) return false
  return increment.number <= writerOf(document, term.writer)!.forgotten || !isRemembered(document, increment)
}

/** The cuts for removing a field and all below it. */
export function* cutsOf(document: Document, field: Field, path: number): Generator<Cut> {
  for (const [writer, counts] of countsByWriter(document, field.cells))
    yield { path, writer, first: firstOf(counts), last: lastOf(counts).number, amount: sumOf(counts) }
  if (field.fields.isEmpty) return
  for (const [name, inner] of field.fields.entries()) yield* cutsOf(document, inner, pathTo(path, name))
}

/** One writer's part of a counter in one version. */
export class Count {
  readonly #document: Document
  readonly #writer: number
  readonly #path: number
  readonly #total: Cell | undefined
  readonly #increments: readonly Cell[]

  constructor(document: Document, writer: number, path: number, cells: readonly Cell[] = []) {
    this.#document = document
    this.#writer = writer
    this.#path = path
    this.#total = cells.find(({ kind }) => kind === CELL.TOTAL)
    this.#increments = cells.filter(({ kind }) => kind === CELL.INCREMENT)
  }

  /** The cells of the joined count. */
  join(other: Count): Cell[] {
    const [mine, theirs] = [this.#totalBeside(other), other.#totalBeside(this)]
    const isMine = theirs === undefined || (mine !== undefined && byReach(mine, theirs) >= 0)
    const total = isMine ? mine : theirs
    const cells = total === undefined ? [] : [total]
    const stays = (increment: Cell, lacking: Count, hasItsTotal: boolean) =>
      !lacking.#hasSeen(increment) || (!hasItsTotal && lacking.#isInTotal(increment))
    const [a, b] = [this.#increments, other.#increments]
    for (let left = 0, right = 0; left < a.length || right < b.length;) {
      const order = left === a.length ? 1 : right === b.length ? -1 : byDot(a[left]!, b[right]!)
      if (order === 0 || (order < 0 && stays(a[left]!, other, !isMine))) cells.push(a[left]!)
      if (order > 0 && stays(b[right]!, this, isMine && mine !== undefined)) cells.push(b[right]!)
      if (order <= 0) left++
      if (order >= 0) right++
    }
    return cells
  }

  #hasSeen(cell: Cell): boolean {
    return hasSeen(this.#document, cell, this.#writer)
  }

  /** For an increment that this version has seen, and does not hold as a cell. */
  #isInTotal(increment: Cell): boolean {
    const total = this.#total
    if (total === undefined || increment.number < total.first || increment.number > total.number) return false
    return mayBeInTotal(this.#document, increment)
  }

  /** This total, without what the other version has removed. */
  #totalBeside(other: Count): Cell | undefined {
    const total = this.#total
    if (total === undefined || other.#holds(total.first)) return total
    // What is left of it is in the other version's own cells.
    if (other.#hasSeen(total)) return undefined
    const from = Math.min(total.first, firstOf(this.#increments))
    const removed = removedFrom(from, this.#cutsBefore(total), other.#cutsBefore(total))
    if (removed === undefined) return total
    const outside = this.#increments.filter((cell) => cell.number <= removed.last && other.#hasSeen(cell))
    const amount = total.amount - removed.amount + sumOf(outside)
    return { ...total, amount, first: Math.max(total.first, removed.last + 1) }
  }

  #cutsBefore({ number }: Cell): Cut[] {
    return this.#document.cuts.filter(
      ({ path, writer, last }) => path === this.#path && writer === this.#writer && last < number,
    )
  }

  #holds(number: number): boolean {
    if (this.#total !== undefined && this.#total.first <= number && number <= this.#total.number) return true
    return this.#increments.some((cell) => cell.number === number)
  }
}

/**
 * What the cuts of one count have removed from the increment `from` on; undefined if they do not tell. Each cut begins
 * where an earlier one has ended, and concurrent ones overlap. So this compares the sums up to their ends.
 *
 * A cut that begins before `from` may include increments that the `own` version has removed, under a cut that it has
 * dropped since. But cuts are dropped oldest first: if it still has the one just before, there were no such increments.
 */
function removedFrom(
  from: number,
  own: readonly Cut[],
  others: readonly Cut[],
): Pick<Cut, 'last' | 'amount'> | undefined {
  const ends: { last: number; sum: number }[] = []
  const endBefore = (number: number) => ends.findLast(({ last }) => last < number) ?? { last: 0, sum: 0 }
  const sorted = [...own, ...others].sort(
    (x, y) => x.last - y.last || x.first - y.first || x.amount - y.amount,
  )
  for (const { first, last, amount } of sorted) ends.push({ last, sum: endBefore(first).sum + amount })
  const [start, end] = [endBefore(from), ends.at(-1)]
  if (end === undefined || end === start) return undefined
  const known = own.some(({ last }) => last === start.last) ? start.last + 1 : start.last
  const isStartUnknown = sorted.some(({ first, last }) => known < first && first < from && from <= last)
  return isStartUnknown ? undefined : { last: end.last, amount: end.sum - start.sum }
}

/** Orders totals by how far they reach. The rest only makes the choice the same on every node. */
function byReach(a: Cell, b: Cell): number {
  return a.number - b.number || a.term - b.term || a.first - b.first || a.amount - b.amount
}
