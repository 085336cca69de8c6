'use strict'

/**
 * Finds and loads the two native bindings: Rotunda's core (`kernel`) and RocksDB.
 *
 * The core comes from `native/kernel/build/Release` (built locally), else from
 * `native/kernel/prebuilds/<platform>-<arch>` (shipped in the package).
 *
 * RocksDB needs more care. The glibc binary of the npm package `rocksdb` aborts the process when it is loaded,
 * and no `try` catches that: a static `std::regex` of the old string ABI meets the symbols that
 * Node's executable exports (nodejs/node#57639, Level/rocksdb#228). The loader therefore prefers `native/rocksdb`,
 * which has the same layout and holds a copy with hidden symbols or a build from the same source. The stock binary is
 * loaded only where it is known to work; elsewhere `loadRocksdb` throws.
 */

const fs = require('node:fs')
const os = require('node:os')
const path = require('node:path')
const { isMainThread } = require('node:worker_threads')

const IS_MUSL = process.platform === 'linux' && runsOnMusl()
// The program may have loaded it already, with the wrong guess.
if (IS_MUSL) delete require.cache[require.resolve('node-gyp-build')]
if (IS_MUSL) delete require.cache[require.resolve('node-gyp-build/node-gyp-build.js')]
const nodeGypBuild = withLibc(() => require('node-gyp-build'))

const KERNEL_FOLDER = path.join(__dirname, 'kernel')
const ROCKSDB_FOLDER = path.join(__dirname, 'rocksdb')

/** Linux's flag for dlopen, which `os.constants` lacks. */
const RTLD_NODELETE = 0x1000

/** A native binding is unavailable. `code` says which and why; the message gives the remedy. */
class NativeError extends Error {
  constructor(code, message, options) {
    super(message, options)
    this.name = 'NativeError'
    this.code = code
  }
}

/** Goes by the C library that this process has loaded. That of glibc has a version in its name. */
function runsOnMusl() {
  try {
    return /\/(ld-musl-\S+|libc\.so)( \(deleted\))?$/m.test(fs.readFileSync('/proc/self/maps', 'latin1'))
  } catch {
    return fs.existsSync('/etc/alpine-release')
  }
}

/** node-gyp-build knows musl only on Alpine, or by the variable LIBC, which it reads when it is loaded. */
function withLibc(load) {
  if (!IS_MUSL || process.env.LIBC !== undefined) return load()
  process.env.LIBC = 'musl'
  try {
    return load()
  } finally {
    delete process.env.LIBC
  }
}

/** The properties of this process that decide which binary fits. */
function thisRuntime() {
  return {
    platform: process.platform,
    arch: os.arch(),
    libc: process.platform === 'linux' ? (IS_MUSL ? 'musl' : 'glibc') : '',
  }
}

/** For messages: `linux-x64-glibc`, `darwin-arm64`. */
function targetName(runtime) {
  return [runtime.platform, runtime.arch, runtime.libc].filter(Boolean).join('-')
}

/** True if `file` is the stock glibc binary, which would abort Node. */
function wouldAbort(file, stockFolder, runtime) {
  const isStock = isInside(file, path.join(stockFolder, 'prebuilds'))
  return isStock && runtime.libc === 'glibc'
}

function isInside(file, folder) {
  const way = path.relative(realPath(folder), realPath(file))
  return way !== '' && !way.startsWith('..') && !path.isAbsolute(way)
}

function realPath(file) {
  try {
    return fs.realpathSync(file)
  } catch {
    return path.resolve(file)
  }
}

/** The binary that node-gyp-build would take from this folder, or `undefined`. */
function findBinary(folder) {
  try {
    return nodeGypBuild.resolve(folder)
  } catch {
    return undefined
  }
}

