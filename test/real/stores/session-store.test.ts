/** The stores for express-session and @fastify/session. Races are played in a fixed order. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { createServer, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import test, { type ExecutionContext } from 'ava'
import session, { type SessionData } from 'express-session'
import { RotundaStore, type RotundaStoreOptions } from '../../../src/adapters/sessions/express-session.js'
import { RotundaStore as FastifyStore } from '../../../src/adapters/sessions/fastify-session.js'
import type { Client } from '../../../src/client/client.js'
import { connect, perField } from '../../../src/client/node.js'
import { limits } from '../../../src/common/limits.js'
import { startTestCluster } from '../../../src/testing/index.js'
import { db, HOUR_MS, hoursLeft, newBucket, overHttp } from '../client/expiry-world.js'

declare module 'express-session' {
  interface SessionData {
    cart?: string[]
    user?: string | number
  }
}

function sessionFor(ms: number, ...cart: string[]): SessionData {
  return { cookie: { originalMaxAge: ms, expires: new Date(Date.now() + ms) }, cart }
}

/** The store of one process. `hooks` run between its read and its write of a session, after that write, and before a delete. */
function storeOn(Store: typeof RotundaStore, client: Client, options: RotundaStoreOptions) {
  const hooks: Partial<Record<'beforePut' | 'afterPut' | 'beforeDelete', () => Promise<unknown>>> = {}
  const calls: string[] = []
  const bucket: Client['bucket'] = (name, bucketOptions) => {
    const hooked = client.bucket(name, bucketOptions)
    for (const method of ['get', 'versions', 'put', 'set', 'touch', 'delete', 'keys'] as const) {
      const call = hooked[method].bind(hooked) as (...given: unknown[]) => never
      hooked[method] = (...given: unknown[]) => {
        calls.push(`${method}${String(name).replace(options.bucket!, '')}`)
        return call(...given)
      }
    }
    // A login gives the read of its entry a second, which a busy machine may exceed.
    const versions = hooked.versions.bind(hooked)
    hooked.versions = (key, how) => versions(key, { ...how, timeoutMs: 60_000 })
    const remove = hooked.delete.bind(hooked)
    hooked.delete = async (...given) => {
      if (hooks.beforeDelete) await hooks.beforeDelete()
      return await remove(...given)
    }
    const put = hooked.put.bind(hooked)
    hooked.put = async (...given) => {
      if (name !== options.bucket) return await put(...given)
      await hooks.beforePut?.()
      const written = await put(...given)
      await hooks.afterPut?.()
      return written
    }
    return hooked
  }
  const store = new Store({ bucket }, options)
  return {
    store,
    hooks,
    /** The calls of the client since the last look, with the suffix of their bucket. */
    calls: () => calls.splice(0),
    get: promisify(store.get.bind(store)),
    set: promisify(store.set.bind(store)),
    touch: promisify(store.touch.bind(store)),
    destroy: promisify(store.destroy.bind(store)),
  }
}

/** Two processes, and the session `s`, which has an hour to live. */
async function opened(
  Store: typeof RotundaStore,
  client: Client,
  options: RotundaStoreOptions = {},
  properties?: object,
) {
  const bucket = await newBucket(properties)
  const [a, b] = [
    storeOn(Store, client, { bucket, ...options }),
    storeOn(Store, client, { bucket, ...options }),
  ]
  await a.set('s', sessionFor(HOUR_MS))
  return { a, b, bucket, raw: db.bucket<{ value: SessionData; until: number }>(bucket) }
}

