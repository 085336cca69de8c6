/**
 * The tree of a document's fields, and its bytes (docs/internals/storage-format.md#document).
 *
 * A change touches a few fields of a document that may have thousands. So fields stay bytes until they are asked for,
 * and the others are copied as they are. Malformed bytes therefore show late: every function here may throw KernelError.
 *
 * Names and values are JSON text, as strings with one character for each byte of UTF-8.
 */
import { limits } from '../../common/limits.js'
import { Reader } from '../../kernel/index.js'
import { type Output, readAmount } from './encoding/output.js'

export const CELL = {
  /** The field is an object, even without fields. */
  OBJECT: 0,
  /** The field is a set, even without members. In a member: it is in the set. */
  PRESENT: 1,
  /** Any JSON but an object. */
  VALUE: 2,
  INCREMENT: 3,
  /** The sum of a writer's older increments, from the number `first` to the cell's dot. */
  TOTAL: 4,
} as const

/** Further tags in the bytes. */
const INCREMENT_BY_ONE = 5
const MEMBERS = 6
const FIELDS = 7
const TAGS = 8
const STAMP_BYTES = 6
const [QUOTE, COMMA, COLON] = [0x22, 0x2c, 0x3a]

/** The term of cells that came from a put. Every version of the document has seen them. */
export const ORIGIN = 0

export interface Cell {
  readonly kind: (typeof CELL)[keyof typeof CELL]
  /** The dot of its change. */
  readonly term: number
  readonly number: number
  /** Of a value. */
  readonly text: string
  /**
   * Of an increment or a total. For other cells it is the stamp: wall milliseconds, above those of the cells that it
   * replaced. Members have none (0), nor have the cells of a put, and the objects and sets that 0.2.0 wrote.
   */
  readonly amount: number
  /** Of a total. */
  readonly first: number
  /**
   * `whole`: a replace has written this object (replaces.ts). `order`: this array is no value of the field, and only gives
   * the order of its members (show.ts). Cells stored before 0.5.0 have no role.
   */
  readonly role: 'whole' | 'order' | undefined
}

export function newCell(
  kind: Cell['kind'],
  { term, number }: Pick<Cell, 'term' | 'number'>,
  amount = 0,
  text = '',
): Cell {
  return { kind, term, number, text, amount, first: 0, role: undefined }
}

/** True if the cell says that its field is an object or a set. */
export function isMarker({ kind }: Cell): boolean {
  return kind === CELL.OBJECT || kind === CELL.PRESENT
}

export function byDot(a: Cell, b: Cell): number {
  return a.term - b.term || a.number - b.number || a.kind - b.kind
}

export interface Field {
  /** Sorted with `byDot`. */
  readonly cells: readonly Cell[]
  /** The members of a set, by their JSON. */
  readonly members: Fields
  /** The fields of an object, by their names without the quotes. */
  readonly fields: Fields
}

export function isEmpty({ cells, members, fields }: Field): boolean {
  return cells.length === 0 && members.isEmpty && fields.isEmpty
}

/** A document's bytes, and the ids of the terms that they refer to by position. */
export interface Source {
  readonly bytes: Buffer
  readonly terms: readonly number[]
}

/** Where fields are written to. */
export class Target {
  readonly out: Output
  readonly #terms: readonly number[]
  readonly #copyable = new Map<Source, boolean>()

  constructor(out: Output, terms: readonly number[]) {
    this.out = out
    this.#terms = terms
  }

  positionOf(term: number): number {
    const position = this.#terms.indexOf(term)
    if (position < 0) throw new RangeError('a cell of a term that its document does not list')
    return position
  }

  /** True if positions of terms mean the same here. */
  mayCopy(source: Source): boolean {
    if (!this.#copyable.has(source))
      this.#copyable.set(
        source,
        source.terms.length <= this.#terms.length && agree(source.terms, this.#terms),
      )
    return this.#copyable.get(source)!
  }
}

/** True if one list begins with the other. */
function agree(a: readonly number[], b: readonly number[]): boolean {
  return a.every((term, at) => at >= b.length || term === b[at])
}

