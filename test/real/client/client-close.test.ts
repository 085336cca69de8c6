/** What `close` does to each public call of the client and of the stores. */
import test, { type ExecutionContext } from 'ava'
import { z } from 'zod'
import { KeyvRotunda } from '../../../src/adapters/caches/keyv.js'
import { rotundaDriver } from '../../../src/adapters/caches/unstorage.js'
import { createCacheHandler } from '../../../src/adapters/next/next.js'
import { RotundaStore as ExpressLimits } from '../../../src/adapters/rate-limits/express-rate-limit.js'
import { rotundaStore } from '../../../src/adapters/rate-limits/fastify-rate-limit.js'
import { rotundaStorage } from '../../../src/adapters/sessions/better-auth.js'
import { RotundaStore as ExpressSessions } from '../../../src/adapters/sessions/express-session.js'
import { RotundaStore as FastifySessions } from '../../../src/adapters/sessions/fastify-session.js'
import type { Client } from '../../../src/client/client.js'
import { TestServer } from '../../support/model/test-server.js'
import { all, connected, rejection, until } from './client-world.js'
import { node } from './expiry-world.js'
import { slowedClient, turns } from './slowed-client.js'

// biome-ignore lint/suspicious/noExplicitAny: one table serves every kind of object
type Any = any
/** The arguments of a call, a function that makes it, or why it needs no row. */
type Row = unknown[] | ((it: Any, db: Any) => Promise<unknown>) | string

const OWN_TEST = 'has a test of its own below'
const NO_REQUEST = 'sends nothing'
const none = (reason: string, names: string) =>
  Object.fromEntries(names.split(' ').map((name) => [name, reason]))
const KEYS = Array.from({ length: 30 }, (_, at) => `k${at}`)
const SESSION = { cookie: { originalMaxAge: null }, user: 'ann' }
const fill = (it: Any) =>
  Promise.all(KEYS.map((key) => it.set(key, { n: 1, at: '2026-01-01T00:00:00.000Z' })))
const firstOf = (method: string) => (it: Any) => it[method]().next()
const schema = z.object({ n: z.number(), at: z.string(), isNew: z.boolean().default(true) })
const migrating = (kind: string) => (_: Any, db: Any) => db[kind]('b', { schema }).migrate()
const withCallback = (method: string) => (it: Any) =>
  new Promise((resolve, reject) =>
    it[method]('k', (error: unknown) => (error ? reject(error) : resolve(0)), 60_000, 1),
  )

const listings = { keys: firstOf('keys'), entries: firstOf('entries'), page: [], count: [] }
const anyBucket = {
  ...listings,
  get: ['k1'],
  getMany: [KEYS],
  set: ['k1', { n: 2 }],
  update: ['k1', async () => ({ n: 2 })],
  delete: ['k1'],
  clear: [],
  watch: OWN_TEST,
  mirror: OWN_TEST,
  ...none(NO_REQUEST, 'index closing'),
}
const plainBucket = {
  ...anyBucket,
  versions: ['k1'],
  put: ['k1', { n: 2 }, { context: null }],
  touch: ['k1', { ttlMs: 60_000 }],
  setMany: [KEYS.map((key) => [key, { n: 2 }])],
  deleteMany: [KEYS],
  ...none('is protected', 'withQuorums changeInTurn updateInTurn admitted'),
}
const sessions = {
  get: ['k1'],
  set: ['new', SESSION],
  compareAndSet: ['k1', 'k1', { ...SESSION, __fastifySessionMetadata: { generation: 'next' } }],
  destroy: ['k1'],
  touch: ['k1', { ...SESSION, cookie: { originalMaxAge: 9e6, expires: new Date(Date.now() + 9e6) } }],
  allOf: ['ann'],
  destroyAllOf: ['ann'],
  ...Object.fromEntries(['all', 'ids', 'length', 'clear', 'purge'].map((name) => [name, []])),
}
const logIn = (it: Any) => Promise.all(['k1', 'k2'].map((id) => it.set(id, SESSION)))
const userOf = (session: Any) => session.user
const fail = (error: unknown) => {
  throw error
}
const rendered = async () => ({
  value: new Response('x').body,
  tags: ['t'],
  timestamp: 1,
  stale: 9,
  revalidate: 9,
  expire: 900,
})

const TABLE: Record<
  string,
  { open(db: Client): Any; prepare?(it: Any, db: Client): unknown; rows: Record<string, Row> }
