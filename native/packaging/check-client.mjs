/**
 * Packs the browser client and installs it into an empty folder. Checks that it has no dependencies, that its types
 * pass the strictest settings, and that it reads and writes on a real node.
 *
 *   node native/packaging/check-client.mjs [TARBALL]
 */
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { WebSocket } from 'ws'
import { filesUnder, ROOT, readIfThere, run, say } from '../prepare/run.mjs'
import { npmScript } from './npm.mjs'
import { freePorts, startNode } from './one-node.mjs'
import { packClient } from './pack.mjs'

const scratch = mkdtempSync(path.join(os.tmpdir(), 'rotunda-client-'))
const folder = path.join(scratch, 'a user')
const installed = path.join(folder, 'node_modules', 'rotunda-client')

const EXPECTED = /^(package\.json|LICENSE|README\.md|client\.md|((client|common)\/)?[\w-]+\.(js|d\.ts))$/

const PROGRAM = `import { connect, union } from 'rotunda-client'
const db = await connect('http://127.0.0.1:7400')
const lists = db.bucket<string[]>('lists', { merge: union })
const read = await lists.get('k')
export const first: string | undefined = read.found ? read.value[0] : undefined
`

const CHECKS = [
  ['it is all that is installed, and nothing in it runs', alone],
  ['its types hold in a strict program for browsers', types],
  ['it reads and writes on a node', uses],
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
  const { scripts, dependencies } = JSON.parse(readIfThere(path.join(installed, 'package.json')))
  if (scripts !== undefined || dependencies !== undefined) return 'it has scripts or dependencies'
  const files = filesUnder('.', installed).map((file) => file.split(path.sep).join('/'))
  const strange = files.filter((file) => !EXPECTED.test(file))
  return strange.length > 0 ? `not expected: ${strange}` : undefined
}

function types() {
  writeFileSync(path.join(folder, 'program.ts'), PROGRAM)
  const compilerOptions = {
    ...{ strict: true, noEmit: true, types: [], lib: ['es2022', 'dom', 'dom.iterable'] },
    ...{ target: 'es2022', module: 'esnext', moduleResolution: 'bundler', exactOptionalPropertyTypes: true },
  }
  writeFileSync(
    path.join(folder, 'tsconfig.json'),
    JSON.stringify({ compilerOptions, files: ['program.ts'] }),
  )
  return output([path.join(ROOT, 'node_modules', 'typescript', 'bin', 'tsc')])
}

async function uses() {
  const [client, peer] = await freePorts(2)
  const url = `http://127.0.0.1:${client}`
  const ports = ['--listen', `127.0.0.1:${client}`, '--peer-listen', `127.0.0.1:${peer}`]
  const node = await startNode({
    script: path.join(ROOT, 'native', 'rotunda.cjs'),
    args: ['start', '--name', 'n1', '--data', path.join(scratch, 'data'), ...ports],
    urls: [url],
  })
  try {
    // Node 20 has none.
    globalThis.WebSocket ??= WebSocket
    const { connect } = await import(pathToFileURL(path.join(installed, 'client', 'browser.js')).href)
    const db = await connect(url)
    await db.bucket('b').set('k', ['a value'])
    const { value } = await db.bucket('b').get('k')
    await db.close()
    if (value?.[0] !== 'a value') return `it read ${value}`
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
