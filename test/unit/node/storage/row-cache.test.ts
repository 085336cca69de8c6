import test from 'ava'
import * as fc from 'fast-check'
import { makeRowKey } from '../../../../src/kernel/index.js'
import { hashOf, NOTE_BYTES, RowCache, RowIndex } from '../../../../src/node/1-base/storage/row-cache.js'
import { Prng } from '../../../generated/sim/prng.js'

const BUDGET_BYTES = 64_000

const keyOf = (name: string): Buffer => Buffer.from(name)
const textOf = (row: ReturnType<RowCache['get']>) => (typeof row === 'object' ? `[${row.join()}]` : row)

type Step = {
  readonly do: 'set' | 'make' | 'abandon' | 'get' | 'again' | 'delete' | 'absent'
  readonly key: number
  readonly bytes: number
}

const step: fc.Arbitrary<Step> = fc.record({
  do: fc.constantFrom('set', 'set', 'make', 'make', 'abandon', 'get', 'again', 'delete', 'absent'),
  key: fc.nat(30),
  bytes: fc.nat(700),
})

test('the cache always holds the last row of a key or nothing, and stays within its budget', async (t) => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 300 }), (steps) => {
      const cache = new RowCache(BUDGET_BYTES)
      const last = new Map<string, Uint8Array | 'absent'>()
      for (const [index, { do: action, key, bytes }] of steps.entries()) {
        const name = `key${key}`
        const rowKey = keyOf(name)
        if (action === 'get') {
          const row = cache.get(rowKey)
          if (row !== undefined && textOf(row) !== textOf(last.get(name))) return false
        } else if (action === 'again') {
          const row = cache.get(rowKey)
          if (typeof row === 'object') cache.set(rowKey, row)
        } else if (action === 'absent') {
          cache.setAbsent(rowKey)
          last.set(name, 'absent')
        } else if (action === 'set') {
          const row = new Uint8Array(1 + bytes).fill(index % 256)
          cache.set(rowKey, row)
          last.set(name, row)
        } else if (action === 'make') {
          const row = cache
            .fit(rowKey, cache.take(rowKey, bytes + 50).fill(0xee), 1 + bytes)
            .fill(index % 256)
          cache.set(rowKey, row)
          last.set(name, Uint8Array.from(row))
        } else if (action === 'abandon') {
          cache.fit(rowKey, cache.take(rowKey, bytes + 50).fill(0xdd), index % 2 === 0 ? 0 : bytes)
        } else {
          cache.delete(rowKey)
          last.delete(name)
        }
        if (cache.bytes > BUDGET_BYTES) return false
      }
      return true
    }),
  )
  t.pass()
})

test('rows that are used stay in the cache, and unused ones are evicted', (t) => {
  const cache = new RowCache(200_000)
  cache.set(keyOf('used'), new Uint8Array(100))
  cache.set(keyOf('unused'), new Uint8Array(100))
  for (let i = 0; i < 10_000; i++) {
    cache.set(keyOf(`other${i}`), new Uint8Array(100))
    t.not(cache.get(keyOf('used')), undefined)
  }
  t.is(cache.get(keyOf('unused')), undefined)
})

test('absent keys count against the budget, also one that is too small for them', (t) => {
  for (const budgetBytes of [0, 1_000, BUDGET_BYTES]) {
    const cache = new RowCache(budgetBytes)
    const keys = Array.from({ length: 5_000 }, (_, i) => keyOf(`key${i}`))
    for (const key of keys) cache.setAbsent(key)
    t.true(keys.filter((key) => cache.get(key) === 'absent').length <= budgetBytes / 50)
    t.is(cache.get(keys.at(-1)!), budgetBytes === BUDGET_BYTES ? 'absent' : undefined)
  }
})

test('keys that are written again and again need little memory', (t) => {
  const cache = new RowCache(100_000_000)
  const [keys, rowBytes] = [1_000, 1_000]
  for (let i = 0; i < 100_000; i++) {
    const key = keyOf(`key${(i * 7_919) % keys}`)
    cache.set(key, cache.fit(key, cache.take(key, rowBytes), rowBytes))
  }
  t.true(cache.bytes < 6 * keys * rowBytes, `${cache.bytes} bytes`)
  for (let i = 0; i < keys; i++) t.is(cache.get(keyOf(`key${i}`))?.length, rowBytes)
  for (let i = 0; i < keys; i++) cache.delete(keyOf(`key${i}`))
  t.true(cache.bytes <= 3 * 1024 * 1024, 'the segments that are being filled stay')
})

