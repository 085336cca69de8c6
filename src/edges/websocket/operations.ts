/** What requests of rotunda.v1 do: fields in, one answer out. Whoever carries them (a WebSocket, a client in the same process) adds and checks the `id`. */

import { isUtf8 } from 'node:buffer'
import { ERRORS, type ErrorCode, type Failure, RotundaError } from '../../errors.js'
import { DEFAULT_CONTENT_TYPE, liveCount, type Sibling } from '../../kernel/index.js'
import { limits } from '../../limits.js'
import type { Database, Found, Listed, Written } from '../../node/requests.js'
import { isBytes } from '../../realms.js'
import type { Caller, Needs } from '../access.js'
import {
  afterCursor,
  asCall,
  type BucketList,
  bucketList,
  type Cleared,
  clearStep,
  cursorAt,
} from '../buckets.js'
import type { Edge } from '../edge.js'
import { auditedName } from '../http/audited.js'
import type { Operation } from '../http/http-measurements.js'
import { digestText } from '../http/representation.js'
import { asText } from '../http/request.js'
import {
  attributesOf,
  BOTH,
  contextOf,
  expiresAt,
  featuresOf,
  lastEndMs,
  versionsOf,
  writeRequest,
} from '../values.js'
import {
  attributesField,
  bucketField,
  expiresAtField,
  type Fields,
  flagField,
  keyField,
  numberField,
  operationField,
  prefixField,
  quorumField,
  textField,
  timeoutField,
  touchTtlField,
  ttlField,
  valueField,
} from './fields.js'

/** Always with a `status`; members that are undefined are not there. */
export type Answer = { readonly status: string } & Readonly<Record<string, unknown>>

export interface Asked {
  readonly edge: Edge
  readonly caller: Caller
  readonly fields: Fields
  readonly startMs: number
  /** Called once, possibly before the request's function returns. */
  readonly answer: (answer: Answer) => void
}

interface Op {
  /** What it counts as. */
  readonly operation: Operation
  /** What its caller's API token must be good for: of the bucket, where it has one. */
  readonly needs: Needs
  readonly fields: ReadonlySet<string>
  readonly run: (asked: Asked) => void
}

function fieldsOf(...names: string[]): ReadonlySet<string> {
  return new Set(['id', 'op', ...names])
}

export const OPS: ReadonlyMap<string, Op> = new Map<string, Op>([
  [
    'get',
    {
      operation: 'get',
      needs: 'read',
      fields: fieldsOf('bucket', 'key', 'r', 'timeout', 'values'),
      run: get,
    },
  ],
  [
    'put',
    {
      operation: 'put',
      needs: 'write',
      fields: fieldsOf(
        ...['bucket', 'key', 'value', 'contentType', 'contentEncoding', 'meta'],
        ...['context', 'replace', 'operation', 'w', 'timeout', 'return', 'ttl', 'expiresAt'],
      ),
      run: (asked) => write(asked, 'put'),
    },
  ],
  [
    'delete',
    {
      operation: 'delete',
      needs: 'write',
      fields: fieldsOf('bucket', 'key', 'context', 'operation', 'w', 'timeout'),
      run: (asked) => write(asked, 'delete'),
    },
  ],
  [
    'touch',
    {
      operation: 'touch',
      needs: 'write',
      fields: fieldsOf('bucket', 'key', 'ttl', 'w', 'timeout'),
      run: touch,
    },
  ],
  [
    'list',
    {
      operation: 'list',
      needs: 'read',
      fields: fieldsOf('bucket', 'prefix', 'limit', 'cursor', 'conflicts', 'timeout'),
      run: list,
    },
  ],
  [
    'clear',
    {
      operation: 'clear',
      needs: 'write',
      fields: fieldsOf('bucket', 'prefix', 'cursor', 'w', 'timeout'),
      run: clear,
    },
  ],
  [
    'buckets',
    {
      operation: 'bucket',
      needs: 'status',
      fields: fieldsOf('prefix', 'limit', 'cursor', 'timeout'),
      run: buckets,
    },
  ],
  ['topology', { operation: 'cluster', needs: 'status', fields: fieldsOf(), run: topology }],
  [
    'ping',
    {
      operation: 'health',
      needs: 'nothing',
      fields: fieldsOf(),
      run: ({ answer }) => answer({ status: 'pong' }),
    },
  ],
  ['auth', { operation: 'other', needs: 'nothing', fields: fieldsOf('token'), run: authenticate }],
])

/** Those that a later version will know, refused for what they are. */
const LATER: ReadonlySet<unknown> = new Set(['watch', 'unwatch'])

export function isWrite(op: unknown): boolean {
  return op === 'put' || op === 'delete' || op === 'touch' || op === 'clear'
}

