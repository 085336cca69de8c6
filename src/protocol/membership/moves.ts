/**
 * Partitions on their way from one list of owners to another (docs/correctness.md, Rebalancing). What is recorded of it is a set of facts that only grows, so it is merged like
 * the rest of the state.
 *
 * Of each partition the state knows the list that was *settled* last. A change gives it another list, under a table of its own: a *version*.
 *
 *     settled list          ── everything is read here ──┐
 *     version 1, version 2  …                            ├─ every write is tallied in each of them
 *     the present table's list (the target)             ─┘
 *
 *   - *handed*: a node that belongs to an older list has recorded that all rows it held when it adopted the version's table are at every node of the version's
 *     list. When all of them have (but those removed), the version is *complete*: it is read from now on, and not the older lists any more.
 *   - *released*: a node of an older list has recorded that it has adopted this completeness, and so answers no read of an older list any more. When
 *     all have, the version is settled: nobody counts the older lists any longer.
 *
 * A fact belongs to one table, named by level and digest; versions of one partition that became complete lie in a chain of ever higher levels.
 */

/** The list of a partition that all older ones have given way to. */
export interface CurrentOwners {
  /** The level of the table that it comes from. */
  readonly level: number
  readonly list: readonly string[]
}

/** What one node has recorded under one table. */
export interface TransferRecord {
  readonly by: string
  readonly level: number
  /** The table's name, 16 hex digits. */
  readonly table: string
  /** Members removed under that table, sorted: nobody waits for them. */
  readonly gone: readonly string[]
  /** Partitions whose rows it has handed over, and to whom: the list under that table. */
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

/** All lists of one partition that count, from the oldest on. */
export interface PartitionLists {
  readonly current: readonly string[]
  /** By level; the last one is the target. Empty: the settled list is the target. */
  readonly pending: readonly PendingOwners[]
  /** The newest that is complete: an index in `pending`; -1 = the settled list. */
  readonly complete: number
}

export function transferOrder(a: TransferRecord, b: TransferRecord): number {
  return a.level - b.level || order(a.table, b.table) || order(a.by, b.by)
}

function order(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0
}

const texts = new WeakMap<readonly string[], string>()

/** A list as one text. */
export function listText(list: readonly string[]): string {
  const known = texts.get(list)
  if (known !== undefined) return known
  const text = list.join()
  texts.set(list, text)
  return text
}

export function sameList(a: readonly string[], b: readonly string[]): boolean {
  return a === b || listText(a) === listText(b)
}

export function sameNodes(a: readonly string[], b: readonly string[]): boolean {
  return a === b || (a.length === b.length && a.every((node) => b.includes(node)))
}

/**
 * The same where every partition has become several: what was true of one is true of each that has its place. It makes no difference whether moves are
 * split first and then merged, or the other way round, since nothing that is said of one partition depends on another.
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
 * Commutative, associative, idempotent on all that nodes record. One of them may have heard of a split of which the other has not.
 *
 * Nearly all of what is merged is known on both sides. What is not changed by it stays the same object, so that whoever has worked it out (its bytes, the lists in
 * force) need not do so again: states are merged while requests wait.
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

/** `a` itself where nothing in `b` is later. */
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

/** Of equal level there is one list only, unless a directory is an old copy: then any fixed choice will do. The first where they say the same. */
function later(a: CurrentOwners, b: CurrentOwners): CurrentOwners {
  if (a.level !== b.level) return a.level > b.level ? a : b
  return a.list === b.list || listText(a.list) >= listText(b.list) ? a : b
}

/** `a` itself where `b` adds nothing. */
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

/** What is in both once; `a`, or a part of it, itself where `b` adds nothing. */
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

/** Those in which nothing is left to settle. */
const fullyPromoted = new WeakSet<Moves>()

/** Versions that everybody concerned has released become the settled ones, and what was recorded up to them is forgotten. */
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

/** `current` itself where nothing has advanced. */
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

/** Is there a version which the nodes of the settled list, of whom every version waits, have released? */
function mayAdvance(partition: number, { list }: CurrentOwners, recorded: RecordIndex): boolean {
  for (const { by, gone } of recorded.tables)
    if (list.every((node) => gone.has(node) || by.get(node)?.cutoverAcked.has(partition) === true))
      return true
  return false
}

/** Itself where nothing of it is settled. */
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

/** With what `by` records now under the table of `target`. */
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

/** What follows for one partition from what is recorded of moves: which lists count, which of them is read, and what a node has still to do (moves.ts). */

/** What was recorded under one table. */
interface TableRecords {
  readonly level: number
  readonly table: string
  readonly by: ReadonlyMap<string, TransferRecord>
  /** Whom anybody knew to be removed under it. */
  readonly gone: ReadonlySet<string>
}

/** The same facts, found by table and node. */
interface RecordIndex {
  readonly transfers: readonly TransferRecord[]
  readonly tables: readonly TableRecords[]
  /** Of which anybody has handed over anything. */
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

/** Most partitions share their lists with others: each is made once. */
function internPending(record: TransferRecord, list: readonly string[]): PendingOwners {
  const known = pendingByRecord.get(record) ?? new Map<string, PendingOwners>()
  pendingByRecord.set(record, known)
  const text = listText(list)
  const { level, table, gone } = record
  const candidate = known.get(text) ?? { level, table, gone, list }
  known.set(text, candidate)
  return candidate
}

/** Those of which anything was recorded, above this level. */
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

/** Have all of these, but those removed under the version's table, recorded this of the partition? */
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

/** The lists in force; `target` is that of the table that follows from all changes known. */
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

/** Do they say the same? */
export function sameLists(a: PartitionLists, b: PartitionLists): boolean {
  if (a.complete !== b.complete || a.pending.length !== b.pending.length) return false
  if (!sameList(a.current, b.current)) return false
  for (const [i, candidate] of a.pending.entries()) if (!samePending(candidate, b.pending[i]!)) return false
  return true
}

/** Who is gone follows from the table. */
function samePending(a: PendingOwners, b: PendingOwners): boolean {
  return a === b || (a.level === b.level && a.table === b.table && sameList(a.list, b.list))
}

/** What `node` has still to record of a partition: nothing, that it has handed its rows over to the target, or that it has released the older lists. */
export function nextTransferStep(
  node: string,
  partition: number,
  { current, pending: all, complete }: PartitionLists,
  transfers: readonly TransferRecord[],
): 'none' | 'transfer' | 'ackCutover' {
  const target = all.at(-1)
  if (target === undefined || target.gone.includes(node)) return 'none'
  const older = olderOwners(current, all, all.length - 1)
  // Where all who had anything are gone, somebody has to say so.
  const isLeft = older.some((one) => !target.gone.includes(one))
  if (!(isLeft ? older.includes(node) : target.list[0] === node)) return 'none'
  const own = recordsUnder(target, indexRecords(transfers))?.by.get(node)
  if (own?.transferred.has(partition) !== true) return 'transfer'
  if (complete < all.length - 1 || own.cutoverAcked.has(partition)) return 'none'
  return 'ackCutover'
}
