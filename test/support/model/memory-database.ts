/**
 * An in-memory `Database` for testing the server: one replica, real causality (the kernel's applyWrite), no network
 * and no disk. Like a node, it answers in a later turn, unless `immediate` is set.
 */

import assert from 'node:assert'
import { randomBytes as bytes } from 'node:crypto'
import { ERRORS, type ErrorCode } from '../../../src/common/errors.js'
import { limits } from '../../../src/common/limits.js'
import type { ShortageJson } from '../../../src/common/status/cluster-json.js'
import type { AtomicResult } from '../../../src/common/values/atomic-operation.js'
import { encodePage } from '../../../src/formats/backup-rows.js'
import { eventLoopScheduler, systemClock } from '../../../src/io/clock.js'
import {
  applyWrite,
  applyWriteBound,
  CODES,
  contextAfterWrite,
  decodeObject,
  digestOf,
  EMPTY_CLOCK,
  keyHash,
  liveCount,
  liveCovered,
  makeRowKey,
  mergeBound,
  mergeRow,
  objectClock,
  partitionOf,
  rowActor,
  rowObject,
  splitRowKey,
  type Write,
} from '../../../src/kernel/index.js'
import type {
  Activity,
  ActivitySource,
  BucketRequest,
  BucketSet,
  BucketView,
  Changed,
  ChangeRequest,
  ClusterChangeRequest,
  Compacting,
  CompactRequest,
  CopiedRange,
  CopyRequest,
  Explained,
  ExplainRequest,
  IndexChange,
  IndexesListed,
  IndexesRequest,
  Measurements,
  PaceRequest,
  PaceSet,
  Planned,
  PlanRequest,
  Restored,
  RestoreRequest,
  TokenChange,
  TokenChanged,
  Usage,
  UsageRequest,
  Viewed,
  ViewRequest,
} from '../../../src/node/1-base/api/administration.js'
import type { ClusterView, Health, RingView } from '../../../src/node/1-base/api/cluster-view.js'
import type { Database } from '../../../src/node/1-base/api/database.js'
import type {
  AtomicDone,
  AtomicRequest,
  BucketNamesRequest,
  BucketsFound,
  DocumentRequest,
  Failure,
  Found,
  GetRequest,
  Listed,
  ListRequest,
  QuorumChoice,
  TransactionDone,
  TransactionRequest,
  WriteRequest,
  Written,
} from '../../../src/node/1-base/api/requests.js'
import type { Series } from '../../../src/node/1-base/metrics.js'
import { activityOf } from '../../../src/node/6-features/activity/cluster-activity.js'
import { LockWaiters } from '../../../src/node/6-features/atomic/lock-waiters.js'
import { decide, idOf } from '../../../src/protocol/atomic/decide.js'
import { atomicBucket } from '../../../src/protocol/atomic/key-space.js'
import { decodeRegister, encodeAccepted } from '../../../src/protocol/atomic/register.js'
import { type IndexDefinition, indexName } from '../../../src/protocol/indexes/definitions.js'
import type { PauseMark } from '../../../src/protocol/liveness/pause-mark.js'
import { mergeTokens, revoked, TokenSet } from '../../../src/protocol/tokens/tokens.js'
import { transactionId } from '../../../src/protocol/transactions/record.js'
import { transact } from '../../../src/protocol/transactions/request.js'
import type { AtomicKey } from '../../../src/server/atomic.js'
import type { BucketAmount } from '../../../src/wire/space.js'
import { SPEAKS } from '../../../src/wire/versions.js'
import { DocumentReplica } from './document-replica.js'
import { ALONE, REFUSED } from './members.js'

const NO_ROW = new Uint8Array(0)
const NODE_ID = '00112233445566778899aabbccddeeff'
/** The id of a member that cannot be asked. */
export const AWAY = 'ff'.repeat(16)
const PARTITION_BITS = 8

type Done<Outcome> = (outcome: Outcome | Failure) => void

function failure(code: ErrorCode, message: string = ERRORS[code].sentence): Failure {
  return { status: 'error', code, message }
}

