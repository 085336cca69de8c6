/**
 * How a table is written, as its beginning tells. The header is the first row that has the columns of the key. That also
 * tells the delimiter, and which lines are a title.
 */
import { Fault } from '../../../../config/errors.js'
import { type ExportedColumns, exportedColumns } from '../exported-table.js'
import { csvReader } from './csv-rows.js'
import { dumpReader, unknownEscapeIn } from './dump-rows.js'
import type { RecordOptions } from './options.js'
import { DUMP_ADVICE, namesText, type Row, type RowReader } from './record.js'

export interface Layout {
  readonly reader: RowReader
  /** Its line is 0 if `--columns` gave it. */
  readonly header: Row
  /** The first rows below the header. */
  readonly rows: readonly Row[]
  /** Given or recognised. */
  readonly dialect: RecordOptions['dialect']
  /** A cell that is written like this is null. */
  readonly nullText: string | undefined
  /** Of an export that no other program has saved since. */
  readonly exported: ExportedColumns | undefined
}

const DELIMITERS = [',', ';', '\t', '|']
const MAX_TITLE_ROWS = 50
const NULL_CELL = /(^|[\t,;|])\\N([\t,;|]|$)/m
/** A quoted header, or a quoted cell with a doubled quote or a line break. */
const QUOTED_TSV = /^"|\t"[^"\t]*(""|\n[^"\t]*"[\t\r\n])/

export const isBlank = (cell: string): boolean => cell.trim() === ''
export const nameIn = (cell: string): string => cell.trim().normalize()
export const folded = (cell: string): string => nameIn(cell).toLowerCase()

/** Throws Fault if the file is no table with the key's columns. */
export function layoutOf(sample: string, hasBom: boolean, options: RecordOptions): Layout {
  const { name, notes, columns = [] } = options
  if (/^(.*\r?\n)?-- (PostgreSQL database|MySQL|MariaDB) dump/.test(sample))
    throw new Fault(`${name} is an SQL script: write each table as CSV or text, with \\copy or mysql --batch`)
  if (/^(.*\|.*\r?\n-+\+|\+-)[-+]+\r?\n/.test(sample))
    throw new Fault(`${name} is a table drawn for a terminal: write it with psql --csv or mysql --batch`)
  // An export has a byte-order mark, and no database writes one.
  const isDump =
    !hasBom && options.dialect === undefined && options.null === undefined && looksLikeDump(sample)
  if (isDump)
    notes.say(
      `${name} is read as the text dump of a database: \\N is null, and \\n a line break; --dialect plain keeps backslashes`,
    )
  const given = isDump ? 'postgres-text' : options.dialect
  const readers = DELIMITERS.flatMap((delimiter) => {
    if (given === 'mysql' || given === 'postgres-text')
      return dumpReader(sample, delimiter, (given === 'mysql' || isDump) && isEnclosed(sample, delimiter))
    return (delimiter === '\t' ? [false] : [false, true]).map((ltrim) => csvReader(sample, delimiter, ltrim))
  })
  const { reader, row: header } = (columns.length > 0 ? givenHeader : foundHeader)(readers, options)
  const all = reader.sampled()
  if (all.some(({ line, cells }) => line < header.line && !cells.every(isBlank)))
    notes.say(`line ${header.line} of ${name} is the header; the lines above it are left out`)
  if (
    all[0]?.written?.some((cell, at) => cell[0] === '"' && all[0]!.cells[at]![0] !== '"') &&
    reader.delimiter === '\t'
  )
    notes.say(`the double quotes around the cells of ${name} are removed; --dialect postgres-text keeps them`)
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
    exported,
    dialect: exported ? 'rotunda' : given,
    nullText: options.null ?? usualNull,
  }
}

