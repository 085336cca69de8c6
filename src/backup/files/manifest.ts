/**
 * A backup's `manifest.json`: its cluster, the position of each member's tombstone GC history at the start, and, once
 * complete, a summary of each file.
 */

import { createHash, randomBytes } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { IndexDefinitionJson, RecordedLoss } from '../../common/status/cluster-json.js'
import { Fault } from '../../config/errors.js'
import { writeDurably } from '../../io/durable-file.js'
import { isFile } from '../../io/files.js'
import { jsonOrUndefined } from '../../io/plain-json.js'
import type { SavedBucket } from '../../protocol/backups/bucket-list.js'
import type { HistoryMark } from '../../protocol/tombstone-gc/history.js'
import { RANGES, type RangeContent, type RangeEnd, rangeName } from './range-file.js'

const NAME = 'manifest.json'
const FORMAT = 1

interface BackupMember {
  readonly id: string
  readonly name: string
  /** Null if the member has no GC history or was unreachable. */
  readonly reapHistory: HistoryMark | null
  /** In a backup of a data directory: the member's last run that the directory knew of. */
  readonly run?: string
}

interface RangeSummary extends RangeEnd {
  /** Two hex digits: the first byte of the row keys. */
  readonly range: string
  readonly name: string
}

export interface Manifest {
  readonly format: 1
  /** 32 hex digits. */
  readonly backup: string
  readonly cluster: string
  /** The data directories that it was read from, with commas between them; absent in a backup of a running cluster. */
  readonly directory?: string
  readonly n: number
  readonly q: number
  readonly ring: string
  /** Start and end times, for display. `ended` is null while the backup is incomplete. */
  readonly begun: string
  readonly ended: string | null
  readonly members: readonly BackupMember[]
  /** Unreachable members. Rows and hints that only they held are missing from the backup. */
  readonly absent: readonly string[]
  /** Losses of data that were not acknowledged when it ended. It may lack their keys. Absent if there were none. */
  readonly losses?: readonly RecordedLoss[]
  /**
   * The age at which the cluster counts a backup as overdue. A cluster that is restored from this backup inherits it.
   */
  readonly overdueSeconds?: number
  readonly rows: number
  readonly bytes: number
  /** SHA-256 of all range hashes. Equal for two backups of the same rows. */
  readonly content: string
  readonly ranges: readonly RangeSummary[]
  /**
   * An upper bound for the versions of atomic keys that the cluster has collected. Absent if it has never used atomic
   * keys.
   */
  readonly atomicFloor?: number
  /**
   * Absent if the cluster has never used transactions. `partial`: it may hold parts of some, because it is unfinished, or of
   * too few data directories.
   */
  readonly transactions?: 'whole' | 'partial'
  /** The buckets that have properties. Absent in backups of releases before 0.3.0. */
  readonly buckets?: readonly SavedBucket[]
  /** Absent if there are none. */
  readonly indexes?: readonly IndexDefinitionJson[]
  /** Present in a point of a series, whose `ranges` are empty. */
  readonly series?: SeriesPoint
}

export interface SeriesPoint {
  /** Bytes of the rows in the layers that this point wrote. */
  readonly addedBytes: number
  /** When it ended by the cluster's time. `ended` is by the clock of the backup's host. */
  readonly clusterEnded?: string
  /** The --keep in force. A run without the flag, or with a much shorter time, inherits it from the previous point. */
  readonly keepSeconds?: number
  /** The names of the points that wrote its layers. */
  readonly writers: readonly string[]
  /** For each range its layers, oldest first: indices into `writers`, with spaces between them. */
  readonly layers: readonly string[]
}

export type BegunManifest = Pick<
  Manifest,
  'cluster' | 'n' | 'q' | 'ring' | 'members' | 'atomicFloor' | 'buckets' | 'indexes' | 'overdueSeconds'
>

export function begin(found: BegunManifest): Manifest {
  const backup = randomBytes(16).toString('hex')
  const nothing = { absent: [], rows: 0, bytes: 0, content: '', ranges: [] }
  return { format: FORMAT, backup, ...found, begun: new Date().toISOString(), ended: null, ...nothing }
}

/** Completes the manifest. `ends` must have every range. */
export function end(
  manifest: Manifest,
  ends: ReadonlyMap<number, RangeEnd>,
  absent: readonly string[],
): Manifest {
  const ranges = inOrder(ends).map((found, range) => {
    return { range: range.toString(16).padStart(2, '0'), name: rangeName(range), ...found }
  })
  return { ...endPoint(manifest, ends), absent: [...new Set([...manifest.absent, ...absent])].sort(), ranges }
}

/** Completes the manifest of a point of a series, which has no list of files. */
export function endPoint(manifest: Manifest, contents: ReadonlyMap<number, RangeContent>): Manifest {
  const ranges = inOrder(contents)
  const content = createHash('sha256')
  for (const range of ranges) content.update(Buffer.from(range.content, 'hex'))
  return {
    ...manifest,
    ended: new Date().toISOString(),
    rows: ranges.reduce((sum, { rows }) => sum + rows, 0),
    bytes: ranges.reduce((sum, { bytes }) => sum + bytes, 0),
    content: content.digest('hex'),
  }
}

function inOrder<Item>(byRange: ReadonlyMap<number, Item>): Item[] {
  return Array.from({ length: RANGES }, (_, range) => {
    const found = byRange.get(range)
    if (found === undefined) throw new Error(`range ${range} is missing`)
    return found
  })
}

/** What --json shows of a point. */
export function summaryOf(manifest: Manifest) {
  const { backup, cluster, begun, ended, rows, bytes, content, absent, losses = [], series } = manifest
  return {
    backup,
    cluster,
    begun,
    ended,
    rows,
    bytes,
    addedBytes: series?.addedBytes ?? bytes,
    content,
    absent,
    losses,
  }
}

/** Undefined if there is no manifest. Throws Fault if it is damaged. */
export async function load(directory: string, name = NAME): Promise<Manifest | undefined> {
  const path = join(directory, name)
  let text: string
  try {
    text = await readFile(path, 'utf8')
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code === 'ENOENT' && !isFile(directory)) return undefined
    if (code === 'ENOENT' || code === 'ENOTDIR')
      throw new Fault(
        `${directory} is a file, but a backup is a directory: "rotunda import" stores lines of JSON`,
      )
    throw new Fault(`${path} cannot be read: ${(error as Error).message}`)
  }
  const manifest = whole(text)
  if (manifest === undefined) throw new Fault(`${path} is damaged, or is not a backup manifest`)
  if (manifest.format !== FORMAT)
    throw new Fault(`${path} has format ${String(manifest.format)}, which this version does not know`)
  return manifest
}

/** Atomic and durable. */
export async function save(directory: string, manifest: Manifest, name = NAME): Promise<void> {
  const path = join(directory, name)
  const text = `${JSON.stringify({ ...manifest, checksum: checksum(manifest) }, undefined, 1)}\n`
  await writeDurably(path, text)
}

function checksum(manifest: Manifest): string {
  return createHash('sha256').update(JSON.stringify(manifest)).digest('hex')
}

function whole(text: string): Manifest | undefined {
  const { checksum: told, ...manifest } = (jsonOrUndefined(text) ?? {}) as Manifest & { checksum: string }
  return told === checksum(manifest) ? manifest : undefined
}
