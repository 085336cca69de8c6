/** The commands for indexes against played nodes. test/real/cluster/commands/index-commands.test.ts has real ones. */
import test from 'ava'
import { rotunda } from '../../support/processes/run.js'
import { isOneLine, json, node } from './answering-server.js'

test('a query is refused without its quotes or its index', async (t) => {
  const { url, asked } = await node({ status: 500 })
  const list = (flags: string) => rotunda(['list', 'b', '--url', url, ...flags.split(' ')])
  isOneLine(t, await list('--index f --equals paid'), 2, /write --equals '"paid"'/)
  isOneLine(t, await list('--from 1'), 2, /--from needs --index/)
  t.is(asked.length, 0)
})

test('index create --wait outlasts a build, a failed request and a node that has not heard of it', async (t) => {
  const listed = (...indexes: object[]) => ({ status: 200, headers: json, body: JSON.stringify({ indexes }) })
  const building = [{ member: 'n2', done: 0.5, secondsLeft: 30, problem: null }]
  const unready = listed({ field: 'f', ready: false, queriesWork: true, building })
  const created = { status: 204, headers: { 'Rotunda-Api': '1' } }
  const replies = [unready, created, listed(), { status: 502 }, unready, listed({ field: 'f', ready: true })]
  const { url } = await node(() => replies.shift()!)
  const said = async (...words: string[]) => `${(await rotunda(['index', ...words, '--url', url])).stdout}`
  t.regex(await said('list', 'b'), /f +50 % done, about 30 s left; building on n2; queries work/)
  t.is(await said('create', 'b', 'f', '--wait'), 'The index on f of b is ready.\n')
  t.is(replies.length, 0)
})
