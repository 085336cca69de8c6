/** Exact updates in scripted failovers: what a failed one may leave behind, and what it may not. */
import test from 'ava'
import { joinObjects } from '../../../../src/kernel/index.js'
import { versionsOf } from '../../../../src/server/values.js'
import { SPEAKS } from '../../../../src/wire/versions.js'
import { NO_ATTRIBUTES } from '../../../support/scripted/scripted-cluster.js'
import { IN_DOUBT, KEY, KINDS, STALE, said, world } from './world.js'

test('an update is refused unwritten without a majority of the owners, though fallbacks take a put', (t) => {
  for (const kind of KINDS) {
    const { cluster, a, b, c, others, update, put } = world(kind, 5)
    cluster.kill([b, c])
    cluster.wait(5_000)
    for (const host of [a, others[0]!]) t.is(update(host, { n: 1 }), 'QUORUM_UNMET, written: no', kind)
    t.is(update(a, { n: 1 }, { w: 1 }), 'ok', kind)
    t.is(said(put(a, 1)), 'ok')
  }
})

test('a failed update leaves nothing beside one that has passed it over', (t) => {
  for (const kind of KINDS)
    for (const first of [{ n: 0, list: [1, 2] }, null]) {
      const { b, update, failAtA, heal } = world(kind, 3, first)
      t.is(failAtA({ n: 7, list: [2, 1], extra: true }), IN_DOUBT)
      t.is(update(b, { n: 1, list: [2] }), 'ok')
      t.deepEqual(heal(), [{ n: 1, list: [2] }], kind)
    }
})

test('a change that has built on a failed update stays, and nothing of that update', (t) => {
  const first = { seats: 1, owner: 'ann', box: { x: 1, y: 1 }, todo: { card: 1 }, tags: ['a', 'b'] }
  const { a, b, change, update, failAtA, heal } = world('document', 3, first)
  const failed = { seats: 2, owner: 'bob', box: 'flat', todo: {}, done: { card: 1 }, tags: ['c'] }
  t.is(failAtA(failed), IN_DOUBT)
  t.is(said(change(a, { set: { note: 'late' } }, { w: 1 })), 'ok')
  t.is(update(b, { seats: 5, box: { x: 2, y: 2 }, todo: { card: 1 }, tags: ['b', 'a'] }), 'ok')
  t.deepEqual(heal(), [{ seats: 5, box: { x: 2, y: 2 }, todo: { card: 1 }, tags: ['b', 'a'], note: 'late' }])
})

test('the repeat of an update that was passed over does not resolve, though a change has kept its name', (t) => {
  const { a, b, get, change, update, failAtA, heal } = world('document')
  const read = get(a, 1)
  t.is(failAtA({ n: 7 }, { name: 'once~' }), IN_DOUBT)
  change(a, { set: { note: 'late' } }, { w: 1 })
  t.is(update(b, { n: 1 }), 'ok')
  heal()
  t.is(update(a, { n: 7 }, { name: 'once~', isRepeat: true, read }), 'none counted')
})

test('an update hides no change that it has not seen, though it is later', (t) => {
  const { cluster, a, b, c, change, update, heal } = world('document')
  cluster.cut([a], [b, c])
  cluster.wait(5_000)
  t.is(said(change(a, { set: { n: 'changed' } }, { w: 1 })), 'ok')
  cluster.wait(1_000)
  t.is(update(b, { n: 'updated', other: 1 }), 'ok')
  t.deepEqual(heal(), [{ n: 'changed', other: 1 }])
})

test('a put that only a failed update has read outlasts that update', (t) => {
  const { cluster, a, b, c, put, get, update, heal } = world('plain')
  cluster.filter(({ type }, from) => type === 'replicaWrite' && from === a)
  t.is(said(put(a, { lonely: true }, { w: 1 })), 'ok')
  const read = get(a, 1)
  t.not(update(a, { n: 0, lonely: true }, { read, isRepeat: true, withinMs: 500 }), 'ok')
  cluster.cut([a], [b, c])
  cluster.wait(5_000)
  cluster.filter()
  t.is(update(b, { n: 1 }), 'ok')
  t.deepEqual(heal().flatMap(Object.entries).sort(), [
    ['lonely', true],
    ['n', 1],
  ])
})

