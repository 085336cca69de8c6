/** `rotunda backup --data DIR OUT`: an ordinary backup of what one data directory holds, made without a cluster. */

import { existsSync, readdirSync } from 'node:fs'
import { readdir, rm } from 'node:fs/promises'
import { basename, dirname, join, resolve } from 'node:path'
import { hasData, ownerOf } from '../../assembly/data-directory.js'
import { mysqlServer, setAsideAtMs } from '../../assembly/storage.js'
import { coreName } from '../../common/core-names.js'
import { Fault, UsageError } from '../../config/errors.js'
import type { Settings } from '../../config/settings.js'
import { WireError } from '../../formats/bytes.js'
import { PARTIAL } from '../../io/durable-file.js'
import { makeDirectory, syncDirectory } from '../../io/files.js'
import { type Engine, EngineError } from '../../ports/engine.js'
import { floorOf } from '../../protocol/atomic/floor.js'
import { savedBuckets } from '../../protocol/backups/bucket-list.js'
import { bucketProperties } from '../../protocol/buckets/buckets.js'
import {
  definitionJson,
  definitionOf,
  INDEX_REGISTER,
  isCreated,
} from '../../protocol/indexes/definitions.js'
import { digestText, Ring } from '../../protocol/membership/ring.js'
import { factsOf, presentMembers } from '../../protocol/membership/state.js'
import { runOf } from '../../protocol/tombstone-gc/history.js'
import * as manifests from '../files/manifest.js'
import { RANGES, type RangeEnd, writeRange } from '../files/range-file.js'
import type { Output, Warn } from '../output.js'
import { join as mergeObjects } from '../range-source.js'
import { mergeSorted } from '../sorted-rows.js'
import { StoredRows } from './stored-rows.js'

const CORE_DIRECTORY = /^core-(\d+)$/

/** `absent` of the manifest names the directories that could not be read in full. Throws Fault or UsageError. */
export async function backupDirectory(
  data: string,
  out: string,
  settings: Settings,
  output: Output,
): Promise<manifests.Manifest> {
  const stores: StoredRows[] = []
  for (const directory of databasesIn(data, output.warn))
    stores.push(new StoredRows(directory, await engineOf(directory, settings)))
  await prepare(out, resolve(data))
  try {
    for (const [index, store] of stores.entries()) await store.open(join(out, `repair-${index}${PARTIAL}`))
    return await copy(
      stores,
      out,
      { ...manifests.begin(clusterOf(stores)), directory: resolve(data) },
      output,
    )
  } catch (error) {
    if (!(error instanceof EngineError || error instanceof WireError)) throw error
    throw new Fault(`${data} cannot be read: ${error.message}`)
  } finally {
    for (const store of stores) await store.close()
  }
}

/** The directory itself and those of the member's worker processes. */
function databasesIn(data: string, warn: Warn): string[] {
  if (!existsSync(data)) throw new UsageError(`--data: ${data} does not exist`)
  const all = [data, ...subdirectories(data, (name) => CORE_DIRECTORY.test(name))]
  for (const directory of all)
    for (const aside of subdirectories(directory, (name) => setAsideAtMs(name) !== undefined))
      warn(`${aside} is not included: name it with --data for a backup of its own`)
  const found = all.filter(hasData)
  if (found.length === 0) throw new UsageError(`--data: ${data} is not a node's data directory`)
  return found
}

function subdirectories(directory: string, isWanted: (name: string) => boolean): string[] {
  try {
    return readdirSync(directory)
      .filter(isWanted)
      .map((name) => join(directory, name))
  } catch (error) {
    throw new UsageError(
      `--data: ${directory} cannot be read as a directory (${(error as NodeJS.ErrnoException).code})`,
    )
  }
}

async function engineOf(directory: string, settings: Settings): Promise<Engine> {
  const [engine, rows] = [ownerOf(directory), join(directory, 'rows')]
  if (engine === 'mysql') return mysqlEngineOf(resolve(directory), settings)
  if (!existsSync(rows)) throw new Fault(`${directory} has lost its database: ${rows} does not exist`)
  if (engine === 'rocksdb') {
    const { RocksdbEngine } = await import('../../io/engines/rocksdb/engine.js')
    return new RocksdbEngine(rows, { keepsWorkingDirectory: true })
  }
  if (engine === 'lmdb') return new (await import('../../io/engines/lmdb.js')).LmdbEngine(rows)
  if (engine === 'log') return new (await import('../../io/engines/log.js')).LogEngine(rows)
  throw new Fault(`${directory} belongs to the engine ${engine}, which this version does not know`)
}

