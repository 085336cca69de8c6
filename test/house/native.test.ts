import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import test from 'ava'
import { findBinary, type Runtime, thisRuntime, wouldAbort } from '#native'
import { scratchFolder } from '../support/scratch.js'
import { ROOT } from './repository.js'

/** Tests the native loaders in scratch folders: their errors for missing parts, and what they must never do. */
const scratch = scratchFolder()

let folders = 0

/** A package folder with the loader in it and our node_modules beside it, without any binary of ours. */
function emptyCheckout(...extra: string[]): string {
  const folder = path.join(scratch, `checkout-${folders++}`)
  for (const file of [
    'native/load.cjs',
    'native/rotunda.cjs',
    'native/prepare.mjs',
    'native/prepare',
    'package.json',
    ...extra,
  ]) {
    cpSync(path.join(ROOT, file), path.join(folder, file), {
      recursive: true,
      filter: (from) => !from.includes('target'),
    })
  }
  symlinkSync(path.join(ROOT, 'node_modules'), path.join(folder, 'node_modules'), 'junction')
  return folder
}

interface Said {
  readonly status: number | null
  readonly signal: string | null
  readonly out: string
}

function node(folder: string, args: readonly string[], env: Record<string, string> = {}): Said {
  const clean = { ...process.env, ROCKSDB_PREBUILD: '', NODE_OPTIONS: '', ...env }
  const { status, signal, stdout, stderr } = spawnSync(process.execPath, args, {
    cwd: folder,
    env: clean,
    encoding: 'utf8',
  })
  return { status, signal, out: stdout + stderr }
}

/** Runs the loader and prints the outcome. */
function loadIn(folder: string, what: 'loadKernel' | 'loadRocksdb', env: Record<string, string> = {}): Said {
  const script = `const native = require('./native/load.cjs'); try { native.${what}(); console.log('loaded') } catch (e) { console.log(e.name, e.code, e.message) }`
  return node(folder, ['-e', script], env)
}

const linux: Runtime = { platform: 'linux', arch: 'x64', libc: 'glibc' }
const stock = path.join(scratch, 'stock')
const stockFile = path.join(stock, 'prebuilds', 'linux-x64', 'node.napi.glibc.node')

test('the stock binary would abort with glibc, but not with musl or on other systems, nor would a build of our own', (t) => {
  t.true(wouldAbort(stockFile, stock, linux))
  t.false(wouldAbort(stockFile, stock, { ...linux, libc: 'musl' }))
  t.false(wouldAbort(stockFile, stock, { ...linux, platform: 'darwin', libc: '' }))
  t.false(wouldAbort(path.join(stock, 'build', 'Release', 'leveldown.node'), stock, linux))
  t.false(
    wouldAbort(
      path.join(scratch, 'native', 'rocksdb', 'prebuilds', 'linux-x64', 'rocksdb.napi.glibc.node'),
      stock,
      linux,
    ),
  )
})

const onGlibc = process.platform === 'linux' && process.arch === 'x64' ? test : test.skip

onGlibc('the stock binary is refused, not tried', (t) => {
  const said = loadIn(emptyCheckout(), 'loadRocksdb')
  t.is(said.signal, null)
  t.regex(said.out, /^NativeError ROCKSDB_WOULD_ABORT .*would end this process/)
})

onGlibc('ROCKSDB_PREBUILD does not get around that', (t) => {
  const folder = emptyCheckout()
  const said = loadIn(folder, 'loadRocksdb', {
    ROCKSDB_PREBUILD: path.join(folder, 'node_modules', 'rocksdb'),
  })
  t.regex(said.out, /^NativeError ROCKSDB_WOULD_ABORT/)
})