export class MemoryDatabase implements Database {
  /** Rows by row key in latin1, whose order is that of the bytes. */
  readonly #rows = new Map<string, Uint8Array>()
  readonly #buckets = new Map<string, Partial<BucketView>>()
  readonly #incarnation: Uint8Array
  #actors = 0
  clusterId = 'c0ffee00c0ffee00c0ffee00c0ffee00'
  readonly nodeId = NODE_ID
  bugs = 0
  readonly locks = new LockWaiters({
    bugs: { report: (error) => assert.fail(error as Error) },
    clock: systemClock,
    scheduler: eventLoopScheduler,
    random: { bytes },
    database: this,
  })
  /** Requests that were proxied to another member. */
  readonly passedOn: (ViewRequest | CopyRequest | RestoreRequest)[] = []
  #operations = 0
  /** Members of the pretended cluster: `r` and `w` may be up to this. */
  n = 3
  /** What `health` says. */
  state: Health = { live: true, ready: true, reasons: [], warnings: [] }
  /** While set, every request gets this answer. */
  failing: Failure | undefined
  /** While true, requests wait; `resume` answers them. */
  paused = false
  /** Answers within the call. */
  immediate = false
  /** What operators asked for. */
  readonly changes: (ChangeRequest | ClusterChangeRequest)[] = []
  readonly restores: RestoreRequest[] = []
  readonly plans: PlanRequest[] = []
  /** Requests that reached the database. */
  readonly seen: (
    | GetRequest
    | WriteRequest
    | DocumentRequest
    | ListRequest
    | AtomicKey
    | TransactionRequest
    | ExplainRequest
    | BucketRequest
  )[] = []
  readonly #waiting: (() => void)[] = []

  constructor(incarnation: Uint8Array = Uint8Array.of(1, 2, 3, 4, 5, 6, 7, 8)) {
    this.#incarnation = incarnation
  }

  pauseMark: PauseMark | undefined
  /** Requests that may be in progress. */
  requestLimit: number = limits.requestsInFlight
  readonly largestRowBytes = 1
  /** Refusals so far. */
  shed = 0

  /** The callers that were refused as flooding. */
  readonly flooders = new Set<string>()

  flooded(caller: string): void {
    this.flooders.add(caller)
  }

  /** The caller that was last named for each shortage. */
  readonly heaviest = new Map<string, ShortageJson['heaviest'] | undefined>()

  crowded(of: ShortageJson['of'], _isRefused: boolean, heaviest?: ShortageJson['heaviest']): void {
    this.heaviest.set(of, heaviest)
  }

  admits(inProgress: number, headroom: number): boolean {
    if (inProgress < this.requestLimit * headroom) return true
    this.shed++
    return false
  }

  retryAfterSeconds(): number {
    return 7
  }

  get waiting(): number {
    return this.#waiting.length
  }

  resume(): void {
    this.paused = false
    for (const answer of this.#waiting.splice(0)) answer()
  }

  get(request: GetRequest, done: Done<Found>): void {
    this.#answer(request, request.r, done, () => {
      const object = rowObject(this.#row(request.bucket, request.key))
      return { status: 'ok', object: object.length === 0 ? undefined : object, fastest: NODE_ID }
    })
  }

  write(request: WriteRequest, done: Done<Written>): void {
    this.#answer(request, request.w, done, () => this.#write(request))
  }

  changeDocument(request: DocumentRequest, done: Done<Written>): void {
    this.#answer(request, request.w, done, () => this.#change(request))
  }

  atomic(request: AtomicRequest, done: Done<AtomicDone>): void {
    this.#answer(request, undefined, done, () => this.#atomic(request))
  }

  transaction(request: TransactionRequest, done: Done<TransactionDone>): void {
    this.#answer(request, undefined, done, () => this.#transaction(request))
  }

  /** The node's machine, with no other request between its steps. */
  #transaction({ parts, operation, caller, deadlineMs }: TransactionRequest): TransactionDone | Failure {
    const id = transactionId(operation ?? Buffer.from(`${Math.random()}`), caller)
    const steps = transact(id, parts, { wallMs: Date.now, floor: () => 0, patienceMs: () => 0 })
    let outcome!: TransactionDone | Failure
    for (let next = steps.next(); !next.done;) {
      const step = next.value
      if (step.kind === 'answer') outcome = step.outcome
      next = steps.next(
        step.kind === 'ask' ? step.asks.map((ask) => this.#atomic({ ...ask, deadlineMs })) : [],
      )
    }
    return outcome
  }

  list(request: ListRequest, done: Done<Listed>): void {
    this.#answer(request, undefined, done, () => this.#list(request))
  }

