import { randomFillSync } from 'node:crypto'
import { toPromise } from '../../../src/io/engines/gate.js'
import { LogEngine } from '../../../src/io/engines/log.js'
import { RocksdbEngine } from '../../../src/io/engines/rocksdb/engine.js'
import { makeRowKey } from '../../../src/kernel/index.js'
import { appendOperations, systemKey } from '../../../src/node/1-base/storage/format.js'
import type { BatchOperation, Engine } from '../../../src/ports/engine.js'
import { makeRow } from '../../../test/unit/node/storage/storage-world.js'

const ENGINES = { rocksdb: RocksdbEngine, log: LogEngine }
type FilledEngine = keyof typeof ENGINES

const ROWS_AT_ONCE = 1_000
export const FILLED_BUCKET = 'bench'
const BUCKET = Buffer.from(FILLED_BUCKET)
/** Rows name the commit that wrote them. Every database has had this one. */
const COMMIT = 1
const INCARNATION = '0123456789abcdef'

export interface Filling {
  readonly name: FilledEngine
  readonly keys: number
  readonly valueBytes: number
}

/**
 * Writes rows straight into the database of a stopped node, which is many times faster than puts. The node must have
 * stored something before, and must rebuild its hash trees afterwards. Rows are written in key order, so RocksDB has
 * nothing to compact.
 */
export async function fillBelow(database: string, { name, keys, valueBytes }: Filling): Promise<void> {
  const engine = new ENGINES[name](database)
  await toPromise((done) => engine.open(done))
  await write(engine, [
    { type: 'del', key: systemKey('trees') },
    { type: 'del', key: systemKey('usage') },
  ])
  const template = makeRow(INCARNATION, 'v'.repeat(valueBytes))
  const inOrder = inOrderOfRows(keys)
  const values = Buffer.alloc(ROWS_AT_ONCE * valueBytes)
  for (let from = 0; from < inOrder.length; from += ROWS_AT_ONCE) {
    randomFillSync(values)
    const rows: BatchOperation[] = []
    inOrder.subarray(from, from + ROWS_AT_ONCE).forEach((key, index) => {
      const row = Buffer.from(template)
      values.copy(row, row.length - valueBytes, index * valueBytes, (index + 1) * valueBytes)
      appendOperations(rows, [{ type: 'row', rowKey: filledRowKey(key), row, isNew: false }], COMMIT)
    })
    await write(engine, rows)
  }
  const byKey = inOrder.toSorted()
  for (let from = 0; from < byKey.length; from += ROWS_AT_ONCE) {
    const index: BatchOperation[] = []
    for (const key of byKey.subarray(from, from + ROWS_AT_ONCE))
      appendOperations(index, [{ type: 'index', rowKey: filledRowKey(key) }], COMMIT)
    await write(engine, index)
  }
  await toPromise((done) => engine.close(done))
}

/** Rows are sorted by the first two bytes of the key's hash, then by key. */
function inOrderOfRows(keys: number): Uint32Array {
  const hashed = Float64Array.from(
    { length: keys },
    (_, key) => Buffer.from(filledRowKey(key)).readUInt16BE() * 2 ** 32 + key,
  )
  return Uint32Array.from(hashed.sort(), (each) => each % 2 ** 32)
}

export function filledKey(key: number): string {
  return `key-${String(key).padStart(10, '0')}`
}

function filledRowKey(key: number): Uint8Array {
  return makeRowKey(BUCKET, Buffer.from(filledKey(key)))
}

function write(engine: Engine, batch: readonly BatchOperation[]): Promise<void> {
  return toPromise((done) => engine.batch(batch, false, done))
}
