import { createRequire } from 'node:module'
import { cachedDataVersionTag } from 'node:v8'
import test, { type ExecutionContext } from 'ava'
import { connect } from '../../../src/client/node.js'
import { type NodeSettings, startNode } from '../../../src/index.js'
import { fetchWrite } from '../../support/processes/http.js'
import { scratchFolder } from '../../support/scratch.js'

const ANYWHERE = { listen: '127.0.0.1:0', peerListen: '127.0.0.1:0' } as const
const IN_MEMORY = { ...ANYWHERE, engine: 'memory' } as const

async function started(t: ExecutionContext, settings: NodeSettings) {
  const node = await startNode(settings)
  t.teardown(() => node.stop())
  return node
}

async function directory(t: ExecutionContext): Promise<string> {
  const made = scratchFolder(t)
  return made
}

test('three nodes in one process are a cluster, with and without a network', async (t) => {
  const a = await started(t, { name: 'a', ...IN_MEMORY })
  const b = await started(t, { name: 'b', ...IN_MEMORY, join: a.peerAddress })
  const c = await started(t, { name: 'c', ...IN_MEMORY, join: [a.peerAddress, b.peerAddress] })
  await a.bucket<number>('b').set('k', 1)
  t.is((await b.bucket<number>('b').get('k')).value, 1)
  const db = await connect(c.url)
  t.teardown(() => db.close())
  t.is((await db.bucket<number>('b').get('k')).value, 1)
  await db.bucket<number>('b').set('k', 2)
  t.is((await a.bucket<number>('b').get('k')).value, 2)
})

/** It changes with V8's flags. */
const V8_TAG = cachedDataVersionTag()

test("a node leaves V8's flags alone, and loads no schema compiler", async (t) => {
  await started(t, { name: 'a', ...IN_MEMORY })
  t.is(cachedDataVersionTag(), V8_TAG)
  const loaded = Object.keys(createRequire(import.meta.url).cache)
  t.true(loaded.some((file) => file.endsWith('fastify.js')))
  t.deepEqual(
    loaded.filter((file) => /(ajv|stringify)-compiler/.test(file)),
    [],
  )
})

test('who has just joined finds what was there before', async (t) => {
  const a = await started(t, { name: 'a', ...IN_MEMORY })
  // After a stall of the process, b may take the only owner for down. A sloppy read would then find nothing.
  t.true((await fetchWrite(`${a.url}/v1/buckets/b`, { method: 'PUT', body: '{"sloppy":false}' })).ok)
  await a.bucket<number>('b').set('k', 1)
  const b = await started(t, { name: 'b', ...IN_MEMORY, join: a.peerAddress })
  t.is((await b.bucket<number>('b').get('k')).value, 1)
})

test('bytes that go in and out belong to the program', async (t) => {
  const node = await started(t, { name: 'a', ...IN_MEMORY })
  const bucket = node.bucket<Uint8Array>('b', { codec: 'bytes' })
  const value = Uint8Array.of(1, 2, 3)
  await bucket.set('k', value)
  value.fill(9)
  const { value: first } = await bucket.get('k')
  t.deepEqual(first, Uint8Array.of(1, 2, 3))
  first!.fill(7)
  t.deepEqual((await bucket.get('k')).value, Uint8Array.of(1, 2, 3))
})

test('stopped and started again it has its data, and what is called meanwhile is refused', async (t) => {
  const settings = { name: 'a', data: await directory(t), ...ANYWHERE }
  const first = await started(t, settings)
  const bucket = first.bucket<string>('b')
  await bucket.set('k', 'v')
  const twice = await t.throwsAsync(startNode(settings))
  // Windows does not tell who holds a file.
  const said =
    process.platform === 'win32' ? /is locked: stop/ : /another node of this process has .* open: stop it/
  t.regex(twice!.message, said)
  await first.stop()
  await first.stop()
  t.is(await first.ended, undefined)
  t.is(await bucket.get('k').catch((error) => error.code), 'CLOSED')
  const second = await started(t, settings)
  t.is((await second.bucket<string>('b').get('k')).value, 'v')
})

test('a node that demands tokens asks its own program for none', async (t) => {
  const node = await started(t, { name: 'a', ...IN_MEMORY, requireAuth: true })
  await node.bucket<number>('b').set('k', 1)
  t.is((await node.bucket<number>('b').get('k')).value, 1)
  t.is((await fetch(`${node.url}/v1/kv/b/k`)).status, 401)
})

test('a setting that cannot be used is named', async (t) => {
  const refusal = async (settings: object) =>
    (await t.throwsAsync(startNode({ name: 'a', ...IN_MEMORY, ...settings })))!.message
  t.is(await refusal({ n: 'three' }), 'n wants a whole number from 1 to 15, not "three"')
  t.regex(await refusal({ peerlisten: '127.0.0.1:0' }), /unknown key "peerlisten".*"peerListen"/)
})

test('a start that waits for others can be given up, and a log hears of it', async (t) => {
  const given = new AbortController()
  const hear = (line: object) => {
    if ((line as { event: string }).event === 'dial-failed') given.abort(new Error('enough'))
  }
  const log = { debug: hear, info: hear, warn: hear, error: hear }
  // Nobody listens there: the port is let go again at once.
  const gone = await startNode({ name: 'gone', ...IN_MEMORY })
  await gone.stop()
  const waiting = startNode({ name: 'a', ...IN_MEMORY, join: gone.peerAddress, log, signal: given.signal })
  t.is((await t.throwsAsync(waiting))!.message, 'enough')
})

test('nothing is left of nodes that were stopped', async (t) => {
  const round = async () => {
    const node = await startNode({ name: 'a', ...IN_MEMORY })
    await node.bucket<number>('b').set('k', 1)
    await node.stop()
  }
  const held = () => process.getActiveResourcesInfo().filter((kind) => kind !== 'Immediate').length
  await round()
  const before = held()
  for (let count = 0; count < 20; count++) await round()
  await new Promise((resolve) => setTimeout(resolve, 100))
  t.true(held() <= before + 2, `${process.getActiveResourcesInfo()}`)
})
