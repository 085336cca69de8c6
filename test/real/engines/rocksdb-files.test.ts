/** Checks our readers of RocksDB's formats against files that RocksDB wrote. */

import { randomBytes } from 'node:crypto'
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import test from 'ava'
import { loadRocksdb, RocksdbEngine } from '../../../src/io/engines/rocksdb/engine.js'
import { examineFiles } from '../../../src/io/engines/rocksdb/repair/examine.js'
import { logNames, walHasGap } from '../../../src/io/engines/rocksdb/repair/log.js'
import { RocksdbManifest } from '../../../src/io/engines/rocksdb/repair/manifest.js'
import { verifyTable } from '../../../src/io/engines/rocksdb/repair/table.js'
import type { Completion } from '../../../src/ports/engine.js'

const MiB = 1024 * 1024
const directory = mkdtempSync(join(tmpdir(), 'rotunda-files-'))
const database = join(directory, 'db')
const spanning = join(directory, 'spanning')

test.before(async () => {
  await session(database, 300, 40)
  await session(database, 400, 40)
})

test.after.always(() => rmSync(directory, { recursive: true, force: true }))

test('a MANIFEST without its last edits is refused, unless a crash before them explains it', async (t) => {
  const path = join(directory, 'edits')
  const copyOf = (...sources: string[]) => {
    const copy = mkdtempSync(join(directory, 'image-'))
    // Windows lets nobody read the lock of an open database.
    const filter = (file: string) => !file.endsWith('LOCK')
    for (const source of sources) cpSync(source, copy, { recursive: true, filter })
    return copy
  }
  // The first open creates the database, and the second replays a log.
  for (let opens = 0; opens < 2; opens++) {
    const raw = loadRocksdb()(path) as unknown as Record<string, (...args: unknown[]) => void>
    const call = (method: string, ...args: unknown[]) => new Promise((done) => raw[method]!(...args, done))
    await call('open', { createIfMissing: true })
    for (const flushes of [1, 2, 3]) {
      await call('put', 'key', `value ${flushes}`)
      const before = copyOf(path)
      await call('compactRange', 'a', 'z')
      if (flushes === 2) await call('put', 'later', 'in the new log')
      t.false(await examineFiles(path))
      const crashed = copyOf(path, before)
      t.false(await examineFiles(crashed))
      const reverted = copyOf(path)
      for (const name of readdirSync(before).filter((one) => /^(MANIFEST|CURRENT)/.test(one)))
        cpSync(join(before, name), join(reverted, name))
      await t.throwsAsync(examineFiles(reverted), { message: /MANIFEST is older .* does not list \d+\.sst/ })
    }
    await call('close')
  }
})

test('a sound table is sound', async (t) => {
  t.is(await verifyTable(file('.sst'), 'ends'), undefined)
  t.is(await verifyTable(file('.sst'), 'all'), undefined)
})

test('a flipped bit anywhere in a table is found', async (t) => {
  const table = readFileSync(file('.sst'))
  for (let at = 0; at < table.length; at += 11) {
    t.not(await verifyTable(saved('flipped', flipped(table, at)), 'all'), undefined, `byte ${at}`)
  }
})

test('a table that was cut anywhere is found by its ends', async (t) => {
  const table = readFileSync(file('.sst'))
  for (let length = 0; length < table.length; length += 997) {
    t.not(await verifyTable(saved('cut', table.subarray(0, length)), 'ends'), undefined, `${length} bytes`)
  }
})

test('sound logs have no hole, nor has one that is cut at any point', async (t) => {
  t.false(await holes(readFileSync(file('.log'))))
  const log = readFileSync(file('.log'))
  for (let length = 0; length < log.length; length += 487)
    t.false(await holes(log.subarray(0, length)), `${length} bytes`)
})

test('a flipped bit in a log is a hole, unless only the last record is hit', async (t) => {
  const log = readFileSync(file('.log'))
  let found = 0
  for (let at = 0; at < log.length - 600; at += 331) {
    if (await holes(flipped(log, at))) found++
    else t.fail(`byte ${at} of ${log.length}`)
  }
  t.true(found > 50)
  t.false(await holes(flipped(log, log.length - 5)))
})

