/**
 * Stages the package in a folder: compiled JavaScript and types, the loader, the command, a core and a RocksDB binding
 * for each available platform, the JavaScript of `rocksdb`, the manual and the third-party notices.
 *
 * `rocksdb` is bundled because its own tarball brings an install script, 36 MB of C++ and a binary that aborts
 * Node. The bundled copy has none of these, and uses the binding in native/rocksdb/prebuilds.
 */
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import loader from '../load.cjs'
import { ROOT } from '../prepare/run.mjs'
import { billOfMaterials } from './bill-of-materials.mjs'
import { notices } from './notices.mjs'
import { stagePages } from './pages.mjs'
import { thirdParties } from './third-parties.mjs'

export const AS_IT_IS = [
  'native/load.cjs',
  'native/load.d.cts',
  'native/rotunda.cjs',
  'native/kernel/index.d.ts',
  'examples/deployment/rotunda.service',
]

/** Manifest fields that users do not need, or that would run code on install. */
const NOT_PUBLISHED = ['private', 'scripts', 'devDependencies', 'allowScripts', 'ava', 'files']

/** The licences in rocksdb's deps/ are kept, because that code is compiled into the binding. */
const LICENCES = [
  'deps/rocksdb/rocksdb/COPYING',
  'deps/rocksdb/rocksdb/LICENSE.Apache',
  'deps/rocksdb/rocksdb/LICENSE.leveldb',
  'deps/snappy/snappy-1.1.7/COPYING',
]

/**
 * `prebuilt` is the folder whose kernel/prebuilds and rocksdb/prebuilds hold binaries of other platforms.
 * `anyPlatform` lets npm install the package where it has no binaries.
 */
export function stage(folder, { prebuilt = path.join(ROOT, 'native'), anyPlatform = false } = {}) {
  stagePages(folder, 'native/packaging/README.md')
  for (const file of AS_IT_IS) copy(file, folder)
  cpSync(path.join(ROOT, 'dist', 'src'), path.join(folder, 'dist', 'src'), {
    recursive: true,
    filter: (from) => !from.endsWith('.map'),
  })
  for (const name of ['kernel', 'rocksdb']) stageBinaries(name, prebuilt, folder)
  stageBundle(folder)
  nameThirdParties(folder)
  writeManifest(folder, anyPlatform ? {} : platformFields(loader.shippedTargets(path.join(folder, 'native'))))
}

function nameThirdParties(folder) {
  const others = thirdParties()
  writeJson(
    path.join(folder, 'sbom.cdx.json'),
    billOfMaterials(readJson(path.join(ROOT, 'package.json')), others),
  )
  writeFileSync(path.join(folder, 'THIRD-PARTY-NOTICES.txt'), notices(others))
}

function copy(file, folder) {
  const to = path.join(folder, file)
  mkdirSync(path.dirname(to), { recursive: true })
  cpSync(path.join(ROOT, file), to)
}

/** Copies all collected prebuilds, and the local binary if this platform has no prebuild. */
function stageBinaries(name, prebuilt, folder) {
  const gathered = path.join(prebuilt, name, 'prebuilds')
  const to = path.join(folder, 'native', name, 'prebuilds')
  if (existsSync(gathered)) cpSync(gathered, to, { recursive: true, filter: isNoStamp })
  const file = path.join(to, prebuildPath(name, loader.thisRuntime()))
  if (!existsSync(file)) copyBinary(name, file)
}

/** Copies the binary in use here: the local build, or rocksdb's stock one where that is preferred. */
export function copyBinary(name, file) {
  const built = path.join(ROOT, 'native', name, 'build', 'Release', `${name}.node`)
  const stock = name === 'rocksdb' ? loader.findBinary(path.join(ROOT, 'node_modules', 'rocksdb')) : undefined
  mkdirSync(path.dirname(file), { recursive: true })
  cpSync(existsSync(built) ? built : stock, file)
}

function isNoStamp(file) {
  return path.basename(file) !== 'built-from'
}

/** Where node-gyp-build looks: linux-x64/kernel.napi.glibc.node, darwin-arm64/kernel.napi.node. */
export function prebuildPath(name, { platform, arch, libc }) {
  return path.join(`${platform}-${arch}`, [name, 'napi', libc, 'node'].filter(Boolean).join('.'))
}

/** Copies rocksdb's JavaScript and what that needs. */
function stageBundle(folder) {
  for (const name of closureOf('rocksdb')) {
    cpSync(path.join(ROOT, 'node_modules', name), path.join(folder, 'node_modules', name), {
      recursive: true,
      filter: withoutBulk,
    })
  }
  const inside = path.join(folder, 'node_modules', 'rocksdb')
  for (const licence of LICENCES.filter((file) =>
    existsSync(path.join(ROOT, 'node_modules', 'rocksdb', file)),
  )) {
    cpSync(path.join(ROOT, 'node_modules', 'rocksdb', licence), path.join(inside, licence))
  }
  const manifest = readJson(path.join(inside, 'package.json'))
  const { scripts: _scripts, gypfile: _gypfile, devDependencies: _development, ...kept } = manifest
  delete kept.dependencies['napi-macros']
  writeJson(path.join(inside, 'package.json'), kept)
}

/** Keeps runtime code, types and licences; drops sources, tests and docs. */
function withoutBulk(from) {
  const inside = path.relative(path.join(ROOT, 'node_modules'), from).split(path.sep).join('/')
  return !/^rocksdb\/(deps|prebuilds|build|binding\.(cc|gyp)$)|^[^/]+\/(test|\.github|.*\.svg$|(CHANGELOG|UPGRADING|README|SECURITY|AUTHORS)\.md$)/i.test(
    inside,
  )
}

function closureOf(name, found = new Set()) {
  if (found.has(name) || name === 'napi-macros') return found
  found.add(name)
  const folder = path.join(ROOT, 'node_modules', name)
  if (existsSync(path.join(folder, 'node_modules')))
    throw new Error(`${name} has nested dependencies: run npm dedupe`)
  for (const needed of Object.keys(readJson(path.join(folder, 'package.json')).dependencies ?? {}))
    closureOf(needed, found)
  return found
}

/**
 * The fields by which npm refuses to install a package on another platform. It checks each by itself, so a missing
 * combination, such as Windows on ARM, is left to the loader to report.
 */
function platformFields(targets) {
  const all = (property) => [...new Set(targets.map((target) => target[property]))].sort()
  // With `libc`, npm refuses every system but Linux.
  const libc = all('libc').includes('') ? undefined : all('libc')
  return { os: all('platform'), cpu: all('arch'), libc }
}

function writeManifest(folder, fields) {
  const manifest = { ...readJson(path.join(ROOT, 'package.json')), ...fields }
  for (const field of NOT_PUBLISHED) delete manifest[field]
  manifest.files = readdirSync(folder).filter((entry) => entry !== 'node_modules')
  writeJson(path.join(folder, 'package.json'), manifest)
}

function readJson(file) {
  return JSON.parse(readFileSync(file, 'utf8'))
}

function writeJson(file, value) {
  writeFileSync(file, `${JSON.stringify(value, null, 2)}\n`)
}
