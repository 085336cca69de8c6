/** What a watch makes of a node's answers. The tests play the node. */
import { getEventListeners } from 'node:events'
import test from 'ava'
import type { ClientEvent } from '../../../src/client/events.js'
import { MIN_WINDOW_BYTES, WatchWindow } from '../../../src/client/watch/watch-window.js'
import { rejection, until } from './client-world.js'
import { change, error, mark, played } from './played-node.js'

async function take(events: AsyncIterator<{ type: string; cursor: string | undefined }>, count: number) {
  const taken: string[] = []
  while (taken.length < count) {
    const { value } = await events.next()
    taken.push(`${value.type} ${value.cursor}`)
  }
  return taken
}

test('it goes on from its last cursor, and is ready once at first and once after each restart', async (t) => {
  const told: ClientEvent[] = []
  const answers = [
    [mark('ready', '1'), change('a'), mark('cursor', '2'), change('b'), error('NOT_READY')],
    [change('b'), mark('ready', '3'), change('c'), error('OVERLOADED')],
    [mark('restart', '0'), change('a'), mark('ready', '4')],
  ]
  const { bucket, streams } = played(t, answers, { onEvent: (event) => told.push(event) })
  t.is(
    (await take(bucket.watch({ initial: false }), 8)).join(),
    'ready 1,change 1,change 2,change 2,change 3,restart 0,change 0,ready 4',
  )
  t.like(streams, [
    { fields: { cursor: undefined, initial: false }, isClosed: true },
    { fields: { cursor: '2' }, isClosed: true },
    { fields: { cursor: '3' }, isClosed: false },
  ])
  t.like(told[0], { type: 'retried', op: 'watch', attempts: [{ reason: 'NOT_READY: played' }] })
})

test('the cursor covers no event that waits, and advances while the loop does', async (t) => {
  const { bucket, streams } = played(t, [[mark('ready', '1'), change('a'), mark('cursor', '2')]])
  const watch = bucket.watch({ cursor: 'given' })
  t.is(watch.cursor, 'given')
  await take(watch, 2)
  t.is(watch.cursor, '1')
  const next = watch.next()
  streams[0]!.send(mark('cursor', '3'))
  await until(() => watch.cursor === '3')
  streams[0]!.send({ status: 'cursor', isolated: true })
  streams[0]!.send(change('b'))
  t.like((await next).value, { key: 'b', cursor: '3' })
  t.is(streams.length, 1, 'it stays with an isolated node if there is no other')
})

test('the cursor within a change counts once that change is yielded', async (t) => {
  const aborter = new AbortController()
  const changes = ['2', '3'].map((cursor) => ({ ...change('a', cursor), cursor }))
  const { db } = played(t, [[mark('ready', '1'), ...changes]])
  const decode = (bytes: Uint8Array) => String.fromCharCode(...bytes) === '3' && aborter.abort()
  const codec = { contentType: 'text/plain', encode: () => new Uint8Array(), decode }
  const watch = db.bucket('b', { codec }).watch({ key: 'a', signal: aborter.signal })
  t.deepEqual(await take(watch, 2), ['ready 1', 'change 1'])
  await t.throwsAsync(watch.next(), { any: true })
  t.is(watch.cursor, '2')
})

test('a node gets credit only for changes that the program has taken', async (t) => {
  const changes = ['a', 'b', 'c'].map((key) => change(key, 'x'.repeat(20_000)))
  const { bucket, streams, clock } = played(t, [[mark('ready', '1'), ...changes]], {}, true)
  const watch = bucket.watch()
  await take(watch, 2)
  t.is(streams[0]!.creditBytes, 0)
  clock.pass(500)
  await take(watch, 1)
  t.is(streams[0]!.creditBytes, 2 * 20_256)
})

test('the window grows with a fast reader, shrinks with a slow one, and keeps its bounds', (t) => {
  const window = new WatchWindow(0)
  let open = MIN_WINDOW_BYTES
  let nowMs = 0
  const largestAt = (msEach: number): number => {
    let largest = 0
    for (let count = 0; count < 4_000; count++) {
      nowMs += msEach
      open += window.take(1_024, nowMs) - 1_024
      if (open <= 0) t.fail('the node would wait for ever')
      if (count > 2_000) largest = Math.max(largest, open)
    }
    return largest
  }
  t.deepEqual([8, 0.01, 100].map(largestAt), [65_536, 1_048_576, 65_536])
})

