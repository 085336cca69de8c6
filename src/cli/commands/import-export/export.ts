/** `rotunda export BUCKET FILE|DIR|-`: reads many keys at a time, and writes them in key order as JSON lines, a table or files. */

import type { Client } from '../../../client/client.js'
import { limits } from '../../../common/limits.js'
import type { IndexDefinitionJson } from '../../../common/status/cluster-json.js'
import { Fault, UsageError } from '../../../config/errors.js'
import type { Invocation } from '../../../config/settings.js'
import { bytesText, count, duration } from '../../../diagnostics/amounts.js'
import {
  indexesOf,
  indexNote,
  NEW_BUCKET,
  type Properties,
  propertiesCommand,
  propertiesOf,
  readsMinority,
  setAmong,
  tokenNotes,
} from '../../remote/bucket-setup.js'
import { connectClient, faultOf, type KeyRange, listPages } from '../../remote/client.js'
import { rangeText } from '../../remote/keys.js'
import { hasOtherKind, otherKindText, refuseOtherKind, warnOfOtherKind } from '../../remote/other-kind.js'
import { jsonText, LiveLine, oneLine, print, printError } from '../../terminal.js'
import { InvalidEntry, type Read, SkippedEntries, type Version } from './entry.js'
import { oldestFirst } from './siblings.js'
import { isDirectoryMeant, type Sink, toDirectory, toLines } from './sinks.js'
import { type Column, delimiterFor, toColumns, toTable } from './table-sink.js'

/** Per key. Long enough to outlast overload or a brief outage of a node. */
const TIMEOUT_MS = 30_000
const EXIT_INTERRUPTED = 130
/** Endings that promise a format or a compression that export does not write. */
const OTHER_FORMAT =
  /\.(xls[xmb]?|ods|numbers|parquet|avro|orc|arrow|feather|bson|sql|sqlite3?|xml|html?|ya?ml|toml|pdf|zip|7z|tar|tgz|zst|xz|bz2)(\.gz)?$/i

export async function exportEntries({ settings, operands }: Invocation): Promise<number> {
  const [bucket, to = '-'] = operands as [string, string?]
  if (settings.from === undefined && operands.length < 2)
    throw new UsageError('export needs FILE|DIR|-; usage: rotunda export BUCKET FILE|DIR|-')
  const [ending] = OTHER_FORMAT.exec(to) ?? []
  if (ending && !(await isDirectoryMeant(to)))
    throw new UsageError(
      `export writes no ${ending} files: end the name with .csv for a spreadsheet, or .ndjson for an exact copy; add .gz to compress it`,
    )
  const source = await sourceOf(bucket, settings)
  const begunMs = performance.now()
  const sink = await sinkFor(to, source, settings)
  const reader = new Reader(sink, settings.dropExpiry)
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
    await reader.read(source.entries())
    if (reader.keys + reader.leftOut.count === 0) await refuseOtherKind(bucket, settings, source.hasOtherKind)
    await sink.end()
  } catch (error) {
    sink.abandon()
    throw faultOf(error)
  } finally {
    process.off('SIGINT', stopped)
    line.end()
    await source.close()
  }
  const { keys, bytes, leftOut } = reader
  leftOut.printError()
  if (keys + leftOut.count === 0) printError(`${bucket} has no keys${rangeText(settings)}`)
  if (settings.from === undefined) await warnOfOtherKind(bucket, settings)
  if (reader.flattened > 0)
    printError(
      `${count(reader.flattened, 'key')} had metadata or a content type that ${to} does not hold; export to a .ndjson file for an exact copy`,
    )
  if (reader.withTombstones > 0)
    printError(
      `${count(reader.withTombstones, 'key')} had a value beside a concurrent delete; the export has only the value, and "rotunda backup" has both`,
    )
  for (const note of await source.notes()) printError(note)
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

/** What the export leaves out, with the commands that give it to a copy. Undefined: the node has not told. */
function setupNotes(
  bucket: string,
  properties: Properties | undefined,
  indexes: readonly IndexDefinitionJson[] | undefined,
  { atomic, url }: Invocation['settings'],
): string[] {
  const notes = indexes?.map(indexNote) ?? [
    `indexes are not in the export; "rotunda index list" shows those of ${bucket}, and "rotunda index create" makes them`,
  ]
  // They do not apply to atomic keys.
  if (atomic) return notes
  if (properties === undefined)
    notes.unshift(`properties are not in the export; GET /v1/buckets/${bucket} shows them, and PUT sets them`)
  else if (Object.keys(properties).length > 0)
    notes.unshift(
      `the properties of ${bucket} are not in the export; to give them to the bucket ${NEW_BUCKET}, run: ${propertiesCommand(NEW_BUCKET, properties, url)}`,
    )
  return notes
}

/** The read may still be on its way. */
interface PendingEntry {
  readonly key: Uint8Array
  readonly read: Read | Promise<Read>
}

async function sinkFor(
  to: string,
  { entries, properties }: { entries: () => AsyncIterable<PendingEntry>; properties: Properties | undefined },
  { atomic, dropExpiry }: Invocation['settings'],
): Promise<Sink> {
  const hasTtl = !atomic && properties?.ttlSeconds !== undefined
  if (await isDirectoryMeant(to)) return toDirectory(to, hasTtl)
  const delimiter = delimiterFor(to)
  if (delimiter === undefined) return toLines(to)
  const columns = new Set<Column>()
  const reader = new Reader(toColumns(columns, hasTtl), dropExpiry)
  const line = new LiveLine(() => `finding the columns: ${reader.keys.toLocaleString('en-US')} keys`)
  try {
    await reader.read(entries())
  } catch (error) {
    throw faultOf(error)
  } finally {
    line.end()
  }
  return toTable(to, delimiter, columns)
}

