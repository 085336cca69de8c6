/** Overload with several callers: the busiest is refused first, and is named. */
import test, { type ExecutionContext } from 'ava'
import { limits } from '../../../src/common/limits.js'
import type { GuardStats } from '../../../src/node/1-base/storage/index.js'
import { ClientOutcomes } from '../../../src/node/4-upkeep/health/client-outcomes.js'
import { Admission } from '../../../src/node/5-requests/admission.js'
import { TokenSet } from '../../../src/protocol/tokens/tokens.js'
import { hashOf } from '../../../src/server/access.js'
import { FairShares } from '../../../src/server/fair-shares.js'
import { MemoryDatabase } from '../../support/model/memory-database.js'
import { SocketClient } from '../../support/model/socket-client.js'
import { TestServer } from '../../support/model/test-server.js'

const LIMIT = 100
const tokenOf = (name: string) => `rotunda_${name.padEnd(43, '0')}`

/** A server whose database answers nothing until it is resumed. */
async function start(t: ExecutionContext, requestsInFlight: number = limits.requestsInFlight) {
  const database = new MemoryDatabase()
  const grants = [{ scope: 'admin', prefix: '' }] as const
  const records = ['noisy', 'quiet', 'shop'].map((name) => {
    return { hash: hashOf(tokenOf(name)), name, madeMs: 1, endsMs: 0, revoked: false, grants }
  })
  Object.assign(database, { tokenBook: new TokenSet(records), paused: true })
  const server = await TestServer.during(t, { bounds: { requestsInFlight } }, database)
  const client = await SocketClient.open(server.port)
  t.teardown(() => client.socket.terminate())
  let id = 1_000_000
  /** Sends gets, and tells how many were admitted. */
  const admitted = async (token: string, count: number): Promise<number> => {
    await client.ask({ op: 'auth', token })
    const before = database.waiting
    client.send(...Array.from({ length: count }, () => ({ id: id++, op: 'get', bucket: 'b', key: 'k' })))
    await client.ask({ op: 'ping' })
    return database.waiting - before
  }
  await client.ask({ op: 'auth', token: tokenOf('shop') })
  const users: string[] = []
  for (let user = 0; user < 10; user++) {
    const allow = [{ bucket: 'b', key: 'k' }]
    users.push((await client.ask({ op: 'narrow', subject: `user${user}`, allow })).token)
  }
  if (requestsInFlight > LIMIT) database.requestLimit = LIMIT
  return { server, database, admitted, users }
}

for (const [limit, requestsInFlight] of [
  ['adaptive', undefined],
  ['fixed', LIMIT],
] as const)
  test(`at the ${limit} limit a quiet token is admitted, and the busy one is refused and named`, async (t) => {
    const { server, database, admitted } = await start(t, requestsInFlight)
    t.is(await admitted(tokenOf('noisy'), 300), LIMIT)
    t.is(await admitted(tokenOf('quiet'), 10), 10)
    const byHttp = (name: string) => server.get('/v1/kv/b/k', { authorization: `Bearer ${tokenOf(name)}` })
    const quiet = byHttp('quiet')
    t.is((await byHttp('noisy')).status, 503)
    while (database.waiting < LIMIT + 11) await new Promise((resolve) => setImmediate(resolve))
    t.deepEqual([...database.flooders], ['token noisy'])
    t.is(await admitted(tokenOf('quiet'), 300), LIMIT / 2 - 11)
    t.is(await admitted(tokenOf('shop'), 300), LIMIT / 2)
    t.is(await admitted('', 1), 0, 'twice the limit is the end')
    database.resume()
    t.is((await quiet).status, 404)
    database.paused = true
    t.is(await admitted(tokenOf('quiet'), 300), LIMIT, 'all slots were given back')
  })

test('a user that floods is refused before other users, and before the server of their token', async (t) => {
  const { database, admitted, users } = await start(t)
  t.is(await admitted(users[0]!, 300), LIMIT)
  t.is(await admitted(users[1]!, 10), 10)
  t.is(await admitted(tokenOf('shop'), 10), 10)
  t.deepEqual([...database.flooders], ['subject "user0" of token shop'])
})

test('many subjects of one token do not crowd out another token', async (t) => {
  const { database, admitted, users } = await start(t)
  for (const user of users) await admitted(user, 300)
  t.is(database.waiting, LIMIT * 1.5)
  t.is(await admitted(tokenOf('quiet'), 10), 10)
  t.false(database.flooders.has('token shop'))
})

test('subjects do not crowd out the server of their token, alone or together', async (t) => {
  const { admitted, users } = await start(t)
  for (const user of users) await admitted(user, 10)
  t.is(await admitted(users[0]!, 1), 0)
  t.is(await admitted(tokenOf('shop'), 30), 30)
})

test('a token is named if its flood is spread over many subjects', (t) => {
  const shares = new FairShares()
  for (let user = 0; user < 200; user++) shares.take('shop', `user${user}`)
  t.like(shares.flooder('shop', 'new'), { id: 'shop', underWay: 200 })
})

test('requests from before a drop of the limit leave light callers their headroom', (t) => {
  const admission = new Admission(0, { backlogWrites: 0, backlogReads: 0 } as GuardStats, () => 0)
  t.true(admission.admits(2_999))
  for (let nowMs = 100; admission.limit > 1_800; nowMs += 100) admission.sample(1_000, nowMs)
  t.deepEqual(
    [admission.admits(3_000), admission.admits(3_000, 1.5), admission.admits(4_500, 1.5)],
    [false, true, false],
  )
})

test('callers without a token count by their address', async (t) => {
  const { database, admitted } = await start(t)
  t.is(await admitted('', 300), LIMIT)
  t.deepEqual([...database.flooders], ['address 127.0.0.1'])
})

test('a crowd of equal callers gets no headroom, and none of them is named', (t) => {
  const shares = new FairShares()
  const flood = Array.from({ length: 50 }, () => shares.take('noisy'))
  for (let user = 0; user < 200; user++) shares.take(`tenant${user}`)
  t.is(shares.headroom('new'), 2)
  for (const share of flood) shares.release(share)
  t.deepEqual([shares.headroom('new'), shares.headroom('tenant1')], [1, 1])
  t.is(shares.flooder('tenant1'), undefined)
})

test('a node remembers few flooding callers, and each for a minute', (t) => {
  let nowMs = 0
  const outcomes = new ClientOutcomes({ monotonicMs: () => nowMs })
  for (; nowMs < 1_000; nowMs++) {
    outcomes.flooded('steady', 500)
    outcomes.flooded(`passing${nowMs}`, 40)
  }
  t.is(outcomes.floods.length, limits.floodsNamed)
  t.like(outcomes.floods[0], { caller: 'steady', refused: 1_000, underWay: 500 })
  outcomes.tick(nowMs + limits.clientOutcomesMs)
  t.deepEqual(outcomes.floods, [])
})
