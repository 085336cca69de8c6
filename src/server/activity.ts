/**
 * Records what the clients of this process do, for `rotunda top`. Keys and subjects are personal data: they stay in
 * memory, and go into no log or metric.
 *
 * Time is cut into periods. The first requests of a period are all counted. After them small requests are sampled, so
 * that most cost only a few comparisons. Large ones are always counted.
 */

import { asBuffer, isUtf8 } from '../common/encoding/bytes.js'
import type { ErrorCode } from '../common/errors.js'
import { limits } from '../common/limits.js'
import type { ActivitySummary, CallerJson } from '../common/status/activity-json.js'
import type { CallerNameJson, HotSpotJson, KeyNameJson } from '../common/status/cluster-json.js'
import type { TransactionPart } from '../common/values/transaction.js'
import type { ActivitySource, ThreadLoad } from '../node/1-base/api/administration.js'
import { ActivityTally, dominantIn } from '../node/6-features/activity/tally.js'
import type { Clock } from '../ports/clock.js'
import { bucketNameJson } from '../protocol/atomic/key-space.js'
import type { Access, Caller } from './access.js'
import type { Holder } from './fair-shares.js'
import type { Operation } from './request-metrics.js'

const PERIOD_MS = 10_000
const KEPT_MS = 60_000
const EXACT_REQUESTS = 1_024
const SAMPLE_BITS = 5
const SMALL_BYTES = 16 * 1024
const SMALL_ROWS = 16

/** A process is short of CPU if its main thread is this busy, or input waits this long for it. */
const BUSY_PERCENT = 60
const LATE_MS = 4
/** It is busy too if this share of its requests is slow, as behind a saturated disk. */
const SLOW_SHARE = 0.25
/**
 * Clients with less load in the last two periods, or none for this long, are not what keeps it busy. A process that is
 * short of CPU may not get that much done, so there it is enough that their requests have taken a period in all.
 */
const NOTABLE_LOAD = 2_000
const QUIET_MS = 1_000
/** Less load, about 25 small requests a second, makes no process short of CPU. So its caller is never named. */
const LIGHT_LOAD = 500
/** The status asks for the hot spot with every new connection. */
const HOT_SPOT_MS = 1_000

/** The arguments of handlers that matter here. */
export interface Given {
  readonly bucket?: Uint8Array | undefined
  readonly key?: Uint8Array | undefined
  readonly value?: Uint8Array | undefined
  /** Of a transaction. */
  readonly parts?: readonly TransactionPart[]
}

/** The fields by which results of any kind show their size. */
interface Result {
  readonly object?: Uint8Array
  readonly documentBytes?: number
  readonly current?: { readonly value: Uint8Array }
  readonly values?: readonly ({ readonly value: Uint8Array } | undefined)[]
  readonly page?: Uint8Array
  readonly objects?: readonly Uint8Array[]
  readonly keys?: readonly Uint8Array[]
  readonly buckets?: readonly unknown[]
  readonly deleted?: number
}

/** The transport fills it in as the request goes on. */
export interface AnsweredRequest extends Holder {
  operation: Operation
  readonly startMs: number
  /** Undefined if it did not come as far as its handler. */
  given: Given | undefined
  result: object | undefined
}

export function requestOf(caller: Caller, from: Holder['from'], startMs: number): AnsweredRequest {
  return { caller, from, startMs, operation: 'other', given: undefined, result: undefined }
}

interface RecorderDeps {
  readonly clock: Clock
  readonly nodeName: string
  readonly access: Pick<Access, 'principalOf'>
  readonly connections: { holders(): Iterable<Holder & { readonly watches: number }> }
}

interface Period {
  readonly endMs: number
  requests: number
  slowRequests: number
  /** The time of all requests together. */
  requestMs: number
}

const NONE: Given & Result = {}

export class ActivityRecorder implements ActivitySource {
  readonly #deps: RecorderDeps
  #period: Period = { endMs: Number.NEGATIVE_INFINITY, requests: 0, slowRequests: 0, requestMs: 0 }
  #tally = new ActivityTally()
  #earlier: (Period & ActivitySummary)[] = []
  #exactLeft = 0
  #random = 1
  #lastMs = Number.NEGATIVE_INFINITY
  #hotSpot: { readonly untilMs: number; readonly spot: HotSpotJson | undefined } | undefined

