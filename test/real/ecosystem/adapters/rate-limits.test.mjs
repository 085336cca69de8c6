import { setTimeout as sleep } from 'node:timers/promises'
import fastifyRateLimit from '@fastify/rate-limit'
import express from 'express'
import { rateLimit } from 'express-rate-limit'
import fastify from 'fastify'
import { startTestCluster } from 'rotunda/testing'
import { RotundaStore } from 'rotunda-client/express-rate-limit'
import { rotundaStore } from 'rotunda-client/fastify-rate-limit'
import { expect, onTestFinished, test, vi } from 'vitest'
import { IS_OLDEST, PATIENT, served, startedNode } from './node.mjs'
import { burst, startReplicas, writeRecipe } from './replicas.mjs'

const node = await startedNode()
const HOUR_MS = 3_600_000

// The oldest express-rate-limit has no `passOnStoreError`.
test.skipIf(IS_OLDEST)(
  'three processes let exactly 5 of 30 pass, also without a node; without a majority their option decides',
  async () => {
    writeRecipe('rate-limiter-flexible', 'limiter', 'flexible-recipe.mjs')
    const cluster = await startTestCluster()
    onTestFinished(() => cluster.stop())
    const urls = await startReplicas(onTestFinished, 'limited-app.mjs', cluster, ['a', 'b', 'c'])
    const bursts = (user, paths) => Promise.all(paths.map((path) => burst(urls, `/${path}?user=${user}`)))
    const all = ['express', 'fastify', 'flexible']
    const exact = all.map(() => ({ 200: 5, 429: 25 }))
    expect(await bursts('alice', all)).toEqual(exact)
    await cluster.stop('n1')
    expect(await bursts('bob', all)).toEqual(exact)
    cluster.cut('n2')
    expect(await bursts('carol', [...all, 'express-open', 'fastify-open'])).toEqual([
      ...all.map(() => ({ 500: 30 })),
      { 200: 30 },
      { 200: 30 },
    ])
  },
)

function expressStore(options, storeOptions) {
  const store = new RotundaStore(node, storeOptions)
  rateLimit({ store, windowMs: HOUR_MS, ...options })
  return { store, hit: async (key = 'k') => (await store.increment(key)).totalHits }
}

test('express: hits are taken back and reset, and leave no credit', async () => {
  const { store, hit } = expressStore({ limit: 1 })
  await store.decrement('k')
  expect(await store.get('k')).toBe(undefined)
  const { resetTime } = await store.increment('k')
  expect(Math.round((resetTime - Date.now()) / HOUR_MS)).toBe(1)
  await Promise.all([1, 2, 3].map(() => store.decrement('k')))
  expect(await store.get('k')).toEqual({ totalHits: 0, resetTime })
  expect([await hit(), await hit()]).toEqual([1, 2])
  await store.resetKey('k')
  expect(await hit()).toBe(1)
})

test('express: a window ends, however many hits it gets', async () => {
  const { hit } = expressStore({ windowMs: 200 })
  await hit()
  await vi.waitFor(async () => expect(await hit()).toBe(1), PATIENT)
})

test('express: different limiters count apart, unless they have one prefix', async () => {
  const [two, three] = [2, 3].map((limit) => expressStore({ limit }))
  const [one, other] = [2, 3].map((limit) => expressStore({ limit }, { prefix: 'both:' }))
  expect([await two.hit(), await three.hit(), await one.hit(), await other.hit()]).toEqual([1, 1, 1, 2])
  await two.store.resetAll()
  expect([await two.hit(), await three.hit()]).toEqual([1, 2])
})

test('express: any key from a request is counted', async () => {
  const { hit } = expressStore({}, { prefix: '' })
  for (const key of ['', '\ud800', 'x'.repeat(5_000)])
    expect([await hit(key), await hit(key)]).toEqual([1, 2])
})

/** Logins with a limit of 5 failures. */
async function loginsOn(store) {
  const limiter = rateLimit({ store, limit: 5, windowMs: HOUR_MS, skipSuccessfulRequests: true })
  const url = await served(
    express().get('/:status', limiter, ({ params }, answer) => answer.sendStatus(+params.status)),
  )
  return async (...asked) => {
    const statuses = []
    for (const status of asked) statuses.push((await fetch(`${url}/${status}`)).status)
    return statuses
  }
}

/** The node, with each refund passed through `through`. */
function withRefunds(through) {
  const counters = node.atomic('rate-limits')
  const increment = counters.increment.bind(counters)
  counters.increment = async (key, by, options) => {
    if (by < 0) await through()
    return await increment(key, by, options)
  }
  return { atomic: () => counters }
}

test('express: a hit does not overtake the refund of the request before it', async () => {
  const logIn = await loginsOn(
    new RotundaStore(
      withRefunds(() => sleep(30)),
      { prefix: 'slow:' },
    ),
  )
  const statuses = [401, 401, 401, 401, 200, 200, 200, 401]
  expect(await logIn(...statuses, 200)).toEqual([...statuses, 429])
})

