/**
 * The placement table that follows from a set of changes: partition → owners in order. Computed by the kernel; every node that has the same changes
 * computes the same one. A table is named by its level (how many changes it follows from) and a digest over them.
 *
 * A table is made from the one before it, not from the beginning: the kernel's checkpoint takes what it knows already, whatever the changes are.
 */
import {
  type Act,
  type ChangeMark,
  encodeChanges,
  type Change as KernelChange,
  objectDigest,
  type Placement,
  PlacementCheckpoint,
  type Plan,
} from '../../kernel/index.js'
import { ByteWriter } from '../../wire/bytes.js'
import type { Digest64 } from '../../wire/messages.js'
import { encodeChange } from './change-codec.js'
import type { Birth, Change, ClusterState } from './state.js'

export interface Table {
  /** How many changes it follows from: of two tables of which one follows from all that the other follows from, that one is higher. */
  readonly level: number
  readonly digest: Digest64
  /** 16 hex digits of the digest. */
  readonly name: string
  /** Ids of the processes that own something, or may, sorted. */
  readonly members: readonly string[]
  /** Ids of the members that they belong to, sorted. */
  readonly hosts: readonly string[]
  readonly cores: Cores
  /** Ids that were removed or are to leave, sorted. */
  readonly gone: readonly string[]
  /** The latest changes: those that no other one follows. What the next change says that it follows. */
  readonly heads: readonly ChangeMark[]
  /** Q in force. */
  readonly partitions: number
  /** The N in force: as wanted, or the number of members where they are fewer. */
  readonly n: number
  /** The N that is wanted, whatever the number of members. */
  readonly copies: number
  /** For each partition its owners' ids in order. */
  readonly lists: readonly (readonly string[])[]
  /** In the order of `hosts`: copies of partitions that each should hold. */
  readonly dues: readonly number[]
}

interface Computed {
  readonly clusterId: string
  readonly table: Table
  readonly checkpoint: PlacementCheckpoint
}

/** Tables already computed: states share their list of changes as long as none is added. */
const TABLES = new WeakMap<readonly Change[], Computed>()
/** The latest, oldest first: the way to the next one, and the same for who hears of the same changes again. Each keeps up to eight tables in the kernel. */
const LATEST: Computed[] = []
const KEPT = 4

export function tableOf(birth: Birth, changes: readonly Change[]): Table {
  return computed(birth, changes).table
}

/** What would be if there were one more change. */
export interface ChangePreview {
  readonly plan: Plan
  readonly after: Placement
}

/** What would become of the table if `author` recorded this now. Nothing is remembered of it. */
export function previewChange(
  birth: Birth,
  changes: readonly Change[],
  author: string,
  act: Act,
): ChangePreview {
  const { checkpoint, table } = computed(birth, changes)
  const stamp = changes.reduce((highest, one) => Math.max(highest, one.stamp), 0) + 1
  const change = { stamp, author, after: [...table.heads], ...act }
  const packed = encodeChanges([...changes.map(kernelChange), change])
  return { plan: checkpoint.plan(packed), after: checkpoint.after(packed).placement }
}

function computed(birth: Birth, changes: readonly Change[]): Computed {
  const known = TABLES.get(changes)
  if (known !== undefined) return known
  const digest = digestOf(birth, changes)
  const name = digestText(digest)
  const before = LATEST.findLast(({ clusterId }) => clusterId === birth.clusterId)
  const found = LATEST.find(({ table }) => table.name === name) ?? compute(birth, changes, digest, before)
  TABLES.set(changes, found)
  return found
}

function compute(
  birth: Birth,
  changes: readonly Change[],
  digest: Digest64,
  before: Computed | undefined,
): Computed {
  const packed = encodeChanges(changes.map(kernelChange))
  const checkpoint =
    before?.checkpoint.after(packed) ?? PlacementCheckpoint.of(birth.partitions, birth.n, packed)
  const {
    partitions,
    n: copies,
    copies: n,
    members: hosts,
    gone,
    heads,
    dues,
    table: slots,
  } = checkpoint.placement
  const cores = new Cores(hosts, checkpoint.placement.cores, birth.partitions)
  const lists = listsOf(slots, partitions, n, hosts, cores)
  const name = digestText(digest)
  const table = {
    level: changes.length,
    digest,
    name,
    members: cores.all(hosts),
    hosts,
    cores,
    gone,
    heads,
    partitions,
    n,
    copies,
    lists,
    dues,
  }
  const found = { clusterId: birth.clusterId, table, checkpoint }
  LATEST.push(found)
  if (LATEST.length > KEPT) LATEST.shift()
  return found
}

