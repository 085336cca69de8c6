/**
 * The rows of CSV and TSV as records. The header is the first row that has the columns of the key. That also tells the
 * delimiter, and which lines are a title.
 */
import { CsvError, type Options, Parser } from 'csv-parse'
import { parse } from 'csv-parse/sync'
import { limits } from '../../../../common/limits.js'
import { Fault } from '../../../../config/errors.js'
import { InvalidEntry } from '../entry.js'
import { type DecimalMark, markOf, numberIn } from './numbers.js'
import { lineBreaksIn, namesText, quoted, type SourceRecord } from './record.js'

export interface TableOptions {
  readonly keyField: readonly string[]
  readonly numbers: readonly string[]
  readonly decimal?: DecimalMark | undefined
  /** Of the file, for messages. */
  readonly name: string
  /** Tells the user what was guessed. */
  readonly note: (text: string) => void
}

const DELIMITERS = [',', ';', '\t', '|']
const MAX_TITLE_ROWS = 50
const DIALECT: Options = {
  record_delimiter: ['\r\n', '\n', '\r'],
  relax_column_count: true,
  relax_quotes: true,
}
/** How databases write a missing number. */
const NO_NUMBER = /^(|null|\\N)$/i
/** What a spreadsheet leaves of a number that it finds too long. */
const ROUNDED = /^\d([.,]\d+)?E\+\d\d$/

const isBlank = (cell: string): boolean => cell.trim() === ''
const nameIn = (cell: string): string => cell.trim().normalize()

/** `sample`: the beginning of `source`. Throws Fault if there is no header, or the rest of the file cannot be read. */
export async function* tableRecords(
  source: AsyncIterable<Buffer>,
  sample: string,
  options: TableOptions,
): AsyncGenerator<SourceRecord> {
  const { dialect, rows, headerAt } = layoutOf(sample, options)
  let table: Table | undefined
  let [line, index] = [1, 0]
  try {
    for await (const batch of rowsOf(source, dialect))
      for (const { record: cells, raw } of batch) {
        if (index++ === headerAt) {
          table = new Table(rows.slice(headerAt), line, dialect.delimiter, options)
          if (!rows.slice(0, headerAt).flat().every(isBlank))
            options.note(`line ${line} of ${options.name} is the header; the lines above it are left out`)
        } else if (table?.isData(cells)) yield table.recordOf(cells, raw, line)
        line += 1 + (raw.includes('"') ? lineBreaksIn(cells.join()) : 0)
      }
  } catch (error) {
    if (!(error instanceof CsvError)) throw error
    const causes: Record<string, string> = {
      CSV_QUOTE_NOT_CLOSED: 'a double quote is never closed',
      CSV_MAX_RECORD_SIZE: 'the row is larger than any value can be, or a double quote is never closed',
    }
    throw new Fault(`line ${line} of ${options.name}: ${causes[error.code] ?? error.message}`)
  }
}

/** A stream would drop the rows that it holds when it fails, and with them the count of lines. */
async function* rowsOf(source: AsyncIterable<Buffer>, dialect: Options) {
  const rows: { record: string[]; raw: string }[] = []
  const keep = (row: unknown) => void rows.push(row as (typeof rows)[number])
  const parser = new Parser({
    ...dialect,
    raw: true,
    max_record_size: limits.valueBytesCeiling,
    on_record: keep,
  })
  parser.on('error', () => {})
  let failure: unknown
  for await (const block of source) {
    failure = await new Promise((done) => parser.write(block, done))
    yield rows.splice(0)
    if (failure) throw failure
  }
  failure = await new Promise((done) => parser.end(done as () => void))
  yield rows
  if (failure) throw failure
}

function layoutOf(sample: string, { keyField, name }: TableOptions) {
  const rowsIn = (dialect: Options): string[][] =>
    parse(sample, { ...dialect, skip_records_with_error: true })
  const hasKey = (cells: string[]) => keyField.every((field) => cells.map(nameIn).includes(field.normalize()))
  const all = DELIMITERS.flatMap((delimiter) =>
    [false, true].flatMap((ltrim) => {
      const dialect = { ...DIALECT, delimiter, ltrim }
      const rows = ltrim && delimiter === '\t' ? [] : rowsIn({ ...dialect, to: MAX_TITLE_ROWS })
      return rows.map((cells, at) => ({
        dialect,
        cells,
        at,
        width: cells.filter((cell) => !isBlank(cell)).length,
      }))
    }),
  )
  // A header such as `id, name` has a space after each delimiter, and so have its rows.
  const isSpaced = ({ dialect, cells }: (typeof all)[number]) =>
    dialect.delimiter !== '\t' &&
    !dialect.ltrim &&
    cells.length > 1 &&
    cells.slice(1).every((cell) => cell.startsWith(' '))
  const headers = all.filter((row) => hasKey(row.cells) && !isSpaced(row))
  // A title may be the very name of the key. It has one cell.
  headers.sort((a, b) => Math.min(b.width, 2) - Math.min(a.width, 2) || a.at - b.at || b.width - a.width)
  const [header] = headers
  if (header) return { dialect: header.dialect, rows: rowsIn(header.dialect), headerAt: header.at }
  const [widest] = all.sort((a, b) => b.width - a.width || a.at - b.at)
  const seen = widest
    ? `line ${widest.at + 1} has ${namesText(widest.cells)}`
    : 'line 1 has a double quote that is never closed'
  throw new Fault(`${name} has no header with the --key-field ${namesText(keyField)}; ${seen}`)
}

