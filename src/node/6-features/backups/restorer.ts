/**
 * Writes the rows of a backup into the cluster. If tombstone GC cannot have touched a key since the backup, its row is
 * simply merged. Otherwise the value may have been deleted and its tombstone collected. The owners are then read
 * first, and a row that would add a value is held back and counted, unless the request allows it.
 *
 * Checking the GC history (src/protocol/tombstone-gc/history.ts) is enough because the write starts in the same turn:
 * it takes the key out of every round that this member has not yet confirmed. If the owners were read, their object is
 * merged into the write, so versions that they had removed stay removed.
 *
 * The owners are also read for a row that could undo an update (src/protocol/backups/merged-row.ts).
 *
 * Rows of atomic keys merge by their ballots, like any other copy of them. They wait until the cluster has recorded
 * that it uses such keys.
 */

import { latin1 } from '../../../common/encoding/bytes.js'
import { isGroupedBucket } from '../../../common/groups.js'
import { limits } from '../../../common/limits.js'
import type { CopiedRow } from '../../../formats/backup-rows.js'
import {
  decodeObject,
  highestCounter,
  joinObjects,
  liveCount,
  objectClock,
  splitRowKey,
} from '../../../kernel/index.js'
import type { Clock } from '../../../ports/clock.js'
import type { Scheduler } from '../../../ports/scheduler.js'
import { isAtomicRowKey } from '../../../protocol/atomic/key-space.js'
import type { Governor } from '../../../protocol/background/governor.js'
import { mayUndoUpdates, mergedRow, type Updating } from '../../../protocol/backups/merged-row.js'
import { RestoreRowMachine } from '../../../protocol/backups/restore-row.js'
import { rowKeyIn } from '../../../protocol/groups/layout.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import type { ClusterState } from '../../../protocol/membership/state.js'
import type { GcHistory } from '../../../protocol/tombstone-gc/history.js'
import { ballotActorOf, ceilingOf } from '../../../protocol/updates/ballots.js'
import type { Restored, RestoreRequest } from '../../1-base/api/administration.js'
import type { Failure } from '../../1-base/api/requests.js'
import type { StorageGuard } from '../../1-base/storage/index.js'
import { type Conversations, staleRingPauseMs } from '../../2-local/peers/conversations.js'
import type { Coordinator } from '../../5-requests/coordinator.js'
import type { AtomicKeys } from '../atomic/atomic-keys.js'

const RETRY_MS = 25

/** `moved`: an owner has another ring. */
type AttemptDone = (outcome: RowOutcome | 'moved') => void
const OVERLOADED: Failure = { status: 'error', code: 'OVERLOADED' }
const FLOOR_TIMEOUT: Failure = {
  status: 'error',
  code: 'TIMEOUT',
  message: 'The members did not record the use of atomic keys in time; no row was written.',
}

export interface RestorerDeps {
  readonly clock: Clock
  readonly scheduler: Scheduler
  readonly guard: StorageGuard
  readonly membership: Membership
  readonly conversations: Conversations
  readonly coordinator: Coordinator
  readonly governor: Pick<Governor, 'take'>
  readonly atomicKeys: Pick<AtomicKeys, 'advanceFloor'>
  history(): GcHistory
}

type Done = (outcome: Restored | Failure) => void
type RowOutcome = 'written' | 'known' | 'held' | 'failed'

/** Rows of one request. */
interface Batch {
  readonly request: RestoreRequest
  readonly done: Done
  readonly counts: Record<RowOutcome, number>
  next: number
  open: number
  waits: boolean
}

export class Restorer {
  readonly #deps: RestorerDeps
  #batches = 0
  #known: (Updating & { readonly state: ClusterState }) | undefined

  constructor(deps: RestorerDeps) {
    this.#deps = deps
  }

  get isBusy(): boolean {
    return this.#batches > 0
  }

