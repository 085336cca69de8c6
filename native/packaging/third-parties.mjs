/**
 * Lists third-party components with version and licence: installed and bundled npm packages, crates in the core, and
 * C++ in RocksDB's binding. Components in the tarball also get their licence texts.
 *
 * A part is identified by its package URL (https://github.com/package-url/purl-spec); `needs` lists the URLs of its
 * dependencies.
 */
import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { Impossible, ROOT } from '../prepare/run.mjs'

const MODULES = path.join(ROOT, 'node_modules')
const CPLUSPLUS = path.join(MODULES, 'rocksdb', 'deps')
const ROCKSDB = path.join(CPLUSPLUS, 'rocksdb', 'rocksdb')
const SNAPPY = path.join(CPLUSPLUS, 'snappy', 'snappy-1.1.7')
const APACHE = path.join(ROCKSDB, 'LICENSE.Apache')

/** Crates published without a licence text, each mapped to a package of the same repository that has it. */
const TEXT_ELSEWHERE = new Map(
  ['napi', 'napi-sys'].map((name) => [name, path.join(MODULES, '@napi-rs', 'cli', 'LICENSE')]),
)

const LICENCE_FILE = /^(licen[cs]e|copying|unlicense)/i

/** The order of preference where a component offers several licences. */
const CHOICES = [/[^a-z]mit$/i, /[^a-z](apache|a2)$/i]

/** Returns `{ parts, needs }`, where `needs` are Rotunda's direct dependencies. */
export function thirdParties() {
  const [packages, crates, compiled] = [npmPackages(), rustCrates(), inRocksdbBinding()]
  const binding = packages.parts.find(({ name }) => name === 'rocksdb')
  binding.needs.push(...compiled.map(({ purl }) => purl))
  return {
    parts: [...packages.parts, ...crates.parts, ...compiled],
    needs: [...packages.needs, ...crates.needs],
  }
}

/** Versions come from the lock file. A user's npm may install newer ones of unbundled packages. */
function npmPackages() {
  const locked = JSON.parse(readFileSync(path.join(ROOT, 'package-lock.json'), 'utf8')).packages
  const needsOf = (place) =>
    Object.keys(locked[place].dependencies ?? {}).map((name) => placeOf(locked, place, name))
  const purlOf = (place) => npmUrl(nameOf(place), locked[place].version)
  const inTarball = reachedFrom(
    // The client holds a copy of ws.
    [...locked[''].bundleDependencies, 'ws'].map((name) => `node_modules/${name}`),
    needsOf,
  )
  const parts = [...reachedFrom(needsOf(''), needsOf)].map((place) => ({
    purl: purlOf(place),
    name: nameOf(place),
    version: locked[place].version,
    licence: locked[place].license,
    needs: needsOf(place).map(purlOf),
    ...(inTarball.has(place) && {
      texts: textsIn(path.join(ROOT, place), nameOf(place), locked[place].license),
    }),
  }))
  return { parts, needs: needsOf('').map(purlOf) }
}

/** Where Node finds `name` when code in the folder `place` asks for it. */
function placeOf(locked, place, name) {
  const inside = place === '' ? `node_modules/${name}` : `${place}/node_modules/${name}`
  if (inside in locked) return inside
  if (place === '') throw new Impossible(`package-lock.json lacks ${name}: run npm install.`)
  return placeOf(locked, place.replace(/\/?node_modules\/(@[^/]+\/)?[^/]+$/, ''), name)
}

