/**
 * The room that moves may fill on this node's disk, and whether a change fits the room of all members.
 *
 *     │ rows                  │ room for moves │ kept for clients │ --free-space-floor │
 *
 * A move that ran down to the floor would end all writes. So an eighth of the space above the floor, used or not, is
 * kept for clients. On a large disk it is at most eight times the floor.
 */

import { bytesText } from '../../../common/encoding/bytes-text.js'
import { limits } from '../../../common/limits.js'
import type { Space } from '../../../ports/disk.js'
import type { Trees } from '../../../protocol/anti-entropy/trees.js'
import { usesGroups } from '../../../protocol/groups/layout.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { type ClusterState, factsOf } from '../../../protocol/membership/state.js'
import { hostOf, type Table, tableOf } from '../../../protocol/membership/table.js'
import type { StorageGuard } from '../../1-base/storage/index.js'
import type { LargeSizes } from './partition-sizes.js'

const KEPT_SHARE = 1 / 8
const KEPT_FLOORS = 8
/** About what a row takes beside its object: its key, its envelope and its entry in the index. */
const ROW_BYTES = 64
/** Stands for a disk whose free space is not known, such as that of a MySQL server. */
const UNMEASURED = Number.MAX_SAFE_INTEGER

export function isMeasured(freeBytes: number): boolean {
  return freeBytes >= 0 && freeBytes <= UNMEASURED / 2
}

interface RoomDeps {
  readonly guard: Pick<StorageGuard, 'stats' | 'refusal'>
  readonly membership: Pick<Membership, 'ring' | 'self' | 'state'>
  readonly trees: Pick<Trees, 'shape' | 'isReady' | 'bytesOf' | 'rowsOf'>
  readonly space: Pick<Space, 'compactionBytes' | 'storedBytes'>
  readonly engineName: string
  readonly minFreeBytes: number
}

/** What a change asks of one member. Undefined means unknown. */
export interface Demand {
  readonly id: string
  readonly name: string
  readonly receivesBytes: number | undefined
  readonly roomBytes: number | undefined
  readonly fits: boolean
}

/** Trees that `measure` looks at. Hashing spreads the rows evenly, unless they are in groups. */
const SAMPLED = 256

export class Room {
  readonly #deps: RoomDeps
  /** The size of this process's rows, at the last `measure`. */
  #heldBytes = 0
  /** The share of their size that rows take on the disk. */
  #compression = 1

  constructor(deps: RoomDeps) {
    this.#deps = deps
  }

  /** The bytes that moves may still copy to this member. */
  get bytes(): number {
    const { guard, membership, engineName, minFreeBytes } = this.#deps
    const { freeBytes } = guard.stats
    // A node that was full takes rows again only well above the floor.
    if (guard.refusal(false) === 'full') return 0
    if (!isMeasured(freeBytes) || engineName === 'mysql') return UNMEASURED
    const { cores } = membership.ring.table
    const processes = cores.of(cores.hostOf(membership.self)).length
    const usedBytes = processes * this.#heldBytes * this.#compression
    // The processes of a member share its disk, but each has its own part of the memory.
    const spareBytes = (engineName === 'memory' ? processes : 1) * this.#rowsFitting(freeBytes - minFreeBytes)
    const keptBytes = Math.min(KEPT_SHARE * (usedBytes + spareBytes), KEPT_FLOORS * minFreeBytes)
    return Math.max(0, Math.floor(spareBytes - keptBytes))
  }

