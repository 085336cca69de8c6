/** Changes of documents by plain HTTP and WebSocket, on one real node. */
import test from 'ava'
import { limits } from '../../../src/common/limits.js'
import { type Said, SocketClient } from '../../support/model/socket-client.js'
import { fetchWrite, http } from '../../support/processes/http.js'
import { until } from '../../support/processes/until.js'
import { hoursLeft, newBucket, node } from '../client/expiry-world.js'

const MERGE_PATCH = { 'Content-Type': 'application/merge-patch+json' }
const ONE = '{"increment":{"n":1}}'

async function newKey() {
  const url = `${node.url}/v1/kv/${await newBucket()}/k`
  const patch = async (body: string | Buffer, query = '', headers = {}) => {
    const answer = await http('PATCH', url + query, {
      body,
      headers: { 'Content-Type': 'application/json', ...headers },
    })
    return { ...answer, json: answer.body.length === 0 ? undefined : JSON.parse(answer.body.toString()) }
  }
  return { url, patch, read: async () => (await fetch(url)).json() }
}

/** Sends a write again if the node has refused it after a stall. A text is sent as it is, and has the id 99. */
async function write(socket: SocketClient, request: Said | string): Promise<Said> {
  let answer!: Said
  await until('the node is not paused', async () => {
    if (typeof request === 'string') socket.socket.send(request)
    answer = await (typeof request === 'string' ? socket.answerTo(99) : socket.ask(request))
    return !answer.message?.includes('The node was paused')
  })
  return answer
}

test.serial('PATCH takes operators or a merge patch, and GET answers JSON', async (t) => {
  const { url, patch } = await newKey()
  const first = await patch('{"increment":{"n":2},"add":{"tags":["a"]},"set":{"gone":1}}')
  t.is(first.status, 204)
  t.truthy(first.headers['rotunda-context'])
  // In a merge patch, the names of operators are fields.
  const second = await patch('{"gone":null,"add":{"b":1}}', '?return=body', {
    'Content-Type': 'Application/Merge-Patch+JSON; charset=utf-8',
  })
  t.deepEqual([second.status, second.json], [200, { n: 2, tags: ['a'], add: { b: 1 } }])
  const read = await http('GET', url)
  t.like(read, {
    status: 200,
    body: second.body,
    headers: { 'content-type': 'application/json', etag: second.headers.etag },
  })
})

test.serial('PATCH ?create=false answers 404 until the document exists', async (t) => {
  const { patch, read } = await newKey()
  t.like(await patch(ONE, '?create=false'), {
    status: 404,
    json: { error: { code: 'NOT_FOUND', written: 'no' } },
  })
  t.is((await patch('{"a":1}', '?create=false', MERGE_PATCH)).status, 404)
  t.is((await patch(ONE, '?create=maybe')).status, 400)
  for (const create of [true, false]) t.is((await patch(ONE, `?create=${create}`)).status, 204)
  t.deepEqual(await read(), { n: 2 })
})

test.serial('a chunked PATCH is a change, and one without a body is a touch', async (t) => {
  const { url, patch, read } = await newKey()
  t.is((await patch('', '?ttl=60')).status, 404)
  // Unlike a stream, it can be sent again.
  const body = { [Symbol.asyncIterator]: () => new Blob([ONE]).stream().values() }
  const headers = { 'Content-Type': 'application/json' }
  const changed = await fetchWrite(`${url}?ttl=3600`, { method: 'PATCH', body, headers, duplex: 'half' })
  t.is(hoursLeft(changed.headers.get('rotunda-expires')), 1)
  t.is(hoursLeft((await patch('', '?ttl=7200')).headers['rotunda-expires'] as string), 2)
  t.is(hoursLeft((await patch(ONE)).headers['rotunda-expires'] as string), 2)
  t.is((await patch(ONE, '?ttl=none')).headers['rotunda-expires'], undefined)
  t.deepEqual(await read(), { n: 3 })
})

