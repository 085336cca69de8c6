/** Reading, setting and validating bucket properties over HTTP. */
import test from 'ava'
import { TestServer } from '../../support/model/test-server.js'

let server: TestServer
test.before(async () => {
  server = await TestServer.start()
})
test.after.always(() => server.close())

const DEFAULTS = { r: 'quorum', w: 'quorum', sloppy: true, resolve: 'siblings', ttlSeconds: null }

test('a bucket has the defaults until something is set, and again when that is dropped', async (t) => {
  const before = await server.get('/v1/buckets/carts')
  t.is(before.status, 200)
  t.is(before.headers['content-type'], 'application/json')
  t.deepEqual(before.json, { bucket: 'carts', ...DEFAULTS })
  const put = await server.put('/v1/buckets/carts', '{"r":1,"w":"all","sloppy":false}')
  t.is(put.status, 200)
  t.deepEqual(put.json, { bucket: 'carts', ...DEFAULTS, r: 1, w: 'all', sloppy: false })
  t.deepEqual((await server.get('/v1/buckets/carts')).json, put.json)
  t.deepEqual((await server.get('/v1/buckets/cart')).json, { bucket: 'cart', ...DEFAULTS })
  const cache = { resolve: 'newest', ttlSeconds: 300 }
  let expected = put.json
  for (const change of [
    cache,
    { sloppy: true },
    {},
    { w: 2, r: null },
    { resolve: 'siblings' },
    { ttlSeconds: null },
  ]) {
    expected = { ...expected, ...change, ...('r' in change && { r: 'quorum' }) }
    t.deepEqual((await server.put('/v1/buckets/carts', JSON.stringify(change))).json, expected)
  }
  const dropped = await server.delete('/v1/buckets/carts')
  t.is(dropped.status, 204)
  t.is(dropped.text, '')
  t.deepEqual((await server.get('/v1/buckets/carts')).json, { bucket: 'carts', ...DEFAULTS })
  t.is((await server.delete('/v1/buckets/carts')).status, 204)
})

test('a w below a majority is answered with a warning that updates are not exact', async (t) => {
  for (const w of [1, 'one', 'local', 2, 'quorum', 'all']) {
    const { headers } = await server.put('/v1/buckets/warned', JSON.stringify({ w }))
    t.is(/not exact/.test(`${headers['rotunda-warning']}`), [1, 'one', 'local'].includes(w), `${w}`)
  }
})

test('any bucket has properties, and its name is decoded once', async (t) => {
  const put = await server.put('/v1/buckets/a%2Fb%2520%F0%9F%9B%92', '{"r":"one"}')
  t.is(put.json.bucket, 'a/b%20🛒')
  t.is((await server.get('/v1/buckets/a%2Fb%2520%F0%9F%9B%92')).json.r, 'one')
  t.is((await server.put('/v1/buckets/__proto__', '{"r":"one"}')).json.bucket, '__proto__')
  t.is((await server.get('/v1/buckets/constructor')).json.r, 'quorum')
})

for (const [body, about] of [
  ['', /JSON object/],
  ['[]', /JSON object/],
  ['null', /JSON object/],
  ['{"r":1', /JSON object/],
  ['{"r":0}', /r is one, quorum, all, local or a number/],
  ['{"r":16}', /r is one, quorum, all, local or a number/],
  ['{"w":1.5}', /w is one, quorum, all, local, zones or a number/],
  ['{"w":"most"}', /w is one, quorum, all, local, zones or a number/],
  ['{"r":4}', /at most 3/],
  ['{"sloppy":"no"}', /sloppy is true or false/],
  ['{"resolve":"lww"}', /"siblings" or "newest"/],
  ['{"ttlSeconds":0}', /from 0.001/],
  ['{"R":1}', /no property "R"/],
  ['{"__proto__":1}', /no property "__proto__"/],
] as const) {
  test(`refused, and nothing changed: ${body}`, async (t) => {
    await server.put('/v1/buckets/kept', '{"r":2}')
    const refused = await server.put('/v1/buckets/kept', body)
    t.is(refused.status, 400)
    t.is(refused.json.error.code, 'BAD_PARAM')
    t.regex(refused.json.error.message, about)
    t.is((await server.get('/v1/buckets/kept')).json.r, 2)
  })
}

test('paths around a bucket', async (t) => {
  t.is((await server.delete('/v1/buckets')).status, 405)
  t.is((await server.get('/v1/buckets/')).json.error.code, 'BAD_KEY')
  t.is((await server.get('/v1/buckets/%ff')).json.error.code, 'BAD_KEY')
  t.is((await server.get(`/v1/buckets/${'b'.repeat(255)}`)).status, 200)
  t.is((await server.get(`/v1/buckets/${'b'.repeat(256)}`)).json.error.code, 'BAD_KEY')
  t.is((await server.get('/v1/buckets/b/')).status, 404)
  t.is((await server.get('/v1/buckets/b/k')).status, 404)
  t.is((await server.get('/v1/buckets/b?x=1')).json.error.code, 'BAD_PARAM')
  t.is((await server.put('/v1/buckets/b', ' '.repeat(4097))).json.error.code, 'TOO_LARGE')
  const wrong = await server.send('POST', '/v1/buckets/b')
  t.is(wrong.status, 405)
  t.is(wrong.headers.allow, 'GET, HEAD, PUT, DELETE')
})
