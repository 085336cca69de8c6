/** Exact updates in scripted failovers: what a failed one may leave behind, and what it may not. */
import test from 'ava'
import { md5Hex } from '../../../../src/common/encoding/md5.js'
import { writtenOf } from '../../../../src/common/errors.js'
import { limits } from '../../../../src/common/limits.js'
import { joinObjects } from '../../../../src/kernel/index.js'
import type { Failure, Found, QuorumChoice, Written } from '../../../../src/node/1-base/api/requests.js'
import type { NodeOptions } from '../../../../src/node/1-base/options.js'
import type { Change, JsonObject } from '../../../../src/protocol/documents/change.js'
import { versionsOf } from '../../../../src/server/values.js'
import { SPEAKS } from '../../../../src/wire/versions.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { BUCKET, NO_ATTRIBUTES, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const KEY = { bucket: BUCKET, key: Buffer.from('k') }
const KINDS = ['document', 'plain'] as const
type Kind = (typeof KINDS)[number]
type How = { name?: string; isRepeat?: boolean; w?: QuorumChoice; read?: Found; withinMs?: number }

const said = (outcome: Written | Failure) =>
  outcome.status === 'ok' ? 'ok' : `${outcome.code}, written: ${writtenOf(outcome)}`

/** Without anti-entropy, so that a copy stays where a test has left it. */
function world(
  kind: Kind,
  size = 3,
  first: JsonObject | null = { n: 0 },
  options: Partial<NodeOptions> = {},
) {
  const cluster = ScriptedCluster.formed(size, { exchangeEveryMs: 3_600_000, ...options })
  cluster.wait(10_000)
  const timed = (host: SimHost) => ({
    ...KEY,
    wallMs: host.timeMs(),
    returnObject: false,
    operation: undefined,
  })
  const get = (host: SimHost, r: QuorumChoice) =>
    cluster.ask<Found>(host, (node, deadlineMs, done) => node.get({ ...KEY, r, deadlineMs }, done)) as Found
  const change = (host: SimHost, change: Change, more = {}) =>
    cluster.ask<Written>(host, (node, deadlineMs, done) =>
      node.changeDocument(
        { ...timed(host), change, maxValueBytes: limits.valueBytes, deadlineMs, ...more },
        done,
      ),
    )
  const put = (host: SimHost, json: unknown, more = {}) => {
    const value = Buffer.from(JSON.stringify(json))
    const fields = {
      kind: 'put',
      value,
      attributes: NO_ATTRIBUTES,
      context: undefined,
      preferred: '',
    } as const
    return cluster.ask<Written>(host, (node, deadlineMs, done) =>
      node.write({ ...timed(host), ...fields, deadlineMs, ...more }, done),
    )
  }
  const update = (host: SimHost, to: JsonObject, how: How = {}) => {
    const { live, context } = versionsOf((how.read ?? get(host, 1)).object)
    const { name, w, isRepeat, withinMs = 5_000 } = how
    const more = { w, operation: name && Buffer.from(name), deadlineMs: host.clock.monotonicMs() + withinMs }
    if (kind === 'plain')
      return said(put(host, to, { ...more, context, ifUnchanged: true, ageMs: isRepeat ? 1 : undefined }))
    const value = Buffer.from(live[0]?.value ?? '')
    const edit = { from: JSON.parse(`${value}` || '{}'), to, seen: live[0]?.seen, digest: md5Hex(value) }
    return said(
      change(
        host,
        { update: JSON.parse(JSON.stringify(edit)) },
        { ...more, ageMs: isRepeat ? 1 : undefined },
      ),
    )
  }
  if (first !== null) update(cluster.hosts[0]!, first, { w: 'all' })
  const owners = cluster.hosts.filter(({ disk }) => disk.keys().some((key) => key.startsWith('d')))
  const [a, b, c] = (first === null ? cluster.hosts : owners) as [SimHost, SimHost, SimHost]
  const others = cluster.hosts.filter((host) => ![a, b, c].includes(host))
  const values = (object: Uint8Array | undefined) =>
    versionsOf(object).live.map(({ value }) => JSON.parse(`${Buffer.from(value)}`))
  /** Only `a` stores the update, and is then cut off. */
  const failAtA = (to: JsonObject, how: How = {}) => {
    const read = get(a, 1)
    cluster.filter(({ type }, from) => type === 'replicaWrite' && from === a)
    const outcome = update(a, to, { read, isRepeat: true, withinMs: 500, ...how })
    cluster.cut([a], [b, c, ...others])
    cluster.wait(5_000)
    cluster.filter()
    return outcome
  }
  const heal = () => {
    cluster.cut([a], [b, c, ...others], false)
    cluster.wait(15_000)
    return values(get(b, 'all').object)
  }
  return { cluster, a, b, c, others, get, put, change, update, values, failAtA, heal }
}

