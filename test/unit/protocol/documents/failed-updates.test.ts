/** What a join leaves of an exact update that a higher ballot has passed over. */
import test from 'ava'
import { md5Hex } from '../../../../src/common/encoding/md5.js'
import { limits } from '../../../../src/common/limits.js'
import { applyChange } from '../../../../src/protocol/documents/apply.js'
import type { Change, JsonObject } from '../../../../src/protocol/documents/change.js'
import { EMPTY_DOCUMENT } from '../../../../src/protocol/documents/document.js'
import { knowsName, nameOf } from '../../../../src/protocol/documents/names.js'
import { documentIn, joinAll } from '../../../../src/protocol/documents/origins.js'
import { showDocument } from '../../../../src/protocol/documents/show.js'
import { beginWrite } from '../../../../src/protocol/documents/terms.js'
import { raisedTo } from '../../../../src/protocol/documents/updates/failed-updates.js'
import { DocumentReplica, exchange, START_MS } from '../../../support/model/document-replica.js'

const FIRST = { text: 'first', n: 1, list: ['a', 'b'], box: { x: 1, y: 2 } }
const NOTE = { set: { note: 1 } }

type How = { isWhole?: boolean; defaults?: JsonObject }

function update(at: DocumentReplica, ballot: number, to?: JsonObject, { isWhole, defaults }: How = {}): void {
  const [[read], from] = [at.shown, (at.json ?? {}) as JsonObject]
  const digest = md5Hex(read?.value ?? new Uint8Array(0))
  const change = isWhole
    ? { replaceAll: to!, update: { from: {}, to: {}, digest } }
    : { update: { from, to: to ?? from, seen: read?.seen, digest, ...(defaults && { defaults }) } }
  const [refusal] = at.write([{ change, readContext: read && at.read.context }], { ballot })
  if (refusal !== undefined) throw new Error(refusal.code)
}

/** Two replicas that have the same document. */
function pair(begin: (at: DocumentReplica) => unknown = (at) => at.change({ replaceAll: FIRST })) {
  const [a, b] = [new DocumentReplica('a', { keptNames: 4 }), new DocumentReplica('b', { keptNames: 4 })]
  begin(a)
  exchange(a, b)
  return { a, b }
}

/** `a` makes the changes, while `b` writes what it has under a higher ballot. */
function passedOver({ a, b }: ReturnType<typeof pair>, ...changes: Change[]): unknown {
  for (const change of changes) a.change(change)
  update(b, 9)
  exchange(a, b)
  return b.json
}

const FAILED: Record<string, JsonObject> = {
  sets: { ...FIRST, text: 'failed', n: 7, box: { x: 7, y: 2 } },
  creates: { ...FIRST, more: { deep: [1] }, empty: {}, none: [] },
  removes: {},
  appends: { ...FIRST, list: ['a', 'b', 'c', 'a'] },
  'takes an element': { ...FIRST, list: ['b'] },
  rewrites: { ...FIRST, list: ['c', 'b'] },
  'changes types': { text: {}, n: [], list: 5, box: 'flat' },
}

/** Each with what it makes of the plain object. */
const CHANGES: readonly [Change, object][] = [
  [NOTE, { note: 1 }],
  [{ set: { text: 'late', n: 5 } }, { text: 'late', n: 5 }],
  [{ set: { text: null, list: null, box: null } }, { text: undefined, list: undefined, box: undefined }],
  [{ set: { box: { x: null } } }, { box: { y: 2 } }],
  [{ replace: { box: { z: 3 } } }, { box: { z: 3 } }],
  [{ increment: { n: 10 } }, { n: 11 }],
  [{ add: { list: ['z'] } }, { list: ['a', 'b', 'z'] }],
  [{ remove: { list: ['a'] } }, { list: ['b'] }],
  [{ update: { from: { list: ['b'] }, to: { list: [] } } }, { list: ['a'] }],
  [{ update: { from: { text: 'first', n: 1 }, to: { n: 1 } } }, { text: undefined }],
]

