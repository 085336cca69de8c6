/** The bounds of rows hold, or are not known, whatever a directory has been through. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { makeRowKey } from '../../../../src/kernel/index.js'
import { RECORDS, validStamp } from '../../../../src/node/1-base/records.js'
import type { GuardOptions } from '../../../../src/node/1-base/storage/index.js'
import { RowBounds } from '../../../../src/node/1-base/storage/row-bounds.js'
import { Prng } from '../../../generated/sim/prng.js'
import { golden, hex } from '../../../support/model/golden.js'
import { Disk } from './scripted-engine.js'
import { World } from './storage-world.js'

const KiB = 1024
const rowKeyOf = (bucket: string, key = 'k') => makeRowKey(Buffer.from(bucket), Buffer.from(key))

/** Starts as a node does. An earlier release does not know the record. */
function started(disk = new Disk(), isEarlier = false, options: Partial<GuardOptions> = {}): World {
  const world = new World(disk, options)
  const report = world.open()
  const saved = world.systemNow(RECORDS.rowBounds)
  if (!isEarlier)
    world.guard.bounds.resume(
      saved === 'unreadable' ? undefined : saved,
      validStamp('rowBounds', report),
      report,
    )
  world.guard.lossRecorded()
  world.write({ type: 'system', name: RECORDS.starts, value: Uint8Array.of(1) })
  world.timeline.run()
  return world
}

function put(world: World, rowKey: Uint8Array, bytes: number): void {
  world.write({ type: 'row', rowKey, row: world.row('v'.repeat(bytes)), isNew: true })
  world.timeline.advance(2_000)
}

/** One page of the scan by which a node learns the bounds. */
function learn(world: World, maxRows: number): void {
  const { bounds } = world.guard
  const from = bounds.cursor
  if (from === undefined) return
  const { rows, next, failed } = world.scan({ from, maxRows, maxBytes: 1 << 20 })()
  if (!failed) bounds.scanned(from, rows, next)
}

test('a large row raises the bound of its own bucket only, which outlasts a crash', (t) => {
  const first = started()
  put(first, rowKeyOf('orders'), KiB)
  put(first, rowKeyOf('pictures'), 900 * KiB)
  const { bounds } = started(first.disk).guard
  t.deepEqual([bounds.of(rowKeyOf('orders')), bounds.of(rowKeyOf('pictures', 'other'))], [8 * KiB, 904 * KiB])
  t.is(bounds.cursor, undefined)
})

test('usual rows do not write the record again', (t) => {
  const world = started()
  const before = world.disk.rows.get(`s${RECORDS.rowBounds}`)
  for (const bucket of ['a', 'b', 'c']) put(world, rowKeyOf(bucket), 7 * KiB)
  t.truthy(before)
  t.is(world.disk.rows.get(`s${RECORDS.rowBounds}`), before)
})

test('after a run of an earlier release, rows count as large until a scan has passed them', (t) => {
  const rowKeys = Array.from({ length: 20 }, (_, at) => rowKeyOf('orders', `${at}`)).sort(Buffer.compare)
  const first = started()
  for (const rowKey of rowKeys) put(first, rowKey, KiB)
  first.close()
  const earlier = started(first.disk, true)
  put(earlier, rowKeys[3]!, 900 * KiB)
  earlier.close()
  const world = started(first.disk)
  t.is(world.guard.bounds.inBulk(rowKeys[3]), limits.valueBytes)
  learn(world, 10)
  put(world, rowKeys[0]!, KiB)
  // A restart goes on where the scan was.
  const { bounds } = started(first.disk).guard
  t.deepEqual([bounds.of(rowKeys[3]!), bounds.of(rowKeys[15]!)], [904 * KiB, undefined])
  t.true(Buffer.compare(bounds.cursor!, rowKeys[8]!) > 0)
})

test('a scan that begins beyond the cursor teaches nothing', (t) => {
  const bounds = new RowBounds()
  bounds.resume(undefined, 1, { boot: 2, hasRows: true })
  bounds.scanned(Uint8Array.of(0x80, 0), [], undefined)
  t.is(bounds.of(rowKeyOf('orders')), undefined)
})

test('no stored row exceeds a known bound, after any stops, failures, losses and earlier releases', (t) => {
  let [known, unknown] = [0, 0]
  for (let seed = 0; seed < 60; seed++) {
    const prng = new Prng(`row-bounds/${seed}`)
    const options = { durability: prng.pick(['fsync', 'buffered'] as const) }
    const disk = new Disk()
    const copies: Pick<Disk, 'rows' | 'slots'>[] = []
    let world = started(disk, false, options)
    for (let step = 1; step <= 40; step++) {
      const action = prng.pick(['put', 'put', 'fail', 'learn', 'learn', 'start', 'start', 'copy', 'restore'])
      const rowKey = rowKeyOf(prng.pick(['a', 'b', 'c']), `${prng.below(6)}`)
      if (action === 'fail')
        world.engine.failBatches.push({ kind: 'io', keeps: prng.pick(['nothing', 'all'] as const) })
      // The second put does not raise the bound that the first has failed to save.
      if (action === 'fail') put(world, rowKey, step * 3 * KiB)
      if (action === 'put' || action === 'fail') put(world, rowKey, step * 3 * KiB)
      if (action === 'learn') learn(world, prng.pick([2, 100]))
      if (action === 'copy') copies.push({ rows: new Map(disk.rows), slots: [...disk.slots] })
      if (action === 'start' && prng.chance(0.5)) world.close()
      if (action === 'restore' && copies.length > 0) {
        const { rows, slots } = prng.pick(copies)
        disk.rows.clear()
        for (const [key, row] of rows) disk.rows.set(key, row)
        // The whole directory, or the database alone.
        if (prng.chance(0.5)) disk.slots = [...slots]
      }
      if (action === 'start' || action === 'restore') world = started(disk, prng.chance(0.25), options)
      for (const [key, row] of disk.rows) {
        if (key[0] !== 'd') continue
        const bound = world.guard.bounds.of(Buffer.from(key.slice(1), 'latin1'))
        if (bound === undefined) unknown++
        else if (row.length <= bound) known++
        else return t.fail(`seed ${seed}, step ${step}: a row of ${row.length} bytes has the bound ${bound}`)
      }
    }
  }
  t.true(known > 2_000 && unknown > 2_000, `${known} bounds were known, and ${unknown} were not`)
})

test('records.json: the bounds of rows are read and written alike', (t) => {
  const saved = golden<{ records: Record<string, string> }>('records.json').records[RECORDS.rowBounds]!
  const bounds = new RowBounds()
  bounds.resume(Buffer.from(saved, 'hex'), 5, { boot: 5, hasRows: true })
  t.deepEqual([bounds.of(rowKeyOf('carts', 'alice')), hex(bounds.cursor!)], [24 * KiB, '8000'])
  t.deepEqual(
    bounds.writing([]).map((one) => one.type === 'system' && hex(one.value!)),
    [saved],
  )
})
