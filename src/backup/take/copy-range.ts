/** Writes the file of one range from a live cluster, and takes unchanged rows from an earlier copy of it. */

import { createHash } from 'node:crypto'
import { type CopiedRow, encodeRows } from '../../formats/backup-rows.js'
import { type RangeContent, type RangeEnd, RangeFileWriter, type RangeHead } from '../files/range-file.js'
import { DamageFault, type StoredBackup } from '../files/stored-backup.js'
import type { Progress, Warn } from '../output.js'
import { boundsOf, type RangeSource } from '../range-source.js'

const NOTHING = new Uint8Array(0)

export interface RangeCopy {
  readonly source: RangeSource
  readonly bar: Progress
  readonly warn: Warn
  /** Where the file goes. */
  readonly directory: string
  readonly head: RangeHead
}

/**
 * - `changes`: the file has the changed rows, and rows without an object for keys that are gone.
 * - `all`: it has all rows.
 * - `all if changed`: the same, but no file is written if the earlier copy is up to date.
 */
export type Written = 'changes' | 'all' | 'all if changed'

export interface CopiedRange {
  /** Of all rows that the range has now. */
  readonly content: RangeContent
  /** Undefined if no file was needed. */
  readonly file: RangeEnd | undefined
  /** The earlier copy was damaged, so the file has all rows. */
  readonly isAnew?: true
}

/** Reads all values from the cluster. Of an empty range it writes a file only with `all if changed`. */
export function copyWhole(copy: RangeCopy, written: Written): Promise<CopiedRange> {
  const { source, head } = copy
  return write(copy, async (add) => {
    let hasRows = false
    for await (const rows of source.read(head.range)) {
      hasRows = true
      await add(rows, rows)
    }
    return hasRows || written === 'all if changed'
  })
}

/** Reads only the changed values from the cluster. */
export async function copySince(
  copy: RangeCopy,
  earlier: StoredBackup,
  written: Written,
): Promise<CopiedRange> {
  const { source, head } = copy
  try {
    return await write(copy, async (add) => {
      let [hasChanges, hasRows] = [false, false]
      for await (const compared of source.compare(boundsOf(head.range), earlier.rows(head.range))) {
        const rows = compared.flatMap(({ rowKey, present }) => (present ? [{ rowKey, object: present }] : []))
        const changes = compared.flatMap(({ rowKey, saved = NOTHING, present = NOTHING }) =>
          saved === present || Buffer.compare(saved, present) === 0 ? [] : [{ rowKey, object: present }],
        )
        hasChanges ||= changes.length > 0
        hasRows ||= rows.length > 0
        await add(rows, written === 'changes' ? changes : rows)
      }
      return written === 'all' ? hasRows : hasChanges
    })
  } catch (error) {
    if (!(error instanceof DamageFault)) throw error
    copy.warn(`${error.message}: its rows are read from the cluster again`)
    return { ...(await copyWhole(copy, written)), isAnew: true }
  }
}

type Add = (rows: readonly CopiedRow[], toFile: readonly CopiedRow[]) => Promise<void>

/** `fill` adds the rows, and says whether the file is needed. Leaves nothing behind if it fails. */
async function write(
  { directory, head, bar }: RangeCopy,
  fill: (add: Add) => Promise<boolean>,
): Promise<CopiedRange> {
  const hash = createHash('sha256')
  const sums = { rows: 0, bytes: 0 }
  const file: { writer?: RangeFileWriter } = {}
  const writer = async () => {
    file.writer ??= await RangeFileWriter.create(directory, head)
    return file.writer
  }
  try {
    const isNeeded = await fill(async (rows, toFile) => {
      const bytes = encodeRows(rows)
      hash.update(bytes)
      sums.rows += rows.length
      sums.bytes += bytes.length
      bar.read(rows.length, bytes.length)
      if (toFile.length > 0) await (await writer()).add(toFile)
    })
    const content = { ...sums, content: hash.digest('hex') }
    if (isNeeded) return { content, file: await (await writer()).finish() }
    await file.writer?.abandon()
    return { content, file: undefined }
  } catch (error) {
    await file.writer?.abandon()
    throw error
  }
}
