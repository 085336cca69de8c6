/** `rotunda list [BUCKET]`: the buckets, or a range of the live keys of one. One page of them is held at a time, so that the bucket may have any size. */

import { isUtf8 } from 'node:buffer'
import { setTimeout as sleep } from 'node:timers/promises'
import { backoffMs } from '../../common/backoff.js'
import { limits } from '../../common/limits.js'
import { UsageError } from '../../config/errors.js'
import type { Invocation, Settings } from '../../config/settings.js'
import { bytesText } from '../../diagnostics/amounts.js'
import { plainJson } from '../../io/plain-json.js'
import { ask, type HttpRequest, type HttpResponse, httpModuleOf, json } from '../remote/http.js'
import { base64, bucketPath, checked64, rangeText } from '../remote/keys.js'
import { warnOfOtherKind } from '../remote/other-kind.js'
import { queryOf } from '../remote/query.js'
import { isInteractive, print, printError, printOrExit } from '../terminal.js'

/** A key in a response: text, or base64url if it is binary. */
type Key = string | { readonly key64: string }

/** A plain key has `versions`, and an atomic one `value`. Values are in base64. */
interface Entry {
  readonly key?: string
  readonly key64?: string
  readonly value?: string
  readonly versions?: readonly { readonly value?: string; readonly deleted?: true; readonly repeat?: true }[]
}

type BucketName = string | { readonly bucket64: string }

interface Listing<Item> {
  /** The member of a page that holds the items. */
  readonly member: 'keys' | 'entries' | 'buckets'
  readonly path: string
  readonly query: HttpRequest['query']
  /** The `limit` to ask for when this many items are still wanted. */
  readonly pageSize: (wanted: number) => number
  readonly shown: (item: Item) => string
  readonly whenEmpty: string
}

export async function list({ settings, operands: [bucket] }: Invocation): Promise<number> {
  if (settings.atomic && settings.conflicts) throw new UsageError('atomic keys have no conflicts')
  const query = queryOf(settings)
  if (bucket === undefined) await printAll(bucketListing(settings), bucket, settings)
  else if (settings.values)
    await printAll(entryListing(keyListing(bucket, query, settings), settings), bucket, settings)
  else await printAll(keyListing(bucket, query, settings), bucket, settings)
  return 0
}

function keyListing(bucket: string, query: HttpRequest['query'], settings: Settings): Listing<Key> {
  const { json: asJson, key64, reverse, conflicts, atomic, r, index } = settings
  const bound = (name: 'prefix' | 'start' | 'end') => {
    const text = settings[name]
    return text && (key64 ? checked64(text, `--${name}`) : base64(text))
  }
  const inJson = (key: Key) => plainJson(JSON.stringify(key64 ? { key64: bytesOf(key) } : key))
  return {
    member: 'keys',
    path: bucketPath(bucket, atomic ? 'atomic' : 'kv'),
    query: {
      ...query,
      grouped: settings.grouped ? 'true' : undefined,
      ...{ prefix: bound('prefix'), start: bound('start'), end: bound('end'), r },
      reverse: reverse ? 'true' : undefined,
      conflicts: conflicts ? 'true' : undefined,
    },
    // A search for conflicts examines this many keys, however few it finds.
    pageSize: (wanted) => (conflicts ? limits.listPageKeys : Math.min(wanted, limits.listPageKeys)),
    shown: asJson ? inJson : key64 ? bytesOf : lineOf,
    whenEmpty: `no ${index ? 'matching ' : ''}keys ${conflicts ? 'with siblings ' : ''}in ${bucket}${rangeText(settings)}`,
  }
}

function entryListing(keys: Listing<Key>, { json: asJson }: Settings): Listing<Entry> {
  const lines = (entry: Entry) => {
    const key = keys.shown(entry.key ?? { key64: entry.key64! })
    const versions = entry.versions?.filter(({ deleted, repeat }) => !deleted && !repeat) ?? [entry]
    return versions.map(({ value }) => `${key}\t${valueText(Buffer.from(value!, 'base64'))}`).join('\n')
  }
  const shown = asJson ? (entry: Entry) => plainJson(JSON.stringify(entry)) : lines
  return { ...keys, member: 'entries', query: { ...keys.query, values: 'true' }, shown }
}

