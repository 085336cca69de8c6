/** What changes do to a document: alone, at the same moment, repeated, and beside puts, deletes and expiry. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { clockOf, decodeClock, decodeObject } from '../../../../src/kernel/index.js'
import { type Change, checkChange, type JsonObject } from '../../../../src/protocol/documents/change.js'
import { parseExact } from '../../../../src/protocol/documents/encoding/exact-numbers.js'
import { decodeDocument } from '../../../../src/protocol/documents/encoding/format.js'
import { DOCUMENT_TYPE } from '../../../../src/protocol/documents/origins.js'
import { showDocuments, showsConflict, visibleVersions } from '../../../../src/protocol/documents/versions.js'
import { sized } from '../../../support/full-run.js'
import { DocumentReplica, exchange, START_MS } from '../../../support/model/document-replica.js'
import { storedObject } from '../../../support/model/stored-documents.js'

/** Two replicas that share a first change. */
function pair(first = {}, rules = {}) {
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

/** RFC 7396, appendix A: original, patch, result. */
const RFC_EXAMPLES = [
  [{ a: 'b' }, { a: 'c' }, { a: 'c' }],
  [{ a: 'b' }, { b: 'c' }, { a: 'b', b: 'c' }],
  [{ a: 'b' }, { a: null }, {}],
  [{ a: 'b', b: 'c' }, { a: null }, { b: 'c' }],
  [{ a: ['b'] }, { a: 'c' }, { a: 'c' }],
  [{ a: 'c' }, { a: ['b'] }, { a: ['b'] }],
  [{ a: { b: 'c' } }, { a: { b: 'd', c: null } }, { a: { b: 'd' } }],
  [{ a: [{ b: 'c' }] }, { a: [1] }, { a: [1] }],
  [
    ['a', 'b'],
    ['c', 'd'],
    ['c', 'd'],
  ],
  [{ a: 'b' }, ['c'], ['c']],
  [{ a: 'foo' }, null, null],
  [{ a: 'foo' }, 'bar', 'bar'],
  [{ e: null }, { a: 1 }, { e: null, a: 1 }],
  [[1, 2], { a: 'b', c: null }, { a: 'b' }],
  [{}, { a: { bb: { ccc: null } } }, { a: { bb: {} } }],
] as const

test('the examples of RFC 7396 give its results', (t) => {
  const isObject = (json: unknown) => json?.constructor === Object
  for (const [original, patch, result] of RFC_EXAMPLES) {
    const inField = new DocumentReplica('a')
    inField.put(JSON.stringify({ field: original }))
    inField.change({ set: { field: patch } })
    t.deepEqual(inField.json, result === null ? {} : { field: result })
    if (!isObject(original) || !isObject(patch)) continue
    const whole = new DocumentReplica('a')
    whole.put(JSON.stringify(original))
    whole.change(checkChange({ set: patch }))
    t.deepEqual(whole.json, result)
  }
})

test('any text is a plain field name', (t) => {
  const json = '{"":1,"\\"\\\\":2,"\\ud800":3,"__proto__":{"n":4},"a.b":5,"constructor":6,"größe 🛒":7}'
  const replica = new DocumentReplica('a')
  replica.put(json.replace('ö', '\\u00f6'))
  replica.change(checkChange(JSON.parse(`{"increment":${json}}`)))
  t.deepEqual(replica.texts, [json.replace(/(?<=:)\d/g, (digit) => `${2 * Number(digit)}`)])
})

test('operators apply in the order set, increment, remove, add', (t) => {
  const { a } = pair({ set: { n: 7, tags: ['x'] } })
  a.change({
    add: { tags: ['y'] },
    remove: { tags: ['y', 'z'] },
    increment: { n: 0.5 },
    set: { n: 1, tags: ['z', 'w'] },
  })
  t.deepEqual(a.json, { n: 1.5, tags: ['w', 'y'] })
})

test('a set keeps the order of an array that was set, and each added member once', (t) => {
  const { a } = pair({ set: { tags: ['z', 'z', { b: 1, a: 2 }] } })
  a.change({ add: { tags: [10, 'b', 9, 'a', 'z', 'a', { a: 2, b: 1 }] } })
  t.deepEqual(a.json, { tags: ['z', 'z', { a: 2, b: 1 }, 9, 10, 'a', 'b'] })
  a.change({ remove: { tags: [10, 9, 'a', 'b', 'z', { a: 2, b: 1 }], absent: { tags: [1] } } })
  t.deepEqual(a.json, { tags: [] })
})

test('removals that share a write match elements in any spelling, and a refused one takes none', (t) => {
  const replica = new DocumentReplica('a')
  replica.put('{"list":[1,1.0,-0,-7,20,2e1,{"b":1,"a":2},30,4.0],"text":"a"}')
  const refusals = replica.write([
    { change: { remove: { list: [1, 0] } } },
    { change: { remove: { list: [30], text: [1] } } },
    { change: { remove: { list: [20, -7, { a: 2, b: 1 }] } } },
  ])
  t.deepEqual(
    refusals.map((refusal) => refusal?.code),
    [undefined, 'WRONG_TYPE', undefined],
  )
  t.deepEqual(replica.texts, ['{"list":[30,4.0],"text":"a"}'])
})

test('a change that does not fit a field is refused whole, and names the field', (t) => {
  const { a } = pair({ set: { cart: { 'a.b': 'text', n: 1 } } })
  const before = a.row
  t.like(a.change({ set: { other: 1 }, increment: { cart: { n: 1, 'a.b': 1 } } }), {
    code: 'WRONG_TYPE',
    message: 'The field cart["a.b"] is a text, and increment needs a number there; nothing was written.',
  })
  t.regex(a.change({ add: { cart: { n: [1] } } })!.message!, /cart\.n is a number, and add needs an array/)
  t.regex(a.change({ increment: { cart: { n: { deep: 1 } } } })!.message!, /needs an object/)
  t.regex(a.change({ increment: { cart: { n: Number.MAX_SAFE_INTEGER } } })!.message!, /2\^53/)
  t.is(a.row, before)
})

test('changes that share a write are refused one by one', (t) => {
  const { a } = pair({ set: { note: 'text' } })
  const once = { change: { increment: { n: 1 } }, operation: Buffer.from('op') }
  const large = { change: { set: { large: 'x'.repeat(2_000) } }, maxValueBytes: 1_000 }
  const refusals = a.write([
    once,
    { change: { increment: { n: 10, note: 1 } } },
    large,
    once,
    { change: { increment: { n: 100 } } },
  ])
  t.deepEqual(
    refusals.map((refusal) => refusal?.code),
    [undefined, 'WRONG_TYPE', 'TOO_LARGE', undefined, undefined],
  )
  t.deepEqual(a.json, { n: 101, note: 'text' })
  t.is(a.versions[0]!.dot.counter, 2)
})

test('a document that a join took beyond the limit can shrink', (t) => {
  const { a, b, joined } = pair()
  a.change({ set: { a: 'x'.repeat(900), small: 1 } })
  b.change({ set: { b: 'x'.repeat(900) } })
  joined()
  const change = (set: JsonObject) => a.write([{ change: { set }, maxValueBytes: 1_200 }])[0]?.code
  t.is(change({ more: 1 }), 'TOO_LARGE')
  t.is(change({ small: null }), undefined)
})

const counters = <Value>(count: number, value: Value) =>
  Object.fromEntries(Array.from({ length: count }, (_, at) => [`n${at}`, value]))

test('a document that is full of increments says what to do, and each way makes room', (t) => {
  const repairs: ((replica: DocumentReplica, change: (change: Change) => unknown) => unknown)[] = [
    (_, change) => change({ set: counters(10, null) }),
    (replica, change) => change({ set: replica.json as JsonObject }),
    (replica) => replica.put(replica.texts[0]!),
  ]
  for (const repair of repairs) {
    const replica = new DocumentReplica('a')
    const change = (change: Change) =>
      replica.write([{ change, operation: Buffer.from(`${replica.nowMs}`), maxValueBytes: 20_000 }])[0]
    const all = { increment: counters(100, 0.5) }
    const refusal = Array.from({ length: 30 }, () => change(all)).at(-1)
    t.regex(refusal!.message!, /Remove fields, or set counters to their values/)
    t.is(repair(replica, change), undefined)
    t.is(change(all), undefined)
  }
})

test('a full document takes a removal, although the totals that are due take more room than it frees', (t) => {
  const replica = new DocumentReplica('a')
  replica.change({ increment: counters(500, 1) })
  const limit = replica.versions[0]!.value.length
  for (let at = 0; at < 300; at++)
    t.deepEqual(
      replica.write([{ change: { set: at < 250 ? {} : { [`n${at}`]: null } }, maxValueBytes: limit }]),
      [undefined],
    )
})

test('concurrent changes: counts add up, the later value stays, an add beats a remove', (t) => {
  const { a, b, joined } = pair({ set: { n: 10, list: ['x', 'y', 'z'] }, add: { tags: ['kept', 'gone'] } })
  a.change({
    increment: { n: 1 },
    set: { note: 'earlier', a: 1 },
    remove: { tags: ['kept', 'gone'], list: ['x'] },
  })
  b.change({
    increment: { n: 2 },
    set: { note: 'later', b: 1 },
    add: { tags: ['kept'] },
    remove: { list: ['z'] },
  })
  t.deepEqual(joined(), { n: 13, note: 'later', a: 1, b: 1, tags: ['kept'], list: ['y'] })
  t.is(a.versions.length, 2)
  t.false(showsConflict(a.object))
  a.addTombstone(new Uint8Array(0))
  t.false(showsConflict(a.object))
})

const WRITES_OF_EACH_TYPE: readonly (readonly [Change, unknown])[] = [
  [{ set: { field: { card: 'visa' } } }, { card: 'visa' }],
  [{ replace: { field: {} } }, {}],
  [{ increment: { field: { n: 1 } } }, { n: 1 }],
  [{ add: { field: ['x'] } }, ['x']],
  [{ set: { field: [1] } }, [1]],
  [{ set: { field: 'cash' } }, 'cash'],
  [{ set: { field: 7 } }, 7],
  [{ set: { field: false } }, false],
  [{ replace: { field: null } }, null],
]

test('of two concurrent values the later one stays, whatever their types', (t) => {
  const kindOf = (json: unknown) => json?.constructor
  for (const [earlier, first] of WRITES_OF_EACH_TYPE)
    for (const [later, field] of WRITES_OF_EACH_TYPE) {
      if (kindOf(first) === kindOf(field) && typeof field === 'object') continue
      const { a, b, joined } = pair()
      a.change(earlier)
      b.change(later)
      t.deepEqual(joined(), { field }, JSON.stringify([earlier, later]))
    }
})

test('an object that has lost to a later value does not show again', (t) => {
  const next = [{ set: { field: { n: 1 } } }, { increment: { field: { n: 1 } } }]
  for (const change of next) {
    const { a, b, joined } = pair()
    a.change({ set: { field: { card: 'visa' } } })
    b.change({ replace: { field: null } })
    joined()
    a.change(change)
    t.deepEqual(a.json, { field: { n: 1 } })
  }
})

test('increments count towards a concurrent number, and are hidden by any other value', (t) => {
  const { a, b, joined } = pair()
  b.change({ increment: { r: 1, s: 1 } })
  a.change({ set: { r: 'text', s: 5 } })
  t.deepEqual(joined(), { r: 'text', s: 6 })
})

test('in what 0.2.0 wrote an object is still shown before a set, and a set before a value', (t) => {
  const a = new DocumentReplica('a')
  a.merge(storedObject('0.2.0: set p {}, add q'))
  a.merge(storedObject('0.2.0: add p, set q text'))
  t.deepEqual(a.json, { p: {}, q: [1] })
  a.change({ set: { other: 1 } })
  t.deepEqual(a.json, { p: {}, q: [1], other: 1 })
})

test('a value from a slow clock is later than those that it replaced', (t) => {
  const { a, b, joined } = pair()
  b.change({ set: { note: 'concurrent' } })
  a.nowMs += 5_000
  a.change({ set: { note: 'first' } })
  a.nowMs -= 60_000
  a.change({ set: { note: 'second' } })
  t.deepEqual(joined(), { note: 'second' })
})

for (const later of [1, 1_000]) {
  test(`removing a counter takes what its writer had seen, beside ${later} concurrent increments`, (t) => {
    const { a, b, joined } = pair({ increment: { items: { milk: 5, eggs: 2 }, n: 7 } })
    b.change({ set: { items: null, n: 0 } })
    for (let count = 0; count < later; count++)
      a.change({ increment: { items: { milk: 1 }, n: 1 } }, `op ${count}`)
    t.deepEqual(joined(), { items: { milk: later }, n: later })
  })
}

test('two removals that saw different parts of a count take no more than both had seen', (t) => {
  const { a, b, joined } = pair({ increment: { n: 1 } }, { keptNames: 1 })
  const c = new DocumentReplica('c', { keptNames: 1 })
  a.change({ increment: { n: 10 } })
  c.merge(a.object)
  for (const side of [b, c]) side.change({ set: { n: null } })
  a.merge(b.object)
  for (let count = 0; count < 5; count++) a.change({ increment: { n: 100 } })
  a.merge(c.object)
  t.deepEqual(joined(), { n: 500 })
})

test('a removal takes no increments that it had not seen, although an earlier cut was dropped', (t) => {
  const { a, b, joined } = pair({ increment: { n: 1 } }, { keptNames: 1 })
  const c = new DocumentReplica('c', { keptNames: 1 })
  b.change({ set: { n: null } })
  a.change({ increment: { n: 1_000 } })
  exchange(a, b, c)
  c.change({ set: { n: null } })
  a.change({ increment: { n: 1 } })
  b.merge(a.object)
  b.change({ set: { n: null } })
  a.merge(c.object)
  c.change({ increment: counters(limits.documentCuts, 1) })
  a.merge(c.object)
  a.change({ set: counters(limits.documentCuts, null) })
  for (let count = 0; count < 5; count++) a.change({ increment: { n: 10 } })
  // Exact would be 50. Without the cut of the 1,000 the count comes back whole, rather than lose them twice.
  t.deepEqual(joined(), { n: 51 })
})

test('a repeat counts once after 255 named changes, however many unnamed ones came too', (t) => {
  const { a, b, joined } = pair()
  for (let count = 0; count < 300; count++) a.change({}, `before ${count}`)
  a.change({ increment: { n: 1 } }, 'op')
  for (let count = 0; count < 1_000; count++)
    a.change({ increment: { m: 1 } }, count < 255 ? `after ${count}` : undefined)
  b.change({ increment: { n: 1 } }, 'op')
  t.deepEqual(joined(), { n: 1, m: 1_000 })
  const before = a.row
  t.is(a.change({ increment: { n: 1 } }, 'op'), undefined)
  t.is(a.row, before)
})

test('a name from the quiet side of a partition outlasts the many older ones of the other', (t) => {
  const { a, b, joined } = pair()
  for (let count = 0; count < 600; count++) a.change({}, `busy ${count}`)
  b.change({ increment: { n: 1 } }, 'op')
  joined()
  a.change({}, 'next')
  a.change({ increment: { n: 1 } }, 'op')
  t.deepEqual(a.json, { n: 1 })
})

test('a lost attempt does not bring back what was removed after its repeat', (t) => {
  const { a, b, joined } = pair()
  const change = { increment: { items: { milk: 1 } }, add: { tags: ['gift'] }, set: { note: 'text' } }
  a.change(change, 'op')
  b.change(change, 'op')
  b.change({ set: { items: null, note: null }, remove: { tags: ['gift'] } })
  t.deepEqual(joined(), { tags: [] })
})

test('a write that its node lost in a crash counts once when it turns up', (t) => {
  const { a, b, joined } = pair({ increment: { n: 1 } })
  const onDisk = a.row
  a.change({ increment: { n: 10_000 } })
  b.merge(a.object)
  a.row = onDisk
  a.restart()
  for (let count = 0; count < 600; count++) for (const side of [a, b]) side.change({ increment: { n: 1 } })
  t.deepEqual(joined(), { n: 11_201 })
})

test('a node that restarts without a majority takes over no totals', (t) => {
  const { a, b, joined } = pair({ increment: { n: 1 } })
  const oldCopy = a.row
  for (let count = 0; count < 600; count++) a.change({ increment: { n: 1 } })
  exchange(a, b)
  a.row = oldCopy
  a.restart()
  for (let count = 0; count < 400; count++)
    a.write([{ change: { increment: { n: 1 } } }], { isInformed: false })
  t.deepEqual(joined(), { n: 1_001 })
})

test('a document stays small through restarts and removals', (t) => {
  const { a, b, joined } = pair()
  const changes = sized(1_500, 6_000)
  for (let count = 0; count < changes; count++) {
    const side = count % 3 === 0 ? a : b
    if (count % 40 === 0) side.restart()
    const set = { [`item ${count}`]: 1, [`item ${count - 1}`]: null }
    side.change({ increment: { [`n${count % 5}`]: 1 }, set }, `op ${count}`)
    exchange(a, b)
  }
  const each = changes / 5
  t.deepEqual(joined(), { n0: each, n1: each, n2: each, n3: each, n4: each, [`item ${changes - 1}`]: 1 })
  const { value } = a.versions[0]!
  t.is(decodeDocument(value).writers.length, 2)
  t.true(value.length <= 2 * a.texts[0]!.length + 4_096, `${value.length} bytes`)
})

test('a removal holds after the version vector was pruned', (t) => {
  const { a, b, joined } = pair({ set: { old: 1 }, increment: { n: 1 } })
  b.change({ increment: { n: 1 } })
  joined()
  for (const side of [a, b]) side.prune()
  t.is(decodeClock(decodeObject(a.object).clock).length, 1)
  a.change({ increment: { n: 1 } })
  b.change({ set: { old: null } })
  t.deepEqual(joined(), { n: 3 })
})

test('a JSON object that was put keeps its spelling and its expiry, and can be changed on both sides', (t) => {
  const [a, b] = [new DocumentReplica('a'), new DocumentReplica('b')]
  const expiryMs = START_MS + 60_000
  a.put(' { "id" : 12345678901234567890, "n": 5, "gone": [ "a ]", 1.0 ], "list": [ "a ]", 1.0 ] }\n', {
    expiryMs,
  })
  exchange(a, b)
  a.change({ increment: { n: 1 }, set: { gone: null } })
  b.change({ increment: { n: 1 }, add: { list: [1] } })
  exchange(a, b)
  t.deepEqual(a.texts, ['{"id":12345678901234567890,"list":["a ]",1.0],"n":7}'])
  t.is(showDocuments(a.versions)[0]!.expiryMs, expiryMs)
})

test('a value that is no JSON object, or too deep, cannot be changed', (t) => {
  const codeAfter = (value: string, options = {}) => {
    const replica = new DocumentReplica('a')
    replica.put(value, options)
    return replica.change({ set: { a: 1 } })?.code
  }
  for (const value of ['', 'text', '[1]', 'null', '{"a":']) t.is(codeAfter(value), 'WRONG_TYPE')
  t.is(codeAfter('\x01 no document', { contentType: DOCUMENT_TYPE }), 'WRONG_TYPE')
  const nested = (levels: number) => `${'{"b":'.repeat(levels - 1)}[]${'}'.repeat(levels - 1)}`
  t.is(codeAfter(nested(limits.documentDepth)), undefined)
  t.is(codeAfter(nested(limits.documentDepth + 1)), 'TOO_LARGE')
  t.is(codeAfter(nested(100_000)), 'TOO_LARGE')
})

test('a put beside a document stays a conflict, even if both are changed', (t) => {
  const { a, b } = pair({ increment: { n: 5 } })
  a.change({ increment: { n: 1 } })
  b.put('{"n":5}')
  a.merge(b.object)
  a.change({ increment: { n: 1 } })
  t.deepEqual(a.texts.sort(), ['{"n":5}', '{"n":7}'])
  b.change({ increment: { n: 10 } })
  exchange(a, b)
  t.deepEqual(a.texts.sort(), ['{"n":15}', '{"n":7}'])
  t.true(showsConflict(a.object))
})

test('a change after a delete starts anew, and one at the same moment adds only its own part', (t) => {
  const { a, b, joined } = pair({ increment: { old: 1 } })
  a.delete()
  a.change({ increment: { n: 1 } })
  t.deepEqual(a.json, { n: 1 })
  b.change({ increment: { n: 1 } })
  t.deepEqual(joined(), { n: 2 })
})

test('a change keeps the expiry unless it names one, and an expired document starts anew', (t) => {
  const replica = new DocumentReplica('a', { ttlMs: 1_000 })
  const expiryAfter = (expiryMs?: number) => {
    replica.write([{ change: { increment: { n: 1 } }, expiryMs }])
    return replica.versions[0]!.expiryMs
  }
  t.is(expiryAfter(), START_MS + 1_000)
  t.is(expiryAfter(), START_MS + 1_000)
  t.is(expiryAfter(0), undefined)
  t.is(expiryAfter(), undefined)
  t.is(expiryAfter(START_MS + 500), START_MS + 500)
  replica.nowMs = START_MS + 500
  t.is(expiryAfter(), START_MS + 1_500)
  t.deepEqual(replica.json, { n: 1 })
})

test('with resolve: newest all versions of a document count, and an older put goes', (t) => {
  const { a, b, joined } = pair({}, { newest: true })
  const c = new DocumentReplica('c')
  c.nowMs--
  c.put('older')
  for (const side of [a, b]) side.change({ increment: { n: 1 } })
  a.merge(b.object)
  a.merge(c.object)
  const { siblings } = decodeObject(visibleVersions(a.object, a.nowMs, true))
  t.deepEqual(
    showDocuments(siblings).map(({ value }) => Buffer.from(value).toString()),
    ['{"n":2}'],
  )
  a.change({ increment: { n: 1 } })
  t.deepEqual(joined(), { n: 3 })
})

test('clockOf holds exactly its dots', (t) => {
  const [x, y] = [new Uint8Array(14).fill(1), new Uint8Array(14).fill(2)]
  const dots = [...[1, 2, 4, 300, 301].map((counter) => ({ actor: x, counter })), { actor: y, counter: 2 }]
  t.deepEqual(decodeClock(clockOf(dots)), [
    {
      actor: x,
      contiguous: 2,
      beyond: [
        { first: 4, last: 4 },
        { first: 300, last: 301 },
      ],
    },
    { actor: y, contiguous: 0, beyond: [{ first: 2, last: 2 }] },
  ])
})

test('changes are checked against their shape and the limits', (t) => {
  const codeOf = (json: unknown) => {
    try {
      return void checkChange(json)
    } catch (error) {
      return (error as { code: string }).code
    }
  }
  const wrong = [
    null,
    [],
    { merge: {} },
    { set: [] },
    { increment: { n: '1' } },
    { increment: { n: 2 ** 53 } },
  ]
  for (const json of [
    ...wrong,
    { add: { tags: 'x' } },
    { set: { n: Number.NaN } },
    { set: { b: Buffer.alloc(1) } },
  ])
    t.is(codeOf(json), 'BAD_PARAM')
  const nested = (levels: number): unknown => (levels === 0 ? 1 : { a: nested(levels - 1) })
  const members = (count: number) => ({ add: { tags: Array(count).fill(1) } })
  const text = (bytes: number) => ({ set: { a: 'x'.repeat(bytes - '{"set":{"a":""}}'.length) } })
  const { documentDepth, changeFields, changeBytes } = limits
  for (const [beyond, code] of [
    [0, undefined],
    [1, 'TOO_LARGE'],
  ] as const) {
    t.is(codeOf({ set: nested(documentDepth + beyond) }), code)
    t.is(codeOf(members(changeFields - 1 + beyond)), code)
    t.is(codeOf(text(changeBytes + beyond)), code)
  }
  const escaped = '\0'.repeat(changeBytes / 6)
  for (const json of [
    { set: { a: escaped } },
    { set: { [escaped]: 1 } },
    { update: { from: {}, to: {}, context: escaped } },
    parseExact(`{"set":{"a":0.${'1'.repeat(changeBytes)}}}`),
  ])
    t.is(codeOf(json), 'TOO_LARGE')
})
