/**
 * Handles unreadable rows while partitions move. If no other replica has such a row, it would block the move until its
 * key is written again. That holds in a partition that stays, too: an exchange covers several, and is doubtful as a
 * whole.
 *
 * A partition whose tree is marked as having unreadable rows is scanned page by page. All current and pending
 * owners are asked for each such row:
 *
 *     one has it          ──▶ the row is rewritten here, and the tree is rebuilt
 *     one is unreachable  ──▶ the move waits, because that node may have it
 *     none has it         ──▶ the row is lost already: the mark is cleared, and a possible loss is reported
 *
 * The row stays on the disk. If it becomes readable again, the next cleanup sends it to its owners (cleanup.ts).
 */
import type { Clock } from '../../../ports/clock.js'
import type { Log } from '../../../ports/log.js'
import type { Trees } from '../../../protocol/anti-entropy/trees.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { removed } from '../../../protocol/membership/state.js'
import { RecoverRowMachine } from '../../../protocol/replica/recover-row.js'
import type { ScanPage, StorageGuard } from '../../1-base/storage/index.js'
import type { Conversations } from '../../2-local/peers/conversations.js'
import type { LossRegister } from '../losses/loss-register.js'

const PAGE_ROWS = 64
const PAGE_BYTES = 1024 * 1024
const ROW_MS = 5_000
/** The pause after an inconclusive answer. */
const RETRY_MS = 5_000

interface UnreadableRowsDeps {
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly losses: Pick<LossRegister, 'found'>
  readonly log: Pick<Log, 'warn'>
  readonly guard: Pick<StorageGuard, 'state' | 'scan'>
  readonly membership: Pick<Membership, 'ring' | 'self' | 'state'>
  readonly conversations: Pick<Conversations, 'nextId' | 'begin'>
  readonly trees: Pick<Trees, 'shape' | 'isReady' | 'unreadableMarkOf' | 'clearUnreadableMark'>
}

interface PartitionCheck {
  readonly partition: number
  readonly mark: number
  /** The end of the partition. Undefined for the last one. */
  readonly to: Uint8Array | undefined
  /** The number of unreadable rows that no replica has. */
  nowhere: number
}

export class UnreadableRows {
  /** The number of unreadable rows that no replica had when their partition moved. */
  leftBehind = 0
  readonly #deps: UnreadableRowsDeps
  #isBusy = false
  #againMs = 0
  #after = -1

  constructor(deps: UnreadableRowsDeps) {
    this.#deps = deps
  }

  /** `take` asks the rate limit for one page. */
  tick(nowMs: number, take: () => boolean): void {
    const { membership, guard } = this.#deps
    if (this.#isBusy || nowMs < this.#againMs || membership.ring.moving.size === 0) return
    if (guard.state !== 'open') return
    const partition = this.#next()
    if (partition === undefined || !take()) return
    const { from, to } = membership.ring.rangeOf(partition)
    this.#isBusy = true
    this.#after = partition
    this.#scan({ partition, mark: this.#deps.trees.unreadableMarkOf(partition)!, to, nowhere: 0 }, from)
  }

  /** Goes round-robin, so that one blocked partition does not hold up the others. */
  #next(): number | undefined {
    const { membership, trees } = this.#deps
    const { ring, self } = membership
    if (ring.partitions !== trees.shape.partitions) return undefined
    const open = [...ring.holders.keys()].filter(
      (one) =>
        trees.isReady(one) && trees.unreadableMarkOf(one) !== undefined && ring.holders[one]!.includes(self),
    )
    return open.find((one) => one > this.#after) ?? open[0]
  }

  #scan(check: PartitionCheck, from: Uint8Array): void {
    const { to } = check
    const range = { from, maxRows: PAGE_ROWS, maxBytes: PAGE_BYTES, ...(to === undefined ? {} : { to }) }
    this.#deps.guard.scan(range, (page) => {
      const unreadable = page.rows.filter(({ row }) => row === 'unreadable')
      // Damage that is not tied to a row of the page may hide any row.
      if (page.failed || (page.damaged && unreadable.length === 0)) this.#end()
      else this.#ask(check, unreadable, (isCertain) => this.#answered(check, page, isCertain))
    })
  }

  /** Asks the other replicas for these rows. `isCertain`: all have answered that they have none of them. */
  #ask(check: PartitionCheck, rows: ScanPage['rows'], done: (isCertain: boolean) => void): void {
    const { clock, conversations, membership } = this.#deps
    const nowMs = clock.monotonicMs()
    let left = rows.length
    let isCertain = true
    if (left === 0) return done(true)
    for (const { rowKey } of rows) {
      const key = Buffer.from(rowKey)
      const placement = membership.ring.placementOf(key)
      const [id, untilMs] = [conversations.nextId(), nowMs + ROW_MS]
      const machine = new RecoverRowMachine(id, membership.self, key, placement, untilMs, 'everybody')
      conversations.begin(machine.withoutMembers(removed(membership.state)), nowMs, (outcome) => {
        if (outcome === 'nowhere') check.nowhere++
        else isCertain = false
        if (--left === 0) done(isCertain)
      })
    }
  }

  #answered(check: PartitionCheck, { next }: ScanPage, isCertain: boolean): void {
    if (!isCertain) this.#end()
    else if (next !== undefined) this.#scan(check, next)
    else this.#close(check)
  }

  #close({ partition, mark, nowhere }: PartitionCheck): void {
    const { trees, membership, log, losses } = this.#deps
    this.#end()
    // A split may have renumbered the partitions, or a newer scan may have found other rows.
    if (membership.ring.partitions !== trees.shape.partitions || trees.unreadableMarkOf(partition) !== mark)
      return
    trees.clearUnreadableMark(partition, mark)
    this.#againMs = 0
    this.leftBehind += nowhere
    if (nowhere === 0) return
    log.warn('rows-left-behind', { partition, rows: nowhere })
    losses.found('damage', [partition])
  }

  #end(): void {
    this.#isBusy = false
    this.#againMs = this.#deps.clock.monotonicMs() + RETRY_MS
  }
}
