/** The cache of Next.js, called as Next.js calls it. test/real/ecosystem/frameworks/next runs it in the real one. */
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import test from 'ava'
import {
  type CacheHandlerClass,
  type CacheHandlerOptions,
  createCacheHandler,
} from '../../../src/adapters/next/next.js'
import { Entries } from '../../../src/adapters/next/next-entries.js'
import { Line, nowMs } from '../../../src/adapters/next/next-line.js'
import { type Handler, Pages } from '../../../src/adapters/next/next-pages.js'
import { Tags } from '../../../src/adapters/next/next-tags.js'
import { Client } from '../../../src/client/client.js'
import type { RotundaError } from '../../../src/client/errors.js'
import { nodePlatform } from '../../../src/client/node-platform.js'
import { limits } from '../../../src/common/limits.js'
import { LocalTargets } from '../../../src/embedded/local-targets.js'
import { until } from '../../support/processes/until.js'
import { db, HOUR_MS, hoursLeft, newBucket } from '../client/expiry-world.js'

const PAGE = { kind: 'APP_PAGE' }

function page(html: string, tags = 'prices,_N_T_/shop') {
  const segmentData = new Map([['/_tree', Buffer.from([0, 255])]])
  return { ...PAGE, html, rscData: Buffer.from(html), segmentData, headers: { 'x-next-cache-tags': tags } }
}

/** The texts of a build's files, by name. */
type Files = Record<string, string>

/** One process. `request` makes the handler of a request. */
function replica(client: Pick<Client, 'bucket'>, options: CacheHandlerOptions, files: Files = {}) {
  const errors: string[] = []
  // Next.js is not installed here, so there are no pages of a build.
  const onError = (error: unknown) => /'next'/.test(`${error}`) || errors.push(`${error}`)
  const Handler = createCacheHandler(client, { ...options, onError })
  const fs = { readFile: async (path: string) => files[basename(path)] ?? 'one' }
  const request = (_requestHeaders = {}) => new Handler({ fs, serverDistDir: '', _requestHeaders })
  const html = async (key = '/shop') =>
    ((await request().get(key, PAGE))?.value as { html?: string } | undefined)?.html
  /** What `res.revalidate()` does. */
  const renew = async (text: string, key = '/shop') => {
    const handler = request({ 'x-prerender-revalidate': 'secret' })
    await handler.get(key, PAGE)
    await handler.set(key, page(text), {})
  }
  return { Handler, request, html, renew, errors }
}

async function replicas(options: CacheHandlerOptions = {}) {
  const bucket = await newBucket()
  return { bucket, a: replica(db, { bucket, ...options }), b: replica(db, { bucket, ...options }) }
}

function cached(value: BodyInit, tags = ['prices']): Parameters<CacheHandlerClass['set']>[1] {
  const times = { timestamp: nowMs(), stale: 300, revalidate: 900, expire: 3_600 }
  return Promise.resolve({ value: new Response(value).body!, tags, ...times })
}

type BodyInit = ConstructorParameters<typeof Response>[0]

const textOf = async (entry: ReturnType<CacheHandlerClass['get']>) =>
  await new Response((await entry)?.value ?? 'miss').text()

/** A client that fails while `isAway` is set, and counts those calls. Its mirrors never load. */
function unreliable() {
  const state = { isAway: false, failed: 0 }
  const targets = new LocalTargets((fields, answer) => {
    if (state.isAway && ++state.failed) return answer({ status: 'error', code: 'INTERNAL', message: 'away' })
    db.call(fields, fields.op !== 'get', db.deadline({})).then(answer, ({ code, message }: RotundaError) =>
      answer({ status: 'error', code, message }),
    )
  })
  const client = new Client(nodePlatform, targets, { timeoutMs: 60_000 })
  const bucket: Client['bucket'] = (name, options) =>
    Object.assign(client.bucket(name, options), { mirror: () => new Promise<never>(() => {}) })
  return Object.assign(state, { bucket })
}

