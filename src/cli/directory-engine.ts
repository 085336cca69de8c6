/** A data directory belongs to one engine: another would find no rows there, and begin anew beside them. */
import { closeSync, existsSync, fsyncSync, openSync, readFileSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { syncDirectoryNow } from '../io/files.js'
import type { EngineName } from '../ports/engine.js'
import { Fault } from './ask.js'

const RECORD = 'engine'

/** What there is once a node has stored anything. */
const DATA = ['rows', 'boots']

/** Records whose directory it is, where nothing is in it. Throws Fault where it is another's. */
export function claimDirectory(directory: string, engine: Exclude<EngineName, 'memory'>): void {
  const owner = ownerOf(directory)
  if (owner === engine) return
  if (owner !== undefined) {
    const found = `the data directory ${directory} belongs to the engine ${owner}`
    throw new Fault(`${found}: start it with --engine ${owner}, or give --engine ${engine} an empty one`)
  }
  record(directory, engine)
}

export function hasData(directory: string): boolean {
  return DATA.some((name) => existsSync(join(directory, name)))
}

/** Builds that had RocksDB alone recorded nothing. */
export function ownerOf(directory: string): string | undefined {
  if (!hasData(directory)) return undefined
  try {
    return readFileSync(join(directory, RECORD), 'utf8').trim()
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return 'rocksdb'
    throw error
  }
}

/** On the disk before the first row is. */
function record(directory: string, engine: EngineName): void {
  const file = openSync(join(directory, RECORD), 'w', 0o600)
  try {
    writeSync(file, `${engine}\n`)
    fsyncSync(file)
  } finally {
    closeSync(file)
  }
  syncDirectoryNow(directory)
}
