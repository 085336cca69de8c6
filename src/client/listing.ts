/** Listings of a range of keys, for plain and atomic buckets alike: `keys`, `entries`, `page` and `count`. */
import { lacksRanges, RANGES_NEED_UPGRADE } from '../common/ranges.js'
import { checkOption, checkOptions, OPTIONS } from './arguments.js'
import { inBatches } from './bulk.js'
import type { Caller, CallOptions } from './client.js'
import { type Deadline, onAbort } from './deadline.js'
import { CodecError, RotundaError } from './errors.js'
import { type Fields, type Reply, valueBytesIn } from './target.js'

/** Keys are compared by their UTF-8 bytes. All bounds that are given apply. */
export interface RangeOptions extends CallOptions {
  /** Only keys that begin with this. */
  readonly prefix?: string | undefined
  /** Only this key and higher ones, also in reverse. */
  readonly start?: string | undefined
  /** Only keys below this one, also in reverse. */
  readonly end?: string | undefined
  /** From the highest key to the lowest. */
  readonly reverse?: boolean | undefined
}

export interface ListOptions extends RangeOptions {
  /** The maximum number of keys. Default: all, or 100 for a page. */
  readonly limit?: number | undefined
}

export interface PageOptions extends ListOptions {
  /** From the page before, which must have had the same range and direction. */
  readonly cursor?: string | null | undefined
}

export interface Page<Value> {
  /** `limit` of them, unless the range has ended or they hold a megabyte or more. */
  readonly entries: [key: string, value: Value][]
  /** For the next page; undefined at the end. */
  readonly cursor: string | undefined
}

type Key = string | Uint8Array
type Read<Value> = Promise<{ readonly found: boolean; readonly value?: Value | undefined }>
/** Only plain buckets have `r`. */
type Options = PageOptions & { readonly r?: unknown }

/** What a listing needs of its bucket. */
export interface Listable<Value> {
  /** The fields of a request that name it. */
  readonly fields: Fields
  get(key: string, options: CallOptions): Read<Value>
  /** What `get` makes of a node's answer. */
  readOf(key: string, reply: Reply, deadline: Deadline): Read<Value>
  /** The size of all values read so far. Not needed if they are small. */
  readonly bytesRead?: () => number
}

interface Answer {
  readonly keys: readonly Key[]
  /** Absent while the cluster has older members. */
  readonly entries?: readonly Reply[]
  readonly cursor?: string | null
}

const COUNT_OPTIONS = new Set([...OPTIONS, 'start', 'end', 'reverse'])
const LIST_OPTIONS = new Set([...COUNT_OPTIONS, 'limit'])
const PAGE_OPTIONS = new Set([...LIST_OPTIONS, 'cursor'])

const REQUEST_KEYS = 500
const DEFAULT_PAGE_KEYS = 100
/** A `page` with this many bytes is not filled up. */
const PAGE_BYTES = 1024 * 1024

function check(call: string, options: Options, known: Set<string>): void {
  checkOptions(options, known, call)
  const { limit, reverse } = options
  checkOption('limit', limit, limit! >= 1 && Math.floor(limit!) === limit, 'a whole number above 0')
  checkOption('reverse', reverse, typeof reverse === 'boolean', 'true or false')
}

/** An iteration gives each request its own timeout, and a `page` has one for all. */
export class Listing<Value> {
  readonly #caller: Caller
  readonly #bucket: Listable<Value>

  constructor(caller: Caller, bucket: Listable<Value>) {
    this.#caller = caller
    this.#bucket = bucket
  }

  keys(options: Options): AsyncGenerator<string, void, undefined> {
    check('keys', options, LIST_OPTIONS)
    return this.#keys(options)
  }

  async *#keys(options: Options): AsyncGenerator<string, void, undefined> {
    for await (const { keys } of this.#answers(options, false)) for (const key of keys) yield keyText(key)
  }

