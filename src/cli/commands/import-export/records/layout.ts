/**
 * How a table is written, as its beginning tells. The header is the first row that has the columns of the key. That also
 * tells the delimiter, and which lines are a title.
 */
import { Fault, UsageError } from '../../../../config/errors.js'
import { shellWord } from '../../../terminal.js'
import { type ExportedColumns, exportedColumns } from '../exported-table.js'
import { csvReader, isTabRows } from './csv-rows.js'
import { dumpReader } from './dump-rows.js'
import type { RecordOptions } from './options.js'
import { DUMP_ADVICE, ENCLOSED_ADVICE, namesText, type Row, type RowReader } from './record.js'

/** The beginning of a file, up to the end of a line. */
export interface Sample {
  readonly text: string
  readonly hasBom: boolean
  readonly isWhole: boolean
}

export interface Layout {
  readonly reader: RowReader
  /** Its line is 0 if `--columns` gave it. */
  readonly header: Row
  /** The first rows below the header. */
  readonly rows: readonly Row[]
  /** Given or recognised. */
  readonly dialect: RecordOptions['dialect']
  /** True if a database has written it, so that each space and each row counts. */
  readonly isOfDatabase: boolean
  /** A cell that is written like this is null. */
  readonly nullText: string | undefined
  /** Of an export that no other program has saved since. */
  readonly exported: ExportedColumns | undefined
}

const DELIMITERS = [',', ';', '\t', '|']
const MAX_TITLE_ROWS = 50
const NULL_CELL = /(^|[\t,;|])\\N([\t,;|]|$)/m

export const isBlank = (cell: string): boolean => cell.trim() === ''
export const nameIn = (cell: string): string => cell.trim().normalize()
/** pandas leaves the column of its index without a name. */
export const columnName = (cell: string, at: number): string => nameIn(cell) || `column ${at + 1}`
export const folded = (cell: string): string => nameIn(cell).toLowerCase()

/** Throws Fault if the file is no table with the key's columns. */
export function layoutOf({ text: sample, hasBom, isWhole }: Sample, options: RecordOptions): Layout {
  const { name, columns = [], dialect: given } = options
  if (/^(.*\r?\n)?-- (PostgreSQL database|MySQL|MariaDB) dump/.test(sample))
    throw new Fault(`${name} is an SQL script: write each table as CSV or text, with \\copy or mysql --batch`)
  if (/^(.*\|.*\r?\n-+\+|\+-)[-+]+\r?\n/.test(sample))
    throw new Fault(
      `${name} is a table drawn for a terminal: write it with \\copy … csv header, or with mysql --batch`,
    )
  refuseMistypedNull(sample, options)
  const readers = DELIMITERS.flatMap((delimiter) => {
    if (given === 'mysql' || given === 'postgres-text') {
      const hasQuotes = given === 'mysql' && isEnclosed(sample, delimiter, columns.length > 0)
      return dumpReader(sample, delimiter, hasQuotes, columns.length || undefined)
    }
    const mayBeSpaced = delimiter !== '\t' && given !== 'postgres-csv'
    return (mayBeSpaced ? [false, true] : [false]).map((ltrim) =>
      csvReader(sample, delimiter, ltrim, given !== 'unquoted'),
    )
  })
  const { reader: found, row: header } = (columns.length > 0 ? givenHeader : foundHeader)(readers, options)
  const isUnquoted = given === undefined && cannotBeQuoted({ text: sample, isWhole }, found, header, options)
  const reader = isUnquoted ? csvReader(sample, '\t', false, false) : found
  const all = reader.sampled()
  if (!options.headerLine) checkTitle(all, header, options)
  const exported = (given ? given === 'rotunda' : hasBom)
    ? exportedColumns(header.cells, header.raw, reader.delimiter)
    : undefined
  // `mysql --batch` writes a header and NULL. `INTO OUTFILE` writes \N.
  const isBatch = given === 'mysql' && header.line > 0 && !NULL_CELL.test(sample)
  const usualNull = isBatch ? 'NULL' : given === 'postgres-csv' ? '' : undefined
  const rows = all.filter(({ line }) => line > header.line)
  return {
    reader,
    header,
    rows,
    isOfDatabase: reader.hasEscapes || given === 'postgres-csv',
    exported,
    dialect: exported ? 'rotunda' : given,
    nullText: options.null ?? usualNull,
  }
}

