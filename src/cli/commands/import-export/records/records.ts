/** `rotunda import --key-field`: the records of a file. Its content tells its format, so a pipe works as a file does. */
import { limits } from '../../../../common/limits.js'
import { Fault, UsageError } from '../../../../config/errors.js'
import { begun, plain } from '../lines.js'
import { inUtf8 } from './encoding.js'
import { lineRecords, streamedRecords } from './json.js'
import { placeText, quoted, type SourceRecord } from './record.js'
import { SeenKeys } from './seen-keys.js'
import { type TableOptions, tableRecords } from './table.js'

export interface RecordOptions extends TableOptions {
  readonly encoding?: string | undefined
}

/** The format, the header and the decimal mark are looked for in this much of the file. */
const SAMPLE_BYTES = 256 * 1024
/** The records of a block wait in memory for their turn. With small blocks they die young, which keeps the heap small. */
const BLOCK_BYTES = 16 * 1024
/** More zero bytes than this at its beginning mark a binary file. */
const MAX_STRAY_NULS = 4
const BOM = Buffer.from('\ufeff')

/** Of two records with one key, the second comes with a reason. Throws Fault where the file cannot be read on. */
export async function* recordsOf(
  source: AsyncIterable<Buffer>,
  options: RecordOptions,
): AsyncGenerator<SourceRecord> {
  const seen = new SeenKeys()
  for await (const record of await parsed(source, options)) {
    if (record.reason !== undefined) {
      yield record
      continue
    }
    if (seen.size >= limits.importRecords)
      throw new Fault(
        `${placeText(record)}: one import takes ${limits.importRecords} records; split the file`,
      )
    const first = seen.add(record.key, record)
    yield first
      ? { ...record, reason: `its key ${quoted(record.key)} is also that of ${placeText(first)}` }
      : record
  }
}

async function parsed(source: AsyncIterable<Buffer>, options: RecordOptions) {
  const { name, note, keyField, numbers, encoding } = options
  const { first, all } = await begun(await plain(source, name, encoding), SAMPLE_BYTES)
  if (first.subarray(0, 512).filter((byte) => byte === 0).length > MAX_STRAY_NULS)
    throw new Fault(`${name} is not a text file: save it as CSV or JSON`)
  const text = await begun(inUtf8(all, name, note), SAMPLE_BYTES)
  const start = text.first.subarray(0, BOM.length).equals(BOM) ? BOM.length : 0
  const sample = text.first.toString('utf8', start)
  const blocks = blocksOf(text.all, start)
  if (sample.trim() === '' && text.first.length < SAMPLE_BYTES) return []
  // A title or a column may begin with a bracket too.
  if (!/^\s*(\{|\[\s*([[\]{"/]|-?[\d.]+\s*,|null|$))/.test(sample)) {
    if (/\.(nd)?jsonl?(\.gz)?$/i.test(name))
      throw new Fault(
        `line 1 of ${name} must begin with [ or {, not ${quoted(sample.trim().split('\n', 1)[0]!)}`,
      )
    // The last line of the sample may end within a number.
    const end =
      text.first.length < SAMPLE_BYTES ? 0 : Math.max(sample.lastIndexOf('\n'), sample.lastIndexOf('\r')) + 1
    return tableRecords(blocks, sample.slice(0, end || undefined), options)
  }
  if (numbers.length > 0)
    throw new UsageError(`--numbers is for CSV and TSV, but ${name} is JSON, whose values keep their types`)
  const isLines = /^\s*\{(.*[^\s[,:])?[ \t\r]*\n\s*\{/.test(sample)
  return (isLines ? lineRecords : streamedRecords)(blocks, name, keyField)
}

async function* blocksOf(source: AsyncIterable<Buffer>, skippedBytes: number): AsyncGenerator<Buffer> {
  let at = skippedBytes
  for await (const part of source) {
    for (; at < part.length; at += BLOCK_BYTES) yield part.subarray(at, at + BLOCK_BYTES)
    at = 0
  }
}