/** The advice in an error message: a checkout can build, an installed package cannot. `cause` is the error of a load. */
function remedy(cause) {
  if (fs.existsSync(path.join(__dirname, '..', 'Cargo.toml'))) return 'Run `npm run prepare` to build it.'
  const build = 'build Rotunda from its repository'
  if (/`GLIBC(XX)?_[\d.]+' not found/.test(cause?.message))
    return `This package was built on a newer Linux than this one: ${build} here, or use a newer system.`
  if (cause !== undefined) return `Install the package again, or ${build}.`
  const shipped = shippedTargets(__dirname).map(targetName)
  if (shipped.length === 0) return `This package has no binaries: ${build}.`
  return `This package was made for ${shipped.join(', ')}: use one of these, or ${build}.`
}

/** The targets for which a package's folder `native` holds both bindings. */
function shippedTargets(native) {
  const withRocksdb = new Set(prebuiltTargets(path.join(native, 'rocksdb')).map(targetName))
  return prebuiltTargets(path.join(native, 'kernel')).filter((target) => withRocksdb.has(targetName(target)))
}

/** Reads the targets from names such as prebuilds/linux-x64/kernel.napi.musl.node. */
function prebuiltTargets(folder) {
  const prebuilds = path.join(folder, 'prebuilds')
  const files = fs.existsSync(prebuilds) ? fs.readdirSync(prebuilds, { recursive: true }) : []
  return files
    .sort()
    .map((file) => /^(\w+)-(\w+)[\\/]\w+\.napi(?:\.(glibc|musl))?\.node$/.exec(file))
    .filter((match) => match !== null)
    .map(([, platform, arch, libc = '']) => ({ platform, arch, libc }))
}

/** Loads the native core. Throws NativeError `KERNEL_MISSING` or `KERNEL_UNLOADABLE`. */
function loadKernel() {
  const file = findBinary(KERNEL_FOLDER)
  if (file === undefined) {
    const target = targetName(thisRuntime())
    throw new NativeError('KERNEL_MISSING', `Rotunda's native core is not here for ${target}. ${remedy()}`)
  }
  try {
    return require(file)
  } catch (cause) {
    throw new NativeError(
      'KERNEL_UNLOADABLE',
      `Rotunda's native core cannot be loaded (${cause.message}). ${remedy(cause)}`,
      { cause },
    )
  }
}

/** Where `rocksdb`'s own files are; throws NativeError `ROCKSDB_MISSING` where the package is not installed. */
function stockRocksdbFolder() {
  try {
    return path.dirname(require.resolve('rocksdb/package.json'))
  } catch (cause) {
    throw new NativeError('ROCKSDB_MISSING', 'The package rocksdb is not installed. Run `npm ci`.', { cause })
  }
}

/**
 * Picks a folder with a RocksDB binary that is safe to load. ROCKSDB_PREBUILD is trusted if set; otherwise
 * native/rocksdb comes first, then the package itself.
 */
function chooseRocksdb(stockFolder, runtime) {
  const named = process.env.ROCKSDB_PREBUILD
  const candidates = named ? [named] : [ROCKSDB_FOLDER, stockFolder]
  const folder = candidates.find((candidate) => findBinary(candidate) !== undefined)
  if (folder === undefined) {
    const where = named ? `in ROCKSDB_PREBUILD=${named}` : 'here'
    const sentence = `There is no native RocksDB binding for ${targetName(runtime)} ${where}.`
    throw new NativeError('ROCKSDB_MISSING', `${sentence} ${remedy()}`)
  }
  if (wouldAbort(findBinary(folder), stockFolder, runtime)) {
    const sentence = "The package rocksdb's prebuilt binding would end this process, so it was not loaded."
    throw new NativeError('ROCKSDB_WOULD_ABORT', `${sentence} ${remedy()}`)
  }
  return folder
}

/**
 * Node unloads an addon when the last worker thread that used it ends. But RocksDB leaves destructors with the threads of libuv's pool, which call them when the
 * process exits: if their code is gone by then, that is a segmentation fault.
 */
function keepLoaded(file) {
  if (isMainThread || process.platform !== 'linux') return
  process.dlopen({ exports: {} }, file, os.constants.dlopen.RTLD_LAZY | RTLD_NODELETE)
}

/** Loads the package `rocksdb` with a binary that fits. Throws NativeError `ROCKSDB_MISSING`, `ROCKSDB_WOULD_ABORT` or `ROCKSDB_UNLOADABLE`. */
function loadRocksdb() {
  const folder = chooseRocksdb(stockRocksdbFolder(), thisRuntime())
  const before = process.env.ROCKSDB_PREBUILD
  process.env.ROCKSDB_PREBUILD = folder // read by the copy of node-gyp-build inside the require below
  try {
    keepLoaded(findBinary(folder))
    return withLibc(() => require('rocksdb'))
  } catch (cause) {
    throw new NativeError(
      'ROCKSDB_UNLOADABLE',
      `RocksDB's native binding cannot be loaded (${cause.message}). ${remedy(cause)}`,
      { cause },
    )
  } finally {
    if (before === undefined) delete process.env.ROCKSDB_PREBUILD
    else process.env.ROCKSDB_PREBUILD = before
  }
}

module.exports = {
  loadKernel,
  loadRocksdb,
  NativeError,
  wouldAbort,
  thisRuntime,
  targetName,
  findBinary,
  shippedTargets,
}