test('a record that spans blocks: damaged in its middle it is a hole, at the torn end it is none', async (t) => {
  await session(spanning, 3, 100_000)
  const log = readFileSync(file('.log', spanning))
  t.true(log.length > 300_000)
  t.true(await holes(flipped(log, 150_000)))
  t.false(await holes(flipped(log, log.length - 50_000)))
  const zeroed = Buffer.from(log)
  zeroed.fill(0, 120_000, 121_000)
  t.true(await holes(zeroed))
})

test('damage at the end of one log is a hole if another follows', async (t) => {
  const log = readFileSync(file('.log'))
  t.true(await holes(log.subarray(0, log.length - 10), log))
  t.false(await holes(log, log.subarray(0, log.length - 10)))
})

test('what a killed process has left of a table is no damage: the database opens, and is scanned', async (t) => {
  const left = join(directory, 'left')
  await session(left, 300, 40)
  await session(left, 300, 40)
  writeFileSync(join(left, '009999.sst'), Buffer.alloc(20))
  writeFileSync(join(left, '009998.sst'), readFileSync(file('.sst', left)).subarray(0, 4000))
  t.is(await scanned(left), 300)
})

test('a table that is in force and was cut is damage', async (t) => {
  const cut = join(directory, 'cut-database')
  await session(cut, 300, 40)
  await session(cut, 300, 40)
  const table = file('.sst', cut)
  writeFileSync(table, readFileSync(table).subarray(0, 4000))
  await t.throwsAsync(scanned(cut), { message: /damaged/ })
})

test('the MANIFEST names the tables in force, however it is read', async (t) => {
  const busy = join(directory, 'busy')
  const engine = new RocksdbEngine(busy, { writeBufferBytes: 64 * 1024 })
  await asked((done) => engine.open(done))
  const follower = new RocksdbManifest(busy)
  const sizes = new Set<number>()
  for (let round = 0; round < 60; round++) {
    for (let i = 0; i < 20; i++) {
      const value = randomBytes(8000)
      await asked((done) =>
        engine.batch(
          [{ type: 'put', key: Buffer.from(`key-${(round * 20 + i) % 300}`), value }],
          false,
          done,
        ),
      )
    }
    t.is(await count(engine), Math.min(300, (round + 1) * 20), 'a scan beside flushes and compactions')
    sizes.add((await follower.tables())!.size)
  }
  await asked((done) => engine.close(done))
  t.deepEqual(await new RocksdbManifest(busy).tables(), await follower.tables())
  t.true(sizes.size > 2, 'tables came and went')
  await asked((done) => engine.open(done))
  // Once compactions have finished, the directory holds only live tables.
  for (let tries = 0; ; tries++) {
    const inForce = await follower.tables()
    const there = new Set(tableNumbers(busy))
    if (isDeepStrictEqual(there, new Set(inForce!.keys()))) break
    t.true(tries < 200, `in force ${[...inForce!.keys()].join()}, there ${[...there].join()}`)
    await setTimeout(25)
  }
  await asked((done) => engine.close(done))
})

test('a MANIFEST that was cut anywhere names tables that were in force before, and never fails', async (t) => {
  const whole = await new RocksdbManifest(database).tables()
  t.true(whole!.size > 0)
  const name = readFileSync(join(database, 'CURRENT'), 'latin1').trim()
  const bytes = readFileSync(join(database, name))
  const seen = new Set<number>()
  for (let length = 0; length <= bytes.length; length++) {
    const folder = join(directory, 'manifest')
    rmSync(folder, { recursive: true, force: true })
    mkdirSync(folder)
    writeFileSync(join(folder, 'CURRENT'), `${name}\n`)
    writeFileSync(join(folder, name), bytes.subarray(0, length))
    const tables = await new RocksdbManifest(folder).tables()
    for (const table of tables!.keys()) seen.add(table)
    if (length === 0) t.is(tables!.size, 0)
    if (length === bytes.length) t.deepEqual(tables, whole)
  }
  t.true([...whole!.keys()].every((table) => seen.has(table)))
  t.true(seen.size <= 10, 'no number was made up')
  t.is(await new RocksdbManifest(join(directory, 'nowhere')).tables(), undefined)
})

