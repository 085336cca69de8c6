/**
 * `rotunda import BUCKET FILE|DIR|-`: stores the lines of an export, the records of a table or of JSON, or the files of
 * a directory with their paths as keys, many at a time.
 */

import { setMaxListeners } from 'node:events'
import { createReadStream } from 'node:fs'
import { readdir, readFile, stat } from 'node:fs/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { load as backupIn } from '../../../backup/files/manifest.js'
import { pointsIn } from '../../../backup/files/series.js'
import type { Client } from '../../../client/client.js'
import { RotundaError } from '../../../client/errors.js'
import type { Fields, Reply } from '../../../client/transport/target.js'
import { ConcurrencyLimiter } from '../../../common/concurrency.js'
import { limits } from '../../../common/limits.js'
import { Fault, UsageError } from '../../../config/errors.js'
import { type Invocation, type Settings, setting } from '../../../config/settings.js'
import { bytesText, count, duration } from '../../../diagnostics/amounts.js'
import { whyUnreadable } from '../../../io/text-file.js'
import { DOCUMENT_TYPE } from '../../../protocol/documents/origins.js'
import { splitDocument } from '../../../protocol/documents/split.js'
import { commandText, type Properties, propertiesCommand, propertiesOf } from '../../remote/bucket-setup.js'
import { connectClient, faultOf } from '../../remote/client.js'
import { hasOtherKind, refuseOtherKind } from '../../remote/other-kind.js'
import { LiveLine, oneLine, printError, printJson, printLine, shellWord } from '../../terminal.js'
import { type Entry, entryIn, InvalidEntry, SkippedEntries, type Version } from './entry.js'
import { typeOf } from './file-types.js'
import { linesOf } from './lines.js'
import { Notes } from './records/notes.js'
import { RECORD_SETTINGS } from './records/options.js'
import { placeText } from './records/record.js'
import { isSortedAsText, keepsOrder } from './siblings.js'

/** Per key. Long enough to outlast overload or a brief outage of a node. */
const TIMEOUT_MS = 30_000
/** A small import must not wait for the count of a large bucket, nor long for one of its pages. */
const MAX_OTHER_KEYS = 1_000
const COUNT_MS = 5_000
const EXIT_INTERRUPTED = 130

const RECORDS_ADVICE = 'for CSV, TSV or JSON records, name the field that holds the key: --key-field NAME'
const PREFIX_ADVICE = ' with that prefix; --prefix chooses keys, and --under puts a text before them'
/** What ordinary records are told when they are read as the lines of an export. */
const OF_RECORDS = /^it (has no (key|value)|is not a JSON object)/

interface Source {
  readonly items: AsyncIterable<Item>
  readonly hasLines?: boolean
  /** How much of it was read, from 0 to 1, where that is known. */
  readonly share: () => number | undefined
}

