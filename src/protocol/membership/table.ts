/**
 * The placement table: the owners of each partition, in order. The kernel computes it from the membership changes, so
 * nodes with the same changes get the same table. A table is named by its level (the number of changes) and their
 * digest.
 *
 * Tables are computed incrementally: the kernel's checkpoint reuses earlier work, whatever the changes are. The kernel
 * places members, and `Cores` picks a process within each.
 */

import { ByteWriter } from '../../formats/bytes.js'
import {
  type ChangeMark,
  encodeChanges,
  type Change as KernelChange,
  objectDigest,
  type Placement,
  PlacementCheckpoint,
  type Plan,
} from '../../kernel/index.js'
import type { Digest64 } from '../../wire/messages.js'
import { encodeChange } from './change-codec.js'
import type { Birth, Change, History } from './history.js'

export interface Table {
  /** The number of changes. A table built from a superset of changes has a higher level. */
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
  /** The changes that no other one follows. They become the `after` of the next change. */
  readonly heads: readonly ChangeMark[]
  /** The present Q. */
  readonly partitions: number
  /** The effective N: `copies`, but at most the number of members. */
  readonly n: number
  /** The configured N. */
  readonly copies: number
  /** For each partition its owners' ids in order. */
  readonly lists: readonly (readonly string[])[]
  /** Each member's fair share of partition copies, in the order of `hosts`. */
  readonly dues: readonly number[]
}

interface Computed {
  readonly birth: Birth
  readonly table: Table
  readonly checkpoint: PlacementCheckpoint
}

/** Tables already computed: states share their list of changes as long as none is added. */
const TABLES = new WeakMap<readonly Change[], Computed>()
/**
 * The latest tables, oldest first. They are the base for the next one, and a cache for equal lists of changes. Each
 * keeps up to eight tables in the kernel.
 */
const LATEST: Computed[] = []
const KEPT = 4

export function tableOf(birth: Birth, changes: readonly Change[]): Table {
  return computed(birth, changes).table
}

export interface ChangePreview {
  readonly plan: Plan
  readonly after: Placement
}

/** A dry run: the moves and the placement if the changes were `planned`. The result is not cached. */
export function previewChange(
  birth: Birth,
  changes: readonly Change[],
  planned: readonly Change[],
): ChangePreview {
  const { checkpoint } = computed(birth, changes)
  const packed = encodeChanges(planned.map(kernelChange))
  return { plan: checkpoint.plan(packed), after: checkpoint.after(packed).placement }
}

function computed(birth: Birth, changes: readonly Change[]): Computed {
  const known = TABLES.get(changes)
  if (known !== undefined && isSameStart(known.birth, birth)) return known
  const digest = digestOf(birth, changes)
  const name = digestText(digest)
  const before = LATEST.findLast((one) => isSameStart(one.birth, birth))
  const found = LATEST.find(({ table }) => table.name === name) ?? compute(birth, changes, digest, before)
  TABLES.set(changes, found)
  return found
}

/** A checkpoint keeps the N and the partitions that it began with, so the same cluster id is not enough to build on it. */
function isSameStart(a: Birth, b: Birth): boolean {
  return a.clusterId === b.clusterId && a.n === b.n && a.partitions === b.partitions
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
  const found = { birth, table, checkpoint }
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
    return known.getOrInsertComputed(name, () => owners ?? Array.from(numbers, (number) => members[number]!))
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

/** A new buffer for each native call would cost more than the digest. */
const LAST_DIGEST = Buffer.alloc(16)

/** The first 64 bits of the digest of these bytes. */
export function digest64(bytes: Uint8Array): Digest64 {
  objectDigest(bytes, LAST_DIGEST)
  return { high: LAST_DIGEST.readUInt32BE(0), low: LAST_DIGEST.readUInt32BE(4) }
}

/** 16 hex digits. */
export function digestText(digest: Digest64): string {
  return digest.high.toString(16).padStart(8, '0') + digest.low.toString(16).padStart(8, '0')
}

const NONE: ReadonlyMap<string, string> = new Map()
const HOSTS_BY_PROCESS = new WeakMap<readonly Change[], ReadonlyMap<string, string>>()

/** Maps each extra process to its member, including processes that are gone. */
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

/** The member that a process belongs to. A member's first process has the member's id. */
export function hostOf({ changes }: Pick<History, 'changes'>, id: string): string {
  return hostsByProcess(changes).get(id) ?? id
}

/**
 * Spreads a member's partitions over its processes, one per core. The ring places whole members, so no host
 * gets two copies of a key. Within a member, one process owns the partition for reads, writes, repair and hints. Each
 * process is a node with its own directory and links.
 *
 *     member   n1 ─┬─ process n1      partitions 0, 3, 6 …
 *                  ├─ process n1/2    partitions 1, 4, 7 …
 *                  └─ process n1/3    partitions 2, 5, 8 …
 *
 * Every member deals partitions out round-robin by number. If all members have equally many processes, each process
 * talks to one process per member, and batches stay as large as with a single core.
 */
class Cores {
  /** Processes by member. Omits members with a single process. */
  readonly #cores: ReadonlyMap<string, readonly string[]>
  readonly #hosts: ReadonlyMap<string, string>
  readonly #born: number

  /** `born`: the initial number of partitions. Split partitions stay with their process, so a split moves nothing. */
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

  /** The member's process for `partition`, in a ring of `partitions`. */
  owner(member: string, partition: number, partitions: number): string {
    const cores = this.#cores.get(member)
    if (cores === undefined) return member
    return cores[Math.floor((partition * this.#born) / partitions) % cores.length]!
  }
}
