/** The rows of a table as records. */
import { membersOf } from '../../../../common/encoding/json-scan.js'
import { Fault, UsageError } from '../../../../config/errors.js'
import type { FieldType } from '../../../../config/parsers.js'
import { expiryIn, InvalidEntry } from '../entry.js'
import { fieldIn, isExpiryColumn, NEVER, unguarded } from '../exported-table.js'
import { ColumnNotes } from './column-notes.js'
import { isTabRows, writtenCells } from './csv-rows.js'
import { keyJoiner } from './keys.js'
import { columnName, folded, isBlank, type Layout, layoutOf, nameIn, type Sample } from './layout.js'
import { NO_DATE } from './likely-types.js'
import { nested } from './nest.js'
import { typesFlag } from './notes.js'
import { markOf } from './numbers.js'
import type { RecordOptions } from './options.js'
import {
  DUMP_ADVICE,
  ENCLOSED_ADVICE,
  KEY_ADVICE,
  namesText,
  quoted,
  type Row,
  type SourceRecord,
  UNQUOTED_ADVICE,
} from './record.js'
import { type Converter, converterOf, refuseIdleZone } from './types.js'

const EXPORT_ADVICE =
  'if "rotunda export" wrote this table, give --dialect rotunda, and otherwise --dialect plain'
/** What a spreadsheet leaves of a number that it finds too long. */
const ROUNDED = /^\d([.,]\d+)?E\+\d\d$/

/** Throws Fault if there is no header, or the rest of the file cannot be read. */
export async function* tableRecords(
  source: AsyncIterable<Buffer>,
  sample: Sample,
  options: RecordOptions,
): AsyncGenerator<SourceRecord> {
  if (options.dialect === 'mongodb' || options.dialect === 'dynamodb')
    throw new UsageError(
      `--dialect ${options.dialect} is for JSON, but ${options.name} is a table: ${options.dialect === 'mongodb' ? 'run mongoexport without --type=csv, or ' : ''}leave out --dialect`,
    )
  const layout = layoutOf(sample, options)
  const table = new Table(layout, options)
  for await (const rows of layout.reader.batches(source, options.name))
    for (const row of rows) if (table.isData(row)) yield table.recordOf(row)
  table.columnNotes?.end()
}

interface Column {
  readonly at: number
  readonly name: string
  /** The name as JSON, with its colon. */
  readonly label: string
  type: FieldType | undefined
  convert: Converter | undefined
  /** What a NULL becomes. `--numbers` leaves it out. */
  ofNull: 'null' | undefined
}

/** Throws InvalidEntry. An empty cell names no expiry. */
function expiryOf({ at, type, convert }: Column, cells: readonly string[]) {
  const text = cells[at]!.trim()
  if (text === '') return undefined
  if (text === NEVER) return { expiresAt: null }
  const inZone = type === 'time' && !NO_DATE.test(text) ? convert!(text) : undefined
  return expiryIn({ expiresAt: inZone === undefined ? text : JSON.parse(inZone) })
}

class Table {
  readonly #layout: Layout
  readonly #options: RecordOptions
  readonly #header: readonly string[]
  readonly #columns: readonly Column[]
  readonly #keyColumns: readonly Column[]
  readonly #fields: readonly Column[]
  readonly #expiry: Column | undefined
  readonly #joinKey: (parts: string[]) => string
  readonly #isExport: boolean
  readonly columnNotes: ColumnNotes | undefined

