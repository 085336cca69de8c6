/** The steps by which an update under a schema gets from what its function returned to what is stored. */
import test from 'ava'
import type { Schema } from '../../../src/client/codecs.js'
import { ConvertedReads, conversions } from '../../../src/client/schemas/converted-reads.js'
import { mapDeviations, withEdits, withStoredDigits } from '../../../src/client/schemas/edits.js'
import { markElements, unmarkElements } from '../../../src/client/schemas/elements.js'
import { followsEdit, gapPaths, newDefaults, withoutPath } from '../../../src/client/schemas/gaps.js'
import { snapshotOf } from '../../../src/client/schemas/trees.js'
import { isRemoval } from '../../../src/common/values/removals.js'

type Element = Record<string, unknown>

test('withEdits keeps the stored form of what is untouched, and takes what is edited or removed', (t) => {
  const views = [
    { stored: { a: 5, b: 5, c: 5, hidden: 1 }, shown: { a: 50, b: 50, c: 50, filled: { x: 1, y: 1 } } },
  ]
  const returned = { a: 50, b: 7, filled: { x: 1, y: 2 }, added: 1 }
  const kept = { a: 5, b: 7, hidden: 1, added: 1 }
  t.deepEqual(withEdits(views, returned), { ...kept, filled: { x: 1, y: 2 } })
  t.deepEqual(withEdits(views, returned, true), { ...kept, filled: { y: 2 } })
})

test('withEdits prefers the sibling that stores a value to one that shows it as a default', (t) => {
  const views = [
    { stored: {}, shown: { a: 50 } },
    { stored: { a: 5, hidden: 1 }, shown: { a: 50 } },
  ]
  t.deepEqual(withEdits(views, { a: 50 }), { a: 5, hidden: 1 })
})

/** Each element has a hidden field with its place. Gives those fields after the edit. */
function hiddenAfter(elements: Element[], edit: (shown: Element[]) => Element[]): unknown[] {
  const stored = elements.map((element, hidden) => ({ ...element, hidden }))
  const shown = structuredClone(elements)
  const views = [{ stored, shown: snapshotOf(shown) }]
  markElements({ stored, shown })
  const returned = edit(shown)
  unmarkElements(returned)
  if (returned.some((one) => Object.getOwnPropertySymbols(one).length > 0)) throw new Error('a mark is left')
  return (withEdits(views, returned) as Element[]).map(({ hidden }) => hidden)
}

test('hidden fields follow copied elements, and rebuilt ones that are known by an id, a text or equality', (t) => {
  const numbers = [{ n: 1 }, { n: 2 }]
  t.deepEqual(
    hiddenAfter(numbers, (all) => all.map((one) => ({ ...one, n: Number(one.n) + 1 }))),
    [0, 1],
  )
  t.deepEqual(
    hiddenAfter(numbers, (all) => [{ n: 3 }, ...all]),
    [undefined, 0, 1],
  )
  t.deepEqual(
    hiddenAfter(numbers, () => [{ n: 2 }, { n: 1 }]),
    [1, 0],
  )
  t.deepEqual(
    hiddenAfter([{ n: 1 }, { n: 1 }], () => [{ n: 1 }, { n: 1 }]),
    [0, 1],
  )
  for (const name of ['id', 'title']) {
    const named = [
      { [name]: 'a', n: 1 },
      { [name]: 'b', n: 1 },
    ]
    t.deepEqual(
      hiddenAfter(named, () => [{ [name]: 'b', n: 2 }]),
      [1],
    )
  }
})

test('an update is refused if hidden fields would go to an element by a guess', (t) => {
  const unclear = { message: /unclear which ones/ }
  const twins = [
    { colour: 'red', n: 1 },
    { colour: 'red', n: 2 },
  ]
  t.throws(() => hiddenAfter(twins, () => [{ colour: 'red', n: 3 }]), unclear)
  t.throws(() => hiddenAfter([{ a: 1, b: 1 }], () => [{ a: 1, b: 2 }]), unclear)
  t.throws(() => hiddenAfter([{ n: 1 }, { n: 1 }], () => [{ n: 1 }]), unclear)
})

test('mapDeviations names the edited places that a read would show differently, and no others', (t) => {
  const shown = { same: 1, edited: 1, list: [], text: 'x' }
  const returned = { same: 1, edited: 2, list: [{ id: 1, n: 1 }], text: 'y', made: { a: 1 } }
  const read = { same: 10, edited: 20, list: [{ id: 1, n: 10 }], text: 'y', made: { a: 1, filled: 0 } }
  const paths: string[] = []
  mapDeviations({ path: [], views: [{ stored: shown, shown }], returned, read }, ({ path }) =>
    paths.push(path.join('.')),
  )
  t.deepEqual(paths, ['edited', 'list.0.n', 'made.filled'])
})

