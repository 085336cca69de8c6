/**
 * A row in the cache, as a listing takes it. What costs a pass over its value is done once, and kept in its note:
 *
 *     [digest of the object: 16][mark: 8]
 *
 * Both depend only on the row's bytes. Those were checked when they entered the cache, and never change there.
 */
import { DIGEST_BYTES, objectAt, objectDigest, ROW_FLAGS } from '../../../kernel/index.js'
import type { Note } from '../../../wire/scans.js'
import { type CacheEntry, NOTE_BYTES } from '../../1-base/storage/row-cache.js'

export class NotedRow implements Note {
  readonly object: Uint8Array
  readonly known = true
  readonly incomplete: boolean
  readonly #entry: CacheEntry

  constructor(entry: CacheEntry) {
    const { bytes, memory, rowAt, end } = entry
    const from = objectAt(bytes, rowAt)
    this.object = new Uint8Array(memory, from, end - from)
    this.incomplete = (bytes[rowAt + 1]! & ROW_FLAGS.INCOMPLETE) !== 0
    this.#entry = entry
  }

  get rowKey(): Uint8Array {
    const { memory, noteAt, rowAt } = this.#entry
    return new Uint8Array(memory, noteAt + NOTE_BYTES, rowAt - noteAt - NOTE_BYTES)
  }

  /** One that begins with zeros is computed each time. */
  get digest(): Uint8Array {
    const { memory, noteAt } = this.#entry
    const digest = new Uint8Array(memory, noteAt, DIGEST_BYTES)
    if ((digest[0]! | digest[1]! | digest[2]!) === 0) objectDigest(this.object, digest)
    return digest
  }

  hasMark(high: number, low: number): boolean {
    const { bytes, noteAt } = this.#entry
    const at = noteAt + DIGEST_BYTES
    return bytes.readInt32LE(at) === high && bytes.readInt32LE(at + 4) === low
  }

  setMark(high: number, low: number): void {
    const { bytes, noteAt } = this.#entry
    bytes.writeInt32LE(low, bytes.writeInt32LE(high, noteAt + DIGEST_BYTES))
  }
}
