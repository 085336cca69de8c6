/** A page whose user signs in and out, on a test cluster that has had no preparation. */
import test, { type ExecutionContext } from 'ava'
import { z } from 'zod'
import { open } from '../../../src/client/node.js'
import { startTestCluster } from '../../../src/testing/index.js'
import { turns } from '../../support/processes/until.js'
import { connected, rejection, until } from './client-world.js'

const cluster = await startTestCluster()
test.after.always(() => cluster.stop())

const SIGNED_OUT = Object.assign(new Error('please sign in'), { code: 'UNAUTHENTICATED' })
const OFFLINE = new Error('the shop does not answer')
const MILK = { increment: { milk: 1 } }
const PIECE = z.object({ id: z.number(), gift: z.boolean().default(false) })
const PIECES = z.object({ pieces: z.array(PIECE).optional() })
const REMOVAL = { remove: { pieces: [{ id: 1, gift: false }] } }
const PATIENT = { timeoutMs: 60_000 }

let buckets = 0

/** `page.user` is a name, or the error that the token function throws. */
async function opened(t: ExecutionContext, transport: 'websocket' | 'http') {
  const bucket = `carts${buckets++}`
  const page = {
    user: 'guest' as string | Error,
    asked: 0,
    gate: undefined as Promise<unknown> | undefined,
  }
  const token = async (): Promise<string> => {
    const { user, gate } = page
    page.asked++
    await gate
    if (typeof user !== 'string') throw user
    const allow = [false, true].map((atomic) => ({ bucket, key: user, write: true, atomic }))
    return (await cluster.narrowToken({ allow, ...PATIENT })).token
  }
  const connections = new Set<string>()
  const db = await connected(t, cluster.urls, {
    transport,
    token,
    onEvent: (event) => event.type === 'connected' && connections.add(event.address),
  })
  if (transport === 'websocket') await until(() => connections.size === 3)
  const shop = cluster.documents(bucket)
  await Promise.all(['guest', 'alice'].map((user) => shop.change(user, MILK, PATIENT)))
  return { page, db, shop, bucket, carts: db.documents(bucket) }
}

