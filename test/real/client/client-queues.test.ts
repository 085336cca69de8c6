/** Many calls of one client at once: of one key, and of many. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { getEventListeners } from 'node:events'
import test, { type ExecutionContext } from 'ava'
import { Client } from '../../../src/client/client.js'
import { connect, union } from '../../../src/client/node.js'
import { nodePlatform } from '../../../src/client/node-platform.js'
import type { Fields } from '../../../src/client/transport/target.js'
import { limits } from '../../../src/common/limits.js'
import { LocalTargets } from '../../../src/embedded/local-targets.js'
import { startNode } from '../../../src/index.js'
import { TestServer } from '../../support/model/test-server.js'
import { connected, manualClock, opened, openedOn, rejection, until, urlOf } from './client-world.js'

const times = <T>(length: number, make: (index: number) => T): T[] =>
  Array.from({ length }, (_, index) => make(index))
const increment = (count = 0): number => count + 1
const outcomes = (calls: Promise<unknown>[]): Promise<string[]> =>
  Promise.all(
    calls.map((call) =>
      call.then(
        () => 'ok',
        (error) => error.code ?? error.message,
      ),
    ),
  )

/** A client in this process, whose requests `refuse` may answer with the code of an error. */
async function refusing(t: ExecutionContext, refuse: (fields: Fields, underWay: number) => string | false) {
  const server = await TestServer.during(t)
  let underWay = 0
  const targets = new LocalTargets((fields, answer) => {
    const code = refuse(fields, underWay)
    if (code)
      return answer({
        status: 'error',
        code,
        message: code,
        written: 'no',
        ...(code === 'OVERLOADED' && { retryAfterSeconds: 600 }),
      })
    underWay++
    server.api.perform(fields, (reply) => {
      underWay--
      answer(reply)
    })
  })
  return new Client(nodePlatform, targets, { timeoutMs: 60_000 })
}

for (const transport of ['websocket', 'http', 'in-process'] as const) {
  test.serial(`${transport}: parallel updates of a key all count, and share writes`, async (t) => {
    const { server, db } = await opened(t, { transport })
    const keys = ['ü', Buffer.from('ü')]
    const updates = await Promise.all(
      times(500, (index) => db.bucket<number>('b').update(keys[index % 2]!, increment)),
    )
    t.deepEqual(
      updates.map(({ value }) => value),
      times(500, increment),
    )
    t.is((await db.bucket('b').get('ü')).value, 500)
    t.true(server.database.seen.length < 250)
  })
}

test.serial('sets, updates and deletes of a key keep the order of their calls', async (t) => {
  const { db } = await opened(t, { transport: 'in-process' })
  const bucket = db.bucket<number>('b')
  const orders = times(3 ** 5, (number) => number.toString(3).padStart(5, '0'))
  await Promise.all(
    orders.map(async (order) => {
      let expected: number | undefined
      await Promise.all(
        [...order].map((kind, index) => {
          expected = [10 * index, increment(expected), undefined][Number(kind)]
          if (kind === '0') return bucket.set(order, 10 * index)
          return kind === '1' ? bucket.update(order, increment) : bucket.delete(order)
        }),
      )
      t.is((await bucket.get(order)).value, expected, order)
    }),
  )
})

for (const transport of ['websocket', 'http'] as const)
  test.serial(`${transport}: a read sees the writes before it, and none after it`, async (t) => {
    const bucket = (await opened(t, { transport })).db.bucket<number>('b')
    const writes = {
      set: (key: string) => bucket.set(key, 1),
      put: (key: string) => bucket.put(key, 1, { context: null }),
      update: (key: string) => bucket.update(key, increment),
      slow: (key: string) => bucket.update(key, () => bucket.get('other').then(() => 1)),
    }
    for (const [key, write] of Object.entries(writes)) {
      const [before, , read, [many], { versions }, , after] = await Promise.all([
        bucket.get(key),
        write(key),
        bucket.get(key),
        bucket.getMany([key]),
        bucket.versions(key),
        bucket.delete(key),
        bucket.get(key),
      ])
      t.deepEqual(
        [before, read, many, versions[0], after].map((one) => one?.value),
        [undefined, 1, 1, 1, undefined],
        key,
      )
    }
  })

