/** What the repeat of an exact update finds out, and what a late attempt may not do. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import type { Failure, Written } from '../../../../src/node/1-base/api/requests.js'
import { versionsOf } from '../../../../src/server/values.js'
import { SPEAKS } from '../../../../src/wire/versions.js'
import { NO_ATTRIBUTES } from '../../../support/scripted/scripted-cluster.js'
import { IN_DOUBT, KEY, KINDS, STALE, said, world } from './world.js'

const TOO_LATE = 'REPEAT_TOO_LATE, written: maybe'
const REUSED = 'OPERATION_REUSED, written: no'

test('a repeat resolves after other updates have built on its first attempt, until the key has forgotten it', (t) => {
  for (const kind of KINDS) {
    const { a, b, get, update, values } = world(kind)
    const once = { name: 'once~', read: get(a, 'all') }
    t.is(update(a, { n: 1 }, once), 'ok')
    for (let n = 2; n <= limits.atomicNames; n++) update(a, { n }, { name: `${n}~` })
    t.is(update(b, { n: 1 }, { ...once, isRepeat: true }), 'ok', kind)
    t.deepEqual(values(get(b, 'all').object), [{ n: limits.atomicNames }])
    update(b, { n: 0 }, { read: get(b, 'all') })
    t.is(update(b, { n: 1 }, { ...once, isRepeat: true }), kind === 'plain' ? STALE : 'ok')
    t.deepEqual(values(get(b, 'all').object), [{ n: 0 }])
  }
})

test('a first attempt that only one owner has stored stays void once its repeat was told so', (t) => {
  for (const kind of KINDS) {
    const { cluster, a, b, c, get, put, change, update, failAtA, heal } = world(kind)
    const once = { name: 'once~', read: get(a, 'all') }
    t.is(failAtA({ n: 7 }, once), IN_DOUBT)
    // No ballot passes over the attempt.
    if (kind === 'plain') put(b, { n: 0, note: 1 }, { context: versionsOf(once.read.object).context })
    else change(b, { set: { note: 1 } })
    for (const host of [b, c]) {
      cluster.wait(100)
      t.is(update(host, { n: 7 }, { ...once, isRepeat: true }), 'none counted', kind)
    }
    t.deepEqual(heal(), [{ n: 0, note: 1 }], kind)
  }
})

test('a repeat does not know its fate if a put has replaced later updates', (t) => {
  const { a, get, put, update } = world('plain')
  const once = { name: 'once~', read: get(a, 'all') }
  update(a, { n: 1 }, once)
  put(a, { n: 5 }, { kind: 'replace' })
  t.is(update(a, { n: 1 }, { ...once, isRepeat: true }), STALE)
  update(a, { n: 6 })
  t.is(update(a, { n: 1 }, { ...once, isRepeat: true }), STALE)
})

test('a repeat does not know its fate if its document has expired since', (t) => {
  const { cluster, a, get, update, values } = world('document', 3, null)
  const once = { name: 'once~', read: get(a, 'all'), ttlMs: 100 }
  t.is(update(a, { owner: 'ann' }, once), 'ok')
  cluster.wait(120)
  t.is(update(a, { owner: 'ann' }, { ...once, isRepeat: true }), TOO_LATE)
  t.is(update(a, { owner: 'bob' }), 'ok')
  t.is(update(a, { owner: 'ann' }, { ...once, isRepeat: true }), TOO_LATE)
  t.deepEqual(values(get(a, 'all').object), [{ owner: 'bob' }])
})

test('a late attempt does not count once the document is back at what it read', (t) => {
  const { cluster, a, b, get, change, update, values } = world(
    'document',
    3,
    { n: 0 },
    { documentOperations: 4 },
  )
  const [counted, refused] = ['counted~', 'refused~'].map((name) => ({ name, read: get(a, 'all') }))
  t.is(update(b, { n: 1 }, { ...counted, isRepeat: true }), 'ok')
  t.is(update(b, { n: 2 }, { ...refused, isRepeat: true }), 'none counted')
  for (let at = 0; at < 40; at++) change(a, { set: { n: 0 } }, { operation: Buffer.from(`${at}~`) })
  cluster.wait(1_000)
  for (const how of [counted, refused]) {
    t.is(update(a, { n: 1 }, how), TOO_LATE)
    t.not(update(a, { n: 1 }, { ...how, isRepeat: true }), 'ok')
  }
  t.deepEqual(values(get(a, 'all').object), [{ n: 0 }])
})

test('a late attempt does not create a document again that has expired', (t) => {
  const { cluster, a, b, get, update, values } = world('document', 3, null)
  const once = { name: 'once~', read: get(a, 'all'), ttlMs: 1_000 }
  t.is(update(b, { owner: 'ann' }, { ...once, isRepeat: true }), 'ok')
  cluster.wait(2_000)
  t.is(update(a, { owner: 'ann' }, once), TOO_LATE)
  t.deepEqual(values(get(a, 'all').object), [])
})

test('a chosen name counts for one run, and outlasts other updates and a blind write', (t) => {
  for (const kind of KINDS) {
    const { cluster, a, b, others, get, put, update, values } = world(kind, 5)
    const first = { name: 'event', run: 'first', read: get(a, 'all') }
    t.is(update(others[0]!, { n: 1 }, first), 'ok')
    t.is(update(others[1]!, { n: 2 }, { name: 'event', run: 'second', read: get(b, 'all') }), REUSED, kind)
    put(a, { n: 5 }, { kind: 'replace' })
    cluster.wait(1_000)
    t.is(said(put(a, { n: 7 }, { kind: 'replace', operation: Buffer.from('event') })), REUSED)
    t.is(update(b, { n: 6 }, { name: 'event', run: 'third' }), REUSED)
    t.is(update(others[0]!, { n: 1 }, { ...first, isRepeat: true }), 'ok')
    t.deepEqual(values(get(a, 'all').object), [{ n: 5 }])
  }
})

test('a chosen name counts if its update has failed and stays, and is free if that was passed over', (t) => {
  for (const kind of KINDS)
    for (const isPassedOver of [false, true]) {
      const { b, get, update, values, failAtA, heal } = world(kind)
      t.is(failAtA({ n: 7 }, { name: 'event', run: 'first' }), IN_DOUBT)
      if (isPassedOver) update(b, { n: 1 })
      heal()
      const again = update(b, { n: 8 }, { name: 'event', run: 'second', read: get(b, 'all') })
      t.is(again, isPassedOver ? 'ok' : REUSED, kind)
      t.deepEqual(values(get(b, 'all').object), [{ n: isPassedOver ? 8 : 7 }])
    }
})

test('an update with the name of a change is skipped, and the next one counts', (t) => {
  const { a, get, change, update, values } = world('document')
  change(a, { set: { n: 1 } }, { operation: Buffer.from('event') })
  t.is(update(a, { n: 2 }, { name: 'event' }), 'ok')
  t.deepEqual(values(get(a, 'all').object), [{ n: 1 }])
  t.is(update(a, { n: 3 }), 'ok')
})

test('a plain key takes no chosen name for an update beside a member that would not keep it', (t) => {
  const speaks = { ...SPEAKS, wire: { min: 20, max: 20 } }
  const { a, update } = world('plain', 3, { n: 0 }, { speaks })
  t.is(update(a, { n: 1 }, { name: 'event' }), 'BAD_PARAM, written: no')
  t.is(update(a, { n: 1 }, { name: 'made-up~' }), 'ok')
})

test('rivals on a plain key share their rounds, and one of them wins', (t) => {
  const { cluster, a, get } = world('plain')
  const { context } = versionsOf(get(a, 'all').object)
  const outcomes: (Written | Failure)[] = []
  const ballots = new Set<number>()
  cluster.filter((message) => {
    if (message.type === 'replicaRead' && message.ballot) ballots.add(message.ballot)
    return false
  })
  a.process!.enter('request', () => {
    for (let n = 1; n <= 40; n++) {
      const put = {
        kind: 'put',
        value: Buffer.from(`${n}`),
        attributes: NO_ATTRIBUTES,
        preferred: '',
      } as const
      const how = {
        wallMs: a.timeMs(),
        returnObject: false,
        operation: Buffer.from(`${n}~`),
        ifUnchanged: true,
      }
      const deadlineMs = a.clock.monotonicMs() + 2_000
      a.node!.write({ ...KEY, ...put, ...how, context, deadlineMs }, (outcome) => outcomes.push(outcome))
    }
  })
  cluster.wait(2_000)
  t.deepEqual(outcomes.map(said).sort(), [...Array(39).fill(STALE), 'ok'])
  t.true(ballots.size <= 4, `${ballots.size} rounds`)
})

test('the context of a change covers the document only if that change has created it', (t) => {
  const { a, get, put, change, values } = world('document', 3, null)
  const created = change(a, { set: { name: 'Ada' } }) as Written
  t.deepEqual(created.context, versionsOf(get(a, 'all').object).context)
  change(a, { increment: { paid: 50 } })
  const { context } = change(a, { set: { city: 'Bonn' } }) as Written
  put(a, { name: 'Ada', city: 'Bonn' }, { context })
  t.true(values(get(a, 'all').object).some(({ paid }) => paid === 50))
})

test('a late step of a clear spares a document whose predecessor had expired before the clear', (t) => {
  for (const wasPut of [false, true]) {
    const { cluster, a, get, put, change, values } = world('document', 3, null)
    const expiry = { expiryMs: a.timeMs() + 100 }
    if (wasPut) put(a, { price: 'old' }, expiry)
    else change(a, { replaceAll: { price: 'old' } }, expiry)
    cluster.wait(1_000)
    const writtenUpToMs = a.timeMs()
    cluster.wait(1_000)
    change(a, { replaceAll: { price: 'new' } })
    t.is(said(put(a, '', { kind: 'delete', value: NO_ATTRIBUTES, writtenUpToMs })), TOO_LATE)
    t.deepEqual(values(get(a, 'all').object), [{ price: 'new' }])
  }
})

test('the repeat of a stale replaceAll leaves the fields of a put', (t) => {
  const { cluster, a, get, put, change, values } = world('document', 3, null)
  put(a, { name: 'Ada' })
  change(a, { set: { n: 1 } }, { operation: Buffer.from('other~') })
  cluster.wait(1_000)
  const stale = { replaceAll: { name: 'Eve' }, update: { from: {}, to: {}, digest: '0'.repeat(32) } }
  t.is(said(change(a, stale, { operation: Buffer.from('mine~'), ageMs: 100 })), 'none counted')
  t.deepEqual(values(get(a, 'all').object), [{ name: 'Ada', n: 1 }])
})

test('the repeat of a create is refused once a tombstone of its value could have been collected', (t) => {
  for (const kind of KINDS) {
    const { a, get, update, values } = world(kind, 3, null)
    const once = { name: 'once~', read: get(a, 'all'), isRepeat: true, ageMs: limits.gcAfterMs }
    t.is(update(a, { n: 1 }, once), TOO_LATE, kind)
    t.is(update(a, { n: 2 }), 'ok')
    t.is(update(a, { n: 1 }, once), TOO_LATE, kind)
    t.deepEqual(values(get(a, 'all').object), [{ n: 2 }])
  }
})

test('a repeat does not know its fate once pruning could have removed its ballot', (t) => {
  const { a, get, update } = world('plain')
  const once = { name: 'once~', read: get(a, 'all'), isRepeat: true }
  update(a, { n: 2 })
  t.is(update(a, { n: 1 }, { ...once, ageMs: limits.pruneAfterMs }), STALE)
  t.is(update(a, { n: 1 }, { ...once, ageMs: limits.pruneAfterMs - 1 }), 'none counted')
})

test('the context of a repeat does not tell whether it has guessed a later value', (t) => {
  const { a, get, put, update } = world('plain')
  const { context } = versionsOf(get(a, 'all').object)
  const once = { context, ifUnchanged: true, operation: Buffer.from('once~') }
  put(a, { n: 1 }, once)
  update(a, { n: 2 })
  for (const n of [2, 3])
    t.deepEqual([...(put(a, { n }, { ...once, ageMs: 1 }) as Written).context], [...context])
})
