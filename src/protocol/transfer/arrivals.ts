/**
 * Plans what a pending owner copies: each partition that moves to it, once, from one of the present owners.
 *
 * The copy makes a move faster, but its safety does not depend on it. Afterwards each old owner compares hash trees
 * with the new one, and sends the rows that are missing (partition-transfer.ts). So a partial copy is enough, and a
 * partition that no owner can scan is not copied at all.
 */
import { Copy } from '../../formats/record-fields.js'
import type { Ring } from '../membership/ring.js'
import type { OwnCopies } from '../replica/own-copies.js'
import type { Copied, CopyPlan } from './partition-copier.js'

export class Arrivals implements CopyPlan {
  /** `whole` for each incoming partition that needs no copy any more. Saved, so that a restart does not repeat them. */
  readonly record: OwnCopies
  readonly #self: string
  readonly #serves: (peer: string) => boolean
  /** The present owners of each partition that this node is to get. */
  #incoming: ReadonlyMap<number, readonly string[]> = new Map()
  /** By partition: the owners that could not scan it. */
  readonly #refusing = new Map<number, readonly string[]>()

  /** `serves`: whether a peer is connected. */
  constructor(self: string, record: OwnCopies, serves: (peer: string) => boolean) {
    this.#self = self
    this.record = record
    this.#serves = serves
  }

  /** True if some partition has yet to be copied. */
  get isWaiting(): boolean {
    for (const partition of this.#incoming.keys()) if (this.record.of(partition) !== Copy.whole) return true
    return false
  }

  place(ring: Pick<Ring, 'partitions' | 'moving' | 'owners'>): void {
    const incoming = new Map<number, readonly string[]>()
    for (const [partition, { current, pending }] of ring.moving) {
      const owners = ring.owners[partition]!
      const isNew = !current.includes(this.#self) && !owners.includes(this.#self)
      if (isNew && pending.at(-1)!.list.includes(this.#self)) incoming.set(partition, owners)
    }
    this.#incoming = incoming
    this.#refusing.clear()
    this.record.resize(ring.partitions)
    this.record.keepOnly((partition) => incoming.has(partition))
  }

  wantedFrom(partition: number): readonly string[] {
    const owners = this.#incoming.get(partition)
    if (owners === undefined || this.record.of(partition) === Copy.whole) return []
    return owners.filter((owner) => this.#serves(owner) && !this.#refusing.get(partition)?.includes(owner))
  }

  copied({ partition }: Pick<Copied, 'partition'>): void {
    if (this.#incoming.has(partition)) this.record.gained(partition, Copy.whole)
  }

  refused(partition: number, peer: string): void {
    this.#refusing.set(partition, [...(this.#refusing.get(partition) ?? []), peer])
    if (this.wantedFrom(partition).length === 0) this.copied({ partition })
  }
}
