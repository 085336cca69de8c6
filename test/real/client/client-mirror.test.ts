/** What a mirror makes of a node's answers. The tests play the node. */
import { inspect } from 'node:util'
import test from 'ava'
import * as fc from 'fast-check'
import { type ChangeReply, type Reply, versionsOf } from '../../../src/client/transport/target.js'
import { ExpiryQueue } from '../../../src/client/watch/expiry-queue.js'
import { manualClock, openedOn, rejection, until } from './client-world.js'
import { change, error, mark, played } from './played-node.js'

const [RESTART, READY] = [mark('restart', '0'), mark('ready', '1')]
const turn = () => new Promise<void>((resolve) => setImmediate(resolve))

/** A change in a live window. */
const placed = (key: string, more?: true) => ({ ...change(key), position: key, more }) as Reply
const gone = (key: string, more?: true): Reply => ({
  status: 'change',
  key,
  found: false,
  ...(more && { more }),
})

/** Nodes of 0.11 give no `atMs`. */
function expiring(key: string, expiryMs: number, atMs?: number): Reply {
  const reply = placed(key)
  return {
    ...reply,
    ...(atMs && { atMs }),
    versions: [{ ...versionsOf(reply as ChangeReply)[0]!, expiresAt: new Date(expiryMs).toISOString() }],
  }
}

test('a mirror resolves when it is complete, and reads like a Map', async (t) => {
  const { bucket, streams } = played(t, [[RESTART, change('a', '1')]])
  const opening = bucket.mirror({ prefix: 'p' })
  t.is(await Promise.race([opening, turn()]), undefined)
  for (const reply of [change('b', '2'), READY]) streams[0]!.send(reply)
  const mirror = await opening
  const each: string[] = []
  mirror.forEach((value, key, map) => void each.push(key + value + (map === mirror)))
  t.deepEqual(each, ['a1true', 'b2true'])
  t.deepEqual(
    [...mirror.keys(), ...mirror.values(), mirror.size, mirror.has('c')],
    ['a', 'b', '1', '2', 2, false],
  )
  t.like(streams[0]!.fields, { prefix: 'p', initial: true })
})

test('after a restart a mirror keeps what it has, and drops what is gone at ready', async (t) => {
  const first = [RESTART, change('same', '[1]'), change('new', '1'), change('gone', '1'), READY]
  const { db, streams } = played(t, [first, [RESTART, change('same', '[1]'), change('new', '2')]])
  const mirror = await db.bucket('b').mirror()
  const same = mirror.get('same')
  const { subscribe, subscribeToStatus, revision } = mirror
  const told: unknown[] = []
  subscribe(() => {
    throw new Error('of no concern to the others')
  })
  const stop = subscribe((key) => told.push(key))
  subscribeToStatus(() => told.push([mirror.isCurrent, mirror.size]))
  streams[0]!.send(error('NOT_READY'))
  await until(() => mirror.get('new') === 2)
  t.true(mirror.has('gone'))
  streams[1]!.send(READY)
  await until(() => mirror.isCurrent)
  t.deepEqual(told, [[false, 3], 'new', 'gone', [true, 2]])
  t.is(mirror.get('same'), same)
  t.is(mirror.revision, revision + 2)
  stop()
  streams[1]!.send({ status: 'change', key: 'new', found: false })
  await until(() => !mirror.has('new'))
  t.is(told.length, 4)
})

test('a restart between full and brief changes tells only of a sibling that has expired', async (t) => {
  const [only] = versionsOf(change('a') as ChangeReply)
  const { value, contentType } = only!
  const brief = (key: string) => ({ ...change(key), context: undefined, versions: [{ value, contentType }] })
  const { db, streams } = played(t, [
    [RESTART, change('a'), { ...change('b'), versions: [only!, only!] }, READY],
    [RESTART, brief('a'), brief('b'), change('c'), READY] as Reply[],
  ])
  const mirror = await db.bucket<string>('b', { codec: 'text', merge: (values) => values.join() }).mirror()
  const told: string[] = []
  mirror.subscribe((key) => told.push(key))
  streams[0]!.send(error('NOT_READY'))
  await until(() => told.includes('c'))
  t.deepEqual(told, ['b', 'c'])
})

