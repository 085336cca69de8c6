/** Two replicas of a Nitro server, whose configuration names the driver. It is built without a cluster. */
import assert from 'node:assert/strict'
import { execSync } from 'node:child_process'
import { once } from 'node:events'
import { get } from 'node:http'
import { text } from 'node:stream/consumers'
import { after, test } from 'node:test'
import { startTestCluster } from 'rotunda/testing'
import { startReplicas, until } from './replicas.mjs'

execSync('npx --no nitro build', { stdio: ['ignore', 'ignore', 'inherit'] })
const cluster = await startTestCluster()
const [a, b] = await startReplicas(after, '.output/server/index.mjs', cluster, ['a', 'b'])
after(() => cluster.stop())

/** Asks as a balancer does, with one host for all replicas: Nitro 3 caches by host. */
async function shown(url) {
  const [response] = await once(get(url, { headers: { host: 'shop.example' } }), 'response')
  return await text(response)
}

const price = (url) => shown(`${url}/price`)

test('a cached handler runs at one replica, and its entry expires', async () => {
  const first = await price(a)
  const stored = cluster.bucket('unstorage')
  const key = async () => (await stored.keys({ prefix: 'cache:' }).next()).value
  await until('the entry is written', key)
  assert.equal(await price(b), first)
  assert.equal(Math.round(((await stored.get(await key())).expiresAt - Date.now()) / 3_600_000), 1)
})

test('an entry above the limit of a value is cached', async () => {
  const large = async (url) => (await shown(`${url}/large`)).slice(0, 2)
  assert.equal(await large(a), 'a ')
  const keys = () => Array.fromAsync(cluster.bucket('unstorage').keys({ prefix: 'cache:' }))
  await until('the entry is written', async () => (await keys()).some((key) => key.includes(':large')))
  assert.equal(await large(b), 'a ')
})

test('raw bytes reach the other replica without one node', async () => {
  await cluster.stop('n1')
  await fetch(`${a}/note`, { method: 'PUT', body: Uint8Array.of(0, 255) })
  assert.deepEqual([...new Uint8Array(await (await fetch(`${b}/note`)).arrayBuffer())], [0, 255])
})

test('without the cluster, the handler runs, and only the first request waits', async () => {
  await cluster.stop('n2', 'n3')
  assert.match(await price(b), /^b /)
  const sinceMs = performance.now()
  for (let count = 0; count < 5; count++) assert.match(await price(b), /^b /)
  assert.ok(performance.now() - sinceMs < 4_000, 'five requests take less than one timeout')
})