for (const transport of ['websocket', 'http'] as const)
  test.serial(
    `${transport}: gets between sets return exactly the value before them, without requests`,
    async (t) => {
      const { server, db } = await opened(t, { transport })
      const bucket = db.bucket<number>('b')
      const pairs = await Promise.all(
        times(12, (index) => Promise.all([bucket.set('k', index), bucket.get('k')])),
      )
      const reads = pairs.map(([, read]) => read)
      t.deepEqual(
        reads.map(({ value }) => value),
        times(12, Number),
      )
      t.is(server.database.seen.length, 4)
      t.is(new Set(reads.map(({ etag }) => etag)).size, 12)
      await bucket.put('k', 99, { context: reads[5]!.context })
      t.is((await bucket.versions('k')).versions.length, 2)
    },
  )

test.serial('a get does not return the value of a set that was refused', async (t) => {
  const db = await refusing(
    t,
    ({ value }) => Number(Buffer.from((value as Uint8Array) ?? [])) > 2 && 'FORBIDDEN',
  )
  const bucket = db.bucket<number>('b')
  const calls = times(6, (index) => [bucket.set('k', index), bucket.get('k')] as const)
  t.deepEqual(
    await outcomes(calls.map(([set]) => set)),
    times(6, (index) => (index > 2 ? 'FORBIDDEN' : 'ok')),
  )
  t.deepEqual(await Promise.all(calls.map(async ([, get]) => (await get).value)), [0, 1, 2, 2, 2, 2])
})

test.serial('a set that times out after a get has joined it may have taken effect', async (t) => {
  const server = await TestServer.during(t)
  let release: (() => void) | undefined
  const targets = new LocalTargets((fields, answer) => {
    const perform = () => server.api.perform(fields, answer)
    if (String(Buffer.from((fields.value as Uint8Array) ?? [])) === '2') release = perform
    else perform()
  })
  const bucket = new Client(nodePlatform, targets, { timeoutMs: 60_000 }).bucket('b')
  const first = bucket.set('k', 0)
  const late = rejection(bucket.set('k', 1, { timeoutMs: 200 }))
  const rest = Promise.all([bucket.get('k'), bucket.set('k', 2), first])
  const { isIndeterminate } = await late
  await until(() => release !== undefined)
  release!()
  t.is((await rest)[0].value, isIndeterminate ? 1 : 0)
})

test.serial('reads among a backlog of writes see their writes, which still share requests', async (t) => {
  const { server, db } = await opened(t, { transport: 'in-process' })
  const bucket = db.bucket<number>('b')
  const pairs = await Promise.all(
    times(300, () => Promise.all([bucket.update('k', increment), bucket.get('k')])),
  )
  t.true(pairs.every(([written, read], index) => written.value === index + 1 && read.value! > index))
  t.true(server.database.seen.length < 300 + 150)
})

test.serial('reads do not wait for each other, and a stuck one does not fail a write', async (t) => {
  const server = await TestServer.during(t)
  const targets = new LocalTargets(
    (fields, answer) => fields.r === 'all' || server.api.perform(fields, answer),
  )
  const bucket = new Client(nodePlatform, targets, { timeoutMs: 60_000 }).bucket('b')
  const aborter = new AbortController()
  const stuck = rejection(bucket.get('k', { r: 'all', signal: aborter.signal }))
  t.false((await bucket.get('k')).found)
  await bucket.set('k', 1, { timeoutMs: 4_000 })
  aborter.abort()
  t.is((await stuck).name, 'AbortError')
})

test.serial('a read from outside waits for the function of an update, within its own limits', async (t) => {
  const bucket = (await opened(t, { maxPending: 3 })).db.bucket<number>('b')
  let finish: ((value: number) => void) | undefined
  const update = bucket.update('k', () => new Promise((resolve) => (finish = resolve)))
  await until(() => finish !== undefined)
  const read = bucket.get('k')
  const refused = [bucket.get('k', { timeoutMs: 20 }), bucket.get('k')]
  t.deepEqual(await outcomes(refused), ['TIMEOUT', 'OVERLOADED'])
  finish!(7)
  await update
  t.is((await read).value, 7)
})

for (const [name, platform] of Object.entries({
  Node: {},
  'a browser': { asyncContext: undefined as never },
}))
  test.serial(`in ${name}, a read by the function of an update waits for no such function`, async (t) => {
    const server = await TestServer.during(t)
    // Longer than the test may take, so the guard against deadlocks cannot help.
    const bucket = openedOn(t, platform, urlOf(server), { timeoutMs: 600_000 }).bucket<number>('b')
    const reading = (key: string) => async () => {
      await null
      return increment((await bucket.get(key)).value)
    }
    const own = await Promise.all(times(5, () => bucket.update('k', reading('k'))))
    t.deepEqual(
      own.map(({ value }) => value),
      [1, 2, 3, 4, 5],
    )
    await t.notThrowsAsync(Promise.all([bucket.update('a', reading('z')), bucket.update('z', reading('a'))]))
  })

