/**
 * The progress of rebalancing (docs/internals/correctness.md, Rebalancing). It is a grow-only set of records, merged like the
 * rest of the membership state.
 *
 * Each partition has *current* owners. A membership change makes a new table, which may give it *pending* owners:
 *
 *     current owners         ── reads start here ──┐
 *     pending list 1, 2 …                          ├─ a write needs a quorum in each list
 *     the latest table's list (the target)        ─┘
 *
 * Each node of an older list records two steps:
 *
 * 1. *Transferred*: every pending owner has all rows that this node held when it adopted their table. When all older
 *    owners, except removed ones, have recorded that, the pending list is *complete* and reads move to it.
 * 2. *Cutover acknowledged*: this node has adopted that the list is complete, and answers no more reads for older
 *    lists. When all have recorded that, the pending list becomes current and the older lists are dropped.
 *
 * A record belongs to one table, named by level and digest. The complete lists of a partition form a chain of rising
 * levels.
 */

/** The owners of a partition since its last finished cutover. */
export interface CurrentOwners {
  /** The level of the table that it comes from. */
  readonly level: number
  readonly list: readonly string[]
}

/** One node's progress under one table. */
export interface TransferRecord {
  readonly by: string
  readonly level: number
  /** The table's name, 16 hex digits. */
  readonly table: string
  /** Members removed under that table, sorted. Moves do not wait for them. */
  readonly gone: readonly string[]
  /** The partitions that the node has transferred, each with its owners under that table. */
  readonly transferred: ReadonlyMap<number, readonly string[]>
  readonly cutoverAcked: ReadonlySet<number>
}

export interface Moves {
  /** By partition. */
  readonly current: readonly CurrentOwners[]
  /** Sorted by transferOrder. */
  readonly transfers: readonly TransferRecord[]
  /** Members that left and hold nothing any more, sorted. */
  readonly left: readonly string[]
}

/** A list of owners under one table. */
export interface PendingOwners {
  readonly level: number
  readonly table: string
  readonly gone: readonly string[]
  readonly list: readonly string[]
}

/** The current and pending owners of one partition. */
export interface PartitionLists {
  readonly current: readonly string[]
  /** Sorted by level; the last is the target. Empty if the partition is not moving. */
  readonly pending: readonly PendingOwners[]
  /** The index in `pending` of the newest complete list, or -1 for the current owners. */
  readonly complete: number
}

export function transferOrder(a: TransferRecord, b: TransferRecord): number {
  return a.level - b.level || textOrder(a.table, b.table) || textOrder(a.by, b.by)
}

export function textOrder(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0
}

const texts = new WeakMap<readonly string[], string>()

/** A list as a string, for map keys and comparisons. */
export function listText(list: readonly string[]): string {
  return texts.getOrInsertComputed(list, () => list.join())
}

export function sameList(a: readonly string[], b: readonly string[]): boolean {
  return a === b || listText(a) === listText(b)
}

export function sameNodes(a: readonly string[], b: readonly string[]): boolean {
  return a === b || (a.length === b.length && a.every((node) => b.includes(node)))
}

/**
 * The moves after a split: each new partition inherits the progress of its parent. Splitting commutes with merging,
 * because partitions are independent of each other.
 */
export function splitMoves(moves: Moves, partitions: number): Moves {
  const parts = partitions / moves.current.length
  if (parts === 1) return moves
  const partsOf = (partition: number) => Array.from({ length: parts }, (_, part) => partition * parts + part)
  return {
    current: moves.current.flatMap((one) => Array.from({ length: parts }, () => one)),
    transfers: moves.transfers.map((record) => ({
      ...record,
      transferred: new Map(
        [...record.transferred].flatMap(([partition, list]) =>
          partsOf(partition).map((part) => [part, list] as const),
        ),
      ),
      cutoverAcked: new Set([...record.cutoverAcked].flatMap(partsOf)),
    })),
    left: moves.left,
  }
}

/**
 * Commutative, associative and idempotent for all that nodes record. One side may know of a split that the other does
 * not.
 *
 * Most of the input is known on both sides. Unchanged parts stay the same objects, so that cached encodings and owner
 * lists stay valid. That matters because requests wait during a merge.
 */
