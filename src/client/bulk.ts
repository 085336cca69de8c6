/** Calls for many keys, and the listing of buckets. The timeout applies to each key or step, not to the whole. */
import { badArgument, checkOptions, OPTIONS } from './arguments.js'
import type { Bucket, WriteOptions } from './bucket.js'
import type { Caller, CallOptions } from './client.js'
import { asIndeterminate, CodecError, type RotundaError, repeatableAs } from './errors.js'
import { traced } from './tracing.js'
import type { Reply } from './transport/target.js'

export interface ClearOptions extends WriteOptions {
  /** Only keys that begin with this. */
  readonly prefix?: string | undefined
  /** Called after each step with the number of keys deleted so far. */
  readonly onProgress?: (deleted: number) => void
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
export async function* inBatches<Item, Result>(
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
    // The name of one write does not repeat the others.
    throw isBegun ? repeatableAs(undefined, asIndeterminate(error)) : error
  }
}

export async function* bucketNames(
  caller: Caller,
  options: BucketsOptions,
): AsyncGenerator<string, void, undefined> {
  checkOptions(options, OPTIONS, 'buckets')
  let cursor: unknown
  do {
    const fields = { op: 'buckets', prefix: options.prefix, cursor, ...(options.atomic && { atomic: true }) }
    const page = await traced(caller.platform, { op: 'buckets', bucket: undefined, key: undefined }, () =>
      caller.call(fields, false, caller.deadline(options)),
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
