/**
 * Follows one write to the owners of its key, so that the excuses of reads that miss it end with their causes.
 *
 *   delivered    no fallback holds the key any more. Quorum reads owe a sloppy write from then on.
 *   everywhere   every owner has the write on its disk. Reads owe it whatever its quorum, its answer or later crashes.
 *
 * Hints do not suffice if a node has lost data meanwhile, or an owner that took the write has been replaced.
 */
import { latin1 } from '../../../../src/common/encoding/bytes.js'
import { makeRowKey } from '../../../../src/kernel/index.js'
import type { Written } from '../../../../src/node/1-base/api/requests.js'
import { fallbackKey } from '../fallback-reader.js'
import { type ReadObject, readClock } from '../object-reader.js'
import type { World } from '../world.js'
import { hintedRow } from './copies.js'
import type { Excuse } from './excuses.js'

const NEVER = Number.POSITIVE_INFINITY

type Cluster = Pick<World, 'allHosts' | 'config' | 'copies' | 'rows' | 'timeline'>

/** True if a row with this object has the write, or needs none. */
export type HasWrite = (object: ReadObject | undefined) => boolean

export interface SpreadRead {
  readonly begunMs: number
  /** Why it may miss any write. */
  readonly mayBeOld: Excuse | undefined
  /** It may rest on one node alone. */
  readonly isBelowMajority?: boolean
}

/** An acknowledgement by two or more nodes. */
interface Quorum {
  readonly begunMs: number
  readonly n: number
  /** The owners for which no fallback stood in. */
  readonly direct: readonly string[]
}

export class Spread {
  readonly #cluster: Cluster
  readonly #engineKey: string
  readonly #hasWrite: HasWrite
  #quorum: Quorum | undefined
  #deliveredMs = NEVER
  #everywhereMs = NEVER

  constructor(cluster: Cluster, engineKey: string, hasWrite: HasWrite) {
    this.#cluster = cluster
    this.#engineKey = engineKey
    this.#hasWrite = hasWrite
  }

  /** Two or more nodes have just acknowledged an attempt that began then. */
  acknowledged(begunMs: number): void {
    const { copies } = this.#cluster
    const [owners, ...others] = copies.listsOf(this.#engineKey)
    // During a move, a sloppy write does without a list of owners that is out of reach.
    if (owners === undefined || others.length > 0) return
    const hinted = copies.hintTargets(this.#engineKey)
    this.#quorum ??= { begunMs, n: owners.length, direct: owners.filter((id) => !hinted.includes(id)) }
  }

  /** Call before a read of the key begins. */
  look(): void {
    if (this.#everywhereMs < NEVER) return
    const { copies, timeline } = this.#cluster
    const lists = copies.listsOf(this.#engineKey)
    if (lists.length > 0 && lists.flat().every((id) => this.#isOn(id))) this.#everywhereMs = timeline.nowMs
    else if (this.#deliveredMs === NEVER && this.#isDelivered(lists)) this.#deliveredMs = timeline.nowMs
  }

  /** True if a read of a majority that begins now owes the write, whatever has crashed. */
  isEverywhere(): boolean {
    this.look()
    return this.#everywhereMs < NEVER
  }

  /** What is left of the excuses of the read and of the write. */
  whyMayMiss(read: SpreadRead, ofWrite: Excuse | undefined): Excuse | undefined {
    const { begunMs, mayBeOld, isBelowMajority } = read
    const isEverywhere =
      this.#everywhereMs <= begunMs &&
      !(isBelowMajority && this.#cluster.copies.hasAnyLostSince(this.#everywhereMs))
    if (isEverywhere) return mayBeOld === 'lost from memory' ? undefined : mayBeOld
    if (mayBeOld !== undefined) return mayBeOld
    if (ofWrite === 'on one disk' && !this.#cluster.copies.hasAnyLostSince(0)) return undefined
    return this.#deliveredMs <= begunMs && ofWrite === 'sloppy' ? undefined : ofWrite
  }

  #isOn(nodeId: string): boolean {
    const { copies, rows } = this.#cluster
    const host = copies.hostOf(nodeId)
    if (host === undefined || host.disk.damaged.has(this.#engineKey)) return false
    // A node shows a row once its batch has ended. In the mode `os`, the row counts as durable before that.
    if (host.engine?.isWriting(this.#engineKey) && this.#cluster.config.durability === 'os') return false
    return this.#hasWrite(rows.objectIn(this.#engineKey, copies.durable(host, this.#engineKey)))
  }

  #isDelivered(lists: readonly (readonly string[])[]): boolean {
    const { allHosts, copies } = this.#cluster
    if (this.#quorum === undefined) return false
    const { begunMs, n, direct } = this.#quorum
    const hintKey = fallbackKey(this.#engineKey.slice(1))
    return (
      lists.every((list) => list.length === n && direct.every((id) => list.includes(id))) &&
      allHosts.every(({ disk }) => hintedRow(disk.get(hintKey)) === undefined) &&
      !copies.hasAnyLostSince(begunMs)
    )
  }
}

/** For a write that may not be followed, such as one without an answer. */
export function whyMayMiss(
  spread: Spread | undefined,
  read: SpreadRead,
  ofWrite: Excuse | undefined,
): Excuse | undefined {
  return spread === undefined ? (read.mayBeOld ?? ofWrite) : spread.whyMayMiss(read, ofWrite)
}

/** Follows a write by the context of its answer, which has just come. */
export function spreadOf(cluster: Cluster, name: RowName, { context }: Written): Spread | undefined {
  if (context.length === 0) return undefined
  const clock = readClock(Uint8Array.from(context))
  return new Spread(cluster, engineKeyIn(name), (object) => object?.clock.covers(clock) === true)
}

interface RowName {
  readonly bucket: Uint8Array
  readonly key: Uint8Array
}

export function engineKeyIn({ bucket, key }: RowName): string {
  return `d${latin1(makeRowKey(bucket, key))}`
}
