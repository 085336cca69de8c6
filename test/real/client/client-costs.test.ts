/** The requests and bytes of each call, without a schema with one that only validates, and with one that has a date. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { mock } from 'node:test'
import test from 'ava'
import { z } from 'zod'
import { connect } from '../../../src/client/node.js'
import type { Any } from '../../generated/client-model/dice.js'
import { ROOT } from '../../house/repository.js'
import { all } from '../manual/recipes.js'
import { newBucket, node } from './expiry-world.js'

const schema = z.object({
  at: z.iso.datetime(),
  n: z.number(),
  tags: z.array(z.string()),
  rows: z.array(z.object({ id: z.number() })),
})
const withDate = schema.extend({ at: z.coerce.date() })
/** 1,000 bytes of JSON. */
const VALUE = { at: '2030-01-02T00:00:00.000Z', n: 1, rows: [{ id: 1 }], tags: ['a', 'x'.repeat(927)] }
const edit = (old: object) => ({ ...old, n: 2 })
const change = (operators: object, options?: object) => (bucket: Any) =>
  bucket.change('k', operators, options)
const inTransaction = (work: (tx: Any, bucket: Any) => unknown) => (bucket: Any, _: Any, client: Any) =>
  client.transaction((tx: Any) => work(tx, bucket))

async function untilReady(watch: AsyncIterable<{ type: string }>): Promise<void> {
  for await (const { type } of watch) if (type === 'ready') return
}

/** With a schema, a query samples both ends of its index and the keys that lack the field, once a minute. */
const PROBES = 'list 0/1000, list 0/1000, list 0/0'
const CHECKED = `${PROBES}, list 0/1000`

