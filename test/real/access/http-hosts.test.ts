/** Requests under a foreign name (DNS rebinding) are refused on every path, before anything is done. */
import test from 'ava'
import { codeOf, statusOf, TestServer } from '../../support/model/test-server.js'

const PATHS = [
  '/v1/kv/b/k',
  '/v1/kv/b',
  '/v1/explain/b/k',
  '/v1/cluster',
  '/metrics',
  '/health',
  '/openapi.json',
  '/nowhere',
]

test('foreign names are refused on every path, by name and with the flag that allows them', async (t) => {
  const server = await TestServer.during(t)
  for (const host of ['evil.com', '127.evil.com', '127.0.0.1.evil.com', 'localhost.evil.com:80']) {
    const name = host.replace(':80', '')
    for (const path of PATHS) {
      const answer = await server.get(path, { host })
      t.is(answer.status, 421, `${host} ${path}`)
      t.is(answer.json.error.code, 'BAD_HOST')
      t.true(answer.json.error.message.includes(` host ${name}.`), answer.text)
      t.true(answer.json.error.message.includes(` --allow-host ${name}.`), answer.text)
    }
    t.is((await server.put('/v1/kv/b/k', 'x', { host })).status, 421)
    t.is((await server.send('OPTIONS', '/v1/kv/b/k', { headers: { host } })).status, 421)
  }
  t.is(server.database.seen.length, 0)
})

test('what is no host is refused too, and repeated as text', async (t) => {
  const server = await TestServer.during(t)
  for (const host of ['localhost:80:80', 'localhost:65536', '<b>"', `${'x'.repeat(300)}.com`]) {
    const answer = await server.get('/v1/kv/b/k', { host })
    t.is(answer.json.error.code, 'BAD_HOST')
    t.true(answer.json.error.message.startsWith(JSON.stringify(host).slice(0, 20)), answer.text)
    t.true(answer.text.length < 200)
  }
})

test('localhost and addresses are answered, whatever the node listens on', async (t) => {
  const server = await TestServer.during(t)
  for (const host of [
    'localhost',
    `localhost:${server.port}`,
    'localhost:1',
    'LOCALHOST.',
    '127.0.0.1',
    '10.0.0.1:80',
    '[2001:db8::1]:9',
  ])
    t.is((await server.get('/v1/kv/b/k', { host })).status, 404, host)
})

test('further names are answered where they are given', async (t) => {
  const server = await TestServer.during(t, { allowedHosts: ['db1.example.com', 'rotunda'] })
  for (const host of ['db1.example.com', 'DB1.example.com:7400', 'rotunda', 'rotunda:80'])
    t.is((await server.get('/metrics', { host })).status, 200, host)
  for (const host of ['db2.example.com', 'example.com', 'xdb1.example.com', 'rotunda.evil.com'])
    t.is((await server.get('/metrics', { host })).status, 421)
})

test('a target in absolute form counts as a Host', async (t) => {
  const server = await TestServer.during(t)
  const ask = (target: string, host: string): Promise<string> =>
    server.exchangeBytes(`GET ${target} HTTP/1.1\r\nHost: ${host}\r\nConnection: close\r\n\r\n`)
  t.is(statusOf(await ask('http://localhost/metrics', 'localhost')), 200)
  t.is(statusOf(await ask(`http://127.0.0.1:${server.port}/metrics`, 'localhost')), 200)
  for (const [target, host] of [
    ['http://evil.com/metrics', 'localhost'],
    ['http://localhost/metrics', 'evil.com'],
    ['http://localhost@evil.com/metrics', 'localhost'],
    ['http://evil.com@localhost/metrics', 'localhost'],
  ] as const)
    t.is(codeOf(await ask(target, host)), 'BAD_HOST', target)
})

test('health checks are answered under any Host or none, by GET, HEAD and OPTIONS', async (t) => {
  const server = await TestServer.during(t)
  const hosts = [
    '',
    'Host: evil.com\r\n',
    'Host: outbound|7400||rotunda\r\n',
    'Host:\r\n',
    'Host: 10.0.0.1\r\n',
  ]
  for (const path of ['/health/live', '/health/ready', 'http://evil.com/health/ready']) {
    for (const method of ['GET', 'HEAD', 'OPTIONS']) {
      for (const version of ['1.0', '1.1']) {
        for (const host of hosts) {
          const request = `${method} ${path} HTTP/${version}\r\n${host}Connection: close\r\n\r\n`
          const received = await server.exchangeBytes(request)
          t.is(statusOf(received), 200, request)
          t.is(/\r\n\r\n\{.*true\}$/.test(received), method !== 'HEAD', request)
        }
      }
    }
  }
  // HAProxy's check without a path, as it is now and as it was.
  const plain = ['OPTIONS / HTTP/1.0\r\n\r\n', 'OPTIONS * HTTP/1.1\r\nHost: www\r\nConnection: close\r\n\r\n']
  for (const request of plain) t.is(statusOf(await server.exchangeBytes(request)), 200, request)
  server.database.state = { live: true, ready: false, reasons: ['it has not joined yet'], warnings: [] }
  for (const request of [...plain, 'OPTIONS /health/ready HTTP/1.0\r\n\r\n'])
    t.is(statusOf(await server.exchangeBytes(request)), 503, request)
  t.is(statusOf(await server.exchangeBytes('GET /health/nothing HTTP/1.0\r\n\r\n')), 404)
})

test('nothing else is answered without a Host', async (t) => {
  const server = await TestServer.during(t)
  for (const path of ['/v1/kv/b/k', '/metrics', '/healthy', '/x/health/live'])
    t.is(codeOf(await server.exchangeBytes(`GET ${path} HTTP/1.0\r\n\r\n`)), 'BAD_HOST', path)
})

test('Kubernetes gets the check for readiness, also from a manifest without the parameter', async (t) => {
  const server = await TestServer.during(t)
  server.database.unsettled = (isForReadiness) => (isForReadiness ? [] : ['it takes over'])
  t.is((await server.get('/health/settled')).status, 503)
  t.is((await server.get('/health/settled?probe=readiness')).status, 200)
  t.is((await server.get('/health/settled', { 'user-agent': 'kube-probe/1.35' })).status, 200)
})
