/** A small shop. All of its state is in Rotunda, so any number of these processes can share the work. */
import { randomBytes, randomInt, scrypt, timingSafeEqual } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { promisify } from 'node:util'
import cookie from '@fastify/cookie'
import rateLimit from '@fastify/rate-limit'
import session from '@fastify/session'
import fastify from 'fastify'
import { connect, newest } from 'rotunda/client'
import { rotundaStore } from 'rotunda/fastify-rate-limit'
import { RotundaStore } from 'rotunda/fastify-session'

const { PORT, ROTUNDA_URL, SECRET } = process.env
const ITEMS = ['bread', 'milk', 'tea']
const FIRST_STOCK = 30
const MINUTE_MS = 60_000
const DAY_MS = 24 * 60 * MINUTE_MS

const db = await connect(ROTUNDA_URL.split(','))
// Atomic keys, for what must happen once. They need a majority of the nodes.
const users = db.atomic('users')
const reports = db.atomic('reports')
// A transaction changes these three together.
const carts = db.atomic('carts')
const stock = db.atomic('stock')
const orders = db.atomic('orders')
await Promise.all(ITEMS.map((item) => stock.create(item, FIRST_STOCK)))
// Plain values, of which any recent one will do.
const prices = db.bucket('prices', { merge: newest })
const visits = db.bucket('visits', { merge: newest })
const online = await visits.mirror()
// An index finds keys by a field of their values. Creating it again changes nothing.
const byJoinedAt = users.index('joinedAt')
await byJoinedAt.create()

const app = fastify({ logger: { level: 'error' } })
await app.register(cookie)
await app.register(session, {
  store: new RotundaStore(db),
  secret: SECRET,
  saveUninitialized: false,
  cookie: { secure: 'auto', sameSite: 'lax', maxAge: DAY_MS },
})
await app.register(rateLimit, { store: rotundaStore(db), global: false })

// Signing in

const hashOf = (password, salt) => promisify(scrypt)(password, salt, 32)
const credentials = {
  config: { rateLimit: { max: 5, timeWindow: MINUTE_MS } },
  schema: {
    body: {
      type: 'object',
      required: ['name', 'password'],
      properties: {
        name: { type: 'string', pattern: '^[a-z0-9]{1,32}$' },
        password: { type: 'string', minLength: 8, maxLength: 200 },
      },
    },
  },
}

async function signIn(request, name) {
  await request.session.regenerate()
  request.session.name = name
  return { name }
}

app.post('/sign-up', credentials, async (request, reply) => {
  const { name, password } = request.body
  const salt = randomBytes(16).toString('hex')
  const hash = (await hashOf(password, salt)).toString('hex')
  const { written } = await users.create(name, { salt, hash, joinedAt: Date.now() })
  if (written) return signIn(request, name)
  return reply.code(409).send({ message: 'That name is taken.' })
})

app.post('/sign-in', credentials, async (request, reply) => {
  const { name, password } = request.body
  const { value: user } = await users.get(name)
  if (user && timingSafeEqual(await hashOf(password, user.salt), Buffer.from(user.hash, 'hex')))
    return signIn(request, name)
  return reply.code(401).send({ message: 'Wrong name or password.' })
})

app.post('/sign-out', ({ session }) => session.destroy().then(() => ({})))

// The shop

/** A random number stands for a slow supplier. */
async function priceOf(item) {
  const cached = await prices.get(item)
  if (cached.found) return cached.value
  const cents = randomInt(100, 500)
  await prices.set(item, cents, { ttlMs: 10 * MINUTE_MS })
  return cents
}

async function shopOf(name) {
  const [cart, left, cents] = await Promise.all([
    carts.get(name),
    stock.getMany(ITEMS),
    Promise.all(ITEMS.map(priceOf)),
  ])
  const items = ITEMS.map((item, n) => ({
    item,
    cents: cents[n],
    left: left[n].value,
    count: cart.value?.[item] ?? 0,
  }))
  const { entries } = await byJoinedAt.page({ reverse: true, limit: 3 })
  return { name, items, newcomers: entries.map(([key]) => key), online: [...online.keys()].sort() }
}

const signedIn = {
  schema: {
    params: {
      type: 'object',
      properties: { item: { enum: ITEMS }, id: { type: 'string', pattern: '^[a-z0-9-]{1,36}$' } },
    },
  },
  async preHandler({ session }, reply) {
    if (session.name === undefined) return reply.code(401).send({ message: 'Please sign in.' })
    await visits.set(session.name, true, { ttlMs: MINUTE_MS / 2 })
  },
}

async function changeCart(name, change) {
  await carts.update(name, (cart = {}) => change(cart), { ttlMs: 30 * DAY_MS })
  return shopOf(name)
}

const refusal = (message) => Object.assign(new Error(message), { statusCode: 409 })

/** The browser makes up the id, so a double click or a retry finds the order of the first request. */
function checkOut(name, id) {
  return db.transaction(async (tx) => {
    if ((await tx.get(orders, `${name}/${id}`)).found) return
    const { value: cart = {} } = await tx.get(carts, name)
    if (Object.keys(cart).length === 0) throw refusal('Your cart is empty.')
    for (const [item, count] of Object.entries(cart)) {
      const { value: left } = await tx.get(stock, item)
      if (left < count) throw refusal(`Only ${left} × ${item} left.`)
      tx.set(stock, item, left - count)
    }
    tx.set(orders, `${name}/${id}`, cart)
    tx.delete(carts, name)
  })
}

const page = readFileSync(new URL('index.html', import.meta.url))
app.get('/', (_, reply) => reply.type('text/html').send(page))
app.get('/shop', signedIn, ({ session }) => shopOf(session.name))
app.post('/cart/:item', signedIn, ({ session, params }) =>
  changeCart(session.name, (cart) => ({ ...cart, [params.item]: (cart[params.item] ?? 0) + 1 })),
)
app.delete('/cart/:item', signedIn, ({ session, params }) =>
  changeCart(session.name, ({ [params.item]: _, ...rest }) => rest),
)
app.put('/orders/:id', signedIn, ({ session, params }) =>
  checkOut(session.name, params.id).then(() => shopOf(session.name)),
)

// The nightly job. Every replica looks whether it is due, so it also runs if one dies in the middle.

async function reportIfDue() {
  const day = new Date().toISOString().slice(0, 10)
  if ((await reports.get(day)).found) return
  const lock = await db.atomic('locks').lock('report', { timeoutMs: MINUTE_MS })
  try {
    if ((await reports.get(day)).found) return
    console.log(`Port ${PORT} writes the report of ${day}`)
    let openCarts = 0
    // A cart whose items were all removed is still a key.
    for await (const [, cart] of carts.entries({ signal: lock.signal }))
      if (Object.keys(cart).length > 0) openCarts++
    await reports.create(day, { openCarts }, { ttlMs: 365 * DAY_MS })
  } finally {
    await lock.release()
  }
}

async function reportForEver() {
  await reportIfDue().catch((error) => app.log.error(error))
  setTimeout(reportForEver, MINUTE_MS)
}

await app.listen({ port: Number(PORT), host: '127.0.0.1' })
console.log(`The shop is at http://127.0.0.1:${PORT}`)
await reportForEver()
