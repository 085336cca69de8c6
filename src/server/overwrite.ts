/**
 * Makes keys read as in a backup, by new writes. Merging cannot do that, because the clock of a later write or delete
 * covers the backup's versions.
 *
 * Each key is read from a strict quorum, and written with the context of that read. So a client's write in between is
 * not lost: it stays as a sibling. Siblings of the backup are each written with that same context, and with times in
 * their old order. A document is replaced as a whole, which keeps it a document. An atomic key is set like any other,
 * so its version grows.
 *
 * The last two take no context, and also replace a write that came after the read. That is what an overwrite means,
 * but not where values are to be kept or spared: there a document is put, and an atomic write has a condition.
 */

import { STRING_OR_NUMBER } from '../common/encoding/json-scan.js'
import { type Failure, RotundaError } from '../common/errors.js'
import { limits } from '../common/limits.js'
import { nextTurn } from '../common/real-timers.js'
import { ABSENT, ANY, type AtomicOperation, type AtomicValue } from '../common/values/atomic-operation.js'
import type { CopiedRow } from '../formats/backup-rows.js'
import {
  ACTOR_BYTES,
  applyWrite,
  applyWriteBound,
  decodeObject,
  makeRowKey,
  rowObject,
  type Sibling,
  splitRowKey,
} from '../kernel/index.js'
import type { Restored } from '../node/1-base/api/administration.js'
import type { AtomicDone, Found, WriteRequest, Written } from '../node/1-base/api/requests.js'
import { clockBallot } from '../protocol/atomic/floor.js'
import { atomicBucket, atomicBucketName, isAtomicRowKey } from '../protocol/atomic/key-space.js'
import { placeInBlock } from '../protocol/atomic/streak.js'
import { type Change, checkChange } from '../protocol/documents/change.js'
import { isTouch } from '../protocol/documents/deletes/tombstone.js'
import { parseExact, stringifyExact } from '../protocol/documents/encoding/exact-numbers.js'
import { DOCUMENT_ATTRIBUTES, isDocument } from '../protocol/documents/origins.js'
import { splitDocument } from '../protocol/documents/split.js'
import { SHOWN_ATTRIBUTES } from '../protocol/documents/versions.js'
import { call, inBatches } from './buckets.js'
import {
  agesOf,
  changeOf,
  isCopyOf,
  type RestoreEffect,
  type ShownValue,
  shownIn,
} from './restore-effects.js'
import type { ServerState } from './state.js'
import { versionsOf, writeRequest } from './values.js'

export interface Overwrite {
  /** Where the keys go; undefined: where they are from. Rows of atomic keys go to the atomic bucket of this name. */
  readonly bucket: Uint8Array | undefined
  /** An empty object stands for a key that the backup lacks, which is deleted. */
  readonly rows: readonly CopiedRow[]
  /** Keys that have a value stay as they are. */
  readonly keepsValues: boolean
  /** Keys that were last written or deleted at or before this time stay as they are. */
  readonly writtenAfterMs: number | undefined
  /** With `writtenAfterMs`: keys that are gone without a trace stay deleted. */
  readonly keepsUndated: boolean
  /** Values that were last written at or after this time stay as they are. */
  readonly writtenBeforeMs: number | undefined
  readonly isDryRun: boolean
  readonly deadlineMs: number
}

export interface Overwritten {
  readonly status: 'ok'
  /** For each row. One that has `failed` may be written in part, and may be sent again. */
  readonly effects: readonly (RestoreEffect | 'failed')[]
  /** With `writtenAfterMs`: how many keys were gone without a trace. */
  readonly undated: number
  /** How many keys stay because of `writtenBeforeMs`. */
  readonly spared: number
  /** The first failure. */
  readonly failure: Failure | undefined
}

interface Decision {
  readonly status: 'ok'
  readonly effect: RestoreEffect
  readonly countsAs?: 'undated' | 'spared'
}

type Outcome = Decision | Failure

interface NewVersion extends ShownValue {
  readonly wallMs: number
  readonly operation: Uint8Array | undefined
}

/** Between two writes of a streak: the time that it is kept, and as much again for the round and late timers. */
const STREAK_GAP_MS = 2 * limits.streakMs
const SPARED: Decision = { status: 'ok', effect: 'newer', countsAs: 'spared' }
const STRICT = { w: 'quorum', sloppy: false } as const
const NOTHING = new Uint8Array(0)
const OPERATION_BYTES = 16
const NO_SIBLING_LIMITS = { maxSiblings: 2 ** 32 - 1, maxBytes: 2 ** 32 - 1 }

