/** A backup in the simulator: the rows that members returned, and the position of each member's GC history before that. */
import { rowNameOf } from './check/row-book.js'
import { type ReadSibling, readObject } from './object-reader.js'

/** A position in a GC history, as its member reports it. */
export interface Mark {
  readonly history: string
  readonly rounds: number
}

export interface BackupRow {
  readonly rowKey: Uint8Array
  readonly object: Uint8Array
  readonly key: string
  /** The values that a restore would write. */
  readonly live: readonly ReadSibling[]
}

export interface Backup {
  readonly number: number
  /** When the backup started. It may hold values that were collected later. */
  readonly begunMs: number
  /** By the member's id. */
  readonly marks: ReadonlyMap<string, Mark>
  readonly rows: readonly BackupRow[]
}

export function backupRow(rowKey: Uint8Array, object: Uint8Array): BackupRow {
  const name = rowNameOf(`d${Buffer.from(rowKey).toString('latin1')}`)
  const live = readObject(object).siblings.filter(({ tombstone }) => !tombstone)
  return { rowKey, object, key: name?.key ?? '', live }
}

/** Removes duplicates: several owners return the same row. */
export function distinct(rows: readonly BackupRow[]): readonly BackupRow[] {
  const seen = new Set<string>()
  return rows.filter(({ key, object }) => {
    const text = `${key} ${Buffer.from(object).toString('latin1')}`
    const isNew = !seen.has(text)
    seen.add(text)
    return isNew
  })
}