export function mergeMoves(one: Moves, other: Moves): Moves {
  const partitions = Math.max(one.current.length, other.current.length)
  const [a, b] = [splitMoves(one, partitions), splitMoves(other, partitions)]
  const current = laterOfEach(a.current, b.current)
  const transfers = mergeTransfers(a.transfers, b.transfers)
  const left = mergeLeft(a.left, b.left)
  const isOld = current === a.current && transfers === a.transfers && left === a.left
  return isOld && fullyPromoted.has(a) ? a : promote({ current, transfers, left })
}

/** Returns `a` itself if nothing in `b` is later. */
function laterOfEach(a: readonly CurrentOwners[], b: readonly CurrentOwners[]): readonly CurrentOwners[] {
  if (a === b) return a
  let isNew = false
  const latest = a.map((one, partition) => {
    const last = later(one, b[partition]!)
    isNew ||= last !== one
    return last
  })
  return isNew ? latest : a
}

/** Lists of one level differ only if a directory is an old copy, so any fixed tie-break will do. `a` if equal. */
function later(a: CurrentOwners, b: CurrentOwners): CurrentOwners {
  if (a.level !== b.level) return a.level > b.level ? a : b
  return a.list === b.list || listText(a.list) >= listText(b.list) ? a : b
}

/** Returns `a` itself if `b` adds nothing. */
function mergeTransfers(
  a: readonly TransferRecord[],
  b: readonly TransferRecord[],
): readonly TransferRecord[] {
  if (a === b || b.length === 0) return a
  const merged: TransferRecord[] = []
  let [i, j, isNew] = [0, 0, false]
  while (i < a.length || j < b.length) {
    const [mine, theirs] = [a[i], b[j]]
    const turn = mine === undefined ? 1 : theirs === undefined ? -1 : transferOrder(mine, theirs)
    const next = turn < 0 ? mine! : turn > 0 ? theirs! : union(mine!, theirs!)
    merged.push(next)
    isNew ||= next !== mine
    if (turn <= 0) i++
    if (turn >= 0) j++
  }
  return isNew ? merged : a
}

/** Reuses `a`, or its parts, where `b` adds nothing. */
function union(a: TransferRecord, b: TransferRecord): TransferRecord {
  if (a === b) return a
  const transferred = mergeTransferred(a.transferred, b.transferred)
  const cutoverAcked = mergeCutoverAcked(a.cutoverAcked, b.cutoverAcked)
  return transferred === a.transferred && cutoverAcked === a.cutoverAcked
    ? a
    : { ...a, transferred, cutoverAcked }
}

function mergeTransferred(
  a: TransferRecord['transferred'],
  b: TransferRecord['transferred'],
): TransferRecord['transferred'] {
  if (a === b) return a
  let merged: Map<number, readonly string[]> | undefined
  for (const [partition, list] of b) {
    const known = a.get(partition)
    if (known !== undefined && sameList(known, list)) continue
    merged ??= new Map(a)
    merged.set(partition, list)
  }
  return merged ?? a
}

function mergeCutoverAcked(
  a: TransferRecord['cutoverAcked'],
  b: TransferRecord['cutoverAcked'],
): TransferRecord['cutoverAcked'] {
  if (a === b) return a
  let merged: Set<number> | undefined
  for (const partition of b) {
    if (a.has(partition)) continue
    merged ??= new Set(a)
    merged.add(partition)
  }
  return merged ?? a
}

function mergeLeft(a: readonly string[], b: readonly string[]): readonly string[] {
  const all = [...new Set([...a, ...b])].sort()
  return sameList(all, a) ? a : all
}

/** The results of `promote`, which need no second pass. */
const fullyPromoted = new WeakSet<Moves>()

/** Makes pending lists current once all older owners have acknowledged the cutover, and drops their records. */
function promote({ current: before, transfers, left }: Moves): Moves {
  const current = advancedAll(before, transfers)
  const kept = transfers
    .map((record) => withoutPromoted(record, current))
    .filter(({ transferred, cutoverAcked }) => transferred.size + cutoverAcked.size > 0)
  const isSame = kept.length === transfers.length && kept.every((record, i) => record === transfers[i])
  const result = { current, transfers: isSame ? transfers : kept, left }
  fullyPromoted.add(result)
  return result
}

