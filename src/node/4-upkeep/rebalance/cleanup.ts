/**
 * Removes rows that this node no longer owns, once all their owners have them on disk (hand-over.ts). The hash trees
 * show where such rows remain, so cleanup saves no state. It checks them when the ring changes and when such a row is
 * written.
 */
import { digestOf, rowObject } from '../../../kernel/index.js'
import type { Clock } from '../../../ports/clock.js'
import type { Trees } from '../../../protocol/anti-entropy/trees.js'
import type { Governor } from '../../../protocol/background/governor.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { HandOver, type Unowned } from '../../../protocol/transfer/hand-over.js'
import { RowTransferMachine } from '../../../protocol/transfer/row-transfer.js'
import type { ScanPage, StorageGuard } from '../../1-base/storage/index.js'
import type { Conversations } from '../../2-local/peers/conversations.js'
import type { Replica } from '../../2-local/replica/replica.js'
import type { OutgoingRow, StreamThrottle } from '../streaming/stream-throttle.js'

const ROOT_BYTES = 16
/** The rows in flight at once, where each is sent before it is dropped. */
const SENT_PAGE = { maxRows: 64, maxBytes: 1024 * 1024 }
const ROW_MS = 10_000
const RETRY_MS = 1_000

export interface CleanupDeps {
  readonly clock: Clock
  readonly guard: StorageGuard
  readonly membership: Membership
  readonly conversations: Conversations
  readonly replica: Replica
  readonly trees: Trees
  readonly governor: Governor
  readonly throttle: StreamThrottle
}

export class Cleanup {
  dropped = 0
  readonly handOver = new HandOver()
  readonly #deps: CleanupDeps
  /** True if unowned rows may remain. */
  #isWanted = true
  #surveyAtMs = 0
  #pageAtMs = 0
  #partitions = 0
  /** The partition of which a page is being read, sent or dropped. */
  #cleaning: number | undefined
  /** The partition of each expired row that is being sent or dropped. */
  readonly #expiring: number[] = []

  constructor(deps: CleanupDeps) {
    this.#deps = deps
    deps.replica.onWritten = (rowKey) => this.#written(rowKey)
  }

  /** True if this node holds no unowned rows. */
  get isClean(): boolean {
    return !this.#isWanted
  }

  get isBusy(): boolean {
    return this.#isWanted
  }

