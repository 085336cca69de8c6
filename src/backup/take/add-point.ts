/** `rotunda backup DIR --series`: adds a point with what has changed since the last one, and drops old points. */

import { stat } from 'node:fs/promises'
import { join } from 'node:path'
import { Fault, withPath } from '../../config/errors.js'
import { makeDirectory, syncDirectory } from '../../io/files.js'
import * as manifests from '../files/manifest.js'
import type { RangeContent } from '../files/range-file.js'
import { type Cutoff, dropPoints, earlierKeepSeconds, KEEP_ALL, manifestOf } from '../files/retention.js'
import * as series from '../files/series.js'
import { StoredBackup } from '../files/stored-backup.js'
import type { Members } from '../members.js'
import type { Output, Warn } from '../output.js'
import { copySince, copyWhole } from './copy-range.js'
import { LiveBackup } from './live-backup.js'

/**
 * Each range is written whole once in this many points, if it has changed. That bounds the files which a restore
 * merges, and the ranges take turns, so that no point is much larger than the others.
 */
const MAX_LAYERS = 128
const CLOCKS_APART_MS = 5 * 60_000
/** A --keep that is shorter than before by more than this factor may be a typing error, such as 6m for six months. */
const MUCH_SHORTER = 2
const DISK_IS_FULL = ['ENOSPC', 'EDQUOT']

export interface PointOptions {
  /** Drop the points that are older, in seconds. */
  readonly keep?: number | 'none' | undefined
  /** Also if that is much shorter than before. */
  readonly forceKeep?: boolean
  /** Go on with the series of another cluster. */
  readonly adopt?: boolean
  readonly overdueSeconds?: number | undefined
}

export interface AddedPoint {
  readonly manifest: manifests.Manifest
  readonly dropped: number
  /** `keep` was much shorter than this time, in seconds, so nothing was dropped. */
  readonly longerKeep: number | undefined
  /** Why the rows that no point needs were not deleted. */
  readonly unpruned?: string | undefined
}

export function addPoint(
  directory: string,
  members: Members,
  output: Output,
  options: PointOptions,
): Promise<AddedPoint> {
  return series.withSeries(directory, async () => {
    const { keep, forceKeep, adopt, overdueSeconds } = options
    const { warn } = output
    const points = await series.pointsIn(directory)
    const last = points.at(-1)
    const earlier = last && (await earlierBackup(directory, last, warn))
    if (!adopt) await checkCluster(directory, points, members)
    let unpruned: string | undefined
    const drop = (cutoff: Cutoff) => {
      unpruned = undefined
      return dropPoints(
        directory,
        (why) => {
          unpruned = why
        },
        cutoff,
      )
    }
    // Killed runs must not fill the disk.
    await drop(KEEP_ALL)
    const hadSeconds = earlierKeepSeconds(points, earlier?.manifest)
    const longerKeep =
      typeof keep === 'number' && !forceKeep && keep * MUCH_SHORTER < hadSeconds ? hadSeconds : undefined
    const before = (): Cutoff => {
      if (typeof keep !== 'number' || longerKeep !== undefined) return KEEP_ALL
      const cutoff = (nowMs: number) => new Date(nowMs - keep * 1_000).toISOString()
      return { host: cutoff(Date.now()), cluster: cutoff(members.nowMs) }
    }
    const apartMs = Math.abs(Date.now() - members.nowMs)
    if (apartMs > CLOCKS_APART_MS)
      warn(
        `this host's clock and the cluster's time are ${Math.round(apartMs / 60_000)} minutes apart: set the wrong one. Points are dated by this host, and dropped only when they are old by both`,
      )
    const keepSeconds =
      keep === 'none' ? undefined : (longerKeep ?? keep ?? earlier?.manifest.series?.keepSeconds)
    const point = {
      number: (last?.number ?? 0) + 1,
      earlier,
      before: before().host,
      keepSeconds,
      overdueSeconds,
    }
    for (let dropped = 0; ;) {
      try {
        const manifest = await writePoint(directory, members, output, point)
        if (before() !== KEEP_ALL) dropped += await drop(before())
        return { manifest, dropped, longerKeep, unpruned }
      } catch (error) {
        if (!DISK_IS_FULL.includes((error as NodeJS.ErrnoException).code ?? '')) throw error
        // Only now do old points go before the new one exists: otherwise no later run would ever have room.
        const more = await drop(before())
        if (more === 0) throw withPath(error, directory)
        warn(`the disk of ${directory} is full: the points older than --keep were dropped first`)
        dropped += more
      }
    }
  })
}

async function earlierBackup(directory: string, point: series.Point, warn: Warn) {
  const manifest = await series.loadPoint(directory, point).catch((error: unknown) => {
    if (!(error instanceof Fault)) throw error
    warn(`${error.message}: all rows are read from the cluster again`)
  })
  return manifest === undefined ? undefined : new StoredBackup(directory, manifest)
}

