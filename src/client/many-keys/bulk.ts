/** Calls for many keys, and the listing of buckets. Except in `getMany`, the timeout applies to each key or step. */

import type { Caller } from '../caller.js'
import type { Deadline } from '../deadline.js'
import { asIndeterminate, CodecError, RotundaError, repeatableAs } from '../errors.js'
import { badArgument, checkOption, ownKey } from '../options/arguments.js'
import type { CallOptions, WriteOptions } from '../options/call-options.js'
import { checkOptions, type OptionRow, TAKES } from '../options/option-check.js'
import { traced } from '../tracing.js'

export interface ClearOptions extends WriteOptions {
  /** Only keys that begin with this. Leave it out for all keys: an empty or undefined prefix is refused. */
  readonly prefix?: string
  /** Called after each step with the number of keys deleted so far. */
  readonly onProgress?: ((deleted: number) => void) | undefined
}

export interface BucketsOptions extends CallOptions {
  /** Only names that begin with this. */
  readonly prefix?: string
  /** True: the buckets of atomic keys instead of the plain ones. */
  readonly atomic?: boolean | undefined
}

export interface GetManyOptions extends CallOptions {
  /**
   * Called for a key that cannot be read: a CodecError, a SiblingsError, or what `merge` has thrown. Its result then has
   * `found: false` and that `error`. A timeout or a failed request still rejects the call.
   */
  readonly onError?: ((key: string | Uint8Array, error: Error) => unknown) | undefined
}

export interface MaybeUnreadable {
  /** Set if the key exists, but could not be read. Only with `onError`. */
  readonly error?: Error
}

export type Many<Item> = Iterable<Item> | AsyncIterable<Item>

/** Calls in flight: enough to fill frames, few enough to leave capacity for the program's other calls. */
const AT_ONCE = 100
const FIRST_BATCH = 8
/** Batches double while they take less than this share of the time limit, and else halve: large values must not time each other out. */
const QUICK_SHARE = 0.1

/**
 * The results of each batch. An item begins when it is yielded. After a failure no further batch begins, and no call is
 * under way when it rejects. Once a batch of `AT_ONCE` was quick, those that `mayGrow` do so while the client is light:
 * the calls of a batch share frames and syncs.
 */
export async function* inBatches<Item, Result>(
  caller: Caller,
  options: CallOptions,
  items: Many<Item>,
  work: (item: Item) => Promise<Result>,
  mayGrow = false,
): AsyncGenerator<Result[]> {
  const batch: Promise<Result>[] = []
  const maxSize = Math.min(AT_ONCE, Math.floor(caller.maxPending))
  let size = Math.min(FIRST_BATCH, maxSize)
  let grows = mayGrow
  const run = async (): Promise<Result[]> => {
    const deadline = caller.deadline(options)
    const calls = batch.splice(0)
    await Promise.allSettled(calls)
    const wasQuick = deadline.leftMs > deadline.timeoutMs * (1 - QUICK_SHARE)
    const { length } = calls
    size = wasQuick ? Math.min(2 * length, length < AT_ONCE ? maxSize : Infinity) : Math.ceil(length / 2)
    return Promise.all(calls)
  }
  const begin = (item: Item): boolean => {
    const call = work(item)
    // It may fail before its batch is awaited. Items that come slowly would then take long to fill a large one.
    call.catch(() => (grows = false))
    const length = batch.push(call)
    return length === size || (length >= AT_ONCE && !(grows && caller.isLight(length)))
  }
  try {
    for await (const item of items) if (begin(item)) yield run()
    yield run()
  } finally {
    await Promise.allSettled(batch)
  }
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
  // An iterator or a stream may never end, or may itself be waiting for `close`. Its size may be that of its buffer.
  const hasEnd = ('length' in items || 'size' in items) && !(Symbol.asyncIterator in items)
  const limitMs = hasEnd ? undefined : caller.deadline(options).timeoutMs
  await caller.closing.awaits(forEach(caller, options, items, work), limitMs)
}

