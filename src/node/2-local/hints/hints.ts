/**
 * Stores hints: the writes that this node keeps for owners that are down. Like the replica, it runs key queues on top
 * of the storage guard. Its counters are derived from the disk: hints and bytes per target, and a small filter of key
 * hashes that spares reads a look-up when there are no hints.
 *
 * The fallback records are the truth, but they hold the values. So a start counts the small entries by target, and
 * compares them with the totals that commits save. Only if those differ does it read the records, and write the
 * entries again.
 */

import { unlessMalformed } from '../../../formats/records.js'
import { rowObject } from '../../../kernel/index.js'
import type { Log } from '../../../ports/log.js'
import type { Scheduler } from '../../../ports/scheduler.js'
import type { LocalFault } from '../../../protocol/effects.js'
import {
  type HintCommit,
  type HintEffect,
  type HintOperation,
  HintQueues,
} from '../../../protocol/hints/hint-queues.js'
import {
  decodeFallback,
  decodeHint,
  decodeTotals,
  encodeFallback,
  encodeHint,
  encodeTotals,
  type FallbackRecord,
  fallbackBytes,
  type HintEntry,
  type HintTotals,
  hintKey,
  hintsOf,
  splitHintKey,
} from '../../../protocol/hints/record.js'
import type { HintRef } from '../../../protocol/hints/replay.js'
import type { ActorSource } from '../../../protocol/replica/actor-source.js'
import { RECORDS, SET } from '../../1-base/records.js'
import { afterPrefix } from '../../1-base/storage/format.js'
import { releaseBytes, reserveBytes } from '../../1-base/storage/free-space.js'
import type {
  ReadLane,
  RecordPage,
  RecordRead,
  RecordSpace,
  StorageFault,
  StorageGuard,
  WriteOperation,
} from '../../1-base/storage/index.js'
import { keyFields } from '../../1-base/storage/key-fields.js'
import { localFault } from '../../1-base/storage/local-fault.js'

const PAGE_ROWS = 512
const LOAD_RETRY_MS = 500
const START = new Uint8Array(0)
/** What the two records of a hint take on the disk beside the row key, which each has, and the row. */
const OVERHEAD_BYTES = 64

/** The result of reading a key's fallback record. */
export type FallbackRead = FallbackRecord | undefined | 'unreadable' | 'damaged'

export interface HintsDeps {
  readonly guard: StorageGuard
  readonly scheduler: Scheduler
  readonly log: Log
  /** The capacity for hints. */
  readonly hintBytes: number
  /** Called before a key's hints change. */
  readonly touched?: (rowKey: Uint8Array) => void
}

export interface HintsListener {
  hintEffect(effect: Exclude<HintEffect, { kind: 'read-record' }>): void
  /** Requests a flush at the end of this turn. */
  wake(): void
}

export class Hints {
  readonly count = new HintCount()
  readonly #deps: HintsDeps
  readonly #listener: HintsListener
  readonly #queues: HintQueues
  readonly #effects: HintEffect[] = []
  /** The bytes of hints that were accepted and are not committed yet. They take capacity too. */
  readonly #accepted = { reservedBytes: 0 }
  /** For each write or expiry among them: the growth of its row, less the size of a write's value. */
  readonly #grown = new Map<HintOperation, number>()
  /** True until the hints on disk are counted. Meanwhile new hints are refused and the filter is bypassed. */
  #loading = true
  /** The running count cannot read its next page, as in a damaged table. */
  #isCountStuck = false
  #isRetired = false
  #draining = false
  #generation = 0
  /** What the commits in flight will add to the count. */
  readonly #inFlight: HintTotals = { hints: 0, bytes: 0 }
  #lastKnown: HintTotals = { hints: 0, bytes: 0 }

  constructor(deps: HintsDeps, actors: ActorSource, listener: HintsListener) {
    this.#deps = deps
    this.#listener = listener
    this.#queues = new HintQueues(actors, (operation, bytes) => this.#reserve(operation, bytes))
    this.recount()
  }

  get isIdle(): boolean {
    return this.#queues.size === 0
  }

  get isCounted(): boolean {
    return !this.#loading
  }

  /** Each delivery starts a running count again. So the replay waits for it, unless it is stuck. */
  get mayReplay(): boolean {
    return !this.#loading || this.#isCountStuck
  }