/** Each request has its op, and the bytes of values that it sends and gets. The second list is with the schema, if it is another. */
const COSTS: [
  kinds: string,
  call: string,
  (bucket: Any, read: Any, client: Any) => unknown,
  string,
  string?,
][] = [
  ['bucket documents atomic', 'get', (it) => it.get('k'), 'get 0/1000'],
  ['bucket documents atomic', 'getMany', (it) => it.getMany(['k', 'x']), 'get 0/1000, get 0/0'],
  ['bucket documents', 'versions', (it) => it.versions('k'), 'get 0/1000'],
  ['bucket documents atomic', 'keys', (it) => all(it.keys()), 'list 0/0'],
  ['bucket documents atomic', 'count', (it) => it.count(), 'list 0/0'],
  ['bucket documents atomic', 'entries', (it) => all(it.entries()), 'list 0/1000'],
  ['bucket documents atomic', 'page', (it) => it.page(), 'list 0/1000'],
  ['bucket documents atomic', 'watch', (it) => untilReady(it.watch({ key: 'k' })), 'watch, event 1000'],
  ['bucket documents atomic', 'mirror', async (it) => (await it.mirror()).close(), 'watch, event 1000'],
  [
    'bucket documents atomic',
    'index.mirror',
    async (it) => (await it.index('n').mirror({ equals: 1 })).close(),
    'watch, event 1000',
    `watch, ${PROBES}, event 1000`,
  ],
  [
    'bucket documents atomic',
    'index.create',
    (it) => it.index('n').create(),
    'index.create 0/0, index.list 0/0',
  ],
  [
    'bucket documents atomic',
    'index.keys',
    (it) => all(it.index('n').keys({ equals: 1 })),
    'list 0/0',
    CHECKED,
  ],
  ['bucket documents atomic', 'index.count', (it) => it.index('n').count({ equals: 1 }), 'list 0/0', CHECKED],
  [
    'bucket documents atomic',
    'index.entries',
    (it) => all(it.index('n').entries({ equals: 1 })),
    'list 0/1000',
    CHECKED,
  ],
  [
    'bucket documents atomic',
    'index.page',
    (it) =>
      it
        .index('n')
        .page({ equals: 1 })
        .then(() => it.index('n').page()),
    'list 0/1000, list 0/1000',
    `${CHECKED}, list 0/1000`,
  ],
  ['bucket documents atomic', 'index.drop', (it) => it.index('n').drop(), 'index.drop 0/0'],
  // It needs a schema, and reads each key.
  ['bucket documents atomic', 'migrate', (it) => it.migrate().catch(() => {}), '', 'list 0/0, get 0/1000'],
  ['db', 'bucket', (_, __, client) => client.bucket('b', { schema }), ''],
  ['db', 'documents', (_, __, client) => client.documents('b', { schema }), ''],
  ['db', 'atomic', (_, __, client) => client.atomic('b', { schema }), ''],
  ['db', 'buckets', (_, __, client) => client.buckets().next(), 'buckets 0/0'],
  ['db', 'reauthenticate', (_, __, client) => client.reauthenticate(), ''],
  // This node has no tokens, and refuses the request.
  [
    'db',
    'narrowToken',
    (_, __, client) => client.narrowToken({ allow: [{ bucket: 'b' }] }).catch(() => {}),
    'narrow',
  ],
  ['bucket documents', 'put', (it, { context }) => it.put('k', VALUE, { context }), 'put 1000/0'],
  ['bucket documents', 'touch', (it) => it.touch('k', { ttlMs: 1e6 }), 'touch 0/0'],
  ['bucket documents', 'delete', (it) => it.delete('k'), 'delete 0/0'],
  ['bucket documents', 'deleteMany', (it) => it.deleteMany(['k']), 'delete 0/0'],
  ['bucket documents', 'clear', (it) => it.clear(), 'clear 0/0, clear 0/0'],
  ['bucket', 'set', (it) => it.set('k', VALUE), 'put 1000/0'],
  ['bucket', 'setMany', (it) => it.setMany([['k', VALUE]]), 'put 1000/0'],
  ['bucket', 'update', (it) => it.update('k', edit), 'get 0/1000, put 1000/0'],
  ['documents', 'set', (it) => it.set('k', VALUE), 'change 1015/0'],
  ['documents', 'setMany', (it) => it.setMany([['k', VALUE]]), 'change 1015/0'],
  ['documents', 'update', (it) => it.update('k', edit), 'get 0/1000, change 84/0'],
  ['documents', 'change set', change({ set: { n: 2 } }), 'change 15/0', 'get 0/1000, change 84/0'],
  ['documents', 'change replace', change({ replace: { n: 2 } }), 'change 19/0', 'get 0/1000, change 84/0'],
  [
    'documents',
    'change increment',
    change({ increment: { n: 2 } }),
    'change 21/0',
    'get 0/1000, change 94/0',
  ],
  [
    'documents',
    'change return',
    change({ set: { n: 2 } }, { return: true }),
    'change 15/1000',
    'get 0/1000, change 84/1000',
  ],
  [
    'documents',
    'change add text',
    change({ add: { tags: ['b'] } }),
    'change 22/0',
    'get 0/1000, change 102/0',
  ],
  [
    'documents',
    'change add objects in turn',
    async (it) => {
      for (const id of [4, 2, 3]) await it.change('k', { add: { rows: [{ id }] } })
    },
    'change 27/0, change 27/0, change 27/0',
    'get 0/1000, change 117/0, get 0/1009, change 117/0, get 0/1018, change 117/0',
  ],
  [
    'documents',
    'change remove',
    change({ remove: { tags: ['a'] } }),
    'change 25/0',
    'get 0/1000, change 1954/0',
  ],
  [
    'documents',
    'change remove w=1',
    change({ remove: { tags: ['a'] } }, { w: 1 }),
    'change 25/0',
    'get r=1 0/1000, change 1954/0',
  ],
  ['atomic', 'create', (it) => it.create('x', VALUE), 'create 1000/0'],
  ['atomic', 'replace', (it, { version }) => it.replace('k', VALUE, { version }), 'replace 1000/0'],
  ['atomic', 'set', (it) => it.set('k', VALUE), 'get 0/1000, replace 1000/0'],
  ['atomic', 'update', (it) => it.update('k', edit), 'get 0/1000, replace 1000/0'],
  ['atomic', 'delete', (it) => it.delete('k'), 'get 0/1000, delete 0/0'],
  ['atomic', 'take', (it) => it.take('k'), 'get 0/1000, delete 0/0'],
  ['atomic', 'clear', (it) => it.clear(), 'list 0/0, get 0/1000, delete 0/0'],
  ['db', 'transaction', (_, __, client) => client.transaction(() => {}), ''],
  ['atomic', 'tx.get', inTransaction((tx, it) => tx.get(it, 'k')), 'get 0/1000'],
  ['atomic', 'tx.getMany', inTransaction((tx, it) => tx.getMany(it, ['k', 'x'])), 'transaction 0/1000'],
  ['atomic', 'tx.set', inTransaction((tx, it) => tx.set(it, 'k', VALUE)), 'transaction 1000/0'],
  ['atomic', 'tx.delete', inTransaction((tx, it) => tx.delete(it, 'k')), 'transaction 0/0'],
  // These schemas refuse a number.
  ['atomic', 'increment', (it) => it.increment('x').catch(() => {}), 'increment 0/0', 'get 0/0'],
  ['atomic', 'holder', (it) => it.holder('x'), 'get 0/0'],
  ['atomic', 'lock', async (it) => (await it.lock('x')).release(), 'lock.acquire 0/0, lock.release 0/0'],
  [
    'atomic',
    'tryLock',
    async (it) => (await it.tryLock('x')).release(),
    'lock.acquire 0/0, lock.release 0/0',
  ],
]

