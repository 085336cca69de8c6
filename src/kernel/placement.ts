/**
 * Which nodes own which partition (crates/kernel/src/placement): a function of the recorded membership changes, in
 * whatever order they are given, so that every node that has heard the same changes computes the same table.
 *
 * crates/kernel/src/placement/changes.rs describes the packed form of the changes.
 */
import { encodeVarint } from '../common/encoding/varint.js'
import { limits } from '../common/limits.js'
import { binding, KernelError, Reader, wholeNumber } from './binding.js'

/** Names a change. */
export interface ChangeMark {
  /** Lamport stamp: greater than that of all that its author had seen; at most 2^53 - 1. */
  readonly stamp: number
  /** The member that recorded it: 32 hexadecimal digits. */
  readonly author: string
}

/** What every change has. */
interface Recorded extends ChangeMark {
  /**
   * Its parents: the `heads` that its author had seen, at most 1,024. Absent in changes of older builds, which follow
   * all earlier ones in canonical order.
   */
  readonly after?: readonly ChangeMark[] | undefined
}

interface Arrival {
  /** 32 hexadecimal digits. */
  readonly member: string
  /** 0.000001 to 1,000,000; 1 if absent. */
  readonly weight?: number | undefined
  /** At most 64 bytes of UTF-8; '' if absent. */
  readonly zone?: string | undefined
}

interface Seen {
  /**
   * The highest stamp of the removed member's changes that the author had seen. Its later changes are void, except
   * splits. Default: one below this change's stamp.
   */
  readonly seen?: number | undefined
}

/** What happened. */
export type Act =
  | ({ readonly kind: 'join' } & Arrival)
  /** A member left of its own accord, for ever. */
  | { readonly kind: 'leave'; readonly member: string }
  /** A member was removed by force, for ever. */
  | ({ readonly kind: 'remove'; readonly member: string } & Seen)
  | { readonly kind: 'weight'; readonly member: string; readonly weight?: number | undefined }
  | { readonly kind: 'zone'; readonly member: string; readonly zone?: string | undefined }
  /** A new member takes over the partitions of `replaced`, which is removed. A plain join if that one is already gone. */
  | ({ readonly kind: 'replace'; readonly replaced: string } & Arrival & Seen)
  /** The new minimum number of partitions, a power of two up to 65,536. Never void. */
  | { readonly kind: 'split'; readonly partitions: number }
  /** The new replication factor, 1 to 16. */
  | { readonly kind: 'copies'; readonly copies: number }
  /** The ids of the member's further processes, at most 127. Ownership does not change. */
  | { readonly kind: 'cores'; readonly member: string; readonly cores: readonly string[] }

/** A recorded membership change. */
export type Change = Recorded & Act

export type ChangeKind = Act['kind']

const CHANGES_VERSION = 2
/** In the order of their numbers. */
const KINDS: readonly ChangeKind[] = [
  'join',
  'leave',
  'remove',
  'weight',
  'zone',
  'replace',
  'split',
  'copies',
  'cores',
]
const MAX_PARTITIONS = 65_536
export const MAX_COPIES = 16
const MAX_AFTER = 1024
const MAX_CORES = 127
export const MIN_WEIGHT = 1e-6
export const MAX_WEIGHT = 1e6
const ID = /^[0-9a-f]{32}$/

/** Packs changes for the placement functions. Throws KernelError for an invalid one. */
export function encodeChanges(changes: readonly Change[]): Uint8Array {
  return Buffer.concat([
    Uint8Array.of(CHANGES_VERSION),
    encodeVarint(changes.length),
    ...changes.flatMap(changeParts),
  ])
}

function changeParts(change: Change): Uint8Array[] {
  const { kind, after } = change
  const number = KINDS.indexOf(kind)
  if (number < 0) throw new KernelError('bad-changes', `There is no change of the kind ${kind}.`)
  if (after !== undefined && after.length > MAX_AFTER)
    throw new KernelError('bad-changes', `A change follows at most ${MAX_AFTER} others.`)
  const parents = [
    encodeVarint(after === undefined ? 0 : after.length + 1),
    ...(after ?? []).flatMap(markParts),
  ]
  return [Uint8Array.of(number), ...markParts(change), ...parents, ...actParts(change)]
}

function markParts({ stamp, author }: ChangeMark): Uint8Array[] {
  return [encodeVarint(wholeNumber('stamp', stamp, 0, Number.MAX_SAFE_INTEGER)), idBytes(author)]
}

