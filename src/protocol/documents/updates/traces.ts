/**
 * The *trace* of an exact update: the cells that it has dropped, and that no change has removed. A join must tell the two
 * apart to take the update back (failed-updates.ts), and a removal leaves nothing else to tell by.
 *
 *     read        seats 1 (A1)   owner "ann" (A2)   tags ["a", "b"] (A3)
 *     update      seats 2 (B1)                      tags ["b"] (A3)        trace: seats A1, owner A2, "a" in tags A3
 *     a change that removes the owner                                      trace: seats A1,           "a" in tags A3
 *
 * It is a tree of fields whose cells are *ghosts*. It keeps no removed data: names and elements are hashes, and a ghost has
 * a dot but no value, which the higher ballot still holds. Only counts stay whole, as the other side may have added them up.
 *
 * In a join a ghost is like a cell: it goes if the other version has seen it, and holds it neither as a cell nor as a ghost.
 */
import { limits } from '../../../common/limits.js'
import { arrayEdit } from '../../../common/values/array-edit.js'
import { type Change, isObject, type Json, type JsonObject } from '../change.js'
import { type Cut, type Document, isUnseen, pathTo, ROOT_PATH, termOf } from '../document.js'
import { arrayOf, asMembers, elementsOf, isSameMember, memberText, nameText } from '../encoding/json-text.js'
import {
  byDot,
  CELL,
  type Cell,
  EMPTY_FIELD,
  type Field,
  type Fields,
  NO_FIELDS,
  newCell,
} from '../fields.js'
import {
  countsByWriter,
  holdsPartOf,
  isCount,
  lastOf,
  withCountsBack,
  withoutRemovedStart,
} from '../totals.js'
import type { Seen } from './update.js'

type Section = 'members' | 'fields'
const SECTIONS = ['members', 'fields'] as const

/** The text of an array's ghost is one of these, and then the keys of elements. */
const [ONLY, ALL_BUT] = ['+', '-']
const KEY_CHARS = 4

/** The hash of a name or a member. */
function keyOf(text: string): string {
  const hash = pathTo(ROOT_PATH, text)
  return String.fromCharCode(hash >>> 24, (hash >>> 16) & 0xff, (hash >>> 8) & 0xff, hash & 0xff)
}

function isArray({ text }: Cell): boolean {
  return text.startsWith('[')
}

function isSameChange(a: Cell, b: Cell): boolean {
  return a.term === b.term && a.number === b.number
}

function keysOfArray({ text }: Cell): string[] {
  return asMembers(elementsOf(text)).map(keyOf)
}

function keysOfGhost({ text }: Cell): Set<string> {
  const keys = new Set<string>()
  for (let at = 1; at < text.length; at += KEY_CHARS) keys.add(text.slice(at, at + KEY_CHARS))
  return keys
}

function arrayGhost(dot: Cell, sign: string, keys: Iterable<string>): Cell {
  return newCell(CELL.VALUE, dot, 0, sign + [...keys].join(''))
}

/** Tells whether a key is that of an element which the ghost stands for. */
function testOf(ghost: Cell): (key: string) => boolean {
  const keys = keysOfGhost(ghost)
  return (key) => keys.has(key) === ghost.text.startsWith(ONLY)
}

/** Sorted, with one ghost for each dot and kind. */
function inOrder(ghosts: Cell[]): Cell[] {
  if (ghosts.length < 2) return ghosts
  return ghosts.sort(byDot).filter((ghost, at) => at === 0 || byDot(ghosts[at - 1]!, ghost) !== 0)
}

/** `trace` with the ghosts of all that `before` holds and `after` lacks. Undefined if they are too many. */
export function traceOf(before: Field, after: Field, trace = EMPTY_FIELD): Field | undefined {
  let left: number = limits.documentGhosts
  const inField = (old: Field, next: Field, known: Field): Field => {
    const ghosts: Cell[] = []
    for (const cell of old.cells) {
      const ghost = ghostOf(cell, next.cells)
      if (ghost !== undefined) ghosts.push(ghost)
    }
    left -= ghosts.length
    return {
      cells: inOrder(known.cells.length === 0 ? ghosts : [...ghosts, ...known.cells]),
      members: inSection(old.members, next.members, known.members),
      fields: inSection(old.fields, next.fields, known.fields),
    }
  }
  const inSection = (old: Fields, next: Fields, known: Fields): Fields => {
    if (old === next || old.isEmpty) return known
    const edits: [string, Field][] = []
    for (const name of old.differences(next)) {
      if (left < 0) break
      const key = keyOf(name)
      const inner = known === NO_FIELDS ? EMPTY_FIELD : known.get(key)
      edits.push([key, inField(old.get(name), next.get(name), inner)])
    }
    return known.with(edits)
  }
  const made = inField(before, after, trace)
  return left < 0 ? undefined : made
}

