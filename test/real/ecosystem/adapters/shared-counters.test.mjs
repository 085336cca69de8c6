import plugin from '@fastify/rate-limit'
import { rateLimit } from 'express-rate-limit'
import Fastify from 'fastify'
import { RotundaStore } from 'rotunda-client/express-rate-limit'
import { rotundaStore } from 'rotunda-client/fastify-rate-limit'
import { expect, test } from 'vitest'
import { startedNode } from './node.mjs'

const node = await startedNode()

/** As another client. */
const newClient = () => ({ atomic: (name) => node.atomic(name) })

/** Older versions of the middleware throw what `init` throws, and newer ones log it. */
function refusalOf(store, settings) {
  let refusal
  try {
    rateLimit({ store, limit: 5, logger: { error: (error) => (refusal ??= error), warn() {} }, ...settings })
  } catch (error) {
    refusal = error
  }
  return refusal?.message
}

test('express: a second limiter with equal settings is refused, unless it has a prefix', async () => {
  const db = newClient()
  for (const ofStore of [{}, { bucket: 'b' }, { prefix: 'a' }, { prefix: 'a' }])
    expect(refusalOf(new RotundaStore(db, ofStore))).toBe(undefined)
  const [other, twin, open] = [1, 2, 3].map(() => new RotundaStore(db))
  expect(refusalOf(other, { limit: 6 })).toBe(undefined)
  expect(refusalOf(twin, { keyGenerator: ({ user }) => user })).toMatch(/a prefix$/)
  await expect(twin.increment('k')).rejects.toThrow(/a prefix$/)
  expect(() => other.init({ limit: 7, windowMs: 60_000 })).toThrow(/one store/)
  refusalOf(open, { passOnStoreError: true })
  expect((await open.increment('k')).totalHits).toBeGreaterThan(5)
})

test('fastify: a second limiter with equal settings is refused, unless it has a prefix or a group', async () => {
  const db = newClient()
  const add = async (ofStore, settings) => {
    const app = Fastify()
    await app.register(plugin, { store: rotundaStore(db, ofStore), max: 5, ...settings })
    return app
  }
  const apps = [await add({}), await add({ prefix: 'a' }), await add({ prefix: 'a' })]
  await expect(add({})).rejects.toThrow(/a prefix$/)
  for (const app of apps) {
    for (const settings of [{ max: 5 }, { groupId: 'g' }, { groupId: 'g' }]) app.rateLimit(settings)
    expect(() => app.rateLimit({ max: 5 })).toThrow(/a groupId$/)
  }
  for (const skipOnError of [false, true]) {
    const app = await add({ onError() {} }, { global: false, skipOnError })
    app.get('/', { onRequest: app.rateLimit() }, () => '')
    expect((await app.inject('/')).statusCode).toBe(skipOnError ? 429 : 500)
  }
})

test('fastify: routes that differ only in their constraints count apart', async () => {
  const app = Fastify()
  const store = rotundaStore(newClient())
  await app.register(plugin, { store, global: false })
  for (const host of ['a', 'b'])
    app.get('/hosts', { constraints: { host }, config: { rateLimit: { max: 1 } } }, () => '')
  const statusOf = async (host) => (await app.inject({ url: '/hosts', headers: { host } })).statusCode
  expect([await statusOf('a'), await statusOf('b'), await statusOf('a')]).toEqual([200, 200, 429])
  await store.reset('127.0.0.1', { route: 'GET /hosts' })
  expect(await statusOf('a')).toBe(200)
})
