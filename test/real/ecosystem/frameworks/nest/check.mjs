import assert from 'node:assert/strict'
import { test } from 'node:test'
import { startTestCluster } from 'rotunda/testing'
import { burst, startReplicas, writeRecipe } from './replicas.mjs'

test("with the manual's storage, three processes let exactly 5 of 30 pass, and none without a majority", async (t) => {
  writeRecipe('@nestjs/throttler', 'throttler', 'recipe.mjs')
  const cluster = await startTestCluster()
  t.after(() => cluster.stop())
  const urls = await startReplicas((end) => t.after(end), 'app.mjs', cluster, ['a', 'b', 'c'])
  assert.deepEqual(await burst(urls, '/hello'), { 200: 5, 429: 25 })
  const retryAfter = Number((await fetch(`${urls[0]}/hello`)).headers.get('retry-after'))
  assert.ok(retryAfter > 0 && retryAfter <= 60, `Retry-After: ${retryAfter}`)
  await cluster.stop('n1', 'n2')
  assert.deepEqual(await burst(urls, '/hello'), { 500: 30 })
})
