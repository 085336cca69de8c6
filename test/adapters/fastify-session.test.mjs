import { setTimeout as sleep } from 'node:timers/promises'
import fastifyCookie from '@fastify/cookie'
import fastifySession from '@fastify/session'
import fastify from 'fastify'
import { RotundaStore as ExpressStore } from 'rotunda/express-session'
import { RotundaStore } from 'rotunda/fastify-session'
import { expect, test } from 'vitest'
import { startedNode } from './node.mjs'

const node = await startedNode()
const HOUR_MS = 3_600_000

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
  app.get('/slow', during)
  app.get('/slow-reload', async (request) => {
    const said = await during()
    await request.session.reload()
    request.session.user = 'alice'
    return said
  })
  return app
}

/** Two processes, and a browser that is logged in. `during` gets a function that browses the second one. */
async function loggedIn(during, { Store = RotundaStore, maxAge, ...options } = {}) {
  const [one, other] = [0, 1].map(() => {
    const app = application(new Store(node, options), () => during(other), maxAge)
    return async (url) => {
      const { body, headers } = await app.inject({ url, headers: { cookie } })
      cookie ||= headers['set-cookie'].split(';')[0]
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
  expect(await one('/fields')).toBe('cookie,user')
})
