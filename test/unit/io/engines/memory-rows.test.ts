/** The parts of the memory engine: the row arena and the sorted offsets. */
import test from 'ava'
import * as fc from 'fast-check'
import { RowArena, SortedOffsets } from '../../../../src/io/engines/memory.js'
import { cases } from '../../../support/full-run.js'

const KiB = 1024
const MiB = 1024 * KiB

/** Both together, as the engine uses them. */
class Rows {
  readonly arena: RowArena
  readonly places: SortedOffsets

  constructor(maxBytes: number) {
    this.arena = new RowArena(maxBytes, (key, place) => this.places.set(key, place))
    this.places = new SortedOffsets((place, key) => this.arena.compare(place, key))
  }

  set(key: string, value: Uint8Array): void {
    const bytes = Buffer.from(key)
    const before = this.places.set(bytes, this.arena.add(bytes, value))
    if (before >= 0) this.arena.remove(before)
  }

  delete(key: string): void {
    const before = this.places.delete(Buffer.from(key))
    if (before >= 0) this.arena.remove(before)
  }

  /** Everything from this key on. */
  from(key: string): [string, string][] {
    return [...this.places.from(Buffer.from(key))].map((place) => [
      Buffer.from(this.arena.key(place)).toString(),
      digest(this.arena.value(place)),
    ])
  }
}

test('rows in order, whatever is put in, replaced and taken out', async (t) => {
  const step = fc.record({
    key: fc.nat(3000),
    bytes: fc.oneof(
      { weight: 4, arbitrary: fc.integer({ min: -1, max: 600 }) },
      fc.integer({ min: 0, max: 90_000 }),
    ),
  })
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 4000, size: 'max' }), fc.nat(3000), (steps, start) => {
      const rows = new Rows(1024 * MiB)
      const model = new Map<string, string>()
      for (const [index, { key, bytes }] of steps.entries()) {
        const name = `k${key}`
        if (bytes < 0) {
          rows.delete(name)
          model.delete(name)
        } else {
          const value = Buffer.alloc(bytes, `${index};`)
          rows.set(name, value)
          model.set(name, digest(value))
        }
      }
      const expected = [...model].filter(([key]) => key >= `k${start}`).sort(([a], [b]) => (a < b ? -1 : 1))
      return JSON.stringify(rows.from(`k${start}`)) === JSON.stringify(expected)
    }),
    { numRuns: cases(40) },
  )
  t.pass()
})

test('ten thousand keys in falling and rising order, and all but some of them gone', (t) => {
  const rows = new Rows(64 * MiB)
  const names = Array.from({ length: 10_000 }, (_, i) => String(i).padStart(6, '0'))
  for (const name of names.slice(5000).reverse()) rows.set(name, Buffer.from(name))
  for (const name of names.slice(0, 5000)) rows.set(name, Buffer.from(name))
  t.deepEqual(
    rows.from('').map(([key]) => key),
    names,
  )
  const isLeft = (name: string) => name.endsWith('77')
  for (const name of names) if (!isLeft(name)) rows.delete(name)
  t.deepEqual(
    rows.from('').map(([key]) => key),
    names.filter(isLeft),
  )
  for (const name of names) rows.delete(name)
  t.deepEqual(rows.from(''), [])
})

test('a range of keys goes between others that stay, from either end', (t) => {
  const names = Array.from({ length: 6000 }, (_, i) => String((i * 7919) % 6000).padStart(6, '0'))
  for (const order of [1, -1]) {
    const rows = new Rows(64 * MiB)
    for (const name of names) rows.set(name, Buffer.from(name))
    const gone = [...names].sort().slice(1000, 5000)
    for (const name of order > 0 ? gone : gone.reverse()) {
      rows.delete(name)
      // Their memory is used anew.
      rows.set('000000', Buffer.alloc(2000, name))
    }
    const left = new Set(names)
    for (const name of gone) left.delete(name)
    t.deepEqual(
      rows.from('').map(([key]) => key),
      [...left].sort(),
    )
  }
})

test('what it takes stays within its bound, however long rows of changing sizes replace each other in what room there is', (t) => {
  const maxBytes = 8 * MiB
  const rows = new Rows(maxBytes)
  const model = new Map<string, string>()
  let most = 0
  let state = 7
  const below = (bound: number) => {
    state = (Math.imul(state, 48_271) >>> 0) % 0x7fff_ffff
    return state % bound
  }
  for (let step = 0; step < 150_000; step++) {
    const key = `key ${below(20_000)}`
    const value = Buffer.alloc(below(step % 40_000 < 20_000 ? 300 : 3000), `${step},`)
    if (rows.arena.freeBytes >= value.length + 100) {
      rows.set(key, value)
      model.set(key, digest(value))
    } else {
      rows.delete(key)
      model.delete(key)
    }
    most = Math.max(most, rows.arena.takenBytes)
  }
  t.true(most > maxBytes * 0.8, `${most}`)
  t.true(most <= maxBytes + MiB, `${most}`)
  t.deepEqual(
    rows.from(''),
    [...model].sort(([a], [b]) => (a < b ? -1 : 1)),
  )
  for (const key of model.keys()) rows.delete(key)
  t.is(rows.arena.freeBytes, maxBytes * 0.75)
  t.true(rows.arena.takenBytes <= 512 * KiB)
})

function digest(value: Uint8Array): string {
  return `${value.length} ${Buffer.from(value.subarray(0, 8)).toString()} ${Buffer.from(value.subarray(-8)).toString()}`
}