/** Returns `current` itself if no list is promoted. */
function advancedAll(
  current: readonly CurrentOwners[],
  transfers: readonly TransferRecord[],
): readonly CurrentOwners[] {
  if (transfers.length === 0) return current
  const recorded = indexRecords(transfers)
  let advanced: CurrentOwners[] | undefined
  for (const partition of recorded.partitions) {
    const now = advancedOf(partition, current[partition]!, recorded)
    if (now === current[partition]) continue
    advanced ??= [...current]
    advanced[partition] = now
  }
  return advanced ?? current
}

function advancedOf(partition: number, from: CurrentOwners, recorded: RecordIndex): CurrentOwners {
  let current = from
  while (mayAdvance(partition, current, recorded)) {
    const pending = pendingOf(partition, current.level, recorded)
    const next = pending.find((candidate, index) => {
      const older = olderOwners(current.list, pending, index)
      const isComplete = allRecorded('transferred', partition, candidate, older, recorded)
      return isComplete && allRecorded('cutoverAcked', partition, candidate, older, recorded)
    })
    if (next === undefined) return current
    current = { level: next.level, list: next.list }
  }
  return current
}

/** A quick precondition: all current owners have acknowledged a cutover under some table. */
function mayAdvance(partition: number, { list }: CurrentOwners, recorded: RecordIndex): boolean {
  for (const { by, gone } of recorded.tables)
    if (list.every((node) => gone.has(node) || by.get(node)?.cutoverAcked.has(partition) === true))
      return true
  return false
}

/** Returns `record` itself if none of its partitions was promoted. */
function withoutPromoted(record: TransferRecord, current: readonly CurrentOwners[]): TransferRecord {
  const { level, transferred, cutoverAcked } = record
  let isPromoted = false
  for (const partition of transferred.keys()) isPromoted ||= level <= current[partition]!.level
  for (const partition of cutoverAcked) isPromoted ||= level <= current[partition]!.level
  if (!isPromoted) return record
  const isOpen = (partition: number) => level > current[partition]!.level
  return {
    ...record,
    transferred: new Map([...transferred].filter(([partition]) => isOpen(partition))),
    cutoverAcked: new Set([...cutoverAcked].filter(isOpen)),
  }
}

/** Adds the progress of node `by` under one table. */
export function withTransferRecord(
  moves: Moves,
  by: string,
  { level, table, gone }: Omit<PendingOwners, 'list'>,
  transferred: ReadonlyMap<number, readonly string[]>,
  cutoverAcked: ReadonlySet<number>,
): Moves {
  const record = { by, level, table, gone, transferred, cutoverAcked }
  return mergeMoves(moves, { ...moves, transfers: [record] })
}

/** The transfer records of one table. */
interface TableRecords {
  readonly level: number
  readonly table: string
  readonly by: ReadonlyMap<string, TransferRecord>
  /** The members that any of the records lists as removed. */
  readonly gone: ReadonlySet<string>
}

/** Transfer records, indexed by table and node. */
interface RecordIndex {
  readonly transfers: readonly TransferRecord[]
  readonly tables: readonly TableRecords[]
  /** The partitions that any node has transferred. */
  readonly partitions: ReadonlySet<number>
}

const records = new WeakMap<readonly TransferRecord[], RecordIndex>()

export function indexRecords(transfers: readonly TransferRecord[]): RecordIndex {
  const known = records.get(transfers)
  if (known !== undefined) return known
  const tables: { level: number; table: string; by: Map<string, TransferRecord>; gone: Set<string> }[] = []
  const partitions = new Set<number>()
  for (const record of transfers) {
    const { level, table, by, gone, transferred } = record
    let last = tables.at(-1)
    if (last?.level !== level || last.table !== table) {
      last = { level, table, by: new Map(), gone: new Set() }
      tables.push(last)
    }
    last.by.set(by, record)
    for (const node of gone) last.gone.add(node)
    for (const partition of transferred.keys()) partitions.add(partition)
  }
  const found = { transfers, tables, partitions }
  records.set(transfers, found)
  return found
}

