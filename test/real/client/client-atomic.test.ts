/** `db.atomic` against one real node, by each transport. */
import { once } from 'node:events'
import test, { type ExecutionContext } from 'ava'
import { MAX_ATOMIC_VALUE_BYTES } from '../../../src/client/atomic/atomic-key.js'
import type { Client, Schema } from '../../../src/client/node.js'
import { limits } from '../../../src/common/limits.js'
import { until } from '../../support/processes/until.js'
import { all, connected, rejection } from './client-world.js'
import { db, HOUR_MS, hoursLeft, newBucket, node } from './expiry-world.js'

type Atomics = Pick<Client, 'atomic'>

const TRANSPORTS: Record<string, (t: ExecutionContext) => Promise<Atomics>> = {
  websocket: (t) => connected(t, node.url),
  http: (t) => connected(t, node.url, { transport: 'http' }),
  embedded: async () => node,
}
const PATIENT = { timeoutMs: 60_000 }
const times = <Result>(length: number, call: (index: number) => Promise<Result>) =>
  Promise.all(Array.from({ length }, (_, index) => call(index)))

for (const [transport, open] of Object.entries(TRANSPORTS)) {
  test.serial(`${transport}: a refused write shows the present value and version`, async (t) => {
    const names = (await open(t)).atomic<string>(await newBucket())
    t.deepEqual(await names.get('a'), { found: false })
    const claim = await names.create('a', 'one')
    const version = claim.version!
    t.deepEqual(claim, { written: true, version })
    t.deepEqual(await names.get('a'), { found: true, value: 'one', version })
    t.deepEqual(await names.create('a', 'two'), { written: false, value: 'one', version })
    const replaced = await names.replace('a', 'two', { version, ttlMs: HOUR_MS })
    t.true(replaced.written && replaced.version > version)
    t.is(hoursLeft(replaced.expiresAt), 1)
    const refusal = { ...replaced, written: false, value: 'two' }
    t.deepEqual(await names.replace('a', 'three', { version }), refusal)
    t.deepEqual(await names.delete('a', { version }), refusal)
    t.like(await names.delete('a', { version: replaced.version! }), { written: true })
    t.deepEqual(await names.replace('a', 'three', { version }), { written: false })
    t.deepEqual(await names.delete('a'), { written: false })
    for (const key of ['a', 'a', '..', 'b']) await names.set(key, key)
    t.like(await names.delete('b'), { written: true })
    t.deepEqual(await all(names.keys()), ['..', 'a'])
  })

  test.serial(`${transport}: a watch shows values with their versions, and deletes`, async (t) => {
    const name = await newBucket()
    const names = (await open(t)).atomic<string>(name)
    await db.bucket(name).set('plain', 1)
    const { version } = await names.set('a', 'one')
    const watch = names.watch()
    const next = async () => (await watch.next()).value
    t.like(await next(), { type: 'restart' })
    t.like(await next(), { type: 'change', key: 'a', found: true, value: 'one', version })
    t.like(await next(), { type: 'ready' })
    await names.delete('a')
    for await (const event of watch) if (event.type === 'change' && !event.found) break
  })

  test.serial(`${transport}: takes of a busy counter lose no increment`, async (t) => {
    const name = await newBucket()
    const hits = (await open(t)).atomic<number>(name)
    let counted = 0
    let isOver = false
    const counting = times(4, async () => {
      for (; !isOver; counted++) await db.atomic(name).increment('ip', 1, PATIENT)
    })
    await until('the key counts', async () => counted > 0)
    let taken = 0
    for (let turn = 0; turn < 5; turn++) taken += (await hits.take('ip', PATIENT)).value ?? 0
    isOver = true
    await counting
    t.is(taken + ((await hits.get('ip')).value ?? 0), counted)
  })

  test.serial(
    `${transport}: a lock tells its holder, and an endless wait ends with its signal or its turn`,
    async (t) => {
      const name = await newBucket()
      const locks = (await open(t)).atomic(name)
      t.is(await locks.holder('job'), undefined)
      const held = (await locks.tryLock('job', { label: 'Zoë + 1', ttlMs: HOUR_MS }))!
      t.is(await locks.tryLock('job'), undefined)
      const holder = await locks.holder('job')
      t.deepEqual(
        [holder?.label, holder?.version, hoursLeft(holder?.expiresAt)],
        ['Zoë + 1', held.version, 1],
      )
      const [aborter, timeoutMs] = [new AbortController(), Number.POSITIVE_INFINITY]
      const aborted = rejection(locks.lock('job', { timeoutMs, signal: aborter.signal }))
      await until('it waits', async () => (await waiters(name)) === 1)
      aborter.abort()
      t.is(await aborted, aborter.signal.reason)
      await until('it has left', async () => (await waiters(name)) === 0)
      const next = locks.lock('job', { timeoutMs })
      await until('it waits', async () => (await waiters(name)) === 1)
      await held.release()
      t.true((await next).version > held.version)
      await (await next).release()
      t.is(await locks.holder('job'), undefined)
    },
  )

  // test/real/manual/atomic.test.ts has rivals and locks over WebSocket, on three nodes.
  if (transport === 'websocket') continue

  test.serial(
    `${transport}: of concurrent clients, one creates a key, one takes it, and all increments count`,
    async (t) => {
      const name = await newBucket()
      const buckets = await times(3, async () => (await open(t)).atomic<number>(name))
      const by = (index: number) => buckets[index % buckets.length]!
      const claims = await times(12, (index) => by(index).create('name', index, PATIENT))
      t.is(claims.filter(({ written }) => written).length, 1)
      const taken = await times(12, (index) => by(index).take('name', PATIENT))
      t.deepEqual(
        taken.flatMap(({ value }) => value ?? []),
        [claims.findIndex(({ written }) => written)],
      )
      const counts = await times(30, (index) =>
        by(index).increment('hits', 1, { ...PATIENT, ttlMs: HOUR_MS }),
      )
      t.is(new Set(counts.map(({ value }) => value)).size, 30)
      await times(30, (index) => by(index).update('hits', (hits) => hits! + 1, PATIENT))
      // An update keeps the expiry to the millisecond.
      t.like(await by(0).get('hits'), { value: 60, expiresAt: counts[0]!.expiresAt! })
    },
  )

  test.serial(`${transport}: a lock has one holder at a time, and its versions grow`, async (t) => {
    const name = await newBucket()
    const buckets = await times(3, async () => (await open(t)).atomic(name))
    const versions: number[] = []
    let holders = 0
    await times(9, async (index) => {
      const lock = await buckets[index % 3]!.lock('job', PATIENT)
      t.is(++holders, 1)
      t.true(lock.version > (versions.at(-1) ?? 0))
      versions.push(lock.version)
      await db.atomic(name).get('job')
      t.false(lock.signal.aborted)
      holders--
      await lock[Symbol.asyncDispose]()
      t.true(lock.signal.aborted)
    })
    t.deepEqual(await db.atomic(name).get('job'), { found: false })
  })
}

