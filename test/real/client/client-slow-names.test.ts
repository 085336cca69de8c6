import dns from 'node:dns'
import test from 'ava'
import { connect } from '../../../src/client/node.js'
import { TestServer } from '../../support/model/test-server.js'

test('a client connects and works although each look-up outlasts its timeout', async (t) => {
  const { port } = await TestServer.during(t)
  const { lookup } = dns
  const slowly = (_: string, ...rest: unknown[]) =>
    setTimeout(() => Reflect.apply(lookup, dns, ['127.0.0.1', ...rest]), 4_000)
  Object.assign(dns, { lookup: slowly })
  for (const transport of ['http', 'websocket'] as const) {
    const db = await connect(`http://localhost:${port}`, { transport, direct: false, timeoutMs: 3_000 })
    const bucket = db.bucket(transport)
    await Promise.all(['a', 'b', 'c'].map((key) => bucket.set(key, key)))
    t.is((await bucket.get('c')).value, 'c')
    await db.close()
  }
})
