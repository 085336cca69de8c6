/**
 * The ring: which nodes own each partition now. The placement table follows from the membership changes alone
 * (table.ts), but a moving partition has current and pending owners (moves.ts). Every request carries a digest of the
 * lists that it uses, and a node with other lists does not serve it.
 *
 * Reads ask `owners`. Writes need a quorum in every list.
 */
import { ByteWriter } from '../../formats/bytes.js'
import type { Digest64 } from '../../wire/messages.js'
import type { Placement } from '../effects.js'
import {
  indexRecords,
  listsOf,
  listText,
  type Moves,
  type PartitionLists,
  type PendingOwners,
  sameLists,
  sameNodes,
} from './moves.js'
import { type ClusterState, movesOf, removed } from './state.js'
import { digest64, hostOf, type Table, tableOf } from './table.js'
import { Zones } from './zones.js'

/** How far the preference list goes beyond the owners. */
const MAX_FALLBACKS = 32
const NONE: readonly never[] = []

/** The owners and fallbacks of a partition, as the state machines see them. */
class PartitionPlacement implements Placement {
  readonly ring: Digest64
  readonly owners: readonly string[]
  readonly holders: readonly string[]
  readonly others: readonly (readonly string[])[]
  readonly zones: Zones
  readonly #table: Table
  readonly #partition: number

  constructor(ring: Digest64, lists: Lists, { table, zones }: Ring, partition: number) {
    this.ring = ring
    this.zones = zones
    this.owners = lists.owners
    this.holders = lists.holders
    this.others = lists.others
    this.#table = table
    this.#partition = partition
  }

