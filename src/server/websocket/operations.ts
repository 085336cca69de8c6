/**
 * The operations of rotunda.v1: fields in, one answer out. The transport, a WebSocket or a client in this process,
 * checks and adds the `id`. Start at `perform`.
 */

import { ERRORS, type ErrorCode, RotundaError } from '../../common/errors.js'
import { limits } from '../../common/limits.js'
import {
  isAtomicRequest,
  OPERATION_NAMES,
  OPERATIONS,
  type OperationEntry,
  type OperationName,
} from '../../common/operations.js'
import type { ClusterJson, MemberJson, RingJson } from '../../common/status/cluster-json.js'
import { isBytes } from '../../common/values/realms.js'
import { liveCount } from '../../kernel/index.js'
import type { Database } from '../../node/1-base/api/database.js'
import type { Written } from '../../node/1-base/api/requests.js'
import { isAtomicBucket } from '../../protocol/atomic/key-space.js'
import { atomicValueOf } from '../../protocol/atomic/register.js'
import type { Caller, Permission } from '../access.js'
import { requestOf } from '../activity.js'
import { valueFields } from '../atomic.js'
import { FEATURES } from '../features.js'
import { auditedName } from '../http/audit.js'
import { fieldOf, type QueryTexts } from '../indexes.js'
import { knownRing } from '../known-cluster.js'
import { narrowRequestOf } from '../narrow-token.js'
import { LABEL_OF } from '../operation-labels.js'
import type { Operation } from '../request-metrics.js'
import type { ServerState } from '../state.js'
import { labelOfTransaction } from '../transactions.js'
import { contextOf, expiresAt, textOrBytes } from '../values.js'
import { windowOf } from '../windows.js'
import { type Answer, briefEntry, thrown, versionsAnswer } from './answers.js'
import { ask, type Link, type OpContext } from './ask.js'
import { ATOMIC_OPS } from './atomic.js'
import {
  attributesField,
  bucketField,
  changeField,
  type Fields,
  flagField,
  keyField,
  numberField,
  operationField,
  storedBucketField,
  textField,
  valueField,
} from './fields.js'
import { LOCK_OPS } from './locks.js'
import { READ } from './parameters.js'

/** For a request that has succeeded and is not answered. */
export const NO_ANSWER: Answer = { status: 'none' }

interface Op {
  /** Its label in metrics. */
  readonly operation: Operation
  /** Checked against the request's bucket, if it has one. */
  readonly needs: Permission
  readonly keys?: OperationEntry['keys']
  readonly fields: ReadonlySet<string>
  readonly run: (call: OpContext) => void
}

function fieldsOf(...names: string[]): ReadonlySet<string> {
  return new Set(['id', 'op', ...names])
}

const OF_VALUE = ['bucket', 'key', 'value', 'contentType', 'contentEncoding', 'meta']

/** The fields beside an operation's parameters. HTTP has them in the path, the headers or the body. */
const FIELDS: Readonly<Record<OperationName, readonly string[]>> = {
  get: ['bucket', 'key', 'values'],
  // Programs copy a version by spreading it into a put, which ignores its `document`.
  put: [
    ...OF_VALUE,
    'context',
    'ifUnchanged',
    'keepExpiry',
    'operation',
    'operationDigest',
    'return',
    'document',
  ],
  delete: ['bucket', 'key', 'context', 'operation'],
  touch: ['bucket', 'key', 'operation'],
  change: [
    'bucket',
    'key',
    'set',
    'increment',
    'add',
    'remove',
    'replace',
    'replaceAll',
    'update',
    'value',
    'contentType',
    'operation',
    'operationDigest',
  ],
  list: ['bucket', 'atomic', 'brief'],
  clear: ['bucket'],
  buckets: [],
  narrow: ['subject', 'ttlSeconds', 'allow'],
  watch: ['bucket', 'key', 'window', 'atomic', 'brief'],
  'index.create': ['bucket', 'index'],
  'index.drop': ['bucket', 'index'],
  'index.list': ['bucket'],
  'atomic.get': ['bucket', 'key', 'waited'],
  'atomic.create': [...OF_VALUE, 'operation'],
  'atomic.replace': [...OF_VALUE, 'operation', 'version'],
  'atomic.delete': ['bucket', 'key', 'version', 'operation'],
  'atomic.increment': ['bucket', 'key'],
  transaction: ['checks', 'writes', 'reads', 'operation'],
  'lock.acquire': ['bucket', 'key', 'operation'],
  'lock.renew': ['bucket', 'key'],
  'lock.release': ['bucket', 'key'],
  'lock.holder': ['bucket', 'key'],
}

