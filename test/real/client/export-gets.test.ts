/** An export that has to get each value singly, as a real process, over the database in memory. */
import test from 'ava'
import { TestServer } from '../../support/model/test-server.js'
import { rotunda } from '../../support/processes/run.js'
import { urlOf } from './client-world.js'

test('a listed key is reported if fallbacks miss it, but not if it was deleted', async (t) => {
  const server = await TestServer.during(t)
  for (const key of ['away', 'deleted', 'there']) await server.put(`/v1/kv/b/${key}`, key)
  const { database } = server
  const [list, get] = [database.list.bind(database), database.get.bind(database)]
  database.list = (request, done) =>
    request.values ? done({ status: 'error', code: 'TOO_LARGE' }) : list(request, done)
  database.get = (request, done) => {
    const key = Buffer.from(request.key).toString()
    const miss = { status: 'ok', object: undefined, fastest: database.nodeId } as const
    if (key === 'there') get(request, done)
    else done(key === 'away' ? { ...miss, sloppy: true } : miss)
  }
  const { code, stdout, stderr } = await rotunda(['export', 'b', '-', '--url', urlOf(server)])
  t.like(JSON.parse(stdout.toString()), { key: 'there' })
  t.regex(stderr, /away: it was listed, but too few of its owners answered/)
  t.notRegex(stderr, /deleted/)
  t.is(code, 1)
})

test("gets use the listing's r: a quorum if the bucket's r is lower, and otherwise the bucket's", async (t) => {
  const server = await TestServer.during(t)
  const { database } = server
  await server.put('/v1/kv/b/k', 'v')
  const [list, get] = [database.list.bind(database), database.get.bind(database)]
  const bucket = database.bucket.bind(database)
  database.list = (request, done) =>
    request.values ? done({ status: 'error', code: 'TOO_LARGE' }) : list(request, done)
  for (const [n, ofBucket, expected] of [
    [3, 'one', 'quorum'],
    [3, 1, 'quorum'],
    [5, 2, 'quorum'],
    [3, 'quorum', 'quorum'],
    [3, 3, 3],
    [5, 4, 4],
    [3, 'all', 'all'],
    [3, 'local', 'local'],
  ] as const) {
    const used: unknown[] = []
    database.n = n
    database.bucket = (name) => ({ ...bucket(name)!, r: ofBucket })
    database.get = (request, done) => {
      used.push(request.r ?? ofBucket)
      get(request, done)
    }
    t.like(await rotunda(['export', 'b', '-', '--url', urlOf(server)]), { code: 0 })
    t.deepEqual(used, [expected], `r: ${ofBucket} of ${n}`)
  }
})
