/**
 * A reference implementation of merging moves and computing owner lists, without caches or sharing. The optimised code
 * in src/protocol/membership must give the same results.
 */
import {
  type CurrentOwners,
  listText,
  type Moves,
  type PartitionLists,
  type PendingOwners,
  sameNodes,
  splitMoves,
  type TransferRecord,
  transferOrder,
} from '../../../src/protocol/membership/moves.js'

export function plainMerge(one: Moves, other: Moves): Moves {
  const partitions = Math.max(one.current.length, other.current.length)
  const [a, b] = [splitMoves(one, partitions), splitMoves(other, partitions)]
  const current = a.current.map((one, partition) => later(one, b.current[partition]!))
  const transfers = [...a.transfers, ...b.transfers].sort(transferOrder)
  const merged: TransferRecord[] = []
  for (const record of transfers) {
    const last = merged.at(-1)
    if (last !== undefined && transferOrder(last, record) === 0)
      merged[merged.length - 1] = union(last, record)
    else merged.push(record)
  }
  const left = [...new Set([...a.left, ...b.left])].sort()
  return promote({ current, transfers: merged, left })
}

/** Lists of one level differ only if a directory is an old copy, so any fixed tie-break will do. */
function later(a: CurrentOwners, b: CurrentOwners): CurrentOwners {
  if (a.level !== b.level) return a.level > b.level ? a : b
  return listText(a.list) >= listText(b.list) ? a : b
}

function union(a: TransferRecord, b: TransferRecord): TransferRecord {
  const transferred = new Map([...a.transferred, ...b.transferred])
  return { ...a, transferred, cutoverAcked: new Set([...a.cutoverAcked, ...b.cutoverAcked]) }
}

/** Makes pending lists current once all older owners have acknowledged the cutover, and drops their records. */
function promote({ current: before, transfers, left }: Moves): Moves {
  if (transfers.length === 0) return { current: before, transfers, left }
  const current = [...before]
  const touched = new Set(transfers.flatMap(({ transferred }) => [...transferred.keys()]))
  for (const partition of touched) current[partition] = advanced(partition, current[partition]!, transfers)
  const kept = transfers.map((record) => withoutPromoted(record, current))
  return {
    current,
    transfers: kept.filter(({ transferred, cutoverAcked }) => transferred.size + cutoverAcked.size > 0),
    left,
  }
}

function advanced(
  partition: number,
  from: CurrentOwners,
  transfers: readonly TransferRecord[],
): CurrentOwners {
  let current = from
  for (;;) {
    const pending = pendingOf(partition, current.level, transfers)
    const next = pending.find((candidate, index) => {
      const older = olderOwners(current.list, pending, index)
      const isComplete = allRecorded('transferred', partition, candidate, older, transfers)
      return isComplete && allRecorded('cutoverAcked', partition, candidate, older, transfers)
    })
    if (next === undefined) return current
    current = { level: next.level, list: next.list }
  }
}

function withoutPromoted(record: TransferRecord, current: readonly CurrentOwners[]): TransferRecord {
  const isOpen = (partition: number) => record.level > current[partition]!.level
  const transferred = new Map([...record.transferred].filter(([partition]) => isOpen(partition)))
  return { ...record, transferred, cutoverAcked: new Set([...record.cutoverAcked].filter(isOpen)) }
}

/** The partition's pending lists that have a record and a level higher than `above`. */
function pendingOf(partition: number, above: number, transfers: readonly TransferRecord[]): PendingOwners[] {
  const pending: PendingOwners[] = []
  for (const { level, table, gone, transferred } of transfers) {
    const list = transferred.get(partition)
    if (list === undefined || level <= above) continue
    const last = pending.at(-1)
    if (last?.level !== level || last.table !== table) pending.push({ level, table, gone, list })
  }
  return pending
}

function olderOwners(current: readonly string[], pending: readonly PendingOwners[], index: number): string[] {
  const nodes = new Set(current)
  for (const { list } of pending.slice(0, index)) for (const node of list) nodes.add(node)
  return [...nodes]
}

/** True if all `older` owners, except those removed under the candidate's table, have recorded this step. */
function allRecorded(
  what: 'transferred' | 'cutoverAcked',
  partition: number,
  candidate: PendingOwners,
  older: readonly string[],
  transfers: readonly TransferRecord[],
): boolean {
  return older.every(
    (node) =>
      candidate.gone.includes(node) || recordOf(node, candidate, transfers)?.[what].has(partition) === true,
  )
}

function recordOf(
  by: string,
  { level, table }: PendingOwners,
  transfers: readonly TransferRecord[],
): TransferRecord | undefined {
  return transfers.find((one) => one.by === by && one.level === level && one.table === table)
}

export function plainLists(
  partition: number,
  { current, transfers }: Moves,
  target: PendingOwners,
): PartitionLists {
  const { level, list } = current[partition]!
  const pending = pendingOf(partition, level, transfers)
  if (pending.length === 0 && sameNodes(list, target.list)) return { current: list, pending, complete: -1 }
  const last = pending.at(-1)
  if (last?.level !== target.level || last.table !== target.table) pending.push(target)
  const complete = pending.findLastIndex((candidate, index) =>
    allRecorded('transferred', partition, candidate, olderOwners(list, pending, index), transfers),
  )
  return { current: list, pending, complete }
}
