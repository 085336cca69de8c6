/** The program's functions and traces stay in the async context of their own call, over each transport. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { subscribe, tracingChannel, unsubscribe } from 'node:diagnostics_channel'
import test from 'ava'
import { Client } from '../../../src/client/client.js'
import { CODECS } from '../../../src/client/codecs.js'
import { type Codec, open, type Schema, type TracedCall } from '../../../src/client/node.js'
import { nodePlatform } from '../../../src/client/node-platform.js'
import { LocalTargets } from '../../../src/embedded/local-targets.js'
import { all, until } from './client-world.js'
import { db, newBucket, node, overHttp } from './expiry-world.js'

const request = new AsyncLocalStorage<string>()
const USERS = Array.from({ length: 10 }, (_, at) => `user${at}`)

function asEachUser<Result>(work: (user: string) => Promise<Result>, users = USERS): Promise<Result[]> {
  return Promise.all(users.map((user) => request.run(user, () => work(user))))
}

/** A codec and a schema for one user, which note each other request that they run in. */
function checkedFor(user: string, strangers: unknown[]) {
  const noted = <Value>(value: Value): Value => {
    if (request.getStore() !== user) strangers.push(request.getStore())
    return value
  }
  const codec: Codec<string[]> = {
    contentType: 'application/json',
    encode: (value) => CODECS.json.encode(noted(value)),
    decode: (bytes) => noted(CODECS.json.decode(bytes) as string[]),
  }
  const validate = async (value: unknown) => ({ value: noted(value as string[]) })
  const schema: Schema<string[]> = { '~standard': { version: 1, vendor: 'test', validate } }
  return { noted, options: { codec, schema } }
}

for (const [way, client] of Object.entries({ websocket: db, http: overHttp, embedded: node })) {
  for (const kind of ['bucket', 'atomic'] as const)
    test.serial(`${way}: update, codec and schema of a ${kind} see their own request`, async (t) => {
      const [name, strangers] = [await newBucket(), []]
      await asEachUser(async (user) => {
        const { noted, options } = checkedFor(user, strangers)
        await client[kind](name, options).update('seats', (seats = []) => [...seats, request.getStore()!])
        noted(undefined)
      })
      t.deepEqual((await client[kind](name).get('seats')).value, USERS)
      t.deepEqual(strangers, [])
    })

  test.serial(`${way}: take and the signal of a lock see their own request`, async (t) => {
    const [name, strangers] = [await newBucket(), []]
    await asEachUser(async (user) => {
      const { noted, options } = checkedFor(user, strangers)
      const keys = client.atomic(name, options)
      const [, taken] = await Promise.all([client.atomic(name).update('k', () => [user]), keys.take('k')])
      t.deepEqual(taken.value, [user])
      const lock = await keys.lock('lock', { timeoutMs: 60_000 })
      lock.signal.addEventListener('abort', noted)
      await lock.release()
    })
    t.deepEqual(strangers, [])
  })

  test.serial(`${way}: a mirror's listener sees the request that has subscribed`, async (t) => {
    const bucket = client.bucket(await newBucket())
    const mirror = await request.run('opener', () => bucket.mirror())
    t.teardown(() => mirror.close())
    const seen: unknown[] = []
    for (const user of USERS) request.run(user, () => mirror.subscribe(() => seen.push(request.getStore())))
    await request.run('writer', () => bucket.set('k', 1))
    await until(() => seen.length === USERS.length)
    t.deepEqual(seen, USERS)
  })

  test.serial(
    `${way}: each call is traced once, in its own request, also if it shares a write`,
    async (t) => {
      const name = await newBucket()
      const [plain, documents, atomic] = [client.bucket(name), client.documents(name), client.atomic(name)]
      const events: string[] = []
      const note = (event: string) => (call: unknown) => {
        const { op, bucket, key } = call as TracedCall
        if (bucket === name) events.push(`${event} ${request.getStore()} ${op} ${key}`)
      }
      const [start, asyncEnd, error] = [note('start'), note('end'), note('error')]
      const listeners = { start, asyncEnd, error, end() {}, asyncStart() {} }
      const channel = tracingChannel('rotunda:call')
      channel.subscribe(listeners)
      t.teardown(() => channel.unsubscribe(listeners))
      await asEachUser(async () => {
        await Promise.all([plain.set('k', 1), documents.change('d', { increment: { n: 1 } })])
        await Promise.all([plain.update('u', () => 1), atomic.update('k', () => 1), all(plain.keys())])
        await t.throwsAsync(atomic.increment('k', 0.5))
      })
      const calls = [
        'set k',
        'change d',
        'update u',
        'atomic.update k',
        'list undefined',
        'atomic.increment k',
      ]
      const expected = USERS.flatMap((user) => [
        ...calls.flatMap((call) => [`start ${user} ${call}`, `end ${user} ${call}`]),
        `error ${user} atomic.increment k`,
      ])
      t.deepEqual(events.sort(), expected.sort())
    },
  )

  test.serial(`${way}: the plain channel reports a request within its own call`, async (t) => {
    const bucket = client.bucket(await newBucket())
    const seen: string[] = []
    const listen = (message: unknown) => seen.push(`${(message as TracedCall).key} ${request.getStore()}`)
    subscribe('rotunda:call', listen)
    t.teardown(() => unsubscribe('rotunda:call', listen))
    await asEachUser((user) => bucket.get(user))
    t.deepEqual(
      seen.filter((line) => line.startsWith('user')).sort(),
      USERS.map((user) => `${user} ${user}`),
    )
  })
}

test.serial('a merge at the sibling cap sees the request of its update', async (t) => {
  const name = await newBucket()
  let puts = 0
  const capped = new LocalTargets((fields, answer) => {
    if (fields.op === 'put' && ++puts === 2)
      answer({ status: 'error', code: 'TOO_MANY_SIBLINGS', message: 'full', written: 'no' })
    else void db.call(fields, fields.op !== 'get', db.deadline({})).then(answer)
  })
  const client = new Client(nodePlatform, capped, { timeoutMs: 60_000 })
  const seen: unknown[] = []
  const bucket = client.bucket<number>(name, { merge: () => seen.push(request.getStore()), rerun: false })
  await db.bucket(name).put('k', 0, { context: null })
  await Promise.all([
    request.run('first', () => bucket.put('k', 1, { context: null })),
    request.run('second', () => bucket.update('k', () => 2)),
  ])
  t.deepEqual(seen, ['second', 'second'])
})

test.serial('over HTTP the token function sees its call, also one that had to wait', async (t) => {
  const seen: unknown[] = []
  const token = () => `${seen.push(request.getStore())}`
  const client = open(node.url, { transport: 'http', token, timeoutMs: 60_000 })
  t.teardown(() => client.close())
  // One key, so that each write waits for the one before it.
  await asEachUser((user) => client.bucket('waiting').put('k', user, { context: null }))
  t.deepEqual(seen, USERS)
})

test.serial('the functions of a socket do not see the request that has caused it', async (t) => {
  const seen = new Set<unknown>()
  const note = () => `${seen.add(request.getStore()).size}`
  const client = request.run('start', () => open(node.url, { token: note, onEvent: note, timeoutMs: 60_000 }))
  t.teardown(() => client.close())
  await asEachUser((user) => client.bucket('b').get(user))
  t.deepEqual([...seen], ['start'])
})
