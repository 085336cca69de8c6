import fastifyRateLimit from '@fastify/rate-limit'
import { rateLimit } from 'express-rate-limit'
import fastify from 'fastify'
import { RotundaStore } from 'rotunda/express-rate-limit'
import { rotundaStore } from 'rotunda/fastify-rate-limit'
import { startTestCluster } from 'rotunda/testing'
import { expect, onTestFinished, test, vi } from 'vitest'
import { PATIENT, startedNode } from './node.mjs'
import { burst, startReplicas, writeRecipe } from './replicas.mjs'

const node = await startedNode()
const HOUR_MS = 3_600_000

test('three processes let exactly 5 of 30 pass, also without a node; without a majority their option decides', async () => {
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
})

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

test('a hit whose node has died is counted again, but not one that has used up its time', async () => {
  const hitAfter = (code) => {
    const counters = node.atomic(code)
    vi.spyOn(counters, 'increment').mockRejectedValueOnce({ code, isIndeterminate: true })
    return new RotundaStore({ atomic: () => counters }).increment('k')
  }
  expect((await hitAfter('UNREACHABLE')).totalHits).toBe(1)
  await expect(hitAfter('TIMEOUT')).rejects.toMatchObject({ code: 'TIMEOUT' })
})

let applications = 0

async function fastifyWith(routes) {
  const app = fastify()
  const store = rotundaStore(node, { prefix: `${applications++} ` })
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

test('fastify: a hit is read and refunded', async () => {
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