test('a watch says that its only node is cut off, and catches up anew when that is over', async (t) => {
  const told: string[] = []
  const isolated = { status: 'cursor', isolated: true }
  const answers = [[mark('ready', '1')], [change('a'), mark('ready', '2')]]
  const { bucket, streams, clock } = played(t, answers, { onEvent: ({ type }) => told.push(type) }, true)
  const mirror = await bucket.mirror()
  for (let notices = 0; notices < 4; notices++) {
    streams[0]!.send(isolated as never)
    await new Promise(setImmediate)
    clock.pass(2_000)
  }
  t.deepEqual([mirror.isCurrent, told, streams.length], [false, ['stale'], 1])
  await clock.passUntil(() => mirror.isCurrent)
  t.deepEqual([mirror.get('a'), streams[1]!.fields.cursor], ['v', '1'])
})

test('BAD_PARAM ends a watch, also one that has run', async (t) => {
  t.is(
    (
      await rejection(
        played(t, [[error('BAD_PARAM')]])
          .bucket.watch()
          .next(),
      )
    ).code,
    'BAD_PARAM',
  )
  const { bucket } = played(t, [
    [mark('ready', '1'), error('NOT_READY')],
    [error('BAD_PARAM')],
    [change('a')],
  ])
  t.is((await rejection(take(bucket.watch(), 2))).code, 'BAD_PARAM')
})

test('a refused token is tried once more after each ready; FORBIDDEN is final', async (t) => {
  const refused = error('UNAUTHENTICATED')
  const answers = [[refused], [mark('ready', '1'), refused], [refused]]
  const { bucket, streams } = played(t, answers, { token: 'some' })
  t.is((await rejection(take(bucket.watch(), 2))).code, 'UNAUTHENTICATED')
  t.like(streams, [{ isClosed: true }, { isClosed: true }, { isClosed: true }])
  t.is(
    (
      await rejection(
        played(t, [[error('FORBIDDEN')]])
          .bucket.watch()
          .next(),
      )
    ).code,
    'FORBIDDEN',
  )
})

test('a signal closes the stream at once, throws its reason, and keeps no listener', async (t) => {
  const { bucket, streams } = played(t, [[mark('ready', '1'), change('a')]])
  const aborter = new AbortController()
  const reason = new Error('enough')
  const watch = bucket.watch({ signal: aborter.signal })
  await watch.next()
  aborter.abort(reason)
  t.true(streams[0]!.isClosed)
  await t.throwsAsync(watch.next(), { is: reason })
  t.deepEqual(getEventListeners(aborter.signal, 'abort'), [])
  await t.throwsAsync(bucket.watch({ signal: aborter.signal }).next(), { is: reason })
  t.is(streams.length, 1)
})

test('return() and close() end a loop that waits, also for a retry', async (t) => {
  const { db, bucket, streams } = played(t, [[], [], [error('OVERLOADED')]])
  const watches = [bucket.watch(), bucket.watch(), bucket.watch()]
  const waiting = watches.map((watch) => watch.next())
  await watches[0]!.return()
  await until(() => streams[2]!.isClosed)
  await db.close()
  t.like(await Promise.all(waiting), [{ done: true }, { done: true }, { done: true }])
  t.true(streams.every(({ isClosed }) => isClosed))
  t.is((await rejection(bucket.watch().next())).code, 'CLOSED')
})

test('a new watch throws OVERLOADED after its timeout; one that was ready and a mirror go on trying', async (t) => {
  const refusals = Array.from({ length: 3 }, () => [mark('restart', '0'), error('OVERLOADED')])
  const served = [change('a'), mark('ready', '1')]
  const bucketOf = (...answers: (typeof served)[]) => played(t, answers, { timeoutMs: 1 }).bucket
  await t.throwsAsync(take(bucketOf(...refusals, served).watch(), 5), { code: 'OVERLOADED' })
  const running = bucketOf([mark('ready', '1'), error('OVERLOADED')], ...refusals, served).watch()
  t.is((await take(running, 6)).at(-1), 'ready 1')
  const mirror = await bucketOf(...refusals, served).mirror({ wait: false })
  await until(() => mirror.isComplete)
})

test('options that would watch more than was meant are refused', (t) => {
  const { bucket } = played(t, [])
  t.throws(() => bucket.watch('a' as never), { code: 'BAD_PARAM' })
  t.throws(() => bucket.watch({ key: 'a', prefix: 'a' }), { code: 'BAD_PARAM' })
  t.throws(() => bucket.watch({ key: 7 as never }), { code: 'BAD_KEY' })
  t.throws(() => bucket.watch({ keys: ['a'] } as never), { message: /did you mean key\?/ })
})