test.serial('parallel sets share a write, unless they ask for different quorums', async (t) => {
  const sent: unknown[] = []
  const db = await refusing(t, ({ value, w }) => {
    sent.push([Buffer.from(value as Uint8Array).toString(), w])
    return false
  })
  await Promise.all(times(300, (index) => db.bucket('b').set('k', index, { w: index < 200 ? 'all' : 1 })))
  t.deepEqual(sent, [
    ['0', 'all'],
    ['199', 'all'],
    ['299', 1],
  ])
})

test.serial('shared writes end with the expiry that single ones would give', async (t) => {
  const node = await startNode({
    name: 'a',
    engine: 'memory',
    listen: '127.0.0.1:0',
    peerListen: '127.0.0.1:0',
  })
  t.teardown(() => node.stop())
  const bucket = (await connected(t, node.url)).bucket<number>('b')
  const DAY_MS = 86_400_000
  const set = (days?: number) => bucket.set('k', 0, { ttlMs: days && days * DAY_MS })
  const update = (days?: number) => bucket.update('k', increment, { ttlMs: days && days * DAY_MS })
  const daysAfter = async (...calls: Promise<unknown>[]) => {
    await Promise.all(calls)
    const { expiresAt } = await bucket.get('k')
    return expiresAt && Math.round((expiresAt.getTime() - Date.now()) / DAY_MS)
  }
  t.is(await daysAfter(set(1), set(9), set(2)), 2)
  t.is(await daysAfter(update(), update(), update()), 2)
  t.is(await daysAfter(update(), update(9), update(3), update()), 3)
  t.is(await daysAfter(update(), update(Number.POSITIVE_INFINITY), update()), undefined)
  t.is(await daysAfter(set(1), set(1), bucket.touch('k', { ttlMs: 5 * DAY_MS })), 5)
  const touch = (days: number) => bucket.touch('k', { ttlMs: days * DAY_MS })
  t.is(await daysAfter(touch(7), update()), 7)
  t.is(await daysAfter(touch(9), set(1)), 1)
  t.true((await Promise.all([touch(2), bucket.delete('k')]))[0])
  t.is(await daysAfter(set(1), set(1), set()), undefined)
})

test.serial('the context of a call covers nothing that later calls wrote', async (t) => {
  const { db } = await opened(t)
  const bucket = db.bucket<number>('b')
  for (const write of [(index: number) => bucket.set('k', index + 1), () => bucket.update('k', increment)]) {
    const written = await Promise.all(times(4, write))
    await bucket.delete('k', written[2]!)
    t.is((await bucket.get('k')).value, 4)
    await bucket.delete('k', written[3]!)
    t.false((await bucket.get('k')).found)
  }
})

test.serial('a call that fails in a shared write fails alone, and leaves no trace', async (t) => {
  const { db } = await opened(t)
  const bucket = db.bucket<unknown[]>('b')
  const large = 'x'.repeat(limits.valueBytes)
  const add = (item: unknown, options = {}) =>
    bucket.update(
      'k',
      (list = []) => {
        list.push(item)
        if (item === 'throws') throw new Error('thrown')
        return list
      },
      options,
    )
  const aborter = new AbortController()
  const { signal } = aborter
  const updates = [add(1), add(2), add('throws'), add(3n), add(4, { signal }), add(5), add(large)]
  const sets = [
    bucket.set('s', [1]),
    bucket.set('s', [2]),
    bucket.set('s', [large]),
    bucket.set('s', [4], { signal }),
  ]
  aborter.abort(new Error('aborted'))
  t.deepEqual(await Promise.all([outcomes(updates), outcomes(sets)]), [
    ['ok', 'ok', 'thrown', 'CODEC', 'aborted', 'ok', 'TOO_LARGE'],
    ['ok', 'ok', 'TOO_LARGE', 'aborted'],
  ])
  t.deepEqual(
    (await bucket.getMany(['k', 's'])).map(({ value }) => value),
    [[1, 2, 5], [2]],
  )
})

/** A client whose third write is stored, while its answer waits for `answer`. Its time follows `clock`. */
async function losingAnswer(t: ExecutionContext) {
  const server = await TestServer.during(t)
  const held: { writes: number; answer?: () => void } = { writes: 0 }
  const targets = new LocalTargets((fields, answer) => {
    if (fields.op === 'get' || ++held.writes !== 3) return server.api.perform(fields, answer)
    server.api.perform(fields, (reply) => {
      held.answer = () => answer(reply)
    })
  })
  const clock = manualClock()
  return { held, clock, db: new Client({ ...nodePlatform, ...clock }, targets, { timeoutMs: 60_000 }) }
}

