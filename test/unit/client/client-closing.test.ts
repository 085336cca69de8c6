/** How a client and its sockets end in Node. */
import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import test from 'ava'
import { nodePlatform } from '../../../src/client/node-platform.js'
import { openOn } from '../../../src/client/open.js'
import { playedPlatform } from './played-sockets.js'

test('a client that is disposed of is closed', async (t) => {
  const db = openOn(playedPlatform().platform, true, 'a:1')
  await db[Symbol.asyncDispose]()
  await t.throwsAsync(db.bucket('b').get('k', { signal: AbortSignal.timeout(1_000) }), { code: 'CLOSED' })
})

for (const scheme of ['ws', 'wss'])
  test(`an abandoned ${scheme} socket is reset, so that its unsent writes never arrive`, async (t) => {
    const server = createServer().listen(0, '127.0.0.1')
    t.teardown(() => server.close())
    await once(server, 'listening')
    const socket = nodePlatform.openSocket(
      `${scheme}://127.0.0.1:${(server.address() as AddressInfo).port}`,
      'p',
    )
    const [accepted] = (await once(server, 'connection')) as [Socket]
    await once(accepted, 'data')
    socket.terminate()
    await t.throwsAsync(once(accepted, 'close'), { code: 'ECONNRESET' })
  })

test.serial('a timer for a deadline that has passed makes Node.js print no warning', async (t) => {
  const warnings: string[] = []
  const note = ({ name }: Error) => void warnings.push(name)
  process.on('warning', note)
  await new Promise<void>((resolve) => nodePlatform.later(-0.5, resolve))
  process.off('warning', note)
  t.deepEqual(warnings, [])
})
