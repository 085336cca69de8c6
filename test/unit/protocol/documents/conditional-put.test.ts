/** The put of an update, beside deletes and other writes. */
import test from 'ava'
import { putUpdate } from '../../../../src/node/5-requests/documents/update-put.js'
import { conditionalContent } from '../../../../src/protocol/documents/conditional-put.js'
import { isDeleted } from '../../../../src/protocol/documents/versions.js'
import { DocumentReplica, exchange } from '../../../support/model/document-replica.js'

type Step = (replica: DocumentReplica) => unknown

const OLD = { address: 'Bonn' }
const MADE = { ...OLD, plan: 'pro' }
const NEW = { owner: 'bob' }
const create: Step = (one) => one.change({ set: OLD })
const put: Step = (one) => one.put('{"address":"Köln"}', { isBlind: true })
const remove: Step = (one) => one.delete()
const rewrite: Step = (one) => one.putUpdate(MADE)
const recreate: Step = (one) => one.change({ set: NEW })
const update: Step = (one) => one.change({ update: { from: {}, to: { n: 1 }, seen: one.read.seen } })

const STARTS: Record<string, Step[]> = {
  'a document': [create],
  'a plain value': [put],
  siblings: [create, put],
  'an earlier such put': [create, rewrite],
  'a set after such a put': [create, rewrite, (one) => one.change({ replaceAll: OLD })],
  'a document that was once deleted': [create, rewrite, remove, create],
}

function play(replica: DocumentReplica, steps: readonly Step[]): void {
  for (const step of steps) if (step(replica) !== undefined) throw new Error(`refused: ${step}`)
}

function pair(steps: readonly Step[]) {
  const [a, b] = [new DocumentReplica('a'), new DocumentReplica('b')]
  play(a, steps)
  exchange(a, b)
  return { a, b }
}

for (const [start, steps] of Object.entries(STARTS)) {
  test(`${start}: a concurrent delete wins, also after later writes`, (t) => {
    const deletes: [Step[], unknown][] = [
      [[remove], undefined],
      [[(one) => one.putUpdate(OLD), remove], undefined],
      [[(one) => one.putUpdate(OLD), (one) => one.change({ replaceAll: OLD }), remove], undefined],
      [[remove, recreate], NEW],
      [[remove, recreate, (one) => one.putUpdate(NEW)], NEW],
    ]
    for (const [deleting, left] of deletes)
      for (const updating of [[rewrite], [rewrite, rewrite], [rewrite, update, rewrite, update]]) {
        const { a, b } = pair(steps)
        play(a, deleting)
        play(b, updating)
        exchange(a, b)
        t.deepEqual([b.json, isDeleted(b.object)], [left, left === undefined])
        play(b, [recreate, update])
        t.deepEqual(b.json, { ...NEW, n: 1 })
        t.false(Buffer.from(b.object).includes('Bonn'))
      }
  })

  test(`${start}: the put is refused after a delete`, (t) => {
    for (const since of [[remove], [remove, recreate], [remove, put]]) {
      const { a } = pair(steps)
      const { read } = a
      play(a, since)
      t.like(a.putUpdate(MADE, read), { code: 'DOCUMENT_CHANGED' })
    }
  })

  test(`${start}: concurrent writes stay as siblings`, (t) => {
    for (const other of [recreate, put, (one: DocumentReplica) => one.putUpdate(NEW)]) {
      const { a, b } = pair(steps)
      const { read } = a
      play(a, [other])
      t.is(b.putUpdate(MADE, read), undefined)
      exchange(a, b)
      t.deepEqual([a.texts.length, a.texts.includes(JSON.stringify(MADE))], [2, true])
      play(a, [rewrite])
      t.deepEqual(a.json, MADE)
    }
  })

  test(`${start}: an attempt that turns up late is recognised`, (t) => {
    const { a, b } = pair(steps)
    for (const one of [a, b]) one.putUpdate(MADE, one.read, 'name')
    a.putUpdate(NEW)
    exchange(a, b)
    t.deepEqual(a.json, NEW)
  })
}

test('an ordinary change after the put outlasts the delete alone', (t) => {
  const { a, b } = pair([create])
  play(a, [remove])
  play(b, [rewrite, recreate])
  exchange(a, b)
  t.deepEqual(a.json, NEW)
})

test('the put is removed when an update brings the news of the delete', (t) => {
  const { a, b } = pair([create])
  play(a, [remove, recreate])
  play(b, [rewrite])
  b.write([{ change: { update: { from: {}, to: { n: 1 }, seen: a.read.seen } } }], { isInformed: false })
  exchange(a, b)
  t.deepEqual(a.json, { ...NEW, n: 1 })
})

test('a series of such puts and changes does not grow', (t) => {
  const { a } = pair([create, rewrite])
  const { length } = a.versions[0]!.value
  for (let round = 0; round < 100; round++) play(a, [recreate, rewrite])
  t.is(a.versions[0]!.value.length, length)
})

test('a rewrite of an array after the put keeps a removal since its read', (t) => {
  const { a } = pair([create, (one) => one.putUpdate({ list: [1, 2, 3] })])
  const { seen } = a.read
  a.change({ remove: { list: [2] } })
  a.change({ update: { from: { list: [1, 2, 3] }, to: { list: [3, 2, 1] }, seen } })
  t.deepEqual(a.json, { list: [3, 1] })
})

test('a sloppy read proves a delete only if it shows one that has seen the document', (t) => {
  const { a } = pair([create])
  const put = { ...a.read, wallMs: 1 } as never
  const codeAfter = (visible: Uint8Array | undefined, isSloppy: boolean) =>
    Object(conditionalContent(put, visible, isSloppy)).code
  play(a, [remove])
  t.is(codeAfter(undefined, true), 'QUORUM_UNMET')
  t.is(codeAfter(undefined, false), 'DOCUMENT_CHANGED')
  t.is(codeAfter(a.object, true), 'DOCUMENT_CHANGED')
})

test('a replica that is behind proves no delete if the majority cannot be read', (t) => {
  const { a, b } = pair([create])
  play(a, [recreate])
  const outcomeOf = (object: Uint8Array | undefined, ofMajority: object) => {
    const keys = {
      get: ({ r }, done) => done((r === 'one' ? { status: 'ok', object } : ofMajority) as never),
      write: (_, done) => done({ status: 'ok' } as never),
    } satisfies Parameters<typeof putUpdate>[0]
    const put = { w: 'one', context: a.read.context, update: a.read, wallMs: 1, value: Buffer.from('text') }
    let outcome: unknown
    putUpdate(keys, { ...put, attributes: a.versions[0]!.attributes } as never, (one) => {
      outcome = one
    })
    return outcome
  }
  for (const code of ['TIMEOUT', 'QUORUM_UNMET']) {
    t.like(outcomeOf(undefined, { status: 'error', code }), { code, begun: false })
    t.like(outcomeOf(b.object, { status: 'error', code }), { status: 'ok' })
  }
  t.like(outcomeOf(undefined, { status: 'ok' }), { code: 'DOCUMENT_CHANGED' })
})