const RUN: Readonly<Record<OperationName, Op['run']>> = {
  get,
  put,
  delete: remove,
  touch,
  change,
  list,
  clear,
  buckets,
  narrow: (call) => ask(call, 'narrow', narrowRequestOf(call.fields), (made) => made),
  watch,
  'index.create': (call) => changeIndex(call, 'index.create'),
  'index.drop': (call) => changeIndex(call, 'index.drop'),
  'index.list': (call) => ask(call, 'index.list', indexedBucket(call), (listed) => ({ ...listed })),
  ...ATOMIC_OPS,
  ...LOCK_OPS,
}

/** The operations of the table, and those that only a connection has. */
export const OPS: ReadonlyMap<string, Op> = new Map<string, Op>([
  ...OPERATION_NAMES.map((name): [string, Op] => {
    const { scope, parameters } = OPERATIONS[name]
    const { keys }: OperationEntry = OPERATIONS[name]
    return [
      name,
      {
        operation: LABEL_OF[name],
        needs: scope,
        keys,
        fields: fieldsOf(...FIELDS[name], ...parameters),
        run: RUN[name],
      },
    ]
  }),
  ['unwatch', { operation: 'other', needs: 'nothing', fields: fieldsOf('watch'), run: unwatch }],
  ['credit', { operation: 'other', needs: 'nothing', fields: fieldsOf('bytes'), run: credit }],
  ['topology', { operation: 'cluster', needs: 'status', fields: fieldsOf(), run: topology }],
  ['ping', { operation: 'health', needs: 'nothing', fields: fieldsOf(), run: ping }],
  ['auth', { operation: 'other', needs: 'nothing', fields: fieldsOf('token', 'timeout'), run: authenticate }],
])

function quoted(value: unknown): string {
  return typeof value === 'string' ? JSON.stringify(value.slice(0, 40)) : typeof value
}

