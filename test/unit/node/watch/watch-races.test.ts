/** Orders of notices and reads that real nodes seldom produce. The test plays the three members and the reads. */

import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { digestOf, makeRowKey, objectClock, visibleObject } from '../../../../src/kernel/index.js'
import type { Watch } from '../../../../src/node/1-base/api/requests.js'
import type { KeyRead, Page, Replay } from '../../../../src/node/6-features/watch/quorum-reads.js'
import { Topic } from '../../../../src/node/6-features/watch/topic.js'
import { Watcher } from '../../../../src/node/6-features/watch/watcher.js'
import { Watches, type WatchesDeps } from '../../../../src/node/6-features/watch/watches.js'
import { MemberHealth } from '../../../../src/protocol/liveness/member-health.js'
import { decodeProgress, encodeProgress } from '../../../../src/protocol/watch/cursor.js'
import type { ChangeNotice, Message } from '../../../../src/wire/messages.js'
import { encodeExpiry } from '../../../../src/wire/watch.js'
import { objectOf, type Put, valuesOf } from '../../../support/model/objects.js'
import { FakeNode } from '../../../support/scripted/fake-node.js'

const MEMBERS = ['a', 'b', 'c']
const bucket = Buffer.from('b')
const rowKey = makeRowKey(bucket, Buffer.from('k'))
const FIRST = objectOf('a', { value: '1' })
const SECOND = objectOf('a', { value: '1' }, { value: '2', context: objectClock(FIRST) })

const EXPIRY_MS = 60_000
const EXPIRING = objectOf('a', { value: '1', expiryMs: EXPIRY_MS })
const rowOf = (key: string) => makeRowKey(bucket, Buffer.from(key))
const expiryOf = (object: Uint8Array, expiryMs = EXPIRY_MS) =>
  ({
    kind: 'expired',
    bytes: encodeExpiry({ expiryMs, remainder: visibleObject(object, expiryMs, false) }),
  }) as const

type PageDone = (page: Page) => void

const ringOfAll = () => ({
  members: MEMBERS,
  owners: [MEMBERS],
  table: { copies: 3, gone: [] },
  holdersOf: () => MEMBERS,
  placementOf: () => ({ owners: MEMBERS }),
})

function world(watchQueueKeys: number = limits.watchQueueKeys) {
  const silent = new Set<string>()
  const subscriptions = new Map<string, { id: number; number: number }>()
  const reads: ((read: KeyRead) => void)[] = []
  const [scans, replayed] = [[], []] as [PageDone[], PageDone[]]
  const replays: string[][] = []
  const timers: (() => void)[] = []
  const asked = { subscriptions: 0 }
  let [ids, nowMs] = [0, 0]
  const ring = ringOfAll()
  const watches = new Watches({
    bugs: new FakeNode().bugs,
    clock: { monotonicMs: () => nowMs, wallMs: () => nowMs },
    scheduler: { afterTurn: () => {}, after: (_ms: number, run: () => void) => timers.push(run) },
    membership: { self: 'a', ring, buckets: new Map(), state: { facts: [] } },
    peers: {
      isUp: (member: string) => !silent.has(member),
      isSilent: () => false,
      health: new MemberHealth(),
    },
    conversations: { nextId: () => ++ids },
    reads: {
      key: (_rowKey: unknown, _begins: unknown, done: (read: KeyRead) => void) => reads.push(done),
      scan: (_range: unknown, _after: unknown, begins: () => boolean, done: (page: Page) => void) =>
        begins() && scans.push(done),
      replay: (_range: unknown, { from }: Replay, begins: () => boolean, done: (page: Page) => void) => {
        replays.push([...from.keys()])
        if (begins()) replayed.push(done)
      },
    },
    watchQueueKeys,
    isConnected: () => true,
    reply: (to: string, { type, id }: Message) => {
      if (type === 'watchSubscribe') asked.subscriptions++
      subscriptions.set(to, { id, number: 0 })
    },
  } as unknown as WatchesDeps)
  const tell = (member: string, ...notices: (Omit<ChangeNotice, 'rowKey'> & { rowKey?: Uint8Array })[]) => {
    const subscription = subscriptions.get(member)!
    const number = subscription.number++
    const batch = { id: subscription.id, number, upTo: { log: 1, seq: number }, incomplete: false }
    const message = {
      type: 'watchChanges',
      ...batch,
      notices: notices.map((one) => ({ rowKey, ...one })),
    } as const
    watches.handlers.watchChanges!(member, message)
  }
  const begin = (initial: boolean, cursor?: Uint8Array) =>
    watches.begin({ bucket, prefix: Buffer.alloc(0), exact: false, initial, cursor }, () => {}) as Watch
  const watch = begin(false)
  for (const member of MEMBERS) tell(member)
  const { cursor } = watch.next() as { cursor: Uint8Array }
  const pass = (ms: number) => {
    nowMs += ms
    watches.tick(nowMs)
  }
  const write = (key: string, bytes = FIRST) => {
    for (const member of MEMBERS) tell(member, { rowKey: rowOf(key), kind: 'object', bytes })
  }
  const refuse = (member: string) =>
    watches.replyHandlers.watchDropped!(member, { type: 'watchDropped', id: subscriptions.get(member)!.id })
  return {
    watches,
    refuse,
    watch,
    cursor,
    begin,
    tell,
    write,
    pass,
    silent,
    reads,
    scans,
    replays,
    replayed,
    timers,
    asked,
  }
}

