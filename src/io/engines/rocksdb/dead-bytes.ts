/**
 * Keeps the count of dead bytes (reclaim.ts) over a restart, in a file among RocksDB's own. It only decides when to
 * compact, so it is not synced, and errors are ignored. It is overwritten in place, which works on a full disk.
 */
import { constants, open, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { withFile } from '../../files.js'

const FILE = 'DEAD-BYTES'
const DIGITS = 16

export async function loadDeadBytes(directory: string): Promise<number> {
  const text = await readFile(join(directory, FILE), 'latin1').catch(() => '')
  return /^\d{1,16}\n$/.test(text) ? Number(text) : 0
}

export async function saveDeadBytes(directory: string, bytes: number): Promise<void> {
  const opening = open(join(directory, FILE), constants.O_CREAT | constants.O_WRONLY, 0o600)
  await withFile(opening, (file) => file.write(`${`${bytes}`.padStart(DIGITS, '0')}\n`, 0)).catch(() => {})
}
