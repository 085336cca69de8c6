import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'ava'
import { LmdbEngine } from '../../../src/io/engines/lmdb.js'
import { LogEngine } from '../../../src/io/engines/log.js'
import { MemoryEngine } from '../../../src/io/engines/memory.js'
import { MysqlEngine } from '../../../src/io/engines/mysql.js'
import { RocksdbEngine } from '../../../src/io/engines/rocksdb/engine.js'
import { flushDrive } from '../../../src/io/files.js'
import type { Completion, EngineError } from '../../../src/ports/engine.js'
import { needing } from '../../support/needing.js'
import { MYSQLD, MysqlServer } from '../../support/processes/mysql-server.js'
import { scratchFolder } from '../../support/scratch.js'
import { engineSuite } from './engine-suite.js'

engineSuite('memory', () => ({ engine: new MemoryEngine(64 * 1024 * 1024) }))

engineSuite('rocksdb', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'rotunda-engine-'))
  return {
    engine: new RocksdbEngine(join(directory, 'db')),
    dispose: () => rm(directory, { recursive: true, force: true }),
  }
})

engineSuite('lmdb', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'rotunda-engine-'))
  return {
    engine: new LmdbEngine(join(directory, 'db')),
    dispose: () => rm(directory, { recursive: true, force: true }),
  }
})

engineSuite('log', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'rotunda-engine-'))
  return {
    engine: new LogEngine(join(directory, 'db')),
    dispose: () => rm(directory, { recursive: true, force: true }),
  }
})

let server: Promise<MysqlServer> | undefined
let tables = 0

test.after.always(async () => (await server)?.remove())

if (MYSQLD === undefined) needing('MySQL or MariaDB', false)('mysql: the engine suite', (t) => t.fail())
else
  engineSuite('mysql', async () => {
    // The tests of other engines can hold up this process in the middle of a handshake.
    server ??= MysqlServer.start(['--connect-timeout=120'])
    const { socket } = await server
    const place = { address: { socketPath: socket }, user: 'root', password: '', database: 'rotunda' }
    return { engine: new MysqlEngine({ server: place, table: `t${tables++}`, durable: true }) }
  })

test('rocksdb: where its own sync is not enough, a batch is on the disk when the drive was flushed, and not if that failed', async (t) => {
  const directory = scratchFolder(t)
  const flushes: (() => void)[] = []
  let failure: NodeJS.ErrnoException | undefined
  const flush = async (path: string) => {
    // Only macOS needs the flush, and Windows cannot sync a file that is open for reading.
    if (process.platform !== 'win32') await flushDrive(path)
    await new Promise<void>((resolve) => flushes.push(resolve))
    if (failure !== undefined) throw failure
  }
  const engine = new RocksdbEngine(join(directory, 'db'), { flush })
  await ended((done) => engine.open(done))
  const put = (sync: boolean) =>
    ended((done) =>
      engine.batch([{ type: 'put', key: Buffer.from('k'), value: Buffer.from('v') }], sync, done),
    )
  t.is(await put(false), undefined)
  t.is(flushes.length, 0)
  let isDone = false
  const synced = put(true).finally(() => {
    isDone = true
  })
  while (flushes.length === 0) await new Promise((resolve) => setImmediate(resolve))
  t.false(isDone)
  flushes.shift()!()
  t.is(await synced, undefined)
  failure = Object.assign(new Error('EIO: i/o error, fsync'), { code: 'EIO' })
  const failed = put(true)
  while (flushes.length === 0) await new Promise((resolve) => setImmediate(resolve))
  flushes.shift()!()
  t.is((await failed)?.kind, 'io')
  t.is(await ended((done) => engine.close(done)), undefined)
})

function ended(call: (done: Completion<void>) => void): Promise<EngineError | undefined> {
  return new Promise((resolve) => call(resolve))
}
