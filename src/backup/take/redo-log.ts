/** The committed transactions that a backup has seen, in temporary files, and the writes that it must have of them. */

import { latin1 } from '../../common/encoding/bytes.js'
import type { CopiedRow } from '../../formats/backup-rows.js'
import { ByteReader, ByteWriter, writeShortBytes } from '../../formats/bytes.js'
import { digestOf } from '../../kernel/index.js'
import { Redo, STANDINGS, type Standing, type Touch, type Trace } from '../../protocol/backups/redo.js'
import { type Page, RowSorter } from '../sorted-rows.js'

const DIGEST_BYTES = 16
const STAMP_BYTES = 8
const NUMBER_BYTES = 6
const NOTHING = new Uint8Array(0)

export class RedoLog {
  /** By the digest of the key, the stamp, and the transaction's number, all descending. */
  readonly #traces = new RowSorter(true)
  readonly #counts: Record<Standing, number> = { old: 0, taken: 0, late: 0 }
  /** It counts down, so that of a transaction that was added twice the first standing counts. */
  #number = 2 ** (8 * NUMBER_BYTES)

  count(standing: Standing): number {
    return this.#counts[standing]
  }

  async add(transactions: readonly (readonly Touch[])[], standing: Standing): Promise<void> {
    this.#counts[standing] += transactions.length
    await this.#traces.add(
      transactions.flatMap((touches) => {
        const number = --this.#number
        return touches.map((touch) => encodeTrace(touch, number, standing))
      }),
    )
  }

  /** The write that each key must not be older than, in the order of the row keys. */
  async *writes(): AsyncGenerator<Page> {
    if (this.#counts.taken === 0) return
    const redo = new Redo()
    if (this.#counts.late > 0)
      for await (const page of this.#traces.sorted()) for (const row of page) redo.note(decodeTrace(row))
    await using picked = new RowSorter()
    for await (const page of this.#traces.sorted())
      await picked.add(page.map(decodeTrace).filter((trace) => redo.picks(trace)))
    yield* picked.sorted()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#traces.close()
  }
}

function encodeTrace({ rowKey, stamp, written }: Touch, number: number, standing: Standing): CopiedRow {
  const place = Buffer.alloc(DIGEST_BYTES + STAMP_BYTES + NUMBER_BYTES)
  place.set(digestOf(rowKey))
  place.writeBigUInt64BE(BigInt(stamp), DIGEST_BYTES)
  place.writeUIntBE(number, DIGEST_BYTES + STAMP_BYTES, NUMBER_BYTES)
  const mayBePicked = standing !== 'old' && written.length > 0
  const body = new ByteWriter(4 + (mayBePicked ? rowKey.length + written.length : 0))
  body.u8(STANDINGS.indexOf(standing))
  body.u8(Number(written.length > 0))
  writeShortBytes(body, mayBePicked ? rowKey : NOTHING)
  body.raw(mayBePicked ? written : NOTHING)
  return { rowKey: place, object: body.take() }
}

function decodeTrace({ rowKey, object }: CopiedRow): Trace & CopiedRow {
  const [place, body] = [Buffer.from(rowKey.buffer, rowKey.byteOffset, rowKey.length), new ByteReader(object)]
  return {
    key: latin1(place.subarray(0, DIGEST_BYTES)),
    transaction: place.readUIntBE(DIGEST_BYTES + STAMP_BYTES, NUMBER_BYTES),
    standing: STANDINGS[body.u8()]!,
    writes: body.u8() === 1,
    rowKey: body.raw(body.u16()),
    object: body.raw(body.left),
  }
}
