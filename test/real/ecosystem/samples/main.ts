/**
 * `npm run part -- samples`: installs the tarball of `rotunda-client` beside the libraries that the manual uses. Every sample
 * must compile there, and run to its end on a test cluster. Tests in test/real/ecosystem/hosts and test/real/manual call the functions that
 * samples only declare.
 *
 *   node dist/test/real/ecosystem/samples/main.js [PAGE…]
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { transform } from 'esbuild'
import { startTestCluster } from '../../../../src/testing/index.js'
import { ROOT } from '../../../house/repository.js'
import { runNode } from '../hosts/application.js'
import { FRAMES } from './frames.js'
import { GIVEN, pagesIn, pagesOfManual, type Sample, samplesOf, textOf } from './samples.js'

const script = (file: string) => import(pathToFileURL(join(ROOT, file)).href)
const { packClient } = await script('native/packaging/pack.mjs')
const { npmScript } = await script('native/packaging/npm.mjs')
const { versionOf } = await script('test/real/ecosystem/adapters/versions.mjs')

const PEERS = '@fastify/rate-limit @fastify/session better-auth express-rate-limit express-session unstorage'
const OTHERS = `@fastify/cookie@11 @nestjs/throttler@6 @opentelemetry/api@1 @types/express-session@1 @types/node@26
  cacheable@3 eventsource@5 express@5 fastify@5 rate-limiter-flexible@11 react@19 react-test-renderer@19 zod@4`
const LIBRARIES: string[] = [
  ...PEERS.split(' ').map((name) => versionOf(name, 'newest')),
  versionOf('keyv', 'newest', 6),
  ...OTHERS.split(/\s+/),
]

/** Its package has no types for this file. */
const UNTYPED = `declare module 'rate-limiter-flexible/lib/RateLimiterStoreAbstract.js' {
  export default class { constructor(options: object); points: number; consume(key: string): Promise<object> }
}`

/** Its programs take arguments and input, so test/real/ecosystem/hosts/tutorial.test.ts runs them. */
const TUTORIAL = 'docs/start/tutorial.md'
/** test/real/ecosystem/hosts/atomic-manual.test.ts and test/real/ecosystem/examples/generated-client.ts run these samples. */
const IN_OTHER_LANGUAGES = [
  ...['go', 'java', 'python'].map((language) => ['docs/develop/other-languages.md', language]),
  ['docs/reference/http.md', 'python'],
]
/** The languages of commands, output and configuration. */
const NO_PROGRAMS = ['sh', 'console', 'text', 'json', 'yaml', 'nginx', 'haproxy']

const SAMPLES = pagesOfManual().flatMap(samplesOf)
const asked = process.argv.slice(2)
assert.deepEqual(
  asked.filter((page) => !pagesOfManual().includes(page)),
  [],
  'not pages of the manual',
)

const folder = mkdtempSync(join(tmpdir(), 'rotunda-samples-'))
process.on('exit', () => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }))

function write(file: string, text: string): void {
  mkdirSync(dirname(join(folder, file)), { recursive: true })
  writeFileSync(join(folder, file), text)
}

write('package.json', '{ "private": true }')
const flags = [
  '--ignore-scripts',
  '--no-audit',
  '--no-fund',
  '--no-package-lock',
  '--prefer-offline',
  '--loglevel=error',
]
const tarball = await packClient(join(folder, 'packed'))
execFileSync(process.execPath, [npmScript(), 'install', ...flags, tarball, ...LIBRARIES], {
  cwd: folder,
  stdio: 'inherit',
})
symlinkSync(ROOT, join(folder, 'node_modules', 'rotunda'), 'junction')
write('untyped.d.ts', UNTYPED)
write('given.mts', GIVEN)
write('given.mjs', (await transform(GIVEN, { loader: 'ts' })).code)

const folderOf = (page: string): string => page.replaceAll('/', '-')
const pathOf = ({ page, file }: Sample): string => `${folderOf(page)}/${file}`
const isTyped = ({ file }: Sample): boolean => file.endsWith('ts')

// A user copies the files of the recipes out of the installed package.
const recipes = join(folder, 'node_modules/rotunda-client/examples/recipes')
for (const page of pagesIn('docs/recipes')) cpSync(recipes, join(folder, folderOf(page)), { recursive: true })

