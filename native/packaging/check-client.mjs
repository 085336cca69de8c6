/**
 * Packs `rotunda-client` and installs it into an empty folder. Checks that it is small and has no dependencies, that its
 * types pass the strictest settings, and that its clients and stores read and write on a real node.
 *
 *   node native/packaging/check-client.mjs [TARBALL]
 */
import { mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { filesUnder, ROOT, readIfThere, run, say } from '../prepare/run.mjs'
import { npmScript } from './npm.mjs'
import { freePorts, startNode } from './one-node.mjs'
import { packClient } from './pack.mjs'

const scratch = mkdtempSync(path.join(os.tmpdir(), 'rotunda-client-'))
const folder = path.join(scratch, 'a user')
const installed = path.join(folder, 'node_modules', 'rotunda-client')
const TSC = path.join(ROOT, 'node_modules', 'typescript', 'bin', 'tsc')

const EXPECTED =
  /^(package\.json|LICENSE|[A-Z]+\.md|docs\/[\w./-]+\.(md|svg|png)|examples\/recipes\/[\w-]+\.(md|mjs)|dist\/src\/(client|common|adapters|bundle|commonjs)\/[\w/-]+\.(c?js|d\.c?ts))$/
/** What ioredis takes on a disk, with its dependencies. Files count in blocks of 4 KiB. */
const MAX_BYTES = 1_700_000

const PROGRAM = `import { connect, union } from 'rotunda-client'
const db = await connect('http://127.0.0.1:7400')
const lists = db.bucket<string[]>('lists', { merge: union })
const read = await lists.get('k')
export const first: string | undefined = read.found ? read.value[0] : undefined
`

/** `export *` leaves these out. */
const DEFAULT_EXPORTS = `import KeyvRotunda from 'rotunda-client/keyv'
import rotundaDriver from 'rotunda-client/unstorage'
export const purge = KeyvRotunda.prototype.purge
export const driver = rotundaDriver({ base: 'app' })
`

/** Loads every entry point in both ways, and uses a store. It must end without `close`. */
const SERVICE = `import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { connect } from 'rotunda-client'
import { RotundaStore } from 'rotunda-client/express-rate-limit'
const require = createRequire(import.meta.url)
for (const subpath of Object.keys(require('rotunda-client/package.json').exports)) {
  const name = 'rotunda-client' + subpath.slice(1)
  if (subpath.endsWith('.json')) continue
  for (const [key, value] of Object.entries(await import(name))) assert.equal(require(name)[key], value)
}
const store = new RotundaStore(await connect(process.argv[2]))
assert.equal((await store.increment('alice')).totalHits, 1)
`

const CHECKS = [
  ['it is all that is installed, and nothing in it runs', alone],
  ['its code is smaller than a client of Redis', small],
  ['its manual keeps the links between its pages', linked],
  ['its types hold in strict programs for browsers and for Node', types],
  ['its clients and stores read and write on a node', uses],
]

async function install(tarball) {
  mkdirSync(folder)
  writeFileSync(
    path.join(folder, 'package.json'),
    '{ "name": "a-user", "type": "module", "private": true }\n',
  )
  return output([npmScript(), 'install', '--offline', tarball])
}

/** Runs a script, and returns its output if it fails. */
async function output(args) {
  let out = ''
  const onText = (text) => {
    out += text
  }
  const { code } = await run(process.execPath, args, { cwd: folder, onText })
  return code === 0 ? undefined : `exit code ${code}: ${out}`
}

function alone() {
  const packages = readdirSync(path.join(folder, 'node_modules')).filter((name) => !name.startsWith('.'))
  if (packages.length > 1) return `with it came ${packages}`
  const { scripts, dependencies, peerDependencies } = JSON.parse(
    readIfThere(path.join(installed, 'package.json')),
  )
  if (scripts !== undefined || dependencies !== undefined) return 'it has scripts or dependencies'
  const ranged = Object.keys(peerDependencies).filter((name) => peerDependencies[name] !== '*')
  if (ranged.length > 0) return `npm would refuse it beside other versions of ${ranged}`
  const files = filesUnder('.', installed).map((file) => file.split(path.sep).join('/'))
  const strange = files.filter((file) => !EXPECTED.test(file))
  return strange.length > 0 ? `not expected: ${strange}` : undefined
}

function small() {
  const sizes = filesUnder('dist', installed).map((file) => statSync(path.join(installed, file)).size)
  const bytes = sizes.reduce((sum, size) => sum + Math.ceil(size / 4_096) * 4_096, 0)
  say(`        ${sizes.length} files, ${sizes.reduce((sum, size) => sum + size)} bytes, ${bytes} in blocks`)
  return bytes < MAX_BYTES ? undefined : `it may take ${MAX_BYTES} bytes`
}

function linked() {
  const page = (root, name) => readIfThere(path.join(root, 'docs', name))
  const lost = ['develop/client.md', 'integrations/README.md'].flatMap((name) =>
    [...page(ROOT, name).matchAll(/\]\(((?!\.\.\/internals)[\w./-]+\.md)[^)]*\)/g)]
      .filter(
        ([link, target]) =>
          !page(installed, name).includes(link) || !page(installed, path.join(name, '..', target)),
      )
      .map(([, target]) => target),
  )
  return lost.length > 0 ? `lost: ${lost}` : undefined
}