/** The length of an update's clocks depends on earlier writes, so they do not count. */
function valueBytes(part: unknown, name = ''): number {
  if (part instanceof Uint8Array)
    return name === 'value' ? `${Buffer.from(part)}`.replace(/,"(seen|context)":"[^"]*"/g, '').length : 0
  if (typeof part !== 'object' || !part) return 0
  return Object.entries(part).reduce((sum, [inner, one]) => sum + valueBytes(one, inner), 0)
}

test('each call makes the requests of the table, with and without a schema', async (t) => {
  const client = await connect(node.url, { timeoutMs: 60_000 })
  t.teardown(() => client.close())
  const [call, requests] = [client.call.bind(client), [] as string[]]
  client.call = async (fields, ...rest) => {
    const at = requests.push(`${fields.op}${fields.r ? ` r=${fields.r}` : ''}`.replace('atomic.', '')) - 1
    const reply = await call(fields, ...rest)
    requests[at] += ` ${valueBytes(fields)}/${valueBytes(reply)}`
    return reply
  }
  const watch = client.watch.bind(client)
  client.watch = (fields, options, changeOf) => {
    requests.push('watch')
    return watch(fields, options, (...given) => {
      requests.push(`event ${valueBytes(given)}`)
      return changeOf(...given)
    })
  }
  const wrong: string[] = []
  const indexed = await newBucket()
  for (const [kinds, title, run, plain, checked = plain] of COSTS)
    for (const kind of kinds.replace('db', 'bucket').split(' ') as 'bucket'[])
      for (const [column, options, wanted] of [
        ['without a schema', {}, plain],
        ['with a schema', { schema }, checked],
        ['with a date', { schema: withDate }, checked],
      ] as const) {
        const isOfIndex = title.startsWith('index')
        const bucket: Any = client[kind](isOfIndex ? indexed : await newBucket(), options as Any)
        if (isOfIndex && title !== 'index.drop') await bucket.index('n').create()
        await bucket.set('k', VALUE)
        const read = await bucket.get('k')
        requests.length = 0
        await run(bucket, read, client)
        if (requests.join(', ') !== wanted) wrong.push(`${kind}.${title} ${column}: ${requests.join(', ')}`)
      }
  requests.length = 0
  await client.close()
  t.deepEqual([wrong, requests], [[], []])
})

test('the table has each method of the reference', (t) => {
  const reference = readFileSync(join(ROOT, 'docs/reference/client.md'), 'utf8')
  const methods = Array.from(reference.matchAll(/^\| `(\w+\.\w+)\(/gm), ([, name]) => name!)
  const listed = COSTS.flatMap(([kinds, call]) => [
    call,
    ...kinds.split(' ').map((kind) => `${kind}.${call.split(/\W/)[0]}`),
  ])
  t.deepEqual(
    methods.filter((name) => !listed.includes(name)),
    ['db.close'],
  )
})

test("a change reads by the client's quorums too", async (t) => {
  const client = await connect(node.url, { timeoutMs: 60_000, w: 1 })
  t.teardown(() => client.close())
  const bucket = client.documents(await newBucket(), { schema })
  await bucket.set('k', VALUE)
  const call = mock.method(client, 'call')
  await bucket.change('k', { remove: { tags: ['a'] } })
  t.like(
    call.mock.calls.map((one) => one.arguments[0]),
    [{ op: 'get', r: 1 }, { op: 'change' }],
  )
})
