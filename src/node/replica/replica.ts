/**
 * This node's own copy of the data: lanes above the guard. Reads show durable rows; writes go through the key's lane and are
 * committed together at the end of the turn.
 */

import { empty } from '../../fifo.js'
import { mergeObjects, mergeObjectsBound, ROW_FLAGS, rowFlags, rowObject } from '../../kernel/index.js'
import type { Log } from '../../ports/log.js'
import type { Scheduler } from '../../ports/scheduler.js'
import type { Trees } from '../../protocol/anti-entropy/trees.js'
import type { LocalFault } from '../../protocol/effects.js'
import type { HintEffect } from '../../protocol/hints/hint-queues.js'
import {
  type ActorSource,
  type KeyCommit,
  type KeyEffect,
  type KeyOperation,
  KeyQueues,
} from '../../protocol/replica/key-queues.js'
import { GcWatchList } from '../../protocol/tombstone-gc/watch-list.js'
import { ExpiryIndex } from '../expiry/expiry-index.js'
import { Hints } from '../hints/hints.js'
import type { SliceKind } from '../slices.js'
import { releaseBytes, reserveBytes } from '../storage/free-space.js'
import type { Lost, RecordRead, RowRead, StorageFault, StorageGuard } from '../storage/index.js'
import { Tombstones, type UnseenRanges } from '../tombstone-gc/tombstones.js'

/** A row as it may be shown: `known` is false where there may be one that cannot be trusted. */
export interface LocalRow {
  readonly object: Uint8Array | undefined
  readonly known: boolean
  readonly incomplete: boolean
}

interface ReplicaDeps {
  readonly guard: StorageGuard
  readonly scheduler: Scheduler
  readonly log: Log
  /** Bytes that may be kept for owners that are away. */
  readonly hintBytes: number
  /** Where tombstones of earlier starts may be. */
  readonly unseen: UnseenRanges
  /** Entries of a clock that are left alone, although nothing is left of their actors. */
  readonly unusedEntries: number
  /** Memory for tombstones that are known. */
  readonly tombstoneBytes: number
  /** What the storage has lost of what it held. */
  readonly lost: Lost
}

export interface ReplicaListener {
  hintEffect(effect: Exclude<HintEffect, { kind: 'read-record' }>): void
  keyEffect(effect: Exclude<KeyEffect, { kind: 'read-row' }>): void
  /** Something is to be flushed at the end of this turn. */
  wake(): void
}

/** Rows that share one write of the guard, and so one fate. */
const COMMITS_PER_WRITE = 32

const MISSING: LocalRow = { object: undefined, known: true, incomplete: false }
const UNKNOWN: LocalRow = { object: undefined, known: false, incomplete: false }

export class Replica {
  /** What is kept here for others. */
  readonly hints: Hints
  /** Keys that rounds of reaping watch over. */
  readonly gcWatchList = new GcWatchList()
  readonly tombstones: Tombstones
  readonly expiryIndex: ExpiryIndex
  /** A row is on the disk, or may be, where there was none that could be read; the trees have heard of it. */
  onAppeared: (rowKey: Uint8Array) => void = () => {}
  readonly #guard: StorageGuard
  readonly #queues: KeyQueues
  readonly #trees: Trees
  #actors: ActorSource
  readonly #listener: ReplicaListener
  readonly #cached: (rowKey: Uint8Array) => Uint8Array | undefined
  readonly #effects: KeyEffect[] = []
  #draining = false
  #isRetired = false
  #hasRows: boolean
  /** Operations that are done when the disk has them, where rows are acknowledged from memory. */
  readonly #awaitingDisk = new Set<KeyOperation>()