function actParts(change: Change): Uint8Array[] {
  switch (change.kind) {
    case 'join':
      return arrivalParts(change)
    case 'leave':
      return [idBytes(change.member)]
    case 'remove':
      return [idBytes(change.member), seenBytes(change)]
    case 'weight':
      return [idBytes(change.member), weightBytes(change.weight)]
    case 'zone':
      return [idBytes(change.member), ...zoneParts(change.zone)]
    case 'replace':
      return [...arrivalParts(change), idBytes(change.replaced), seenBytes(change)]
    case 'split':
      return [encodeVarint(partitionCount(change.partitions))]
    case 'copies':
      return [encodeVarint(wholeNumber('copies', change.copies, 1, MAX_COPIES))]
    case 'cores': {
      const count = wholeNumber('cores', change.cores.length, 0, MAX_CORES)
      return [idBytes(change.member), encodeVarint(count), ...change.cores.map(idBytes)]
    }
  }
}

function arrivalParts({ member, weight, zone }: Arrival): Uint8Array[] {
  return [idBytes(member), weightBytes(weight), ...zoneParts(zone)]
}

function zoneParts(zone = ''): Uint8Array[] {
  const bytes = Buffer.from(zone, 'utf8')
  if (bytes.length > limits.zoneBytes)
    throw new KernelError('bad-changes', `A zone's name has at most ${limits.zoneBytes} bytes.`)
  return [encodeVarint(bytes.length), bytes]
}

function weightBytes(weight = 1): Uint8Array {
  if (!(weight >= MIN_WEIGHT && weight <= MAX_WEIGHT)) {
    const message = `A weight must be between ${MIN_WEIGHT} and ${MAX_WEIGHT}, not ${weight}.`
    throw new KernelError('bad-changes', message)
  }
  const bytes = Buffer.allocUnsafe(8)
  bytes.writeDoubleBE(weight)
  return bytes
}

function seenBytes({ stamp, seen = Math.max(0, stamp - 1) }: Recorded & Seen): Uint8Array {
  return encodeVarint(wholeNumber('seen', seen, 0, Number.MAX_SAFE_INTEGER))
}

function idBytes(id: string): Buffer {
  if (!ID.test(id))
    throw new KernelError('bad-changes', `A member's id has 32 hexadecimal digits, unlike ${id}.`)
  return Buffer.from(id, 'hex')
}

/** Throws unless it is a power of two up to 65,536. */
function partitionCount(partitions: number): number {
  wholeNumber('partitions', partitions, 1, MAX_PARTITIONS)
  if ((partitions & (partitions - 1)) === 0) return partitions
  throw new KernelError('bad-argument', `The number of partitions is a power of two, unlike ${partitions}.`)
}

export interface Placement {
  /** The current Q. */
  readonly partitions: number
  /** The current N, even if there are fewer members. */
  readonly n: number
  /** Owners of each partition: N, or the members if these are fewer. */
  readonly copies: number
  /** Ids of the present members, sorted. */
  readonly members: string[]
  /** In the order of `members`. */
  readonly weights: number[]
  readonly zones: string[]
  /** The processes that each is made of, besides the one that has its id. */
  readonly cores: (readonly string[])[]
  /** Copies of partitions that each member should hold; it holds this rounded down or up, except after a split, until the next change. */
  readonly dues: number[]
  /** Ids that left, were removed or were replaced, and processes that a member has no more; they never return. Sorted. */
  readonly gone: string[]
  /** The latest changes: the `after` of the next one. */
  readonly heads: ChangeMark[]
  /** Changes of removed or replaced members that the remover had not seen. */
  readonly voided: ChangeMark[]
  /** Index in `members` of the i-th owner of partition p, at `p * copies + i`. */
  readonly table: Uint16Array
}

/** Partitions of which one member becomes an owner in place of another. */
export interface Move {
  /** The old owner; undefined if the number of copies grows. */
  readonly from: string | undefined
  /** The new owner; undefined if the number of copies shrinks. */
  readonly to: string | undefined
  /** Which partitions, of the `partitions` after the change. */
  readonly which: Uint16Array
}

/** What a change would move. */
export interface Plan {
  /** Q after the change. */
  readonly partitions: number
  /** By `from` and `to`; empty: nothing moves. */
  readonly moves: readonly Move[]
}