test('no page has a program that is not taken for a sample', () => {
  const others = pagesOfManual().flatMap((page) => {
    const fences = [...textOf(page).matchAll(/(?:```|~~~)(.*)/g)]
    const languages = fences.filter((_, index) => index % 2 === 0).map(([, language]) => language!)
    assert.equal(languages.filter((one) => /^(jsx?|ts)$/.test(one)).length, samplesOf(page).length, page)
    return languages
      .filter((one) => !['js', 'jsx', 'ts', ...NO_PROGRAMS].includes(one))
      .map((one) => [page, one])
  })
  assert.deepEqual(others, IN_OTHER_LANGUAGES)
})

test('each frame fits exactly one sample', () => {
  for (const { page, text } of FRAMES)
    assert.equal(SAMPLES.filter((one) => one.page === page && one.code.includes(text)).length, 1, text)
})

/** Returns the compiler's errors. Their paths name the page and the line of the sample. */
async function compile(samples: readonly Sample[], strict: boolean, more = {}): Promise<string[]> {
  const compilerOptions = {
    ...{ strict, allowJs: true, checkJs: !strict, noEmit: true, skipLibCheck: true, strictNullChecks: true },
    ...{ module: 'nodenext', target: 'esnext', lib: ['esnext', 'dom'], types: ['node'] },
    ...more,
  }
  for (const sample of samples) write(pathOf(sample), sample.program)
  write('tsconfig.json', JSON.stringify({ compilerOptions, files: ['untyped.d.ts', ...samples.map(pathOf)] }))
  const { ending, output } = await runNode(folder, join(ROOT, 'node_modules/typescript/bin/tsc'))
  assert.ok(ending === 0 || output.includes('error TS'), `the compiler ended with ${ending}: ${output}`)
  return output.split(/\n(?=\S)/).filter((error) => error.trim() !== '')
}

test('the TypeScript samples compile with strict checks', async () => {
  assert.deepEqual(await compile(SAMPLES.filter(isTyped), true), [])
})

test('the TypeScript samples compile for a bundler, with exact optional properties', async () => {
  const program = `import { open } from 'rotunda-client'
    import driver from 'rotunda-client/unstorage'
    const { X } = process.env
    await open('', { token: X, tls: { ca: X, cert: X, key: X } }).bucket('b').get('k', { signal: undefined })
    driver({ url: X, token: X, bucket: X })`
  const unset = { page: 'unset', line: 1, code: program, file: 'options.mts', program }
  const settings = { module: 'esnext', moduleResolution: 'bundler', exactOptionalPropertyTypes: true }
  assert.deepEqual(await compile([unset, ...SAMPLES.filter(isTyped)], true, settings), [])
})

test('the JavaScript samples use only calls and options that the client has', async () => {
  const wrong = "import { db } from '../given.mjs'\nawait db.bucket('b').set('k', 1, { ttl: 1 })"
  const canary = { page: 'canary', line: 1, code: wrong, file: 'wrong.mjs', program: wrong }
  const errors = await compile([canary, ...SAMPLES.filter((sample) => !isTyped(sample))], false)
  // JavaScript cannot name the type of a bucket's values, and need not prove that a value is there.
  const ofValues =
    /'unknown'|type '\{\}'|possibly '(undefined|null)'|type '(undefined|null)' is not assignable|spread types/i
  // Node's types of a tracing channel know nothing of its messages, and demand all five subscribers.
  const ofTracing = /on type 'object'|TracingChannelSubscribers/
  const left = errors.filter((error) => !ofValues.test(error) && !ofTracing.test(error))
  assert.ok(left.some((error) => error.startsWith('canary/')))
  assert.deepEqual(
    left.filter((error) => !error.startsWith('canary/')),
    [],
  )
})

const DONE = 7

const isTest = ({ code }: Sample): boolean => code.includes("from 'node:test'")

/** The program for this cluster. It exits with DONE at its end, or at its first output if it has no end. */
async function runnable(sample: Sample, urls: readonly string[]): Promise<string> {
  const { code, program } = sample
  const isEndless = /^(for await .*\.watch\(|while \(true\))/m.test(code)
  // A test runs after the end of its file, and a file may be imported by another sample.
  const endsByItself = isTest(sample) || code.includes('export default')
  const source = `${isEndless ? `console.log = () => process.exit(${DONE})` : ''}
    ${program.replace(/\b(connect|open)\((?:\[.*?\]|'.*?')/g, `$1(${JSON.stringify(urls)}`)}
    ${endsByItself ? `process.exitCode ??= ${DONE}` : `process.exit(${DONE})`}`
  return (await transform(source, { loader: 'ts', target: 'node26' })).code
}

for (const page of new Set(SAMPLES.map((sample) => sample.page))) {
  if (page === TUTORIAL || (asked.length > 0 && !asked.includes(page))) continue
  test(page, async (t) => {
    const cluster = await startTestCluster(
      page === 'docs/operate/sites.md' ? { sites: { east: 2, west: 2 } } : {},
    )
    t.after(() => cluster.stop())
    // A watch of carts has something to show.
    await cluster.documents('shop').set('ada', { items: { tea: 1 } }, { timeoutMs: 60_000 })
    process.env.ROTUNDA_URL = cluster.urls.join()
    for (const sample of SAMPLES.filter((one) => one.page === page))
      await t.test(`the sample in line ${sample.line} runs`, async () => {
        const file = pathOf(sample).replace(/ts$/, 'js')
        write(file, await runnable(sample, cluster.urls))
        const { ending, output } = await runNode(folder, file)
        // The page says so of a test that shows a bug.
        const error = /^\n\nThe test fails with `(\w+)`/.exec(
          textOf(page).split(`${sample.code}\`\`\``)[1] ?? '',
        )?.[1]
        assert.equal(ending, error === undefined ? DONE : 1, output)
        assert.ok(output.includes(error ?? ''), output)
      })
  })
}
