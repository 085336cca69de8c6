/** Every option of the client at every place that takes options: it has an effect, or is refused. */
import { inspect } from 'node:util'
import test from 'ava'
import * as browser from '../../../src/client/browser.js'
import { Client } from '../../../src/client/client.js'
import { nodePlatform } from '../../../src/client/node-platform.js'
import { openOn } from '../../../src/client/open.js'
import { OPTION_TABLE } from '../../../src/client/options/option-table.js'
import type { Fields, Reply } from '../../../src/client/transport/target.js'
import { LocalTargets } from '../../../src/embedded/local-targets.js'
import { playedPlatform } from './played-sockets.js'

/** What the client has done in one run: its requests, timers and calls of the program's functions. */
let trace: unknown[] = []

const spy = (value?: unknown) => {
  trace.push('called')
  return value
}
const schemaOf = (validate: (value: object) => object) => ({
  '~standard': { version: 1, vendor: 'test', validate },
})
const schema = schemaOf((value) => ({ value: { filled: true, ...value } }))

/** For each option, a value that is not its default. */
const OPTIONS: Fields = {
  ...{ token: 't', tls: {}, direct: false, zone: 'east', transport: 'http', maxPending: 1, onEvent: spy },
  ...{
    timeoutMs: 4_321,
    signal: AbortSignal.abort('aborted'),
    r: 3,
    w: 3,
    rerun: false,
    overwrite: true,
    takes: 'input',
  },
  ...{ codec: 'msgpack', schema: schemaOf((value) => ({ value: spy(value) })), merge: spy, grouped: true },
  ...{
    ttlMs: 7_000,
    context: 'given',
    operation: 'given',
    version: 9,
    create: false,
    return: true,
    label: 'l',
  },
  ...{
    prefix: 'p',
    start: 's',
    end: 'z',
    reverse: true,
    limit: 1,
    cursor: 'given',
    onError: spy,
    onProgress: spy,
  },
  ...{
    equals: 1,
    oneOf: [1],
    from: 1,
    below: 1,
    startsWith: 'a',
    key: 'k',
    initial: false,
    wait: false,
    atomic: true,
  },
  ...{ subject: 'ann', allow: [{ bucket: 'b', key: 'k' }] },
}
/** These effects need sockets or a full node. The tests of the transports and of watches show them. */
const SHOWN_ELSEWHERE = /^connect (token|tls|direct|zone|transport|onEvent)$|\.watch timeoutMs$/

const VERSION = { value: Buffer.from('{"n":1}'), contentType: 'application/json', writtenAt: '2030-01-01' }

/** Each key has a value, `two` has siblings, and `bad` cannot be read. */
function answerTo({ op, key, bucket, atomic, r }: Fields): Reply {
  // As a node does.
  if (atomic && r)
    return { status: 'error', code: 'BAD_PARAM', message: 'a listing of atomic keys takes no r' }
  const version = key === 'bad' ? { ...VERSION, value: Buffer.from('{') } : VERSION
  const value = {
    ...version,
    version: 1,
    context: 'c',
    versions: key === 'two' ? [version, version] : [version],
  }
  if (`${op}`.endsWith('get')) return { status: 'value', ...value }
  const keys = bucket === 'cleared' ? ['k'] : ['k', Uint8Array.of(255)]
  const indexes = [true, undefined].map((grouped) => ({ field: 'n', ready: true, grouped }))
  return {
    status: 'written',
    ...value,
    keys,
    entries: keys.map(() => value),
    indexes,
    buckets: [],
    deleted: 1,
    count: 1,
    expiresAt: '2030-01-01',
  }
}

/** Its clocks stand still, so that two runs do the same. */
function newClient(options: object = {}): Client {
  const later: typeof nodePlatform.later = (ms, ...rest) => {
    trace.push(ms)
    return nodePlatform.later(ms, ...rest)
  }
  const platform = { ...nodePlatform, later, monotonicMs: () => 0, wallMs: () => 0, random: () => 0.5 }
  const node = new LocalTargets(
    (fields, answer) => {
      trace.push(fields)
      answer(answerTo(fields))
    },
    (fields, send) => {
      trace.push(fields)
      for (const status of ['restart', 'ready']) setImmediate(() => send({ status, cursor: 'c' }))
      return { credit() {}, close() {} }
    },
  )
  return new Client(platform, node, options)
}

// biome-ignore lint/suspicious/noExplicitAny: the options are wrong on purpose
type Untyped = any
type Place = (db: Untyped, options: Untyped) => unknown

const useBucket = (bucket: Untyped) =>
  Promise.allSettled([bucket.get('two'), bucket.set('a', { n: 1 }), bucket.update('b', () => ({ n: 2 }))])