async function sourceOf(bucket: string, settings: Invocation['settings']) {
  if (settings.from !== undefined) {
    const { lossWarnings, StoredBackup } = await import('../../../backup/files/stored-backup.js')
    const { entriesOfBackup } = await import('./from-backup.js')
    const backup = await StoredBackup.open(settings.from, printError, settings.at)
    // Ctrl-C and a closed pipe end the process at once.
    process.once('exit', backup.close)
    const { buckets, indexes = [], series, ended } = backup.manifest
    const afterLoss = lossWarnings(backup)
    if (afterLoss.length > 0 && series !== undefined && settings.at === undefined)
      throw new Fault(`${afterLoss.join('; ')}. To export this point all the same, add --at ${ended}`)
    for (const warning of afterLoss) printError(`warning: ${warning}`)
    const properties = buckets && setAmong(buckets.find((one) => one.bucket === bucket)?.properties ?? {})
    const own = indexes.filter((one) => one.bucket === bucket && one.atomic === settings.atomic)
    const notes = new Set(setupNotes(bucket, properties, own, settings))
    const entries = () => entriesOfBackup(backup, bucket, settings, notes)
    const hasOtherKind = async () => notes.has(otherKindText(bucket, settings.atomic))
    return { entries, properties, hasOtherKind, notes: async () => notes, close: async () => {} }
  }
  if (settings.at !== undefined) throw new UsageError('--at needs --from')
  const client = await connectClient(settings.urls, { timeoutMs: TIMEOUT_MS })
  const properties = await propertiesOf(bucket, settings.url)
  const notes = async () => [
    ...setupNotes(bucket, properties, await indexesOf(bucket, settings), settings),
    ...(await tokenNotes(bucket, undefined, settings)),
  ]
  // Gets must see what the listing has seen. It raises a low `r`, and keeps a high one or `local`.
  const r = !settings.atomic && (await readsMinority(bucket, settings.url)) ? 'quorum' : undefined
  return {
    entries: () => liveEntries(client, bucket, settings, r),
    properties,
    hasOtherKind: () => hasOtherKind(bucket, settings),
    notes,
    close: () => client.close(),
  }
}

/** Values come with the listing. Hundreds of gets at once would read each row again, and hold up those of users. */
async function* liveEntries(
  client: Client,
  bucket: string,
  range: KeyRange,
  r: 'quorum' | undefined,
): AsyncGenerator<PendingEntry> {
  const how = range.atomic ? { op: 'atomic.get' } : { op: 'get', r }
  const get = (key: Uint8Array) =>
    client.call({ ...how, bucket, key }, false, client.deadline({})).then(readIn)
  for await (const { keys, entries } of listPages(client, bucket, range, true))
    for (const [at, key] of keys.map((one) => Buffer.from(one)).entries())
      yield { key, read: entries ? readIn(entries[at]!) : get(key) }
}

/** The answer for an atomic key is its one version. */
function readIn(reply: object): Read {
  return 'value' in reply ? { versions: [reply as Version] } : { versions: [], ...(reply as Partial<Read>) }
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

const OWNERS_AWAY =
  'it was listed, but too few of its owners answered the read; export again when "rotunda status" shows that they are up'
const MAX_CONCURRENCY = 256
/** The read-ahead budget, estimated from recent value sizes. */
const MAX_BYTES_IN_FLIGHT = 32 * 1024 * 1024

class Reader {
  readonly #sink: Sink
  readonly #dropsExpiry: boolean
  readonly leftOut = new SkippedEntries()
  keys = 0
  bytes = 0
  /** Exported keys of which the sink holds only the value. */
  flattened = 0
  withTombstones = 0
  /** Assumes large values until some have been seen. */
  #largestBytes: number = limits.valueBytes

  constructor(sink: Sink, dropsExpiry: boolean) {
    this.#dropsExpiry = dropsExpiry
    this.#sink = sink
  }

  /** Throws the client's errors. */
  async read(entries: AsyncIterable<PendingEntry>): Promise<void> {
    const ahead: Promise<() => Promise<void>>[] = []
    for await (const entry of entries) {
      ahead.push(this.#made(entry))
      while (ahead.length >= Math.min(MAX_CONCURRENCY, MAX_BYTES_IN_FLIGHT / this.#largestBytes))
        await (await ahead.shift()!)()
    }
    for (const made of ahead) await (await made)()
  }

  /** Waits for a key's versions, and returns the step to run in key order. Never rejects, because it may not be awaited yet. */
  async #made({ key, read }: PendingEntry): Promise<() => Promise<void>> {
    try {
      const { versions: shown, tombstones, sloppy } = await read
      // Without `expiresAt`, a version would get the time to live of the bucket that it is imported into.
      const versions = oldestFirst(
        shown.map((one) => ({ ...one, expiresAt: this.#dropsExpiry ? undefined : (one.expiresAt ?? null) })),
      )
      if (versions.length === 0 && sloppy) throw new InvalidEntry(OWNERS_AWAY)
      // Deleted since it was listed.
      if (versions.length === 0) return async () => {}
      const bytes = versions.reduce((sum, { value }) => sum + value.length, 0)
      this.#largestBytes = Math.max(bytes, this.#largestBytes * 0.99, 1)
      const made = await this.#sink.make({ key, versions })
      return async () => {
        await this.#sink.take(made)
        this.keys++
        if (tombstones) this.withTombstones++
        if (this.#sink.drops?.(key, versions[0]!)) this.flattened++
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
