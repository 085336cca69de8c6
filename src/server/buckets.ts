/**
 * Operations on whole buckets, for HTTP and WebSocket alike: batches, listing them, and cursors. They call the
 * database many times, in small batches that leave capacity for other clients.
 */

import { isUtf8 } from 'node:buffer'
import { hash } from 'node:crypto'
import { limits } from '../common/limits.js'
import type { BucketsFound, Failure, Listed, ListRequest } from '../node/1-base/api/requests.js'
import { afterPrefix, successor } from '../node/1-base/storage/format.js'
import { atomicBucket, atomicBucketName, isAtomicBucket } from '../protocol/atomic/key-space.js'
import { isRecordBucket } from '../protocol/transactions/record.js'
import type { Caller } from './access.js'
import { badParameter } from './parameter.js'
import type { Purpose, TokenContent } from './sealed-token.js'
import type { ServerState } from './state.js'
import { openToken } from './values.js'

/** A call of the database that has not begun yet. */
export type Start<Outcome> = (done: (outcome: Outcome | Failure) => void) => void

/** A batch takes at most this share of the free request slots. */
const SHARE_OF_CAPACITY = 1 / 4

/** One call of the database as a promise. */
export function call<Outcome>(start: Start<Outcome>): Promise<Outcome | Failure> {
  return new Promise(start)
}

/** Turns async work into the callback form that `ask` takes. An exception becomes a failure. */
export function withCallback<Outcome>(
  server: ServerState,
  operation: string,
  work: () => Promise<Outcome | Failure>,
): Start<Outcome> {
  return (done) => void work().then(done, (error: unknown) => done(server.failureOf(operation, error)))
}

/**
 * Runs `work` in batches and returns the outcomes so far, in order. The first batch always runs. It stops after a
 * failure or at half of the time, so that the caller can still answer with a partial result.
 */
export async function inBatches<Item, Outcome extends { readonly status: string }>(
  server: ServerState,
  items: readonly Item[],
  deadlineMs: number,
  work: (item: Item) => Promise<Outcome>,
  concurrency: number = limits.bulkConcurrency,
): Promise<Outcome[]> {
  const halfTimeMs = (server.clock.monotonicMs() + deadlineMs) / 2
  const outcomes: Outcome[] = []
  while (outcomes.length < items.length) {
    const capacity = Math.floor((server.database.requestLimit - server.inProgress) * SHARE_OF_CAPACITY)
    const batch = items.slice(outcomes.length, outcomes.length + Math.max(1, Math.min(capacity, concurrency)))
    server.inProgress += batch.length
    try {
      outcomes.push(...(await Promise.all(batch.map(work))))
    } finally {
      server.inProgress -= batch.length
    }
    if (outcomes.some(({ status }) => status === 'error') || server.clock.monotonicMs() >= halfTimeMs) break
  }
  return outcomes
}

const NO_BYTES = new Uint8Array(0)

// A page of the buckets that hold keys and that the caller may read, in byte order.

export interface BucketQuery {
  readonly prefix: Uint8Array
  readonly cursor: string | undefined
  readonly limit: number
  /** List the buckets of atomic keys instead of the plain ones. */
  readonly atomic: boolean
  readonly deadlineMs: number
}

export type BucketList = {
  readonly status: 'ok'
  readonly buckets: readonly (string | { readonly bucket64: string })[]
  readonly cursor: string | null
}

const NO_KEYS: Listed = { status: 'ok', keys: [], done: true, next: undefined }
const SOME_KEYS: Listed = { ...NO_KEYS, done: false }

/** Sorts after every name. */
const END = Buffer.alloc(limits.bucketBytes + 1, 0xff)

/** `caller` is undefined if access is open. Rejects with BAD_PARAM for a wrong cursor. */
export async function bucketList(
  server: ServerState,
  caller: Caller | undefined,
  query: BucketQuery,
): Promise<BucketList | Failure> {
  const { atomic, limit, deadlineMs } = query
  const found = await readableNames(server, caller, query)
  if (found.status === 'error') return found
  const { names, live } = found
  const probes = await inBatches(
    server,
    names,
    deadlineMs,
    async (name) => {
      if (isAtomicBucket(name) !== atomic || isRecordBucket(name)) return NO_KEYS
      return live?.has(name) ? SOME_KEYS : probe(server, name, deadlineMs)
    },
    limits.bucketProbes,
  )
  const late = probes.findIndex((page) => page.status === 'error' && page.code === 'TIMEOUT')
  if (late > 0) probes.length = late
  const buckets = []
  for (const [index, page] of probes.entries()) {
    if (page.status === 'error') return page
    if (page.keys.length === 0 && page.done) continue
    const name = Buffer.from(atomic ? atomicBucketName(names[index]!) : names[index]!)
    buckets.push(isUtf8(name) ? name.toString() : { bucket64: name.toString('base64url') })
  }
  const isLast = names.length < limit && probes.length === names.length
  const next = isLast ? undefined : names[probes.length - 1]
  return {
    status: 'ok',
    buckets,
    cursor: cursorAt(server, { bucket: NO_BYTES, prefix: storedName(query, query.prefix) }, next),
  }
}

function storedName({ atomic }: BucketQuery, name: Uint8Array): Buffer {
  return Buffer.from(atomic ? atomicBucket(name) : name)
}

