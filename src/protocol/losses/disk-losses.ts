/**
 * Partitions of which all or most owners have lost rows: by an empty disk, a damaged table or log, or its removal. The owner
 * that finds no whole copy when it is refilled makes a record (replica/own-copies.ts).
 *
 * A record never changes, except that it is acknowledged. Several owners may record one partition, so the records of
 * one cause are shown together, as one loss.
 */
import { limits } from '../../common/limits.js'
import { asFlag, ByteReader, ByteWriter, WireError } from '../../formats/bytes.js'
import { isPartitionCount, readId } from '../membership/change-codec.js'

/**
 * `disks`: no owner had a copy. `damage`: every copy that was left lacked some rows. `unsynced`: owners went down
 * with writes that their durability mode had not synced yet: all of them, or a quorum together with one that lost its
 * disk. `majority`: a whole copy was left, but the owners that lost theirs could have been the quorum of a write. Usually
 * the others have that write too, but no node can tell.
 */
export const DISK_CAUSES = ['disks', 'damage', 'unsynced', 'majority'] as const
export type DiskCause = (typeof DISK_CAUSES)[number]

export interface DiskLoss {
  /** The process that found it. With `atMs` it names the record. */
  readonly by: string
  readonly atMs: number
  readonly cause: DiskCause
  /** Ascending, out of `of`. */
  readonly partitions: readonly number[]
  readonly of: number
  /** The members that owned them. */
  readonly members: readonly string[]
  readonly acknowledged: boolean
}

/** Oldest first. Returns `known` itself if `heard` adds nothing. Only the latest records of each cause are kept. */
export function mergeDiskLosses(known: readonly DiskLoss[], heard: readonly DiskLoss[]): readonly DiskLoss[] {
  const byName = new Map<string, DiskLoss>()
  for (const loss of [...known, ...heard]) {
    const name = `${loss.by} ${loss.atMs}`
    const other = byName.get(name)
    if (other === undefined || (loss.acknowledged && !other.acknowledged)) byName.set(name, loss)
  }
  const all = [...byName.values()].sort((a, b) => a.atMs - b.atMs || (a.by < b.by ? -1 : 1))
  const kept = DISK_CAUSES.flatMap((cause) =>
    all.filter((loss) => loss.cause === cause).slice(-limits.diskLosses),
  )
  return kept.length === known.length && kept.every((loss) => known.includes(loss)) ? known : kept
}

/** The partitions of these records, in a ring that was split to `of`. */
export function partitionsOf(losses: readonly DiskLoss[], of: number): Set<number> {
  const found = new Set<number>()
  for (const loss of losses) {
    const parts = of / loss.of
    for (const partition of loss.partitions)
      for (let part = 0; part < parts; part++) found.add(Math.floor(partition * parts + part))
  }
  return found
}

const VERSION = 1
const ID_BYTES = 2 + 32
/** An id, a time, a cause, a flag, two counts and the bits of one partition. */
const LOSS_BYTES = ID_BYTES + 8 + 1 + 1 + 4 + 4 + 1

/** For the disk and for peers. */
export function encodeDiskLosses(losses: readonly DiskLoss[]): Uint8Array {
  const writer = new ByteWriter(256)
  writer.u8(VERSION)
  writer.u32(losses.length)
  for (const { by, atMs, cause, acknowledged, members, of, partitions } of losses) {
    writer.text(by)
    writer.u53(atMs)
    writer.u8(DISK_CAUSES.indexOf(cause))
    writer.u8(acknowledged ? 1 : 0)
    writer.u32(members.length)
    for (const member of members) writer.text(member)
    writer.u32(of)
    const bits = new Uint8Array(Math.ceil(of / 8))
    for (const partition of partitions) bits[partition >> 3]! |= 1 << (partition & 7)
    writer.raw(bits)
  }
  return writer.take()
}

/** Throws WireError for any invalid input. */
export function decodeDiskLosses(bytes: Uint8Array): readonly DiskLoss[] {
  const reader = new ByteReader(bytes)
  if (reader.u8() !== VERSION) throw new WireError('the version of the losses is unknown')
  const losses = Array.from({ length: reader.count(LOSS_BYTES) }, () => {
    const [by, atMs, cause] = [readId(reader), reader.u53(), DISK_CAUSES[reader.u8()]]
    const acknowledged = asFlag(reader.u8())
    const members = Array.from({ length: reader.count(ID_BYTES) }, () => readId(reader))
    const of = reader.u32()
    if (cause === undefined || members.length === 0 || !isPartitionCount(of))
      throw new WireError('a loss lacks its cause, its members or the number of partitions')
    const bits = reader.raw(Math.ceil(of / 8))
    const partitions: number[] = []
    for (let partition = 0; partition < of; partition++)
      if ((bits[partition >> 3]! >> (partition & 7)) & 1) partitions.push(partition)
    if (partitions.length === 0) throw new WireError('a loss names no partition')
    return { by, atMs, cause, acknowledged, members, of, partitions }
  })
  reader.end()
  return losses
}
