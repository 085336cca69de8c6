/** What deletes and touches leave for concurrent changes, and which documents are joined after a put or a restore. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { decodeObject, readContext } from '../../../../src/kernel/index.js'
import type { Change } from '../../../../src/protocol/documents/change.js'
import { decodeDocument } from '../../../../src/protocol/documents/encoding/format.js'
import { DOCUMENT_TYPE, hasRemains } from '../../../../src/protocol/documents/origins.js'
import { splitDocument } from '../../../../src/protocol/documents/split.js'
import { versionsOf } from '../../../../src/server/values.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { DocumentReplica, exchange, START_MS } from '../../../support/model/document-replica.js'
import { storedObject } from '../../../support/model/stored-documents.js'
import { BUCKET, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const TELEVISION = { increment: { items: { television: 1 } }, set: { coupon: 'used' } }
const GUM = { increment: { items: { gum: 1 } } }
const MINUTE_MS = 60_000

function cart(rules = {}) {
  const [a, b] = [new DocumentReplica('a', rules), new DocumentReplica('b', rules)]
  a.write([{ change: TELEVISION, expiryMs: START_MS + MINUTE_MS }])
  exchange(a, b)
  const joined = () => {
    exchange(a, b)
    return a.json
  }
  return { a, b, joined }
}

const tombstoneOf = ({ object }: DocumentReplica) =>
  decodeObject(object).siblings.find(({ tombstone }) => tombstone)!

test('a tombstone holds no names or values of fields', (t) => {
  const { a } = cart()
  a.delete()
  t.true(tombstoneOf(a).attributes.length > 0)
  t.notRegex(Buffer.from(a.row).toString('latin1'), /television|coupon|used/)
})

test('the tombstone of a plain value carries nothing, and its touches write one small record', (t) => {
  const replica = new DocumentReplica('a')
  replica.put('{"user":1}', { expiryMs: START_MS + MINUTE_MS })
  const { length } = replica.row
  for (const minutes of [2, 3]) {
    replica.touch(START_MS + minutes * MINUTE_MS)
    t.is(replica.row.length, length + 27)
  }
  replica.put('text')
  replica.delete()
  t.is(tombstoneOf(replica).attributes.length, 0)
})

test('a key that is deleted and filled again stays small, also where no majority is read', (t) => {
  const [changed, put] = [new DocumentReplica('a'), new DocumentReplica('b')]
  for (let round = 0; round < 1_000; round++) {
    changed.write([{ change: GUM, operation: Buffer.from(`${round}`) }], { isInformed: false })
    put.put(`{"round":${round}}`, { isBlind: true })
    for (const replica of [changed, put]) replica.delete()
  }
  t.true(changed.row.length < 2_500, `${changed.row.length} bytes`)
  t.true(put.row.length < 200, `${put.row.length} bytes`)
})

test('a delete ends bookkeeping that has grown beyond the limit of a tombstone', (t) => {
  const replica = new DocumentReplica('a')
  for (let writers = 0; writers < limits.remainsBytes / 25; writers++) {
    replica.restart()
    replica.write([{ change: {} }], { isInformed: false })
  }
  replica.delete()
  t.false(hasRemains(tombstoneOf(replica)))
})

test('a delete removes what it has read, although a change has replaced that at its own node since', (t) => {
  const { a } = cart()
  const read = a.object
  a.change(GUM)
  a.delete({ read })
  t.deepEqual(a.json, { items: { gum: 1 } })
})

test('a delete with a context removes what that has seen, or is refused if its node has a later change', (t) => {
  const [concurrent, overtaken] = [cart(), cart()]
  concurrent.b.change(GUM)
  concurrent.a.delete({ context: readContext(concurrent.a.object) })
  t.deepEqual(concurrent.joined(), { items: { gum: 1 } })
  const context = readContext(overtaken.a.object)
  overtaken.a.change(GUM)
  t.like(overtaken.a.delete({ context }), { code: 'DOCUMENT_CHANGED' })
  t.deepEqual(overtaken.joined(), { items: { gum: 1, television: 1 }, coupon: 'used' })
})

test('the retry of a delete through another node leaves what a concurrent change has added', (t) => {
  const { a, b, joined } = cart()
  b.change(GUM)
  a.delete({ name: 'checkout' })
  a.merge(b.object)
  b.delete({ name: 'checkout', read: a.object })
  t.deepEqual(joined(), { items: { gum: 1 } })
})

test('an attempt of a change that a delete had seen does not come back with another attempt', (t) => {
  const { a, b, joined } = cart()
  for (const side of [a, b]) side.change(GUM, 'once')
  a.delete()
  t.is(joined(), undefined)
})

test('the same JSON that is put again after a delete is not taken for the deleted one', (t) => {
  const [a, b] = [new DocumentReplica('a'), new DocumentReplica('b')]
  a.put('{"n":5}')
  exchange(a, b)
  a.delete()
  b.put('{"n":5}')
  b.change({ increment: { n: 1 } })
  exchange(a, b)
  t.deepEqual(a.json, { n: 6 })
})

test('a delete removes a document that 0.2.0 began from a put', (t) => {
  const [a, b] = [new DocumentReplica('a'), new DocumentReplica('b')]
  a.merge(storedObject('0.2.0: a put, then a television'))
  exchange(a, b)
  a.delete()
  b.change(GUM)
  exchange(a, b)
  t.deepEqual(a.json, { items: { gum: 1 } })
})

test('with resolve: newest a delete beside a change leaves the same', (t) => {
  for (const [change, left] of [
    [GUM, { items: { gum: 1 } }],
    [{ set: { coupon: null } }, undefined],
  ] as const) {
    const { a, b, joined } = cart({ newest: true })
    a.delete()
    b.change(change)
    t.deepEqual(joined(), left)
    a.change({ set: { next: true } })
    t.deepEqual(joined(), { ...left, next: true })
  }
})

test('a touch is not listed as a delete, and a later change can shorten the life again', (t) => {
  const { a, b } = cart()
  for (const minutes of [60, 30]) a.touch(START_MS + minutes * MINUTE_MS)
  t.deepEqual(versionsOf(a.object).tombstones, [])
  t.is(decodeObject(a.object).siblings.length, 2)
  b.merge(a.object)
  a.write([{ change: GUM, expiryMs: START_MS + MINUTE_MS }])
  exchange(a, b)
  t.is(a.shown[0]!.expiryMs, START_MS + MINUTE_MS)
})

test('a touch that a change has overtaken at its own node holds through the next change', (t) => {
  const { a } = cart()
  const read = a.object
  a.change(GUM)
  a.touch(START_MS + 60 * MINUTE_MS, read)
  a.change(GUM)
  t.is(a.shown[0]!.expiryMs, START_MS + 60 * MINUTE_MS)
})

test('a touch of a JSON object that was put holds beside its first change', (t) => {
  const [a, b] = [new DocumentReplica('a'), new DocumentReplica('b')]
  a.put('{}', { expiryMs: START_MS + MINUTE_MS })
  exchange(a, b)
  a.change(GUM)
  b.touch(START_MS + 60 * MINUTE_MS)
  exchange(a, b)
  t.is(a.shown[0]!.expiryMs, START_MS + 60 * MINUTE_MS)
})

test('tombstone GC takes a deleted document off the disks, also beside a change that has added nothing', (t) => {
  const cluster = ScriptedCluster.formed(3)
  const [first, second, lone] = cluster.hosts as [SimHost, SimHost, SimHost]
  const change = (host: SimHost, key: string, change: Change, w: 'all' | 1) => {
    const request = {
      bucket: BUCKET,
      key: Buffer.from(key),
      change,
      w,
      operation: undefined,
      returnObject: false,
    }
    const rest = { wallMs: host.clock.wallMs(), maxValueBytes: limits.valueBytes }
    t.like(
      cluster.ask(host, (node, deadlineMs, done) =>
        node.changeDocument({ ...request, ...rest, deadlineMs }, done),
      ),
      { status: 'ok' },
    )
  }
  const keys = ['emptied', 'filled']
  for (const key of keys) change(first, key, TELEVISION, 'all')
  cluster.cut([first, second], [lone])
  cluster.wait(10_000)
  for (const key of keys) cluster.write(first, 'delete', key, 'quorum')
  change(lone, 'emptied', { set: { coupon: null } }, 1)
  change(lone, 'filled', GUM, 1)
  cluster.cut([first, second], [lone], false)
  const isStored = (key: string) =>
    cluster.hosts.some(({ disk }) => disk.keys().some((name) => name.endsWith(key)))
  t.true(isStored('emptied'))
  cluster.until('the row has gone', () => !isStored('emptied'))
  t.deepEqual(
    keys.map((key) => cluster.has(lone, key)),
    [false, true],
  )
})

test('touches through any nodes add nothing to the bookkeeping', (t) => {
  const { a, b } = cart()
  for (let round = 0; round < 100; round++)
    for (const side of [a, b, b, a]) {
      if (side === a) side.change({ add: { pages: [round] } })
      side.touch(START_MS + MINUTE_MS + round)
      if (round % 2 === 0) side.change({ add: { pages: [-round] } })
      exchange(a, b)
    }
  t.is(decodeDocument(a.versions[0]!.value).terms.length, 2)
})

test('a touch keeps a document that has expired and begun anew on a node that was cut off', (t) => {
  const { a, b, joined } = cart({ ttlMs: MINUTE_MS })
  a.touch(START_MS + 60 * MINUTE_MS)
  const cutOff = { isInformed: false }
  b.write([{ change: GUM }], cutOff)
  for (let life = 1; life <= 5; life++) {
    b.nowMs = START_MS + 2 * life * MINUTE_MS
    b.write([{ change: { increment: { anew: 1 } } }], cutOff)
    t.deepEqual([b.json, b.versions.length], [{ anew: 1 }, 2])
  }
  a.nowMs = b.nowMs
  t.deepEqual(joined(), { items: { television: 1, gum: 1 }, coupon: 'used', anew: 1 })
})

for (const isOld of [false, true])
  test(`a restored document that began from a put merges with a newer one${isOld ? ', also from 0.2.0' : ''}`, (t) => {
    const [lost, rebuilt] = [new DocumentReplica('a'), new DocumentReplica('b')]
    if (isOld) lost.merge(storedObject('0.2.0: a put, then an increment'))
    else {
      lost.put('{"n":5,"name":"Ada"}')
      lost.change({ increment: { n: 1 } })
    }
    rebuilt.nowMs += MINUTE_MS
    rebuilt.change({ increment: { n: 10 } })
    for (const n of [16, 17]) {
      rebuilt.merge(lost.object)
      t.deepEqual(rebuilt.json, { n, name: 'Ada' })
      rebuilt.change({ increment: { n: 1 } })
    }
  })

test('a restored document stays beside the import of its own export, which holds the same counts', (t) => {
  const [lost, rebuilt] = [new DocumentReplica('a'), new DocumentReplica('b')]
  lost.change({ increment: { n: 5 } })
  rebuilt.nowMs += MINUTE_MS
  rebuilt.put(lost.texts[0]!)
  rebuilt.change({ increment: { n: 1 } })
  rebuilt.merge(lost.object)
  t.deepEqual(rebuilt.texts.sort(), ['{"n":5}', '{"n":6}'])
})

test('a document above the limit is split into versions that show the same JSON, and can shrink', (t) => {
  const { a, b, joined } = cart()
  a.change({ set: { list: ['z', 'a 1', 'y'], empty: {} } })
  for (const [name, side] of Object.entries({ a, b })) {
    const texts = Array.from({ length: 100 }, (_, at) => `${name} ${at}`)
    const fields = Object.fromEntries(texts.map((text) => [text, [text]]))
    side.change({ add: { list: [...texts, 10, 9] }, set: { deep: { fields } } })
  }
  joined()
  const copy = new DocumentReplica('c')
  for (const value of splitDocument(Buffer.from(a.texts[0]!), 1_000)!) {
    t.true(value.length <= 1_000)
    copy.put(value, { contentType: DOCUMENT_TYPE, isBlind: true })
  }
  t.deepEqual(copy.texts, a.texts)
  for (const side of [a, copy]) side.change({ set: { deep: null }, remove: { list: ['z', 'b 5'] } })
  t.deepEqual(copy.texts, a.texts)
  for (const json of [{ text: 'x'.repeat(2_000) }, { list: Array(1_000).fill(1) }, Array(1_000).fill(1)])
    t.is(splitDocument(Buffer.from(JSON.stringify(json)), 1_000), undefined)
})