for (const [does, to] of Object.entries(FAILED))
  test(`a failed update that ${does} is taken back, and each change on top of it stays`, (t) => {
    for (const [change, fields] of CHANGES)
      for (const kind of ['set', 'put', 'whole']) {
        const both = pair(kind === 'put' ? (at) => at.put(JSON.stringify(FIRST)) : undefined)
        update(both.a, 1, to, { isWhole: kind === 'whole' })
        const isRefused = both.a.change(change) !== undefined
        const wanted = JSON.parse(JSON.stringify({ ...FIRST, ...(isRefused ? {} : fields), note: 1 }))
        t.deepEqual(passedOver(both, NOTE), wanted, `${kind}: ${JSON.stringify(change)}`)
      }
  })

test('a failed update that has created the document leaves only the change', (t) => {
  const both = pair(() => {})
  update(both.a, 1, FIRST)
  update(both.b, 2, { other: 1 })
  t.deepEqual(passedOver(both, { increment: { n: 10 } }), { other: 1, n: 10 })
})

test('the defaults of a failed update go', (t) => {
  const both = pair()
  update(both.a, 1, { ...FIRST, plan: 'free' }, { defaults: { plan: 'free' } })
  t.deepEqual(passedOver(both, NOTE), { ...FIRST, note: 1 })
})

test('a put comes back that a failed update has replaced whole', (t) => {
  const both = pair((at) => at.put(JSON.stringify(FIRST)))
  update(both.a, 1, { n: 7, other: 1 }, { isWhole: true })
  t.deepEqual(passedOver(both, { increment: { n: 10 } }), { ...FIRST, n: 11 })
})

function countUp(at: DocumentReplica, times: number): void {
  for (let count = 0; count < times; count++) at.change({ increment: { n: 1 } })
}

test('the rest of a total comes back if a failed update has dropped it, and a change its start', (t) => {
  const { a, b } = pair((at) => countUp(at, 1))
  b.change({ set: { n: null } })
  countUp(a, 20)
  b.merge(a.object)
  update(a, 1, {})
  t.deepEqual(passedOver({ a, b }, NOTE), { n: 20, note: 1 })
})

test('increments come back that two failed updates have dropped in different totals', (t) => {
  const { a, b } = pair((at) => countUp(at, 6))
  update(b, 1, { n: 100 })
  b.change(NOTE)
  countUp(a, 6)
  update(a, 2)
  exchange(a, b)
  update(a, 3, { note: 1 })
  countUp(a, 20)
  t.deepEqual(passedOver({ a, b }), { n: 32, note: 1 })
})

test('a counter that a failed update has set keeps every increment, in totals too', (t) => {
  const increments = (count: number) => Array.from({ length: count }, () => ({ increment: { n: 1 } }))
  for (const [before, after, beside] of [0, 1, 2, 3, 4, 5, 6, 7].map((bits) =>
    [4, 2, 1].map((bit) => (bits & bit ? 40 : 2)),
  )) {
    const both = pair((at) => increments(before!).map((change) => at.change(change)))
    update(both.a, 1, { n: 1_000 })
    for (const change of increments(beside!)) both.b.change(change)
    t.deepEqual(passedOver(both, ...increments(after!)), { n: before! + after! + beside! })
  }
})

test('a removal takes the increments that it has seen on both sides of a failed update', (t) => {
  const increment = { increment: { n: 1 } }
  for (const to of [{ n: 100 }, {}] as JsonObject[]) {
    const { a, b } = pair((at) => at.change({ increment: { n: 1_000 } }))
    update(a, 1, to)
    a.change(increment)
    update(b, 2)
    b.merge(a.object)
    b.change({ set: { n: null } })
    // These make a total that begins with the increment which `b` has removed.
    for (let count = 0; count < 20; count++) a.change(increment)
    exchange(a, b)
    t.deepEqual(b.json, { n: 20 })
  }
})

test('a total that a failed update has dropped comes back without the start that a change has removed', (t) => {
  const [{ a, b }, c] = [pair((at) => countUp(at, 6)), new DocumentReplica('c')]
  b.change({ set: { n: 1_000 } })
  countUp(a, 6)
  c.merge(a.object)
  update(a, 1, {})
  update(c, 2)
  const versions = [a, b, c].map((at) => documentIn(at.versions[0]!)!)
  for (const last of versions) {
    const joined = joinAll([joinAll(versions.filter((one) => one !== last)), last])
    t.is(showDocument(joined).toString(), '{"n":1006}')
  }
})

