/**
 * A plain backup: copies every key of a live cluster, one file per 256th of the hash space.
 *
 * An interrupted backup continues when run again. Its finished files are compared with the cluster and brought up to
 * date, so the result is as new as a backup into an empty directory, however long ago the first run was.
 */

import { readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { Fault } from '../../config/errors.js'
import { PARTIAL } from '../../io/durable-file.js'
import { makeDirectory, syncDirectory } from '../../io/files.js'
import * as manifests from '../files/manifest.js'
import { RANGES, type RangeEnd, rangeName, readRangeFile } from '../files/range-file.js'
import { isSeries } from '../files/series.js'
import { StoredBackup } from '../files/stored-backup.js'
import type { Members } from '../members.js'
import type { Output } from '../output.js'
import type { AddedPoint } from './add-point.js'
import { copySince, copyWhole } from './copy-range.js'
import { LiveBackup } from './live-backup.js'

export async function copyCluster(
  directory: string,
  members: Members,
  output: Output,
  overdueSeconds?: number,
): Promise<AddedPoint> {
  makeDirectory(directory)
  const found = await unfinishedIn(directory, members)
  await using live = await LiveBackup.begin(members, output, overdueSeconds, found?.backup)
  // An unfinished manifest keeps the GC marks of the first run, which are the right ones for a salvage of its files.
  if (found === undefined) await manifests.save(directory, live.manifest)
  else if (live.manifest.transactions) await manifests.save(directory, { ...found, transactions: 'partial' })
  const names = await readdir(directory)
  for (const name of names) if (name.endsWith(PARTIAL)) await rm(join(directory, name), { force: true })
  if (found !== undefined) {
    const done = names.filter((name) => name.endsWith('.rows')).length
    output.warn(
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
  const target = { backup: earlier, ownLayer: (range: number) => earlier.layers(range)[0]! }
  for (const { range, file } of await live.rollForward(target)) ends.set(range, file)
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