  async *entries(options: Options): AsyncGenerator<[key: string, value: Value], void, undefined> {
    check('entries', options, LIST_OPTIONS)
    for await (const answer of this.#answers(options, true)) yield* this.#entriesOf(answer, options)
  }

  async count(options: Options): Promise<number> {
    check('count', options, COUNT_OPTIONS)
    let count = 0
    for await (const { keys } of this.#answers(options, false)) count += keys.length
    return count
  }

  async page(options: Options): Promise<Page<Value>> {
    check('page', options, PAGE_OPTIONS)
    const limit = options.limit ?? DEFAULT_PAGE_KEYS
    const deadline = this.#caller.deadline(options)
    const entries: Page<Value>['entries'] = []
    let cursor = options.cursor ?? undefined
    let bytes = 0
    do {
      const answer = await this.#ask(options, true, cursor, limit - entries.length, deadline)
      for await (const entry of this.#entriesOf(answer, options)) entries.push(entry)
      for (const entry of answer.entries ?? []) bytes += valueBytesIn(entry)
      cursor = answer.cursor ?? undefined
    } while (cursor !== undefined && entries.length < limit && bytes < PAGE_BYTES)
    return { entries, cursor }
  }

  /** The next answer is fetched while one is used, so ending the iteration must abort that request. */
  async *#answers(options: Options, values: boolean): AsyncGenerator<Answer, void, undefined> {
    const { signal } = options
    const ended = new AbortController()
    const abort = (): void => ended.abort(signal?.reason)
    if (signal?.aborted === true) abort()
    const stopListening = onAbort(signal, abort)
    let left = options.limit ?? Number.POSITIVE_INFINITY
    const ask = (cursor?: string): Promise<Answer> => {
      const deadline = this.#caller.deadline({ ...options, signal: ended.signal })
      const answer = this.#ask(options, values, cursor, left, deadline)
      // It may fail before it is awaited, or never be.
      answer.catch(() => {})
      return answer
    }
    try {
      for (let next: Promise<Answer> | undefined = ask(); next !== undefined; ) {
        const answer: Answer = await next
        left -= answer.keys.length
        next = answer.cursor && left > 0 ? ask(answer.cursor) : undefined
        yield answer
      }
    } finally {
      stopListening?.()
      ended.abort()
    }
  }

  async #ask(
    options: Options,
    values: boolean,
    cursor: string | undefined,
    wanted: number,
    deadline: Deadline,
  ): Promise<Answer> {
    const { prefix, r } = options
    const plain = {
      op: 'list',
      ...this.#bucket.fields,
      prefix,
      cursor,
      limit: Math.min(wanted, REQUEST_KEYS),
    }
    const ask = async (fields: Fields) =>
      (await this.#caller.call(fields, false, deadline)) as unknown as Answer
    // Nodes of 0.2.0 refuse these fields even if they are null or false, so those are left out.
    const range = {
      start: options.start ?? undefined,
      end: options.end ?? undefined,
      reverse: options.reverse || undefined,
    }
    try {
      return await ask({ ...plain, ...range, r, values: values || undefined })
    } catch (error) {
      if (!(error instanceof RotundaError) || !lacksRanges(error.message)) throw error
      if (range.start || range.end || range.reverse || r === 'local')
        throw new RotundaError({ ...error, message: RANGES_NEED_UPGRADE })
      return await ask(plain)
    }
  }

  /** Reads a key by itself if the node sent no values. */
  async *#entriesOf(
    { keys, entries }: Answer,
    // Each read would search these for typos again.
    { start, end, reverse, limit, cursor, ...options }: Options,
  ): AsyncGenerator<[string, Value], void, undefined> {
    const [caller, bucket] = [this.#caller, this.#bucket]
    const read = async (at: number) => {
      const key = keyText(keys[at]!)
      const entry = entries?.[at]
      return [
        key,
        await (entry ? bucket.readOf(key, entry, caller.deadline(options)) : bucket.get(key, options)),
      ] as const
    }
    for await (const reads of inBatches(caller, options, keys.keys(), read, bucket.bytesRead))
      for (const [key, { found, value }] of reads) if (found) yield [key, value as Value]
  }
}

export function keyText(key: Key): string {
  if (typeof key === 'string') return key
  throw new CodecError('a key of this bucket is not valid UTF-8; list it by HTTP or the command line', key)
}