> = {
  client: {
    open: (db) => db,
    rows: {
      buckets: firstOf('buckets'),
      narrowToken: 'is one request, like the first page of buckets',
      transaction: (db) =>
        db.transaction(async (tx: Any) => {
          for (const key of ['k1', 'k2'])
            tx.set(db.atomic('b'), key, (await tx.get(db.atomic('b'), key)).found)
        }),
      close: OWN_TEST,
      ...none(NO_REQUEST, 'bucket documents atomic reauthenticate'),
      ...none(
        'is for buckets',
        'deadline operation call watch platform admit charge isLight maxPending release queueOf isQueued tell onUserChange',
      ),
    },
  },
  bucket: {
    open: (db) => db.bucket('b'),
    prepare: fill,
    rows: { ...plainBucket, migrate: migrating('bucket') },
  },
  documents: {
    open: (db) => db.documents('b'),
    prepare: fill,
    rows: {
      ...plainBucket,
      change: ['k1', { increment: { n: 1 } }, { return: true }],
      migrate: migrating('documents'),
    },
  },
  atomic: {
    open: (db) => db.atomic('b'),
    prepare: fill,
    rows: {
      ...anyBucket,
      create: ['new', 1],
      replace: ['k1', 1, { version: 1 }],
      take: ['k1'],
      increment: ['new'],
      holder: ['k1'],
      migrate: migrating('atomic'),
      ...none(OWN_TEST, 'lock tryLock'),
    },
  },
  index: {
    open: (db) => db.bucket<Any>('b').index('at'),
    prepare: (it, db) => fill(db.bucket('b')).then(() => it.create()),
    rows: {
      ...listings,
      create: [],
      drop: [],
      mirror: OWN_TEST,
      count: [{ from: new Date(0) }],
      page: [{ below: new Date() }],
    },
  },
  'express-session': {
    open: (db) => new ExpressSessions(db, { userOf }),
    prepare: logIn,
    rows: { ...sessions, createSession: NO_REQUEST },
  },
  'fastify-session': { open: (db) => new FastifySessions(db, { userOf }), prepare: logIn, rows: sessions },
  'better-auth': {
    open: (db) => rotundaStorage(db),
    prepare: (it) => it.set('k', 'x'.repeat(70_000)),
    rows: {
      get: ['k'],
      getAndDelete: ['k'],
      increment: ['n', 60],
      set: ['k', 'y'.repeat(70_000)],
      delete: ['k'],
    },
  },
  'express-rate-limit': {
    open: (db) => new ExpressLimits(db, { onError: fail }),
    prepare: (it) => it.increment('k'),
    rows: {
      increment: (it) => Promise.all([it.increment('k'), it.increment('k')]),
      get: ['k'],
      decrement: ['k'],
      resetKey: ['k'],
      resetAll: [],
      init: NO_REQUEST,
    },
  },
  'fastify-rate-limit': {
    open: (db) => {
      const Store = rotundaStore(db, { onError: fail })
      return Object.assign(new Store({ continueExceeding: true }), { reset: Store.reset })
    },
    prepare: withCallback('incr'),
    rows: {
      incr: withCallback('incr'),
      read: withCallback('read'),
      decr: withCallback('decr'),
      reset: ['k'],
      child: NO_REQUEST,
    },
  },
  keyv: {
    open: (db) => new KeyvRotunda(db),
    prepare: (it) => it.setMany(KEYS.map((key) => ({ key, value: 'x' }))),
    rows: {
      get: ['k1'],
      has: ['k1'],
      getMany: [KEYS],
      hasMany: [KEYS],
      set: ['k1', 'y'],
      setMany: [Array.from({ length: 120 }, (_, at) => ({ key: `k${at}`, value: 'y' }))],
      delete: ['k1'],
      deleteMany: [KEYS],
      clear: [],
      purge: [],
      iterator: 'ends like the iterator of a bucket',
      ...none(NO_REQUEST, 'capabilities namespace on'),
    },
  },
  unstorage: {
    open: (db) => rotundaDriver(db, { onError: fail }),
    prepare: (it) => it.setItem('k', 'x'),
    rows: {
      ...Object.fromEntries(
        'hasItem getItem getItemRaw getMeta removeItem'.split(' ').map((name) => [name, ['k']]),
      ),
      setItem: ['k', 'y'],
      setItemRaw: ['k', new Uint8Array(2_500_000)],
      getKeys: [],
      clear: [],
      watch: 'ends like the watch of a bucket',
      dispose: NO_REQUEST,
    },
  },
  next: {
    open: (db) => {
      const Handler = createCacheHandler(db, { onError: () => {} })
      const pages = new Handler({
        fs: { readFile: async () => 'build' },
        serverDistDir: '',
        _requestHeaders: {},
      })
      return { ...Handler, setPage: pages.set, getPage: pages.get, revalidateTag: pages.revalidateTag }
    },
    prepare: (it) => it.set('k', rendered()),
    rows: {
      get: ['k'],
      set: (it) => it.set('k', rendered()),
      updateTags: [['t']],
      revalidateTag: ['t'],
      getPage: ['k', { kind: 'FETCH' }],
      setPage: ['k', { kind: 'FETCH', data: {}, revalidate: 9 }, { fetchCache: true }],
      ...none(NO_REQUEST, 'refreshTags getExpiration'),
    },
  },
}