test('a mirror is current again after a reconnect without a restart', async (t) => {
  const { bucket, streams } = played(t, [[RESTART, READY], [change('a')]])
  const mirror = await bucket.mirror()
  streams[0]!.send(error('NOT_READY'))
  await until(() => mirror.has('a'))
  t.false(mirror.isCurrent)
  streams[1]!.send(READY)
  await until(() => mirror.isCurrent)
})

test.serial('an expired value is missing at once, and listeners hear of it outside the read', async (t) => {
  const { now } = Date
  t.teardown(() => Object.assign(Date, { now }))
  let nowMs = 1_000_000
  Date.now = () => nowMs
  const values = [expiring('over', nowMs), expiring('a', nowMs + 100), expiring('touched', nowMs + 100)]
  const { bucket, clock } = played(
    t,
    [[RESTART, ...values, expiring('touched', nowMs + 900), READY]],
    {},
    true,
  )
  const mirror = await bucket.mirror()
  const told: string[] = []
  mirror.subscribe((key) => told.push(key))
  t.deepEqual([...mirror.keys()], ['a', 'touched'])
  nowMs += 100
  t.deepEqual([mirror.get('a'), mirror.size, told], [undefined, 1, []])
  clock.pass(100)
  t.deepEqual(told, ['a'])
  nowMs += 800
  clock.pass(800)
  t.deepEqual(told, ['a', 'touched'])
})

for (const offMs of [30_000, -30_000])
  test(`values expire by the cluster's time if the program's clock is off by ${offMs} ms`, async (t) => {
    const atMs = Date.now() - offMs
    const { bucket, clock } = played(t, [[RESTART, expiring('a', atMs + 10_000, atMs), READY]], {}, true)
    const mirror = await bucket.mirror()
    const told: string[] = []
    mirror.subscribe((key) => told.push(key))
    clock.pass(9_999)
    t.true(mirror.has('a'))
    clock.pass(1)
    t.deepEqual([told, mirror.has('a')], [['a'], false])
  })

test.serial(
  'a jump of the clock counts only while disconnected, and all keys are then read again',
  async (t) => {
    const { now } = Date
    t.teardown(() => Object.assign(Date, { now }))
    const all = [RESTART, expiring('a', 11_000, 1_000), READY]
    const { bucket, streams, clock } = played(t, [all, all], {}, true)
    const mirror = await bucket.mirror()
    Date.now = () => now() + 60_000
    t.true(mirror.has('a'))
    streams[0]!.send(error('NOT_READY'))
    await turn()
    t.deepEqual([mirror.isCurrent, mirror.has('a')], [false, false], 'the machine may have slept')
    await clock.passUntil(() => mirror.isCurrent)
    t.deepEqual([streams[1]!.fields.cursor, mirror.has('a')], [undefined, true])
  },
)

test('a live window takes each step at once', async (t) => {
  const { bucket, streams } = played(t, [[RESTART, placed('a'), placed('b'), READY]])
  const mirror = await bucket.mirror({ limit: 2 })
  const seen = new Set<string>()
  mirror.subscribe(() => seen.add([...mirror.keys()].join('')))
  const steps = [gone('a', true), placed('c', true), gone('c', true), placed('d'), gone('b', true)]
  for (const reply of [...steps, mark('cursor', '1')]) {
    streams[0]!.send(reply)
    await turn()
    seen.add([...mirror.keys()].join(''))
  }
  t.deepEqual([...seen], ['ab', 'bd', 'd'])
})

test('a live window shows a step that has not ended after three seconds, unless it is closed', async (t) => {
  const { bucket, streams, clock } = played(t, [[RESTART, placed('a'), placed('b'), READY]], {}, true)
  const mirror = await bucket.mirror({ limit: 2 })
  const seen: string[] = []
  mirror.subscribe(() => seen.push([...mirror.keys()].join('')))
  streams[0]!.send(gone('a', true))
  await turn()
  clock.pass(2_999)
  t.deepEqual(seen, [])
  await clock.passUntil(() => seen.length > 0)
  t.deepEqual([seen, mirror.isCurrent], [['b'], true])
  streams[0]!.send(gone('b', true))
  await turn()
  await mirror.close()
  clock.pass(10_000)
  await turn()
  t.deepEqual(seen, ['b'])
})