const pendingByRecord = new WeakMap<TransferRecord, Map<string, PendingOwners>>()

/** Most partitions share their lists, so each object is made only once. */
function internPending(record: TransferRecord, list: readonly string[]): PendingOwners {
  const known = pendingByRecord.getOrInsertComputed(record, () => new Map())
  const { level, table, gone } = record
  return known.getOrInsert(listText(list), { level, table, gone, list })
}

/** The partition's pending lists that have a record and a level higher than `above`. */
function pendingOf(partition: number, above: number, { tables }: RecordIndex): PendingOwners[] {
  const found: PendingOwners[] = []
  for (const { level, by } of tables) {
    if (level <= above) continue
    for (const record of by.values()) {
      const list = record.transferred.get(partition)
      if (list === undefined) continue
      found.push(internPending(record, list))
      break
    }
  }
  return found
}

function olderOwners(
  current: readonly string[],
  all: readonly PendingOwners[],
  index: number,
): readonly string[] {
  if (index === 0) return current
  const nodes = new Set(current)
  for (const { list } of all.slice(0, index)) for (const node of list) nodes.add(node)
  return [...nodes]
}

/** True if all `older` owners, except those removed under the candidate's table, have recorded this step. */
function allRecorded(
  what: 'transferred' | 'cutoverAcked',
  partition: number,
  candidate: PendingOwners,
  older: readonly string[],
  recorded: RecordIndex,
): boolean {
  const by = recordsUnder(candidate, recorded)?.by
  for (const node of older)
    if (!candidate.gone.includes(node) && by?.get(node)?.[what].has(partition) !== true) return false
  return true
}

function recordsUnder({ level, table }: PendingOwners, { tables }: RecordIndex): TableRecords | undefined {
  return tables.find((one) => one.level === level && one.table === table)
}

/** The current and pending owners of a partition. `target` is its list in the latest table. */
export function listsOf(
  partition: number,
  { current, transfers }: Moves,
  target: PendingOwners,
): PartitionLists {
  const { level, list } = current[partition]!
  const recorded = indexRecords(transfers)
  const found = recorded.partitions.has(partition) ? pendingOf(partition, level, recorded) : []
  if (found.length === 0 && sameNodes(list, target.list))
    return { current: list, pending: found, complete: -1 }
  const last = found.at(-1)
  if (last?.level !== target.level || last.table !== target.table) found.push(target)
  const complete = found.findLastIndex((candidate, index) =>
    allRecorded('transferred', partition, candidate, olderOwners(list, found, index), recorded),
  )
  return { current: list, pending: found, complete }
}

export function sameLists(a: PartitionLists, b: PartitionLists): boolean {
  if (a.complete !== b.complete || a.pending.length !== b.pending.length) return false
  if (!sameList(a.current, b.current)) return false
  for (const [i, candidate] of a.pending.entries()) if (!samePending(candidate, b.pending[i]!)) return false
  return true
}

/** `gone` follows from the table and needs no comparison. */
function samePending(a: PendingOwners, b: PendingOwners): boolean {
  return a === b || (a.level === b.level && a.table === b.table && sameList(a.list, b.list))
}

/** The step that `node` has to record next for a partition. */
export function nextTransferStep(
  node: string,
  partition: number,
  { current, pending: all, complete }: PartitionLists,
  transfers: readonly TransferRecord[],
): 'none' | 'transfer' | 'ackCutover' {
  const target = all.at(-1)
  if (target === undefined || target.gone.includes(node)) return 'none'
  const older = olderOwners(current, all, all.length - 1)
  // If all older owners are gone, the first new owner records the steps instead.
  const isLeft = older.some((one) => !target.gone.includes(one))
  if (!(isLeft ? older.includes(node) : target.list[0] === node)) return 'none'
  const own = recordsUnder(target, indexRecords(transfers))?.by.get(node)
  if (own?.transferred.has(partition) !== true) return 'transfer'
  if (complete < all.length - 1 || own.cutoverAcked.has(partition)) return 'none'
  return 'ackCutover'
}