function ghostOf(cell: Cell, kept: readonly Cell[]): Cell | undefined {
  const copy = kept.find((other) => byDot(cell, other) === 0)
  if (copy === undefined) {
    if (isCount(cell)) return cell
    return isArray(cell) ? arrayGhost(cell, ALL_BUT, []) : newCell(CELL.PRESENT, cell)
  }
  if (copy.text === cell.text) return undefined
  const stays = new Set(elementsOf(copy.text))
  const gone = elementsOf(cell.text).filter((element) => !stays.has(element))
  return arrayGhost(cell, ONLY, new Set(asMembers(gone).map(keyOf)))
}

/** The trace without what this change would have removed, had the update not come first. `seen` is that of its `update`. */
export function traceAfter(trace: Field, change: Change, seen: Seen | undefined): Field {
  const { replaceAll, update, replace, set, remove } = change
  if (replaceAll !== undefined) return EMPTY_FIELD
  let left = trace
  if (update !== undefined) left = afterUpdate(left, update.from, update.to, seen)
  if (replace !== undefined) left = inFields(left, replace, () => EMPTY_FIELD)
  if (set !== undefined) left = afterSet(left, set)
  return remove === undefined ? left : afterRemove(left, remove)
}

/** Edits those fields of `object` that have ghosts. */
function inFields(
  trace: Field,
  object: JsonObject,
  edit: (inner: Field, value: Json, name: string) => Field,
): Field {
  if (trace.fields.isEmpty) return trace
  const edits: [string, Field][] = []
  for (const name of Object.keys(object)) {
    const key = keyOf(nameText(name))
    const inner = trace.fields.get(key)
    if (inner !== EMPTY_FIELD) edits.push([key, edit(inner, object[name]!, name)])
  }
  return edits.length === 0 ? trace : { ...trace, fields: trace.fields.with(edits) }
}

function afterSet(trace: Field, patch: JsonObject): Field {
  return inFields(trace, patch, (inner, value) => (isObject(value) ? afterSet(inner, value) : EMPTY_FIELD))
}

function afterRemove(trace: Field, mirror: JsonObject): Field {
  return inFields(trace, mirror, (inner, value) =>
    isObject(value) ? afterRemove(inner, value) : withoutMembers(inner, (value as Json[]).map(memberText)),
  )
}

function afterUpdate(trace: Field, from: JsonObject, to: JsonObject, seen: Seen | undefined): Field {
  return inFields(trace, { ...from, ...to }, (inner, _, name) => {
    const [read, made] = [from, to].map((side) => (Object.hasOwn(side, name) ? side[name] : undefined))
    if (read !== undefined && made !== undefined && isSameMember(read, made)) return inner
    if (isObject(made)) return afterUpdate(inner, isObject(read) ? read : {}, made, seen)
    if (Array.isArray(made) && (read === undefined || Array.isArray(read))) {
      const [before, after] = [read?.map(memberText), made.map(memberText)]
      const edit = arrayEdit(before, after)
      if (edit === 'append') return inner
      if (edit === 'removal') return withoutMembers(inner, [...new Set(before).difference(new Set(after))])
    }
    return seen === undefined ? EMPTY_FIELD : unread(inner, seen)
  })
}

/** An update that merges keeps the counts and members that it has not read. */
function unread({ cells, members, fields }: Field, seen: Seen): Field {
  const isKept = (ghost: Cell) => !seen.has(ghost)
  return {
    cells: cells.filter((ghost) => isCount(ghost) && isKept(ghost)),
    members: NO_FIELDS.with(members.entries().filter(([, member]) => member.cells.some(isKept))),
    fields: NO_FIELDS.with(fields.entries().map(([key, inner]) => [key, unread(inner, seen)])),
  }
}