/** An application that puts the path of each request into the cart, and shows the cart. */
async function application(t: ExecutionContext, store: RotundaStore, during: (item: string) => unknown) {
  const middleware = session({ store, secret: 's', resave: false, saveUninitialized: false })
  const server = createServer((request, response) => {
    // biome-ignore lint/suspicious/noExplicitAny: it takes Express's requests, and needs only Node's
    middleware(request as any, response as any, async (error) => {
      t.is(error, undefined)
      const { session } = request as IncomingMessage & { session: session.Session & SessionData }
      const item = request.url!.slice(1)
      await during(item)
      if (item === 'logout') return void session.destroy(() => response.end('bye'))
      if (item !== '') session.cart = [...(session.cart ?? []), item]
      response.end(JSON.stringify(session.cart ?? null))
    })
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => server.close())
  const { port } = server.address() as AddressInfo
  let held = ''
  return async (path: string): Promise<string> => {
    const answer = await fetch(`http://127.0.0.1:${port}${path}`, { headers: { cookie: held } })
    held = answer.headers.get('set-cookie')?.split(';')[0] ?? held
    return answer.text()
  }
}

/** Longer than a cluster keeps a value that expires. */
const DECADES_MS = 20 * 365 * 24 * HOUR_MS
const STORES = Object.entries({
  express: RotundaStore,
  fastify: FastifyStore as unknown as typeof RotundaStore,
})

test('a request that changes the session does not undo a logout', async (t) => {
  const bucket = await newBucket()
  const during = (item: string): unknown => item === 'slow' && browse('/logout')
  const browse = await application(t, new RotundaStore(db, { bucket }), during)
  await browse('/milk')
  t.is(await browse('/'), '["milk"]')
  t.is(await browse('/slow'), '["milk","slow"]')
  t.is(await browse('/'), 'null')
  t.true((await db.bucket(bucket).keys().next()).done)
})

for (const [name, Store] of STORES) {
  for (const resolve of ['siblings', 'newest'])
    test(`${name}, resolve ${resolve}: a logout in the middle of a save holds`, async (t) => {
      const { a, b, raw } = await opened(Store, db, {}, { resolve })
      a.hooks.beforePut = () => b.destroy('s')
      await a.set('s', { ...(await a.get('s'))!, cart: ['milk'] })
      t.is(await a.get('s'), null)
      t.false((await raw.get('s')).found)
    })

  test(`${name}: a logout holds if the saving process dies after its write`, async (t) => {
    const { a, b, raw } = await opened(Store, db)
    a.hooks.beforePut = () => promisify(b.store.clear.bind(b.store))()
    a.hooks.afterPut = () => Promise.reject(new Error('died'))
    await t.throwsAsync(a.set('s', (await a.get('s'))!), { message: 'died' })
    t.true((await raw.get('s')).found)
    t.is(await b.get('s'), null)
    t.false((await raw.get('s')).found)
  })

  test(`${name}: a new session may take the id of a destroyed one`, async (t) => {
    const { a, b } = await opened(Store, db)
    await a.destroy('s')
    await b.set('s', sessionFor(HOUR_MS, 'new'))
    t.deepEqual((await a.get('s'))?.cart, ['new'])
  })

  test(`${name}: a touch moves the expiry of session and cookie, and revives nothing`, async (t) => {
    const { a } = await opened(Store, db)
    await a.touch('s', sessionFor(3 * HOUR_MS, 'not saved'))
    const touched = (await a.get('s'))!
    t.deepEqual([hoursLeft(touched.cookie.expires), touched.cart], [3, []])
    await a.touch('s', sessionFor(50))
    await sleep(60)
    await a.touch('s', sessionFor(HOUR_MS))
    await a.set('s', touched)
    t.is(await a.get('s'), null)
  })

  test(`${name}: 300 parallel saves and touches leave one version`, async (t) => {
    const { a, raw } = await opened(Store, db)
    await Promise.all(
      Array.from({ length: 300 }, (_, n) => (n % 2 ? a.set : a.touch)('s', sessionFor(2 * HOUR_MS, `${n}`))),
    )
    t.deepEqual(
      (await raw.versions('s')).versions.map(({ value }) => value.value.cart),
      [['299']],
    )
  })
}

for (const [name, Store] of STORES) {
  test(`${name}: a session that lives for decades is touched by a write, which loses against a concurrent save`, async (t) => {
    const { a, b, raw } = await opened(Store, db)
    await a.touch('s', sessionFor(DECADES_MS))
    t.is((await raw.get('s')).expiresAt, undefined)
    a.hooks.beforePut = () => b.set('s', sessionFor(DECADES_MS, 'milk')).then(() => sleep(3))
    await a.touch('s', sessionFor(DECADES_MS + HOUR_MS))
    t.deepEqual((await b.get('s'))?.cart, ['milk'])
  })

  test(`${name}: a logout in the middle of a save holds for a session that lives for decades`, async (t) => {
    const { a, b, raw } = await opened(Store, db)
    await a.set('s', sessionFor(DECADES_MS))
    a.hooks.beforePut = () => b.destroy('s')
    await a.set('s', { ...(await a.get('s'))!, cart: ['milk'] })
    t.is(await a.get('s'), null)
    t.false((await raw.get('s')).found)
  })

  test(`${name}: a touch does not write the session, and is left out below touchAfterMs`, async (t) => {
    const { a, raw } = await opened(Store, db, { touchAfterMs: 2 * HOUR_MS })
    const before = await raw.get('s')
    await a.touch('s', sessionFor(2 * HOUR_MS))
    t.deepEqual(await raw.get('s'), before)
    await a.touch('s', sessionFor(4 * HOUR_MS))
    const after = await raw.get('s')
    t.deepEqual([after.value, hoursLeft(after.expiresAt)], [before.value, 4])
    t.true(after.value!.until > after.expiresAt!.getTime(), 'the record goes by the expiry of the cluster')
  })

  test(`${name}: sessions of older stores are listed and purged, and get the cluster's expiry when touched`, async (t) => {
    const { a, raw } = await opened(Store, db)
    const value = JSON.parse(JSON.stringify({ cookie: { originalMaxAge: HOUR_MS, expires: new Date(1) } }))
    await raw.set('live', { value, until: Date.now() + HOUR_MS })
    await raw.set('over', { value, until: 1 })
    const all = await promisify(a.store.all.bind(a.store))()
    t.deepEqual(
      all!.map(({ id, cookie }) => `${id} ${hoursLeft(cookie.expires)}`),
      ['live 1', 's 1'],
    )
    t.is(await promisify(a.store.length.bind(a.store))(), 2)
    t.is(await a.store.purge(), 1)
    await a.touch('live', sessionFor(2 * HOUR_MS))
    t.is(hoursLeft((await raw.get('live')).expiresAt), 2)
  })

  test(`${name}: the application's merge gets saves that did not see each other`, async (t) => {
    const { a } = await opened(Store, db, {
      merge: (all) => ({
        ...all[0]!,
        value: { ...all[0]!.value, cart: all.flatMap(({ value }) => value.cart!) },
      }),
    })
    const read = (await a.get('s'))!
    await Promise.all(['milk', 'eggs'].map((item) => a.set('s', { ...read, cart: [item] })))
    await a.set('s', { ...read, cart: ['tea'] })
    t.deepEqual((await a.get('s'))?.cart, ['milk', 'eggs', 'tea'])
  })

  test(`${name}: loads, saves and logouts of one store keep their order, awaited or not`, async (t) => {
    const store = new Store(db, { bucket: await newBucket() })
    const [, saved, , ended, , again, ids] = await Promise.all([
      store.set('s', sessionFor(HOUR_MS, 'milk')),
      store.get('s'),
      store.destroy('s'),
      store.get('s'),
      store.set('s', sessionFor(HOUR_MS, 'tea')),
      store.get('s'),
      store.ids(),
    ])
    t.deepEqual([saved?.cart, ended, again?.cart, ids], [['milk'], null, ['tea'], ['s']])
  })

  test(`${name}: without a callback, methods return promises that need no handler`, async (t) => {
    const { a, raw } = await opened(Store, db)
    await raw.set('over', { value: { cookie: { originalMaxAge: 1 } }, until: 1 })
    t.deepEqual([await a.store.ids(), await a.store.length(), (await a.store.all())[0]?.id], [['s'], 1, 's'])
    t.deepEqual(await promisify(a.store.ids.bind(a.store))(), ['s'])
    await a.store.clear()
    t.is(await a.store.get('s'), null)
    void a.store.destroy('')
    await t.throwsAsync(a.store.get(''), { code: 'BAD_KEY' })
  })
}

for (const [transport, client] of Object.entries({ WebSocket: db, HTTP: overHttp })) {
  test.serial(`over ${transport}, a load is one read and a save one write`, async (t) => {
    const { a, raw } = await opened(RotundaStore, client)
    a.calls()
    for (const item of ['milk', 'eggs']) {
      await a.set('s', { ...(await a.get('s'))!, cart: [item] })
      t.deepEqual(a.calls(), ['versions', 'put'])
    }
    t.like((await raw.versions('s')).versions, [{ value: { value: { cart: ['eggs'] } } }])
  })

  test(`over ${transport}, a logout holds after its mark has expired`, async (t) => {
    const { a, b, bucket } = await opened(RotundaStore, client)
    const loaded = (await a.get('s'))!
    await b.destroy('s')
    await a.set('s', loaded)
    await db.bucket(`${bucket}-logouts`).delete('s')
    t.is(await b.get('s'), null)
  })
}

test('of two saves from two processes the later one wins, whichever has loaded first', async (t) => {
  const { a, b } = await opened(RotundaStore, db)
  const slow = (await a.get('s'))!
  for (const item of ['milk', 'eggs']) await b.set('s', { ...(await b.get('s'))!, cart: [item] })
  await sleep(3)
  await a.set('s', { ...slow, cart: ['tea'] })
  t.deepEqual((await b.get('s'))?.cart, ['tea'])
})

/** The fields of the session `s`, without its cookie. */
async function fieldsIn({ store }: { store: RotundaStore }): Promise<object> {
  const { cookie: _, ...fields } = (await store.get('s'))!
  return fields
}

/** Loads the session `s` as a request does. The result changes and saves it. */
async function begun({ store }: { store: RotundaStore }) {
  const loaded = Object.assign((await store.get('s'))!, { save() {} })
  return (fields: object) => store.set('s', Object.assign(loaded, fields))
}

for (const [name, Store] of STORES) {
  for (const where of ['the same', 'another'])
    test(`${name}: a slow request undoes no change that ${where} process has made`, async (t) => {
      const { a, b } = await opened(Store, db)
      await a.set('s', { ...sessionFor(HOUR_MS), user: 'al' })
      const quick = where === 'another' ? b : a
      const slow = (await a.get('s'))!
      await (await begun(quick))({ user: undefined })
      await (await begun(quick))({ theme: 'dark' })
      slow.cart!.push('milk')
      await a.set('s', slow)
      t.deepEqual(await fieldsIn(b), { cart: ['milk'], theme: 'dark' })
    })

  test(`${name}: parallel requests of one process each keep their field`, async (t) => {
    const { a } = await opened(Store, db)
    const saves = await Promise.all([begun(a), begun(a), begun(a)])
    await Promise.all([{ x: 1 }, { cart: undefined }, { y: 2 }].map((fields, at) => saves[at]!(fields)))
    t.deepEqual(await fieldsIn(a), { x: 1, y: 2 })
  })

  test(`${name}: a later save of a request repeats only what is not stored yet`, async (t) => {
    const { a, b } = await opened(Store, db)
    const save = await begun(a)
    await save({ user: 'al' })
    await (await begun(b))({ user: undefined })
    a.hooks.beforePut = () => Promise.reject(new Error('lost'))
    await t.throwsAsync(save({ x: 1 }), { message: 'lost' })
    delete a.hooks.beforePut
    await Promise.all([save({ y: 2 }), save({ y: undefined })])
    t.deepEqual(await fieldsIn(b), { cart: [], x: 1 })
  })

  for (const how of ['set', 'touch'] as const)
    test(`${name}: a slow request keeps the life that another's ${how} has given the cookie`, async (t) => {
      const { a, b } = await opened(Store, db)
      for (const [slow, hours] of [
        [a, 720],
        [b, 1_440],
      ] as const) {
        const save = await begun(slow)
        const quick = (await b.get('s'))!
        Object.assign(quick.cookie, sessionFor(hours * HOUR_MS).cookie)
        await b[how]('s', quick)
        await save({ hours })
        const { cookie } = (await a.get('s'))!
        t.deepEqual([cookie.originalMaxAge, hoursLeft(cookie.expires)], [hours * HOUR_MS, hours])
      }
    })
}

test('a deleted field stays deleted after more deletions than a session keeps by name', async (t) => {
  const { a, b, raw } = await opened(RotundaStore, db)
  const slow = await begun(a)
  const names = Array.from({ length: limits.sessionDeletedFields + 1 }, (_, at) => `state${at}`)
  await (await begun(b))({ cart: undefined })
  for (const value of [true, undefined])
    await (await begun(b))(Object.fromEntries(names.map((name) => [name, value])))
  t.notRegex(JSON.stringify((await raw.get('s')).value), /state|cart/)
  await slow({ user: 'al' })
  t.false('cart' in (await fieldsIn(b)))
})

test('a deletion holds against a field that a process with a fast clock has set', async (t) => {
  const { a, b, raw } = await opened(RotundaStore, db)
  const record = (await raw.get('s')).value!
  const ahead = { ...record, value: { ...record.value, user: 'al' }, revision: Date.now() + HOUR_MS }
  await raw.set('s', ahead, { ttlMs: HOUR_MS })
  const [slow, logout] = [await begun(a), await begun(b)]
  await slow({ x: 1 })
  await logout({ user: undefined })
  t.deepEqual(await fieldsIn(b), { cart: [], x: 1 })
})

test('the next request joins the siblings of a session, which would expire one by one', async (t) => {
  const { a, b, raw } = await opened(RotundaStore, db)
  const slow = await begun(a)
  for (const fields of [{ cart: undefined }, { x: 1 }]) await (await begun(b))(fields)
  await sleep(5)
  await slow({ y: 2 })
  await b.touch('s', (await b.get('s'))!)
  t.deepEqual([(await raw.versions('s')).versions.length, await fieldsIn(a)], [1, { x: 1, y: 2 }])
})

test('the callback of an Express application gets a session as plain data', async (t) => {
  const { store } = (await opened(RotundaStore, db)).a
  session({ store, secret: 's', resave: false, saveUninitialized: false })
  const fields = await new Promise((resolve) => store.get('s', (_, loaded) => resolve(Object.keys(loaded!))))
  t.deepEqual(fields, ['cookie', 'cart'])
})

test('a response leaves only when the change of its session is stored', async (t) => {
  const { a, b } = await opened(RotundaStore, db)
  type Request = IncomingMessage & { session: (session.Session & SessionData) | undefined }
  const changes: Record<string, (request: Request) => unknown> = {
    '/login': ({ session }) => Object.assign(session!, { user: 'al' }),
    '/unawaited-save': ({ session }) => Object.assign(session!, { user: 'bo' }).save(),
    '/unawaited-logout': ({ session }) => session!.destroy(() => {}),
    '/new-unawaited-save': ({ session }) => Object.assign(session!, { user: 'cy' }).save(),
    '/unset': (request) => Object.assign(request, { session: undefined }),
  }
  const options = { secret: 's', resave: false, saveUninitialized: false, unset: 'destroy' } as const
  const middleware = session({ ...options, store: a.store })
  const server = createServer((request, response) =>
    // biome-ignore lint/suspicious/noExplicitAny: it takes Express's requests, and needs only Node's
    middleware(request as any, response as any, () => {
      changes[request.url!]?.(request as Request)
      response.writeHead(302, { location: '/', 'content-length': 5 }).end('Found')
    }),
  )
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => server.close())
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  // Headers that were sent before a write would arrive during this request.
  a.hooks.beforePut = a.hooks.beforeDelete = async () =>
    await (await fetch(url, { redirect: 'manual' })).text()
  const users = []
  let cookie = ''
  for (const path of Object.keys(changes)) {
    const answer = await fetch(url + path, { headers: { cookie }, redirect: 'manual' })
    cookie = answer.headers.get('set-cookie')?.split(';')[0] ?? cookie
    const id = /s:([^.]+)/.exec(decodeURIComponent(cookie))![1]!
    users.push((await b.get(id))?.user)
    t.is(await answer.text(), 'Found')
  }
  t.deepEqual(users, ['al', 'bo', undefined, 'cy', undefined])
  a.hooks.beforePut = () => Promise.reject(new Error('lost'))
  t.is(await (await fetch(`${url}/new-unawaited-save`, { redirect: 'manual' })).text(), 'Found')
})