function opOf({ op }: Fields): Op {
  const known = typeof op === 'string' ? OPS.get(op) : undefined
  if (known !== undefined) return known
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

function labelOf({ operation }: Op, fields: Fields): Operation {
  if (operation === 'transaction') return labelOfTransaction(fields)
  // The dashboard searches for conflicts when it opens. That must not show as slow reads in its own charts.
  return operation === 'list' && fields.conflicts === true ? 'explain' : operation
}

/** Carries out one request. `answer` is called once; whatever goes wrong becomes an answer too. */
export function perform(
  server: ServerState,
  caller: Caller,
  fields: Fields,
  answer: (answer: Answer) => void,
  link: Link,
): void {
  const startMs = server.clock.monotonicMs()
  const served = requestOf(caller, link.from, startMs)
  let isAudited = false
  const isNarrow = caller.narrow !== undefined
  const answerOnce = (given: Answer): void => {
    const error = given.status === 'error' ? (given.code as ErrorCode) : undefined
    const status = error === undefined ? 200 : ERRORS[error].status
    const nowMs = server.clock.monotonicMs()
    server.noteOutcome(served.operation, error)
    server.activity.answered(served, error, nowMs)
    server.socketMetrics.record(served.operation, status, nowMs - startMs)
    // A user's clear of its own keys is no administrative act, and browsers must not fill the audit log.
    if (isAudited && !isNarrow) audit(server, caller, link.from, fields, given)
    answer(server.database.isSick && given !== NO_ANSWER ? { ...given, sick: true } : given)
  }
  try {
    const op = opOf(fields)
    served.operation = labelOf(op, fields)
    isAudited = op.operation === 'clear' || op.needs === 'admin'
    refuseUnknown(fields, op.fields)
    if (!caller.isOwner) server.access.noteOpenCall(op.needs, caller.certificate)
    if (!server.access.isOpenTo(caller.certificate)) {
      server.access.reportIfAnonymous(caller, op.needs, link.from)
      authorizeOp(server, caller, op, fields)
    }
    op.run({ server, caller, fields, startMs, link, served, answer: answerOnce })
  } catch (error) {
    answerOnce(thrown(server, fields.op, error))
  }
}

/** Throws UNAUTHENTICATED, FORBIDDEN, or BAD_KEY. */
export function authorizeOp({ access }: ServerState, caller: Caller, op: Op, fields: Fields): void {
  if (op.keys === 'lists') return access.requireCredentials(caller)
  const bucket = caller.isNamed && op.fields.has('bucket') ? bucketField(fields) : undefined
  if (caller.narrow === undefined || op.keys === undefined) return access.authorize(caller, op.needs, bucket)
  const kind = isAtomicRequest(fields) ? 'atomic' : 'plain'
  if (op.keys === 'range') return access.authorize(caller, op.needs, bucket, 'some', kind)
  const key = keyField(fields)
  access.authorize(caller, op.needs, bucket, key, kind)
  // The operation gets the very bytes that were checked.
  ;(fields as Record<string, unknown>).key = key
}

function ping({ answer }: OpContext): void {
  answer({ status: 'pong' })
}

/** Sets the token for the connection's later requests. */
function authenticate({ server, caller, fields, answer }: OpContext): void {
  const { access, nodeName } = server
  if (!access.isOpen) access.authenticate(caller, textField(fields, 'token') ?? '')
  const { zone } = server.database
  // The hello has withheld the name and the zone.
  const told = { name: nodeName, ...(zone !== undefined && { zone }) }
  const scopes = access.scopesOf(caller)
  answer({
    status: 'ok',
    ...(access.required && access.showsStatus(caller) && told),
    ...(scopes && { scopes }),
  })
}

function get(call: OpContext): void {
  const { server, fields, startMs } = call
  const bucket = bucketField(fields)
  const key = keyField(fields)
  const r = READ.get.r(fields)
  const showsValues = flagField(fields, 'values', true)
  const read = { bucket, key, r, sloppy: undefined, deadlineMs: startMs + READ.get.timeout(fields) }
  ask(call, 'get', read, ({ object, fastest }) =>
    versionsAnswer(server, bucket, key, object, fastest, showsValues),
  )
}

function put(call: OpContext): void {
  const { server, fields, startMs } = call
  const value = valueField(fields, server.valueBytes)
  const attributes = attributesField(fields)
  const returnObject = READ.put.return(fields)
  const replaces = READ.put.replace(fields)
  const bucket = bucketField(fields)
  const key = keyField(fields)
  const given = {
    bucket,
    key,
    value,
    attributes,
    replaces,
    seen: READ.put.seen(fields),
    ifUnchanged: flagField(fields, 'ifUnchanged', false),
    keepsExpiry: flagField(fields, 'keepExpiry', false),
    w: READ.put.w(fields),
    context: contextOf(server, bucket, key, textField(fields, 'context')),
    ttlMs: READ.put.ttl(fields),
    expiresAtMs: READ.put.expiresAt(fields),
    operation: operationField(fields),
    operationDigest: operationField(fields, 'operationDigest'),
    ageMs: READ.put.age(fields),
    isStrict: READ.put.strict(fields),
    deadlineMs: startMs + READ.put.timeout(fields),
    returnObject,
  }
  ask(call, 'put', given, (written) => writtenAnswer(server, bucket, key, written))
}

function remove(call: OpContext): void {
  const { server, fields, startMs } = call
  const bucket = bucketField(fields)
  const key = keyField(fields)
  const given = {
    bucket,
    key,
    w: READ.delete.w(fields),
    context: contextOf(server, bucket, key, textField(fields, 'context')),
    operation: operationField(fields),
    deadlineMs: startMs + READ.delete.timeout(fields),
    isOrdered: READ.delete.ordered(fields),
    ageMs: READ.delete.age(fields),
    isStrict: READ.delete.strict(fields),
  }
  ask(call, 'delete', given, (written) => writtenAnswer(server, bucket, key, written))
}

/** Answers like a get if the client asked for the merged object and it has a live version. */
function writtenAnswer(server: ServerState, bucket: Uint8Array, key: Uint8Array, written: Written): Answer {
  const { object, fastest, context } = written
  if (object !== undefined && liveCount(object) > 0)
    return versionsAnswer(server, bucket, key, object, fastest, true)
  const token = server.tokens.seal('context', bucket, key, fastest, context)
  return { status: 'written', context: token, expiresAt: expiresAt(written.expiryMs) }
}

function touch(call: OpContext): void {
  const { fields, startMs } = call
  const given = {
    bucket: bucketField(fields),
    key: keyField(fields),
    w: READ.touch.w(fields),
    deadlineMs: startMs + READ.touch.timeout(fields),
    ttlMs: READ.touch.ttl(fields),
    operation: operationField(fields),
    ageMs: READ.touch.age(fields),
  }
  ask(call, 'touch', given, ({ isLive, expiryMs }) =>
    isLive ? { status: 'written', expiresAt: expiresAt(expiryMs) } : { status: 'missing' },
  )
}

function change(call: OpContext): void {
  const { server, fields, startMs } = call
  const bucket = bucketField(fields)
  const key = keyField(fields)
  const given = {
    bucket,
    key,
    w: READ.change.w(fields),
    ttlMs: READ.change.ttl(fields),
    operation: operationField(fields),
    deadlineMs: startMs + READ.change.timeout(fields),
    operationDigest: operationField(fields, 'operationDigest'),
    ageMs: READ.change.age(fields),
    isOrdered: READ.change.ordered(fields),
    mustExist: !READ.change.create(fields),
    returnObject: READ.change.return(fields),
    change: changeField(fields),
  }
  ask(call, 'change', given, (written) => writtenAnswer(server, bucket, key, written))
}

function list(call: OpContext): void {
  const { server, fields, startMs } = call
  const bucket = storedBucketField(fields)
  const texts: QueryTexts = (name) => READ.list[name](fields)
  const given = {
    bucket,
    prefix: READ.list.prefix(fields),
    start: READ.list.start(fields),
    end: READ.list.end(fields),
    reverse: READ.list.reverse(fields),
    values: READ.list.values(fields),
    r: READ.list.r(fields),
    limit: READ.list.limit(fields),
    cursor: READ.list.cursor(fields),
    deadlineMs: startMs + READ.list.timeout(fields),
    conflicts: READ.list.conflicts(fields),
    texts,
    grouped: READ.list.grouped(fields),
    showsPositions: READ.list.positions(fields),
  }
  const isBrief = flagField(fields, 'brief', false) && !isAtomicBucket(bucket)
  ask(call, 'list', given, ({ keys, objects, positions, cursor, previous }) => {
    const names = keys.map(textOrBytes)
    const entries = objects?.map(
      (object, at) =>
        (isBrief && briefEntry(object)) || {
          key: names[at],
          ...readAnswer(server, bucket, keys[at]!, object),
        },
    )
    return { status: 'ok', keys: names, entries, positions, cursor, previous }
  })
}

/** As a get of the key is answered. */
function readAnswer(server: ServerState, bucket: Uint8Array, key: Uint8Array, object: Uint8Array): Answer {
  if (!isAtomicBucket(bucket)) return versionsAnswer(server, bucket, key, object, '', true)
  return { status: 'value', ...valueFields(atomicValueOf(object)!) }
}

function indexedBucket({ fields, startMs }: OpContext) {
  return { bucket: storedBucketField(fields), deadlineMs: startMs + READ['index.list'].timeout(fields) }
}

function changeIndex(call: OpContext, name: 'index.create' | 'index.drop'): void {
  const field = fieldOf(textField(call.fields, 'index'))
  const grouped = READ[name].grouped(call.fields)
  ask(call, name, { ...indexedBucket(call), field, grouped }, (recorded) => ({ ...recorded }))
}

function buckets(call: OpContext): void {
  const { fields, startMs } = call
  const given = {
    prefix: READ.buckets.prefix(fields),
    cursor: READ.buckets.cursor(fields),
    limit: READ.buckets.limit(fields),
    atomic: READ.buckets.atomic(fields),
    deadlineMs: startMs + READ.buckets.timeout(fields),
  }
  ask(call, 'buckets', given, (page) => page)
}

function clear(call: OpContext): void {
  const { fields, startMs } = call
  const given = {
    bucket: bucketField(fields),
    prefix: READ.clear.prefix(fields),
    cursor: READ.clear.cursor(fields),
    w: READ.clear.w(fields),
    deadlineMs: startMs + READ.clear.timeout(fields),
  }
  ask(call, 'clear', given, ({ deleted, cursor }) => ({ status: 'ok', deleted, cursor }))
}

/** Also runs for a refused request, whose fields may hold anything. */
function audit(
  server: ServerState,
  caller: Caller,
  from: string | null,
  fields: Fields,
  answer: Answer,
): void {
  const [bucket, prefix, field] = [fields.bucket, fields.prefix ?? '', fields.index].map((name) =>
    typeof name === 'string' || isBytes(name)
      ? auditedName(Buffer.from(name.slice(0, limits.keyBytes)))
      : undefined,
  )
  const outcome = String(answer.code ?? 'done')
  const what =
    fields.op === 'clear'
      ? { prefix }
      : { field, atomic: fields.atomic === true, ...(fields.grouped === true && { grouped: true }) }
  const act = { act: String(fields.op), by: server.access.principalOf(caller), from, bucket, what, outcome }
  server.audit.record(act, Boolean(fields.cursor))
}

function watch({ caller, fields, link, answer }: OpContext): void {
  const exact = (fields.key ?? undefined) !== undefined
  if (exact && (fields.prefix ?? undefined) !== undefined)
    throw new RotundaError('BAD_PARAM', 'A watch takes a key or a prefix, not both.')
  const query = {
    bucket: storedBucketField(fields),
    prefix: exact ? keyField(fields) : READ.watch.prefix(fields),
    exact,
    initial: READ.watch.initial(fields),
    cursor: READ.watch.cursor(fields),
    brief: flagField(fields, 'brief', false),
    page: READ.watch.page(fields),
  }
  const live = windowOf((name) => READ.watch[name](fields), {
    ...query,
    start: READ.watch.start(fields),
    end: READ.watch.end(fields),
    reverse: READ.watch.reverse(fields),
    limit: READ.watch.limit(fields),
    grouped: READ.watch.grouped(fields),
  })
  const window = numberField(fields, 'window', 1, Number.MAX_SAFE_INTEGER, Number.MAX_SAFE_INTEGER)
  if (link.watches === undefined) throw new RotundaError('BAD_PARAM', 'A watch needs a connection.')
  link.watches.begin(fields.id as number, { caller, from: link.from }, { ...query, live }, window)
  answer(NO_ANSWER)
}

function unwatch({ fields, link, answer }: OpContext): void {
  link.watches?.end(numberField(fields, 'watch', 0, Number.MAX_SAFE_INTEGER, fields.id as number))
  answer({ status: 'ok' })
}

function credit({ fields, link, answer }: OpContext): void {
  link.watches?.credit(fields.id as number, numberField(fields, 'bytes', 1, Number.MAX_SAFE_INTEGER, 0))
  answer(NO_ANSWER)
}

function topology({ server, answer }: OpContext): void {
  answer({ status: 'ok', ...topologyOf(server.database) })
}

// The topology lets a client route keys itself and avoid nodes that are down.

interface Topology extends Pick<ClusterJson, 'clusterId' | 'self' | 'n' | 'q' | 'ringDigest' | 'features'> {
  readonly members: readonly Pick<
    MemberJson,
    'id' | 'name' | 'address' | 'tls' | 'zone' | 'status' | 'liveness'
  >[]
  readonly partitions: RingJson['partitions']
}

export function topologyOf(database: Database): Topology {
  const { clusterId, self, members } = database.cluster()
  const ring = knownRing(database)
  const known = new Map(members.map((member) => [member.id, member]))
  return {
    clusterId,
    self,
    n: ring.n,
    q: ring.partitions,
    ringDigest: ring.ringDigest,
    features: FEATURES,
    members: ring.members.map(({ id, name, address, tls }) => {
      const { zone = '', status = 'member', liveness = 'down' } = known.get(id) ?? {}
      return { id, name, address, tls, zone, status, liveness }
    }),
    partitions: ring.owners,
  }
}

/** Changes whenever clients need a new topology. It is cheap, because it does not read the partitions. */
export function topologySignature(database: Database): string {
  const { ringDigest, members, waitsFor } = database.cluster()
  const seen = members.map(
    ({ id, address, tls, status, liveness }) => `${id} ${address} ${tls} ${status} ${liveness}`,
  )
  return `${ringDigest} ${waitsFor === undefined}\n${seen.join('\n')}`
}
