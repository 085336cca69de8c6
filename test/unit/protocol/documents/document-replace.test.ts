/** The operators replace, replaceAll and update, and numbers that a float cannot hold. */
import test from 'ava'
import { type Change, checkChange, type JsonObject } from '../../../../src/protocol/documents/change.js'
import { parseExact, stringifyExact } from '../../../../src/protocol/documents/exact-numbers.js'
import { decodeOrder, encodeOrder } from '../../../../src/protocol/documents/order.js'
import { DocumentReplica, exchange, START_MS } from '../../../model/document-replica.js'

function pair(first: Change, rules = {}) {
  const [a, b] = [new DocumentReplica('a', rules), new DocumentReplica('b', rules)]
  a.change(first)
  exchange(a, b)
  b.nowMs += 1_000
  const joined = () => {
    exchange(a, b)
    return a.json
  }
  return { a, b, joined }
}

test('replace gives a field exactly its value, stores null, and comes before the other operators', (t) => {
  const { a } = pair({
    set: { address: { city: 'Ulm', zip: 1 }, kept: 1 },
    increment: { items: { milk: 3 } },
  })
  a.change({
    increment: { items: { eggs: 1 } },
    replace: { address: { city: 'Bonn', floor: null }, items: { eggs: 2 }, note: null },
  })
  t.deepEqual(a.json, { address: { city: 'Bonn', floor: null }, items: { eggs: 3 }, kept: 1, note: null })
})

for (const operator of ['replace', 'replaceAll']) {
  test(`${operator} removes what its writer had seen, and keeps what a concurrent change adds`, (t) => {
    const { a, b, joined } = pair({ increment: { items: { milk: 5, eggs: 1 } } }, { keptNames: 1 })
    b.change({ [operator]: { items: {} } })
    for (let count = 0; count < 20; count++) a.change({ increment: { items: { milk: 1 } } })
    t.deepEqual(joined(), { items: { milk: 20 } })
  })
}

test('replaceAll replaces any value, ends a conflict, and still merges with the changes of both sides', (t) => {
  const { a, b } = pair({ increment: { n: 5 } })
  const c = new DocumentReplica('c')
  b.put('{"n":5,"old":true}')
  for (const side of [a, b]) side.change({ increment: { n: 1 } })
  c.put('no JSON')
  for (const side of [a, b]) c.merge(side.object)
  t.is(c.texts.length, 3)
  c.change({ replaceAll: { fresh: true } })
  t.deepEqual(c.json, { fresh: true })
  for (const side of [a, b]) side.change({ increment: { n: 10 } })
  exchange(a, b, c)
  t.deepEqual(a.json, { fresh: true, n: 20 })
})

test('replaceAll has the expiry of a put, and update keeps that of the document', (t) => {
  for (const ttlMs of [undefined, 9_000]) {
    const replica = new DocumentReplica('a', { ttlMs })
    replica.write([{ change: {}, expiryMs: START_MS + 500 }])
    replica.change({ update: { from: {}, to: { n: 1 } } })
    t.is(replica.shown[0]!.expiryMs, START_MS + 500)
    replica.change({ replaceAll: {} })
    t.is(replica.shown[0]!.expiryMs, ttlMs && START_MS + 2 + ttlMs)
  }
})

test('an update through a node that lacks the document keeps the expiry that it read', (t) => {
  const expiryMs = START_MS + 500
  const update = { from: { n: 1 }, to: { n: 2 }, expiresAt: new Date(expiryMs).toISOString() }
  for (const ttlMs of [undefined, 9_000]) {
    const [alone, shared] = [new DocumentReplica('a', { ttlMs }), new DocumentReplica('b', { ttlMs })]
    alone.write([{ change: { update } }], { isInformed: false })
    t.deepEqual([alone.json, alone.shown[0]!.expiryMs], [{ n: 2 }, expiryMs])
    shared.write([{ change: { set: { name: 'new' } } }, { change: { update } }], { isInformed: false })
    t.is(shared.shown[0]!.expiryMs, ttlMs && START_MS + ttlMs)
  }
  for (const expiresAt of [null, 5, 'soon', '1970-01-01T00:00:00Z'])
    t.throws(() => checkChange({ update: { ...update, expiresAt } }), { code: 'BAD_PARAM' })
})

const READ = { n: 5, tags: ['b', 'a'], cart: { milk: 1, note: 'x' }, name: 'old' }

/** What an update makes of READ, another change, and their result. */
const UPDATES: readonly (readonly [Partial<Record<keyof typeof READ, unknown>>, Change, object])[] = [
  [{ name: null }, { increment: { n: 1 } }, { name: null, n: 6 }],
  [{ n: 0 }, { increment: { n: 2 } }, { n: 2 }],
  [{ n: 6 }, { update: { from: { n: 5 }, to: { n: 6 } } }, { n: 6 }],
  [{ n: undefined }, { increment: { n: 2 } }, { n: 2 }],
  [{ tags: ['b', 'a', 'c'] }, { remove: { tags: ['b'] } }, { tags: ['a', 'c'] }],
  [{ tags: ['a'] }, { add: { tags: ['z'] } }, { tags: ['a', 'z'] }],
  [{ tags: ['a', 'b'] }, { add: { tags: ['z'] } }, { tags: ['a', 'b', 'z'] }],
  [{ tags: undefined }, { add: { tags: ['z'] } }, { tags: ['z'] }],
  [{ cart: { milk: 1 } }, { increment: { cart: { milk: 1 } } }, { cart: { milk: 2 } }],
  [{ cart: undefined }, { increment: { cart: { gum: 1 } } }, { cart: { gum: 1 } }],
  [{ cart: undefined }, { set: { name: 'new' } }, { cart: undefined, name: 'new' }],
  [{ name: { first: 'A' } }, { set: { cart: null } }, { name: { first: 'A' }, cart: undefined }],
]

