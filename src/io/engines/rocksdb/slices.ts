/**
 * What the compaction of a range rewrites, and ranges for which that is little.
 *
 * RocksDB pushes a range down level by level. It takes whole tables, and with each all tables that it overlaps in the
 * next level. Its own limit counts only the upper level:
 *
 *     range               [--]
 *     level 1      [---------------][---------------]
 *     level 2      [---][---][---][---][---][---][---]      four tables are rewritten
 */

export interface Table {
  readonly number: number
  readonly bytes: number
  /** Tables of one level do not overlap, except in level 0. */
  readonly level: number
  readonly firstKey: Buffer
  readonly lastKey: Buffer
  /** Of its oldest and newest entry. RocksDB numbers all writes, and resets the numbers to 0 in the last level. */
  readonly firstSequence: number
  readonly lastSequence: number
}

/** Both keys are included. */
export type Span = Pick<Table, 'firstKey' | 'lastKey'>

export const ALL_KEYS: Span = { firstKey: Buffer.of(0), lastKey: Buffer.of(255) }

export function overlaps(one: Span, other: Span): boolean {
  return one.firstKey.compare(other.lastKey) <= 0 && one.lastKey.compare(other.firstKey) >= 0
}

export function bytesOf(tables: readonly Table[]): number {
  return tables.reduce((sum, { bytes }) => sum + bytes, 0)
}

/** Estimates the most that is written before old tables are deleted. Dead rows count as if they were copied. */
export function rewrittenBytes(tables: readonly Table[], memtableBytes: number, range: Span): number {
  const inLevel = (wanted: number) => tables.filter(({ level }) => level === wanted)
  const bottom = Math.max(1, ...tables.filter((table) => overlaps(table, range)).map(({ level }) => level))
  // Row keys are hashes, so a memtable and the tables of level 0 span them all.
  let [span, pushed, most] = [ALL_KEYS, memtableBytes + bytesOf(inLevel(0)), 0]
  for (let level = 1; level <= bottom; level++) {
    const merged = inLevel(level).filter((table) => overlaps(table, span))
    most = Math.max(most, pushed + bytesOf(merged))
    const next = merged.filter((table) => overlaps(table, range))
    // The pushed keys also fill the gaps up to the neighbours of these tables.
    span = {
      firstKey:
        merged.findLast(({ lastKey }) => lastKey.compare(range.firstKey) < 0)?.lastKey ?? span.firstKey,
      lastKey: merged.find(({ firstKey }) => firstKey.compare(range.lastKey) > 0)?.firstKey ?? span.lastKey,
    }
    for (const table of next) span = union(span, table)
    pushed = bytesOf(next) + (merged.length === 0 ? pushed : (pushed * next.length) / merged.length)
  }
  return most
}

function union(one: Span, other: Span): Span {
  return {
    firstKey: one.firstKey.compare(other.firstKey) < 0 ? one.firstKey : other.firstKey,
    lastKey: one.lastKey.compare(other.lastKey) > 0 ? one.lastKey : other.lastKey,
  }
}

/**
 * The next range of a pass over all keys; undefined after the last. It has about `sliceBytes`, and takes only one
 * table of each level between the first and the last.
 */
export function nextSlice(
  tables: readonly Table[],
  before: Span | undefined,
  sliceBytes: number,
): Span | undefined {
  if (before?.lastKey.equals(ALL_KEYS.lastKey)) return undefined
  const firstKey = before === undefined ? ALL_KEYS.firstKey : Buffer.concat([before.lastKey, Buffer.of(0)])
  const bottom = Math.max(...tables.map(({ level }) => level))
  const ahead = tables
    .filter(({ level, lastKey }) => level > 0 && lastKey.compare(firstKey) >= 0)
    .sort((one, other) => one.lastKey.compare(other.lastKey))
  let bytes = 0
  for (const table of ahead.slice(0, -1)) {
    bytes += table.bytes
    if (bytes >= sliceBytes || table.level < bottom) return { firstKey, lastKey: table.lastKey }
  }
  return { firstKey, lastKey: ALL_KEYS.lastKey }
}