/** Asks for the ranges of the caller's scopes only. Filtering afterwards would put the names of other buckets into cursors. */
async function readableNames(
  server: ServerState,
  caller: Caller | undefined,
  query: BucketQuery,
): Promise<BucketsFound | Failure> {
  const { cursor, limit, deadlineMs } = query
  const prefix = storedName(query, query.prefix)
  const grants = (caller && server.access.readGrantsOf(caller)) ?? [{ prefix: '', exact: false }]
  const ranges = grants.map((grant) => {
    const from = storedName(query, Buffer.from(grant.prefix))
    return { from, to: grant.exact ? successor(from) : (afterPrefix(from) ?? END) }
  })
  const end = afterPrefix(prefix) ?? END
  const after = openCursor(server, { bucket: NO_BYTES, prefix }, cursor)?.payload
  let start = after === undefined ? prefix : successor(after)
  const names: Uint8Array[] = []
  const live = new Set<Uint8Array>()
  for (const range of ranges.sort((a, b) => a.from.compare(b.from))) {
    const from = range.from.compare(start) > 0 ? range.from : start
    const to = range.to.compare(end) < 0 ? range.to : end
    if (to.compare(from) <= 0 || names.length === limit) continue
    const request = { from, to, limit: limit - names.length, deadlineMs }
    const found = await call<BucketsFound>((done) => server.database.bucketNames(request, done))
    if (found.status === 'error') return found
    names.push(...found.names)
    for (const name of found.live ?? []) live.add(name)
    start = to
  }
  return { status: 'ok', names, live }
}

/** Looks for a live key. It gives up after a bounded number of tombstones, with a page that is not done. */
function probe(server: ServerState, bucket: Uint8Array, deadlineMs: number): Promise<Listed | Failure> {
  const r = isAtomicBucket(bucket) ? undefined : 'quorum'
  const request = { bucket, prefix: NO_BYTES, after: undefined, limit: 1, r, deadlineMs } as const
  return call((done) => server.database.list(request, done))
}

/** The keys that a cursor belongs to. */
type Bounds = Pick<ListRequest, 'bucket' | 'prefix' | 'start' | 'end' | 'reverse' | 'query'>

/** Begins the cursor of a previous page, and no other. The client looks for it. */
const BACK = 'B'
/** The cursor behind a previous page that has lost all its keys. */
const FIRST = 'first'

/** What a cursor is sealed with. Applications hold cursors, so none of these forms may change. */
function bindingOf({
  prefix,
  start = NO_BYTES,
  end = NO_BYTES,
  reverse,
  query,
}: Bounds): [Purpose, Uint8Array] {
  if (start.length === 0 && end.length === 0 && !reverse && !query) return ['cursor', prefix]
  const head = Buffer.alloc(5, reverse ? 1 : 0)
  head.writeUInt16BE(prefix.length, 1)
  head.writeUInt16BE(start.length, 3)
  if (!query) return ['range', Buffer.concat([head, prefix, start, end])]
  const { field, low, high, group, only, among } = query
  const several = only ?? among
  const terms = several
    ? hash('sha256', JSON.stringify([...several]), 'buffer')
    : Buffer.from(`${low.length} ${high.length} ${low}${high}`, 'latin1')
  return [
    'query',
    Buffer.concat([Buffer.from(field + (group ? '\x01' : '\0')), terms, head, prefix, start, end]),
  ]
}

function backBindingOf(bounds: Bounds): [Purpose, Uint8Array] {
  const [purpose, bound] = bindingOf(bounds)
  return ['previous', Buffer.concat([Buffer.from(`${purpose} `), bound])]
}

/** Its payload is the key after which the next page begins. Undefined for an empty cursor. Throws BAD_PARAM. */
export function openCursor(
  server: ServerState,
  bounds: Bounds,
  cursor: string | undefined,
  binding = bindingOf,
): TokenContent | undefined {
  if (!cursor) return undefined
  const [purpose, bound] = binding(bounds)
  const opened = openToken(server, purpose, bounds.bucket, bound, cursor)
  if (opened !== undefined) return opened
  throw badParameter(
    'The cursor is damaged, or belongs to another bucket or prefix, range, query or direction; start again without one',
  )
}

/**
 * A cursor is a sealed token that holds the last key of a page, so it shows no key outside its range. It is bound to
 * range and direction, cannot be forged, and works on every node. Null after the last page.
 */
export function cursorAt(
  server: Pick<ServerState, 'tokens'>,
  bounds: Bounds,
  next: Uint8Array | undefined,
): string | null {
  if (next === undefined) return null
  const [purpose, bound] = bindingOf(bounds)
  return server.tokens.seal(purpose, bounds.bucket, bound, '', next)
}

/** Where a page of keys begins, and in which direction it is read. */
export type PageStart = Pick<ListRequest, 'after' | 'goesBack'>

/** Throws BAD_PARAM. */
export function pageStartOf(server: ServerState, bounds: Bounds, cursor: string | undefined): PageStart {
  if (cursor === FIRST) return { after: undefined }
  if (!cursor?.startsWith(BACK)) return { after: openCursor(server, bounds, cursor)?.payload }
  if (cursor === BACK) throw badParameter('This cursor is incomplete: give it as a page has returned it')
  const after = openCursor(server, bounds, cursor.slice(1), backBindingOf)?.payload
  return { after: after?.length ? after : undefined, goesBack: true }
}

/** The cursors on both sides of a page. `listed` is in the order in which it was read. */
export function cursorsAround(
  server: ServerState,
  bounds: Bounds,
  { after, goesBack }: PageStart,
  { keys, positions = keys, next }: Listed,
): { cursor: string | null; previous: string | undefined } {
  const before = (position: Uint8Array) => {
    const [purpose, bound] = backBindingOf(bounds)
    return BACK + server.tokens.seal(purpose, bounds.bucket, bound, '', position)
  }
  // An empty page is left from its far end, which may be that of the range.
  const turn = positions[0] ?? next
  if (!goesBack)
    return { cursor: cursorAt(server, bounds, next), previous: after && before(turn ?? NO_BYTES) }
  return { cursor: after ? (cursorAt(server, bounds, turn) ?? FIRST) : null, previous: next && before(next) }
}
