/** Options of the wrong type are refused before anything is sent, and valid ones reach the requests. */
import test, { type ExecutionContext } from 'ava'
import { Client } from '../../../src/client/client.js'
import { nodePlatform } from '../../../src/client/node-platform.js'
import { openOn } from '../../../src/client/open.js'
import type { Fields } from '../../../src/client/transport/target.js'
import { LocalTargets } from '../../../src/embedded/local-targets.js'
import { playedPlatform } from './played-sockets.js'

/** Its node has no keys, and takes every write. */
function recording(t: ExecutionContext, options = {}) {
  const sent: Fields[] = []
  const node = new LocalTargets((fields, answer) => {
    sent.push(fields)
    answer({ status: fields.op === 'get' ? 'missing' : 'written', context: 'c' })
  })
  const db = new Client(nodePlatform, node, options)
  t.teardown(() => db.close())
  return { db, sent }
}

const naming = (option: string) => ({ instanceOf: TypeError, message: new RegExp(`^${option} `) })

test('a client takes valid options, and names each invalid one', (t) => {
  const open = (options: object) => openOn(playedPlatform().platform, true, 'a:1', options)
  const quorums = [
    [1, 3, 'quorum', 'local'],
    [0, -1, 1.5, '2', 'most', true],
  ]
  const cases: Record<string, unknown[][]> = {
    zone: [['east'], ['', 1, ['east']]],
    r: quorums,
    w: quorums,
    token: [
      ['t', () => 't'],
      [1, {}],
    ],
    transport: [
      ['http', 'websocket'],
      ['https', 'ws', 1],
    ],
    ttlMs: [[], [1_000]],
    maxPending: [
      [1, Number.POSITIVE_INFINITY],
      [0, -1, Number.NaN, 'many'],
    ],
    onEvent: [[() => {}], ['log', {}]],
  }
  for (const [name, [valid, invalid]] of Object.entries(cases)) {
    for (const value of [undefined, ...valid!])
      t.notThrows(() => open({ [name]: value }), `${name}: ${value}`)
    for (const value of invalid!) t.throws(() => open({ [name]: value }), naming(name), `${name}: ${value}`)
  }
})

test('buckets and calls name an invalid option, and send nothing', async (t) => {
  const { db, sent } = recording(t)
  const [bucket, documents, atomic] = [db.bucket('b'), db.documents('d'), db.atomic('a')]
  const cases: [(options: never) => unknown, Record<string, unknown[]>][] = [
    [(options) => db.bucket('b', options), { merge: ['newest'], ttlMs: [1], schema: [{}, () => {}] }],
    [(options) => db.documents('d', options), { rerun: [1, 'yes'], codec: ['text'] }],
    [(options) => db.atomic('a', options), { ttlMs: [1] }],
    [(options) => bucket.get('k', options), { signal: [{}, new AbortController()] }],
    [(options) => bucket.update('k', () => 1, options), { rerun: [1] }],
    [(options) => documents.update('k', () => ({}), options), { rerun: [1] }],
    [(options) => bucket.page(options), { limit: [0, -1, 1.5, '2'], reverse: [1], onError: ['skip'] }],
    [(options) => bucket.getMany(['k'], options), { onError: ['skip'] }],
    [(options) => bucket.set('k', 1, options), { operation: ['', 1, 'a b', 'x'.repeat(65)] }],
    [(options) => bucket.mirror(options), { key: [Buffer.from('k')] }],
    [
      (options) => atomic.lock('k', options),
      { ttlMs: [99, Number.POSITIVE_INFINITY, '100'], label: [1, 'é'.repeat(129)] },
    ],
  ]
  for (const [call, invalid] of cases)
    for (const [name, values] of Object.entries(invalid))
      for (const value of values)
        await t.throwsAsync(async () => call({ [name]: value } as never), naming(name), `${call} ${name}`)
  t.deepEqual(sent, [])
})

test('an exact update asks to be ordered, and other writes only with rerun: true', async (t) => {
  for (const rerun of [true, false, undefined]) {
    const { db, sent } = recording(t)
    const documents = db.documents<{ n: number }>('d', rerun === undefined ? {} : { rerun })
    await documents.change('k', { increment: { n: 1 } })
    await documents.set('k', { n: 1 })
    await documents.update('k', () => ({ n: 2 }))
    await documents.delete('k')
    t.deepEqual(
      sent.filter(({ op }) => op !== 'get').map(({ ordered }) => ordered),
      [rerun, rerun, rerun ?? true, rerun].map((one) => one || undefined),
    )
  }
})

test('the update of a plain key has a condition, unless it has rerun: false', async (t) => {
  const merge = () => 0
  const cases = [
    [{}, {}, {}, true],
    [{}, { merge }, {}, true],
    [{}, { merge, rerun: false }, { rerun: true }, true],
    [{ rerun: false }, {}, {}, undefined],
    [{ rerun: false }, { rerun: true }, {}, true],
    [{}, { rerun: false }, {}, undefined],
    [{}, {}, { rerun: false }, undefined],
  ] as const
  for (const [ofClient, ofBucket, ofCall, wanted] of cases) {
    const { db, sent } = recording(t, ofClient)
    const bucket = db.bucket<number>('b', ofBucket)
    await bucket.update('k', () => 1, ofCall)
    await bucket.set('k', 2)
    await bucket.delete('k')
    t.deepEqual(
      sent.map(({ ifUnchanged, ordered }) => ifUnchanged ?? ordered),
      [undefined, wanted, undefined, undefined],
    )
  }
})