for (const transport of ['websocket', 'http'] as const) {
  test.serial(`${transport}: the function is asked again, once, before a call is FORBIDDEN`, async (t) => {
    const { page, db, bucket, carts } = await opened(t, transport)
    page.user = 'alice'
    await Promise.all([carts.change('alice', MILK), db.atomic(bucket).increment('alice')])
    t.deepEqual((await carts.get('alice')).value, { milk: 2 })
    page.asked = 0
    await t.throwsAsync(carts.change('guest', MILK), { code: 'FORBIDDEN' })
    // Over HTTP the first request asks too.
    t.is(page.asked, transport === 'http' ? 2 : 1)
  })

  test.serial(`${transport}: a remove through a schema finds its element with a new token`, async (t) => {
    const { page, db, shop, bucket } = await opened(t, transport)
    const carts = db.documents(bucket, { schema: PIECES })
    await shop.change('alice', { add: { pieces: [{ id: 1 }] } }, { w: 'all', ...PATIENT })
    const remove = () => carts.change('alice', REMOVAL, PATIENT)
    await t.throwsAsync(remove(), { code: 'FORBIDDEN' })
    page.user = 'alice'
    await remove()
    t.deepEqual((await carts.get('alice')).value?.pieces, [])
  })

  test.serial(`${transport}: a mirror of one key needs only its token, also after a sign-in`, async (t) => {
    const { page, shop, carts } = await opened(t, transport)
    page.user = 'alice'
    const cart = await carts.mirror({ key: 'alice' })
    t.deepEqual([...cart], [['alice', { milk: 1 }]])
    await shop.change('alice', MILK)
    await until(() => cart.get('alice')?.milk === 2)
    await shop.delete('alice')
    await until(() => cart.size === 0)
    await t.throwsAsync(carts.mirror({ key: 'bob' }), { code: 'FORBIDDEN' })
    await t.throwsAsync(carts.mirror({ key: 'alice', prefix: 'a' }), { instanceOf: TypeError })
  })

  test.serial(`${transport}: after reauthenticate nothing runs by the token before`, async (t) => {
    const { page, db, shop, carts } = await opened(t, transport)
    const cart = await carts.mirror({ key: 'guest' })
    db.reauthenticate()
    await shop.change('guest', MILK)
    await until(() => cart.get('guest')?.milk === 2)
    page.user = 'alice'
    db.reauthenticate()
    await t.throwsAsync(carts.get('guest'), { code: 'FORBIDDEN' })
    await until(() => cart.error !== undefined)
    t.like(cart, { size: 0, error: { code: 'FORBIDDEN' } })
  })

  test.serial(`${transport}: a sign-out ends calls, watches and mirrors, until a sign-in`, async (t) => {
    const { page, db, bucket, carts } = await opened(t, transport)
    const cart = await carts.mirror({ key: 'guest' })
    const told: string[] = []
    cart.subscribe((key) => told.push(key))
    const watch = carts.watch({ key: 'guest', initial: false })
    await watch.next()
    const held = await cluster.atomic(bucket).lock('guest', PATIENT)
    const waiting = [watch.next(), db.atomic(bucket).lock('guest')].map(rejection)
    page.user = SIGNED_OUT
    db.reauthenticate()
    const ended = { code: 'UNAUTHENTICATED', cause: SIGNED_OUT, isRetryable: false }
    for (const error of await Promise.all(waiting)) t.like(error, ended)
    await held.release()
    await until(() => cart.error !== undefined)
    t.like(cart, { size: 0, error: ended })
    t.deepEqual(told, ['guest'])
    t.like(await rejection(carts.change('guest', MILK)), { ...ended, isIndeterminate: false })
    t.like(await rejection(carts.mirror({ key: 'guest' })), ended)
    page.user = 'alice'
    t.deepEqual((await carts.get('alice')).value, { milk: 1 })
  })

  test.serial(`${transport}: a sign-out that a call finds ends the mirrors too`, async (t) => {
    const { page, carts } = await opened(t, transport)
    const cart = await carts.mirror({ key: 'guest' })
    page.user = SIGNED_OUT
    t.like(await rejection(carts.get('alice')), { code: 'UNAUTHENTICATED', cause: SIGNED_OUT })
    await until(() => cart.size === 0)
  })

  test.serial(`${transport}: a lock is lost at its next renewal once its user has gone`, async (t) => {
    for (const user of [SIGNED_OUT, 'alice']) {
      const { page, db, bucket } = await opened(t, transport)
      const { signal } = await db.atomic(bucket).lock('guest', { ttlMs: 4_000 })
      page.user = user
      db.reauthenticate()
      await until(() => signal.aborted)
      t.regex(signal.reason.message, /its user has signed out, or changed/)
    }
  })

  test.serial(`${transport}: after any other error of the function, calls go on trying`, async (t) => {
    const { page, db, carts } = await opened(t, transport)
    const cart = await carts.mirror({ key: 'guest' })
    page.user = OFFLINE
    db.reauthenticate()
    const error = await rejection(carts.change('guest', MILK, { timeoutMs: 300 }))
    t.like(error, { cause: OFFLINE, isRetryable: true, isIndeterminate: false })
    t.like(await rejection(carts.mirror({ key: 'guest', timeoutMs: 300 })), { cause: OFFLINE })
    t.like(cart, { size: 1, error: undefined })
    const change = carts.change('guest', MILK)
    page.user = 'guest'
    await change
    await until(() => cart.get('guest')?.milk === 2)
  })

  test.serial(`${transport}: a slow answer for the user before does not count`, async (t) => {
    const { page, db, carts } = await opened(t, transport)
    let letThrough!: (value: unknown) => void
    page.gate = new Promise((resolve) => {
      letThrough = resolve
    })
    page.user = SIGNED_OUT
    db.reauthenticate()
    const read = carts.get('alice')
    Object.assign(page, { user: 'alice', gate: undefined })
    db.reauthenticate()
    letThrough(undefined)
    t.true((await read).found)
  })

  test.serial(`${transport}: a page that reaches no node sees a sign-out`, async (t) => {
    const gone = await startTestCluster({ sites: { one: 1 } })
    await gone.stop()
    const token = () => {
      throw SIGNED_OUT
    }
    const db = open(gone.urls, { transport, token, ...PATIENT })
    t.teardown(() => db.close())
    const cart = await db.bucket('carts').mirror({ key: 'alice', wait: false })
    db.reauthenticate()
    await until(() => cart.error !== undefined)
    await t.throwsAsync(db.bucket('carts').get('alice'), { code: 'UNAUTHENTICATED' })
  })

  test.serial(
    `${transport}: a narrow token's cursor tells nothing of the members, and resumes`,
    async (t) => {
      const alone = await startTestCluster({ sites: { one: 1 } })
      t.teardown(() => alone.stop())
      const bucket = `orders-${transport}`
      const allow = [{ bucket, prefix: 'alice/' }]
      const eventsAt = async (of: typeof cluster, node: number, cursor?: string) => {
        const { token } = await of.narrowToken({ allow, ...PATIENT })
        const db = await connected(t, of.urls[node]!, { transport, token, direct: false })
        const shown: string[] = []
        for await (const event of db.bucket(bucket).watch({ prefix: 'alice/', cursor })) {
          if (event.type === 'ready') return { shown, cursor: event.cursor }
          shown.push(event.type === 'change' ? event.key : event.type)
        }
        throw new Error('the watch has ended')
      }
      const [{ cursor }, ofOne] = [await eventsAt(cluster, 0), await eventsAt(alone, 0)]
      t.is(cursor.length, ofOne.cursor.length)
      // Positions in the clear are mostly zeros.
      t.false(Buffer.from(cursor, 'base64url').includes(Buffer.alloc(5)))
      await cluster.bucket(bucket).set('alice/1', 1, { w: 'all', ...PATIENT })
      t.deepEqual([...new Set((await eventsAt(cluster, 1, cursor)).shown)], ['alice/1'])
    },
  )
}

