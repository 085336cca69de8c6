/** `version`, `context` and `operation`: a write honours them or refuses them, and a named write counts once. */
import test from 'ava'
import { Client } from '../../src/client/client.js'
import { COMBINED, UnsettledChanges } from '../../src/client/documents/unsettled-changes.js'
import type { Database } from '../../src/client/node.js'
import { nodePlatform } from '../../src/client/node-platform.js'
import type { Fields } from '../../src/client/transport/target.js'
import { LocalTargets } from '../../src/embedded/local-targets.js'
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
    ['', (options: never) => bucket.update('k', () => ({}), options)],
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
    ['', (options: never) => atomic.update('k', () => 1, options)],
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

test('the result of a read can be passed on as the options of the write that takes its condition', async (t) => {
  const name = await newBucket()
  const [plain, atomic] = [db.bucket(name), db.atomic(name)]
  await Promise.all([plain.set('k', 1, { ttlMs: 60_000 }), atomic.set('k', 1, { ttlMs: 60_000 })])
  await plain.put('k', 2, await plain.get('k'))
  await plain.put('k', 3, await plain.versions('k'))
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
