/** The HTTP routes for backup and restore. */
import test from 'ava'
import { limits } from '../../../src/common/limits.js'
import { type CopiedRow, decodePage, encodeRows } from '../../../src/formats/backup-rows.js'
import { makeRowKey } from '../../../src/kernel/index.js'
import { rowsByRange } from '../../support/model/backup-objects.js'
import { AWAY } from '../../support/model/memory-database.js'
import { TestServer } from '../../support/model/test-server.js'

const PAGE = '/v1/cluster/backup'
const TAKE = '/v1/cluster/restore'
const inOrder = (rows: readonly CopiedRow[]) =>
  [...rows].sort((one, other) => Buffer.compare(one.rowKey, other.rowKey))

test('a page shows rows of a range, or digests of them; restored elsewhere they are the same', async (t) => {
  const [server, other] = [await TestServer.during(t), await TestServer.during(t)]
  for (let key = 0; key < 30; key++) await server.put(`/v1/kv/b/k${key}`, `value ${key}`)
  await server.delete('/v1/kv/b/k3')
  const page = await server.get(PAGE)
  t.is(page.status, 200)
  t.is(page.headers['content-type'], 'application/octet-stream')
  t.is(page.headers['cache-control'], 'no-store')
  const { rows, ring, next, incomplete, digests } = decodePage(page.body)
  t.deepEqual(
    [rows.length, ring, next.length, incomplete, digests],
    [30, '0123456789abcdef', 0, false, false],
  )
  const half = decodePage((await server.get(`${PAGE}?of=rows&from=0000&to=8000`)).body).rows
  t.deepEqual(
    half.map(({ rowKey }) => rowKey),
    rows.map(({ rowKey }) => rowKey).filter((rowKey) => rowKey[0]! < 0x80),
  )
  const digested = decodePage((await server.get(`${PAGE}?of=digests`)).body)
  t.true(digested.digests && digested.rows.every(({ object }) => object.length === 16))
  t.is(decodePage((await server.get(`${PAGE}?of=kept`)).body).rows.length, 0)

  const taken = await other.send('POST', TAKE, { body: encodeRows(rows) })
  t.deepEqual([taken.status, taken.json], [200, { written: 30, known: 0, held: 0, failed: 0 }])
  t.is((await other.get('/v1/kv/b/k7')).text, 'value 7')
  t.is((await other.get('/v1/kv/b/k3')).status, 404)
  t.deepEqual((await other.get(PAGE)).body, page.body)
})

test('the commands of 0.11.0 are refused once the cluster has used transactions', async (t) => {
  const server = await TestServer.during(t)
  const statuses = async (version: string) => {
    const headers = { 'User-Agent': `rotunda/${version}` }
    const posts = [TAKE, '/v1/cluster/overwrite?bucket=b'].map((path) =>
      server.send('POST', path, { headers, body: encodeRows([]) }),
    )
    return (await Promise.all([server.send('GET', PAGE, { headers }), ...posts])).map(({ status }) => status)
  }
  t.deepEqual(await statuses('0.11.0'), [200, 200, 200])
  server.database.usesTransactions = true
  t.deepEqual(await statuses('0.11.0'), [400, 400, 400])
  t.deepEqual(await statuses('0.12.0'), [200, 200, 200])
})

test('what a member remembered, and what is allowed, reach the node', async (t) => {
  const server = await TestServer.during(t)
  const body = encodeRows([])
  await server.send('POST', `${TAKE}?history=00112233aabbccdd&rounds=12&reaped=allow`, { body })
  await server.send('POST', TAKE, { body })
  t.like(server.database.restores[0]!, {
    mark: { history: '00112233aabbccdd', rounds: 12 },
    allowReaped: true,
    rows: [],
  })
  t.like(server.database.restores[1]!, { mark: undefined, allowReaped: false })
  t.deepEqual((await server.get('/v1/cluster')).json.reapHistory, {
    history: '00112233aabbccdd',
    rounds: 3,
    fromFoundation: true,
    run: 'run',
  })
})

