/**
 * Reads pages of this node's rows, or of its fallback rows, for a backup. The backup command merges the pages of all
 * owners, as a coordinator merges the answers to a read.
 */

import { limits } from '../../../common/limits.js'
import { type CopiedRow, encodePage } from '../../../formats/backup-rows.js'
import { unlessMalformed } from '../../../formats/records.js'
import { digestOf, rowObject } from '../../../kernel/index.js'
import type { Clock } from '../../../ports/clock.js'
import type { Scheduler } from '../../../ports/scheduler.js'
import type { Governor } from '../../../protocol/background/governor.js'
import { decodeFallback } from '../../../protocol/hints/record.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { digestText } from '../../../protocol/membership/ring.js'
import { isRecordRowKey } from '../../../protocol/transactions/record.js'
import type { CopiedRange, CopyRequest } from '../../1-base/api/administration.js'
import type { Failure } from '../../1-base/api/requests.js'
import type { StorageGuard } from '../../1-base/storage/index.js'
import { lacksVersions, type Replica } from '../../2-local/replica/replica.js'
import { committedPage, type RecordSource } from './committed-page.js'

/** The fixed cost of a page's scan. Each row adds its read and checksum. */
const PAGE_UNITS = 1
const ROWS_PER_UNIT = 64
const RETRY_MS = 25
const NOTHING = new Uint8Array(0)

const OVERLOADED: Failure = { status: 'error', code: 'OVERLOADED' }
const UNREADABLE: Failure = {
  status: 'error',
  code: 'NOT_READY',
  message: 'This node cannot read this part of the data now: try again, or ask another member.',
}

export interface BackupReaderDeps {
  readonly clock: Clock
  readonly scheduler: Scheduler
  readonly guard: StorageGuard
  readonly membership: Membership
  readonly replica: Replica
  readonly governor: Pick<Governor, 'may' | 'spend'>
  readonly records: RecordSource
}

type Done = (outcome: CopiedRange | Failure) => void

interface Found {
  readonly rows: CopiedRow[]
  readonly next: Uint8Array | undefined
  readonly incomplete: boolean
}

const EMPTY_PAGE: Found = { rows: [], next: undefined, incomplete: false }

export class BackupReader {
  readonly #deps: BackupReaderDeps
  /** Pages asked for and not yet answered. */
  #open = 0

  constructor(deps: BackupReaderDeps) {
    this.#deps = deps
  }

  /** Reads a page as soon as the rate limit allows. */
  begin(request: CopyRequest, done: Done): void {
    if (this.#open >= limits.backupPagesAtOnce) return done(OVERLOADED)
    this.#open++
    this.#wait(request, (outcome) => {
      this.#open--
      done(outcome)
    })
  }

  #wait(request: CopyRequest, done: Done): void {
    const { governor, clock, scheduler, replica } = this.#deps
    // Most nodes hold no hints, and can skip the scan.
    if (request.of === 'kept' && replica.hints.isEmpty) this.#sendPage(request, EMPTY_PAGE, done)
    // Records expire, so their pages do not wait. They slow down those of rows instead.
    else if (request.of === 'transactions') this.#listCommitted(request, done)
    else if (governor.may('backup')) this.#scan(request, done)
    else if (clock.monotonicMs() >= request.deadlineMs) done(OVERLOADED)
    else scheduler.after(RETRY_MS, () => this.#wait(request, done))
  }

  #scan(request: CopyRequest, done: Done): void {
    if (request.of === 'kept') this.#scanFallbacks(request, done)
    else this.#scanRows(request, done)
  }

  #listCommitted(request: CopyRequest, done: Done): void {
    committedPage(this.#deps.records, this.#deps.membership, request, (page) => {
      if (page.status === 'error') return done(page)
      this.#spend(page.rows.length)
      this.#sendPage(request, { ...page, incomplete: false }, done)
    })
  }

  #scanRows(request: CopyRequest, done: Done): void {
    const { guard, membership } = this.#deps
    const ring = digestText(membership.ring.digest)
    const ticket = membership.gate.ticket()
    const range = { ...rangeOf(request), maxBytes: limits.backupPageBytes }
    guard.scan(range, ({ rows, next, damaged, failed }) => {
      this.#spend(rows.length)
      if (failed) return done(this.#unreadable)
      // The ring changed during the scan, so the page belongs to neither ring. Read it again.
      if (digestText(membership.ring.digest) !== ring) return this.#wait(request, done)
      const incomplete = !membership.gate.wasWhole(ticket) || damaged || rows.some(lacksVersions)
      // A restored record would be finished before its keys are there.
      const intact = rows.flatMap(({ rowKey, row }) =>
        row === 'unreadable' || isRecordRowKey(rowKey) ? [] : [{ rowKey, object: rowObject(row) }],
      )
      this.#sendPage(request, { rows: intact, next, incomplete }, done)
    })
  }

  #scanFallbacks(request: CopyRequest, done: Done): void {
    this.#deps.guard.scanRecords('fallback', rangeOf(request), ({ records, next, damaged, failed }) => {
      this.#spend(records.length)
      if (failed) return done(this.#unreadable)
      const kept = records.map(({ key, value }) => ({ rowKey: key, object: fallbackObject(value) }))
      const incomplete = damaged || kept.some(({ object }) => object === undefined)
      // Skip records without a row. An owner's hints have none, because they refer to its own row.
      const rows = kept.flatMap(({ rowKey, object = NOTHING }) =>
        object.length > 0 ? [{ rowKey, object }] : [],
      )
      this.#sendPage(request, { rows, next, incomplete }, done)
    })
  }

  /** Without another replica, a damaged table stays until an operator acts, so a retry cannot succeed. */
  get #unreadable(): Failure {
    const { guard, membership } = this.#deps
    const lasts = guard.stats.tablesDamaged > 0 && membership.ring.n === 1
    return lasts ? { status: 'error', code: 'STORAGE_DAMAGED' } : UNREADABLE
  }

  #spend(rows: number): void {
    this.#deps.governor.spend('backup', PAGE_UNITS + rows / ROWS_PER_UNIT)
  }

  #sendPage(request: CopyRequest, { rows, next = NOTHING, incomplete }: Found, done: Done): void {
    const { guard, membership } = this.#deps
    const digests = request.of === 'digests'
    const page = guard.slices.run('backup', () =>
      encodePage({
        incomplete,
        ring: digestText(membership.ring.digest),
        next,
        digests,
        rows: digests ? rows.map(({ rowKey, object }) => ({ rowKey, object: digestOf(object) })) : rows,
      }),
    )
    done({ status: 'ok', page })
  }
}

function rangeOf({ from, to }: CopyRequest): { from: Uint8Array; to?: Uint8Array; maxRows: number } {
  return { from, maxRows: limits.backupPageRows, ...(to === undefined ? {} : { to }) }
}

/** The object in a fallback record: empty if it holds none, undefined if it is unreadable. */
export function fallbackObject(record: Uint8Array | 'unreadable'): Uint8Array | undefined {
  if (record === 'unreadable') return undefined
  return unlessMalformed(() => rowObject(decodeFallback(record).row))
}