  /** What to report. During a count, these are the last known totals until it has found more. */
  get held(): Readonly<HintTotals> {
    return this.#loading && this.#lastKnown.hints > this.count.hints ? this.#lastKnown : this.count
  }

  /** Refuses all further hints. */
  retire(): void {
    this.#isRetired = true
  }

  renew(actors: ActorSource): void {
    this.#queues.renew(actors)
  }

  /** True if this node holds no hints and is writing none. */
  get isEmpty(): boolean {
    return !this.#loading && this.count.hints === 0 && this.isIdle
  }

  /** False if there is certainly no hint for this target. */
  mayHoldFor(target: string): boolean {
    return this.#loading || this.count.hintsFor(target) > 0
  }

  /** False if there is certainly no fallback row for this key. */
  mayHold(rowKey: Uint8Array): boolean {
    return this.#loading || this.count.mayHold(rowKey)
  }

  /**
   * The reason to refuse a hint of this size, if any. A `spare` hint counts towards no quorum, and must leave capacity
   * for those that do. Call this before minting a dot or acknowledging: an accepted hint is never refused or evicted
   * later.
   */
  refusal(bytes: number, spare: boolean): LocalFault | undefined {
    const capBytes = spare ? this.#deps.hintBytes / 2 : this.#deps.hintBytes
    const isOver = this.count.bytes + this.#accepted.reservedBytes + bytes > capBytes
    const isShut = this.#loading || this.#isRetired
    const fault = isShut ? 'unavailable' : isOver ? 'full' : localFault(this.#deps.guard.refusal())
    if (fault !== undefined) this.count.refused++
    return fault
  }

  /** True while this key's hints are being changed. */
  isBusy(rowKey: Uint8Array): boolean {
    return this.#queues.has(rowKey)
  }

  /**
   * Like `read`, but synchronous if there are no hints at all. During a count, which a damaged table holds up for good, it
   * only tells that a key has no record.
   */
  find(rowKey: Uint8Array, done: (record: FallbackRead) => void): void {
    if (this.#loading) this.read(rowKey, (record) => done(record && 'unreadable'))
    else if (this.count.hints === 0) done(undefined)
    else this.read(rowKey, done)
  }

  submit(rowKey: Uint8Array, operation: HintOperation): void {
    this.#deps.touched?.(rowKey)
    reserveBytes(this.#deps.guard, operation)
    reserveBytes(this.#accepted, operation)
    this.#queues.submit(rowKey, operation, this.#effects)
    this.#drain()
  }

  /** The durable record of a key. */
  read(rowKey: Uint8Array, done: (record: FallbackRead) => void, lane: ReadLane = 'job'): void {
    const take = (bytes: RecordRead): void => {
      const record = decoded(bytes)
      if (typeof record === 'object') this.#queues.sawNumber(record.number)
      done(record)
    }
    this.#deps.guard.readRecord('fallback', rowKey, take, lane)
  }

  /** Reads the object of a key's fallback row, in the same form as a replica's. */
  readObject(rowKey: Uint8Array, done: (object: RecordRead) => void): void {
    const take = (record: FallbackRead): void => {
      if (record === undefined || record === 'unreadable' || record === 'damaged') done(record)
      else done(record.row.length === 0 ? undefined : rowObject(record.row))
    }
    this.read(rowKey, take, 'get')
  }

  /** A page of the hints of one target. */
  scan(
    target: string,
    from: Uint8Array | undefined,
    done: (hints: readonly HintRef[], next: Uint8Array | undefined, failed: boolean) => void,
  ): void {
    const start = hintsOf(target)
    const to = afterPrefix(start)
    const range = { from: from ?? start, maxRows: PAGE_ROWS, ...(to === undefined ? {} : { to }) }
    this.#deps.guard.scanRecords('hint', range, (page) => {
      const hasNone = from === undefined && !page.failed && page.records.length === 0
      if (hasNone && this.count.foundNone(target) && !this.#loading) this.#countRecords()
      done(
        entries(page).map(({ rowKey, bytes }) => ({ rowKey, bytes })),
        page.next,
        page.failed,
      )
    })
  }

  /** Hands everything applied in this turn to the guard. */
  flush(): void {
    // See `Replica.flush`.
    if (this.#draining) throw new Error('the hint queues were interrupted by a bug')
    const commits = this.#queues.flush()
    for (const commit of commits) addChange(this.#inFlight, commit, 1)
    for (const commit of commits) this.#write(commit, commit === commits[0])
  }

  #totalsWrite(): WriteOperation {
    const [hints, bytes] = [this.count.hints + this.#inFlight.hints, this.count.bytes + this.#inFlight.bytes]
    const isKnown = !this.#loading && hints >= 0 && bytes >= 0
    return { type: 'system', name: RECORDS.hints, value: isKnown ? encodeTotals({ hints, bytes }) : SET }
  }

  #reserve(operation: HintOperation, bytes: number): LocalFault | undefined {
    const fault = this.refusal(bytes, false)
    if (fault !== undefined) return fault
    this.#grown.set(operation, bytes)
    this.#accepted.reservedBytes += bytes
    return undefined
  }

  #release(operation: HintOperation): void {
    this.#accepted.reservedBytes -= this.#grown.get(operation) ?? 0
    this.#grown.delete(operation)
  }

  #write(commit: HintCommit, savesTotals: boolean): void {
    const { rowKey, before, record, gone } = commit
    const isKept = record.targets.length > 0
    const kept = isKept ? encodeFallback(record) : undefined
    const replacedBytes = before.targets.length > 0 ? fallbackBytes(before) : 0
    const operations: WriteOperation[] = [
      { type: 'record', space: 'fallback', key: rowKey, value: kept, replacedBytes },
    ]
    operations.push(
      ...hintWrites(rowKey, record),
      ...gone.map((target) => hintWrite(target, rowKey, undefined)),
    )
    if (savesTotals) operations.push(this.#totalsWrite())
    this.#deps.guard.write(operations, (fault) => this.#committed(commit, fault), true)
  }

  #committed(commit: HintCommit, fault: StorageFault | undefined): void {
    const reason = fault === undefined ? undefined : (localFault(fault.kind) ?? 'unavailable')
    addChange(this.#inFlight, commit, -1)
    if (reason === undefined) this.#counted(commit)
    this.#queues.committed(commit, reason, this.#effects)
    this.#drain()
  }

  /**
   * Updates the counters. A running load may or may not have seen this commit, so it starts over. That terminates,
   * because new hints and their compaction wait for the count, and each replay leaves one hint fewer.
   */
  #counted({ rowKey, before, record }: HintCommit): void {
    if (this.#loading) return this.recount()
    this.count.replace(rowKey, before, record)
  }

  #drain(): void {
    this.#listener.wake()
    if (this.#draining) return
    this.#draining = true
    for (let i = 0; i < this.#effects.length; i++) {
      const effect = this.#effects[i]!
      releaseBytes(this.#deps.guard, effect)
      releaseBytes(this.#accepted, effect)
      if (effect.kind === 'committed') this.#release(effect.operation)
      if (effect.kind === 'read-record') this.#readRecord(effect)
      else this.#listener.hintEffect(effect)
    }
    this.#effects.length = 0
    this.#draining = false
  }

  #readRecord({ rowKey, queue }: HintEffect & { kind: 'read-record' }): void {
    const take = (record: FallbackRead): void => {
      if (record === 'damaged') this.#reportDamaged(rowKey)
      this.#queues.recordRead(queue, record === 'damaged' ? undefined : record, this.#effects)
      this.#drain()
    }
    const isWritten = queue.waiting.some(({ kind }) => kind === 'write' || kind === 'keep')
    this.read(rowKey, take, isWritten ? 'get' : 'job')
  }

  /** The contents of a damaged record are lost here. Repair spreads them from other nodes. */
  #reportDamaged(rowKey: Uint8Array): void {
    this.count.damaged++
    this.#deps.guard.stats.rowsDamaged++
    this.#deps.log.error('hint-damaged', { total: this.count.damaged, ...keyFields(rowKey) })
  }

  /** Counts the hints on the disk. */
  recount(): void {
    const generation = this.#beginCount()
    const countEntries = (page: RecordPage): WriteOperation[] => {
      for (const { target, rowKey, holdsRow, bytes } of entries(page)) {
        this.count.add(target, rowKey, holdsRow, bytes, 1)
        this.#deps.guard.bounds.saw(bytes)
      }
      return []
    }
    this.#deps.guard.readSystemOnce(RECORDS.hints, (value) => {
      if (generation !== this.#generation) return
      const saved = typeof value === 'object' ? decodeTotals(value) : undefined
      if (saved === undefined) return this.#countRecords()
      this.#lastKnown = saved
      this.#walk('hint', countEntries, () => {
        if (saved.hints === this.count.hints && saved.bytes === this.count.bytes) this.#endCount()
        else this.#countRecords()
      })
    })
  }