/** Partitions with the same owners share one list: what follows from it is worked out once. */
function listsOf(
  slots: Uint16Array | Uint32Array,
  partitions: number,
  n: number,
  members: readonly string[],
  cores: Cores,
): readonly (readonly string[])[] {
  const known = new Map<string, readonly string[]>()
  return Array.from({ length: partitions }, (_, p) => {
    const numbers = slots.subarray(p * n, (p + 1) * n)
    const owners = cores.areSingle
      ? undefined
      : Array.from(numbers, (number) => cores.owner(members[number]!, p, partitions))
    const name = (owners ?? numbers).join()
    const list = known.get(name) ?? owners ?? Array.from(numbers, (number) => members[number]!)
    known.set(name, list)
    return list
  })
}

function kernelChange(change: Change): KernelChange {
  const { kind, amount = 1, stamp, author, after } = change
  const recorded = { stamp, author, after }
  if (kind === 'split') return { ...recorded, kind, partitions: amount }
  if (kind === 'copies') return { ...recorded, kind, copies: amount }
  if (kind === 'replace') return { ...change, kind, replaced: change.replaced! }
  if (kind === 'cores') return { ...recorded, kind, member: change.member, cores: change.cores! }
  return { ...change, kind }
}

function digestOf(birth: Birth, changes: readonly Change[]): Digest64 {
  const writer = new ByteWriter(1024)
  writer.text(birth.clusterId)
  writer.u8(birth.n)
  writer.u32(birth.partitions)
  writer.u32(changes.length)
  for (const change of changes) encodeChange(writer, change, true)
  return digest64(writer.take())
}

/** The first 64 bits of the digest of these bytes. */
export function digest64(bytes: Uint8Array): Digest64 {
  const digest = Buffer.alloc(16)
  objectDigest(bytes, digest)
  return { high: digest.readUInt32BE(0), low: digest.readUInt32BE(4) }
}

/** 16 hex digits. */
export function digestText(digest: Digest64): string {
  return digest.high.toString(16).padStart(8, '0') + digest.low.toString(16).padStart(8, '0')
}

/**
 * Members that are made of several processes, one for each core that they use. The ring knows members: each owns partitions as a whole, so no two copies of a key come to
 * one machine. Within a member each partition belongs to one of its processes, which is its owner for everybody who reads, writes, repairs or keeps hints: a node of its own, with
 * its own directory and links.
 *
 *     member   n1 ─┬─ process n1      partitions 0, 3, 6 …
 *                  ├─ process n1/2    partitions 1, 4, 7 …
 *                  └─ process n1/3    partitions 2, 5, 8 …
 *
 * Partitions are dealt out by their number in turn, everywhere alike: where all members have as many processes, each of them talks to one of each other member, and what it sends at a time is as
 * much as without cores.
 */

const NONE: ReadonlyMap<string, string> = new Map()
const HOSTS_BY_PROCESS = new WeakMap<readonly Change[], ReadonlyMap<string, string>>()

/** The member of each process that has another id than its member has, those that are gone included. */
export function hostsByProcess(changes: readonly Change[]): ReadonlyMap<string, string> {
  const known = HOSTS_BY_PROCESS.get(changes)
  if (known !== undefined) return known
  const found = new Map<string, string>()
  for (const { member, cores = [] } of changes)
    for (const core of cores) if (!found.has(core)) found.set(core, member)
  const all = found.size === 0 ? NONE : found
  HOSTS_BY_PROCESS.set(changes, all)
  return all
}

/** The member that a process belongs to: itself, unless it is a further one. */
export function hostOf({ changes }: Pick<ClusterState, 'changes'>, id: string): string {
  return hostsByProcess(changes).get(id) ?? id
}

/** Which processes of a member take what belongs to it. */
class Cores {
  /** By member; those that are one process are not in it. */
  readonly #cores: ReadonlyMap<string, readonly string[]>
  readonly #hosts: ReadonlyMap<string, string>
  readonly #born: number

  /** `born`: the partitions that the cluster began with. Partitions that come of one stay with its process, so a split moves nothing. */
  constructor(members: readonly string[], further: readonly (readonly string[])[], born: number) {
    const several = members.flatMap((member, i) => {
      const others = further[i]!
      return others.length === 0 ? [] : ([[member, [member, ...others]]] as const)
    })
    this.#cores = new Map(several)
    this.#hosts = new Map(several.flatMap(([member, cores]) => cores.map((core) => [core, member] as const)))
    this.#born = born
  }

  /** Each member is one process. */
  get areSingle(): boolean {
    return this.#cores.size === 0
  }

  /** All processes of these members, sorted. */
  all(members: readonly string[]): readonly string[] {
    if (this.areSingle) return members
    return members.flatMap((member) => this.of(member)).sort()
  }

  /** The processes of one member, itself first. */
  of(member: string): readonly string[] {
    return this.#cores.get(member) ?? [member]
  }

  hostOf(core: string): string {
    return this.#hosts.get(core) ?? core
  }

  /** `partition`: of `partitions`. */
  owner(member: string, partition: number, partitions: number): string {
    const cores = this.#cores.get(member)
    if (cores === undefined) return member
    return cores[Math.floor((partition * this.#born) / partitions) % cores.length]!
  }
}
