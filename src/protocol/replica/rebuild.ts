/**
 * Plans the refill of a replica that lost all its rows (a member with an empty disk). `PartitionCopier` carries it out.
 * A replica that lost only the tail of its log compares hash trees instead (`TreeRefill`), if it can build them.
 *
 * The replica stores writes and contributes its rows to reads from the start. It does not count towards R until it has
 * what a majority of the other owners of each partition has, because every acknowledged write is on at least one of
 * them. There are up to three passes:
 *
 * 1. `stream` copies each partition that is not whole here (own-copies.ts) from one owner that has it whole. If that
 *    works for all, `TreeRefill` gets the rest from the other owners, so each row travels once. The record of whole
 *    partitions outlasts a restart and a change of the ring.
 * 2. `majority` copies each partition from a majority of its other owners. It runs if trees cannot be compared, or if
 *    no owner had some partition whole. Incomplete owners count only if there are too few complete ones: if all are
 *    incomplete, they exchange rows and go on. Its progress outlasts a restart.
 * 3. `rescan` copies the partitions that are still not whole once more, from every node that may have them. One that
 *    was asked early may have copied them since from one that was emptied later.
 */
import { Copy } from '../../formats/record-fields.js'
import { isCovered } from '../anti-entropy/refill.js'
import { quorum } from '../coordinator/quorum.js'
import type { Ring } from '../membership/ring.js'
import type { Copied, CopyPlan } from '../transfer/partition-copier.js'
import type { OwnCopies } from './own-copies.js'

export interface RebuildTask {
  readonly self: string
  readonly ring: Pick<Ring, 'partitions' | 'owners' | 'holders'>
  /** These members will never answer. They count like incomplete ones that were copied from. */
  readonly removed: readonly string[]
  /** Updated as partitions arrive. */
  readonly copies: OwnCopies
  /** True if hash trees can be compared afterwards. */
  readonly mayCompare: boolean
  /** The nodes that should have all of a partition. */
  sourcesOf(partition: number): readonly string[]
}

/** The peers that a partition was copied from. */
interface Heard {
  /** They lacked nothing. */
  readonly sound: Set<string>
  /** Sound or not. */
  readonly exchanged: Set<string>
  /** In the present pass. */
  readonly passed: Set<string>
}

export class Rebuild implements CopyPlan {
  readonly #task: RebuildTask
  /** For each partition that this node holds. */
  readonly #heard = new Map<number, Heard>()
  /** Peers that could not scan, and have given no partition since. */
  readonly #refusing = new Set<string>()
  #pass: 'stream' | 'majority' | 'rescan'
  #covered: number

  /** `covered`: that of an interrupted `majority` pass. */
  constructor(task: RebuildTask, covered = 0) {
    const { self, ring, removed } = task
    this.#task = task
    this.#covered = Math.min(covered, ring.partitions)
    this.#pass = task.mayCompare && covered === 0 ? 'stream' : 'majority'
    for (const [partition, holders] of ring.holders.entries())
      if (holders.includes(self))
        this.#heard.set(partition, { sound: new Set(), exchanged: new Set(removed), passed: new Set() })
  }

  /** The partitions before this one were copied from a majority of complete owners. */
  get covered(): number {
    return this.#covered
  }

  /** The number of other owners of a partition that were copied from and lacked nothing. */
  soundOwners(partition: number): number {
    const others = this.#otherOwners(partition)
    const sound = others.filter((owner) => this.isSound(partition, owner)).length
    return partition < this.#covered ? Math.max(sound, quorum(others.length)) : sound
  }

  isSound(partition: number, owner: string): boolean {
    return this.#heard.get(partition)?.sound.has(owner) === true
  }

  wantedFrom(partition: number): readonly string[] {
    const { self, ring, removed, copies, sourcesOf } = this.#task
    const heard = this.#heard.get(partition)
    if (heard === undefined) return []
    if (this.#pass === 'majority') {
      if (partition < this.#covered || isCovered(ring.owners[partition]!, self, heard)) return []
      return this.#otherOwners(partition).filter((owner) => !heard.exchanged.has(owner))
    }
    if (copies.of(partition) === Copy.whole) return []
    return sourcesOf(partition).filter(
      (one) => one !== self && !removed.includes(one) && !heard.passed.has(one),
    )
  }

  /** True while a partition is wanted from a peer that has not refused. The repair of a table waits for that. */
  get isCopying(): boolean {
    const serves = (peer: string) => !this.#refusing.has(peer)
    return [...this.#heard.keys()].some((partition) => this.wantedFrom(partition).some(serves))
  }

  refused(_: number, peer: string): void {
    this.#refusing.add(peer)
  }

  copied({ partition, from, copy, isSound, isCurrent }: Copied): void {
    this.#refusing.delete(from)
    const heard = this.#heard.get(partition)!
    this.#task.copies.gained(partition, copy)
    if (!isCurrent) return
    heard.passed.add(from)
    heard.exchanged.add(from)
    if (isSound) heard.sound.add(from)
    while (this.#pass === 'majority' && this.#hasMajority(this.#covered)) this.#covered++
  }

  /**
   * Begins the next pass if this one wants nothing more. `streamed`: every partition is whole here, and trees are to be
   * compared. `complete`: every partition is covered, so this replica counts again.
   */
  review(): 'streamed' | 'complete' | undefined {
    const held = [...this.#heard.keys()]
    if (held.some((partition) => this.wantedFrom(partition).length > 0)) return undefined
    if (this.#pass === 'rescan') return 'complete'
    const isWhole = (partition: number) => this.#task.copies.of(partition) === Copy.whole
    if (this.#pass === 'stream' && held.every(isWhole)) return 'streamed'
    this.#pass = this.#pass === 'stream' ? 'majority' : 'rescan'
    for (const { passed } of this.#heard.values()) passed.clear()
    return this.review()
  }

  #hasMajority(partition: number): boolean {
    if (partition >= this.#task.ring.partitions) return false
    if (!this.#heard.has(partition)) return true
    return this.soundOwners(partition) >= quorum(this.#otherOwners(partition).length)
  }

  #otherOwners(partition: number): readonly string[] {
    const { self, ring } = this.#task
    return ring.owners[partition]!.filter((owner) => owner !== self)
  }
}

/** The saved progress of a refill by hash trees. It has no cursor and starts over after a restart. */
export const BY_TREES = Uint8Array.of(2)

export function isByTrees(progress: Uint8Array | undefined): boolean {
  return progress !== undefined && Buffer.compare(progress, BY_TREES) === 0
}

/** Version 1 was a cursor into the rows of one peer. A refill that finds it begins its pass anew. */
const BY_MAJORITY = 3

export function encodeCovered(covered: number): Uint8Array {
  return Uint8Array.of(BY_MAJORITY, covered >> 16, covered >> 8, covered)
}

/** 0 for any other input. */
export function decodeCovered(bytes: Uint8Array | undefined): number {
  return bytes?.length === 4 && bytes[0] === BY_MAJORITY
    ? (bytes[1]! << 16) | (bytes[2]! << 8) | bytes[3]!
    : 0
}
