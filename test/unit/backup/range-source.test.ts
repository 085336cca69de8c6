/** A backup's quorum reads, when owners change, differ, lack rows or are down. */
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import test, { type ExecutionContext } from 'ava'
import { RangeSource } from '../../../src/backup/range-source.js'
import { HttpMembers } from '../../../src/cli/remote/http-members.js'
import { type CopiedRow, encodePage } from '../../../src/formats/backup-rows.js'
import { digestOf, makeRowKey } from '../../../src/kernel/index.js'
import { balancer } from '../../support/model/balancer.js'
import { objectOf, valuesOf } from '../../support/model/objects.js'

const PAGE_ROWS = 3

/** Rows of some keys whose hashes begin with 00, in order. */
const KEYS: readonly Buffer[] = Array.from({ length: 4000 }, (_, index) =>
  makeRowKey(Buffer.from('b'), Buffer.from(`k${index}`)),
)
  .filter((rowKey) => rowKey[0] === 0)
  .sort(Buffer.compare)
  .slice(0, 8)
const value = (text: string, index: number): CopiedRow => ({
  rowKey: KEYS[index]!,
  object: objectOf(text.slice(0, 4), { value: text }),
})
const ROWS = KEYS.map((_, index) => value(`v${index}`, index))

interface FakeNode {
  rows: readonly CopiedRow[]
  kept: readonly CopiedRow[]
  incomplete: boolean
  /** The ring that its pages name. Default: the current one. */
  ring: string | undefined
  away: boolean
  readonly asked: string[]
}

interface Build {
  readonly q?: number
  /** The address that a member advertises. */
  readonly addressOf?: (port: number, index: number) => string
  /** The command is given the address of a balancer. */
  readonly isBalanced?: boolean
}

function pageOf(node: FakeNode, query: URLSearchParams, currentRing: string): Uint8Array {
  const [of, from, to] = ['of', 'from', 'to'].map((name) => query.get(name))
  const end = to === null ? undefined : Buffer.from(to!, 'hex')
  const all = (of === 'kept' ? node.kept : node.rows).filter(
    ({ rowKey }) =>
      Buffer.compare(rowKey, Buffer.from(from!, 'hex')) >= 0 &&
      (end === undefined || Buffer.compare(rowKey, end) < 0),
  )
  const rows = all.slice(0, PAGE_ROWS)
  const next = all.length > PAGE_ROWS ? all[PAGE_ROWS]!.rowKey : new Uint8Array(0)
  const shown = rows.map(({ rowKey, object }) => ({
    rowKey,
    object: of === 'digests' ? digestOf(object) : object,
  }))
  const digests = of === 'digests'
  const { incomplete, ring = currentRing } = node
  return encodePage({ incomplete, ring, next, digests, rows: shown })
}