test.serial('an event stream of an atomic key carries text and version', async (t) => {
  const name = await newBucket()
  const { version } = await db.atomic(name, { codec: 'text' }).set('a', 'one')
  const { body } = await fetch(`${node.url}/v1/atomic/${name}/a`, {
    headers: { accept: 'text/event-stream' },
  })
  let text = ''
  for await (const part of body!) {
    text += Buffer.from(part)
    if (text.includes('event: ready')) break
  }
  t.like(JSON.parse(/^data: (.*"change".*)$/m.exec(text)![1]!), {
    key: 'a',
    found: true,
    version,
    value: 'b25l',
    text: 'one',
  })
  t.true(
    ((await (await fetch(`${node.url}/v1/cluster`)).json()) as { features: string[] }).features.includes(
      'atomic',
    ),
  )
})

test.serial('codec and schema apply, and a value that they refuse is not taken', async (t) => {
  const name = await newBucket()
  const when = new Date(5)
  const packed = db.atomic<Date>(name, { codec: 'msgpack' })
  await packed.set('a', when)
  t.deepEqual((await packed.get('a')).value, when)
  const schema: Schema<number> = {
    '~standard': {
      version: 1,
      vendor: 'test',
      validate: (value) => (typeof value === 'number' ? { value } : { issues: [{ message: 'no number' }] }),
    },
  }
  const numbers = db.atomic(name, { schema })
  t.like(await rejection(numbers.create('b', 'text' as never)), { code: 'CODEC' })
  await db.atomic(name).set('b', 'text')
  for (const key of ['a', 'b']) t.like(await rejection(numbers.take(key)), { code: 'CODEC' })
  t.like(await rejection(numbers.increment('b')), { code: 'CODEC', isIndeterminate: false })
  t.like(await rejection(db.atomic(name).increment('b')), { code: 'WRONG_TYPE', isIndeterminate: false })
  t.like(await numbers.delete('a'), { written: true })
  t.deepEqual(await all(numbers.keys()), ['b'])
})