  begin(request: RestoreRequest, done: Done): void {
    if (request.isDryRun) return done(this.#dryRun(request))
    if (this.#batches >= limits.restoresAtOnce) return done(OVERLOADED)
    this.#batches++
    const counts = { written: 0, known: 0, held: 0, failed: 0 }
    const batch = { request, done, counts, next: 0, open: 0, waits: false }
    const { atomicFloor, rows } = request
    if (atomicFloor !== undefined || rows.some(({ rowKey }) => isAtomicRowKey(rowKey)))
      this.#awaitFloor(batch)
    else this.#advance(batch)
  }

  #dryRun({ rows, mark }: RestoreRequest): Restored {
    const history = this.#deps.history()
    const since = history.since(mark)
    const held = rows.filter(({ rowKey }) => history.hasGone(rowKey, since)).length
    return { status: 'ok', written: rows.length - held, known: 0, held, failed: 0 }
  }

  #awaitFloor(batch: Batch): void {
    const { atomicKeys, clock, scheduler } = this.#deps
    const { atomicFloor = 0, deadlineMs } = batch.request
    const outcome = clock.monotonicMs() < deadlineMs ? atomicKeys.advanceFloor(atomicFloor) : FLOOR_TIMEOUT
    if (outcome === true) this.#advance(batch)
    else if (outcome === false) scheduler.after(RETRY_MS, () => this.#awaitFloor(batch))
    else {
      this.#batches--
      batch.done(outcome)
    }
  }

  /** Starts as many rows as the rate limit allows, a slice at a time. Rows not started by the deadline count as failed. */
  #advance(batch: Batch): void {
    const { guard, governor, clock, scheduler } = this.#deps
    const { request, counts } = batch
    if (batch.waits) return
    if (clock.monotonicMs() >= request.deadlineMs) {
      counts.failed += request.rows.length - batch.next
      batch.next = request.rows.length
    }
    let left: number = limits.restoredRowsInSlice
    guard.slices.run('restore', () => {
      for (; left > 0 && this.#hasCapacity(batch); left--) {
        if (!governor.take('restore', 1)) break
        const row = request.rows[batch.next++]!
        batch.open++
        this.#rowWithRetries(row, request, (outcome) => this.#ended(batch, outcome))
      }
    })
    if (batch.next >= request.rows.length) this.#endIfDone(batch)
    else if (this.#hasCapacity(batch)) {
      batch.waits = true
      const resume = () => {
        batch.waits = false
        this.#advance(batch)
      }
      // Only the rate limit is a reason to wait.
      if (left === 0) scheduler.afterTurn(resume)
      else scheduler.after(RETRY_MS, resume)
    }
  }

