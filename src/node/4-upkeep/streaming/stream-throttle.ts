/**
 * Throttles and counts the rows that this node streams to new owners and to replicas under rebuild or repair. All such
 * rows pass here, so they are counted once and obey `--transfer-rate`. Client requests are not throttled.
 */
import { ByteRate, type PendingSend, type StreamKind } from '../../../protocol/background/byte-rate.js'
import type { Membership } from '../../../protocol/membership/membership.js'

export interface OutgoingRow {
  readonly rowKey: Uint8Array
  readonly object: Uint8Array
}

export class StreamThrottle {
  /** Counts the rows of moving partitions and of cleanup, once per receiver. */
  rowsSent = 0
  bytesSent = 0
  readonly #membership: Pick<Membership, 'ring'>
  readonly #rate: ByteRate

  constructor(membership: Pick<Membership, 'ring'>, nowMs: number, bytesPerSecond: number | undefined) {
    this.#membership = membership
    this.#rate = new ByteRate(nowMs, bytesPerSecond)
  }

  /** The best size for one batch of rows. */
  get pieceBytes(): number {
    return this.#rate.pieceBytes
  }

  /** True if a batch is queued. */
  get isWaiting(): boolean {
    return this.#rate.isWaiting
  }

  tick(nowMs: number): void {
    this.#rate.tick(nowMs)
  }

  /** Sends these rows as one batch, as soon as the rate allows. */
  send(stream: Exclude<StreamKind, 'cleanup'>, rows: readonly OutgoingRow[], pending: PendingSend): void {
    const leave = () => {
      this.#countMoving(rows)
      pending.leave()
    }
    const bytes = rows.reduce((sum, row) => sum + bytesOf(row), 0)
    this.#rate.send(stream, bytes, { ...pending, leave })
  }

  /** True if cleanup may read a page. It asks first, because its rows would go stale in a queue. */
  mayCleanUp(): boolean {
    return this.#rate.turn('cleanup')
  }

  /** Charges a row that cleanup has sent to `nodes` receivers. */
  countCleanedUp(row: OutgoingRow, nodes: number): void {
    const bytes = nodes * bytesOf(row)
    this.#rate.spend(bytes)
    this.rowsSent += nodes
    this.bytesSent += bytes
  }

  #countMoving(rows: readonly OutgoingRow[]): void {
    const { ring } = this.#membership
    if (ring.moving.size === 0) return
    for (const row of rows) {
      if (!ring.moving.has(ring.partitionOf(row.rowKey))) continue
      this.rowsSent++
      this.bytesSent += bytesOf(row)
    }
  }
}

function bytesOf({ rowKey, object }: OutgoingRow): number {
  return rowKey.length + object.length
}