  #beginCount(): number {
    this.#lastKnown = { hints: this.held.hints, bytes: this.held.bytes }
    this.#loading = true
    this.#isCountStuck = false
    this.count.clear()
    return ++this.#generation
  }

  #endCount(): void {
    const { hints, bytes } = this.count
    this.#loading = false
    if (hints > 0) this.#deps.log.info('hints-found', { hints, bytes })
  }

  /** `writesEntries`: an earlier count has found entries missing. */
  #countRecords(writesEntries = false): void {
    const { guard } = this.#deps
    this.#beginCount()
    const countRecords = ({ records }: RecordPage): WriteOperation[] =>
      records.flatMap(({ key, value }) => {
        const record = decoded(value)
        if (typeof record !== 'object') return []
        this.count.replace(key, undefined, record)
        guard.bounds.saw(value.length)
        return writesEntries ? hintWrites(key, record) : []
      })
    this.#walk('fallback', countRecords, () => this.#checkEntries(!writesEntries))
  }

  /** An entry whose record is lost or damaged counts as a hint without a row, so that the replay removes it. */
  #checkEntries(mayWrite: boolean): void {
    const found = new Map<string, number>()
    const countEntries = (page: RecordPage): WriteOperation[] => {
      for (const { target, rowKey } of entries(page)) {
        found.set(target, (found.get(target) ?? 0) + 1)
        if (found.get(target)! > this.count.hintsFor(target)) this.count.add(target, rowKey, false, 0, 1)
      }
      return []
    }
    this.#walk('hint', countEntries, () => {
      const { hints, targets } = this.count
      if (mayWrite && [...targets].some((one) => found.get(one) !== this.count.hintsFor(one)))
        return this.#countRecords(true)
      this.#endCount()
      if (hints + this.#lastKnown.hints > 0) this.#deps.guard.write([this.#totalsWrite()], () => {})
    })
  }

  /** Visits each page once, and writes what `visit` returns. It ends early if a newer count has begun. */
  #walk(space: RecordSpace, visit: (page: RecordPage) => WriteOperation[], done: () => void): void {
    const { guard, scheduler } = this.#deps
    const generation = this.#generation
    const read = (from: Uint8Array | undefined): void => {
      if (generation !== this.#generation || guard.state === 'closed') return
      if (from === undefined) return done()
      guard.scanRecords(space, { from, maxRows: PAGE_ROWS }, (page) => {
        if (generation !== this.#generation) return
        this.#isCountStuck = page.failed
        if (page.failed) return void scheduler.after(LOAD_RETRY_MS, () => read(from))
        const operations = visit(page)
        // After a failed write the replay finds too few entries, and has them counted again.
        if (operations.length > 0) guard.write(operations, () => read(page.next))
        else read(page.next)
      })
    }
    read(START)
  }
}

