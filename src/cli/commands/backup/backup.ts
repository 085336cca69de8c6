/** `rotunda backup DIR`: chooses the kind of backup by the flags, and prints the result. */

import * as manifests from '../../../backup/files/manifest.js'
import { type AddedPoint, addPoint } from '../../../backup/take/add-point.js'
import { copyCluster } from '../../../backup/take/copy-cluster.js'
import type { StoppedNode } from '../../../backup/take/from-directory.js'
import { UsageError } from '../../../config/errors.js'
import { durationWords } from '../../../config/quantities.js'
import { type Invocation, type Settings, setting } from '../../../config/settings.js'
import { count } from '../../../diagnostics/amounts.js'
import { lossText } from '../../../diagnostics/storage/losses.js'
import { HttpMembers } from '../../remote/http-members.js'
import { printError, printJson, printLine } from '../../terminal.js'
import { overdueSecondsOf, recordBackup, recordFailure } from './cluster-record.js'
import { untilMembersAreUp, upload } from './job-steps.js'
import { keysOf, size, TERMINAL } from './progress-bar.js'

const NODE_FLAGS = ['data', 'name', 'mysqlUrl', 'mysqlPasswordFile', 'mysqlCa'] as const

export async function backup(invocation: Invocation): Promise<number> {
  const { settings, operands } = invocation
  const [directory] = operands as [string]
  if (settings.keep !== undefined && !settings.series) throw new UsageError('--keep needs --series')
  if (settings.forceKeep && settings.keep === undefined) throw new UsageError('--force needs --keep')
  if (settings.adopt && !settings.series) throw new UsageError('--adopt needs --series')
  if (settings.data !== undefined) return await ofDataDirectories(directory, invocation)
  const members = await HttpMembers.find(await untilMembersAreUp(settings))
  try {
    const overdueSeconds = overdueSecondsOf(settings)
    const taking = settings.series
      ? addPoint(directory, members, TERMINAL, { ...settings, overdueSeconds })
      : copyCluster(directory, members, TERMINAL, overdueSeconds)
    const taken = await taking.catch(async (error: unknown) => {
      await recordFailure(members, settings)
      throw error
    })
    const isUploaded = await upload(settings)
    await (taken.manifest.absent.length === 0 && isUploaded ? recordBackup : recordFailure)(members, settings)
    const code = await report(directory, taken, settings)
    return isUploaded ? code : 1
  } finally {
    members.close()
  }
}

/** Returns exit code 1 if a member could not be asked, or --keep was not applied. */
async function report(directory: string, taken: AddedPoint, settings: Settings): Promise<number> {
  const { manifest, dropped, longerKeep, unpruned } = taken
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
  if (unpruned !== undefined) printError(`the point was added, but ${unpruned}`)
  for (const loss of losses)
    printError(
      `warning: ${lossText(loss)}. This backup lacks what is lost, so keep the earlier ones, and see "rotunda doctor"`,
    )
  if (absent.length > 0)
    printError(
      `${absent.join(', ')} could not be asked for everything: keys that only they held are not in the backup. Take a new backup${settings.series ? '' : ', into another directory,'} when they answer again`,
    )
  const isKeepApplied = keep === undefined || (longerKeep === undefined && unpruned === undefined)
  return absent.length === 0 && isKeepApplied ? 0 : 1
}

async function ofDataDirectories(directory: string, invocation: Invocation): Promise<number> {
  const { settings } = invocation
  if (settings.series) throw new UsageError('--series is for a running cluster, and is not given with --data')
  const { backupDirectories } = await import('../../../backup/take/from-directory.js')
  const manifest = await backupDirectories(stoppedNodes(invocation), directory, TERMINAL)
  if (settings.json) await printJson(manifest)
  else await printLine(summary(directory, manifest))
  for (const damaged of manifest.absent)
    printError(`${damaged} is damaged: the backup holds what could be read of it, and can be restored`)
  if (manifest.transactions === 'partial')
    printError(
      "warning: this backup may hold parts of transactions, since it lacks a majority of the owners of some keys, or has an outdated directory. For whole ones, give --data once for each of the cluster's stopped members",
    )
  return (await upload(settings)) && manifest.absent.length === 0 ? 0 : 1
}

/** A flag that is given once is for all nodes. */
function stoppedNodes({ settings, texts }: Invocation): StoppedNode[] {
  const nodes = texts('data').length
  return Array.from({ length: nodes }, (_, at) => {
    const own = NODE_FLAGS.filter((key) => texts(key).length > 1).map((key) => {
      const { flag, parse } = setting(key)
      if (texts(key).length !== nodes) throw new UsageError(`give --${flag} once, or once for each --data`)
      return [key, parse(texts(key)[at]!)]
    })
    return { ...settings, ...Object.fromEntries(own) }
  })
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
