/** The promises about live windows in docs/develop/mirrors.md, on real nodes and over both transports. */
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import test, { type ExecutionContext } from 'ava'
import { type Mirror, open, type Page } from '../../../src/client/node.js'
import { nodePlatform } from '../../../src/client/node-platform.js'
import { limits } from '../../../src/common/limits.js'
import { cluster, cut, db, heal, n1, n3, times } from './cluster.js'

const overHttp = open(cluster.urls, { transport: 'http', timeoutMs: 60_000 })
test.after.always(() => overHttp.close())

interface Source {
  mirror(query: never): Promise<Mirror<unknown>>
  page(query: never): Promise<Page<unknown>>
}

const keysOf = (mirror: Mirror<unknown>) => [...mirror.keys()].join(' ')

async function until(isSo: () => unknown): Promise<void> {
  for (const endMs = Date.now() + 20_000; !isSo() && Date.now() < endMs;) await sleep(5)
}

async function opened(t: ExecutionContext, source: Source, query: object) {
  const mirror = await source.mirror(query as never)
  t.teardown(() => mirror.close())
  return mirror
}

async function shows(t: ExecutionContext, mirror: Mirror<unknown>, keys: string): Promise<void> {
  await until(() => keysOf(mirror) === keys)
  t.is(keysOf(mirror), keys)
}

for (const [name, client, kind] of [
  ['documents', db, 'documents'],
  ['plain keys over HTTP', overHttp, 'bucket'],
  ['atomic keys', db, 'atomic'],
] as const)
  test.serial(
    `windows of ${name} equal their queries after writes, and never exceed their limit`,
    async (t) => {
      const bucket = client[kind as 'bucket']<{ v?: unknown }>(`followed ${name}`)
      const [plain, grouped] = [bucket.index('v'), bucket.index('v', { grouped: true })]
      await Promise.all([plain.create(), grouped.create()])
      const queries: [Source, { limit?: number; [option: string]: unknown }][] = [
        [bucket, { prefix: 'a/', reverse: true, limit: 3 }],
        [bucket, { start: 'a/2', end: 'a/7' }],
        [plain, { limit: 4 }],
        [plain, { from: 1, reverse: true, limit: 2 }],
        [plain, { equals: 2, prefix: 'é/' }],
        [plain, { oneOf: [3, 'x', 0], limit: 3 }],
        [grouped, { prefix: 'a/', below: 3, limit: 3 }],
      ]
      const mirrors = await Promise.all(queries.map(([source, query]) => opened(t, source, query)))
      const overfull: number[] = []
      for (const [at, mirror] of mirrors.entries())
        mirror.subscribe(() => mirror.size > queries[at]![1].limit! && overfull.push(at))
      let seed = 7
      const draw = (below: number) => {
        seed = (seed * 48_271) % 2_147_483_647
        return seed % below
      }
      for (let burst = 0; burst < 5; burst++) {
        await times(12, async () => {
          const [key, v] = [
            `${'aaé'[draw(3)]}/${draw(8)}`,
            [draw(4), draw(4), [draw(4), 'x'], undefined][draw(4)],
          ]
          await (draw(4) === 0 ? bucket.delete(key) : bucket.set(key, v === undefined ? {} : { v }))
        })
        for (const [at, [source, query]] of queries.entries()) {
          const { entries } = await source.page(query as never)
          await until(() => isDeepStrictEqual([...mirrors[at]!], entries))
          t.deepEqual([...mirrors[at]!], entries, JSON.stringify(query))
        }
      }
      t.deepEqual(overfull, [])
    },
  )

test.serial('the next key moves up when one expires', async (t) => {
  const bucket = db.bucket('expiring window')
  await bucket.setMany([...'bc'].map((key) => [key, 1]))
  await bucket.set('a', 1, { ttlMs: 500 })
  const mirror = await opened(t, bucket, { limit: 2 })
  const sizes = new Set([mirror.size])
  mirror.subscribe(() => sizes.add(mirror.size))
  await shows(t, mirror, 'b c')
  t.deepEqual([...sizes], [2])
})