test('a page reaches another replica with its Buffers, its Map and its lifetime', async (t) => {
  const { a, b } = await replicas()
  const cacheControl = { revalidate: 60, expire: 600 }
  await a.request().set('/shop', page('é\ud800'), { cacheControl })
  await a.request().set('/missing', null, { cacheControl })
  const found = (await b.request().get('/shop', PAGE))!
  t.deepEqual([found.value, found.cacheControl], [page('é\ud800'), cacheControl])
  t.is((await b.request().get('/missing', PAGE))?.value, null)
})

const OTHER_BUILDS: Files[] = [
  { BUILD_ID: 'two' },
  { 'required-server-files.json': '{"config":{"deploymentId":"tuesday"}}' },
  { 'prerender-manifest.json': '{"preview":{"previewModeId":"of another application"}}' },
]

test('pages belong to a build, and fetched data in a named bucket does not', async (t) => {
  const { a, bucket } = await replicas()
  await a.request().set('/shop', page('old'), {})
  await a.request().set('hash', { kind: 'FETCH' }, {})
  for (const files of OTHER_BUILDS) {
    const next = replica(db, { bucket }, files)
    t.is(await next.html(), undefined)
    t.truthy(await next.request().get('hash', { kind: 'FETCH' }))
  }
})

test.serial('pages belong to the deployment id of the environment', async (t) => {
  const { a, bucket } = await replicas()
  await a.request().set('/shop', page('old'), {})
  process.env.NEXT_DEPLOYMENT_ID = 'tuesday'
  t.teardown(() => void delete process.env.NEXT_DEPLOYMENT_ID)
  t.deepEqual([await replica(db, { bucket }).html(), await a.html()], [undefined, 'old'])
})

test('in the default bucket, only the replicas of one build share data and images', async (t) => {
  for (const kind of ['FETCH', 'IMAGE']) {
    await replica(db, {}).request().set(kind, { kind }, {})
    t.truthy(await replica(db, {}).request().get(kind, { kind }))
    for (const files of OTHER_BUILDS) t.is(await replica(db, {}, files).request().get(kind, { kind }), null)
  }
})

test('a process whose first call is for an image, without fs, still knows its build', async (t) => {
  const folder = mkdtempDisposableSync(join(tmpdir(), 'rotunda-next-'))
  t.teardown(folder.remove)
  const serverDistDir = join(folder.path, 'server')
  mkdirSync(serverDistDir)
  for (const files of OTHER_BUILDS) writeFileSync(join(folder.path, Object.keys(files)[0]!), 'one')
  const [first, IMAGE] = [replica(db, {}), { kind: 'IMAGE' }]
  await new first.Handler({ serverDistDir }).set('logo', IMAGE, {})
  await first.request().set('/after-image', page('mine'), {})
  t.is(await replica(db, {}).html('/after-image'), 'mine')

  const image = () => new (replica(db, {}).Handler)({ serverDistDir }).get('logo', IMAGE)
  t.truthy(await image())
  writeFileSync(join(folder.path, 'BUILD_ID'), 'two')
  t.is(await image(), null)
})

test('a large page is cached, and writing it again leaves no more keys', async (t) => {
  const { a, b, bucket } = await replicas()
  const keys = async () => {
    const all = []
    for await (const key of db.bucket(bucket).keys()) all.push(key)
    return all
  }
  await a.request().set('/shop', page('a'.repeat(923_000)), {})
  const before = await keys()
  await a.request().set('/shop', page('b'.repeat(923_000)), {})
  t.true((await b.html()) === 'b'.repeat(923_000))
  t.deepEqual([await keys(), a.errors], [before, []])

  const parts = db.bucket<{ id: string }>(bucket, { codec: 'msgpack' })
  await parts.update(before.at(-1)!, (part) => ({ ...part, id: 'of another write' }))
  t.is(await replica(db, { bucket }).html(), undefined, 'parts of two writes make no page')
})

test('a page above the limit is reported, and the one before it is not served', async (t) => {
  const { a, b } = await replicas()
  await a.request().set('/shop', page('small'), {})
  await a.request().set('/shop', { ...page(''), rscData: Buffer.alloc(limits.storeEntryBytes) } as never, {})
  t.regex(a.errors.join(), /only 33554432 are cached/)
  t.is(await b.html(), undefined)
})

