/** `version`, `context` and `operation`: a write honours them or refuses them, and a named write counts once. */
import test from 'ava'
import { Client } from '../../../src/client/client.js'
import { COMBINED, UnsettledChanges } from '../../../src/client/documents/unsettled-changes.js'
import type { Database } from '../../../src/client/node.js'
import { nodePlatform } from '../../../src/client/node-platform.js'
import type { Fields } from '../../../src/client/transport/target.js'
import { LocalTargets } from '../../../src/embedded/local-targets.js'
import { fetchWrite } from '../../support/processes/http.js'
import { rejection } from './client-world.js'
import { db, newBucket, node, overHttp } from './expiry-world.js'

const ADD_TEN = { increment: { credits: 10 } }

/** Every write, and the conditions that it takes. */
function writesOf(client: Database, name: string) {
  const atomic = client.atomic(name)
  const plain = [client.bucket<object>(name), client.documents<object>(name)].flatMap((bucket) => [
    ['operation', (options: never) => bucket.set('k', {}, options)],
    ['context operation', (options: object) => bucket.put('k', {}, { context: null, ...options })],
    ['context operation', (options: never) => bucket.delete('k', options)],
    ['operation', (options: never) => bucket.update('k', () => ({}), options)],
    ['', (options: object) => bucket.touch('k', { ttlMs: 1_000, ...options })],
    ['', (options: never) => bucket.setMany([['k', {}]], options)],
    ['', (options: never) => bucket.deleteMany(['k'], options)],
    ['', (options: never) => bucket.clear(options)],
  ])
  return [
    ...plain,
    ['operation', (options: never) => client.documents(name).change('k', {}, options)],
    ['', (options: never) => atomic.create('k', 1, options)],
    ['version', (options: object) => atomic.replace('k', 1, { version: 1, ...options })],
    ['version', (options: never) => atomic.delete('k', options)],
    ['', (options: never) => atomic.set('k', 1, options)],
    ['operation', (options: never) => atomic.update('k', () => 1, options)],
    ['', (options: never) => atomic.take('k', options)],
    ['', (options: never) => atomic.increment('k', 1, options)],
    ['', (options: never) => atomic.lock('k', options)],
    ['', (options: never) => atomic.tryLock('k', options)],
  ] as [string, (options: object) => Promise<unknown>][]
}

test('a write refuses each condition that it does not honour, and sends nothing', async (t) => {
  const client = new Client(nodePlatform, new LocalTargets(() => t.fail('it was sent')), {})
  const given = { version: 1, context: 'abc', operation: 'event-1', ifMatch: 1, idempotencyKey: 'event-1' }
  for (const [honoured, write] of writesOf(client, 'b')) {
    for (const [name, value] of Object.entries(given))
      if (!honoured.includes(name))
        await t.throwsAsync(write({ [name]: value }), { instanceOf: TypeError }, `${write} with ${name}`)
    for (const operation of ['', 'two words', 'x'.repeat(65), 7, null])
      await t.throwsAsync(write({ operation }), { instanceOf: TypeError })
  }
})

test('a list, a pattern or a range in place of a prefix or a pair is refused', async (t) => {
  const client = new Client(nodePlatform, new LocalTargets(() => t.fail('it was sent')), {})
  for (const bucket of [client.bucket('b'), client.documents('b'), client.atomic('b')])
    for (const keys of [[], new Set(['a']), /a/, { start: 'a' }])
      await t.throwsAsync(async () => bucket.clear(keys as never), { instanceOf: TypeError })
  await t.throwsAsync(client.bucket('b').setMany([['k', 1, { ttlMs: 5 }] as never]), { message: /pairs/ })
})

test('HTTP and WebSocket refuse a clear with an empty prefix', async (t) => {
  const name = await newBucket()
  const bucket = overHttp.bucket(name)
  await bucket.set('k', 1)
  for (const query of ['prefix=', 'prefix', 'prefix=&cursor=']) {
    const answer = await fetchWrite(`${node.url}/v1/buckets/${name}/clear?${query}`, { method: 'POST' })
    t.regex(`${answer.status} ${await answer.text()}`, /^400 .*leave it out/)
  }
  const sent = db.call({ op: 'clear', bucket: name, prefix: '' }, true, db.deadline({}))
  t.regex((await rejection(sent)).message, /leave it out/)
  t.is(await bucket.clear(), 1)
})

