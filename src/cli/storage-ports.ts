/** What a node stores its rows with. Only the engine that is used is loaded. */
import { join } from 'node:path'
import type { MysqlTable } from '../io/engines/mysql-table.js'
import { makeDirectory } from '../io/files.js'
import { memoryEngineBytes, type ProcessMemory } from '../io/resources.js'
import { limits } from '../limits.js'
import type { SideFile, Space } from '../ports/disk.js'
import type { Engine } from '../ports/engine.js'
import { Fault } from './ask.js'
import { claimDirectory } from './directory-engine.js'
import { mysqlServer } from './mysql-server.js'
import type { NodeConfig } from './node-config.js'

export interface StoragePorts {
  readonly engine: Engine
  readonly sideFile: SideFile
  readonly space: Space
  /** Below it rows are refused. */
  readonly floorBytes: number
}

/** Of the room of an engine in memory: what would be little for a disk may be all of it. */
const MEMORY_FLOOR = 1 / 8

/** `tables`: how many files an engine may keep open. Throws Fault where the directory is another engine's, or the engine's package is missing. */
export async function storagePorts(
  config: NodeConfig,
  tables: number,
  cacheBytes: number,
  memory: ProcessMemory,
): Promise<StoragePorts> {
  const { engine, dataDirectory, freeSpaceFloorBytes: floorBytes } = config
  // It leaves the directory alone, whatever lies there.
  if (engine === 'memory') return inMemory(memory, cacheBytes)
  makeDirectory(dataDirectory)
  claimDirectory(dataDirectory, engine)
  switch (engine) {
    case 'rocksdb': {
      const { RocksdbEngine } = await import('../io/engines/rocksdb.js')
      const rocksdb = new RocksdbEngine(join(dataDirectory, 'rows'), { maxOpenFiles: tables })
      return { engine: rocksdb, ...(await onDisk(dataDirectory)), floorBytes }
    }
    case 'lmdb': {
      const { loadLmdb } = await import('../io/engines/lmdb.js')
      await loadLmdb().catch(missing)
      const { LmdbEngine } = await import('../io/engines/lmdb.js')
      const { LmdbSpace } = await import('../io/engines/lmdb.js')
      const lmdb = new LmdbEngine(join(dataDirectory, 'rows'))
      const { sideFile, space } = await onDisk(dataDirectory)
      return { engine: lmdb, sideFile, space: new LmdbSpace(lmdb, space), floorBytes }
    }
    case 'log': {
      const { LogEngine } = await import('../io/engines/log.js')
      return {
        engine: new LogEngine(join(dataDirectory, 'rows')),
        ...(await onDisk(dataDirectory)),
        floorBytes,
      }
    }
    case 'mysql': {
      const { loadMysql } = await import('../io/engines/mysql-session.js')
      await loadMysql().catch(missing)
      const { MysqlEngine } = await import('../io/engines/mysql.js')
      const mysql = new MysqlEngine(mysqlTable(config))
      const { sideFile } = await onDisk(dataDirectory)
      return { engine: mysql, sideFile, space: mysql, floorBytes }
    }
    default:
      return engine satisfies never
  }
}

/** The package of an engine is not there. */
function missing({ message }: Error): never {
  throw new Fault(message)
}

/** The table is named like the node. */
export function mysqlTable({ name, mysql, durability }: NodeConfig): MysqlTable {
  return { server: mysqlServer(mysql!), table: name, durable: durability !== 'os' }
}

async function inMemory(ofProcess: ProcessMemory, cacheBytes: number): Promise<StoragePorts> {
  const { MemoryEngine, MemorySideFile } = await import('../io/engines/memory.js')
  const bytes = memoryEngineBytes(ofProcess, cacheBytes)
  const memory = new MemoryEngine(bytes)
  const floorBytes = Math.floor(bytes * MEMORY_FLOOR)
  return { engine: memory, sideFile: new MemorySideFile(), space: memory, floorBytes }
}

async function onDisk(dataDirectory: string): Promise<{ sideFile: SideFile; space: Space }> {
  const { DiskSideFile } = await import('../io/side-file.js')
  const { DiskSpace } = await import('../io/space.js')
  return {
    sideFile: new DiskSideFile(join(dataDirectory, 'boots')),
    space: new DiskSpace(join(dataDirectory, 'reserve'), limits.storageReserveBytes),
  }
}