test.serial(
  'a function that fails after a FORBIDDEN leaves the connections to the other calls',
  async (t) => {
    const { page, carts } = await opened(t, 'websocket')
    page.user = OFFLINE
    const refused = rejection(carts.get('alice', { timeoutMs: 2_000 }))
    page.asked = 0
    await until(() => page.asked > 0)
    t.true((await carts.get('guest')).found)
    t.is((await refused).cause, OFFLINE)
  },
)

test.serial('a client that is signed out does not go on asking', async (t) => {
  const { page, db, carts } = await opened(t, 'websocket')
  page.user = SIGNED_OUT
  db.reauthenticate()
  await t.throwsAsync(carts.get('guest'), { code: 'UNAUTHENTICATED' })
  const { asked } = page
  await turns(200)
  t.is(page.asked, asked)
})

test.serial("a test cluster still takes an application's own token, whatever it is", async (t) => {
  const db = await connected(t, cluster.urls, { token: `rotunda_${'a'.repeat(43)}` })
  const { token } = await db.narrowToken({ allow: [{ bucket: 'b', key: 'k' }] })
  const page = await connected(t, cluster.urls, { token })
  t.false((await page.bucket('b').get('k')).found)
  await t.throwsAsync(page.bucket('b').set('k', 1), { code: 'FORBIDDEN' })
  await t.throwsAsync(page.narrowToken({ allow: [{ bucket: 'b', all: true }] }), { code: 'FORBIDDEN' })
})
