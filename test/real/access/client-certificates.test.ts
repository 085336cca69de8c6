/** Client certificates: which are accepted, and which scopes their names get. */
import { once } from 'node:events'
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import { request } from 'node:https'
import { type AddressInfo, connect as connectTcp, createServer, type Socket } from 'node:net'
import { connect, type TLSSocket } from 'node:tls'
import test, { type ExecutionContext } from 'ava'
import { type ClientTls, connect as connectClient, open as openClient } from '../../../src/client/node.js'
import { RenewedCertificate } from '../../../src/io/certificate.js'
import { type TokenRecord, TokenSet } from '../../../src/protocol/tokens/tokens.js'
import { hashOf } from '../../../src/server/access.js'
import type { ApiOptions } from '../../../src/server/api.js'
import { Certificates, type Pair } from '../../support/model/certificates.js'
import { MemoryDatabase } from '../../support/model/memory-database.js'
import { TestServer } from '../../support/model/test-server.js'
import { NEVER_MS, until } from '../../support/processes/until.js'

const made = new Certificates((remove) => test.after.always(remove))
const others = new Certificates((remove) => test.after.always(remove))
const node = made.make('node')
const ca = readFileSync(made.authority.certificate)
const QUIET = { debug() {}, info() {}, warn() {}, error() {} }

const carts = made.make('carts')
const forServers = made.make('for-servers', { extensions: 'extendedKeyUsage=serverAuth' })
const ended = made.make('ended', { days: 0 })
const stranger = others.make('carts')
const alone = others.authority

async function serverWith(
  t: ExecutionContext,
  options: Partial<ApiOptions> = {},
  database?: MemoryDatabase,
  clientAuthorities = made.authority.certificate,
): Promise<TestServer> {
  const certificate = await RenewedCertificate.load({ ...node, clientAuthorities }, QUIET)
  return TestServer.during(t, { certificate, requireClientCertificate: true, ...options }, database)
}

function tlsOf(shown: Pair | undefined): ClientTls {
  if (shown === undefined) return { ca }
  return { ca, cert: readFileSync(shown.certificate), key: readFileSync(shown.key) }
}

interface Said {
  readonly status: number
  readonly message: string
  readonly reason: string | undefined
}

async function ask(
  server: TestServer,
  shown: Pair | undefined,
  path = '/v1/kv/b/k',
  headers = {},
): Promise<Said> {
  const options = { port: server.port, host: '127.0.0.1', path, headers, agent: false, ...tlsOf(shown) }
  const [response] = await once(request(options as object).end(), 'response')
  const text = (await response.toArray()).join('')
  const { error } = text.startsWith('{') ? JSON.parse(text) : { error: undefined }
  return { status: response.statusCode, message: error?.message ?? '', reason: error?.reason }
}