type Entry = HintRef & HintEntry & { readonly target: string }

function diskBytes(rowKey: Uint8Array, recordBytes: number): number {
  return recordBytes + 2 * rowKey.length + OVERHEAD_BYTES
}

function addChange(totals: HintTotals, { rowKey, before, record }: HintCommit, by: 1 | -1): void {
  const bytesOf = (one: FallbackRecord) => one.targets.length * diskBytes(rowKey, fallbackBytes(one))
  totals.hints += by * (record.targets.length - before.targets.length)
  totals.bytes += by * (bytesOf(record) - bytesOf(before))
}

function summaryOf(record: FallbackRecord): HintEntry {
  return { holdsRow: record.row.length > 0, bytes: fallbackBytes(record) }
}

/** One hint for each target of the record. */
function hintWrites(rowKey: Uint8Array, record: FallbackRecord): WriteOperation[] {
  const entry = encodeHint(summaryOf(record))
  return record.targets.map((target) => hintWrite(target, rowKey, entry))
}

function hintWrite(target: string, rowKey: Uint8Array, value: Uint8Array | undefined): WriteOperation {
  return { type: 'record', space: 'hint', key: hintKey(target, rowKey), value }
}

/** The hints on a page whose keys can be parsed. One with a damaged value has 0 bytes. */
function entries(page: RecordPage): readonly Entry[] {
  return page.records.flatMap(({ key, value }) => {
    const named = unlessMalformed(() => splitHintKey(key))
    if (named === undefined) return []
    const hint = value === 'unreadable' ? undefined : unlessMalformed(() => decodeHint(value))
    return [{ ...named, holdsRow: hint?.holdsRow ?? false, bytes: hint?.bytes ?? 0 }]
  })
}

