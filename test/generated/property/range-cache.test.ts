import test from 'ava'
import * as fc from 'fast-check'
import { limits } from '../../../src/common/limits.js'
import { RangeCache, type TextRange } from '../../../src/node/1-base/storage/range-cache.js'

const key = fc.nat(15).map((at) => `i${at.toString(16)}`)
const range = fc.record({
  from: key,
  to: key,
  reverse: fc.boolean(),
  maxRows: fc.integer({ min: 1, max: 4 }),
})
const kind = fc.constantFrom('put', 'put', 'put', 'del', 'begin', 'begin', 'snapshot', 'end', 'end', 'clear')
const steps = fc.array(fc.record({ kind, key, range }), { minLength: 60, maxLength: 100 })
/** For open and for packed spans. With 1 byte, each span is packed after each use. */
const budgets = fc.constantFrom<[number, number]>([700, 0], [1e6, 0], [1, 1e6], [400, 700])

function scan(stored: Set<string>, { from, to, reverse, maxRows }: TextRange) {
  const all = [...stored].filter((one) => from <= one && one < to).sort()
  return { keys: (reverse ? all.reverse() : all).slice(0, maxRows), done: all.length <= maxRows }
}

test('the range cache gives what a scan would, however commits and scans interleave', async (t) => {
  const { rangeCacheChunkSpans } = limits
  t.teardown(() => void Object.assign(limits, { rangeCacheChunkSpans }))
  let hits = 0
  await fc.assert(
    fc.property(steps, budgets, fc.constantFrom(1, 2, 256), (all, [budget, packedBudget], spans) => {
      Object.assign(limits, { rangeCacheChunkSpans: spans })
      const [cache, stored] = [new RangeCache(budget, packedBudget), new Set<string>()]
      const scans: {
        part: TextRange
        found: ReturnType<typeof scan>
        end: ReturnType<RangeCache['expect']>
      }[] = []
      for (const { kind, key, range } of all) {
        const [first] = scans
        if (kind === 'put' || kind === 'del') {
          stored[kind === 'put' ? 'add' : 'delete'](key)
          cache.committed([{ type: kind, key: Buffer.from(key), value: Buffer.alloc(0) }])
        } else if (kind === 'begin') {
          const part = cache.unknownPart(range)
          scans.push({ part, found: scan(stored, part), end: cache.expect(part) })
        } else if (kind === 'snapshot' && first) first.found = scan(stored, first.part)
        else if (kind === 'end') scans.shift()?.end(first!.found)
        else if (kind === 'clear' && key < 'i3' && stored.delete(range.from)) cache.clear()
        const [found, wanted] = [cache.find(range), scan(stored, range)]
        if (found?.keys.length) hits++
        if (found && (`${found.keys}` !== `${wanted.keys}` || found.done > wanted.done)) return false
        if (cache.bytes > budget + packedBudget || cache.bytes < 0) return false
      }
      return true
    }),
    { seed: 1, numRuns: 600 },
  )
  t.true(hits > 1_000, `${hits} hits`)
})

test('a scan goes on behind the known part of its range, whose keys have all been deleted', (t) => {
  const cache = new RangeCache(1e6)
  const head = { from: 'i', to: 'j', reverse: false, maxRows: 2 }
  cache.expect(head)({ keys: ['ia', 'ib'], done: false })
  cache.committed(['ia', 'ib'].map((one) => ({ type: 'del', key: Buffer.from(one) })))
  t.is(cache.find(head), undefined)
  t.is(cache.unknownPart(head).from, 'ib\0')
})

test('a full range cache drops the ranges that were used least recently', (t) => {
  const ranges = Array.from({ length: 2_000 }, (_, at) => {
    const from = `i${1_000 + ((at * 7_919) % 2_000)}`
    return { from, to: `${from}z`, reverse: false, maxRows: 1 }
  })
  const cache = new RangeCache(267 * 1_000)
  for (const one of ranges) {
    cache.expect(one)({ keys: [], done: true })
    cache.find(ranges[0]!)
  }
  t.deepEqual(
    ranges.filter((one) => cache.find(one)),
    [ranges[0], ...ranges.slice(-999)],
  )
})

test('a packed range gives back keys of any length and any bytes', async (t) => {
  const unit = fc.constantFrom('\0', 'a', '\xff')
  const name = fc.tuple(fc.constantFrom(0, 254, 255, 1_000), fc.string({ unit, maxLength: 300, size: 'max' }))
  await fc.assert(
    fc.property(fc.array(name), (names) => {
      const keys = [...new Set(names.map(([shared, rest]) => `i${'a'.repeat(shared)}${rest}`))].sort()
      const [cache, all] = [new RangeCache(1, 1e6), { from: 'i', to: 'j', reverse: false, maxRows: 100 }]
      cache.expect(all)({ keys, done: true })
      t.deepEqual(cache.find(all), { keys, done: true })
    }),
  )
})

test('packed ranges take a quarter of the memory, and a commit drops only its own', (t) => {
  const pages = Array.from({ length: 100 }, (_, owner) => {
    const from = `i\x06orders/user${100 + owner}/`
    const keys = Array.from({ length: 20 }, (_, at) => `${from}${1_000 + at}`)
    return { range: { from, to: `${from}z`, reverse: false, maxRows: 30 }, keys }
  })
  const [open, packed] = [new RangeCache(1e6), new RangeCache(1, 1e6)]
  for (const cache of [open, packed])
    for (const { range, keys } of pages) cache.expect(range)({ keys, done: true })
  t.true(packed.bytes < 0.3 * open.bytes, `${packed.bytes} of ${open.bytes} bytes`)
  packed.committed([{ type: 'del', key: Buffer.from(pages[0]!.keys[3]!) }])
  t.deepEqual(
    pages.map(({ range }) => packed.find(range)?.keys),
    [undefined, ...pages.slice(1).map(({ keys }) => keys)],
  )
})

test('pages all over a range that is longer than a span are nearly always known', async (t) => {
  const all = Array.from({ length: 5_000 }, (_, at) => `i${10_000 + at}`)
  const cache = new RangeCache(1e6)
  let misses = 0
  const starts = await fc.sample(fc.noBias(fc.nat(4_900)), { seed: 1, numRuns: 4_000 })
  for (const [turn, at] of starts.entries()) {
    const page = { from: all[at]!, to: 'j', reverse: false, maxRows: 20 }
    if (cache.find(page) === undefined) {
      const part = cache.unknownPart(page)
      const first = all.findIndex((one) => one >= part.from)
      cache.expect(part)({ keys: all.slice(first, first + 20), done: false })
      if (turn >= 2_000) misses++
    }
    t.is(`${cache.find(page)?.keys}`, `${all.slice(at, at + 20)}`)
  }
  t.true(misses < 100, `${misses} of 2,000`)
})
