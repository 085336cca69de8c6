/** An export as CSV or TSV: a row for each key, and a column for each field. The header takes a first pass over all keys. */

import { isUtf8 } from 'node:buffer'
import { isJson, membersOf } from '../../../common/encoding/json-scan.js'
import { limits } from '../../../common/limits.js'
import { Fault } from '../../../config/errors.js'
import { type Entry, hasMoreThan, hasOwnExpiry, InvalidEntry, JSON_TYPE } from './entry.js'
import { EXPIRY_COLUMN, fieldCell, headerCells, isExpiryColumn, keyCell, NEVER } from './exported-table.js'
import { type Sink, toLines } from './sinks.js'

const ADVICE = 'export to a .ndjson file to get every key'

/** Undefined unless the name of the file asks for a table. */
export function delimiterFor(to: string): string | undefined {
  if (/\.csv(\.gz)?$/i.test(to)) return ','
  return /\.tsv(\.gz)?$/i.test(to) ? '\t' : undefined
}

/** The name of a field, or null for the column of values that are no JSON objects. */
export type Column = string | null

/** The sink of the first pass. It adds the name of each field to `columns`. */
export function toColumns(columns: Set<Column>, bucketHasTtl = false): Sink {
  return {
    make: async (entry) => JSON.stringify([...cellsOf(entry, bucketHasTtl).keys()]),
    async take(names) {
      for (const name of JSON.parse(names)) columns.add(name)
      if (columns.size >= limits.exportColumns)
        throw new Fault(`the values have more fields than a spreadsheet has columns; ${ADVICE}`)
    },
    end: async () => {},
    abandon: () => {},
  }
}

export async function toTable(to: string, delimiter: string, columns: ReadonlySet<Column>): Promise<Sink> {
  const lines = await toLines(to)
  const rowOf = (cells: string[]) => `${cells.join(delimiter)}\r\n`
  const [fields, hasValues] = [[...columns].filter((name) => name !== null), columns.has(null)]
  const ordered = hasValues ? [...fields, null] : fields
  // Excel needs the byte-order mark to read UTF-8.
  await lines.take(`\ufeff${rowOf(headerCells({ fields, hasValues }))}`)
  return {
    ...lines,
    drops: (_, version) => hasMoreThan(JSON_TYPE, version),
    async make(entry) {
      const cells = cellsOf(entry)
      if ([...cells.keys()].some((name) => !columns.has(name)))
        throw new InvalidEntry(
          'it has got a new field or an expiry since the header was written; export again',
        )
      if (!cells.has(EXPIRY_COLUMN)) cells.set(EXPIRY_COLUMN, JSON.stringify(NEVER))
      const row = rowOf([
        keyCell(Buffer.from(entry.key).toString()),
        ...ordered.map((name) => fieldCell(cells.get(name))),
      ])
      if (row.isWellFormed() && [...cells.keys()].join().isWellFormed()) return row
      throw new InvalidEntry(`it has half of a surrogate pair, which UTF-8 cannot encode; ${ADVICE}`)
    },
  }
}

/** The JSON for each column. Throws InvalidEntry. */
function cellsOf({ key, versions }: Entry, bucketHasTtl = false): Map<Column, string> {
  if (versions.length > 1)
    throw new InvalidEntry(`it has ${versions.length} siblings, and a row holds one; ${ADVICE}`)
  const { value, expiresAt } = versions[0]!
  if (!isUtf8(key) || !isUtf8(value)) throw new InvalidEntry(`its key or value is not text; ${ADVICE}`)
  const text = Buffer.from(value).toString()
  const json = isJson(text) ? text.trim() : JSON.stringify(text)
  const cells = new Map<Column, string>(json[0] === '{' ? membersOf(json) : [[null, json]])
  if (cells.keys().some((name) => name !== null && isExpiryColumn(name)))
    throw new InvalidEntry(`it has a field ${EXPIRY_COLUMN}, which in a table means its expiry; ${ADVICE}`)
  if (hasOwnExpiry(versions[0]!, bucketHasTtl)) cells.set(EXPIRY_COLUMN, JSON.stringify(expiresAt ?? NEVER))
  return cells
}
