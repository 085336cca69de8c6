/** The client and `rotunda/testing` in a cluster of two sites. */

import { once } from 'node:events'
import { type AddressInfo, createServer, connect as dial } from 'node:net'
import test, { type ExecutionContext } from 'ava'
import { RotundaStore } from '../../../../src/adapters/sessions/express-session.js'
import { type Client, type ClientOptions, connect } from '../../../../src/client/node.js'
import { startTestCluster, type TestCluster } from '../../../../src/testing/index.js'
import { fetchWrite } from '../../../support/processes/http.js'

let cluster: TestCluster
const LOCAL_READ = { r: 'local', timeoutMs: 120_000 } as const
const LOCAL_WRITE = { w: 'local', timeoutMs: 120_000 } as const
const VALUE = 'v'.repeat(4_000)

test.before(async () => {
  cluster = await startTestCluster({ sites: { east: 3, west: 2 } })
})
test.after.always(() => cluster.stop())

async function client(t: ExecutionContext, urls: readonly string[], options: ClientOptions): Promise<Client> {
  const db = await connect(urls, { timeoutMs: 120_000, ...options })
  t.teardown(() => db.close())
  return db
}

/** A way to a node that delays what is sent, and counts the values. */
async function wayTo(t: ExecutionContext, url: string, delayMs: number) {
  let bytes = 0
  const server = createServer({ noDelay: true }, (near) => {
    const far = dial({ host: '127.0.0.1', port: Number(new URL(url).port), noDelay: true })
    near.on('data', (data) => {
      bytes += data.length
      setTimeout(() => far.write(data), delayMs)
    })
    far.pipe(near)
    near.on('close', () => far.destroy())
    for (const socket of [near, far]) socket.on('error', () => near.destroy())
  })
  await once(server.listen(0, '127.0.0.1').unref(), 'listening')
  t.teardown(() => void server.close())
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    values: () => Math.floor(bytes / VALUE.length),
  }
}

test.serial('sites that are cut off go on with local, and have siblings afterwards', async (t) => {
  const [east, west] = [cluster.site('east'), cluster.site('west')]
  t.deepEqual(west.nodes, ['n4', 'n5'])
  west.cut()
  for (const site of [east, west]) {
    await site.bucket('b').set('k', site.zone, LOCAL_WRITE)
    t.is((await site.bucket('b').get('k', LOCAL_READ)).value, site.zone)
    await site.documents('d').change('k', { increment: { count: 1 } }, LOCAL_WRITE)
  }
  t.is(
    (await fetchWrite(`${east.urls[0]}/v1/kv/b/safe?w=zones&timeout=30000`, { method: 'PUT', body: '1' }))
      .status,
    503,
  )
  await cluster.heal()
  t.deepEqual((await west.bucket('b').versions('k', LOCAL_READ)).versions.map(({ value }) => value).sort(), [
    'east',
    'west',
  ])
  t.deepEqual((await east.documents('d').get('k', LOCAL_READ)).value, { count: 2 })
  t.throws(() => cluster.site('north'), { message: /sites east, west, and no north/ })
  await t.throwsAsync(startTestCluster({ sites: { east: 0 } }), { instanceOf: TypeError })
})

test.serial('a site that is cut off lists its own keys of a group, and all of them afterwards', async (t) => {
  const sites = [cluster.site('east'), cluster.site('west')] as const
  const keysIn = async (site: (typeof sites)[number]) =>
    (await site.bucket('o@grouped').page({ prefix: 'ann/', ...LOCAL_READ })).entries.map(([key]) => key)
  await sites[0].bucket('o@grouped').set('ann/both', 1, { ...LOCAL_WRITE, w: 'all' })
  sites[1].cut()
  for (const site of sites) {
    await site.bucket('o@grouped').set(`ann/${site.zone}`, 1, LOCAL_WRITE)
    t.deepEqual(await keysIn(site), ['ann/both', `ann/${site.zone}`])
  }
  await cluster.heal()
  for (const site of sites) t.deepEqual(await keysIn(site), ['ann/both', 'ann/east', 'ann/west'])
})

/** Writes from a client of the west, which is cut off. Returns how many calls went east, and what failed meanwhile. */
async function burst(t: ExecutionContext, name: string) {
  const east = cluster.site('east')
  const failures = new Set<string>()
  const onEvent: ClientOptions['onEvent'] = (event) => {
    if (event.type === 'disconnected' && !event.reason.includes('replaced')) failures.add(event.reason)
    for (const { reason } of event.type === 'retried' ? event.attempts : [])
      if (!reason.startsWith('OVERLOADED')) failures.add(reason)
  }
  const bucket = (await client(t, [east.urls[0]!], { zone: 'west', onEvent })).bucket(name)
  const keys = Array.from({ length: 2_200 }, (_, at) => `k${at}`)
  await Promise.all(keys.map((key) => bucket.put(key, 1, { context: null, w: 'local' })))
  const strays = await Promise.all(
    keys.map((key) => east.bucket(name).get(key, { r: 'local', timeoutMs: 120_000 })),
  )
  return { left: strays.filter(({ found }) => found).length, failures: [...failures] }
}

test.serial('a client with a zone finds it from a URL of another, and stays there in a burst', async (t) => {
  cluster.site('west').cut()
  let last = await burst(t, 'burst')
  // On a starved machine the nodes at home can fail, and calls may then leave. Such a burst proves nothing.
  for (let again = 1; again < 4 && last.left > 0 && last.failures.length > 0; again++)
    last = await burst(t, `burst-${again}`)
  t.is(last.left, 0, `calls left their zone; failures: [${last.failures.join('; ')}]`)
  await cluster.heal()
})

test.serial("a client's r and w reach its stores, and a call's own come first", async (t) => {
  const west = cluster.site('west')
  west.cut()
  const db = await client(t, west.urls, { zone: 'west', direct: false, ...LOCAL_READ, ...LOCAL_WRITE })
  const store = new RotundaStore(db)
  await store.set('id', { cookie: { originalMaxAge: 60_000 } })
  t.truthy(await store.get('id'))
  await store.destroy('id')
  t.is(await store.get('id'), null)
  await t.throwsAsync(db.bucket('b').get('k', { r: 99 }), { code: 'BAD_PARAM' })
  await t.throwsAsync(connect(west.urls, { r: 'zones' }), { message: /one, quorum, all, local or a number/ })
  await cluster.heal()
})

for (const transport of ['websocket', 'http'] as const)
  test.serial(`a client without a zone settles in the nearest, by ${transport}`, async (t) => {
    const far = await wayTo(t, cluster.site('east').urls[0]!, 400)
    const near = await wayTo(t, cluster.site('west').urls[0]!, 0)
    const bucket = (await client(t, [far.url, near.url], { transport, direct: false })).bucket(transport)
    const put = (key: string) => bucket.put(key, VALUE, { context: null, w: 'local' })
    for (let at = 0; at < 10 && near.values() < 3; at++) await put(`first ${at}`)
    const before = far.values()
    for (let at = 0; at < 20; at++) await put(`k${at}`)
    t.is(far.values(), before)
  })

test.serial('a client leaves its zone when no node there answers', async (t) => {
  const bucket = (await client(t, cluster.urls, { zone: 'west' })).bucket('moved')
  await cluster.site('west').stop()
  await bucket.set('k', 1, LOCAL_WRITE)
  t.is((await bucket.get('k', LOCAL_READ)).value, 1)
})