test('update keeps a change that its client had not read, whether that came before it or at the same moment', (t) => {
  const changed = (fields: object): JsonObject => JSON.parse(JSON.stringify({ ...READ, ...fields }))
  for (const [made, other, expected] of UPDATES)
    for (const isBefore of [true, false]) {
      const { a, b, joined } = pair({ set: { ...READ, n: 2 }, increment: { n: 3 } })
      a.change(other)
      if (isBefore) joined()
      t.is(b.change({ update: { from: READ, to: changed(made) } }), undefined)
      t.deepEqual(joined(), changed(expected), JSON.stringify([made, other, isBefore]))
    }
})

test('of two updates that reset a counter, the second keeps the increments since the first', (t) => {
  const { a } = pair({ increment: { n: 1_000 } })
  const reset = { update: { from: { n: 1_000 }, to: { n: 0 } } }
  a.change(reset)
  a.change({ increment: { n: 20 } })
  a.change(reset)
  t.deepEqual(a.json, { n: 20 })
})

/** Reads the counter `n`, and returns the function that writes the update. */
function updating(replica: DocumentReplica, change: (n: number) => number | undefined): () => void {
  const [from, { seen }] = [replica.json as { n: number }, replica.shown[0]!]
  const n = change(from.n)
  return () => void replica.change({ update: { from, to: n === undefined ? {} : { n }, seen: seen! } })
}

test('two updates of one counter drop no increment that both had not seen, in any order and on any nodes', (t) => {
  const cases = [
    { change: () => undefined, left: 3 },
    { change: () => 0, left: 3 },
    { change: (n: number) => n - 1, left: 12 },
  ]
  for (const { change, left } of cases)
    for (const isApart of [true, false])
      for (const isSwapped of [true, false]) {
        const { a, b, joined } = pair({ increment: { n: 3 } })
        const early = updating(isApart ? b : a, change)
        a.change({ increment: { n: 7 } })
        const updates = [early, updating(a, change)]
        for (const update of isSwapped ? updates.reverse() : updates) {
          update()
          if (update === updates[0]) a.change({ increment: { n: 3 } })
        }
        t.deepEqual(joined(), { n: left }, JSON.stringify({ left, isApart, isSwapped }))
      }
})

test('an update keeps the increments since its read, also when they have gone into a total', (t) => {
  const { a } = pair({ increment: { n: 3 } }, { keptNames: 1 })
  const update = updating(a, () => 0)
  for (let count = 0; count < 20; count++) a.change({ increment: { n: 1 } })
  update()
  t.deepEqual(a.json, { n: 20 })
})

/** As the node that took the request forwards it. */
function sent(json: string): Change {
  const order = { change: checkChange(parseExact(json)), operation: Buffer.alloc(0), wallMs: 1 }
  const value = encodeOrder({ ...order, expiryMs: undefined, maxValueBytes: 1_000 })
  return decodeOrder({ ...order, value }).change
}

const [A, B, C] = ['1234567890123456789', '1234567890123456790', '1234567890123456791']

test('ids of 64 bits stay apart as members, and stay as they were written', (t) => {
  const replica = new DocumentReplica('a')
  replica.put(`{"put":[${A},${B},${C},{"id":${A}},{"id":${B}}]}`)
  replica.change(sent(`{"remove":{"put":[${A},{"id":${B}}]},"add":{"added":[${B},${A},${A}]}}`))
  replica.change(sent(`{"set":{"pi":3.14159265358979323846,"tiny":1e-400},"replace":{"id":{"of":[-${C}]}}}`))
  t.deepEqual(replica.texts, [
    `{"added":[${A},${B}],"id":{"of":[-${C}]},"pi":3.14159265358979323846,"put":[${B},${C},{"id":${A}}],"tiny":1e-400}`,
  ])
})

test('an increment never rounds a number: it is refused, or adds exactly', (t) => {
  const { a, b } = pair(sent('{"set":{"edge":9007199254740993,"tenth":0.10000000000000001}}'))
  t.is(a.change({ increment: { edge: -5 } })?.code, 'WRONG_TYPE')
  t.throws(() => sent('{"increment":{"n":0.12345678901234567890123}}'), { code: 'BAD_PARAM' })
  t.is(a.change(sent('{"increment":{"tenth":0.10000000000000001,"id":1}}')), undefined)
  b.change(sent(`{"set":{"id":${A}}}`))
  exchange(a, b)
  t.deepEqual(a.texts, [`{"edge":9007199254740993,"id":${B},"tenth":0.2}`])
})

test('exact parsing leaves texts, names and ordinary numbers alone', (t) => {
  const json = `{"${A}":"${A} \\" ${B}","__proto__":[${A},"0",0.30000000000000004,1e+300],"n":${B}}`
  t.is(stringifyExact(parseExact(json)), json)
  t.deepEqual(parseExact('[1.000000000000000000,100000000000000000000]'), [1, 1e20])
  t.throws(() => parseExact(`[0${A}]`), { instanceOf: SyntaxError })
  t.throws(() => sent('{"set":{"n":1e400}}'), { code: 'BAD_PARAM' })
})
