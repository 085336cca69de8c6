/** More clients than the open-file limit allows. The excess is refused and reported, and the database keeps its files. */
import { connect, type Socket } from 'node:net'
import test from 'ava'
import { fileBudget } from '../../../../../src/diagnostics/load/file-budget.js'
import { ProcessCluster } from '../../../../support/processes/cluster.js'
import { http, kv } from '../../../../support/processes/http.js'
import type { TestNode } from '../../../../support/processes/test-node.js'
import { until } from '../../../../support/processes/until.js'

const onPosix = process.platform === 'win32' ? test.skip : test.serial

const OPEN_FILES = 256
const CLIENTS = 400

/** Asks once, and then only keeps its connection. Resolves when it was answered or refused. */
function idleClient({ setup }: TestNode): Promise<Socket> {
  return new Promise((resolve) => {
    const socket = connect(setup.port, '127.0.0.1', () =>
      socket.write('GET /health/live HTTP/1.1\r\nHost: localhost\r\n\r\n'),
    )
    socket.on('error', () => {})
    socket.once('data', () => resolve(socket))
    socket.once('close', () => resolve(socket))
  })
}

function logged(node: TestNode, event: string): Record<string, unknown> | undefined {
  const line = node.lines.find((each) => each.includes(`"event":"${event}"`))
  return line === undefined ? undefined : JSON.parse(line)
}

onPosix('with 256 files and 400 idle clients, writes go on and the storage stays open', async (t) => {
  const cluster = await ProcessCluster.start(t, { nodes: 1, openFiles: OPEN_FILES })
  const [node] = cluster.nodes as [TestNode]
  const { clients } = fileBudget(OPEN_FILES)
  t.like(logged(node, 'few-files'), { openFiles: OPEN_FILES, clientConnections: clients })
  const sockets = await Promise.all(Array.from({ length: CLIENTS }, () => idleClient(node)))
  t.teardown(() => {
    for (const socket of sockets) socket.destroy()
  })
  await until('the excess is closed', () => sockets.filter(({ destroyed }) => !destroyed).length <= clients)
  // Each new connection evicts an idle one.
  for (let number = 0; number < 20; number++) {
    const isWritten = async () => {
      const reply = await http('PUT', kv(node.url, 'b', `${number}`), { body: 'v' }).catch(() => undefined)
      return reply?.status === 204
    }
    await until(`write ${number} is taken`, isWritten)
  }
  await until('refused clients are told of', () => logged(node, 'clients-refused') !== undefined)
  const gaveWay = await node.metric('http_connections_gave_way_total')
  t.true(gaveWay + (await node.metric('http_connections_refused_total')) >= CLIENTS - clients)
  t.is(await node.metric('storage_fences_total'), 0)
  t.is(await node.metric('storage_open'), 1)
})
