/** What `rotunda status` says of builds that differ, and of nodes that are refused. */
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import test, { type ExecutionContext } from 'ava'
import { rotunda } from '../../support/processes/run.js'

const member = {
  ...{ id: 'a', name: 'n1', address: '127.0.0.1:7400', peerAddress: '127.0.0.1:7500', zone: '', weight: 1 },
  ...{ status: 'member', liveness: 'self', incomplete: false, speaks: { wire: [20, 21], storage: [1, 1] } },
}
const older = {
  ...member,
  id: 'b',
  name: 'n2',
  liveness: 'up',
  address: '127.0.0.1:7401',
  speaks: { wire: [2, 20], storage: [1, 1] },
}
/** A removed member is listed but not counted. */
const gone = { ...older, id: 'c', name: 'n3', status: 'removed', liveness: 'down' }
const pages: Record<string, object> = {
  '/v1/cluster': {
    ...{ clusterId: 'c', self: 'a', n: 2, r: 2, w: 2, q: 1, ringDigest: 'd', pendingHints: 0, tombstones: 0 },
    ...{ reapingStoppedBy: [], transfers: 0, toHandOver: 0, move: null, members: [member, older, gone] },
    versions: { wire: 20, storage: 1 },
    refused: [{ reason: 'n9 speaks wire version 27 and n1 20 to 21: n9 is too new for n1' }],
  },
  '/v1/cluster/ring': { q: 1, n: 2, ringDigest: 'd', members: [member, older], partitions: [[0, 1]] },
}

/** The lines above the table. */
async function statusOf(t: ExecutionContext, shown: Readonly<Record<string, object>>): Promise<string[]> {
  const server = createServer((request, response) => {
    response.writeHead(200, { 'Content-Type': 'application/json; charset=utf-8' })
    response.end(JSON.stringify(shown[request.url ?? '']))
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => server.close())
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const lines = (await rotunda(['status', '--url', url])).stdout.toString().split('\n')
  return lines.slice(0, lines.indexOf(''))
}

test('status: the versions in use, who keeps all from a higher one, and who was refused', async (t) => {
  t.deepEqual(await statusOf(t, pages), [
    '2 members as n1 sees them; N 2, R 2, W 2, 1 partitions, wire 20, storage 1',
    'wire version 21 waits for n2, which speaks 20 at most',
    'refused: n9 speaks wire version 27 and n1 20 to 21: n9 is too new for n1',
  ])
})

test('status: members that tell clients the same address are named, those that are gone or have not come are not', async (t) => {
  const twin = (name: string, address: string, status = 'member') => {
    return { ...member, id: name, name, address, status, liveness: 'up' }
  }
  const members = [
    ...[
      member,
      twin('n3', member.address),
      twin('n2', member.address),
      twin('n4', member.address, 'removed'),
    ],
    ...[twin('n5', 'other:7400'), twin('n6', ''), twin('n7', '')],
  ]
  const cluster = { ...pages['/v1/cluster'], members, versions: { wire: 21, storage: 1 }, refused: [] }
  const lines = await statusOf(t, { ...pages, '/v1/cluster': cluster })
  t.deepEqual(lines.slice(1), [
    'n1, n2 and n3 tell clients the same address, 127.0.0.1:7400: give each its own with --advertise',
  ])
})

test('status: one hint and one tombstone are no plural', async (t) => {
  const waits = {
    pendingHints: 1,
    tombstones: 1,
    reapingStoppedBy: [{ id: 'b', name: 'n2', reason: 'away' }],
  }
  const cluster = { ...pages['/v1/cluster'], ...waits, versions: { wire: 21, storage: 1 }, refused: [] }
  const lines = await statusOf(t, { ...pages, '/v1/cluster': cluster })
  t.deepEqual(lines.slice(1, 3), [
    '1 hint waiting on n1',
    '1 tombstone; tombstone GC waits for n2 (unreachable)',
  ])
})

test('status: a move of which no partition has arrived shows bytes and the time left', async (t) => {
  let bytesArrived = 0
  const move = { partitions: 8, left: 8, perSecond: 0, leftSeconds: null, waitsFor: [], bytesMoving: 1e9 }
  const lines = await statusOf(t, {
    ...pages,
    get '/v1/cluster'() {
      bytesArrived += 1e6
      return { ...pages['/v1/cluster'], members: [member], move: { ...move, bytesArrived } }
    },
  })
  t.regex(lines[1]!, /about 997 MB; .*B a second, some .* left$/)
})
