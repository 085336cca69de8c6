/** Durability `buffered`: rows are acknowledged from memory and written to disk later. */

import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { rowObject } from '../../../../src/kernel/index.js'
import { measurements } from '../../../../src/node/7-assembly/collect-metrics.js'
import { rowKeyOf, World } from './storage-world.js'

function opened(disk?: World['disk']): World {
  const world = new World(disk, { durability: 'buffered' })
  world.open()
  world.engine.calls.length = 0
  return world
}

/** Simulates a kill: returns a new guard on the same disk. */
function killed(world: World, durability: 'buffered' | 'fsync' = 'buffered'): World {
  return new World(world.disk, { durability })
}

function valueAt(world: World, key: string): string | undefined {
  const row = world.readNow(key)
  if (row === undefined || row === 'unreadable') return row
  return Buffer.from(rowObject(row)).toString('latin1').includes('newer') ? 'newer' : 'there'
}

const dropOf = (key: string) => ({ type: 'drop', rowKey: rowKeyOf(key) }) as const

test('a buffered row is acknowledged and readable before it is on disk, and is written shortly after with others', (t) => {
  const world = opened()
  const writes = [world.put('a', '1'), world.put('b', '2')]
  world.timeline.run()
  t.true(writes.every((write) => write.came && write.value === undefined))
  t.deepEqual(world.engine.calls, [])
  t.truthy(world.guard.readCached(rowKeyOf('a')))
  t.is(valueAt(world, 'b'), 'there')
  t.false(world.guard.isDurable(rowKeyOf('a')))
  t.is(world.guard.stats.bufferedRows, 2)
  world.timeline.advance(limits.bufferMs - 1)
  world.put('c', '3')
  world.timeline.advance(1)
  t.deepEqual(world.engine.calls, ['batch 7 sync'])
  t.true(['a', 'b', 'c'].every((key) => world.guard.isDurable(rowKeyOf(key))))
  t.like(world.guard.stats, { bufferedRows: 0, bufferedBytes: 0, queuedBytes: 0 })
  world.timeline.advance(1_000)
  t.is(world.engine.calls.length, 1)
})

test('a row that must be flushed at once does not wait for others', (t) => {
  const world = new World(undefined, { durability: 'memory' })
  world.open()
  world.engine.calls.length = 0
  const write = world.put('a', '1')
  world.timeline.run()
  t.true(write.came)
  t.deepEqual(world.engine.calls, [])
  world.guard.writeOut()
  world.timeline.run()
  t.is(world.engine.calls.length, 1)
  t.true(world.guard.isDurable(rowKeyOf('a')))
  world.guard.writeOut()
  world.timeline.run()
  t.is(world.engine.calls.length, 1, 'nothing waits')
})

test('records still wait for the disk, and earlier rows reach it first', (t) => {
  const world = opened()
  world.put('a', '1')
  const record = world.write({ type: 'system', name: 'membership', value: Buffer.from('m') })
  world.engine.holdBatches = true
  world.timeline.run()
  t.false(record.came)
  t.deepEqual(world.engine.calls, ['batch 4 sync'])
  world.engine.release()
  world.timeline.run()
  t.is(record.value, undefined)
  t.true(world.guard.isDurable(rowKeyOf('a')))
})

test('a caller that needs a row on disk hurries its flush, and is called back after it', (t) => {
  const world = opened()
  const told: boolean[] = []
  world.guard.whenDurable((durable) => told.push(durable))
  t.deepEqual(told, [true])
  world.put('a', '1')
  world.timeline.run()
  world.engine.holdBatches = true
  world.guard.whenDurable((durable) => told.push(durable))
  world.timeline.run()
  t.deepEqual(world.engine.calls, ['batch 3 sync'])
  world.put('b', '2')
  world.timeline.run()
  t.deepEqual(told, [true])
  world.engine.release()
  world.timeline.run()
  t.deepEqual(told, [true, true])
  t.false(world.guard.isDurable(rowKeyOf('b')))
})

test('waiting for a batch in flight neither hurries nor blocks later rows', (t) => {
  const world = opened()
  world.put('a', '1')
  world.engine.holdBatches = true
  world.timeline.advance(limits.bufferMs)
  world.guard.whenDurable(() => {})
  world.engine.release()
  world.timeline.run()
  world.put('b', '2')
  world.timeline.advance(limits.bufferMs - 1)
  t.is(world.engine.calls.length, 1)
  world.timeline.advance(1)
  t.is(world.engine.calls.length, 2)
})