function withoutMembers(trace: Field, members: readonly string[]): Field {
  const gone = new Set(members.map(keyOf))
  const cells = trace.cells.map((ghost) => {
    if (ghost.kind !== CELL.VALUE) return ghost
    const keys = keysOfGhost(ghost)
    return ghost.text.startsWith(ONLY) ? arrayGhost(ghost, ONLY, keys.difference(gone)) : allBut(ghost, gone)
  })
  return { ...trace, cells, members: trace.members.with([...gone].map((key) => [key, EMPTY_FIELD])) }
}

/** For a ghost of a whole array. The earliest removals are kept: an update is passed over soon, or never. */
function allBut(ghost: Cell, gone: ReadonlySet<string>): Cell {
  return arrayGhost(ghost, ALL_BUT, [...keysOfGhost(ghost).union(gone)].slice(0, limits.documentGhosts))
}

/** A field of one version, and the same place in each of its traces. */
export class Place {
  readonly document: Document
  readonly field: Field
  readonly #traces: readonly Field[]
  readonly #names: { [section in Section]?: Map<string, string> } = {}

  constructor(
    document: Document,
    field = document.root,
    traces = document.updates.flatMap(({ trace }) => trace ?? []),
  ) {
    this.document = document
    this.field = field
    this.#traces = traces
  }

  get ghosts(): Cell[] {
    return this.#traces.flatMap(({ cells }) => cells)
  }

  /** The counts among the ghosts: a list for each trace and writer. Those that reach furthest come first. */
  get ghostCounts(): [writer: number, ghosts: Cell[]][] {
    const lists = this.#traces.flatMap(({ cells }) => [...countsByWriter(this.document, cells)])
    return lists.sort(([, a], [, b]) => lastOf(b).number - lastOf(a).number)
  }

  nameOf(section: Section, key: string): string | undefined {
    this.#names[section] ??= new Map(this.field[section].names().map((name) => [keyOf(name), name]))
    return this.#names[section].get(key)
  }

  inner(section: Section, key: string): Place {
    const name = this.nameOf(section, key)
    const field = name === undefined ? EMPTY_FIELD : this.field[section].get(name)
    return new Place(
      this.document,
      field,
      this.#traces.map((trace) => trace[section].get(key)),
    )
  }
}

/** True if the cells of `holder` have any part of this count of `owner`. A removal may have taken the start of a total. */
function hasCount(cells: readonly Cell[], holder: Document, count: Cell, owner: Document): boolean {
  const { writer } = termOf(owner, count.term)!
  return cells.some(
    (cell) =>
      isCount(cell) && termOf(holder, cell.term)!.writer === writer && holdsPartOf(cell, count, owner),
  )
}

/** The traces that two versions have of one update. That of a version which has not seen the update is empty. */
export function joinTraces(x: Field, a: Place, y: Field, b: Place): Field {
  const inSection = (section: Section) => {
    if (x[section] === y[section]) return x[section]
    const joined = (key: string) =>
      joinTraces(x[section].get(key), a.inner(section, key), y[section].get(key), b.inner(section, key))
    return x[section].with([...x[section].differences(y[section])].map((key) => [key, joined(key)]))
  }
  const cells = inOrder([...ghostsBeside(x, a.document, b), ...ghostsBeside(y, b.document, a)])
  return { cells, members: inSection('members'), fields: inSection('fields') }
}

/** The ghosts of a field, without what the other version has removed. */
function ghostsBeside({ cells }: Field, owner: Document, other: Place): Cell[] {
  if (cells.length === 0) return []
  const [held, { ghosts }] = [other.field.cells, other]
  const all = [...held, ...ghosts]
  return cells.flatMap((ghost) => {
    if (isUnseen(ghost, owner, other.document)) return ghost
    if (isCount(ghost)) return hasCount(all, other.document, ghost, owner) ? ghost : []
    const isCopy = (cell: Cell) => isSameChange(cell, ghost) && !isCount(cell)
    if (ghost.kind !== CELL.VALUE) return all.some(isCopy) ? ghost : []
    const array = held.find((cell) => isCopy(cell) && isArray(cell))
    const copies = ghosts.filter((copy) => byDot(copy, ghost) === 0)
    if (array === undefined && copies.length === 0) return []
    const whole = copies.find(({ text }) => text.startsWith(ALL_BUT))
    if (whole !== undefined)
      return ghost.text.startsWith(ALL_BUT)
        ? allBut(ghost, keysOfGhost(whole))
        : arrayGhost(ghost, ONLY, keysOfGhost(ghost).difference(keysOfGhost(whole)))
    const keys = [...(array ? keysOfArray(array) : []), ...copies.flatMap((copy) => [...keysOfGhost(copy)])]
    return arrayGhost(ghost, ONLY, new Set(keys.filter(testOf(ghost))))
  })
}