/** The points of an empty new cluster, or of a staging cluster, would displace those that a recovery needs. Throws Fault. */
async function checkCluster(
  directory: string,
  points: readonly series.Point[],
  members: Members,
): Promise<void> {
  let last: manifests.Manifest | undefined
  for (const point of points.toReversed()) last ??= await manifestOf(directory, point)
  if (last === undefined || last.cluster === members.clusterId) return
  const { cluster, ended, series: point } = last
  const views = await Promise.all(members.all.map((member) => members.view(member)))
  const restores = views
    .flatMap((view) => view?.condition?.lastBackup?.restoredFrom ?? [])
    .filter((restore) => cluster.startsWith(restore.cluster))
  if (restores.some(({ atMs }) => atMs >= Date.parse(point?.clusterEnded ?? ended!))) return
  const advice =
    restores.length > 0
      ? 'That one has added a point since this one was restored from it. Name another directory'
      : `If this one takes its place, run "rotunda restore ${directory}" first. Otherwise name another directory`
  throw new Fault(
    `the series in ${directory} is of another cluster. ${advice}, or give --adopt once to go on with the series as it is`,
  )
}

interface NewPoint {
  readonly number: number
  readonly earlier: StoredBackup | undefined
  /** Points that ended before this time are dropped. */
  readonly before: string
  readonly keepSeconds: number | undefined
  readonly overdueSeconds: number | undefined
}

async function writePoint(
  directory: string,
  members: Members,
  output: Output,
  point: NewPoint,
): Promise<manifests.Manifest> {
  const { number, earlier, keepSeconds } = point
  await using live = await LiveBackup.begin(members, output, point.overdueSeconds)
  const name = series.pointName(number, live.manifest)
  const rows = join(directory, series.ROWS, name)
  makeDirectory(rows)
  const writers: string[][] = []
  const contents = new Map<number, RangeContent>()
  const fileBytes = new Map<number, number>()
  const ended = await live.copy(rows, async (copy) => {
    const { range } = copy.head
    const known = earlier === undefined ? [] : series.writersOf(earlier.manifest.series!, range)
    const written = known.length === 0 || (await isDue(point, known, range)) ? 'all' : 'changes'
    const { content, file, isAnew } =
      known.length === 0 ? await copyWhole(copy, written) : await copySince(copy, earlier!, written)
    writers[range] = [...(written === 'all' || isAnew ? [] : known), ...(file === undefined ? [] : [name])]
    contents.set(range, content)
    fileBytes.set(range, file?.bytes ?? 0)
  })
  const backup = new StoredBackup(directory, { ...ended, series: { addedBytes: 0, ...layersIn(writers) } })
  const ownLayer = (range: number) => series.layerOf(name, range)
  for (const { range, file, content } of await live.rollForward({ backup, ownLayer })) {
    if (!writers[range]!.includes(name)) writers[range]!.push(name)
    contents.set(range, content)
    fileBytes.set(range, file.bytes)
  }
  const clusterEnded = new Date(members.nowMs).toISOString()
  const manifest = {
    ...manifests.endPoint(ended, contents),
    series: {
      addedBytes: fileBytes.values().reduce((sum, bytes) => sum + bytes),
      clusterEnded,
      ...(keepSeconds !== undefined && { keepSeconds }),
      ...layersIn(writers),
    },
  }
  await syncDirectory(rows)
  await series.savePoint(directory, name, manifest)
  return manifest
}

/** `byRange`: the names of the points that wrote its layers. */
function layersIn(
  byRange: readonly (readonly string[])[],
): Pick<manifests.SeriesPoint, 'writers' | 'layers'> {
  const writers = [...new Set(byRange.flat())].sort()
  return { writers, layers: byRange.map((names) => names.map((one) => writers.indexOf(one)).join(' ')) }
}

/** Whether a range is written whole, so that its old layers can go. That needs no values from the cluster. */
async function isDue({ number, earlier, before }: NewPoint, writers: readonly string[], range: number) {
  if (writers.length < 2) return false
  // The second rule removes deleted values from the disk, at most twice the time of --keep after they were deleted.
  if ((number + range) % MAX_LAYERS === 0 || series.pointNamed(writers[1]!)!.begun < before) return true
  if (writers.length < 3) return false
  const sizeOf = (name: string) =>
    stat(join(earlier!.directory, name)).then(
      ({ size }) => size,
      () => 0,
    )
  const [whole, ...changes] = await Promise.all(earlier!.layers(range).map(({ name }) => sizeOf(name)))
  return changes.reduce((sum, bytes) => sum + bytes, 0) > whole!
}