/** The answer for an error of the table. A failed write says whether it may have happened. */
export function errorAnswer(op: unknown, { code, message, numbers }: Omit<Failure, 'status'>): Answer {
  const { sentence, mayBeWritten } = ERRORS[code]
  const written = isWrite(op) ? { written: mayBeWritten ? 'maybe' : 'no' } : undefined
  return { status: 'error', code, message: message ?? sentence, ...numbers, ...written }
}

function quoted(value: unknown): string {
  return typeof value === 'string' ? JSON.stringify(value.slice(0, 40)) : typeof value
}

function opOf({ op }: Fields): Op {
  const known = typeof op === 'string' ? OPS.get(op) : undefined
  if (known !== undefined) return known
  if (LATER.has(op)) throw new RotundaError('BAD_PARAM', `The op ${op} is not there in this version.`)
  throw new RotundaError(
    'BAD_PARAM',
    op === undefined
      ? 'The request has no op.'
      : `No op is called ${quoted(op)}; there are ${[...OPS.keys()].join(', ')}.`,
  )
}

function refuseUnknown(fields: Fields, known: ReadonlySet<string>): void {
  for (const name in fields) {
    if (known.has(name)) continue
    const names = [...known].filter((one) => one !== 'id' && one !== 'op').join(', ') || 'none'
    throw new RotundaError('BAD_PARAM', `Unknown field ${quoted(name)}; ${fields.op} takes ${names}.`)
  }
}

/** Carries out one request. `answer` is called once; whatever goes wrong becomes an answer too. `from`: the client's address. */
export function perform(
  edge: Edge,
  caller: Caller,
  fields: Fields,
  answer: (answer: Answer) => void,
  from: string | null = null,
): void {
  const startMs = edge.clock.monotonicMs()
  let operation: Operation = 'other'
  const answerOnce = (given: Answer): void => {
    const status = given.status === 'error' ? ERRORS[given.code as ErrorCode].status : 200
    edge.socketMeasurements.record(operation, status, edge.clock.monotonicMs() - startMs)
    if (operation === 'clear') auditClear(edge, caller, from, fields, given)
    answer(given)
  }
  try {
    const op = opOf(fields)
    // The page searches for conflicts when it opens; that must not show as slow reads in its own charts.
    operation = op.operation === 'list' && fields.conflicts === true ? 'explain' : op.operation
    refuseUnknown(fields, op.fields)
    if (!edge.access.isOpenTo(caller.certificate)) authorize(edge, caller, op, fields)
    op.run({ edge, caller, fields, startMs, answer: answerOnce })
  } catch (error) {
    answerOnce(thrown(edge, fields, error))
  }
}

/** Throws UNAUTHENTICATED or FORBIDDEN. */
function authorize({ access }: Edge, caller: Caller, { needs, fields: known }: Op, fields: Fields): void {
  const isOfBucket = caller.isNamed && known.has('bucket')
  const bucket = isOfBucket ? bucketField(fields) : undefined
  access.demand(caller, needs, bucket)
  // What is shown may be more than what was written.
  if (known.has('return') && (fields.return ?? false) !== false) access.demand(caller, 'read', bucket)
}

/** From now on it is whoever has this token who asks. */
function authenticate({ edge, caller, fields, answer }: Asked): void {
  const { access, nodeName } = edge
  if (!access.isOpen) access.introduce(caller, textField(fields, 'token') ?? '')
  // The hello has withheld the name.
  answer(access.required && !access.isStranger(caller) ? { status: 'ok', name: nodeName } : { status: 'ok' })
}

function thrown(edge: Edge, { op }: Fields, error: unknown): Answer {
  if (error instanceof RotundaError) return errorAnswer(op, error)
  const requestId = edge.requestId()
  const reason = error instanceof Error ? (error.stack ?? error.message) : String(error)
  edge.log.error('request-failed', { requestId, operation: String(op), reason })
  return { ...errorAnswer(op, { code: 'INTERNAL' }), requestId }
}

/** Asks the database within the places for requests in flight, and answers with `then` or with the failure. */
function ask<Outcome extends { readonly status: 'ok' }>(
  { edge, fields, answer }: Asked,
  start: (done: (outcome: Outcome | Failure) => void) => void,
  then: (outcome: Outcome) => Answer,
): void {
  if (edge.inFlight >= edge.bounds.requestsInFlight || !edge.database.admits(edge.inProgress)) {
    const retryAfterSeconds = edge.database.retryAfterSeconds()
    throw new RotundaError('OVERLOADED', undefined, { retryAfterSeconds })
  }
  edge.inFlight++
  edge.inProgress++
  start((outcome) => {
    edge.inFlight--
    edge.inProgress--
    let given: Answer
    try {
      given = outcome.status === 'error' ? errorAnswer(fields.op, outcome) : then(outcome)
    } catch (error) {
      given = thrown(edge, fields, error)
    }
    answer(given)
  })
}

