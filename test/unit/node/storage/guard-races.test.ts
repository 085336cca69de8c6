/** Reads, scans and stops that meet a batch in flight, a failure or damage. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { makeRowKey, rowObject } from '../../../../src/kernel/index.js'
import { DatabaseSize } from '../../../../src/node/1-base/storage/database-size.js'
import { bytesOf as bytesOfOperations } from '../../../../src/node/1-base/storage/format.js'
import type { IndexPage, IndexRange, WriteOperation } from '../../../../src/node/1-base/storage/index.js'
import { type Engine, EngineError } from '../../../../src/ports/engine.js'
import { bytesOf, Timeline, textOf } from './scripted-engine.js'
import { Answer, rowKeyOf, World } from './storage-world.js'

function opened(options: ConstructorParameters<typeof World>[1] = {}): World {
  const world = new World(undefined, { cacheBytes: 0, ...options })
  world.open()
  world.engine.calls.length = 0
  return world
}

function pageOf(world: World, range: Partial<IndexRange> = {}): IndexPage {
  const answer = new Answer<IndexPage>()
  world.guard.scanIndex(
    { bucket: bytesOf('bucket'), prefix: bytesOf(''), maxRows: 10, ...range },
    answer.take,
  )
  answer.asked()
  world.timeline.run()
  return answer.value
}

const keysOf = ({ keys }: IndexPage) => keys.map((key) => Buffer.from(key).toString()).join(' ')

function damage(world: World, name: string): void {
  const bytes = Uint8Array.from(world.disk.rows.get(name)!)
  bytes[1]! ^= 1
  world.disk.rows.set(name, bytes)
}

test('a read that finds a row of a batch in flight takes the acknowledged one from memory, without waiting', (t) => {
  for (const isDropped of [false, true]) {
    const world = opened({ durability: 'buffered' })
    const { engine, timeline, guard } = world
    // Only a look-up that reads the disk late can meet the row of a write that came after it.
    const getMany = engine.getMany.bind(engine)
    const lookups: (() => void)[] = []
    engine.getMany = (keys, done) => void lookups.push(() => getMany(keys, done))
    Object.assign(engine, { eager: true, holdBatches: true })
    const read = world.read('k')
    timeline.run()
    world.put('k', 'acknowledged')
    guard.writeOut()
    timeline.run()
    if (isDropped) world.write({ type: 'drop', rowKey: rowKeyOf('k') })
    lookups[0]!()
    timeline.run()
    const [row] = read.value
    t.is(
      row instanceof Uint8Array ? Buffer.from(rowObject(row)).includes('acknowledged') : row,
      isDropped ? undefined : true,
    )
  }
})

test('a guard that fails while it closes stays closing: it refuses writes as closed, and reports no fence', (t) => {
  for (const kind of ['io', 'full'] as const) {
    const world = opened()
    world.engine.holdBatches = true
    world.engine.failBatches.push({ kind, keeps: 'nothing' })
    world.put('a', 'v')
    world.timeline.run()
    const queued = world.put('b', 'v')
    world.guard.close(() => {})
    world.engine.neverCloses = true
    world.engine.release()
    world.timeline.run()
    const late = world.put('c', 'v')
    world.timeline.run()
    t.deepEqual([world.guard.state, queued.value?.kind, late.value?.kind], ['closing', 'closed', 'closed'])
    t.false(world.events.includes('fenced'))
  }
})

test('only a full disk makes a start give up the reserve and try again, once', (t) => {
  for (const [kind, opens] of [
    ['full', 2],
    ['io', 1],
    ['locked', 1],
    ['corrupt', 1],
  ] as const) {
    const world = new World()
    world.disk.reserve = true
    world.engine.failOpens.push(kind, kind, kind)
    t.truthy(world.tryOpen()[0])
    t.deepEqual([world.engine.calls.length, world.disk.reserve], [opens, kind !== 'full'])
  }
})

test('a damaged entry of a secondary index marks its page, and is not rewritten as a key of the bucket', (t) => {
  const world = opened()
  world.write({ type: 'entries', entries: { added: ['build001a', 'build001b'], removed: [] } })
  world.timeline.run()
  damage(world, 'ebuild001a')
  const rows = new Map(world.disk.rows)
  const page = pageOf(world, { build: 'build001' })
  t.deepEqual([keysOf(page), page.damaged], ['b', true])
  t.deepEqual(world.disk.rows, rows)
})

test('a page of keys out of order or out of range is damaged, and nothing is rewritten from it', (t) => {
  type Rows = readonly { key: Uint8Array; value: Uint8Array }[]
  const stray = (name: string) => ({ key: bytesOf(name), value: bytesOf('?') })
  for (const mixUp of [
    (rows: Rows) => rows.toReversed(),
    (rows: Rows) => [rows[0]!, ...rows],
    (rows: Rows) => [stray('i\u0006bucke'), ...rows],
    (rows: Rows) => [...rows, stray('i\u0006buckeuz')],
  ]) {
    const world = opened()
    for (const key of 'ab') world.put(key, 'v')
    world.timeline.run()
    const scan = world.engine.scan.bind(world.engine)
    world.engine.scan = (range, done) =>
      scan(range, (error, result) => done(error, { ...result, rows: mixUp(result.rows) }))
    world.engine.calls.length = 0
    t.true(pageOf(world).damaged)
    t.deepEqual(world.engine.calls, ['scan'])
  }
})

test('a range of keys is the same from the disk and from the cache, in both directions', (t) => {
  const keys = ['a', 'b', 'ba', 'bb', 'c']
  const bounds = [undefined, 'a', 'b', 'bab', 'd']
  const world = opened({ cacheBytes: 1 << 20 })
  for (const key of keys) world.put(key, 'v')
  world.timeline.run()
  const cases = bounds.flatMap((start) =>
    bounds.flatMap((end) => bounds.map((after) => ({ start, end, after }))),
  )
  for (const [at, { start = '', end, after }] of cases.entries())
    for (const reverse of [false, true]) {
      const prefix = at % 2 === 0 ? '' : 'b'
      const follows = (key: string) => after === undefined || (reverse ? key < after : key > after)
      const wanted = keys.filter(
        (key) => key.startsWith(prefix) && key >= start && key < (end ?? 'z') && follows(key),
      )
      const [endBytes, afterBytes] = [end, after].map((text) => (text === undefined ? text : bytesOf(text)))
      const range = {
        prefix: bytesOf(prefix),
        start: bytesOf(start),
        end: endBytes,
        after: afterBytes,
        reverse,
      }
      for (const maxRows of [2, limits.quickScanRows + 1])
        t.is(
          keysOf(pageOf(world, { ...range, maxRows })),
          (reverse ? wanted.toReversed() : wanted).slice(0, maxRows).join(' '),
        )
    }
})

test('a listing is cached by what it returns, whatever its limit', (t) => {
  const world = opened({ cacheBytes: 1 << 20 })
  for (let at = 0; at <= limits.quickScanRows; at++) world.put(`many${at}`, 'v')
  world.put('few1', 'v')
  world.timeline.run()
  const scans = (prefix: string, keys: number) => {
    world.engine.calls.length = 0
    t.is(pageOf(world, { prefix: bytesOf(prefix), maxRows: 501, isListing: true }).keys.length, keys)
    return world.engine.calls.length
  }
  t.deepEqual([scans('few', 1), scans('few', 1)], [1, 0])
  world.put('few2', 'v')
  world.timeline.run()
  t.is(scans('few', 2), 0)
  // A short try, and the whole scan.
  for (const _ of [1, 2]) t.is(scans('many', limits.quickScanRows + 1), 2)
})

test('a page of keys that has failed is not remembered', (t) => {
  const world = opened({ cacheBytes: 1 << 20 })
  world.put('a', 'v')
  world.timeline.run()
  world.engine.failScans.push('io')
  t.like(pageOf(world), { failed: true, keys: [] })
  t.is(keysOf(pageOf(world)), 'a')
  t.true(pageOf(world, { bucket: bytesOf('other'), isWanted: () => false }).failed)
})

test('scans beyond the bound of their queue fail, and only a few run at once', (t) => {
  const world = opened()
  const scan = world.engine.scan.bind(world.engine)
  const held: (() => void)[] = []
  world.engine.scan = (range, done) => void held.push(() => scan(range, done))
  const pages: boolean[] = []
  for (let count = 0; count <= limits.storageQueueScans; count++)
    world.guard.scan({ from: bytesOf(''), maxRows: 1, maxBytes: 1 }, ({ failed }) => pages.push(failed))
  world.timeline.run()
  t.deepEqual([pages, held.length], [[true], limits.storageScans])
  for (const go of held) {
    go()
    world.timeline.run()
  }
  t.is(pages.filter((failed) => !failed).length, limits.storageQueueScans)
})

test('DatabaseSize measures once at a time, and gives the last size if the disk is late or fails', (t) => {
  const timeline = new Timeline()
  const asked: ((error: EngineError | undefined, bytes: number) => void)[] = []
  const size = new DatabaseSize({ size: (done) => void asked.push(done) } as Engine, timeline.scheduler)
  const answers: number[] = []
  const measure = () => size.measure((bytes) => answers.push(bytes))
  measure()
  measure()
  asked[0]!(undefined, 7)
  timeline.advance(100)
  measure()
  timeline.advance(499)
  t.deepEqual(answers, [7, 7])
  timeline.advance(1)
  measure()
  asked[1]!(undefined, 8)
  measure()
  asked[2]!(new EngineError('io', 'size'), 0)
  t.deepEqual([answers, asked.length], [[7, 7, 7, 7, 8], 3])
})

test('a list of buckets fails or is whole, wherever an index row is damaged', (t) => {
  const buckets = [...'abcd']
  const rows = buckets.flatMap((bucket) => [`${bucket}1`, `${bucket}2`])
  for (const damaged of rows) {
    const world = opened()
    for (const [bucket, key] of rows) {
      const rowKey = makeRowKey(bytesOf(bucket!), bytesOf(key!))
      world.write({ type: 'row', rowKey, row: world.row('v'), isNew: true })
    }
    world.timeline.run()
    damage(world, `i\u0001${damaged}`)
    // The key that a scan shows for a damaged row may be wrong too.
    const scan = world.engine.scan.bind(world.engine)
    const isDamaged = ({ key }: { key: Uint8Array }) => textOf(key).endsWith(damaged)
    world.engine.scan = (range, done) =>
      scan(range, (error, result) => {
        const shown = result.rows.map((row, at) => {
          const before = result.rows[at - 1]
          return before && isDamaged(row) ? { ...row, key: Uint8Array.of(...before.key, 0) } : row
        })
        done(error, { ...result, rows: shown })
      })
    const found: string[] = []
    world.guard.scanBuckets({ from: bytesOf(''), to: bytesOf('z'), limit: 10 }, (firsts) =>
      found.push(firsts?.map(({ bucket, key }) => textOf(bucket) + textOf(key)).join() ?? 'failed'),
    )
    world.timeline.run()
    t.deepEqual(found, [damaged.endsWith('1') ? 'failed' : 'a1,b1,c1,d1'], damaged)
  }
})

test('every kind of write counts with its contents against the bounds of the queue', (t) => {
  const [rowKey, value] = [rowKeyOf('k'), new Uint8Array(1_000)]
  const entries = { added: ['x'.repeat(500)], removed: ['y'.repeat(500)] }
  const operations: WriteOperation[] = [
    { type: 'row', rowKey, row: value, isNew: true },
    { type: 'drop', rowKey, entries },
    { type: 'entries', entries },
    { type: 'record', space: 'expiry', key: rowKey, value },
    { type: 'system', name: 'n', value },
  ]
  for (const operation of operations)
    t.is(Math.floor(bytesOfOperations([operation]) / 1_000), 1, operation.type)
})

test('a start logs a loss of rows, and only that', (t) => {
  for (const isLost of [false, true]) {
    const first = World.opened()
    first.close()
    if (isLost) first.disk.rows.clear()
    const world = new World(first.disk)
    world.open()
    t.is(world.events.includes('log storage-lost-rows'), isLost)
  }
})
