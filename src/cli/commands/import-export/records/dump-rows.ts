/**
 * The text dumps of databases: PostgreSQL's `COPY`, and MySQL's `INTO OUTFILE` and `--batch`. A backslash escapes the next
 * character, which may be a delimiter or a line break. Quotes are text, except after MySQL's `ENCLOSED BY '"'`.
 */
import { StringDecoder } from 'node:string_decoder'
import { limits } from '../../../../common/limits.js'
import { Fault } from '../../../../config/errors.js'
import { ENCLOSED_ADVICE, type Row, type RowReader } from './record.js'

const ESCAPES = new Map([
  ...Object.entries({ 0: '\0', b: '\b', f: '\f', n: '\n', r: '\r', t: '\t', v: '\v', Z: '\x1a' }),
  ...[...'\\\t\r\n",;|'].map((char) => [char, char] as const),
])

function unescaped(text: string): string {
  return text.includes('\\') ? text.replace(/\\(.)/gs, (both, char) => ESCAPES.get(char) ?? both) : text
}

/** The first backslash that no database writes, with the character after it. */
export function unknownEscapeIn(text: string): string | undefined {
  const escapes = text.match(/\\N(?=[\t\r\n,;|]|$)|\\N.|^\\\.$|\\./gms)
  return escapes?.find((one) => one !== '\\N' && one !== '\\.' && !ESCAPES.has(one[1]!))
}

/** For JSON that `COPY` has written. A line break or a tab in it is white space, and must not end its line. */
export async function* withoutEscapes(source: AsyncIterable<Buffer>, name: string): AsyncGenerator<Buffer> {
  let rest = ''
  for await (const block of source) {
    const text = rest + block.toString('latin1')
    const single = text.replaceAll('\\\\', '')
    if (/\\[^nrt]/.test(single))
      throw new Fault(`${name} has backslashes that COPY would have doubled: leave out --dialect`)
    rest = single.endsWith('\\') ? '\\' : ''
    yield Buffer.from(
      text.slice(0, text.length - rest.length).replace(/\\(.)/g, (_, char) => (char === '\\' ? char : ' ')),
      'latin1',
    )
  }
  yield Buffer.from(rest)
}

/**
 * MySQL escapes only the first character of its line end. So a CR is text if lines end with LF, and an LF is text if they
 * end with CRLF. The widths of the rows tell which it is. `width` is the number of columns, if it is known.
 */
export function dumpReader(sample: string, delimiter: string, hasQuotes: boolean, width?: number): RowReader {
  const endingWith = (end: LineEnd) => readerOf(sample, delimiter, hasQuotes, end)
  if (!sample.includes('\r\n'))
    return endingWith(sample.includes('\n') || !sample.includes('\r') ? '\n' : '\r')
  const [byLf, byCrLf] = [endingWith('\n'), endingWith('\r\n')]
  const rowsOf = (reader: RowReader) => reader.sampled().filter(({ raw }) => raw.trim() !== '')
  const misfitsIn = (rows: Row[]) =>
    rows.filter(({ cells }) => cells.length !== (width ?? rows[0]!.cells.length))
  const lines = rowsOf(byLf)
  const withCr = lines.filter(({ raw }) => raw.replace(/\\./gs, '').endsWith('\r'))
  // The last line may have no end.
  if (withCr.length > 0 && withCr.length >= lines.length - Number(!sample.endsWith('\n'))) return byCrLf
  // A header has no line feed within a name.
  if (width === undefined && lines[0] !== withCr[0]) return byLf
  // The sample may end within a row.
  const whole = rowsOf(byCrLf).slice(0, sample.endsWith('\r\n') ? undefined : -1)
  return withCr.length > 0 && misfitsIn(lines).length > 0 && misfitsIn(whole).length === 0 ? byCrLf : byLf
}

type LineEnd = '\n' | '\r' | '\r\n'

function readerOf(sample: string, delimiter: string, hasQuotes: boolean, end: LineEnd): RowReader {
  const lineEnd = end === '\r' ? end : '\n'
  const hasCrLf = end === '\r\n'

  /** Undefined unless the row ends within the text. */
  function rowAt(text: string, start: number, line: number) {
    const written: string[] = []
    let [from, isInQuotes, lines, crAt] = [start, false, 1, -2]
    for (let at = start; at < text.length; at++) {
      const char = text[at]
      if (char === '\\') lines += Number(text[++at] === lineEnd)
      else if (hasQuotes && char === '"' && (isInQuotes || at === from)) isInQuotes = !isInQuotes
      else if (isInQuotes) lines += Number(char === lineEnd)
      else if (char === delimiter) {
        written.push(text.slice(from, at))
        from = at + 1
      } else if (hasCrLf && char === '\r') crAt = at
      else if (char === lineEnd && hasCrLf && crAt !== at - 1) lines++
      else if (char === lineEnd) {
        written.push(text.slice(from, crAt === at - 1 ? crAt : at))
        const cells = written.map((cell) =>
          unescaped(hasQuotes && cell[0] === '"' ? cell.slice(1, -1) : cell),
        )
        return { row: { line, cells, written, raw: text.slice(start, at) }, lines }
      }
    }
    return undefined
  }

  /** The last row may lack its line end, or have the one that an editor has added. */
  function ended(text: string): string {
    if (rowsIn(text, 1).rest === '') return text
    return (hasCrLf ? text.replace(/\r?\n?$/, '') : text) + end
  }

  function rowsIn(text: string, firstLine: number) {
    const rows: Row[] = []
    let [at, line] = [0, firstLine]
    for (let next = rowAt(text, at, line); next; next = rowAt(text, at, line)) {
      // `COPY … FROM stdin` ends with this line.
      if (next.row.written[0] !== '\\.') rows.push(next.row)
      at += next.row.raw.length + 1
      line += next.lines
    }
    return { rows, line, rest: text.slice(at) }
  }

  return {
    delimiter,
    hasEscapes: true,
    sampled: (count) => rowsIn(ended(sample), 1).rows.slice(0, count),
    async *batches(source, name) {
      const decoder = new StringDecoder()
      let [last, fresh] = [rowsIn('', 1), '']
      for await (const block of source) {
        fresh += decoder.write(block)
        // A long row is scanned again only when its length has doubled.
        if (fresh.length < last.rest.length) continue
        last = rowsIn(last.rest + fresh, last.line)
        fresh = ''
        yield last.rows
        if (last.rest.length > limits.valueBytesCeiling)
          throw new Fault(`line ${last.line} of ${name}: the row is larger than any value can be`)
      }
      last = rowsIn(ended(last.rest + fresh), last.line)
      yield last.rows
      if (last.rest !== '')
        throw new Fault(
          `line ${last.line} of ${name}: the file ends in the middle of a cell; if it is whole, ${ENCLOSED_ADVICE}`,
        )
    },
    faultOf: (row) => faultOf(row, hasQuotes),
  }
}

function faultOf({ raw, written }: Row, hasQuotes: boolean): string | undefined {
  const unknown = raw.includes('\\') && unknownEscapeIn(raw)
  if (unknown) return `no database writes ${unknown}; if the backslashes are text, give --dialect plain`
  const isBroken =
    hasQuotes &&
    written!.some((cell) => cell[0] === '"' && cell.replace(/\\.|[^"]/gs, '') + cell.at(-1) !== '"""')
  return isBroken
    ? `a double quote within a cell has no backslash; for ordinary CSV, give --dialect plain, and for MySQL, ${ENCLOSED_ADVICE}`
    : undefined
}