test('more processes than a key has siblings can save after one load each', async (t) => {
  const { a, bucket } = await opened(RotundaStore, db)
  const stores = Array.from({ length: limits.siblings + 2 }, () => new RotundaStore(db, { bucket }))
  const loaded = await Promise.all(stores.map((store) => store.get('s')))
  for (const [at, store] of stores.entries()) await store.set('s', { ...loaded[at]!, cart: [`${at}`] })
  t.truthy(await a.get('s'))
})

test('a logout holds against the first save of a session, also by a store that leaves no tombstone', async (t) => {
  const { a, b, bucket } = await opened(RotundaStore, db)
  a.hooks.beforePut = () => db.bucket(`${bucket}-logouts`).set('new', { value: true, until: null })
  await a.set('new', sessionFor(HOUR_MS))
  t.is(await b.get('new'), null)
})

test('a new session replaces a stored one, and a logout after its first reads holds', async (t) => {
  const { a, b, raw } = await opened(RotundaStore, db)
  await b.set('s', sessionFor(HOUR_MS, 'milk'))
  t.like((await raw.versions('s')).versions, [{ value: { value: { cart: ['milk'] } } }])
  a.hooks.beforePut = () => b.destroy('new')
  await a.set('new', sessionFor(HOUR_MS))
  t.is(await b.get('new'), null)
})