test.serial('wrong arguments are refused, and change nothing', async (t) => {
  const name = await newBucket()
  const names = db.atomic<string>(name)
  const { version } = await names.set('a', 'one')
  const calls = [
    names.replace('a', 'two', {} as never),
    names.replace('a', 'two', { version: 0 }),
    names.delete('a', { version: undefined } as never),
    names.delete('a', { ifVersion: 1 } as never),
    names.delete('a', { context: 'x' } as never),
    names.set('a', 'two', { w: 1 } as never),
    names.set('a', 'two', { ttl: 1 } as never),
    names.increment('a', { ttlMs: 1 } as never),
    db.atomic(name, { codec: 'msgpack' }).increment('n'),
    names.update('a', 'two' as never),
    names.lock('a', { ttlMs: Number.POSITIVE_INFINITY }),
    names.tryLock('a', { label: 'x'.repeat(257) }),
    names.tryLock('a', { labels: 'x' } as never),
  ]
  for (const error of await Promise.all(calls.map(rejection))) t.is(error.code, 'BAD_PARAM', error.message)
  t.like(await rejection(names.get(undefined as never)), { code: 'BAD_KEY' })
  t.is(MAX_ATOMIC_VALUE_BYTES, limits.atomicValueBytes)
  t.like(await rejection(names.set('a', 'x'.repeat(10_000_000))), {
    code: 'TOO_LARGE',
    isIndeterminate: false,
  })
  t.like(await names.get('a'), { version })
})

async function waiters(name: string): Promise<number> {
  return (await db.atomic<{ waiting: string[] }>(name).get('job')).value?.waiting.length ?? 0
}

test.serial(
  'waiters get a lock in order, before its last holder, and do not lengthen its lease',
  async (t) => {
    const name = await newBucket()
    const first = await db.atomic(name).lock('job', { ttlMs: HOUR_MS })
    const { expiresAt } = await db.atomic(name).get('job')
    const order: unknown[] = []
    const turn = async (client: Client, who: unknown) => {
      const lock = await client.atomic(name).lock('job')
      order.push(who)
      await lock.release()
    }
    const turns = []
    for (const who of [1, 2, 3]) {
      turns.push(turn(await connected(t, node.url), who))
      await until(`${who} waits`, async () => (await waiters(name)) === who)
    }
    t.deepEqual((await db.atomic(name).get('job')).expiresAt, expiresAt)
    await first.release()
    await Promise.all([...turns, turn(db, 'again')])
    t.deepEqual(order, [1, 2, 3, 'again'])
  },
)

test.serial('a waiter that times out, is aborted or closed leaves the queue', async (t) => {
  const name = await newBucket()
  const held = await db.atomic(name).lock('job', { ttlMs: HOUR_MS })
  const other = await connected(t, node.url)
  const isLeft = () => until('the queue is empty', async () => (await waiters(name)) === 0)
  const isJoined = () => until('it waits', async () => (await waiters(name)) === 1)
  t.like(await rejection(other.atomic(name).lock('job', { timeoutMs: 300 })), { code: 'TIMEOUT' })
  await isLeft()
  const aborter = new AbortController()
  const aborted = rejection(other.atomic(name).lock('job', { signal: aborter.signal }))
  await isJoined()
  aborter.abort()
  t.is(await aborted, aborter.signal.reason)
  await isLeft()
  const closed = times(2, () => rejection(other.atomic(name).lock('job')))
  await isJoined()
  await other.close()
  t.deepEqual(
    (await closed).map(({ code }) => code),
    ['CLOSED', 'CLOSED'],
  )
  await isLeft()
  await held.release()
})

test.serial('closing a client aborts and releases its locks', async (t) => {
  const name = await newBucket()
  const client = await connected(t, node.url)
  const lock = await client.atomic(name).lock('job')
  await client.close()
  t.like(lock.signal.reason, { code: 'CLOSED' })
  t.deepEqual(await db.atomic(name).get('job'), { found: false })
  await t.notThrowsAsync(lock.release())
})

test.serial('a lock is acquired despite a foreign value in its key, or a dead waiter', async (t) => {
  const locks = db.atomic(await newBucket())
  await locks.create('job', 'a script', { ttlMs: 200 })
  const lock = await locks.lock('job')
  await locks.update('job', (queue) => ({ ...(queue as object), waiting: ['dead'] }))
  await lock.release()
  t.like(await locks.get('job'), { value: { holder: 'dead' } })
  await (await locks.lock('job')).release()
})

test.serial('a holder whose key was taken away is told, and leaves the new value alone', async (t) => {
  const locks = db.atomic(await newBucket())
  const lock = await locks.lock('job', { ttlMs: 1_500 })
  await locks.set('job', 'another')
  if (!lock.signal.aborted) await once(lock.signal, 'abort')
  t.like(lock.signal.reason, { code: 'LOCK_LOST' })
  await lock.release()
  t.like(await locks.get('job'), { value: 'another' })
})
