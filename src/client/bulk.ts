/** Listings and calls for many keys. The timeout applies to each key or step, not to the whole. */
import { badArgument } from './arguments.js'
import type { Bucket, ReadOptions, WriteOptions } from './bucket.js'
import type { Caller, CallOptions } from './client.js'
import { onAbort } from './deadline.js'
import { asIndeterminate, CodecError, type RotundaError } from './errors.js'
import type { Fields, Reply } from './target.js'

export interface ClearOptions extends WriteOptions {
  /** Only keys that begin with this. */
  readonly prefix?: string | undefined
  /** Called after each step with the number of keys deleted so far. */
  readonly onProgress?: (deleted: number) => void
}

export interface EntriesOptions extends ReadOptions {
  /** Only keys that begin with this. */
  readonly prefix?: string
}

export interface BucketsOptions extends CallOptions {
  /** Only names that begin with this. */
  readonly prefix?: string
  /** True: the buckets of atomic keys instead of the plain ones. */
  readonly atomic?: boolean
}

export type Many<Item> = Iterable<Item> | AsyncIterable<Item>

/** Calls in flight: enough to fill frames, few enough to leave capacity for the program's other calls. */
const AT_ONCE = 100
const FIRST_BATCH = 8
/** Batches double while they take less than this share of the time limit, and else halve: large values must not time each other out. */
const QUICK_SHARE = 0.1
/** The values that a batch may read, judging by the batch before it. */
const BATCH_BYTES = 16 * 1024 * 1024

/** The results of each batch. After a failure no further batch begins, and no call is under way when it rejects. */
async function* inBatches<Item, Result>(
  caller: Caller,
  options: CallOptions,
  items: Many<Item>,
  work: (item: Item) => Promise<Result>,
  bytesRead = () => 0,
): AsyncGenerator<Result[]> {
  const batch: Item[] = []
  const maxSize = Math.min(AT_ONCE, Math.floor(caller.maxPending))
  let size = Math.min(FIRST_BATCH, maxSize)
  const run = async (): Promise<Result[]> => {
    const deadline = caller.deadline(options)
    const bytesBefore = bytesRead()
    const calls = batch.splice(0).map(work)
    await Promise.allSettled(calls)
    const wasQuick = deadline.leftMs > deadline.timeoutMs * (1 - QUICK_SHARE)
    size = wasQuick ? Math.min(2 * size, maxSize) : Math.ceil(size / 2)
    size = Math.min(size, Math.ceil((BATCH_BYTES * calls.length) / (bytesRead() - bytesBefore)))
    return Promise.all(calls)
  }
  for await (const item of items) if (batch.push(item) === size) yield run()
  yield run()
}

export async function forMany<Item>(
  caller: Caller,
  options: CallOptions,
  items: Many<Item>,
  work: (item: Item) => Promise<unknown>,
): Promise<void> {
  // A string is iterable too, letter by letter.
  if (!items || typeof items !== 'object' || !(Symbol.iterator in items || Symbol.asyncIterator in items))
    throw badArgument('setMany and deleteMany take an array or another iterable')
  let isBegun = false
  const noted = (item: Item) =>
    work(item).then(
      () => {
        isBegun = true
      },
      (error) => {
        isBegun ||= error?.isIndeterminate
        throw error
      },
    )
  try {
    for await (const _ of inBatches(caller, options, items, noted)) {
      // Results are not kept, so the items may be any number.
    }
  } catch (error) {
    throw isBegun ? asIndeterminate(error) : error
  }
}

export async function* entriesOf<Value>(
  caller: Caller,
  bucket: Bucket<Value>,
  options: EntriesOptions,
  bytesRead: () => number,
): AsyncGenerator<[key: string, value: Value], void, undefined> {
  const get = async (key: string) => [key, await bucket.get(key, options)] as const
  for await (const reads of inBatches(caller, options, bucket.keys(options), get, bytesRead))
    for (const [key, read] of reads) if (read.found) yield [key, read.value]
}

export async function* bucketNames(
  caller: Caller,
  options: BucketsOptions,
): AsyncGenerator<string, void, undefined> {
  let cursor: unknown
  do {
    const page = await caller.call(
      { op: 'buckets', prefix: options.prefix, cursor, ...(options.atomic && { atomic: true }) },
      false,
      caller.deadline(options),
    )
    for (const name of page.buckets as unknown[]) {
      if (typeof name !== 'string')
        throw new CodecError('a bucket name is not valid UTF-8; list it by HTTP or the command line')
      yield name
    }
    cursor = page.cursor
  } while (cursor)
}

export async function clearKeys<Value>(
  caller: Caller,
  bucket: Bucket<Value>,
  name: string | Uint8Array,
  given: ClearOptions,
): Promise<number> {
  const { prefix, onProgress, ...options } = given
  const { w, timeoutMs, signal, ...unknown } = options
  // clear('a') or a mistyped prefix must not empty the whole bucket.
  if (typeof given !== 'object' || typeof (prefix ?? '') !== 'string' || Object.keys(unknown).length > 0)
    throw badArgument('clear takes { prefix: text, onProgress, w, timeoutMs, signal }')
  let deleted = 0
  let cursor: unknown
  do {
    const range = { bucket: name, prefix, cursor }
    let step: Reply
    try {
      step = await caller.call({ op: 'clear', ...range, w }, true, caller.deadline(options))
      deleted += step.deleted as number
    } catch (error) {
      // Earlier builds know neither the op nor the path. A listing takes the same cursor, so each step may meet either build.
      const code = (error as RotundaError | undefined)?.code
      if (code !== 'BAD_PARAM' && code !== 'NOT_FOUND') throw deleted > 0 ? asIndeterminate(error) : error
      step = await caller.call({ op: 'list', ...range }, false, caller.deadline(options))
      const keys = step.keys as (string | Uint8Array)[]
      await bucket.deleteMany(keys, options)
      deleted += keys.length
    }
    onProgress?.(deleted)
    cursor = step.cursor
  } while (cursor)
  return deleted
}

const PAGE_KEYS = 500

/** `bucket`: the fields that name it. */
export async function* listKeys(
  caller: Caller,
  bucket: Fields,
  { prefix, signal, ...options }: { readonly prefix?: string } & CallOptions,
): AsyncGenerator<string, void, undefined> {
  // The next page is prefetched, so ending the iteration must abort that request.
  const ended = new AbortController()
  const abort = (): void => ended.abort(signal?.reason)
  if (signal?.aborted === true) abort()
  const stopListening = onAbort(signal, abort)
  /** Holds a rejection back until the page is needed. */
  const page = (cursor: unknown): Promise<Reply | { readonly error: unknown }> =>
    caller
      .call(
        { op: 'list', ...bucket, prefix, limit: PAGE_KEYS, cursor },
        false,
        caller.deadline({ ...options, signal: ended.signal }),
      )
      .catch((error: unknown) => ({ error }))
  try {
    let next = page(undefined)
    for (;;) {
      const reply = await next
      if (!('status' in reply)) throw reply.error
      const { keys, cursor } = reply as Reply & { readonly keys: readonly (string | Uint8Array)[] }
      const isLast = typeof cursor !== 'string'
      if (!isLast) next = page(cursor)
      for (const key of keys) yield keyText(key)
      if (isLast) return
    }
  } finally {
    stopListening?.()
    ended.abort()
  }
}

export function keyText(key: string | Uint8Array): string {
  if (typeof key === 'string') return key
  throw new CodecError('a key of this bucket is not valid UTF-8; list it by HTTP or the command line', key)
}