export async function overwrite(server: ServerState, request: Overwrite): Promise<Overwritten> {
  const { rows, deadlineMs } = request
  const fitting = Math.ceil(limits.clearBytesAtOnce / server.database.largestRowBytes)
  const atOnce = Math.min(limits.bulkConcurrency, fitting)
  const work = async (row: CopiedRow): Promise<Outcome> => {
    const bucket = request.bucket ?? bucketNameOf(row.rowKey)
    const properties = server.database.bucket(bucket)
    if (properties === undefined) return { status: 'error', code: 'NOT_READY' }
    return new KeyOverwrite(server, { ...request, bucket }, row, properties.newest === true).run()
  }
  const outcomes = await inBatches(server, rows, deadlineMs, work, atOnce)
  const effects = rows.map((_, index) => {
    const outcome = outcomes[index]
    return outcome?.status === 'ok' ? outcome.effect : 'failed'
  })
  const counted = (kind: Decision['countsAs']) =>
    outcomes.filter((outcome) => outcome.status === 'ok' && outcome.countsAs === kind).length
  const failure = outcomes.find((outcome) => outcome.status === 'error')
  return { status: 'ok', effects, undated: counted('undated'), spared: counted('spared'), failure }
}

/** The name that clients use for the bucket of a row. */
export function bucketNameOf(rowKey: Uint8Array): Uint8Array {
  const { bucket } = splitRowKey(rowKey)
  return isAtomicRowKey(rowKey) ? atomicBucketName(bucket) : bucket
}

type OfOneBucket = Overwrite & { readonly bucket: Uint8Array }

class KeyOverwrite {
  readonly #server: ServerState
  readonly #request: OfOneBucket
  readonly #saved: Uint8Array
  readonly #isAtomic: boolean
  readonly #key: Uint8Array
  readonly #wanted: readonly Sibling[]

  constructor(server: ServerState, request: OfOneBucket, { rowKey, object }: CopiedRow, newest: boolean) {
    this.#server = server
    this.#request = request
    this.#saved = object
    this.#isAtomic = isAtomicRowKey(rowKey)
    this.#key = splitRowKey(rowKey).key
    this.#wanted = shownIn(object, server.clock.wallMs(), newest && !this.#isAtomic)
  }

  async run(): Promise<Outcome> {
    if (this.#wanted.length === 0 && this.#saved.length > 0) return { status: 'ok', effect: 'expired' }
    return this.#isAtomic ? this.#atomic() : this.#plain()
  }

  async #plain(): Promise<Outcome> {
    const found = await this.#read(this.#request.bucket)
    if (found.status === 'error') return found
    const { live, context } = versionsOf(found.object)
    const decision = this.#decide(live, found.object)
    if (!this.#isToWrite(decision.effect)) return decision
    const failure = await this.#write(context)
    if (failure?.code === 'DOCUMENT_CHANGED') return { status: 'ok', effect: 'newer' }
    return failure ?? decision
  }

  async #atomic(): Promise<Outcome> {
    const { bucket, writtenAfterMs, writtenBeforeMs, keepsValues } = this.#request
    const read = await this.#askAtomic({ kind: 'get' })
    if (read.status === 'error') return read
    const current = read.result === 'read' ? read.current : undefined
    // Only the stored row tells when it was written.
    const row =
      (writtenAfterMs ?? writtenBeforeMs) === undefined ? undefined : await this.#read(atomicBucket(bucket))
    if (row?.status === 'error') return row
    const decision = this.#decide(
      current === undefined ? [] : [current],
      row?.object,
      unstampedWriteMs(current),
    )
    if (!this.#isToWrite(decision.effect)) return decision
    const isConditional = keepsValues || writtenBeforeMs !== undefined
    const written = await this.#askAtomic(
      atomicWriteOf(this.#wanted[0], isConditional ? (current?.version ?? ABSENT) : ANY),
    )
    if (written.status === 'error') return written
    if (written.result !== 'refused') return decision
    // A client has just written the key, or deleted it.
    if (writtenBeforeMs !== undefined) return SPARED
    return { status: 'ok', effect: keepsValues ? 'newer' : 'same' }
  }

