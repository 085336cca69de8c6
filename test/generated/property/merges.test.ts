/** The laws of the client's ready-made merges: the result does not depend on the order or the number of merges. */
import test from 'ava'
import * as fc from 'fast-check'
import { type Merge, maximum, newest, perField, union } from '../../../src/client/merges.js'

interface Profile {
  readonly tags?: string[]
  readonly seen?: number
  readonly name?: string | null
}

const profiles: fc.Arbitrary<Profile> = fc.record(
  {
    tags: fc.uniqueArray(fc.constantFrom('a', 'b', 'c')).map((tags) => tags.sort()),
    seen: fc.integer({ min: 0, max: 3 }),
    name: fc.constantFrom('Ann', 'Ben', null),
  },
  { requiredKeys: [] },
)

const members = fc.array(fc.oneof(fc.integer({ min: 0, max: 4 }), fc.constantFrom('1', 'x'), profiles))

function versionsOf<Value>(values: readonly Value[], times: readonly number[] = []) {
  return values.map((value, index) => ({
    value,
    contentType: 'application/json',
    meta: {},
    writtenAt: new Date(times[index] ?? 0),
  }))
}

/** `∨` is the merge of two: a ∨ b = b ∨ a, (a ∨ b) ∨ c = a ∨ (b ∨ c) = merge(a, b, c), and a merged value ∨ itself is that value. */
function holds<Value>(name: string, values: fc.Arbitrary<Value>, merge: Merge<Value>): void {
  const of = (...all: Value[]): Value => merge(all, versionsOf(all))
  test(`${name}: commutative, associative, idempotent`, async (t) => {
    await fc.assert(
      fc.property(values, values, values, (a, b, c) => {
        t.deepEqual(of(a, b), of(b, a))
        t.deepEqual(of(of(a, b), c), of(a, of(b, c)))
        t.deepEqual(of(of(a, b), c), of(a, b, c))
        const merged = of(a, b)
        t.deepEqual(of(merged, merged), merged)
        t.deepEqual(of(merged, a), merged)
      }),
    )
  })
}

holds('union', members as fc.Arbitrary<unknown[]>, union)
holds('maximum', fc.integer(), maximum)
holds('maximum of dates', fc.date({ noInvalidDate: true }), maximum)
holds(
  'perField',
  profiles,
  perField<Profile>({
    tags: (lists) => union(lists as string[][]),
    seen: (all) => maximum(all as number[]),
    name: (all) => all[0]!,
  }),
)

holds(
  'perField with the last of its sorted values',
  fc.record({
    n: fc.constantFrom<unknown>(-2, -1, 9, 10, Number.NaN, 9n, 10n, '9', null, new Date(9), new Date(10)),
  }),
  perField<{ n: unknown }>({ n: (all) => all.at(-1) }),
)

test('perField refuses siblings that differ in a field without a function', (t) => {
  const merge = perField<Record<string, unknown>>({ tags: () => [] })
  for (const other of [{ limit: 100 }, {}])
    t.throws(() => merge([{ limit: 500 }, other]), { message: /the field "limit" differs/ })
  t.throws(() => merge([{ toString: 1 }, { toString: 2 }] as never), { message: /"toString" differs/ })
  t.deepEqual(merge([{ limit: 1, tags: ['a'] }, { limit: 1 }]), { limit: 1, tags: ['a'] })
})

test('union takes readonly lists', (t) => {
  const merge: Merge<{ readonly tags: readonly string[] }> = perField({ tags: union })
  const values = [{ tags: ['b'] }, { tags: ['a'] }] as const
  t.deepEqual(merge([...values], []), { tags: ['a', 'b'] })
})

test('newest: the same one in whatever order the versions come', async (t) => {
  const some = fc.array(fc.tuple(profiles, fc.integer({ min: 0, max: 2 })), { minLength: 2, maxLength: 6 })
  await fc.assert(
    fc.property(some, fc.iterator(fc.nat()), (pairs, order) => {
      const pick = (all: typeof pairs): Profile =>
        newest(
          [],
          versionsOf(
            all.map(([value]) => value),
            all.map(([, time]) => time),
          ),
        )
      const shuffled = pairs
        .map((pair) => ({ pair, at: order.next().value! }))
        .sort((one, other) => one.at - other.at)
        .map(({ pair }) => pair)
      t.deepEqual(pick(shuffled), pick(pairs))
      t.deepEqual(pick([...pairs, ...shuffled]), pick(pairs))
    }),
  )
})

test('union keeps members that differ only in where their texts end', (t) => {
  const members = [['a', 'b'], ['a,string b'], [['a]', 'b']], [['a'], 'b]']]
  t.is(union([members, []]).length, members.length)
})