const IN_DOUBT = 'TIMEOUT, written: maybe'
const STALE = 'STALE_READ, written: no'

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

test('a change that has built on a failed update stays, and the fields of the resolved update too', (t) => {
  const first = { seats: 1, owner: 'ann', box: { x: 1, y: 1 }, todo: { card: 1 }, tags: ['a', 'b'] }
  const { a, b, change, update, failAtA, heal } = world('document', 3, first)
  const failed = { seats: 2, owner: 'bob', box: 'flat', todo: {}, done: { card: 1 }, tags: ['c'] }
  t.is(failAtA(failed), IN_DOUBT)
  t.is(said(change(a, { set: { note: 'late' } }, { w: 1 })), 'ok')
  t.is(update(b, { seats: 5, box: { x: 2, y: 2 }, todo: { card: 1 }, tags: ['b', 'a'] }), 'ok')
  t.deepEqual(heal(), [
    { seats: 5, box: { x: 2, y: 2 }, todo: {}, done: { card: 1 }, tags: ['b', 'a'], note: 'late' },
  ])
})

test('the repeat of an update that was passed over does not resolve, though a change has kept its name', (t) => {
  const { a, b, get, change, update, failAtA, heal } = world('document')
  const read = get(a, 1)
  t.is(failAtA({ n: 7 }, { name: 'once' }), IN_DOUBT)
  change(a, { set: { note: 'late' } }, { w: 1 })
  t.is(update(b, { n: 1 }), 'ok')
  heal()
  t.is(update(a, { n: 7 }, { name: 'once', isRepeat: true, read }), STALE)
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
    t.is(failAtA({ n: 1 }, { name: 'once' }), IN_DOUBT)
    cluster.filter(({ type }, from) => type === 'replicaWrite' && from === b)
    t.is(update(b, { n: 7 }, { isRepeat: true, withinMs: 500 }), IN_DOUBT)
    cluster.cut([b], [c])
    cluster.cut([a], [c], false)
    cluster.wait(15_000)
    cluster.filter()
    t.is(update(a, { n: 1 }, { name: 'once', isRepeat: true, read }), 'ok')
    cluster.cut([b], [a, c], false)
    cluster.wait(15_000)
    t.deepEqual(values(get(b, 'all').object), [{ n: 1 }], kind)
  }
})

test('a repeat resolves if its first attempt arrives between its read and its write', (t) => {
  for (const kind of KINDS) {
    const { cluster, a, b, get, update, values } = world(kind)
    const how = { name: 'once', read: get(a, 1) }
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
  t.is(update(a, { n: 1 }, { name: 'once', read, isRepeat: true }), 'ok')
  const { object } = get(a, 'all')
  for (const host of cluster.hosts)
    t.is(update(host, { n: 1 }, { name: 'once', read }), 'REPEAT_TOO_LATE, written: maybe')
  t.is(update(a, { n: 2 }, { name: 'once', read, isRepeat: true }), 'OPERATION_REUSED, written: no')
  t.deepEqual(get(a, 'all').object, object)
  const outsider = cluster.hosts.find((host) => ![a, b, c].includes(host))!
  t.is(update(outsider, { n: 1 }, { name: 'once', read, isRepeat: true }), 'ok')
})

test('a repeat is refused if a put is beside its first attempt', (t) => {
  const { a, get, put, update } = world('plain')
  const read = get(a, 'all')
  t.is(update(a, { n: 1 }, { name: 'once', read }), 'ok')
  put(a, { other: true })
  t.is(update(a, { n: 1 }, { name: 'once', read, isRepeat: true }), STALE)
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

test('beside a member that knows no ballots, updates work as before and send none', (t) => {
  for (const kind of KINDS) {
    const cluster = { speaks: { ...SPEAKS, wire: { min: 19, max: 19 } } }
    const { cluster: mixed, a, b, c, get, update, values } = world(kind, 3, { n: 0 }, cluster)
    mixed.options = { exchangeEveryMs: 3_600_000 }
    mixed.kill([a, b])
    mixed.start([a, b])
    mixed.settle()
    let ballots = 0
    mixed.filter((message) => {
      const isNew =
        'ballot' in message ||
        (message.type === 'forwardWrite' && message.kind === 'put' && message.isOrdered)
      ballots += Number(isNew === true)
      return false
    })
    for (const [n, host] of [a, b, c].entries()) t.is(update(host, { n }, { read: get(host, 'all') }), 'ok')
    t.is(ballots, 0)
    mixed.kill([c])
    mixed.start([c])
    mixed.settle()
    mixed.wait(5_000)
    t.is(update(c, { n: 9 }, { read: get(c, 'all') }), 'ok')
    t.true(ballots > 0)
    t.deepEqual(values(get(a, 'all').object), [{ n: 9 }])
  }
})