export async function importEntries(invocation: Invocation): Promise<number> {
  const { settings, operands } = invocation
  const [bucket, from] = operands as [string, string]
  const source = await sourceOf(from, settings)
  const client = await connectClient(settings.urls, { timeoutMs: TIMEOUT_MS })
  const begunMs = performance.now()
  // Properties do not apply to atomic keys.
  const properties = settings.atomic ? undefined : await propertiesOf(bucket, settings.url)
  const writer = new Writer(client, bucket, settings.atomic)
  const seconds = () => (performance.now() - begunMs) / 1_000
  const line = new LiveLine(() => progress(writer, source.share(), seconds()))
  const stopped = () => {
    line.end()
    printError(`stopped: ${count(writer.keys, 'key')} stored; run the same command again to store them all`)
    process.exit(EXIT_INTERRUPTED)
  }
  process.once('SIGINT', stopped)
  let othersNote: string | undefined
  try {
    await checkKind(client, bucket, settings)
    const mayHaveOthers =
      source.hasLines && (await otherKeysNote(client, bucket, 0, invocation)) !== undefined
    await writer.store(settings.prefix || settings.under ? placed(source.items, settings) : source.items)
    if (mayHaveOthers && writer.leftOut.count === 0)
      othersNote = await otherKeysNote(client, bucket, writer.keys, invocation)
  } catch (error) {
    line.end()
    // After an error of the cluster, the list would only repeat that error.
    if (!writer.hasFailed) writer.leftOut.printError()
    if (!(error instanceof Fault) || writer.keys === 0) throw error
    throw new Fault(
      `${error.message}; ${count(writer.keys, 'key')} stored before: remove the cause, and run it again to store the rest`,
    )
  } finally {
    process.off('SIGINT', stopped)
    line.end()
    await client.close()
  }
  const { keys, bytes, leftOut } = writer
  leftOut.printError()
  if (
    keys === 0 &&
    settings.keyField.length === 0 &&
    leftOut.told.some(({ reason }) => OF_RECORDS.test(reason))
  )
    printError(RECORDS_ADVICE)
  if (writer.expired > 0)
    printError(`${count(writer.expired, 'key')} had expired already, and changed nothing`)
  for (const note of copyNotes(bucket, writer, properties ?? {}, settings.url)) printError(note)
  if (othersNote) printError(othersNote)
  if (keys + leftOut.count + writer.expired === 0)
    printError(`${from} has no entries${settings.prefix ? PREFIX_ADVICE : ''}`)
  const summary = {
    bucket,
    stored: keys,
    bytes,
    expired: writer.expired,
    notStored: leftOut.count,
    reasons: leftOut.told,
  }
  if (settings.json) await printJson({ ...summary, seconds: Number(seconds().toFixed(3)) })
  else await printLine(summaryText(bucket, writer, seconds()))
  return leftOut.count === 0 ? 0 : 1
}

/** Throws Fault if the keys would go where only atomic ones are. */
function checkKind(client: Client, bucket: string, settings: Settings): Promise<void> {
  const prefix = (settings.under ?? '') + (settings.prefix ?? '')
  const hasNoPlain = () =>
    client
      .bucket(bucket)
      .count({ prefix, limit: 1, timeoutMs: COUNT_MS })
      .then(
        (found) => found === 0,
        () => false,
      )
  return refuseOtherKind(
    bucket,
    settings,
    async () => (await hasOtherKind(bucket, { ...settings, prefix })) && hasNoPlain(),
  )
}

/** Undefined unless the bucket may have more keys than the `stored` ones. A token that may only write is told nothing. */
async function otherKeysNote(client: Client, bucket: string, stored: number, invocation: Invocation) {
  const { atomic, under = '', prefix: chosen = '' } = invocation.settings
  const [keys, prefix] = [atomic ? client.atomic(bucket) : client.bucket(bucket), under + chosen]
  const clear = commandText(['clear', bucket], { '--prefix': prefix, '--atomic': atomic }, invocation)
  try {
    const others =
      (await keys.count({ prefix, limit: stored + MAX_OTHER_KEYS, timeoutMs: COUNT_MS })) - stored
    if (others <= 0) return undefined
    return `${bucket} keeps at least ${count(others, 'key')} that the file lacks; if it should be an exact copy, run this, and import again: ${clear}`
  } catch (error) {
    if (!(error instanceof RotundaError)) throw error
    return error.code === 'FORBIDDEN'
      ? undefined
      : `${bucket} may keep keys that the file lacks: ${error.message}`
  }
}

