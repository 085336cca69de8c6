/**
 * One handler for each operation of src/common/operations.ts. HTTP and WebSocket parse a request into its arguments, and
 * encode its result. What lies between is here.
 */

import { asBuffer } from '../common/encoding/bytes.js'
import { type Failure, RotundaError, writtenOf } from '../common/errors.js'
import { limits } from '../common/limits.js'
import { OPERATIONS, type OperationEntry, type RequestName } from '../common/operations.js'
import { clockIn, liveCount } from '../kernel/index.js'
import type {
  IndexChange,
  IndexesListed,
  IndexesRequest,
  Recorded,
} from '../node/1-base/api/administration.js'
import type {
  Found,
  GetRequest,
  Listed,
  ListRequest,
  WriteRequest,
  Written,
} from '../node/1-base/api/requests.js'
import { atomicBucketName, isAtomicBucket } from '../protocol/atomic/key-space.js'
import type { Change } from '../protocol/documents/change.js'
import type { Caller } from './access.js'
import {
  type AtomicDelete,
  type AtomicDeleted,
  type AtomicIncrement,
  type AtomicKey,
  type AtomicPut,
  type AtomicRead,
  type AtomicWritten,
  atomicDelete,
  atomicGet,
  atomicIncrement,
  atomicPut,
  type Counted,
} from './atomic.js'
import {
  type BucketList,
  type BucketQuery,
  bucketList,
  cursorsAround,
  pageStartOf,
  type Start,
  withCallback,
} from './buckets.js'
import { boundedClearStep, type ClearStep, clearPosition } from './clear.js'
import { type QueryTexts, queryOf } from './indexes.js'
import {
  type LockAcquire,
  type LockAnswer,
  type LockRelease,
  type LockRenew,
  lockAcquire,
  lockHolder,
  lockRelease,
  lockRenew,
} from './locks.js'
import type { NarrowRequest, Range } from './narrow-token.js'
import type { ServerState } from './state.js'
import { type Transacted, type Transaction, transaction } from './transactions.js'
import {
  AGE_WITHOUT_OPERATION,
  contextOf,
  expiryOf,
  latestExpiryMs,
  versionsOf,
  type WriteArguments,
  writeRequest,
} from './values.js'

/** A range of keys, and the cursor of the answer before. An empty cursor is the start. */
interface Paged {
  /** The stored name. */
  readonly bucket: Uint8Array
  readonly prefix: Uint8Array
  readonly cursor: string | undefined
  readonly deadlineMs: number
}

interface Page {
  readonly status: 'ok'
  /** Null after the last page. */
  readonly cursor: string | null
}

export interface Arguments {
  get: GetRequest
  put: WriteArguments & { readonly replaces: boolean; readonly seen?: string | undefined }
  delete: WriteArguments
  touch: WriteArguments
  change: Omit<WriteArguments, 'value' | 'attributes' | 'context' | 'expiresAtMs'> & {
    readonly change: Change
    readonly mustExist: boolean
  }
  list: Paged &
    Required<Pick<ListRequest, 'start' | 'end' | 'reverse' | 'values' | 'limit' | 'conflicts' | 'r'>> & {
      readonly texts: QueryTexts
      readonly grouped: boolean
      readonly showsPositions: boolean
    }
  clear: Paged & Pick<ClearStep, 'w'>
  buckets: BucketQuery
  narrow: NarrowRequest
  'index.create': Omit<IndexChange, 'kind'>
  'index.drop': Omit<IndexChange, 'kind'>
  'index.list': IndexesRequest
  'atomic.get': AtomicKey
  'atomic.create': AtomicPut
  'atomic.replace': AtomicPut
  'atomic.delete': AtomicDelete
  'atomic.increment': AtomicIncrement
  transaction: Transaction
  'lock.acquire': LockAcquire
  'lock.renew': LockRenew
  'lock.release': LockRelease
  'lock.holder': AtomicKey
}

export interface Results {
  get: Found
  put: Written
  delete: Written
  /** `expiryMs`: when the last live version expires; undefined if one never does. */
  touch: {
    readonly status: 'ok'
    readonly isLive: boolean
    readonly expiryMs: number | undefined
    readonly sloppy: true | undefined
  }
  /** `first`: the key has had no other write. A client then knows which fields the document lacks. */
  change: Written & { readonly first?: true }
  list: Page &
    Pick<Listed, 'keys'> & {
      readonly objects: Listed['objects']
      readonly positions: readonly string[] | undefined
      /** Undefined on the first page. */
      readonly previous: string | undefined
    }
  clear: Page & { readonly deleted: number }
  buckets: BucketList
  narrow: {
    readonly status: 'ok'
    readonly token: string
    readonly expiresAt: string
  }
  'index.create': Recorded
  'index.drop': Recorded
  'index.list': IndexesListed
  'atomic.get': AtomicRead
  'atomic.create': AtomicWritten
  'atomic.replace': AtomicWritten
  'atomic.delete': AtomicDeleted
  'atomic.increment': Counted
  transaction: Transacted
  'lock.acquire': LockAnswer
  'lock.renew': LockAnswer
  'lock.release': LockAnswer
  'lock.holder': LockAnswer
}