/** The table is named after the process, and after the moment at which it was set aside. */
async function mysqlEngineOf(directory: string, settings: Settings): Promise<Engine> {
  const { name, mysqlUrl: url, mysqlPasswordFile: passwordFile, mysqlCa: ca } = settings
  if (name === undefined || url === undefined)
    throw new UsageError(`the rows of ${directory} are in MySQL: give the node's --name and --mysql-url`)
  const { MysqlEngine } = await import('../../io/engines/mysql.js')
  const { asideName, hasTable } = await import('../../io/engines/mysql-table.js')
  const asideMs = setAsideAtMs(basename(directory))
  const core = CORE_DIRECTORY.exec(basename(asideMs === undefined ? directory : dirname(directory)))
  const own = core === null ? name : coreName(name, Number(core[1]))
  const table = asideMs === undefined ? own : asideName(own, asideMs)
  const server = mysqlServer({ url, passwordFile, ca })
  const isThere = await hasTable(server, table).catch(({ message }: Error) => {
    throw new Fault(`the table ${table} cannot be read: ${message}`)
  })
  if (!isThere) throw new Fault(`the MySQL server has no table ${table}: check --name and --mysql-url`)
  return new MysqlEngine({ server, table, durable: false })
}

/** An interrupted backup of the same directory is written anew: its node may have run since. */
async function prepare(out: string, data: string): Promise<void> {
  makeDirectory(out)
  const [found, names] = [await manifests.load(out), await readdir(out)]
  const partial = names.filter((name) => name.endsWith(PARTIAL))
  const isInterrupted = found?.ended === null && found.directory === data
  if (!isInterrupted && names.length > partial.length)
    throw new Fault(`${out} is not empty: name another directory`)
  for (const name of partial) await rm(join(out, name), { recursive: true, force: true })
}

/**
 * Tombstone GC needs every member. So the directory holds no value whose tombstone was collected before a run of another member that the
 * directory knows of. If that member is still in that run, its history tells a restore what may have been deleted.
 */
function clusterOf(stores: readonly StoredRows[]): manifests.BegunManifest {
  const state = stores.find((store) => store.state !== undefined)?.state
  if (state === undefined) return { cluster: '0'.repeat(32), n: 0, q: 0, ring: '', members: [] }
  const members = presentMembers(state).map((member) => {
    const { id, name } = member
    const run = runOf(member)
    const isKnownToAll = stores.every((store) => {
      const facts = store.state && factsOf(store.state, id)
      return facts !== undefined && runOf(facts) === run
    })
    return { id, name, reapHistory: null, ...(isKnownToAll && { run }) }
  })
  const indexes = stores
    .map((store) => store.indexes)
    .reduce((all, one) => INDEX_REGISTER.merge(all, one))
    .filter(isCreated)
    .map(({ name }) => definitionJson(definitionOf(name)))
  const ring = new Ring(state)
  const atomicFloor = Math.max(...stores.map((store) => (store.state ? floorOf(store.state) : 0)))
  return {
    cluster: state.birth.clusterId,
    n: ring.n,
    q: ring.partitions,
    ring: digestText(ring.digest),
    members,
    buckets: savedBuckets(bucketProperties(state.buckets)),
    ...(indexes.length > 0 && { indexes }),
    ...(atomicFloor > 0 && { atomicFloor }),
  }
}

async function copy(
  stores: readonly StoredRows[],
  out: string,
  begun: manifests.Manifest,
  output: Output,
): Promise<manifests.Manifest> {
  await manifests.save(out, begun)
  const { backup, cluster } = begun
  const bar = output.progress('Backup', RANGES)
  const ends = new Map<number, RangeEnd>()
  try {
    for (let range = 0; range < RANGES; range++) {
      const rows = mergeSorted(
        stores.flatMap((store) => [store.rows(range), store.hints(range)]),
        mergeObjects,
      )
      ends.set(range, await writeRange(out, { backup, cluster, range }, rows, bar))
      bar.step()
    }
  } finally {
    bar.stop()
  }
  const damaged = stores.filter(({ isDamaged }) => isDamaged).map(({ directory }) => directory)
  const manifest = manifests.end(begun, ends, damaged)
  await syncDirectory(out)
  await manifests.save(out, manifest)
  return manifest
}