test('a revalidation outdates pages, data and cached functions at another replica', async (t) => {
  const { a, b } = await replicas()
  const data = (softTags: string[]) => b.request().get('hash', { kind: 'FETCH', softTags })
  await a.request().set('/shop', page('old'), {})
  await a.request().set('/about', page('about', 'other'), {})
  await a.request().set('hash', { kind: 'FETCH' }, { tags: ['other'] })
  await a.Handler.set('f', cached('old'))
  t.deepEqual([await b.html(), await textOf(b.Handler.get('f'))], ['old', 'old'])
  await a.request().revalidateTag('prices')
  t.is(await a.html(), undefined)
  await until('the other replica knows', async () => (await b.html()) === undefined)
  t.deepEqual([await textOf(b.Handler.get('f')), await b.html('/about')], ['miss', 'about'])
  t.deepEqual([await data(['prices']), Boolean(await data([]))], [null, true])
  await b.request().set('/shop', page('new'), {})
  t.is(await a.html(), 'new')
})

test('a page whose render began before a revalidation is outdated', async (t) => {
  const { a } = await replicas()
  const slow = a.request()
  await slow.get('/shop', PAGE)
  await a.request().revalidateTag(['prices'])
  await slow.set('/shop', page('old'), {})
  t.is(await a.html(), undefined)
})

test('a revalidation by a replica whose clock is behind outdates a page', async (t) => {
  const bucket = await newBucket()
  const tagsOfProcess = () =>
    new Tags(new Line(unreliable, bucket, (error) => t.fail(`${error}`)), 24 * HOUR_MS)
  const tags = tagsOfProcess()
  const ahead = { revalidatedMs: nowMs() + HOUR_MS, expiredMs: 0, staleUntilMs: 0 }
  await db.bucket(bucket).set('tag/prices', ahead)
  const stamp = await tags.stamp(['prices', 'other'], nowMs() + 2 * HOUR_MS)
  t.is(await tags.freshness(stamp, []), 'fresh')
  await tagsOfProcess().revalidate(['prices'], 0)
  t.is(await tags.freshness(stamp, []), 'expired')
})

test('with a profile, entries are stale until its time is over; an expired one stays expired', async (t) => {
  const { a } = await replicas()
  for (const tag of ['long', 'brief', 'expired']) await a.Handler.set(tag, cached(tag, [tag]))
  await a.Handler.updateTags(['expired'])
  await a.Handler.updateTags(['long', 'expired'], { expire: 3_600 })
  await a.Handler.updateTags(['brief'], { expire: 0.05 })
  await until('the brief one is gone', async () => (await a.Handler.get('brief')) === undefined)
  t.deepEqual([(await a.Handler.get('long'))?.revalidate, await a.Handler.get('expired')], [-1, undefined])
})

test('a read waits for a value that is being made, and half of one is not cached', async (t) => {
  const { a } = await replicas()
  const { readable, writable } = new TransformStream()
  void a.Handler.set('slow', cached(readable))
  const read = textOf(a.Handler.get('slow'))
  await new Response('late').body!.pipeTo(writable)
  t.is(await read, 'late')
  await a.Handler.set(
    'broken',
    cached(new ReadableStream({ pull: (stream) => stream.error(new Error('no')) })),
  )
  t.is(await a.Handler.get('broken'), undefined)
})

test('keys that differ in half of a surrogate pair, or after 1,024 bytes, stay apart', async (t) => {
  const { a, b } = await replicas()
  const keys = ['\ud800', '\ud801', '\ufffd', '\ufffdd800', 'x'.repeat(2_000), 'x'.repeat(2_001)]
  for (const [index, key] of keys.entries()) await a.Handler.set(key, cached(`${index}`))
  t.is((await Promise.all(keys.map((key) => textOf(b.Handler.get(key))))).join(''), '012345')
})

