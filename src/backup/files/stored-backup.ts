/** Reads a backup from its files: a plain one, or one point of a series. */

import { readdir } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { share } from '../../common/status/loss-forecast.js'
import { Fault } from '../../config/errors.js'
import { type CopiedRow, decodeRows } from '../../formats/backup-rows.js'
import { splitRowKey } from '../../kernel/index.js'
import { atomicBucket } from '../../protocol/atomic/key-space.js'
import type { Warn } from '../output.js'
import { mergeSorted, type Page } from '../sorted-rows.js'
import * as manifests from './manifest.js'
import { RANGES, RangeFileReader, rangeName, readRangeFile, type Verdict } from './range-file.js'
import { markAsRead } from './readers.js'
import { isSeries, type Layer, layersOf, loadPoint, pointAt } from './series.js'

export interface DamagedFile {
  /** Its path within the backup's directory. */
  readonly name: string
  readonly damage: readonly string[]
  /** The number of rows in intact blocks. */
  readonly intact: number
  /** Its head names this backup and range, so its intact blocks may be salvaged. */
  readonly isOurs: boolean
}

export class DamageFault extends Fault {}

export class StoredBackup {
  readonly directory: string
  readonly manifest: manifests.Manifest
  /** Lets --keep drop the point again. */
  readonly close: () => void

  constructor(directory: string, manifest: manifests.Manifest, close = () => {}) {
    this.directory = directory
    this.manifest = manifest
    this.close = close
  }

  /** Of a series it takes the last point that had ended by `at`, or else the newest, and holds it until `close`. Throws Fault. */
  static async open(
    directory: string,
    warn: Warn,
    at?: string,
    takesUnfinished = false,
  ): Promise<StoredBackup> {
    if (await isSeries(directory)) {
      const point = await pointAt(directory, at)
      const close = await markAsRead(directory, point.name, warn)
      try {
        return new StoredBackup(directory, await loadPoint(directory, point), close)
      } catch (error) {
        close()
        throw error
      }
    }
    const manifest = await manifests.load(directory)
    if (manifest === undefined) throw new Fault(`${directory} holds no backup: it has no manifest`)
    const { ended } = manifest
    if (ended === null && !takesUnfinished)
      throw new Fault(
        `the backup in ${directory} is unfinished: "rotunda backup" continues it, and "rotunda restore --salvage" restores what is there`,
      )
    if (at !== undefined && ended !== null && ended > at)
      throw new Fault(`${directory} holds a single backup, which ended after ${at}, at ${ended}`)
    return new StoredBackup(directory, manifest)
  }

  /** Oldest first. A later layer replaces the rows of earlier ones, and removes a key by a row without an object. */
  layers(range: number): readonly Layer[] {
    const { backup, ranges, series } = this.manifest
    if (series !== undefined) return layersOf(series, range)
    return [{ name: rangeName(range), range, backup, file: ranges[range]?.file }]
  }

  /** The names of its layers that are not there. `listings` caches directories, which points share. */
  async missingFiles(listings: Map<string, ReadonlySet<string>>): Promise<string[]> {
    const missing: string[] = []
    for (let range = 0; range < RANGES; range++)
      for (const { name } of this.layers(range)) {
        const folder = join(this.directory, dirname(name))
        if (!listings.has(folder)) listings.set(folder, new Set(await readdir(folder).catch(() => [])))
        if (!listings.get(folder)!.has(basename(name))) missing.push(name)
      }
    return missing
  }

  /** Reads the whole file. Undefined if it is intact. */
  async check(layer: Layer): Promise<DamagedFile | undefined> {
    return damageIn(layer, await readRangeFile(join(this.directory, layer.name)))
  }

  /** Throws DamageFault, perhaps after some pages. With `salvages` it leaves out what is damaged instead. */
  async *rows(range: number, salvages = false, firstLayer = 0): AsyncGenerator<Page> {
    const layers = this.layers(range).slice(firstLayer)
    for await (const page of mergeSorted(layers.map((layer) => this.pagesOf(layer, salvages))))
      yield page.filter(({ object }) => object.length > 0)
  }

  /** The rows of one file, with those that remove a key. */
  async *pagesOf(layer: Layer, salvages = false): AsyncGenerator<Page> {
    const reader = new RangeFileReader(join(this.directory, layer.name))
    for await (const { rows } of reader.blocks()) {
      if (!isOurs(layer, reader.verdict) || (!salvages && reader.verdict.damage.length > 0)) break
      yield decodeRows(rows)
    }
    const damaged = damageIn(layer, reader.verdict)
    if (damaged !== undefined && !salvages) throw new DamageFault(damageText(damaged))
  }
}

function isOurs({ backup, range }: Layer, { head }: Verdict): boolean {
  return head?.range === range && head.backup.startsWith(backup)
}

function damageIn(layer: Layer, verdict: Verdict): DamagedFile | undefined {
  const { head, end, intact } = verdict
  const damage = [...verdict.damage]
  if (head !== undefined && !isOurs(layer, verdict))
    damage.push('it belongs to another backup or another range')
  else if (end !== undefined && end.file !== (layer.file ?? end.file))
    damage.push('it does not match the manifest')
  return damage.length === 0
    ? undefined
    : { name: layer.name, damage, intact, isOurs: isOurs(layer, verdict) }
}

/** A sentence for each loss of data that was open when the backup was taken. */
export function lossWarnings({ manifest }: StoredBackup): string[] {
  const earlier = (atMs: number) =>
    manifest.series === undefined
      ? `a backup from before ${new Date(atMs).toISOString()}`
      : `the last point before it, which --at ${new Date(atMs).toISOString()} takes`
  return (manifest.losses ?? []).map(
    ({ partitions, of, atMs }) =>
      `this backup was taken after a loss of data in ${share(partitions, of)}, and lacks the lost keys unless they had been restored by then. They are in ${earlier(atMs)}`,
  )
}

export function damageText({ name, damage }: Pick<DamagedFile, 'name' | 'damage'>): string {
  return `${name} is damaged (${damage.join('; ')})`
}

/** A test for the rows of a bucket whose keys begin with `prefix`: the plain ones, or the atomic ones. */
export function rowsOfBucket(name: string, prefix = '', isAtomic = false): (row: CopiedRow) => boolean {
  const wanted = Buffer.from(isAtomic ? atomicBucket(Buffer.from(name)) : name)
  const start = Buffer.from(prefix)
  return ({ rowKey }) => {
    const { bucket, key } = splitRowKey(rowKey)
    return wanted.equals(bucket) && start.equals(key.subarray(0, start.length))
  }
}
