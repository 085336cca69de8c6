/**
 * How much this replica has of each partition while it is refilled. A refill that ends without a whole copy of a
 * partition has found a loss of data.
 *
 * `incomplete` cannot tell that. It holds for a whole node, also one that lacks a single row, or that has copied most
 * partitions already. So a replica that is refilled tells its copies to those that scan it, and a scan passes them on:
 *
 *     A, B and C own p and q     A is emptied, and copies p from B     B and C are emptied too
 *                                A: p whole, q none                    all three end with p whole, and q lost
 */
import { Copy } from '../../formats/record-fields.js'

const VERSION = 1

export class OwnCopies {
  /** By partition. */
  #copies: Uint8Array
  /** Counts changes. */
  revision = 0

  constructor(copy: Copy) {
    this.#copies = Uint8Array.of(copy)
  }

  /** Undefined for any invalid input. */
  static decode(bytes: Uint8Array): OwnCopies | undefined {
    const copies = Uint8Array.from(bytes.subarray(1))
    if (bytes[0] !== VERSION || copies.length === 0 || copies.some((copy) => copy > Copy.whole))
      return undefined
    const decoded = new OwnCopies(Copy.none)
    decoded.#copies = copies
    return decoded
  }

  encode(): Uint8Array {
    return Buffer.concat([Uint8Array.of(VERSION), this.#copies])
  }

  /** True if no partition is without a copy. */
  get hasAll(): boolean {
    return !this.#copies.includes(Copy.none)
  }

  get areWhole(): boolean {
    return this.#copies.every((copy) => copy === Copy.whole)
  }

  of(partition: number): Copy {
    return this.#copies[partition] as Copy
  }

  /** A snapshot of the copies from this partition on. */
  from(partition: number): Uint8Array {
    return this.#copies.slice(partition)
  }

  /** Adapts to the ring's number of partitions. The parts of a split partition are as good as it was. */
  resize(partitions: number): void {
    const before = this.#copies
    if (before.length === partitions) return
    const parentOf = (partition: number) => Math.floor((partition * before.length) / partitions)
    this.#copies = Uint8Array.from({ length: partitions }, (_, partition) => before[parentOf(partition)]!)
  }

  /** A copy of this partition has been merged here. */
  gained(partition: number, copy: Copy): void {
    if (copy <= this.of(partition)) return
    this.#copies[partition] = copy
    this.revision++
  }

  /** Forgets the copies of all other partitions. */
  keepOnly(isKept: (partition: number) => boolean): void {
    for (const [partition, copy] of this.#copies.entries()) {
      if (copy === Copy.none || isKept(partition)) continue
      this.#copies[partition] = Copy.none
      this.revision++
    }
  }

  /** Rows were lost: no copy is better than `most` now. */
  lost(most: Copy): void {
    this.#copies = this.#copies.map((copy) => Math.min(copy, most))
    this.revision++
  }
}