test.serial('a JSON object that was put can be changed, and a put replaces a document', async (t) => {
  const { url, patch, read } = await newKey()
  const put = (body: string) =>
    http('PUT', `${url}?replace=true`, { body, headers: { 'Content-Type': 'application/json' } })
  await put('{"n":5}')
  t.deepEqual((await patch(ONE, '?return=body')).json, { n: 6 })
  await put('[1]')
  t.like(await patch(ONE), { status: 409, json: { error: { code: 'WRONG_TYPE' } } })
  t.deepEqual(await read(), [1])
})

test.serial(
  'a byte-order mark is dropped before a change, a merge patch and JSON that was put',
  async (t) => {
    const { url, patch, read } = await newKey()
    await http('PUT', url, { body: '\ufeff {"n":5}', headers: { 'Content-Type': 'application/json' } })
    t.is((await patch(`\ufeff${ONE}`)).status, 204)
    t.is((await patch('\ufeff{"note":"\ufeff"}', '', MERGE_PATCH)).status, 204)
    t.deepEqual(await read(), { n: 6, note: '\ufeff' })
  },
)

test.serial('the properties of a bucket may begin with a byte-order mark too', async (t) => {
  const url = `${node.url}/v1/buckets/${await newBucket()}`
  await http('PUT', url, { body: '\ufeff{"ttlSeconds":77}' })
  t.regex(await (await fetch(url)).text(), /"ttlSeconds":77/)
})

test.serial('a change that is repeated under its name counts once', async (t) => {
  const { patch, read } = await newKey()
  for (const [name, query] of [['a'], ['b'], ['a'], ['a', '?age=5']])
    t.is((await patch(ONE, query, { 'Rotunda-Operation': name })).status, 204)
  t.deepEqual(await read(), { n: 2 })
})

test.serial('a malformed change is refused with its reason, and writes nothing', async (t) => {
  const { url, patch } = await newKey()
  const cases: [Parameters<typeof patch>, RegExp][] = [
    [[ONE, '', { 'Content-Type': 'application/x-www-form-urlencoded' }], /Content-Type application\/json/],
    [['{"increment":'], /not valid JSON/],
    [[Buffer.from([0x22, 0xff, 0x22])], /not UTF-8/],
    [[Buffer.from(ONE, 'utf16le')], /UTF-16/],
    [[Buffer.from(`\ufeff${ONE}`, 'utf16le')], /UTF-16/],
    [[Buffer.from(`\ufeff${ONE}`, 'utf16le').swap16()], /UTF-16/],
    [['\ufeff'], /not valid JSON/],
    [['{"note":"a"}'], /not note/],
    [['{"increment":{"n":1e999}}'], /number/],
    [['[1]', '', MERGE_PATCH], /merge patch/],
    [[ONE, '?replace=true'], /Unknown parameter/],
    [[ONE, '?ttl=0'], /ttl/],
    [[ONE, '?age=5'], /operation/],
    [[ONE, '?age=-1', { 'Rotunda-Operation': 'a' }], /age/],
    [[ONE, '', { 'If-Match': '"a"' }], /If-Match/],
    [[ONE, '', { 'Content-Encoding': 'gzip' }], /Content-Encoding/],
    [[ONE, '', { 'Rotunda-Meta-A': 'b' }], /Rotunda-Meta/],
  ]
  for (const [request, reason] of cases) {
    const { status, json } = await patch(...request)
    t.deepEqual([status, json.error.code], [400, 'BAD_PARAM'], String(reason))
    t.regex(json.error.message, reason)
  }
  const deep = `{"a":${'['.repeat(400_000)}${']'.repeat(400_000)}}`
  for (const body of [deep, '{}'.padEnd(limits.changeBytes + 1)])
    t.is((await patch(body, '', MERGE_PATCH)).status, 413)
  t.is((await http('GET', url)).status, 404)
  t.is((await patch(ONE.padEnd(limits.changeBytes))).status, 204)
})

