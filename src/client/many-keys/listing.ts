/** Listings of a range of keys, for plain and atomic buckets alike: `keys`, `entries`, `page` and `count`. */

import type { Caller } from '../caller.js'
import type { GoOn } from '../closing.js'
import { bytesOf } from '../codecs.js'
import { type Deadline, onAbort } from '../deadline.js'
import { CodecError } from '../errors.js'
import { checkOption } from '../options/arguments.js'
import type { CallOptions } from '../options/call-options.js'
import { traced } from '../tracing.js'
import { type CallReply, type Fields, type RawVersion, valueBytesIn } from '../transport/target.js'
import type { ValueCoder } from '../value-coder.js'
import { inBatches, isOfEntry } from './bulk.js'

/** Keys are compared by their UTF-8 bytes. All bounds that are given apply, and one that is `undefined` is refused. */
export interface RangeOptions extends CallOptions {
  /** Only keys that begin with this. */
  readonly prefix?: string
  /** Only this key and higher ones, also in reverse. */
  readonly start?: string
  /** Only keys below this one, also in reverse. */
  readonly end?: string
  /** From the highest key to the lowest. */
  readonly reverse?: boolean | undefined
}

export interface CountOptions extends RangeOptions {
  /** The count stops at this number. */
  readonly limit?: number | undefined
}

export interface ListOptions extends RangeOptions {
  /** The maximum number of keys. Default: all, or 100 for a page. */
  readonly limit?: number | undefined
  /**
   * Called for an entry that cannot be read, which is then left out: a CodecError, a SiblingsError, or what `merge` has
   * thrown. The key is bytes if it is not text. Without this, the call rejects with a ListError.
   */
  readonly onError?: ((key: string | Uint8Array, error: Error) => unknown) | undefined
}

/** The error of an entry that cannot be read. */
export interface ListError<Value = unknown> extends Error {
  readonly key: string | Uint8Array
  /** For `page` or `entries`, to continue after that key. */
  readonly cursor: string
  /** Of a `page`: its entries before that key. */
  readonly entries?: Page<Value>['entries']
}

export interface PageOptions extends ListOptions {
  /** The `cursor` or `previous` of a page, or from a ListError. That call must have had the same range and direction. */
  readonly cursor?: string | null | undefined
}

export interface Page<Value> {
  /** `limit` of them, unless the range has ended, they hold a megabyte or more, or many were left out. */
  readonly entries: [key: string, value: Value][]
  /** For the next page; undefined at the end. */
  readonly cursor: string | undefined
  /** The cursor of the page before. The first page has none. */
  readonly previous?: string
}

type Key = string | Uint8Array
type Read<Value> = Promise<{ readonly found: boolean; readonly value?: Value | undefined }>
/** Only plain buckets have `r`. */
type Options = PageOptions & { readonly r?: unknown }

/** What a listing needs of its bucket. */
export interface Listable<Value> {
  /** The fields of a request that name it, and those of a query. */
  readonly fields: Fields
  /** Further fields of a listing, which take requests to find. */
  lateFields?: ((deadline: Deadline) => Promise<Fields>) | undefined
  /** False for a key that a node has listed, and that does not match the query as it is read. */
  readonly keeps?: (value: unknown, entry: CallReply, key: string) => boolean
  /** Throws the error of a request in better words. */
  readonly failed?: (error: unknown) => never
  /** The `r` of a call with these options. Atomic buckets have none. */
  quorumOf?(options: CallOptions): unknown
  /** What `get` makes of a node's answer. */
  readOf(key: string, reply: CallReply, deadline: Deadline): Read<Value>
  /** A watch with these fields. */
  watch(fields: Fields, options: CallOptions): unknown
  /** For the entries that have only a value and its content type. */
  readonly coder: ValueCoder<Value>
  /** What `readOf` depends on beside the coder. The first is the bucket's merge. */
  readonly merging?: readonly unknown[]
}

interface Answer {
  readonly keys: readonly Key[]
  /** Absent unless values were asked for. */
  readonly entries?: readonly CallReply[]
  /** In hex. A query has them if its keys are not in their own order. */
  readonly positions?: readonly string[] | undefined
  readonly cursor?: string | null | undefined
  readonly previous?: string | null | undefined
}