test('express: a refund that fails is reported, and is no unhandled rejection', async () => {
  const onError = vi.fn()
  const failing = withRefunds(() => Promise.reject(new Error('away')))
  const logIn = await loginsOn(new RotundaStore(failing, { prefix: 'failing:', onError }))
  expect(await logIn(200)).toEqual([200])
  await vi.waitFor(() => expect(onError).toHaveBeenCalledOnce(), PATIENT)
})

let applications = 0

async function fastifyWith(routes) {
  const app = fastify()
  const store = rotundaStore(node, { prefix: `${applications++} `, onError() {} })
  await app.register(fastifyRateLimit, { store, max: 1, timeWindow: HOUR_MS })
  for (const [url, rateLimit] of Object.entries(routes))
    app.get(url, { config: { rateLimit } }, async () => '')
  const statuses = async (...urls) => {
    const all = []
    for (const url of urls) all.push((await app.inject(url)).statusCode)
    return all
  }
  return { app, store, statuses }
}

test('fastify: routes share the global limit and that of a group, and each can be reset', async () => {
  const group = { groupId: 'otp' }
  const { store, statuses } = await fastifyWith({
    '/a': undefined,
    '/b': undefined,
    '/own': {},
    '/c': group,
    '/d': group,
  })
  const all = () => statuses('/a', '/b', '/own', '/own', '/c', '/d')
  expect(await all()).toEqual([200, 429, 200, 429, 200, 429])
  await Promise.all([undefined, { route: 'GET /own' }, group].map((scope) => store.reset('127.0.0.1', scope)))
  expect(await all()).toEqual([200, 429, 200, 429, 200, 429])
})

test('fastify: two registrations count apart, also on one route', async () => {
  const app = fastify()
  const store = rotundaStore(node, { prefix: 'two ' })
  await app.register(fastifyRateLimit, { store, max: 100, timeWindow: HOUR_MS })
  app.get('/api', async () => '')
  app.register(async (part) => {
    await part.register(fastifyRateLimit, { store, max: 2, timeWindow: HOUR_MS / 2 })
    part.get('/login', async () => '')
    part.get('/own', { config: { rateLimit: { max: 2, timeWindow: HOUR_MS } } }, async () => '')
  })
  const statuses = []
  for (const url of ['/api', '/api', '/api', '/login', '/login', '/login', '/own', '/own', '/own'])
    statuses.push((await app.inject(url)).statusCode)
  expect(statuses).toEqual([200, 200, 200, 200, 200, 429, 200, 200, 429])
})

test.each(['the application', 'a script'])('fastify: %s resets every kind of limit', async (by) => {
  const { app, store, statuses } = await fastifyWith({ '/global': undefined, '/grouped': { groupId: 'otp' } })
  app.route({ method: ['GET', 'POST'], url: '/both', config: { rateLimit: {} }, handler: async () => '' })
  app.get(
    '/hook',
    { config: { rateLimit: false }, onRequest: app.rateLimit({ groupId: 'hook' }) },
    async () => '',
  )
  const { reset } = by === 'a script' ? rotundaStore(node, { prefix: `${applications - 1} ` }) : store
  const targets = {
    '/global': undefined,
    '/grouped': { groupId: 'otp' },
    '/both': { route: 'POST /both' },
    '/hook': { groupId: 'hook' },
  }
  await statuses(...Object.keys(targets))
  for (const [url, target] of Object.entries(targets)) {
    const [before] = await statuses(url)
    await reset('127.0.0.1', target)
    expect([url, before, ...(await statuses(url))]).toEqual([url, 429, 200])
  }
  await expect(store.reset('127.0.0.1', { route: 'GET /global' })).rejects.toThrow('no limit')
})

test.skipIf(IS_OLDEST)('fastify: a hit is read and refunded', async () => {
  const { app } = await fastifyWith({})
  const check = app.createRateLimit({ max: 3 })
  const remaining = async (options) => (await check({ ip: '10.0.0.1', routeOptions: {} }, options)).remaining
  const [peek, refund] = [{ increment: false }, { refund: true }]
  const seen = []
  for (const options of [refund, peek, {}, {}, peek, refund, refund, refund, {}])
    seen.push(await remaining(options))
  expect(seen).toEqual([3, 3, 2, 1, 1, 2, 3, 3, 2])
})

test('fastify: hits beyond the limit prolong the window, if it is asked for', async () => {
  const routes = {
    '/fixed': {},
    '/again': { continueExceeding: true },
    '/doubled': { exponentialBackoff: true },
  }
  const { statuses } = await fastifyWith(routes)
  const endOf = async (url) =>
    (await node.atomic('rate-limits').get(`${applications - 1} GET ${url} 127.0.0.1`)).expiresAt
  const moves = []
  for (const url of Object.keys(routes)) {
    await statuses(url)
    const first = await endOf(url)
    expect(await statuses(url, url, url)).toEqual([429, 429, 429])
    moves.push(Math.ceil(((await endOf(url)) - first) / HOUR_MS))
  }
  expect(moves).toEqual([0, 1, 4])
})
