import { randomBytes } from 'node:crypto'
import { mkdtemp, readdir, rm, stat } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'ava'
import { RocksdbEngine } from '../../../src/io/engines/rocksdb/engine.js'
import type { BatchOperation } from '../../../src/ports/engine.js'

const ROWS = 100_000
const ROWS_A_BATCH = 5_000

test('what many deletions leave on the disk goes, while nothing is written', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'rotunda-compaction-'))
  const engine = new RocksdbEngine(join(directory, 'db'))
  t.teardown(async () => {
    await new Promise<unknown>((resolve) => engine.close(resolve))
    await rm(directory, { recursive: true, force: true })
  })
  const asked = (run: (done: (error?: Error) => void) => void) =>
    new Promise<void>((resolve, reject) => run((error) => (error ? reject(error) : resolve())))
  const write = async (operation: (key: Buffer) => BatchOperation) => {
    for (let at = 0; at < ROWS; at += ROWS_A_BATCH) {
      const keys = Array.from({ length: ROWS_A_BATCH }, (_, index) =>
        Buffer.from(`k${1_000_000 + at + index}`),
      )
      await asked((done) => engine.batch(keys.map(operation), false, done))
    }
  }
  const tableBytes = async () => {
    const files = await readdir(join(directory, 'db'))
    const sizes = files
      .filter((name) => name.endsWith('.sst'))
      .map((name) =>
        stat(join(directory, 'db', name)).then(
          ({ size }) => size,
          () => 0,
        ),
      )
    return (await Promise.all(sizes)).reduce((sum, size) => sum + size, 0)
  }
  await asked((done) => engine.open(done))
  await write((key) => ({ type: 'put', key, value: randomBytes(400) }))
  // A start writes what is in memory into tables.
  await asked((done) => engine.close(done))
  await asked((done) => engine.open(done))
  const full = await tableBytes()
  t.true(full > 16 * 1024 * 1024, `${full}`)
  await write((key) => ({ type: 'del', key }))
  let left = full
  for (const endMs = Date.now() + 60_000; Date.now() < endMs && left > full / 10;) {
    await new Promise((resolve) => setTimeout(resolve, 100))
    left = await tableBytes()
  }
  t.true(left <= full / 10, `${left} bytes of ${full} are left`)
})