/** Three fake nodes that own everything. Tests change their responses by mutating them. */
async function cluster(t: ExecutionContext, build: Build = {}) {
  const { q = 256, isBalanced = false, addressOf = (port) => `127.0.0.1:${port}` } = build
  const world = { ring: '0'.repeat(16), owners: [0, 1, 2] }
  const log: string[] = []
  const fresh = (): FakeNode => ({
    rows: ROWS,
    kept: [],
    incomplete: false,
    ring: undefined,
    away: false,
    asked: [],
  })
  const nodes = [fresh(), fresh(), fresh()]
  const servers: Server[] = []
  const ids = nodes.map((_, index) => String(index).repeat(32))
  const members = () =>
    servers.map((server, index) => ({
      id: ids[index],
      name: `n${index + 1}`,
      address: addressOf((server.address() as AddressInfo).port, index),
      status: 'member',
    }))
  const json = (path: string, index: number): unknown =>
    path === '/v1/cluster'
      ? {
          ...{ clusterId: 'c'.repeat(32), self: ids[index], versions: { wire: 20 } },
          ...{ n: 3, q, ringDigest: world.ring, members: members() },
        }
      : {
          q,
          ringDigest: world.ring,
          members: ids.map((id) => ({ id })),
          partitions: Array.from({ length: q }, () => world.owners),
        }
  for (const reached of nodes) {
    const server = createServer((request, response) => {
      const { pathname, searchParams } = new URL(request.url!, 'http://node')
      if (reached.away) {
        request.socket.destroy()
        return
      }
      const refuse = (status: number, code: string, message: string) =>
        response
          .writeHead(status, { 'Content-Type': 'application/json' })
          .end(JSON.stringify({ error: { code, message } }))
      const member = searchParams.get('member')
      const index = member === null ? nodes.indexOf(reached) : ids.indexOf(member)
      const node = nodes[index]!
      if (node.away) {
        refuse(503, 'NOT_PASSED_ON', 'It cannot be reached.')
        return
      }
      response.setHeader('Rotunda-Member', ids[index]!)
      if (pathname !== '/v1/cluster/backup') {
        response
          .writeHead(200, { 'Content-Type': 'application/json' })
          .end(JSON.stringify(json(pathname, index)))
        return
      }
      const of = searchParams.get('of')!
      node.asked.push(of)
      log.push(`${of} ${index}`)
      response.writeHead(200).end(pageOf(node, searchParams, world.ring))
    })
    servers.push(server)
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    t.teardown(() => server.close())
  }
  const urls = servers.map((server) => `http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  const found = await HttpMembers.find(new URL(isBalanced ? await balancer(t, urls) : urls[0]!))
  t.teardown(() => found.close())
  const source = new RangeSource(found, await found.ring())
  const read = async (): Promise<CopiedRow[]> => {
    const rows: CopiedRow[] = []
    for await (const some of source.read(0)) rows.push(...some)
    return rows
  }
  return { world, nodes: nodes as [FakeNode, FakeNode, FakeNode], log, source, read }
}

const shown = (rows: readonly CopiedRow[]) =>
  rows.map(({ rowKey, object }) => [KEYS.findIndex((key) => key.equals(rowKey)), valuesOf(object)])
const plain = ROWS.map((_, index) => [index, [`v${index}`]])

test('rows on which the owners agree are fetched only once, over several pages', async (t) => {
  for (const q of [1, 256, 65_536]) {
    const { nodes, source, read } = await cluster(t, { q })
    t.deepEqual(shown(await read()), plain, `${q} partitions`)
    t.deepEqual([...source.absent], [])
    if (q < 65_536) {
      const asked = nodes.flatMap((node) => node.asked)
      t.is(asked.filter((of) => of === 'rows').length, 3)
    }
  }
})

test('the result includes rows that only one owner holds', async (t) => {
  const { nodes, read } = await cluster(t)
  nodes[0].rows = ROWS.slice(0, 6)
  nodes[1].rows = [...ROWS.slice(0, 2), value('newer', 2), ...ROWS.slice(3)]
  nodes[2].rows = ROWS.slice(4)
  const rows = shown(await read())
  t.deepEqual(
    rows.map(([index]) => index),
    [0, 1, 2, 3, 4, 5, 6, 7],
  )
  t.deepEqual(rows[2], [2, ['newer', 'v2']])
})

test('the result includes hints, which are read before any owner', async (t) => {
  const { nodes, log, read } = await cluster(t)
  for (const node of nodes) node.rows = ROWS.slice(0, 7)
  nodes[2].kept = [value('kept', 1), ROWS[7]!]
  const rows = shown(await read())
  t.deepEqual(rows[1], [1, ['kept', 'v1']])
  t.deepEqual(rows[7], [7, ['v7']])
  const firstRows = log.findIndex((line) => !line.startsWith('kept'))
  t.deepEqual(log.slice(nodes.length, firstRows).sort(), ['kept 0', 'kept 1', 'kept 2'])
})

test('a cluster without hints is asked for them only once', async (t) => {
  const { log, read } = await cluster(t)
  t.deepEqual(shown(await read()), plain)
  t.is(
    log.findLastIndex((line) => line.startsWith('kept')),
    2,
  )
})

test('hints are read for each chunk if some were unreadable at the start, or lay in a later range', async (t) => {
  const later = { ...ROWS[0]!, rowKey: Buffer.concat([Buffer.of(0xff), KEYS[0]!.subarray(1)]) }
  for (const atStart of [{ incomplete: true }, { kept: [later] }]) {
    const { nodes, read } = await cluster(t)
    Object.assign(nodes[1], atStart)
    await read()
    Object.assign(nodes[1], { incomplete: false, kept: [value('kept', 1)] })
    t.deepEqual(shown(await read())[1], [1, ['kept', 'v1']])
  }
})

test('hints that exceed one page are all read', async (t) => {
  const { nodes, read } = await cluster(t)
  for (const node of nodes) node.rows = []
  nodes[1].kept = ROWS
  t.deepEqual(shown(await read()), plain)
})

test('one owner may be down or incomplete and is then named, but two may not', async (t) => {
  const { nodes, source, read } = await cluster(t)
  nodes[1].away = true
  t.deepEqual(shown(await read()), plain)
  t.deepEqual([...source.absent], ['n2'])

  const lacking = await cluster(t)
  lacking.nodes[0].incomplete = true
  lacking.nodes[0].rows = ROWS.slice(3, 4)
  t.deepEqual(shown(await lacking.read()), plain)
})

test('the read goes on if the --url node stops, with the ring of another member', async (t) => {
  const { world, nodes, source, read } = await cluster(t)
  world.ring = '3'.repeat(16)
  nodes[0].away = true
  t.deepEqual(shown(await read()), plain)
  t.deepEqual([...source.absent], ['n1'])
})

test('the read waits until a quorum of complete owners is available', async (t) => {
  const { nodes, read } = await cluster(t)
  for (const node of nodes.slice(0, 2)) node.incomplete = true
  const reading = read()
  await new Promise((resolve) => setTimeout(resolve, 1_500))
  nodes[0].incomplete = false
  t.deepEqual(shown(await reading), plain)
})

test('pages read under another ring are discarded and read again from the owners of the new ring', async (t) => {
  const { world, nodes, read } = await cluster(t)
  world.ring = '1'.repeat(16)
  nodes[0].ring = '0'.repeat(16)
  const reading = read()
  await new Promise((resolve) => setTimeout(resolve, 700))
  nodes[0].ring = undefined
  nodes[0].rows = [...ROWS.slice(0, 1), value('late', 1), ...ROWS.slice(2)]
  t.deepEqual(shown(await reading)[1], [1, ['late', 'v1']])
})

test('only the current owners are asked for rows, and a list of two owners needs both', async (t) => {
  const { world, nodes, source, read } = await cluster(t)
  world.owners = [0, 1]
  world.ring = '2'.repeat(16)
  nodes[2].rows = []
  t.deepEqual(shown(await read()), plain)
  t.deepEqual([...source.absent], [])
  t.true(nodes[2].asked.every((of) => of === 'kept'))
})

/** Each node has rows that no other has. */
function differ(nodes: readonly FakeNode[]): void {
  for (const [index, node] of nodes.entries())
    node.rows = ROWS.filter((_, row) => row % 3 === index || row === 0)
}

test('a request names its member, and goes to its own address or else through a reachable node', async (t) => {
  const nowhere = (port: number, index: number) => (index === 0 ? `127.0.0.1:${port}` : `127.0.0.1:${index}`)
  const ways: Record<string, Build> = {
    'addresses of their own': {},
    'inner addresses, of which the first can be reached': { addressOf: nowhere },
    'one address for all': { addressOf: () => 'localhost:1' },
    'a balancer before addresses of their own': { isBalanced: true },
    'a balancer before inner addresses': { isBalanced: true, addressOf: (_, index) => `127.0.0.1:${index}` },
  }
  for (const [what, build] of Object.entries(ways)) {
    const { nodes, source, read } = await cluster(t, build)
    differ(nodes)
    t.deepEqual(shown(await read()), plain, what)
    t.deepEqual([...source.absent], [], what)
    nodes[1].away = true
    for (const node of nodes) node.rows = ROWS
    t.deepEqual(shown(await read()), plain, what)
    t.deepEqual([...source.absent], ['n2'], what)
  }
})
