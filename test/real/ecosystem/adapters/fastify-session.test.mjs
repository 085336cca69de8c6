import { setTimeout as sleep } from 'node:timers/promises'
import fastifyCookie from '@fastify/cookie'
import fastifySession from '@fastify/session'
import fastify from 'fastify'
import { RotundaStore as ExpressStore } from 'rotunda-client/express-session'
import { RotundaStore } from 'rotunda-client/fastify-session'
import { expect, test } from 'vitest'
import { IS_OLDEST, startedNode } from './node.mjs'

const node = await startedNode()
const HOUR_MS = 3_600_000
const IN_A_MONTH = new Date(Date.now() + 720 * HOUR_MS)

/** One process of an application. `during` runs in the middle of the requests that are slow. */
function application(store, during, maxAge) {
  const app = fastify()
  app.register(fastifyCookie)
  app.register(fastifySession, { secret: 's'.repeat(32), store, cookie: { secure: false, maxAge } })
  app.get('/login', async (request) => {
    await request.session.regenerate()
    request.session.user = 'alice'
    return 'hello'
  })
  app.get('/me', async ({ session }) => session.user ?? 'none')
  app.get('/fields', async ({ session }) => Object.keys(session).join())
  app.get('/cart', async ({ session }) => session.cart?.join() ?? 'empty')
  app.get('/logout', ({ session }) => session.destroy().then(() => 'bye'))
  app.get('/leave', async ({ session }) => {
    delete session.user
    return 'bye'
  })
  app.get('/add/:item', async ({ session, params }) => {
    session.cart = [...(session.cart ?? []), params.item]
    return params.item === 'slow' ? await during() : 'added'
  })
  app.get('/there-and-back', async ({ session }) => {
    session.user = 'bob'
    await session.save()
    session.user = 'alice'
    return 'done'
  })
  app.get('/remember', async ({ session }) => session.options({ expires: IN_A_MONTH }) ?? '')
  app.get('/expire/:ms', async ({ session, params }) => {
    session.cookie.expires = params.ms === 'never' ? null : new Date(Number(params.ms))
    return ''
  })
  app.get('/expiry', async ({ session }) => `${session.cookie.originalExpires?.getTime()}`)
  app.get('/slow', during)
  app.get('/slow-regenerate', async (request) => {
    await during()
    return await request.session.regenerate(['user']).then(
      () => 'regenerated',
      ({ code }) => code,
    )
  })
  app.get('/slow-reload', async (request) => {
    const said = await during()
    try {
      await request.session.reload()
    } catch (error) {
      // From 11.2 on, the plugin notices that the session is gone.
      if (error.code !== 'ENOENT') throw error
    }
    request.session.user = 'alice'
    return said
  })
  return app
}

const cookieOf = ({ headers }) => headers['set-cookie'].split(';')[0]

/** Two processes, and a browser that is logged in. `during` gets a function that browses the second one. */
async function loggedIn(during, { Store = RotundaStore, maxAge, ...options } = {}) {
  const [one, other] = [0, 1].map(() => {
    const app = application(new Store(node, options), () => during(other), maxAge)
    return async (url) => {
      const { body, headers } = await app.inject({ url, headers: { cookie } })
      cookie ||= cookieOf({ headers })
      return body
    }
  })
  let cookie = ''
  await one('/login')
  return [one, other]
}

for (const [entry, Store] of Object.entries({ fastify: RotundaStore, express: ExpressStore }))
  test.each(['/slow', '/add/slow', '/slow-reload'])(`${entry}: %s does not undo a logout`, async (path) => {
    const [one, other] = await loggedIn((browse) => browse('/logout'), { Store })
    expect(await other('/me')).toBe('alice')
    expect(await one(path)).toBe('bye')
    expect(await one('/me')).toBe('none')
  })

for (const [entry, Store] of Object.entries({ fastify: RotundaStore, express: ExpressStore }))
  test(`${entry}: a slow request does not bring back a deleted field`, async () => {
    const [one, other] = await loggedIn((browse) => browse('/leave'), { Store })
    await one('/add/slow')
    expect([await other('/me'), await other('/cart')]).toEqual(['none', 'slow'])
  })

