/**
 * An exact update that a higher ballot has passed over has failed, and every merge drops its version (updates/ballots.ts).
 * But a change may have built on it, and that version stays. Before it is joined, the update is taken back:
 *
 *     read                       seats 1   owner "ann"   tags ["a"]
 *     failed update, a change    seats 2                 tags ["a", "b"]   note "late"
 *     higher ballot              seats 5   owner "ann"   tags ["a"]
 *     joined                     seats 5   owner "ann"   tags ["a"]        note "late"
 *
 * Its own cells go. Those that it had dropped are in its trace (traces.ts), and come back from the higher ballot, which has
 * read all that the update had read.
 *
 * That ballot may fail too, and a still higher one may have read the update. So the cells that go are added to the trace,
 * and one rule serves both ways: of the cells in a trace, the highest ballot decides.
 */
import { limits } from '../../../common/limits.js'
import type { Change } from '../change.js'
import {
  type ChangeDot,
  type Document,
  type ExactUpdate,
  hasSeen,
  type Put,
  termOf,
  writerOf,
} from '../document.js'
import { type Cell, EMPTY_FIELD, type Field, isEmpty, mapCells, ORIGIN } from '../fields.js'
import { namesWhere, withNameLike } from '../names.js'
import { isMadeBy } from '../replaces.js'
import { typeOf } from '../show.js'
import { isCount } from '../totals.js'
import { joinTraces, Place, traceAfter, traceOf, withGhostsBack } from './traces.js'
import type { Seen } from './update.js'

/**
 * An exact update gives a cell the stamp of those that it replaces, so it loses to every change that it has not read. These
 * are its lowest stamps, in a new field and in one that it has read. Those of defaults are below both.
 */
export const [STAMP_OF_NEW, STAMP_OF_REPLACED] = [2, 3]

/** The dot of no change. It holds the ballot of a document that has had no update. */
const NO_UPDATE = { term: ORIGIN, number: 1 }

function ballotOf({ updates }: Document): number {
  return updates.at(-1)?.ballot ?? 0
}

/** The updates of a document that is written again under a higher ballot. */
export function raisedTo(ballot: number, updates: readonly ExactUpdate[]): ExactUpdate[] {
  const highest = updates.at(-1)?.ballot
  if (highest === undefined) return [{ ...NO_UPDATE, ballot, trace: EMPTY_FIELD }]
  return updates.map((update) => (update.ballot === highest ? { ...update, ballot } : update))
}

/**
 * The updates of a document whose fields an exact update with these dots has made into `root`. The ones that it has built
 * on may have failed too, and then stand or fall with it.
 */
export function updatesWith(
  before: Document,
  dots: readonly ChangeDot[],
  ballot: number,
  root: Field,
): ExactUpdate[] {
  const earlier = before.updates.slice(-limits.documentEarlierUpdates)
  const updates = earlier.length === 0 ? [] : raisedTo(ballot, earlier)
  for (const [at, { term, number }] of dots.entries())
    updates.push({ term, number, ballot, trace: at === 0 ? traceOf(before.root, root) : EMPTY_FIELD })
  return updates
}

/** The updates of a document after any other change. */
export function updatesAfter({ updates }: Document, change: Change, seen?: Seen): readonly ExactUpdate[] {
  if (updates.length === 0) return updates
  return updates.map((update) => {
    const trace = update.trace && traceAfter(update.trace, change, seen)
    return trace === update.trace ? update : { ...update, trace }
  })
}

/** A repeat or a later update has raised the ballot of an update. The sort is stable, so those of one ballot stay in order. */
export function joinUpdates(a: Document, b: Document): ExactUpdate[] {
  const all = [...a.updates, ...b.updates].sort((x, y) => x.ballot - y.ballot)
  if (all.length === 0) return all
  const [mine, theirs] = [new Place(a), new Place(b)]
  const traceIn = (document: Document, update: ExactUpdate, other: Document) => {
    const own = document.updates.find((one) => isMadeBy(one, [update]))
    return own !== undefined || isSeenBy(document, update, other) ? own?.trace : EMPTY_FIELD
  }
  const latest = all.filter((update, at) => !isMadeBy(update, all.slice(at + 1)))
  return latest.slice(-limits.documentUpdates).map((update) => {
    const [x, y] = [traceIn(a, update, b), traceIn(b, update, a)]
    // A version without the trace cannot tell what its changes have removed.
    return { ...update, trace: x && y && joinTraces(x, mine, y, theirs) }
  })
}