/**
 * The document with each cell back that the trace has a ghost of, and that `donor` holds. Without `trustsCuts`, a total comes
 * back whole even if its start was removed.
 */
export function withGhostsBack(
  document: Document,
  trace: Field,
  donor: Place,
  trustsCuts: boolean,
): Document {
  let { cuts } = document
  const inField = (own: Field, ghosts: Field, mine: Place, theirs: Place, path: number): Field => {
    const inSection = (section: Section) => {
      const edits = ghosts[section].entries().flatMap(([key, inner]) => {
        const name = theirs.nameOf(section, key)
        if (name === undefined) return []
        const field = own[section].get(name)
        const places = [mine.inner(section, key), theirs.inner(section, key)] as const
        const back = inField(field, inner, ...places, pathTo(path, name))
        return back === field ? [] : [[name, back] as const]
      })
      return edits.length === 0 ? own[section] : own[section].with(edits)
    }
    const held = theirs.field.cells
    const { counts, undone } = countsBack(own.cells, mine, theirs, path, trustsCuts)
    if (counts.length > 0) cuts = cuts.filter((cut) => !undone.has(cut))
    const values = held.flatMap((cell) => cellBack(cell, own.cells, ghosts.cells) ?? [])
    const [members, fields] = SECTIONS.map(inSection) as [Fields, Fields]
    if (values.length + counts.length === 0 && members === own.members && fields === own.fields) return own
    return { cells: withCountsBack(document, inOrder([...values, ...own.cells]), counts), members, fields }
  }
  const root = inField(document.root, trace, new Place(document), donor, ROOT_PATH)
  return root === document.root ? document : { ...document, cuts, root }
}

/**
 * The counts that come back to a field, and the cuts that this undoes. Those of all traces come at once, since a gap in a
 * total cannot be filled later. So if the cut of one failed update shortens the total of another, its own ghosts make up for it.
 */
function countsBack(own: readonly Cell[], mine: Place, donor: Place, path: number, trustsCuts: boolean) {
  const { document } = mine
  const [counts, undone] = [[] as Cell[], new Set<Cut>()]
  for (const [writer, ghosts] of mine.ghostCounts) {
    const cuts = document.cuts.filter((cut) => cut.path === path && cut.writer === writer)
    const left = trustsCuts ? withoutRemovedStart(ghosts, cuts) : ghosts
    const held = left.filter((ghost) => hasCount(donor.field.cells, donor.document, ghost, document))
    const present = [...own, ...counts]
    counts.push(...held.filter((ghost) => !hasCount(present, document, ghost, document)))
    for (const cut of cuts) if (held.some(({ number }) => number === cut.last)) undone.add(cut)
  }
  return { counts, undone }
}

/**
 * The donor's cell, as far as the own version lacks it only because of an update. An array loses no element here, or
 * `joinTraces` would take that for a change's removal. Those that the donor lacks go in the join, so their place is free.
 */
function cellBack(cell: Cell, own: readonly Cell[], ghosts: readonly Cell[]): Cell | undefined {
  const kind = isArray(cell) ? CELL.VALUE : CELL.PRESENT
  const ghost = ghosts.find((one) => one.kind === kind && isSameChange(one, cell))
  if (ghost === undefined || isCount(cell)) return undefined
  const copy = own.find((one) => byDot(one, cell) === 0)
  if (copy?.text === cell.text) return undefined
  if (!isArray(cell)) return cell
  const [isDropped, keys, kept] = [testOf(ghost), keysOfArray(cell), new Set(copy && elementsOf(copy.text))]
  const theirs = elementsOf(cell.text)
  const elements = theirs.filter((element, at) => kept.has(element) || isDropped(keys[at]!))
  return { ...cell, text: arrayOf([...elements, ...kept.difference(new Set(theirs))]) }
}