  constructor(deps: RecorderDeps) {
    this.#deps = deps
  }

  answered(request: AnsweredRequest, error: ErrorCode | undefined, nowMs: number): void {
    const { operation, given = NONE, result = NONE } = request
    const isRefused = error === 'OVERLOADED' || error === 'UNAUTHENTICATED' || error === 'FORBIDDEN'
    if (!isRefused && !isForData(operation)) return
    this.#advance(nowMs)
    this.#lastMs = nowMs
    this.#period.requests++
    const ms = nowMs - request.startMs
    if (!waitsByDesign(operation)) {
      this.#period.requestMs += ms
      if (ms >= limits.slowRequestMs) this.#addSlow(request, error, Math.round(ms))
    }
    const { parts } = given
    const sizes = parts && sizesOf(parts, result)
    const rows = parts?.length ?? (given.key === undefined ? rowsOf(result) : 1)
    const bytes = sizes?.reduce((sum, size) => sum + size, 0) ?? (given.value?.length ?? 0) + bytesOf(result)
    const weight = this.#weightOf(rows, bytes)
    if (weight === 0) return
    const row = this.#rowOf(request, weight, rows * weight, bytes * weight)
    if (isRefused) row.refused = weight
    this.#tally.addCaller(row)
    if (given.key !== undefined) this.#addKey(operation, given, weight, bytes)
    else if (parts !== undefined)
      for (const [at, part] of parts.entries()) this.#addKey(operation, part, weight, sizes![at]!)
  }