function taken(watch: Watch): string[] {
  const story: string[] = []
  for (let event = watch.next(); event !== undefined; event = watch.next())
    if (event.type !== 'cursor')
      story.push(event.type === 'change' ? valuesOf(event.object).join() : event.type)
  return story
}

test('a write is shown although the read for an expiry has seen it before its notices came', (t) => {
  const { watch, tell, reads } = world()
  tell('a', { kind: 'expired', bytes: Buffer.alloc(0) })
  reads.shift()!({ object: SECOND, isQuorum: true })
  for (const member of MEMBERS) tell(member, { kind: 'object', bytes: SECOND })
  t.deepEqual(taken(watch), ['2'])
})

test('a slow read does not take a new watcher back behind its first listing', (t) => {
  const { begin, tell, reads, scans } = world()
  for (const member of MEMBERS) tell(member, { kind: 'digest', bytes: digestOf(FIRST) })
  for (const member of MEMBERS) tell(member, { kind: 'digest', bytes: digestOf(SECOND) })
  const late = begin(true)
  t.deepEqual(taken(late), ['restart'])
  scans.shift()!({ status: 'ok', items: [{ rowKey, object: SECOND }] })
  t.deepEqual(taken(late), ['2', 'ready'])
  reads.shift()!({ object: FIRST, isQuorum: true })
  t.deepEqual(taken(late), [])
  reads.shift()!({ object: SECOND, isQuorum: true })
  t.deepEqual(taken(late), ['2'])
})

test('a second delete overtakes a page that has read the value before it', (t) => {
  const { begin, tell, scans } = world()
  const puts: Put[] = []
  const [deleted, written, deletedAgain] = [{ tombstone: true }, { value: '1' }, { tombstone: true }].map(
    (put) => {
      puts.push(puts.length === 0 ? put : { ...put, context: objectClock(objectOf('a', ...puts)) })
      return objectOf('a', ...puts)
    },
  )
  for (const member of ['a', 'b']) tell(member, { kind: 'object', bytes: deleted! })
  const late = begin(true)
  taken(late)
  for (const member of MEMBERS) tell(member, { kind: 'object', bytes: deletedAgain! })
  scans.shift()!({ status: 'ok', items: [{ rowKey, object: written }] })
  t.deepEqual(taken(late), ['', 'ready'])
})

test('a cursor goes on past a member that hangs, and replays its log when it answers again', (t) => {
  const { cursor, begin, tell, pass, silent, replays } = world()
  tell('c')
  silent.add('c')
  t.deepEqual(taken(begin(false, cursor)), ['ready'])
  pass(250)
  t.deepEqual(replays, [])
  silent.clear()
  pass(250)
  t.deepEqual(replays, [['c']])
})

test('watchers that come while a page is read share the next read', (t) => {
  const { begin, scans } = world()
  const watchers = Array.from({ length: 100 }, () => begin(true))
  for (const one of watchers) taken(one)
  scans[0]!({ status: 'ok', items: [{ rowKey, object: FIRST }] })
  scans[1]!({ status: 'ok', items: [{ rowKey, object: SECOND }] })
  t.is(scans.length, 2)
  t.deepEqual(watchers.map(taken), [['1', 'ready'], ...Array(99).fill(['2', 'ready'])])
})

/** Like `taken`, with the keys in place of the values. */
function keysTaken(watch: Watch): string[] {
  const story: string[] = []
  for (let event = watch.next(); event !== undefined; event = watch.next())
    if (event.type !== 'cursor') story.push(event.type === 'change' ? String(event.key) : event.type)
  return story
}