/**
 * Members and table after the packed changes, in a cluster created with `partitions` (a power of two up to 65,536) and `copies` (1 to 16)
 * owners of each. Throws KernelError `bad-changes` for bytes that encodeChanges never makes.
 */
export function placementTable(partitions: number, copies: number, changes: Uint8Array): Placement {
  checkInitialShape(partitions, copies)
  return unpackPlacement(orBadChanges(() => binding.placementTable(partitions, copies, changes)))
}

const checkpoints = new FinalizationRegistry<number>((handle) => binding.placementFree(handle))

/** An immutable placement, with cached tables that speed up the next one. */
export class PlacementCheckpoint {
  readonly placement: Placement
  readonly #handle: number

  /** As placementTable. */
  static of(partitions: number, copies: number, changes: Uint8Array): PlacementCheckpoint {
    checkInitialShape(partitions, copies)
    return new PlacementCheckpoint(
      orBadChanges(() => binding.placementCheckpoint(partitions, copies, changes)),
    )
  }

  private constructor(handle: number) {
    this.#handle = handle
    checkpoints.register(this, handle)
    this.placement = unpackPlacement(orBadChanges(() => binding.placementOf(handle)))
  }

  /** Pass all changes, in any order, not only the new ones. The result always equals that of `of`. */
  after(changes: Uint8Array): PlacementCheckpoint {
    return new PlacementCheckpoint(orBadChanges(() => binding.placementAdvance(this.#handle, changes)))
  }

  /** What would move if these were all the changes. */
  plan(changes: Uint8Array): Plan {
    return unpackPlan(orBadChanges(() => binding.placementPlan(this.#handle, changes)))
  }
}

function checkInitialShape(partitions: number, copies: number): void {
  partitionCount(partitions)
  wholeNumber('copies', copies, 1, MAX_COPIES)
}

function orBadChanges<T>(call: () => T): T {
  try {
    return call()
  } catch (cause) {
    throw new KernelError('bad-changes', (cause as Error).message)
  }
}

/** Bytes of a packed placement before its lists. */
const PLACEMENT_HEAD = 28

function unpackPlacement(packed: Buffer): Placement {
  const reader = new Reader(packed, 'bad-changes', PLACEMENT_HEAD)
  const id = () => idAt(reader)
  const times = <T>(count: number, read: () => T) => Array.from({ length: count }, read)
  const members: string[] = []
  const weights: number[] = []
  const dues: number[] = []
  const zones: string[] = []
  const cores: string[][] = []
  for (let left = packed.readUInt32LE(12); left > 0; left--) {
    members.push(id())
    weights.push(double(reader))
    dues.push(double(reader))
    zones.push((reader.take(reader.byte()) as Buffer).toString('utf8'))
    cores.push(times(reader.byte(), id))
  }
  const mark = () => ({ stamp: double(reader), author: id() })
  const gone = times(packed.readUInt32LE(16), id)
  const heads = times(packed.readUInt32LE(20), mark)
  const voided = times(packed.readUInt32LE(24), mark)
  const table = shorts(reader, reader.left / 2)
  const [partitions, n, copies] = [packed.readUInt32LE(0), packed.readUInt32LE(4), packed.readUInt32LE(8)]
  return { partitions, n, copies, members, weights, zones, cores, dues, gone, heads, voided, table }
}

const NO_MEMBER = '0'.repeat(32)

function unpackPlan(packed: Buffer): Plan {
  const reader = new Reader(packed, 'bad-changes', 8)
  const optionalId = () => {
    const id = idAt(reader)
    return id === NO_MEMBER ? undefined : id
  }
  const moves = Array.from({ length: packed.readUInt32LE(4) }, () => {
    const [from, to] = [optionalId(), optionalId()]
    return { from, to, which: shorts(reader, (reader.take(4) as Buffer).readUInt32LE()) }
  })
  return { partitions: packed.readUInt32LE(0), moves }
}

function idAt(reader: Reader): string {
  return (reader.take(16) as Buffer).toString('hex')
}

function double(reader: Reader): number {
  return (reader.take(8) as Buffer).readDoubleLE()
}

function shorts(reader: Reader, count: number): Uint16Array {
  const bytes = reader.take(2 * count) as Buffer
  return Uint16Array.from({ length: count }, (_, i) => bytes.readUInt16LE(2 * i))
}