test('a start reads a MANIFEST of 256 MiB in little memory, and ignores a half-written table', async (t) => {
  const large = join(directory, 'large')
  // The binding writes alone. The engine would list the tables every second, with these huge keys in hexadecimal.
  const raw = loadRocksdb()(large)
  const options = { createIfMissing: true, cacheSize: MiB, writeBufferSize: 64 * 1024, maxOpenFiles: 4_096 }
  t.falsy(await new Promise((done) => raw.open(options, done)))
  const manifest = () => join(large, readFileSync(join(large, 'CURRENT'), 'latin1').trim())
  // The MANIFEST holds the first and last key of every table, and each batch here becomes a table.
  let rows = 0
  for (; statSync(manifest()).size <= 256 * MiB; rows++) {
    const batch = raw.batch()
    batch.put(Buffer.alloc(MiB, `${rows % 3} ${rows} `), Buffer.from('v'))
    t.falsy(await new Promise((done) => batch.write({ sync: false }, done)))
  }
  await new Promise((done) => raw.close(done))
  const before = process.memoryUsage().rss
  const inForce = await new RocksdbManifest(large).tables()
  t.true(process.memoryUsage().rss - before < 64 * MiB)
  t.true(inForce!.size > 0)
  const there = tableNumbers(large)
  t.true([...inForce!.keys()].every((number) => there.includes(number)))
  writeFileSync(join(large, '009999.sst'), Buffer.alloc(20))
  t.is(await scanned(large), rows)
})

test('where the MANIFEST does not tell, the engine refuses in its own words, whatever lies beside it', async (t) => {
  const lost = join(directory, 'lost-manifest')
  await session(lost, 300, 40)
  await session(lost, 300, 40)
  writeFileSync(join(lost, '009999.sst'), Buffer.alloc(20))
  writeFileSync(join(lost, 'CURRENT'), 'MANIFEST-999999\n')
  await t.throwsAsync(scanned(lost), { message: /MANIFEST-999999/ })
})

/** Opens, which writes the last session's log into a table, and writes `count` rows in batches of their own. */
async function session(path: string, count: number, valueBytes: number): Promise<void> {
  const engine = new RocksdbEngine(path)
  await asked((done) => engine.open(done))
  for (let i = 0; i < count; i++) {
    const value = Buffer.alloc(valueBytes, `${i},`)
    await asked((done) => engine.batch([{ type: 'put', key: Buffer.from(`key-${i}`), value }], false, done))
  }
  await asked((done) => engine.close(done))
}

/** Opens, scans everything, closes: the number of rows. */
async function scanned(path: string): Promise<number> {
  const engine = new RocksdbEngine(path)
  await asked((done) => engine.open(done))
  try {
    return await count(engine)
  } finally {
    await asked((done) => engine.close(done))
  }
}

function count(engine: RocksdbEngine): Promise<number> {
  const range = { from: Buffer.alloc(0), maxRows: 10_000, maxBytes: 1 << 30 }
  return new Promise((resolve, reject) =>
    engine.scan(range, (error, result) =>
      error === undefined ? resolve(result.rows.length) : reject(error),
    ),
  )
}

async function holes(...logs: readonly Buffer[]): Promise<boolean> {
  const folder = mkdtempSync(join(directory, 'logs-'))
  for (const [index, log] of logs.entries()) writeFileSync(join(folder, `00000${index + 1}.log`), log)
  return await walHasGap(folder, await logNames(folder), undefined)
}

function saved(name: string, bytes: Buffer): string {
  writeFileSync(join(directory, name), bytes)
  return join(directory, name)
}

/** The largest file of that kind. */
function file(extension: string, path = database): string {
  const names = readdirSync(path).filter((name) => name.endsWith(extension))
  const [largest] = names
    .map((name) => join(path, name))
    .sort((a, b) => readFileSync(b).length - readFileSync(a).length)
  return largest!
}

function tableNumbers(path: string): number[] {
  const names = readdirSync(path).filter((name) => name.endsWith('.sst'))
  return names.map((name) => Number.parseInt(name, 10))
}

function flipped(bytes: Buffer, at: number): Buffer {
  const copy = Buffer.from(bytes)
  copy[at]! ^= 1 << (at % 8)
  return copy
}

function asked(call: (done: Completion<void>) => void): Promise<void> {
  return new Promise((resolve, reject) => call((error) => (error === undefined ? resolve() : reject(error))))
}
