/** The server refuses the writes that it has held through a pause of the node, in a body, a pipeline or a queue. */
import { setImmediate, setTimeout as sleep } from 'node:timers/promises'
import test, { type ExecutionContext } from 'ava'
import { BACKLOG_MS, WAITED } from '../../../src/protocol/liveness/pause-mark.js'
import { packed, SocketClient } from '../../support/model/socket-client.js'
import { type RawConnection, statusOf, TestServer } from '../../support/model/test-server.js'
import { opened, until } from '../client/client-world.js'

const HEAD = 'HTTP/1.1\r\nHost: localhost\r\n'
const put = (value: string): string => `PUT /v1/kv/b/k ${HEAD}Content-Length: ${value.length}\r\n\r\n${value}`
const statusesIn = (received: string): string[] => received.match(/(?<=HTTP\/1\.1 )\d{3}/g) ?? []

function stoppedClock() {
  const clock = { nowMs: 0, monotonicMs: () => clock.nowMs, wallMs: Date.now }
  return clock
}

/** `pause` plays a pause whose backlog the node has read. `marks` counts the marks that the server has taken. */
async function pausing(t: ExecutionContext) {
  const server = await TestServer.during(t, { clock: stoppedClock() })
  let [mark, marks] = [{ hasWaited: false }, 0]
  Object.defineProperty(server.database, 'pauseMark', { get: () => ++marks && mark })
  const pause = (): void => {
    mark.hasWaited = true
    mark = { hasWaited: false }
  }
  return { server, pause, marks: () => marks }
}

test('a PUT whose body ends after a pause is refused, and the next one is taken', async (t) => {
  const { server, pause, marks } = await pausing(t)
  const connection = await server.connect()
  connection.write(put('paid').slice(0, -2))
  await until(() => marks() === 2)
  pause()
  connection.write(`id${put('shipped')}`)
  await connection.until((received) => statusesIn(received).length === 2)
  t.deepEqual(statusesIn(connection.received), ['503', '204'])
  t.regex(connection.received, /"code":"NOT_READY".*"written":"no"/)
  connection.destroy()
})

test('pipelined writes of all kinds that wait through a pause are refused, and reads are served', async (t) => {
  const { server, pause } = await pausing(t)
  const connection = await server.connect()
  const json = 'Content-Type: application/json\r\nContent-Length:'
  const writes = [
    put('paid'),
    `DELETE /v1/kv/b/k ${HEAD}\r\n`,
    `PATCH /v1/kv/b/k ${HEAD}${json} 15\r\n\r\n{"set":{"a":1}}`,
    `DELETE /v1/atomic/b/k ${HEAD}If-Match: "1"\r\n\r\n`,
    `PUT /v1/buckets/b ${HEAD}${json} 7\r\n\r\n{"w":1}`,
    // The server reads what follows these only after their turn.
    put('x'.repeat(500_000)),
    put('x'.repeat(500_000)),
    put('paid'),
  ]
  const get = `GET /v1/kv/b/k ${HEAD}\r\n`
  server.database.paused = true
  connection.write(get + writes.join('') + get)
  await until(() => server.database.waiting === 1)
  pause()
  server.database.resume()
  await connection.until((received) => statusesIn(received).length === writes.length + 2)
  t.deepEqual(statusesIn(connection.received), ['404', ...writes.map(() => '503'), '404'])
  connection.destroy()
})

test('the last connections of an accept backlog have their writes refused, for a short time', async (t) => {
  const clock = stoppedClock()
  const server = await TestServer.during(t, { clock })
  // The node's own backlog ends after the first connection.
  const marks = [WAITED]
  Object.defineProperty(server.database, 'pauseMark', { get: () => marks.pop() })
  const statusOfPut = async (connection: RawConnection) => {
    connection.received = ''
    connection.write(put('paid'))
    return statusOf(await connection.until((received) => / 204 |\}$/.test(received)))
  }
  const waited = await Promise.all(Array.from({ length: 20 }, () => server.connect()))
  t.deepEqual(await Promise.all(waited.map(statusOfPut)), Array(20).fill(503))
  for (let turn = 0; turn < 3; turn++) await setImmediate()
  const fresh = await server.connect()
  t.is(await statusOfPut(fresh), 204)
  clock.nowMs += BACKLOG_MS
  t.is(await statusOfPut(waited[0]!), 204)
  for (const connection of [...waited, fresh]) connection.destroy()
})

test('a WebSocket frame that ends after a pause has its writes refused, and its reads served', async (t) => {
  const { server, pause, marks } = await pausing(t)
  const client = await SocketClient.open(server.port, 'rotunda.v1')
  const write = { op: 'put', bucket: 'b', key: 'k', value: Buffer.from('paid') }
  const frame = packed({ id: 100, ...write }, { id: 101, op: 'get', bucket: 'b', key: 'k' })
  const before = marks()
  client.socket.send(frame.subarray(0, 10), { fin: false })
  await until(() => marks() > before)
  pause()
  client.socket.send(frame.subarray(10))
  t.like(await client.answerTo(100), { code: 'NOT_READY', written: 'no' })
  t.like(await client.answerTo(101), { status: 'missing' })
  t.like(await client.ask(write), { status: 'written' })
  client.socket.terminate()
})

for (const transport of ['websocket', 'http'] as const)
  test(`${transport}: the client repeats every kind of write that a paused node has refused`, async (t) => {
    const { server, db } = await opened(t, { transport, timeoutMs: 60_000 })
    const [bucket, documents, atomic] = [db.bucket('b'), db.documents('d'), db.atomic<number>('a')]
    await bucket.set('touched', 0, { ttlMs: 60_000 })
    server.database.pauseMark = WAITED
    let ended = 0
    const writes = [
      bucket.set('set', 1),
      bucket.delete('deleted'),
      bucket.touch('touched', { ttlMs: 120_000 }),
      bucket.update('updated', () => 1),
      db.bucket('cleared').clear(),
      documents.change('k', { increment: { n: 1 } }),
      atomic.increment('counted'),
      atomic.set('set', 1),
      atomic.take('taken'),
    ].map((write) => write.finally(() => ended++))
    await sleep(200)
    const endedEarly = ended
    server.database.pauseMark = undefined
    await Promise.all(writes)
    t.true(endedEarly <= 1, 'only the take of a missing key may need no write')
    t.deepEqual([(await atomic.get('counted')).value, (await documents.get('k')).value], [1, { n: 1 }])
  })
