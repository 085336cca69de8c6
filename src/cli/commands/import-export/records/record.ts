/** What the readers of tables and of JSON give to the import. */

export interface Place {
  /** Where the record begins, from 1, as editors count. */
  readonly line: number
  /** Which record of that line it is, from 1. A JSON array may be one line. */
  readonly nth?: number
}

export type SourceRecord = Place &
  (
    | {
        readonly key: string
        readonly json: string
        readonly expiresAt?: string | null | undefined
        readonly reason?: undefined
      }
    | { readonly reason: string; readonly advice?: string | undefined }
  )

export function placeText({ line, nth = 1 }: Place): string {
  return nth > 1 ? `line ${line}, record ${nth}` : `line ${line}`
}

export function quoted(text: string): string {
  return JSON.stringify(text.length > 60 ? `${text.slice(0, 60)}…` : text)
}

export function namesText(names: readonly string[]): string {
  return `${names.slice(0, 12).map(quoted).join(', ')}${names.length > 12 ? ' and more' : ''}`
}

export function lineBreaksIn(text: string): number {
  return text.match(/\r\n?|\n/g)?.length ?? 0
}

export interface Row {
  readonly line: number
  readonly cells: readonly string[]
  /** As it stands in the file. */
  readonly raw: string
  /** Each cell as it stands in the file, if the reader knows that. */
  readonly written?: readonly string[]
}

/** One way to cut a file into rows. */
export interface RowReader {
  readonly delimiter: string
  readonly hasEscapes: boolean
  /** The rows at the beginning of the file, or `count` of them. */
  sampled(count?: number): Row[]
  /** All rows. Throws Fault where the file cannot be read on. */
  batches(source: AsyncIterable<Buffer>, name: string): AsyncIterable<readonly Row[]>
  /** What is wrong with the quotes or escapes of a row. */
  faultOf(row: Row): string | undefined
}

export const ENCLOSED_ADVICE = `write the file with INTO OUTFILE … FIELDS TERMINATED BY ',' ENCLOSED BY '"'`
export const KEY_ADVICE =
  'give a --key-field that has a value of its own in each, or several fields that have'
export const DUMP_ADVICE = 'for the text dump of a database, give --dialect postgres-text or --dialect mysql'
export const UNQUOTED_ADVICE = 'if its quotes and backslashes are text, give --dialect unquoted'