test('the gaps of overwritten rows stay small beside the rows, and closing them loses none', (t) => {
  const cache = new RowCache(2 ** 30)
  const [keys, rowBytes] = [3_000, 20_000]
  const prng = new Prng('row-cache/gaps')
  const last = new Array<number>(keys)
  let mostBytes = 0
  for (let i = 0; i < 6 * keys; i++) {
    const at = i < keys ? i : prng.below(keys)
    const key = keyOf(`key${at}`)
    const row = cache.take(key, rowBytes)
    row.writeUInt32LE(i, rowBytes - 4)
    cache.set(key, row)
    last[at] = i
    mostBytes = Math.max(mostBytes, cache.bytes)
  }
  t.true(mostBytes < 1.4 * keys * rowBytes, `${mostBytes} bytes`)
  const found = last.map((_, at) => (cache.get(keyOf(`key${at}`)) as Buffer).readUInt32LE(rowBytes - 4))
  t.deepEqual(found, last)
  t.false(cache.isFull)

  for (let at = 0; at < keys; at += 2) cache.delete(keyOf(`key${at}`))
  for (let i = 0; i < keys / 10; i++) cache.set(keyOf('hot'), new Uint8Array(rowBytes))
  t.true(cache.bytes < 0.75 * keys * rowBytes, `${cache.bytes} bytes for half of the rows`)
})

test('writes of one key close the gaps that deletes have left', (t) => {
  const cache = new RowCache(2 ** 30)
  const keys = Array.from({ length: 6_000 }, (_, at) => keyOf(`key${at}`))
  const row = new Uint8Array(20_000)
  for (const key of keys) cache.set(key, row)
  for (const [at, key] of keys.entries()) if (at % 5 < 2) cache.delete(key)
  for (let i = 0; i < 1_000; i++) cache.set(keyOf('hot'), row)
  t.true(cache.bytes < 1.4 * 3_600 * row.length, `${cache.bytes} bytes`)
  t.true(keys.every((key, at) => at % 5 < 2 || cache.get(key) !== undefined))
})

test('one write closes only a few gaps, however many there are', (t) => {
  const MiB = 2 ** 20
  const large = new Uint8Array(MiB / 5)
  // Large rows beside half-empty segments, and beside segments with a single row.
  for (const keepsOneIn of [2, 50]) {
    const cache = new RowCache(2 ** 30)
    const keys = Array.from({ length: 6_000 }, (_, at) => keyOf(`key${at}`))
    for (const key of keys) cache.set(key, new Uint8Array(20_000))
    for (const [at, key] of keys.entries()) if (at % keepsOneIn !== 0) cache.delete(key)
    const bytesAtFirst = cache.bytes
    let mostFreed = 0
    for (let i = 0; i < 500; i++) {
      const before = cache.bytes
      cache.set(keyOf('hot'), large)
      mostFreed = Math.max(mostFreed, before - cache.bytes)
    }
    t.true(mostFreed <= 16 * MiB, `${mostFreed} bytes at once`)
    t.true(cache.bytes < 0.75 * bytesAtFirst, `${cache.bytes} of ${bytesAtFirst} bytes are left`)
    t.true(keys.every((key, at) => at % keepsOneIn !== 0 || cache.get(key) !== undefined))
  }
})

test('rows that fit stay, however often some of them are written anew', (t) => {
  const cache = new RowCache(4_000_000)
  const [keys, rowBytes] = [2_000, 1_000]
  for (let i = 0; i < keys; i++) {
    cache.set(keyOf(`key${i}`), new Uint8Array(rowBytes).fill(i))
    // As when it is read while it is on its way to the disk.
    cache.set(keyOf(`key${i}`), cache.get(keyOf(`key${i}`)) as Uint8Array)
  }
  for (let i = 0; i < 50_000; i++) {
    const key = keyOf(`key${(i * 7_919) % (keys / 2)}`)
    cache.set(key, cache.fit(key, cache.take(key, rowBytes + 100), rowBytes).fill(i))
  }
  const held = Array.from({ length: keys }, (_, i) => cache.get(keyOf(`key${i}`)))
  t.is(held.filter((row) => row?.length === rowBytes).length, keys)
  t.true(held.slice(keys / 2).every((row, i) => row?.[0] === (i + keys / 2) % 256))
  t.true(cache.bytes <= 4_000_000)
})

