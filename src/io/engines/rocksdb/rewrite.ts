/**
 * Removes all dead values from RocksDB's files, for `rotunda compact`. A compaction of all keys is not enough:
 *
 * - It keeps the values that the snapshot of a read can see. So older reads must end first.
 * - It leaves a table of the last level alone unless a higher one overlaps it, yet that table may hold values which
 *   were kept for a snapshot. So a *marker* is written into its range: the deletion of a key that never existed.
 * - The binding reports no failure. So the result is checked: the old tables and write-ahead logs must be gone.
 */
import { randomBytes } from 'node:crypto'
import { readdir } from 'node:fs/promises'
import { EngineError } from '../../../ports/engine.js'
import { lacksRoom, type RewriteSteps, untilDeleted, waitWhile } from '../rewrite.js'
import { fileNumber } from './repair/log.js'
import { neededForSlice, type Room, type Table } from './room.js'
import { bytesOf, nextSlice, overlaps, type Span } from './slices.js'

export interface RewriteDeps {
  readonly directory: string
  room(): Promise<Room>
  tables(): readonly Table[]
  property(name: string): number
  /** Adds the deletion of these keys to the next batch. A write of our own could fail unseen by the guard. */
  mark(keys: readonly Buffer[]): void
  compact(from: Buffer, to: Buffer): Promise<void>
}

const MiB = 1024 * 1024
/** A slice is a share of the database, within bounds: one table, and what a close can wait for. */
const SLICE = { share: 1 / 16, least: 64 * MiB, most: 512 * MiB }
/** After all keys of a node, so that its compaction ends in level 1. */
const BEYOND_ROWS = Buffer.of(254)

export async function* rewriteTables(deps: RewriteDeps): RewriteSteps {
  const { directory, tables, property } = deps
  const logs = (await readdir(directory)).filter((name) => name.endsWith('.log'))
  // RocksDB tells the time of a snapshot in whole seconds.
  const beganSeconds = Math.floor(Date.now() / 1_000)
  yield* waitWhile(0, async () =>
    property('num-snapshots') > 0 && property('oldest-snapshot-time') <= beganSeconds
      ? 'a read does not end'
      : undefined,
  )
  yield* flush(deps, [])
  // Two versions of a key differ in their sequence numbers.
  const suspects = tables().filter(({ firstSequence, lastSequence }) => firstSequence !== lastSequence)
  if (suspects.length > 0)
    yield* flush(
      deps,
      suspects.map(({ firstKey }) => markerAfter(firstKey)),
    )
  yield* pushDown(deps)

  const live = new Set(tables().map(({ number }) => number))
  const kept = suspects.find(({ number }) => live.has(number))
  if (kept !== undefined)
    throw new EngineError('unknown', `RocksDB has not rewritten its table ${kept.number}`)
  // A table that is not live was replaced, or is still being written.
  const others = (await readdir(directory)).filter((name) => name.endsWith('.sst'))
  yield* untilDeleted(directory, [...logs, ...others.filter((name) => !live.has(fileNumber(name)))], (name) =>
    tables().some(({ number }) => number === fileNumber(name)),
  )
}

/** Writes the markers, and moves the memtable into level 1. That also waits for a compaction that is under way. */
async function* flush(deps: RewriteDeps, markers: readonly Buffer[]): RewriteSteps {
  const last = markerAfter(BEYOND_ROWS)
  deps.mark([...markers, last])
  yield 0
  await compact(deps, { firstKey: last, lastKey: last })
}

/** Merges all present tables into the last level. Slices in which only later writes lie above it are skipped. */
async function* pushDown(deps: RewriteDeps): RewriteSteps {
  const { tables } = deps
  const newest = Math.max(...tables().map(({ lastSequence }) => lastSequence))
  const sliceBytes = Math.max(SLICE.least, Math.min(SLICE.most, bytesOf(tables()) * SLICE.share))
  const after = (slice?: Span) => nextSlice(tables(), slice, sliceBytes)
  for (let slice = after(); slice !== undefined; slice = after(slice)) {
    const range = slice
    yield bytesOf(tables().filter(({ lastKey }) => lastKey.compare(range.firstKey) < 0)) /
      (bytesOf(tables()) || 1)
    const inRange = tables().filter((table) => overlaps(table, range))
    const bottom = Math.max(1, ...inRange.map(({ level }) => level))
    if (inRange.some(({ level, firstSequence }) => level < bottom && firstSequence <= newest))
      await compact(deps, range)
  }
}

async function compact(deps: RewriteDeps, range: Span): Promise<void> {
  const room = await deps.room()
  const needed = neededForSlice(room, deps.tables(), range)
  if (room.freeBytes < needed) throw lacksRoom(needed, room.freeBytes)
  const errors = deps.property('background-errors')
  await deps.compact(range.firstKey, range.lastKey)
  if (deps.property('background-errors') > errors)
    throw new EngineError(
      'io',
      'a compaction has failed: "rotunda doctor" tells if the disk is full or damaged',
    )
}

/** No client can guess it, so it deletes nothing. */
function markerAfter(key: Buffer): Buffer {
  return Buffer.concat([key, Buffer.of(0), randomBytes(16)])
}