test('a dropped row reads as missing while it is still on disk', (t) => {
  const world = opened()
  world.put('a', '1')
  world.timeline.advance(limits.bufferMs)
  const drop = world.write(dropOf('a'))
  world.timeline.run()
  t.is(drop.value, undefined)
  t.is(world.guard.readCached(rowKeyOf('a')), 'absent')
  t.is(world.readNow('a'), undefined)
  t.false(world.guard.isDurable(rowKeyOf('a')))
  world.timeline.advance(limits.bufferMs)
  t.is(world.readNow('a'), undefined)
  t.true(world.guard.isDurable(rowKeyOf('a')))
})

test('a dropped row leaves no hole among the rows of a read', (t) => {
  const world = opened()
  for (const key of 'abc') world.put(key, '1')
  world.timeline.advance(limits.bufferMs)
  world.write(dropOf('b'))
  world.timeline.run()
  const read = world.read('a', 'b', 'c')
  world.timeline.run()
  t.deepEqual(read.value.map(Boolean), [true, false, true])
})

test('a newer row of a key hides the older one that is being written', (t) => {
  const world = opened()
  world.put('a', 'older')
  world.engine.holdBatches = true
  world.timeline.advance(limits.bufferMs)
  t.is(world.engine.calls.length, 1)
  world.put('a', 'newer')
  world.timeline.run()
  world.engine.release()
  world.timeline.run()
  t.is(valueAt(world, 'a'), 'newer')
  t.false(world.guard.isDurable(rowKeyOf('a')))
})

test('scans and listings show all that was acknowledged before them', (t) => {
  const world = opened()
  world.put('a', '1')
  world.timeline.run()
  t.is(world.scan()().rows.length, 1)
  world.put('b', '2')
  world.timeline.run()
  t.deepEqual(world.keys(''), ['a', 'b'])
})

test('beyond the bound an acknowledgement waits for the disk; nothing is refused', (t) => {
  const world = opened()
  world.engine.holdBatches = true
  const large = 'x'.repeat(1 << 20)
  const writes = Array.from({ length: 40 }, (_, i) => world.put(`k${i}`, large))
  world.timeline.run()
  const fits = limits.bufferBytes / (1 << 20)
  t.true(writes.slice(0, fits).every((write) => write.came))
  t.true(writes.slice(fits + 1).every((write) => !write.came))
  t.is(world.guard.refusal(), undefined)
  for (let i = 0; i < 40; i++) {
    world.engine.release()
    world.timeline.run()
  }
  t.true(writes.every((write) => write.value === undefined))
  t.is(world.guard.stats.bufferedBytes, 0)
})

test('the bound on the number of writes counts only those that are not on the disk yet', (t) => {
  const world = opened()
  for (const round of [1, 2]) {
    world.engine.holdBatches = true
    const writes = Array.from({ length: limits.bufferWrites + 1 }, (_, at) => world.put(`k${at}`, `${round}`))
    world.timeline.run()
    t.is(
      writes.findIndex(({ came }) => !came),
      limits.bufferWrites,
    )
    world.engine.holdBatches = false
    world.engine.release()
    world.timeline.advance(1_000)
    t.is(world.guard.stats.bufferedBytes, 0)
  }
})

/** The buffer is full, a batch of it is held, and a drop of `k` waits behind. `came` has the outcomes for `k`. */
function overflowing(afterBatch = () => {}) {
  const world = opened()
  world.engine.holdBatches = true
  world.guard.write([{ type: 'system', name: 'x', value: Buffer.from('x') }], afterBatch)
  const large = 'x'.repeat(1 << 20)
  for (let at = 0; at < limits.bufferBytes >> 20; at++) world.put(`${at}`, large)
  const came: string[] = []
  const put = (name: string) =>
    world.guard.write([{ type: 'drop', rowKey: rowKeyOf('k') }], (fault) => came.push(fault?.kind ?? name))
  put('first')
  world.timeline.run()
  const commitOne = () => {
    world.engine.release()
    world.timeline.run()
  }
  return { world, came, put, commitOne }
}