/** Concurrent versions of one document, each without what the highest ballot among them overrules. */
export function afterFailedUpdates(parts: readonly Document[]): readonly Document[] {
  const highest = Math.max(...parts.map(ballotOf))
  const judges = parts.filter((part) => ballotOf(part) === highest)
  return parts.map((part) =>
    part.updates.length === 0 || judges.includes(part) ? part : judges.reduce(overruledBy, part),
  )
}

/** The updates of `part` that the highest ballot among the parts has passed over. */
export function failedUpdatesOf(part: Document, parts: readonly Document[]): ExactUpdate[] {
  const highest = Math.max(...parts.map(ballotOf))
  const judges = ballotOf(part) === highest ? [] : parts.filter((other) => ballotOf(other) === highest)
  return part.updates.filter((update) => judges.some((judge) => !isSeenBy(judge, update, part)))
}

function overruledBy(part: Document, other: Document): Document {
  const failed = part.updates.filter((update) => !isSeenBy(other, update, part))
  let document = failed.length === 0 ? part : withoutFailed(part, failed, other)
  const donor = new Place(other)
  // After more failures, a cut may be that of a failed update whose trace is forgotten. Its increments would be lost.
  const trustsCuts = failed.length <= limits.documentEarlierUpdates
  for (const update of document.updates) {
    if (update.trace !== undefined) document = withGhostsBack(document, update.trace, donor, trustsCuts)
    document = withNameLike(document, update, other)
  }
  return document
}

function withoutFailed(part: Document, failed: readonly ExactUpdate[], other: Document): Document {
  // With its name, a repeat of the update would pass for applied.
  const names = namesWhere(part, (dot) => !isMadeBy(dot, failed))
  const nameless = { ...part, names }
  const isTraced = failed.every(({ trace }) => trace !== undefined) && hasReadAsMuch(other, failed, part)
  return isTraced ? failed.reduce(withoutCellsOf, nameless) : withoutOverwritten(nameless, failed, other)
}

/** False if `other` has begun anew, as after an expiry. It then holds nothing that could come back. */
function hasReadAsMuch(other: Document, failed: readonly ExactUpdate[], part: Document): boolean {
  const hasFoundNothing = ({ term }: ExactUpdate) =>
    term !== ORIGIN && !writerOf(part, termOf(part, term)!.writer)!.isConditional
  return (
    part.writers.some(({ id }) => writerOf(other, id) !== undefined) ||
    part.puts.some(({ id }) => other.puts.some((put) => put.id === id)) ||
    failed.some(hasFoundNothing)
  )
}

function withoutCellsOf(document: Document, failed: ExactUpdate): Document {
  const root = mapCells(document.root, (cells) => cells.filter((cell) => !isMadeBy(cell, [failed])))
  // With too many cells for a trace, those that it had dropped must still come back.
  const trace = traceOf(document.root, root, failed.trace) ?? failed.trace
  const updates = document.updates.map((update) => (update === failed ? { ...update, trace } : update))
  return { ...document, updates, root }
}

/**
 * For updates without a trace, whose dropped cells no join brings back. They lose only what they wrote in the fields that
 * the other side has written since.
 */
function withoutOverwritten(part: Document, failed: readonly ExactUpdate[], other: Document): Document {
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
  const updates = part.updates.map((one) => (failed.includes(one) ? { ...one, trace: undefined } : one))
  return { ...part, updates, root: inFields(part.root, other.root) }
}

/**
 * For a version whose exact update has replaced the whole document: the version with a higher ballot that still has the
 * puts which this has removed. That happened before any trace began, so origins.ts takes it back.
 */
export function keeperOfPuts(version: Document, all: readonly Document[]): Document | undefined {
  const wholes = version.root.cells.filter(({ role }) => role === 'whole')
  if (wholes.length === 0 || !wholes.every((cell) => isMadeBy(cell, version.updates))) return undefined
  const highest = Math.max(...all.map(ballotOf))
  const isReplaced = ({ id, isRemoved }: Put) =>
    !isRemoved && version.puts.some((put) => put.id === id && put.isRemoved && !put.isDeleted)
  if (ballotOf(version) === highest) return undefined
  return all.find((other) => ballotOf(other) === highest && other.origin !== 0 && other.puts.some(isReplaced))
}

function isReplacement(cell: Cell): boolean {
  return !isCount(cell) && cell.amount >= STAMP_OF_REPLACED
}

/** `dot` is one of `owner`. A term that is no longer listed has no cells. */
export function isSeenBy(document: Document, dot: ChangeDot, owner: Document): boolean {
  if (dot.term === ORIGIN) return document.origin === owner.origin
  const term = termOf(owner, dot.term)
  return term === undefined || hasSeen(document, dot, term.writer)
}
