/** The audit log has every administrative request, even refused ones, and no secrets. */
import test from 'ava'
import type { AuditEntry } from '../../../src/ports/audit.js'
import { TokenSet } from '../../../src/protocol/tokens/tokens.js'
import { hashOf, proofOf } from '../../../src/server/access.js'
import { isAdministrative } from '../../../src/server/http/audit.js'
import { ROUTES } from '../../../src/server/http/routes/index.js'
import { OPS } from '../../../src/server/websocket/operations.js'
import { MemoryDatabase } from '../../support/model/memory-database.js'
import { SocketClient } from '../../support/model/socket-client.js'
import { SECRET, TestServer } from '../../support/model/test-server.js'

const token = `rotunda_${'r'.repeat(43)}`
const reader = `rotunda_${'x'.repeat(43)}`
const bearer = (shown: string) => ({ authorization: `Bearer ${shown}` })
const ROOT = { token: 'root', id: hashOf(token).slice(0, 16) }
const READER = { token: 'reader', id: hashOf(reader).slice(0, 16) }

function database(): MemoryDatabase {
  const made = new MemoryDatabase()
  const common = { madeMs: 1, endsMs: 0, revoked: false }
  made.tokenBook = new TokenSet([
    { ...common, hash: hashOf(token), name: 'root', grants: [{ scope: 'admin', prefix: '' }] },
    { ...common, hash: hashOf(reader), name: 'reader', grants: [{ scope: 'read', prefix: '' }] },
  ])
  return made
}

/**
 * An independent rule, by effect and not by permission: any route that changes the cluster or dumps its data must be
 * audited.
 */
function changesCluster(method: string, path: string): boolean {
  if (/^\/(v1\/kv|v1\/atomic|v1\/locks|v1\/transactions|health)/.test(path)) return false
  // It stores nothing, and runs at every page load.
  if (path === '/v1/tokens/narrow') return false
  // It shows keys and subjects.
  if (path === '/v1/cluster/activity') return true
  const isChange = !['GET', 'HEAD', 'OPTIONS'].includes(method)
  return (
    isChange || path.startsWith('/v1/cluster/backup') || path === '/v1/tokens' || path === '/v1/invitations'
  )
}

test('every route × the audit log: a line for each administrative one, whatever becomes of it, and none for others', async (t) => {
  const server = await TestServer.during(t, { requireAuth: true }, database())
  let administrative = 0
  for (const { method, path, needs, isAudited = false } of ROUTES) {
    const at = path.replace('{bucket}', path.includes('64/') ? 'c2hvcA' : 'shop').replace('{key}', 'key')
    t.is(isAdministrative(needs) || isAudited, changesCluster(method, path), `${method} ${path}`)
    const callers = [
      [{}, null, 'UNAUTHENTICATED'],
      [bearer('mistyped'), null, 'UNAUTHENTICATED'],
      [bearer(reader), READER, 'FORBIDDEN'],
      [bearer(token), ROOT, undefined],
    ] as const
    // A code takes the place of a token, which is not looked at.
    const anonymous = callers.map(([headers]) => [headers, null, 'BAD_PARAM'] as const)
    for (const [headers, by, outcome] of needs === 'nothing' && isAudited ? anonymous : callers) {
      server.acts.length = 0
      const sent = method === 'PUT' || method === 'POST' ? { headers, body: '{}' } : { headers }
      const { status } = await server.send(method, at, sent)
      const acts = server.acts as readonly AuditEntry[]
      if (!changesCluster(method, path)) {
        t.deepEqual(acts, [], `${method} ${path}`)
        continue
      }
      administrative++
      t.is(acts.length, 1, `${method} ${path} is in no line`)
      t.like(acts[0], { act: `${method} ${path}`, by, from: '127.0.0.1' })
      t.is(acts[0]!.outcome === 'done', status < 400, `${method} ${path}`)
      if (outcome !== undefined) t.is(acts[0]!.outcome, outcome)
      t.is(acts[0]!.bucket, path.includes('{bucket}') ? 'shop' : undefined)
    }
  }
  t.true(administrative > 50)
})