function pageOf(keys: string[], next?: string): Page {
  const items = keys.map((key) => ({ rowKey: rowOf(key), object: FIRST }))
  return { status: 'ok', items, next: next === undefined ? undefined : Buffer.from(next) }
}

test('watchers that began together share a scan at their own paces, and keep states that came meanwhile', (t) => {
  const { begin, scans, write } = world()
  const [quick, slow] = [begin(true), begin(true)]
  for (const one of [quick, slow]) taken(one)
  for (const scan of [0, 1]) scans[scan]!(pageOf(['a'], 'a'))
  t.deepEqual(keysTaken(quick), ['a'])
  scans[2]!(pageOf(['b', 'c']))
  t.deepEqual(keysTaken(quick), ['b', 'c', 'ready'])
  write('b', SECOND)
  t.deepEqual(taken(slow), ['1', '2', '1', 'ready'])
  t.is(scans.length, 3)
  // A watch that begins now must see what was written before it.
  t.deepEqual(taken(begin(true)), ['restart'])
  t.is(scans.length, 4)
})

test('a slow client finishes its scan without a restart, and then gets what it has missed', (t) => {
  const { begin, scans, write, replayed } = world(2)
  const slow = begin(true)
  taken(slow)
  scans[0]!(pageOf(['a'], 'a'))
  t.deepEqual(keysTaken(slow), ['a'])
  for (const key of 'abcde') write(key, SECOND)
  scans[1]!(pageOf(['quiet']))
  t.deepEqual(keysTaken(slow), [])
  scans[2]!(pageOf(['quiet']))
  t.deepEqual(keysTaken(slow), ['quiet', 'ready'])
  const upTo = new Map(MEMBERS.map((member) => [member, { log: 1, seq: 5 }]))
  replayed[0]!({ ...pageOf([...'abcde']), upTo } as Page)
  t.deepEqual(keysTaken(slow), [...'abcde'])
  write('live')
  t.deepEqual([keysTaken(slow), replayed.length], [['live'], 1])
})

test('a slow client gets a key from its page although the topic has shown it to others meanwhile', (t) => {
  const { begin, scans, write, tell } = world(2)
  const slow = begin(true)
  taken(slow)
  for (const key of 'abc') write(key)
  scans[0]!(pageOf([]))
  t.deepEqual(keysTaken(slow), [])
  for (const member of MEMBERS) tell(member, { kind: 'object', bytes: FIRST })
  scans[1]!(pageOf(['k']))
  t.deepEqual(keysTaken(slow), ['k', 'ready'])
})

test('a new watcher is shown a key that its scan has missed and others were shown before', (t) => {
  const { watch, begin, tell, pass, reads, scans } = world()
  tell('a', { kind: 'object', bytes: FIRST })
  pass(250)
  reads.shift()!({ object: FIRST, isQuorum: true })
  t.deepEqual(taken(watch), ['1'])
  const late = begin(true)
  taken(late)
  // Only the two members without the row have answered.
  scans[0]!(pageOf([]))
  t.deepEqual(taken(late), ['ready'])
  for (const member of ['b', 'c']) tell(member, { kind: 'object', bytes: FIRST })
  t.deepEqual(taken(late), ['1'])
})

test('a watch takes no state before it has a position in the logs', (t) => {
  const { watches, tell } = world()
  const range = { bucket, prefix: Buffer.from('k'), exact: false }
  const early = watches.begin({ ...range, initial: false, cursor: undefined }, () => {}) as Watch
  // Two members confirm the subscription, and agree on a state before the third has.
  for (const member of ['a', 'b']) tell(member)
  for (const member of ['a', 'b']) tell(member, { kind: 'object', bytes: FIRST })
  t.deepEqual(taken(early), [])
  tell('c')
  t.deepEqual(taken(early), ['ready'])
})

test('a watch without initial shows ready before its first change', (t) => {
  const { watches, tell } = world()
  const range = { bucket, prefix: Buffer.from('k'), exact: false }
  const watch = watches.begin({ ...range, initial: false, cursor: undefined }, () => {}) as Watch
  t.deepEqual(taken(watch), [])
  for (const member of MEMBERS) tell(member)
  for (const member of MEMBERS) tell(member, { kind: 'object', bytes: FIRST })
  t.deepEqual(taken(watch), ['ready', '1'])
})

test('a scan gets half of each batch, however many changes wait', (t) => {
  const { begin, scans, write } = world()
  const slow = begin(true)
  taken(slow)
  scans[0]!(pageOf(['a', 'b'], 'b'))
  const counts = [...'uvwxyz'].map((key) => {
    write(key)
    if (key === 'w') scans[1]!(pageOf(['c', 'd'], 'd'))
    return scans.length
  })
  t.deepEqual(counts, [1, 1, 2, 2, 3, 3])
})