function decoded(bytes: RecordRead): FallbackRead {
  if (bytes === undefined || bytes === 'unreadable' || bytes === 'damaged') return bytes
  return unlessMalformed(() => decodeFallback(bytes)) ?? 'damaged'
}

interface Held {
  hints: number
  bytes: number
  /** A scan has found none of them, and the count has not changed since. */
  isDoubted: boolean
}

/** Counts durable hints per target. It is loaded from the disk once, then updated with every commit. */
class HintCount {
  hints = 0
  /** Bytes on the disk, counted once per target. For a hint without a row, most of them are its keys. */
  bytes = 0
  replayed = 0
  refused = 0
  damaged = 0
  readonly #targets = new Map<string, Held>()
  /** The number of hints whose record holds a row, by the row key's two bytes of hash. */
  readonly #hashPrefixes = new Map<number, number>()

  get targets(): Iterable<string> {
    return this.#targets.keys()
  }

  hintsFor(target: string): number {
    return this.#targets.get(target)?.hints ?? 0
  }

  /**
   * Notes that a scan has found no hint for the target. True if the count is wrong: a record that is damaged or lost
   * does not tell which hints it had. One scan proves nothing, since a commit may have passed it.
   */
  foundNone(target: string): boolean {
    const held = this.#targets.get(target)
    if (held === undefined || held.isDoubted) return held !== undefined
    held.isDoubted = true
    return false
  }

  mayHold(rowKey: Uint8Array): boolean {
    return this.#hashPrefixes.size > 0 && this.#hashPrefixes.has(hashPrefixOf(rowKey))
  }

  replace(rowKey: Uint8Array, before: FallbackRecord | undefined, after: FallbackRecord | undefined): void {
    if (before !== undefined) this.#count(rowKey, before, -1)
    if (after !== undefined) this.#count(rowKey, after, 1)
  }

  /** Adds or subtracts one hint whose record has `recordBytes`. */
  add(target: string, rowKey: Uint8Array, holdsRow: boolean, recordBytes: number, by: 1 | -1): void {
    const bytes = diskBytes(rowKey, recordBytes)
    this.hints += by
    this.bytes += by * bytes
    const held = this.#targets.get(target) ?? { hints: 0, bytes: 0, isDoubted: false }
    held.isDoubted = false
    held.hints += by
    held.bytes += by * bytes
    if (held.hints <= 0) this.#targets.delete(target)
    else this.#targets.set(target, held)
    if (holdsRow) this.#countPrefix(hashPrefixOf(rowKey), by)
  }

  clear(): void {
    this.hints = 0
    this.bytes = 0
    this.#targets.clear()
    this.#hashPrefixes.clear()
  }

  #count(rowKey: Uint8Array, record: FallbackRecord, by: 1 | -1): void {
    const { holdsRow, bytes } = summaryOf(record)
    for (const target of record.targets) this.add(target, rowKey, holdsRow, bytes, by)
  }

  #countPrefix(prefix: number, by: 1 | -1): void {
    const count = (this.#hashPrefixes.get(prefix) ?? 0) + by
    if (count <= 0) this.#hashPrefixes.delete(prefix)
    else this.#hashPrefixes.set(prefix, count)
  }
}

function hashPrefixOf(rowKey: Uint8Array): number {
  return (rowKey[0]! << 8) | rowKey[1]!
}
