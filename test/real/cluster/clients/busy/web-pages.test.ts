/** Web pages that talk to real nodes. */
import test from 'ava'
import { WebSocket } from 'ws'
import { ProcessCluster } from '../../../../support/processes/cluster.js'

/** The status with which a node answers a page of this origin that wants to connect. */
function connecting(url: string, origin: string): Promise<number> {
  return new Promise((resolve, reject) => {
    const socket = new WebSocket(`${url}/v1/ws`, { origin })
    socket.on('upgrade', ({ statusCode }) => resolve(statusCode ?? 0))
    socket.on('unexpected-response', (_request, { statusCode }) => resolve(statusCode ?? 0))
    socket.on('error', reject)
    socket.on('open', () => socket.close())
  })
}

test('pages of the origins in --allow-origin may connect, and no others', async (t) => {
  const flags = ['--engine', 'memory', '--allow-origin', 'https://shop.example']
  const { nodes } = await ProcessCluster.start(t, { nodes: 1, flags })
  t.is(await connecting(nodes[0]!.url, 'https://shop.example'), 101)
  t.is(await connecting(nodes[0]!.url, 'https://other.example'), 403)
})