/** Its own functions, and all members of its classes but for those of other libraries. */
function methodsOf(it: Any): string[] {
  const names = Object.keys(it).filter((name) => typeof it[name] === 'function')
  for (
    let of = Object.getPrototypeOf(it);
    !/^(Object|Store)$/.test(of.constructor.name);
    of = Object.getPrototypeOf(of)
  )
    names.push(...Object.getOwnPropertyNames(of))
  return [...new Set(names)].filter((name) => name !== 'constructor').sort()
}

async function world(t: ExecutionContext) {
  const server = await TestServer.during(t)
  return { ...slowedClient(server), other: slowedClient(server).db }
}

for (const [owner, { open, prepare, rows }] of Object.entries(TABLE)) {
  test(`${owner}: every method has a row`, async (t) => {
    t.deepEqual(methodsOf(open((await world(t)).db)), Object.keys(rows).sort())
  })

  for (const [method, row] of Object.entries(rows))
    if (typeof row !== 'string')
      test.serial(`${owner}: close waits for every request of ${method}`, async (t) => {
        /** The requests of the call, by the time at which `close` has resolved. */
        const play = async (closesAtOnce: boolean) => {
          const { db, sent, line } = await world(t)
          const it = open(db)
          await prepare?.(it, db)
          sent.length = 0
          const call = typeof row === 'function' ? row(it, db) : it[method](...row)
          if (!closesAtOnce) await call
          // Next.js reads its tags from a mirror, or from the nodes if that has ended.
          const counted = () =>
            sent.filter(
              ({ key }) => owner !== 'next' || !`${key}`.startsWith('tag/') || method.includes('Tag'),
            )
          const closed = db.close().then(() => [
            line.underWay,
            ...counted()
              .map(({ op }) => op)
              .sort(),
          ])
          return (await Promise.all([call, closed]))[1]
        }
        const requests = await play(false)
        t.true(requests.length > 1)
        t.deepEqual(await play(true), requests)
      })
}

test('calls that are made while close waits are refused', async (t) => {
  const { db, other } = await world(t)
  const [bucket, store] = [db.bucket('b'), new ExpressSessions(db)]
  const first = bucket.setMany(KEYS.map((key) => [key, 1]))
  const closed = db.close()
  const late = [
    bucket.get('k'),
    bucket.setMany([['late', 1]]),
    bucket.count(),
    bucket.clear(),
    all(bucket.keys()),
  ]
  for (const error of await Promise.all(
    [...late, db.atomic('b').lock('k'), store.destroy('s')].map(rejection),
  ))
    t.is(error.code, 'CLOSED')
  await Promise.all([first, closed])
  t.is(await other.bucket('b').count(), KEYS.length)
})

test('close ends watches and mirrors while it waits for a call', async (t) => {
  const db = await connected(t, node.url)
  const index = db.bucket<Any>('watched').index('at')
  await index.create()
  const mirrors = await Promise.all([
    db.bucket('watched').mirror(),
    db.atomic('watched').mirror(),
    index.mirror(),
  ])
  const watched = Promise.all([all(db.bucket('watched').watch()), all(db.atomic('watched').watch())])
  const updated = db
    .bucket('updated')
    .update('k', () => watched.then(() => mirrors.some(({ isCurrent }) => isCurrent)))
  await db.close()
  t.false((await updated).value)
})