function get(asked: Asked): void {
  const { edge, fields, startMs } = asked
  const bucket = bucketField(fields)
  const key = keyField(fields)
  const r = quorumField(fields, 'r')
  const showsValues = flagField(fields, 'values', true)
  const read = { bucket, key, r, sloppy: undefined, deadlineMs: startMs + timeoutField(fields) }
  ask<Found>(
    asked,
    (done) => edge.database.get(read, done),
    ({ object, fastest }) => shown(edge, bucket, key, object, fastest, showsValues),
  )
}

/** Live versions with the context that covers them. */
function shown(
  edge: Edge,
  bucket: Uint8Array,
  key: Uint8Array,
  object: Uint8Array | undefined,
  fastest: string,
  showsValues: boolean,
): Answer {
  if (object === undefined || object.length === 0) return { status: 'missing' }
  const { live, context: seen } = versionsOf(object)
  const context = edge.tokens.seal('context', bucket, key, fastest, seen)
  if (live.length === 0) return { status: 'missing', context }
  const status = live.length === 1 ? 'value' : 'siblings'
  const etag = digestText(object)
  return showsValues ? { status, context, etag, versions: live.map(versionOf) } : { status, context, etag }
}

function versionOf(sibling: Sibling): Record<string, unknown> {
  const { contentType, contentEncoding, meta } = attributesOf(sibling)
  return {
    value: sibling.value,
    contentType: contentType === '' ? DEFAULT_CONTENT_TYPE : asText(contentType),
    contentEncoding: contentEncoding === '' ? undefined : asText(contentEncoding),
    meta: Object.fromEntries(meta.map(([name, text]) => [name, asText(text)])),
    writtenAt: isoTime(sibling.wallMs),
    expiresAt: expiresAt(sibling.expiryMs),
  }
}

let lastWallMs = Number.NaN
let lastTime = ''

/** The latest one is kept: values read together were often written together, and siblings of one key shown again. */
function isoTime(wallMs: number): string {
  if (wallMs !== lastWallMs) {
    lastTime = new Date(wallMs).toISOString()
    lastWallMs = wallMs
  }
  return lastTime
}

/** A put or a delete. `perform` has refused a delete that has any of the fields of a put. */
function write(asked: Asked, kind: 'put' | 'delete'): void {
  const { edge, fields, startMs } = asked
  const value = kind === 'put' ? valueField(fields, edge.valueBytes) : undefined
  const attributes = kind === 'put' ? attributesField(fields) : undefined
  const returns = fields.return ?? false
  if (returns !== true && returns !== false && returns !== 'body')
    throw new RotundaError('BAD_PARAM', 'The field return takes true or false.')
  const replaces = flagField(fields, 'replace', false)
  const bucket = bucketField(fields)
  const key = keyField(fields)
  const w = quorumField(fields, 'w')
  const context = contextOf(edge, bucket, key, textField(fields, 'context'))
  if (replaces && context !== undefined) throw new RotundaError('BAD_PARAM', BOTH)
  const request = writeRequest(edge, kind, {
    bucket,
    key,
    value,
    attributes,
    context,
    replaces,
    ttlMs: ttlField(fields),
    expiresAtMs: expiresAtField(fields),
    operation: operationField(fields),
    w,
    deadlineMs: startMs + timeoutField(fields),
    returnObject: returns !== false,
  })
  ask<Written>(
    asked,
    (done) => edge.database.write(request, done),
    (written) => writtenAnswer(edge, bucket, key, written),
  )
}

/** With the merged object, where it was asked for and something of it is live, as a read shows it. */
function writtenAnswer(edge: Edge, bucket: Uint8Array, key: Uint8Array, written: Written): Answer {
  const { object, fastest, context } = written
  if (object !== undefined && liveCount(object) > 0) return shown(edge, bucket, key, object, fastest, true)
  const token = edge.tokens.seal('context', bucket, key, fastest, context)
  return { status: 'written', context: token, expiresAt: expiresAt(written.expiryMs) }
}

function touch(asked: Asked): void {
  const { edge, fields, startMs } = asked
  const request = writeRequest(edge, 'touch', {
    bucket: bucketField(fields),
    key: keyField(fields),
    w: quorumField(fields, 'w'),
    deadlineMs: startMs + timeoutField(fields),
    ttlMs: touchTtlField(fields),
  })
  ask<Written>(
    asked,
    (done) => edge.database.write(request, done),
    ({ object }) =>
      object === undefined
        ? { status: 'missing' }
        : { status: 'written', expiresAt: expiresAt(lastEndMs(object)) },
  )
}

