/** The file that lets an interrupted restore continue. It is deleted at the end. */

import { createHash } from 'node:crypto'
import { access, constants, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { writeDurably } from '../../io/durable-file.js'
import { jsonOrUndefined } from '../../io/plain-json.js'
import type { StoredBackup } from '../files/stored-backup.js'
import type { Counts } from './tally.js'

interface SavedProgress {
  readonly savedMs: number
  /** Absent in files of release 0.3.0. */
  readonly begunMs?: number
  /** The ranges that are done. */
  readonly done: Readonly<Record<string, Counts>>
}

export class RestoreProgress {
  /** When the first run began, by the cluster's time. */
  readonly begunMs: number
  /** What earlier runs have done, by range. */
  readonly earlier: ReadonlyMap<number, Counts>
  /** Undefined if nothing is saved. */
  readonly #path: string | undefined
  readonly #done: Record<string, Counts>
  #saving: Promise<void> | undefined
  #isDue = false

  constructor(begunMs: number, path?: string, done: SavedProgress['done'] = {}) {
    this.begunMs = begunMs
    this.#path = path
    this.#done = { ...done }
    this.earlier = new Map(Object.entries(done).map(([range, counts]) => [Number(range), counts]))
  }

  /**
   * `what` has all that makes one restore of this backup differ from another. After a pause of more than `maxPauseMs`
   * the restore starts again, because the keys that were done may have been lost or overwritten again.
   */
  static async load(
    { directory, manifest }: StoredBackup,
    what: object,
    maxPauseMs: number,
    begunMs: number,
  ) {
    const name = createHash('sha256')
      .update(JSON.stringify([manifest.backup, what]))
      .digest('hex')
    // The files of a series never change, and a backup may be mounted read-only.
    const isBeside =
      manifest.series === undefined &&
      (await access(directory, constants.W_OK).then(
        () => true,
        () => false,
      ))
    const path = join(isBeside ? directory : tmpdir(), `rotunda-restore-${name.slice(0, 32)}.progress`)
    const saved = jsonOrUndefined(await readFile(path, 'utf8').catch(() => '')) as SavedProgress | undefined
    const isRecent = Math.abs(Date.now() - (saved?.savedMs ?? 0)) < maxPauseMs
    const continued = isRecent ? saved : undefined
    return new RestoreProgress(continued?.begunMs ?? begunMs, path, continued?.done)
  }

  /** The restore does not wait for the disk: a range that is done twice comes out the same. */
  done(range: number, counts: Counts): void {
    this.#done[range] = counts
    this.#isDue = true
    if (this.#path !== undefined) this.#saving ??= this.#save(this.#path)
  }

  async flush(): Promise<void> {
    await this.#saving
  }

  async remove(): Promise<void> {
    await this.flush()
    if (this.#path !== undefined) await rm(this.#path, { force: true }).catch(() => {})
  }

  async #save(path: string): Promise<void> {
    while (this.#isDue) {
      this.#isDue = false
      const saved: SavedProgress = { savedMs: Date.now(), begunMs: this.begunMs, done: this.#done }
      await writeDurably(path, JSON.stringify(saved)).catch(() => {})
    }
    this.#saving = undefined
  }
}