function valueText(value: Buffer): string {
  if (!isUtf8(value)) return `(${bytesText(value.length)} that are no text)`
  const text = value.toString()
  return UNPRINTABLE.test(text) ? plainJson(JSON.stringify(text)) : text
}

const OF_KEYS = ['key64', 'conflicts', 'start', 'end', 'reverse', 'values', 'r', 'index'] as const

function bucketListing(settings: Settings): Listing<BucketName> {
  const { json: asJson, prefix, atomic } = settings
  const misplaced = OF_KEYS.find((name) => settings[name])
  if (misplaced) throw new UsageError(`--${misplaced} needs a BUCKET; "rotunda list" shows them`)
  return {
    member: 'buckets',
    path: '/v1/buckets',
    query: { prefix, atomic: atomic ? 'true' : undefined },
    pageSize: (wanted) => Math.min(wanted, limits.listPageBuckets),
    shown: (name) =>
      asJson || typeof name !== 'string' || UNPRINTABLE.test(name) ? plainJson(JSON.stringify(name)) : name,
    whenEmpty: `no bucket that you may read holds keys${prefix ? ' and has that prefix' : ''}`,
  }
}

async function printAll<Item>(
  listing: Listing<Item>,
  bucket: string | undefined,
  settings: Settings,
): Promise<void> {
  const opening = `{"${listing.member}": [`
  let isEmpty = true
  for await (const items of pages(listing, settings)) {
    const entries = items.map(listing.shown)
    await printOrExit(
      settings.json ? `${isEmpty ? opening : ','}\n${entries.join(',\n')}` : `${entries.join('\n')}\n`,
    )
    isEmpty = false
  }
  if (settings.json) await print(isEmpty ? `${opening}]}\n` : '\n]}\n')
  else if (isEmpty && isInteractive()) printError(listing.whenEmpty)
  if (isEmpty && !settings.conflicts && !settings.index) await warnOfOtherKind(bucket, settings)
}

/** Yields only non-empty pages. */
async function* pages<Item>(
  listing: Listing<Item>,
  { url, limit, timeout }: Settings,
): AsyncGenerator<readonly Item[]> {
  const { member, path, pageSize } = listing
  const { Agent } = httpModuleOf(url)
  const agent = new Agent({ keepAlive: true })
  let left = limit ?? Number.POSITIVE_INFINITY
  let cursor: string | undefined
  try {
    do {
      const query = { ...listing.query, cursor, limit: `${pageSize(left)}`, timeout: timeout?.toString() }
      const answer = await askWithRetries(url, { method: 'GET', path, query, timeoutMs: timeout, agent })
      const page = json<Record<typeof member, Item[]> & { cursor: string | null }>(answer, url, [
        member,
        'cursor',
      ])
      const items = page[member].slice(0, left)
      if (items.length > 0) yield items
      left -= items.length
      cursor = page.cursor ?? undefined
    } while (cursor !== undefined && left > 0)
  } finally {
    agent.destroy()
  }
}

const TRIES = 6
const INITIAL_BACKOFF_MS = 100

/** A transient error on one page must not abort a long listing. */
async function askWithRetries(url: URL, httpRequest: HttpRequest): Promise<HttpResponse> {
  for (let attempt = 1; ; attempt++) {
    const answer = await ask(url, httpRequest)
    if ((answer.status !== 503 && answer.status !== 504) || attempt === TRIES) return answer
    await sleep(backoffMs(attempt - 1, INITIAL_BACKOFF_MS))
  }
}

function bytesOf(key: Key): string {
  return typeof key === 'string' ? base64(key) : key.key64
}

/** Control characters, line breaks, bidi controls, and leading or trailing whitespace. */
const UNPRINTABLE = /[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]|^\s|\s$/u
const MARKED = '--key64 '

/** The key as typed after `rotunda get BUCKET`. Binary and unprintable keys use --key64. */
function lineOf(key: Key): string {
  if (typeof key === 'string' && !UNPRINTABLE.test(key) && !key.startsWith(MARKED)) return key
  const bytes = bytesOf(key)
  return `${MARKED}${bytes.startsWith('-') ? '-- ' : ''}${bytes}`
}
