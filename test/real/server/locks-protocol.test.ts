/** Locks over HTTP and WebSocket, against the in-memory database. */
import { connect } from 'node:net'
import test, { type ExecutionContext } from 'ava'
import { limits } from '../../../src/common/limits.js'
import { MAX_QUEUED } from '../../../src/common/values/lock-value.js'
import { TestServer } from '../../support/model/test-server.js'
import { until } from '../../support/processes/until.js'
import { connected, urlOf } from '../client/client-world.js'

const LONG_WAIT = 'wait=600000'

async function served(t: ExecutionContext, options?: Parameters<typeof TestServer.during>[1]) {
  const server = await TestServer.during(t, options)
  const ask = async (method: string, query = '', headers = {}) => {
    const response = await fetch(`${urlOf(server)}/v1/locks/jobs/report?${query}`, { method, headers })
    const text = await response.text()
    return { status: response.status, ...(text && JSON.parse(text)) }
  }
  const queued = (count: number) =>
    until(`${count} wait`, async () => {
      const { status, text } = await server.get('/v1/atomic/jobs/report')
      return status === 200 && JSON.parse(text).waiting.length === count
    })
  return { server, ask, queued }
}

test('a lock is acquired, shown, renewed and released', async (t) => {
  const { ask } = await served(t)
  t.like(await ask('GET'), { status: 404 })
  const { status, lease, version, expiresAt } = await ask('POST', 'ttl=3600&label=host+1')
  t.is(status, 200)
  t.deepEqual(await ask('GET'), { status: 200, label: 'host 1', version, expiresAt })
  const held = { code: 'LOCK_HELD', label: 'host 1', version, expiresAt, written: 'no' }
  for (const query of ['', 'wait=20']) t.like(await ask('POST', query), { status: 409, error: held })
  const renewed = await ask('PUT', `lease=${lease}`)
  t.like(renewed, { status: 200, lease, version })
  t.true(renewed.expiresAt >= expiresAt)
  t.true((await ask('PUT', `lease=${lease}&ttl=60`)).expiresAt < expiresAt)
  t.like(await ask('PUT', 'lease=other'), { status: 409, error: { code: 'LOCK_LOST' } })
  t.like(await ask('DELETE', 'lease=other'), { status: 204 })
  t.like(await ask('GET'), { version })
  for (const _ of [1, 2]) t.like(await ask('DELETE', `lease=${lease}`), { status: 204 })
  t.like(await ask('PUT', `lease=${lease}`), { status: 409, error: { code: 'LOCK_LOST' } })
  t.true((await ask('POST')).version > version)
})

test('a waiter gets the lock when its lease ends, and a repeat finds its grant', async (t) => {
  const { ask } = await served(t)
  const first = await ask('POST', 'ttl=0.05')
  const named = { 'rotunda-operation': 'second' }
  const { lease, version } = await ask('POST', LONG_WAIT, named)
  t.true(Date.now() >= Date.parse(first.expiresAt) && version > first.version)
  t.like(await ask('POST', '', named), { status: 200, lease, version })
})

test('wrong parameters are refused', async (t) => {
  const { ask } = await served(t)
  const long = `label=${'x'.repeat(limits.lockLabelBytes + 1)}`
  for (const query of [
    'ttl=none',
    'ttl=0',
    'wait=-1',
    'wait=1.5',
    'label=a%0Ab',
    'label=%FF',
    long,
    'lease=x',
  ])
    t.like(await ask('POST', query), { status: 400, error: { code: 'BAD_PARAM' } }, query)
  for (const method of ['PUT', 'DELETE'])
    for (const query of ['', 'lease=', 'lease=a+b']) t.like(await ask(method, query), { status: 400 })
  t.like(await ask('GET'), { status: 404 })
})

test('a waiter that hangs up leaves nothing behind', async (t) => {
  const { server, ask, queued } = await served(t)
  const { lease } = await ask('POST')
  for (const hangUp of ['end', 'resetAndDestroy'] as const) {
    const socket = connect(server.port, '127.0.0.1').resume()
    socket.write(`POST /v1/locks/jobs/report?${LONG_WAIT} HTTP/1.1\r\nHost: localhost\r\n\r\n`)
    await queued(1)
    socket[hangUp]()
    await queued(0)
    socket.destroy()
  }
  t.is(server.database.locks.size, 0)
  await ask('DELETE', `lease=${lease}`)
  t.like(await ask('GET'), { status: 404 })
})

test('a wait outlasts the idle timeout of its connection', async (t) => {
  const { server, ask } = await served(t, { bounds: { idleSocketMs: 2_000 } })
  await new Promise((done) => server.api.perform({ op: 'lock.acquire', bucket: 'jobs', key: 'report' }, done))
  t.like(await ask('POST', 'wait=2200'), { status: 409 })
})

test('a wait takes no slot, and ends when the node stops', async (t) => {
  const { server, ask, queued } = await served(t, { bounds: { requestsInFlight: 1 } })
  const { lease } = await ask('POST')
  const waiting = ask('POST', LONG_WAIT)
  await until('it waits', async () => server.database.locks.size === 1)
  await queued(1)
  t.like(await ask('PUT', `lease=${lease}`), { status: 200 })
  const closed = server.close()
  t.like(await waiting, { status: 503, error: { code: 'NOT_READY' } })
  await closed
})

test('more waiters than a queue has places are served in order', async (t) => {
  const { server, ask, queued } = await served(t)
  const { lease } = await ask('POST')
  const order: number[] = []
  const perform = (fields: Record<string, unknown>) =>
    new Promise<Record<string, unknown>>((done) =>
      server.api.perform({ bucket: 'jobs', key: 'report', ...fields }, done),
    )
  const turns = Array.from({ length: MAX_QUEUED + 20 }, async (_, number) => {
    const granted = await perform({ op: 'lock.acquire', wait: 600_000 })
    order.push(number)
    await perform({ op: 'lock.release', lease: granted.lease })
    return number
  })
  await queued(MAX_QUEUED)
  await ask('DELETE', `lease=${lease}`)
  t.deepEqual(await Promise.all(turns), order)
})

test('after many handovers at one node, a waiter still learns of a change that came another way', async (t) => {
  const { server, ask, queued } = await served(t)
  let { lease } = await ask('POST', 'ttl=3600')
  const waiters = []
  for (let count = 1; count <= 11; count++) {
    waiters.push(ask('POST', `${LONG_WAIT}&ttl=3600`))
    await queued(count)
  }
  for (const waiter of waiters.slice(0, -1)) {
    await ask('DELETE', `lease=${lease}`)
    lease = (await waiter).lease
  }
  await server.delete('/v1/atomic/jobs/report?unconditional=true')
  t.like(await waiters.at(-1), { status: 200 })
})

test('waits that would fill a connection leave room for the holder', async (t) => {
  const { server } = await served(t)
  const db = await connected(t, urlOf(server), { timeoutMs: 60_000 })
  const keys = Array.from({ length: limits.socketRequests + 1 }, (_, number) => `${number}`)
  const held = await Promise.all(keys.map((key) => db.atomic('jobs').lock(key, { ttlMs: 600_000 })))
  const next = keys.map((key) => db.atomic('jobs').lock(key))
  await until('all wait', async () => server.database.locks.size === keys.length, 60_000)
  await Promise.all(held.map((lock) => lock.release()))
  t.is((await Promise.all(next)).length, keys.length)
  await db.close()
})