/**
 * Checks the arguments, and returns the call of the database. `caller` has the operation's scope, and is undefined if
 * access is open. Throws RotundaError.
 */
type Handler<Name extends RequestName> = (
  server: ServerState,
  caller: Caller | undefined,
  given: Arguments[Name],
) => Start<Results[Name]>

/** Runs an operation's handler. The transport has checked a single key; a range is checked here, as it was parsed. */
export function handle<Name extends RequestName>(
  name: Name,
  server: ServerState,
  caller: Caller | undefined,
  given: Arguments[Name],
): Start<Results[Name]> {
  if (caller?.narrow !== undefined) {
    const { scope, keys }: OperationEntry = OPERATIONS[name]
    const range = given as Paged
    if (keys === undefined) server.access.authorize(caller, scope)
    if (keys === 'range') {
      const kind = isAtomicBucket(range.bucket) ? 'atomic' : 'plain'
      const name = kind === 'atomic' ? atomicBucketName(range.bucket) : range.bucket
      server.access.authorize(caller, scope, name, range, kind)
    }
  }
  return HANDLERS[name](server, caller, given)
}

/** True if this request may write. */
export function isWrite<Name extends RequestName>(name: Name, given: Arguments[Name]): boolean {
  return name === 'transaction' ? (given as Transaction).writes : OPERATIONS[name].writes
}

/** True if a fallback counted towards the quorum of this result. Both transports mark its answer. */
export function isSloppy(result: object): boolean {
  return (result as Pick<Found, 'sloppy'>).sloppy === true
}

/** True if this is an ordered write that the key's first owner did not decide. Both transports mark its answer. */
export function isUnordered(result: object): boolean {
  return (result as Pick<Written, 'unordered'>).unordered === true
}

/** True if this change was the first write of its key. Both transports mark its answer. */
export function isFirstWrite(result: object): boolean {
  return (result as Results['change']).first === true
}

function hasOneWrite(context: Uint8Array): boolean {
  const [entry, other] = clockIn(context)
  return entry?.contiguous === 1 && entry.beyond.length === 0 && other === undefined
}

/** Counts what the client sees: the versions of a document are one, and so are the repeats of a write. */
function countVersions({ readVersions }: ServerState, object: Uint8Array | undefined): void {
  if (object === undefined || object.length === 0) return
  const stored = liveCount(object)
  const shown = stored > 1 ? versionsOf(object).live.length : stored
  if (shown > 0) readVersions[Math.min(shown, readVersions.length) - 1]!++
}

/** Opens the context of an update. Owners get its content beside the change, not the token. Throws BAD_CONTEXT. */
function withOpenContext(
  server: ServerState,
  { bucket, key, change }: Arguments['change'],
): { change: Change; readContext?: Uint8Array | undefined } {
  if (change.update?.context === undefined) return { change }
  const { context, ...update } = change.update
  const { payload } = contextOf(server, bucket, key, context)!
  // The answer to a write may have an empty context, which names no life.
  return { change: { ...change, update }, readContext: payload.length > 0 ? payload : undefined }
}

