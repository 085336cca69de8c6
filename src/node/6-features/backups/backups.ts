/**
 * The node's side of backup and restore. It serves pages of rows, accepts restored rows, proxies requests that name
 * another member, and records when a backup has ended.
 */

import { limits } from '../../../common/limits.js'
import { type CopiedRow, decodeRows, encodeRows, rowBytes } from '../../../formats/backup-rows.js'
import { WireError } from '../../../formats/bytes.js'
import type { Governor } from '../../../protocol/background/governor.js'
import { knowsBackupOf, withBackup } from '../../../protocol/backups/last-backup.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { presentMembers } from '../../../protocol/membership/state.js'
import {
  decodeRepaired,
  decodeRestored,
  encodeRepaired,
  encodeRestored,
  RESTORED,
} from '../../../wire/member-proxy.js'
import type { MemberRequest } from '../../../wire/messages.js'
import type {
  BackupRecord,
  CopiedRange,
  CopyRequest,
  Recorded,
  Repaired,
  RepairRequest,
  Restored,
  RestoreRequest,
  Viewed,
  ViewRequest,
} from '../../1-base/api/administration.js'
import type { ClusterView } from '../../1-base/api/cluster-view.js'
import type { Database } from '../../1-base/api/database.js'
import type { Failure } from '../../1-base/api/requests.js'
import { decodeView, encodeView } from '../../1-base/api/view-codec.js'
import type { NodePorts } from '../../1-base/options.js'
import type { Service } from '../../1-base/service.js'
import type { StorageGuard } from '../../1-base/storage/index.js'
import type { Answered, MemberProxy } from '../../2-local/peers/member-proxy.js'
import type { MembershipService } from '../../3-cluster/membership/membership-service.js'
import type { TableRepair } from '../../4-upkeep/repair/table-repair.js'
import type { TombstoneGc } from '../../4-upkeep/tombstone-gc/tombstone-gc.js'
import type { RequestPath } from '../../5-requests/request-path.js'
import type { AtomicKeys } from '../atomic/atomic-keys.js'
import { BackupReader } from './backup-reader.js'
import type { RecordSource } from './committed-page.js'
import { Restorer } from './restorer.js'

const NO_MEMBER: Failure = {
  status: 'error',
  code: 'NOT_READY',
  message: 'The node does not know yet whether it still is a member; nothing was done.',
}
const NOT_RECORDED: Failure = { status: 'error', code: 'TIMEOUT' }
const NOTHING = new Uint8Array(0)
/** The node counts as busy for this long after a request of a backup or restore, because another will follow. */
const BUSY_MS = 2_000
const RETRY_MS = 25

type Done<Outcome> = (outcome: Outcome | Failure) => void

export interface BackupsDeps extends Pick<NodePorts, 'clock' | 'scheduler' | 'nextStart'> {
  readonly guard: StorageGuard
  readonly membership: Membership
  readonly governor: Governor
  readonly requests: RequestPath
  readonly membershipService: MembershipService
  readonly atomicKeys: AtomicKeys
  readonly records: RecordSource
  readonly tableRepair: TableRepair
  readonly tombstoneGc: TombstoneGc
  readonly memberProxy: MemberProxy
  view(): ClusterView
  /** Call at the start of each outside event. Detects process pauses and returns the time. */
  enter(): number
  lacksMembership(): boolean
}

export class Backups implements Service, Pick<Database, 'copy' | 'restore' | 'view'> {
  readonly #deps: BackupsDeps
  readonly #memberProxy: MemberProxy
  readonly #reader: BackupReader
  readonly #restorer: Restorer
  #busyUntilMs = 0
  #isStopped = false

