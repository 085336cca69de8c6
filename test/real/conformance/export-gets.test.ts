/** An export that has to get each value singly, as a real process, over the database in memory. */
import test from 'ava'
import { TestServer } from '../../support/model/test-server.js'
import { rotunda } from '../../support/processes/run.js'
import { urlOf } from './client-world.js'

test('a listed key is read from a quorum, and reported if fallbacks miss it, but not if it was deleted', async (t) => {
  const server = await TestServer.during(t)
  for (const key of ['away', 'deleted', 'there']) await server.put(`/v1/kv/b/${key}`, key)
  const { database } = server
  const [list, get] = [database.list.bind(database), database.get.bind(database)]
  database.list = (request, done) =>
    request.values ? done({ status: 'error', code: 'TOO_LARGE' }) : list(request, done)
  database.get = (request, done) => {
    const key = Buffer.from(request.key).toString()
    const miss = { status: 'ok', object: undefined, fastest: database.nodeId } as const
    if (key === 'there' && request.r === 'quorum') get(request, done)
    else done(key === 'away' ? { ...miss, sloppy: true } : miss)
  }
  const { code, stdout, stderr } = await rotunda(['export', 'b', '-', '--url', urlOf(server)])
  t.like(JSON.parse(stdout.toString()), { key: 'there' })
  t.regex(stderr, /away: it was listed, but too few of its owners answered/)
  t.notRegex(stderr, /deleted/)
  t.is(code, 1)
})
