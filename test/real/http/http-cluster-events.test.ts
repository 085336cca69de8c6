/** `GET /v1/cluster` as a stream of events: what it sends, what it costs, and when it ends. */
import { setTimeout as sleep } from 'node:timers/promises'
import test from 'ava'
import type { ClusterEventJson } from '../../../src/common/status/cluster-json.js'
import { TokenSet } from '../../../src/protocol/tokens/tokens.js'
import { hashOf } from '../../../src/server/access.js'
import { MemoryDatabase } from '../../support/model/memory-database.js'
import { type RawConnection, TestServer } from '../../support/model/test-server.js'
import { until } from '../../support/processes/until.js'

const EVENTS = { accept: 'text/event-stream' }

/** A node with the peers p0 to p4. */
class WithPeers extends MemoryDatabase {
  readonly down = new Set<string>()
  /** These never answer. */
  readonly silent = new Set<string>()
  zone = ''
  looks = 0

  override cluster(): ReturnType<MemoryDatabase['cluster']> {
    this.looks++
    const view = super.cluster()
    const self = { ...view.members[0]!, zone: this.zone }
    const peers = ['p0', 'p1', 'p2', 'p3', 'p4'].map((id) => {
      return { ...self, id, name: id, liveness: this.down.has(id) ? 'down' : 'up' } as const
    })
    return { ...view, members: [self, ...peers] }
  }

  override view(...[request, done]: Parameters<MemoryDatabase['view']>): void {
    if (!this.silent.has(request.member)) super.view(request, done)
  }
}

async function view(server: TestServer, header = ''): Promise<RawConnection> {
  const connection = await server.connect()
  // HTTP/1.0 has no chunks.
  connection.write(
    `GET /v1/cluster HTTP/1.0\r\nHost: localhost\r\nAccept: text/event-stream\r\n${header}\r\n`,
  )
  return connection
}

function eventsOf({ received }: RawConnection): ClusterEventJson[] {
  return [...received.matchAll(/^data: (.*)\n/gm)].map(([, json]) => JSON.parse(json!))
}

async function nth(viewer: RawConnection, index: number): Promise<ClusterEventJson> {
  await viewer.until(() => eventsOf(viewer).length > index)
  return eventsOf(viewer)[index]!
}

test('viewers share rounds, get only new views, and cost nothing once they are gone', async (t) => {
  const database = new WithPeers()
  database.silent.add('p4')
  let nowMs = 0
  const clock = { monotonicMs: () => nowMs, wallMs: Date.now }
  const server = await TestServer.during(t, { clock }, database)
  const one = await view(server)
  const first = await nth(one, 0)
  t.deepEqual(Object.keys(first.views), ['p0', 'p1', 'p2', 'p3'])
  t.deepEqual(first.ring, (await server.get('/v1/cluster/ring')).json)
  t.deepEqual(first.cluster, (await server.get('/v1/cluster')).json)

  const other = await view(server)
  t.deepEqual(await nth(other, 0), first)
  nowMs += 2_000
  const second = await nth(other, 1)
  t.is(second.ring, undefined)
  t.is(Object.keys(second.views).length, 2)
  t.is(database.passedOn.length, 4 + 2)

  database.down.add('p0')
  const third = await nth(one, 2)
  t.is(third.views.p0, null, 'a change does not wait for the next round')

  for (const viewer of [one, other]) viewer.destroy()
  await until('the node no longer looks at the cluster', async () => {
    const { looks } = database
    await sleep(600)
    return database.looks === looks
  })
})

test('while a member is down, the others are asked in turn', async (t) => {
  const database = new WithPeers()
  database.down.add('p0')
  const viewer = await view(await TestServer.during(t, {}, database))
  await nth(viewer, 2)
  const later = eventsOf(viewer).slice(1, 3)
  t.deepEqual(later.flatMap(({ views }) => Object.keys(views)).sort(), ['p1', 'p2', 'p3', 'p4'])
})

test('a viewer that does not read is skipped, and then gets the complete state', async (t) => {
  const database = new WithPeers()
  // One event is more than the sockets hold.
  database.zone = 'z'.repeat(500_000)
  const server = await TestServer.during(t, {}, database)
  const slow = await view(server)
  slow.socket.pause()
  await until('the first round has asked', () => database.passedOn.length === 5)
  database.zone = ''
  database.down.add('p0')
  await until('the second round has asked', () => database.passedOn.length >= 9)
  slow.socket.resume()
  await until('the second event is there', () => slow.received.slice(-100_000).includes('"liveness":"down"'))
  const second = await nth(slow, 1)
  t.truthy(second.ring)
  t.deepEqual(Object.keys(second.views).sort(), ['p1', 'p2', 'p3', 'p4'])
})

test('it ends with its token, and when the node stops', async (t) => {
  const database = new MemoryDatabase()
  const tokens = ['a', 'b'].map((letter) => `rotunda_${letter.repeat(43)}`)
  const records = tokens.map((token, index) => {
    const grants = [{ scope: 'status', prefix: '' }] as const
    return { hash: hashOf(token), name: `t${index}`, madeMs: 1, endsMs: 0, revoked: false, grants }
  })
  database.tokenBook = new TokenSet(records)
  const server = await TestServer.during(t, { requireAuth: true }, database)
  t.is((await server.get('/v1/cluster', EVENTS)).status, 401)
  const authorization = `Bearer ${tokens[0]}`
  t.is((await server.get('/v1/cluster?member=p0', { ...EVENTS, authorization })).status, 400)
  const [revoked, kept] = await Promise.all(
    tokens.map((token) => view(server, `Authorization: Bearer ${token}\r\n`)),
  )
  await Promise.all([nth(revoked!, 0), nth(kept!, 0)])
  database.tokenBook = new TokenSet(records.slice(1))
  t.regex(await revoked!.untilClosed(), /event: error\n.*UNAUTHENTICATED/)
  await server.close()
  t.regex(await kept!.untilClosed(), /event: error\n.*NOT_READY/)
})