test('a full window leaves an expiry to its node, unless it is disconnected', async (t) => {
  const { bucket, streams, clock } = played(t, [[RESTART, expiring('a', 1_100, 1_000), READY]], {}, true)
  const mirror = await bucket.mirror({ limit: 1 })
  const seen = new Set<string>()
  mirror.subscribe(() => seen.add([...mirror.keys()].join('')))
  clock.pass(200)
  for (const reply of [gone('a', true), expiring('b', 1_300, 1_200)]) streams[0]!.send(reply)
  await turn()
  clock.pass(200)
  t.deepEqual([...seen], ['b'])
  streams[0]!.send(error('NOT_READY'))
  await turn()
  t.deepEqual([...seen], ['b', ''])
})

test('a mirror with a cursor leaves the nodes that do not know it', async (t) => {
  const refusals = ['field', 'parameter'].map((noun) => [
    { ...error('BAD_PARAM'), message: `Unknown ${noun} "page"; …` } as Reply,
  ])
  const answers = [...refusals, [RESTART, placed('c'), READY]]
  const mirror = await played(t, answers).bucket.mirror({ cursor: 'c' })
  t.deepEqual([...mirror.keys()], ['c'])
})

test('get and has throw for a key that the bucket would reject', async (t) => {
  const { db, streams } = played(t, [[RESTART, change('k', '1'), change('k', 'no JSON'), READY]])
  const mirror = await db.bucket('b').mirror()
  for (const read of ['get', 'has'] as const) t.throws(() => mirror[read]('k'), { code: 'CODEC' })
  t.deepEqual([mirror.size, mirror.get('other')], [0, undefined])
  t.like(mirror.errors.get('k'), { code: 'CODEC' })
  streams[0]!.send(change('k', '1'))
  await until(() => mirror.errors.size === 0)
  t.is(mirror.get('k'), 1)
})

test('a final error rejects mirror(), or later shows in its error', async (t) => {
  const { bucket, streams } = played(t, [[error('FORBIDDEN')], [RESTART, change('a'), READY]])
  t.is((await rejection(bucket.mirror())).code, 'FORBIDDEN')
  const mirror = await bucket.mirror()
  streams[1]!.send(error('FORBIDDEN'))
  await new Promise<void>(mirror.subscribeToStatus)
  t.like(mirror, { isCurrent: false, size: 1, error: { code: 'FORBIDDEN' } })
})

test('with wait: false a mirror has no time limit, and shows nothing until it shows all', async (t) => {
  const { bucket, streams, clock } = played(t, [[RESTART, change('a'), change('gone')]], {}, true)
  const mirror = await bucket.mirror({ wait: false, timeoutMs: 1_000 })
  const told: unknown[] = []
  mirror.subscribe((key) => told.push([key, mirror.size]))
  mirror.subscribeToStatus(() => told.push(mirror.isComplete))
  for (const reply of [RESTART, change('a'), change('b')]) streams[0]!.send(reply)
  for (let seconds = 0; seconds < 10; seconds++) await turn().then(() => clock.pass(1_000))
  t.deepEqual([[...mirror], mirror.get('a'), mirror.revision, told], [[], undefined, 0, []])
  t.is(inspect(mirror), 'Map(0) { isComplete: false }')
  streams[0]!.send(READY)
  await until(() => mirror.isComplete)
  t.deepEqual(told, [['a', 2], ['b', 2], true])
})

test('with wait: false a final error is kept in error', async (t) => {
  const mirror = await played(t, [[RESTART, change('a'), error('FORBIDDEN')]]).bucket.mirror({ wait: false })
  await until(() => mirror.error !== undefined)
  t.like(mirror, { isComplete: false, size: 0, error: { code: 'FORBIDDEN' } })
})

test('the rejection of an async listener is reported, and is not left unhandled', async (t) => {
  const events: unknown[] = []
  const { bucket, streams } = played(t, [[RESTART, READY]], { onEvent: (event) => events.push(event) })
  const mirror = await bucket.mirror()
  const bug = new Error('a bug')
  mirror.subscribe(() => Promise.reject(bug))
  streams[0]!.send(change('a'))
  await until(() => events.length > 0)
  t.deepEqual(events, [{ type: 'listener-failed', error: bug }])
})