const REFUSED: readonly (readonly [Pair | undefined, RegExp])[] = [
  [undefined, /^This node requires a client certificate, and none was shown/],
  [ended, /^The client's certificate has expired;/],
  [stranger, /^The client's certificate is signed by a CA that this node does not trust;/],
  [alone, /^The client's certificate is self-signed;/],
  [forServers, /^The client's certificate is not made for clients/],
]

test('a client without a valid certificate is told why at once, and may still ask for health', async (t) => {
  const server = await serverWith(t)
  t.is((await ask(server, carts)).status, 404)
  for (const [shown, message] of REFUSED) {
    const refused = await ask(server, shown)
    t.is(refused.status, 401)
    t.regex(refused.message, message)
    t.is(refused.reason, shown === undefined ? 'no-certificate' : 'certificate-refused')
    t.is((await ask(server, shown, '/health/ready')).status, 200)
    t.is((await ask(server, shown, '/v1/nothing')).status, 401)
  }
})

test.serial('the client library, by WebSocket and by HTTP', async (t) => {
  const server = await serverWith(t)
  const url = `https://127.0.0.1:${server.port}`
  for (const transport of ['websocket', 'http'] as const) {
    let asked = 0
    const tls = () => {
      asked++
      return tlsOf(carts)
    }
    const db = await connectClient(url, { tls, transport, direct: false })
    t.teardown(() => db.close())
    const bucket = db.bucket('b')
    await bucket.set('k', { ä: 1 })
    t.deepEqual((await bucket.get('k')).value, { ä: 1 })
    t.is((await bucket.get('nothing')).value, undefined)
    await bucket.delete('k')
    t.true(asked > 0)
    for (const [shown, message] of REFUSED) {
      const refused = await connectClient(url, {
        tls: tlsOf(shown),
        transport,
        direct: false,
        timeoutMs: NEVER_MS,
      })
      t.teardown(() => refused.close())
      const error = await t.throwsAsync<Error & { code: string }>(refused.bucket('b').get('k'))
      t.is(error.code, 'UNAUTHENTICATED')
      t.regex(error.message, new RegExp(message.source.slice(1)))
    }
  }
})

test('calls over HTTP share a connection, until the node refuses it or the client closes', async (t) => {
  const server = await serverWith(t)
  const sockets: Socket[] = []
  const relay = createServer((socket) => {
    sockets.push(socket)
    const onward = connectTcp(server.port, '127.0.0.1').on('error', () => {})
    socket
      .on('error', () => {})
      .pipe(onward)
      .pipe(socket)
  }).listen(0, '127.0.0.1')
  t.teardown(() => void relay.close())
  await once(relay, 'listening')
  let [shown, asked] = [ended, 0]
  const tls = () => {
    asked++
    return tlsOf(shown)
  }
  const url = `https://127.0.0.1:${(relay.address() as AddressInfo).port}`
  const db = openClient(url, { tls, transport: 'http', timeoutMs: NEVER_MS })
  await t.throwsAsync(db.bucket('b').get('k'), { code: 'UNAUTHENTICATED' })
  shown = carts
  const before = sockets.length
  for (let call = 0; call < 50; call++) await db.bucket('b').set('k', call)
  t.true(sockets.length - before < 10, `${sockets.length - before} connections`)
  t.is(asked, sockets.length)
  await db.close()
  await until('the connections are closed', () => sockets.every(({ destroyed }) => destroyed))
})

test('a certificate whose key is another one fails calls, and not the program', async (t) => {
  const server = await serverWith(t)
  const tls = { ...tlsOf(carts), key: readFileSync(node.key) }
  for (const transport of ['websocket', 'http'] as const) {
    const url = `https://127.0.0.1:${server.port}`
    const opening = connectClient(url, { tls, transport, timeoutMs: 500 })
    t.regex((await t.throwsAsync<Error>(opening)).message, /key values mismatch/)
  }
})

function grant(name: string, more: Partial<TokenRecord> = {}): TokenRecord {
  const grants = [{ scope: 'read', prefix: 'shop-' }] as const
  return { hash: hashOf(name + more.madeMs), name, madeMs: 1, endsMs: 0, revoked: false, grants, ...more }
}

test('a certificate opens the connection; what its name may do has to be said, and a token goes before it', async (t) => {
  const database = new MemoryDatabase()
  const server = await serverWith(t, { requireAuth: true }, database)
  const status = async (path: string, headers = {}) => (await ask(server, carts, path, headers)).status
  t.is(await status('/v1/kv/shop-a/k'), 401)
  t.regex((await ask(server, carts)).message, /^The certificate has no scopes here/)
  t.is((await ask(server, carts)).reason, 'certificate-refused')
  const token = `rotunda_${'x'.repeat(43)}`
  const all = grant('root', { hash: hashOf(token), grants: [{ scope: 'admin', prefix: '' }] })
  // An ordinary token of the same name gives the certificate no scopes.
  database.tokenBook = new TokenSet([grant('carts'), all])
  t.is(await status('/v1/kv/shop-a/k'), 401)
  database.tokenBook = new TokenSet([grant('carts', { byCertificate: true }), all])
  t.is(await status('/v1/kv/shop-a/k'), 404)
  t.is(await status('/v1/kv/elsewhere/k'), 403)
  t.is(await status('/v1/cluster'), 200)
  t.is(await status('/v1/tokens'), 403)
  t.is(await status('/v1/kv/elsewhere/k', { authorization: `Bearer ${token}` }), 404)
  t.is((await ask(server, stranger, '/v1/kv/b/k', { authorization: `Bearer ${token}` })).status, 401)
  t.is((await ask(server, undefined, '/v1/kv/b/k', { authorization: `Bearer ${token}` })).status, 401)
  database.tokenBook = new TokenSet([grant('carts', { byCertificate: true, endsMs: 2 }), all])
  t.is(await status('/v1/kv/shop-a/k'), 401)
})

test('where none is demanded, tokens do as well; a certificate that is not good opens nothing', async (t) => {
  const server = await serverWith(t, { requireClientCertificate: false })
  t.is((await ask(server, undefined)).status, 404)
  t.is((await ask(server, carts)).status, 404)
  t.is((await ask(server, stranger)).status, 401)
})

test('the name of a certificate: its common name, else the first other one, and none where it is open to doubt', async (t) => {
  const database = new MemoryDatabase()
  const names = ['carts', 'spiffe://shop/carts', 'carts.shop.example', 'admin']
  database.tokenBook = new TokenSet(names.map((name) => grant(name, { byCertificate: true })))
  const server = await serverWith(t, { requireAuth: true }, database)
  const cases: readonly (readonly [string, string, number])[] = [
    ['/CN=carts', 'subjectAltName=DNS:localhost', 404],
    ['/O=Shop', 'subjectAltName=URI:spiffe://shop/carts', 404],
    ['/O=Shop', 'subjectAltName=DNS:carts.shop.example,DNS:b', 404],
    ['/CN=unknown', 'subjectAltName=DNS:carts.shop.example', 401],
    ['/CN=admin/CN=other', 'subjectAltName=DNS:carts.shop.example', 401],
    ['/O=Shop', 'subjectAltName=IP:127.0.0.1', 401],
    ['/O=admin', 'basicConstraints=CA:FALSE', 401],
  ]
  for (const [index, [subject, extensions, status]] of cases.entries()) {
    const shown = made.make(`case-${index}`, { subject, extensions })
    t.is((await ask(server, shown, '/v1/kv/shop-a/k')).status, status, subject)
  }
})

/** Makes a request and returns its TLS session, for resumption. */
async function sessionOf(server: TestServer, options: object): Promise<readonly [TLSSocket, Buffer, string]> {
  const socket = connect({ port: server.port, host: '127.0.0.1', ...tlsOf(carts), ...options } as object)
  const session = once(socket, 'session')
  socket.write('GET /v1/kv/b/k HTTP/1.1\r\nHost: localhost\r\n\r\n')
  const [answer] = await once(socket, 'data')
  const [bytes] = socket.isSessionReused() ? [Buffer.alloc(0)] : await session
  return [socket, bytes, String(answer).slice(9, 12)]
}

test('a session that is taken up again, and authorities that change under running clients', async (t) => {
  const file = made.path('clients.pem')
  copyFileSync(made.authority.certificate, file)
  const server = await serverWith(t, {}, undefined, file)
  for (const maxVersion of ['TLSv1.2', 'TLSv1.3']) {
    const [first, session, status] = await sessionOf(server, { maxVersion })
    t.is(status, '404')
    const [second, , again] = await sessionOf(server, { maxVersion, session })
    t.true(second.isSessionReused())
    t.is(again, '404')
    first.destroy()
    second.destroy()
  }
  const [open, session] = await sessionOf(server, {})
  copyFileSync(others.authority.certificate, file)
  await until('the others are in force', async () => (await ask(server, stranger)).status === 404, 20_000)
  t.is((await ask(server, carts)).status, 401)
  const [late, , status] = await sessionOf(server, { session })
  t.is(status, '401')
  open.destroy()
  late.destroy()
})

function bundle(name: string, ...pairs: Pair[]): string {
  writeFileSync(made.path(name), pairs.map(({ certificate }) => readFileSync(certificate)).join(''))
  return made.path(name)
}

/** An intermediate CA, and a client that sends it along with its own certificate. */
function department(name: string): { by: Pair; client: Pair } {
  const by = made.make(name, { isAuthority: true })
  const own = made.make(`${name}-client`, { by })
  return { by, client: { ...own, certificate: bundle(`${name}-chain`, own, by) } }
}

test('an intermediate CA alone admits its own clients, and no others of its root', async (t) => {
  const [shop, office] = [department('shop'), department('office')]
  const server = await serverWith(t, {}, undefined, shop.by.certificate)
  t.is((await ask(server, shop.client)).status, 404)
  const forServer = made.make('shop-server', { by: shop.by, extensions: 'extendedKeyUsage=serverAuth' })
  for (const other of [office.client, carts, forServer]) t.is((await ask(server, other)).status, 401)
})

test('a withdrawn CA closes the connections of its clients and no others, even while the key file is faulty', async (t) => {
  const { client } = department('stays')
  const files = {
    ...made.make('second'),
    clientAuthorities: bundle('both', made.authority, others.make('old-ca', { isAuthority: true })),
  }
  const leaver = others.make('leaver', {
    by: { certificate: others.path('old-ca.pem'), key: others.path('old-ca.key') },
  })
  const certificate = await RenewedCertificate.load(files, QUIET)
  const server = await TestServer.during(t, { certificate, requireClientCertificate: true })
  const [[staying], [leaving, , status]] = [
    await sessionOf(server, tlsOf(client)),
    await sessionOf(server, tlsOf(leaver)),
  ]
  t.teardown(() => staying.destroy())
  t.is(status, '404')
  const db = await connectClient(`https://127.0.0.1:${server.port}`, { tls: tlsOf(leaver), direct: false })
  t.teardown(() => db.close())
  await db.bucket('b').get('k')
  copyFileSync(carts.key, files.key)
  bundle('both', made.authority)
  await until('it is closed', () => leaving.destroyed, 30_000)
  await t.throwsAsync(db.bucket('b').get('k'), { code: 'UNAUTHENTICATED' })
  t.false(staying.destroyed)
})

test.serial('a connection ends with its certificate, and a client with a renewed one goes on', async (t) => {
  const server = await serverWith(t)
  let shown = made.make('for-a-day', { days: 1 })
  const [open, session] = await sessionOf(server, tlsOf(shown))
  const events: string[] = []
  const db = await connectClient(`https://127.0.0.1:${server.port}`, {
    tls: () => tlsOf(shown),
    direct: false,
    onEvent: ({ type }) => void events.push(type),
  })
  t.teardown(() => db.close())
  shown = carts
  const { now } = Date
  Date.now = () => now() + 2 * 86_400_000
  t.teardown(() => {
    Date.now = now
  })
  await until('both are closed', () => open.destroyed && events.includes('disconnected'))
  await t.notThrowsAsync(db.bucket('b').set('k', 1))
  const [resumed, , status] = await sessionOf(server, { session })
  t.deepEqual([resumed.isSessionReused(), status], [true, '401'])
  resumed.destroy()
})