/** A new session as @fastify/session makes it. */
const ofFastify = (id: string, session: SessionData) => ({ ...session, sessionId: id, save() {} })

test('a login with userOf lists nothing', async (t) => {
  const { a } = await opened(RotundaStore, db, BY_USER)
  a.calls()
  await a.set('u', sessionOf('al'))
  t.deepEqual(a.calls(), ['versions', 'get-logouts', 'put-users', 'versions-users', 'put', 'get-logouts'])
  await a.destroy('u')
  t.deepEqual(a.calls(), ['versions', 'put-logouts', 'delete', 'delete-users'])
})

for (const resolve of ['siblings', 'newest'])
  test(`resolve ${resolve}: logging out everywhere ends a login that is under way`, async (t) => {
    const { a, b } = await opened(RotundaStore, db, BY_USER, { resolve })
    a.hooks.beforePut = () => b.store.destroyAllOf('al')
    await a.set('e', sessionOf('al'))
    await a.set('f', ofFastify('f', sessionOf('al')))
    t.deepEqual(await b.store.ids(), ['s'])
  })

test('with resolve newest, a logout holds against the first save of a session of Fastify', async (t) => {
  const { a, b } = await opened(RotundaStore, db, {}, { resolve: 'newest' })
  a.hooks.beforePut = () => b.destroy('f')
  await a.set('f', ofFastify('f', sessionFor(HOUR_MS)))
  t.is(await b.get('f'), null)
})

test('a session is stored under an id whose first save had expired', async (t) => {
  const { a } = await opened(RotundaStore, db)
  await a.set('e', sessionFor(-1_000))
  await a.set('e', sessionFor(HOUR_MS, 'milk'))
  t.deepEqual((await a.get('e'))?.cart, ['milk'])
})