const HANDLERS: { readonly [Name in RequestName]: Handler<Name> } = {
  get: (server, _, request) => (done) =>
    server.database.get(request, (outcome) => {
      if (outcome.status === 'ok') countVersions(server, outcome.object)
      done(outcome)
    }),

  put(server, caller, given) {
    // The answer may include siblings that others wrote.
    if (given.returnObject && caller !== undefined)
      server.access.authorize(caller, 'read', given.bucket, given.key, 'plain')
    if (given.replaces && given.context !== undefined)
      throw new RotundaError('BAD_PARAM', REPLACE_WITH_CONTEXT)
    if (given.replaces && given.ifUnchanged)
      throw new RotundaError('BAD_PARAM', 'A put with replace takes no condition; nothing was written.')
    if (
      given.keepsExpiry &&
      (given.context === undefined || (given.ttlMs !== 'none' && given.expiresAtMs === undefined))
    )
      throw new RotundaError(
        'BAD_PARAM',
        'A put that keeps the expiry needs the context of its read, and the expiresAt that it has read or ttl none; nothing was written.',
      )
    const request = writeRequest(server, given.replaces ? 'replace' : 'put', given)
    const { seen } = given
    // The condition already keeps the put from undoing a delete.
    if (seen === undefined || given.ifUnchanged) return writing(server, request)
    if (given.context === undefined || seen.length > limits.seenChars)
      throw new RotundaError(
        'BAD_PARAM',
        `seen needs the context of its read, and has at most ${limits.seenChars} characters; nothing was written.`,
      )
    return writing(server, { ...request, update: { seen, maxValueBytes: server.valueBytes } })
  },

  delete: (server, _, given) => writing(server, writeRequest(server, 'delete', given)),

  touch(server, _, given) {
    const request = writeRequest(server, 'touch', given)
    return mapped<Written, Results['touch']>(
      (done) => server.database.write(request, done),
      ({ object, sloppy }) => ({
        status: 'ok',
        isLive: object !== undefined && liveCount(object) > 0,
        expiryMs: object && latestExpiryMs(object),
        sloppy,
      }),
    )
  },

  change(server, caller, given) {
    const { bucket, key, operation, ageMs, ttlMs, w, deadlineMs, returnObject = false } = given
    if (ageMs !== undefined && operation === undefined)
      throw new RotundaError('BAD_PARAM', `A change ${AGE_WITHOUT_OPERATION}`)
    if (returnObject && caller !== undefined) server.access.authorize(caller, 'read', bucket, key, 'plain')
    const { change, readContext } = withOpenContext(server, given)
    const wallMs = server.clock.wallMs()
    const request = {
      bucket,
      key,
      change,
      readContext,
      isOrdered: given.isOrdered,
      operation,
      operationDigest: given.operationDigest,
      ageMs,
      mustExist: given.mustExist,
      wallMs,
      expiryMs: expiryOf(wallMs, ttlMs, undefined),
      maxValueBytes: server.valueBytes,
      w,
      sloppy: undefined,
      deadlineMs,
      returnObject,
    }
    return mapped<Written, Results['change']>(
      (done) => server.database.changeDocument(request, done),
      (written) => (hasOneWrite(written.context) ? { ...written, first: true } : written),
    )
  },

  list(server, _, given) {
    const { bucket, prefix, start, end, reverse, values, limit, conflicts, r, deadlineMs } = given
    const query = queryOf(given.texts, given, given.grouped)
    const range = { bucket, prefix, start, end, reverse, query }
    const from = pageStartOf(server, range, given.cursor)
    const { after, goesBack } = from
    const request = { after, goesBack, values, limit, conflicts, r, deadlineMs, ...range }
    const inOrder = <Item>(items: readonly Item[]) => (goesBack ? items.toReversed() : items)
    return mapped<Listed, Results['list']>(
      (done) => server.database.list(request, done),
      (listed) => ({
        status: 'ok',
        keys: inOrder(listed.keys),
        objects: listed.objects && inOrder(listed.objects),
        positions: given.showsPositions
          ? inOrder(listed.positions ?? listed.keys).map((position) => asBuffer(position).toString('hex'))
          : undefined,
        ...cursorsAround(server, range, from, listed),
      }),
    )
  },

  /** One step. The client asks for the next one with the cursor. */
  clear(server, caller, { bucket, prefix, cursor, w, deadlineMs }) {
    authorizeClear(server, caller, { bucket, prefix })
    const position = clearPosition(server, { bucket, prefix }, cursor)
    return withCallback(server, 'clear', () =>
      boundedClearStep(server, { bucket, prefix, w, deadlineMs }, position),
    )
  },

  buckets: (server, caller, query) => withCallback(server, 'bucket', () => bucketList(server, caller, query)),

  narrow({ access }, caller, request) {
    const { token, endsMs } = access.narrow(caller, request)
    return (done) => done({ status: 'ok', token, expiresAt: new Date(endsMs).toISOString() })
  },

  'index.create': (server, _, given) => (done) =>
    server.database.changeIndex({ ...given, kind: 'create' }, done),
  'index.drop': (server, _, given) => (done) => server.database.changeIndex({ ...given, kind: 'drop' }, done),
  'index.list': (server, _, given) => (done) => server.database.listIndexes(given, done),

  'atomic.get': atomicGet,
  'atomic.create': atomicPut,
  'atomic.replace': atomicPut,
  'atomic.delete': atomicDelete,
  'atomic.increment': atomicIncrement,
  transaction,
  'lock.acquire': lockAcquire,
  'lock.renew': lockRenew,
  'lock.release': lockRelease,
  'lock.holder': lockHolder,
}

/** Both say which versions to replace, and they may disagree. */
const REPLACE_WITH_CONTEXT =
  'A put takes replace or a context, not both: replace overwrites the current versions, a context only those that the client has read. Nothing was written.'

/** Counts and cursors tell which keys exist, so a clear is a read too. */
export function authorizeClear(
  { access }: ServerState,
  caller: Caller | undefined,
  range: Range & { readonly bucket: Uint8Array },
): void {
  if (caller === undefined) return
  access.authorize(caller, 'write', range.bucket, range, 'plain')
  access.authorize(caller, 'read', range.bucket, range, 'plain')
}

function writing({ database }: ServerState, request: WriteRequest): Start<Written> {
  return (done) =>
    database.write(request, (outcome) => {
      const isUnmet = outcome.status === 'error' && outcome.code === 'QUORUM_UNMET'
      const needsFallback = isUnmet && request.sloppy === false && writtenOf(outcome) === 'no'
      done(needsFallback ? { status: 'error', code: 'FALLBACK_NEEDED' } : outcome)
    })
}

function mapped<Outcome extends { readonly status: 'ok' }, Result>(
  start: Start<Outcome>,
  resultOf: (outcome: Outcome) => Result,
): Start<Result> {
  return (done) =>
    start((outcome: Outcome | Failure) => done(outcome.status === 'error' ? outcome : resultOf(outcome)))
}
