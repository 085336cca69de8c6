/** `rotunda import BUCKET FILE|DIR|-`: stores what lines of JSON or the files of a directory say. */
import { createReadStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import { bytesText, count, duration } from '../../findings/amounts.js'
import { whyUnreadable } from '../../io/text-file.js'
import { Fault } from '../ask.js'
import { load as backupIn } from '../backup/manifest.js'
import { LiveLine } from '../live-line.js'
import { reach } from '../reach.js'
import type { Invocation } from '../resolve.js'
import { complain, oneLine, printJson, printLine } from '../terminal.js'
import { entryIn, NoEntry } from './entry.js'
import { entryOf, filesIn } from './files.js'
import { linesOf } from './lines.js'
import { type Item, Writer } from './writer.js'

/** For one key: a cluster that is busy, or misses a node for a moment, is waited for. */
const PATIENCE_MS = 30_000
const EXIT_INTERRUPTED = 130

interface Source {
  readonly items: AsyncIterable<Item>
  /** How much of it was read, from 0 to 1, where that is known. */
  readonly share: () => number | undefined
}

export async function importEntries({ settings, operands }: Invocation): Promise<number> {
  const [bucket, from] = operands as [string, string]
  const source = await sourceOf(from)
  const client = await reach(settings.url, { timeoutMs: PATIENCE_MS })
  const begunMs = performance.now()
  const writer = new Writer(client, bucket)
  const seconds = () => (performance.now() - begunMs) / 1_000
  const line = new LiveLine(() => progress(writer, source.share(), seconds()))
  const stopped = () => {
    line.end()
    complain(`stopped: ${count(writer.keys, 'key')} stored; the same command again stores them all`)
    process.exit(EXIT_INTERRUPTED)
  }
  process.once('SIGINT', stopped)
  try {
    await writer.store(placed(source.items, settings))
  } catch (error) {
    if (!(error instanceof Fault) || writer.keys === 0) throw error
    throw new Fault(
      `${error.message}; ${count(writer.keys, 'key')} stored before: begin it again for the others`,
    )
  } finally {
    process.off('SIGINT', stopped)
    line.end()
    await client.close()
  }
  const { keys, bytes, leftOut } = writer
  leftOut.complain()
  if (writer.expired > 0)
    complain(`${count(writer.expired, 'key')} had expired already, and will not be shown`)
  if (keys + leftOut.count === 0) complain(`nothing is in ${from}${settings.prefix ? ' that begins so' : ''}`)
  const summary = { bucket, stored: keys, bytes, notStored: leftOut.count, reasons: leftOut.told }
  if (settings.json) await printJson({ ...summary, seconds: Number(seconds().toFixed(3)) })
  else await printLine(summaryText(bucket, writer, seconds()))
  return leftOut.count === 0 ? 0 : 1
}

function progress({ keys, bytes }: Writer, share: number | undefined, seconds: number): string {
  const rate = Math.round(keys / seconds).toLocaleString('en-US')
  const left =
    share === undefined || share < 0.01 ? '' : `, ${duration((seconds * (1 - share)) / share)} left`
  const part = share === undefined ? '' : `${Math.floor(100 * share)} %  `
  return `${part}${keys.toLocaleString('en-US')} keys, ${bytesText(bytes)}, ${rate} keys/s${left}`
}

function summaryText(bucket: string, { keys, bytes, leftOut }: Writer, seconds: number): string {
  const stored = `Stored ${keys.toLocaleString('en-US')} ${keys === 1 ? 'key' : 'keys'} (${bytesText(bytes)}) in ${oneLine(bucket)}, in ${duration(seconds)}`
  return leftOut.count === 0 ? stored : `${stored}; ${leftOut.count.toLocaleString('en-US')} not stored`
}

async function sourceOf(from: string): Promise<Source> {
  if (from === '-') {
    if (process.stdin.isTTY) process.stderr.write('Type lines of JSON; end them with Ctrl-D.\n')
    return { items: itemsOfLines(process.stdin, 'standard input'), share: () => undefined }
  }
  const there = await stat(from).catch((error) => {
    throw new Fault(`${from} ${whyUnreadable(error)}`)
  })
  if (there.isDirectory()) {
    if ((await backupIn(from).catch(() => undefined)) !== undefined)
      throw new Fault(`${from} is a backup: "rotunda restore" brings it back, with all its buckets`)
    return { items: itemsOfFiles(from), share: () => undefined }
  }
  const stream = createReadStream(from, { highWaterMark: 256 * 1024 })
  const share = () =>
    there.isFile() && there.size > 0 ? Math.min(1, stream.bytesRead / there.size) : undefined
  return { items: itemsOfLines(stream, from), share }
}

async function* itemsOfLines(stream: AsyncIterable<Buffer>, name: string): AsyncGenerator<Item> {
  for await (const { number, text } of linesOf(stream, name)) {
    if (number === 1 && text?.trimStart().startsWith('['))
      throw new Fault(
        `${name} holds a list, and it takes one JSON object a line: jq -c '.[]' FILE | rotunda import BUCKET -`,
      )
    if (text?.trim() !== '') yield itemOf(`line ${number}`, text)
  }
}

function itemOf(place: string, text: string | undefined): Item {
  if (text === undefined) return { place, reason: 'it is not in UTF-8' }
  try {
    const entry = entryIn(text)
    return { place, key: entry.key, bytes: text.length, entry: () => entry }
  } catch (error) {
    if (!(error instanceof NoEntry)) throw error
    return { place, reason: error.message }
  }
}

async function* itemsOfFiles(from: string): AsyncGenerator<Item> {
  const directory = Buffer.from(from)
  for await (const { path, bytes, reason } of filesIn(directory)) {
    const place = path.toString()
    if (reason !== undefined) yield { place, reason }
    else yield { place, key: path, bytes, entry: () => entryOf(directory, path) }
  }
}

/** Those that begin with --prefix, each below --under. */
async function* placed(
  items: AsyncIterable<Item>,
  { prefix = '', under = '' }: Invocation['settings'],
): AsyncGenerator<Item> {
  const [begins, before] = [Buffer.from(prefix), Buffer.from(under)]
  for await (const item of items) {
    if (item.reason !== undefined) yield item
    else if (begins.equals(item.key.subarray(0, begins.length)))
      yield {
        ...item,
        entry: async () => ({ ...(await item.entry()), key: Buffer.concat([before, item.key]) }),
      }
  }
}