/** Escapes alone prove nothing, since `C:\temp` has one. */
function looksLikeDump(sample: string): boolean {
  return (
    /^[^\n,;"]*\t/.test(sample) &&
    /\t\\N(\t|$)|^\\N\t/m.test(sample) &&
    !QUOTED_TSV.test(sample) &&
    !unknownEscapeIn(sample)
  )
}

/** MySQL encloses all cells of a column, or none. A header may have been added to its CSV by hand. */
function isEnclosed(sample: string, delimiter: string): boolean {
  // All texts of the sample may be NULL.
  if (!sample.includes('"')) return delimiter !== '\t'
  const all = dumpReader(sample, delimiter, true)
    .sampled()
    .filter(({ raw }) => !isBlank(raw))
  const rows = delimiter === '\t' || all.length < 2 ? all : all.slice(1)
  return (rows[0]?.cells ?? []).some((_, at) => {
    const cells = rows.map(({ written }) => written![at] ?? '\\N').filter((cell) => cell !== '\\N')
    return cells.length > 0 && cells.every((cell) => /^".*"$/s.test(cell))
  })
}

function candidates(readers: readonly RowReader[]) {
  return readers.flatMap((reader) =>
    reader
      .sampled(MAX_TITLE_ROWS)
      .map((row) => ({ reader, row, width: row.cells.filter((cell) => !isBlank(cell)).length })),
  )
}

/** The delimiter is the one that gives most rows a cell for each of `--columns`. */
function givenHeader(readers: readonly RowReader[], { columns = [], name, dialect }: RecordOptions) {
  const all = candidates(readers).filter(({ width }) => width > 0)
  const fitting = all.filter(({ row }) => row.cells.length === columns.length)
  const fits = (one: RowReader) => fitting.filter(({ reader }) => reader === one).length
  // A tab within a text is rarer than a comma.
  const [reader] = readers.toSorted(
    (a, b) => fits(b) - fits(a) || +(b.delimiter === '\t') - +(a.delimiter === '\t'),
  )
  if (fitting.length > 0) {
    const first = all.find((one) => one.reader === reader)!.row
    const isHeader = `${first.cells.map(folded)}` === `${columns.map(folded)}`
    return { reader: reader!, row: { line: isHeader ? first.line : 0, cells: columns, raw: '' } }
  }
  const [widest] = all.sort((a, b) => a.row.line - b.row.line || b.row.cells.length - a.row.cells.length)
  const seen = widest
    ? `line ${widest.row.line} of ${name} has ${widest.row.cells.length}`
    : `${name} has no complete row`
  throw new Fault(`--columns has ${columns.length} names, but ${seen}${dialect ? '' : `; ${DUMP_ADVICE}`}`)
}

function foundHeader(readers: readonly RowReader[], { keyField, name }: RecordOptions) {
  const all = candidates(readers)
  type Candidate = (typeof all)[number]
  // A header such as `id, name` has a space after each delimiter, and so have its rows. Another reader drops them.
  const isSpaced = ({ reader, row }: Candidate) =>
    reader.delimiter !== '\t' &&
    row.raw.includes(`${reader.delimiter} `) &&
    row.cells.length > 1 &&
    row.cells.slice(1).every((cell) => cell.startsWith(' ')) &&
    !row.raw.includes(`${reader.delimiter}" `)
  const withKey = (nameOf: (cell: string) => string) =>
    all.filter(
      (one) => keyField.every((field) => one.row.cells.map(nameOf).includes(nameOf(field))) && !isSpaced(one),
    )
  const exact = withKey(nameIn)
  // `ID` is also Idaho, so it stands for `id` only in the first row of its width.
  const inOtherCase = withKey(folded).filter(
    ({ reader, row, width }) =>
      !exact.some((one) => one.width > width) &&
      !all.some((one) => one.reader === reader && one.row.line < row.line && one.width >= width),
  )
  // A title may be the very name of the key. It has one cell.
  const [header] = [...exact, ...inOtherCase].sort(
    (a, b) => Math.min(b.width, 2) - Math.min(a.width, 2) || a.row.line - b.row.line || b.width - a.width,
  )
  if (header) return header
  const [widest] = all.sort((a, b) => b.width - a.width || a.row.line - b.row.line)
  const seen = widest
    ? `line ${widest.row.line} has ${namesText(widest.row.cells)}`
    : 'line 1 has a double quote that is never closed'
  throw new Fault(
    `${name} has no header with the --key-field ${namesText(keyField)}; ${seen}. If it has no header at all, name its columns with --columns NAME,…`,
  )
}
