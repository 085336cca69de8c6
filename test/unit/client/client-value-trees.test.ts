/** How the client compares values under a schema. */
import test from 'ava'
import {
  copyOf,
  differences,
  fingerprint,
  isSame,
  overlaid,
  withPart,
} from '../../../src/client/schemas/trees.js'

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

test('isSame and fingerprint tell all different values apart, at any depth', (t) => {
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
    }
})

test('the order of fields and undefined fields make no difference', (t) => {
  const [one, other] = [[{ a: 1, b: 2 }], [{ c: undefined, b: 2, a: 1 }]]
  t.is(fingerprint(one), fingerprint(other))
  t.true(isSame(one, other) && isSame(other, one))
})

test('differences names what is edited, removed or added, in any order of fields', (t) => {
  const before = { same: { a: [1] }, edited: { a: [1] }, removed: 1, unset: undefined }
  const after = { added: null, edited: { a: [2] }, same: { a: [1] }, blank: undefined }
  t.deepEqual(differences(before, after), [['edited', 'a', 0], ['removed'], ['added']])
})

test('names that every object inherits are fields like any other', (t) => {
  const text = '{"__proto__":{},"constructor":1}'
  t.deepEqual(differences(JSON.parse(text), {}), [['__proto__'], ['constructor']])
  t.is(JSON.stringify(withPart(withPart({}, ['__proto__'], {}), ['constructor'], 1)), text)
  t.is(JSON.stringify(copyOf(JSON.parse(text))), text)
  t.is(JSON.stringify(overlaid(JSON.parse(text), {})), text)
})

test('overlaid fills only what is missing, at any depth', (t) => {
  const under = { a: 1, b: { c: 1, d: 1 }, e: [1, 2], f: { g: 1 } }
  t.deepEqual(overlaid(under, { b: { c: 2 }, e: [3], f: null }), { a: 1, b: { c: 2, d: 1 }, e: [3], f: null })
})