test('the command refuses an old Node before it loads anything', (t) => {
  const old = `Object.defineProperty(process, 'versions', { value: { node: '24.1.0' } }); require('./native/rotunda.cjs')`
  const { status, out } = node(ROOT, ['-e', old])
  const least = /\d+/.exec(JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8')).engines.node)
  t.deepEqual([status, out], [2, `Rotunda needs Node.js ${least} or later, and this is 24.1.0.\n`])
})

test('a ROCKSDB_PREBUILD with nothing in it is said, not passed over', (t) => {
  const said = loadIn(emptyCheckout(), 'loadRocksdb', { ROCKSDB_PREBUILD: scratch })
  t.regex(said.out, /^NativeError ROCKSDB_MISSING .*ROCKSDB_PREBUILD=/)
})

test('a checkout without the core says how to build it', (t) => {
  const said = loadIn(emptyCheckout('Cargo.toml'), 'loadKernel')
  t.regex(said.out, /^NativeError KERNEL_MISSING .*Run `npm run prepare` to build it/)
})

/** An installed package with these files below native/. */
function packageWith(files: Record<string, string | Buffer>): string {
  const folder = emptyCheckout()
  for (const [name, content] of Object.entries(files)) {
    const file = path.join(folder, 'native', name)
    mkdirSync(path.dirname(file), { recursive: true })
    writeFileSync(file, content)
  }
  return folder
}

test('a package for other platforms names those that have both bindings, with their libc', (t) => {
  const folder = packageWith({
    'kernel/prebuilds/linux-s390x/kernel.napi.glibc.node': '',
    'kernel/prebuilds/linux-s390x/kernel.napi.musl.node': '',
    'kernel/prebuilds/sunos-sparc/kernel.napi.node': '',
    'rocksdb/prebuilds/linux-s390x/rocksdb.napi.glibc.node': '',
    'rocksdb/prebuilds/sunos-sparc/rocksdb.napi.node': '',
  })
  t.regex(
    loadIn(folder, 'loadKernel').out,
    /^NativeError KERNEL_MISSING .*was made for linux-s390x-glibc, sunos-sparc: use one of these/,
  )
})

const withGlibc = thisRuntime().libc === 'glibc' ? test : test.skip

withGlibc('a package that needs a newer glibc says so', (t) => {
  const core = readFileSync(findBinary(path.join(ROOT, 'native', 'kernel'))!, 'latin1')
  const newer = Buffer.from(core.replaceAll(/GLIBC_2\.\d\d\0/g, 'GLIBC_2.99\0'), 'latin1')
  const folder = packageWith({ [`kernel/prebuilds/linux-${process.arch}/kernel.napi.glibc.node`]: newer })
  t.regex(
    loadIn(folder, 'loadKernel').out,
    /^NativeError KERNEL_UNLOADABLE .*GLIBC_2\.99.*built on a newer Linux than this one/,
  )
})

test('a damaged core is an error with a cause, not an exception from nowhere', (t) => {
  const folder = emptyCheckout('Cargo.toml')
  mkdirSync(path.join(folder, 'native', 'kernel', 'build', 'Release'), { recursive: true })
  writeFileSync(path.join(folder, 'native', 'kernel', 'build', 'Release', 'kernel.node'), 'no binary')
  t.regex(loadIn(folder, 'loadKernel').out, /^NativeError KERNEL_UNLOADABLE/)
})

test('both bindings load here', (t) => {
  t.is(loadIn(ROOT, 'loadKernel').out, 'loaded\n')
  t.is(loadIn(ROOT, 'loadRocksdb').out, 'loaded\n')
})

const onWindows = process.platform === 'win32' ? test : test.skip

onWindows('the core needs no Visual C++ runtime, which a clean Windows lacks (needs Windows)', (t) => {
  const imports = readFileSync(findBinary(path.join(ROOT, 'native', 'kernel'))!, 'latin1').match(
    /[\w-]+\.dll/gi,
  )
  t.regex(`${imports}`, /kernel32/i)
  t.notRegex(`${imports}`, /vcruntime/i)
})

test('prepare without Rust is one sentence and exit code 1', (t) => {
  const folder = emptyCheckout('Cargo.toml', 'Cargo.lock', 'crates')
  const said = node(folder, ['native/prepare.mjs'], { PATH: scratch, Path: scratch })
  t.is(said.status, 1)
  t.is(said.out.trim().split('\n').length, 1)
  t.regex(said.out, /install Rust \(https:\/\/rustup\.rs\), then run this command again/)
})

test('prepare in a copy of the package, which has no sources, takes the core that is there or says what is missing', (t) => {
  const folder = emptyCheckout()
  const said = node(folder, ['native/prepare.mjs'])
  t.is(said.status, 1)
  t.regex(
    said.out.trim(),
    /^Rotunda's native core for \S+ is missing here, and so are the sources \(crates\/\).*repository\.$/,
  )
  const release = path.join('native', 'kernel', 'build', 'Release')
  mkdirSync(path.join(folder, release), { recursive: true })
  cpSync(path.join(ROOT, release, 'kernel.node'), path.join(folder, release, 'kernel.node'))
  const again = node(folder, [
    '-e',
    "import('./native/prepare/kernel.mjs').then((part) => part.prepareKernel())",
  ])
  t.like(again, { status: 0, out: '' })
})

test('prepare has nothing to say where all is there', (t) => {
  const said = node(ROOT, ['native/prepare.mjs'])
  t.deepEqual(said, { status: 0, signal: null, out: '' })
})

test('the command before the first build says what to run', (t) => {
  const said = node(emptyCheckout(), ['native/rotunda.cjs', '--version'])
  t.is(said.status, 1)
  t.regex(said.out, /^Rotunda is not compiled yet: run `npm run build` first\.\n$/)
})

/** A main.js that fills the thread pool and then counts the threads of this process. */
const COUNT_THREADS = `
import { readdirSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { pbkdf2 } from 'node:crypto'
await readFile('/proc/self/stat')
await new Promise((done) => { for (let i = 0; i < 64; i++) pbkdf2('a', 'b', 1, 8, 'sha1', done) })
console.log(process.env.UV_THREADPOOL_SIZE, readdirSync('/proc/self/task').length)
`
const onProc = process.platform === 'linux' ? test : test.skip

onProc('the command sizes the thread pool before Node uses it, and leaves an operator’s size alone', (t) => {
  const folder = emptyCheckout()
  mkdirSync(path.join(folder, 'dist', 'src', 'bundle'), { recursive: true })
  writeFileSync(path.join(folder, 'dist', 'src', 'bundle', 'main.js'), COUNT_THREADS)
  const counted = (env: Record<string, string>): [size: number, threads: number] => {
    const [size, threads] = node(folder, ['native/rotunda.cjs'], env).out.trim().split(' ').map(Number)
    return [size!, threads!]
  }
  const [ownSize, ownThreads] = counted({})
  const [askedSize, askedThreads] = counted({ UV_THREADPOOL_SIZE: '2' })
  t.is(askedSize, 2)
  t.true(ownSize > 4)
  t.is(ownThreads - askedThreads, ownSize - 2)
})

onProc('lookups leave threads free even if a preloaded module has started the pool', (t) => {
  const folder = emptyCheckout()
  const resources = pathToFileURL(path.join(ROOT, 'dist', 'src', 'io', 'resources.js'))
  const main = `import { readThreads } from '${resources}'\nconsole.log(readThreads(), process.env.UV_THREADPOOL_SIZE)`
  mkdirSync(path.join(folder, 'dist', 'src', 'bundle'), { recursive: true })
  writeFileSync(path.join(folder, 'dist', 'src', 'bundle', 'main.js'), main)
  writeFileSync(path.join(folder, 'idle.cjs'), '')
  writeFileSync(path.join(folder, 'reads.mjs'), "await (await import('node:fs/promises')).stat('.')")
  const lookups = (options: string[], env = {}) => node(folder, [...options, 'native/rotunda.cjs'], env).out
  t.is(lookups([]), '18 24\n')
  t.is(lookups(['--require', './idle.cjs']), '18 24\n')
  t.is(lookups(['--import', './reads.mjs']), '2 24\n')
  t.is(lookups(['--import', './reads.mjs'], { UV_THREADPOOL_SIZE: '18' }), '12 18\n')
  // A program that embeds a node, and sets the variable as dotenv does.
  writeFileSync(path.join(folder, 'app.mjs'), `process.env.UV_THREADPOOL_SIZE = '24'\n${main}`)
  t.is(node(folder, ['app.mjs'], {}).out, '2 24\n')
  t.is(node(folder, ['app.mjs'], { UV_THREADPOOL_SIZE: '18' }).out, '12 24\n')
})

test('the command and the sources change no flag of a running V8, except to reach gc', (t) => {
  const sources = readdirSync(path.join(ROOT, 'src'), { recursive: true, encoding: 'utf8' })
  const files = [
    'native/rotunda.cjs',
    ...sources.filter((file) => file.endsWith('.ts')).map((file) => `src/${file}`),
  ]
  const flags = files.flatMap(
    (file) => readFileSync(path.join(ROOT, file), 'utf8').match(/(?<=setFlagsFromString\()[^)]*/g) ?? [],
  )
  t.deepEqual(flags, ["'--expose-gc'", "'--no-expose-gc'"])
})

test('the command is what package.json says, and can be run', (t) => {
  const manifest = JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8')) as {
    bin: { rotunda: string }
  }
  t.is(manifest.bin.rotunda, 'native/rotunda.cjs')
  t.regex(readFileSync(path.join(ROOT, manifest.bin.rotunda), 'utf8'), /^#!\/usr\/bin\/env node\n/)
})