  constructor(
    deps: ReplicaDeps,
    actors: ActorSource,
    hasRows: boolean,
    trees: Trees,
    listener: ReplicaListener,
  ) {
    const { guard } = deps
    const { gcWatchList } = this
    this.hints = new Hints({ ...deps, touched: (rowKey) => gcWatchList.touched(rowKey) }, actors, listener)
    this.tombstones = new Tombstones(guard, deps.unseen, deps.unusedEntries, deps.tombstoneBytes)
    this.expiryIndex = new ExpiryIndex(guard, hasRows)
    this.#guard = guard
    this.#trees = trees
    this.#actors = actors
    this.#queues = new KeyQueues(actors, guard.rowMemory, (rowKey, object) =>
      gcWatchList.isCollected(rowKey, object),
    )
    this.#listener = listener
    this.#hasRows = hasRows
    this.#cached = (rowKey) => guard.readCached(rowKey, true)
  }

  /** No row is here, and none on its way. */
  get isEmpty(): boolean {
    return !this.#hasRows && this.isIdle && this.hints.count.hints === 0
  }

  get isIdle(): boolean {
    return this.#queues.size === 0 && this.hints.isIdle
  }

  /** Operations waiting for the disk or for their row. */
  get operations(): number {
    return this.#queues.operations
  }

  /** A source like the one in use goes on counting: after a fence, a node that its peers then confirm is still the one that reopened. */
  renew(actors: ActorSource): void {
    if (actors.repeats(this.#actors)) return
    this.#actors = actors
    this.#queues.renew(actors)
    this.hints.renew(actors)
  }

  /** True, in a later turn, from when everything that was asked of this replica until now has been given to the disk. */
  submitBarrier(): () => boolean {
    return this.#queues.allRead()
  }

  /** Shows a durable row, with what is kept here for others; `done` is called at once when it is in memory. */
  read(rowKey: Uint8Array, done: (row: LocalRow) => void): void {
    if (!this.hints.mayHold(rowKey)) this.readOwn(rowKey, done)
    else
      this.hints.readObject(rowKey, (kept) => {
        this.readOwn(rowKey, (row) => done(merged(row, kept)))
      })
  }

  /** The row alone. */
  readOwn(rowKey: Uint8Array, done: (row: LocalRow) => void): void {
    const cached = this.#guard.readCached(rowKey)
    if (cached !== undefined) done(localRow(cached))
    else this.#guard.read([rowKey], ([row]) => done(localRow(row)))
  }

  readMany(rowKeys: readonly Uint8Array[], done: (rows: readonly LocalRow[]) => void): void {
    if (rowKeys.length === 0) done([])
    else this.#guard.read(rowKeys, (rows) => done(rows.map(localRow)))
  }

  /** From now on nothing is taken: this node is about to leave, and nobody would ever get it. */
  retire(): void {
    this.#isRetired = true
    this.hints.retire()
  }

  /**
   * What a write would be refused with now. Asked before a dot is minted: afterwards a refusal would free that dot for another value. `removes`: it leaves nothing
   * but tombstones, which a full storage takes as well.
   */
  refusal(removes: () => boolean): LocalFault | undefined {
    return this.#isRetired ? 'unavailable' : localFault(this.#guard.refusal(true, removes))
  }

  /** The same, asked by somebody who may yet have it written elsewhere: it counts as no refusal. */
  wouldRefuse(removes: boolean): LocalFault | undefined {
    return this.#isRetired ? 'unavailable' : localFault(this.#guard.refusal(false, () => removes))
  }

  /** Something of this key is being written, here or for others. */
  isBusy(rowKey: Uint8Array): boolean {
    return this.#queues.has(rowKey) || this.hints.isBusy(rowKey)
  }

  /** Rows are acknowledged from memory here: an operation is settled before the disk has it, unless it is to be durable. */
  get isBuffered(): boolean {
    return this.#guard.isBuffered
  }

  /** The disk has this row as it is shown. */
  isDurable(rowKey: Uint8Array): boolean {
    return this.#guard.isDurable(rowKey)
  }

  submit(rowKey: Uint8Array, operation: KeyOperation): void {
    this.gcWatchList.touched(rowKey)
    reserveBytes(this.#guard, operation)
    if (this.isBuffered && needsDisk(operation)) this.#awaitingDisk.add(operation)
    this.#queues.submit(rowKey, operation, this.#cached, this.#effects)
    this.#drain()
  }

  /** Hands everything applied in this turn to the guard: a few large writes, which share what each of them costs. */
  flush(): void {
    this.#trees.flush()
    this.#flushRows()
    // After the rows: a hint that says "give them my row" must not be durable before that row is.
    this.hints.flush()
  }

  #flushRows(): void {
    const commits = this.#queues.flush()
    if (commits.length > 0 && commits.length <= COMMITS_PER_WRITE) {
      this.#write(commits)
      return
    }
    for (let from = 0; from < commits.length; from += COMMITS_PER_WRITE) {
      this.#write(commits.slice(from, from + COMMITS_PER_WRITE))
    }
  }

  #write(commits: readonly KeyCommit[]): void {
    this.#hasRows = true
    this.#guard.write(commits, (fault) => this.#committed(commits, fault), true)
  }

  #committed(commits: readonly KeyCommit[], fault: StorageFault | undefined): void {
    const reason = fault === undefined ? undefined : (localFault(fault.kind) ?? 'unavailable')
    if (fault === undefined)
      for (const { rowKey, before, row } of commits) {
        this.#trees.committed(rowKey, before, row)
        this.tombstones.committed(rowKey, row)
      }
    else if (fault.indeterminate) for (const { rowKey } of commits) this.#trees.invalidate(rowKey)
    if (fault === undefined || fault.indeterminate)
      for (const commit of commits) if (commit.type === 'row' && commit.isNew) this.onAppeared(commit.rowKey)
    for (const { endMs } of commits) if (endMs > 0) this.expiryIndex.added(endMs)
    for (const commit of commits) this.#queues.committed(commit, reason, this.#effects)
    this.#drain()
  }

  #drain(): void {
    this.#listener.wake()
    if (this.#draining) return
    this.#draining = true
    for (let i = 0; i < this.#effects.length; i++) {
      const effect = this.#effects[i]!
      releaseBytes(this.#guard, effect)
      if (effect.kind === 'read-row') this.#readRow(effect)
      else if (effect.kind === 'settled' && this.#takeAwaitingDisk(effect.operation))
        this.#reportWhenDurable(effect)
      else this.#listener.keyEffect(effect)
    }
    empty(this.#effects)
    this.#draining = false
  }

  /** Once for each. */
  #takeAwaitingDisk(operation: KeyOperation): boolean {
    return this.#awaitingDisk.size > 0 && this.#awaitingDisk.delete(operation)
  }

  /** What it rests on is acknowledged, and perhaps nowhere but in memory. */
  #reportWhenDurable(effect: KeyEffect & { kind: 'settled' }): void {
    if (effect.fault !== undefined) this.#listener.keyEffect(effect)
    else
      this.#guard.whenDurable((durable) => {
        this.#listener.keyEffect(durable ? effect : { ...effect, fault: 'unavailable' })
        this.#listener.wake()
      })
  }

  #readRow({ rowKey, queue }: KeyEffect & { kind: 'read-row' }): void {
    this.#guard.read([rowKey], ([row]) => {
      this.#queues.rowRead(queue, row, this.#effects)
      this.#drain()
    })
  }
}

