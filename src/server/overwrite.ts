/**
 * Makes keys read as in a backup, by new writes. Merging cannot do that, because the clock of a later write or delete
 * covers the backup's versions.
 *
 * Each key is read from a strict quorum, and written with the context of that read. So a client's write in between is
 * not lost: it stays as a sibling. Siblings of the backup are each written with that same context. A document is
 * replaced as a whole, which keeps it a document. An atomic key is set like any other, so its version grows.
 */
import { type Failure, RotundaError } from '../common/errors.js'
import { limits } from '../common/limits.js'
import { decodeObject, type Sibling, splitRowKey } from '../kernel/index.js'
import type { AtomicDone, Found, WriteRequest, Written } from '../node/requests.js'
import { clockBallot } from '../protocol/atomic/floor.js'
import { atomicBucket, isAtomicRowKey } from '../protocol/atomic/key-space.js'
import { placeInBlock } from '../protocol/atomic/streak.js'
import { type Change, checkChange } from '../protocol/documents/change.js'
import { parseExact } from '../protocol/documents/exact-numbers.js'
import { DOCUMENT_ATTRIBUTES, isDocument } from '../protocol/documents/origins.js'
import { splitDocument } from '../protocol/documents/split.js'
import { isTouch } from '../protocol/documents/tombstone.js'
import { SHOWN_ATTRIBUTES } from '../protocol/documents/versions.js'
import { ABSENT, ANY, type AtomicOperation, type AtomicValue } from '../wire/atomic-operation.js'
import type { CopiedRow } from '../wire/backup-rows.js'
import { call, inBatches } from './buckets.js'
import { changeOf, type RestoreEffect, readAlike, type ShownValue, shownIn } from './restore-effects.js'
import type { ServerState } from './state.js'
import { versionsOf, writeRequest } from './values.js'

export interface Overwrite {
  /** Where the keys go, whichever bucket the rows are from. Rows of atomic keys go to the atomic bucket of this name. */
  readonly bucket: Uint8Array
  /** An empty object stands for a key that the backup lacks, which is deleted. */
  readonly rows: readonly CopiedRow[]
  /** Keys that have a value stay as they are. */
  readonly keepsValues: boolean
  /** Keys that were last written or deleted at or before this time stay as they are. */
  readonly writtenAfterMs: number | undefined
  readonly isDryRun: boolean
  readonly deadlineMs: number
}

export interface Overwritten {
  readonly status: 'ok'
  /** For each row. One that has `failed` may be written in part, and may be sent again. */
  readonly effects: readonly (RestoreEffect | 'failed')[]
  /** The first failure. */
  readonly failure: Failure | undefined
}

type Outcome = { readonly status: 'ok'; readonly effect: RestoreEffect } | Failure

/** Between two writes of a streak: the time that it is kept, and as much again for the round and late timers. */
const STREAK_GAP_MS = 2 * limits.streakMs
const STRICT = { w: 'quorum', sloppy: false } as const

export async function overwrite(server: ServerState, request: Overwrite): Promise<Overwritten> {
  const { rows, deadlineMs } = request
  const fitting = Math.ceil(limits.clearBytesAtOnce / server.database.largestRowBytes)
  const atOnce = Math.min(limits.bulkConcurrency, fitting)
  const work = (row: CopiedRow) => new KeyOverwrite(server, request, row).run()
  const outcomes = await inBatches(server, rows, deadlineMs, work, atOnce)
  const effects = rows.map((_, index) => {
    const outcome = outcomes[index]
    return outcome?.status === 'ok' ? outcome.effect : 'failed'
  })
  return { status: 'ok', effects, failure: outcomes.find((outcome) => outcome.status === 'error') }
}

class KeyOverwrite {
  readonly #server: ServerState
  readonly #request: Overwrite
  readonly #saved: Uint8Array
  readonly #isAtomic: boolean
  readonly #key: Uint8Array
  readonly #wanted: readonly Sibling[]

  constructor(server: ServerState, request: Overwrite, { rowKey, object }: CopiedRow) {
    this.#server = server
    this.#request = request
    this.#saved = object
    this.#isAtomic = isAtomicRowKey(rowKey)
    this.#key = splitRowKey(rowKey).key
    const newest = !this.#isAtomic && server.database.bucket(request.bucket)?.newest === true
    this.#wanted = shownIn(object, server.clock.wallMs(), newest)
  }