class Table {
  readonly #header: readonly string[]
  readonly #names: readonly string[]
  /** Each name as JSON, with its colon. */
  readonly #labels: readonly string[]
  readonly #keyColumns: readonly number[]
  readonly #delimiter: string
  /** The columns of numbers, each with its decimal mark once that is known. */
  readonly #marks = new Map<number, DecimalMark | undefined>()

  constructor(
    [header, ...sample]: readonly string[][],
    line: number,
    delimiter: string,
    options: TableOptions,
  ) {
    this.#delimiter = delimiter
    this.#header = header!.slice(0, header!.findLastIndex((cell) => !isBlank(cell)) + 1).map(nameIn)
    const names = this.#header.map((name, at) => name || `column ${at + 1}`)
    const place = `line ${line} of ${options.name}`
    const twice = names.find((name, at) => names.indexOf(name) < at)
    if (twice !== undefined) throw new Fault(`${place} has two columns ${quoted(twice)}: rename one`)
    const columnOf = (name: string): number => {
      if (names.includes(name.normalize())) return names.indexOf(name.normalize())
      throw new Fault(`${place} has no column ${quoted(name)} for --numbers, only ${namesText(names)}`)
    }
    this.#names = names
    this.#labels = names.map((name) => `${JSON.stringify(name)}:`)
    this.#keyColumns = options.keyField.map(columnOf)
    const columns = options.numbers.map(columnOf)
    const proven = columns.map((at) => sample.map((cells) => markOf(cells[at]?.trim() ?? '')).find(Boolean))
    const [ofFile, other] = new Set(proven.filter(Boolean))
    for (const [index, at] of columns.entries())
      this.#marks.set(at, options.decimal ?? proven[index] ?? (other ? undefined : ofFile))
  }

  /** False for an empty row, and for the header again, as in files that were joined. */
  isData(cells: readonly string[]): boolean {
    const isHeader = cells.length > 1 && this.#header.every((name, at) => nameIn(cells[at] ?? '') === name)
    return !isHeader && !cells.every(isBlank)
  }

  recordOf(cells: readonly string[], raw: string, line: number): SourceRecord {
    try {
      this.#checkShape(cells, raw, line)
      const key = this.#keyColumns.map((at) => this.#keyPart(cells[at]!.trim(), at)).join('/')
      let fields = ''
      for (const [at, label] of this.#labels.entries()) {
        const cell = cells[at]!
        if (cell === '' && this.#header[at] === '') continue
        const value = this.#marks.has(at) ? this.#number(cell.trim(), at) : JSON.stringify(cell)
        if (value !== undefined) fields += `${fields && ','}${label}${value}`
      }
      return { line, key, json: `{${fields}}` }
    } catch (error) {
      if (!(error instanceof InvalidEntry)) throw error
      return { line, reason: error.message }
    }
  }

  #checkShape(cells: readonly string[], raw: string, line: number): void {
    // The parser keeps the quotes of a cell that is quoted wrongly. TSV often quotes nothing, so there they may be text.
    const broken = cells.find((cell) => cell[0] === '"' && !raw.includes(`"${cell.replaceAll('"', '""')}"`))
    if (broken !== undefined && (this.#delimiter !== '\t' || /[\t\r\n]/.test(broken))) {
      const more = lineBreaksIn(cells.join())
      throw new InvalidEntry(
        `a double quote in ${quoted(broken)} is not closed, or not written twice${more > 0 ? `; nothing up to line ${line + more} is stored` : ''}`,
      )
    }
    const { length } = this.#names
    if (cells.length < length || !cells.slice(length).every(isBlank))
      throw new InvalidEntry(`the header has ${length} columns, but this row has ${cells.length}`)
  }

  #keyPart(cell: string, at: number): string {
    if (cell === '') throw new InvalidEntry(`it has no key: ${quoted(this.#names[at]!)} is empty`)
    if (!ROUNDED.test(cell)) return cell
    throw new InvalidEntry(
      `a spreadsheet has rounded its key to ${cell}: format the column as text, and save the file again`,
    )
  }

  #number(cell: string, at: number): string | undefined {
    if (NO_NUMBER.test(cell)) return undefined
    const mark = this.#marks.get(at) ?? markOf(cell)
    this.#marks.set(at, mark)
    const refuse = (why: string): never => {
      throw new InvalidEntry(`${quoted(cell)} in the column ${quoted(this.#names[at]!)} ${why}`)
    }
    const number =
      numberIn(cell, mark ?? 'point') ??
      refuse(`is not a number${markOf(cell) ? ` with a decimal ${mark}` : ''}`)
    // Where commas separate the cells, a point is a decimal point.
    if (mark !== undefined || !/[.,]/.test(cell) || (this.#delimiter === ',' && cell.includes('.')))
      return number
    return refuse(`may be ${number} or ${numberIn(cell, 'comma')}: give --decimal point or --decimal comma`)
  }
}