test('a write does not overtake one that found the buffer full, and the buffer catches up', (t) => {
  const { world, came, commitOne } = overflowing(() => world.put('k', 'newer'))
  t.deepEqual(came, [])
  commitOne()
  t.deepEqual([came, valueAt(world, 'k')], [['first'], 'newer'])
  t.false(world.guard.isDurable(rowKeyOf('k')), 'they did not wait for the disk')
  for (let batch = 0; batch < 40; batch++) commitOne()
  t.deepEqual([came, valueAt(world, 'k')], [['first'], 'newer'])
  t.like(world.guard.stats, { bufferedRows: 0, bufferedBytes: 0 })
})

test('a write that found the buffer full fails with a fence, and holds up no later one', (t) => {
  const { world, came, put, commitOne } = overflowing()
  world.engine.failBatches.push({ kind: 'io', keeps: 'nothing' })
  world.engine.holdBatches = false
  world.engine.release()
  for (let batch = 0; batch < 40; batch++) commitOne()
  world.timeline.advance(5_000)
  t.deepEqual(came, ['fenced'])
  world.engine.holdBatches = true
  put('later')
  world.timeline.run()
  t.is(came[1], 'later')
})

test('a buffer with many bytes is flushed before its timer', (t) => {
  const world = opened()
  const half = 'x'.repeat(limits.bufferBatchBytes / 2)
  world.put('a', half)
  world.timeline.run()
  t.deepEqual(world.engine.calls, [])
  world.put('b', half)
  world.timeline.run()
  t.deepEqual(world.engine.calls, ['batch 5 sync'])
})

test('a clean stop writes everything out; the incarnation is kept, and nothing is lost', (t) => {
  const world = opened()
  const { incarnation } = world.guard
  world.put('a', '1')
  world.timeline.run()
  world.close()
  const next = killed(world)
  t.like(next.open(), { lost: 'nothing', clean: true, incarnation })
  t.is(valueAt(next, 'a'), 'there')
})

test('a kill loses buffered rows, and every later start reports that until the loss is recorded', (t) => {
  const world = opened()
  world.put('a', '1')
  world.timeline.advance(limits.bufferMs)
  world.put('b', '2')
  world.timeline.run()
  const next = killed(world, 'fsync')
  const report = next.open()
  t.like(report, { lost: 'tail', clean: false })
  t.not(report.incarnation, world.guard.incarnation)
  t.is(valueAt(next, 'a'), 'there')
  t.is(next.readNow('b'), undefined)
  const again = killed(next, 'fsync')
  t.is(again.open().lost, 'tail')
  again.guard.lossRecorded()
  again.timeline.advance(1_000)
  t.is(
    killed(again).open().lost,
    'nothing',
    'that start was one in which nothing was acknowledged from memory',
  )
})

test('a first start that is killed before it acknowledged anything reports no loss', (t) => {
  const world = new World(undefined, { durability: 'buffered' })
  world.slotWriteMs = 10
  world.guard.open(() => {})
  world.timeline.advance(15)
  t.like(killed(world).open(), { fresh: true, lost: 'nothing' })
})

for (const keeps of ['nothing', 'all', 'half'] as const)
  test(`a failed write of which the disk keeps ${keeps}: what was acknowledged is shown meanwhile, and written when it can be`, (t) => {
    const world = opened()
    world.put('old', 'older')
    world.timeline.advance(limits.bufferMs)
    world.put('old', 'newer')
    world.put('a', '1')
    world.engine.holdBatches = true
    world.timeline.advance(limits.bufferMs)
    const behind = [world.put('b', '2'), world.put('a', 'newer')]
    const record = world.write({ type: 'system', name: 'membership', value: Buffer.from('m') })
    const told: boolean[] = []
    world.guard.whenDurable((durable) => told.push(durable))
    world.timeline.run()
    t.true(behind.every((write) => write.value === undefined))
    world.engine.failBatches.push({ kind: 'io', keeps })
    world.engine.failOpens.push('io')
    world.engine.holdBatches = false
    world.engine.release()
    world.timeline.run()
    t.is(world.guard.state, 'fenced')
    t.is(record.value?.kind, 'fenced')
    t.deepEqual(told, [false])
    t.is(valueAt(world, 'old'), 'newer')
    t.is(valueAt(world, 'a'), 'newer')
    t.is(valueAt(world, 'b'), 'there')
    t.true(world.scan()().failed, 'a scan would not show them')
    t.is(world.put('c', '3').came, false)
    world.timeline.advance(60_000)
    t.is(world.events.includes('lost rows'), keeps === 'half')
    t.is(world.guard.state, keeps === 'half' ? 'fenced' : 'open')
    t.like(world.guard.stats, { bufferedRows: 0, bufferedBytes: 0, bufferLost: 0 })
    const next = killed(world)
    next.open()
    t.is(valueAt(next, 'old'), 'newer')
    t.is(valueAt(next, 'a'), 'newer')
    t.is(valueAt(next, 'b'), 'there')
    t.is(next.readNow('c'), undefined)
    t.deepEqual(next.keys(''), ['a', 'b', 'old'])
  })