for (const kind of ['bucket', 'documents'] as const)
  for (const last of ['set', 'delete'] as const) {
    const play = async (t: ExecutionContext, options: { timeoutMs?: number; signal?: AbortSignal }) => {
      const { held, clock, db } = await losingAnswer(t)
      const bucket = kind === 'bucket' ? db.bucket<{ n: number }>('b') : db.documents<{ n: number }>('b')
      await bucket.set('k', { n: 0 })
      const [, replaced] = [bucket.set('k', { n: 1 }), bucket.set('k', { n: 2 })]
      const sent = last === 'set' ? bucket.set('k', { n: 3 }, options) : bucket.delete('k', options)
      const checkKey = async () => t.is((await bucket.get('k')).value?.n, last === 'set' ? 3 : undefined)
      return { held, clock, replaced, sent, checkKey }
    }

    test(`${kind}: after an indeterminate ${last}, the set that it stood for is not sent`, async (t) => {
      const { held, clock, replaced, sent, checkKey } = await play(t, { timeoutMs: 1_000 })
      await until(() => held.answer !== undefined)
      const errors = await clock.passDuring(Promise.all([rejection(sent), rejection(replaced)]))
      t.like(errors, [
        { code: 'TIMEOUT', isIndeterminate: true },
        { code: 'TIMEOUT', isIndeterminate: false, isRetryable: false },
      ])
      t.is(held.writes, 3)
      await checkKey()
    })

    test(`${kind}: an aborted ${last} goes on for the set that it stands for`, async (t) => {
      const aborter = new AbortController()
      const { held, replaced, sent, checkKey } = await play(t, { signal: aborter.signal })
      await until(() => held.answer !== undefined)
      aborter.abort('aborted')
      t.is(await sent.catch(String), 'aborted')
      held.answer!()
      await replaced
      t.is(held.writes, 3)
      await checkKey()
    })
  }

test.serial('no update builds on one that was aborted during its change', async (t) => {
  const bucket = (await opened(t)).db.bucket<number>('b')
  const aborter = new AbortController()
  const aborting = (): number => {
    aborter.abort()
    return 100
  }
  await bucket.set('k', 0)
  await outcomes([
    bucket.update('k', increment),
    bucket.update('k', aborting, aborter),
    bucket.update('k', increment),
  ])
  t.is((await bucket.get('k')).value, 2)
})

test.serial('if a shared write fails, so do all updates in it', async (t) => {
  let puts = 0
  const db = await refusing(t, ({ op }) => op === 'put' && ++puts > 1 && 'FORBIDDEN')
  const updates = times(3, () => db.bucket<number>('b').update('k', increment))
  t.deepEqual(await outcomes(updates), ['ok', 'FORBIDDEN', 'FORBIDDEN'])
})

test.serial(
  'a slow update does not hold up earlier ones; later ones keep their own time limit',
  async (t) => {
    const { db } = await opened(t)
    const bucket = db.bucket<number>('b')
    let isReleased = false
    const earlier = times(3, () => bucket.update('k', increment))
    const slow = bucket.update('k', (count) => until(() => isReleased).then(() => increment(count)))
    const later = bucket.update('k', increment)
    await Promise.all(earlier)
    t.like(await rejection(bucket.delete('k', { timeoutMs: 20 })), {
      code: 'TIMEOUT',
      isIndeterminate: false,
    })
    isReleased = true
    await Promise.all([slow, later])
    t.is((await bucket.get('k')).value, 5)
  },
)

test.serial(
  'the function of an update runs in the context of its caller, and may write its own key',
  async (t) => {
    const { db } = await opened(t)
    const bucket = db.bucket<unknown[]>('b', { merge: union })
    const storage = new AsyncLocalStorage()
    t.teardown(() => storage.disable())
    await Promise.all(
      times(3, (user) =>
        storage.run(user, () => bucket.update('k', (list = []) => [...list, storage.getStore()])),
      ),
    )
    t.deepEqual((await bucket.get('k')).value, [0, 1, 2])
    await bucket.update('k', () => bucket.set('k', ['inner']).then(() => ['outer']))
    t.deepEqual((await bucket.get('k')).value, ['inner', 'outer'])
  },
)