  constructor(layout: Layout, options: RecordOptions) {
    const { header, dialect, exported } = layout
    this.#layout = layout
    this.#options = options
    this.#isExport = dialect === 'rotunda'
    const cells = this.#isExport ? header.cells.map(unguarded) : header.cells
    this.#header = exported
      ? cells
      : cells.slice(0, cells.findLastIndex((cell) => !isBlank(cell)) + 1).map(nameIn)
    const names = exported ? cells : this.#header.map(columnName)
    const twice = names.find((name, at) => names.indexOf(name) < at)
    if (twice !== undefined) throw new Fault(`${this.#place} has two columns ${quoted(twice)}: rename one`)
    this.#columns = names.map((name, at) => ({
      at,
      name,
      label: `${JSON.stringify(name)}:`,
      type: undefined,
      convert: undefined,
      ofNull: 'null',
    }))
    this.#keyColumns = options.keyField.map((name) => this.#column(name, '--key-field'))
    // The export has added the column of keys. It stays a field only if the records get other keys.
    const hasOwnKeys =
      this.#isExport && this.#keyColumns.some(({ at, name }) => at === 0 && /^_*key$/.test(name))
    this.#expiry = this.#columns.find(({ name }) => isExpiryColumn(name))
    if (!this.#expiry) refuseIdleZone(options)
    else if (options.timeZone) this.#expiry.type = 'time'
    this.#fields = this.#columns.slice(hasOwnKeys ? 1 : 0).filter((column) => column !== this.#expiry)
    if (exported && !hasOwnKeys)
      options.notes.say(
        `the exported keys become the field ${quoted(names[0]!)}; to get keys and fields back as they were, give --key-field ${names[0]}`,
      )
    this.#joinKey = keyJoiner({ ...options, dialect })
    this.#giveTypes()
    if (!exported) this.columnNotes = new ColumnNotes(layout, names, options)
    if (!options.nest && !this.#isExport) options.notes.checkNames(names)
    // Most files that need a flag are refused here, before anything is stored.
    for (const row of layout.rows) if (this.isData(row)) this.#checkIsPlain(row)
  }

  get #place(): string {
    const { line } = this.#layout.header
    return line === 0 ? '--columns' : `line ${line} of ${this.#options.name}`
  }

  #column(wanted: string, flag: string): Column {
    const exact = this.#columns.find(({ name }) => name === wanted.normalize())
    if (exact) return exact
    const [similar, other] = this.#columns.filter(({ name }) => folded(name) === folded(wanted))
    if (!similar || other)
      throw new Fault(
        `${this.#place} has no column ${quoted(wanted)} for ${flag}, only ${namesText(this.#columns.map(({ name }) => name))}`,
      )
    this.#options.notes.once(
      'case',
      () =>
        `${flag} ${quoted(wanted)} is the column ${quoted(similar.name)}; fields are named as in the header`,
    )
    return similar
  }

  #giveTypes(): void {
    const { numbers = [], types = [], decimal } = this.#options
    const { rows, reader, isOfDatabase } = this.#layout
    for (const name of numbers)
      Object.assign(this.#column(name, '--numbers'), { type: 'number', ofNull: undefined })
    for (const [name, type] of types) this.#column(name, '--types').type = type
    const proven = this.#columns.map(({ at, type }) =>
      type === 'number' ? rows.map(({ cells }) => markOf(cells[at]?.trim() ?? '')).find(Boolean) : undefined,
    )
    const [ofFile, other] = new Set(proven.filter(Boolean))
    const prefersPoint = reader.delimiter === ',' || isOfDatabase
    for (const column of this.#columns) {
      const { at, name, type } = column
      const mark = decimal ?? proven[at] ?? (other ? undefined : ofFile)
      column.convert = type && converterOf(type, { name, kind: 'column', mark, prefersPoint }, this.#options)
    }
  }

  /** False for a title, an empty row, and the header, which files that were joined have again. */
  isData({ line, cells, raw }: Row): boolean {
    const { header, exported, isOfDatabase } = this.#layout
    if (line <= header.line) return false
    if (exported) return !/^[\r\n]*$/.test(raw) && raw.replace(/^\ufeff/, '') !== header.raw
    const isHeader = cells.length > 1 && this.#header.every((name, at) => nameIn(cells[at] ?? '') === name)
    if (!isOfDatabase) return !isHeader && !cells.every(isBlank)
    const { notes, name } = this.#options
    if (isHeader)
      notes.once('header again', () => `line ${line} of ${name} repeats the header, and is left out`)
    return !isHeader && !/^[\r\n]*$/.test(raw)
  }

  recordOf(row: Row): SourceRecord {
    const [{ line }, cells] = [row, this.#filled(row.cells)]
    const { exported, nullText } = this.#layout
    try {
      this.#checkIsPlain(row)
      this.#checkShape(row)
      const written = this.#filled(writtenCells(row))
      if (exported?.hasValues && written[this.#columns.length - 1] !== '')
        throw new InvalidEntry(
          'its value was no JSON object, and a table lacks its content type: export to a .ndjson file, or give --dialect plain to store the row as an object',
        )
      const key = this.#joinKey(
        this.#keyColumns.map((column) => this.#keyPart(column, cells[column.at]!, written[column.at]!)),
      )
      let fields = ''
      for (const column of this.#fields) {
        const { at, type = 'text' } = column
        this.columnNotes?.add(row, at, written[at]!, type === 'text' && written[at] !== nullText)
        const value = this.#value(column, cells[at]!, written[at]!)
        if (value !== undefined) fields += `${fields && ','}${column.label}${value}`
      }
      const json = this.#options.nest ? nested(membersOf(`{${fields}}`)) : `{${fields}}`
      return { line, key, json, ...(this.#expiry && expiryOf(this.#expiry, cells)) }
    } catch (error) {
      if (!(error instanceof InvalidEntry)) throw error
      return { line, reason: error.message, advice: error.advice }
    }
  }

  #filled(cells: readonly string[]): readonly string[] {
    return cells.length < this.#columns.length ? this.#columns.map(({ at }) => cells[at] ?? '') : cells
  }

  /** Throws Fault if a table without `--dialect` clearly needs one. */
  #checkIsPlain(row: Row): void {
    const { dialect, reader, header, nullText } = this.#layout
    const [hasTabs, mayBeExport] = [reader.delimiter === '\t', /^_*key$/.test(header.cells[0]!)]
    if (dialect !== undefined || !(hasTabs || mayBeExport)) return
    const refusal = (what: string) => new Fault(`line ${row.line} of ${this.#options.name} has ${what}`)
    if (
      hasTabs &&
      row.raw.includes('"') &&
      !header.raw.includes('"') &&
      isTabRows(row.raw, header.cells.length)
    )
      throw refusal(
        `a double quote that joins several whole rows: ${UNQUOTED_ADVICE}; ${DUMP_ADVICE}; if the rows are one, --dialect plain`,
      )
    for (const { at, type = 'text' } of this.#columns) {
      const cell = row.cells[at] ?? ''
      if (mayBeExport && type === 'text' && unguarded(cell) !== cell)
        throw refusal(`${quoted(cell)} with an apostrophe in front; ${EXPORT_ADVICE}`)
      if (hasTabs && cell === '\\N' && nullText === undefined && writtenCells(row)[at] === cell)
        throw refusal(
          `\\N, which may be null or text: ${DUMP_ADVICE}; to store it as null and keep other backslashes, --null '\\N'; to keep it, --dialect plain`,
        )
    }
  }

  #checkShape(row: Row): void {
    const fault = this.#layout.reader.faultOf(row)
    if (fault !== undefined) throw new InvalidEntry(fault)
    const [{ cells }, { length }] = [row, this.#columns]
    // A short row needs the flag, because a file that was cut off has one too.
    const isShort = cells.length < length
    if (isShort ? this.#options.shortRows : cells.slice(length).every(isBlank)) return
    const { dialect } = this.#layout
    const ofPlain = row.raw.includes('\\') ? `; ${DUMP_ADVICE}` : ''
    const other = dialect
      ? `, or check --dialect${dialect === 'mysql' ? `, or ${ENCLOSED_ADVICE}` : ''}`
      : ofPlain
    throw new InvalidEntry(
      `the header has ${length} columns, but this row has ${cells.length}`,
      `give them a cell for each column${isShort ? ', or give --short-rows if their last cells are empty' : ''}${other}`,
    )
  }

  #isNull(written: string): boolean {
    return written === this.#layout.nullText || (this.#layout.reader.hasEscapes && written === '\\N')
  }

  #value(column: Column, cell: string, written: string): string | undefined {
    const { at, name, convert, ofNull } = column
    if (this.#isNull(written)) return ofNull
    if (this.#isExport) {
      if (written === 'null' && at > 0) return ofNull
      return convert && written !== ''
        ? convert(unguarded(cell))
        : fieldIn(cell, at === 0 || written !== cell)
    }
    if (convert) return convert(cell)
    if (cell === '' && this.#header[at] === '') return undefined
    const { isOfDatabase, dialect } = this.#layout
    // The ids of a spreadsheet are best left as text, and a type leaves its missing values out.
    const takesAny = isOfDatabase || (dialect === undefined && !this.#keyColumns.includes(column))
    if (cell !== '' && (isOfDatabase || (written !== 'NULL' && written !== '\\N')))
      this.#options.notes.checkText(name, cell, takesAny ? 'all' : 'time', isOfDatabase)
    return JSON.stringify(cell)
  }

  #keyPart({ name, type, convert }: Column, cell: string, written: string): string {
    const { exported, isOfDatabase } = this.#layout
    const keepsSpaces = isOfDatabase || type === 'text'
    const text = this.#isNull(written)
      ? ''
      : this.#isExport
        ? unguarded(cell)
        : keepsSpaces
          ? cell
          : cell.trim()
    const part = /^(time|unix-.*)$/.test(type ?? '') ? convert!(text)?.slice(1, -1) : text
    if (!part) throw new InvalidEntry(`it has no key: ${quoted(name)} is empty`, KEY_ADVICE)
    if (!this.#isExport && !keepsSpaces && cell !== text)
      this.#options.notes.about(
        name,
        'spaces',
        () =>
          `has values with spaces around them, such as ${quoted(cell)}, which their keys lack; to keep them apart from ${quoted(text)}, give ${typesFlag(name, 'text')}`,
      )
    if (exported || isOfDatabase || type === 'text' || !ROUNDED.test(part)) return part
    throw new InvalidEntry(
      `a spreadsheet has rounded its key to ${part}: format the column as text, and save the file again`,
      `give ${typesFlag(name, 'text')} if the key is right as it is`,
    )
  }
}