test('mirror() waits as long as keys arrive, and then times out', async (t) => {
  const { bucket, streams, clock } = played(t, [[RESTART]], {}, true)
  let code: string | undefined
  void rejection(bucket.mirror({ timeoutMs: 1_000 })).then((failure) => (code = failure.code))
  for (const reply of [change('a'), change('b'), change('c'), mark('cursor', '2')]) {
    streams[0]!.send(reply)
    await turn()
    clock.pass(900)
  }
  t.true((await clock.passUntil(() => code !== undefined)) >= 100)
  t.deepEqual([code, streams[0]!.isClosed], ['TIMEOUT', true])
})

test('mirror() times out if it reads the same keys again and again', async (t) => {
  const answers = Array.from({ length: 100 }, () => [RESTART, placed('a'), placed('b'), error('OVERLOADED')])
  const { bucket, streams, clock } = played(t, answers, {}, true)
  let message = ''
  void rejection(bucket.mirror({ limit: 9 })).then((failure) => (message = failure.message))
  await clock.passUntil(() => message !== '')
  t.regex(message, /no further.*OVERLOADED/)
  t.true(streams.length < 20)
})

test('mirror() rejects on abort, on close, and for options that only a watch has', async (t) => {
  const { db, bucket } = played(t, [])
  for (const options of [{ key: Uint8Array.of(1) }, { cursor: 1 }, { initial: false }, { prefx: 'p' }])
    t.is((await rejection(bucket.mirror(options as never))).code, 'BAD_PARAM')
  const reason = new Error('enough')
  t.is<unknown, unknown>(await rejection(bucket.mirror({ signal: AbortSignal.abort(reason) })), reason)
  const opening = rejection(bucket.mirror())
  await db.close()
  t.is((await opening).code, 'CLOSED')
})

test('over HTTP, a page in the place of a stream is named in the timeout', async (t) => {
  const page = async () =>
    new Response('data: {"type":"ready"}\n\n', { headers: { 'content-type': 'text/html' } })
  const clock = manualClock()
  const db = openedOn(t, { ...clock, fetch: page }, 'http://gateway.example', { transport: 'http' })
  let message = ''
  void rejection(db.bucket('b').mirror({ timeoutMs: 1_000 })).then((failure) => (message = failure.message))
  await clock.passUntil(() => message !== '')
  t.regex(message, /not complete.*gateway\.example: .*HTTP 200 from a server that is not a Rotunda node/)
})

test('over HTTP, a cursor that is too long for a proxy leads to a restart', async (t) => {
  const fetch = async (url: string, { headers }: RequestInit) =>
    new Headers(headers).has('Last-Event-ID') || url.length > 200
      ? new Response('Request Header Or Cookie Too Large', { status: 400 })
      : new Response('id: 0\ndata: {"type":"restart"}\n\n', {
          headers: { 'content-type': 'text/event-stream' },
        })
  const db = openedOn(t, { fetch }, 'http://gateway.example', { transport: 'http' })
  t.like(
    (
      await db
        .bucket('b')
        .watch({ cursor: 'A'.repeat(9_600) })
        .next()
    ).value,
    { type: 'restart' },
  )
})

test('the queue of expiries gives each key once, at its latest time', async (t) => {
  const step = fc.tuple(fc.nat(20), fc.option(fc.nat(60), { nil: undefined }))
  const property = fc.property(fc.array(step, { maxLength: 200, size: 'max' }), (steps) => {
    const queue = new ExpiryQueue()
    const model = new Map<string, number>()
    for (const [nowMs, [number, lifeMs]] of steps.entries()) {
      queue.set(`${number}`, lifeMs === undefined ? undefined : nowMs + lifeMs)
      model.set(`${number}`, nowMs + (lifeMs ?? Number.POSITIVE_INFINITY))
      const due = [...model].flatMap(([key, ms]) => (ms <= nowMs && model.delete(key) ? key : []))
      if (queue.takeDue(nowMs).sort().join() !== due.sort().join()) return false
    }
    return true
  })
  await t.notThrowsAsync(fc.assert(property))
})
