/** An error's `reason` reaches the caller by every transport, and commands decide by it whatever the message says. */
import test from 'ava'
import type { RotundaError } from '../../../src/client/errors.js'
import { connect } from '../../../src/client/node.js'
import { type ErrorReason, REASONS } from '../../../src/common/errors.js'
import { SocketClient } from '../../support/model/socket-client.js'
import { TestServer } from '../../support/model/test-server.js'
import { rotunda } from '../../support/processes/run.js'
import { errorBody, json, node } from '../../unit/cli/answering-server.js'

test('the reason of a failure arrives over HTTP, over WebSocket, in the process and in the client', async (t) => {
  const server = await TestServer.during(t)
  const socket = await SocketClient.open(server.port)
  const url = `http://127.0.0.1:${server.port}`
  const clients = [
    await connect(url, { transport: 'http', direct: false }),
    await connect(url, { transport: 'websocket', direct: false }),
  ]
  t.teardown(() => Promise.all(clients.map((db) => db.close())))
  const get = { op: 'get', bucket: 'b', key: 'k' }
  for (const reason of [undefined, ...(Object.keys(REASONS) as ErrorReason[])]) {
    server.database.failing = { status: 'error', code: 'BAD_PARAM', message: 'A sentence.', reason }
    const errors = [
      (await server.send('GET', '/v1/kv/b/k')).json.error,
      await socket.ask(get),
      await new Promise((done) => server.api.perform(get, done)),
    ]
    for (const db of clients) errors.push(await t.throwsAsync<RotundaError>(db.bucket('b').set('k', 1)))
    for (const error of errors) t.like(error, { code: 'BAD_PARAM', reason })
  }
})

test('the message of a missed quorum has its numbers, over HTTP and WebSocket', async (t) => {
  const server = await TestServer.during(t)
  const socket = await SocketClient.open(server.port)
  const failure = { status: 'error', code: 'QUORUM_UNMET', numbers: { needed: 2, got: 1, n: 3 } } as const
  server.database.failing = { ...failure, message: 'Too few answered; nothing was written.', begun: false }
  const message = 'Too few answered (2 of 3 needed, 1 available); nothing was written.'
  t.like((await server.send('DELETE', '/v1/kv/b/k')).json.error, { message })
  t.like(await socket.ask({ op: 'get', bucket: 'b', key: 'k' }), { message })
})

test('a wrong path has the reason no-route, and a missing key has none', async (t) => {
  const server = await TestServer.during(t)
  const errorAt = async (path: string) => (await server.send('GET', path)).json.error
  t.like(await errorAt('/v1/nothing'), { code: 'NOT_FOUND', reason: 'no-route' })
  t.like(await errorAt('/v1/kv/b/missing'), { code: 'NOT_FOUND', reason: undefined })
})

/** The command, the node's error, and the end of the line that the command prints. */
const CASES: readonly (readonly [string, number, string, object, RegExp])[] = [
  ['put b k v', 504, 'TIMEOUT', { written: 'maybe' }, /; read the key to see, or allow more with --timeout$/],
  ['get b k', 504, 'TIMEOUT', {}, /sentence; allow more with --timeout$/],
  ['put b k v', 504, 'TIMEOUT', { written: 'no' }, /sentence; allow more with --timeout$/],
  ['put b k v', 504, 'TIMEOUT', { reason: 'connection-lost' }, /; read the key to see$/],
  ['put b k v', 503, 'NOT_READY', { reason: 'see-doctor' }, /A sentence\.$/],
  ['put b k v', 503, 'NOT_READY', { reason: 'of-a-later-version' }, /with "rotunda status"$/],
  ['put b k v', 503, 'QUORUM_UNMET', { reason: 'needs-force', needed: 2 }, /A sentence\.$/],
  ['put b k v', 401, 'UNAUTHENTICATED', { reason: 'no-certificate' }, /--cert FILE and --key FILE$/],
  ['put b k v', 401, 'UNAUTHENTICATED', { reason: 'certificate-refused' }, /A sentence\.$/],
  ['atomic get b k', 404, 'NOT_FOUND', {}, /nothing is stored at .*k/],
  ['atomic get b k', 404, 'NOT_FOUND', { reason: 'no-route' }, /has no route for this command/],
]

test('commands choose their advice by the fields of an error, not by its message', async (t) => {
  for (const [command, status, code, fields, advice] of CASES) {
    const { url } = await node({ status, headers: json, body: errorBody(code, fields) })
    const { stderr } = await rotunda([...command.split(' '), '--url', url])
    t.regex(stderr.trimEnd(), advice, `${command}: ${JSON.stringify(fields)}`)
  }
})
