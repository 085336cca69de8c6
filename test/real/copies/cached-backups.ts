/** Each restore reads all 256 files of a backup several times, which would be most of a seed's cost. Here only the first does. */

import { StoredBackup } from '../../../src/backup/files/stored-backup.js'
import { Fault } from '../../../src/config/errors.js'
import type { Untyped } from './untyped.js'

/** Returns the function that undoes it. The files must not change until then. */
export function cacheBackups(): () => void {
  const { prototype } = StoredBackup
  const { check, rows } = prototype
  const kept = new Map<string, Untyped>()
  const once = (name: string, read: () => unknown) =>
    (kept.has(name) ? kept : kept.set(name, read())).get(name)
  prototype.check = function (layer) {
    return once(`${this.directory} ${layer.name}`, () => check.call(this, layer))
  }
  prototype.rows = async function* (range, salvages = false, firstLayer = 0) {
    yield* await once(`${this.directory} ${range} ${salvages} ${firstLayer}`, async () => {
      const pages = []
      for await (const page of rows.call(this, range, salvages, firstLayer)) pages.push(page)
      return pages
    })
  }
  return () => void Object.assign(prototype, { check, rows })
}

/** Makes the restore within `work` fail when it comes to this range. */
export async function interruptedAt<Result>(range: number, work: () => Promise<Result>): Promise<Result> {
  const { prototype } = StoredBackup
  const { rows } = prototype
  prototype.rows = function (...given) {
    if (given[0] >= range) throw new Fault('the test has interrupted it')
    return rows.apply(this, given)
  }
  try {
    return await work()
  } finally {
    prototype.rows = rows
  }
}
