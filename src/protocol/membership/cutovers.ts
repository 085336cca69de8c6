/**
 * Lets a scan of many partitions count its quorums while they move. Some partition cuts over all the time then, so the
 * members hardly ever agree on the whole ring. They need only agree on the table. Each reports, for every moving
 * partition that it has held throughout its scan, which list of owners it was reading from when the scan began.
 *
 * Say a partition moves from A B C to A B D, and the asker still reads from the old list (moves.ts):
 *
 * - If one of A, B and C did too, it had not acknowledged the cutover. So all earlier writes have a quorum in the old
 *   list, and each old owner counts that still has the rows.
 * - Those that read from the new list knew it to be complete before they scanned. They count in that list.
 *
 * A and B are a majority in one of the two ways, whatever each has heard. An asker that reads from the new list knows
 * that it is complete, and counts its members even if they have not heard so yet.
 */
import { asBuffer } from '../../common/encoding/bytes.js'
import type { Digest64 } from '../../wire/messages.js'
import { type QuorumChoice, quorumOf } from '../coordinator/quorum.js'
import { sameNodes } from './moves.js'
import { type Ring, sameDigest } from './ring.js'
import { isMoving, type Scope } from './scope.js'

/** A report is a run of [partition u16][level of the list u32]. */
const ENTRY_BYTES = 6
/** In place of a level: the list of the latest table. */
const TARGET = 2 ** 32 - 1
/** Stands in a list for an owner that does not count. */
const NOBODY = ''
const NOTHING = new Uint8Array(0)

type List = readonly string[]

/** The digest for a scan's question. */
export function digestToAsk(ring: Ring): Digest64 {
  return ring.table.members.length > 0 ? ring.table.digest : ring.digest
}

/** False if the asker must learn this ring first. */
export function mayScan(ring: Ring, asked: Digest64): boolean {
  return sameDigest(asked, ring.digest) || sameDigest(asked, digestToAsk(ring))
}

/** A member's report on a scan that began under one ring and ended under another, of the same table. */
export function cutoverReport(self: string, began: Ring, ended: Ring): Uint8Array {
  if (began.moving.size === 0) return NOTHING
  const report = Buffer.allocUnsafe(began.moving.size * ENTRY_BYTES)
  let at = 0
  for (const partition of began.moving.keys()) {
    if (!began.holders[partition]!.includes(self) || !ended.holders[partition]!.includes(self)) continue
    const level = readsTarget(began, partition) ? TARGET : began.levelOfOwners(partition)
    at = report.writeUInt32LE(level, report.writeUInt16LE(partition, at))
  }
  return report.subarray(0, at)
}

export interface Count {
  readonly r: QuorumChoice
  /** By member whose answer is complete. */
  readonly reports: ReadonlyMap<string, Uint8Array>
  /** The owners in a list that count towards R. Default: all. */
  readonly votersOf?: ((owners: List) => List) | undefined
}

/**
 * For each partition of the scope: the list in which R must have answered, with a blank for each answer that does not
 * count. Undefined if those are the scope's own lists.
 */
export function countedOwners(scope: Scope, asked: Digest64, count: Count): List[] | undefined {
  const { ring } = scope
  const { r, reports, votersOf = (owners) => owners } = count
  const isAtRest = !isMoving(scope) && [...reports.values()].every(({ length }) => length === 0)
  if (isAtRest || !sameDigest(asked, ring.table.digest)) return undefined
  const levels = new Map([...reports].map(([member, report]) => [member, decodeReport(report)]))
  return scope.owners.map((owners, index) => {
    const partition = scope.partition ?? index
    const target = ring.table.lists[partition]!
    const levelOf = (member: string) =>
      levels.get(member)?.get(partition) ??
      (levels.has(member) && target.includes(member) ? TARGET : undefined)
    const isNotAhead = (member: string) => (levelOf(member) ?? TARGET) <= ring.levelOfOwners(partition)
    const only = (list: List, counts: (member: string) => boolean) =>
      votersOf(list).map((member) => (counts(member) || !levels.has(member) ? member : NOBODY))
    if (readsTarget(ring, partition))
      return only(owners, (member) => levelOf(member) === TARGET || isNotAhead(member))
    const old = only(owners, (member) => levelOf(member) !== undefined)
    const hasQuorum = old.filter((member) => levels.has(member)).length >= quorumOf(r, old.length)
    return hasQuorum && owners.some(isNotAhead) ? old : only(target, (member) => levelOf(member) === TARGET)
  })
}

function readsTarget({ owners, table }: Ring, partition: number): boolean {
  return sameNodes(owners[partition]!, table.lists[partition]!)
}

function decodeReport(report: Uint8Array): Map<number, number> {
  const [bytes, levels] = [asBuffer(report), new Map<number, number>()]
  for (let at = 0; at + ENTRY_BYTES <= bytes.length; at += ENTRY_BYTES)
    levels.set(bytes.readUInt16LE(at), bytes.readUInt32LE(at + 2))
  return levels
}
