/** Orders of notices and reads that real nodes seldom produce. The test plays the three members and the reads. */
import test from 'ava'
import { digestOf, makeRowKey, objectClock } from '../../src/kernel/index.js'
import { limits } from '../../src/limits.js'
import type { Watch } from '../../src/node/requests.js'
import type { KeyRead, Page } from '../../src/node/watch/quorum-reads.js'
import { Watches, type WatchesDeps } from '../../src/node/watch/watches.js'
import type { ChangeNotice, LogPosition, Message } from '../../src/wire/messages.js'
import { objectOf, type Put, valuesOf } from '../model/objects.js'

const MEMBERS = ['a', 'b', 'c']
const bucket = Buffer.from('b')
const rowKey = makeRowKey(bucket, Buffer.from('k'))
const FIRST = objectOf('a', { value: '1' })
const SECOND = objectOf('a', { value: '1' }, { value: '2', context: objectClock(FIRST) })

function world() {
  const silent = new Set<string>()
  const subscriptions = new Map<string, { id: number; number: number }>()
  const reads: ((read: KeyRead) => void)[] = []
  const scans: ((page: Page) => void)[] = []
  const replays: string[][] = []
  let [ids, nowMs] = [0, 0]
  const ring = {
    members: MEMBERS,
    owners: [MEMBERS],
    table: { copies: 3, gone: [] },
    placementOf: () => ({ owners: MEMBERS }),
  }
  const watches = new Watches({
    clock: { monotonicMs: () => nowMs, wallMs: () => nowMs },
    scheduler: { afterTurn: () => {} },
    membership: { self: 'a', ring, buckets: new Map() },
    peers: { isUp: (member: string) => !silent.has(member) },
    conversations: { nextId: () => ++ids },
    reads: {
      key: (_rowKey: unknown, _begins: unknown, done: (read: KeyRead) => void) => reads.push(done),
      scan: (_range: unknown, _after: unknown, begins: () => boolean, done: (page: Page) => void) =>
        begins() && scans.push(done),
      replay: (_range: unknown, from: Map<string, LogPosition>) => replays.push([...from.keys()]),
    },
    watchQueueKeys: limits.watchQueueKeys,
    hasWatches: () => true,
    reply: (to: string, { id }: Message) => subscriptions.set(to, { id, number: 0 }),
  } as unknown as WatchesDeps)
  const tell = (member: string, ...notices: Omit<ChangeNotice, 'rowKey'>[]) => {
    const subscription = subscriptions.get(member)!
    const number = subscription.number++
    const batch = { id: subscription.id, number, upTo: { log: 1, seq: number }, incomplete: false }
    const message = {
      type: 'watchChanges',
      ...batch,
      notices: notices.map((one) => ({ ...one, rowKey })),
    } as const
    watches.replyHandlers.watchChanges!(member, message)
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
  return { watch, cursor, begin, tell, pass, silent, reads, scans, replays }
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