test.serial('an update that meets the sibling cap reads again, and calls its function once', async (t) => {
  const { db } = await opened(t)
  const bucket = db.bucket<number[]>('b', { merge: union })
  let calls = 0
  await bucket.update('k', async () => {
    calls++
    await Promise.all(times(limits.siblings, (index) => bucket.put('k', [index], { context: null })))
    t.is((await rejection(bucket.put('k', [], { context: null }))).code, 'TOO_MANY_SIBLINGS')
    return [-1]
  })
  t.is(calls, 1)
  t.is((await bucket.get('k')).value!.length, limits.siblings + 1)
})

test.serial('a set that meets the sibling cap is tried again', async (t) => {
  let requests = 0
  const bucket = (await refusing(t, () => ++requests === 1 && 'TOO_MANY_SIBLINGS')).bucket('b')
  await bucket.set('k', 1)
  t.is((await bucket.get('k')).value, 1)
})

test.serial('close lets queued writes finish', async (t) => {
  const { server, db } = await opened(t)
  const updates = outcomes(times(5, () => db.bucket<number>('b').update('k', increment)))
  await db.close()
  t.deepEqual(new Set(await updates), new Set(['ok']))
  t.is(String((await server.get('/v1/kv/b/k')).body), '5')
})

test.serial('a burst waits for its turn, with one listener on its signal', async (t) => {
  const { db } = await opened(t)
  const bucket = db.bucket<string>('b')
  const { signal } = new AbortController()
  const keys = times(10_500, String)
  const sets = keys.map((key) => bucket.set(key, key, { signal }))
  t.is(getEventListeners(signal, 'abort').length, 1)
  await Promise.all(sets)
  t.is((await bucket.getMany(keys, { signal })).map(({ value }) => value).join(), keys.join())
  t.is(getEventListeners(signal, 'abort').length, 0)
})

test.serial('a burst slows down to what the node takes', async (t) => {
  const db = await refusing(t, (_, underWay) => underWay >= 50 && 'OVERLOADED')
  t.deepEqual(
    new Set(await outcomes(times(2_000, (key) => db.bucket('b').set(`${key}`, 1)))),
    new Set(['ok']),
  )
})

test.serial('a call that gets no turn in time is never sent', async (t) => {
  const { server, db } = await opened(t, { transport: 'in-process' })
  const bucket = db.bucket('b')
  server.database.paused = true
  const reads = times(1_100, () => bucket.get('other'))
  const error = await rejection(bucket.set('k', 1, { timeoutMs: 20 }))
  t.like(error, { code: 'TIMEOUT', isIndeterminate: false, isRetryable: true })
  server.database.resume()
  await Promise.all(reads)
  t.false((await bucket.get('k')).found)
})

test.serial('waiting calls are bounded in bytes, and give them back', async (t) => {
  const { db } = await opened(t)
  const value = new Uint8Array(2 ** 20)
  for (const key of ['first', 'again']) {
    const said = await outcomes(times(300, () => db.bucket('b', { codec: 'bytes' }).set(key, value)))
    t.deepEqual(
      said,
      times(300, (index) => (index < 255 ? 'ok' : 'OVERLOADED')),
    )
  }
})

test('the function of an update may write its own key after an await, too', async (t) => {
  const node = await startNode({
    name: 'nested',
    engine: 'memory',
    listen: '127.0.0.1:0',
    peerListen: '127.0.0.1:0',
  })
  t.teardown(() => node.stop())
  const lists = node.bucket<string[]>('lists', { merge: union, rerun: false })
  await lists.update('k', async () => {
    await lists.get('k')
    await lists.update('k', () => ['inner'])
    await lists.update('k', (list = []) => [...list, 'again'])
    return ['outer']
  })
  t.deepEqual((await lists.get('k')).value?.toSorted(), ['again', 'inner', 'outer'])
})

test('bulk calls keep within maxPending, and a misplaced time to live is never ignored', async (t) => {
  const node = await startNode({
    name: 'bounded',
    engine: 'memory',
    listen: '127.0.0.1:0',
    peerListen: '127.0.0.1:0',
  })
  t.teardown(() => node.stop())
  const db = await connect(node.url, { maxPending: 5 })
  t.teardown(() => db.close())
  const bucket = db.bucket<number>('b')
  await bucket.setMany(times(50, (index) => [`k${index}`, index] as const))
  const read = await bucket.get('k49')
  t.is(read.value, 49)
  await t.throwsAsync(async () => bucket.put('k49', 0, { ...read, ttl: 5 } as never), { message: /ttlMs/ })
  await t.throwsAsync(connect(node.url, { ttlMs: 5 } as never), { message: /each write/ })
})
