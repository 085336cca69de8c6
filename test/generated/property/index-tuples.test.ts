/** Queries of several fields, from the request's texts to the scanned positions, against a filter and a sort. */
import test from 'ava'
import * as fc from 'fast-check'
import { latin1 } from '../../../src/common/encoding/bytes.js'
import { joinFields } from '../../../src/common/index-fields.js'
import { limits } from '../../../src/common/limits.js'
import { isValidField } from '../../../src/protocol/indexes/definitions.js'
import { excessOfTerms, filedTerms, indexedBy, termsOfValue } from '../../../src/protocol/indexes/extract.js'
import { placerOf, positionBounds } from '../../../src/protocol/indexes/query.js'
import { keyAt, termOf } from '../../../src/protocol/indexes/terms.js'
import { queryOf } from '../../../src/server/indexes.js'
import { cases } from '../../support/full-run.js'
import { objectOf } from '../../support/model/objects.js'

type Term = null | boolean | number | string
type Value = Record<string, unknown>

const NAMES = ['a', 'b', 'c', 'd']
const NOTHING = Buffer.of()
const objectOfValue = (value: string) => objectOf('n1', { value })
const NO_KEYS = { prefix: NOTHING, start: NOTHING, end: NOTHING }
/** Their ends lie around the places at which two, three and four fields are cut. */
const LONG = [125, 126, 167, 168, 253, 254].flatMap((length) =>
  ['', 'a', '\0', '\x01b'].map((end) => 'x'.repeat(length) + end),
)
const SHORT = ['', 'a', 'ab', 'a\0', 'a\x01', 'é', 'x']
const number = fc.constantFrom(-1, 0, 1, 1.5, 2 ** 40)

function worlds(texts: readonly string[]) {
  const text = fc.constantFrom(...texts)
  const term = fc.oneof(text, text, number, fc.constantFrom(null, true, false))
  const field = fc.oneof(
    { weight: 6, arbitrary: term },
    fc.array(term, { maxLength: 3 }),
    fc.constantFrom(undefined, {}),
  )
  const bounds = fc.oneof(
    fc.constant({}),
    fc.record({ startsWith: text }),
    ...[text, number].map((bound) => fc.record({ from: bound, below: bound }, { requiredKeys: [] })),
  )
  return fc.record({
    count: fc.integer({ min: 2, max: 4 }),
    values: fc.array(fc.record(Object.fromEntries(NAMES.map((name) => [name, field]))), {
      minLength: 20,
      maxLength: 40,
    }),
    /** The values whose first fields are asked for. */
    picks: fc.array(fc.nat(19), { minLength: 1, maxLength: 4 }),
    given: fc.nat(4),
    bounds,
    grouped: fc.boolean(),
  })
}

const termsIn = (field: unknown) =>
  [field].flat().filter((one) => one === null || /^[nsb]/.test(typeof one)) as Term[]

function isWithin(term: Term, { startsWith, from, below }: Value): boolean {
  if (startsWith !== undefined) return typeof term === 'string' && term.startsWith(startsWith as string)
  const order = (bound: unknown) =>
    Buffer.compare(
      ...([term, bound].map((one) => Buffer.from(termOf(one as Term), 'latin1')) as [Buffer, Buffer]),
    )
  return (
    typeof term === typeof (from ?? below) &&
    (from === undefined || order(from) >= 0) &&
    (below === undefined || order(below) < 0)
  )
}

/** Each choice of a value's terms that matches, as texts that sort like the terms. */
function matchesOf(value: Value, count: number, heads: Term[][], bounds: Value): string[] {
  let choices: (Term | undefined)[][] = [[]]
  for (const [at, name] of NAMES.slice(0, count).entries()) {
    const terms = termsIn(value[name])
    choices = choices.flatMap((before) =>
      (terms.length > 0 || at === 0 ? terms : [undefined]).map((term) => [...before, term]),
    )
  }
  const next = heads[0]!.length
  return choices
    .filter((terms) => heads.some((head) => head.every((term, at) => term === terms[at])))
    .filter(
      (terms) =>
        Object.keys(bounds).length === 0 || (terms[next] !== undefined && isWithin(terms[next], bounds)),
    )
    .map((terms) =>
      terms
        .map((term) => (term === undefined ? '' : Buffer.from(termOf(term), 'latin1').toString('hex')))
        .join(' '),
    )
    .sort()
}