  /**
   * The fallbacks: the members without a copy, in id order, each as the process that would own the partition. The
   * order is the same on every node. It starts at another member for each partition, which spreads the load of a node
   * that is down.
   */
  get beyond(): readonly string[] {
    const { hosts, cores, partitions } = this.#table
    const holding = cores.areSingle ? this.holders : this.holders.map((holder) => cores.hostOf(holder))
    const others = hosts
      .filter((member) => !holding.includes(member))
      .map((member) => cores.owner(member, this.#partition, partitions))
    const turn = others.length === 0 ? 0 : this.#partition % others.length
    return [...others.slice(turn), ...others.slice(0, turn)].slice(0, MAX_FALLBACKS)
  }
}

/** The owner lists that requests use for one partition. */
interface Lists {
  /** The nodes that reads ask. */
  readonly owners: readonly string[]
  /** The other lists in which a write needs a quorum. */
  readonly others: readonly (readonly string[])[]
  /** The nodes of all these lists. */
  readonly holders: readonly string[]
}

export class Ring {
  /** Differs between two rings that route any read or write differently. */
  readonly digest: Digest64
  /** Differs between two rings in which any partition has different holders. */
  readonly holdersDigest: Digest64
  readonly table: Table
  readonly zones: Zones
  readonly partitions: number
  /** The effective N: as configured, but at most the number of members. */
  readonly n: number
  /** Sorted ids of all processes that own partitions or will, including those that still have some to transfer. */
  readonly members: readonly string[]
  /** The number of members that these processes belong to. */
  readonly hosts: number
  /** By partition: the nodes that reads ask, in order. */
  readonly owners: readonly (readonly string[])[]
  /** By partition: all current and pending owners. */
  readonly holders: readonly (readonly string[])[]
  /** The lists of each moving partition. */
  readonly moving: ReadonlyMap<number, PartitionLists>
  /** Both by partition. */
  readonly #lists: readonly Lists[]
  readonly #placements: readonly Placement[]
  readonly #moves: Moves
  readonly #shift: number
  #hasZones: boolean | undefined

  /**
   * `before`: the previous ring, whose unchanged parts are reused. Most transfer records change no routing, and
   * requests wait while a ring is built.
   */
  constructor(state: ClusterState, before?: Ring) {
    const table = tableOf(state.birth, state.changes)
    const moves = movesOf(state)
    const known = before?.table === table ? before : undefined
    this.table = table
    this.zones = Zones.of(state.changes)
    this.#moves = moves
    this.partitions = table.partitions
    this.n = table.n || Math.max(...moves.current.map(({ list }) => list.length))
    this.#shift = 16 - Math.log2(this.partitions)
    // Concurrent changes can tell all members to leave. They then stay until a new member can take their data.
    const isEmpty = table.members.length === 0
    const isKnown = known !== undefined && haveSameTransfers(moves, known.#moves)
    const moving = isEmpty
      ? NOTHING_MOVES
      : isKnown
        ? known.moving
        : movingOf(
            moves,
            table,
            removed(state),
            known && { moving: known.moving, current: known.#moves.current },
          )
    this.moving = moving
    if (known !== undefined && !isEmpty && moving === known.moving) {
      // The table and the moving partitions are the same, so nothing has changed.
      this.owners = known.owners
      this.holders = known.holders
      this.members = known.members
      this.hosts = known.hosts
      this.digest = known.digest
      this.holdersDigest = known.holdersDigest
      this.#lists = known.#lists
      this.#placements = known.#placements
      return
    }
    const targets = isEmpty ? moves.current.map(({ list }) => list) : table.lists
    const activeLists = new ListsCache()
    // Only partitions that were or are moving need to be computed again.
    const base = isEmpty ? undefined : known
    const touched = new Set([...(base?.moving.keys() ?? []), ...moving.keys()])
    const partly = <T>(before: readonly T[] | undefined, of: (partition: number) => T) =>
      before === undefined ? targets.map((_, p) => of(p)) : patched(before, touched, of)
    const lists = partly(base === undefined ? undefined : base.#lists, (p) => {
      const now = moving.get(p)
      const isSame = base !== undefined && now !== undefined && base.moving.get(p) === now
      return isSame ? base.#lists[p]! : activeLists.of(now, targets[p]!)
    })
    this.#lists = lists
    this.owners = partly(base?.owners, (p) => lists[p]!.owners)
    this.holders = partly(base?.holders, (p) => lists[p]!.holders)
    this.members = membersOf(table, moving, this.holders)
    this.hosts = new Set(this.members.map((id) => hostOf(state, id))).size
    const special = isEmpty ? [...targets.keys()] : [...moving.keys()]
    const digests = new Map(
      special.map((p) => {
        const isSame = base !== undefined && base.#lists[p] === lists[p] && base.moving.has(p)
        return [p, isSame ? base.#placements[p]!.ring : activeLists.digestOf(table, lists[p]!)]
      }),
    )
    this.digest = special.length === 0 ? table.digest : digestOfAll(table, digests)
    this.holdersDigest = special.length === 0 ? table.digest : digestOfHolders(table, special, lists)
    this.#placements = partly(base === undefined ? undefined : base.#placements, (p) => {
      const digest = digests.get(p) ?? table.digest
      const placement = base === undefined ? undefined : base.#placements[p]!
      if (placement !== undefined && sameDigest(placement.ring, digest)) return placement
      return new PartitionPlacement(digest, lists[p]!, this, p)
    })
  }

  /** True if the members are in several zones. */
  get hasZones(): boolean {
    this.#hasZones ??= this.zones.span(this.members)
    return this.#hasZones
  }

  placementOf(rowKey: Uint8Array): Placement {
    return this.#placements[this.partitionOf(rowKey)]!
  }

  /** Like `digest`, for the partitions from `first` up to `end` alone. It outlasts the cutovers of others. */
  digestOfRun(first: number, end: number): Digest64 {
    const writer = new ByteWriter(8 * (end - first))
    for (const { ring } of this.#placements.slice(first, end)) {
      writer.u32(ring.high)
      writer.u32(ring.low)
    }
    return digest64(writer.take())
  }

  /** The owners that reads ask, then the other lists in which a write needs a quorum. */
  listsOf(partition: number): readonly (readonly string[])[] {
    const { owners, others } = this.#lists[partition]!
    return [owners, ...others]
  }

  /** The level of the table that the partition's `owners` come from. It rises with each cutover. */
  levelOfOwners(partition: number): number {
    const lists = this.moving.get(partition)
    return lists?.pending[lists.complete]?.level ?? this.levelOfLastMove(partition)
  }

  /** The same for its last finished move. */
  levelOfLastMove(partition: number): number {
    return this.#moves.current[partition]!.level
  }

  /** The partition of a row key: the top bits of its hash. */
  partitionOf(rowKey: Uint8Array): number {
    return ((rowKey[0]! << 8) | rowKey[1]!) >>> this.#shift
  }

  /** The first row key of a partition, and of the one after it (undefined: there is none). */
  rangeOf(partition: number): { readonly from: Uint8Array; readonly to: Uint8Array | undefined } {
    const start = (number: number) =>
      Uint8Array.of((number << this.#shift) >>> 8, (number << this.#shift) & 255)
    return { from: start(partition), to: partition + 1 < this.partitions ? start(partition + 1) : undefined }
  }

  /** The nodes that reads ask. */
  ownersOf(rowKey: Uint8Array): readonly string[] {
    return this.owners[this.partitionOf(rowKey)]!
  }

  /** The nodes that take writes. */
  holdersOf(rowKey: Uint8Array): readonly string[] {
    return this.holders[this.partitionOf(rowKey)]!
  }

  /** The owners, then the fallbacks. */
  preferenceList(rowKey: Uint8Array): readonly string[] {
    const { owners, beyond } = this.placementOf(rowKey)
    return [...owners, ...beyond]
  }
}

const NOTHING_MOVES: ReadonlyMap<number, PartitionLists> = new Map()

/** True if nothing was transferred or promoted since `before`, so that the same table gives the same lists. */
function haveSameTransfers(now: Moves, before: Moves): boolean {
  if (now.current !== before.current || now.transfers.length !== before.transfers.length) return false
  return now.transfers.every(({ by, level, table, transferred }, i) => {
    const known = before.transfers[i]!
    return (
      known.by === by && known.level === level && known.table === table && known.transferred === transferred
    )
  })
}

interface MovingBefore {
  readonly moving: ReadonlyMap<number, PartitionLists>
  readonly current: Moves['current']
}

/** The lists of each moving partition. Reuses the unchanged parts of `before`, which must be of the same table. */
function movingOf(
  moves: Moves,
  { level, name, lists }: Table,
  gone: readonly string[],
  before: MovingBefore | undefined,
): ReadonlyMap<number, PartitionLists> {
  const recorded = indexRecords(moves.transfers).partitions
  const moving = new Map<number, PartitionLists>()
  const targets = new Map<readonly string[], PendingOwners>()
  let isNew = before === undefined
  for (const partition of before === undefined ? lists.keys() : mayMove(moves.current, recorded, before)) {
    const list = lists[partition]!
    if (!recorded.has(partition) && sameNodes(moves.current[partition]!.list, list)) continue
    const target = targets.getOrInsert(list, { level, table: name, gone, list })
    const found = listsOf(partition, moves, target)
    if (found.pending.length === 0) continue
    const known = before?.moving.get(partition)
    const isSame = known !== undefined && sameLists(known, found)
    isNew ||= !isSame
    moving.set(partition, isSame ? known : found)
  }
  return isNew || moving.size !== before?.moving.size ? moving : before.moving
}

/** The partitions that may be moving, ascending: those that were, that have records, or whose owners changed. */
function mayMove(
  current: Moves['current'],
  recorded: ReadonlySet<number>,
  before: MovingBefore,
): Uint32Array {
  const all = new Set([...before.moving.keys(), ...recorded])
  if (current !== before.current)
    for (let p = 0; p < current.length; p++) if (current[p] !== before.current[p]) all.add(p)
  return Uint32Array.from(all).sort()
}

function patched<T>(before: readonly T[], at: Iterable<number>, of: (partition: number) => T): readonly T[] {
  const copy = [...before]
  for (const partition of at) copy[partition] = of(partition)
  return copy
}

/** Most moving partitions share their lists, so each combination is computed once. */
class ListsCache {
  readonly #known = new Map<string, Lists>()
  readonly #digests = new Map<Lists, Digest64>()

  /** `lists` is undefined for a partition that is not moving. Its owners are `list`. */
  of(lists: PartitionLists | undefined, list: readonly string[]): Lists {
    if (lists === undefined) return { owners: list, others: NONE, holders: list }
    const { current, pending, complete } = lists
    const texts = [current, ...pending.map((candidate) => candidate.list)].map(listText)
    const name = `${complete} ${texts.join(' ')}`
    return this.#known.getOrInsertComputed(name, () => activeLists(lists))
  }

  /** The digest that requests carry. */
  digestOf(table: Table, lists: Lists): Digest64 {
    const known = this.#digests.get(lists) ?? digestOf(table, lists)
    this.#digests.set(lists, known)
    return known
  }
}

function activeLists({ current, pending, complete }: PartitionLists): Lists {
  const all = [current, ...pending.map((candidate) => candidate.list)]
  const owners = all[complete + 1]!
  const others: (readonly string[])[] = []
  for (const one of all) if (![owners, ...others].some((other) => sameNodes(other, one))) others.push(one)
  return { owners, others, holders: [...new Set([owners, ...others].flat())] }
}

function membersOf(
  table: Table,
  moving: ReadonlyMap<number, PartitionLists>,
  holders: readonly (readonly string[])[],
): readonly string[] {
  if (moving.size === 0 && table.members.length > 0) return table.members
  const members = new Set(table.members)
  for (const partition of moving.size > 0 ? moving.keys() : holders.keys())
    for (const node of holders[partition]!) members.add(node)
  return [...members].sort()
}

function digestOf({ name }: Table, { owners, others }: Lists): Digest64 {
  const writer = new ByteWriter(256)
  writer.text(name)
  for (const list of [owners, ...others]) writer.text(listText(list))
  return digest64(writer.take())
}

function digestOfAll({ name }: Table, digests: ReadonlyMap<number, Digest64>): Digest64 {
  const writer = new ByteWriter(1024)
  writer.text(name)
  for (const [partition, { high, low }] of digests) {
    writer.u32(partition)
    writer.u32(high)
    writer.u32(low)
  }
  return digest64(writer.take())
}

function digestOfHolders({ name }: Table, moving: Iterable<number>, lists: readonly Lists[]): Digest64 {
  const texts = new Map<Lists, string>()
  const writer = new ByteWriter(1024)
  writer.text(name)
  for (const partition of moving) {
    const one = lists[partition]!
    const text = texts.getOrInsertComputed(one, () => [...one.holders].sort().join())
    writer.u32(partition)
    writer.text(text)
  }
  return digest64(writer.take())
}

export function sameDigest(a: Digest64, b: Digest64): boolean {
  return a.high === b.high && a.low === b.low
}

export { digestText } from './table.js'