test('a user can log in under one id more often than a key has siblings', async (t) => {
  const { a } = await opened(RotundaStore, db, BY_USER)
  for (let turn = 0; turn <= limits.siblings; turn++)
    for (const session of [sessionFor(HOUR_MS), sessionOf('al')]) await a.set('s', session)
  t.deepEqual(await idsOf(a.store, 'al'), ['s'])
})

test('a logout holds against a session that arrives later, as from another site', async (t) => {
  const { b, raw } = await opened(RotundaStore, db)
  await b.destroy('far')
  await raw.put('far', (await raw.get('s')).value!, { context: null, ttlMs: HOUR_MS })
  t.is(await b.get('far'), null)
})

test('a logout holds against a session that an import has written again', async (t) => {
  const { b, raw } = await opened(RotundaStore, db)
  const exported = { ...(await raw.get('s')).value!, checkedMs: Date.now() - HOUR_MS }
  await b.destroy('s')
  await raw.set('s', exported, { ttlMs: HOUR_MS })
  t.is(await b.get('s'), null)
})

test('a logout holds beside a store of 0.2.0, whose save covers the tombstone', async (t) => {
  const { a, b, raw } = await opened(RotundaStore, db)
  const loaded = (await a.get('s'))!
  await b.destroy('s')
  await a.set('s', loaded)
  const expires = Date.now() + HOUR_MS
  const record = { value: loaded, revision: 2, expires, until: expires + 24 * HOUR_MS }
  await raw.put('s', record, { context: (await raw.get('s')).context, ttlMs: HOUR_MS })
  t.is(await a.get('s'), null)
})

/** Lets the time pass after which tombstone GC may remove a tombstone. */
function outwaitTombstones(t: ExecutionContext): void {
  const { now } = Date
  t.teardown(() => Object.assign(Date, { now }))
  Date.now = () => now() + limits.gcAfterMs
}

test.serial(
  'a slow request reads again before it saves, since the tombstone of a logout may be gone',
  async (t) => {
    const { a, b } = await opened(RotundaStore, db)
    const loaded = (await a.get('s'))!
    await b.destroy('s')
    outwaitTombstones(t)
    a.calls()
    await a.set('s', loaded)
    t.deepEqual(a.calls(), ['versions'])
  },
)

test.serial('a logout holds if its tombstone is collected during a slow write', async (t) => {
  const { a, b, bucket } = await opened(RotundaStore, db)
  a.hooks.beforePut = async () => {
    await db.bucket(`${bucket}-logouts`).set('s', { value: true, until: null })
    outwaitTombstones(t)
  }
  await a.set('s', (await a.get('s'))!)
  t.is(await b.get('s'), null)
})

test('a request that only changes the life of the cookie keeps that life for the next one', async (t) => {
  const { a } = await opened(RotundaStore, db, { ttlMs: 24 * HOUR_MS })
  for (const hours of [24, undefined, 24, 720]) {
    const loaded = (await a.get('s'))!
    const { cookie } = hours
      ? sessionFor(hours * HOUR_MS)
      : { cookie: { originalMaxAge: null, expires: null } }
    await a.touch('s', Object.assign(loaded, { cookie: Object.assign(loaded.cookie, cookie) }))
    t.is((await a.get('s'))!.cookie.originalMaxAge, hours ? hours * HOUR_MS : null)
  }
})

const BY_USER: RotundaStoreOptions = { userOf: ({ user }) => user }
const sessionOf = (user: string | number, ms = HOUR_MS) => ({ ...sessionFor(ms), user })
const idsOf = async (store: RotundaStore, user: string | number) =>
  (await store.allOf(user)).map(({ id }) => id)

