/** A data directory that must not be used any more is never deleted: it may hold the last copy of something. */
import { mkdirSync, readdirSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import { syncDirectoryNow } from '../io/files.js'
import type { NodeConfig } from './node-config.js'
import { mysqlTable } from './storage-ports.js'

/** What a node keeps of itself; the secret stays where it is. */
const NODE_FILES = ['rows', 'rows-damaged', 'boots', 'reserve', 'engine', 'cores']

/** Moves the node's files into a directory beside them, named for the moment, and gives that directory's path. A table of a server's is renamed. */
export async function setAside(config: NodeConfig, wallMs: number): Promise<string> {
  if (config.engine === 'mysql') {
    const { setTableAside } = await import('../io/engines/mysql-table.js')
    await setTableAside(mysqlTable(config), wallMs)
  }
  return setFilesAside(config.dataDirectory, wallMs)
}

/** When a directory of this name was set aside; undefined for other names. */
export function setAsideAtMs(name: string): number | undefined {
  const [, hour, minute, second, ms] = /^set-aside-(.+T\d\d)-(\d\d)-(\d\d)-(\d+)Z$/.exec(name) ?? []
  return hour === undefined ? undefined : Date.parse(`${hour}:${minute}:${second}.${ms}Z`)
}

function setFilesAside(dataDirectory: string, wallMs: number): string {
  const stamp = new Date(wallMs).toISOString().replace(/[:.]/g, '-')
  const aside = join(dataDirectory, `set-aside-${stamp}`)
  mkdirSync(aside, { mode: 0o700 })
  const present = new Set(readdirSync(dataDirectory))
  for (const name of NODE_FILES.filter((each) => present.has(each))) {
    renameSync(join(dataDirectory, name), join(aside, name))
  }
  syncDirectoryNow(aside)
  syncDirectoryNow(dataDirectory)
  return aside
}
