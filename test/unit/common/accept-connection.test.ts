import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import test, { type ExecutionContext } from 'ava'
import { takeConnection } from '../../../src/common/network/accept-connection.js'

async function listening(t: ExecutionContext): Promise<Server> {
  const server = createServer()
  t.teardown(() => server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return server
}

test('a server counts a connection that it is given, and waits for its end', async (t) => {
  const [front, server] = [await listening(t), await listening(t)]
  server.maxConnections = 1
  front.on('connection', (socket: Socket) => {
    // A socket from another process has no server.
    Object.assign(socket, { server: null, _server: null })
    takeConnection(server, socket.resume())
  })
  const arrive = (): Socket => connect((front.address() as AddressInfo).port, '127.0.0.1').resume()
  let drops = 0
  server.on('drop', () => drops++)

  const first = arrive()
  const [taken] = (await once(server, 'connection')) as [Socket]
  await once(arrive(), 'close')
  t.is(drops, 1, 'there was no place')

  let isClosed = false
  const closed = once(server.close(), 'close').then(() => {
    isClosed = true
  })
  await new Promise((resolve) => setTimeout(resolve, 20))
  t.false(isClosed)
  first.end()
  await Promise.all([closed, once(taken, 'close')])
  t.true(isClosed)
})
