/**
 * Removes rows that this node no longer owns. Each row is sent to all its owners, and dropped once they all have it on
 * disk. The hash trees show where such rows remain, so cleanup saves no state. It checks them when the ring changes
 * and when such a row appears.
 */
import { digestOf, rowObject } from '../../kernel/index.js'
import type { Clock } from '../../ports/clock.js'
import type { Log } from '../../ports/log.js'
import type { Trees } from '../../protocol/anti-entropy/trees.js'
import type { Membership } from '../../protocol/membership/membership.js'
import { RowTransferMachine } from '../../protocol/transfer/row-transfer.js'
import type { Conversations } from '../peers/conversations.js'
import type { Replica } from '../replica/replica.js'
import type { StorageGuard } from '../storage/index.js'
import type { StreamThrottle } from '../streaming/stream-throttle.js'

const ROOT_BYTES = 16
/** The rows in flight at once. */
const PAGE_ROWS = 64
const PAGE_BYTES = 1024 * 1024
const ROW_MS = 10_000
const RETRY_MS = 1_000

export interface CleanupDeps {
  readonly clock: Clock
  readonly log: Log
  readonly guard: StorageGuard
  readonly membership: Membership
  readonly conversations: Conversations
  readonly replica: Replica
  readonly trees: Trees
  readonly throttle: StreamThrottle
}

export class Cleanup {
  dropped = 0
  readonly #deps: CleanupDeps
  /** True if unowned rows may remain. */
  #isWanted = true
  #scanAtMs = 0
  /** The rows of the present page that are being sent or dropped. */
  #open = 0
  #scanning = false
  #failed = false
  /** Where the next scan begins, after a page that had only unreadable rows. */
  #after: Uint8Array | undefined
  #ticket = 0
  /** The drops in flight. */
  readonly #tickets = new Set<number>()

  constructor(deps: CleanupDeps) {
    this.#deps = deps
    deps.replica.onAppeared = (rowKey) => this.#appeared(rowKey)
  }

  /** True if this node holds no unowned rows. */
  get isClean(): boolean {
    return !this.#isWanted
  }

  get isBusy(): boolean {
    return this.#isWanted
  }

  /** Call when the ring may have changed. */
  rescan(): void {
    this.#isWanted = true
    this.#scanAtMs = 0
  }

  /**
   * Handles a row that is new to the trees. It may arrive after the scan that followed a move, as a late write or the
   * repair of a damaged row. Without another scan it would stay here and block tombstone GC for its key.
   */
  #appeared(rowKey: Uint8Array): void {
    const { ring, self } = this.#deps.membership
    if (!ring.holdersOf(rowKey).includes(self)) this.#isWanted = true
  }

  /** `take` asks the rate limit for one page. */
  tick(take: () => boolean): void {
    const { clock, guard } = this.#deps
    if (!this.#isWanted || this.#scanning || this.#open > 0 || guard.state !== 'open') return
    const nowMs = clock.monotonicMs()
    if (nowMs < this.#scanAtMs) return
    const partition = this.#nextUnownedPartition()
    if (partition === undefined || !take()) return
    this.#scan(partition)
  }

  /** Takes the result of a drop. False if the ticket does not belong to cleanup. */
  dropFinished(ticket: number, gone: boolean): boolean {
    if (!this.#tickets.delete(ticket)) return false
    if (gone) this.dropped++
    else this.#failed = true
    this.#closeRow()
    return true
  }

  /** The first unowned partition that has rows. Partitions whose trees are not ready are checked later. */
  #nextUnownedPartition(): number | undefined {
    const { membership, trees } = this.#deps
    const { ring, self } = membership
    const others: number[] = []
    for (let p = 0; p < ring.partitions; p++) if (!ring.holders[p]!.includes(self)) others.push(p)
    const roots = trees.roots(others)
    const hasRows = (_: number, index: number) =>
      roots.subarray(index * ROOT_BYTES, (index + 1) * ROOT_BYTES).some((byte) => byte !== 0)
    const found = others.find((partition, index) => trees.isReady(partition) && hasRows(partition, index))
    if (found === undefined && others.every((partition) => trees.isReady(partition))) this.#isWanted = false
    if (found === undefined) this.#scanAtMs = this.#deps.clock.monotonicMs() + RETRY_MS
    return found
  }

  #scan(partition: number): void {
    const { guard, membership, throttle } = this.#deps
    const { ring } = membership
    const { from: start, to } = ring.rangeOf(partition)
    const from =
      this.#after !== undefined && ring.partitionOf(this.#after) === partition ? this.#after : start
    this.#scanning = true
    this.#failed = false
    const maxBytes = Math.min(PAGE_BYTES, Math.ceil(throttle.pieceBytes))
    const range = { from, maxRows: PAGE_ROWS, maxBytes, ...(to === undefined ? {} : { to }) }
    guard.scan(range, ({ rows, next, failed }) => {
      if (!failed && rows.every(({ row }) => row === 'unreadable')) this.#skip(partition, next)
      this.#scanning = false
      this.#open = 1
      this.#failed = failed
      for (const { rowKey, row } of rows) {
        if (row === 'unreadable') this.#failed = true
        else {
          this.#open++
          this.#transferRow(rowKey, rowObject(row))
        }
      }
      this.#closeRow()
    })
  }

  /** Goes on behind a page that has nothing to send. At the partition's end, its tree is built anew without such rows. */
  #skip(partition: number, next: Uint8Array | undefined): void {
    this.#after = next
    if (next === undefined) this.#deps.trees.invalidatePartition(partition)
  }

  #transferRow(rowKey: Uint8Array, object: Uint8Array): void {
    const { conversations, membership, clock, replica, throttle } = this.#deps
    const nowMs = clock.monotonicMs()
    const { ring, self } = membership
    const row = { rowKey: Buffer.from(rowKey), object: Buffer.from(object) }
    const id = conversations.nextId()
    const machine = new RowTransferMachine(id, self, row, ring.placementOf(rowKey), nowMs + ROW_MS)
    throttle.countCleanedUp(row, ring.holdersOf(rowKey).length)
    conversations.begin(machine, nowMs, (outcome) => {
      if (outcome !== 'held') {
        this.#failed = true
        this.#closeRow()
        return
      }
      this.#ticket--
      this.#tickets.add(this.#ticket)
      const digest = digestOf(row.object)
      replica.submit(row.rowKey, { kind: 'drop', digest, ticket: this.#ticket, isElsewhere: true })
    })
  }

  /** A page ends with its last row. Failed rows are retried after a delay. */
  #closeRow(): void {
    this.#open--
    if (this.#open === 0 && this.#failed) this.#scanAtMs = this.#deps.clock.monotonicMs() + RETRY_MS
  }
}