  /** Watches need replicas that tell, so they are tested on real nodes. */
  watch(): Failure {
    return { status: 'error', code: 'NOT_READY' }
  }

  bucketNames({ from, to, limit }: BucketNamesRequest, done: Done<BucketsFound>): void {
    const names = [...this.#rows.keys()]
      .map((latin1) => Buffer.from(splitRowKey(Buffer.from(latin1, 'latin1')).bucket))
      .filter((name) => name.compare(from) >= 0 && name.compare(to) < 0)
      .sort(Buffer.compare)
      .filter((name, index, all) => !all[index - 1]?.equals(name))
    done({ status: 'ok', names: names.slice(0, limit) })
  }

  explain(request: ExplainRequest, done: Done<Explained>): void {
    this.#answer(request, undefined, done, () => this.#explain(request))
  }

  tokenBook = new TokenSet()
  readonly notReady = { status: 'error', code: 'NOT_READY' } as const

  get tokenHistory(): 'some' | 'none' {
    return this.tokenBook.records.length > 0 ? 'some' : 'none'
  }

  changeToken({ kind, record }: TokenChange, done: Done<TokenChanged>): void {
    const change = kind === 'revoke' ? revoked(record) : record
    this.tokenBook = new TokenSet(mergeTokens(this.tokenBook.records, [change]))
    setImmediate(() => done({ status: 'ok' }))
  }

  bucket(bucket: Uint8Array): BucketView | undefined {
    if (this.clusterId === '') return undefined
    const set = this.#buckets.get(Buffer.from(bucket).toString('latin1'))
    return { r: 'quorum', w: 'quorum', sloppy: true, ...set }
  }

  setBucket(request: BucketRequest, done: Done<BucketSet>): void {
    const { bucket, properties } = request
    this.#answer(request, properties?.r ?? properties?.w, done, () => {
      const name = Buffer.from(bucket).toString('latin1')
      const before = Object.entries(this.#buckets.get(name) ?? {})
      const staying = Object.fromEntries(before.filter(([one]) => request.kept?.some((kept) => kept === one)))
      if (properties === undefined) this.#buckets.delete(name)
      else this.#buckets.set(name, { ...staying, ...properties })
      return { status: 'ok' }
    })
  }

  view(request: ViewRequest, done: Done<Viewed>): void {
    this.passedOn.push(request)
    done({ status: 'ok', cluster: { ...this.cluster(), self: request.member } })
  }

