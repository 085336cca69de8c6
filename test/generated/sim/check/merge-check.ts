/**
 * Follows changes of one document that are sent together. Once all are acknowledged, a majority of the owners must have their
 * merge. Few queries ask just the owners that lack it, so this looks at the disks.
 */
import { splitFields } from '../../../../src/common/index-fields.js'
import type { ClientWorld } from '../caller.js'
import type { SimHost } from '../host.js'
import { readRow } from '../object-reader.js'
import type { Excuse } from './excuses.js'
import { engineKeyIn } from './spread.js'

type Node = SimHost['node']

export class MergeCheck {
  readonly #deps: ClientWorld
  readonly #bucket: Uint8Array
  readonly #key: string
  readonly #engineKey: string
  readonly #sentMs: number
  readonly #lists: string
  /** The nodes that ran, with their counts of unfinished merges. */
  readonly #before: Map<Node, number | undefined>
  readonly #wasIndexKnown: boolean

  /** Call before the changes are sent. */
  constructor(deps: ClientWorld, bucket: Uint8Array, key: string) {
    this.#deps = deps
    this.#bucket = bucket
    this.#key = key
    this.#engineKey = engineKeyIn({ bucket, key: Buffer.from(key) })
    this.#sentMs = deps.world.timeline.nowMs
    this.#lists = this.#listsNow
    this.#before = new Map(this.#nodes.map((node) => [node, measured(node, 'merges_unfinished_total')]))
    this.#wasIndexKnown = this.#nodes.every(this.#knowsIndex)
  }

  /** Call when all are acknowledged by owners. Gives the excuse of queries that miss the merge, if they have one. */
  acknowledged(showsAll: (object: Uint8Array) => boolean): Excuse | undefined {
    const { world, violations, counters } = this.#deps
    const nodes = this.#nodes
    // A node that has ended has taken its count along.
    const isFinished = (node: Node) =>
      nodes.includes(node) &&
      (measured(node, 'merges_unfinished_total') ?? 0) === (this.#before.get(node) ?? 0)
    if (![...this.#before.keys(), ...nodes].every(isFinished)) return 'unfinished merge'
    if (!this.#wasIndexKnown || !nodes.every((node) => this.#before.has(node) && this.#knowsIndex(node)))
      return 'merge before the index'
    const [owners, ...others] = world.copies.listsOf(this.#engineKey)
    if (world.isBuffered || world.config.unbudgeted || !this.#isSteady || !owners || others.length > 0) return
    const whole = owners.filter((id) => {
      const row = world.copies.hostOf(id)?.disk.get(this.#engineKey)
      return row !== undefined && showsAll(readRow(row).objectBytes)
    })
    if (2 * whole.length > owners.length) counters.count('merges found on a majority')
    else
      violations.add(
        'queries',
        `only ${whole.length} of ${owners.length} owners have all acknowledged changes of ${this.#key}`,
      )
    return undefined
  }

  /** True if the owners that have stored the changes have all built an index of several fields by now. */
  get isBuiltSince(): boolean {
    const { hosts } = this.#deps.world
    return (
      this.#isSteady &&
      hosts.every(({ node }) => this.#knowsIndex(node) && measured(node, 'indexes_building') === 0)
    )
  }

  get #isSteady(): boolean {
    return this.#lists === this.#listsNow && !this.#deps.world.copies.hasAnyLostSince(this.#sentMs)
  }

  get #listsNow(): string {
    return JSON.stringify(this.#deps.world.copies.listsOf(this.#engineKey))
  }

  get #nodes(): Node[] {
    return this.#deps.world.allHosts.flatMap(({ node }) => node ?? [])
  }

  readonly #knowsIndex = (node: Node): boolean =>
    node
      ?.indexes()
      ?.some(
        ({ bucket, field }) => Buffer.compare(bucket, this.#bucket) === 0 && splitFields(field).length > 1,
      ) === true
}

function measured(node: Node, name: 'merges_unfinished_total' | 'indexes_building'): number | undefined {
  return new Map(node?.measurements()).get(name)
}