/** An answer, and the node's cursor with which it was asked for. On the way back it is turned round, cursors and all. */
interface Part extends Answer {
  readonly from: string | undefined
}

/**
 * Where a listing goes on. Nodes make cursors only for the ends of their answers, so the cursor behind one key is that of
 * its answer, and its position in hex: the answer is asked for again, and the keys up to this one are dropped.
 */
interface Place {
  readonly cursor: string | undefined
  readonly behind?: string | undefined
}

/** One call's way through its range. */
interface Walk {
  readonly options: Options
  /** The entries that were left out, because they cannot be read. */
  unreadable: number
  /** Those that `keeps` has left out. */
  unmatched: number
}

/** Begins each cursor that leads back. */
export const BACK = 'B'

const REQUEST_KEYS = 500
const DEFAULT_PAGE_KEYS = 100
/** A `page` with this many bytes is not filled up. */
const PAGE_BYTES = 1024 * 1024
/** Nor is one that has left out this many entries: each may cost a further request. */
const PAGE_UNREADABLE = 16

export function checkListing({ limit, reverse, onError }: Options): void {
  checkOption('onError', onError, typeof onError === 'function', 'a function')
  checkOption('limit', limit, limit! >= 1 && Math.floor(limit!) === limit, 'a whole number above 0')
  checkOption('reverse', reverse, typeof reverse === 'boolean', 'true or false')
}

/** The options, checked and as they are now, since a listing reads them for each request. */
function ownOptions(options: Options): Options {
  checkListing(options)
  return { ...options }
}

/** An iteration gives each request its own timeout, and a `page` has one for all. */
export class Listing<Value> {
  readonly #caller: Caller
  readonly #bucket: Listable<Value>
  readonly #goOn: GoOn

  constructor(caller: Caller, bucket: Listable<Value>) {
    this.#caller = caller
    this.#bucket = bucket
    this.#goOn = caller.closing.steps()
  }

  keys(options: Options): AsyncGenerator<string, void, undefined> {
    return this.#keys(ownOptions(options))
  }