/** Done only when the disk has it. Of a row that was let go of by agreement nobody else may know any more: it must not come back from here. */
export function needsDisk(operation: KeyOperation): boolean {
  return operation.kind === 'drop' || (operation.kind === 'merge' && operation.durable === true)
}

function localRow(row: RowRead): LocalRow {
  if (row === undefined) return MISSING
  if (row === 'unreadable') return UNKNOWN
  return { object: rowObject(row), known: true, incomplete: (rowFlags(row) & ROW_FLAGS.INCOMPLETE) !== 0 }
}

/** What is kept for others joins the row. If it cannot be read, there may be more than the row shows. */
function merged(row: LocalRow, kept: RecordRead): LocalRow {
  if (kept === undefined) return row
  if (kept === 'unreadable' || kept === 'damaged') return { ...row, known: false }
  if (row.object === undefined) return { ...row, object: kept }
  const bytes = Buffer.allocUnsafe(mergeObjectsBound(row.object, kept))
  const length = mergeObjects(row.object, kept, bytes)
  return length > 0 ? { ...row, object: bytes.subarray(0, length) } : row
}

export function localFault(kind: StorageFault['kind'] | undefined): LocalFault | undefined {
  if (kind === undefined) return undefined
  return kind === 'full' || kind === 'overloaded' ? kind : 'unavailable'
}

/**
 * Rows read for work in the background, a few at a time: as many as some 256 KiB of them are likely to be, so that large ones do not keep the node
 * busy in one piece, nor fill its memory.
 */

const FIRST_ROWS = 4
const MAX_ROWS = 64
const BYTES_AT_ONCE = 256 * 1024

interface RowVisitor {
  readonly kind: SliceKind
  /** In the order of the keys; `false`: that is enough. */
  each(row: LocalRow, index: number): boolean | undefined
  /** After the last. */
  done(): void
}

interface ReadEachDeps {
  readonly guard: Pick<StorageGuard, 'slices'>
  readonly replica: Pick<Replica, 'readMany'>
}

/** No row is kept here. Later ones may be younger than earlier ones. */
export function readEach(deps: ReadEachDeps, rowKeys: readonly Uint8Array[], visitor: RowVisitor): void {
  const { guard, replica } = deps
  let [read, bytes] = [0, 0]
  const next = (count: number): void => {
    const first = read
    replica.readMany(rowKeys.slice(first, first + count), (rows) => {
      const goesOn = guard.slices.run(visitor.kind, () =>
        rows.every((row, index) => {
          read++
          bytes += row.object?.length ?? 0
          return visitor.each(row, first + index) !== false
        }),
      )
      if (!goesOn || read === rowKeys.length) guard.slices.run(visitor.kind, visitor.done)
      else next(Math.min(MAX_ROWS, Math.max(1, Math.floor((BYTES_AT_ONCE * read) / Math.max(1, bytes)))))
    })
  }
  next(FIRST_ROWS)
}
