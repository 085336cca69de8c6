/**
 * Programs around the samples that are only a part of one: a request handler, a hook, the settings of a framework.
 * Each uses its sample with the real library, and checks the result. Top-level statements begin in the first column.
 */

interface Frame {
  readonly page: string
  /** Only this sample of the page has the text. */
  readonly text: string
  readonly around: (code: string) => string
}

const SESSIONS = 'docs/integrations/sessions.md'
const RATE_LIMITS = 'docs/integrations/rate-limits.md'
const EXPRESS = "import express from 'express'\nconst app = express()"
const FASTIFY = "import fastify from 'fastify'\nconst app = fastify({ trustProxy: true })"
const FASTIFY_URL = "await app.listen({ host: '127.0.0.1', port: 0 })"
const REACT = "import { createElement, Fragment } from 'react'\nimport { create } from 'react-test-renderer'"

/** Each `console.log(value)   // expected` becomes an assertion. */
const asPrinted = (code: string): string =>
  code.replace(/^console\.log\((.*)\) +\/\/ (.*)/gm, 'assert.deepEqual($1, $2)')

export const FRAMES: readonly Frame[] = [
  ...'backfill delete-tenant devices tenants'.split(' ').map((name) => ({
    page: `docs/recipes/${name}.md`,
    text: `from './${name}.mjs'`,
    around: asPrinted,
  })),
  { page: 'docs/develop/transactions.md', text: 'function sell', around: asPrinted },
  {
    page: 'docs/develop/locks.md',
    text: 'buildReport',
    around: (code) => `const holders = []
const buildReport = async (_signal) => holders.push(await db.atomic('jobs').holder('report'))
${code}
assert.deepEqual([holders[0].version, await db.atomic('jobs').holder('report')], [lock.version, undefined])`,
  },
  {
    page: 'docs/recipes/offline.md',
    text: "from './offline.mjs'",
    around: (
      code,
    ) => `const methods = { getItem(name) { return this[name] }, setItem(name, value) { this[name] = value } }
Object.defineProperty(globalThis, 'localStorage', { value: Object.create(methods) })
const drawn = []
const draw = (items, error) => drawn.push([items.map(({ text }) => text), error])
${code}
await until(() => drawn.length === 3)
assert.deepEqual(drawn, [[[], undefined], [['oat milk'], undefined], [['oat milk'], undefined]])
assert.equal((await db.documents('lists').get(userId)).value.entries.length, 3)`,
  },
  ...[SESSIONS, 'native/packaging/client-readme.md'].map((page) => ({
    page,
    text: 'app.use(session(',
    around: (code: string) => `${EXPRESS}
${code}
app.get('/login', (req, res) => { req.session.user = user; res.end() })
app.get('/', (req, res) => { res.send(req.session.user) })
await checkLogin(await served(app))`,
  })),
  {
    page: 'docs/develop/client.md',
    text: 'connect(process.env.ROTUNDA_URL)',
    // A test cluster has no tokens. test/real/cluster/operations/connection-string.test.ts gives a real string.
    around: (code) => `process.env.ROTUNDA_URL = String(process.env.ROTUNDA_URL).split(',')[0]\n${code}`,
  },
  {
    page: 'docs/develop/client.md',
    text: 'ca.pem',
    around: (code) => `import { writeFileSync } from 'node:fs'
import { rootCertificates } from 'node:tls'
writeFileSync('ca.pem', String(rootCertificates[0]))
${code}`,
  },
  {
    page: SESSIONS,
    text: 'req.session.save',
    around: (code) => `${EXPRESS}
app.use(session({ store: new RotundaStore(db), secret, resave: false, saveUninitialized: false }))
app.get('/login', (req, res, next) => {
${code}})
app.get('/', (req, res) => { res.send(req.session.user) })
await checkLogin(await served(app))`,
  },
  {
    page: SESSIONS,
    text: "/fastify-session'",
    around: (code) => `${FASTIFY}
import fastifyCookie from '@fastify/cookie'
import fastifySession from '@fastify/session'
declare module 'fastify' { interface Session { user: string } }
app.register(fastifyCookie)
${code}
app.get('/login', async (request) => (request.session.user = user))
app.get('/', async (request) => request.session.user)
await checkLogin(${FASTIFY_URL})`,
  },
  {
    page: SESSIONS,
    text: 'RotundaStore<Session>',
    around: (code) => `${FASTIFY}
import fastifyCookie from '@fastify/cookie'
import fastifySession from '@fastify/session'
app.register(fastifyCookie)
${code}
app.post('/login', async ({ session }) => (session.userId = userId))
app.post('/', async ({ session }) => session.userId ?? 'nobody')
const post = (url: string, cookie = '') => app.inject({ method: 'POST', url, headers: { cookie, 'x-forwarded-proto': 'https' } })
const logIn = async () => String((await post('/login')).headers['set-cookie']).split(';')[0]
const [here, elsewhere] = [await logIn(), await logIn()]
assert.equal((await post('/', elsewhere)).body, userId)
await post('/log-out-elsewhere', here)
assert.deepEqual([(await post('/', here)).body, (await post('/', elsewhere)).body], [userId, 'nobody'])`,
  },
  {
    page: RATE_LIMITS,
    text: "/express-rate-limit'",
    around: (code) => `${EXPRESS}
import { rateLimit } from 'express-rate-limit'
${code}
app.get('/', (_, res) => { res.end() })
await checkLimit(statusOf(await served(app)))`,
  },
  {
    page: RATE_LIMITS,
    text: "/fastify-rate-limit'",
    around: (code) => `${FASTIFY}
import rateLimit from '@fastify/rate-limit'
${code}
app.get('/', async () => '')
await checkLimit(statusOf(${FASTIFY_URL}))`,
  },
  {
    page: RATE_LIMITS,
    text: 'ThrottlerModule',
    around: (code) => `${code}
await checkLimit(async () => ((await storage.increment('nest', 60_000, 5)).isBlocked ? 429 : 200))`,
  },
  {
    page: RATE_LIMITS,
    text: 'RateLimiterStoreAbstract',
    around: (code) => `${code}
await checkLimit(() => limiter.consume(user).then(() => 200, (why) => (why instanceof Error ? 500 : 429)))`,
  },
  {
    page: 'docs/integrations/better-auth.md',
    text: 'betterAuth(',
    around: (code) => `import { betterAuth } from 'better-auth'
import { memoryAdapter } from 'better-auth/adapters/memory'
const database = memoryAdapter({ user: [], account: [], session: [], verification: [] })
${code}
const { internalAdapter } = await auth.$context
const { token } = await internalAdapter.createSession(userId)
assert.ok((await db.atomic('better-auth').get(token)).found)`,
  },
  {
    page: 'docs/integrations/keyv.md',
    text: 'const cache = new Keyv(',
    around: (code) => `${code}
await cache.set('tea', 3)
assert.deepEqual([await cache.get('tea'), await db.bucket('keyv').count()], [3, 1])`,
  },
  {
    page: 'docs/integrations/unstorage.md',
    text: 'createStorage(',
    around: (code) => `import { createStorage } from 'unstorage'
${code}
await storage.setItem('tea', 3)
assert.deepEqual([await storage.getItem('tea'), await db.bucket('unstorage').count({ prefix: 'app' })], [3, 1])`,
  },
  {
    // Mounts the driver as Nitro does. test/real/ecosystem/frameworks builds an application with Nitro itself.
    page: 'docs/integrations/unstorage.md',
    text: 'kv: { cache:',
    around: (code) => `import { createStorage } from 'unstorage'
const { driver, ...options } = { ${code} }.kv.cache
await createStorage({ driver: (await import(driver)).default(options) }).setItem('tea', 3)
assert.equal(await db.bucket('unstorage').count({ prefix: 'cache' }), 1)`,
  },
  {
    // Loads the handlers that the settings name. test/real/ecosystem/frameworks builds applications with Next.js itself.
    page: 'docs/integrations/next.md',
    text: '// next.config.js',
    around: (code) => `${code}
for (const file of [module.exports.cacheHandler, ...Object.values(module.exports.cacheHandlers)])
  require('node:assert').equal(require(file).default.name, 'RotundaCacheHandler')`,
  },
  {
    page: 'docs/develop/react.md',
    text: 'function Room',
    around: (code) => `${REACT}
${code}
const shown = () => JSON.stringify(view.toJSON()?.children?.map((item) => item.children?.[0]))
await messages.setMany(['a/1', 'b/1'].map((key) => [key, { text: key }]))
const view = create(createElement(Room, { room: 'a' }))
await until(() => shown() === '["a/1"]')
await messages.set('a/2', { text: 'hello' })
await until(() => shown() === '["hello","a/1"]')
view.update(createElement(Room, { room: 'b' }))
await until(() => shown() === '["b/1"]')`,
  },
  {
    page: 'docs/develop/react.md',
    text: 'useOpenOrders',
    around: (code) => `${REACT}
${code}
await byTime.create()
const view = create(createElement(() => JSON.stringify(useOpenOrders('bonn').entries.map(([key]) => key))))
await db.documents('orders').setMany([
  ['a', { city: 'bonn', status: 'open', placedAt: 2 }],
  ['b', { city: 'bonn', status: 'paid', placedAt: 1 }],
  ['c', { city: 'bonn', status: 'open', placedAt: 1 }],
])
await until(() => view.toJSON() === '["c","a"]')`,
  },
  {
    page: 'docs/develop/react.md',
    text: 'useCart',
    around: (code) => `${REACT}
${code}
const view = create(createElement(() => JSON.stringify([useCart(undefined), useCart(user)])))
await db.documents('carts').set(user, { tea: 1 })
await until(() => view.toJSON() === '[null,{"tea":1}]')`,
  },
  {
    // The proxy closes the first connection, and answers the second with 502.
    page: 'docs/reference/http.md',
    text: 'new EventSource',
    around: (code) => `import { EventSource as Standard } from 'eventsource'
const connection = new AbortController()
const shown = []
const console = { log: (event) => shown.push(event) }
let requests = 0
async function proxy(url, { headers }) {
  if (++requests === 2) return new Response(null, { status: 502 })
  const answer = await fetch(url, { headers })
  if (requests > 1) return answer
  const { readable, writable } = new TransformStream()
  answer.body.pipeTo(writable, { signal: connection.signal, preventAbort: true }).catch(() => writable.close())
  return new Response(readable, answer)
}
class EventSource extends Standard {
  constructor(path) { super(new URL(path, urls[0]), { fetch: proxy }) }
}
${code}
await db.bucket('carts').set('ada', 1)
follow()
await until(() => shown.some(({ type }) => type === 'ready'))
connection.abort()
await until(() => requests === 2)
await db.bucket('carts').set('ann', 2)
await until(() => shown.some(({ key }) => key === 'ann'))
assert.equal(shown.filter(({ type }) => type === 'restart').length, 1, 'it has resumed from its cursor')`,
  },
]