test('r and w of a bucket object apply to its calls that name none', async (t) => {
  const { line, client } = unreliable()
  const bucket = client.documents(await newBucket(), { r: 'all', w: 'all' })
  await bucket.put('k', {}, { context: null })
  await bucket.set('k', {})
  await bucket.change('k', ADD_TEN)
  await bucket.update('k', () => ({}))
  await Promise.all([bucket.get('k'), bucket.getMany(['k']), bucket.page(), bucket.touch('k', { ttlMs: 1 })])
  await bucket.delete('k')
  await bucket.clear()
  await bucket.get('k', { r: 'one' })
  t.deepEqual(
    line.sent.map(({ r, w }) => r ?? w),
    [...new Array(11).fill('all'), 'one'],
  )
})

test('HTTP and WebSocket refuse what a write would ignore', async (t) => {
  const name = await newBucket()
  const { context } = await db.bucket(name).set('k', { credits: 0 })
  const requests = [
    ['PATCH', `kv/${name}/k`, 'Rotunda-Context', context],
    ['PATCH', `kv/${name}/k`, 'Idempotency-Key', 'a'],
    ['PUT', `kv/${name}/k`, 'X-TTL', '5'],
    ['DELETE', `kv/${name}/k`, 'X-Rotunda-Context', context],
    ['PUT', `atomic/${name}/k?unconditional=true`, 'Rotunda-Version', '5'],
    ['POST', `atomic/${name}/k?increment=1`, 'Idempotency-Key', 'a'],
    ['POST', `buckets/${name}/clear`, 'If-Match', '"5"'],
  ] as const
  for (const [method, path, header, value] of requests) {
    const body = /PUT|PATCH/.test(method) ? JSON.stringify(ADD_TEN) : null
    const headers = { [header]: value, 'Content-Type': 'application/json' }
    const answer = await fetchWrite(`${node.url}/v1/${path}`, { method, headers, body })
    t.regex(`${answer.status} ${await answer.text()}`, new RegExp(`^400 .*The header ${header} `))
  }
  for (const fields of [
    { op: 'change', key: 'k', context },
    { op: 'delete', key: 'k', version: 5 },
    { op: 'clear', key: 'other' },
  ])
    t.regex(
      (await rejection(db.call({ bucket: name, ...fields }, true, db.deadline({})))).message,
      /^Unknown field/,
    )
  t.deepEqual([(await db.bucket(name).get('k')).value, await db.atomic(name).count()], [{ credits: 0 }, 0])
})

for (const kind of ['bucket', 'atomic'] as const)
  test(`getMany of ${kind} passes an unreadable value to onError, and keeps the order`, async (t) => {
    const name = await newBucket()
    const [bucket, texts] = [db[kind](name), db[kind](name, { codec: 'text' })]
    await Promise.all([texts.set('bad', '{'), texts.set('good', '1')])
    t.like(await rejection(bucket.getMany(['bad', 'good'])), { code: 'CODEC' })
    const told: unknown[] = []
    const onError = (key: unknown) => told.push(key)
    const reads = await bucket.getMany(['bad', 'none', 'good'], { onError })
    t.deepEqual(
      reads.map(({ value, error }) => value ?? error?.name),
      ['CodecError', undefined, 1],
    )
    t.like(await rejection(bucket.getMany([''], { onError })), { code: 'BAD_KEY' })
    t.deepEqual(told, ['bad'])
  })

test('clear of atomic keys deletes those of the prefix, binary ones too, and no plain key', async (t) => {
  const name = await newBucket()
  const atomic = overHttp.atomic(name)
  await db.bucket(name).set('a1', 1)
  for (const key of ['a1', 'a2', Uint8Array.of(97, 255), 'b']) await atomic.set(key, 1)
  t.is(await atomic.clear({ prefix: 'a' }), 3)
  t.deepEqual([await atomic.count(), await db.bucket(name).count()], [1, 1])
})

test('the result of a read can be passed on as the options of the write that takes its condition', async (t) => {
  const name = await newBucket()
  const [plain, atomic] = [db.bucket(name), db.atomic(name)]
  await Promise.all([plain.set('k', 1, { ttlMs: 60_000 }), atomic.set('k', 1, { ttlMs: 60_000 })])
  await plain.put('k', 2, await plain.get('k'))
  await plain.put('k', 3, await plain.versions('k'))
  await plain.put('k', 4, { context: null })
  await plain.put('k', 3, (await rejection(plain.get('k'))) as never)
  t.is((await plain.get('k')).value, 3)
  t.true((await atomic.replace('k', 2, (await atomic.get('k')) as never)).written)
})

