/** Looks at the cells that any dialect has produced, and names at the end the columns that look misread. */
import { unknownEscapeIn } from './dump-rows.js'
import { hasBareText, type Layout } from './layout.js'
import type { RecordOptions } from './options.js'
import { DUMP_ADVICE, ENCLOSED_ADVICE, type Row } from './record.js'

type Sign = 'CR' | 'rows' | 'lost quotes' | 'escapes' | 'ObjectId' | 'NULL' | '\\N' | '' | '""'

const LOST_QUOTES = 'lose their double quotes'

export class ColumnNotes {
  readonly #layout: Layout
  readonly #options: RecordOptions
  readonly #names: readonly string[]
  /** The first line with each sign, by the place of its column. */
  readonly #signs = new Map<Sign, number[]>()
  /** By column, the greatest need for quotes among the cells that have kept theirs, and among those without. */
  readonly #needs = { quoted: [] as number[], bare: [] as number[] }
  #hasUnknownEscape = false

  constructor(layout: Layout, names: readonly string[], options: RecordOptions) {
    this.#layout = layout
    this.#options = options
    this.#names = names
  }

  /** `written`: the cell with its quotes and escapes. A cell that is no text has passed the check of its type. */
  add(row: Row, at: number, written: string, isText: boolean): void {
    const [{ reader, dialect }, cell] = [this.#layout, row.cells[at] ?? '']
    if (written === '' || written === '""' || written === 'NULL' || written === '\\N')
      this.#see(written, row, at)
    if (at === row.cells.length - 1 && written.endsWith('\r')) this.#see('CR', row, at)
    if (!isText || written === '' || written === 'NULL' || written === '\\N') return
    // With one character for each escape, only removed quotes make it longer than the cell.
    const bare = reader.hasEscapes ? written.replace(/\\[^N.]/g, '_') : written
    if (bare.length === cell.length) this.#weighQuotes(bare, at)
    else if (holdsRows(bare, row, at, reader.delimiter, this.#options.shortRows)) this.#see('rows', row, at)
    else if (reader.hasEscapes || /^[^"\t\r\n]+$/.test(cell)) this.#see('lost quotes', row, at)
    if (dialect !== undefined) return
    if (/^ObjectId\(\w{24}\)$/.test(cell)) this.#see('ObjectId', row, at)
    if (!cell.includes('\\')) return
    this.#see('escapes', row, at)
    this.#hasUnknownEscape ||= unknownEscapeIn(cell) !== undefined
  }

  #see(sign: Sign, { line }: Row, at: number): void {
    this.#signs.getOrInsert(sign, [])[at] ??= line
  }

  /** A writer of CSV quotes all texts, or those with spaces, or only those that it must. Quotes that follow no such rule are text. */
  #weighQuotes(text: string, at: number): void {
    const { quoted, bare } = this.#needs
    const hasQuote = text.includes('"')
    const inner = hasQuote ? /^ *"([^"]*(?:""[^"]*)*)"$/.exec(text)?.[1] : undefined
    if (inner === undefined) bare[at] = Math.max(bare[at] ?? 0, hasQuote ? 3 : text.includes(' ', 1) ? 2 : 1)
    else quoted[at] = Math.max(quoted[at] ?? 0, /"|^$/.test(inner) ? 3 : /[^\w.-]/.test(inner) ? 2 : 1)
  }

  end(): void {
    const { dialect, nullText, reader, header, rows } = this.#layout
    const [{ name, notes }, signs, { quoted, bare }] = [this.#options, this.#signs, this.#needs]
    const namesOf = (has: (at: number) => unknown) =>
      this.#names.flatMap((one, at) => (has(at) ? JSON.stringify(one) : [])).join(', ')
    const tell = (sign: Sign, what: string, advice: string) => {
      const lines = signs.get(sign)
      if (lines)
        notes.say(
          `cells of ${namesOf((at) => lines[at])} ${what}, as in line ${lines.find(Boolean)}; ${advice}`,
        )
    }
    tell('CR', 'end in CR', `if it is no part of them, give all lines of ${name} the same line end`)
    tell(
      'rows',
      'hold what looks like further rows',
      'if a stray double quote has joined them, write it twice, and put its cell in quotes',
    )
    const inQuotes = namesOf(
      (at) => (quoted[at] ?? 0) > (bare[at] ?? 0) || (reader.hasEscapes && this.#names[at]![0] === '"'),
    )
    const asCsv = this.#options.dialect ? 'leave out --dialect' : 'give --dialect plain'
    const unquote = reader.hasEscapes ? asCsv : 'remove them'
    if (inQuotes)
      notes.say(`cells of ${inQuotes} keep their double quotes; if these are no part of them, ${unquote}`)
    if (reader.hasEscapes && (reader.delimiter === '\t' || hasBareText(rows)))
      tell('lost quotes', LOST_QUOTES, `--dialect postgres-text keeps them, or ${ENCLOSED_ADVICE}`)
    if (dialect === 'mysql' && nullText === undefined && !signs.has('\\N'))
      tell('NULL', 'are the text NULL', `if mysql --batch wrote ${name}, give --null NULL`)
    if (dialect !== undefined) return
    const mayBeDump = !this.#hasUnknownEscape && !header.raw.includes('"')
    if (mayBeDump && (reader.delimiter === '\t' || header.line === 0 || signs.has('\\N')))
      tell('escapes', 'keep their backslashes', DUMP_ADVICE)
    if (mayBeDump && reader.delimiter === '\t') tell('lost quotes', LOST_QUOTES, DUMP_ADVICE)
    tell('ObjectId', 'have lost the types of MongoDB', 'run mongoexport without --type=csv')
    if (nullText !== undefined) return
    for (const word of ['NULL', '\\N'] as const)
      tell(word, `are the text ${word}`, `if it stands for null, give --null '${word}'`)
    if (signs.has('""'))
      tell(
        '',
        'are empty without quotes, unlike others',
        'to store them as null, give --dialect postgres-csv',
      )
  }
}

/** True if a quoted cell can be the work of two stray quotes: it holds whole rows, or one up to its own column. Short rows fit any shape. */
function holdsRows(
  written: string,
  { cells }: Row,
  at: number,
  delimiter: string,
  mayBeShort = false,
): boolean {
  if (!/[\r\n]/.test(written) || !written.includes(delimiter)) return false
  const [, ...widths] = written.split(/\r\n?|\n/).map((line) => line.split(delimiter).length)
  return mayBeShort || widths.pop() === at + 1 || widths.includes(cells.length)
}