test('an expiry that a majority tells alike is shown once, without a read', (t) => {
  const { watch, tell, pass, reads } = world()
  pass(EXPIRY_MS)
  tell('a', expiryOf(EXPIRING))
  t.deepEqual(taken(watch), [])
  for (const member of ['b', 'c']) tell(member, expiryOf(EXPIRING))
  pass(500)
  t.deepEqual([taken(watch), reads.length], [[''], 0])
})

test('an expiry is read if one replica alone tells it, if replicas differ, or if their clocks are far ahead', (t) => {
  const other = objectOf('b', { value: '2', expiryMs: EXPIRY_MS })
  const cases = [
    { atMs: EXPIRY_MS, objects: [EXPIRING] },
    { atMs: EXPIRY_MS, objects: [EXPIRING, other] },
    { atMs: EXPIRY_MS - 2_000, objects: [EXPIRING, EXPIRING] },
  ]
  for (const { atMs, objects } of cases) {
    const { watch, tell, pass, reads } = world()
    pass(atMs)
    for (const [at, object] of objects.entries()) tell(MEMBERS[at]!, expiryOf(object))
    pass(500)
    t.deepEqual([taken(watch), reads.length], [[], 1])
  }
})

test('a watch that resumes between a timer and the notices of an expiry is shown it', (t) => {
  const { watch, begin, tell, write, pass, reads } = world()
  pass(EXPIRY_MS - 1_000)
  write('k', EXPIRING)
  pass(250)
  watch.next()
  const { cursor } = watch.next() as { cursor: Uint8Array }
  pass(2_000)
  reads.shift()!({ object: EXPIRING, isQuorum: true })
  t.deepEqual(taken(watch), [''])
  const resumed = begin(false, cursor)
  t.deepEqual(taken(resumed), ['ready'])
  for (const member of MEMBERS) tell(member, expiryOf(EXPIRING))
  t.deepEqual(taken(resumed), [''])
})

const marksAt = (seq: number) => new Map(MEMBERS.map((member) => [member, { log: 1, seq }]))

/** The cursor that another node gives at this position of all logs. */
function movedTo(cursor: Uint8Array, seq: number): Uint8Array {
  return encodeProgress({ ...decodeProgress(cursor, MEMBERS)!, marks: marksAt(seq) })
}

test('a resumed watch is not shown a state without a majority from before its cursor', (t) => {
  const { watch, cursor, begin, tell, pass, reads } = world()
  tell('a', { kind: 'object', bytes: FIRST })
  pass(250)
  const resumed = begin(false, movedTo(cursor, 1))
  t.deepEqual(taken(resumed), ['ready'])
  reads.shift()!({ object: FIRST, isQuorum: false })
  t.deepEqual([taken(watch), taken(resumed)], [['1'], []])
  // A notice after the cursor leads to the key again, so its state needs no majority.
  tell('a', { kind: 'object', bytes: SECOND })
  pass(250)
  reads.shift()!({ object: SECOND, isQuorum: false })
  t.deepEqual(taken(resumed), ['2'])
})

test('a resumed watch is not shown what late notices or a slow read tell from before its cursor', (t) => {
  for (const kind of ['object', 'digest'] as const) {
    const { watch, cursor, begin, tell, write, reads } = world()
    const bytes = kind === 'object' ? FIRST : digestOf(FIRST)
    const resumed = begin(false, movedTo(cursor, 2))
    t.deepEqual(taken(resumed), ['ready'])
    for (const member of MEMBERS) tell(member, { kind, bytes })
    reads.shift()?.({ object: FIRST, isQuorum: true })
    t.deepEqual([taken(watch), taken(resumed)], [['1'], []])
    write('k', SECOND)
    taken(resumed)
    write('later')
    t.deepEqual(keysTaken(resumed), ['later'])
  }
})

test('a cursor does not pass a change that a replay has left out for an older state', (t) => {
  const { cursor, begin, write, replayed } = world()
  write('other')
  const resumed = begin(false, cursor)
  taken(resumed)
  write('k')
  replayed[0]!({ status: 'ok', items: [{ rowKey, object: SECOND }], upTo: marksAt(3) })
  t.like(resumed.next(), { object: FIRST })
  const ready = resumed.next() as { cursor: Uint8Array }
  t.deepEqual(decodeProgress(ready.cursor, MEMBERS)!.marks, marksAt(1))
})

