/** `rotunda list`, and the keys that it shows given to the other commands. */
import test from 'ava'
import { rotunda } from '../../support/processes/run.js'
import { errorBody, isOneLine, json, node, ofNode } from './answering-server.js'

test('list pages through everything, asks again where a page is refused, and spells what is no text', async (t) => {
  const pages = [
    { keys: ['a', 'b c', 'line\nbreak'], cursor: 'one' },
    { keys: [], cursor: 'two' },
    { keys: ['--key64 _w', { key64: '_w' }, { key64: '--8' }], cursor: null },
  ]
  let refusals = 0
  const { url, asked } = await node((path) => {
    const cursor = new URL(path, 'http://h').searchParams.get('cursor')
    if (cursor === 'two' && refusals++ === 0)
      return { status: 503, headers: json, body: errorBody('OVERLOADED') }
    const page = pages[cursor === null ? 0 : cursor === 'one' ? 1 : 2]
    return { status: 200, headers: json, body: JSON.stringify(page) }
  })
  const text = await rotunda(['list', 'b/ü', '--prefix', 'ä', '--url', url])
  t.is(
    text.stdout.toString(),
    'a\nb c\n--key64 bGluZQpicmVhaw\n--key64 LS1rZXk2NCBfdw\n--key64 _w\n--key64 -- --8\n',
  )
  t.deepEqual([text.code, text.stderr], [0, ''])
  const first = '/v1/kv64/Yi_DvA?prefix=w6Q'
  t.deepEqual(
    asked.map((one) => one.url),
    [`${first}&limit=1000`, ...['one', 'two', 'two'].map((cursor) => `${first}&cursor=${cursor}&limit=1000`)],
  )
  const asJson = await rotunda(['list', 'b', '--json', '--url', url])
  t.deepEqual(JSON.parse(asJson.stdout.toString()), { keys: pages.flatMap(({ keys }) => keys) })
  const bytes = await rotunda(['list', 'b', '--key64', '--prefix', '_w', '--url', url])
  t.is(bytes.stdout.toString(), 'YQ\nYiBj\nbGluZQpicmVhaw\nLS1rZXk2NCBfdw\n_w\n--8\n')
  t.is(asked.at(-1)!.url, '/v1/kv64/Yg?prefix=_w&cursor=two&limit=1000')
})

test('list gives no more keys than asked for, and none of an empty bucket', async (t) => {
  const keys = Array.from({ length: 1_000 }, (_, index) => `k${index}`)
  const { url, asked } = await node((path) => {
    const { searchParams } = new URL(path, 'http://h')
    const body = { keys: keys.slice(0, Number(searchParams.get('limit'))), cursor: 'more' }
    return { status: 200, headers: json, body: JSON.stringify(body) }
  })
  const listed = await rotunda(['list', 'b', '--limit', '1002', '--url', url])
  t.is(listed.stdout.toString().split('\n').length, 1_003)
  t.deepEqual(
    asked.map((one) => new URL(one.url, url).searchParams.get('limit')),
    ['1000', '2'],
  )
  const empty = await node({ status: 200, headers: json, body: '{"keys":[],"cursor":null}' })
  t.is((await rotunda(['list', 'b', '--url', empty.url])).stdout.toString(), '')
  const asJson = await rotunda(['list', 'b', '--json', '--url', empty.url])
  t.deepEqual(JSON.parse(asJson.stdout.toString()), { keys: [] })
})

test('a key that is no text is reached as list shows it', async (t) => {
  const { url, asked } = await node({ status: 204, headers: ofNode })
  t.is((await rotunda(['put', 'b', '--key64', '_w', 'v', '--url', url])).code, 0)
  t.is((await rotunda(['delete', '--url', url, 'b', '--key64', '--', '--8'])).code, 0)
  t.deepEqual(
    asked.map((one) => one.url),
    [
      '/v1/atomic64/Yg/_w?timeout=2000',
      '/v1/kv64/Yg/_w?replace=true',
      '/v1/atomic64/Yg/--8?timeout=2000',
      '/v1/kv64/Yg/--8',
    ],
  )
  isOneLine(
    t,
    await rotunda(['get', 'b', 'a b', '--key64', '--url', url]),
    2,
    /KEY is base64url .*, not "a b"/,
  )
})
