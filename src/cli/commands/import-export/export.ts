/** `rotunda export BUCKET FILE|DIR|-`: reads many keys at a time, and writes them in key order as JSON lines or files. */

import type { Client } from '../../../client/client.js'
import { limits } from '../../../common/limits.js'
import type { Invocation } from '../../../config/settings.js'
import { bytesText, duration } from '../../../diagnostics/amounts.js'
import { connectClient, faultOf, type KeyRange, listKeys } from '../../remote/client.js'
import { rangeText } from '../../remote/keys.js'
import { jsonText, LiveLine, oneLine, print, printError } from '../../terminal.js'
import { type Entry, InvalidEntry, SkippedEntries } from './entry.js'
import { isDirectoryMeant, type Sink, toDirectory, toLines } from './sinks.js'

/** Per key. Long enough to outlast overload or a brief outage of a node. */
const TIMEOUT_MS = 30_000
const EXIT_INTERRUPTED = 130

export async function exportEntries({ settings, operands }: Invocation): Promise<number> {
  const [bucket, to] = operands as [string, string]
  const client = await connectClient(settings.url, { timeoutMs: TIMEOUT_MS })
  const sink = (await isDirectoryMeant(to)) ? await toDirectory(to) : await toLines(to)
  const reader = new Reader(client, bucket, sink)
  const begunMs = performance.now()
  const seconds = () => (performance.now() - begunMs) / 1_000
  const line = new LiveLine(() => progress(reader, seconds()))
  const stopped = () => {
    line.end()
    sink.abandon()
    printError('stopped: the export is incomplete')
    process.exit(EXIT_INTERRUPTED)
  }
  process.once('SIGINT', stopped)
  try {
    await reader.read(settings)
    await sink.end()
  } catch (error) {
    sink.abandon()
    throw faultOf(error)
  } finally {
    process.off('SIGINT', stopped)
    line.end()
    await client.close()
  }
  const { keys, bytes, leftOut } = reader
  leftOut.printError()
  if (keys + leftOut.count === 0) printError(`${bucket} has no keys${rangeText(settings)}`)
  const told = settings.json
    ? jsonText({
        ...{ bucket, exported: keys, bytes, notExported: leftOut.count, reasons: leftOut.told },
        seconds: Number(seconds().toFixed(3)),
      })
    : summaryText(bucket, to, reader, seconds())
  // Keep the summary out of data that goes to standard output.
  if (to !== '-') await print(`${told}\n`)
  else if (settings.json || process.stderr.isTTY) process.stderr.write(`${told}\n`)
  return leftOut.count === 0 ? 0 : 1
}

function progress({ keys, bytes }: Reader, seconds: number): string {
  const rate = Math.round(keys / seconds).toLocaleString('en-US')
  return `${keys.toLocaleString('en-US')} keys, ${bytesText(bytes)}, ${rate} keys/s`
}

function summaryText(bucket: string, to: string, { keys, bytes, leftOut }: Reader, seconds: number): string {
  const amount = `${keys.toLocaleString('en-US')} ${keys === 1 ? 'key' : 'keys'} (${bytesText(bytes)})`
  const where = to === '-' ? '' : ` into ${oneLine(to)}`
  const exported = `Exported ${amount} of ${oneLine(bucket)}${where}, in ${duration(seconds)}`
  return leftOut.count === 0 ? exported : `${exported}; ${leftOut.count.toLocaleString('en-US')} not exported`
}

const MAX_CONCURRENCY = 256
/** The read-ahead budget, estimated from recent value sizes. */
const MAX_BYTES_IN_FLIGHT = 32 * 1024 * 1024

class Reader {
  readonly #client: Client
  readonly #bucket: string
  readonly #sink: Sink
  readonly leftOut = new SkippedEntries()
  keys = 0
  bytes = 0
  /** Assumes large values until some have been seen. */
  #largestBytes: number = limits.valueBytes

  constructor(client: Client, bucket: string, sink: Sink) {
    this.#client = client
    this.#bucket = bucket
    this.#sink = sink
  }

  /** Throws the client's errors. */
  async read(range: KeyRange): Promise<void> {
    const ahead: Promise<() => Promise<void>>[] = []
    for await (const key of listKeys(this.#client, this.#bucket, range)) {
      ahead.push(this.#made(key))
      while (ahead.length >= Math.min(MAX_CONCURRENCY, MAX_BYTES_IN_FLIGHT / this.#largestBytes))
        await (await ahead.shift()!)()
    }
    for (const made of ahead) await (await made)()
  }

  /** Fetches a key, and returns the step to run in key order. Never rejects, because it may not be awaited yet. */
  async #made(key: Uint8Array): Promise<() => Promise<void>> {
    try {
      const fields = { op: 'get', bucket: this.#bucket, key }
      const reply = await this.#client.call(fields, false, this.#client.deadline({}))
      const { versions = [] } = reply as Partial<Entry>
      // Deleted since it was listed.
      if (versions.length === 0) return async () => {}
      const bytes = versions.reduce((sum, { value }) => sum + value.length, 0)
      this.#largestBytes = Math.max(bytes, this.#largestBytes * 0.99, 1)
      const made = await this.#sink.make({ key, versions })
      return async () => {
        await this.#sink.take(made)
        this.keys++
        this.bytes += bytes
      }
    } catch (error) {
      return async () => {
        if (!(error instanceof InvalidEntry)) throw error
        this.leftOut.add(Buffer.from(key).toString(), error.message)
      }
    }
  }
}