for (const protocol of ['rotunda.v1', 'rotunda.v1.json'])
  test.serial(`${protocol}: the op change takes its operators as fields, or as a value`, async (t) => {
    const socket = await SocketClient.open(Number(new URL(node.url).port), protocol)
    t.teardown(() => socket.socket.terminate())
    t.true(socket.received[0]!.features.includes('documents'))
    const at = { op: 'change', bucket: await newBucket(), key: 'k' }
    const bytes = (text: string) => (protocol === 'rotunda.v1' ? Buffer.from(text) : btoa(text))
    const first = await write(socket, { ...at, increment: { n: 1 }, add: { tags: ['a'] }, ttl: 3_600 })
    t.deepEqual([first.status, hoursLeft(first.expiresAt)], ['written', 1])
    await write(socket, { ...at, value: bytes('{"a":1}'), contentType: MERGE_PATCH['Content-Type'] })
    const { status, versions } = await write(socket, { ...at, value: bytes(ONE), return: true })
    t.is(status, 'value')
    t.deepEqual(JSON.parse(Buffer.from(versions[0].value, 'base64').toString()), { n: 2, tags: ['a'], a: 1 })
    for (const fields of [
      {},
      { set: {}, value: bytes(ONE) },
      { set: [] },
      { increment: { n: '1' } },
      { set: {}, context: 'a' },
    ])
      t.like(
        await write(socket, { ...at, ...fields }),
        { code: 'BAD_PARAM', written: 'no' },
        JSON.stringify(fields),
      )
    t.like(await write(socket, { ...at, increment: { tags: 1 } }), { code: 'WRONG_TYPE', written: 'no' })
  })

const IDS = ['1234567890123456789', '1234567890123456790']

test.serial('PATCH replaces fields or the whole, and keeps ids of 64 bits apart', async (t) => {
  const { url, patch, read } = await newKey()
  await patch('{"set":{"address":{"city":"Ulm","zip":1},"kept":1}}')
  await patch('{"replace":{"address":{"city":"Bonn","floor":null}}}')
  t.deepEqual(await read(), { address: { city: 'Bonn', floor: null }, kept: 1 })
  await patch(`{"replaceAll":{},"add":{"ids":[${IDS},7]}}`)
  await patch(`{"remove":{"ids":[${IDS[0]}]}}`)
  t.is(await (await fetch(url)).text(), `{"ids":[7,${IDS[1]}]}`)
  for (const body of ['{"replace":[]}', '{"replaceAll":null}', '{"update":{"to":{}}}'])
    t.is((await patch(body)).status, 400)
})

test.serial('both WebSocket formats take replace, and keep ids of 64 bits apart', async (t) => {
  for (const protocol of ['rotunda.v1', 'rotunda.v1.json']) {
    const socket = await SocketClient.open(Number(new URL(node.url).port), protocol)
    t.teardown(() => socket.socket.terminate())
    const at = { op: 'change', bucket: await newBucket(), key: 'k' }
    if (protocol === 'rotunda.v1') await write(socket, { ...at, add: { ids: IDS.map(BigInt) } })
    else await write(socket, `{"id":99,"add":{"ids":[${IDS}]},${JSON.stringify(at).slice(1)}`)
    const { versions } = await write(socket, { ...at, replace: { note: null }, return: true })
    t.is(Buffer.from(versions[0].value, 'base64').toString(), `{"ids":[${IDS}],"note":null}`)
  }
})

test.serial('metrics count changes apart from touches, and the cluster names the feature', async (t) => {
  const counts = async () => {
    const text = await (await fetch(`${node.url}/metrics`)).text()
    const count = (name: string) =>
      new RegExp(`^rotunda_http_requests_total{.*"${name}",status="204".*} (\\d+)`, 'm').exec(text)?.[1]
    return ['change', 'touch'].map((name) => Number(count(name) ?? 0))
  }
  const { patch } = await newKey()
  const [changes, touches] = await counts()
  for (const body of [ONE, ONE, '']) await patch(body, '?ttl=60')
  t.deepEqual(await counts(), [changes! + 2, touches! + 1])
  const { features } = (await (await fetch(`${node.url}/v1/cluster`)).json()) as { features: string[] }
  t.true(features.includes('documents'))
})
