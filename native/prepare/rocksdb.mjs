/**
 * Provides a RocksDB binding that Node can load.
 *
 * The stock glibc binary aborts Node, so a copy with hidden symbols is made, which is quick. Without a
 * working stock binary (Linux on ARM) the package's source is compiled once, in about five minutes on two cores. The
 * result is kept in native/rocksdb/build/Release, where `npm ci` does not remove it. It uses N-API, so it serves every
 * Node version.
 */
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { createRequire } from 'node:module'
import path from 'node:path'
import loader from '../load.cjs'
import { exportEntryPoint, lacksEntryPoint, withHiddenSymbols } from './hidden-symbols.mjs'
import { compileRocksdb } from './node-gyp.mjs'
import { Impossible, loads, ROOT, readIfThere, run, say } from './run.mjs'

const FOLDER = path.join(ROOT, 'native', 'rocksdb')
const RELEASE = path.join(FOLDER, 'build', 'Release')

/** Beside the binary: the version of the package whose source it was made from. */
export const STAMP = 'built-from'

/** `toShip` rules out the stock binary for musl, which a second worker thread cannot load (`exportEntryPoint`). */
export async function prepareRocksdb({ toShip }) {
  const source = packageFolder()
  if (await hasOwn(source)) return
  if (await isCompiledInPlace(source.folder)) return await takeOver(source)
  if (await hideSymbols(source)) return
  const stockWillDo = !toShip || process.platform !== 'linux'
  if (stockWillDo && (await stockRuns(source.folder))) return
  await compile(source.folder)
  await takeOver(source)
}

export function packageFolder() {
  try {
    const manifest = createRequire(import.meta.url).resolve('rocksdb/package.json')
    return { folder: path.dirname(manifest), version: JSON.parse(readIfThere(manifest)).version }
  } catch {
    throw new Impossible('The package rocksdb is not installed: run `npm ci`.')
  }
}

async function hasOwn(source) {
  const file = loader.findBinary(FOLDER)
  if (file === undefined) return false
  if (readIfThere(path.join(path.dirname(file), STAMP)) !== source.version) return false
  return (await loads(file)) && !lacksEntryPoint(readFileSync(file))
}

async function stockRuns(folder) {
  const file = loader.findBinary(folder)
  if (file === undefined || loader.wouldAbort(file, folder, loader.thisRuntime())) return false
  return await loads(file)
}

/** Where node-gyp leaves its result. */
function compiledInPlace(folder) {
  return path.join(folder, 'build', 'Release', 'leveldown.node')
}

/** True after an npm that ran the package's own install script has compiled it there. */
async function isCompiledInPlace(folder) {
  const file = compiledInPlace(folder)
  return existsSync(file) && (await loads(file))
}

/** True when a copy of the stock binary for glibc, its symbols hidden, runs here and is kept. Takes a fraction of a second. */
async function hideSymbols(source) {
  const { libc, arch } = loader.thisRuntime()
  const stock = path.join(source.folder, 'prebuilds', `linux-${arch}`, 'node.napi.glibc.node')
  if (libc !== 'glibc' || !existsSync(stock)) return false
  const hidden = withHiddenSymbols(readFileSync(stock))
  if (hidden === undefined) return false
  exportEntryPoint(hidden)
  return await keep(source, (fresh) => writeFileSync(fresh, hidden))
}

async function compile(folder) {
  const here = `Node ${process.versions.node} (${loader.targetName(loader.thisRuntime())})`
  const why = (await stockRuns(folder))
    ? "RocksDB's prebuilt binding runs here, but not in the worker threads that a package must support"
    : `There is no prebuilt RocksDB binding that runs on ${here}`
  say(`${why}: compiling it from its source. This happens once and takes about five minutes.`)
  await compileRocksdb(folder, path.join(FOLDER, 'build', 'compile.log'))
  if (!(await loads(compiledInPlace(folder))))
    throw new Impossible('RocksDB was compiled but Node cannot load it.')
}

/** Keeps a stripped copy of the binary compiled inside the package, and deletes the object files. */
async function takeOver(source) {
  const kept = await keep(source, async (fresh) => {
    copyFileSync(compiledInPlace(source.folder), fresh)
    await strip(fresh)
  })
  if (!kept) throw new Impossible('The stripped RocksDB binding does not load.')
  rmSync(path.join(source.folder, 'build'), { recursive: true, force: true })
}

/**
 * Installs the binary that `make` writes where the loader looks first. If it does not load, installs nothing and
 * returns false.
 */
async function keep(source, make) {
  mkdirSync(RELEASE, { recursive: true })
  const folder = mkdtempSync(path.join(FOLDER, 'build', 'new-'))
  try {
    const fresh = path.join(folder, 'rocksdb.node')
    await make(fresh)
    if (!(await loads(fresh))) return false
    rmSync(path.join(RELEASE, STAMP), { force: true })
    renameSync(fresh, path.join(RELEASE, 'rocksdb.node'))
    writeFileSync(path.join(RELEASE, STAMP), source.version)
    return true
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

/** Debug symbols are most of the file. Where there is no `strip`, it stays large and works. */
async function strip(file) {
  const flags = { linux: ['--strip-unneeded'], darwin: ['-Sx'] }[process.platform]
  if (flags) await run('strip', [...flags, file], { onText: () => {} })
}
