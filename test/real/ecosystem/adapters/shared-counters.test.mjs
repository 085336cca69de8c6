import plugin from '@fastify/rate-limit'
import { rateLimit } from 'express-rate-limit'
import Fastify from 'fastify'
import { open } from 'rotunda-client'
import { RotundaStore } from 'rotunda-client/express-rate-limit'
import { rotundaStore } from 'rotunda-client/fastify-rate-limit'
import { expect, onTestFinished, test, vi } from 'vitest'
import { startedNode } from './node.mjs'

const node = await startedNode()

/** The client makes no call. */
function watched() {
  const warn = vi.spyOn(console, 'warn').mockImplementation(() => {})
  onTestFinished(() => warn.mockRestore())
  return { db: open('127.0.0.1:1', { transport: 'http' }), said: () => warn.mock.calls.join('\n') }
}

test('Express limiters get one warning if they share counters without a prefix', () => {
  const { db, said } = watched()
  const add = (ofStore, settings) =>
    rateLimit({ store: new RotundaStore(db, ofStore), limit: 5, ...settings })
  for (const ofStore of [{}, { bucket: 'b' }, { prefix: 'a' }, { prefix: 'a' }]) add(ofStore)
  for (const settings of [{ limit: 6 }, { keyGenerator: ({ user }) => user }]) add({}, settings)
  expect(said()).toBe('')
  add()
  add()
  expect(said()).toMatch(/^rotunda: two rate limiters .* a prefix$/)
})

const FACTORIES = {
  async Express(keyGenerator) {
    const store = new RotundaStore(node)
    rateLimit({ store, limit: 5, keyGenerator })
    return () => store.increment(keyGenerator())
  },
  async Fastify(keyGenerator) {
    const app = Fastify()
    await app.register(plugin, { store: rotundaStore(node), max: 5, keyGenerator })
    app.get('/', () => '')
    return () => app.inject('/')
  },
}

for (const [library, make] of Object.entries(FACTORIES))
  test(`${library} limiters from one factory get a warning only if they count one key`, async () => {
    const { said } = watched()
    const [login, search, twin] = await Promise.all(
      ['login', 'search', 'login'].map((name) => make(() => name)),
    )
    for (const hit of [login, search, login]) await hit()
    expect(said()).toBe('')
    for (const hit of [twin, login]) await hit()
    expect(said()).toMatch(/^rotunda: two rate limiters .* a prefix$/)
  })

test('Fastify limiters get one warning if they share counters without a prefix or a group', async () => {
  const { db, said } = watched()
  const add = (ofStore, settings, app = Fastify()) =>
    app.register(plugin, { store: rotundaStore(db, ofStore), max: 5, ...settings })
  const app = Fastify()
  await add({}, {}, app)
  await add({ prefix: 'a' })
  await add({}, { global: false })
  for (const url of ['/a', '/b']) app.get(url, { config: { rateLimit: { max: 5 } } }, () => '')
  for (const settings of [{ max: 5 }, { groupId: 'g' }, { groupId: 'g' }]) app.rateLimit(settings)
  expect(said()).toBe('')
  await add()
  app.rateLimit({ max: 5 })
  expect(said()).toMatch(/^.* a prefix\n.* a groupId$/)
})
