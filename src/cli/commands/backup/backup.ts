/**
 * `rotunda backup DIR`: copies every key of a live cluster, one file per 256th of the hash space. An interrupted
 * backup resumes when run again.
 */

import { mkdir, readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { Fault } from '../../../config/errors.js'
import type { Invocation } from '../../../config/settings.js'
import { syncDirectory } from '../../../io/files.js'
import { forEachConcurrently } from '../../concurrency.js'
import { printError, printJson, printLine } from '../../terminal.js'
import * as manifests from './manifest.js'
import { Members } from './members.js'
import { keysOf, ProgressBar, size } from './progress-bar.js'
import { PARTIAL, RANGES, type RangeEnd, rangeName, readRangeFile, writeRange } from './range-file.js'
import { RangeSource } from './range-source.js'

/** Ranges in flight: enough to keep the nodes busy. */
const CONCURRENCY = 6

export async function backup({ settings, operands }: Invocation): Promise<number> {
  const [directory] = operands as [string]
  if (settings.data !== undefined) return await ofDataDirectory(settings.data, directory, settings)
  const members = await Members.find(settings.url)
  try {
    const begun = await prepareManifest(directory, members)
    const manifest = await copyRanges(directory, begun, members)
    const { absent } = manifest
    if (settings.json) await printJson(manifest)
    else await printLine(summary(directory, manifest))
    if (absent.length === 0) return 0
    printError(
      `${absent.join(', ')} could not be asked for everything: keys that only they held are not in the backup. Take a new backup, into another directory, when they answer again`,
    )
    return 1
  } finally {
    members.close()
  }
}

async function ofDataDirectory(
  data: string,
  directory: string,
  settings: Invocation['settings'],
): Promise<number> {
  const { backupDirectory } = await import('./from-directory.js')
  const manifest = await backupDirectory(data, directory, settings)
  if (settings.json) await printJson(manifest)
  else await printLine(summary(directory, manifest))
  for (const damaged of manifest.absent)
    printError(`${damaged} is damaged: the backup holds what could be read of it, and can be restored`)
  return manifest.absent.length === 0 ? 0 : 1
}

function summary(directory: string, { rows, bytes, content }: manifests.Manifest): string {
  return `${keysOf(rows)}, ${size(bytes)}, in ${directory}; content ${content}`
}

/** Returns the manifest of an unfinished backup in this directory, or creates one. */
async function prepareManifest(directory: string, members: Members): Promise<manifests.Manifest> {
  await mkdir(directory, { recursive: true, mode: 0o700 })
  const found = await manifests.load(directory)
  if (found !== undefined) return checkResumable(directory, found, members)
  const others = (await readdir(directory)).filter((name) => !name.endsWith(PARTIAL))
  if (others.length > 0)
    throw new Fault(`${directory} is not empty, and holds no backup: name another directory`)
  const ring = await members.ring()
  const { n } = members.settings
  // Record the GC histories before reading: the backup may resurrect keys that are collected after this point.
  const known = await Promise.all(
    members.all.map(async (member) => ({ member, history: await members.history(member) })),
  )
  const manifest = manifests.begin({
    cluster: members.clusterId,
    n,
    q: ring.q,
    ring: ring.digest,
    members: known.map(({ member: { id, name }, history }) => ({
      id,
      name,
      reapHistory: history == null ? null : { history: history.history, rounds: history.rounds },
    })),
  })
  await manifests.save(directory, manifest)
  return manifest
}

function checkResumable(directory: string, found: manifests.Manifest, members: Members): manifests.Manifest {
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

async function copyRanges(
  directory: string,
  begun: manifests.Manifest,
  members: Members,
): Promise<manifests.Manifest> {
  const source = new RangeSource(members, await members.ring())
  const bar = new ProgressBar('Backup', RANGES)
  let absent: readonly string[] = begun.absent
  const ends = new Map<number, RangeEnd>()
  try {
    await forEachConcurrently(Array(RANGES).keys(), CONCURRENCY, async (range) => {
      const head = { backup: begun.backup, cluster: begun.cluster, range }
      const end =
        (await finishedRange(directory, begun, range)) ??
        (await writeRange(directory, head, source.read(range), bar))
      ends.set(range, end)
      bar.step()
      if (source.absent.size + begun.absent.length === absent.length) return
      // Save it now, so that a resumed run knows too.
      absent = [...begun.absent, ...source.absent]
      await manifests.save(directory, { ...begun, absent })
    })
  } finally {
    bar.stop()
  }
  // Read the floor last: it must cover the keys that were collected during the backup.
  await members.ring()
  const { atomicFloor } = members
  const manifest = manifests.end({ ...begun, ...(atomicFloor > 0 && { atomicFloor }) }, ends, [
    ...source.absent,
  ])
  await syncDirectory(directory)
  await manifests.save(directory, manifest)
  const partial = (await readdir(directory)).filter((name) => name.endsWith(PARTIAL))
  for (const name of partial) await rm(join(directory, name), { force: true })
  return manifest
}

/** The file from an earlier run, if it is intact and belongs to this backup. */
async function finishedRange(
  directory: string,
  { backup: name }: manifests.Manifest,
  range: number,
): Promise<RangeEnd | undefined> {
  const { head, end } = await readRangeFile(join(directory, rangeName(range)))
  return head?.backup === name && head.range === range ? end : undefined
}
