/** What has become of the rows of all buckets, on all disks. It tells a version that was removed from one that never came. */
import { isDeleted } from '../../../../src/protocol/documents/versions.js'
import { readFallback, rowKeyOfFallback } from '../fallback-reader.js'
import type { ReadObject } from '../object-reader.js'
import type { RowBook } from './row-book.js'

interface Replacement {
  readonly host: string
  readonly before: Uint8Array
  readonly after: Uint8Array | undefined
}

export class RowHistory {
  readonly #book: RowBook
  /** By database key. They are parsed only when a version is missed. */
  readonly #replacements = new Map<string, Replacement[]>()
  /** By host and database key. */
  readonly #written = new Map<string, Uint8Array[]>()

  constructor(book: RowBook) {
    this.#book = book
  }

  written(host: string, engineKey: string, before?: Uint8Array, after?: Uint8Array): void {
    if (!'df'.includes(engineKey[0]!)) return
    const name = `${host} ${engineKey}`
    if (!this.#written.has(name)) this.#written.set(name, [])
    if (after !== undefined) this.#written.get(name)!.push(after)
    if (before === undefined) return
    if (!this.#replacements.has(engineKey)) this.#replacements.set(engineKey, [])
    this.#replacements.get(engineKey)!.push({ host, before, after })
  }

  /** All that the host has ever stored under this key. */
  everOn(host: string, engineKey: string): readonly Uint8Array[] {
    return this.#written.get(`${host} ${engineKey}`) ?? []
  }

  /** The object in a row, or in the record of a fallback. */
  objectIn(engineKey: string, stored: Uint8Array | undefined): ReadObject | undefined {
    const row = stored && rowKeyOfFallback(engineKey) !== undefined ? readFallback(stored).row : stored
    return row?.length ? this.#book.parse(row).object : undefined
  }

  /** True if the stored bytes hold this version, or have seen it replaced. */
  has(engineKey: string, stored: Uint8Array | undefined, dot: string): boolean {
    return this.objectIn(engineKey, stored)?.clock.has(dot) === true
  }

  hasReplaced(engineKey: string, stored: Uint8Array | undefined, dot: string): boolean {
    const object = this.objectIn(engineKey, stored)
    return object?.clock.has(dot) === true && !object.siblings.some((version) => version.dot === dot)
  }

  /** True if the host has had the version, and has let go of it. */
  wasDroppedBy(host: string, engineKey: string, dot: string): boolean {
    return this.#removalsOf(engineKey, dot).some((removal) => removal.host === host)
  }

  /** True if some node has dropped the version with a tombstone, or has pruned it from a clock. */
  wasCollected(engineKey: string, dot: string): boolean {
    return this.#removalsOf(engineKey, dot).some(
      ({ before, after }) => after !== undefined || isDeleted(this.#book.parse(before).objectBytes),
    )
  }

  /** True if some node has removed the whole row after its delete or expiry. */
  wasRemoved(engineKey: string): boolean {
    return this.#replacements.get(engineKey)?.some(({ after }) => after === undefined) === true
  }

  /** True if some node has pruned the row's version vector. */
  wasPruned(engineKey: string): boolean {
    return (this.#replacements.get(engineKey) ?? []).some(({ before, after }) => {
      const [old, next] = [this.objectIn(engineKey, before), this.objectIn(engineKey, after)]
      return old !== undefined && next?.clock.covers(old.clock) === false
    })
  }

  #removalsOf(engineKey: string, dot: string): Replacement[] {
    return (this.#replacements.get(engineKey) ?? []).filter(
      ({ before, after }) => !this.has(engineKey, after, dot) && this.has(engineKey, before, dot),
    )
  }
}