/** How the bucket reads otherwise than the one that was exported. */
function* copyNotes(bucket: string, writer: Writer, properties: Properties, url: URL): Generator<string> {
  const { resolve, ttlSeconds } = properties
  const without = (name: keyof Properties) =>
    `run this, and import again: ${propertiesCommand(bucket, { ...properties, [name]: undefined }, url)}`
  if (resolve === 'newest' && writer.withSiblings > 0)
    yield `${bucket} has resolve: newest, so ${count(writer.withSiblings, 'key')} kept only the last of their siblings; to keep all, ${without('resolve')}`
  if (ttlSeconds !== undefined && writer.withoutExpiry > 0)
    yield `${count(writer.withoutExpiry, 'key')} without expiresAt got the ttlSeconds of ${bucket}, ${duration(ttlSeconds)}; to keep them for ever, ${without('ttlSeconds')}`
  // Since 0.7.0, each version of an export has `expiresAt`.
  if (writer.unordered > 0 && writer.withoutExpiry > 0)
    yield `the last sibling of a line becomes the newest, but exports before 0.7.0 have them in another order; if ${count(writer.unordered, 'key')} came from one, export again, or use rotunda restore --into`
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

function refuseIdleFlags(settings: Settings): void {
  const { keyField, numbers, types } = settings
  const given = RECORD_SETTINGS.find((key) => [settings[key] ?? []].flat().some((value) => value !== false))
  if (given && keyField.length === 0) throw new UsageError(`--${setting(given).flag} needs --key-field`)
  if (settings.decimal && numbers.length === 0 && !types.some(([, type]) => type.startsWith('number')))
    throw new UsageError('--decimal needs --numbers, or --types NAME:number')
  if (settings.repeatedHour && !settings.timeZone) throw new UsageError('--repeated-hour needs --time-zone')
}

async function sourceOf(from: string, settings: Settings): Promise<Source> {
  const hasRecords = settings.keyField.length > 0
  refuseIdleFlags(settings)
  const itemsOf = hasRecords ? itemsOfRecords : itemsOfLines
  if (from === '-') {
    if (process.stdin.isTTY) process.stderr.write('Type lines of JSON; end them with Ctrl-D.\n')
    return {
      items: itemsOf(process.stdin, 'standard input', settings),
      share: () => undefined,
      hasLines: !hasRecords,
    }
  }
  const there = await stat(from).catch((error) => {
    throw new Fault(`${from} ${whyUnreadable(error)}`)
  })
  if (there.isDirectory()) {
    if (
      (await backupIn(from).catch(() => undefined)) !== undefined ||
      (await pointsIn(from).catch(() => [])).length > 0
    )
      throw new Fault(`${from} is a backup: "rotunda restore" restores it, with all its buckets`)
    const joined = `find ${shellWord(from)} -name '*.json.gz' -exec cat {} + | rotunda import BUCKET - --dialect dynamodb --key-field NAME`
    if (hasRecords)
      throw new UsageError(
        `--key-field takes one file, but ${from} is a directory; import its files one by one, or an export of DynamoDB at once: ${joined}`,
      )
    if ((await readdir(from)).some((name) => name === 'AWSDynamoDB' || name === 'manifest-files.json'))
      printError(
        `${from} looks like an export of DynamoDB, but each file becomes one key; for its items, run: ${joined}`,
      )
    return { items: itemsOfFiles(from), share: () => undefined }
  }
  const stream = createReadStream(from, { highWaterMark: 256 * 1024 })
  // A small file is read at once, long before it is stored.
  const share = () =>
    there.isFile() && stream.bytesRead < there.size ? stream.bytesRead / there.size : undefined
  return { items: itemsOf(stream, from, settings), share, hasLines: !hasRecords }
}

async function* itemsOfRecords(
  stream: AsyncIterable<Buffer>,
  name: string,
  settings: Settings,
): AsyncGenerator<Item> {
  const { recordsOf } = await import('./records/records.js')
  for await (const record of recordsOf(stream, { ...settings, name, notes: new Notes(printError) })) {
    const place = placeText(record)
    if (record.reason !== undefined) yield { place, reason: record.reason, advice: record.advice }
    else {
      const [key, value] = [Buffer.from(record.key), Buffer.from(record.json)]
      const entry = () => ({
        key,
        versions: [{ value, contentType: 'application/json', expiresAt: record.expiresAt }],
      })
      yield { place, key, bytes: value.length, entry }
    }
  }
}

async function* itemsOfLines(stream: AsyncIterable<Buffer>, name: string): AsyncGenerator<Item> {
  for await (const { number, text } of linesOf(stream, name)) {
    if (number === 1 && text?.trimStart().startsWith('['))
      throw new Fault(
        `${name} holds a list, but import takes one JSON object a line: jq -c '.[]' FILE | rotunda import BUCKET -; ${RECORDS_ADVICE}`,
      )
    if (number === 1 && /\.[ct]sv(\.gz)?$/i.test(name) && !/^\s*(\{|$)/.test(text ?? '?'))
      throw new Fault(`${name} is a table; ${RECORDS_ADVICE}`)
    if (text?.trim() !== '') yield itemOf(`line ${number}`, text)
  }
}

function itemOf(place: string, text: string | undefined): Item {
  if (text === undefined) return { place, reason: 'it is not in UTF-8' }
  try {
    const entry = entryIn(text)
    return { place, key: entry.key, bytes: text.length, entry: () => entry }
  } catch (error) {
    if (!(error instanceof InvalidEntry)) throw error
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

/** Filters by --prefix, and prepends --under. */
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

/** Writes and bytes in flight: enough to keep the nodes busy. */
const CONCURRENCY = 256
const MAX_BYTES_IN_FLIGHT = 32 * 1024 * 1024

/** Permanent errors of one entry. The import continues. */
const PER_KEY_ERRORS = new Set(['BAD_KEY', 'BAD_PARAM', 'TOO_LARGE', 'TOO_MANY_SIBLINGS'])
/** What helps if a node refuses an entry. */
const ADVICE: Readonly<Record<string, string>> = {
  TOO_MANY_SIBLINGS: 'copy them from a backup with "rotunda restore --into"',
  TOO_LARGE: 'leave out their largest fields, or start the nodes with a larger --value-bytes',
  BAD_KEY: `give them keys of up to ${limits.keyBytes} bytes, such as by another --key-field`,
}
/** Between the writes of siblings. A longer one is tried if the clocks of the nodes have mixed up their order. */
const SIBLING_PAUSES_MS = [2, 50, 1_000]
const FATAL_ERRORS = new Set(['UNAUTHENTICATED', 'FORBIDDEN'])
/** The import gives up after this many other errors in a row. */
const MAX_CONSECUTIVE_FAILURES = 64

/** An entry to store, or the reason for skipping it. */
type Item = {
  /** Its location for messages: "line 3", or a file path. */
  readonly place: string
} & (
  | { readonly reason: string; readonly advice?: string | undefined }
  | {
      readonly key: Uint8Array
      /** Its approximate size in memory. */
      readonly bytes: number
      readonly entry: () => Entry | Promise<Entry>
      readonly reason?: undefined
    }
)

export class Writer {
  readonly #client: Client
  readonly #bucket: string
  readonly #isAtomic: boolean
  readonly #limiter = new ConcurrencyLimiter(CONCURRENCY, MAX_BYTES_IN_FLIGHT)
  /** The latest write in flight for each key. */
  readonly #last = new Map<string, Promise<void>>()
  readonly leftOut = new SkippedEntries()
  keys = 0
  bytes = 0
  /** Keys that were left out because they have expired. Storing one would delete the key's present value. */
  expired = 0
  /** Stored keys with siblings, and those of them whose order may be that of an older export. */
  withSiblings = 0
  unordered = 0
  /** Stored keys with a version that leaves its expiry to the bucket. */
  withoutExpiry = 0
  #failedInARow = 0
  #fatalError: Error | undefined
  /** Aborts writes in flight after a fatal error, which they would also get. */
  readonly #ended = new AbortController()

  constructor(client: Client, bucket: string, isAtomic = false) {
    this.#isAtomic = isAtomic
    this.#client = client
    this.#bucket = bucket
    setMaxListeners(CONCURRENCY, this.#ended.signal)
  }

  get hasFailed(): boolean {
    return this.#fatalError !== undefined
  }

  /** Throws errors that would affect all remaining entries. */
  async store(items: AsyncIterable<Item>): Promise<void> {
    try {
      for await (const item of items) {
        if (this.#fatalError !== undefined) break
        if (item.reason !== undefined) this.leftOut.add(item.place, item.reason, item.advice)
        else await this.#limiter.begin(item.bytes, () => this.#storeInOrder(item))
      }
    } finally {
      await this.#limiter.empty()
    }
    if (this.#fatalError !== undefined) throw faultOf(this.#fatalError)
  }

  /** Serialises writes to the same key. Concurrent ones would become siblings. */
  async #storeInOrder(item: Exclude<Item, { reason: string }>): Promise<void> {
    const name = Buffer.from(item.key).toString('latin1')
    const before = this.#last.get(name)
    const own = before === undefined ? this.#store(item) : before.then(() => this.#store(item))
    this.#last.set(name, own)
    await own
    if (this.#last.get(name) === own) this.#last.delete(name)
  }

  async #store({ place, entry }: Exclude<Item, { reason: string }>): Promise<void> {
    try {
      const { key, versions: all } = await entry()
      const versions = all.filter(({ expiresAt }) => !expiresAt || Date.parse(expiresAt) > Date.now())
      if (versions.length === 0) return void this.expired++
      if (this.#isAtomic && versions.length > 1)
        return this.leftOut.add(
          place,
          `it has ${versions.length} siblings, and an atomic key holds one value`,
        )
      if (versions.length === 1) await this.#storeVersion(key, versions[0]!, true)
      else if (!(await this.#storeSiblings(key, versions)))
        return this.leftOut.add(
          place,
          'its siblings did not keep their order, for the clocks of the nodes differ: see "rotunda doctor", and import again',
        )
      this.keys++
      if (versions.some(({ expiresAt }) => expiresAt === undefined)) this.withoutExpiry++
      this.bytes += versions.reduce((sum, { value }) => sum + value.length, 0)
      this.#failedInARow = 0
    } catch (error) {
      this.#failed(place, error as Error)
    }
  }

  /** The first version replaces the stored value, and the others become its siblings. False if their times do not rise. */
  async #storeSiblings(key: Uint8Array, versions: readonly Version[]): Promise<boolean> {
    this.withSiblings++
    if (isSortedAsText(versions)) this.unordered++
    for (const pauseMs of SIBLING_PAUSES_MS) {
      for (const [index, version] of versions.entries()) {
        if (index > 0) await sleep(pauseMs, undefined, { signal: this.#ended.signal })
        await this.#storeVersion(key, version, index === 0)
      }
      if (keepsOrder(versions, await this.#shown(key))) return true
    }
    return false
  }

  /** Empty for a token that may only write. */
  async #shown(key: Uint8Array): Promise<readonly Version[]> {
    const deadline = this.#client.deadline({ signal: this.#ended.signal })
    try {
      const reply = await this.#client.call(
        { op: 'get', bucket: this.#bucket, key, r: 'quorum' },
        false,
        deadline,
      )
      return (reply as Partial<Entry>).versions ?? []
    } catch (error) {
      if (error instanceof RotundaError && error.code === 'FORBIDDEN') return []
      throw error
    }
  }

  /** A JSON object above the limit of a value may be a document that two sides of a partition have filled. */
  async #storeVersion(key: Uint8Array, version: Version, replace: boolean): Promise<void> {
    if (this.#isAtomic)
      return void (await this.#put(key, version, { op: 'atomic.replace', unconditional: true }))
    try {
      await this.#put(key, version, { replace })
    } catch (error) {
      const limitBytes =
        error instanceof RotundaError && error.code === 'TOO_LARGE' && error.numbers?.limitBytes
      const isJson = version.contentType === 'application/json' && version.contentEncoding === undefined
      const values = limitBytes && isJson ? splitDocument(version.value, limitBytes) : undefined
      if (values === undefined) throw error
      const parts = values.map((value) => ({ ...version, value, contentType: DOCUMENT_TYPE }))
      // With one context for all they become siblings, also in a bucket with `resolve: newest`.
      const { context } = await this.#put(key, parts[0]!, { replace })
      for (const part of parts) await this.#put(key, part, { context })
    }
  }

  #put(key: Uint8Array, version: Version, how: Fields): Promise<Reply> {
    const operation = this.#client.operation()
    const fields = { op: 'put', bucket: this.#bucket, key, ...version, ...how, operation }
    if (version.expiresAt === null) Object.assign(fields, { expiresAt: undefined, ttl: 'none' })
    return this.#client.call(fields, true, this.#client.deadline({ signal: this.#ended.signal }))
  }

  #failed(place: string, error: Error): void {
    if (this.#fatalError !== undefined) return
    if (!(error instanceof RotundaError)) {
      // A file that has gone since, or may not be read. Anything else is a bug.
      if ('syscall' in error) this.leftOut.add(place, `it ${whyUnreadable(error as NodeJS.ErrnoException)}`)
      else this.#end(error)
      return
    }
    this.leftOut.add(place, error.message, ADVICE[error.code])
    if (PER_KEY_ERRORS.has(error.code)) return
    this.#failedInARow++
    if (FATAL_ERRORS.has(error.code) || this.#failedInARow >= MAX_CONSECUTIVE_FAILURES) this.#end(error)
  }

  #end(fatalError: Error): void {
    this.#fatalError = fatalError
    this.#ended.abort()
  }
}

interface Found {
  /** Relative to the directory, with slashes. */
  readonly path: Buffer
  /** Why it cannot be stored. */
  readonly reason?: string
  readonly bytes: number
}

const SLASH = Buffer.from('/')

/** In the order of their names. Names are bytes: not all of them are text. */
async function* filesIn(directory: Buffer, below = Buffer.alloc(0)): AsyncGenerator<Found> {
  const entries = await readdir(below.length === 0 ? directory : Buffer.concat([directory, SLASH, below]), {
    encoding: 'buffer',
    withFileTypes: true,
  })
  entries.sort((one, other) => Buffer.compare(one.name, other.name))
  for (const entry of entries) {
    const path = below.length === 0 ? entry.name : Buffer.concat([below, SLASH, entry.name])
    if (entry.isDirectory()) yield* filesIn(directory, path)
    else yield await found(directory, path, entry.isSymbolicLink())
  }
}

async function found(directory: Buffer, path: Buffer, isLink: boolean): Promise<Found> {
  try {
    const there = await stat(Buffer.concat([directory, SLASH, path]))
    const { size: bytes } = there
    if (there.isDirectory())
      return { path, bytes, reason: 'it is a link to a directory, and those are not followed' }
    if (!there.isFile()) return { path, bytes, reason: 'it is not a file' }
    if (bytes <= limits.valueBytesCeiling) return { path, bytes }
    return {
      path,
      bytes,
      reason: `it has ${bytes} bytes, but a value can have at most ${limits.valueBytesCeiling}`,
    }
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    const leadsNowhere = isLink && (code === 'ENOENT' || code === 'ELOOP')
    const reason = leadsNowhere ? 'it is a broken link' : `it ${whyUnreadable(error as Error)}`
    return { path, bytes: 0, reason }
  }
}

async function entryOf(directory: Buffer, path: Buffer): Promise<Entry> {
  const value = await readFile(Buffer.concat([directory, SLASH, path]))
  return { key: path, versions: [{ value, contentType: typeOf(path.toString(), value) }] }
}