  async run(): Promise<Outcome> {
    if (this.#wanted.length === 0 && this.#saved.length > 0) return { status: 'ok', effect: 'expired' }
    return this.#isAtomic ? this.#atomic() : this.#plain()
  }

  async #plain(): Promise<Outcome> {
    const found = await this.#read(this.#request.bucket)
    if (found.status === 'error') return found
    const { live, context } = versionsOf(found.object)
    const effect = this.#effect(live, found.object)
    if (!this.#isToWrite(effect)) return { status: 'ok', effect }
    const failure = await this.#write(context)
    return failure ?? { status: 'ok', effect }
  }

  async #atomic(): Promise<Outcome> {
    const { bucket, writtenAfterMs, keepsValues } = this.#request
    const read = await this.#askAtomic({ kind: 'get' })
    if (read.status === 'error') return read
    const current = read.result === 'read' ? read.current : undefined
    // Only the stored row tells when it was written.
    const row = writtenAfterMs === undefined ? undefined : await this.#read(atomicBucket(bucket))
    if (row?.status === 'error') return row
    const effect = this.#effect(
      current === undefined ? [] : [current],
      row?.object,
      unstampedWriteMs(current),
    )
    if (!this.#isToWrite(effect)) return { status: 'ok', effect }
    const written = await this.#askAtomic(atomicWriteOf(this.#wanted[0], keepsValues ? ABSENT : ANY))
    if (written.status === 'error') return written
    if (written.result !== 'refused') return { status: 'ok', effect }
    // A client has just created the key, or deleted it.
    return { status: 'ok', effect: keepsValues ? 'newer' : 'same' }
  }

  #effect(shown: readonly ShownValue[], object: Uint8Array | undefined, unstampedMs = 0): RestoreEffect {
    const { keepsValues, writtenAfterMs } = this.#request
    if (readAlike(shown, this.#wanted)) return 'same'
    const isOlder =
      writtenAfterMs !== undefined && Math.max(lastWrittenMs(object), unstampedMs) <= writtenAfterMs
    if (isOlder || (keepsValues && shown.length > 0)) return shown.length === 0 ? 'deleted' : 'newer'
    return changeOf(shown, this.#wanted)
  }

  #isToWrite(effect: RestoreEffect): boolean {
    return !this.#request.isDryRun && ['returned', 'changed', 'removed'].includes(effect)
  }

  async #write(context: Uint8Array): Promise<Failure | undefined> {
    if (this.#wanted.length === 0) return this.#send('delete', context)
    const hasDocument = decodeObject(this.#saved).siblings.some(isDocument)
    const change = hasDocument ? replacementOf(this.#wanted) : undefined
    if (change !== undefined) {
      const failure = await this.#replace(change)
      if (failure?.code !== 'TOO_LARGE') return failure
    }
    for (const version of hasDocument ? this.#wanted.flatMap((one) => this.#partsOf(one)) : this.#wanted) {
      const failure = await this.#send('put', context, version)
      if (failure !== undefined) return failure
    }
    return undefined
  }

  /** Two sides of a partition may have filled a document beyond the limit of a value. */
  #partsOf(version: ShownValue): readonly ShownValue[] {
    const { valueBytes } = this.#server
    const parts = version.value.length > valueBytes ? splitDocument(version.value, valueBytes) : undefined
    return parts?.map((value) => ({ ...version, value, attributes: DOCUMENT_ATTRIBUTES })) ?? [version]
  }

  #read(bucket: Uint8Array): Promise<Found | Failure> {
    const { deadlineMs } = this.#request
    const request = { bucket, key: this.#key, r: 'quorum', sloppy: false, deadlineMs } as const
    return call((done) => this.#server.database.get(request, done))
  }

  async #send(kind: WriteRequest['kind'], context: Uint8Array, version?: ShownValue) {
    const { bucket, deadlineMs } = this.#request
    const { value, attributes, expiryMs = 0 } = version ?? {}
    const given = {
      bucket,
      key: this.#key,
      w: STRICT.w,
      deadlineMs,
      value,
      attributes,
      expiresAtMs: expiryMs,
    }
    const request = { ...writeRequest(this.#server, kind, given), ...STRICT, context }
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

/** Undefined for a document with siblings or meta, or one that is too large for a change. Those are put as JSON. */
function replacementOf([document, ...others]: readonly Sibling[]): Change | undefined {
  if (others.length > 0 || Buffer.compare(document!.attributes, SHOWN_ATTRIBUTES) !== 0) return undefined
  try {
    return checkChange({ replaceAll: parseExact(Buffer.from(document!.value).toString()) })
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