test('a restarted owner counts no ballot below one that it had promised', (t) => {
  for (const kind of KINDS) {
    const { cluster, a, b, c, get, update, failAtA, heal } = world(kind)
    cluster.cut([c], [a, b])
    cluster.wait(5_000)
    // Stale updates take ballots that `c` does not hear of.
    const old = get(a, 1)
    update(a, { n: 1 }, { isRepeat: true })
    for (let count = 0; count < 5; count++) t.is(update(a, { n: 9 }, { read: old, isRepeat: true }), STALE)
    t.is(failAtA({ n: 7 }), IN_DOUBT)
    cluster.kill([b])
    cluster.start([b])
    cluster.cut([c], [b], false)
    cluster.wait(10_000)
    t.is(update(c, { n: 2 }, { read: get(c, 'quorum'), isRepeat: true }), 'ok')
    t.deepEqual(heal(), [{ n: 2 }], kind)
  }
})

test('a repeat that finds its first attempt resolves, and no ballot between the two undoes it', (t) => {
  for (const kind of KINDS) {
    const { cluster, a, b, c, get, update, values, failAtA } = world(kind)
    const read = get(a, 1)
    t.is(failAtA({ n: 1 }, { name: 'once~' }), IN_DOUBT)
    cluster.filter(({ type }, from) => type === 'replicaWrite' && from === b)
    t.is(update(b, { n: 7 }, { isRepeat: true, withinMs: 500 }), IN_DOUBT)
    cluster.cut([b], [c])
    cluster.cut([a], [c], false)
    cluster.wait(15_000)
    cluster.filter()
    t.is(update(a, { n: 1 }, { name: 'once~', isRepeat: true, read }), 'ok')
    cluster.cut([b], [a, c], false)
    cluster.wait(15_000)
    t.deepEqual(values(get(b, 'all').object), [{ n: 1 }], kind)
  }
})

test('a repeat resolves if its first attempt arrives between its read and its write', (t) => {
  for (const kind of KINDS) {
    const { cluster, a, b, get, update, values } = world(kind)
    const how = { name: 'once~', read: get(a, 1) }
    const [writes, reads]: [(() => void)[], (() => void)[]] = [[], []]
    cluster.filter(({ type }, _, to, send) => type === 'replicaWrite' && (to !== b || writes.push(send) > 0))
    t.is(update(a, { n: 1 }, { ...how, isRepeat: true, withinMs: 200 }), IN_DOUBT)
    cluster.filter(({ type }, _, to, send) => type === 'replicaRead' && (to === a || reads.push(send) > 0))
    cluster.timeline.after(10, 'first attempt', () => writes.forEach((send) => void send()))
    cluster.timeline.after(50, 'read', () => {
      cluster.filter()
      for (const send of reads) send()
    })
    t.is(update(b, { n: 1 }, { ...how, isRepeat: true }), 'ok', kind)
    t.deepEqual(values(get(b, 'all').object), [{ n: 1 }])
  }
})

test('a late first attempt leaves the version of its retry, through any node', (t) => {
  const { cluster, a, b, c, get, update } = world('plain', 5)
  const read = get(a, 'all')
  t.is(update(a, { n: 1 }, { name: 'once~', read, isRepeat: true }), 'ok')
  const { object } = get(a, 'all')
  for (const host of cluster.hosts)
    t.is(update(host, { n: 1 }, { name: 'once~', read }), 'REPEAT_TOO_LATE, written: maybe')
  t.is(update(a, { n: 2 }, { name: 'once~', read, isRepeat: true }), 'OPERATION_REUSED, written: no')
  t.deepEqual(get(a, 'all').object, object)
  const outsider = cluster.hosts.find((host) => ![a, b, c].includes(host))!
  t.is(update(outsider, { n: 1 }, { name: 'once~', read, isRepeat: true }), 'ok')
})

