/** Passes over this node's rows for `rotunda compact`, and has the documents purged that hold hidden values. */
import { limits } from '../../../common/limits.js'
import { decodeObject, rowObject, splitRowKey } from '../../../kernel/index.js'
import type { Clock } from '../../../ports/clock.js'
import type { Scheduler } from '../../../ports/scheduler.js'
import { isAtomicBucket } from '../../../protocol/atomic/key-space.js'
import type { Governor } from '../../../protocol/background/governor.js'
import { versionsToPurge } from '../../../protocol/documents/deletes/hidden-values.js'
import { markOf } from '../../../protocol/documents/document.js'
import { isDeleted } from '../../../protocol/documents/versions.js'
import type { StorageGuard } from '../../1-base/storage/index.js'
import type { ScannedRow } from '../../1-base/storage/types.js'
import type { Coordinator } from '../../5-requests/coordinator.js'

export interface DocumentPurgeDeps {
  readonly clock: Clock
  readonly scheduler: Scheduler
  readonly guard: StorageGuard
  readonly governor: Pick<Governor, 'take'>
  readonly coordinator: Pick<Coordinator, 'changeDocument'>
}

/** `left`: a purge has not helped, as with two documents under one key. */
type Outcome = 'purged' | 'left' | 'unreadable' | Refusal
type Refusal = 'refused' | 'full'

const PAGE = { maxRows: 256, maxBytes: 256 * 1024 }
/** A page costs about as much as this many requests. */
const PAGE_UNITS = 16
const RETRY_MS = 25
/** This replica may get a purge after the quorum. The waits double, and add up to six seconds. */
const TRIES = 8

export class DocumentPurge {
  /** The rows before this key are done. */
  from: Uint8Array = Uint8Array.of(0, 0)
  #isAnyLeft = false
  readonly #deps: DocumentPurgeDeps
  readonly #isCancelled: () => boolean

  constructor(deps: DocumentPurgeDeps, isCancelled: () => boolean) {
    this.#deps = deps
    this.#isCancelled = isCancelled
  }

  /** After `unreadable` or `refused`, another call goes on where this one has stopped. */
  run(done: (outcome: Outcome) => void): void {
    this.#page(undefined, 0, done)
  }

  /** `done` gets a refusal if too few owners have taken it. */
  send(rowKey: Uint8Array, done: (refusal?: Refusal) => void): void {
    const { clock, coordinator } = this.#deps
    const request = {
      ...splitRowKey(rowKey),
      change: {},
      purges: true,
      mustExist: true,
      operation: undefined,
      w: 'quorum',
      sloppy: false,
      returnObject: false,
      maxValueBytes: limits.peerMessageBytes,
      wallMs: Math.floor(clock.wallMs()),
      deadlineMs: clock.monotonicMs() + limits.defaultTimeoutMs,
    } as const
    coordinator.changeDocument(request, (outcome) => {
      if (outcome.status === 'ok' || ['NOT_FOUND', 'WRONG_TYPE', 'TOO_LARGE'].includes(outcome.code)) done()
      else done(outcome.code === 'STORAGE_FULL' ? 'full' : 'refused')
    })
  }

  /** `awaited`: the versions that the first look has found. A busy document has new ones at every look. */
  #page(awaited: ReadonlySet<number> | undefined, tries: number, done: (outcome: Outcome) => void): void {
    const { guard, governor, scheduler } = this.#deps
    if (this.#isCancelled()) return
    if (!governor.take('scrub', PAGE_UNITS))
      return void scheduler.after(RETRY_MS, () => this.#page(awaited, tries, done))
    guard.scan({ from: this.from, ...PAGE }, ({ rows, next, failed }) => {
      if (failed) return done('unreadable')
      const found = rows.filter((row) => marksToPurge(row).some((mark) => awaited?.has(mark) ?? true))
      if (found.length === 0 || tries === TRIES) {
        this.#isAnyLeft ||= found.length > 0
        if (next === undefined) return done(this.#isAnyLeft ? 'left' : 'purged')
        this.from = next
        return this.#page(undefined, 0, done)
      }
      const marks = awaited ?? new Set(found.flatMap(marksToPurge))
      const refusals: (Refusal | undefined)[] = []
      for (const { rowKey } of found)
        this.send(rowKey, (refusal) => {
          if (refusals.push(refusal) < found.length) return
          const first = guard.refusal(false) === 'full' ? 'full' : refusals.find(Boolean)
          if (first !== undefined) done(first)
          else scheduler.after(RETRY_MS * 2 ** tries, () => this.#page(marks, tries + 1, done))
        })
    })
  }
}

/** Tombstone GC takes a document of which a delete has left nothing. */
function marksToPurge({ rowKey, row }: ScannedRow): number[] {
  if (row === 'unreadable' || isAtomicBucket(splitRowKey(rowKey).bucket) || isDeleted(rowObject(row)))
    return []
  return versionsToPurge(decodeObject(rowObject(row)).siblings).map(({ dot }) => markOf(dot))
}