for (const [way, client] of Object.entries({ websocket: db, http: overHttp, embedded: node })) {
  test(`${way}: changes with one operation count once, in turn or at once, beside others`, async (t) => {
    const accounts = client.documents(await newBucket())
    const deliver = (operation?: string) => accounts.change('alice', ADD_TEN, { operation })
    await Promise.all([undefined, 'a', 'a', undefined, undefined, 'b', 'a', 'b'].map(deliver))
    await deliver('a')
    t.deepEqual((await accounts.get('alice')).value, { credits: 50 })
  })

  for (const kind of ['bucket', 'documents'] as const)
    test(`${way}: a repeated set, put or delete of a ${kind} leaves a later value`, async (t) => {
      const name = await newBucket()
      const bucket = kind === 'bucket' ? client.bucket<object>(name) : client.documents<object>(name)
      const writes = {
        set: () => bucket.set('set', { old: 1 }, { operation: 'event-1' }),
        put: () => bucket.put('put', { old: 1 }, { operation: 'event-1', context: null }),
        delete: () => bucket.delete('delete', { operation: 'event-1' }),
      }
      await bucket.set('delete', { old: 1 })
      const left: Record<string, unknown> = {}
      for (const [key, write] of Object.entries(writes)) {
        await Promise.all([write(), bucket.set(key, { later: 1 })])
        await write()
        left[key] = (await bucket.versions(key)).versions.map(({ value }) => value)
      }
      t.deepEqual(left, { set: [{ later: 1 }], put: [{ later: 1 }], delete: [{ later: 1 }] })
    })
}

/** A client whose writes fail without a known outcome while `fault` is set. */
function unreliable() {
  const line = { fault: undefined as 'request' | 'answer' | undefined, sent: [] as Fields[] }
  const targets = new LocalTargets(async (fields, answer) => {
    const fault = /get/.test(`${fields.op}`) ? undefined : line.fault
    line.sent.push(fields)
    const reply =
      fault === 'request' ? undefined : await db.call(fields, fields.op !== 'get', db.deadline({}))
    answer(fault ? { status: 'error', code: 'INTERNAL', message: 'lost', written: 'maybe' } : reply!)
  })
  return { line, client: new Client(nodePlatform, targets, { timeoutMs: 60_000 }) }
}

test('the error of a write that may have happened has the name that was sent, if a repeat is safe', async (t) => {
  const { line, client } = unreliable()
  line.fault = 'answer'
  for (const [honoured, write] of writesOf(client, await newBucket())) {
    if (/lock|take|clear/i.test(`${write}`)) continue
    const error = await rejection(write({}))
    t.true(error.isIndeterminate, `${write}`)
    // The client keeps the write of an update, under a name of its own.
    if (/\.update\(/.test(`${write}`)) {
      t.regex(error.operation!, /~combined$/)
      continue
    }
    t.is(
      error.operation as unknown,
      honoured.includes('operation') ? line.sent.at(-1)!.operation : undefined,
      `${write}`,
    )
  }
})

for (const fault of ['request', 'answer'] as const)
  test(`changes that were combined each count once when they are repeated after a lost ${fault}`, async (t) => {
    const { line, client } = unreliable()
    const name = await newBucket()
    const accounts = client.documents(name)
    const changes = [1, 10, 100, 1_000].map((credits) => ({ increment: { credits } }))
    line.fault = fault
    const errors = await Promise.all(changes.map((change) => rejection(accounts.change('k', change))))
    t.is(line.sent.length, 2)
    line.fault = undefined
    // Another client cannot know what else the name stands for.
    await t.throwsAsync(db.documents(name).change('k', changes[1]!, { operation: errors[1]!.operation }), {
      code: 'REPEAT_TOO_LATE',
    })
    for (const [at, { operation }] of errors.entries())
      await accounts.change('k', changes[at]!, { operation })
    t.true(line.sent.slice(2).every(({ age }) => Number.isInteger(age)))
    t.deepEqual((await accounts.get('k')).value, { credits: 1_111 })
  })

test('a client forgets the oldest of its unsettled changes', (t) => {
  const unsettled = new UnsettledChanges()
  const change = { sinceMs: 0, combined: 'x'.repeat(256 * 1024) }
  for (let at = 0; at < 40; at++) unsettled.add('k', `${at}${COMBINED}`, change)
  t.throws(() => unsettled.find('k', `0${COMBINED}`), { code: 'REPEAT_TOO_LATE' })
  t.is(unsettled.find('k', `39${COMBINED}`), change)
})