test('the start of a total stays removed, though only the side of the failed update has heard of that', (t) => {
  const [{ a, b }, c] = [pair((at) => countUp(at, 1)), new DocumentReplica('c')]
  c.merge(a.object)
  c.change({ set: { n: null } })
  countUp(a, 20)
  b.merge(a.object)
  update(a, 1, {})
  a.merge(c.object)
  t.deepEqual(passedOver({ a, b }, NOTE), { n: 20, note: 1 })
})

test('the cut of one failed update takes nothing from a total that another has dropped', (t) => {
  // Two further updates push the one with ballot 1 out of the document, but not its cut.
  const stories = [
    [1, 2, 0],
    [1, 2, 1],
    [1, 2, 2],
    [2, 1, 0],
    [2, 1, 1],
  ] as const
  for (const before of [1, 6, 20])
    for (const [ofStart, ofAll, further] of stories) {
      const [{ a, b }, c] = [pair((at) => countUp(at, before)), new DocumentReplica('c')]
      c.merge(a.object)
      update(c, ofStart, {})
      c.change(NOTE)
      countUp(a, 20)
      b.merge(a.object)
      update(a, ofAll, {})
      a.change(NOTE)
      a.merge(c.object)
      for (let count = 0; count < further; count++) update(a, 3 + count, { note: 2 + count })
      t.deepEqual(passedOver({ a, b }, NOTE), { n: before + 20, note: 1 }, `${[before, ofStart, further]}`)
    }
})

test('three updates that have failed in a row are taken back', (t) => {
  const both = pair()
  update(both.a, 1, { ...FIRST, list: ['b'], n: 2 })
  update(both.a, 2, { list: ['b', 'c'], n: 3 })
  update(both.a, 3, { list: ['c', 'b'], n: 4 })
  t.deepEqual(passedOver(both, NOTE), { ...FIRST, note: 1 })
})

test('an update that was taken back returns with a still higher ballot that has read it', (t) => {
  const [both, c] = [pair(), new DocumentReplica('c')]
  update(both.a, 1, FAILED.rewrites)
  c.merge(both.a.object)
  t.deepEqual(passedOver(both, NOTE), { ...FIRST, note: 1 })
  both.b.change({})
  update(c, 10)
  exchange(both.b, c)
  t.deepEqual(c.json, { ...FAILED.rewrites, note: 1 })
})

test('an element comes back that a failed update has removed, though it had passed over another removal', (t) => {
  const { a, b } = pair()
  update(a, 1, { ...FIRST, list: ['a'] })
  a.change(NOTE)
  update(b, 2, { ...FIRST, list: [] })
  b.merge(a.object)
  b.change({ increment: { n: 10 } })
  update(a, 3)
  exchange(a, b)
  t.deepEqual(b.json, { ...FIRST, list: ['a'], n: 11, note: 1 })
})

test('a late repeat keeps its value beside a version that still has the name of the first attempt', (t) => {
  for (const isUpdate of [true, false]) {
    const { a, b } = pair()
    const write = (at: DocumentReplica, name: string, set: JsonObject, ballot: number) => {
      const from = at.json as JsonObject
      const change = isUpdate ? { update: { from, to: { ...from, ...set } } } : { set }
      at.write([{ change, operation: Buffer.from(name) }], isUpdate ? { ballot } : {})
    }
    write(a, 'repeated', { text: 'once' }, 1)
    exchange(a, b)
    // It has its name in the same block.
    write(a, 'next', { n: 1 }, 2)
    a.change(NOTE)
    for (let count = 0; count < 4; count++) b.change(NOTE, `note ${count}`)
    write(b, 'repeated', { text: 'once' }, 3)
    exchange(a, b)
    t.deepEqual(b.json, { ...FIRST, text: 'once', note: 1 })
  }
})

