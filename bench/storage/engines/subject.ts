/** An engine in a directory of its own, and the rows that it is given. MariaDB runs as long as the subject does. */
import { randomFillSync } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { toPromise } from '../../../src/io/engines/gate.js'
import { LmdbEngine } from '../../../src/io/engines/lmdb.js'
import { LogEngine } from '../../../src/io/engines/log.js'
import { MemoryEngine } from '../../../src/io/engines/memory.js'
import { MysqlEngine } from '../../../src/io/engines/mysql.js'
import { RocksdbEngine } from '../../../src/io/engines/rocksdb/engine.js'
import type { BatchOperation, Engine } from '../../../src/ports/engine.js'
import { MysqlServer } from '../../../test/support/processes/mysql-server.js'

const MiB = 1024 * 1024
const KEY_BYTES = 32
/** What the memory engine may need beside keys and values. */
const SPARE_BYTES = 64 * MiB

export interface Data {
  readonly name: string
  readonly keys: number
  readonly valueBytes: number
  readonly directory: string
}

interface SubjectOptions {
  /** Flags for MariaDB. */
  readonly serverFlags: readonly string[]
  /** If false, MariaDB may be configured to lose the latest writes. */
  readonly durable: boolean
}

export class Subject {
  readonly engine: Engine
  /** Where its rows are. */
  readonly files: string
  readonly #data: Data
  readonly #server: MysqlServer | undefined

  private constructor(data: Data, server: MysqlServer | undefined, durable: boolean) {
    this.files = filesOf(data)
    this.#data = data
    this.#server = server
    this.engine = engineOf(data, server, durable)
  }

  static async launch(data: Data, { serverFlags, durable }: SubjectOptions): Promise<Subject> {
    const server = data.name === 'mysql' ? await MysqlServer.start(serverFlags, data.directory) : undefined
    return new Subject(data, server, durable)
  }

  /** Closes the engine, and ends the server as its operator would. */
  async end(): Promise<void> {
    await toPromise<void>((done) => this.engine.close(done))
    await this.#server?.end('SIGTERM')
    await this.#server?.remove()
  }

  /** Values are random, so they do not compress. */
  write(which: readonly number[], sync: boolean): Promise<void> {
    const { valueBytes } = this.#data
    const values = randomFillSync(Buffer.allocUnsafeSlow(which.length * valueBytes))
    const operations: BatchOperation[] = which.map((one, index) => ({
      type: 'put',
      key: keyOf(one),
      value: values.subarray(index * valueBytes, (index + 1) * valueBytes),
    }))
    return toPromise((done) => this.engine.batch(operations, sync, done))
  }

  /** The anonymous memory of this process and the server. LMDB's mapped pages do not count. */
  get memoryBytes(): number {
    const pids = [process.pid, ...(this.#server === undefined ? [] : [this.#server.pid])]
    return pids.reduce((sum, pid) => sum + anonymousBytes(pid), 0)
  }
}

export function filesOf({ name, directory }: Data): string {
  return join(directory, name === 'mysql' ? 'data' : 'db')
}

/** Starts with a hash, like a real row key, so consecutive writes are scattered. */
export function keyOf(one: number): Buffer {
  const key = Buffer.alloc(KEY_BYTES, 'k')
  key.writeUInt32BE(Math.imul(one, 2_654_435_761) >>> 0)
  key.writeUInt32BE(one, 4)
  return key
}

export function anonymousBytes(pid: number): number {
  return 1024 * Number(/^Anonymous:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/smaps_rollup`, 'utf8'))![1])
}

function engineOf(data: Data, server: MysqlServer | undefined, durable: boolean): Engine {
  const { name, keys, valueBytes } = data
  switch (name) {
    case 'rocksdb':
      return new RocksdbEngine(filesOf(data))
    case 'lmdb':
      return new LmdbEngine(filesOf(data))
    case 'log':
      return new LogEngine(filesOf(data))
    case 'memory':
      return new MemoryEngine(4 * keys * (KEY_BYTES + valueBytes) + SPARE_BYTES)
    case 'mysql': {
      const place = {
        address: { socketPath: server!.socket },
        user: 'root',
        password: '',
        database: 'rotunda',
      }
      return new MysqlEngine({ server: place, table: 'rows', durable })
    }
    default:
      throw new Error(`there is no engine ${name}`)
  }
}

const ROWS_AT_ONCE = 1_000
/** Each of LMDB's commits is synced, and writes every page anew that it touches. */
const ROWS_AT_ONCE_LMDB = 100_000

/** Large buffers and no syncs, for filling only. Measurements use other flags. */
const SERVER_FLAGS = [
  '--innodb-buffer-pool-size=4G',
  '--innodb-log-file-size=1G',
  '--innodb-flush-log-at-trx-commit=0',
]

/** RocksDB's compaction counts as finished once this process stays below 5% of a core for several polls. */
const LOOK_MS = 1_000
const RESTING_LOOKS = 5
const RESTING_US = 50_000

/** Makes the database that is measured later, and leaves it at rest. */
export async function fill(data: Data): Promise<void> {
  const subject = await Subject.launch(data, { serverFlags: SERVER_FLAGS, durable: false })
  await toPromise<void>((done) => subject.engine.open(done))
  await putAll(subject, data)
  await untilAtRest()
  await subject.end()
}

export async function putAll(subject: Subject, { name, keys }: Data): Promise<void> {
  const atOnce = name === 'lmdb' ? ROWS_AT_ONCE_LMDB : ROWS_AT_ONCE
  for (let from = 0; from < keys; from += atOnce) {
    const rows = Array.from({ length: Math.min(atOnce, keys - from) }, (_, index) => from + index)
    await subject.write(rows, false)
  }
}

async function untilAtRest(): Promise<void> {
  for (let looks = 0; looks < RESTING_LOOKS;) {
    const before = process.cpuUsage()
    await sleep(LOOK_MS)
    const { user, system } = process.cpuUsage(before)
    looks = user + system < RESTING_US ? looks + 1 : 0
  }
}
