/**
 * Scans that read verified blocks only (repair/tables.ts), and verify little more than they read.
 *
 * The binding gives an iterator no bound: it steps over deleted rows until it meets a live one, however far beyond its
 * range that is. So while tables are untrusted, a scan first looks for a *stop*: a live key a little ahead. It takes
 * candidates from the tables and tries them with point reads, which RocksDB verifies.
 *
 *     keys       from ········· deleted ···· stop ···················· to
 *     verified   [ in every table, and one more block on each side ]
 *
 * The iterator ends at the stop. If the page is not full by then, the scan begins again with a stop twice as far. A
 * reverse scan needs a second stop above its range, because it begins with a forward seek.
 *
 * Once all tables are trusted, a scan still verifies its range, since a disk may go bad at any time. But it takes any key
 * for a stop, and relies on the scrub for deleted rows beyond it.
 *
 * The tail of the keys is trusted much sooner. A forward scan that begins there never leaves it. A reverse one could,
 * so the first key of the tail, its *floor*, must be live.
 */

import { type ScanRange, type ScanResult, TAIL_KEY } from '../../../ports/engine.js'
import type { RocksdbTables } from './repair/tables.js'
import type { Table } from './room.js'

/** An iterator. It has its snapshot and its tables from its creation, and reads nothing before `read`. */
export interface Cursor {
  read(): Promise<ScanResult>
  end(): Promise<void>
}

export interface ScanDeps {
  readonly verified: RocksdbTables
  tables(): readonly Table[]
  cursor(range: ScanRange): Cursor
  /** Tells which keys have a row at the moment of the call. None has if the read fails. */
  areLive(keys: readonly Buffer[]): Promise<readonly boolean[]>
}

/** 1 is towards greater keys. */
type Direction = 1 | -1

/** A key up to which a scan may go next, and the table in which it lies. */
interface Edge {
  readonly table: Table
  readonly key: Buffer
}

const BLOCK_BYTES = 4096
/** About what a row of a quick scan takes in a table. */
const ENTRY_BYTES = 48
/** The keys of one table that are tried at a time. */
const CANDIDATES = 8

export async function scanVerified(deps: ScanDeps, range: ScanRange): Promise<ScanResult> {
  const { verified } = deps
  const areAllTrusted = await verified.areTrusted(deps.tables())
  const isInTail = verified.isTailTrusted && Buffer.compare(range.from, TAIL_KEY) >= 0
  const isTrusted = areAllTrusted || (isInTail && !range.reverse)
  const floor = isInTail && !isTrusted ? await floorBelow(deps, range.from) : undefined
  if (floor !== undefined)
    for await (const cut of cutsOf(deps, range, edgesFrom)) {
      const result = await readBetween(deps, cut, { low: cut.from, high: cut.to, stops: [floor] })
      verified.floor = result && floor
      if (result === undefined) break
      if (isPage(cut, result)) return result
    }
  for (const cuts = cutsOf(deps, range, isTrusted ? edgesFrom : stopsFrom); ;) {
    const { value: cut } = await cuts.next()
    const result = isTrusted
      ? await readTrusted(deps, cut)
      : await readBetween(deps, cut, await spanOf(deps, cut))
    if (result !== undefined && isPage(cut, result)) return result
  }
}

/** The part of a range before a stop. */
interface Cut extends ScanRange {
  readonly stop: Buffer | undefined
  readonly isWhole: boolean
}

/** Yields ever larger parts of the range. */
async function* cutsOf(deps: ScanDeps, range: ScanRange, find: typeof stopsFrom): AsyncGenerator<Cut, never> {
  const { from, to, reverse, maxBytes, maxRows, quick } = range
  const reach = 2 * Math.min(maxBytes, (maxRows + 1) * (quick ? ENTRY_BYTES : BLOCK_BYTES))
  for (const stops = reverse ? find(deps, -1, to, from, reach) : find(deps, 1, from, to, reach); ;) {
    const { value: stop } = await stops.next()
    const cut = shortened(range, stop)
    yield { ...cut, stop, isWhole: cut === range }
  }
}

function isPage({ isWhole }: Cut, { done }: ScanResult): boolean {
  return isWhole || !done
}

/** Undefined if no live key of the tail is known to lie below `key`. */
async function floorBelow(deps: ScanDeps, key: Uint8Array): Promise<Buffer | undefined> {
  const { floor } = deps.verified
  if (floor !== undefined && floor.compare(key) < 0) return floor
  const [first] = (await scanVerified(deps, { from: TAIL_KEY, to: key, maxRows: 1, maxBytes: 1 })).rows
  return first && Buffer.from(first.key)
}

