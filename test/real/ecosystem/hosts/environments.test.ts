/**
 * The package in bundles, under fake timers and in other realms. These tests imitate the tools; `npm run part -- hosts` runs
 * the real ones.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { createRequire, isBuiltin } from 'node:module'
import { join } from 'node:path'
import { compileFunction, createContext, runInContext, runInNewContext } from 'node:vm'
import test from 'ava'
import { build } from 'esbuild'
import { union } from '../../../../src/client/node.js'
import { startTestCluster } from '../../../../src/testing/index.js'
import { ROOT } from '../../../house/repository.js'
import { application, runNode, TYPED_PROGRAM, withMaskedFrames } from './application.js'

const cluster = await startTestCluster()
test.after.always(() => cluster.stop())

for (const [format, outfile, head] of [
  ['esm', 'out.mjs', "import { connect } from 'rotunda/client'"],
  ['cjs', 'out.cjs', "const { connect } = require('rotunda/client')"],
] as const) {
  test(`a server bundle (${format}) sends masked frames, although bufferutil is an empty module`, async (t) => {
    const program = `${head}
      connect('${withMaskedFrames(cluster.urls[0]!)}', { direct: false }).then(async (db) => {
        await db.bucket('b').set('${format}', 'x'.repeat(5000))
        console.log(String((await db.bucket('b').get('${format}')).value.length))
      })`
    const folder = application(t, { 'app.js': program, 'empty.js': '' })
    const options = { bundle: true, platform: 'node', alias: { bufferutil: './empty.js' } } as const
    await build({ ...options, absWorkingDir: folder, entryPoints: ['app.js'], format, outfile })
    t.deepEqual(await runNode(folder, outfile), { ending: 0, output: '5000\n' })
  })
}

test('a browser bundle that requires the client gets nothing of Node', async (t) => {
  const stdin = { contents: "require('rotunda/client')", resolveDir: application(t) }
  const { metafile, outputFiles } = await build({ stdin, bundle: true, write: false, metafile: true })
  t.regex(Object.keys(metafile.inputs).join(), /client-browser\.js/)
  t.notRegex(outputFiles[0]!.text, /nodePlatform|requireOutside/)
})

test('a client starts from few files, without TLS, and its errors name its classes and methods', async (t) => {
  const program = `import { connect, RotundaError } from 'rotunda/client'
    const db = await connect('${cluster.urls[0]}', { timeoutMs: 60_000 })
    const error = await db.bucket('b').touch('k', { ttlMs: 0 }).catch((thrown) => thrown)
    const hasTls = process.moduleLoadList.includes('NativeModule tls')
    console.log(error.constructor === RotundaError, RotundaError.name, /at PlainBucket\\.touch /.test(error.stack), hasTls)`
  const folder = application(t, { 'app.mjs': program })
  t.deepEqual(await runNode(folder, 'app.mjs'), { ending: 0, output: 'true RotundaError true false\n' })
  const options = { bundle: true, platform: 'node', format: 'esm', write: false, metafile: true } as const
  const { metafile } = await build({ ...options, absWorkingDir: folder, entryPoints: ['app.mjs'] })
  t.true(Object.keys(metafile.inputs).length <= 12, Object.keys(metafile.inputs).join())
})

test('the exports and the command have each module of the client once', (t) => {
  const folder = join(ROOT, 'dist', 'src', 'bundle')
  const files = readdirSync(folder).filter((file) => file.endsWith('.js'))
  const texts = files.map((file) => readFileSync(join(folder, file), 'utf8'))
  const modules = texts.flatMap((text) => [...new Set(text.match(/^\/\/ (dist\/)?src\/\S+$/gm))])
  t.true(modules.some((name) => name.includes('src/client/errors.')))
  t.deepEqual(modules, [...new Set(modules)])
  t.false(texts.some((text) => /["']\.\.\/(client|adapters)\//.test(text)))
})

test('calls are answered under fake timers, with the Uint8Array of another realm as in jsdom', async (t) => {
  const program = `import { mock } from 'node:test'
    import { runInNewContext } from 'node:vm'
    import { startTestCluster } from 'rotunda/testing'
    mock.timers.enable()
    globalThis.Uint8Array = runInNewContext('Uint8Array')
    const cluster = await startTestCluster()
    await cluster.bucket('b').set('k', 'answered')
    console.log((await cluster.bucket('b').get('k')).value)
    await cluster.stop()`
  const folder = application(t, { 'app.mjs': program })
  t.deepEqual(await runNode(folder, '--no-warnings', 'app.mjs'), { ending: 0, output: 'answered\n' })
})

// This and the next are serial. The cluster shares its thread with all tests, and compiling or staging holds it for seconds.
test.serial('values of another realm are stored and merged like our own', async (t) => {
  const foreign = runInNewContext('({ at: new Date(5), map: new Map([[1, new Set([2])]]) })')
  const own = { map: new Map([[1, new Set([2])]]), at: new Date(5) }
  const bucket = cluster.bucket('realms', { codec: 'msgpack' })
  await bucket.set(runInNewContext('new Uint8Array([107])'), foreign)
  t.deepEqual((await bucket.get('k')).value, own)
  t.is(union([[foreign], [own]]).length, 1)
})

test.serial(
  'a sandbox that loads only CommonJS, like that of Jest, gets values of its own realm',
  async (t) => {
    const parsingContext = createContext({ process, URL })
    const requireFrom =
      (parent: string) =>
      (name: string): unknown => {
        if (isBuiltin(name)) return process.getBuiltinModule(name)
        const file = createRequire(parent).resolve(name)
        const module = { exports: {}, require: requireFrom(file) }
        const load = compileFunction(
          readFileSync(file, 'utf8'),
          ['module', 'exports', 'require', '__filename'],
          { parsingContext },
        )
        load(module, module.exports, module.require, file)
        return module.exports
      }
    parsingContext.require = requireFrom(import.meta.filename)
    const program = `(async () => {
    const node = await require('rotunda').startNode({ name: 'a', engine: 'memory', listen: '127.0.0.1:0', peerListen: '127.0.0.1:0' })
    const db = await require('rotunda/client').connect(node.url)
    await db.bucket('b').set('k', [1])
    const reads = [await db.bucket('b').get('k'), await node.bucket('b').get('k')]
    await db.close()
    await node.stop()
    return reads.every(({ value }) => value instanceof Array)
  })()`
    t.true(await runInContext(program, parsingContext))
  },
)

test('a CommonJS file finds the types with node16', async (t) => {
  const folder = application(t, { 'app.cts': TYPED_PROGRAM })
  const tsc = join(ROOT, 'node_modules', 'typescript', 'bin', 'tsc')
  const flags = ['--module', 'node16', '--strict', '--noEmit', '--skipLibCheck']
  t.deepEqual(await runNode(folder, tsc, ...flags, 'app.cts'), { ending: 0, output: '' })
})

test('every export can be required, and has types for require and for import', (t) => {
  const { exports } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))
  for (const subpath of Object.keys(exports).filter((name) => !name.endsWith('.json'))) {
    t.regex(exports[subpath].require, /^\.\/dist\/src\/commonjs\/[\w-]+\.cjs$/, subpath)
    for (const way of ['require', 'default'])
      t.true(existsSync(join(ROOT, exports[subpath].types[way])), subpath)
  }
})
