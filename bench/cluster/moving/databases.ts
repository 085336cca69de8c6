/** Work on the databases of stopped nodes: the copy that all paces are compared with, counting, and sharing rows. */
import { copyFileSync, linkSync, mkdirSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { toPromise } from '../../../src/io/engines/gate.js'
import { RocksdbEngine } from '../../../src/io/engines/rocksdb/engine.js'
import {
  endOfRecords,
  endOfRows,
  engineToRowKey,
  rowKeyToEngine,
  successor,
  systemKey,
} from '../../../src/node/1-base/storage/format.js'
import type { BatchOperation, Engine, ScanResult, ScanRow } from '../../../src/ports/engine.js'

const PAGE = { maxRows: 1_024, maxBytes: 1 << 20 }
const ROWS = { from: rowKeyToEngine(new Uint8Array(0)), to: endOfRows() }
/** A node's own records and its hash trees, which are neighbours in the order of keys. */
const OWN_RECORDS = { from: systemKey(''), to: endOfRecords('tree') }
const EVERYTHING = { from: Buffer.of(0), to: Buffer.of(0xff) }
/** A row key is two bytes of hash, the bucket's length, the bucket and the key. */
const BUCKET_AT = 2
export const HASHES = 2 ** 16

async function withDatabase<T>(directory: string, use: (engine: Engine) => Promise<T>): Promise<T> {
  const engine = new RocksdbEngine(directory)
  await toPromise((done) => engine.open(done))
  try {
    return await use(engine)
  } finally {
    await toPromise((done) => engine.close(done))
  }
}

async function* pagesOf(engine: Engine, range: typeof ROWS): AsyncGenerator<readonly ScanRow[]> {
  for (let { from } = range; ;) {
    const { rows, done } = await toPromise<ScanResult>((end) => engine.scan({ ...range, ...PAGE, from }, end))
    yield rows
    if (done) return
    from = successor(rows.at(-1)!.key)
  }
}

async function allOf(engine: Engine, range: typeof ROWS): Promise<ScanRow[]> {
  const all: ScanRow[] = []
  for await (const rows of pagesOf(engine, range)) all.push(...rows)
  return all
}

function write(engine: Engine, batch: readonly BatchOperation[], sync = false): Promise<void> {
  return toPromise((done) => engine.batch(batch, sync, done))
}

const putOf = ({ key, value }: ScanRow): BatchOperation => ({ type: 'put', key, value })

export interface Copy {
  readonly rows: number
  readonly seconds: number
  readonly cpuUs: number
}

/** Reads all rows, a page at a time, and writes each page to a new database. Only the last write is synced. */
export function copyRows(source: string, target: string): Promise<Copy> {
  return withDatabase(source, (from) =>
    withDatabase(target, async (to) => {
      // The first read verifies the tables. That belongs to a start, so it is not timed.
      for await (const _ of pagesOf(from, ROWS));
      const [cpu, beganMs] = [process.cpuUsage(), performance.now()]
      let rows = 0
      for await (const page of pagesOf(from, ROWS)) {
        await write(to, page.map(putOf))
        rows += page.length
      }
      await write(to, [{ type: 'put', key: systemKey('copied'), value: Buffer.of(1) }], true)
      const { user, system } = process.cpuUsage(cpu)
      return { rows, seconds: (performance.now() - beganMs) / 1_000, cpuUs: user + system }
    }),
  )
}

export interface Census {
  /** The number of rows for each 16-bit hash. */
  readonly byHash: readonly number[]
  /** The mean size of a stored row with its key. */
  readonly rowBytes: number
}

/** Counts the rows of one bucket. */
export function censusOf(database: string, bucket: string): Promise<Census> {
  const name = Buffer.from([bucket.length, ...Buffer.from(bucket)])
  return withDatabase(database, async (engine) => {
    const byHash = new Array<number>(HASHES).fill(0)
    let [rows, bytes] = [0, 0]
    for await (const page of pagesOf(engine, ROWS))
      for (const { key, value } of page) {
        const rowKey = engineToRowKey(key)
        if (!name.every((byte, at) => rowKey[BUCKET_AT + at] === byte)) continue
        byHash[rowKey[0]! * 256 + rowKey[1]!]!++
        rows++
        bytes += rowKey.length + value.length
      }
    return { byHash, rowBytes: bytes / rows }
  })
}

/** Copies a directory. RocksDB never changes a table, so tables are hard links. */
export function linkedCopy(source: string, target: string): void {
  mkdirSync(target, { recursive: true, mode: 0o700 })
  for (const entry of readdirSync(source, { withFileTypes: true })) {
    const [from, to] = [join(source, entry.name), join(target, entry.name)]
    if (entry.isDirectory()) linkedCopy(from, to)
    else if (entry.name.endsWith('.sst')) linkSync(from, to)
    else if (entry.isFile()) copyFileSync(from, to)
  }
}

/** Gives a nearly empty database all rows of a filled one. It keeps its own records, but not its hash trees. */
export async function shareRows(filled: string, database: string): Promise<void> {
  const own = await withDatabase(database, (engine) => allOf(engine, EVERYTHING))
  rmSync(database, { recursive: true })
  linkedCopy(filled, database)
  await withDatabase(database, async (engine) => {
    const foreign = (await allOf(engine, OWN_RECORDS)).map(
      ({ key }): BatchOperation => ({ type: 'del', key }),
    )
    await write(
      engine,
      [
        ...foreign,
        ...own.map(putOf),
        { type: 'del', key: systemKey('trees') },
        { type: 'del', key: systemKey('usage') },
      ],
      true,
    )
  })
}
