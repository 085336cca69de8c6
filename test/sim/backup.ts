/** What a backup is to whoever takes it: rows as the members showed them, and how far each member's history of reaping had come before. */
import { rowNameOf } from './check/row-book.js'
import { type ReadSibling, readObject } from './object-reader.js'

/** As the member says it. */
export interface Mark {
  readonly history: string
  readonly rounds: number
}

export interface BackupRow {
  readonly rowKey: Uint8Array
  readonly object: Uint8Array
  readonly key: string
  /** The values that it would bring back. */
  readonly live: readonly ReadSibling[]
}

export interface Backup {
  readonly number: number
  /** When it was begun: what is let go of later may be in it. */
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

/** The same row, shown by several owners, is one. */
export function distinct(rows: readonly BackupRow[]): readonly BackupRow[] {
  const seen = new Set<string>()
  return rows.filter(({ key, object }) => {
    const text = `${key} ${Buffer.from(object).toString('latin1')}`
    const isNew = !seen.has(text)
    seen.add(text)
    return isNew
  })
}
