/**
 * The directory of a series of backups. Each backup is a *point*, and stores only the rows that have changed.
 *
 *     points/NAME.json     the manifest of a point. It lists the layers of each range, by the points that wrote them
 *     rows/NAME/7f.rows    a layer: all rows of the range, or those that changed
 *     lock                 empty; held while a point is added
 *     reading-NAME-ID      empty; the point is being read (readers.ts)
 *
 * No file of a point is changed once that exists. A point exists from the moment that its manifest does: that is written after
 * its layers, and deleted before them. So a run may be killed anywhere, and the next one deletes what no point needs.
 */

import { mkdtemp, readdir, rmdir, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Fault } from '../../config/errors.js'
import { makeDirectory } from '../../io/files.js'
import { lockFile, unlockFile } from '../../kernel/index.js'
import * as manifests from './manifest.js'
import { rangeName } from './range-file.js'

export const POINTS = 'points'
export const ROWS = 'rows'
const LOCK = 'lock'
/** The number of the point, when it began, and the start of its id. */
const NAME = /^(\d{6,})-(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z-([0-9a-f]{8})$/

/** One of the files that a range is read from. */
export interface Layer {
  readonly name: string
  readonly range: number
  /** The start of the id of the backup that wrote it. */
  readonly backup: string
  /** Its hash, if the manifest has it. */
  readonly file?: string | undefined
}

export interface Point {
  readonly name: string
  readonly number: number
  /** To the second. */
  readonly begun: string
}

export function pointName(number: number, { begun, backup }: manifests.Manifest): string {
  return `${String(number).padStart(6, '0')}-${begun.replace(/[-:]|\.\d+/g, '')}-${backup.slice(0, 8)}`
}

export function pointNamed(name: string): Point | undefined {
  const [, number, year, month, day, hour, minute, second] = NAME.exec(name) ?? []
  if (number === undefined) return undefined
  return { name, number: Number(number), begun: `${year}-${month}-${day}T${hour}:${minute}:${second}.000Z` }
}

/** A copy from object storage has no empty directories, and may lack either one. */
export async function isSeries(directory: string): Promise<boolean> {
  return (await stat(join(directory, POINTS)).catch(() => undefined))?.isDirectory() === true
}

/** Oldest first. */
export async function pointsIn(directory: string): Promise<Point[]> {
  const files = await readdir(join(directory, POINTS))
  const points = files.flatMap((file) => (file.endsWith('.json') && pointNamed(file.slice(0, -5))) || [])
  return points.sort((one, other) => one.number - other.number || (one.name < other.name ? -1 : 1))
}

/** Throws Fault if it is damaged. */
export async function loadPoint(directory: string, { name }: Point): Promise<manifests.Manifest> {
  const manifest = await manifests.load(join(directory, POINTS), `${name}.json`)
  if (manifest?.series === undefined)
    throw new Fault(
      `the point ${name} in ${directory} has been dropped, or never existed: "rotunda backups" lists the points`,
    )
  return manifest
}

export async function savePoint(
  directory: string,
  name: string,
  manifest: manifests.Manifest,
): Promise<void> {
  await manifests.save(join(directory, POINTS), manifest, `${name}.json`)
}

/** The last point that had ended by `at`; without it the newest. It never passes over a damaged one. Throws Fault. */
export async function pointAt(directory: string, at: string | undefined): Promise<Point> {
  const points = await pointsIn(directory)
  if (at === undefined && points.length > 0) return points.at(-1)!
  // Numbers begin again if a job ran on a new disk before the old points were fetched.
  const byTime = points.toSorted((one, other) => Date.parse(one.begun) - Date.parse(other.begun))
  for (const point of byTime.reverse()) {
    if (point.begun > at!) continue
    const { ended, losses = [] } = await loadPoint(directory, point)
    // A point ended after the losses that it records, even if its host's clock was behind.
    if (ended! <= at! && losses.every(({ atMs }) => atMs < Date.parse(at!))) return point
  }
  throw new Fault(
    points.length === 0
      ? `the series in ${directory} has no point yet`
      : `no point in ${directory} had ended by ${at}: "rotunda backups ${directory}" lists them`,
  )
}

/** The names of the points that wrote the layers of a range, oldest first. */
export function writersOf({ writers, layers }: manifests.SeriesPoint, range: number): string[] {
  return layers[range]!.split(' ').flatMap((index) => (index === '' ? [] : writers[Number(index)]!))
}

export function layersOf(series: manifests.SeriesPoint, range: number): Layer[] {
  return writersOf(series, range).map((name) => layerOf(name, range))
}

export function layerOf(point: string, range: number): Layer {
  return { name: join(ROWS, point, rangeName(range)), range, backup: point.slice(-8) }
}

/** Creates the series if the directory is empty, and holds its lock during `work`. */
export async function withSeries<T>(directory: string, work: () => Promise<T>): Promise<T> {
  makeDirectory(directory)
  const others = (await readdir(directory)).filter((name) => name !== 'lost+found')
  if (others.length > 0 && !(await isSeries(directory)))
    throw new Fault(`${directory} is not empty, and holds no series: name another directory`)
  if (others.length > 0 && process.geteuid?.() === 0) await checkOwner(directory)
  for (const name of [POINTS, ROWS]) makeDirectory(join(directory, name))
  const lock = join(directory, LOCK)
  await writeFile(lock, '', { flag: 'a', mode: 0o600 })
  const held = lockFile(lock)
  if (held === 'taken')
    throw new Fault(`another backup is adding a point to ${directory}: wait until it has ended`)
  if (held === 'impossible')
    throw new Fault(`${lock} cannot be locked: a series needs a file system with locks`)
  try {
    return await work()
  } finally {
    unlockFile(lock)
  }
}

/** Root can add to anybody's series, but its owner could not read the new files. Throws Fault. */
async function checkOwner(directory: string): Promise<void> {
  const { uid } = await stat(join(directory, POINTS))
  if (uid === 0) return
  // A network file system may give all files one owner.
  const probe = await mkdtemp(join(directory, 'owner-'))
  if ((await stat(probe).finally(() => rmdir(probe))).uid === uid) return
  throw new Fault(
    `the series in ${directory} belongs to the user ${uid}, who could not read a point that root adds. Start its job instead, or run this with sudo -u '#${uid}'`,
  )
}
