/** How gets, pages, jobs and scans share the engine's threads, and the memory of lookups. */
import ava, { type ExecutionContext } from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { makeRowKey } from '../../../../src/kernel/index.js'
import type { ReadLane } from '../../../../src/node/1-base/storage/index.js'
import { Prng } from '../../../generated/sim/prng.js'
import { World } from './storage-world.js'

const [KiB, MiB, THREADS] = [1024, 1024 * 1024, 18]

/** Runs with the limits of a process of 256 MiB, and undoes that for the tests that share its process. */
function test(title: string, body: (t: ExecutionContext) => void): void {
  ava(title, (t) => {
    const { storageLookupBytes, storageLookupMostBytes } = limits
    Object.assign(limits, { storageLookupBytes: 2 * MiB, storageLookupMostBytes: 4 * MiB })
    try {
      body(t)
    } finally {
      Object.assign(limits, { storageLookupBytes, storageLookupMostBytes })
    }
  })
}

/** A guard whose engine answers a call only when the test says so. */
class HeldReads {
  readonly world = new World(undefined, { cacheBytes: 0 })
  /** The calls in flight, by the buckets of their keys. */
  readonly calls: { readonly buckets: string[]; end(): void }[] = []
  #keys = 0

  constructor(rowBytes: Record<string, number>, areBoundsKnown = true) {
    const { world } = this
    const { engine, guard, timeline } = world
    const report = world.open()
    if (areBoundsKnown) guard.bounds.resume(undefined, 0, report)
    for (const [bucket, bytes] of Object.entries({ ...rowBytes, small: KiB }))
      world.write({
        type: 'row',
        rowKey: this.#rowKey(bucket, 'k'),
        row: world.row('v'.repeat(bytes)),
        isNew: true,
      })
    timeline.run()
    // Recent rows were small.
    for (let count = 0; count < 60; count++) guard.read([this.#rowKey('small', 'k')], () => {})
    for (let count = 0; count < 60; count++) world.readNow('missing')
    const [getMany, scan] = [engine.getMany.bind(engine), engine.scan.bind(engine)]
    Object.assign(engine, { readThreads: THREADS })
    engine.getMany = (keys, done) => {
      const buckets = keys.map((key) => Buffer.from(key.subarray(4, 4 + key[3]!)).toString())
      this.calls.push({ buckets, end: () => getMany(keys, done) })
    }
    engine.scan = (range, done) =>
      void this.calls.push({
        buckets: [range.maxRows <= limits.quickScanRows ? 'short' : 'long'],
        end: () => scan(range, done),
      })
  }

  #rowKey(bucket: string, key: string): Uint8Array {
    return makeRowKey(Buffer.from(bucket), Buffer.from(key))
  }

  read(lane: ReadLane, bucket: string, rows = 1, done = () => {}): void {
    const group = this.#keys++
    const rowKeys = Array.from({ length: rows }, (_, at) => this.#rowKey(bucket, `${group}/${at}`))
    this.world.guard.read(rowKeys, done, undefined, lane)
  }

  list(maxRows: number, isListing = false): void {
    const range = { bucket: Buffer.from('small'), prefix: Buffer.from(`${this.#keys++}`), maxRows, isListing }
    this.world.guard.scanIndex(range, () => {})
  }

  /** The numbers of keys in the calls that are in flight for this bucket, or kind of scan. */
  inFlight(bucket: string): number[] {
    this.world.timeline.run()
    return this.calls.flatMap(({ buckets }) => (buckets[0] === bucket ? buckets.length : []))
  }

  end(at = 0): void {
    this.calls.splice(at, 1)[0]!.end()
    this.world.timeline.run()
  }
}

const times = (count: number, run: () => void) => Array.from({ length: count }, run)

test('pages of small rows take all threads, with one lookup for each group', (t) => {
  const reads = new HeldReads({ pictures: 900 * KiB })
  times(30, () => reads.read('page', 'orders@grouped', 21))
  t.deepEqual(reads.inFlight('orders@grouped'), new Array(THREADS).fill(21))
})

test('the rows of one query are spread over threads', (t) => {
  const reads = new HeldReads({})
  reads.read('page', 'orders', 21)
  t.deepEqual(reads.inFlight('orders'), [4, 4, 4, 4, 4, 1])
})

test('queries that queue for the threads take one lookup each', (t) => {
  const reads = new HeldReads({})
  times(64, () => reads.read('page', 'orders', 21))
  t.deepEqual(reads.inFlight('orders'), new Array(THREADS).fill(21))
})

test('rows that may be large are read eight at a time, each by a thread of its own', (t) => {
  for (const reads of [new HeldReads({ pictures: 1_000 * KiB }), new HeldReads({}, false)]) {
    times(30, () => reads.read('page', 'pictures', 8))
    t.deepEqual(reads.inFlight('pictures'), new Array(8).fill(1))
  }
})

test('a large row does not slow the gets of another bucket', (t) => {
  const reads = new HeldReads({ pictures: 1_000 * KiB })
  times(4 * THREADS, () => reads.read('get', 'orders'))
  t.deepEqual(reads.inFlight('orders'), new Array(THREADS).fill(4))
})

test('a get begins at once while pages hold all threads, and many gets come to half of them', (t) => {
  const reads = new HeldReads({})
  times(500, () => reads.read('page', 'orders@grouped', 21))
  t.is(reads.inFlight('orders@grouped').length, THREADS)
  reads.read('get', 'carts')
  t.deepEqual(reads.inFlight('carts'), [1])
  for (let ended = 0; ended < 3 * THREADS; ended++) {
    times(10, () => reads.read('get', 'carts'))
    reads.end()
  }
  t.deepEqual([reads.inFlight('carts').length, reads.inFlight('orders@grouped').length], [9, 9])
})

test('short listings scan side by side, and one without a limit does not wait for long scans', (t) => {
  const reads = new HeldReads({})
  times(5, () => reads.list(1_001))
  reads.list(1_001, true)
  t.deepEqual([reads.inFlight('long').length, reads.inFlight('short').length], [1, 1])
  times(30, () => reads.list(21))
  t.is(reads.inFlight('short').length, THREADS / 2)
})

test('waiting pages are less of a sign of overload than as many gets', (t) => {
  const reads = new HeldReads({})
  times(64, () => reads.read('page', 'orders@grouped', 21))
  const { queuedReads, backlogReads } = reads.world.guard.stats
  t.true(queuedReads > limits.storageLookupRows && backlogReads < limits.storageLookupRows)
})

test('under any load, lookups stay within their memory and leave threads for syncs, and no lane starves', (t) => {
  const sizes: Record<string, number> = {
    orders: KiB,
    'carts@grouped': KiB,
    texts: 100 * KiB,
    pictures: 1_000 * KiB,
  }
  for (let seed = 0; seed < 20; seed++) {
    const prng = new Prng(`read-threads/${seed}`)
    const reads = new HeldReads(sizes)
    const lanes = (['get', 'page', 'job'] as const).map((lane) => {
      const state = { lane, answers: 0, bucket: prng.pick(Object.keys(sizes)) }
      const ask = () =>
        reads.read(lane, state.bucket, lane === 'get' ? 1 : 8, () => {
          state.answers++
          ask()
        })
      times(prng.pick([1, 5, 100]), ask)
      return state
    })
    reads.world.timeline.run()
    let [mostBytes, mostCalls] = [0, 0]
    for (let step = 0; step < 300; step++) {
      const bytes = reads.calls.flatMap(({ buckets }) => buckets).reduce((sum, one) => sum + sizes[one]!, 0)
      ;[mostBytes, mostCalls] = [Math.max(mostBytes, bytes), Math.max(mostCalls, reads.calls.length)]
      reads.end(prng.below(reads.calls.length))
    }
    t.true(
      mostBytes <= 8 * MiB && mostCalls <= THREADS + 3,
      `seed ${seed}: ${mostBytes} bytes, ${mostCalls} calls`,
    )
    for (const { lane, answers } of lanes) t.true(answers > 0, `seed ${seed}: no ${lane} was answered`)
  }
})