  #decide(shown: readonly ShownValue[], object: Uint8Array | undefined, unstampedMs = 0): Decision {
    const { keepsValues, keepsUndated, writtenAfterMs, writtenBeforeMs } = this.#request
    if (isCopyOf(shown, this.#wanted)) return { status: 'ok', effect: 'same' }
    const hasValue = shown.length > 0
    const writtenMs = Math.max(lastWrittenMs(object), unstampedMs)
    if (hasValue && writtenBeforeMs !== undefined && writtenMs >= writtenBeforeMs) return SPARED
    if (writtenAfterMs !== undefined && !hasValue && writtenMs === Number.POSITIVE_INFINITY)
      return { status: 'ok', effect: keepsUndated ? 'deleted' : 'returned', countsAs: 'undated' }
    const stays = (writtenAfterMs !== undefined && writtenMs <= writtenAfterMs) || (keepsValues && hasValue)
    return { status: 'ok', effect: stays ? (hasValue ? 'newer' : 'deleted') : changeOf(shown, this.#wanted) }
  }

  #isToWrite(effect: RestoreEffect): boolean {
    return !this.#request.isDryRun && ['returned', 'changed', 'removed'].includes(effect)
  }

  async #write(context: Uint8Array): Promise<Failure | undefined> {
    if (this.#wanted.length === 0) return this.#send('delete', context)
    const hasDocument = decodeObject(this.#saved).siblings.some(isDocument)
    const { keepsValues, writtenBeforeMs } = this.#request
    const change =
      hasDocument && !keepsValues && writtenBeforeMs === undefined ? replacementOf(this.#wanted) : undefined
    if (change !== undefined) {
      const failure = await this.#replace(change)
      if (failure?.code !== 'TOO_LARGE') return failure
    }
    const versions = this.#newVersions().flatMap((one) => (hasDocument ? this.#partsOf(one) : one))
    const bytes = versions.reduce((sum, { value }) => sum + value.length, 0)
    if (versions.length > limits.siblings || bytes > limits.siblingBytes)
      return this.#merge(context, versions)
    for (const version of versions) {
      const failure = await this.#send('put', context, version)
      if (failure !== undefined) return failure
    }
    return undefined
  }

  /** The newest is written now, and each older one a millisecond before the next. */
  #newVersions(): NewVersion[] {
    const { clock, random } = this.#server
    const [wanted, nowMs] = [this.#wanted, Math.floor(clock.wallMs())]
    const ages = agesOf(wanted)
    return wanted.map((version, at) => {
      // Reads show equal siblings only if each has an operation id.
      const hasTwin = wanted.some(
        (other) => other !== version && Buffer.compare(other.value, version.value) === 0,
      )
      const operation = hasTwin
        ? Buffer.from(Buffer.from(random.bytes(OPERATION_BYTES)).toString('hex'))
        : undefined
      return { ...version, wallMs: nowMs - ages[at]!, operation }
    })
  }

  /**
   * Replicas may have merged more siblings than puts can make. They are written here, under an actor that is used only
   * once, and the owners merge the result.
   */
  async #merge(context: Uint8Array, versions: readonly NewVersion[]): Promise<Failure | undefined> {
    const { random, database } = this.#server
    const { bucket, deadlineMs } = this.#request
    const actor = random.bytes(ACTOR_BYTES)
    let row: Uint8Array = NOTHING
    for (const { value, attributes, expiryMs = 0, wallMs, operation = NOTHING } of versions) {
      const kind = { tombstone: false, incomplete: false, operationIsClients: operation.length > 0 }
      const write = { ...kind, value, attributes, expiryMs, wallMs, operation }
      const out = Buffer.allocUnsafe(applyWriteBound(row, context, write))
      const length = applyWrite(row, actor, context, write, NO_SIBLING_LIMITS, out)
      if (length <= 0)
        return {
          status: 'error',
          code: 'INTERNAL',
          message: `A value of the backup could not be added to its key (code ${length}). Report this as a bug.`,
        }
      row = out.subarray(0, length)
      // Each write copies the row.
      await nextTurn()
    }
    const rows = [{ rowKey: makeRowKey(bucket, this.#key), object: rowObject(row) }]
    const merged = await call<Restored>((done) =>
      database.restore({ rows, mark: undefined, allowReaped: true, deadlineMs }, done),
    )
    if (merged.status === 'error') return merged
    return merged.failed > 0 ? { status: 'error', code: 'QUORUM_UNMET' } : undefined
  }

  /** Two sides of a partition may have filled a document beyond the limit of a value. */
  #partsOf(version: NewVersion): readonly NewVersion[] {
    const { valueBytes } = this.#server
    const parts = version.value.length > valueBytes ? splitDocument(version.value, valueBytes) : undefined
    return parts?.map((value) => ({ ...version, value, attributes: DOCUMENT_ATTRIBUTES })) ?? [version]
  }

  #read(bucket: Uint8Array): Promise<Found | Failure> {
    const { deadlineMs } = this.#request
    const request = { bucket, key: this.#key, r: 'quorum', sloppy: false, deadlineMs } as const
    return call((done) => this.#server.database.get(request, done))
  }

  async #send(kind: WriteRequest['kind'], context: Uint8Array, version?: NewVersion) {
    const { bucket, deadlineMs } = this.#request
    const { value, attributes, expiryMs = 0, operation } = version ?? {}
    const given = {
      bucket,
      key: this.#key,
      w: STRICT.w,
      deadlineMs,
      value,
      attributes,
      expiresAtMs: expiryMs,
      operation,
    }
    const request = {
      ...writeRequest(this.#server, kind, given),
      ...STRICT,
      context,
      ...(version && { wallMs: version.wallMs }),
    }
    return failureOf(await call<Written>((done) => this.#server.database.write(request, done)))
  }

  async #replace(change: Change): Promise<Failure | undefined> {
    const { clock, database, valueBytes: maxValueBytes } = this.#server
    const { bucket, deadlineMs } = this.#request
    const request = {
      ...{ bucket, key: this.#key, change, maxValueBytes, deadlineMs, ...STRICT },
      wallMs: clock.wallMs(),
      expiryMs: this.#wanted[0]!.expiryMs ?? 0,
      operation: undefined,
      returnObject: false,
    }
    return failureOf(await call<Written>((done) => database.changeDocument(request, done)))
  }

  #askAtomic(operation: AtomicOperation): Promise<AtomicDone | Failure> {
    const { bucket, deadlineMs } = this.#request
    return call((done) =>
      this.#server.database.atomic({ bucket, key: this.#key, operation, deadlineMs }, done),
    )
  }
}

function failureOf(outcome: Written | Failure): Failure | undefined {
  return outcome.status === 'error' ? outcome : undefined
}

/** Infinity for a key that is gone without a trace. A touch is no write. */
function lastWrittenMs(object: Uint8Array | undefined): number {
  const siblings = object === undefined || object.length === 0 ? [] : decodeObject(object).siblings
  const times = siblings.flatMap((sibling) => (isTouch(sibling) ? [] : [sibling.wallMs]))
  return times.length === 0 ? Number.POSITIVE_INFINITY : Math.max(...times)
}

/**
 * An atomic write that keeps the expiry also keeps the stored write time, which leases need. This is the latest time
 * for such a write. Its version tells it: a prepared ballot is not below the clock, and each write of the streak after
 * it adds at least one. 0 for a value without an expiry, whose write time is exact.
 */
function unstampedWriteMs(current: AtomicValue | undefined): number {
  if (current === undefined || current.expiryMs === 0) return 0
  return current.version / clockBallot(1) + placeInBlock(current.version) * STREAK_GAP_MS
}

/**
 * Undefined for a document with siblings or meta, one that is too large for a change, or one with a number such as
 * `1.0`, which a change would spell otherwise. Those are put as JSON.
 */
function replacementOf([document, ...others]: readonly Sibling[]): Change | undefined {
  if (others.length > 0 || Buffer.compare(document!.attributes, SHOWN_ATTRIBUTES) !== 0) return undefined
  try {
    const json = Buffer.from(document!.value).toString()
    const isRespelled = (token: string) => token[0] !== '"' && stringifyExact(parseExact(token)) !== token
    if (json.match(STRING_OR_NUMBER)?.some(isRespelled)) return undefined
    return checkChange({ replaceAll: parseExact(json) })
  } catch (error) {
    if (error instanceof RotundaError || error instanceof SyntaxError) return undefined
    throw error
  }
}

function atomicWriteOf(wanted: Sibling | undefined, expects: number): AtomicOperation {
  if (wanted === undefined) return { kind: 'delete', expects, name: undefined }
  const { value, attributes, expiryMs } = wanted
  const expiry = expiryMs === undefined ? {} : { expiryMs }
  return { kind: 'put', expects, value, attributes, ttlMs: 0, ...expiry, name: undefined }
}