/** A table that appears during the check has just been written. */
async function readTrusted(deps: ScanDeps, range: ScanRange): Promise<ScanResult> {
  const { from, to } = range
  const tables = runsOf(deps.tables()).flatMap((run) => {
    const first = run.findLastIndex(({ firstKey }) => firstKey.compare(from) < 0)
    const last = to === undefined ? -1 : run.findIndex(({ lastKey }) => lastKey.compare(to) > 0)
    return run.slice(Math.max(0, first), last < 0 ? run.length : Math.max(first, last) + 1)
  })
  for (const table of tables) await deps.verified.checkBlocks(table, from, to)
  const cursor = deps.cursor(range)
  return cursor.read().finally(() => cursor.end())
}

/** The part of the range before the stop. */
function shortened(range: ScanRange, stop: Buffer | undefined): ScanRange {
  if (stop === undefined) return range
  if (range.reverse)
    return stop.compare(range.from) < 0 ? range : { ...range, from: Buffer.concat([stop, Buffer.of(0)]) }
  return range.to !== undefined && stop.compare(range.to) >= 0 ? range : { ...range, to: stop }
}

/** The keys to verify. An iterator reads nothing untrusted beyond them, provided that `stops` are live. */
interface Span {
  readonly low: Uint8Array
  /** Undefined is the end. */
  readonly high: Uint8Array | undefined
  readonly stops: readonly Buffer[]
}

async function spanOf(deps: ScanDeps, { from, to, reverse, stop }: Cut): Promise<Span> {
  const above = reverse && to !== undefined ? await stopsFrom(deps, 1, to, undefined, 1).next() : undefined
  const [low, high] = reverse ? [stop, above?.value] : [undefined, stop]
  return { low: reverse ? (low ?? Buffer.alloc(0)) : from, high, stops: [low ?? [], high ?? []].flat() }
}

/** Undefined if the tables have changed, or a stop was deleted. */
async function readBetween(deps: ScanDeps, range: ScanRange, span: Span): Promise<ScanResult | undefined> {
  const tables = deps.tables()
  // The three snapshots are taken in one turn. A key that is live in the outer two is live in the iterator's.
  const before = deps.areLive(span.stops)
  const cursor = deps.cursor(range)
  const after = deps.areLive(span.stops)
  try {
    const isSame = deps.tables() === tables
    const live = (await Promise.all([before, after])).flat()
    if (!isSame || live.includes(false)) return undefined
    for (const table of touched(tables, span)) await deps.verified.checkBlocks(table, span.low, span.high)
    return await cursor.read()
  } finally {
    await cursor.end()
  }
}

/** Each table of level 0, and each deeper level, is a run of keys in which an iterator keeps a position. */
function runsOf(tables: readonly Table[]): Table[][] {
  const runs: Table[][] = []
  for (const table of tables) {
    const run = runs.at(-1)
    if (table.level > 0 && run !== undefined && run[0]!.level === table.level) run.push(table)
    else runs.push([table])
  }
  return runs
}

/** The tables that overlap the span, and in each run their neighbours. */
function touched(tables: readonly Table[], { low, high }: Span): Table[] {
  return runsOf(tables).flatMap((run) => {
    const before = run.findLastIndex(({ lastKey }) => lastKey.compare(low) < 0)
    const after = high === undefined ? -1 : run.findIndex(({ firstKey }) => firstKey.compare(high) > 0)
    return run.slice(Math.max(0, before), after < 0 ? run.length : after + 1)
  })
}

/**
 * Yields live keys beyond `start`, the first about `reach` bytes of a run away, and each further one twice as far
 * again. It slows down once at `end`, to find a key just beyond it. An undefined `start` is the end of the keys.
 */
