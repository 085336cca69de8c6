/** Creates a node's storage ports, importing only the engine in use, and sets aside data that must no longer be used. */

import { X509Certificate } from 'node:crypto'
import { existsSync, readdirSync, renameSync } from 'node:fs'
import { statfs } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { limits } from '../common/limits.js'
import { Fault, UsageError } from '../config/errors.js'
import type { MysqlSettings, NodeConfig } from '../config/node-config.js'
import { parseMysqlUrl } from '../config/parsers.js'
import { readSettingFile } from '../config/setting-file.js'
import { writeDurablyNow } from '../io/durable-file.js'
import type { MysqlServer } from '../io/engines/mysql-session.js'
import type { MysqlTable } from '../io/engines/mysql-table.js'
import { makeDirectory, syncDirectoryNow } from '../io/files.js'
import { memoryEngineBytes, memoryShares, type ProcessMemory } from '../io/resources.js'
import type { DiskSpace } from '../io/space.js'
import type { Unmerged } from '../node/1-base/options.js'
import type { SideFile, Space } from '../ports/disk.js'
import type { Engine } from '../ports/engine.js'
import { claimDirectory } from './data-directory.js'

interface StoragePorts {
  readonly engine: Engine
  readonly sideFile: SideFile
  readonly space: Space
  /** With less free space, rows are refused. */
  readonly minFreeBytes: number
}

/** The memory engine's minimum is a share of its capacity. The minimum for disks could exceed all of it. */
const MEMORY_MIN_FREE = 1 / 8

/** `tables`: how many files an engine may keep open. Throws Fault where the directory is another engine's, or the engine's package is missing. */
export async function storagePorts(
  config: NodeConfig,
  tables: number,
  cacheBytes: number,
  memory: ProcessMemory,
): Promise<StoragePorts> {
  const { engine, dataDirectory, minFreeBytes, keepsWorkingDirectory = false } = config
  // The memory engine ignores the directory's contents.
  if (engine === 'memory') return inMemory(memory, cacheBytes)
  makeDirectory(dataDirectory)
  claimDirectory(dataDirectory, engine)
  switch (engine) {
    case 'rocksdb': {
      const { RocksdbEngine } = await import('../io/engines/rocksdb/engine.js')
      const { RocksdbSpace } = await import('../io/engines/rocksdb/room.js')
      const { engineBufferBytes } = memoryShares(memory)
      const { sideFile, space, writeBufferBytes } = await onDisk(dataDirectory, engineBufferBytes)
      const options = {
        maxOpenFiles: tables,
        blockCacheBytes: engineBufferBytes,
        verification: { indexBytes: engineBufferBytes / 2 },
        writeBufferBytes,
        minFreeBytes,
        keepsWorkingDirectory,
      }
      const rocksdb = new RocksdbEngine(join(dataDirectory, 'rows'), options)
      return { engine: rocksdb, sideFile, space: new RocksdbSpace(rocksdb.room, space), minFreeBytes }
    }
    case 'lmdb': {
      const { LmdbEngine, LmdbSpace, loadLmdb } = await import('../io/engines/lmdb.js')
      await loadLmdb().catch(missing)
      const lmdb = new LmdbEngine(join(dataDirectory, 'rows'), minFreeBytes)
      const { sideFile, space } = await onDisk(dataDirectory)
      return { engine: lmdb, sideFile, space: new LmdbSpace(lmdb, space), minFreeBytes }
    }
    case 'log': {
      const { LogEngine } = await import('../io/engines/log.js')
      const { sideFile, space } = await onDisk(dataDirectory)
      return {
        engine: new LogEngine(join(dataDirectory, 'rows'), minFreeBytes),
        sideFile,
        space,
        minFreeBytes,
      }
    }
    case 'mysql': {
      const { loadMysql } = await import('../io/engines/mysql-session.js')
      await loadMysql().catch(missing)
      const { MysqlEngine } = await import('../io/engines/mysql.js')
      const mysql = new MysqlEngine(mysqlTable(config))
      const { sideFile } = await onDisk(dataDirectory)
      return { engine: mysql, sideFile, space: mysql, minFreeBytes }
    }
    default:
      return engine satisfies never
  }
}

/** The engine's package is not installed. */
function missing({ message }: Error): never {
  throw new Fault(message)
}

/** The table is named like the node. */
function mysqlTable({ name, mysql, durability }: NodeConfig): MysqlTable {
  return { server: mysqlServer(mysql!), table: name, durable: durability !== 'os' }
}

async function inMemory(ofProcess: ProcessMemory, cacheBytes: number): Promise<StoragePorts> {
  const { MemoryEngine, MemorySideFile } = await import('../io/engines/memory.js')
  const bytes = memoryEngineBytes(ofProcess, cacheBytes)
  const memory = new MemoryEngine(bytes)
  const minFreeBytes = Math.floor(bytes * MEMORY_MIN_FREE)
  return { engine: memory, sideFile: new MemorySideFile(), space: memory, minFreeBytes }
}

