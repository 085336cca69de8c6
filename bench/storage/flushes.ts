/**
 * What a page of 20 keys costs in RocksDB right after each flush, beside one when all tables are long known. The
 * pages take turns with the writes, and only the main thread's time counts, so that compactions do not.
 */
import { randomBytes, randomInt } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { toPromise } from '../../src/io/engines/gate.js'
import { RocksdbEngine } from '../../src/io/engines/rocksdb/engine.js'
import type { ScanRange, ScanResult } from '../../src/ports/engine.js'
import * as option from '../support/harness/options.js'
import { printRow, printTable } from '../support/harness/report.js'
import { freshDirectory, options } from '../support/harness/run.js'
import { median } from '../support/measure/statistics.js'

const { megabytes, valueBytes, rounds, build } = options({
  megabytes: option.whole(2_000, 'the size of the database'),
  valueBytes: option.valueBytes(4_000),
  rounds: option.whole(5, 'flushes'),
  build: option.text(undefined, 'the folder of another build, to be measured instead'),
})
const other =
  build && (await import(pathToFileURL(resolve(build, 'dist/src/io/engines/rocksdb/engine.js')).href))
const engine: RocksdbEngine = new (other?.RocksdbEngine ?? RocksdbEngine)(freshDirectory())
await toPromise<void>((done) => engine.open(done))
let keys = 0

/** As in a node, each row has a hashed key, and an entry in an index. */
function write(): Promise<void> {
  const values = randomBytes(200 * valueBytes)
  const puts = Array.from({ length: 200 }, (_, at) =>
    values.subarray(at * valueBytes, (at + 1) * valueBytes),
  ).flatMap((value) => [
    { type: 'put', key: Buffer.from(`d${value.toString('hex', 0, 8)}`), value } as const,
    { type: 'put', key: Buffer.from(`k${keys % 100}-${keys++}`), value: value.subarray(0, 8) } as const,
  ])
  return toPromise((done) => engine.batch(puts, false, done))
}

const scan = (range: ScanRange) => toPromise<ScanResult>((done) => engine.scan(range, done))
const mainThreadUs = () => Number.parseInt(readFileSync('/proc/self/schedstat', 'latin1'), 10) / 1_000

async function costUs(count: number, call: () => Promise<unknown>): Promise<number> {
  const beforeUs = mainThreadUs()
  for (let left = count; left > 0; left--) await call()
  return (mainThreadUs() - beforeUs) / count
}

function page(): Promise<ScanResult> {
  const prefix = `k${randomInt(100)}`
  return scan({
    from: Buffer.from(`${prefix}-`),
    to: Buffer.from(`${prefix}.`),
    reverse: true,
    quick: true,
    maxRows: 21,
    maxBytes: 1 << 22,
  })
}

function longScanUs(): Promise<number> {
  let from: Uint8Array = Buffer.from('d')
  return costUs(100, async () => {
    from = (await scan({ from, maxRows: 512, maxBytes: 1 << 20 })).rows.at(-1)!.key
  })
}

while (keys * valueBytes < megabytes * 1e6) await write()
await costUs(1_500, page)
const [busy, quiet]: [number[], number[]] = [[], []]
for (let round = 0; round < rounds; round++) {
  const known = new Set(engine.room.tables.map(({ number }) => number))
  while (!engine.room.tables.some(({ level, number }) => level === 0 && !known.has(number))) await write()
  busy.push(await costUs(300, page))
}
for (let tables: unknown; tables !== engine.room.tables; await sleep(15_000)) tables = engine.room.tables
await toPromise<void>((done) => engine.verify(done))
for (let round = 0; round < rounds; round++) quiet.push(await costUs(300, page))
printTable(`${keys} rows in ${engine.room.tables.length} tables`, ['scan', 'µs', 'beside', 'µs', 'ratio'])
const print = (name: string, us: number, beside: string, besideUs: number) =>
  printRow([name, us.toFixed(0), beside, besideUs.toFixed(0), (us / besideUs).toFixed(2)])
print('a page after a flush', median(busy), 'a quiet one', median(quiet))
print('a page of a long scan', await longScanUs(), 'a quiet short one', median(quiet))
await toPromise<void>((done) => engine.close(done))