test('withStoredDigits keeps the digits of long numbers that were not edited, and leaves texts alone', (t) => {
  const long = '12345678901234567891'
  const stored = `{"a":${long},"b":${long},"c":"${long}","d":"#0#1"}`
  const edited = JSON.stringify({ ...JSON.parse(stored), b: 2 })
  t.is(
    Buffer.from(withStoredDigits([Buffer.from(stored)], Buffer.from(edited))).toString(),
    stored.replace(`"b":${long}`, '"b":2'),
  )
})

test('gapPaths names where a read differs from the stored value, with one path for all elements', (t) => {
  const stored = { same: 1, dropped: 1, in: { n: 1 }, rows: [{ n: 1 }, { n: 2 }], tags: [2, 1], short: [{}] }
  const read = {
    same: 1,
    in: { n: 2 },
    rows: [
      { n: 1, m: 0 },
      { n: 2, m: 0 },
    ],
    tags: [1, 2],
    short: [],
    filled: 1,
  }
  t.deepEqual(gapPaths({ stored, read, views: [] }), [
    '.dropped',
    '.in.n',
    '.rows.m',
    '.tags',
    '.short',
    '.filled',
  ])
  t.deepEqual(withoutPath({ n: 1, rows: [{ n: 1, m: 1 }] }, '.rows.n'), { n: 1, rows: [{ m: 1 }] })
})

test('followsEdit is true where a read or a stored field changes although the function gave it no new value', (t) => {
  const views = [{ stored: 1, shown: 10 }]
  t.true(followsEdit({ views, returned: 10, stored: 1, read: 20 }))
  t.false(followsEdit({ views, returned: 10, stored: 1, read: 10 }))
  t.false(followsEdit({ views, returned: 30, stored: 3, read: 20 }))
  t.true(followsEdit({ views, stored: 1, read: 20 }))
  t.false(followsEdit({ views, stored: 1, read: 10 }))
  t.true(followsEdit({ views, stored: undefined, read: 10 }))
  t.false(followsEdit({ views: [{ stored: undefined, shown: 10 }], stored: undefined, read: 10 }))
})

test('newDefaults has the defaults that are stored for the first time, and arrays as they were shown', (t) => {
  const views = [{ stored: { old: 1 }, shown: { old: 1, kept: 0, edited: 0, empty: [], filled: ['a'] } }]
  const after = { old: 1, kept: 0, edited: 5, empty: ['x'], filled: ['a', 'b'] }
  t.deepEqual(newDefaults({ views, stored: after, read: after, returned: after }), {
    kept: 0,
    empty: [],
    filled: ['a'],
  })
  t.is(newDefaults({ views, stored: { old: 2 }, read: { old: 2 }, returned: { old: 2 } }), undefined)
})

test('isRemoval is true for nulls and removals of members, at any depth', (t) => {
  t.true(isRemoval({ set: { a: null, b: { c: null } }, remove: { tags: ['x'] }, increment: {} }))
  t.false(isRemoval({ set: { a: null, b: { c: 1 } } }))
  t.false(isRemoval({ set: { a: null }, increment: { n: 1 } }))
})

test('conversions finds the leaves that have changed, but no dates or defaults', (t) => {
  const input = { n: 5, typed: '5', same: 1, rows: [{ text: 'a' }], at: null }
  const output = { n: 5_000, typed: 5, same: 1, rows: [{ text: 'A' }], at: new Date(0), filled: 1 }
  t.deepEqual(conversions(input, output), [
    { path: '.n', input: 5, output: 5_000 },
    { path: '.typed', input: '5', output: 5 },
    { path: '.rows.text', input: 'a', output: 'A' },
  ])
})

test('conversions does not look into an instance, which may refer to itself', (t) => {
  class Model {
    readonly self = this
  }
  t.deepEqual(conversions({ a: {} }, { a: new Model() }), [])
})

test('ConvertedReads keeps the latest thousand keys and about 4 MiB, and knows an output that is still held', (t) => {
  for (const [bytes, kept] of [
    [1, 1_000],
    [2 ** 20, 5],
  ] as const) {
    const reads = ConvertedReads.of({} as Schema)
    const [first, stored] = [{}, new Uint8Array(bytes)]
    const keys = Array.from({ length: kept + 2 }, (_, at) => `k${at}`)
    for (const key of keys) reads.add(key, stored, key === 'k0' ? first : 0)
    for (let again = 0; again < 3; again++) reads.add(keys.at(-1)!, stored, 0)
    t.deepEqual(
      keys.filter((key) => reads.find(key, {})?.isItself === false),
      keys.slice(2),
    )
    t.true(reads.find('other', first)?.isItself)
  }
})

test('a place where a read has another shape than is stored is one gap, and one deviation', (t) => {
  const shapes = [undefined, null, 1, [{ a: 1 }], { a: 1 }]
  for (const stored of shapes)
    for (const read of shapes.filter((other) => other !== stored)) {
      t.deepEqual(gapPaths({ stored: { v: stored }, read: { v: read }, views: [] }), ['.v'])
      t.is(
        mapDeviations({ path: [], views: [], returned: stored, read }, () => 'settled'),
        'settled',
      )
    }
})