test('a replay is repeated if a state without a majority from before the watch has overtaken it', (t) => {
  const { cursor, begin, tell, pass, reads, replays, replayed } = world()
  tell('a', { kind: 'object', bytes: FIRST })
  pass(250)
  const resumed = begin(false, cursor)
  taken(resumed)
  reads.shift()!({ object: FIRST, isQuorum: false })
  const page = {
    status: 'ok',
    items: [{ rowKey, object: SECOND }],
    upTo: new Map([['a', { log: 1, seq: 1 }]]),
  } as const
  replayed[0]!(page)
  t.deepEqual([taken(resumed), replays], [['1'], [['a'], ['a']]])
  replayed[1]!(page)
  t.deepEqual(taken(resumed), ['2', 'ready'])
})

test.serial('quiet watches get no ticks', (t) => {
  const { watch, write, pass } = world()
  let ticks = 0
  for (const { prototype } of [Topic, Watcher]) {
    const { tick } = prototype
    prototype.tick = function (nowMs) {
      ticks++
      tick.call(this, nowMs)
    }
    t.teardown(() => void Object.assign(prototype, { tick }))
  }
  write('k')
  for (let count = 0; count < 8; count++) pass(250)
  t.deepEqual([taken(watch), ticks > 0], [['1'], true])
  ticks = 0
  for (let count = 0; count < 100; count++) pass(250)
  t.is(ticks, 0)
})

test('thousands of waiting watches take turns at the ticks, and all end if no member answers', (t) => {
  const { watches, pass } = world()
  const request = {
    bucket,
    prefix: Buffer.from('unanswered'),
    exact: false,
    initial: false,
    cursor: undefined,
  }
  for (let count = 0; count < 5_000; count++) (watches.begin(request, () => {}) as Watch).next()
  const sizes = Array.from({ length: 6 }, () => {
    pass(limits.defaultTimeoutMs)
    return watches.size
  })
  t.true(sizes.some((size) => size > 1 && size < 5_000))
  t.is(sizes.at(-1), 1)
})

test('a watch whose members have no room for it ends with OVERLOADED', (t) => {
  const { watch, begin, refuse, pass } = world()
  watch.close()
  const refused = begin(false)
  t.is(refused.next(), undefined)
  for (const member of MEMBERS) refuse(member)
  for (let second = 0; second < 7; second++) pass(1_000)
  t.like(refused.next(), { failure: { code: 'OVERLOADED' } })
})

test('changes that wait for a stalled client keep no larger buffer alive', (t) => {
  const { watch, write, pass } = world()
  pass(2_000)
  write('a')
  t.like(watch.next(), {
    key: { buffer: { byteLength: 1 } },
    object: { buffer: { byteLength: FIRST.length } },
  })
})

test('many watches subscribe in slices, and those of long keys are refused by their memory', (t) => {
  const { watches, asked, timers } = world()
  const begin = (number: number, headroom = 1) => {
    const prefix = Buffer.from(String(number).padEnd(limits.keyBytes, '.'))
    return watches.begin(
      { bucket, headroom, prefix, exact: true, initial: true, cursor: undefined },
      () => {},
    )
  }
  const first = begin(0) as Watch
  while (begin(watches.size).status === 'ok');
  t.true(watches.size > 30_000 && watches.size < limits.watches)
  t.like(begin(-1), {
    code: 'OVERLOADED',
    message: 'The watches of this node take 512 MiB of memory already: close some, or use another node.',
  })
  const slice = asked.subscriptions
  timers.shift()!()
  t.deepEqual([slice < 1_000, asked.subscriptions], [true, 2 * slice])
  first.close()
  t.is(begin(-1).status, 'ok')
  const full = watches.size
  while (begin(watches.size, 2).status === 'ok');
  t.is(Math.round(full / (watches.size - full)), 8, 'light callers have an eighth more')
})

test.serial('a watch replays the changes that were dropped for too many open keys, or for memory', (t) => {
  const real = { ...limits }
  t.teardown(() => void Object.assign(limits, real))
  for (const small of [{}, { watchOpenKeys: 1 }, { watchBytesWaiting: 1 }]) {
    Object.assign(limits, real, small)
    const { watch, tell, write, pass, replays } = world()
    write('k')
    for (const key of 'xyz') tell('a', { rowKey: rowOf(key), kind: 'object', bytes: FIRST })
    pass(1)
    Object.assign(limits, real)
    t.deepEqual([taken(watch), replays.length], Object.keys(small).length === 0 ? [['1'], 0] : [[], 1])
  }
})