/** A shell drops the backslash of `--null \N`, and keeps both of `'\\N'`. People also add quotes, or give a list. */
function refuseMistypedNull(sample: string, { null: text, name }: RecordOptions): void {
  if ((text === 'N' || text === '\\\\N') && NULL_CELL.test(sample))
    throw new UsageError(
      `--null is ${text}, but ${name} has \\N: give --null '\\N' with its quotes, or --dialect postgres-text or --dialect mysql`,
    )
  if (text === undefined || sample.includes(text)) return
  const cells = new Set(sample.trim().split(/[\r\n]+|[\t,;|]/))
  const meant = text.split(/,(?!\d)/).find((one) => cells.has(one.replace(/["']/g, '')))
  if (meant !== undefined)
    throw new UsageError(
      `--null takes one text as it stands in ${name}: give --null=${shellWord(meant.replace(/["']/g, ''))}`,
    )
}

/** Lines above the header are a title, unless one is filled like a record: sorting a file moves its header down. */
function checkTitle(all: readonly Row[], header: Row, { name, notes, shortRows }: RecordOptions): void {
  const filledIn = ({ cells }: Row) => cells.filter((cell) => !isBlank(cell)).length
  const rows = all.filter((row) => filledIn(row) > 0)
  const above = rows.filter(({ line }) => line < header.line)
  if (above.length === 0) return
  const width = header.cells.findLastIndex((cell) => !isBlank(cell)) + 1
  const fits = ({ cells }: Row) => (cells.length < width ? shortRows : cells.slice(width).every(isBlank))
  const isFilled = (count: number) =>
    count > width / 2 || (count > 1 && rows.some((row) => row.line > header.line && filledIn(row) <= count))
  const record = above.find((row) => fits(row) && isFilled(filledIn(row)))
  if (record)
    throw new Fault(
      `line ${header.line} of ${name} looks like the header, but line ${record.line} may be a record: to leave out the lines above the header, give --header-line ${header.line}; to store them, give --columns ${shellWord(header.cells.slice(0, width).map(columnName).join())}`,
    )
  notes.say(`line ${header.line} of ${name} is the header; the lines above it are left out`)
}

/**
 * True for TSV whose quotes can only be text: each line is a whole row, no cell stands in quotes, and read as quotes
 * they would break rows. Where both readings are possible, the table refuses the rows that quotes would join.
 */
function cannotBeQuoted(
  { text, isWhole }: Omit<Sample, 'hasBom'>,
  reader: RowReader,
  header: Row,
  { shortRows }: RecordOptions,
): boolean {
  const { length } = header.cells
  if (reader.delimiter !== '\t' || header.raw.includes('"') || !text.includes('"')) return false
  if (!isTabRows(text, length) || /(^|\t)"([^"\t\r\n]|"")*"(\t|$)/m.test(text)) return false
  const linesIn = (part: string) => part.split(/[\r\n]/).filter((line) => !isBlank(line)).length
  const rows = reader.sampled().filter(({ raw }) => !isBlank(raw))
  // An open quote may be closed beyond the sample. In the last line, it may be that of a file that was cut off.
  const isNeverClosed = isWhole && rows.reduce((sum, { raw }) => sum + linesIn(raw), 1) < linesIn(text)
  const isBroken = (row: Row) =>
    (row.cells.length < length ? !shortRows : row.cells.length > length) || reader.faultOf(row)
  return isNeverClosed || rows.some(isBroken)
}

/** With `ENCLOSED BY`, MySQL leaves only numbers, bits and NULL without quotes. */
export function hasBareText(rows: readonly Row[]): boolean {
  return rows.some(
    ({ written, raw }) =>
      !isBlank(raw) && written!.some((cell) => !/^("|\\?[^\p{L} ]$|\\N$|NULL$|[-\d.e+]+$)/u.test(cell)),
  )
}

/** MySQL encloses all cells of a column, or none. A header may have been added to its CSV by hand. */
function isEnclosed(sample: string, delimiter: string, mayLackHeader: boolean): boolean {
  const hasQuote = sample.includes('"')
  if (!hasQuote && delimiter === '\t') return false
  const all = dumpReader(sample, delimiter, true)
    .sampled()
    .filter(({ raw }) => !isBlank(raw))
  const rows = delimiter === '\t' || all.length < 2 ? all : all.slice(1)
  // All texts of the sample may be NULL.
  if (!hasQuote) return !hasBareText(mayLackHeader ? all : all.slice(1))
  if (delimiter === '\t' && hasBareText(rows)) return false
  return (rows[0]?.cells ?? []).some((_, at) => {
    const cells = rows.map(({ written }) => written![at] ?? '\\N').filter((cell) => cell !== '\\N')
    return cells.length > 0 && cells.every((cell) => /^".*"$/s.test(cell))
  })
}

function candidates(readers: readonly RowReader[], count = MAX_TITLE_ROWS) {
  return readers.flatMap((reader) =>
    reader
      .sampled(count)
      .map((row) => ({ reader, row, width: row.cells.filter((cell) => !isBlank(cell)).length })),
  )
}

/** The delimiter is the one that gives most rows a cell for each of `--columns`. */
function givenHeader(readers: readonly RowReader[], options: RecordOptions) {
  const { columns = [], name, dialect, headerLine } = options
  if (headerLine) throw new UsageError('--columns is for a table without a header: leave out --header-line')
  const all = candidates(readers).filter(({ width }) => width > 0)
  const fitting = all.filter(({ row }) => row.cells.length === columns.length)
  const fits = (one: RowReader) => fitting.filter(({ reader }) => reader === one).length
  // A tab within a text is rarer than a comma.
  const usual = dialect === 'postgres-csv' ? ',' : '\t'
  const [reader] = readers.toSorted(
    (a, b) => fits(b) - fits(a) || +(b.delimiter === usual) - +(a.delimiter === usual),
  )
  if (fitting.length > 0) {
    const first = all.find((one) => one.reader === reader)!.row
    const isHeader = `${first.cells.map(folded)}` === `${columns.map(folded)}`
    const readings = all.filter(({ row }) => row.line === first.line).map(({ row }) => row)
    if (!isHeader) checkNoHeader(readings, options)
    return { reader: reader!, row: { line: isHeader ? first.line : 0, cells: columns, raw: '' } }
  }
  const [widest] = all.sort((a, b) => a.row.line - b.row.line || b.row.cells.length - a.row.cells.length)
  const seen = widest
    ? `line ${widest.row.line} of ${name} has ${widest.row.cells.length}`
    : `${name} has no complete row`
  throw new Fault(
    `--columns has ${columns.length} names, but ${seen}; name all columns in their order${dialect ? '' : `; ${DUMP_ADVICE}`}${dialect === 'mysql' ? `, or ${ENCLOSED_ADVICE}` : ''}`,
  )
}

/** People give `--columns` to choose, reorder or rename columns too. `readings` are the first row, by each delimiter. */
function checkNoHeader(readings: readonly Row[], { columns = [], name, notes }: RecordOptions): void {
  const names = columns.map(folded)
  const foundIn = ({ cells }: Row) => names.filter((one) => cells.map(folded).includes(one)).length
  const found = Math.max(...readings.map(foundIn))
  const place = `line ${readings[0]!.line} of ${name}`
  const advice = '--columns neither chooses, reorders nor renames columns: leave it out, or remove that line'
  if (found === names.length)
    throw new UsageError(`${place} is a header with the names of --columns; ${advice}`)
  if (found > 0) notes.say(`${place} is stored as a record; if it is a header, note that ${advice}`)
  else if (names.length === 1 && readings.some(({ cells }) => cells.length > 1))
    notes.say(`each line of ${name} is read as one cell; if it has more, give --columns the names of all`)
}

type Candidate = ReturnType<typeof candidates>[number]

function headerAmong(all: readonly Candidate[], keyField: readonly string[]): Candidate | undefined {
  // A header such as `id, name` has a space after each delimiter, and so have its rows. Another reader drops them.
  const isSpaced = ({ reader, row }: Candidate) =>
    reader.delimiter !== '\t' &&
    row.raw.includes(`${reader.delimiter} `) &&
    row.cells.length > 1 &&
    row.cells.slice(1).every((cell) => cell.startsWith(' ')) &&
    !row.raw.includes(`${reader.delimiter}" `)
  const withKey = (nameOf: typeof columnName) =>
    all.filter(
      (one) =>
        keyField.every((field) => one.row.cells.map(nameOf).includes(nameOf(field, 0))) && !isSpaced(one),
    )
  const exact = withKey(nameIn)
  // `ID` is also Idaho, so it stands for `id` only in the first row of its width. So does an empty cell for `column 1`.
  const inOtherCase = withKey((cell, at) => folded(columnName(cell, at))).filter(
    ({ reader, row, width }) =>
      width > 0 &&
      !exact.some((one) => one.width > width) &&
      !all.some((one) => one.reader === reader && one.row.line < row.line && one.width >= width),
  )
  // A title may be the very name of the key. It has one cell.
  return [...exact, ...inOtherCase].sort(
    (a, b) => Math.min(b.width, 2) - Math.min(a.width, 2) || a.row.line - b.row.line || b.width - a.width,
  )[0]
}

function foundHeader(readers: readonly RowReader[], { keyField, name, headerLine }: RecordOptions) {
  const all = candidates(readers, headerLine).filter(({ row }) => row.line === (headerLine ?? row.line))
  const header = headerAmong(all, keyField)
  if (header) return header
  const later = headerAmong(candidates(readers, Number.MAX_SAFE_INTEGER), keyField)?.row.line
  const elsewhere = later
    ? `If line ${later} is the header, give --header-line ${later}`
    : 'A header must lie in the first 256 KiB, and below row 50 it needs --header-line'
  const reach = ({ row }: Candidate) => row.cells.findLastIndex((cell) => !isBlank(cell))
  // A title is short, and a broken row may be longer than the header.
  const most = Math.max(...all.map(reach))
  const [likely] = all.filter((one) => 2 * reach(one) >= most).sort((a, b) => a.row.line - b.row.line)
  const seen = likely
    ? `line ${likely.row.line} has ${namesText(likely.row.cells.map(columnName))}`
    : headerLine
      ? `no row begins in line ${headerLine}`
      : 'line 1 has a double quote that is never closed'
  throw new Fault(
    `${name} has no header with the --key-field ${namesText(keyField)}; ${seen}. ${elsewhere}. If it has no header at all, name its columns with --columns NAME,…`,
  )
}
