/** Updates that name the life and the digest of their read, and versions from an earlier life. */
import { createHash } from 'node:crypto'
import test from 'ava'
import { md5Hex } from '../../../../src/common/encoding/md5.js'
import { limits } from '../../../../src/common/limits.js'
import { unusedEntries, withoutExpired } from '../../../../src/kernel/index.js'
import type { JsonObject } from '../../../../src/protocol/documents/change.js'
import { type Asked, DocumentReplica, exchange, START_MS } from '../../../support/model/document-replica.js'

const [ANNA, BEN] = [{ name: 'Anna' }, { name: 'Ben' }]
const CARD = { card: 'of Anna' }
const GONE = { code: 'DOCUMENT_CHANGED' } as const
const CUT_OFF = { isInformed: false }

const WRITES = Object.entries<(one: DocumentReplica, json: JsonObject) => unknown>({
  put: (one, json) => one.put(JSON.stringify(json)),
  set: (one, json) => one.change({ replaceAll: json }),
  change: (one, json) => one.change({ set: json }),
})

const expire = (one: DocumentReplica) => one.write([{ change: {}, expiryMs: one.nowMs + 1 }])

const ENDS = Object.entries<(one: DocumentReplica) => unknown>({
  delete: (one) => one.delete(),
  'put and delete': (one) => [one.put('{}'), one.delete()],
  'put of a text and delete': (one) => [one.put('text'), one.delete()],
  expiry: expire,
  'expiry and removal': (one) => [expire(one), one.merge(withoutExpired(one.object, one.nowMs, false))],
  'tombstone GC': (one) =>
    Object.assign(one, { row: new Uint8Array(0), nowMs: one.nowMs + limits.gcAfterMs }),
})

function md5(text: string): string {
  return createHash('md5').update(text).digest('hex')
}

/** The update of a client that reads now. */
function updateOf(one: DocumentReplica, fields: JsonObject, reruns = false): Asked {
  const from = one.json as JsonObject
  const read = { seen: one.shown[0]!.seen, ...(reruns && { digest: md5(one.texts[0]!) }) }
  return { change: { update: { from, to: { ...from, ...fields }, ...read } }, readContext: one.read.context }
}

function holding(json: JsonObject): [DocumentReplica, DocumentReplica] {
  const [a, b] = [new DocumentReplica('a'), new DocumentReplica('b')]
  a.change({ replaceAll: json })
  exchange(a, b)
  return [a, b]
}

test('an update is refused in every later life, however both began', (t) => {
  for (const [first, begin] of WRITES)
    for (const [ending, end] of ENDS)
      for (const [next, again] of [...WRITES, ['nothing', () => {}] as const]) {
        const one = new DocumentReplica('a')
        for (const life of [1, 2]) {
          const story = `life ${life}: ${first}, ${ending}, ${next}`
          begin(one, ANNA)
          const [update, read] = [updateOf(one, CARD), one.read]
          end(one)
          again(one, BEN)
          t.like([...one.write([update]), one.putUpdate(CARD, read)], [GONE, GONE], story)
          t.deepEqual(one.json, next === 'nothing' ? undefined : BEN, story)
        }
      }
})

test('no write ends a life, nor does the end of the one before', (t) => {
  for (const [ending, end] of ENDS)
    for (const [first, begin] of WRITES)
      for (const [next, write] of WRITES) {
        const [one] = holding(BEN)
        end(one)
        begin(one, ANNA)
        const update = updateOf(one, CARD)
        write(one, { name: 'Anne' })
        one.write([update])
        t.deepEqual(one.json, { name: 'Anne', ...CARD }, `${ending}, ${first}, ${next}`)
      }
})

test('version-vector pruning keeps lives apart', (t) => {
  for (const [ending, end] of ENDS)
    for (const [first, begin] of WRITES)
      for (const [next, again] of WRITES) {
        const [one, story] = [new DocumentReplica('a'), `${first}, ${ending}, ${next}`]
        begin(one, ANNA)
        const [late, read] = [updateOf(one, CARD), one.read]
        end(one)
        again(one, BEN)
        const timely = updateOf(one, { age: 7 })
        one.prune()
        t.is(unusedEntries(one.object), 0, story)
        t.like([...one.write([late]), one.putUpdate(CARD, read)], [GONE, GONE], story)
        one.write([timely])
        t.deepEqual(one.json, { ...BEN, age: 7 }, story)
      }
})

test('a second delete of the old document does not end the new one', (t) => {
  const [a, b] = holding(BEN)
  a.delete()
  a.change({ set: ANNA })
  const update = updateOf(a, CARD)
  b.nowMs += 1_000
  b.delete()
  exchange(a, b)
  t.deepEqual(a.write([update]), [undefined])
})

