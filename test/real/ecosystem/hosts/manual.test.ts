/** The code and the commands of the manual, taken from its pages and run. */
import { readFileSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import test from 'ava'
import { transform } from 'esbuild'
import { startTestCluster } from '../../../../src/testing/index.js'
import { ROOT, repositorySources } from '../../../house/repository.js'
import { application, runNode } from './application.js'

const page = (path: string): string => readFileSync(join(ROOT, path), 'utf8')

function blocks(text: string, language: string): string[] {
  return [...text.matchAll(new RegExp(`\`\`\`(?:${language})\\n(.*?)\`\`\``, 'gs'))].map(([, code]) => code!)
}

const cluster = await startTestCluster()
test.after.always(() => cluster.stop())

const CART_PAGES = [
  'README.md',
  'docs/develop/documents.md',
  'native/packaging/README.md',
  'native/packaging/client-readme.md',
]

/** Their tests run their samples in order, and with the faults that they describe. */
const PAGES_WITH_OWN_TESTS = ['docs/start/tutorial.md', 'docs/recipes/']

const mergesIn = (text: string): string[] => blocks(text, 'ts|js').filter((code) => /\bmerge:/.test(code))

test('every merge that a page prints is tested here', (t) => {
  const pages = repositorySources().filter(
    ({ path }) => path.endsWith('.md') && !PAGES_WITH_OWN_TESTS.some((start) => path.startsWith(start)),
  )
  t.deepEqual(pages.flatMap(({ path, text }) => mergesIn(text).map(() => path)).sort(), [
    'docs/develop/conflicts.md',
    'docs/develop/mirrors.md',
  ])
})

for (const path of CART_PAGES) {
  test.serial(`${path}: the cart holds what its comment says`, async (t) => {
    const printed = blocks(page(path), 'ts').find((code) => code.includes('db.documents<Cart>'))!
    const program = `import assert from 'node:assert/strict'
      import { connect } from 'rotunda/client'
      const db = await connect(${JSON.stringify(cluster.urls)})
      await db.bucket('shop').delete('alice')
      ${printed.slice(printed.indexOf('type Cart')).replace(/console\.log\((.*)\) +\/\/ (.*)/, 'assert.deepEqual($1, $2); process.exit(7)')}`
    const folder = application(t, { 'cart.mjs': (await transform(program, { loader: 'ts' })).code })
    t.deepEqual(await runNode(folder, 'cart.mjs'), { ending: 7, output: '' })
  })
}

test.serial('docs/develop/client.md: the first program books a seat', async (t) => {
  const printed = blocks(page('docs/develop/client.md'), 'ts')[0]!
    .replace('rotunda-client', 'rotunda/client')
    .replace(/connect\(.*\)/, `connect(${JSON.stringify(cluster.urls)}, { timeoutMs: 60_000 })`)
  const program = `const said = []; const console = { log: (what) => said.push(what) }\n${printed}\nexport { said }`
  const folder = application(t, { 'seat.mjs': (await transform(program, { loader: 'ts' })).code })
  const { said } = await import(pathToFileURL(join(folder, 'seat.mjs')).href)
  t.deepEqual(said, [{ free: 39, guests: ['alice'] }, 'friday'])
})

test.serial('docs/develop/conflicts.md: the read has the values of both siblings', async (t) => {
  await cluster.conflict('visits', 'alice', [['/games'], ['/books']])
  const program = `import assert from 'node:assert/strict'
    import { connect } from 'rotunda/client'
    const db = await connect(${JSON.stringify(cluster.urls)}, { timeoutMs: 60_000 })
    ${mergesIn(page('docs/develop/conflicts.md'))[0]!.replace(/console\.log\((.*)\) +\/\/ (.*)/, 'assert.deepEqual($1, $2); process.exit(7)')}`
  t.deepEqual(await runNode(application(t, { 'merge.mjs': program }), 'merge.mjs'), { ending: 7, output: '' })
})

test('docs/develop/mirrors.md: the list of who is online shows who comes and goes', async (t) => {
  const program = `import { connect, newest } from 'rotunda/client'
    const db = await connect(${JSON.stringify(cluster.urls)})
    const [myId, myName] = ['1', 'Ada']
    const wanted = ['Ada', 'Ada,Bob', 'Ada']
    const console = {
      log(names) {
        if (names.sort().join() !== wanted[0]) return
        wanted.shift()
        if (wanted.length === 2) db.bucket('online').set('2', 'Bob')
        if (wanted.length === 1) db.bucket('online').set('2', 'Bob', { ttlMs: 1_000 })
        if (wanted.length === 0) process.exit(7)
      },
    }
    ${mergesIn(page('docs/develop/mirrors.md'))[0]}`
  const folder = application(t, { 'online.mjs': (await transform(program, { loader: 'ts' })).code })
  t.deepEqual(await runNode(folder, 'online.mjs'), { ending: 7, output: '' })
})

test('the test cluster finds the bug that its page shows, and the printed fix mends it', async (t) => {
  const text = page('docs/develop/testing.md')
  const bug = blocks(text, 'js')[0]!
  const fix = /`(db\.bucket\([^`]*)` makes the test pass/.exec(text)![1]!
  const folder = application(t, { 'bug.mjs': bug, 'fixed.mjs': bug.replace("db.bucket('visits')", fix) })
  const [failed, passed] = await Promise.all([runNode(folder, 'bug.mjs'), runNode(folder, 'fixed.mjs')])
  t.is(failed.ending, 1)
  t.regex(failed.output, /SIBLINGS/)
  t.is(passed.ending, 0, passed.output)
})

test('each start command of the operators’ pages has all that a new machine needs, and opens no cluster', (t) => {
  const pages = repositorySources().filter(({ path }) => path.startsWith('docs/operate/'))
  const lines = pages
    .flatMap(({ text }) => blocks(text, 'sh|console'))
    .join('')
    .replaceAll('\\\n', '')
    .split('\n')
  const commands = lines.filter((line) => /rotunda start/.test(line) && !line.includes('--listen 127.0.0.1'))
  t.true(commands.length >= 3)
  for (const command of commands) {
    for (const flag of ['--name', '--data', '--config'])
      t.true(`${command} `.includes(` ${flag} `), `${flag} in ${command}`)
    t.notRegex(command, /--require-auth[= ]false/)
  }
})

test.serial(
  'docs/develop/tracing.md: with OpenTelemetry each call is a span of its own request, without keys',
  async (t) => {
    const printed = blocks(page('docs/develop/tracing.md'), 'js').find((code) =>
      code.includes('@opentelemetry/api'),
    )!
    const program = `import assert from 'node:assert/strict'
    import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-node'
    import { connect } from 'rotunda/client'
    const exporter = new InMemorySpanExporter()
    const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] })
    provider.register()
    ${printed}
    const db = await connect(${JSON.stringify(cluster.urls)}, { timeoutMs: 60_000 })
    const sessions = db.bucket('traced')
    await db.bucket('traced', { codec: 'text' }).set('secret-text', 'no JSON')
    const requests = await Promise.all(Array.from({ length: 20 }, () =>
      trace.getTracer('shop').startActiveSpan('request', async (span) => {
        await sessions.update('secret-id', (visits = 0) => visits + 1)
        await db.atomic('traced').increment('secret-id')
        await assert.rejects(sessions.get('secret-text'), /secret-text/)
        return span.spanContext().spanId
      })))
    await provider.forceFlush()
    const finished = exporter.getFinishedSpans()
    for (const id of requests)
      assert.deepEqual(
        finished.filter((span) => span.parentSpanContext?.spanId === id).map((span) => [span.name, span.attributes['error.type']]),
        [['update traced', undefined], ['atomic.increment traced', undefined], ['get traced', 'CODEC']])
    assert.doesNotMatch(JSON.stringify(finished.map(({ name, attributes, status, events }) => [name, attributes, status, events])), /secret/)
    process.exit(7)`
    const folder = application(t, { 'traced.mjs': program })
    symlinkSync(
      join(ROOT, 'node_modules', '@opentelemetry'),
      join(folder, 'node_modules', '@opentelemetry'),
      'junction',
    )
    t.deepEqual(await runNode(folder, 'traced.mjs'), { ending: 7, output: '' })
  },
)

test.serial(
  'docs/develop/browsers.md: the page shows the cart of who is signed in, and none after a sign-out',
  async (t) => {
    const printed = blocks(page('docs/develop/browsers.md'), 'js').find((code) =>
      code.includes('reauthenticate'),
    )!
    const program = `import assert from 'node:assert/strict'
    import { open } from 'rotunda/client'
    const urls = ${JSON.stringify(cluster.urls)}
    const shop = open(urls, { timeoutMs: 60_000 })
    let user
    const fetch = async () => user === undefined
      ? new Response(null, { status: 401 })
      : Response.json(await shop.narrowToken({ allow: [{ bucket: 'carts', key: user, write: true }] }))
    ${printed}
    const copies = []
    for (user of ['ada', 'bob']) {
      await shop.documents('carts').set(user, { owner: user })
      copies.push(await userChanged(user))
      assert.deepEqual(copies.at(-1).get(user), { owner: user })
    }
    user = undefined
    await userChanged(user)
    await assert.rejects(db.documents('carts').get('bob'), { code: 'UNAUTHENTICATED' })
    await Promise.all(copies.map((copy) => copy.error ?? new Promise((ended) => copy.subscribeToStatus(() => copy.error && ended()))))
    assert.deepEqual(copies.map(({ size }) => size), [0, 0])
    process.exit(7)`
    t.deepEqual(await runNode(application(t, { 'page.mjs': program }), 'page.mjs'), { ending: 7, output: '' })
  },
)
