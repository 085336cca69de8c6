/** An export as CSV or TSV: a row for each key, and a column for each field. The header takes a first pass over all keys. */

import { isUtf8 } from 'node:buffer'
import { membersOf } from '../../../common/json-scan.js'
import { limits } from '../../../common/limits.js'
import { Fault } from '../../../config/errors.js'
import { type Entry, InvalidEntry } from './entry.js'
import { type Sink, toLines } from './sinks.js'

const ADVICE = 'export to a .ndjson file to get every key'

/** Undefined unless the name of the file asks for a table. */
export function delimiterFor(to: string): string | undefined {
  if (/\.csv(\.gz)?$/i.test(to)) return ','
  return /\.tsv(\.gz)?$/i.test(to) ? '\t' : undefined
}

/** The sink of the first pass. It adds the name of each field to `columns`. */
export function toColumns(columns: Set<string>): Sink {
  return {
    make: async (entry) => JSON.stringify([...cellsOf(entry).keys()]),
    async take(names) {
      for (const name of JSON.parse(names)) columns.add(name)
      if (columns.size >= limits.exportColumns)
        throw new Fault(`the values have more fields than a spreadsheet has columns; ${ADVICE}`)
    },
    end: async () => {},
    abandon: () => {},
  }
}

export async function toTable(to: string, delimiter: string, columns: ReadonlySet<string>): Promise<Sink> {
  const lines = await toLines(to)
  const rowOf = (cells: string[]) => `${cells.map(cellText).join(delimiter)}\r\n`
  let keyColumn = 'key'
  while (columns.has(keyColumn)) keyColumn = `_${keyColumn}`
  // Excel needs the byte-order mark to read UTF-8.
  await lines.take(`\ufeff${rowOf([keyColumn, ...columns])}`)
  return {
    ...lines,
    async make(entry) {
      const cells = cellsOf(entry)
      if ([...cells.keys()].some((name) => !columns.has(name)))
        throw new InvalidEntry('it has got a new field since the header was written; export again')
      return rowOf([Buffer.from(entry.key).toString(), ...[...columns].map((name) => cells.get(name) ?? '')])
    },
  }
}

/** Anything but a JSON object goes into the column `value`. Throws InvalidEntry. */
function cellsOf({ key, versions }: Entry): Map<string, string> {
  if (versions.length > 1)
    throw new InvalidEntry(`it has ${versions.length} siblings, and a row holds one; ${ADVICE}`)
  const { value } = versions[0]!
  if (!isUtf8(key) || !isUtf8(value)) throw new InvalidEntry(`its key or value is not text; ${ADVICE}`)
  const text = Buffer.from(value).toString()
  try {
    JSON.parse(text)
  } catch {
    return new Map([['value', text]])
  }
  const members = /^\s*\{/.test(text) ? membersOf(text) : [['value', text.trim()] as const]
  return new Map(members.map(([name, json]) => [name, /^["n]/.test(json) ? (JSON.parse(json) ?? '') : json]))
}

const FORMULA = /^[\t\r\n]|^\s*[=+\-@＝＋－＠]/
const NEGATIVE_NUMBER = /^-\d+([.,]\d+)?(e[-+]?\d+)?$/i

/** An apostrophe keeps a spreadsheet from running the cell as a formula. */
function cellText(cell: string): string {
  const safe = FORMULA.test(cell) && !NEGATIVE_NUMBER.test(cell) ? `'${cell}` : cell
  return /[",;\t\r\n]/.test(safe) ? `"${safe.replaceAll('"', '""')}"` : safe
}