for (const [name, Store] of STORES) {
  test(`${name}: a user's sessions are listed and ended, and no other's`, async (t) => {
    const { a, b } = await opened(Store, db, BY_USER)
    const users = { phone: 'al', laptop: 'al', shared: 'al', other: 'al"/x', numbered: 7 }
    for (const [id, user] of Object.entries(users)) await a.set(id, sessionOf(user))
    await a.set('shared', { ...(await a.get('shared'))!, user: 7 })
    t.deepEqual(
      [await idsOf(b.store, 'al'), await idsOf(b.store, '7')],
      [
        ['laptop', 'phone'],
        ['numbered', 'shared'],
      ],
    )
    const underWay = (await a.get('phone'))!
    t.is(await b.store.destroyAllOf('al', { except: 'laptop' }), 1)
    await a.set('phone', underWay)
    await a.set('tablet', sessionOf('al'))
    t.deepEqual(await a.store.ids(), ['laptop', 'numbered', 'other', 's', 'shared', 'tablet'])
  })

  test(`${name}: groupUsers keeps stored sessions, and stores with and without it end each other's`, async (t) => {
    const { a: plain, bucket } = await opened(Store, db, BY_USER)
    const grouped = storeOn(Store, db, { ...BY_USER, bucket, groupUsers: true })
    const user = 'https://id/al'
    for (const id of ['idle', 'used']) await plain.set(id, sessionOf(user))
    await grouped.set('new', sessionOf(user))
    await grouped.touch('used', (await grouped.get('used'))!)
    t.is(
      await db.bucket(`${bucket}-users@grouped`).count({ prefix: '"https:\\u002f\\u002fid\\u002fal"/' }),
      2,
    )
    for (const { store } of [plain, grouped])
      t.deepEqual((await idsOf(store, user)).sort(), ['idle', 'new', 'used'])
    t.is(await plain.store.destroyAllOf(user, { except: 'idle' }), 2)
    t.is(await grouped.store.destroyAllOf(user), 1)
    t.deepEqual(await plain.store.ids(), ['s'])
  })

  test(`${name}: groupUsers 'only' ends sessions of the ungrouped list without reading it`, async (t) => {
    const { a: plain, bucket } = await opened(Store, db, BY_USER)
    const only = storeOn(Store, db, { ...BY_USER, bucket, groupUsers: 'only' })
    await plain.set('old', sessionOf('al'))
    await only.set('new', sessionOf('al'))
    t.deepEqual([await idsOf(only.store, 'al'), await only.store.ids()], [['new'], ['new', 'old', 's']])
    await only.store.destroyAllOf('al')
    t.deepEqual(await only.store.ids(), ['s'])
    t.throws(() => new Store(db, { groupUsers: 'yes' as never }), { message: /groupUsers must be/ })
  })

  test(`${name}: logging out everywhere also ends sessions that were saved without userOf`, async (t) => {
    const { a, b, bucket } = await opened(Store, db, BY_USER)
    const older = storeOn(Store, db, { bucket })
    for (const id of ['idle', 'busy', 'used', 'here']) await older.set(id, sessionOf('al'))
    await a.touch('used', (await a.get('used'))!)
    t.deepEqual(await idsOf(a.store, 'al'), ['used'])
    const underWay = (await a.get('busy'))!
    await b.store.destroyAllOf('al', { except: 'here' })
    await a.set('busy', underWay)
    // A time without milliseconds stands for its whole second.
    await sleep(1_000)
    await older.set('later', sessionOf('al'))
    t.deepEqual(await a.store.ids(), ['here', 'later', 's'])
    await t.throwsAsync(older.store.allOf('al'), { message: /needs the option userOf/ })
    await t.throwsAsync(a.store.destroyAllOf(undefined as never), { message: /a text or a number/ })
  })

  test(`${name}: a session's entry costs its requests nothing, and is renewed before a touch outlives it`, async (t) => {
    const { a, bucket } = await opened(Store, db, BY_USER)
    await a.set('s', sessionOf('al'))
    a.calls()
    await a.set('s', { ...(await a.get('s'))!, cart: ['milk'] })
    t.deepEqual(a.calls(), ['versions', 'put'])
    await a.touch('s', sessionOf('al', 10 * HOUR_MS))
    t.is(hoursLeft((await db.bucket(`${bucket}-users`).get('"al"/s')).expiresAt), 21)
    await a.destroy('s')
    t.true((await db.bucket(`${bucket}-users`).keys().next()).done)
  })
}

test.serial(
  'logging out everywhere ends a session that a store without userOf has extended beyond its entry',
  async (t) => {
    const { a, bucket } = await opened(RotundaStore, db, BY_USER)
    const older = storeOn(RotundaStore, db, { bucket })
    await a.set('s', sessionOf('al'))
    await older.touch('s', sessionOf('al', 10 * HOUR_MS))
    // Four hours later the entry has expired.
    const { now } = Date
    t.teardown(() => Object.assign(Date, { now }))
    await db.bucket(`${bucket}-users`).delete('"al"/s')
    await a.store.destroyAllOf('al')
    Date.now = () => now() + 4 * HOUR_MS
    t.is(await a.get('s'), null)
  },
)

test('logging out everywhere ends a session whose entry has arrived before it', async (t) => {
  const { a, b, bucket, raw } = await opened(RotundaStore, db, BY_USER)
  await a.set('far', sessionOf('al'))
  const record = (await raw.get('far')).value!
  await db.bucket(`${bucket}-users`).set('"al"/late', { value: true, until: null })
  t.is(await b.store.destroyAllOf('al'), 1)
  await raw.put('late', record, { context: null, ttlMs: HOUR_MS })
  t.is(await a.get('late'), null)
})

test('without a majority, logging out everywhere ends what the site knows, and rejects', async (t) => {
  const { a, bucket } = await opened(RotundaStore, db, BY_USER)
  await a.set('s', sessionOf('al'))
  const cutOff: Client['bucket'] = (name, options) => {
    const local = db.bucket(name, options)
    const keys = local.keys.bind(local)
    local.keys = (range) =>
      range?.r === 'quorum' ? keys({ signal: AbortSignal.abort(new Error('no majority')) }) : keys(range)
    return local
  }
  const store = new RotundaStore({ bucket: cutOff }, { bucket, ...BY_USER })
  await t.throwsAsync(store.destroyAllOf('al'), { message: 'no majority' })
  t.is(await a.get('s'), null)
})

/** A session as @fastify/session 11.2 saves it. Its first generation is its id. */
const of = (generation: string, session: SessionData = sessionFor(HOUR_MS, generation)) => ({
  ...session,
  __fastifySessionMetadata: { generation },
})
const generationIn = async ({ get }: { get(id: string): Promise<unknown> }) =>
  ((await get('s')) as ReturnType<typeof of> | null)?.__fastifySessionMetadata.generation
const ENOENT = { code: 'ENOENT' }
const CARTS: RotundaStoreOptions = {
  merge: (all) => ({
    until: all[0]!.until,
    value: { cookie: all[0]!.value.cookie, cart: all.flatMap(({ value }) => value.cart!).sort() },
  }),
}

test.serial('a merge gets only value and until, so perField can name all fields', async (t) => {
  const merge = perField<{ value: SessionData; until: number | null }>({
    until: (all) => all[0]!,
    value: (all) => ({ cookie: all[0]!.cookie, cart: all.flatMap(({ cart }) => cart!).sort() }),
  })
  const { a, b } = await opened(RotundaStore, db, { merge })
  const [one, other] = [(await a.get('s'))!, (await b.get('s'))!]
  await a.set('s', { ...one, cart: ['milk'] })
  await b.set('s', { ...other, cart: ['eggs'] })
  t.deepEqual((await a.get('s'))!.cart, ['eggs', 'milk'])
})