function list(asked: Asked): void {
  const { edge, fields, startMs } = asked
  const bucket = bucketField(fields)
  const prefix = prefixField(fields)
  const limit = numberField(fields, 'limit', 1, limits.listPageKeys, limits.listPageKeysDefault)
  const cursor = textField(fields, 'cursor')
  const after = cursor === undefined ? undefined : afterCursor(edge, bucket, prefix, cursor)
  const deadlineMs = startMs + timeoutField(fields)
  const conflicts = flagField(fields, 'conflicts', false)
  ask<Listed>(
    asked,
    (done) => edge.database.list({ bucket, prefix, after, limit, conflicts, deadlineMs }, done),
    ({ keys, next }) => {
      const more = cursorAt(edge, bucket, prefix, next)
      return { status: 'ok', keys: keys.map(textOrBytes), cursor: more }
    },
  )
}

function buckets(asked: Asked): void {
  const { edge, caller, fields, startMs } = asked
  const query = {
    prefix: prefixField(fields),
    cursor: textField(fields, 'cursor'),
    limit: numberField(fields, 'limit', 1, limits.listPageBuckets, limits.listPageBuckets),
    deadlineMs: startMs + timeoutField(fields),
  }
  ask<BucketList>(
    asked,
    asCall(edge, 'bucket', () => bucketList(edge, caller, query)),
    (page) => page,
  )
}

/** One step; the client asks for the next one with the cursor. */
function clear(asked: Asked): void {
  const { edge, caller, fields, startMs } = asked
  const bucket = bucketField(fields)
  // Counts and cursors tell which keys exist.
  if (!edge.access.isOpenTo(caller.certificate)) edge.access.demand(caller, 'read', bucket)
  const prefix = prefixField(fields)
  const cursor = textField(fields, 'cursor')
  const after = cursor ? afterCursor(edge, bucket, prefix, cursor) : undefined
  const step = {
    bucket,
    prefix,
    after,
    w: quorumField(fields, 'w'),
    deadlineMs: startMs + timeoutField(fields),
  }
  ask<Cleared>(
    asked,
    asCall(edge, 'clear', () => clearStep(edge, step)),
    ({ deleted, next }) => ({ status: 'ok', deleted, cursor: cursorAt(edge, bucket, prefix, next) }),
  )
}

/** Also of a clear that was refused, whose fields may hold anything. */
function auditClear(edge: Edge, caller: Caller, from: string | null, fields: Fields, answer: Answer): void {
  const [bucket, prefix] = [fields.bucket, fields.prefix ?? ''].map((name) =>
    typeof name === 'string' || isBytes(name)
      ? auditedName(Buffer.from(name.slice(0, limits.keyBytes)))
      : undefined,
  )
  const outcome = String(answer.code ?? 'done')
  const act = { act: 'clear', by: edge.access.doerOf(caller), from, bucket, what: { prefix }, outcome }
  edge.audit.record(act, Boolean(fields.cursor))
}

/** Text where the key is UTF-8. */
function textOrBytes(key: Uint8Array): string | Uint8Array {
  const buffer = Buffer.from(key.buffer, key.byteOffset, key.length)
  return isUtf8(buffer) ? buffer.toString('utf8') : key
}

function topology({ edge, answer }: Asked): void {
  answer({ status: 'ok', ...topologyOf(edge.database) })
}

/** What a client needs to place keys by itself and to go around nodes that are away. */

export interface Topology {
  readonly clusterId: string
  /** The id of the member that answers. */
  readonly self: string
  readonly n: number
  readonly q: number
  readonly ringDigest: string
  readonly features: readonly string[]
  readonly members: readonly {
    readonly id: string
    readonly name: string
    readonly address: string
    readonly tls: boolean
    readonly zone: string
    readonly status: string
    readonly liveness: string
  }[]
  /** For each partition the indices into `members` of its owners, in order. */
  readonly partitions: readonly (readonly number[])[]
}

export function topologyOf(database: Database): Topology {
  const { clusterId, self, members, versions } = database.cluster()
  const ring = database.ring()
  const known = new Map(members.map((member) => [member.id, member]))
  return {
    clusterId,
    self,
    n: ring.n,
    q: ring.partitions,
    ringDigest: ring.ringDigest,
    features: featuresOf({ versions }),
    members: ring.members.map(({ id, name, address, tls }) => {
      const { zone = '', status = 'member', liveness = 'down' } = known.get(id) ?? {}
      return { id, name, address, tls, zone, status, liveness }
    }),
    partitions: ring.owners,
  }
}

/** Changes when a client would want to hear of it; costs no look at the partitions. */
export function topologySign(database: Database): string {
  const { ringDigest, members, versions } = database.cluster()
  const seen = members.map(
    ({ id, address, tls, status, liveness }) => `${id} ${address} ${tls} ${status} ${liveness}`,
  )
  return `${ringDigest} ${versions.wire}\n${seen.join('\n')}`
}