test('a loop that awaits close gets CLOSED for a later page of its listing', async (t) => {
  const { db } = await world(t)
  const bucket = db.bucket('b')
  await bucket.setMany(Array.from({ length: 1_001 }, (_, at) => [`k${at}`, at]))
  const iterate = async () => {
    for await (const _ of bucket.keys()) await db.close()
  }
  t.is((await rejection(iterate())).code, 'CLOSED')
})

test('a held lock is released after the pending writes, and a wait for a lock ends at once', async (t) => {
  const { db, sent, other } = await world(t)
  const locks = db.atomic('locks')
  const lock = await locks.lock('held')
  await other.atomic('locks').lock('taken')
  const waits = [locks.lock('taken'), locks.lock('taken'), locks.tryLock('free')].map(rejection)
  const written = db.bucket('b').setMany(KEYS.map((key) => [key, 1]))
  await Promise.all([db.close(), written])
  for (const { code } of await Promise.all(waits)) t.is(code, 'CLOSED')
  t.like(sent.at(-1), { op: 'lock.release', key: 'held' })
  t.true(lock.signal.aborted)
  t.is(await other.atomic('locks').holder('held'), undefined)
})

test('a holder is told to stop at once, and its lease is renewed while close waits', async (t) => {
  const { db, sent, other } = await world(t)
  const lock = await db.atomic('locks').lock('k', { ttlMs: 9_000 })
  const renewals = () => sent.filter(({ op }) => op === 'lock.renew').length
  const updated = db.bucket('b').update('k', async () => {
    const before = renewals()
    await until(() => renewals() > before)
    return (await other.atomic('locks').holder('k'))?.version
  })
  const closed = db.close()
  t.true(lock.signal.aborted)
  t.is(lock.signal.reason.code, 'CLOSED')
  t.is((await updated).value, lock.version)
  await closed
  t.is(await other.atomic('locks').holder('k'), undefined)
})

test('a lock can be released while close waits', async (t) => {
  const { db, other } = await world(t)
  const lock = await db.atomic('locks').lock('k')
  const updated = db.bucket('b').update('k', async () => {
    await lock.release()
    return (await other.atomic('locks').holder('k')) ?? 'free'
  })
  await db.close()
  t.is((await updated).value, 'free')
})

test("the listener of a lock's signal can write, and call close again", async (t) => {
  const { db, other } = await world(t)
  const { signal } = await db.atomic('locks').lock('k')
  const made: Promise<unknown>[] = []
  signal.addEventListener('abort', () => made.push(db.bucket('b').set('leader', 'none'), db.close()))
  await db.close()
  t.is((await Promise.all(made)).length, 2)
  t.is(await other.atomic('locks').holder('k'), undefined)
})

test('a callback that does not await close lets its call finish', async (t) => {
  for (const kind of ['bucket', 'atomic'] as const) {
    const { db, other } = await world(t)
    await fill(db[kind]('b'))
    t.is(await db[kind]('b').clear({ onProgress: () => void db.close() }), KEYS.length)
    t.is(await other[kind]('b').count(), 0)
  }
})

const STUCK: Record<string, (db: Client, close: () => Promise<void>) => Promise<unknown>> = {
  "an update's function that awaits close": (db, close) =>
    db.bucket('b').update('k', () => close().then(() => 1)),
  "a page's onError that awaits close": async (db, close) => {
    await db.bucket('b', { codec: 'text' }).set('k', 'no JSON')
    return db.bucket('b').page({ onError: close })
  },
  'a source of setMany that awaits close': (db, close) =>
    db.bucket('b').setMany(
      (async function* () {
        await close()
        yield ['k', 1] as const
      })(),
    ),
  'a stream with a size that awaits close': (db, close) => {
    const stream = {
      size: 0,
      async *[Symbol.asyncIterator]() {
        await close()
        yield 'k'
      },
    }
    return db.bucket('b').deleteMany(stream)
  },
  'an endless source of deleteMany': (db, close) =>
    db.bucket('b').deleteMany(
      (function* () {
        for (let at = 0; ; at++) yield at === 10 ? `${void close()}` : `k${at}`
      })(),
    ),
}

for (const [what, call] of Object.entries(STUCK))
  test(`close waits only for one timeout for ${what}`, async (t) => {
    const { db, expire } = await world(t)
    let closed: Promise<void> | undefined
    const ended = call(db, () => (closed = db.close())).catch((error) =>
      t.regex(error.code, /^(CLOSED|TIMEOUT)$/),
    )
    await until(() => closed !== undefined)
    await turns(5)
    expire()
    await t.notThrowsAsync(Promise.all([closed, ended]))
  })