test('a repeat is refused if a put is beside its first attempt', (t) => {
  const { a, get, put, update } = world('plain')
  const read = get(a, 'all')
  t.is(update(a, { n: 1 }, { name: 'once~', read }), 'ok')
  put(a, { other: true })
  t.is(update(a, { n: 1 }, { name: 'once~', read, isRepeat: true }), STALE)
})

test('an update without a name goes on under a higher ballot if its write is outbid, and counts once', (t) => {
  for (const kind of KINDS) {
    const { cluster, a, b, get, update, values } = world(kind)
    const held: (() => void)[] = []
    const [read, stale] = [get(a, 1), get(b, 1)]
    t.is(update(a, { n: 1 }, { read }), 'ok')
    const next = get(a, 'all')
    let isHolding = true
    cluster.filter(
      ({ type }, from, _, send) => type === 'replicaWrite' && from === a && isHolding && held.push(send) > 0,
    )
    cluster.timeline.after(100, 'rival', () => {
      const fields = {
        kind: 'put',
        value: Buffer.from('0'),
        attributes: NO_ATTRIBUTES,
        preferred: '',
      } as const
      const rival = { ...KEY, ...fields, wallMs: 1, returnObject: false, operation: undefined, ageMs: 1 }
      const { context } = versionsOf(stale.object)
      const deadlineMs = b.clock.monotonicMs() + 100
      b.process!.enter('request', () =>
        b.node!.write({ ...rival, context, ifUnchanged: true, deadlineMs }, () => {}),
      )
    })
    cluster.timeline.after(200, 'release', () => {
      isHolding = false
      for (const send of held) send()
    })
    t.is(update(a, { n: 2 }, { read: next, isRepeat: true }), 'ok', kind)
    t.deepEqual(values(get(b, 'all').object), [{ n: 2 }])
  }
})

test('an update of a key that was deleted since its read is stale, also if it had found none', (t) => {
  const { cluster, a, get, update } = world('plain', 3, null)
  const missing = get(a, 'all')
  t.is(update(a, { n: 1 }, { read: missing }), 'ok')
  const read = get(a, 'all')
  cluster.write(a, 'delete', 'k')
  t.deepEqual([update(a, { n: 2 }, { read }), update(a, { n: 2 }, { read: missing })], [STALE, STALE])
  t.is(update(a, { n: 3 }, { read: get(a, 'all') }), 'ok')
})

test('an update covers no value that a restore brings from another cluster, or from before a loss', (t) => {
  const { cluster, a, get, update, values } = world('plain')
  const backup = get(a, 'all').object!
  cluster.kill(cluster.hosts)
  for (const { disk } of cluster.hosts) disk.wipe()
  cluster.start(cluster.hosts)
  cluster.settle()
  for (const n of [1, 2]) t.is(update(a, { n }), 'ok')
  t.is(values(joinObjects(get(a, 'all').object!, backup)).length, 2)
})

test('a forwarded repeat carries its age, unless the owner speaks only wire version 20', (t) => {
  const speaks = { ...SPEAKS, wire: { min: 20, max: 20 } }
  const { cluster, a, b, c, others, get, update } = world('plain', 4, { n: 0 }, { speaks })
  const ages: unknown[] = []
  cluster.filter((message) => message.type === 'forwardWrite' && !ages.push(message.ageMs))
  for (const [n, upgraded] of [others, [a, b, c]].entries()) {
    cluster.options = { exchangeEveryMs: 3_600_000 }
    cluster.kill(upgraded)
    cluster.start(upgraded)
    cluster.settle()
    cluster.wait(5_000)
    t.is(update(others[0]!, { n: n + 1 }, { read: get(a, 'all'), isRepeat: true }), 'ok')
  }
  t.deepEqual(ages, [undefined, 1])
})
