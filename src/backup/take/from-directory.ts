/** `rotunda backup --data DIR OUT`: an ordinary backup of what the data directories of stopped nodes hold, made without a cluster. */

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
import { StoredBackup } from '../files/stored-backup.js'
import type { Output, Warn } from '../output.js'
import { join as mergeObjects } from '../range-source.js'
import { mergeSorted } from '../sorted-rows.js'
import { rollForward } from './roll-forward.js'
import { StoredRows } from './stored-rows.js'
import { StoredTransactions } from './stored-transactions.js'

const CORE_DIRECTORY = /^core-(\d+)$/

/** The settings with which a node ran, as far as they tell where its rows are. */
export type StoppedNode = { readonly data: string } & Pick<
  Settings,
  'name' | 'mysqlUrl' | 'mysqlPasswordFile' | 'mysqlCa'
>

/** `absent` of the manifest names the directories that could not be read in full. Throws Fault or UsageError. */
export async function backupDirectories(
  nodes: readonly StoppedNode[],
  out: string,
  output: Output,
): Promise<manifests.Manifest> {
  const stores: StoredRows[] = []
  for (const node of nodes)
    for (const directory of databasesIn(node.data, output.warn)) {
      if (stores.some((store) => resolve(store.directory) === resolve(directory)))
        throw new UsageError(`--data: ${directory} is given twice`)
      stores.push(new StoredRows(directory, await engineOf(directory, node)))
    }
  const directory = nodes.map(({ data }) => resolve(data)).join(', ')
  await prepare(out, directory)
  try {
    for (const [index, store] of stores.entries()) await store.open(join(out, `repair-${index}${PARTIAL}`))
    if (nodes.length > 1 && new Set(stores.flatMap(({ state }) => state?.birth.clusterId ?? [])).size > 1)
      throw new Fault('--data names directories of different clusters: make a backup of each cluster')
    return await copy(stores, out, { ...manifests.begin(clusterOf(stores)), directory }, output)
  } catch (error) {
    if (!(error instanceof EngineError || error instanceof WireError)) throw error
    throw new Fault(`${nodes.map(({ data }) => data).join(' or ')} cannot be read: ${error.message}`)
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

async function engineOf(directory: string, settings: StoppedNode): Promise<Engine> {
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
async function mysqlEngineOf(directory: string, settings: StoppedNode): Promise<Engine> {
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
  await using transactions = new StoredTransactions(stores)
  await manifests.save(out, { ...begun, ...(transactions.standing && { transactions: 'partial' }) })
  const { backup, cluster } = begun
  const bar = output.progress('Backup', RANGES)
  const ends = new Map<number, RangeEnd>()
  try {
    for (let range = 0; range < RANGES; range++) {
      const rows = mergeSorted(
        stores.flatMap((store) => [store.rows(range), store.hints(range)]),
        mergeObjects,
      )
      ends.set(
        range,
        await writeRange(out, { backup, cluster, range }, transactions.withoutRecords(rows), bar),
      )
      bar.step()
    }
  } finally {
    bar.stop()
  }
  const copied = new StoredBackup(out, begun)
  const target = { backup: copied, ownLayer: (range: number) => copied.layers(range)[0]!, keepsGone: true }
  for (const { range, file } of await rollForward(target, transactions.writes())) ends.set(range, file)
  const { standing } = transactions
  const damaged = stores.filter(({ isDamaged }) => isDamaged).map(({ directory }) => directory)
  const manifest = manifests.end({ ...begun, ...(standing && { transactions: standing }) }, ends, damaged)
  await syncDirectory(out)
  await manifests.save(out, manifest)
  return manifest
}