/** A small disk gets small write buffers, and so a small reserve. */
async function onDisk(
  dataDirectory: string,
  most: number = limits.writeBufferBytes.most,
): Promise<{ sideFile: SideFile; space: DiskSpace; writeBufferBytes: number }> {
  const { DiskSideFile } = await import('../io/side-file.js')
  const { DiskSpace } = await import('../io/space.js')
  const { least } = limits.writeBufferBytes
  // Some file systems cannot tell their size.
  const disk = await statfs(dataDirectory).catch(() => undefined)
  const share = disk?.blocks ? Math.floor((disk.blocks * disk.bsize) / 32) : most
  const writeBufferBytes = Math.max(least, Math.min(most, share))
  const reserveBytes = 2 * writeBufferBytes + limits.storageReserveMarginBytes
  return {
    sideFile: new DiskSideFile(join(dataDirectory, 'boots')),
    space: new DiskSpace(join(dataDirectory, 'reserve'), reserveBytes),
    writeBufferBytes,
  }
}

const LONGEST_PASSWORD_BYTES = 1024
const LONGEST_AUTHORITIES_BYTES = 4 * 1024 * 1024

/** Combines the URL, password file and CA file into connection options. Throws UsageError. */
export function mysqlServer({ url, passwordFile, ca }: MysqlSettings): MysqlServer {
  const parts = parseMysqlUrl(url)!
  const password =
    passwordFile && readSettingFile('--mysql-password-file', passwordFile, LONGEST_PASSWORD_BYTES)
  const authorities = ca && authoritiesIn(ca)
  return {
    ...parts,
    ...(password !== undefined && { password: password.replace(/\r?\n$/, '') }),
    ...(authorities && { authorities }),
  }
}

function authoritiesIn(path: string): Buffer {
  const text = readSettingFile('--mysql-ca', path, LONGEST_AUTHORITIES_BYTES)
  try {
    new X509Certificate(text)
  } catch {
    throw new UsageError(`--mysql-ca: the file ${path} holds no certificate in PEM`)
  }
  return Buffer.from(text)
}

/** The files to set aside. The secret stays. */
const NODE_FILES = ['rows', 'rows-damaged', 'boots', 'reserve', 'engine', 'cores']

/**
 * Moves the node's files into a timestamped subdirectory, and returns its path. A MySQL table is renamed. Nothing is
 * deleted, since it may be the last copy of a write. `unmerged`: it holds acknowledged writes that no member has.
 */
export async function setAside(config: NodeConfig, wallMs: number, unmerged?: Unmerged): Promise<string> {
  if (config.engine === 'mysql') {
    const { setTableAside } = await import('../io/engines/mysql-table.js')
    await setTableAside(mysqlTable(config), wallMs)
  }
  return setFilesAside(config.dataDirectory, wallMs, unmerged)
}

/** The empty file that marks such a directory. */
const MARKS: Record<Unmerged, string> = {
  'second-cluster': 'unmerged',
  snapshot: 'unmerged-snapshot',
  'old-copy': 'unmerged-copy',
}

/** Lists the directories that were set aside with such writes, until the operator has removed them. */
export function unmergedDirectories(dataDirectory: string): (kind: Unmerged) => string[] {
  const names = existsSync(dataDirectory) ? readdirSync(dataDirectory) : []
  const found = names
    .filter((name) => name.startsWith('set-aside-'))
    .map((name) => resolve(dataDirectory, name))
    .filter((directory) => Object.values(MARKS).some((mark) => existsSync(join(directory, mark))))
  return (kind) => found.filter((directory) => existsSync(join(directory, MARKS[kind])))
}

/** The directories with rows that a member no longer uses, also those of its other processes. */
export function directoriesSetAside(dataDirectory: string): string[] {
  try {
    return readdirSync(dataDirectory).flatMap((name) => {
      const path = resolve(dataDirectory, name)
      if (/^core-\d+$/.test(name)) return directoriesSetAside(path)
      return name === 'rows-damaged' || name.startsWith('set-aside-') ? [path] : []
    })
  } catch {
    // The memory engine needs no directory.
    return []
  }
}

/** When a directory of this name was set aside; undefined for other names. */
export function setAsideAtMs(name: string): number | undefined {
  const [, hour, minute, second, ms] = /^set-aside-(.+T\d\d)-(\d\d)-(\d\d)-(\d+)Z$/.exec(name) ?? []
  return hour === undefined ? undefined : Date.parse(`${hour}:${minute}:${second}.${ms}Z`)
}

function setFilesAside(dataDirectory: string, wallMs: number, unmerged: Unmerged | undefined): string {
  const stamp = new Date(wallMs).toISOString().replace(/[:.]/g, '-')
  const aside = join(dataDirectory, `set-aside-${stamp}`)
  makeDirectory(aside)
  if (unmerged) writeDurablyNow(join(aside, MARKS[unmerged]), '')
  const present = new Set(readdirSync(dataDirectory))
  for (const name of NODE_FILES.filter((each) => present.has(each))) {
    renameSync(join(dataDirectory, name), join(aside, name))
  }
  syncDirectoryNow(aside)
  syncDirectoryNow(dataDirectory)
  return aside
}