  async *#keys(options: Options): AsyncGenerator<string, void, undefined> {
    const walk = { options, unreadable: 0, unmatched: 0 }
    for await (const part of this.#parts(walk, !!this.#bucket.keeps))
      for (const key of part.entries ? await this.#kept(part, walk) : part.keys)
        if (typeof key === 'string') yield key
        else await leaveOut(walk, part, key, notText(key))
  }

  entries(options: Options): AsyncGenerator<[key: string, value: Value], void, undefined> {
    return this.#entries(ownOptions(options))
  }

  async *#entries(options: Options): AsyncGenerator<[key: string, value: Value], void, undefined> {
    const walk = { options, unreadable: 0, unmatched: 0 }
    for await (const part of this.#parts(walk, true))
      yield* this.#decodedAtOnce(part) ?? this.#entriesOf(part, walk)
  }

  count(options: Options): Promise<number> {
    return this.#caller.closing.awaits(this.#count(options))
  }

  async #count(options: Options): Promise<number> {
    let count = 0
    const walk = { options: ownOptions(options), unreadable: 0, unmatched: 0 }
    for await (const part of this.#parts(walk, !!this.#bucket.keeps))
      count += (part.entries ? await this.#kept(part, walk) : part.keys).length
    return count
  }

  /** The keys that match as they are read, and those that cannot be read. */
  async #kept(part: Part, walk: Walk): Promise<readonly Key[]> {
    if (this.#decodedAtOnce(part)) return part.keys
    const kept: Key[] = []
    for await (const reads of this.#reads(part, walk))
      for (const one of reads) if ('error' in one || one.found) kept.push(one.key)
    return kept
  }

  async page(given: Options): Promise<Page<Value>> {
    const options = ownOptions(given)
    const deadline = this.#caller.deadline(options)
    // `onError` may be waiting for `close`.
    return await this.#caller.closing.awaits(this.#page(options, deadline), deadline.timeoutMs)
  }

  async #page(options: Options, deadline: Deadline): Promise<Page<Value>> {
    const limit = options.limit ?? DEFAULT_PAGE_KEYS
    const entries: Page<Value>['entries'] = []
    const walk = { options, unreadable: 0, unmatched: 0 }
    let place = placeOf(options.cursor)
    let bytes = 0
    let first: Part | undefined
    do {
      const part = await this.#partAt(place, options, true, limit - entries.length, deadline)
      first ??= part
      const decoded = this.#decodedAtOnce(part)
      if (decoded) entries.push(...decoded)
      else for await (const entry of this.#entriesOf(part, walk, entries)) entries.push(entry)
      for (const entry of part.entries ?? []) bytes += valueBytesIn(entry)
      place = placeAfter(part, place)
    } while (
      place.cursor &&
      entries.length < limit &&
      bytes < PAGE_BYTES &&
      deadline.leftMs > deadline.timeoutMs / 2 &&
      walk.unreadable < PAGE_UNREADABLE
    )
    const goesBack = first.from?.[0] === BACK
    if (goesBack && !place.cursor && entries.length === 0)
      return this.#page({ ...options, cursor: undefined }, deadline)
    const [cursor, previous] = goesBack
      ? [first.previous ?? undefined, place.cursor]
      : [place.cursor, first.previous]
    return { entries: goesBack ? entries.reverse() : entries, cursor, ...(previous && { previous }) }
  }

  /** The next answer is fetched while one is used, so ending the iteration must abort that request. */
  async *#parts(walk: Walk, values: boolean): AsyncGenerator<Part, void, undefined> {
    const { options } = walk
    const { signal, limit } = options
    const ended = new AbortController()
    const abort = (): void => ended.abort(signal?.reason)
    if (signal?.aborted === true) abort()
    const stopListening = onAbort(signal, abort)
    let place = placeOf(options.cursor)
    let listed = 0
    const ask = (): Promise<Part> | undefined => {
      const left = (limit ?? Number.POSITIVE_INFINITY) - listed + walk.unreadable + walk.unmatched
      if (left <= 0) return undefined
      const deadline = this.#caller.deadline({ ...options, signal: ended.signal })
      const part = this.#partAt(place, options, values, left, deadline)
      // It may fail before it is awaited, or never be.
      part.catch(() => {})
      return part
    }
    try {
      for (let next = ask(); next !== undefined;) {
        const part = await next
        listed += part.keys.length
        place = placeAfter(part, place)
        next = place.cursor ? ask() : undefined
        yield part
        // Entries that were left out do not count for the limit.
        if (place.cursor) next ??= ask()
      }
    } finally {
      stopListening?.()
      ended.abort()
    }
  }

  async #partAt(
    { cursor, behind }: Place,
    options: Options,
    values: boolean,
    wanted: number,
    deadline: Deadline,
  ): Promise<Part> {
    let answer = await this.#ask(options, values, cursor, wanted, deadline)
    const goesBack = cursor?.[0] === BACK
    if (goesBack) {
      for (const list of [answer.keys, answer.entries, answer.positions]) (list as unknown[])?.reverse()
      answer = { ...answer, cursor: answer.previous, previous: answer.cursor }
    }
    if (behind === undefined) return { from: cursor, ...answer }
    const all = answer.positions ?? answer.keys.map(hexOf)
    const positions = all.filter((position) =>
      !options.reverse === goesBack ? position < behind : position > behind,
    )
    const keys = answer.keys.slice(all.length - positions.length)
    const entries = answer.entries?.slice(all.length - positions.length)
    return { from: cursor, ...answer, keys, positions, ...(entries && { entries }) }
  }

  async #ask(
    options: Options,
    values: boolean,
    cursor: string | undefined,
    wanted: number,
    deadline: Deadline,
  ): Promise<Answer> {
    const fields = {
      op: 'list',
      ...this.#bucket.fields,
      ...(this.#bucket.lateFields && (await this.#goOn(() => this.#bucket.lateFields!(deadline)))),
      prefix: options.prefix,
      start: options.start ?? undefined,
      end: options.end ?? undefined,
      reverse: options.reverse || undefined,
      cursor,
      limit: Math.min(wanted, REQUEST_KEYS),
      r: this.#bucket.quorumOf?.(options) ?? options.r,
      values: values || undefined,
      brief: values || undefined,
    }
    const { bucket, atomic } = this.#bucket.fields
    const call = { op: atomic ? 'atomic.list' : 'list', bucket: bucket as Key, key: undefined }
    return (await traced(this.#caller.platform, call, () =>
      this.#goOn(() => this.#caller.call(fields, false, deadline)),
    ).catch(this.#bucket.failed)) as unknown as Answer
  }

  /** The usual case without promises, which would cost more than the decoding. Undefined for any other. */
  #decodedAtOnce({ keys, entries }: Part): Page<Value>['entries'] | undefined {
    const { coder, keeps } = this.#bucket
    if (coder.schema || !entries?.every(hasValue)) return undefined
    try {
      const decoded: Page<Value>['entries'] = entries.map((entry, at) => [
        keyText(keys[at]!),
        coder.decoded(keys[at]!, entry),
      ])
      return !keeps || decoded.every(([key, value], at) => keeps(value, entries[at]!, key))
        ? decoded
        : undefined
    } catch {
      return undefined
    }
  }

  /** `earlier`: the entries of a page so far. */
  async *#entriesOf(
    part: Part,
    walk: Walk,
    earlier?: Page<Value>['entries'],
  ): AsyncGenerator<[string, Value], void, undefined> {
    for await (const reads of this.#reads(part, walk))
      for (const one of reads)
        if ('error' in one) await leaveOut(walk, part, one.key, one.error, earlier)
        else if (one.found) yield [one.key as string, one.value as Value]
  }

  #reads({ keys, entries }: Part, walk: Walk) {
    const { options } = walk
    const [caller, bucket] = [this.#caller, this.#bucket]
    const read = async (at: number) => {
      const [key, entry] = [keys[at]!, entries![at]!]
      try {
        const text = keyText(key)
        const { coder, keeps } = bucket
        const deadline = caller.deadline(options)
        const { found, value } = hasValue(entry)
          ? {
              found: true,
              value: await coder.checked(text, coder.decoded(text, entry), deadline, entry.value),
            }
          : await bucket.readOf(text, entry, deadline)
        if (!found || !keeps || keeps(value, entry, text)) return { key, found, value }
        walk.unmatched++
        return { key, found: false, value }
      } catch (error) {
        if (!isOfEntry(error, options)) throw error
        return { key, error }
      }
    }
    return inBatches(caller, options, keys.keys(), read)
  }
}

function hasValue(entry: CallReply): entry is CallReply & Pick<RawVersion, 'value' | 'contentType'> {
  return entry.value !== undefined
}

/** Tells `onError` of an entry that cannot be read. Without it, throws the ListError. */
async function leaveOut(
  walk: Walk,
  { from = '', keys, positions }: Part,
  key: Key,
  thrown: unknown,
  entries?: unknown,
): Promise<void> {
  // A `merge` may throw anything.
  const isError = typeof thrown === 'object' && thrown !== null && Object.isExtensible(thrown)
  const error = isError
    ? (thrown as Error)
    : new CodecError(`the merge has failed: ${String(thrown)}`, undefined, [], thrown)
  const { onError } = walk.options
  if (!onError) {
    // Not enumerable, so that a log of the error does not hold the values of others.
    if (entries) Object.defineProperty(error, 'entries', { value: entries, configurable: true })
    throw Object.assign(error, { key, cursor: `${from}.${positions?.[keys.indexOf(key)] ?? hexOf(key)}` })
  }
  walk.unreadable++
  await onError(key, error)
}

/** These texts compare as the bytes of their keys do. */
function hexOf(key: Key): string {
  return Array.from(bytesOf(key), (byte) => byte.toString(16).padStart(2, '0')).join('')
}

/** No cursor of a node has a dot. Anything malformed is left to the node to refuse. */
function placeOf(given: string | null | undefined): Place {
  const [, cursor, behind] = /^([\w-]*)\.([\da-f]+)$/.exec(given ?? '') ?? []
  return behind === undefined ? { cursor: given ?? undefined } : { cursor: cursor || undefined, behind }
}

function placeAfter({ cursor, keys }: Part, { behind }: Place): Place {
  return { cursor: cursor ?? undefined, behind: keys.length > 0 ? undefined : behind }
}

function notText(key: Uint8Array): CodecError {
  return new CodecError('a key of this bucket is not valid UTF-8; list it by HTTP or the command line', key)
}

export function keyText(key: Key): string {
  if (typeof key === 'string') return key
  throw notText(key)
}