  /** True while the partition's tree may show rows that are about to go. It may have come back to this node since. */
  isDropping(partition: number): boolean {
    const { partitions } = this.#deps.membership.ring
    if (this.#expiring.includes(partition)) return true
    return this.#cleaning !== undefined && (this.#cleaning === partition || partitions !== this.#partitions)
  }

  /** Call when the ring may have changed. */
  rescan(): void {
    const { holders, partitions } = this.#deps.membership.ring
    this.handOver.place(holders, partitions !== this.#partitions)
    this.#isWanted = true
    this.#surveyAtMs = 0
    this.#pageAtMs = 0
  }

  /**
   * An unowned row may arrive after the survey that followed a move, as a late write or the repair of a damaged row.
   * Without another survey it would stay here and block tombstone GC for its key.
   */
  #written(rowKey: Uint8Array): void {
    const { ring, self } = this.#deps.membership
    if (ring.holdersOf(rowKey).includes(self)) return
    this.handOver.remove(ring.partitionOf(rowKey))
    this.#isWanted = true
  }

  tick(): void {
    const { clock, guard, governor, throttle } = this.#deps
    if (!this.#isWanted || this.#cleaning !== undefined || guard.state !== 'open') return
    const nowMs = clock.monotonicMs()
    if (nowMs >= this.#surveyAtMs) this.#survey(nowMs)
    const next = nowMs >= this.#pageAtMs ? this.handOver.nextToClean() : undefined
    if (next !== undefined && governor.mayPage(nowMs) && (!next.isByRows || throttle.mayCleanUp()))
      this.#scan(next)
  }

  /** Finds the unowned partitions that have rows. Those whose trees are not ready are checked later. */
  #survey(nowMs: number): void {
    const { membership, trees } = this.#deps
    const { ring, self } = membership
    const others: number[] = []
    for (let p = 0; p < ring.partitions; p++) if (!ring.holders[p]!.includes(self)) others.push(p)
    const roots = trees.roots(others)
    for (const [index, partition] of others.entries()) {
      const hasRows = roots.subarray(index * ROOT_BYTES, (index + 1) * ROOT_BYTES).some((byte) => byte !== 0)
      const holders = ring.holders[partition]!
      if (!hasRows || !trees.isReady(partition)) this.handOver.remove(partition)
      else this.handOver.add(partition, holders, !trees.leavesOutRows(partition))
    }
    this.#partitions = ring.partitions
    this.#isWanted = this.handOver.isWaiting || others.some((partition) => !trees.isReady(partition))
    this.#surveyAtMs = nowMs + RETRY_MS
  }

  #scan(unowned: Unowned): void {
    const { clock, guard, membership, governor, throttle } = this.#deps
    const { from, to } = membership.ring.rangeOf(unowned.partition)
    const size = unowned.isByRows
      ? { ...SENT_PAGE, maxBytes: Math.min(SENT_PAGE.maxBytes, Math.ceil(throttle.pieceBytes)) }
      : governor.pageSize
    this.#cleaning = unowned.partition
    governor.pageBegan(clock.monotonicMs())
    guard.scan({ from: unowned.cursor ?? from, ...(to && { to }), ...size }, (page) =>
      guard.slices.run('handoff', () => this.#clean(unowned, page)),
    )
  }

  /** Unreadable rows stay. A page that fails is read again after a delay, and after the other partitions. */
  #clean(unowned: Unowned, page: ScanPage): void {
    const { clock, governor } = this.#deps
    const isProved = this.handOver.isProved(unowned)
    const mayGo = isProved || (unowned.isByRows && this.handOver.isCurrent(unowned))
    const pageEnded = () => governor.pageEnded(clock.monotonicMs(), page.rows.length)
    let [open, hasFailed] = [1, page.failed || !mayGo]
    const closed = (isDone: boolean) => {
      hasFailed ||= !isDone
      if (--open > 0) return
      if (isProved) pageEnded()
      this.#cleaning = undefined
      if (hasFailed) {
        this.#pageAtMs = clock.monotonicMs() + RETRY_MS
        unowned.dueMs = this.#pageAtMs
      } else this.#passed(unowned, page)
      this.tick()
    }
    // Waiting for other nodes is no work of this one.
    if (!isProved) pageEnded()
    for (const { rowKey, row } of mayGo ? page.rows : []) {
      if (row === 'unreadable') continue
      open++
      if (isProved) this.#drop({ rowKey, object: rowObject(row) }, closed)
      else this.#transferRow({ rowKey: Buffer.from(rowKey), object: Buffer.from(rowObject(row)) }, closed)
    }
    closed(true)
  }

  /** A tree that still shows rows at the partition's end is built anew, without those that cannot be read. */
  #passed(unowned: Unowned, { next }: ScanPage): void {
    const { trees } = this.#deps
    unowned.cursor = next
    if (next !== undefined || !this.handOver.isCurrent(unowned)) return
    this.handOver.remove(unowned.partition)
    if (trees.roots([unowned.partition]).some((byte) => byte !== 0))
      trees.invalidatePartition(unowned.partition)
    if (!this.handOver.isWaiting) this.#surveyAtMs = 0
  }

  /**
   * An unowned row whose values have all expired does not wait for the owners in `without`. It goes once the others have
   * it, and they remove the values or know of a touch.
   */
  dropExpired(row: OutgoingRow, without: readonly string[], done: () => void): void {
    const partition = this.#deps.membership.ring.partitionOf(row.rowKey)
    this.#expiring.push(partition)
    const closed = () => {
      this.#expiring.splice(this.#expiring.indexOf(partition), 1)
      done()
    }
    this.#transferRow(row, closed, without)
  }

  #transferRow(row: OutgoingRow, closed: (isDone: boolean) => void, without: readonly string[] = []): void {
    const { conversations, membership, clock, throttle } = this.#deps
    const nowMs = clock.monotonicMs()
    const { ring, self } = membership
    const id = conversations.nextId()
    const machine = new RowTransferMachine(
      id,
      self,
      row,
      ring.placementOf(row.rowKey),
      nowMs + ROW_MS,
    ).withoutMembers(without)
    throttle.countCleanedUp(row, ring.holdersOf(row.rowKey).length)
    conversations.begin(machine, nowMs, (outcome) =>
      outcome === 'held' ? this.#drop(row, closed) : closed(false),
    )
  }

  /** The row stays if it has changed since it was read. */
  #drop({ rowKey, object }: OutgoingRow, closed: (isDone: boolean) => void): void {
    const done = (fault: unknown) => {
      if (fault === undefined) this.dropped++
      closed(fault === undefined)
    }
    this.#deps.replica.submit(rowKey, {
      kind: 'drop',
      digest: digestOf(object),
      ticket: 0,
      isElsewhere: true,
      done,
    })
  }
}