async function forEach<Item>(
  caller: Caller,
  options: CallOptions,
  items: Many<Item>,
  work: (item: Item) => Promise<unknown>,
): Promise<void> {
  const goOn = caller.closing.steps()
  let isBegun = false
  const noted = (item: Item) =>
    goOn(() => work(item)).then(
      () => {
        isBegun = true
      },
      (error) => {
        isBegun ||= error?.isIndeterminate
        throw error
      },
    )
  try {
    for await (const _ of inBatches(caller, options, items, noted, true)) {
      // Results are not kept, so the items may be any number.
    }
  } catch (error) {
    // The name of one write does not repeat the others.
    throw isBegun ? repeatableAs(undefined, asIndeterminate(error)) : error
  }
}

/** False for a timeout, an abort or a failed request, which say nothing about the entry. */
export function isOfEntry(error: unknown, { signal }: CallOptions): boolean {
  return (
    !signal?.aborted &&
    (!(error instanceof RotundaError) || error.code === 'CODEC' || error.code === 'SIBLINGS')
  )
}

/** Reads of one `getMany` that are under way at a time. */
const READS_AT_ONCE = 1_000

/** `getMany`: one call with one deadline. `absent` is the result for a key that went to `onError`. */
export async function readMany<Read>(
  caller: Caller,
  keys: readonly (string | Uint8Array)[],
  options: GetManyOptions,
  read: (key: string | Uint8Array, deadline: Deadline) => Promise<Read>,
  absent: NoInfer<Read>,
): Promise<Read[]> {
  if (!Array.isArray(keys)) throw badArgument('getMany takes an array of keys')
  const deadline = caller.deadline(options)
  const { onError } = options
  checkOption('onError', onError, typeof onError === 'function', 'a function')
  const all = Array.from(keys, ownKey)
  const reads = new Array<Read>(all.length)
  let next = 0
  const readOn = async (): Promise<void> => {
    while (next < all.length) {
      const index = next++
      try {
        reads[index] = await read(all[index]!, deadline)
      } catch (error) {
        if (!onError || !isOfEntry(error, options)) throw error
        await deadline.awaits(onError(all[index]!, error as Error))
        reads[index] = { ...absent, error }
      }
    }
  }
  const readers = Math.min(all.length, READS_AT_ONCE)
  caller.admit(deadline, 0, readers)
  const reading = Array.from({ length: readers }, readOn)
  void Promise.allSettled(reading).then(() => caller.release(deadline))
  try {
    await Promise.all(reading)
    return reads
  } finally {
    next = all.length
  }
}

export async function* bucketNames(
  caller: Caller,
  options: BucketsOptions,
): AsyncGenerator<string, void, undefined> {
  checkOptions(TAKES.db.buckets, options)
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

/** A prefix that is undefined or empty by mistake must not widen the clear to the whole bucket. */
export function checkClear(row: OptionRow, options: ClearOptions): void {
  if ('prefix' in Object(options) && !(typeof options.prefix === 'string' && options.prefix !== ''))
    throw badArgument(
      'prefix must be a text that is not empty; leave it out to delete all keys of the bucket',
    )
  checkOptions(row, options)
}

export async function clearKeys(
  caller: Caller,
  name: string | Uint8Array,
  given: ClearOptions,
  bucketW: WriteOptions['w'],
): Promise<number> {
  checkClear(TAKES.bucket.clear, given)
  const { prefix, onProgress, ...options } = given
  const { w = bucketW } = options
  const goOn = caller.closing.steps()
  let deleted = 0
  let cursor: unknown
  do {
    const fields = { op: 'clear', bucket: name, prefix, cursor, w }
    try {
      const step = await goOn(() => caller.call(fields, true, caller.deadline(options)))
      deleted += step.deleted as number
      // The first step only fetches a cursor.
      if (cursor || deleted > 0 || !step.cursor) onProgress?.(deleted)
      cursor = step.cursor
    } catch (error) {
      throw deleted > 0 ? asIndeterminate(error) : error
    }
  } while (cursor)
  return deleted
}
