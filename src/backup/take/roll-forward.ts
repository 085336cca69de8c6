/**
 * Puts the writes that the copied rows lack into the files of a backup, before it gets its manifest. So whoever reads it
 * needs to know nothing of transactions.
 */

import { createHash } from 'node:crypto'
import { dirname, join } from 'node:path'
import { encodeRows } from '../../formats/backup-rows.js'
import { rolledForward } from '../../protocol/backups/redo.js'
import { type RangeContent, type RangeEnd, writeRange } from '../files/range-file.js'
import type { Layer } from '../files/series.js'
import type { StoredBackup } from '../files/stored-backup.js'
import { mergeSorted, type Pages, RowCursor, RowSorter } from '../sorted-rows.js'

export interface RolledRange {
  readonly range: number
  readonly file: RangeEnd
  /** Of all its layers. */
  readonly content: RangeContent
}

export interface RollTarget {
  /** As it was copied. */
  readonly backup: StoredBackup
  /** The file that this backup writes for a range: its last layer, or one to come after that. */
  ownLayer(range: number): Layer
  /** See `rolledForward`. */
  readonly keepsGone?: boolean
}

/** `writes` are from a `RedoLog`. Returns the ranges that have changed. Throws DamageFault. */
export async function rollForward(target: RollTarget, writes: Pages): Promise<RolledRange[]> {
  const rolled: RolledRange[] = []
  const cursor = new RowCursor(writes)
  try {
    for (let first = await cursor.fill(); first !== undefined; first = await cursor.fill()) {
      const range = first.rowKey[0]!
      await using missed = new RowSorter()
      if (await findMissed(target, cursor, missed)) rolled.push(await rewrite(target, range, missed))
    }
  } finally {
    await cursor.close()
  }
  return rolled
}

/** Takes the writes of one range from the cursor. False if its rows have them all. */
async function findMissed({ backup, keepsGone }: RollTarget, writes: RowCursor, missed: RowSorter) {
  const range = writes.row!.rowKey[0]!
  const rows = new RowCursor(backup.rows(range))
  let hasAny = false
  try {
    for (let write = writes.row; write?.rowKey[0] === range; write = writes.row ?? (await writes.fill())) {
      const { rowKey } = write
      const object = rolledForward((await rows.seek(rowKey))?.object, write.object, keepsGone)
      if (object !== undefined) await missed.add([{ rowKey, object }])
      hasAny ||= object !== undefined
      writes.advance()
    }
  } finally {
    await rows.close()
  }
  return hasAny
}

async function rewrite(target: RollTarget, range: number, missed: RowSorter): Promise<RolledRange> {
  const { backup } = target
  const { backup: id, cluster } = backup.manifest
  const [own, layers] = [target.ownLayer(range), backup.layers(range)]
  const hasOwn = layers.at(-1)?.name === own.name
  // Before the file is replaced.
  const content =
    layers.length > Number(hasOwn)
      ? await contentOf(mergeSorted([backup.rows(range), missed.sorted()]))
      : undefined
  const rows = mergeSorted([hasOwn ? backup.pagesOf(own) : [], missed.sorted()])
  const file = await writeRange(
    dirname(join(backup.directory, own.name)),
    { backup: id, cluster, range },
    rows,
  )
  return { range, file, content: content ?? file }
}

async function contentOf(pages: Pages): Promise<RangeContent> {
  const hash = createHash('sha256')
  const sums = { rows: 0, bytes: 0 }
  for await (const page of pages) {
    const bytes = encodeRows(page)
    hash.update(bytes)
    sums.rows += page.length
    sums.bytes += bytes.length
  }
  return { ...sums, content: hash.digest('hex') }
}
