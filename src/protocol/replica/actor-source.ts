/**
 * Issues the actors that mint dots. An actor is an incarnation (8 random bytes, new after every unclean start) and a
 * 6-byte sequence that is unique within it: 12 bits of the boot number, which counts every start, and a 36-bit
 * counter.
 *
 * A replica takes a fresh actor when it first coordinates a key in this incarnation, and keeps it in the row. So no
 * dot is minted twice, even by a node that forgot its writes. (Riak lost data for years without this: riak_kv#679.)
 */

import { limits } from '../../common/limits.js'

/** 2^36 new keys per boot is more than a host can store. */
const COUNTER_END = 0x10_0000_0000

export class ActorSource {
  readonly #incarnation: Buffer
  readonly #boot: number
  #counter = 0
  #next: Buffer

  /** `incarnation`: 16 hex digits; `boot`: how often this directory was started. */
  constructor(incarnation: string, boot: number) {
    this.#incarnation = Buffer.from(incarnation, 'hex')
    if (this.#incarnation.length !== 8) throw new RangeError('an incarnation has 16 hex digits')
    this.#boot = boot % limits.bootsOfAnIncarnation
    this.#next = this.#make()
  }

  /** True if both sources issue the same actors, so only one of them may be used. */
  repeats(other: ActorSource): boolean {
    return this.#boot === other.#boot && this.#incarnation.equals(other.#incarnation)
  }

  /** An unused actor of 14 bytes. It stays the same until it is passed to `used`. */
  get next(): Uint8Array {
    return this.#next
  }

  /** Advances to a new actor if a row has taken `next`. */
  used(actor: Uint8Array | undefined): void {
    if (actor === undefined || Buffer.compare(actor, this.#next) !== 0) return
    this.#counter++
    if (this.#counter >= COUNTER_END) throw new RangeError('this boot has no actors left')
    this.#next = this.#make()
  }

  #make(): Buffer {
    const actor = Buffer.allocUnsafe(14)
    this.#incarnation.copy(actor, 0)
    actor.writeUInt16BE(this.#boot * 16 + Math.floor(this.#counter / 0x1_0000_0000), 8)
    actor.writeUInt32BE(this.#counter % 0x1_0000_0000, 10)
    return actor
  }
}
