/** Scans of RocksDB verify the blocks that their iterators read, and few others. */

import { createHash } from 'node:crypto'
import {
  cpSync,
  existsSync,
  fstatSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import test from 'ava'
import { toPromise } from '../../../src/io/engines/gate.js'
import { loadRocksdb, RocksdbEngine } from '../../../src/io/engines/rocksdb/engine.js'
import { verifyTable } from '../../../src/io/engines/rocksdb/repair/table.js'
import type {
  BatchOperation,
  EngineError,
  ScanRange,
  ScanResult,
  ScrubStep,
} from '../../../src/ports/engine.js'

const directory = mkdtempSync(join(tmpdir(), 'rotunda-scan-'))
const database = join(directory, 'db')
const KEYS = 6_000
/** Scans verify only what they need, and nothing else does. */
const LAZY = { verification: { atOnceBytes: 0, freshMs: 0 } }
const live = new Set<number>()
/** By inode: the byte ranges that the engine has read itself, which it does only to verify them. */
const verified = new Map<number, [number, number][]>()
const readers = new Set<FileHandle>()
/** Makes those reads fail, as a bad sector does. */
let isUnreadable = (_from: number, _to: number) => false

const keyOf = (index: number) => Buffer.from(`key-${String(index).padStart(5, '0')}`)
const valueAt = (index: number) => createHash('shake256', { outputLength: 200 }).update(`${index}`).digest()
const below = (bound: number, seed: string) => createHash('md5').update(seed).digest().readUInt32LE() % bound

/** Makes many tables in level 1. Above them lie long runs of deletions, scattered ones, and a table of one far key. */
test.before(async () => {
  const all = Array.from({ length: KEYS }, (_, index) => index)
  for (let first = 0; first < KEYS; first += 250) {
    await session(all.slice(first, first + 250), [])
    await compact(keyOf(first), keyOf(first + 249))
  }
  await session([], [...all.slice(900, 2_300), ...all.slice(5_700)])
  await session(
    [1_500],
    all.filter((index) => index > 3_000 && index < 4_500 && index % 40 !== 0),
  )
  await session([KEYS + 9], [])
  await session([], all.slice(2_600, 2_900))
  const file = await open(join(database, 'CURRENT'))
  const prototype = Object.getPrototypeOf(file)
  await file.close()
  const { read } = prototype
  prototype.read = function (this: FileHandle, bytes: Buffer, at: number, length: number, offset: number) {
    if (isUnreadable(offset, offset + length))
      return Promise.reject(Object.assign(new Error('i/o error'), { code: 'EIO' }))
    readers.add(this)
    const { ino } = fstatSync(this.fd)
    verified.set(ino, [...(verified.get(ino) ?? []), [offset, offset + length]])
    return read.call(this, bytes, at, length, offset)
  }
})

test.after.always(() => rmSync(directory, { recursive: true, force: true }))

test.serial(
  'scans are right although every unverified byte is garbage while their iterators read',
  async (t) => {
    const restore = spoilDuringIterators()
    t.teardown(restore)
    let partial = 0
    for (let seed = 0; seed < 120; seed++) {
      const first = below(KEYS, `first ${seed}`)
      const end = seed % 5 === 0 ? undefined : first + 1 + below(seed % 3 === 0 ? 20 : 3_000, `end ${seed}`)
      const [maxRows, reverse] = [[1, 10, 300][below(3, `rows ${seed}`)]!, seed % 2 === 1]
      const range = { from: keyOf(first), ...(end && { to: keyOf(end) }), reverse, maxRows, maxBytes: 20_000 }
      const engine = await opened(database)
      if (seed === 0) t.true(engine.room.tables.filter(({ level }) => level > 0).length > 3)
      const { rows, done } = await scan(engine, range).finally(() => close(engine))
      const inRange = [...live].filter((index) => index >= first && index < (end ?? Number.POSITIVE_INFINITY))
      inRange.sort((one, other) => (reverse ? other - one : one - other))
      const wanted = inRange.slice(0, Math.min(maxRows, Math.ceil(20_000 / 209)))
      t.deepEqual(
        { keys: rows.map(({ key }) => String(key)), done },
        { keys: wanted.map((index) => String(keyOf(index))), done: wanted.length === inRange.length },
        `seed ${seed}`,
      )
      t.true(rows.every(({ value }, at) => valueAt(wanted[at]!).equals(value)))
      if (verifiedBytes() < tableBytes() / 2) partial++
    }
    t.true(partial > 60, `${partial} scans left most bytes unverified`)
  },
)

test.serial('scans of the tail never run into the rows, which are verified later', async (t) => {
  const path = join(directory, 'tail')
  const rowKeyOf = (index: number) => Buffer.from(`d-${String(index).padStart(5, '0')}`)
  const put = (key: Buffer, index: number) => ({ type: 'put', key, value: valueAt(index) }) as const
  const del = (key: Buffer) => ({ type: 'del', key }) as const
  const numbers = (from: number, to: number) => Array.from({ length: to - from }, (_, at) => from + at)
  // Nothing is live between the middle of the rows and key 100.
  for (const operations of [
    [
      ...numbers(0, KEYS).map((at) => put(rowKeyOf(at), at)),
      ...numbers(0, 400).map((at) => put(keyOf(at), at)),
    ],
    [...numbers(KEYS / 2, KEYS).map(rowKeyOf), ...numbers(0, 100).map(keyOf)].map(del),
    [],
  ]) {
    const engine = new RocksdbEngine(path)
    await toPromise<void>((done) => engine.open(done))
    await toPromise<void>((done) => engine.batch(operations, false, done))
    await close(engine)
  }
  const engine = new RocksdbEngine(path, LAZY)
  await toPromise<void>((done) => engine.open(done))
  verified.clear()
  let steps = 0
  while (await toPromise<ScrubStep>((done) => engine.scrub('suspects', done)).then((step) => step.isUrgent))
    steps++
  const tailBytes = verifiedBytes(path)
  t.true(steps > 0 && tailBytes < tableBytes(path) / 4, `${tailBytes} of ${tableBytes(path)} bytes`)
  t.teardown(spoilDuringIterators(path))
  const expectKeys = async (from: number, to: number, reverse: boolean, firstLive: number) => {
    const range = {
      from: keyOf(from),
      to: keyOf(to),
      reverse,
      quick: true,
      maxRows: 256,
      maxBytes: 1 << 20,
    }
    const wanted = numbers(Math.max(from, firstLive), to).map(keyOf)
    const { rows } = await scan(engine, range)
    t.deepEqual(
      rows.map(({ key }) => key),
      reverse ? wanted.reverse() : wanted,
    )
  }
  await expectKeys(0, 120, false, 100)
  for (let from = 101; from < 380; from += 30)
    for (const reverse of [false, true]) await expectKeys(from, from + 20, reverse, 100)
  // The key that stopped the reverse scans is deleted.
  await toPromise<void>((done) => engine.batch(numbers(100, 200).map(keyOf).map(del), false, done))
  await expectKeys(150, 220, true, 200)
  await expectKeys(200, 220, true, 200)
  await expectKeys(201, 220, true, 200)
  await close(engine)
})

test.serial('the first scan for one row verifies a small part of the database', async (t) => {
  const engine = await opened(database)
  const { rows } = await scan(engine, { from: keyOf(100), maxRows: 1, maxBytes: 1 << 20 })
  await close(engine)
  t.is(rows.length, 1)
  t.true(verifiedBytes() < tableBytes() / 10, `${verifiedBytes()} of ${tableBytes()} bytes`)
})

test.serial('a scan across many small tables does not begin again for each', async (t) => {
  const prototype = Object.getPrototypeOf(loadRocksdb()(database))
  const original = prototype._iterator
  t.teardown(() => Object.assign(prototype, { _iterator: original }))
  let iterators = 0
  prototype._iterator = function (options: unknown) {
    iterators++
    return original.call(this, options)
  }
  for (const reverse of [false, true]) {
    const engine = await opened(database)
    const { rows } = await scan(engine, { from: keyOf(0), reverse, maxRows: 10_000, maxBytes: 1 << 24 })
    await close(engine)
    t.is(rows.length, live.size)
  }
  t.is(iterators, 2)
})

test.serial("RocksDB's compaction refuses a damaged table that nobody has verified", async (t) => {
  const [sound, damaged] = [join(directory, 'compacted'), damagedCopy('not-compacted')]
  cpSync(database, sound, { recursive: true })
  const holder = basename(
    tables().find((path) => readFileSync(path).includes(valueAt(5_250).subarray(50, 80)))!,
  )
  // The range does not hold the damaged key. Tables of level 0 reach from it over the damaged table.
  for (const path of [sound, damaged]) await compact(keyOf(1_000), keyOf(1_001), path)
  t.false(existsSync(join(sound, holder)), 'the compaction takes this table in')
  t.true(existsSync(join(damaged, holder)))
  const engine = await opened(damaged)
  await t.throwsAsync(
    toPromise((done) => engine.getMany([keyOf(5_250)], done)),
    { message: /checksum/ },
  )
  await close(engine)
})

test.serial('a scan fails at a damaged block, and then so do all others', async (t) => {
  const engine = await opened(damagedCopy('met'))
  const elsewhere = { from: keyOf(0), maxRows: 1, maxBytes: 1 }
  await scan(engine, elsewhere)
  const across = { from: keyOf(5_000), maxRows: 500, maxBytes: 1 << 20 }
  await t.throwsAsync(scan(engine, across), { message: /damaged/ })
  await t.throwsAsync(scan(engine, elsewhere), { message: /damaged/ })
  await close(engine)
})

test.serial('after a read has met damage, the next scan finds it wherever it scans', async (t) => {
  const engine = await opened(damagedCopy('read'))
  await t.throwsAsync(toPromise((done) => engine.getMany([keyOf(5_250)], done)))
  await t.throwsAsync(scan(engine, { from: keyOf(0), maxRows: 1, maxBytes: 1 }), { message: /damaged/ })
  await close(engine)
})

test.serial('the scrub of suspects reports damage that no scan meets', async (t) => {
  const engine = await opened(damagedCopy('passed'))
  const told: EngineError[] = []
  engine.onDamage((error) => told.push(error))
  await scrubSuspects(engine)
  t.deepEqual(
    told.map(({ kind }) => kind),
    ['corrupt'],
  )
  await close(engine)
})

test.serial(
  'a round of the scrub finds damage in a trusted table, unless it has passed that table',
  async (t) => {
    const { engine, path } = await trusted('aged')
    const holder = Number.parseInt(basename(damage(path)), 10)
    const last = engine.health()!.lastTable
    for (const [from, isDamaged] of [
      [holder, false],
      [0, true],
    ] as const) {
      for (let after = from; after < last;)
        after = (await toPromise<ScrubStep>((done) => engine.scrub({ after, last }, done))).finished ?? after
      t.like(engine.health(), { isDamaged })
    }
    await close(engine)
  },
)

test.serial('every scan finds damage that has appeared in a trusted table', async (t) => {
  for (const reverse of [false, true])
    for (const quick of [false, true]) {
      const { engine, path } = await trusted(`any-${reverse}-${quick}`)
      const range = { from: keyOf(5_050), to: keyOf(5_450), reverse, quick, maxRows: 256, maxBytes: 1 << 20 }
      await scan(engine, range)
      damage(path)
      await t.throwsAsync(scan(engine, range), { message: /damaged/ })
      await close(engine)
    }
})

test.serial('scans of trusted tables give the same pages as those of others', async (t) => {
  const untrusted = await opened(database)
  const { engine } = await trusted('same')
  for (let seed = 0; seed < 120; seed++) {
    const first = below(KEYS, `first ${seed}`)
    const to = seed % 5 > 0 && { to: keyOf(first + below(3_000, `end ${seed}`)) }
    const range = {
      from: keyOf(first),
      ...to,
      reverse: seed % 2 === 1,
      maxRows: [1, 10, 300][seed % 3]!,
      maxBytes: 9_000,
    }
    const wanted = await scan(untrusted, range)
    for (const quick of [false, true])
      t.true(isDeepStrictEqual(await scan(engine, { ...range, quick }), wanted), `seed ${seed}`)
  }
  await Promise.all([engine, untrusted].map(close))
})

test.serial('a quick scan verifies a few blocks of each table that it reads', async (t) => {
  const { engine, path } = await trusted('few')
  const range = { from: keyOf(100), quick: true, maxRows: 10, maxBytes: 1 << 20 }
  await scan(engine, range)
  verified.clear()
  t.is((await scan(engine, range)).rows.length, 10)
  t.true(verifiedBytes(path) > 0 && verifiedBytes(path) < 40_000, `${verifiedBytes(path)} bytes`)
  await close(engine)
})

test.serial('checks share an open file, which is closed soon and with the engine', async (t) => {
  const { engine } = await trusted('shared')
  const range = { from: keyOf(100), quick: true, maxRows: 10, maxBytes: 1 << 20 }
  const handlesOfScan = async () => {
    readers.clear()
    await scan(engine, range)
    return [...readers]
  }
  await handlesOfScan()
  const isOpen = ({ fd }: FileHandle) => fd >= 0
  // One scan may meet the moment at which its files are closed.
  let files = await handlesOfScan()
  while (!files.some(isOpen)) files = await handlesOfScan()
  while (files.some(isOpen)) await sleep(20)
  files = await handlesOfScan()
  await close(engine)
  t.true(files.length > 0 && !files.some(isOpen))
})

test.serial('doubt about a key finds the damage in its block', async (t) => {
  const { engine, path } = await trusted('doubted')
  damage(path)
  const told = new Promise<EngineError>((resolve) => engine.onDamage(resolve))
  engine.doubt([keyOf(5_250)])
  t.is((await told).kind, 'corrupt')
  await close(engine)
})

test.serial('EIO is damage if it lasts, and the rest of the file can be read', async (t) => {
  const [table] = tables().sort((one, other) => statSync(other).size - statSync(one).size)
  t.teardown(() => {
    isUnreadable = () => false
  })
  let failures = 1
  isUnreadable = (from, to) => from < 9_000 && to > 8_192 && failures-- > 0
  t.is(await verifyTable(table!, 'all'), undefined)
  failures = Number.POSITIVE_INFINITY
  t.regex((await verifyTable(table!, 'all'))!, /cannot read.*EIO/)
  isUnreadable = () => true
  await t.throwsAsync(verifyTable(table!, 'all'), { code: 'EIO' })
})

test.serial(
  'a failing compaction leads to its damage, which is repaired although RocksDB has stopped writes',
  async (t) => {
    const path = join(directory, 'clogged')
    cpSync(database, path, { recursive: true })
    await compact(keyOf(0), keyOf(2 * KEYS), path)
    const engine = new RocksdbEngine(path, { ...LAZY, writeBufferBytes: 64 * 1024 })
    await toPromise<void>((done) => engine.open(done))
    await scrubSuspects(engine)
    damage(path)
    while (!engine.health()!.isFailing)
      await (engine.health()!.level0Tables < 6 ? fillBuffer(engine) : sleep(20))
    await scrubSuspects(engine)
    t.like(engine.health(), { isDamaged: true, stall: 'none' })
    await close(engine)
    // A replay of the log makes a table for each full write buffer, and never waits for compaction.
    const roomy = new RocksdbEngine(path)
    await toPromise<void>((done) => roomy.open(done))
    for (let table = 0; table < 40; table++) await fillBuffer(roomy)
    await close(roomy)
    await t.throwsAsync(
      toPromise((done) => engine.open(done)),
      { message: /damaged.*no more writes/ },
    )
    await toPromise((done) => engine.repair(done))
    await toPromise<void>((done) => engine.open(done))
    await fillBuffer(engine)
    const { rows } = await scan(engine, { from: keyOf(0), maxRows: KEYS, maxBytes: 1 << 24 })
    t.true(rows.length < live.size && rows.length > live.size - 25, 'only the rows of one block are lost')
    await close(engine)
  },
)

test.serial('a check of all tables finds damage that no scan has met', async (t) => {
  const engine = await opened(damagedCopy('whole'))
  await t.throwsAsync(
    toPromise<void>((done) => engine.verify(done)),
    { message: /damaged/ },
  )
  await close(engine)
})

test.serial('scans are right beside deletions, flushes and compactions', async (t) => {
  const path = join(directory, 'busy')
  cpSync(database, path, { recursive: true })
  const engine = new RocksdbEngine(path, { ...LAZY, writeBufferBytes: 64 * 1024 })
  await toPromise<void>((done) => engine.open(done))
  for (let round = 0; round < 60; round++) {
    const type = round % 2 === 0 ? 'del' : 'put'
    const odd = Array.from({ length: 400 }, (_, half) => 2 * half + 1)
    const operations = odd.map((index) => ({ type, key: keyOf(index), value: valueAt(index) }) as const)
    const [{ rows }] = await Promise.all([
      scan(engine, {
        from: keyOf(0),
        to: keyOf(400),
        reverse: round % 4 > 1,
        maxRows: 500,
        maxBytes: 1 << 20,
      }),
      toPromise<void>((done) => engine.batch(operations, false, done)),
    ])
    t.true(rows.length === 200 || rows.length === 400, `${rows.length} rows are no snapshot`)
  }
  await close(engine)
})

/** An open turns the last session's log into a table. */
async function session(puts: readonly number[], deletions: readonly number[]): Promise<void> {
  const engine = new RocksdbEngine(database)
  await toPromise<void>((done) => engine.open(done))
  const operations: BatchOperation[] = [
    ...deletions.map((index) => ({ type: 'del', key: keyOf(index) }) as const),
    ...puts.map((index) => ({ type: 'put', key: keyOf(index), value: valueAt(index) }) as const),
  ]
  for (const index of deletions) live.delete(index)
  for (const index of puts) live.add(index)
  await toPromise<void>((done) => engine.batch(operations, false, done))
  await close(engine)
}

async function compact(from: Buffer, to: Buffer, path = database): Promise<void> {
  const raw = loadRocksdb()(path)
  const options = { createIfMissing: false, cacheSize: 1 << 20, writeBufferSize: 1 << 26, maxOpenFiles: 100 }
  await new Promise((resolve) => raw.open(options, resolve))
  await new Promise((resolve) => raw.compactRange(from, to, resolve))
  await new Promise((resolve) => raw.close(resolve))
}

/** Read-only, so that no compaction changes the tables. */
async function opened(path: string, options = LAZY): Promise<RocksdbEngine> {
  const engine = new RocksdbEngine(path, options)
  verified.clear()
  await toPromise<void>((done) => engine.openReadOnly(done))
  return engine
}

function scan(engine: RocksdbEngine, range: ScanRange): Promise<ScanResult> {
  return toPromise((done) => engine.scan(range, done))
}

function close(engine: RocksdbEngine): Promise<void> {
  return toPromise((done) => engine.close(done))
}

function tables(path = database): string[] {
  return readdirSync(path).flatMap((name) => (name.endsWith('.sst') ? [join(path, name)] : []))
}

function tableBytes(folder = database): number {
  return tables(folder).reduce((sum, path) => sum + statSync(path).size, 0)
}

function verifiedBytes(folder = database): number {
  const ranges = tables(folder).flatMap((path) => verified.get(statSync(path).ino) ?? [])
  return ranges.reduce((sum, [from, to]) => sum + to - from, 0)
}

async function scrubSuspects(engine: RocksdbEngine): Promise<void> {
  while (engine.health()!.hasSuspects) await toPromise((done) => engine.scrub('suspects', done))
}

/** Opens a copy of the database, and verifies all its tables. */
async function trusted(name: string): Promise<{ engine: RocksdbEngine; path: string }> {
  const path = join(directory, name)
  cpSync(database, path, { recursive: true })
  const engine = await opened(path)
  await scrubSuspects(engine)
  return { engine, path }
}

/** Writes more than the smallest write buffer, at both ends of the keys. */
function fillBuffer(engine: RocksdbEngine): Promise<void> {
  const puts = [0, KEYS + 9].map(
    (index) => ({ type: 'put', key: keyOf(index), value: Buffer.alloc(50_000) }) as const,
  )
  return toPromise((done) => engine.batch(puts, false, done))
}

function damagedCopy(name: string): string {
  const path = join(directory, name)
  cpSync(database, path, { recursive: true })
  damage(path)
  return path
}

/** Flips a bit in the value of key 5,250, and returns its table. */
function damage(path: string): string {
  const part = valueAt(5_250).subarray(50, 80)
  const table = tables(path).find((one) => readFileSync(one).includes(part))!
  const bytes = readFileSync(table)
  bytes[bytes.indexOf(part)]! ^= 1
  writeFileSync(table, bytes, { flag: 'r+' })
  return table
}

/** From an iterator's first read to its end, the tables hold only their verified bytes. Returns the way to undo it. */
function spoilDuringIterators(folder = database): () => void {
  const whole = tables(folder).map((path) => ({ path, bytes: readFileSync(path), ino: statSync(path).ino }))
  const prototype = Object.getPrototypeOf(loadRocksdb()(database))
  const original = prototype._iterator
  prototype._iterator = function (options: unknown) {
    const iterator = original.call(this, options)
    const { _next: next, _end: end } = iterator
    iterator._next = (done: unknown) => {
      for (const { path, bytes, ino } of whole) {
        const spoiled = Buffer.alloc(bytes.length, 0xff)
        for (const [from, to] of verified.get(ino) ?? []) bytes.copy(spoiled, from, from, to)
        writeFileSync(path, spoiled, { flag: 'r+' })
      }
      iterator._next = next
      iterator._next(done)
    }
    iterator._end = (done: unknown) => {
      for (const { path, bytes } of whole) writeFileSync(path, bytes, { flag: 'r+' })
      end.call(iterator, done)
    }
    return iterator
  }
  return () => {
    prototype._iterator = original
  }
}
