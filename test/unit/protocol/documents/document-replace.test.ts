/** The operators replace, replaceAll and update, and numbers that a float cannot hold. */
import assert from 'node:assert/strict'
import test from 'ava'
import * as fc from 'fast-check'
import { updateText } from '../../../../src/client/documents/document-update.js'
import { md5Hex } from '../../../../src/common/encoding/md5.js'
import {
  type Change,
  checkChange,
  type Json,
  type JsonObject,
  removesAnything,
} from '../../../../src/protocol/documents/change.js'
import { parseExact, stringifyExact } from '../../../../src/protocol/documents/encoding/exact-numbers.js'
import { decodeOrder, encodeOrder } from '../../../../src/protocol/documents/order.js'
import { cases } from '../../../support/full-run.js'
import { DocumentReplica, exchange, START_MS } from '../../../support/model/document-replica.js'
import { STORED_NAMES, storedObject } from '../../../support/model/stored-documents.js'

const RUNS = { numRuns: Number(process.env.DOCUMENT_RUNS ?? cases(60)) }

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

test('an update alone gives what it wrote, whatever its defaults are', async (t) => {
  const objectOf = (field: fc.Arbitrary<Json>) =>
    fc.dictionary(fc.constantFrom('a', 'b'), field, { noNullPrototype: true })
  const leaf = fc.oneof(fc.constantFrom(null, 1, 2, 'x'), fc.array(fc.nat(2), { maxLength: 3 }))
  const json = objectOf(fc.oneof(leaf, objectOf(leaf)))
  const holds = (from: JsonObject, to: JsonObject, defaults: JsonObject) => {
    const { a, joined } = pair({ replaceAll: from })
    a.change({ update: { from, to, defaults } })
    assert.deepEqual(joined(), to)
  }
  await t.notThrowsAsync(fc.assert(fc.property(json, json, json, holds), RUNS))
})

test('the brief text of an update gives what its client wrote', async (t) => {
  const leaf = fc.oneof(fc.constantFrom(null, 1, '', 'x', 'y'), fc.array(fc.nat(3), { maxLength: 4 }))
  const objectOf = (field: fc.Arbitrary<Json>) => fc.record({ a: field, b: field }, { noNullPrototype: true })
  const json = objectOf(fc.oneof(leaf, objectOf(leaf)))
  const holds = (from: JsonObject, to: JsonObject) => {
    const { a } = pair({ replaceAll: from })
    const [before, after] = [from, to].map((one) => Buffer.from(JSON.stringify(one)))
    a.change(JSON.parse(updateText(before, after!, { seen: a.read.seen }, true)!))
    assert.deepEqual(a.json, to)
  }
  const examples: [JsonObject, JsonObject][] = [[{ a: 'x' }, { a: '' }]]
  await t.notThrowsAsync(fc.assert(fc.property(json, json, holds), { ...RUNS, examples }))
})

test('beside a digest, the brief text of an update stores the same bytes as the full one', async (t) => {
  const element = fc.constantFrom<Json>(
    1,
    2,
    'é',
    { x: 1, y: 2 },
    { y: 2, x: 1 },
    { x: 2, y: 1 },
    [1, 2],
    [2, 1],
  )
  const list = fc.array(element, { maxLength: 5 })
  const holds = (first: Json[], added: Json[], drops: boolean[], tail: Json[]) => {
    const [brief, full] = [true, false].map((isBrief) => {
      const { a } = pair({ replaceAll: { list: first }, add: { list: added } })
      const before = Buffer.from(a.texts[0]!)
      const list = [...JSON.parse(a.texts[0]!).list.filter((_: Json, at: number) => !drops[at]), ...tail]
      const read = { seen: a.read.seen, digest: md5Hex(before) }
      const change = JSON.parse(updateText(before, Buffer.from(JSON.stringify({ list })), read, isBrief)!)
      assert.equal(a.change(change), undefined)
      assert.deepEqual(a.json, { list })
      return { value: a.versions[0]!.value, removes: removesAnything(change) }
    })
    assert.deepEqual(brief!.value, full!.value)
    assert.equal(brief!.removes, full!.removes)
  }
  const [drops, tail] = [fc.array(fc.boolean(), { maxLength: 4 }), fc.array(element, { maxLength: 2 })]
  await t.notThrowsAsync(fc.assert(fc.property(list, list, drops, tail, holds), RUNS))
})

test('the brief text of an update has no long array twice, and none for an append or a removal', (t) => {
  const list = Array.from({ length: 100 }, (_, id) => ({ id }))
  const sent = (made: Json[]) => {
    const [before, after] = [list, made].map((one) => Buffer.from(JSON.stringify({ list: one })))
    const { from, to } = JSON.parse(updateText(before, after!, { digest: 'd' }, true)!).update
    return [from.list.length, to.list.length]
  }
  t.deepEqual(sent([...list, { id: 100 }]), [1, 2])
  t.deepEqual(sent(list.toSpliced(50, 1)), [2, 1])
  t.deepEqual(sent([...list.slice(1), { id: 100 }]), [0, 100])
})

