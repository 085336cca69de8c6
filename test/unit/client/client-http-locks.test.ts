/** A wait for a lock over the HTTP transport that is longer than `fetch` allows for one request. */
import test from 'ava'
import { connect } from '../../../src/client/node.js'
import type { Platform } from '../../../src/client/platform.js'
import { HttpTargets } from '../../../src/client/transport/http-targets.js'
import { startTestCluster } from '../../../src/testing/index.js'
import { until } from '../../support/processes/until.js'

test('a long wait is repeated within 300 seconds, and keeps its place in the queue', async (t) => {
  const cluster = await startTestCluster()
  const db = await connect(cluster.urls[0]!)
  t.teardown(async () => {
    await db.close()
    await cluster.stop()
  })
  const repeats: (() => void)[] = []
  let answered = 0
  const platform: Partial<Platform> = {
    monotonicMs: () => performance.now(),
    later(ms, run) {
      if (ms > 60_000 && ms < 300_000) repeats.push(run)
      return { cancel() {} }
    },
    fetch: (url, request) => fetch(url, request).finally(() => answered++),
  }
  const locks = db.atomic<{ waiting: string[] }>('jobs')
  const queue = async () => (await locks.get('a')).value?.waiting
  const held = await locks.lock('a')
  const targets = new HttpTargets(platform as Platform, cluster.urls, undefined)
  const wait = async (operation: string, waitMs: number) => {
    const fields = { op: 'lock.acquire', bucket: 'jobs', key: 'a', operation, wait: waitMs }
    const target = targets.choose({ fields, isWrite: true, tried: [] })
    const reply = new Promise((resolve) => t.teardown(target.ask(fields, resolve)))
    await until('it is in the queue', async () => (await queue())?.includes(operation) === true)
    return { reply }
  }
  const { reply } = await wait('first', 3_600_000)
  await wait('second', 60_000)
  for (const round of [1, 2, 3]) {
    repeats.pop()!()
    await until('the earlier request has ended', () => answered === round)
  }
  t.deepEqual(await queue(), ['first', 'second'])
  await held.release()
  t.like(await reply, { status: 'ok', lease: 'first' })
})