/** The arguments before the options, and the options that a method requires. */
const METHODS: Record<string, [unknown[], object?]> = {
  ...Object.fromEntries(
    ['get', 'versions', 'delete', 'take', 'holder', 'lock', 'tryLock'].map((name) => [name, [['k']]]),
  ),
  ...Object.fromEntries(
    ['keys', 'entries', 'page', 'count', 'clear', 'watch', 'mirror', 'drop'].map((name) => [name, [[]]]),
  ),
  getMany: [[['k', 'bad']]],
  set: [['k', { n: 2 }]],
  create: [['k', { n: 2 }]],
  put: [['k', { n: 2 }], { context: null }],
  replace: [['k', { n: 2 }], { version: 1 }],
  update: [['k', (old: object) => ({ ...old, n: 2 })]],
  touch: [['k'], { ttlMs: 1_000 }],
  setMany: [[[['k', { n: 2 }]]]],
  deleteMany: [[['k']]],
}

function methodsOf(object: object | null): string[] {
  if (object === null || object === Object.prototype) return []
  const isPublic = (name: string) => Object.values(OPTION_TABLE).some((rows) => Object.hasOwn(rows, name))
  return [
    ...new Set([
      ...Object.getOwnPropertyNames(object).filter(isPublic),
      ...methodsOf(Object.getPrototypeOf(object)),
    ]),
  ]
}

const PLACES: Record<string, Place> = {
  connect: (_, options) => useBucket(newClient(options).documents('b')),
  'db.buckets': (db, options) => db.buckets(options),
  'db.narrowToken': (db, options) => db.narrowToken({ allow: [], ...options }),
}
for (const kind of ['bucket', 'documents', 'atomic', 'index']) {
  const opened = (db: Untyped, name = 'b') =>
    kind === 'index' ? db.bucket(name).index('n') : db[kind](name, { schema })
  if (kind !== 'index') PLACES[`db.${kind}`] = (db, options) => useBucket(db[kind]('b', options))
  for (const method of methodsOf(opened(newClient())))
    PLACES[`${kind}.${method}`] = (db, options) => {
      if (method === 'index') return opened(db).index('n', options).count()
      // Through a schema it is an update, and the stored value is no number.
      if (method === 'increment') return db.atomic('b').increment('k', 1, options)
      // Through a schema, `create` only matters if the read finds nothing.
      if (method === 'change') return db.documents('b').change('k', { increment: { n: 1 } }, options)
      if (method === 'migrate')
        return db[kind]('b', { schema: schemaOf(() => ({ value: { n: 2 } })) }).migrate(options)
      const [given, required] = kind === 'index' ? [[]] : METHODS[method]!
      return opened(db, method === 'clear' ? 'cleared' : 'b')[method](...given, { ...required, ...options })
    }
}

/** Runs the place twice on one client. */
async function run(place: string, options: object) {
  trace = []
  const db = newClient()
  for (const round of [1, 2])
    try {
      if (place === 'connect' && round === 1)
        await openOn(playedPlatform().platform, true, 'a:1', options).close()
      const result: Untyped = await PLACES[place]!(db, options)
      if (place.endsWith('mirror')) trace.push(result.isComplete)
      else if (result?.[Symbol.asyncIterator])
        for await (const each of result) {
          trace.push(each)
          if (place.endsWith('watch')) break
        }
      else trace.push(await (result?.release?.() ?? result))
    } catch (error) {
      trace.push(`${error}`)
    }
  await db.close()
  const done = inspect(trace, { depth: 9, maxArrayLength: null }).replace(/\n *at .*/g, '')
  return { done, isRefused: /Error: .*(option|must be|takes)/.test(done) }
}

test('the table has every option of the client', (t) => {
  const rows = Object.values(OPTION_TABLE).flatMap((methods) => Object.values<string>(methods))
  t.deepEqual([...new Set(rows.join(' ').split(' '))].sort(), Object.keys(OPTIONS).sort())
  t.true(Object.keys(PLACES).length > 60)
})

for (const place of Object.keys(PLACES))
  test.serial(`${place} drops no option in silence`, async (t) => {
    const plain = await run(place, {})
    t.deepEqual(await run(place, {}), { ...plain, isRefused: false })
    t.deepEqual(await run(place, { unknown: undefined }), plain)
    t.true((await run(place, { unknown: 1 })).isRefused)
    const faults: string[] = []
    for (const [name, value] of Object.entries(OPTIONS)) {
      const { done, isRefused } = await run(place, { [name]: value })
      const hasEffect = done !== plain.done || SHOWN_ELSEWHERE.test(`${place} ${name}`)
      if (!isRefused && !hasEffect) faults.push(name)
    }
    t.deepEqual(faults, [])
  })

test.serial('rerun in connect is the default for documents, and atomic keys ignore it', async (t) => {
  const db = newClient({ rerun: false })
  const ordered = async (bucket: Untyped, options = {}) => {
    trace = []
    await bucket.update('k', () => ({ n: 2 }), options)
    return trace.some((fields) => (fields as Fields).ordered)
  }
  const buckets = [db.documents('b', { rerun: true }), db.documents('b'), db.bucket('b'), db.atomic('b')]
  for (const [at, bucket] of buckets.entries()) t.is(await ordered(bucket), at === 0)
})

test('a client refuses an option that lacks what it needs', (t) => {
  for (const options of [{ rerun: 'true' }, { direct: true, transport: 'http' }, { tls: {} }])
    t.throws(() => browser.open('127.0.0.1:1', options as object), {
      message: new RegExp(`^${Object.keys(options)[0]} must be`),
    })
})
