/** How the client compares values under a schema, and finds the element of an array that an edited one was made from. */
import test from 'ava'
import * as fc from 'fast-check'
import {
  copyOf,
  counterparts,
  differingNames,
  fingerprint,
  isSame,
  origins,
  overlaid,
  restored,
  snapshotOf,
} from '../../../src/client/schemas/trees.js'
import { cases } from '../../support/full-run.js'

/** No two are equal, though JSON or String would confuse many. */
const different = (): unknown[] => [
  ...[undefined, null, 'null', Number.NaN, Number.POSITIVE_INFINITY, 1, '1', 1n, 'number1', true, 'true', ''],
  ...[[], {}, [1], ['1'], [1, 2], [2, 1], ['1,2'], { 0: 1 }, { a: 1 }, { b: 1 }, { a: 1, b: 1 }, { a: null }],
  ...[
    new Date(1),
    new Date(2),
    new Date(1).toJSON(),
    Uint8Array.of(1),
    Uint8Array.of(1, 2),
    Uint8Array.of(12),
  ],
  ...[new Set([1]), new Set([2]), new Map([[1, 2]]), new Map([[1, 3]]), new Set([[1, 2]])],
  ...[new URL('http://a/'), new URL('http://b/'), /a/, /b/],
]

test('isSame and fingerprint tell all different values apart, at any depth and in a snapshot', (t) => {
  for (const wrap of [(value: unknown) => value, (value: unknown) => ({ in: [value] })])
    for (const [at, one] of different().map(wrap).entries()) {
      const others = different().map(wrap)
      const matches = (isEqual: (other: unknown) => boolean) =>
        [...others.keys()].filter((to) => isEqual(others[to]))
      t.deepEqual(
        matches((other) => fingerprint(one) === fingerprint(other)),
        [at],
      )
      t.deepEqual(
        matches((other) => isSame(one, other)),
        [at],
      )
      t.deepEqual(
        matches((other) => isSame(snapshotOf(one), other)),
        [at],
      )
    }
})

test('the order of fields and undefined fields make no difference', (t) => {
  const [one, other] = [[{ a: 1, b: 2 }], [{ c: undefined, b: 2, a: 1 }]]
  t.is(fingerprint(one), fingerprint(other))
  t.true(isSame(one, other) && isSame(other, one))
})

test('differingNames names what is edited, removed or added, in any order of fields', (t) => {
  const before = { same: { a: [1] }, edited: { a: [1] }, removed: 1, unset: undefined }
  const after = { added: null, edited: { a: [2] }, same: { a: [1] }, blank: undefined }
  t.deepEqual(differingNames(before, after), ['edited', 'removed', 'added'])
  t.deepEqual(differingNames(undefined, { a: 1 }), ['a'])
})

test('names that every object inherits are fields like any other', (t) => {
  const text = '{"__proto__":{},"constructor":1}'
  t.deepEqual(differingNames(JSON.parse(text), {}), ['__proto__', 'constructor'])
  t.deepEqual(differingNames({}, JSON.parse(text)), ['__proto__', 'constructor'])
  t.is(JSON.stringify(copyOf(JSON.parse(text))), text)
  t.is(JSON.stringify(overlaid(JSON.parse(text), {})), text)
})

test('a snapshot does not follow later edits of its value', (t) => {
  const value = { list: [1], at: new Date(1), tags: new Set<number>() }
  const snapshot = snapshotOf(value)
  value.list.push(2)
  value.at.setTime(2)
  t.deepEqual(restored(snapshot), { list: [1], at: new Date(1), tags: new Set() })
  const later = snapshotOf(value)
  value.tags.add(1)
  t.false(isSame(later, value))
})

test('overlaid fills only what is missing, at any depth', (t) => {
  const under = { a: 1, b: { c: 1, d: 1 }, e: [1, 2], f: { g: 1 } }
  t.deepEqual(overlaid(under, { b: { c: 2 }, e: [3], f: null }), { a: 1, b: { c: 2, d: 1 }, e: [3], f: null })
})

/** Some of twelve places in any order, each edited or not. */
const moves = fc
  .shuffledSubarray([...Array(12).keys()])
  .chain((places) =>
    fc.tuple(...places.map((from) => fc.record({ from: fc.constant(from), isEdited: fc.boolean() }))),
  )

for (const [name, elementAt] of Object.entries({
  'an identifier': (at: number) => ({ id: at, size: 0 }),
  'the most equal fields': (at: number) => ({ name: `n${at}`, colour: 'red', size: 0 }),
  'nested fields': (at: number) => ({ of: { names: [`n${at}`] }, colour: 'red', size: 0 }),
}))
  test(`origins finds moved and edited elements by ${name}`, async (t) => {
    const before = Array.from({ length: 12 }, (_, at) => elementAt(at))
    const property = fc.property(moves, (moved) => {
      const after = moved.map(({ from, isEdited }) => ({ ...elementAt(from), size: Number(isEdited) }))
      t.deepEqual(origins(before, [...after, { id: 'new', colour: 'red' }]), [
        ...moved.map(({ from }) => from),
        undefined,
      ])
    })
    await fc.assert(property, { numRuns: cases(40) })
  })

test('origins pairs equal elements in their order, and equally alike ones by their distance', (t) => {
  t.deepEqual(origins([1, 2, 1], [1, 1, 1, 2]), [0, 2, undefined, 1])
  t.deepEqual(origins([1, 2, 1], [3, 2, 1]), [undefined, 1, 2])
  const sized = (...sizes: number[]) => sizes.map((size) => ({ colour: 'red', size }))
  t.deepEqual(origins(sized(1, 2, 3, 4), sized(2, 3, 9)), [1, 2, 3])
  t.deepEqual(origins([{ n: 1 }, { n: 2 }], [{ n: 3 }, { n: 4 }, { n: 5 }]), [0, 1, undefined])
  t.deepEqual(origins([{ a: 1, b: 1 }], [{ a: 2, b: 2 }]), [undefined])
})

test('origins finds an element with an identifier however far it has moved', (t) => {
  const before = Array.from({ length: 100 }, (_, id) => ({ id, size: 0 }))
  const after = before.map(({ id }) => ({ id, size: 1 })).reverse()
  t.deepEqual(
    origins(before, after),
    after.map(({ id }) => id),
  )
})

test('counterparts follows a schema that sorts or filters, and keeps places under one that converts', (t) => {
  t.deepEqual(counterparts([2, 1, 3], [1, 2, 3]), [1, 2, 3])
  t.deepEqual(counterparts([2, 1], [1, 5, 2]), [1, undefined, 2])
  t.deepEqual(counterparts(['1', '2'], [1, 2]), ['1', '2'])
})
