/** What people and their editors do to the dump of a clean table before they import it. */
import { Prng } from '../../../generated/sim/prng.js'
import type { Dump, Table } from './database.js'

export interface Edited extends Dump {
  /** A message of this kind makes the user take the edit back. */
  readonly undoneFor?: RegExp
  /** A note that tells rightly how the edit was read. */
  readonly toldBy?: RegExp
}

export type Edit = (dump: Dump) => Edited

interface Opened {
  readonly text: string
  readonly dump: Dump
  readonly table: Table
  readonly random: Prng
  readonly delimiter: string
  readonly hasHeader: boolean
  /** True if each row is one line. */
  readonly isFlat: boolean
}

/** False if the edit does not apply to the file. */
type Change = (file: Opened) => false | (Partial<Edited> & { text?: string })

const LINE_ENDS = /same line end|a cell for each column|has no backslash|name all columns/
const SHORT_ROWS = /a cell for each column|name all columns/

const withoutLastCells = (text: string, delimiter: string) =>
  text.replace(new RegExp(`[${delimiter}]+$`, 'gm'), '')

/** One cell gets a quote at its beginning, and a later one at its end. */
const strayQuotes: Change = ({ text, table, random, delimiter }) => {
  if (table.rows.length < 2 || text.includes('"word0x')) return false
  const first = random.below(table.rows.length - 1)
  const last = random.whole(first + 1, table.rows.length - 1)
  const typed = (one: string) => one.replace(`word${first}x`, '"$&').replace(`word${last}x`, '$&"')
  return {
    text: typed(random.chance(0.5) ? withoutLastCells(text, delimiter) : text),
    rows: table.rows.map((row) => ({ ...row, word: typed(row.word) })),
    undoneFor: /double quote|a cell for each column|name all columns/,
  }
}

const CHANGES: Record<string, Change> = {
  'a byte-order mark': ({ text }) => ({ text: `\ufeff${text}` }),
  'another end': ({ text, random }) => ({ text: text.replace(/\r?\n$/, random.pick(['', '$&$&'])) }),
  CRLF: ({ text, isFlat }) => isFlat && { text: text.replace(/\r?\n/g, '\r\n') },
  'mixed line ends': ({ text, isFlat, random }) =>
    isFlat && { text: text.replace(/\r?\n/g, () => random.pick(['\n', '\r\n'])), undoneFor: LINE_ENDS },
  'a title': ({ text, hasHeader }) =>
    hasHeader && { text: `Stock in May\n\n${text}`, toldBy: /the lines above it/ },
  'a header by echo': ({ text, hasHeader, table, delimiter }) =>
    !hasHeader && {
      text: `${table.columns.map(({ name }) => name).join(delimiter)}\n${text}`,
      flags: [],
      undoneFor: LINE_ENDS,
    },
  'trimmed lines': ({ text, isFlat, delimiter }) =>
    isFlat && { text: withoutLastCells(text, delimiter), undoneFor: SHORT_ROWS },
  'stray quotes': strayQuotes,
  'the dialect mysql': ({ dump }) =>
    dump.dialect === undefined &&
    dump.nullText !== undefined && {
      dialect: 'mysql',
      undoneFor: /(leave out|check) --dialect|--dialect plain/,
      toldBy: /lose their double quotes/,
    },
}
const RISKY = ['a header by echo', 'stray quotes', 'the dialect mysql']

/** It leaves JSON as it is. */
export function randomEdit(source: Prng, table: Table): Edit {
  const [names, seed] = [source.shuffled([...Object.keys(CHANGES), ...RISKY, ...RISKY]), source.word()]
  return (dump) => {
    const text = dump.bytes.toString()
    if (/^[[{]/.test(text)) return dump
    const hasHeader = !dump.flags.includes('--columns')
    const isFlat = text.split('\n').length === table.rows.length + Number(hasHeader) + 1
    const file = {
      text,
      dump,
      table,
      hasHeader,
      isFlat,
      delimiter: /[,;|\t]/.exec(text)![0],
      random: new Prng(`edit/${seed}`),
    }
    for (const name of names) {
      const change = text.includes('word0x') && CHANGES[name]!(file)
      if (change)
        return {
          ...dump,
          ...change,
          bytes: Buffer.from(change.text ?? text),
          form: `${dump.form}, with ${name}`,
        }
    }
    return dump
  }
}
