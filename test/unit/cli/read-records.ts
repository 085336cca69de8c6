/** Reads a file as `rotunda import --key-field id` does. */
import { Readable } from 'node:stream'
import { Notes } from '../../../src/cli/commands/import-export/records/notes.js'
import type { RecordOptions } from '../../../src/cli/commands/import-export/records/options.js'
import { placeText } from '../../../src/cli/commands/import-export/records/record.js'
import { recordsOf } from '../../../src/cli/commands/import-export/records/records.js'

export type Flags = Partial<RecordOptions>

/** A line for each record, and one for the error that ends the file. Small files arrive byte by byte. */
export async function read(
  file: string | Buffer,
  options: Flags = {},
  withAdvice = false,
): Promise<string[]> {
  const bytes = Buffer.from(file)
  const size = bytes.length < 1_000 ? 1 : 9_999
  const parts = Array.from({ length: Math.ceil(bytes.length / size) }, (_, at) =>
    bytes.subarray(at * size, (at + 1) * size),
  )
  const lines: string[] = []
  try {
    for await (const one of recordsOf(Readable.from(parts), {
      keyField: ['id'],
      name: 'f',
      notes: new Notes(() => {}),
      ...options,
    }))
      if (one.reason === undefined)
        lines.push(`${one.key} ${one.json}${one.expiresAt ? ` until ${one.expiresAt}` : ''}`)
      else lines.push(`${placeText(one)}: ${one.reason}${withAdvice && one.advice ? `; ${one.advice}` : ''}`)
  } catch (error) {
    lines.push((error as Error).message)
  }
  return lines
}

/** The notes, then the lines of `read` with their advice, with bars between them. */
export async function told(file: string | Buffer, options: Flags = {}): Promise<string> {
  const notes: string[] = []
  const lines = await read(file, { ...options, notes: new Notes((note) => notes.push(note)) }, true)
  return [...notes, ...lines].join('|')
}