test('after a fence no row is written over a newer one of its key, and its index row is not forgotten', (t) => {
  const world = opened()
  world.put('a', 'older')
  world.write({ type: 'row', rowKey: rowKeyOf('a'), row: world.row('newer'), isNew: false })
  world.engine.failBatches.push({ kind: 'io', keeps: 'nothing' })
  world.timeline.advance(limits.bufferMs)
  t.is(world.guard.state, 'open', 'reopened at once')
  // One row, its index row and the mark; before it the mark of the reopening alone.
  t.deepEqual(world.engine.calls.filter((call) => call.startsWith('batch')).slice(1), [
    'batch 1 sync',
    'batch 3 sync',
  ])
  t.is(valueAt(world, 'a'), 'newer')
  t.deepEqual(world.keys(''), ['a'])
  t.is(world.guard.stats.bufferedBytes, 0)
})

test('a stop that cannot write reports how much is lost, and is unclean', (t) => {
  const world = opened()
  world.put('a', '1')
  world.put('b', '2')
  world.timeline.run()
  world.engine.failBatches.push({ kind: 'io', keeps: 'nothing' })
  world.engine.failOpens.push('io', 'io', 'io')
  world.timeline.advance(limits.bufferMs)
  t.is(world.guard.state, 'fenced')
  world.close()
  t.true(world.events.includes('log storage-buffer-lost'))
  t.is(world.guard.stats.bufferLost, 2)
  t.is(measurements(world.guard, undefined).get('storage_buffered_rows_lost_total'), 2)
  t.is(killed(world).open().lost, 'tail')
})

test('a stop whose last batch fails says what is lost', (t) => {
  const world = opened()
  world.put('a', '1')
  world.timeline.run()
  world.engine.failBatches.push({ kind: 'io', keeps: 'nothing' })
  world.close()
  t.is(world.guard.stats.bufferLost, 1)
  t.is(killed(world).open().lost, 'tail')
})

test('if the side file fails during a batch, the batch is committed, and queued writes follow after the reopen', (t) => {
  const world = opened()
  world.put('a', '1')
  world.timeline.advance(limits.bufferMs)
  world.engine.holdBatches = true
  world.put('b', '2')
  world.timeline.advance(limits.bufferMs)
  world.put('c', '3')
  world.failSlotWrites.push('io')
  world.timeline.advance(1_000)
  t.is(world.guard.state, 'fenced')
  t.is(valueAt(world, 'c'), 'there')
  world.engine.holdBatches = false
  world.engine.release()
  world.timeline.advance(1_000)
  t.is(world.guard.state, 'open')
  t.is(world.guard.stats.bufferedRows, 0)
  world.put('d', '4')
  world.timeline.run()
  t.is(world.scan()().rows.length, 4)
  const next = killed(world)
  next.open()
  t.true(['a', 'b', 'c'].every((key) => valueAt(next, key) === 'there'))
})

test('a read that waits for its lookup sees a drop that is still in memory', (t) => {
  const world = new World(undefined, { durability: 'buffered', cacheBytes: 0 })
  world.open()
  world.put('k', 'v')
  world.timeline.advance(1_000)
  const waiting = world.read('k')
  world.write({ type: 'drop', rowKey: rowKeyOf('k') })
  world.timeline.run()
  t.deepEqual(waiting.value, [undefined])
})