async function* stopsFrom(
  deps: ScanDeps,
  direction: Direction,
  start: Uint8Array | undefined,
  end: Uint8Array | undefined,
  reach: number,
): AsyncGenerator<Buffer, undefined> {
  const isBeyond = beyond(direction)
  for (let at = start; ; reach *= 2) {
    // The densest run has the most candidates.
    const densest = await nearestEdge(deps, direction, at, reach)
    if (end !== undefined && isBeyond(end, at) && (densest === undefined || isBeyond(densest.key, end))) {
      ;[at, reach] = [end, BLOCK_BYTES / 2]
      continue
    }
    if (densest === undefined) return undefined
    const edge = densest.key
    const around = deps
      .tables()
      .filter((one) => one.firstKey.compare(edge) <= 0 && one.lastKey.compare(edge) >= 0)
    for (const table of new Set([densest.table, ...around])) {
      const near = (await keysNear(deps, table, direction, edge)).filter((key) => !isBeyond(key, edge))
      const candidates = near.filter((key) => isBeyond(key, at)).slice(0, CANDIDATES)
      // Each costs a read of the disk, and the first is nearly always live.
      const stop =
        (await firstLive(deps, candidates.slice(0, 1))) ?? (await firstLive(deps, candidates.slice(1)))
      if (stop === undefined) continue
      yield stop
      break
    }
    if (isBeyond(edge, at)) at = edge
  }
}

async function firstLive(deps: ScanDeps, keys: readonly Buffer[]): Promise<Buffer | undefined> {
  return keys[(await deps.areLive(keys)).indexOf(true)]
}

/** Like `stopsFrom`, but the keys need not be live, and none lies beyond `end`. */
async function* edgesFrom(
  deps: ScanDeps,
  direction: Direction,
  start: Uint8Array | undefined,
  end: Uint8Array | undefined,
  reach: number,
): AsyncGenerator<Buffer, undefined> {
  const isBeyond = beyond(direction)
  for (let at = start; ; reach *= 2) {
    const edge = (await nearestEdge(deps, direction, at, reach))?.key
    if (edge === undefined || (end !== undefined && isBeyond(edge, end))) return undefined
    if (!isBeyond(edge, at)) continue
    yield edge
    at = edge
  }
}

function beyond(direction: Direction): (key: Uint8Array, other: Uint8Array | undefined) => boolean {
  return (key, other) => other === undefined || direction * Buffer.compare(key, other) > 0
}

/** The edge of the densest run, which sets the pace. */
async function nearestEdge(
  deps: ScanDeps,
  direction: Direction,
  at: Uint8Array | undefined,
  reach: number,
): Promise<Edge | undefined> {
  const isBeyond = beyond(direction)
  const edges: Edge[] = []
  for (const run of runsOf(deps.tables())) {
    const ahead =
      direction > 0
        ? run.filter(({ lastKey }) => isBeyond(lastKey, at))
        : run.filter(({ firstKey }) => isBeyond(firstKey, at)).reverse()
    const edge = ahead.length > 0 ? await edgeOf(deps, ahead, direction, at, reach) : undefined
    if (edge !== undefined) edges.push(edge)
  }
  return edges.sort((one, other) => direction * one.key.compare(other.key))[0]
}

/**
 * A key that lies at least one block and about `reach` bytes beyond `key` in a run, and its table. `tables` are those
 * of the run that have keys beyond `key`, the nearest first. There is no such key if the run ends sooner.
 */
async function edgeOf(
  { verified }: ScanDeps,
  tables: readonly Table[],
  direction: Direction,
  key: Uint8Array | undefined,
  reach: number,
): Promise<Edge | undefined> {
  let [table, passedBytes] = [tables[0]!, 0]
  // Whole tables are skipped by their size. A stop in each would make a long scan begin again for each.
  for (const next of tables.slice(1)) {
    if (passedBytes + table.bytes > reach) break
    passedBytes += table.bytes
    table = next
  }
  const inside = await verified.withBlocks(table, (blocks) => {
    const from = blocks.find(key ?? table.lastKey)
    const there = blocks.away(from, direction * (reach - passedBytes)) - (direction > 0 ? 0 : 2)
    return there >= 0 && there < blocks.count - 1 ? blocks.separator(there) : undefined
  })
  if (inside === undefined && table === tables.at(-1)) return undefined
  return { table, key: inside ?? (direction > 0 ? table.lastKey : table.firstKey) }
}

/** The keys of the two blocks that a scan passes last on its way to `edge`, the furthest first. */
async function keysNear(
  { verified }: ScanDeps,
  table: Table,
  direction: Direction,
  edge: Buffer,
): Promise<Buffer[]> {
  const keys = await verified.withBlocks(table, async (blocks) => {
    const at = blocks.find(edge)
    return direction > 0 ? (await blocks.keys(at - 1, at)).reverse() : blocks.keys(at, at + 1)
  })
  return keys ?? []
}
