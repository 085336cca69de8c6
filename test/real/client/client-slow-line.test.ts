/** Watches and long values on a line that carries bytes all the time, but takes seconds for one frame. */
import test, { type ExecutionContext } from 'ava'
import { WebSocket } from 'ws'
import { browserPlatform } from '../../../src/client/browser-platform.js'
import type { ClientOptions } from '../../../src/client/client.js'
import { nodePlatform } from '../../../src/client/node-platform.js'
import type { Platform } from '../../../src/client/platform.js'
import { startNode } from '../../../src/index.js'
import { WAS_PAUSED } from '../../../src/protocol/liveness/pause-mark.js'
import { TcpProxy } from '../../support/model/tcp-proxy.js'
import { openedOn } from './client-world.js'

const node = await startNode({
  name: 'a',
  engine: 'memory',
  listen: '127.0.0.1:0',
  peerListen: '127.0.0.1:0',
})
test.after.always(() => node.stop())
globalThis.WebSocket ??= WebSocket as never

/** Five seconds at 400 kbit/s. */
const LONG = 'x'.repeat(250_000)

async function onSlowLine(t: ExecutionContext, platform: Partial<Platform>, options: ClientOptions = {}) {
  const line = await TcpProxy.to(Number(new URL(node.url).port))
  line.bytesPerMs = 50
  const retries: unknown[] = []
  const db = openedOn(t, platform, line.url, {
    direct: false,
    onEvent(event) {
      if (event.type !== 'retried') return
      // After a stall of this process the node refuses writes, whatever the line is like.
      retries.push(...event.attempts.filter(({ reason }) => !reason.includes(WAS_PAUSED.message)))
    },
    ...options,
  })
  t.teardown(() => line.close())
  return { bucket: db.bucket<string>(t.title), direct: node.bucket<string>(t.title), retries }
}

for (const [name, platform] of Object.entries({ node: nodePlatform, browser: browserPlatform })) {
  test(`${name}: a long value is written and read at the first attempt`, async (t) => {
    const { bucket, retries } = await onSlowLine(t, platform)
    await bucket.set('k', LONG)
    t.true((await bucket.get('k')).value === LONG)
    t.deepEqual(retries, [])
  })

  test(`${name}: a mirror of short and long values gets complete`, async (t) => {
    const { bucket, direct, retries } = await onSlowLine(t, platform)
    await direct.setMany(Array.from({ length: 100 }, (_, at) => [`k${at}`, at ? LONG.slice(-2_000) : LONG]))
    t.is((await bucket.mirror({ timeoutMs: 2_500 })).size, 100)
    t.deepEqual(retries, [])
  })
}

test('http: a long answer may take more than the share of one attempt', async (t) => {
  const { bucket, direct, retries } = await onSlowLine(t, {}, { transport: 'http', timeoutMs: 9_500 })
  await direct.set('k', LONG)
  t.true((await bucket.get('k')).value === LONG)
  t.deepEqual(retries, [])
})

test('http: a mirror waits for a long value that is arriving', async (t) => {
  const { bucket, direct } = await onSlowLine(t, {}, { transport: 'http' })
  await direct.set('k', LONG.slice(-100_000))
  t.is((await bucket.mirror({ timeoutMs: 2_500 })).size, 1)
})

test('browser: a socket may be given up while it connects', async (t) => {
  const socket = browserPlatform.openSocket(node.url.replace('http', 'ws'), 'rotunda')
  const code = await new Promise((resolve) => {
    socket.closed = resolve
    socket.terminate()
  })
  t.is(code, 1006)
})