test('large rows are kept as they are: the last few of them, and of each key the last one', (t) => {
  const cache = new RowCache(100_000)
  cache.set(keyOf('k'), new Uint8Array(10))
  cache.set(keyOf('k'), new Uint8Array(3_000))
  t.is(cache.get(keyOf('k'))?.length, 3_000)
  cache.set(keyOf('l'), new Uint8Array(6_000))
  t.is(cache.get(keyOf('k'))?.length, 3_000)
  cache.set(keyOf('m'), new Uint8Array(6_000))
  t.is(cache.get(keyOf('l')), undefined, 'the one that was not used goes')
  t.is(cache.get(keyOf('k'))?.length, 3_000)
  cache.set(keyOf('k'), new Uint8Array(20_000))
  t.is(cache.get(keyOf('k')), undefined, 'too large for all of it, and no older row is left behind')
  cache.set(keyOf('m'), new Uint8Array(10))
  t.is(cache.get(keyOf('m'))?.length, 10)
  cache.delete(keyOf('m'))
  t.is(cache.get(keyOf('m')), undefined)
})

test('a row is found by bucket and key, with a note that lasts until the row is replaced', (t) => {
  const cache = new RowCache(100_000)
  const [bucket, key] = [keyOf('ab'), keyOf('c')]
  const rowKey = makeRowKey(bucket, key)
  const found = () => {
    const { bytes, noteAt, rowAt, end } = cache.entryOf(bucket, key)!
    return { note: bytes.subarray(noteAt, noteAt + NOTE_BYTES), row: bytes.toString('utf8', rowAt, end) }
  }
  cache.set(rowKey, keyOf('first'))
  t.is(cache.entryOf(keyOf('a'), keyOf('bc')), undefined)
  found().note.fill(7)
  t.deepEqual(found(), { note: Buffer.alloc(NOTE_BYTES, 7), row: 'first' })
  cache.fit(keyOf('k'), cache.take(keyOf('k'), 100).fill(0xdd), 0)
  cache.set(keyOf('l'), keyOf('between'))
  cache.set(rowKey, keyOf('second'))
  t.deepEqual(found(), { note: Buffer.alloc(NOTE_BYTES), row: 'second' })
  cache.setAbsent(rowKey)
  t.is(cache.entryOf(bucket, key), undefined)
})

test('a cleared cache is empty', (t) => {
  const cache = new RowCache(100_000)
  cache.set(keyOf('k'), new Uint8Array(10))
  t.is(cache.get(keyOf('k'))?.length, 10)
  cache.clear()
  t.is(cache.get(keyOf('k')), undefined)
  t.is(cache.bytes, 0)
})

test('a row that was returned is not changed by later inserts', (t) => {
  const cache = new RowCache(100_000)
  cache.set(keyOf('k'), Buffer.from('the row'))
  const row = cache.get(keyOf('k'))!
  for (let i = 0; i < 5_000; i++) cache.set(keyOf(`other${i % 700}`), new Uint8Array(300).fill(i))
  t.is(Buffer.from(row).toString(), 'the row')
  t.is(cache.get(keyOf('k')), undefined)
})

test('a cache with a budget of zero keeps nothing', (t) => {
  const cache = new RowCache(0)
  cache.set(keyOf('k'), new Uint8Array(1))
  t.is(cache.get(keyOf('k')), undefined)
  t.is(cache.bytes, 0)
})

test('a row allocated in the memory of the cache is not copied, however late it becomes durable', (t) => {
  const cache = new RowCache(4_000_000)
  const made = Array.from({ length: 40 }, (_, i) => {
    const name = keyOf(`key${i}`)
    return { name, row: cache.fit(name, cache.take(name, 2_000), 1_000 + i).fill(i) }
  })
  for (const { name, row } of made) cache.set(name, row)
  for (const [i, { name, row }] of made.entries()) {
    const kept = cache.get(name) as Uint8Array
    t.deepEqual(Buffer.from(kept), Buffer.alloc(1_000 + i, i))
    t.is(kept.byteOffset, row.byteOffset)
  }
})

