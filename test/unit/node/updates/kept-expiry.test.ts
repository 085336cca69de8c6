/** The writes that keep an expiry and that no client asks for, and the expiry of a failed update. */
import test from 'ava'
import { latestExpiryMs } from '../../../../src/server/values.js'
import { IN_DOUBT, KINDS, said, world } from './world.js'

const [MINUTE_MS, HOUR_MS, DAY_MS] = [60_000, 3_600_000, 86_400_000]

/** A key that lives for an hour. */
function expiring(kind: (typeof KINDS)[number]) {
  const it = world(kind)
  it.update(it.a, { n: 0 }, { w: 'all', ttlMs: HOUR_MS })
  /** In whole minutes from now. */
  const life = () => {
    const minutes = ((latestExpiryMs(it.get(it.b, 'all').object!) ?? Infinity) - it.b.timeMs()) / MINUTE_MS
    return Math.ceil(minutes) * MINUTE_MS
  }
  return { ...it, life }
}

for (const kind of KINDS) {
  for (const ttlMs of [10 * MINUTE_MS, DAY_MS])
    test(`the repeat of an update of a ${kind} key keeps a concurrent expiry in ${ttlMs} ms`, (t) => {
      const { cluster, a, b, c, get, update, heal, life } = expiring(kind)
      const read = get(b, 'all')
      t.is(update(b, { n: 1 }, { name: 'once~', read, ttlMs: HOUR_MS, w: 'all' }), 'ok')
      cluster.cut([a], [b, c])
      cluster.wait(5_000)
      t.is(update(a, { n: 2 }, { ttlMs, w: 1 }), 'ok')
      const before = get(b, 2).object
      t.is(update(b, { n: 1 }, { name: 'once~', read, ttlMs: HOUR_MS, isRepeat: true }), 'ok')
      t.notDeepEqual(get(b, 2).object, before)
      heal()
      t.is(life(), ttlMs)
    })

  test(`the repeat of an update of a ${kind} key keeps a touch that its round has not read`, (t) => {
    const { cluster, a, b, c, get, put, update, heal, life } = expiring(kind)
    const read = get(b, 'all')
    update(b, { n: 1 }, { name: 'once~', read, ttlMs: HOUR_MS, w: 'all' })
    cluster.filter(({ type }, from) => type === 'replicaWrite' && from === a)
    t.is(said(put(a, 0, { kind: 'touch', value: Buffer.of(), expiryMs: a.timeMs() + DAY_MS, w: 1 })), 'ok')
    cluster.cut([a], [b, c])
    cluster.wait(5_000)
    cluster.filter()
    t.is(update(b, { n: 1 }, { name: 'once~', read, ttlMs: HOUR_MS, isRepeat: true }), 'ok')
    heal()
    t.is(life(), DAY_MS)
  })
}

test('a purge of hidden values keeps a concurrent shorter expiry', (t) => {
  const { cluster, a, b, c, get, change, heal, life } = expiring('document')
  const split = () => {
    cluster.cut([a], [b, c])
    cluster.wait(5_000)
  }
  split()
  for (const host of [a, b]) change(host, { set: { note: host.name } }, { w: 1 })
  heal()
  change(b, { increment: { n: 1 } }, { w: 'all' })
  split()
  change(a, { increment: { n: 1 } }, { w: 1, expiryMs: a.timeMs() + 10 * MINUTE_MS })
  const before = get(b, 2).object
  t.is(said(change(b, {}, { purges: true, mustExist: true })), 'ok')
  t.notDeepEqual(get(b, 2).object, before)
  heal()
  t.is(life(), 10 * MINUTE_MS)
})

for (const ttlMs of [10 * MINUTE_MS, DAY_MS])
  test(`a failed update loses its expiry in ${ttlMs} ms, though a change has built on it`, (t) => {
    const { a, b, change, update, failAtA, heal, life } = expiring('document')
    t.is(failAtA({ n: 1 }, { ttlMs }), IN_DOUBT)
    t.is(said(change(a, { set: { note: 'late' } }, { w: 1 })), 'ok')
    t.is(update(b, { n: 5 }), 'ok')
    t.deepEqual(heal(), [{ n: 5, note: 'late' }])
    t.is(life(), HOUR_MS)
    change(b, { increment: { n: 1 } })
    t.is(life(), HOUR_MS)
  })