for (const [name, Store] of STORES) {
  test.serial(`${name}: a save under way neither undoes a regenerate nor is merged into it`, async (t) => {
    const { a, b } = await opened(Store, db, CARTS)
    const loaded = (await a.get('s'))!
    await b.store.compareAndSet('s', 's', of('new'))
    await b.store.compareAndSet('s', 'new', of('newer'))
    await a.store.compareAndSet('s', 's', of('s', { ...loaded, cart: ['old'] }))
    t.deepEqual([await generationIn(b), (await b.get('s'))!.cart], ['newer', ['newer']])
    // These read first.
    await t.throwsAsync(a.store.compareAndSet('s', 's', of('s', loaded)), ENOENT)
    await t.throwsAsync(a.store.compareAndSet('s', 'new', of('stolen')), ENOENT)
    await a.set('s', loaded)
    t.is(await generationIn(b), 'newer')
  })

  test(`${name}: a logout beside a regenerate holds`, async (t) => {
    const { a, b } = await opened(Store, db)
    a.hooks.beforePut = () => b.destroy('s')
    await t.throwsAsync(a.store.compareAndSet('s', 's', of('new')), ENOENT)
    await t.throwsAsync(b.store.compareAndSet('s', 's', of('s')), ENOENT)
    t.is(await b.get('s'), null)
  })
}

test.serial(
  'a regenerated session is loaded by one read, saved by one write and extended by a touch',
  async (t) => {
    const { a, raw } = await opened(RotundaStore, db)
    await a.store.compareAndSet('s', 's', of('new'))
    a.calls()
    await a.store.compareAndSet('s', 'new', { ...(await a.get('s'))!, cart: ['milk'] })
    const loaded = (await a.get('s'))!
    await a.touch('s', {
      ...loaded,
      cookie: Object.assign(loaded.cookie, { expires: sessionFor(3 * HOUR_MS).cookie.expires }),
    })
    t.deepEqual(a.calls(), ['versions', 'put', 'versions', 'touch'])
    t.is(hoursLeft((await a.get('s'))!.cookie.expires), 3)
    t.is(hoursLeft(new Date((await raw.get('s')).value!.until)), 1, 'older stores end it no later')
  },
)

test('of two regenerates in one process the first wins, and in two processes without a claim neither', async (t) => {
  const { a, b } = await opened(RotundaStore, db)
  await Promise.all([
    a.store.compareAndSet('s', 's', of('first')),
    t.throwsAsync(a.store.compareAndSet('s', 's', of('second')), ENOENT),
  ])
  t.is(await generationIn(b), 'first')
  a.hooks.beforePut = async () => {
    await b.store.compareAndSet('s', 'first', of('stolen'))
    await b.store.compareAndSet('s', 'stolen', of('stolen again'))
  }
  await t.throwsAsync(a.store.compareAndSet('s', 'first', of('own')), ENOENT)
  t.is(await b.get('s'), null)
})

/** Gives a claim and its release all the time that a busy machine needs. */
const atomic: Client['atomic'] = (name, options) => {
  const bucket = db.atomic(name, options)
  const create = bucket.create.bind(bucket)
  bucket.create = (key, value, how) => create(key, value, { ...how, timeoutMs: 60_000 })
  const remove = bucket.delete.bind(bucket)
  bucket.delete = (key, how) => remove(key, { ...how, timeoutMs: 60_000 })
  return bucket
}

test('of two regenerates in two processes, one holds', async (t) => {
  const bucket = await newBucket()
  const [a, b] = [0, 1].map(() => new RotundaStore({ bucket: db.bucket.bind(db), atomic }, { bucket }))
  await a!.set('s', of('s'))
  const outcomes = await Promise.allSettled([
    a!.compareAndSet('s', 's', of('0')),
    b!.compareAndSet('s', 's', of('1')),
  ])
  const winner = outcomes.findIndex(({ status }) => status === 'fulfilled')
  t.like(outcomes[1 - winner], { reason: ENOENT })
  t.is(await generationIn({ get: (id) => b!.get(id) }), `${winner}`)
})

test('a regenerate that has failed can be tried again at once', async (t) => {
  const bucket = await newBucket()
  let isBroken = true
  const userOf = () => (isBroken ? ({} as never) : 'al')
  const store = new RotundaStore({ bucket: db.bucket.bind(db), atomic }, { bucket, userOf })
  await new RotundaStore(db, { bucket }).set('s', of('s'))
  await t.throwsAsync(store.compareAndSet('s', 's', of('first')), { name: 'TypeError' })
  isBroken = false
  await store.compareAndSet('s', 's', of('second'))
  t.is(await generationIn({ get: (id) => store.get(id) }), 'second')
})

test.serial('the second save of a request gives a concurrent one to merge', async (t) => {
  const merge: RotundaStoreOptions['merge'] = (all) => {
    const cart = [...new Set(all.flatMap(({ value }) => value.cart!))].sort()
    return { ...all[0]!, value: { ...all[0]!.value, cart } }
  }
  const { a, b } = await opened(RotundaStore, db, { merge })
  const [one, other] = [Object.assign((await a.get('s'))!, { save() {} }), (await b.get('s'))!]
  await b.set('s', { ...other, cart: ['eggs'] })
  await a.set('s', Object.assign(one, { cart: ['milk'] }))
  await a.set('s', Object.assign(one, { cart: ['milk', 'tea'] }))
  t.deepEqual((await b.get('s'))!.cart, ['eggs', 'milk', 'tea'])
})

for (const [name, Store] of STORES)
  test(`${name}: callbacks and userOf run in the context of their own request`, async (t) => {
    const requests = new AsyncLocalStorage<string>()
    const asked: unknown[] = []
    const userOf = ({ user }: SessionData) => void asked.push([user, requests.getStore()])
    const store = new Store(db, { bucket: await newBucket(), userOf })
    const users = ['al', 'bo', 'cy']
    const save = (user: string) =>
      new Promise((resolve) => store.set('s', sessionOf(user), () => resolve(requests.getStore())))
    t.deepEqual(await Promise.all(users.map((user) => requests.run(user, save, user))), users)
    t.deepEqual(asked, [['cy', 'cy']])
  })

