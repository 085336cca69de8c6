/**
 * Keeps the tally of buckets in step with this node's rows. It is saved with the hash trees at a clean stop. After any
 * other start the rows are counted again while commits go on, in the way that trees are built (trees.ts).
 */

import { isBytes } from '../../../common/values/realms.js'
import { ByteWriter } from '../../../formats/bytes.js'
import { RING_PLACES } from '../../../formats/record-fields.js'
import { readVersioned } from '../../../formats/records.js'
import { type ScannedPage, type ScanRequest, TreeScan } from '../../../protocol/anti-entropy/trees.js'
import { BucketTally } from '../../../protocol/replica/bucket-tally.js'
import { validStamp } from '../../1-base/records.js'
import type { OpenReport, RowRead } from '../../1-base/storage/index.js'

const VERSION = 1
const FIRST_ROW_KEY = Uint8Array.of(0, 0)
/** The rows are counted again once this share of them may be counted wrongly. */
const DOUBTED_SHARE = 1 / 2_000

export class BucketCounts {
  tally = new BucketTally()
  /** Set at every tick. */
  wallMs = Number.POSITIVE_INFINITY
  #scan: TreeScan | undefined
  #doubts = 0

  /** `record` counts only if nothing but the boot record was committed after it. */
  static resume(record: RowRead, report: OpenReport): BucketCounts {
    const counts = new BucketCounts()
    const saved = isBytes(record)
      ? readVersioned(record, VERSION, (reader) => ({
          commit: reader.u53(),
          doubts: reader.u53(),
          tally: BucketTally.decode(reader),
        }))
      : undefined
    if (saved?.commit === validStamp('bucketCounts', report)) {
      counts.tally = saved.tally
      counts.#doubts = saved.doubts
    } else if (report.hasRows) counts.recount()
    return counts
  }

  /** The state for a start that directly follows this commit. Undefined while rows are being counted. */
  record(commit: number): Uint8Array | undefined {
    if (this.cursor !== undefined) return undefined
    const writer = new ByteWriter(1024)
    writer.u8(VERSION)
    writer.u53(commit)
    writer.u53(this.#doubts)
    this.tally.encode(writer)
    return writer.take()
  }

  /** The first row key that is not counted yet; undefined if all are. */
  get cursor(): Uint8Array | undefined {
    return this.#scan?.cursor
  }

  /** The rows at this many places of the ring are counted, from its start on. */
  get countedPlaces(): number {
    const { cursor } = this
    return cursor === undefined ? RING_PLACES : (cursor[0]! << 8) | cursor[1]!
  }

  /** A row was committed in place of `before`; undefined: dropped. */
  committed(rowKey: Uint8Array, before: RowRead, row: Uint8Array | undefined): void {
    if (this.#scan?.hasPassed(rowKey) === false) return this.#scan.committed(rowKey, row)
    if (row !== undefined) this.tally.count(rowKey, row, 1, this.wallMs)
    if (before === 'unreadable') this.doubt()
    else if (before !== undefined && before.length > 0) this.tally.count(rowKey, before, -1, this.wallMs)
  }

  /** One row may be counted wrongly, as when the outcome of its commit is unknown. */
  doubt(): void {
    if (++this.#doubts > this.tally.keys * DOUBTED_SHARE) this.recount()
  }

  recount(): void {
    this.tally = new BucketTally()
    this.#doubts = 0
    this.#scan = new TreeScan(0, 0, FIRST_ROW_KEY, undefined)
  }

  /**
   * Call before a page of rows is read. If it begins at the cursor, this returns a function that must get the page, or
   * undefined after a failure. So after a crash one scan serves both the trees and the count.
   */
  expect({ from, to }: ScanRequest): ((page: ScannedPage | undefined) => void) | undefined {
    const scan = this.#scan
    if (scan?.cursor === undefined || Buffer.compare(from, scan.cursor) !== 0) return undefined
    scan.nextPage()
    return (page) => {
      if (scan !== this.#scan) return
      const { rows } = scan.take(page && { rows: page.rows, next: page.next ?? to })
      for (const { rowKey, row } of rows) this.tally.count(rowKey, row, 1, this.wallMs)
    }
  }
}
