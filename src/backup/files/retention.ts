/**
 * What `--keep` drops from a series. An old point stays if a recovery may need it:
 *
 * - the newest old one, which has the state as of the cutoff, and the newest old one that is complete;
 * - the last one before a loss of data, until the loss is acknowledged;
 * - one that is being read (readers.ts).
 */

import { readdir, rm, rmdir } from 'node:fs/promises'
import { join } from 'node:path'
import { ignoreFault } from '../../config/errors.js'
import { lossKey } from '../../diagnostics/storage/losses.js'
import { PARTIAL } from '../../io/durable-file.js'
import { syncDirectory } from '../../io/files.js'
import type { Warn } from '../output.js'
import type { Manifest } from './manifest.js'
import { RANGES, rangeName } from './range-file.js'
import { pointsBeingRead } from './readers.js'
import { loadPoint, POINTS, type Point, pointNamed, pointsIn, ROWS, savePoint, writersOf } from './series.js'
import { StoredBackup } from './stored-backup.js'

/** One moment, by the clock of the backup's host and by the cluster's time. */
export interface Cutoff {
  readonly host: string
  readonly cluster: string
}

export const KEEP_ALL: Cutoff = { host: '', cluster: '' }

/** Undefined if it is damaged. */
export function manifestOf(directory: string, point: Point): Promise<Manifest | undefined> {
  return loadPoint(directory, point).catch(ignoreFault)
}

/** The --keep that the series has had so far. If its last point records none, the time that its points span. */
export function earlierKeepSeconds(points: readonly Point[], last: Manifest | undefined): number {
  const times = points.map(({ begun }) => Date.parse(begun) / 1_000).sort((one, other) => one - other)
  const span = (times.at(-1) ?? 0) - (times[0] ?? 0)
  // In whole days, hours or minutes, because messages spell it out.
  const unit = [86_400, 3_600, 60].find((seconds) => span >= 2 * seconds) ?? 1
  return last?.series?.keepSeconds ?? span - (span % unit)
}

/** Drops the points that had ended before the cutoff by both clocks, and deletes unneeded files. Returns how many. */
export async function dropPoints(directory: string, warn: Warn, before = KEEP_ALL): Promise<number> {
  const read = await pointsBeingRead(directory)
  let dropped = 0
  for (const point of before === KEEP_ALL ? [] : await expiredPoints(directory, before)) {
    if (read.has(point.name)) continue
    const manifest = await manifestOf(directory, point)
    await rm(join(directory, POINTS, `${point.name}.json`))
    // A reader marks the point and then looks for it, so one of the two sees the other.
    if (manifest !== undefined && (await pointsBeingRead(directory)).has(point.name))
      await savePoint(directory, point.name, manifest)
    else dropped++
  }
  for (const name of await readdir(join(directory, POINTS)))
    if (name.endsWith(PARTIAL)) await rm(join(directory, POINTS, name))
  // After a power cut, no manifest may come back without its layers.
  await syncDirectory(join(directory, POINTS))
  await deleteUnusedLayers(directory, warn)
  return dropped
}

/** Oldest first. It holds two manifests at a time. */
async function expiredPoints(directory: string, before: Cutoff): Promise<Point[]> {
  const points = await pointsIn(directory)
  const expired: Point[] = []
  const listings = new Map<string, ReadonlySet<string>>()
  let [hasOld, hasWhole, isLossOpen] = [false, false, false]
  let next: Manifest | undefined
  for (const point of points.toReversed()) {
    const manifest = await manifestOf(directory, point)
    const isNewest = point === points.at(-1)
    if (isNewest) isLossOpen = manifest?.losses !== undefined
    const isBeforeLoss = isLossOpen && next !== undefined && hasNewLoss(next, manifest)
    next = manifest ?? next
    const ended = manifest?.ended ?? point.begun
    if (ended >= before.host || (manifest?.series?.clusterEnded ?? ended) >= before.cluster) continue
    const isFirstWhole: boolean =
      !hasWhole && manifest !== undefined && (await isWhole(new StoredBackup(directory, manifest), listings))
    if (hasOld && !isFirstWhole && !isBeforeLoss) expired.push(point)
    hasOld = true
    hasWhole ||= isFirstWhole
  }
  return expired.reverse()
}

function hasNewLoss({ losses = [] }: Manifest, earlier: Manifest | undefined): boolean {
  return losses.some(
    (loss) =>
      !earlier?.losses?.some(
        (known) =>
          lossKey(known) === lossKey(loss) && known.partitions / known.of >= loss.partitions / loss.of,
      ),
  )
}

async function isWhole(backup: StoredBackup, listings: Map<string, ReadonlySet<string>>): Promise<boolean> {
  const { absent, losses } = backup.manifest
  return absent.length === 0 && losses === undefined && (await backup.missingFiles(listings)).length === 0
}

async function deleteUnusedLayers(directory: string, warn: Warn): Promise<void> {
  /** For each point that wrote layers: which of its ranges are still needed. */
  const needed = new Map<string, Set<string>>()
  for (const point of await pointsIn(directory)) {
    const manifest = await manifestOf(directory, point)
    if (manifest === undefined)
      return warn(
        `${join(directory, POINTS, point.name)}.json cannot be read, so no old rows are deleted: give this user the files of that point, or delete that file if it is damaged`,
      )
    for (let range = 0; range < RANGES; range++)
      for (const writer of writersOf(manifest.series!, range))
        needed.getOrInsert(writer, new Set()).add(rangeName(range))
  }
  const rows = join(directory, ROWS)
  for (const writer of (await readdir(rows)).filter(pointNamed)) {
    for (const file of await readdir(join(rows, writer)))
      if (needed.get(writer)?.has(file) !== true) await rm(join(rows, writer, file), { recursive: true })
    if (!needed.has(writer)) await rmdir(join(rows, writer))
  }
}