test('entries expire, and marks after them', async (t) => {
  const { a, bucket } = await replicas({ ttlMs: 5 * HOUR_MS })
  await a.request().set('/shop', page(''), {})
  await a.Handler.set('f', cached(''))
  await a.Handler.updateTags(['prices'])
  const pages = await Array.fromAsync(db.bucket(bucket).keys({ prefix: 'page/' }))
  const reads = await db.bucket(bucket, { codec: 'bytes' }).getMany([...pages, 'use/f', 'tag/prices'])
  t.deepEqual(
    reads.map(({ expiresAt }) => hoursLeft(expiresAt)),
    [5, 1, 6],
  )
  t.is(await replica(db, { bucket, ttlMs: 1 }).html(), undefined)
})

test('a mark that cannot be read fails no page', async (t) => {
  const { b, bucket } = await replicas()
  await b.request().set('/shop', page('old'), {})
  await db.bucket(bucket, { codec: 'text' }).set('tag/prices', 'no JSON')
  await using mirror = await db.bucket(bucket).mirror({ prefix: 'tag/' })
  const loaded: Client['bucket'] = (name, options) =>
    Object.assign(db.bucket(name, options), { mirror: async () => mirror })
  const a = replica({ bucket: loaded }, { bucket })
  await a.html()
  t.deepEqual([await a.html(), mirror.errors.size], ['old', 1])
})

test('without the cluster a replica caches by itself, and its revalidations are written afterwards', async (t) => {
  const { b, bucket } = await replicas()
  const line = unreliable()
  const a = replica(line, { bucket })
  await b.request().set('/shop', page('old'), {})
  t.is(await a.html(), 'old')
  line.isAway = true
  for (let count = 0; count < 100; count++) t.is(await a.html(), 'old')
  t.true(line.failed < 50, 'requests do not wait for the cluster')
  await a.request().revalidateTag('prices')
  t.is(await a.html(), undefined)
  await a.request().set('/shop', page('new'), {})
  t.deepEqual([await a.html(), await b.html(), a.errors.length], ['new', 'old', 1])
  const many = Array.from({ length: limits.nextTags }, (_, index) => `${index}`)
  await t.throwsAsync(a.request().revalidateTag(many), { message: /would wait for the cluster/ })
  line.isAway = false
  await until('the revalidation has arrived', async () => (await b.html()) === undefined)
})

test('a page that is renewed on demand without the cluster does not go back to its old text', async (t) => {
  const { b, bucket } = await replicas()
  const line = unreliable()
  const a = replica(line, { bucket })
  await b.request().set('/shop', page('old'), {})
  line.isAway = true
  await a.renew('new')
  t.is(await a.html(), 'new')
  line.isAway = false
  await until('the old page is outdated', async () => (await b.html()) !== 'old')
  t.not(await a.html(), 'old')
})

test('a page that is renewed on demand outdates earlier renders, also those of other builds', async (t) => {
  const { a, b, bucket } = await replicas()
  const next = replica(db, { bucket }, { BUILD_ID: 'two' })
  for (const { request } of [a, next]) await request().set('/shop', page('old'), {})
  const slow = b.request()
  await slow.get('/shop', PAGE)
  await a.renew('new')
  t.deepEqual([await a.html(), await b.html()], ['new', 'new'])
  await slow.set('/shop', page('old'), {})
  t.is(await a.html(), undefined)
  await until('the other build knows', async () => (await next.html()) === undefined)
})

test('the first render of a page leaves no mark, whatever the headers of its request', async (t) => {
  const { a, bucket } = await replicas()
  await a.renew('first')
  t.deepEqual((await db.bucket(bucket).page({ prefix: 'tag/' })).entries, [])
})

test('a cached function keeps a lifetime of Infinity', async (t) => {
  const { a, b } = await replicas()
  const times = { stale: Infinity, revalidate: Infinity, expire: Infinity }
  await a.Handler.set('f', Promise.resolve({ ...(await cached('')), ...times }))
  t.like(await b.Handler.get('f'), times)
})

/** A process whose build, made at `builtMs`, has the page `/shop`. */
function withBuild(client: Pick<Client, 'bucket'>, bucket: string, builtMs: number, ttlMs = 24 * HOUR_MS) {
  const line = new Line(
    () => client,
    bucket,
    () => {},
  )
  const shared = { entries: new Entries(line), tags: new Tags(line, ttlMs), ttlMs, hasOwnBucket: true }
  const files = {
    get: async (key: string) => (key === '/shop' ? { lastModified: builtMs, value: page('built') } : null),
  } as unknown as Handler
  const context = { fs: { readFile: async () => `${builtMs}` }, serverDistDir: '' }
  const pages = new Pages(shared, context, async () => files)
  const html = async () => ((await pages.get('/shop', PAGE))?.value as { html?: string } | undefined)?.html
  return { pages, tags: shared.tags, html }
}

