/** What a node tells callers without a valid token, and pages of other sites. */
import test, { type ExecutionContext } from 'ava'
import { connect } from '../../../src/client/node.js'
import { revoked, TokenSet } from '../../../src/protocol/tokens/tokens.js'
import { hashOf } from '../../../src/server/access.js'
import type { ApiOptions } from '../../../src/server/api.js'
import { SocketClient } from '../../support/model/socket-client.js'
import { TestServer } from '../../support/model/test-server.js'

const [VALID, REVOKED] = ['v', 'r'].map((letter) => `rotunda_${letter.repeat(43)}`) as [string, string]
const bearer = (token: string) => ({ authorization: `Bearer ${token}` })
const TRANSPORTS = ['websocket', 'http'] as const

async function serverWith(t: ExecutionContext, options: Partial<ApiOptions>): Promise<TestServer> {
  const server = await TestServer.during(t, options)
  const record = {
    name: 'x',
    madeMs: 1,
    endsMs: 0,
    revoked: false,
    grants: [{ scope: 'read', prefix: '' }],
  } as const
  server.database.tokenBook = new TokenSet([
    { ...record, hash: hashOf(VALID) },
    revoked({ ...record, hash: hashOf(REVOKED) }),
  ])
  return server
}

async function socketOf(t: ExecutionContext, server: TestServer, headers = {}): Promise<SocketClient> {
  const client = await SocketClient.open(server.port, undefined, headers)
  t.teardown(() => client.socket.terminate())
  return client
}

test('health checks name addresses only to callers who may see the status, and the page to nobody', async (t) => {
  const callers = [
    [{}, {}, true],
    [{ requireAuth: true }, {}, false],
    [{ requireAuth: true }, bearer(REVOKED), false],
    [{ requireAuth: true }, bearer(VALID), true],
    [{ requireClientCertificate: true }, bearer(VALID), false],
  ] as const
  for (const [options, headers, isTold] of callers) {
    const server = await serverWith(t, options)
    const { address } = server.database.cluster().members[0]!
    const check = async (method: string, path: string, status: number, isNamed: boolean = isTold) => {
      const answer = await server.send(method, path, { headers })
      t.is(answer.status, status)
      t.is(JSON.stringify([answer.headers, answer.text]).includes(address), isNamed, `${method} ${path}`)
    }
    await check('GET', '/page', 200, false)
    await check('GET', '/page/icon.svg', 200, false)
    server.database.state = { live: true, ready: true, reasons: [], warnings: [address] }
    await check('GET', '/health/ready', 200)
    server.database.state = { live: false, ready: false, reasons: [address], warnings: [] }
    await check('GET', '/health/ready', 503)
    await check('GET', '/health/live', 503)
    await check('OPTIONS', '/', 503)
  }
})

test('a WebSocket learns the name of the node with its token, and no id without a demanded certificate', async (t) => {
  const server = await serverWith(t, { requireAuth: true })
  const { self, clusterId } = server.database.cluster()
  const client = await socketOf(t, server)
  t.like(client.received[0], { node: self, name: self, cluster: clusterId })
  t.like(await client.ask({ op: 'auth', token: `${VALID}\n` }), { status: 'ok', name: 'n1' })
  t.like((await socketOf(t, server, bearer(VALID))).received[0], { name: 'n1' })

  const events: unknown[] = []
  const db = await connect(`http://127.0.0.1:${server.port}`, {
    token: VALID,
    direct: false,
    onEvent: (event) => void events.push(event),
  })
  await db.close()
  t.like(events[0], { type: 'connected', node: 'n1' })

  const uncertified = await socketOf(t, await serverWith(t, { requireClientCertificate: true }))
  t.like(uncertified.received[0], { node: 'withheld', name: 'withheld', cluster: 'withheld' })
})

test('the client takes a token as it is read from a file', async (t) => {
  const { port } = await serverWith(t, { requireAuth: true })
  for (const transport of TRANSPORTS)
    for (const token of [`${VALID}\n`, async () => `\ufeff${VALID}\r\n`]) {
      const db = await connect(`http://127.0.0.1:${port}`, { token, transport, direct: false })
      t.teardown(() => db.close())
      t.false((await db.bucket('b').get('k')).found)
    }
})

test('a client with a revoked token is told so, also by a node that demands none', async (t) => {
  for (const requireAuth of [true, false]) {
    const { port } = await serverWith(t, { requireAuth })
    for (const transport of TRANSPORTS)
      for (const token of [REVOKED, VALID.slice(0, -1)]) {
        const db = await connect(`http://127.0.0.1:${port}`, { token, transport, direct: false })
        t.teardown(() => db.close())
        await t.throwsAsync(db.bucket('b').set('k', 1), {
          code: 'UNAUTHENTICATED',
          message: /unknown, was revoked, or has expired/,
        })
      }
  }
})

test('pages of other sites may embed values from a public name, but not from loopback', async (t) => {
  const server = await TestServer.during(t, { allowedHosts: ['shop.example', 'db.localhost'] })
  await server.send('PUT', '/v1/kv/b/k', { body: 'v' })
  const policy = async (host: string, path: string, site = 'cross-site') =>
    (await server.send('GET', path, { headers: { host, 'sec-fetch-site': site } })).headers[
      'cross-origin-resource-policy'
    ]
  const loopback = [
    'localhost',
    'LOCALHOST.:1',
    'db.localhost',
    '127.0.0.1:1',
    '127.9.9.9',
    '0.0.0.0',
    '[::1]:1',
    '[::]',
    '[::ffff:7f00:1]',
  ]
  for (const path of ['/v1/kv/b/k', '/v1/kv/b/missing', '/v1/kv/b', '/metrics']) {
    for (const host of loopback) t.is(await policy(host, path), 'same-site', host + path)
    for (const host of ['shop.example', '192.0.2.1:1', '[2001:db8::1]'])
      t.is(await policy(host, path), undefined, host + path)
  }
  t.is(await policy('localhost', '/v1/kv/b/k', 'same-site'), undefined)
  t.is(await policy('localhost', '/health/live'), undefined)
})