test('requests name the member that is meant, and answers the one that gave them', async (t) => {
  const server = await TestServer.during(t)
  const [own, other] = [server.database.nodeId, 'ab'.repeat(16)]
  const given = async (method: 'GET' | 'POST', path: string) => {
    const { status, headers } = await server.send(method, path, method === 'POST' ? { body: '' } : {})
    return [status, headers['rotunda-member']]
  }
  const requests = [
    ['GET', PAGE],
    ['POST', TAKE],
    ['GET', '/v1/cluster'],
  ] as const
  for (const [method, path] of requests) {
    t.deepEqual(await given(method, path), [200, own], path)
    t.deepEqual(await given(method, `${path}?member=${own}`), [200, own], path)
    t.deepEqual(server.database.passedOn, [], path)
    t.deepEqual(await given(method, `${path}?timeout=700&member=${other}`), [200, other], path)
    t.like(server.database.passedOn.pop()!, { member: other }, path)
    for (const wrong of ['', 'n1', other.toUpperCase(), `${other}0`])
      t.is((await given(method, `${path}?member=${wrong}`))[0], 400, `${path} ${wrong}`)
  }
  t.is((await server.get(`/v1/cluster?member=${other}`)).json.self, other)
  const away = await server.get(`${PAGE}?member=${AWAY}`)
  t.deepEqual([away.status, away.json.error.code, away.headers['retry-after']], [503, 'NOT_PASSED_ON', '1'])
})

test('what is no batch of rows is refused as a whole, and changes nothing', async (t) => {
  const server = await TestServer.during(t)
  const [one, two] = inOrder(rowsByRange(60).flat()) as [CopiedRow, CopiedRow]
  const far = makeRowKey(Buffer.from('b'), Buffer.from('k'))
  far[0]! ^= 1
  const damaged = Buffer.from(two.object)
  damaged[3] = 0xff
  const bodies: Record<string, Uint8Array> = {
    'no rows': Buffer.from('no rows'),
    'cut short': encodeRows([one, two]).subarray(0, -1),
    'out of order': encodeRows([two, one]),
    'the hash of another key': encodeRows([{ ...one, rowKey: far }]),
    'a key that promises more than is there': encodeRows([{ ...one, rowKey: Uint8Array.of(0, 0, 9, 98) }]),
    'no key at all': encodeRows([{ ...one, rowKey: new Uint8Array(0) }]),
    'a damaged object': encodeRows([one, { ...two, object: damaged }]),
    'no object': encodeRows([{ ...one, object: new Uint8Array(0) }]),
  }
  for (const [what, body] of Object.entries(bodies)) {
    const answer = await server.send('POST', TAKE, { body })
    t.deepEqual([answer.status, answer.json.error.code], [400, 'BAD_PARAM'], what)
  }
  t.deepEqual(server.database.restores, [])
})

test('more than a request takes is refused by its head', async (t) => {
  const server = await TestServer.during(t)
  const headers = { 'content-length': String(limits.restoredBytes + 1), expect: '100-continue' }
  const answer = await server.send('POST', TAKE, { headers })
  t.deepEqual([answer.status, answer.json.error.code], [413, 'TOO_LARGE'])
})

test('unknown and senseless parameters are refused', async (t) => {
  const server = await TestServer.during(t)
  for (const query of ['of=all', 'from=0', 'from=zz', 'to=ABCD', `from=${'00'.repeat(1300)}`, 'x=1'])
    t.is((await server.get(`${PAGE}?${query}`)).status, 400, query.slice(0, 20))
  const half = ['history=00112233aabbccdd', 'rounds=1', 'history=1&rounds=1', 'reaped=yes']
  for (const query of half)
    t.is((await server.send('POST', `${TAKE}?${query}`, { body: '' })).status, 400, query)
  t.is((await server.send('POST', PAGE, { body: '' })).status, 405)
  t.is((await server.get(TAKE)).status, 405)
})

test('a write between the read and the write of an overwrite stays as a sibling', async (t) => {
  const server = await TestServer.during(t)
  const { database } = server
  await server.put('/v1/kv/b/k', 'good')
  const body = encodeRows(decodePage((await server.get(PAGE)).body).rows)
  await server.put('/v1/kv/b/k?replace=true', 'bad')
  const get = database.get.bind(database)
  database.get = (request, done) => {
    database.get = get
    t.like(request, { r: 'quorum', sloppy: false })
    get(request, (found) => void server.put('/v1/kv/b/k?replace=true', 'meanwhile').then(() => done(found)))
  }
  const answer = await server.send('POST', '/v1/cluster/overwrite?bucket=b', { body })
  t.deepEqual(answer.json, { effects: ['changed'] })
  const versions = (await server.get('/v1/kv/b/k')).json.versions as { value: string }[]
  t.deepEqual(versions.map(({ value }) => atob(value)).sort(), ['good', 'meanwhile'])
  for (const query of ['', 'bucket=', 'bucket=b&writtenAfter=soon', 'bucket=b&backup=x'])
    t.is((await server.send('POST', `/v1/cluster/overwrite?${query}`, { body })).status, 400, query)
})