  #hasCapacity({ open, next, request }: Batch): boolean {
    return open < limits.restoredRowsAtOnce && next < request.rows.length
  }

  #ended(batch: Batch, outcome: RowOutcome): void {
    batch.open--
    batch.counts[outcome]++
    // Refill only when half the window is free, so that the messages share a frame.
    if (batch.next < batch.request.rows.length) {
      if (batch.open <= limits.restoredRowsAtOnce / 2) this.#advance(batch)
    } else this.#endIfDone(batch)
  }

  #endIfDone({ open, counts, done, request }: Batch): void {
    const { written, known, held, failed } = counts
    if (open > 0 || written + known + held + failed < request.rows.length) return
    // Reached once per batch: after its last row, or at once if it has none.
    this.#batches--
    done({ status: 'ok', ...counts })
  }

  #rowWithRetries(
    row: CopiedRow,
    request: RestoreRequest,
    done: (outcome: RowOutcome) => void,
    retries = 0,
  ): void {
    const { clock, scheduler } = this.#deps
    this.#row(row, request, (outcome) => {
      if (outcome !== 'moved') done(outcome)
      else if (clock.monotonicMs() >= request.deadlineMs) done('failed')
      else
        scheduler.after(staleRingPauseMs(retries), () =>
          this.#rowWithRetries(row, request, done, retries + 1),
        )
    })
  }

  #row(row: CopiedRow, request: RestoreRequest, done: AttemptDone): void {
    const meetsUpdates = !isAtomicRowKey(row.rowKey) && mayUndoUpdates(row.object, this.#updating)
    if (meetsUpdates) this.#readFirst(row, request, 'quorum', done)
    else if (this.#isFree(row, request)) this.#write(row, request, row.object, done)
    else this.#readFirst(row, request, undefined, done)
  }

  #isFree({ rowKey }: CopiedRow, request: RestoreRequest): boolean {
    const history = this.#deps.history()
    return request.allowReaped || !history.hasGone(rowKey, history.since(request.mark))
  }

  get #updating(): Updating {
    const { latest } = this.#deps.membership
    if (this.#known?.state !== latest)
      this.#known = { state: latest, actor: ballotActorOf(latest), hasBallots: ceilingOf(latest) > 0 }
    return this.#known
  }

  /** With `r` the read is strict, so that it finds the key's updates. */
  #readFirst(
    row: CopiedRow,
    request: RestoreRequest,
    r: 'quorum' | 'all' | undefined,
    done: AttemptDone,
  ): void {
    const { rowKey, object: saved } = row
    // Fallbacks hold no atomic keys.
    const sloppy = r === undefined && !isAtomicRowKey(rowKey)
    const order = { rowKey, r, sloppy, deadlineMs: request.deadlineMs, forwarded: false }
    this.#deps.coordinator.read(order, (outcome) => {
      if (outcome.status === 'error') return done('failed')
      const { object } = outcome
      const cluster = this.#updating
      const joined = object === undefined ? saved : joinObjects(object, saved)
      const merged = r === undefined ? joined : mergedRow(saved, object, cluster)
      if (joined === undefined || merged === undefined) return done('failed')
      const isFree = r !== undefined && this.#isFree(row, request)
      const isKnown = object !== undefined && Buffer.compare(merged, object) === 0
      // What looks like an update of another history may be a failed one, which only one owner has.
      const hasBallot = (one?: Uint8Array) =>
        one !== undefined && highestCounter(objectClock(one), cluster.actor) > 0
      const isInDoubt = !isKnown && Buffer.compare(merged, joined) !== 0 && [saved, object].every(hasBallot)
      if (isKnown && !isFree) done('known')
      else if (!isFree && addsValue(object, merged)) done('held')
      else if (isInDoubt && r !== 'all') this.#readFirst(row, request, 'all', done)
      else this.#write(row, request, merged, done)
    })
  }

  #write(row: CopiedRow, request: RestoreRequest, object: Uint8Array, done: AttemptDone): void {
    const { conversations, membership, clock } = this.#deps
    const { rowKey } = row
    const { deadlineMs } = request
    const id = conversations.nextId()
    const placement = membership.ring.placementOf(rowKey)
    const machine = new RestoreRowMachine({
      id,
      self: membership.self,
      rowKey,
      object,
      placement,
      deadlineMs,
    })
    conversations.begin(machine, clock.monotonicMs(), (outcome) =>
      done(outcome === 'written' || outcome === 'moved' ? outcome : 'failed'),
    )
  }
}

/** The rows under this cluster's row keys, in order. A bucket may be grouped here and not in the backup, or the reverse. */
export function placedIn(membership: Membership, rows: readonly CopiedRow[]): readonly CopiedRow[] {
  if (!rows.some(({ rowKey }) => isGroupedBucket(splitRowKey(rowKey).bucket))) return rows
  const placed = new Map<string, CopiedRow>()
  for (const row of rows) {
    const { bucket, key } = splitRowKey(row.rowKey)
    const rowKey = rowKeyIn(membership, bucket, key)
    const twin = placed.get(latin1(rowKey))
    placed.set(latin1(rowKey), {
      rowKey,
      object: (twin && joinObjects(twin.object, row.object)) ?? row.object,
    })
  }
  return [...placed.values()].sort((one, other) => Buffer.compare(one.rowKey, other.rowKey))
}

/** Is there a value in `joined` that `before` does not hold? */
function addsValue(before: Uint8Array | undefined, joined: Uint8Array): boolean {
  if (before === undefined) return liveCount(joined) > 0
  const known = new Set(liveDots(before))
  return liveDots(joined).some((dot) => !known.has(dot))
}

function liveDots(object: Uint8Array): string[] {
  return decodeObject(object).siblings.flatMap(({ dot, tombstone }) =>
    tombstone ? [] : [`${Buffer.from(dot.actor).toString('hex')} ${dot.counter}`],
  )
}