function nameOf(place) {
  return place.replace(/^.*node_modules\//, '')
}

function npmUrl(name, version) {
  return `pkg:npm/${name.replace('@', '%40')}@${version}`
}

/** Crates linked into the core on any platform, without test and build dependencies. */
function rustCrates() {
  const { packages, resolve } = cargoMetadata()
  const crates = new Map(packages.map((crate) => [crate.id, crate]))
  const nodes = new Map(resolve.nodes.map((node) => [node.id, node]))
  const runsInCompiler = (id) => crates.get(id).targets.some(({ kind }) => kind.includes('proc-macro'))
  const needsOf = (id) =>
    nodes
      .get(id)
      .deps.filter(
        ({ pkg, dep_kinds }) => dep_kinds.some(({ kind }) => kind === null) && !runsInCompiler(pkg),
      )
      .map(({ pkg }) => pkg)
  const purlOf = (id) => `pkg:cargo/${crates.get(id).name}@${crates.get(id).version}`
  const isOurs = (id) => crates.get(id).source === null
  const core = packages.find(({ name }) => name === 'rotunda-kernel-napi').id
  const reached = [...reachedFrom([core], needsOf)]
  const parts = reached
    .filter((id) => !isOurs(id))
    .map((id) => {
      const { name, version, license, manifest_path } = crates.get(id)
      const texts = textsIn(path.dirname(manifest_path), name, license)
      return { purl: purlOf(id), name, version, licence: license, needs: needsOf(id).map(purlOf), texts }
    })
  const asked = reached.filter(isOurs).flatMap(needsOf)
  const standardLibrary = {
    purl: 'pkg:generic/rust-std',
    name: 'Rust standard library',
    licence: 'MIT OR Apache-2.0',
    needs: [],
    texts: [readFileSync(APACHE, 'utf8')],
  }
  return {
    parts: [...parts, standardLibrary],
    needs: [...asked.filter((id) => !isOurs(id)).map(purlOf), standardLibrary.purl],
  }
}

function cargoMetadata() {
  const { error, status, stdout, stderr } = spawnSync(
    'cargo',
    ['metadata', '--format-version', '1', '--locked'],
    { cwd: ROOT, encoding: 'utf8', maxBuffer: 64 * 1024 * 1024, windowsHide: true },
  )
  if (error?.code === 'ENOENT')
    throw new Impossible(
      'The package names the Rust crates in its core, and cargo knows them: install Rust (https://rustup.rs), then run this command again.',
    )
  if (status !== 0) throw new Impossible(`cargo could not say which crates are in the core:\n${stderr}`)
  return JSON.parse(stdout)
}

/** The C++ in RocksDB's binding. Where a file of RocksDB is someone else's work, its licence is a comment in it. */
function inRocksdbBinding() {
  const version = readFileSync(path.join(ROCKSDB, 'include', 'rocksdb', 'version.h'), 'utf8')
  const number = (name) => new RegExp(`#define ROCKSDB_${name} (\\d+)`).exec(version)[1]
  const rocksdb = ['MAJOR', 'MINOR', 'PATCH'].map(number).join('.')
  return [
    {
      purl: `pkg:github/facebook/rocksdb@v${rocksdb}`,
      name: 'RocksDB',
      version: rocksdb,
      licence: 'Apache-2.0 AND BSD-3-Clause',
      texts: [APACHE, path.join(ROCKSDB, 'LICENSE.leveldb')].map((file) => readFileSync(file, 'utf8')),
    },
    {
      purl: 'pkg:github/google/snappy@1.1.7',
      name: 'Snappy',
      version: '1.1.7',
      licence: 'BSD-3-Clause',
      texts: textsIn(SNAPPY, 'Snappy', 'BSD-3-Clause'),
    },
    {
      purl: 'pkg:github/cyan4973/xxhash',
      name: 'xxHash',
      licence: 'BSD-2-Clause',
      texts: ['xxhash.h', 'xxh3p.h'].map((file) => commentIn(file, 'Yann Collet')),
    },
    {
      purl: 'pkg:github/htot/crc32c',
      name: 'crc32c by Ferry Toth',
      licence: 'Zlib',
      texts: [commentIn('crc32c.cc', 'Ferry Toth')],
    },
  ].map((part) => ({ ...part, needs: [] }))
}

/** The comment that names this author. */
function commentIn(file, author) {
  const comments = readFileSync(path.join(ROCKSDB, 'util', file), 'utf8').match(/\/\*[\s\S]*?\*\//g)
  const found = comments.find((comment) => comment.includes(author))
  if (found === undefined) throw new Impossible(`${file} of RocksDB no longer has the licence of ${author}.`)
  return found.replace(/^\/\*\n?|\n? *\*\/$/g, '').replace(/^ \*/gm, '')
}

/** Reads the texts for a licence expression such as `MIT OR Apache-2.0` from a component's folder. */
function textsIn(folder, name, licence) {
  const files = readdirSync(folder).filter((file) => LICENCE_FILE.test(file))
  const isChoice = /\bOR\b|\//.test(licence) && !/\bAND\b/.test(licence)
  const chosen = isChoice && CHOICES.map((choice) => files.find((file) => choice.test(file))).find(Boolean)
  const whole = (chosen ? [chosen] : files).map((file) => path.join(folder, file))
  if (whole.length === 0 && TEXT_ELSEWHERE.has(name)) whole.push(TEXT_ELSEWHERE.get(name))
  if (whole.length === 0)
    throw new Impossible(
      `${name} comes without the text of its licence: say in native/packaging/third-parties.mjs where that is to be had.`,
    )
  return whole.map((file) => readFileSync(file, 'utf8'))
}

function reachedFrom(starts, needsOf) {
  const reached = new Set(starts)
  for (const one of reached) for (const needed of needsOf(one)) reached.add(needed)
  return reached
}