test('an added member is not shown again if the array that was put has it in another spelling', (t) => {
  for (const [element, member] of [
    ['{"b":"x","a":1.0}', { a: 1, b: 'x' }],
    ['{"a":"old","a":"new"}', { a: 'new' }],
    ['"\\u00e9"', 'é'],
    ['"say \\u0022x\\u0022"', 'say "x"'],
    ['[-0,1e2]', [0, 100]],
    ['1234567890123456789', 1234567890123456789n],
  ] as const) {
    const replica = new DocumentReplica('a')
    replica.put(`{"list":[${element},7]}`)
    replica.change({ add: { list: [member] } })
    t.deepEqual(replica.texts, [`{"list":[${element},7]}`])
    replica.change({ add: { list: ['new'] } })
    t.deepEqual(replica.texts, [`{"list":[${element},7,"new"]}`])
  }
})

test('an update that gives a counter another type writes that value, also after unread increments', (t) => {
  for (const made of ['many', '7', true, null])
    for (const namesRead of [true, false]) {
      const { a } = pair({ increment: { n: 5 } })
      const read = namesRead ? { seen: a.read.seen } : {}
      a.change({ increment: { n: 2 } })
      a.change({ update: { from: { n: 5 }, to: { n: made }, ...read } })
      t.deepEqual(a.json, { n: made })
    }
})

