/** The rows of CSV and TSV, whose cells may stand in double quotes (RFC 4180). */
import { CsvError, type Options, Parser } from 'csv-parse'
import { parse } from 'csv-parse/sync'
import { limits } from '../../../../common/limits.js'
import { Fault } from '../../../../config/errors.js'
import { DUMP_ADVICE, lineBreaksIn, quoted, type Row, type RowReader, UNQUOTED_ADVICE } from './record.js'

const CAUSES: Readonly<Record<string, string>> = {
  CSV_QUOTE_NOT_CLOSED: 'a double quote is never closed',
  CSV_MAX_RECORD_SIZE: 'the row is larger than any value can be, or a double quote is never closed',
}

const inQuotes = (cell: string): string => `"${cell.includes('"') ? cell.replaceAll('"', '""') : cell}"`

class Rows {
  readonly rows: Row[] = []
  /** Where the next row begins. */
  line = 1

  add(parsed: unknown): void {
    const { record: cells, raw } = parsed as { record: string[]; raw: string }
    this.rows.push({ line: this.line, cells, raw })
    this.line += 1 + (raw.includes('"') ? lineBreaksIn(cells.join()) : 0)
  }
}

/** A stream would drop the rows that it holds when it fails. The option `on_record` would nearly double the parser's cost. */
class KeepingParser extends Parser {
  readonly kept = new Rows()

  override push(parsed: unknown): boolean {
    if (parsed === null) return super.push(null)
    this.kept.add(parsed)
    return true
  }
}

/** `ltrim`: spaces after a delimiter are no part of a cell. Without `hasQuotes`, double quotes are text. */
export function csvReader(sample: string, delimiter: string, ltrim: boolean, hasQuotes = true): RowReader {
  const advice =
    delimiter === '\t'
      ? `; ${UNQUOTED_ADVICE}; ${DUMP_ADVICE}`
      : sample.includes('\\"')
        ? `; ${DUMP_ADVICE}`
        : ''
  const options: Options = {
    delimiter,
    ltrim,
    quote: hasQuotes && '"',
    record_delimiter: ['\r\n', '\n', '\r'],
    relax_column_count: true,
    relax_quotes: true,
    raw: true,
    max_record_size: limits.valueBytesCeiling,
  }

  return {
    delimiter,
    hasEscapes: false,
    sampled(to = -1) {
      const read = new Rows()
      for (const row of parse(sample, { ...options, to, skip_records_with_error: true })) read.add(row)
      return read.rows
    },
    async *batches(source, name) {
      const parser = new KeepingParser(options)
      const read = parser.kept
      parser.on('error', () => {})
      let failure: unknown
      for await (const block of source) {
        failure = await new Promise((done) => parser.write(block, done))
        if (failure) break
        yield read.rows.splice(0)
      }
      failure ||= await new Promise((done) => parser.end(done as () => void))
      yield read.rows
      if (failure instanceof CsvError)
        throw new Fault(`line ${read.line} of ${name}: ${CAUSES[failure.code] ?? failure.message}${advice}`)
      if (failure) throw failure
    },
    faultOf({ cells, raw, line }) {
      if (!hasQuotes) return undefined
      // The parser keeps the quotes of a cell that is quoted wrongly. TSV often quotes nothing, so there they may be text.
      const broken = cells.find((cell) => cell[0] === '"' && !raw.includes(inQuotes(cell)))
      if (broken === undefined || (delimiter === '\t' && !/[\t\r\n]/.test(broken))) return undefined
      const more = lineBreaksIn(cells.join())
      return `a double quote in ${quoted(broken)} is not closed, or not written twice${more > 0 ? `; nothing from line ${line} up to line ${line + more} is stored` : ''}${advice}`
    },
  }
}

/** True if the text has several lines, and each is a whole row of TSV. Quotes around them are then likely text. */
export function isTabRows(text: string, width: number): boolean {
  const lines = text.split(/\r\n?|\n/).filter((line) => line !== '')
  return width > 1 && lines.length > 1 && lines.every((line) => line.split('\t').length === width)
}

/** The cells with their quotes and escapes. The parser of CSV would tell them only at several times its cost. */
export function writtenCells({ cells, raw, written }: Row): readonly string[] {
  if (written || !raw.includes('"')) return written ?? cells
  let at = 0
  return cells.map((cell) => {
    while (raw[at] === ' ' && cell[0] !== ' ') at++
    const enclosed = raw[at] === '"' && raw.slice(at, at + inQuotes(cell).length)
    // A cell that is quoted wrongly has kept its first quote.
    const text = enclosed && (cell[0] !== '"' || enclosed === inQuotes(cell)) ? enclosed : cell
    at += text.length + 1
    return text
  })
}