  constructor(deps: BackupsDeps) {
    const { clock, scheduler, guard, membership, governor, records } = deps
    const { replica, conversations, coordinator } = deps.requests
    this.#deps = deps
    this.#memberProxy = deps.memberProxy
    this.#reader = new BackupReader({ clock, scheduler, guard, membership, governor, replica, records })
    const history = () => deps.tombstoneGc.history
    this.#restorer = new Restorer({
      clock,
      scheduler,
      guard,
      membership,
      governor,
      conversations,
      coordinator,
      history,
      atomicKeys: deps.atomicKeys,
    })
  }

  /**
   * Keeps ticks fast during a backup. Ticks refill the rate limit, and an idle node's slow ticks would halve the rate
   * or worse.
   */
  get isBusy(): boolean {
    return this.#restorer.isBusy || this.#deps.clock.monotonicMs() < this.#busyUntilMs
  }

  /** Answers once the record is on this node's disk. */
  record({ deadlineMs, ...news }: BackupRecord, done: Done<Recorded>): void {
    const { clock, scheduler, membership, membershipService } = this.#deps
    this.#deps.enter()
    const recorded = withBackup(membership.latest, clock.wallMs(), news)
    membershipService.offer(recorded)
    const wait = (): void => {
      if (knowsBackupOf(membership.state, recorded)) done({ status: 'ok' })
      else if (clock.monotonicMs() >= deadlineMs) done(NOT_RECORDED)
      else scheduler.after(RETRY_MS, wait)
    }
    wait()
  }

  view({ member, deadlineMs }: ViewRequest, done: Done<Viewed>): void {
    this.#deps.enter()
    const other = this.#other(member)
    if (other === undefined) done({ status: 'ok', cluster: this.#view })
    else
      this.#memberProxy.pass(other, { kind: 'view' }, deadlineMs, (outcome) =>
        done(read(outcome, (body) => ({ status: 'ok', cluster: decodeView(body) }))),
      )
  }

  repair({ member, deadlineMs }: RepairRequest, done: Done<Repaired>): void {
    const { tableRepair } = this.#deps
    this.#deps.enter()
    const other = this.#other(member)
    if (other === undefined) return tableRepair.begin(deadlineMs, done)
    this.#memberProxy.pass(other, { kind: 'repair' }, deadlineMs, (outcome) =>
      done(read(outcome, decodeRepaired)),
    )
  }

  copy(request: CopyRequest, done: Done<CopiedRange>): void {
    const { of, from, to = NOTHING, deadlineMs } = request
    this.#busyUntilMs = this.#deps.enter() + BUSY_MS
    const other = this.#other(request.member)
    if (other === undefined || of === 'transactions') this.#reader.begin(request, done)
    else
      this.#memberProxy.pass(other, { kind: of, from, to }, deadlineMs, (outcome) =>
        done(read(outcome, (page) => ({ status: 'ok', page }))),
      )
  }

  restore(request: RestoreRequest, done: Done<Restored>): void {
    this.#busyUntilMs = this.#deps.enter() + BUSY_MS
    const other = this.#other(request.member)
    if (other === undefined) this.#restore(request, done)
    else this.#forwardRows(other, request, done)
  }

  /** Answers a request that another member proxied. */
  answer(
    request: Exclude<MemberRequest, { kind: 'space' | 'activity' }>,
    deadlineMs: number,
    done: Done<Answered>,
  ): void {
    if (request.kind === 'view') return this.#answerView(done)
    if (this.#deps.lacksMembership() || this.#deps.membership.isOut) return done(NO_MEMBER)
    this.#busyUntilMs = this.#deps.clock.monotonicMs() + BUSY_MS
    switch (request.kind) {
      case 'repair':
        return this.#deps.tableRepair.begin(deadlineMs, (outcome) =>
          done(outcome.status === 'error' ? outcome : { status: 'ok', body: encodeRepaired(outcome.tables) }),
        )
      case 'restore': {
        const { history, rounds, reaped, rows } = request
        const mark = history === '' ? undefined : { history, rounds }
        const how = { mark, allowReaped: reaped === 'allow', isDryRun: reaped === 'count', deadlineMs }
        return this.#restore({ rows: decodeRows(rows), ...how }, (outcome) =>
          done(outcome.status === 'error' ? outcome : { status: 'ok', body: encodeRestored(outcome) }),
        )
      }
      default: {
        const { kind: of, from, to } = request
        const end = to.length === 0 ? undefined : to
        return this.#reader.begin({ of, from, to: end, deadlineMs }, (outcome) =>
          done(outcome.status === 'error' ? outcome : { status: 'ok', body: outcome.page }),
        )
      }
    }
  }

  stop(): void {
    this.#isStopped = true
  }

  #answerView(done: Done<Answered>): void {
    const { nextStart, enter } = this.#deps
    const answer = () => done({ status: 'ok', body: encodeView(this.#view) })
    if (nextStart === undefined) return answer()
    nextStart.check(() => {
      if (this.#isStopped) return
      enter()
      answer()
    })
  }

  get #view(): ClusterView {
    return this.#deps.view()
  }

  /** The member to proxy to; undefined if the request is for this node. */
  #other(member: string | undefined): string | undefined {
    return member === this.#deps.membership.self ? undefined : member
  }

  /** Only a member may restore. Other nodes take no part in GC rounds, and cannot tell which keys were collected. */
  #restore(request: RestoreRequest, done: Done<Restored>): void {
    const { confirmed, state, self } = this.#deps.membership
    if (confirmed && presentMembers(state).some(({ id }) => id === self)) this.#restorer.begin(request, done)
    else done(NO_MEMBER)
  }

  /** Sends the rows batch by batch. After a failure, all remaining rows count as failed. */
  #forwardRows(
    member: string,
    { rows, mark, allowReaped, isDryRun, deadlineMs }: RestoreRequest,
    done: Done<Restored>,
  ) {
    const sum = { written: 0, known: 0, held: 0, failed: 0 }
    const head = {
      kind: 'restore',
      history: mark?.history ?? '',
      rounds: mark?.rounds ?? 0,
      reaped: isDryRun ? 'count' : allowReaped ? 'allow' : 'hold',
    } as const
    const next = (left: readonly (readonly CopiedRow[])[]): void => {
      const [piece = [], ...others] = left
      this.#memberProxy.pass(member, { ...head, rows: encodeRows(piece) }, deadlineMs, (outcome) => {
        const restored = read(outcome, decodeRestored)
        if (restored.status === 'ok') for (const name of RESTORED) sum[name] += restored[name]
        else if (piece[0] === rows[0]) return done(restored)
        else sum.failed += left.flat().length
        if (restored.status === 'ok' && others.length > 0) next(others)
        else done({ status: 'ok', ...sum })
      })
    }
    next(inBatches(rows))
  }
}

/** Decodes another member's answer. */
function read<Outcome>(
  outcome: Answered | Failure,
  decode: (body: Uint8Array) => Outcome,
): Outcome | Failure {
  if (outcome.status === 'error') return outcome
  try {
    return decode(outcome.body)
  } catch (error) {
    if (!(error instanceof WireError)) throw error
    return {
      status: 'error',
      code: 'INTERNAL',
      message: `A member's answer could not be decoded (${error.message}). Try again, and report this as a bug if it stays.`,
    }
  }
}

/** Splits rows into batches of at most a page, or one larger row. Keys ascend within a batch, as the encoding requires. */
function inBatches(rows: readonly CopiedRow[]): CopiedRow[][] {
  const pieces: CopiedRow[][] = []
  let bytes = 0
  for (const row of rows) {
    const piece = pieces.at(-1)
    bytes += rowBytes(row)
    const last = piece?.at(-1)
    if (
      last === undefined ||
      bytes > limits.backupPageBytes ||
      Buffer.compare(last.rowKey, row.rowKey) >= 0
    ) {
      pieces.push([row])
      bytes = rowBytes(row)
    } else piece!.push(row)
  }
  return pieces
}
