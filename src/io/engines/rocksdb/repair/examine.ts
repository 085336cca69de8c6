/**
 * Checks that the files of a closed database belong together. An open destroys the evidence: it deletes the logs, and
 * every table that the MANIFEST does not list.
 *
 * RocksDB takes a MANIFEST that has lost its last edits for one that a crash has interrupted. The other files tell the
 * two apart. A flush or compaction writes a table, then the edit, and only then deletes the log or the tables that it
 * has read. So after a crash, every file that the MANIFEST needs is still there.
 */
import { readdir } from 'node:fs/promises'
import { EngineError } from '../../../../ports/engine.js'
import { fileNumber, logNames, walHasGap } from './log.js'
import { RocksdbManifest } from './manifest.js'

/** True if writes are missing in or before the logs. Rejects with `corrupt` if an open would delete rows. */
export async function examineFiles(directory: string): Promise<boolean> {
  const manifest = new RocksdbManifest(directory)
  const live = await manifest.tables()
  // The directory is new, or RocksDB refuses it.
  if (live === undefined) return false
  const { from, to } = manifest.firstLog
  const logs = (await logNames(directory)).filter((name) => fileNumber(name) >= from)
  const tables = (await readdir(directory)).filter((name) => /^\d+\.sst$/.test(name))
  const unlisted = tables.filter((name) => !live.has(fileNumber(name)))
  const lacksTable = tables.length - unlisted.length < live.size
  const lacksLog = logs.length > 0 && fileNumber(logs[0]!) > to
  if (unlisted.length > 0 && (lacksTable || lacksLog))
    throw new EngineError(
      'corrupt',
      `the MANIFEST is older than the other files in ${directory}, and does not list ${unlisted.join(', ')}`,
    )
  return await walHasGap(directory, logs, manifest.lastSequence)
}
