/** `Engine.rewrite`, judged by the bytes in the files. Values are random, so compression hides none. */
import { randomBytes } from 'node:crypto'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { toPromise } from '../../../src/io/engines/gate.js'
import { LmdbEngine } from '../../../src/io/engines/lmdb.js'
import { LogEngine } from '../../../src/io/engines/log.js'
import { MemoryEngine } from '../../../src/io/engines/memory.js'
import { loadRocksdb, RocksdbEngine } from '../../../src/io/engines/rocksdb/engine.js'
import type { Engine, Rewrite, ScanResult } from '../../../src/ports/engine.js'
import { foundInFiles } from '../../support/processes/stored.js'

function subject(t: ExecutionContext, make: (path: string) => Engine) {
  const directory = mkdtempSync(join(tmpdir(), 'rotunda-rewrite-'))
  const engine = make(join(directory, 'rows'))
  const model = new Map<string, Buffer>()
  const open = () => toPromise<void>((done) => engine.open(done))
  const close = () => toPromise<void>((done) => engine.close(done))
  t.teardown(() => close().finally(() => rmSync(directory, { recursive: true })))
  const write = (keys: readonly string[], deletes = false) => {
    const operations = keys.map((name) => {
      const [key, value] = [Buffer.from(name), randomBytes(300)]
      if (deletes) model.delete(name)
      else model.set(name, value)
      return deletes ? ({ type: 'del', key } as const) : ({ type: 'put', key, value } as const)
    })
    return toPromise<void>((done) => engine.batch(operations, false, done))
  }
  const step = (rewrite: Rewrite) => write(['s']).then(() => toPromise<number>((done) => rewrite.step(done)))
  const rewrite = async () => {
    for (const steps = engine.rewrite!(); (await step(steps)) < 1;);
  }
  const matchesModel = async () => {
    const all = { from: Buffer.of(0), maxRows: 1e6, maxBytes: 1e9 }
    const { rows } = await toPromise<ScanResult>((done) => engine.scan(all, done))
    return (
      rows.length === model.size &&
      rows.every(({ key, value }) => model.get(`${Buffer.from(key)}`)?.equals(value))
    )
  }
  return { directory, engine, model, open, close, write, step, rewrite, matchesModel }
}

const KEYS = Array.from({ length: 5_000 }, (_, at) => `k${at}`)

for (const Kind of [RocksdbEngine, LogEngine, LmdbEngine]) {
  test(`${Kind.name}: a rewrite removes dead values, beside reads and writes`, async (t) => {
    const { directory, engine, model, open, close, write, rewrite, matchesModel } = subject(
      t,
      (path) => new Kind(path),
    )
    await open()
    await write(KEYS)
    await close().then(open)
    await write(KEYS.slice(0, 10))
    const dead = KEYS.slice(0, 40).map((key) => model.get(key)!)
    await write(KEYS.slice(0, 20), true)
    await write(KEYS.slice(20, 40))
    t.true(foundInFiles(directory, dead) > 0)

    let isDone = false
    const repeat = async (work: (round: number) => Promise<unknown>) => {
      for (let round = 0; !isDone; round++) await work(round)
    }
    await Promise.all([
      rewrite().finally(() => {
        isDone = true
      }),
      repeat((round) => write([KEYS[(round * 613) % KEYS.length]!], round % 3 === 0)),
      repeat(() => toPromise((done) => engine.getMany([Buffer.from('k99')], done))),
    ])
    t.is(foundInFiles(directory, dead), 0)
    t.true(await matchesModel())
    await close().then(open)
    t.true(await matchesModel())
  })

  test(`${Kind.name}: a rewrite that is abandoned or closed leaves nothing behind`, async (t) => {
    const { directory, engine, open, close, write, step, rewrite, matchesModel } = subject(
      t,
      (path) => new Kind(path),
    )
    await open()
    await write(KEYS)
    const abandoned = engine.rewrite!()
    t.true((await step(abandoned)) < 1)
    abandoned.abandon()
    await rewrite()
    await step(engine.rewrite!())
    await close().then(open)
    t.deepEqual(readdirSync(directory), ['rows'])
    t.true(await matchesModel())
  })
}

test('RocksdbEngine: a rewrite removes a value that the last level has kept for a snapshot', async (t) => {
  const { directory, open, rewrite } = subject(t, (path) => new RocksdbEngine(path))
  const raw = loadRocksdb()(join(directory, 'rows'))
  const put = (key: string, value: Buffer) => {
    const batch = raw.batch()
    batch.put(Buffer.from(key), value)
    return new Promise((resolve) => batch.write({ sync: false }, resolve))
  }
  const dead = randomBytes(300)
  await new Promise((resolve) =>
    raw.open({ createIfMissing: true, cacheSize: 0, writeBufferSize: 1e6, maxOpenFiles: 64 }, resolve),
  )
  await put('a', dead)
  const snapshot = raw.iterator({ reverse: false, limit: 1, fillCache: false, highWaterMark: 1 })
  for (const key of ['a', 'b']) await put(key, randomBytes(300))
  await new Promise((resolve) => raw.compactRange(Buffer.of(0), Buffer.of(255), resolve))
  await new Promise((resolve) => snapshot.end(() => raw.close(resolve)))
  await open()
  t.is(foundInFiles(directory, [dead]), 1)
  await rewrite()
  t.is(foundInFiles(directory, [dead]), 0)
})

test('LmdbEngine: a rewrite without room says how much it needs, and writes go on', async (t) => {
  const { open, write, rewrite, matchesModel } = subject(t, (path) => new LmdbEngine(path, 2 ** 52))
  await open()
  await t.throwsAsync(rewrite, { message: /needs up to \d+ MiB of free space/ })
  await write(['k'])
  t.true(await matchesModel())
})

test('Engine.size is about that of the rows', async (t) => {
  const onDisk = [RocksdbEngine, LogEngine, LmdbEngine].map((Kind) => (path: string) => new Kind(path))
  for (const make of [...onDisk, () => new MemoryEngine(1e9)]) {
    const { engine, open, write } = subject(t, make)
    await open()
    await write(KEYS)
    const bytes = await toPromise<number>((done) => engine.size!(done))
    t.true(bytes > 1.5e6 && bytes < 5e6, `${engine.name}: ${bytes}`)
  }
})