async function types() {
  // What an application has beside the package.
  for (const name of ['@types', 'express-session'])
    symlinkSync(path.join(ROOT, 'node_modules', name), path.join(folder, 'node_modules', name), 'junction')
  const subpaths = Object.keys(JSON.parse(readIfThere(path.join(installed, 'package.json'))).exports)
  const imports = subpaths
    .filter((subpath) => !subpath.endsWith('.json'))
    .map((subpath, index) => `export * as entry${index} from 'rotunda-client${subpath.slice(1)}'\n`)
  const files = ['service.mts', 'service.cts']
  for (const file of files) writeFileSync(path.join(folder, file), DEFAULT_EXPORTS + imports.join(''))
  const options = '--noEmit --strict --module nodenext --target es2022 --types node'.split(' ')
  return (await output([TSC, ...options, ...files])) ?? (await browserTypes())
}

function browserTypes() {
  writeFileSync(path.join(folder, 'program.ts'), PROGRAM)
  const compilerOptions = {
    ...{ strict: true, noEmit: true, types: [], lib: ['es2022', 'dom', 'dom.iterable'] },
    ...{ target: 'es2022', module: 'esnext', moduleResolution: 'bundler', exactOptionalPropertyTypes: true },
  }
  writeFileSync(
    path.join(folder, 'tsconfig.json'),
    JSON.stringify({ compilerOptions, files: ['program.ts'] }),
  )
  return output([TSC])
}

async function uses() {
  const failure = await output([npmScript(), 'install', '--prefix', scratch, '--prefer-offline', 'react@19'])
  if (failure) return failure
  const [client, peer] = await freePorts(2)
  const url = `http://127.0.0.1:${client}`
  const ports = ['--listen', `127.0.0.1:${client}`, '--peer-listen', `127.0.0.1:${peer}`]
  const node = await startNode({
    script: path.join(ROOT, 'native', 'rotunda.cjs'),
    args: ['start', '--name', 'n1', '--data', path.join(scratch, 'data'), '--new-cluster', ...ports],
    urls: [url],
  })
  try {
    const browser = path.join(installed, 'dist/src/bundle/client-browser.js')
    const { connect } = await import(pathToFileURL(browser).href)
    const db = await connect(url)
    await db.bucket('b').set('k', ['a value'])
    const { value } = await db.bucket('b').get('k')
    await db.close()
    if (value?.[0] !== 'a value') return `it read ${value}`
    writeFileSync(path.join(folder, 'service.mjs'), SERVICE)
    return await output(['service.mjs', url])
  } finally {
    await node.stop()
  }
}

let failed = 0

async function check(name, body) {
  let complaint
  try {
    complaint = await body()
  } catch (error) {
    complaint = error.stack
  }
  if (complaint) failed += 1
  say(complaint ? `FAILED  ${name}\n${complaint}` : `ok      ${name}`)
  return !complaint
}

try {
  const tarball = process.argv[2]
    ? path.resolve(process.argv[2])
    : await packClient(path.join(scratch, 'out'))
  if (await check('the client’s package installs', () => install(tarball)))
    for (const [name, body] of CHECKS) await check(name, body)
} finally {
  rmSync(scratch, { recursive: true, force: true })
}
process.exitCode = failed > 0 ? 1 : 0