test('a page of the build is served without the cluster, unless it is known to be outdated', async (t) => {
  const [line, bucket] = [unreliable(), await newBucket()]
  const [running, started] = [withBuild(line, bucket, 0), withBuild(line, bucket, 0)]
  t.is(await running.html(), 'built')
  line.isAway = true
  t.deepEqual([await running.html(), await started.html()], ['built', 'built'])
  await running.tags.revalidate(['prices'], 0)
  t.is(await running.html(), undefined)
})

for (const change of ['revalidated', 'rendered again'])
  test(`a page of an old build is served until it is ${change}, and stays outdated when marks and entries have expired`, async (t) => {
    const bucket = await newBucket()
    const builtMs = nowMs() - 1_000 * HOUR_MS
    const { html, tags, pages } = withBuild(db, bucket, builtMs)
    t.is(await html(), 'built')
    await (change === 'revalidated' ? tags.revalidate(['prices'], 0) : pages.set('/shop', page('new'), {}))
    const laterMs = nowMs()
    await db.bucket(bucket).clear({ prefix: 'page/' })
    t.is(await html(), undefined)
    await db.bucket(bucket).clear({ prefix: 'tag/' })
    await until('a short time to live has passed', () => nowMs() > laterMs + 2)
    t.is(await withBuild(db, bucket, builtMs, 1).html(), undefined)
    t.is(await withBuild(db, bucket, laterMs + 1, 1).html(), 'built', 'a later build is not outdated')
  })

test('renders outdate a page of the build once, and leave no marks for other pages', async (t) => {
  const bucket = await newBucket()
  const { pages } = withBuild(db, bucket, 0)
  await pages.set('/shop', page('first'), {})
  const next = withBuild(db, bucket, nowMs())
  await pages.set('/shop', page('second'), {})
  await pages.set('/dynamic', page(''), {})
  t.deepEqual(
    [await next.html(), (await db.bucket(bucket).get('tag/rotunda-built:/dynamic')).found],
    ['built', false],
  )
})

test('a page that was not found at the build never misses once it is published, since Next.js would answer 404', async (t) => {
  const [line, bucket] = [unreliable(), await newBucket()]
  const manifest = JSON.stringify({ notFoundRoutes: ['/', '/product'] })
  const fs = { readFile: async (path: string) => (path.endsWith('BUILD_ID') ? 'one' : manifest) }
  const request = (ttlMs = HOUR_MS) =>
    new (createCacheHandler(line, { bucket, ttlMs, onError: () => {} }))({ fs, serverDistDir: '' })
  const [PAGES, unknown] = [{ kind: 'PAGES' }, { lastModified: -1, value: null }]
  for (const key of ['/product', '/index', '/route-cache/PAGES/1f/$/product'])
    t.deepEqual(await request().get(key, PAGES), { lastModified: 0, value: null })
  t.is(await request().get('/other', PAGES), null)

  const value = { ...PAGES, html: 'for sale' }
  await request(1).set('/product', value, {})
  t.true((await request().get('/product', PAGES))!.lastModified > 0)
  t.like(await request(1).get('/product', PAGES), { lastModified: -1, value })
  await db.bucket(bucket).clear({ prefix: 'page/' })
  t.deepEqual(await request().get('/product', PAGES), unknown)
  line.isAway = true
  t.deepEqual(await request().get('/product', PAGES), unknown)
  line.isAway = false
})

test('the handler reports once that Next.js 14 is too old', async (t) => {
  const { a } = await replicas()
  const ofNext14 = { kindHint: 'app', tags: [] }
  for (const key of ['/a', '/b']) await a.request().get(key, ofNext14)
  t.deepEqual(a.errors, ['Error: The cache handler of Rotunda needs Next.js 15 or later.'])
})
