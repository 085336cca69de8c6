/** A page of the buckets that hold keys and that the caller may read, in byte order. */

import { isUtf8 } from 'node:buffer'
import { limits } from '../limits.js'
import type { BucketsFound, Failure, Listed } from '../node/requests.js'
import { afterPrefix, successor } from '../node/storage/format.js'
import type { Caller } from './access.js'
import type { Edge } from './edge.js'
import { badParameter } from './http/query.js'
import { call, inWaves } from './waves.js'
import { openToken } from './writes.js'

export interface BucketQuery {
  readonly prefix: Uint8Array
  readonly cursor: string | undefined
  readonly limit: number
  readonly deadlineMs: number
}

export type BucketList = {
  readonly status: 'ok'
  readonly buckets: readonly (string | { readonly bucket64: string })[]
  readonly cursor: string | null
}

const NO_BYTES = new Uint8Array(0)
/** Sorts after every name. */
const END = Buffer.alloc(limits.bucketBytes + 1, 0xff)

/** `caller` is undefined where no token is asked for. Rejects with BAD_PARAM for a wrong cursor. */
export async function bucketList(
  edge: Edge,
  caller: Caller | undefined,
  query: BucketQuery,
): Promise<BucketList | Failure> {
  const { prefix, limit, deadlineMs } = query
  const found = await readableNames(edge, caller, query)
  if (found.status === 'error') return found
  const { names } = found
  const probes = await inWaves(
    edge,
    names,
    deadlineMs,
    (name) => probe(edge, name, deadlineMs),
    limits.bucketProbes,
  )
  const buckets = []
  for (const [index, page] of probes.entries()) {
    if (page.status === 'error') return page
    if (page.keys.length === 0 && page.done) continue
    const name = Buffer.from(names[index]!)
    buckets.push(isUtf8(name) ? name.toString() : { bucket64: name.toString('base64url') })
  }
  const isLast = names.length < limit && probes.length === names.length
  const next = isLast ? undefined : names[probes.length - 1]
  return { status: 'ok', buckets, cursor: cursorAt(edge, NO_BYTES, prefix, next) }
}

/** Asks for the ranges of the caller's scopes only. Filtering afterwards would put the names of other buckets into cursors. */
async function readableNames(
  edge: Edge,
  caller: Caller | undefined,
  { prefix, cursor, limit, deadlineMs }: BucketQuery,
): Promise<BucketsFound | Failure> {
  const grants = (caller && edge.access.readGrantsOf(caller)) ?? [{ prefix: '', exact: false }]
  const ranges = grants.map((grant) => {
    const from = Buffer.from(grant.prefix)
    return { from, to: grant.exact ? successor(from) : (afterPrefix(from) ?? END) }
  })
  const end = afterPrefix(prefix) ?? END
  let start = cursor ? successor(afterCursor(edge, NO_BYTES, prefix, cursor)) : prefix
  const names: Uint8Array[] = []
  for (const range of ranges.sort((a, b) => a.from.compare(b.from))) {
    const from = range.from.compare(start) > 0 ? range.from : start
    const to = range.to.compare(end) < 0 ? range.to : end
    if (to.compare(from) <= 0 || names.length === limit) continue
    const request = { from, to, limit: limit - names.length, deadlineMs }
    const found = await call<BucketsFound>((done) => edge.database.bucketNames(request, done))
    if (found.status === 'error') return found
    names.push(...found.names)
    start = to
  }
  return { status: 'ok', names }
}

/** Looks for a live key, which is usually the first. It gives up after a bounded number of tombstones, with a page that is not done. */
async function probe(edge: Edge, bucket: Uint8Array, deadlineMs: number): Promise<Listed | Failure> {
  for (let limit = 1; ; limit *= 10) {
    const request = { bucket, prefix: NO_BYTES, after: undefined, limit, deadlineMs }
    const page = await call<Listed>((done) => edge.database.list(request, done))
    if (page.status === 'error' || page.keys.length > 0 || page.done || limit >= limits.listPageKeys)
      return page
  }
}

/** The key after which the next page begins. */
export function afterCursor(edge: Edge, bucket: Uint8Array, prefix: Uint8Array, cursor: string): Uint8Array {
  const opened = openToken(edge, 'cursor', bucket, prefix, cursor)
  if (opened !== undefined) return opened.payload
  throw badParameter('The cursor is damaged, or belongs to another bucket or prefix; begin again without one')
}

/** The cursor of the page that begins after `next`; null where there is none. */
export function cursorAt(
  edge: Edge,
  bucket: Uint8Array,
  prefix: Uint8Array,
  next: Uint8Array | undefined,
): string | null {
  return next === undefined ? null : edge.tokens.seal('cursor', bucket, prefix, '', next)
}
