import { spawnSync } from 'node:child_process'
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import path from 'node:path'
import test from 'ava'
import { thisRuntime } from '#native'
import { scratchFolder } from '../support/scratch.js'
import { ROOT } from './repository.js'
import { documents } from './rules/documents.js'

/** Imitates an install from a git URL: npm clones into its cache, runs `prepare`, and packs the result. */
const scratch = scratchFolder()

/** A clone before `prepare`, with the slow build outputs already in place. */
function clone(folder: string): string {
  mkdirSync(folder, { recursive: true })
  // An installed example links back to the checkout, and Node follows that loop in a recursive listing.
  const filter = (source: string) => path.basename(source) !== 'node_modules'
  for (const entry of readdirSync(ROOT)) {
    if (!['.git', 'target'].includes(entry))
      cpSync(path.join(ROOT, entry), path.join(folder, entry), { recursive: true, filter })
  }
  symlinkSync(path.join(ROOT, 'node_modules'), path.join(folder, 'node_modules'), 'junction')
  return folder
}

function node(folder: string, ...args: string[]) {
  const env = { ...process.env, NODE_OPTIONS: '', ROCKSDB_PREBUILD: '', npm_package_resolved: folder }
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { cwd: folder, env, encoding: 'utf8' })
  return { status, out: stdout + stderr }
}

function filesBelow(folder: string): string[] {
  return readdirSync(folder, { withFileTypes: true, recursive: true })
    .filter((entry) => entry.isFile())
    .map((entry) => path.relative(folder, path.join(entry.parentPath, entry.name)))
    .map((file) => file.split(path.sep).join('/'))
}

test('a clone that npm packs becomes the package: built, without scripts, with pages that lead somewhere', (t) => {
  const folder = clone(path.join(scratch, '_cacache', 'tmp', 'git-cloneAbC123'))
  t.deepEqual(node(folder, 'native/prepare.mjs'), { status: 0, out: '' })
  const manifest = JSON.parse(readFileSync(path.join(folder, 'package.json'), 'utf8'))
  t.false('scripts' in manifest || 'private' in manifest)
  t.false('os' in manifest || 'cpu' in manifest || 'libc' in manifest)
  t.deepEqual(manifest.bundleDependencies, ['rocksdb'])
  const pages = ['CHANGELOG.md', 'LICENSE', 'README.md', 'SECURITY.md', 'THIRD-PARTY-NOTICES.txt']
  t.deepEqual(manifest.files, [...pages, 'dist', 'docs', 'examples', 'native', 'sbom.cdx.json'])
  t.deepEqual(readdirSync(path.join(folder, 'dist')), ['src'])
  const bundled = path.join(folder, 'node_modules', 'rocksdb')
  t.false('scripts' in JSON.parse(readFileSync(path.join(bundled, 'package.json'), 'utf8')))
  t.false(existsSync(path.join(bundled, 'prebuilds')))
  t.deepEqual(node(folder, 'native/rotunda.cjs', '--version'), { status: 0, out: `${manifest.version}\n` })
  const load = "const native = require('./native/load.cjs'); native.loadKernel(); native.loadRocksdb()"
  t.deepEqual(node(folder, '-e', load), { status: 0, out: '' })

  const shipped = filesBelow(folder).filter((file) => manifest.files.includes(file.split('/')[0]))
  const sources = shipped.map((file) => ({
    path: file,
    text: file.endsWith('.md') ? readFileSync(path.join(folder, file), 'utf8') : '',
  }))
  const leadNowhere = documents(sources).filter(({ what }) => !what.startsWith('no such file'))
  t.deepEqual(leadNowhere, [])
  const recipe = sources.find(({ path: file }) => file === 'docs/recipes/devices.md')!.text
  t.true(recipe.includes('(../../examples/recipes/devices.mjs)'))
  const readme = sources.find(({ path: file }) => file === 'README.md')!.text
  t.regex(readme, /npx rotunda dev/)
  t.regex(readme, /\[JavaScript client\]\(docs\/develop\/client\.md\)/)
  t.notRegex(readme, /npm (ci|start|test|run)|CONTRIBUTING/)
})