for (const isKnown of [true, false])
  test(`the defaults of an update lose to an earlier write that its node ${isKnown ? 'has' : 'lacks'}`, (t) => {
    const { a, b, joined } = pair({ set: { kept: 1 } })
    const defaults = { unit: 'C', look: { hue: 1, size: 1 }, place: { x: 0 }, tags: ['a'], n: 0 }
    a.change({ replace: { unit: 'F', place: null }, set: { look: { hue: 7 } }, increment: { n: 2 } })
    a.change({ update: { from: {}, to: { tags: ['a', 'b'] }, defaults: { tags: ['a'] } } })
    if (isKnown) exchange(a, b)
    b.change({ update: { from: {}, to: { ...defaults, tags: ['a', 'c'] }, defaults } })
    t.deepEqual(joined(), {
      kept: 1,
      unit: 'F',
      look: { hue: 7, size: 1 },
      place: null,
      tags: ['a', 'b', 'c'],
      n: 2,
    })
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

const INTERVAL = { mode: 'interval', seconds: 5, limits: { low: 1 } }
const THRESHOLD = { mode: 'threshold', above: 9, limits: { high: 2 } }

test('of two concurrent replaces the later stays whole, and further changes see nothing of the other', (t) => {
  for (const first of ['replace', 'replaceAll'])
    for (const second of ['replace', 'replaceAll']) {
      const { a, b, joined } = pair({ set: { desired: { mode: 'off' } } })
      a.change({ [first]: { desired: INTERVAL }, increment: { edits: 1 } })
      b.change({ [second]: { desired: THRESHOLD }, increment: { edits: 1 } })
      t.deepEqual(joined(), { desired: THRESHOLD, edits: 2 })
      a.change({
        set: { desired: { mode: null, limits: { high: null } } },
        increment: { desired: { seconds: 1 } },
      })
      const from = { desired: { above: 9, limits: {}, seconds: 1 }, edits: 2 }
      t.deepEqual(joined(), from)
      a.change({ update: { from, to: {} } })
      t.deepEqual(joined(), {})
    }
})

test('one replace stays if the two attempts of another come before and after it', (t) => {
  const { a, b } = pair({})
  const c = new DocumentReplica('c')
  c.nowMs += 2_000
  for (const side of [a, c]) side.change({ replaceAll: INTERVAL }, 'repeated')
  b.change({ replaceAll: THRESHOLD })
  for (const side of [a, c]) {
    side.merge(b.object)
    side.change({ increment: { n: 1 } })
  }
  exchange(a, b, c)
  t.deepEqual(a.json, { ...(a.texts[0]!.includes('above') ? THRESHOLD : INTERVAL), n: 2 })
})

test('a replaceAll on a slow clock wins over all that had lost to the one that it replaces', (t) => {
  for (const name of 'cdefghij') {
    const { a, b } = pair({})
    const slow = new DocumentReplica(name)
    a.nowMs = b.nowMs
    a.change({ replaceAll: { ofA: 1 } })
    b.change({ replaceAll: { ofB: 1 } })
    slow.merge(a.object)
    slow.change({ replaceAll: THRESHOLD })
    exchange(a, b, slow)
    t.deepEqual(a.json, THRESHOLD, name)
  }
})

type List = readonly Json[] | undefined

/** Reads the array `list`, and returns the change that writes the update. */
function listUpdate(replica: DocumentReplica, change: (list: List) => List): Change {
  const from = replica.json as { list?: Json[] }
  const list = change(from.list)
  return { update: { from, to: list ? { list } : {}, seen: replica.shown[0]!.seen! } }
}

const line = (quantity: number) => ({ product: 'milk', quantity })

/** The array that both read, the earlier update, the later one, and the result: at one node and, if it differs, at two. */
const ARRAY_RACES: readonly (readonly [List, List, List, List, List?])[] = [
  [
    [50, 7],
    [48, 11],
    [52, 13],
    [52, 13],
  ],
  [
    [50, 7],
    [48, 7],
    [50, 13],
    [50, 13],
  ],
  [
    [5, 7],
    [7, 5],
    [5, 9],
    [5, 9],
  ],
  [
    [5, 7],
    [5, 5],
    [9, 7],
    [9, 7],
  ],
  [undefined, [48, 11], [52, 13], [52, 13]],
  [[50, 7], [], [50, 13], [50, 13]],
  [[50, 7], [50, 13], [], [50, 13]],
  [[line(1)], [line(2)], [line(3)], [line(3)]],
  [[line(1)], [line(1), 'x'], [line(3)], [line(3), 'x']],
  [[line(1)], [line(3)], [line(1), 'x'], [line(3), 'x']],
  [['x', line(1)], [line(1)], ['x', line(3)], [line(3)], ['x', line(3)]],
  [undefined, ['a'], ['b'], ['a', 'b']],
  [['m'], ['m', 'z', 'c'], ['m', 'y', 'b'], ['m', 'z', 'c', 'y', 'b']],
  [['m', 'n'], ['n'], ['m', 'n', 'y', 'b'], ['n', 'y', 'b']],
  [
    [1, 2],
    [1, 2, 1],
    [1, 2, 2],
    [1, 2, 1, 2],
  ],
  [[1], [1, 2], [1, 2], [1, 2]],
  [[1, 2, 3], [2, 3], [1, 2], [2]],
]

test('appends and removals of two updates merge, and of other edits of an array one stays', (t) => {
  for (const [list, first, second, atOne, atTwo = atOne] of ARRAY_RACES)
    for (const isApart of [false, true]) {
      const { a, b, joined } = pair({ set: list ? { list } : {} })
      const later = listUpdate(b, () => second)
      a.change(listUpdate(a, () => first))
      if (!isApart) joined()
      b.change(later)
      t.deepEqual(joined(), { list: isApart ? atTwo : atOne }, JSON.stringify([list, first, second, isApart]))
    }
})

test('an update without a rival gives exactly its array', async (t) => {
  const step = fc.tuple(
    fc.constantFrom('append', 'append', 'remove', 'rewrite'),
    fc.array(fc.nat(4), { maxLength: 3 }),
  )
  const stored = fc.constantFrom(undefined, ...STORED_NAMES.filter((name) => name.includes('lists')))
  const property = fc.property(stored, fc.array(step), (name, steps) => {
    const a = new DocumentReplica('a')
    if (name === undefined) a.change({})
    else a.merge(storedObject(name))
    let { list = [] } = a.json as { list?: number[] }
    for (const [does, given] of steps) {
      if (does === 'remove') list = list.filter((element) => !given.includes(element))
      else list = does === 'append' ? [...list, ...given] : given
      a.write([{ change: listUpdate(a, () => list) }])
      assert.deepEqual(a.json, { list })
    }
  })
  await t.notThrowsAsync(fc.assert(property, RUNS))
})

test('on three replicas an array holds what updates have appended and not removed', async (t) => {
  const step = fc.tuple(fc.nat(2), fc.constantFrom('append', 'append', 'remove', 'hear'), fc.nat(8))
  const property = fc.property(fc.array(step, { maxLength: 25, size: 'max' }), (steps) => {
    const replicas = ['a', 'b', 'c'].map((name) => new DocumentReplica(name))
    const expected = new Set<Json>(['x', 'y'])
    replicas[0]!.change({ set: { list: [...expected] } })
    exchange(...replicas)
    for (const [id, [at, does, pick]] of steps.entries()) {
      const own = replicas[at]!
      if (does === 'hear') own.merge(replicas[pick % 3]!.object)
      const { list } = own.json as { list: Json[] }
      if (does === 'append') {
        list.push(`${pick} ${id}`)
        expected.add(list.at(-1)!)
      } else if (does === 'remove') expected.delete(list.splice(pick % list.length, 1)[0]!)
      own.change(listUpdate(own, () => list))
      assert.deepEqual(own.json, { list })
    }
    exchange(...replicas)
    assert.deepEqual((replicas[0]!.json as { list: Json[] }).list.sort(), [...expected].sort())
  })
  await t.notThrowsAsync(fc.assert(property, RUNS))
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
