/** What a watch makes of a node's answers. The tests play the node. */
import { getEventListeners } from 'node:events'
import test, { type ExecutionContext } from 'ava'
import { Client, type ClientEvent, type ClientOptions } from '../../src/client/client.js'
import { nodePlatform } from '../../src/client/node-platform.js'
import type { Fields, Reply } from '../../src/client/target.js'
import { LocalTargets } from '../../src/embedded/local-targets.js'
import { rejection, until } from './client-world.js'

interface PlayedStream {
  readonly fields: Fields
  readonly send: (reply: Reply) => void
  creditBytes: number
  isClosed: boolean
}

/** Each stream gets the next list of answers at once. */
function played(t: ExecutionContext, answers: Reply[][], options: ClientOptions = {}) {
  const streams: PlayedStream[] = []
  const node = new LocalTargets(
    () => t.fail('a watch makes no calls'),
    (fields, send) => {
      const stream = { fields, send, creditBytes: 0, isClosed: false }
      for (const reply of answers[streams.push(stream) - 1] ?? []) send(reply)
      return {
        credit(bytes) {
          stream.creditBytes += bytes
        },
        close() {
          stream.isClosed = true
        },
      }
    },
  )
  const db = new Client(nodePlatform, node, options)
  t.teardown(() => db.close())
  return { db, streams, bucket: db.bucket<string>('b', { codec: 'text' }) }
}

const mark = (status: string, cursor: string): Reply => ({ status, cursor })
const error = (code: string): Reply => ({ status: 'error', code, message: 'played' })

function change(key: string, text = 'v'): Reply {
  const version = { value: Buffer.from(text), contentType: 'text/plain', meta: {}, writtenAt: '2026-01-02' }
  return { status: 'change', key, found: true, context: 'c', versions: [version] }
}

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
  const changes = ['a', 'b', 'c'].map((key) => change(key, 'x'.repeat(400_000)))
  const { bucket, streams } = played(t, [[mark('ready', '1'), ...changes]])
  const watch = bucket.watch()
  await take(watch, 2)
  t.is(streams[0]!.creditBytes, 0)
  await take(watch, 1)
  t.is(streams[0]!.creditBytes, 2 * 400_256)
})

test('BAD_PARAM ends a watch that has never run, and no other', async (t) => {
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
  t.deepEqual(await take(bucket.watch(), 2), ['ready 1', 'change 1'])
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

test('options that would watch more than was meant are refused', (t) => {
  const { bucket } = played(t, [])
  t.throws(() => bucket.watch('a' as never), { code: 'BAD_PARAM' })
  t.throws(() => bucket.watch({ key: 'a', prefix: 'a' }), { code: 'BAD_PARAM' })
  t.throws(() => bucket.watch({ key: undefined as never }), { code: 'BAD_KEY' })
  t.throws(() => bucket.watch({ keys: ['a'] } as never), { message: /did you mean key\?/ })
})