/** The platform fields of a package that holds these prebuilds beside this machine's binaries. */
function platformFields(...prebuilds: string[]) {
  const folder = mkdtempSync(path.join(scratch, 'staged-'))
  const [staged, prebuilt] = [path.join(folder, 'package'), path.join(folder, 'prebuilt')]
  for (const file of prebuilds.map((name) => path.join(prebuilt, name))) {
    mkdirSync(path.dirname(file), { recursive: true })
    writeFileSync(file, '')
  }
  const script = `import { stage } from './native/packaging/stage.mjs'
    stage(process.argv[1], { prebuilt: process.argv[2] })`
  const { status, out } = node(ROOT, '--input-type=module', '-e', script, staged, prebuilt)
  if (status !== 0) throw new Error(out)
  const { os, cpu, libc } = JSON.parse(readFileSync(path.join(staged, 'package.json'), 'utf8'))
  return { os, cpu, libc }
}

test('a package tells npm the platform that it was packed on', (t) => {
  const { platform, arch, libc } = thisRuntime()
  t.deepEqual(platformFields(), { os: [platform], cpu: [arch], libc: libc === '' ? undefined : [libc] })
})

test('a package names every platform with both bindings, and no libc unless all are Linux', (t) => {
  const fields = platformFields(
    'kernel/prebuilds/aix-ppc64/kernel.napi.node',
    'rocksdb/prebuilds/aix-ppc64/rocksdb.napi.node',
    'kernel/prebuilds/sunos-sparc/kernel.napi.node',
  )
  t.deepEqual(fields, { os: ['aix', process.platform], cpu: [process.arch, 'ppc64'].sort(), libc: undefined })
})

const withTerminal = process.platform === 'linux' && existsSync('/usr/bin/script') ? test : test.skip

withTerminal('an install from git says on the terminal what it does, although npm hides its output', (t) => {
  // Without sources the build ends at its first step.
  const folder = path.join(scratch, '_cacache', 'tmp', 'git-cloneTerminal')
  for (const file of [
    'native/prepare.mjs',
    'native/prepare',
    'native/load.cjs',
    'node_modules/node-gyp-build',
  ])
    cpSync(path.join(ROOT, file), path.join(folder, file), { recursive: true })
  const env = { ...process.env, NODE: process.execPath, npm_package_resolved: folder }
  const hidden = '"$NODE" native/prepare.mjs >/dev/null 2>&1'
  const { stdout } = spawnSync('script', ['-qc', hidden, '/dev/null'], { cwd: folder, env, encoding: 'utf8' })
  t.regex(stdout, /rotunda: An install from git compiles .* five minutes/)
})

test('a checkout stays a checkout, also when npm packs it', (t) => {
  const folder = clone(path.join(scratch, 'git-clone'))
  t.deepEqual(node(folder, 'native/prepare.mjs'), { status: 0, out: '' })
  t.true(existsSync(path.join(folder, 'src', 'main.ts')))
  t.regex(readFileSync(path.join(folder, 'package.json'), 'utf8'), /"private": true/)
})

test('installed from a git URL by an npm that runs no scripts, the command says why it cannot run', (t) => {
  const folder = path.join(scratch, 'user', 'node_modules', 'rotunda')
  cpSync(path.join(ROOT, 'native', 'rotunda.cjs'), path.join(folder, 'native', 'rotunda.cjs'))
  const said = node(folder, 'native/rotunda.cjs', 'dev')
  t.is(said.status, 1)
  t.regex(said.out, /^Rotunda is not compiled yet: [^\n]*ran no script[^\n]*--ignore-scripts=false[^\n]*\n$/)
})

test('the build of the image gets each file that the package takes as it is', (t) => {
  const allowed = readFileSync(path.join(ROOT, '.dockerignore'), 'utf8').match(/(?<=^!).+/gm)!
  const print = "import('./native/packaging/stage.mjs').then(({ AS_IT_IS }) => console.log(AS_IT_IS.join()))"
  const files = node(ROOT, '-e', print).out.trim().split(',')
  t.deepEqual(
    files.filter((file) => !allowed.some((one) => `${file}/`.startsWith(`${one}/`))),
    [],
  )
})