for (const [which, texts] of [
  ['short', SHORT],
  ['long', [...LONG, 'x', 'y']],
] as const)
  test(`a query of several fields finds the keys that match, with ${which} texts`, async (t) => {
    let found = 0
    await fc.assert(
      fc.property(worlds(texts), ({ count, values, picks, given, bounds: drawn, grouped }) => {
        const names = NAMES.slice(0, count)
        const heads = picks.map((at) =>
          names.slice(0, given).map((name) => termsIn(values[at]![name])[0] ?? null),
        )
        const bounds: Value = given < count ? drawn : {}
        const conditions: Value = {
          ...bounds,
          ...(given > 0 && (picks.length > 1 ? { oneOf: heads } : { equals: heads[0] })),
        }
        const [index, group] = [joinFields(names), grouped ? 'g/' : '']
        const keys = { ...NO_KEYS, prefix: Buffer.from(group) }
        const query = queryOf(
          (name) => (name === 'index' ? index : JSON.stringify(conditions[name])),
          keys,
          grouped,
        )!
        const scan = positionBounds(query, keys)
        const isIn = (position: string, { prefix, start, end }: typeof NO_KEYS | typeof scan) =>
          position.startsWith(latin1(prefix)) &&
          position >= latin1(start) &&
          (end.length === 0 || position < latin1(end))
        const spans = scan.spans ?? [scan]
        const prefixes = spans.map(({ prefix }) => latin1(prefix))
        t.deepEqual(prefixes, [...new Set(prefixes)].sort())

        const listed = values.flatMap((value, at) => {
          const [key, object] = [Buffer.from(`${group}${at + 10}`), objectOfValue(JSON.stringify(value))]
          const place = placerOf(query, false)(key, object)
          if (place === undefined) return []
          const entries = [...filedTerms(object, [indexedBy(index)])[0]!].map(
            (term) => `${group && `\x07${group}`}${term}${at + 10}`,
          )
          t.true(
            entries.includes(latin1(place)) &&
              isIn(latin1(place), scan) &&
              spans.some((span) => isIn(latin1(place), span)),
          )
          t.true(place.length <= 3 + 2 * limits.indexTermBytes + key.length)
          return [Buffer.from(place)]
        })
        const wanted = values
          .flatMap((value, at) =>
            matchesOf(value, count, heads, bounds)
              .slice(0, 1)
              .map((order) => [order, `${group}${at + 10}`] as const),
          )
          .sort(([a], [b]) => (a < b ? -1 : Number(a > b)))
          .map(([, key]) => key)
        const got = listed.sort(Buffer.compare).map((place) => latin1(keyAt(place)))
        // Texts are sorted only by the part that is filed.
        t.deepEqual(which === 'long' ? got.sort() : got, which === 'long' ? wanted.sort() : wanted)
        found += got.length
      }),
      { numRuns: cases(1_500) },
    )
    t.true(found > 500)
  })

test('the elements of several arrays multiply, up to the limit of terms', (t) => {
  const [indexed, list] = [indexedBy('.a,.b,.c'), (length: number) => Array.from({ length }, (_, at) => at)]
  const value = (a: number, b: number) => JSON.stringify({ a: list(a), b: list(b), c: 1 })
  const excess = (text: string) =>
    excessOfTerms(
      [indexed],
      (path) => termsOfValue(Buffer.from(text), path),
      () => [],
    )
  t.is(excess(value(10, 100)), undefined)
  t.like(excess(value(11, 100)), { code: 'TOO_LARGE', numbers: { got: 1_100 } })
  t.deepEqual(
    [value(10, 100), value(11, 100), value(1, 2_000)].map(
      (text) => filedTerms(objectOfValue(text), [indexed])[0]!.size,
    ),
    [1_000, 11, 2_000],
  )
})

test('an index has one field, or two to four different ones', (t) => {
  const [valid, invalid] = [
    ['a', 'a,b', 'a.b', '.a,.b.c', '.a,.b,.c,.d'],
    ['.a', '.a,.a', '.a,.', '.a,..b', '.a,.b,.c,.d,.e', ''],
  ]
  t.deepEqual([...valid, ...invalid].filter(isValidField), valid)
})