test('a row made before the cache was cleared is copied', (t) => {
  const cache = new RowCache(4_000_000)
  const row = cache.fit(keyOf('k'), cache.take(keyOf('k'), 100), 100).fill(3)
  cache.clear()
  cache.set(keyOf('k'), row)
  row.fill(4)
  t.deepEqual(Buffer.from(cache.get(keyOf('k'))!), Buffer.alloc(100, 3))
})

test('keys with the same hash are told apart, also after one of them is removed', (t) => {
  const [one, other] = collidingKeys()
  const cache = new RowCache(100_000)
  cache.set(one, Buffer.from('one'))
  cache.set(other, Buffer.from('other'))
  t.is(Buffer.from(cache.get(one)!).toString(), 'one')
  t.is(Buffer.from(cache.get(other)!).toString(), 'other')
  cache.delete(one)
  t.is(cache.get(one), undefined)
  t.is(Buffer.from(cache.get(other)!).toString(), 'other')
})

test('a row made for one key is not taken for that of another', (t) => {
  const cache = new RowCache(100_000)
  const row = cache.fit(keyOf('a'), cache.take(keyOf('a'), 10), 10).fill(1)
  cache.set(keyOf('b'), row)
  t.not((cache.get(keyOf('b')) as Uint8Array).byteOffset, row.byteOffset)
  t.is(cache.get(keyOf('a')), undefined)
})

/** By the birthday paradox, about 77,000 keys contain two with the same hash. */
function collidingKeys(): readonly [Buffer, Buffer] {
  const seen = new Map<number, number>()
  for (let i = 0; ; i++) {
    const key = keyOf(`colliding${i}`)
    const hash = hashOf(key, 2, key.length, 0)
    const before = seen.get(hash)
    if (before !== undefined) return [keyOf(`colliding${before}`), key]
    seen.set(hash, i)
  }
}

test('the index behaves like a Map over many inserts and deletes', async (t) => {
  const hash = fc.nat(7).map((low) => (low * 0x9e3779b9) | 0)
  const step = fc.record({ hash, place: fc.nat(40), adds: fc.boolean() })
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 400 }), (steps) => {
      const index = new RowIndex()
      const expected = new Map<number, number>()
      for (const { hash, place, adds } of steps) {
        const slot = index.slotOf(expected.get(place) ?? hash, place)
        if (expected.has(place) !== slot >= 0) return false
        if (slot >= 0 && !adds) {
          index.remove(slot)
          expected.delete(place)
        } else if (slot < 0 && adds) {
          index.add(hash, place)
          expected.set(place, hash)
        }
        if (index.size !== expected.size) return false
      }
      return [...expected].every(([place, hash]) => index.slotOf(hash, place) >= 0)
    }),
  )
  t.pass()
})

test('hundreds of thousands of rows are found again, each by its key', (t) => {
  const cache = new RowCache(64 * 1024 * 1024)
  const rows = 200_000
  for (let i = 0; i < rows; i++) cache.set(keyOf(`row ${i}`), keyOf(`value ${i}`))
  let wrong = 0
  for (let i = 0; i < rows; i++) if (String(cache.get(keyOf(`row ${i}`))) !== `value ${i}`) wrong++
  t.is(wrong, 0)
})

test('the reported bytes are at least those of the cached rows, small or large', (t) => {
  const cache = new RowCache(100_000)
  const keys = Array.from({ length: 40 }, (_, at) => keyOf(`k${at}`))
  for (const [at, key] of keys.entries()) {
    cache.set(key, new Uint8Array([6_000, 3_000, 100, 900][at % 4]!))
    const heldBytes = keys.reduce((sum, one) => sum + (cache.get(one)?.length ?? 0), 0)
    t.true(heldBytes <= cache.bytes && cache.bytes <= 100_000, `${heldBytes} of ${cache.bytes}`)
  }
})

test('a cleared cache has no row of any size left, and its whole budget again', (t) => {
  const cache = new RowCache(100_000)
  for (const bytes of [10, 3_000, 12_000]) {
    cache.set(keyOf('k'), new Uint8Array(bytes))
    t.is(cache.get(keyOf('k'))?.length, bytes)
    cache.clear()
    t.deepEqual([cache.get(keyOf('k')), cache.bytes], [undefined, 0])
  }
})