// 11.0 leaves the old session in the store.
for (const [entry, Store] of Object.entries({ fastify: RotundaStore, express: ExpressStore }))
  test.skipIf(IS_OLDEST).each(['/slow', '/add/slow', '/slow-reload', '/slow-regenerate'])(
    `${entry}: %s does not undo a regenerate`,
    async (path) => {
      let regenerated
      const [one, other] = [0, 1].map(() => {
        const app = application(new Store(node), async () => {
          regenerated = cookieOf(await other('/login', old))
          return 'done'
        })
        return (url, cookie = '') => app.inject({ url, headers: { cookie } })
      })
      const old = cookieOf(await one('/login'))
      const late = await one(path, old)
      expect(late.body).toBe(path === '/slow-regenerate' ? 'ENOENT' : 'done')
      const users = [old, cookieOf(late), regenerated].map(async (cookie) => (await one('/me', cookie)).body)
      expect(await Promise.all(users)).toEqual(['none', 'none', 'alice'])
      expect((await other('/cart', regenerated)).body).toBe('empty')
    },
  )

test.each([undefined, HOUR_MS])(
  'maxAge %s: a slow request that changes nothing undoes nothing',
  async (maxAge) => {
    const [one] = await loggedIn((browse) => browse('/add/milk'), { maxAge })
    await one('/slow')
    expect(await one('/cart')).toBe('milk')
  },
)

test('a request that changes nothing extends the session, and does not write it', async () => {
  const [one] = await loggedIn(() => {}, { bucket: 'extended', maxAge: HOUR_MS, touchAfterMs: 0 })
  const stored = node.bucket('extended')
  const { value: id } = await stored.keys().next()
  const before = await stored.get(id)
  await sleep(1_100)
  await one('/me')
  const after = await stored.get(id)
  expect(after.value).toEqual(before.value)
  expect(after.expiresAt > before.expiresAt).toBe(true)
})

const hoursOf = async (browse) => Math.round(((await browse('/expiry')) - Date.now()) / HOUR_MS)

test('a request that only gives the cookie an expiry, moves it or takes it away is saved', async () => {
  const [one, other] = await loggedIn()
  const hours = []
  for (const url of ['/remember', `/expire/${Date.now() + 2 * HOUR_MS}`, '/expire/never']) {
    await one(url)
    hours.push(await hoursOf(other))
  }
  expect(hours).toEqual([720, 2, Number.NaN])
})

test('a request that brings the expiry of a cookie with a maxAge forward is saved', async () => {
  const [one, other] = await loggedIn(() => {}, { maxAge: 24 * HOUR_MS })
  await one(`/expire/${Date.now() + 2 * HOUR_MS}`)
  expect(await hoursOf(other)).toBe(2)
})

test('a request during which the session expired does not save it again', async () => {
  const stored = node.bucket('expired')
  const expire = () => stored.clear().then(() => 'gone')
  const [one] = await loggedIn(expire, { bucket: 'expired' })
  await one('/add/slow')
  expect([await one('/me'), await one('/cart')]).toEqual(['none', 'empty'])
})

test('merge gets a save that did not see an earlier one', async () => {
  const merge = (all) => ({
    ...all[0],
    value: { ...all[0].value, cart: all.flatMap(({ value }) => value.cart) },
  })
  const [one] = await loggedIn((browse) => browse('/add/milk'), { merge })
  await one('/add/slow')
  expect(await one('/cart')).toBe('milk,slow')
})

test('a change that is saved and then taken back is saved again', async () => {
  const [one, other] = await loggedIn()
  await one('/there-and-back')
  expect(await other('/me')).toBe('alice')
})

test('the store leaves no field of its own in the session', async () => {
  const [one] = await loggedIn()
  expect(await one('/fields')).toBe(IS_OLDEST ? 'cookie,user' : 'cookie,__fastifySessionMetadata,user')
})