test('the quorum of a call comes before that of its bucket, and that before the client’s', async (t) => {
  const quorums = (count: number | undefined) => (count === undefined ? {} : { r: count, w: count })
  for (const [ofClient, ofBucket, ofCall] of [[1], [1, 2], [1, 2, 3], [undefined, undefined, 3], []]) {
    const { db, sent } = recording(t, quorums(ofClient))
    const [documents, options] = [db.documents<{ n: number }>('d', quorums(ofBucket)), quorums(ofCall)]
    const [read, write] = [{ r: options.r }, { w: options.w }]
    await documents.get('a', read)
    await documents.getMany(['b'], read)
    await documents.versions('c', read)
    await documents.put('d', { n: 1 }, { context: null, ...write })
    await documents.change('e', { increment: { n: 1 } }, write)
    await documents.update('f', () => ({ n: 1 }), options)
    await documents.touch('g', { ttlMs: 1_000, ...write })
    await documents.delete('h', write)
    for (const { op, r, w } of sent) t.is(op === 'get' ? r : w, ofCall ?? ofBucket ?? ofClient, `${op}`)
  }
})

test('every write has an idempotency key of its own, and its retry has the same', async (t) => {
  for (const kind of ['bucket', 'documents'] as const) {
    const sent: unknown[] = []
    const node = new LocalTargets(({ op, operation }, answer) => {
      if (op === 'get') return answer({ status: 'missing', context: 'c' })
      const isFirst = sent.push(operation) % 2 === 1
      answer(
        isFirst
          ? { status: 'lost', reason: 'reset', mayHaveBegun: true }
          : { status: 'written', context: 'c' },
      )
    })
    const db = new Client({ ...nodePlatform, random: () => 0 }, node, {})
    t.teardown(() => db.close())
    const bucket = db[kind as 'documents']<{ n: number }>('b')
    await bucket.set('a', { n: 1 })
    await bucket.put('b', { n: 1 }, { context: null })
    await bucket.update('c', () => ({ n: 1 }))
    await bucket.delete('d')
    if (kind === 'documents') await bucket.change('e', { increment: { n: 1 } })
    const names = [...new Set(sent)].filter((name) => typeof name === 'string')
    t.deepEqual(
      sent,
      names.flatMap((name) => [name, name]),
      kind,
    )
  }
})

test('an option that selects keys or terms refuses undefined and null, and nothing is sent', async (t) => {
  const { db, sent } = recording(t)
  const range = ['prefix', 'start', 'end']
  const listings = { keys: range, entries: range, page: range, count: range }
  const ofBucket = { ...listings, clear: ['prefix'], watch: ['key', 'prefix'], mirror: ['key', ...range] }
  const query = [...range, 'equals', 'oneOf', 'from', 'below', 'startsWith']
  const ofIndex = { keys: query, entries: query, page: query, count: query, mirror: query }
  const places: [object, Record<string, string[]>][] = [
    [db, { buckets: ['prefix'] }],
    ...[db.bucket('b'), db.documents('b'), db.atomic('b')].map((bucket) => [bucket, ofBucket] as never),
    [db.documents('b').index('status'), ofIndex],
  ]
  for (const [place, methods] of places)
    for (const [method, names] of Object.entries(methods))
      for (const name of names)
        for (const value of name === 'equals' ? [undefined] : [undefined, null]) {
          const call = async () => (await Reflect.get(place, method).call(place, { [name]: value })).next?.()
          await t.throwsAsync(call, naming(name), `${method} ${name} ${value}`)
        }
  t.deepEqual(sent, [])
})

test('narrowToken refuses an empty prefix, and asks a node of 0.11.0 for all keys with one', async (t) => {
  const sent: unknown[] = []
  const oldNode = new LocalTargets(({ allow }, answer) => {
    sent.push(allow)
    const message =
      'allow[1] needs a bucket, and either a key or a prefix ("" for all keys); no token was made.'
    const isKnown = (allow as Fields[]).every(({ key, prefix }) => (key ?? prefix) !== undefined)
    answer(
      isKnown ? { status: 'ok', token: 't', expiresAt: 0 } : { status: 'error', code: 'BAD_PARAM', message },
    )
  })
  await using db = new Client(nodePlatform, oldNode, {})
  await t.throwsAsync(db.narrowToken({ allow: [{ bucket: 'b', prefix: '' }] }), { message: /all: true/ })
  t.deepEqual(sent, [])
  const own = { bucket: 'a', key: 'k' }
  t.like(await db.narrowToken({ allow: [own, { bucket: 'b', all: true }] }), { token: 't' })
  t.deepEqual(sent.at(-1), [own, { bucket: 'b', prefix: '' }])
  await t.throwsAsync(db.narrowToken({ allow: [{ bucket: 'b', prefix: undefined as never }] }), {
    code: 'BAD_PARAM',
  })
})
