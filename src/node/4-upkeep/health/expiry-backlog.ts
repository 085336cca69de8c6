/**
 * Measures what expiry leaves on this node's disk, for diagnostics: values that are overdue, and how fast they, the
 * keys without values and the hints grow while a member is missing.
 *
 * Overdue values are counted in the expiry index about once a minute, so the figures survive a restart. Their size is
 * estimated from a few rows. On a healthy node that is one empty page.
 */
import { limits } from '../../../common/limits.js'
import type { Clock } from '../../../ports/clock.js'
import type { Governor } from '../../../protocol/background/governor.js'
import type { Service } from '../../1-base/service.js'
import { expiryKey, splitExpiryKey } from '../../1-base/storage/format.js'
import type { StorageGuard } from '../../1-base/storage/index.js'
import { type Replica, readEach } from '../../2-local/replica/replica.js'
import type { ExpiryStoppedBy, StoppedBy, TombstoneGc } from '../tombstone-gc/tombstone-gc.js'

export interface ExpiryBacklogDeps {
  readonly clock: Clock
  readonly guard: StorageGuard
  readonly replica: Replica
  readonly governor: Governor
  readonly tombstoneGc: Pick<TombstoneGc, 'leftOut' | 'expiryStoppedBy'>
  /** The interval of tombstone GC; 0: this node removes nothing. */
  readonly everyMs: number
  /** See `limits.expiryGraceMs`. */
  readonly expiryGraceMs: number
}

/** Intervals of tombstone GC between two counts: a minute by default. */
const COUNT_EVERY = 12
/** In grace periods after its end. By then a key that missed its first turn has had a second one. */
const OVERDUE_AFTER = 2
const PAGE_ENTRIES = 1_024
const PAGE_UNITS = 4
/** Counting takes this share of tombstone GC's rate limit. The rest is for removing what it counts. */
const SHARE_OF_LIMIT = 1 / 6
/** Rows that are read for their size: of the first page, and of each further one. */
const FIRST_SAMPLES = 16
const FURTHER_SAMPLES = 1
/** Growth is taken over this many counts. */
const GROWTH_COUNTS = 10
const NOTHING = new Uint8Array(0)

interface Count {
  readonly to: Uint8Array
  from: Uint8Array
  keys: number
  sampledRows: number
  sampledBytes: number
}

interface Sample {
  readonly atMs: number
  readonly keys: number
  /** Of keys without values, and of hints. */
  readonly otherBytes: number
}

export class ExpiryBacklog implements Service {
  readonly #deps: ExpiryBacklogDeps
  #keys = 0
  #hasCounted = false
  #meanBytes = 0
  #count: Count | undefined
  #nextMs = 0
  /** Since something has been waiting, oldest first. */
  #samples: Sample[] = []

  constructor(deps: ExpiryBacklogDeps) {
    this.#deps = deps
  }

  /** False on a node that has met no value with an expiry since it started. */
  get isUsed(): boolean {
    return this.#deps.replica.expiryIndex.isUsed
  }

  get isCounted(): boolean {
    return this.isUsed ? this.#hasCounted : !this.#deps.replica.expiryIndex.isUnread
  }

  /** Keys with overdue values. */
  get keys(): number {
    return this.#keys
  }

  get bytes(): number {
    return Math.round(this.#keys * this.#meanBytes)
  }

  /** The members that overdue values wait for. */
  get stoppedBy(): readonly ExpiryStoppedBy[] {
    return this.#keys > 0 ? this.#deps.tombstoneGc.expiryStoppedBy : []
  }

  /** The members without which values are removed. */
  get leftOut(): readonly StoppedBy[] {
    return (this.isUsed && this.#deps.tombstoneGc.leftOut) || []
  }

  /** 0 if nothing waits, it shrinks, or it is too early to tell. */
  get growthBytesPerSecond(): number {
    const [first, last] = [this.#samples[0], this.#samples.at(-1)]
    if (first === undefined || last === undefined || last.atMs === first.atMs) return 0
    const bytes = (last.keys - first.keys) * this.#meanBytes + last.otherBytes - first.otherBytes
    return Math.max(0, (bytes * 1_000) / (last.atMs - first.atMs))
  }

  tick(nowMs: number): void {
    const { clock, guard, governor, everyMs, expiryGraceMs } = this.#deps
    if (everyMs === 0 || nowMs < this.#nextMs || !this.isUsed || guard.state !== 'open') return
    governor.spend('reaping', PAGE_UNITS)
    const untilMs = Math.max(0, clock.wallMs() - OVERDUE_AFTER * expiryGraceMs)
    this.#count ??= {
      from: NOTHING,
      to: expiryKey(untilMs, NOTHING),
      keys: 0,
      sampledRows: 0,
      sampledBytes: 0,
    }
    this.#nextMs = Number.POSITIVE_INFINITY
    this.#countPage(this.#count)
  }

  #countPage(count: Count): void {
    const { from, to } = count
    this.#deps.guard.scanRecords(
      'expiry',
      { from, to, maxRows: PAGE_ENTRIES },
      ({ records, next, failed }) => {
        this.#hasCounted &&= !failed
        if (failed) return this.#rest()
        const step = Math.ceil(records.length / (count.keys === 0 ? FIRST_SAMPLES : FURTHER_SAMPLES))
        const sampled = records.filter((_, index) => index % step === 0)
        count.keys += records.length
        readEach(
          this.#deps,
          sampled.map(({ key }) => splitExpiryKey(key).rowKey),
          {
            kind: 'reaping',
            each: ({ object }) => {
              if (object === undefined) return true
              count.sampledRows++
              count.sampledBytes += object.length
              return true
            },
            done: () => this.#counted(count, next),
          },
        )
      },
    )
  }

  #counted(count: Count, next: Uint8Array | undefined): void {
    const { clock, replica, governor } = this.#deps
    if (count.sampledRows > 0) this.#meanBytes = count.sampledBytes / count.sampledRows
    if (next !== undefined) {
      this.#keys = Math.max(this.#keys, count.keys)
      count.from = next
      const unitsPerSecond = SHARE_OF_LIMIT * Math.max(governor.rateLimit, limits.background.least)
      this.#nextMs = clock.monotonicMs() + (1_000 * PAGE_UNITS) / unitsPerSecond
      return
    }
    this.#keys = count.keys
    this.#hasCounted = true
    const otherBytes = replica.tombstones.addedBytes + replica.hints.held.bytes
    const isWaiting = count.keys > 0 || this.leftOut.length > 0
    const sample = { atMs: clock.monotonicMs(), keys: count.keys, otherBytes }
    this.#samples = isWaiting ? [...this.#samples.slice(-GROWTH_COUNTS), sample] : []
    this.#rest()
  }

  #rest(): void {
    this.#count = undefined
    this.#nextMs = this.#deps.clock.monotonicMs() + COUNT_EVERY * this.#deps.everyMs
  }
}
