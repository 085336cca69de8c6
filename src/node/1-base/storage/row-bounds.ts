/**
 * How large the rows of a bucket may be. Engines cannot tell a size without reading the row, so this decides how many
 * rows may be read at once.
 *
 * Buckets share slots by the hash of their name. A slot's bound only rises, and is saved in the batch of the row that
 * raises it, so it holds after a crash. The record carries its boot. After a loss, or a run that did not keep it, as
 * one of an earlier release, nothing is known until a scan has passed the rows again (replica/tree-store.ts).
 */

import { limits } from '../../../common/limits.js'
import { record, repeated, u16, u32, u53 } from '../../../formats/layout.js'
import { RING_PLACES } from '../../../formats/record-fields.js'
import { readVersioned, writeVersioned } from '../../../formats/records.js'
import { hashOf } from './row-cache.js'
import type { ScannedRow, WriteOperation } from './types.js'

export const ROW_BOUNDS_RECORD = 'row-bounds'

const VERSION = 1
const SLOT_BITS = 10
const BUCKET_AT = 3

const SAVED = record({ boot: u53, places: u32, slots: repeated(record({ slot: u16, units: u32 })) })

export class RowBounds {
  /** The largest row or record of any bucket that was read or written since the start. */
  seenBytes = 1
  readonly #units = new Uint32Array(2 ** SLOT_BITS).fill(1)
  /** The bounds hold for the rows at this many places of the ring, from its start on. */
  #places = 0
  #cursor: Uint8Array | undefined
  /** Undefined before `resume`. */
  #boot: number | undefined
  #isSaved = false

  /** `saved` counts only if it carries `stamp`. */
  resume(saved: Uint8Array | undefined, stamp: number, report: { boot: number; hasRows: boolean }): void {
    const read = saved && readVersioned(saved, VERSION, SAVED.read)
    const known = read?.boot === stamp ? read : { places: 0, slots: [] }
    for (const { slot, units } of known.slots) this.#raise(slot, units * limits.rowBoundBytes)
    const places = report.hasRows ? known.places : RING_PLACES
    this.#boot = report.boot
    this.#advance(places < RING_PLACES ? Uint8Array.of(places >> 8, places) : undefined)
    this.#isSaved = false
  }

  /** The first row key that a scan has yet to pass; undefined if there is none. */
  get cursor(): Uint8Array | undefined {
    return this.#cursor
  }

  /** This key's row has no more bytes. Undefined if that is not known. */
  of(rowKey: Uint8Array): number | undefined {
    return placeOf(rowKey) < this.#places ? this.#units[slotOf(rowKey)]! * limits.rowBoundBytes : undefined
  }

  /** What to expect in a read of many keys, which may be the first to reach the large rows of an earlier start. */
  inBulk(rowKey?: Uint8Array): number {
    return (rowKey && this.of(rowKey)) ?? Math.max(this.seenBytes, limits.valueBytes)
  }

  /** How many of the first keys have rows that fit into `bytes` together. At least one. */
  rowsWithin(rowKeys: readonly Uint8Array[], bytes: number): number {
    let left = bytes
    const beyond = rowKeys.findIndex((rowKey) => {
      left -= this.inBulk(rowKey)
      return left < 0
    })
    return Math.max(1, beyond < 0 ? rowKeys.length : beyond)
  }

  saw(bytes: number): void {
    if (bytes > this.seenBytes) this.seenBytes = bytes
  }

  /** These are all rows from `from` on and before `to`, which is undefined at the end. */
  scanned(from: Uint8Array, rows: readonly ScannedRow[], to: Uint8Array | undefined): void {
    const cursor = this.#cursor
    if (cursor === undefined || Buffer.compare(from, cursor) > 0) return
    for (const { rowKey, row } of rows)
      this.#raise(slotOf(rowKey), row === 'unreadable' ? limits.valueBytes : row.length)
    if (to === undefined || Buffer.compare(to, cursor) > 0) this.#advance(to)
  }

  /** Call with each batch before it is written. Returns what the batch must hold too. */
  writing(writes: readonly { readonly operations: readonly WriteOperation[] }[]): WriteOperation[] {
    for (const { operations } of writes)
      for (const one of operations)
        if (one.type === 'row' && one.row.length > limits.rowBoundBytes)
          this.#raise(slotOf(one.rowKey), one.row.length)
    if (this.#isSaved || this.#boot === undefined) return []
    this.#isSaved = true
    const slots = [...this.#units].flatMap((units, slot) => (units > 1 ? { slot, units } : []))
    const value = writeVersioned(VERSION, SAVED, { boot: this.#boot, places: this.#places, slots })
    return [{ type: 'system', name: ROW_BOUNDS_RECORD, value }]
  }

  /** A batch has failed, and perhaps the record with it. */
  notWritten(): void {
    this.#isSaved = false
  }

  #raise(slot: number, bytes: number): void {
    if (!(bytes > this.#units[slot]! * limits.rowBoundBytes)) return
    this.#units[slot] = Math.ceil(bytes / limits.rowBoundBytes)
    this.#isSaved = false
  }

  #advance(cursor: Uint8Array | undefined): void {
    const places = cursor === undefined ? RING_PLACES : placeOf(cursor)
    // A restart may repeat a 256th of the scan.
    if (places >> 8 !== this.#places >> 8) this.#isSaved = false
    // A copy: a view would keep a page alive.
    this.#cursor = cursor && Uint8Array.from(cursor)
    this.#places = places
  }
}

/** The rows of a group have one place, and lie side by side on the disk. */
export function placeOf(rowKey: Uint8Array): number {
  return (rowKey[0]! << 8) | rowKey[1]!
}

/** FNV's high bits hardly depend on the last byte, so they are mixed once more. */
function slotOf(rowKey: Uint8Array): number {
  const hash = hashOf(rowKey, BUCKET_AT - 1, BUCKET_AT + rowKey[BUCKET_AT - 1]!, 0)
  return Math.imul(hash, 0x9e3779b1) >>> (32 - SLOT_BITS)
}