for (const [name, client] of Object.entries({ WebSocket: db, HTTP: overHttp })) {
  test.serial(`${name}: a listener never finds a full window short`, async (t) => {
    const bucket = client.bucket(`full ${name}`)
    await bucket.setMany([...'bc'].map((key) => [key, 1]))
    const mirror = await opened(t, bucket, { limit: 1 })
    const seen = new Set<string>()
    mirror.subscribe(() => seen.add(keysOf(mirror)))
    for (const [key, first] of ['aa', 'ba', 'ac', 'c']) {
      await (key === first ? bucket.set(key!, 1) : bucket.delete(key!))
      await shows(t, mirror, first ?? '')
    }
    t.deepEqual([...seen], ['a', 'c', ''])
  })

  test.serial(`${name}: a window begins at any cursor that a page takes`, async (t) => {
    const bucket = client.bucket<{ v: unknown }>(`paged ${name}`)
    const index = bucket.index('v')
    await index.create()
    await bucket.setMany([...'bdfhjl'].map((key, at) => [key, { v: [at, at + 3] }]))
    const queries: [Source, object][] = []
    for (const source of [bucket, index])
      for (const reverse of [false, true]) {
        const { cursor } = await source.page({ reverse, limit: 3 })
        const { previous } = await source.page({ reverse, cursor })
        queries.push(
          [source, { reverse, limit: 2, cursor }],
          [source, { reverse, limit: 2, cursor: previous }],
        )
      }
    // Those of a ListError for the keys d and e.
    queries.push([bucket, { limit: 2, cursor: '.64' }])
    for (const reverse of [false, true]) queries.push([index, { equals: 4, reverse, cursor: '.65' }])
    const mirrors = await Promise.all(queries.map(([source, query]) => opened(t, source, query)))
    t.deepEqual(
      [0, 1, 8, 9, 10].map((at) => keysOf(mirrors[at]!)),
      ['h j', 'd f', 'f h', 'j', 'd'],
    )
    await bucket.setMany([...'aegm'].map((key, at) => [key, { v: [2 * at, 7 - at] }]))
    await bucket.deleteMany([...'fh'])
    for (const [at, [source, query]] of queries.entries()) {
      const { entries } = await source.page(query as never)
      await shows(t, mirrors[at]!, entries.map(([key]) => key).join(' '))
    }
    await t.throwsAsync(bucket.mirror({ ...queries[0]![1], prefix: 'a' }), {
      message: /another bucket or prefix/,
    })
  })

  test.serial(`${name}: a change that expires has the cluster's time`, async (t) => {
    const bucket = client[name === 'HTTP' ? 'atomic' : 'bucket'](`timed ${name}`)
    await bucket.set('a', 1, { ttlMs: 60_000 })
    t.teardown(() => Object.assign(nodePlatform, { wallMs: () => Date.now() }))
    Object.assign(nodePlatform, { wallMs: () => Date.now() + 120_000 })
    t.is(keysOf(await opened(t, bucket, {})), 'a')
  })
}

test.serial('a window may need several pages', async (t) => {
  const bucket = db.bucket('long window')
  await bucket.setMany(Array.from({ length: 600 }, (_, at) => [`${1_000 + at}`, at]))
  const values = [...(await opened(t, bucket, { reverse: true, limit: 550 })).values()]
  t.deepEqual([values.length, values[0], values.at(-1)], [550, 599, 50])
})

test.serial('a window of a node that was cut off catches up in one step', async (t) => {
  await n1.bucket('cut window').setMany([...'cd'].map((key) => [key, 1]))
  const mirror = await opened(t, n3.bucket('cut window'), { limit: 2 })
  const sizes = new Set<number>()
  mirror.subscribe(() => sizes.add(mirror.size))
  cut('n3')
  await n1.bucket('cut window').setMany([...'ab'].map((key) => [key, 1]))
  await heal()
  await shows(t, mirror, 'a b')
  t.is(Math.max(...sizes), 2)
})

test.serial('server-sent events carry only the changes of the window, with their positions', async (t) => {
  const bucket = db.bucket('streamed window')
  await bucket.setMany([...'bcd'].map((key) => [key, 1]))
  const url = `${cluster.urls[0]}/v1/kv/streamed%20window?limit=2`
  const headers = { accept: 'text/event-stream' }
  const reader = (await fetch(url, { headers })).body!.pipeThrough(new TextDecoderStream()).getReader()
  t.teardown(() => reader.cancel())
  let text = ''
  const readTo = async (end: string) => {
    while (!text.includes(end)) text += (await reader.read()).value
  }
  await readTo('ready')
  for (const key of 'ea') await bucket.set(key, 1)
  await readTo('"61"')
  const events = [...text.matchAll(/^data: (.*)/gm)].map(([, data]) => JSON.parse(data!))
  t.deepEqual(
    events.map(({ type, key, position }) => (key ? `${key} ${position ?? 'leaves'}` : type)),
    ['restart', 'b 62', 'c 63', 'ready', 'c leaves', 'a 61'],
  )
  for (const wrong of ['&initial=false', '000000', '&equals=1', '&values=true'])
    t.is((await fetch(url + wrong, { headers })).status, 400, wrong)
})

for (const [name, client] of Object.entries({ WebSocket: db, HTTP: overHttp }))
  test.serial(`${name}: a window needs its index, and ends with it`, async (t) => {
    const bucket = client.bucket(`dropped ${name}`)
    const index = bucket.index('v')
    await bucket.set('a', { v: new Date(0).toISOString() })
    t.like(await t.throwsAsync(index.mirror()), { code: 'BAD_PARAM', reason: 'no-index' })
    await index.create()
    const mirror = await opened(t, index, { below: new Date() })
    await index.drop()
    await until(() => mirror.error)
    t.like(mirror.error, { reason: 'no-index' })
    t.is(keysOf(mirror), 'a')
  })

test.serial('windows are bounded for a caller, by their keys and by their memory', async (t) => {
  const before = { ...limits }
  t.teardown(() => Object.assign(limits, before))
  const bucket = n1.bucket('bounded windows')
  await bucket.setMany([...'ab'].map((key) => [key, 1]))
  Object.assign(limits, { windows: 2, windowKeys: 2 })
  const first = await opened(t, bucket, { reverse: false })
  await t.throwsAsync(bucket.mirror({ limit: 1, timeoutMs: 300 }), {
    message: /This caller has 1 live windows/,
  })
  await bucket.set('c', 1)
  await until(() => first.error)
  t.like(first.error, { code: 'TOO_LARGE' })
  Object.assign(limits, before, { windowBytes: 2_500 })
  await t.throwsAsync(bucket.mirror({ limit: 3 }), { code: 'TOO_LARGE', message: /lower limit/ })
  t.is(keysOf(await opened(t, bucket, { limit: 1 })), 'a')
})
