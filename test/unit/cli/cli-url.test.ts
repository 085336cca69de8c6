/** Error messages for a --url that is not a node or has a wrong path, and for unknown members. */
import { type AddressInfo, createServer as createTcpServer } from 'node:net'
import test from 'ava'
import { unreachable } from '../../../src/cli/remote/http.js'
import { NO_SUCH_ROUTE } from '../../../src/common/errors.js'
import { inFullRun } from '../../support/full-run.js'
import { rotunda } from '../../support/processes/run.js'
import { isOneLine, json, node } from './answering-server.js'

test('something else at the URL, which knows every path or none', async (t) => {
  for (const status of [404, 200, 204]) {
    const { url } = await node({
      status,
      headers: { 'Content-Type': 'text/html' },
      body: status === 204 ? '' : '<html>\n</html>',
    })
    for (const words of [
      'get b k',
      'put b k v',
      'status',
      ...inFullRun('delete b k', 'list b', 'ring', 'leave n1'),
    ]) {
      isOneLine(
        t,
        await rotunda([...words.split(' '), '--url', url]),
        1,
        /does not answer like a node .* check --url/,
      )
    }
  }
})

test("a member that is not there: the node's own words, and where to look", async (t) => {
  const message = 'No present member is named n9.'
  const body = JSON.stringify({ error: { code: 'NOT_FOUND', message } })
  const { url } = await node({ status: 404, headers: json, body })
  for (const words of [
    'leave n9',
    ...inFullRun('remove n9', 'weight n9 2', 'zone n9 z'),
    'ring plan leave n9',
  ])
    isOneLine(
      t,
      await rotunda([...words.split(' '), '--url', url]),
      1,
      /NOT_FOUND: No present member is named n9; list the members with "rotunda status"$/m,
    )
})

test('a node at the URL, but not at that path of it', async (t) => {
  const body = JSON.stringify({ error: { code: 'NOT_FOUND', ...NO_SUCH_ROUTE } })
  const { url } = await node({ status: 404, headers: json, body })
  for (const words of [
    'get b k',
    ...inFullRun('get b k --versions', 'put b k v', 'delete b k', 'list b'),
    'leave n1',
    'status',
  ])
    isOneLine(
      t,
      await rotunda([...words.split(' '), '--url', `${url}/foo`]),
      1,
      /Rotunda has no route at http:.*\/foo.* check --url/,
    )
})

test('a URL that goes on where the commands begin', async (t) => {
  const { url } = await node((path) => {
    const error = path.startsWith('/v1/kv/')
      ? { code: 'BAD_KEY', message: 'The key contains a slash; write it as %2F.' }
      : { code: 'NOT_FOUND', ...NO_SUCH_ROUTE }
    return { status: error.code === 'BAD_KEY' ? 400 : 404, headers: json, body: JSON.stringify({ error }) }
  })
  for (const path of ['/v1', ...inFullRun('/v1/kv'), '/v1/kv/b/k'])
    for (const words of ['get b k', 'put b k v', 'status'])
      isOneLine(
        t,
        await rotunda([...words.split(' '), '--url', url + path]),
        1,
        /check --url, which must end before \/v1 \(http:\/\/127\.0\.0\.1:\d+\)$/m,
      )
})

test('JSON at the URL, but not of a node', async (t) => {
  const { url } = await node({ status: 200, headers: json, body: '{"answer":42}' })
  isOneLine(t, await rotunda(['status', '--url', url]), 1, /does not answer like a node/)
  isOneLine(t, await rotunda(['ring', '--url', url]), 1, /does not answer like a node/)
})

test('nothing at the URL, or what speaks no HTTP, or no TLS', async (t) => {
  const { url, server } = await node({ status: 200 })
  await new Promise((resolve) => server.close(resolve))
  isOneLine(
    t,
    await rotunda(['status', '--url', url]),
    1,
    /nothing listens at .* "rotunda dev".*--url or ROTUNDA_URL/,
  )
  const plain = await node({ status: 200 })
  const https = plain.url.replace('http:', 'https:')
  isOneLine(t, await rotunda(['status', '--url', https]), 1, /does not speak TLS: write http:\/\//)
  const other = createTcpServer((socket) => socket.on('error', () => {}).end('-ERR unknown command\r\n'))
  await new Promise<void>((resolve) => other.listen(0, '127.0.0.1', resolve))
  t.teardown(() => other.close())
  const port = (other.address() as AddressInfo).port
  isOneLine(
    t,
    await rotunda(['status', '--url', `127.0.0.1:${port}`]),
    1,
    /does not speak HTTP: check the port/,
  )
})

test('what a network says is told with what to do', (t) => {
  const told = (code: string, url = 'http://h:1/') =>
    unreachable(new URL(url), Object.assign(new Error('no'), { code }))
  t.is(told('ENOTFOUND'), 'the host h is not known here: check --url or ROTUNDA_URL')
  t.regex(
    told('ECONNREFUSED', 'http://h/'),
    /nothing listens at http:\/\/h, and --url names no port: .* 7400/,
  )
  t.regex(told('EHOSTUNREACH'), /there is no route to http:\/\/h:1/)
  t.regex(
    told('DEPTH_ZERO_SELF_SIGNED_CERT', 'https://h/'),
    /certificate of https:\/\/h is not trusted.*NODE_EXTRA_CA_CERTS/,
  )
  t.is(told('EWHATEVER'), 'http://h:1 cannot be asked: no')
})

test('a change whose answer is lost may have been made, and a look may not', async (t) => {
  const server = createTcpServer((socket) =>
    socket.on('error', () => {}).once('data', () => socket.destroy()),
  )
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => server.close())
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  isOneLine(
    t,
    await rotunda(['put', 'b', 'k', 'v', '--url', url]),
    1,
    /broke off .* may still have been carried out/,
  )
  isOneLine(t, await rotunda(['get', 'b', 'k', '--url', url]), 1, /broke off the connection: .* still up\?$/m)
})
