/** `rotunda import --key-field`: the records of a file. Its content tells its format, so a pipe works as a file does. */

import { limits } from '../../../../common/limits.js'
import { Fault, UsageError } from '../../../../config/errors.js'
import { begun, plain } from '../lines.js'
import { inUtf8 } from './encoding.js'
import { jsonRecords } from './json.js'
import type { RecordOptions } from './options.js'
import { KEY_ADVICE, placeText, quoted, type SourceRecord } from './record.js'
import { SeenKeys } from './seen-keys.js'
import { tableRecords } from './table.js'
import { refuseIdleZone } from './types.js'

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
  refuseTwoTypes(options)
  const { records, end } = await parsed(source, options)
  for await (const record of records) {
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
      ? {
          ...record,
          reason: `its key ${quoted(record.key)} is also that of ${placeText(first)}`,
          advice: KEY_ADVICE,
        }
      : record
  }
  end?.()
  if (seen.size > 0) options.notes.end()
}

function refuseTwoTypes({ numbers = [], types = [] }: RecordOptions): void {
  const given = new Map(numbers.map((name) => [name, 'number']))
  for (const [name, type] of types) {
    if ((given.get(name) ?? type) !== type)
      throw new UsageError(`${quoted(name)} cannot be both ${given.get(name)} and ${type}`)
    given.set(name, type)
  }
}

async function parsed(
  source: AsyncIterable<Buffer>,
  options: RecordOptions,
): Promise<{ records: AsyncIterable<SourceRecord> | []; end?: () => void }> {
  const { name, columns = [], encoding } = options
  const { first, all } = await begun(await plain(source, name, encoding), SAMPLE_BYTES)
  // MySQL writes a BIT as a byte.
  const isText = first.indexOf(BOM) === 0 || options.dialect === 'mysql'
  if (!isText && first.subarray(0, 512).filter((byte) => byte === 0).length > MAX_STRAY_NULS)
    throw new Fault(
      `${name} is not a text file: save it as CSV or JSON; for a dump of MySQL, give --dialect mysql`,
    )
  const text = await begun(inUtf8(all, options), SAMPLE_BYTES)
  const start = text.first.subarray(0, BOM.length).equals(BOM) ? BOM.length : 0
  const sample = text.first.toString('utf8', start)
  const blocks = blocksOf(text.all, start)
  if (sample.trim() === '' && text.first.length < SAMPLE_BYTES) return { records: [] }
  const isJsonName = /\.(nd)?jsonl?(\.gz)?$/i.test(name)
  if (isJsonName && columns.length > 0)
    throw new UsageError(`--columns is for CSV and TSV, but ${name} is JSON`)
  // A title or a column may begin with a bracket too.
  if (columns.length > 0 || !/^\s*(\{|\[\s*([[\]{"/]|-?[\d.]+\s*,|null|$))/.test(sample)) {
    if (isJsonName)
      throw new Fault(
        `line 1 of ${name} must begin with [ or {, not ${quoted(sample.trim().split('\n', 1)[0]!)}`,
      )
    // The last line of the sample may end within a number.
    const isWhole = text.first.length < SAMPLE_BYTES
    const end = isWhole ? 0 : Math.max(sample.lastIndexOf('\n'), sample.lastIndexOf('\r')) + 1
    return {
      records: tableRecords(
        blocks,
        { text: sample.slice(0, end || undefined), hasBom: start > 0, isWhole },
        options,
      ),
    }
  }
  refuseIdleZone(options)
  return jsonRecords(blocks, sample, options)
}

async function* blocksOf(source: AsyncIterable<Buffer>, skippedBytes: number): AsyncGenerator<Buffer> {
  let at = skippedBytes
  for await (const part of source) {
    for (; at < part.length; at += BLOCK_BYTES) yield part.subarray(at, at + BLOCK_BYTES)
    at = 0
  }
}
