/**
 * `rotunda backup DIR`: copies every key of a live cluster, one file per 256th of the hash space.
 *
 * An interrupted backup continues when run again. Its finished files are compared with the cluster and brought up to
 * date, so the result is as new as a backup into an empty directory, however long ago the first run was.
 */

import { mkdir, readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { Fault, UsageError } from '../../../config/errors.js'
import { durationWords } from '../../../config/quantities.js'
import type { Invocation, Settings } from '../../../config/settings.js'
import { count } from '../../../diagnostics/amounts.js'
import { lossText } from '../../../diagnostics/losses.js'
import { syncDirectory } from '../../../io/files.js'
import { printError, printJson, printLine } from '../../terminal.js'
import { type AddedPoint, addPoint } from './add-point.js'
import { overdueSecondsOf, recordBackup, recordFailure } from './cluster-record.js'
import { copySince, copyWhole } from './copy-range.js'
import { LiveBackup } from './live-backup.js'
import * as manifests from './manifest.js'
import { Members } from './members.js'
import { keysOf, size } from './progress-bar.js'
import { PARTIAL, RANGES, type RangeEnd, rangeName, readRangeFile } from './range-file.js'
import { isSeries } from './series.js'
import { StoredBackup } from './stored-backup.js'

export async function backup({ settings, operands }: Invocation): Promise<number> {
  const [directory] = operands as [string]
  if (settings.keep !== undefined && !settings.series) throw new UsageError('--keep needs --series')
  if (settings.forceKeep && settings.keep === undefined) throw new UsageError('--force needs --keep')
  if (settings.adopt && !settings.series) throw new UsageError('--adopt needs --series')
  if (settings.data !== undefined) return await ofDataDirectory(settings.data, directory, settings)
  const members = await Members.find(settings.url)
  try {
    const overdueSeconds = overdueSecondsOf(settings)
    const taking = settings.series
      ? addPoint(directory, members, { ...settings, overdueSeconds })
      : copyCluster(directory, members, overdueSeconds)
    const taken = await taking.catch(async (error: unknown) => {
      await recordFailure(members, settings)
      throw error
    })
    await (taken.manifest.absent.length === 0 ? recordBackup : recordFailure)(members, settings)
    return await report(directory, taken, settings)
  } finally {
    members.close()
  }
}

/** Returns exit code 1 if a member could not be asked, or --keep was not applied. */
async function report(directory: string, taken: AddedPoint, settings: Settings): Promise<number> {
  const { manifest, dropped, longerKeep } = taken
  const { absent, losses = [] } = manifest
  const keep =
    typeof settings.keep === 'number' ? durationWords(Math.round(settings.keep * 1_000)) : undefined
  if (settings.json)
    await printJson(settings.series ? { ...manifests.summaryOf(manifest), dropped } : manifest)
  else {
    await printLine(summary(directory, manifest, dropped))
    if (keep !== undefined && longerKeep === undefined) await printLine(`Points are kept for ${keep}`)
  }
  if (longerKeep !== undefined)
    printError(
      `the point was added, but none was dropped: --keep means ${keep}, and the series has kept points for ${durationWords(Math.round(longerKeep * 1_000))}. Months are written 6mo. If you do mean ${keep}, run it once with --force`,
    )
  for (const loss of losses)
    printError(
      `warning: ${lossText(loss)}. This backup lacks what is lost, so keep the earlier ones, and see "rotunda doctor"`,
    )
  if (absent.length > 0)
    printError(
      `${absent.join(', ')} could not be asked for everything: keys that only they held are not in the backup. Take a new backup${settings.series ? '' : ', into another directory,'} when they answer again`,
    )
  return absent.length === 0 && longerKeep === undefined ? 0 : 1
}

async function ofDataDirectory(data: string, directory: string, settings: Settings): Promise<number> {
  if (settings.series) throw new UsageError('--series is for a running cluster, and is not given with --data')
  const { backupDirectory } = await import('./from-directory.js')
  const manifest = await backupDirectory(data, directory, settings)
  if (settings.json) await printJson(manifest)
  else await printLine(summary(directory, manifest))
  for (const damaged of manifest.absent)
    printError(`${damaged} is damaged: the backup holds what could be read of it, and can be restored`)
  return manifest.absent.length === 0 ? 0 : 1
}

function summary(
  directory: string,
  { rows, bytes, content, series }: manifests.Manifest,
  dropped = 0,
): string {
  const added = series === undefined ? '' : `; ${size(series.addedBytes)} added`
  const gone = dropped === 0 ? '' : `, ${count(dropped, 'old point')} dropped`
  return `${keysOf(rows)}, ${size(bytes)}, in ${directory}${added}${gone}; content ${content}`
}

async function copyCluster(
  directory: string,
  members: Members,
  overdueSeconds?: number,
): Promise<AddedPoint> {
  await mkdir(directory, { recursive: true, mode: 0o700 })
  const found = await unfinishedIn(directory, members)
  const live = await LiveBackup.begin(members, overdueSeconds, found?.backup)
  // An unfinished manifest keeps the GC marks of the first run, which are the right ones for a salvage of its files.
  if (found === undefined) await manifests.save(directory, live.manifest)
  const names = await readdir(directory)
  for (const name of names) if (name.endsWith(PARTIAL)) await rm(join(directory, name), { force: true })
  if (found !== undefined) {
    const done = names.filter((name) => name.endsWith('.rows')).length
    printError(
      `continuing the backup begun at ${found.begun}: its ${done} of ${RANGES} files are brought up to date`,
    )
  }
  const earlier = new StoredBackup(directory, live.manifest)
  const ends = new Map<number, RangeEnd>()
  const copied = await live.copy(directory, async (copy) => {
    const name = rangeName(copy.head.range)
    const { file } = names.includes(name)
      ? await copySince(copy, earlier, 'all if changed')
      : await copyWhole(copy, 'all if changed')
    const end = file ?? (await readRangeFile(join(directory, name))).end
    if (end === undefined)
      throw new Fault(`${join(directory, name)} has changed meanwhile: run the backup again`)
    ends.set(copy.head.range, end)
  })
  const manifest = manifests.end(copied, ends, [])
  await syncDirectory(directory)
  await manifests.save(directory, manifest)
  return { manifest, dropped: 0, longerKeep: undefined }
}

/** The manifest of an interrupted backup of this cluster; undefined if the directory is empty. Otherwise throws Fault. */
async function unfinishedIn(directory: string, members: Members): Promise<manifests.Manifest | undefined> {
  const found = await manifests.load(directory)
  if (found === undefined) {
    if (await isSeries(directory)) throw new Fault(`${directory} holds a series: --series adds a point to it`)
    if ((await readdir(directory)).every((name) => name.endsWith(PARTIAL))) return undefined
    throw new Fault(`${directory} is not empty, and holds no backup: name another directory`)
  }
  if (found.ended !== null)
    throw new Fault(
      `${directory} holds the backup of ${found.begun}, which is complete: name another directory`,
    )
  if (found.directory !== undefined)
    throw new Fault(
      `the unfinished backup in ${directory} is of the data directory ${found.directory}: name another directory`,
    )
  if (found.cluster !== members.clusterId)
    throw new Fault(`the unfinished backup in ${directory} is of another cluster: name another directory`)
  return found
}