test.serial('a merge that drops the generation does not bring back the first one', async (t) => {
  const { a, b } = await opened(RotundaStore, db, CARTS)
  await a.store.compareAndSet('s', 's', of('new'))
  const [one, other] = [(await a.get('s'))!, (await b.get('s'))!]
  await a.store.compareAndSet('s', 'new', { ...one, cart: ['milk'] })
  await b.store.compareAndSet('s', 'new', { ...other, cart: ['eggs'] })
  t.is(await generationIn(a), 'new')
  await a.store.compareAndSet('s', 'new', { ...one, cart: ['tea'] })
  t.deepEqual([await generationIn(a), (await a.get('s'))!.cart], ['new', ['eggs', 'milk', 'tea']])
})

test.serial('the old generation does not come back when the regenerated session expires', async (t) => {
  const { a, b } = await opened(RotundaStore, db)
  const loaded = (await a.get('s'))!
  await b.store.compareAndSet('s', 's', of('new'))
  await b.store.compareAndSet('s', 'new', of('new', sessionFor(1_000)))
  await a.store.compareAndSet('s', 's', of('s', loaded))
  await sleep(1_100)
  t.is(await b.get('s'), null)
})

test.serial('a save under way that would outlast a regenerated session ends it', async (t) => {
  const { a, b, raw } = await opened(RotundaStore, db)
  const loaded = (await a.get('s'))!
  await b.store.compareAndSet('s', 's', of('new'))
  Object.assign(loaded.cookie, sessionFor(720 * HOUR_MS).cookie)
  await t.throwsAsync(a.store.compareAndSet('s', 's', of('s', loaded)), ENOENT)
  t.false((await raw.get('s')).found)
})

test('a regenerate refuses a bucket with resolve newest, where a late save would undo it', async (t) => {
  const { a } = await opened(RotundaStore, db, {}, { resolve: 'newest' })
  await t.throwsAsync(a.store.compareAndSet('s', 's', of('new')), { message: /needs resolve: siblings/ })
})

test('a regenerated session is listed by its id, and is excepted by its generation too', async (t) => {
  const { a } = await opened(RotundaStore, db, BY_USER)
  await a.store.compareAndSet('s', 's', of('new', sessionOf('al')))
  t.deepEqual(await idsOf(a.store, 'al'), ['s'])
  const counts = []
  for (const except of ['s', 'new', 'other']) counts.push(await a.store.destroyAllOf('al', { except }))
  t.deepEqual(counts, [0, 0, 1])
})

test('logging out everywhere spares a browser in which the user has logged out by a regenerate', async (t) => {
  const { a, b } = await opened(RotundaStore, db, BY_USER)
  await a.store.compareAndSet('s', 's', of('in', sessionOf('al')))
  await a.store.compareAndSet('s', 'in', of('out'))
  t.is(await b.store.destroyAllOf('al'), 0)
  // As after the reset of a password.
  await a.store.compareAndSet('s', 'out', of('in again', sessionOf('al')))
  await a.store.compareAndSet('s', 'in again', of('still in', sessionOf('al')))
  t.is(await b.store.destroyAllOf('al'), 1)
  t.is(await a.get('s'), null)
})

test('saving a session from allOf undoes neither a logout nor a regenerate', async (t) => {
  const { a, b } = await opened(RotundaStore, db, BY_USER)
  for (const id of ['s', 'ended', 'live']) await a.set(id, sessionOf('al'))
  const devices = await a.store.allOf('al')
  await b.destroy('ended')
  await b.store.compareAndSet('s', 's', of('out'))
  for (const { id, ...device } of devices) await a.set(id, { ...device, cart: ['gift'] })
  t.deepEqual(await idsOf(b.store, 'al'), ['live'])
  t.deepEqual([await generationIn(b), (await b.get('live'))!.cart], ['out', ['gift']])
})

test.serial('regenerates and logouts everywhere hold when a partition heals', async (t) => {
  const cluster = await startTestCluster({ sites: { east: 1, west: 1, far: 1 } })
  const near = await connect(cluster.node('n1').url, { transport: 'http', timeoutMs: 60_000 })
  const far = await connect(cluster.node('n3').url, {
    transport: 'http',
    timeoutMs: 60_000,
    r: 'local',
    w: 'local',
  })
  const everywhere = await connect(cluster.urls, { timeoutMs: 60_000, w: 'all' })
  t.teardown(async () => {
    await Promise.all([near, far, everywhere].map((client) => client.close()))
    await cluster.stop()
  })
  const [a, b, before] = [near, far, everywhere].map((client) => new RotundaStore(client, BY_USER)) as [
    RotundaStore,
    RotundaStore,
    RotundaStore,
  ]
  for (const id of ['saved', 'forked']) await before.set(id, of(id))

  cluster.cut('n3')
  for (const id of ['saved', 'forked']) await a.compareAndSet(id, id, of('own'))
  await b.compareAndSet('saved', 'saved', { ...(await b.get('saved'))!, cart: ['old'] })
  await b.compareAndSet('forked', 'forked', of('stolen'))
  for (const id of ['idle', 'busy', 'kept']) await b.set(id, sessionOf('al'))
  t.is(await a.destroyAllOf('al', { except: 'kept' }), 0)
  // HTTP gives times in whole seconds.
  await sleep(1_000)
  await b.set('busy', { ...(await b.get('busy'))!, cart: ['milk'] })
  await b.set('later', sessionOf('al'))

  await cluster.heal()
  t.deepEqual(await a.ids(), ['kept', 'later', 'saved'])
  t.deepEqual((await a.get('saved'))!.cart, ['own'])
  // Its next request lists it, unless the read of its entry is slow.
  const stored = near.bucket<{ listing: { untilMs: number } }>('sessions')
  while ((await stored.get('later')).value!.listing.untilMs === 0)
    await a.touch('later', (await a.get('later'))!)
})