  #addKey(operation: Operation, key: Given, weight: number, bytes: number): void {
    this.#tally.keys.add(
      Object.assign(keyNameOf(operation, key), { requests: weight, bytes: bytes * weight }),
    )
  }

  /** Counts the work of a request that goes on: a change that a watch sends, or a step of a clear. */
  streamed(holder: Holder, rows: number, bytes: number): void {
    this.#lastMs = this.#deps.clock.monotonicMs()
    this.#advance(this.#lastMs)
    const weight = this.#weightOf(rows, bytes)
    if (weight > 0) this.#tally.addCaller(this.#rowOf(holder, 0, rows * weight, bytes * weight))
  }

  lastMinute(): ActivitySummary {
    const sum = new ActivityTally([...this.#endedWithin(KEPT_MS), this.#tally.summary()])
    for (const holder of this.#deps.connections.holders())
      sum.addCaller({ ...this.#rowOf(holder, 0, 0, 0), connections: 1, watches: holder.watches })
    return sum.summary()
  }

  hotSpot(thread: ThreadLoad): HotSpotJson | undefined {
    const nowMs = this.#deps.clock.monotonicMs()
    if (nowMs - this.#lastMs > QUIET_MS) return undefined
    if (this.#hotSpot === undefined || nowMs >= this.#hotSpot.untilMs)
      this.#hotSpot = { untilMs: nowMs + HOT_SPOT_MS, spot: this.#findHotSpot(thread) }
    return this.#hotSpot.spot
  }

  #findHotSpot({ busyPercent, lateMs }: ThreadLoad): HotSpotJson | undefined {
    const before = this.#endedWithin(PERIOD_MS)
    const total = (of: keyof Period) => before.reduce((sum, period) => sum + period[of], this.#period[of])
    const isShort = busyPercent >= BUSY_PERCENT || lateMs >= LATE_MS
    const isSlow = total('slowRequests') > SLOW_SHARE * total('requests')
    if (!isShort && !isSlow) return undefined
    const recent = new ActivityTally([...before, this.#tally.summary()]).summary()
    if (recent.load < NOTABLE_LOAD && !(isShort && total('requestMs') >= PERIOD_MS)) return undefined
    const dominant = recent.load < LIGHT_LOAD ? undefined : dominantIn(recent)
    return dominant !== undefined || (isShort && isSlow)
      ? { member: this.#deps.nodeName, ...dominant }
      : undefined
  }

  #endedWithin(ms: number): (Period & ActivitySummary)[] {
    const nowMs = this.#deps.clock.monotonicMs()
    this.#advance(nowMs)
    return this.#earlier.filter(({ endMs }) => endMs > nowMs - ms)
  }

  #advance(nowMs: number): void {
    if (nowMs < this.#period.endMs) return
    this.#earlier.push({ ...this.#period, ...this.#tally.summary() })
    this.#earlier = this.#earlier.filter(({ endMs }) => endMs > nowMs - KEPT_MS)
    this.#period = { endMs: nowMs + PERIOD_MS, requests: 0, slowRequests: 0, requestMs: 0 }
    this.#tally = new ActivityTally()
    this.#exactLeft = EXACT_REQUESTS
  }

  /** How many requests this one stands for. The choice is random: a fixed stride could always miss one step of a loop. */
  #weightOf(rows: number, bytes: number): number {
    if (rows > SMALL_ROWS || bytes > SMALL_BYTES || this.#exactLeft-- > 0) return 1
    this.#random = (Math.imul(this.#random, 1_664_525) + 1_013_904_223) | 0
    return this.#random >>> (32 - SAMPLE_BITS) === 0 ? 1 << SAMPLE_BITS : 0
  }

  #addSlow(request: AnsweredRequest, error: ErrorCode | undefined, ms: number): void {
    this.#period.slowRequests++
    if (!this.#tally.isAmongSlowest(ms)) return
    const { clock, nodeName: member } = this.#deps
    const { operation } = request
    const given: Given = request.given?.parts?.[0] ?? request.given ?? NONE
    const target = given.key ? keyNameOf(operation, given) : given.bucket && bucketNameJson(given.bucket)
    const at = new Date(clock.wallMs() - ms).toISOString()
    this.#tally.addSlow({ at, ms, operation, ...target, ...this.#nameOf(request), member, error })
  }

  #rowOf(holder: Holder, requests: number, rows: number, bytes: number): CallerJson & { refused: number } {
    const { token, tokenId, subject, certificate, address } = this.#nameOf(holder)
    return {
      token,
      tokenId,
      subject,
      certificate,
      address,
      requests,
      rows,
      bytes,
      refused: 0,
      connections: 0,
      watches: 0,
    }
  }

  #nameOf({ caller, from }: Holder): CallerNameJson {
    const address = from?.replace(/^::ffff:(?=\d+\.)/, '') || undefined
    const by = caller && this.#deps.access.principalOf(caller)
    if (by && 'token' in by)
      return { token: by.token, tokenId: by.id, subject: by.subject || undefined, address }
    return by && 'certificate' in by ? { certificate: by.certificate, address } : { address }
  }
}

/** Probes, scrapes and the dashboard would be the heaviest callers of a quiet cluster. */
function isForData(operation: Operation): boolean {
  return operation !== 'health' && operation !== 'metrics' && operation !== 'cluster' && operation !== 'other'
}

function waitsByDesign(operation: Operation): boolean {
  return operation === 'lock_acquire' || operation === 'backup' || operation === 'restore'
}

function rowsOf({ keys, buckets, deleted }: Result): number {
  return (keys ?? buckets)?.length ?? deleted ?? 0
}

function bytesOf(result: Result): number {
  const single =
    result.object?.length ?? result.documentBytes ?? (result.current?.value ?? result.page)?.length
  return single ?? (result.objects ?? result.keys)?.reduce((sum, { length }) => sum + length, 0) ?? 0
}

/** The bytes that a transaction has written or read, by part. */
function sizesOf(parts: readonly TransactionPart[], { values }: Result): number[] {
  return parts.map(({ write }, at) => (write ?? values?.[at])?.value?.length ?? 0)
}

const OF_ATOMIC_KEYS = /^(atomic_|lock_|transaction|snapshot)/

function keyNameOf(operation: Operation, given: Given): KeyNameJson {
  const [bucket, key] = [asBuffer(given.bucket!), asBuffer(given.key!)]
  const atomic = OF_ATOMIC_KEYS.test(operation)
  const name = { bucket: bucket.toString(), atomic, key: key.toString() }
  if (!isUtf8(bucket)) Object.assign(name, { bucket64: bucket.toString('base64url') })
  return isUtf8(key) ? name : { ...name, key64: key.toString('base64url') }
}