  /** While the space that is set aside for compaction grows with the rows (`bytesForRows`), each byte takes two. */
  #rowsFitting(freeBytes: number): number {
    const { space, minFreeBytes } = this.#deps
    const { compactionBytes = limits.compactionBytes } = space
    const growsFrom = Math.max(compactionBytes, minFreeBytes / 2)
    const growth = Math.min(
      limits.compactionBytes - growsFrom,
      (freeBytes - (growsFrom - compactionBytes)) / 2,
    )
    return Math.max(0, freeBytes - Math.max(0, growth))
  }

  /** Call about once a second. */
  measure(): void {
    const { partitions } = this.#deps.trees.shape
    // Odd, because a member deals its partitions out to its processes in turn.
    const step = usesGroups(this.#deps.membership.state) ? 1 : Math.floor(partitions / SAMPLED) | 1
    let bytes = 0
    for (let partition = 0; partition < partitions; partition += step) bytes += step * this.#sizeOf(partition)
    this.#heldBytes = bytes
    // Dead rows count as stored, but are not copied.
    const { storedBytes = bytes } = this.#deps.space
    this.#compression = storedBytes < bytes ? storedBytes / bytes : 1
  }

  /**
   * For each member of the state after a change. What it gives away makes room for what it receives. A change that asks
   * no more of it than the move under way always fits.
   */
  demandsOf(
    after: ClusterState,
    roomOf: (process: string) => number | undefined,
    large: LargeSizes = new Map(),
  ): Demand[] {
    const { ring } = this.#deps.membership
    const table = tableOf(after.birth, after.changes)
    const sizes = this.#sizes(large)
    const [planned, underWay] = [this.#flows(table, sizes), this.#flows(ring.table, sizes)]
    return table.hosts.map((id) => {
      const { receives = 0, grows = 0 } = planned.get(id) ?? {}
      const least = Math.min(...table.cores.of(id).map((core) => roomOf(core) ?? UNMEASURED))
      return {
        id,
        name: factsOf(after, id)?.name ?? id,
        receivesBytes: sizes && Math.round(receives),
        roomBytes: least === UNMEASURED ? undefined : least,
        fits: grows <= Math.max(least, underWay.get(id)?.grows ?? 0),
      }
    })
  }

  /** By member: the bytes that it lacks of its partitions in this table, and those less the bytes that it can drop. */
  #flows({ lists, cores }: Table, sizes: readonly number[] = []) {
    const { ring, state } = this.#deps.membership
    const flows = new Map<string, { receives: number; grows: number }>()
    const add = (id: string, bytes: number) => {
      const { receives = 0, grows = 0 } = flows.get(id) ?? {}
      flows.set(id, { receives: receives + Math.max(0, bytes), grows: grows + bytes })
    }
    for (const [partition, bytes] of sizes.entries()) {
      const now = ring.owners[partition]!.map((id) => hostOf(state, id))
      const then = lists[(partition * lists.length) / sizes.length]!.map((id) => cores.hostOf(id))
      for (const id of then) if (!now.includes(id)) add(id, bytes)
      for (const id of now) if (!then.includes(id)) add(id, -bytes)
    }
    return flows
  }

  /** By partition, with the mean for those of others that are not `large`. Undefined if it knows none. */
  #sizes(large: LargeSizes): number[] | undefined {
    const { membership, trees } = this.#deps
    const { ring, self } = membership
    const sizes = ring.owners.map((owners, partition) =>
      owners.includes(self) && trees.isReady(partition)
        ? Math.round(this.#sizeOf(partition) * this.#compression)
        : undefined,
    )
    if (sizes.every((bytes) => bytes === undefined)) return undefined
    const usual = sizes.flatMap((bytes, partition) => (large.has(partition) ? [] : (bytes ?? [])))
    const mean = usual.reduce((sum, bytes) => sum + bytes, 0) / Math.max(1, usual.length)
    return sizes.map((bytes, partition) => {
      const told = large.get(partition)
      // This node's compression says nothing about the values of another's group.
      return bytes ?? Math.round(told === undefined ? mean : told.bytes + ROW_BYTES * told.rows)
    })
  }

  #sizeOf(partition: number): number {
    const { trees } = this.#deps
    return trees.bytesOf(partition) + ROW_BYTES * trees.rowsOf(partition)
  }
}

/** Members that are named for their lack of room. */
const NAMED = 3

/** Undefined if the change fits. */
export function shortageText(demands: readonly Demand[]): string | undefined {
  const short = demands.filter(({ fits }) => !fits).sort((a, b) => (a.name < b.name ? -1 : 1))
  if (short.length === 0) return undefined
  const texts = short.map(
    ({ name, receivesBytes = 0, roomBytes = 0 }) =>
      `${name} has room for ${bytesText(roomBytes)} of the ${bytesText(receivesBytes)} that it is to receive`,
  )
  const more = short.length > NAMED ? `; ${short.length - NAMED} more lack disk space too` : ''
  return `${texts.slice(0, NAMED).join('; ')}${more}`
}
