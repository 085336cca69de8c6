/** `rotunda backups DIR`: lists the points of a series, or a single backup, and checks their files. */

import * as manifests from '../../../backup/files/manifest.js'
import { RANGES } from '../../../backup/files/range-file.js'
import { isSeries, loadPoint, type Point, pointsIn } from '../../../backup/files/series.js'
import { type DamagedFile, damageText, StoredBackup } from '../../../backup/files/stored-backup.js'
import { Fault } from '../../../config/errors.js'
import type { Invocation } from '../../../config/settings.js'
import { printError, printJson, printLine, table } from '../../terminal.js'
import { count, ProgressBar, size } from './progress-bar.js'

/** An entry of --json. `missing` and `damaged` have names of files. `damaged` is absent without --verify. */
type Listed = ReturnType<typeof manifests.summaryOf> & {
  readonly missing: readonly string[]
  readonly damaged?: readonly string[]
}

export async function listBackups({ settings, operands }: Invocation): Promise<number> {
  const [directory] = operands as [string]
  const listed: Listed[] = []
  const unreadable: string[] = []
  // Points share most of their files.
  const checked = new Map<string, DamagedFile | undefined>()
  const listings = new Map<string, ReadonlySet<string>>()
  const single = (await isSeries(directory))
    ? undefined
    : await StoredBackup.open(directory, printError, undefined, true)
  const points = single === undefined ? await pointsIn(directory) : [undefined]
  // The job may drop a point while this runs. Its files are then gone, and that is no damage.
  const isDropped = async (point?: Point) =>
    point !== undefined && !(await pointsIn(directory)).some(({ name }) => name === point.name)
  const bar = settings.verify ? new ProgressBar('Verify', points.length * RANGES) : undefined
  try {
    // One manifest is held at a time.
    for (const point of points) {
      try {
        const backup = single ?? new StoredBackup(directory, await loadPoint(directory, point!))
        const missing = backup.manifest.ended === null ? [] : await backup.missingFiles(listings)
        const damaged = bar && (await verify(backup, checked, bar))
        if ((damaged ?? missing).length > 0 && (await isDropped(point))) continue
        listed.push({ ...manifests.summaryOf(backup.manifest), missing, ...(damaged && { damaged }) })
      } catch (error) {
        if (!(error instanceof Fault)) throw error
        if (!(await isDropped(point))) unreadable.push(error.message)
      }
    }
  } finally {
    bar?.stop()
  }
  const files = new Set(listed.flatMap(({ damaged, missing }) => damaged ?? missing))
  const problems = [
    ...unreadable,
    ...[...files].map((name) => (bar ? damageText(checked.get(name)!) : `${name} is missing`)),
  ]
  if (settings.json) await printJson({ points: listed, problems })
  else if (listed.length > 0)
    await printLine(table(['ENDED', 'KEYS', 'SIZE', 'ADDED', 'STATE'], listed.map(rowOf)))
  for (const problem of problems) printError(problem)
  if (points.length === 0) printError(`the series in ${directory} has no point yet`)
  return problems.length === 0 ? 0 : 1
}

async function verify(backup: StoredBackup, checked: Map<string, DamagedFile | undefined>, bar: ProgressBar) {
  if (backup.manifest.ended === null) throw new Fault(`the backup in ${backup.directory} is unfinished`)
  const damaged: string[] = []
  for (let range = 0; range < RANGES; range++) {
    for (const layer of backup.layers(range)) {
      if (!checked.has(layer.name)) checked.set(layer.name, await backup.check(layer))
      if (checked.get(layer.name) !== undefined) damaged.push(layer.name)
    }
    bar.step()
  }
  bar.read(backup.manifest.rows, backup.manifest.bytes)
  return damaged
}

function rowOf(point: Listed): string[] {
  return [point.ended ?? '-', count(point.rows), size(point.bytes), size(point.addedBytes), stateOf(point)]
}

function stateOf({ ended, absent, losses, missing, damaged }: Listed): string {
  if (ended === null) return 'unfinished'
  if ((damaged ?? missing).length > 0) return 'damaged'
  const flaws = [
    ...(absent.length === 0 ? [] : [`without ${absent.join(', ')}`]),
    ...losses.map(({ partitions, of }) => `after a loss in ${partitions} of ${of} partitions`),
  ]
  return [...(flaws.length === 0 ? ['whole'] : flaws), ...(damaged === undefined ? [] : ['verified'])].join(
    ', ',
  )
}
