/** `rotunda backups DIR`: lists the points of a series, or a single backup, and checks their files. */

import { Fault } from '../../../config/errors.js'
import type { Invocation } from '../../../config/settings.js'
import { printError, printJson, printLine, table } from '../../terminal.js'
import * as manifests from './manifest.js'
import { count, ProgressBar, size } from './progress-bar.js'
import { RANGES } from './range-file.js'
import { isSeries, loadPoint, pointsIn } from './series.js'
import { type DamagedFile, damageText, StoredBackup } from './stored-backup.js'

/** An entry of --json. `damaged` has the names of files, and is absent without --verify. */
type Listed = ReturnType<typeof manifests.summaryOf> & { readonly damaged?: readonly string[] }

export async function listBackups({ settings, operands }: Invocation): Promise<number> {
  const [directory] = operands as [string]
  const listed: Listed[] = []
  const unreadable: string[] = []
  // Points share most of their files.
  const checked = new Map<string, DamagedFile | undefined>()
  const loaders = await loadersOf(directory)
  const bar = settings.verify ? new ProgressBar('Verify', loaders.length * RANGES) : undefined
  try {
    for (const load of loaders) {
      try {
        const backup = await load()
        listed.push({
          ...manifests.summaryOf(backup.manifest),
          ...(bar && { damaged: await verify(backup, checked, bar) }),
        })
      } catch (error) {
        if (!(error instanceof Fault)) throw error
        unreadable.push(error.message)
      }
    }
  } finally {
    bar?.stop()
  }
  const damaged = [...checked.values()].flatMap((file) => (file === undefined ? [] : damageText(file)))
  if (settings.json) await printJson({ points: listed, problems: [...unreadable, ...damaged] })
  else if (listed.length > 0)
    await printLine(table(['ENDED', 'KEYS', 'SIZE', 'ADDED', 'STATE'], listed.map(rowOf)))
  for (const problem of [...unreadable, ...damaged]) printError(problem)
  if (loaders.length === 0) printError(`the series in ${directory} has no point yet`)
  return unreadable.length + damaged.length === 0 ? 0 : 1
}

/** One manifest is held at a time. */
async function loadersOf(directory: string): Promise<(() => Promise<StoredBackup>)[]> {
  if (!(await isSeries(directory))) {
    const single = await StoredBackup.open(directory, undefined, true)
    return [async () => single]
  }
  const points = await pointsIn(directory)
  return points.map((point) => async () => new StoredBackup(directory, await loadPoint(directory, point)))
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

function stateOf({ ended, absent, damaged }: Listed): string {
  if (ended === null) return 'unfinished'
  if (damaged !== undefined && damaged.length > 0) return 'damaged'
  const state = absent.length === 0 ? 'whole' : `without ${absent.join(', ')}`
  return damaged === undefined ? state : `${state}, verified`
}