test('creating and dropping an index are audited on both transports, also if they are refused', async (t) => {
  const methods = { 'index.create': 'PUT', 'index.drop': 'DELETE' }
  t.deepEqual(
    [...OPS].flatMap(([op, { needs }]) => (isAdministrative(needs) ? op : [])),
    Object.keys(methods),
  )
  const server = await TestServer.during(t, { requireAuth: true }, database())
  const what = { field: 'status', atomic: true }
  for (const [shown, line] of [
    [reader, { by: READER, outcome: 'FORBIDDEN' }],
    [token, { by: ROOT, outcome: 'done', what }],
  ] as const) {
    const headers = bearer(shown)
    const client = await SocketClient.open(server.port, undefined, headers)
    t.teardown(() => client.socket.terminate())
    for (const [op, method] of Object.entries(methods)) {
      await client.ask({ op, bucket: 'shop', index: 'status', atomic: true })
      t.like(server.acts.pop(), { act: op, bucket: 'shop', ...line })
      await server.send(method, '/v1/buckets/shop/indexes/status?atomic=true', { headers })
      t.like(server.acts.pop(), {
        act: `${method} /v1/buckets/{bucket}/indexes/{field}`,
        bucket: 'shop',
        ...line,
      })
    }
  }
})

test('a line says what was asked for, and neither a token nor its hash nor a value', async (t) => {
  const server = await TestServer.during(t, { requireAuth: true }, database())
  const send = (path: string, body: object, headers: Record<string, string> = bearer(token)) =>
    server.send('POST', path, { headers, body: JSON.stringify(body) })
  await send('/v1/cluster/weight', { member: 'n1', weight: 2 })
  const made = await send('/v1/tokens', { name: 'shop', scopes: ['read'] })
  t.is(made.status, 200)
  // The entry must name the token, although it is revoked by then.
  await send('/v1/tokens/revoke', { token: 'root' })
  t.is((await send('/v1/cluster/weight', { member: 'n1', weight: 3 })).status, 401)
  const [weight, create, revoke, refused] = server.acts
  t.deepEqual(weight!.what, { member: 'n1', weight: 2, force: undefined, basis: undefined })
  t.deepEqual([create!.by, revoke!.by, refused!.by], [ROOT, ROOT, null])
  t.like(create!.what, { name: 'shop', scopes: ['read'] })
  t.deepEqual(revoke!.what, { token: 'root' })
  t.is(refused!.what, undefined)

  const wanted = { name: 'second', scopes: ['admin'], hash: 'a'.repeat(64) }
  const proven = (secret: Uint8Array) => {
    const proof = proofOf(secret, 'POST', '/v1/tokens', Buffer.from(JSON.stringify(wanted)))
    return send('/v1/tokens', wanted, { authorization: `Rotunda-Secret ${proof.toString('base64url')}` })
  }
  t.is((await proven(Buffer.from('another secret'))).status, 401)
  t.is((await proven(SECRET)).status, 200)
  t.deepEqual(
    server.acts.slice(-2).map(({ by, outcome }) => [by, outcome]),
    [
      [null, 'UNAUTHENTICATED'],
      [{ secret: true }, 'done'],
    ],
  )
  const all = JSON.stringify(server.acts)
  for (const secret of [token, made.json.token, hashOf(token), wanted.hash, 'Bearer'])
    t.false(all.includes(secret))
})

test('an act whose asker has hung up is in it all the same', async (t) => {
  const slow = new MemoryDatabase()
  const change = slow.change.bind(slow)
  let carryOut = (): void => {}
  const hangUp = new AbortController()
  slow.change = (request, done) => {
    carryOut = () => change(request, done)
    hangUp.abort()
  }
  const server = await TestServer.during(t, {}, slow)
  const body = '{"member":"n1","weight":2}'
  const gone = server.send('POST', '/v1/cluster/weight', { body }, { signal: hangUp.signal })
  await t.throwsAsync(gone)
  t.is(server.acts.length, 0)
  carryOut()
  t.like(server.acts[0], { act: 'POST /v1/cluster/weight', what: { member: 'n1', weight: 2 } })
})
