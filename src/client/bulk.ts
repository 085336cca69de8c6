/** Calls for many keys. The time limit holds for each key or step, so the whole may take as long as it needs. */
import { badArgument, checkOptions } from './arguments.js'
import type { Bucket, ReadOptions, WriteOptions } from './bucket.js'
import type { Caller, CallOptions } from './client.js'
import { CodecError, type RotundaError } from './errors.js'
import type { Reply } from './target.js'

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
}

export type Many<Item> = Iterable<Item> | AsyncIterable<Item>

/** Calls under way at a time: enough to fill frames, few enough to leave the program's other calls their room. */
const AT_ONCE = 100

async function* batches<Item>(items: Many<Item>): AsyncGenerator<Item[]> {
  const batch: Item[] = []
  for await (const item of items) if (batch.push(item) === AT_ONCE) yield batch.splice(0)
  yield batch
}

/** After a failure no further batch begins, and nothing is under way when it rejects. */
export async function forMany<Item>(
  items: Many<Item>,
  work: (item: Item) => Promise<unknown>,
): Promise<void> {
  // A string is iterable too, letter by letter.
  if (!items || typeof items !== 'object' || !(Symbol.iterator in items || Symbol.asyncIterator in items))
    throw badArgument('setMany and deleteMany take an array or another iterable')
  for await (const batch of batches(items)) {
    const calls = batch.map(work)
    await Promise.allSettled(calls)
    await Promise.all(calls)
  }
}

export async function* entriesOf<Value>(
  bucket: Bucket<Value>,
  options: EntriesOptions,
): AsyncGenerator<[key: string, value: Value], void, undefined> {
  checkOptions(options)
  const { r, ...listing } = options
  const { prefix, ...reading } = options
  for await (const keys of batches(bucket.keys(listing))) {
    const reads = await bucket.getMany(keys, reading)
    for (const [index, read] of reads.entries()) if (read.found) yield [keys[index]!, read.value]
  }
}

export async function* bucketNames(
  caller: Caller,
  options: BucketsOptions,
): AsyncGenerator<string, void, undefined> {
  let cursor: unknown
  do {
    const page = await caller.call(
      { op: 'buckets', prefix: options.prefix, cursor },
      false,
      caller.deadline(options),
    )
    for (const name of page.buckets as unknown[]) {
      if (typeof name !== 'string')
        throw new CodecError('a name of a bucket is no text; HTTP and the command line list it')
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
      if (code !== 'BAD_PARAM' && code !== 'NOT_FOUND') throw error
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