test('a removal beside a failed update holds, though a change has joined the two', (t) => {
  const [both, c] = [pair(), new DocumentReplica('c')]
  c.merge(both.a.object)
  c.change({ set: { text: null }, remove: { list: ['a'] } })
  update(both.a, 1, { ...FIRST, text: 'failed', list: ['c'] })
  both.a.merge(c.object)
  t.deepEqual(passedOver(both, NOTE), { n: 1, list: ['b'], box: FIRST.box, note: 1 })
})

test('a removal leaves no empty array where a delete has won over a failed append', (t) => {
  for (const element of ['a', 'c']) {
    const [{ a, b }, c] = [pair(), new DocumentReplica('c')]
    a.change({ add: { list: ['c'] } })
    c.merge(a.object)
    b.delete()
    update(a, 1, { ...FIRST, list: ['a', 'b', 'c', 'd'] })
    a.merge(b.object)
    a.change({ remove: { list: [element] }, ...NOTE })
    update(c, 2, { n: 1 })
    exchange(a, b, c)
    t.deepEqual(a.json, { note: 1 })
  }
})

test('a document that has expired on the other side keeps its updates', (t) => {
  const { a, b } = pair((at) => at.write([{ change: { set: { n: 1 } }, expiryMs: START_MS + 1_000 }]))
  update(a, 1, { n: 2 })
  exchange(a, b)
  a.write([{ change: NOTE, expiryMs: 0 }])
  b.nowMs += 2_000
  update(b, 2, { other: 1 })
  exchange(a, b)
  t.deepEqual(b.json, { n: 2, note: 1, other: 1 })
})

test('a failed update without a trace loses only the fields that the higher ballot has written', (t) => {
  const { a, b } = pair()
  update(a, 1, { ...FIRST, text: 'failed', n: 7 })
  update(b, 2, { ...FIRST, n: 5 })
  const [failed, higher] = [a, b].map(({ versions }) => documentIn(versions[0]!)!)
  const updates = failed!.updates.map((one) => ({ ...one, trace: undefined }))
  const joined = joinAll([{ ...failed!, updates }, higher!])
  t.deepEqual(JSON.parse(`${showDocument(joined)}`), { ...FIRST, text: 'failed', n: 5 })
})

test('an update that drops too many cells has no trace', (t) => {
  const hasTrace = (count: number) => {
    const fields = Object.fromEntries(Array.from({ length: count }, (_, at) => [`f${at}`, at]))
    const { a } = pair((at) => at.change({ set: fields }))
    update(a, 1, {})
    return documentIn(a.versions[0]!)!.updates[0]!.trace !== undefined
  }
  t.deepEqual([hasTrace(limits.documentGhosts), hasTrace(limits.documentGhosts + 1)], [true, false])
})

test('traces do not grow with the number of updates, and hold no removed data', (t) => {
  const { a } = pair()
  const sizes = Array.from({ length: 60 }, (_, at) => {
    update(a, at + 1, { [`secret${10 + at}`]: 1, list: [`secret${10 + at}`] })
    return a.versions[0]!.value.length
  })
  t.is(sizes.at(-1), sizes[10])
  t.deepEqual(
    [
      ...new Set(
        Buffer.from(a.row)
          .toString('latin1')
          .match(/secret\d+/g),
      ),
    ],
    ['secret69'],
  )
})

test('both names of an update go when a document without updates is written under a higher ballot', (t) => {
  const [name, alsoNamed] = [nameOf(Buffer.from('run')), nameOf(Buffer.from('chosen'))]
  const { document, term } = beginWrite(EMPTY_DOCUMENT, { node: 1, lastMark: 0, mark: 1, isInformed: true })
  const read = applyChange(document, term, { change: { set: { n: 1 } }, name: undefined, wallMs: 1 })
  const change = { update: { from: { n: 1 }, to: { n: 2 } } }
  const failed = applyChange(read, term, { change, name, alsoNamed, wallMs: 2, ballot: 1 })
  const joined = joinAll([failed, { ...read, updates: raisedTo(2, read.updates) }])
  t.deepEqual([knowsName(failed, name), knowsName(failed, alsoNamed)], [true, true])
  t.deepEqual([knowsName(joined, name), knowsName(joined, alsoNamed)], [false, false])
})
