/** The persistent engines. */

import { basename, join } from 'node:path'
import { eventLoopScheduler, systemClock } from '../../../src/io/clock.js'
import { LmdbEngine, LmdbSpace } from '../../../src/io/engines/lmdb.js'
import { LogEngine } from '../../../src/io/engines/log.js'
import { MysqlEngine } from '../../../src/io/engines/mysql.js'
import { RocksdbEngine } from '../../../src/io/engines/rocksdb/engine.js'
import { systemRandom } from '../../../src/io/random.js'
import { DiskSideFile } from '../../../src/io/side-file.js'
import { DiskSpace } from '../../../src/io/space.js'
import { decodeObject, makeRowKey, rowObject } from '../../../src/kernel/index.js'
import {
  type GuardListener,
  type GuardOptions,
  type OpenFailure,
  type OpenReport,
  type ReopenReport,
  type RowRead,
  type StorageFault,
  StorageGuard,
} from '../../../src/node/1-base/storage/index.js'
import type { EngineName } from '../../../src/ports/engine.js'
import { makeRow } from '../../unit/node/storage/storage-world.js'

/** The engines that keep rows across a restart. */
type StoredEngine = Exclude<EngineName, 'memory'>

export interface StorageSettings extends Partial<GuardOptions> {
  readonly reserveBytes?: number
  /** For RocksDB only. */
  readonly writeBufferBytes?: number
  readonly engine?: StoredEngine
  /** Where the server of the engine mysql listens. */
  readonly socketPath?: string
}

const MiB = 1024 * 1024
const DEFAULTS = {
  durability: 'fsync',
  minFreeBytes: 0,
  cacheBytes: MiB,
  reserveBytes: 0,
  writeBufferBytes: MiB,
  engine: 'rocksdb',
} as const

export class StorageNode {
  readonly fences: string[] = []
  readonly reopens: ReopenReport[] = []
  readonly guard: StorageGuard
  /** In MySQL. */
  readonly table: string
  #onReopen: (() => void)[] = []

  constructor(directory: string, settings: StorageSettings = {}, listener: Partial<GuardListener> = {}) {
    const { reserveBytes, writeBufferBytes, engine, socketPath, ...options } = { ...DEFAULTS, ...settings }
    const quiet = () => {}
    this.table = basename(directory)
    const ports = {
      ...enginePorts(engine, directory, {
        writeBufferBytes,
        reserveBytes,
        socketPath,
        durable: options.durability !== 'os',
      }),
      sideFile: new DiskSideFile(join(directory, 'boots')),
      clock: systemClock,
      random: systemRandom,
      scheduler: eventLoopScheduler,
      log: { debug: quiet, info: quiet, warn: quiet, error: quiet },
    }
    const reopened = (report: ReopenReport) => {
      this.reopens.push(report)
      listener.reopened?.(report)
      for (const done of this.#onReopen.splice(0)) done()
    }
    this.guard = new StorageGuard(ports, options, {
      ...listener,
      fenced: (reason) => {
        this.fences.push(reason)
        listener.fenced?.(reason)
      },
      reopened,
      lostRows: reopened,
    })
  }

  /** Resolves to the report, or throws the OpenFailure. */
  open(): Promise<OpenReport> {
    return new Promise((resolve, reject) => {
      this.guard.open((failure: OpenFailure | undefined, report) =>
        report === undefined ? reject(failure) : resolve(report),
      )
    })
  }

  close(): Promise<void> {
    return new Promise((resolve) => this.guard.close(resolve))
  }

  put(key: string, value: string): Promise<StorageFault | undefined> {
    const row = makeRow(this.guard.incarnation, value)
    return new Promise((resolve) =>
      this.guard.write([{ type: 'row', rowKey: rowKeyOf(key), row, isNew: true }], resolve),
    )
  }

  drop(key: string): Promise<StorageFault | undefined> {
    return new Promise((resolve) => this.guard.write([{ type: 'drop', rowKey: rowKeyOf(key) }], resolve))
  }

  read(keys: readonly string[]): Promise<readonly RowRead[]> {
    return new Promise((resolve) => this.guard.read(keys.map(rowKeyOf), resolve))
  }

  /** Every row by scanning, under its key's name, and whether anything was damaged. */
  async scan(): Promise<{ rows: Map<string, RowRead>; damaged: boolean }> {
    const rows = new Map<string, RowRead>()
    let damaged = false
    for (let from: Uint8Array | undefined = new Uint8Array(0); from !== undefined;) {
      const start: Uint8Array = from
      const page = await new Promise<Parameters<Parameters<StorageGuard['scan']>[1]>[0]>((resolve) =>
        this.guard.scan({ from: start, maxRows: 500, maxBytes: MiB }, resolve),
      )
      for (const { rowKey, row } of page.rows)
        rows.set(Buffer.from(rowKey.subarray(3 + BUCKET.length)).toString(), row)
      damaged ||= page.damaged
      from = page.next
    }
    return { rows, damaged }
  }

  /** Resolves when the present or next fence is lifted. */
  reopened(): Promise<void> {
    return new Promise((resolve) => this.#onReopen.push(resolve))
  }
}

interface EngineSettings {
  readonly writeBufferBytes: number
  readonly reserveBytes: number
  readonly socketPath: string | undefined
  readonly durable: boolean
}

function enginePorts(name: StoredEngine, directory: string, settings: EngineSettings) {
  const { writeBufferBytes, reserveBytes, socketPath, durable } = settings
  if (name === 'mysql') {
    const server = { address: { socketPath: socketPath! }, user: 'root', password: '', database: 'rotunda' }
    const engine = new MysqlEngine({ server, table: basename(directory), durable })
    return { engine, space: engine }
  }
  const path = join(directory, 'db')
  const disk = new DiskSpace(join(directory, 'reserve'), reserveBytes)
  if (name === 'rocksdb')
    return { engine: new RocksdbEngine(path, { writeBufferBytes, blockCacheBytes: MiB }), space: disk }
  if (name === 'log') return { engine: new LogEngine(path), space: disk }
  const engine = new LmdbEngine(path)
  return { engine, space: new LmdbSpace(engine, disk) }
}

const BUCKET = Buffer.from('bucket')

export function rowKeyOf(key: string): Uint8Array {
  return makeRowKey(BUCKET, Buffer.from(key))
}

/** A row's value, or `missing` or `unreadable`. */
export function rowText(row: RowRead): string {
  if (row === undefined) return 'missing'
  if (row === 'unreadable') return 'unreadable'
  return Buffer.from(decodeObject(rowObject(row)).siblings[0]!.value).toString()
}