test('an update is to be retried where the life that it read has not arrived', (t) => {
  const [a, b] = holding(BEN)
  const unmet = [{ code: 'QUORUM_UNMET' }]
  t.like(new DocumentReplica('c').write([updateOf(a, CARD)]), unmet)
  a.delete()
  a.put(JSON.stringify(ANNA))
  t.like(b.write([updateOf(a, CARD)], CUT_OFF), unmet)
})

test('a zone that has not heard of a key does not take it for collected', (t) => {
  const update = updateOf(holding(BEN)[0], CARD)
  const far = new DocumentReplica('c')
  far.nowMs += 2 * limits.gcAfterMs
  t.like(far.write([update]), [GONE])
  t.deepEqual(far.write([update], { ...CUT_OFF, hasOwnWrites: true }), [undefined])
})

test('a change builds on a put, and not on a later version that has lost to a delete', (t) => {
  const [a, b] = holding(ANNA)
  a.delete()
  const c = new DocumentReplica('c')
  c.put(JSON.stringify(BEN))
  b.nowMs += 1_000
  b.write([{ change: { set: { seenAt: 1 } }, mustExist: true }], CUT_OFF)
  exchange(a, b, c)
  t.deepEqual(a.json, BEN)
  a.change({ set: CARD })
  t.deepEqual(a.json, { ...BEN, ...CARD })
})

test('a digest is compared with the JSON, also within one write', (t) => {
  const [one] = holding({ n: 5 })
  const [first, second] = [updateOf(one, { n: 6 }, true), updateOf(one, { n: 7 }, true)]
  one.change({ set: { n: 0 } })
  one.change({ increment: { n: 5 } })
  t.deepEqual(
    one.write([first, second]).map((refusal) => refusal?.code),
    [undefined, 'STALE_READ'],
  )
  t.deepEqual(one.json, { n: 6 })
})

test('md5Hex agrees with node:crypto at every length around a block', (t) => {
  for (let text = ''; text.length < 140; text += text.length % 50 ? 'x' : 'ü')
    t.is(md5Hex(Buffer.from(text)), md5(text))
})

test('a change that has missed a delete brings back neither that document nor an expired one', (t) => {
  for (const mustExist of [true, false])
    for (const changedMs of [10, 5_000]) {
      const [a, b] = holding(ANNA)
      b.nowMs += changedMs
      b.write([{ change: { set: { seenAt: 1 } }, mustExist }], CUT_OFF)
      a.delete()
      a.write([{ change: { replaceAll: BEN }, expiryMs: START_MS + 2_000 }])
      exchange(a, b)
      a.nowMs += 10_000
      const left = mustExist ? undefined : { seenAt: 1 }
      t.deepEqual(a.json, left)
      a.change({ set: CARD })
      t.deepEqual(a.json, { ...left, ...CARD })
    }
})

test('an append or a removal touches only its own elements after the list was replaced', (t) => {
  for (const [made, since, left] of [
    [[], ['new', 'old'], ['new']],
    [[], ['new', 'newer'], ['new', 'newer']],
    [[], null, null],
    [['old', 'b', 'a'], null, ['b', 'a']],
    [['old', 'b'], { text: 1 }, ['b']],
  ] as const) {
    const [one] = holding({ list: ['old'] })
    const update = updateOf(one, { list: made })
    one.change({ replace: { list: since } })
    one.write([update])
    t.deepEqual(one.json, { list: left })
  }
})

test('an update that names its life is judged by that alone, however old or expired its read seems', (t) => {
  for (const [name, write] of WRITES)
    for (const [next, again] of WRITES) {
      const one = new DocumentReplica('a')
      one.put(JSON.stringify(BEN))
      one.delete()
      write(one, ANNA)
      const { change, readContext } = updateOf(one, CARD)
      one.nowMs += 2 * limits.gcAfterMs
      one.put('{}')
      again(one, BEN)
      const update = { ...change.update!, expiresAt: new Date(START_MS).toISOString() }
      t.deepEqual(one.write([{ change: { update }, readContext }]), [undefined], `${name}, ${next}`)
      t.like(one.json, CARD, `${name}, ${next}`)
    }
})

test('a replaceAll resets the expiry, also if it shares its write with that of an update', (t) => {
  const one = new DocumentReplica('a')
  one.write([{ change: { replaceAll: ANNA }, expiryMs: START_MS + 500 }])
  const update = { from: {}, to: {}, digest: md5(one.texts[0]!) }
  const refusals = one.write([{ change: { replaceAll: CARD, update } }, { change: { replaceAll: BEN } }])
  t.deepEqual([refusals, one.json, one.shown[0]!.expiryMs], [[undefined, undefined], BEN, undefined])
})