  copy(request: CopyRequest, done: Done<CopiedRange>): void {
    const { of, from, to, member = NODE_ID } = request
    if (member !== NODE_ID) this.passedOn.push(request)
    if (member === AWAY) return done(failure('NOT_PASSED_ON'))
    const rows = [...this.#rows]
      .map(([latin1, row]) => ({ rowKey: Buffer.from(latin1, 'latin1'), object: rowObject(row) }))
      .filter(({ rowKey }) => Buffer.compare(rowKey, from) >= 0)
      .filter(({ rowKey }) => to === undefined || Buffer.compare(rowKey, to) < 0)
      .sort((one, other) => Buffer.compare(one.rowKey, other.rowKey))
    const digests = of === 'digests'
    const shown = digests ? rows.map(({ rowKey, object }) => ({ rowKey, object: digestOf(object) })) : rows
    const head = { incomplete: false, ring: this.cluster().ringDigest, next: NO_ROW, digests }
    done({ status: 'ok', page: encodePage({ ...head, rows: of === 'rows' || digests ? shown : [] }) })
  }

  restore(request: RestoreRequest, done: Done<Restored>): void {
    if ((request.member ?? NODE_ID) !== NODE_ID) this.passedOn.push(request)
    this.restores.push(request)
    for (const { rowKey, object } of request.rows) {
      const { bucket, key } = splitRowKey(rowKey)
      this.merge(bucket, key, object)
    }
    done({ status: 'ok', written: request.rows.length, known: 0, held: 0, failed: 0 })
  }

  recordBackup(_request: unknown, done: Done<{ readonly status: 'ok' }>): void {
    done({ status: 'ok' })
  }

  /** Only the definitions. Queries are tested on real nodes. */
  readonly #indexes = new Map<string, IndexDefinition>()

  changeIndex({ kind, bucket, field }: IndexChange, done: Done<{ status: 'ok' }>): void {
    if (this.failing) return done(this.failing)
    if (kind === 'drop') this.#indexes.delete(indexName({ bucket, field }))
    else this.#indexes.set(indexName({ bucket, field }), { bucket: Buffer.from(bucket), field })
    done({ status: 'ok' })
  }

  listIndexes({ bucket }: IndexesRequest, done: Done<IndexesListed>): void {
    const own = this.indexes().filter((one) => Buffer.compare(one.bucket, bucket) === 0)
    done({ status: 'ok', indexes: own.map(({ field }) => ({ field, ready: true })) })
  }

  indexes(): IndexDefinition[] {
    return [...this.#indexes.values()]
  }

  usesTransactions = false

  savedBuckets(): [] {
    return []
  }

  change(request: ChangeRequest | ClusterChangeRequest, done: Done<Changed>): void {
    this.changes.push(request)
    done({ status: 'ok', moving: 0, partitions: 2 ** PARTITION_BITS, copies: this.n })
  }

  plan(request: PlanRequest): Planned | Failure {
    const q = 2 ** PARTITION_BITS
    const { n } = this
    if (request.kind === 'leave')
      return { status: 'error', code: 'BAD_PARAM', message: 'The last member cannot leave or be removed.' }
    this.plans.push(request)
    return {
      status: 'ok',
      basis: '0123456789abcdef',
      partitions: { before: q, after: q },
      copies: { before: n, after: n },
      moving: 0,
      moves: [
        { from: 'n1', to: 'n2', partitions: 3, bytes: 3_500_000 },
        { from: 'n1', to: undefined, partitions: 2, bytes: undefined },
      ],
      members: [
        { name: 'n1', before: { partitions: q, due: q }, after: { partitions: q - 3, due: q / 2 } },
        {
          name: 'n2',
          receivesBytes: 3_600_000,
          roomBytes: 9e9,
          before: undefined,
          after: { partitions: 3, due: q / 2 },
        },
      ],
      known: q,
    }
  }

  answered(): void {}

  countBug(): void {
    this.bugs++
  }

  repair(_request: unknown, done: Done<{ readonly status: 'ok'; readonly tables: number }>): void {
    setImmediate(() => done({ status: 'ok', tables: 0 }))
  }

  acknowledgeLoss(_request: unknown, done: Done<{ readonly status: 'ok' }>): void {
    setImmediate(() => done({ status: 'ok' }))
  }

  #activitySource: ActivitySource | undefined

  reportActivityOf(source: ActivitySource): void {
    this.#activitySource = source
  }

  activity(_deadlineMs: number, done: Done<Activity>): void {
    setImmediate(() => done(activityOf([{ ...this.#activitySource!.lastMinute(), hotSpot: undefined }], [])))
  }

  usage(_request: UsageRequest, done: Done<Usage>): void {
    setImmediate(() =>
      done({ status: 'ok', buckets: [], indexes: [], members: [], hasMore: false, coverage: 1 }),
    )
  }

  compact(_request: CompactRequest, done: Done<Compacting>): void {
    setImmediate(() => done({ status: 'ok', members: [] }))
  }

  ownBuckets(): readonly BucketAmount[] {
    return []
  }

  setPace({ pace }: PaceRequest, done: Done<PaceSet>): void {
    setImmediate(() => done({ status: 'ok', pace, untilMs: undefined, afterwards: undefined }))
  }

  cluster(): ClusterView {
    const { n } = this
    const member = {
      id: NODE_ID,
      name: 'n1',
      address: '127.0.0.1:7400',
      tls: false,
      peerAddress: '127.0.0.1:7500',
    }
    return {
      clusterId: 'c'.repeat(32),
      self: NODE_ID,
      n,
      r: Math.floor(n / 2) + 1,
      w: Math.floor(n / 2) + 1,
      partitions: 2 ** PARTITION_BITS,
      ringDigest: '0123456789abcdef',
      members: [{ ...member, ...ALONE }],
      versions: { wire: SPEAKS.wire.max, storage: 1 },
      refused: [REFUSED],
      pendingHints: 0,
      tombstones: 0,
      reapingStoppedBy: [],
      transfers: 0,
      stalls: [],
      toHandOver: 0,
      move: undefined,
      reapHistory: { history: '00112233aabbccdd', rounds: 3, fromFoundation: true, run: 'run' },
      waitsFor: undefined,
      condition: undefined,
    }
  }

  ring(): RingView {
    const owners = Array.from({ length: 2 ** PARTITION_BITS }, () => [0])
    const members = [{ id: NODE_ID, name: 'n1', address: '127.0.0.1:7400', tls: false }]
    return { partitions: 2 ** PARTITION_BITS, n: this.n, ringDigest: '0123456789abcdef', members, owners }
  }

  ownerLists(): string[][][] {
    return this.ring().owners.map(() => [[NODE_ID]])
  }

  unsettled(_isForReadiness?: boolean): readonly string[] {
    return this.state.reasons
  }

  health(): Health {
    return this.state
  }

  measurements(): Measurements {
    return new Map<Series, number>([
      ['members', 1],
      ['exchanges_total{result="same"}', this.seen.length],
    ])
  }

  /** Merges an object into a key's row, as a replicated write from another node would. */
  merge(bucket: Uint8Array, key: Uint8Array, object: Uint8Array): void {
    const row = this.#row(bucket, key)
    const out = Buffer.alloc(mergeBound(row, object))
    const length = mergeRow(row, object, false, out)
    if (length > 0) this.#rows.set(makeRowKey(bucket, key).toString('latin1'), out.subarray(0, length))
  }

  #answer<Outcome>(
    request: (typeof this.seen)[number],
    quorum: QuorumChoice | undefined,
    done: Done<Outcome>,
    work: () => Outcome | Failure,
  ): void {
    this.seen.push(request)
    const answer = (): void => {
      if (this.failing !== undefined) done(this.failing)
      else if (typeof quorum === 'number' && quorum > this.n)
        done(failure('BAD_PARAM', `r and w are at most ${this.n}.`))
      else done(work())
    }
    if (this.paused) this.#waiting.push(answer)
    else if (this.immediate) answer()
    else setImmediate(answer)
  }

  #row(bucket: Uint8Array, key: Uint8Array): Uint8Array {
    return this.#rows.get(makeRowKey(bucket, key).toString('latin1')) ?? NO_ROW
  }

  /** 8 bytes of the incarnation and a number that is never used again. */
  #freshActor(): Uint8Array {
    const actor = Buffer.alloc(14)
    actor.set(this.#incarnation)
    actor.writeUIntBE(++this.#actors, 8, 6)
    return actor
  }

  #write(request: WriteRequest): Written | Failure {
    const rowKey = makeRowKey(request.bucket, request.key)
    const row = this.#row(request.bucket, request.key)
    const before = rowObject(row)
    const looks = request.kind === 'delete' || request.kind === 'replace'
    const context = request.context ?? (looks && before.length > 0 ? objectClock(before) : NO_ROW)
    if (request.kind === 'delete' && (before.length === 0 || liveCovered(before, context) === 0))
      return this.#nothingToDelete(request, before, context)
    const write = this.#kernelWrite(request)
    const out = Buffer.alloc(applyWriteBound(row, context, write))
    const caps = { maxSiblings: limits.siblings, maxBytes: limits.siblingBytes }
    const length = applyWrite(row, this.#freshActor(), context, write, caps, out)
    if (length === CODES.TOO_MANY_SIBLINGS) return failure('TOO_MANY_SIBLINGS')
    if (length === CODES.ALREADY) return this.#already(request, row)
    if (length <= 0) return failure(length === CODES.BAD_CONTEXT ? 'BAD_CONTEXT' : 'INTERNAL')
    const written = out.subarray(0, length)
    this.#rows.set(rowKey.toString('latin1'), written)
    return this.#written(request, written)
  }

  /** A round with one owner. */
  #atomic({ bucket: name, key, operation }: AtomicRequest): AtomicDone {
    const bucket = atomicBucket(name)
    const register = decodeRegister(rowObject(this.#row(bucket, key)))
    const ballot = register.promised + 10
    const candidate = { operation, id: idOf(operation), proposals: [] }
    const { state, verdicts, isChanged } = decide(register, [candidate], {
      ballot,
      wallMs: Date.now(),
      floor: 0,
    })
    if (isChanged) this.merge(bucket, key, encodeAccepted(ballot, state))
    return { status: 'ok', ...(verdicts[0] as AtomicResult) }
  }

  #change(request: DocumentRequest): Written | Failure {
    const replica = new DocumentReplica(`write ${++this.#operations}`)
    replica.merge(rowObject(this.#row(request.bucket, request.key)))
    const [refusal] = replica.write([request], { nowMs: request.wallMs })
    if (refusal !== undefined) return refusal
    const { object } = replica
    this.merge(request.bucket, request.key, object)
    return {
      status: 'ok',
      context: objectClock(object),
      object: request.returnObject ? object : undefined,
      fastest: NODE_ID,
    }
  }

  #kernelWrite(request: WriteRequest): Write {
    const own = Buffer.from(`memory-${++this.#operations}`)
    return {
      tombstone: request.kind === 'delete',
      incomplete: false,
      wallMs: request.wallMs,
      operation: request.operation ?? own,
      operationIsClients: request.operation !== undefined,
      attributes: request.attributes,
      value: request.value,
    }
  }

  /** The context of the row's latest own write. */
  #written(request: WriteRequest, row: Uint8Array): Written {
    const object = rowObject(row)
    const actor = rowActor(row)!
    const own = decodeObject(object).siblings.filter(
      (sibling) => Buffer.compare(sibling.dot.actor, actor) === 0,
    )
    const counter = own.reduce((latest, sibling) => Math.max(latest, sibling.dot.counter), 0)
    const context = contextAfterWrite(object, { actor, counter }, request.context ?? Buffer.alloc(0))
    return { status: 'ok', context, object: request.returnObject ? object : undefined, fastest: NODE_ID }
  }

  /** The same operation again: its own dot where it is still there. */
  #already(request: WriteRequest, row: Uint8Array): Written {
    const object = rowObject(row)
    const same = decodeObject(object).siblings.find(
      (sibling) =>
        request.operation !== undefined && Buffer.compare(sibling.operation, request.operation) === 0,
    )
    const dot = same?.dot ?? { actor: Buffer.alloc(14), counter: 0 }
    const context = contextAfterWrite(object, dot, request.context ?? Buffer.alloc(0))
    return { status: 'ok', context, object: request.returnObject ? object : undefined, fastest: NODE_ID }
  }

  #nothingToDelete(request: WriteRequest, object: Uint8Array, context: Uint8Array): Written {
    const live = object.length > 0 && liveCount(object) > 0
    const covered = live ? context : object.length > 0 ? objectClock(object) : EMPTY_CLOCK
    return {
      status: 'ok',
      context: covered.length === 0 ? EMPTY_CLOCK : covered,
      object: request.returnObject ? object : undefined,
      fastest: NODE_ID,
    }
  }

  #list({ bucket, prefix, start, end, reverse, values, after, limit }: ListRequest): Listed {
    const keys: Buffer[] = []
    for (const [latin1, row] of this.#rows) {
      const split = splitRowKey(Buffer.from(latin1, 'latin1'))
      if (Buffer.compare(split.bucket, bucket) !== 0 || liveCount(rowObject(row)) === 0) continue
      const key = Buffer.from(split.key)
      if ((start && key.compare(start) < 0) || (end?.length && key.compare(end) >= 0)) continue
      if (Buffer.compare(key.subarray(0, prefix.length), prefix) === 0) keys.push(key)
    }
    const order = (one: Uint8Array, other: Uint8Array) => Buffer.compare(one, other) * (reverse ? -1 : 1)
    keys.sort(order)
    const rest = after === undefined ? keys : keys.filter((key) => order(key, after) > 0)
    const page = rest.slice(0, limit)
    const done = page.length === rest.length
    const objects = values ? { objects: page.map((key) => rowObject(this.#row(bucket, key))) } : {}
    return { status: 'ok', keys: page, ...objects, done, next: done ? undefined : page.at(-1) }
  }

  #explain({ bucket, key }: ExplainRequest): Explained {
    const object = rowObject(this.#row(bucket, key))
    const missing = object.length === 0
    return {
      status: 'ok',
      partition: partitionOf(makeRowKey(bucket, key), PARTITION_BITS),
      hash: keyHash(bucket, key),
      preferenceList: [{ nodeId: NODE_ID, name: 'n1', owner: true }],
      replicas: [
        {
          nodeId: NODE_ID,
          name: 'n1',
          answer: missing ? 'missing' : 'ok',
          tookMs: 0.5,
          reason: undefined,
          object: missing ? undefined : object,
          incomplete: false,
          hint: false,
        },
      ],
    }
  }
}