/** The entries of one object or set as they are stored, by rising name. */
class Entries {
  readonly source: Source
  readonly #start: number
  readonly #end: number
  readonly #depth: number
  readonly #reader: Reader
  /** Where each entry begins, and where the last one ends. */
  #offsets: number[] | undefined
  /** The entries with increments in or below them. */
  readonly #counting: number[] = []

  constructor(source: Source, start: number, end: number, depth: number) {
    this.source = source
    this.#start = start
    this.#end = end
    this.#depth = depth
    this.#reader = new Reader(source.bytes, 'bad-object', start, end)
  }

  get isEmpty(): boolean {
    return this.#start === this.#end
  }

  get length(): number {
    return this.#scanned().length - 1
  }

  get section(): Buffer {
    return this.source.bytes.subarray(this.#start, this.#end)
  }

  get counting(): readonly number[] {
    this.#scanned()
    return this.#counting
  }

  name(index: number): string {
    const reader = this.#at(index)
    const length = reader.varint()
    return this.source.bytes.toString('latin1', reader.at, reader.at + length)
  }

  /** The names from `from` to before `to`. They are cut from one text, since each call into the buffer costs more than a name. */
  names(from: number, to: number): string[] {
    const start = this.#scanned()[from]!
    const text = this.bytes(from, to).toString('latin1')
    const names: string[] = []
    for (let index = from; index < to; index++) {
      const reader = this.#at(index)
      const length = reader.varint()
      names.push(text.slice(reader.at - start, reader.at - start + length))
    }
    return names
  }

  copyName(index: number, out: Output): void {
    const reader = this.#at(index)
    const length = reader.varint()
    out.copy(this.source.bytes, reader.at, reader.at + length)
  }

  /** Copies the text of an entry that is one value and nothing else, as most are. Returns false for any other. */
  copyLoneValue(index: number, out: Output): boolean {
    const [reader, end] = [this.#at(index), this.#scanned()[index + 1]!]
    reader.skip(reader.varint())
    const head = reader.varint() < 2 ? -1 : reader.varint()
    const term = head % TAGS === CELL.VALUE ? this.source.terms[(head - CELL.VALUE) / TAGS] : undefined
    if (term === undefined) return false
    if (term !== ORIGIN) {
      reader.varint()
      reader.skip(STAMP_BYTES)
    }
    if (reader.varint() !== end - reader.at) return false
    out.copy(this.source.bytes, reader.at, end)
    return true
  }

  field(index: number): Field {
    const reader = this.#at(index)
    reader.skip(reader.varint())
    return readField(this.source, reader.within(Math.floor(reader.varint() / 2)), this.#depth)
  }

  /** The index of the name or, if it is missing, −1 − the index that it would get. */
  find(name: string): number {
    let low = 0
    let high = this.length
    while (low < high) {
      const middle = (low + high) >>> 1
      const order = this.#compare(middle, name)
      if (order === 0) return middle
      if (order < 0) low = middle + 1
      else high = middle
    }
    return -1 - low
  }

  /** The bytes of the entries from `from` to before `to`. */
  bytes(from: number, to: number): Buffer {
    const offsets = this.#scanned()
    return this.source.bytes.subarray(offsets[from], offsets[to])
  }

  /** True if the two entries have the same bytes. */
  equals(index: number, other: Entries, otherIndex: number): boolean {
    const [mine, theirs] = [this.#scanned(), other.#scanned()]
    const [from, otherFrom] = [mine[index]!, theirs[otherIndex]!]
    const length = mine[index + 1]! - from
    if (length !== theirs[otherIndex + 1]! - otherFrom) return false
    const [a, b] = [this.source.bytes, other.source.bytes]
    for (let at = 0; at < length; at++) if (a[from + at] !== b[otherFrom + at]) return false
    return true
  }

  #compare(index: number, name: string): number {
    const reader = this.#at(index)
    const length = reader.varint()
    for (let at = 0; at < length && at < name.length; at++) {
      const order = reader.byte() - name.charCodeAt(at)
      if (order !== 0) return order
    }
    return length - name.length
  }

  #at(index: number): Reader {
    const at = this.#scanned()[index]!
    this.#reader.at = at
    return this.#reader
  }

  #scanned(): number[] {
    if (this.#offsets !== undefined) return this.#offsets
    const reader = this.#reader
    const { bytes } = this.source
    const end = this.#end
    const offsets = [this.#start]
    for (let at = this.#start; at < end; offsets.push(at)) {
      // Most lengths have one byte. Every change scans them, so they are read in place.
      const nameBytes = bytes[at]!
      let head = bytes[at + 1 + nameBytes] ?? 0x80
      if ((nameBytes | head) < 0x80) at += 2 + nameBytes
      else {
        reader.at = at
        reader.skip(reader.varint())
        head = reader.varint()
        at = reader.at
      }
      if (head % 2 === 1) this.#counting.push(offsets.length - 1)
      at += Math.floor(head / 2)
      if (at > end) reader.fail('A field is longer than its object')
    }
    this.#offsets = offsets
    return offsets
  }
}

/** An immutable map from names to fields: stored entries, and edits upon them. A missing name has the empty field. */
export class Fields {
  readonly #stored: Entries
  readonly #edits: ReadonlyMap<string, Field>

  constructor(stored: Entries, edits: ReadonlyMap<string, Field>) {
    this.#stored = stored
    this.#edits = edits
  }

  get isEmpty(): boolean {
    if (this.#edits.size === 0) return this.#stored.isEmpty
    let removed = 0
    for (const [name, field] of this.#edits) {
      if (!isEmpty(field)) return false
      if (this.#stored.find(name) >= 0) removed++
    }
    return removed === this.#stored.length
  }

  get(name: string): Field {
    const edited = this.#edits.get(name)
    if (edited !== undefined) return edited
    const index = this.#stored.find(name)
    return index < 0 ? EMPTY_FIELD : this.#stored.field(index)
  }

  with(edits: Iterable<readonly [string, Field]>): Fields {
    const all = this.#edits.size === 0 ? new Map<string, Field>() : new Map(this.#edits)
    for (const [name, field] of edits) all.set(name, field)
    return new Fields(this.#stored, all)
  }

  /** All fields, by rising name. */
  entries(): [string, Field][] {
    const entries: [string, Field][] = []
    const stored = this.#stored
    this.#inOrder(
      (from, to) => {
        for (const [at, name] of stored.names(from, to).entries())
          entries.push([name, stored.field(from + at)])
      },
      (name, field) => entries.push([name, field]),
    )
    return entries
  }

  /** All names, rising. */
  names(): string[] {
    const names: string[] = []
    this.#inOrder(
      (from, to) => {
        for (const name of this.#stored.names(from, to)) names.push(name)
      },
      (name) => names.push(name),
    )
    return names
  }

  /** True if both certainly have the same names. It does not read them. */
  hasNamesOf(other: Fields): boolean {
    const [a, b] = [this.#stored, other.#stored]
    if (this.#edits !== other.#edits) return false
    return a === b || a.section.equals(b.section)
  }

  /** Writes the inside of a JSON object. `show` writes the value of each field that is not a lone value. */
  show(out: Output, show: (field: Field, out: Output) => void): void {
    const [stored, start] = [this.#stored, out.length]
    const beginName = () => {
      if (out.length > start) out.byte(COMMA)
      out.byte(QUOTE)
    }
    this.#inOrder(
      (from, to) => {
        for (let index = from; index < to; index++) {
          beginName()
          stored.copyName(index, out)
          out.byte(QUOTE)
          out.byte(COLON)
          if (!stored.copyLoneValue(index, out)) show(stored.field(index), out)
        }
      },
      (name, field) => {
        beginName()
        out.latin1(`${name}":`)
        show(field, out)
      },
    )
  }

  /** The fields that may have increments in or below them. */
  counting(): [string, Field][] {
    const stored = this.#stored
    const entries = [...this.#edits]
    for (const index of stored.counting) {
      const name = stored.name(index)
      if (!this.#edits.has(name)) entries.push([name, stored.field(index)])
    }
    return entries
  }

  /** The names whose fields may differ. */
  differences(other: Fields): Set<string> {
    const [a, b] = [this.#stored, other.#stored]
    const names = new Set([...this.#edits.keys(), ...other.#edits.keys()])
    if (a === b) return names
    const isComparable = agree(a.source.terms, b.source.terms)
    let [left, right] = [0, 0]
    while (left < a.length && right < b.length) {
      if (isComparable && a.equals(left, b, right)) {
        left++
        right++
        continue
      }
      const [mine, theirs] = [a.name(left), b.name(right)]
      names.add(mine < theirs ? mine : theirs)
      if (mine <= theirs) left++
      if (theirs <= mine) right++
    }
    for (; left < a.length; left++) names.add(a.name(left))
    for (; right < b.length; right++) names.add(b.name(right))
    return names
  }

  /** Returns true if there are increments in or below the fields. */
  write(target: Target): boolean {
    const stored = this.#stored
    const { out } = target
    let counts = false
    const writeEntry = (name: string, field: Field) => {
      out.text(name)
      const gap = out.gap()
      const hasIncrements = writeField(field, target)
      out.fill(gap, 2 * (out.length - gap - 1) + Number(hasIncrements))
      counts ||= hasIncrements
    }
    const copy = (from: number, to: number) => {
      out.raw(stored.bytes(from, to))
      counts ||= stored.counting.some((index) => index >= from && index < to)
    }
    if (target.mayCopy(stored.source)) this.#inOrder(copy, writeEntry)
    else for (const [name, field] of this.entries()) writeEntry(name, field)
    return counts
  }

  /** Visits ranges of stored entries that have no edit, and the edits that are not empty. */
  #inOrder(range: (from: number, to: number) => void, edit: (name: string, field: Field) => void): void {
    const stored = this.#stored
    let next = 0
    for (const name of [...this.#edits.keys()].sort()) {
      const found = stored.find(name)
      const index = found < 0 ? -1 - found : found
      if (next < index) range(next, index)
      next = found < 0 ? index : index + 1
      const field = this.#edits.get(name)!
      if (!isEmpty(field)) edit(name, field)
    }
    if (next < stored.length) range(next, stored.length)
  }
}

const NO_EDITS: ReadonlyMap<string, Field> = new Map()
export const NO_FIELDS = new Fields(new Entries({ bytes: Buffer.alloc(0), terms: [] }, 0, 0, 0), NO_EDITS)
export const EMPTY_FIELD: Field = { cells: [], members: NO_FIELDS, fields: NO_FIELDS }

export function fieldOf(...cells: Cell[]): Field {
  return { cells, members: NO_FIELDS, fields: NO_FIELDS }
}

/** Reads all that is left in the reader. `depth` is 0 for the root. */
export function readField(source: Source, reader: Reader, depth: number): Field {
  if (depth > limits.documentDepth + 1) reader.fail('The document is too deep')
  const cells: Cell[] = []
  let members = NO_FIELDS
  let fields = NO_FIELDS
  while (reader.left > 0) {
    const extension = source.bytes[reader.at]! % TAGS === MEMBERS ? readExtension(reader) : undefined
    if (extension !== undefined) readStampsAndRoles(extension, cells)
    const head = reader.varint()
    const tag = head % TAGS
    if (tag < MEMBERS) {
      const term = source.terms[(head - tag) / TAGS] ?? reader.fail('A cell has an unknown term')
      cells.push(readCell(source, reader, tag, term, cells.at(-1)))
      continue
    }
    const length = (head - tag) / TAGS
    reader.skip(length)
    const entries = new Fields(new Entries(source, reader.at - length, reader.at, depth + 1), NO_EDITS)
    if (tag === MEMBERS) members = entries
    else fields = entries
  }
  return { cells, members, fields }
}

function readStampsAndRoles(extension: Reader, cells: Cell[]): void {
  for (const [at, cell] of cells.entries())
    if (isMarker(cell)) cells[at] = { ...cell, amount: extension.u48() }
  for (let left = extension.left > 0 ? extension.varint() : 0; left > 0; left--) {
    const at = extension.varint()
    const cell = cells[at]
    if (cell?.kind === CELL.OBJECT) cells[at] = { ...cell, role: 'whole' }
    else if (cell?.text.startsWith('[')) cells[at] = { ...cell, role: 'order' }
    else extension.fail('A role has no cell')
  }
}

function writeStampsAndRoles(out: Output, cells: readonly Cell[]): void {
  const withRole: number[] = []
  for (let at = 0; at < cells.length; at++) {
    const cell = cells[at]!
    if (isMarker(cell)) out.u48(cell.amount)
    if (cell.role !== undefined) withRole.push(at)
  }
  if (withRole.length > 0) out.varint(withRole.length)
  for (const at of withRole) out.varint(at)
}

/**
 * An extension is a section of members that another one follows. 0.2.0 takes the last and skips the first, so it can read
 * what has extensions, and drops them where it writes.
 */
export function readExtension(reader: Reader): Reader | undefined {
  const start = reader.at
  const head = reader.left === 0 ? 0 : reader.varint()
  if (head % TAGS === MEMBERS) {
    const extension = reader.within((head - MEMBERS) / TAGS)
    const end = reader.at
    const isFollowed = reader.left > 0 && reader.byte() % TAGS === MEMBERS
    reader.at = end
    if (isFollowed) return extension
  }
  reader.at = start
  return undefined
}

/** `members` are those that will be written next. */
export function writeExtension(out: Output, members: Fields, write: () => void): void {
  const gap = out.gap()
  write()
  out.fill(gap, (out.length - gap - 1) * TAGS + MEMBERS)
  if (members.isEmpty) out.varint(MEMBERS)
}

function readCell({ bytes }: Source, reader: Reader, tag: number, term: number, before?: Cell): Cell {
  const number = term === ORIGIN ? 0 : reader.varint() + (before?.term === term ? before.number : 0)
  if (!Number.isSafeInteger(2 * number) || (term === ORIGIN && tag > CELL.VALUE))
    reader.fail('A dot is out of range')
  const kind = tag === INCREMENT_BY_ONE ? CELL.INCREMENT : (tag as Cell['kind'])
  let text = ''
  let amount = 0
  let first = 0
  if (tag === INCREMENT_BY_ONE) amount = 1
  else if (kind === CELL.INCREMENT || kind === CELL.TOTAL) amount = readAmount(reader)
  else if (kind === CELL.VALUE) {
    amount = term === ORIGIN ? 0 : reader.u48()
    const length = reader.varint()
    reader.skip(length)
    text = bytes.toString('latin1', reader.at - length, reader.at)
  }
  if (kind === CELL.TOTAL) first = reader.varint()
  const cell = { kind, term, number, text, amount, first, role: undefined }
  if (first > number || (before !== undefined && byDot(before, cell) >= 0))
    reader.fail('Cells are out of order')
  return cell
}

/** Returns true if there are increments in or below the field. */
export function writeField({ cells, members, fields }: Field, target: Target): boolean {
  const { out } = target
  let counts = false
  let term = ORIGIN
  let position = 0
  let previous = 0
  for (const cell of cells) {
    const { kind, amount } = cell
    if (cell.term !== term) {
      term = cell.term
      position = target.positionOf(term)
      previous = 0
    }
    const tag = kind === CELL.INCREMENT && amount === 1 ? INCREMENT_BY_ONE : kind
    out.varint(position * TAGS + tag)
    if (term !== ORIGIN) out.varint(cell.number - previous)
    previous = cell.number
    counts ||= kind === CELL.INCREMENT
    if (tag === CELL.INCREMENT || tag === CELL.TOTAL) out.amount(amount)
    if (tag === CELL.TOTAL) out.varint(cell.first)
    if (tag !== CELL.VALUE) continue
    if (term !== ORIGIN) out.u48(amount)
    out.text(cell.text)
  }
  if (cells.some((cell) => cell.role !== undefined || (isMarker(cell) && cell.amount > 0)))
    writeExtension(out, members, () => writeStampsAndRoles(out, cells))
  writeSection(MEMBERS, members, target)
  return writeSection(FIELDS, fields, target) || counts
}

function writeSection(tag: number, fields: Fields, target: Target): boolean {
  if (fields.isEmpty) return false
  const { out } = target
  const gap = out.gap()
  const counts = fields.write(target)
  out.fill(gap, (out.length - gap - 1) * TAGS + tag)
  return counts
}

/** The field with `change` applied to the cells of every field and member in it. */
export function mapCells(field: Field, change: (cells: readonly Cell[]) => readonly Cell[]): Field {
  const mapped = (fields: Fields) =>
    fields.isEmpty
      ? fields
      : NO_FIELDS.with(fields.entries().map(([name, inner]) => [name, mapCells(inner, change)]))
  return { cells: change(field.cells), members: mapped(field.members), fields: mapped(field.fields) }
}
