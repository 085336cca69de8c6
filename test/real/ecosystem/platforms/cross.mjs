/**
 * Cross-compiles the two native bindings. They are not optimised, which saves most of the build time, and are never
 * shipped: a release takes those that the workflow builds on each platform.
 */
import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { packageFolder } from '../../../../native/prepare/rocksdb.mjs'
import { ROOT, say } from '../../../../native/prepare/run.mjs'
import { cached, output, provide, succeeds, WORK } from './tools.mjs'

/**
 * A private copy of the installed Rust, with the source of its standard library. Cargo builds that library for each
 * target, so a host needs no access to rustup's downloads.
 */
async function toolchain() {
  const [, version] = (await output('rustc', ['--version'])).split(' ')
  const sysroot = await output('rustc', ['--print', 'sysroot'])
  return cached('rust', version, async (folder) => {
    const parts = [path.join(sysroot, 'bin'), path.join(sysroot, 'lib'), folder]
    // Hard links work only within one file system.
    if (!(await succeeds('cp', ['--archive', '--link', ...parts])))
      await output('cp', ['--archive', ...parts])
    const sources = path.join('lib', 'rustlib', 'src')
    if (existsSync(path.join(folder, sources))) return
    const prefix = path.join(folder, 'conda')
    const from = ['--override-channels', '--channel', 'conda-forge', '--no-deps', `rust-src=${version}`]
    const what = "Rust's source (`rustup component add rust-src` will do)"
    await provide(what, 'micromamba', ['create', '--yes', '--prefix', prefix, ...from])
    cpSync(path.join(prefix, sources), path.join(folder, sources), { recursive: true })
  })
}

/**
 * Builds the core for a Rust target, and returns the library's path. Cargo rebuilds only what has changed.
 * `addToTarget` may put files into the folder that the linker searches.
 */
export async function crossCore(target, { linker, rustFlags = [], features = [], variables, addToTarget }) {
  const rust = await toolchain()
  const env = {
    ...process.env,
    ...variables,
    RUSTC: path.join(rust, 'bin', 'rustc'),
    // Allows -Zbuild-std on a stable compiler.
    RUSTC_BOOTSTRAP: '1',
    CARGO_TARGET_DIR: path.join(WORK, 'cargo'),
  }
  const libraries = path.join(rust, 'lib', 'rustlib', target, 'lib')
  mkdirSync(libraries, { recursive: true })
  await addToTarget?.(libraries, { rust, env })
  const settings = [
    'profile.release.opt-level=0',
    'profile.release.lto=false',
    'profile.release.codegen-units=16',
    `target.${target}.linker="${linker}"`,
    `target.${target}.rustflags=${JSON.stringify(rustFlags)}`,
  ]
  const args = [
    ...['build', '--release', '--locked', '-Zbuild-std=std,panic_unwind'],
    ...['--package', 'rotunda-kernel-napi', '--target', target],
    ...settings.flatMap((setting) => ['--config', setting]),
    ...features.flatMap((feature) => ['--features', feature]),
  ]
  say(`Building the core for ${target} …`)
  await output(path.join(rust, 'bin', 'cargo'), args, { env })
  const library = target.includes('windows') ? 'kernel.dll' : 'libkernel.so'
  return path.join(env.CARGO_TARGET_DIR, target, 'release', library)
}

/** Builds RocksDB's binding for Linux with `compiler`, against the headers of the Node in `nodeFolder`. */
export async function crossRocksdb(compiler, nodeFolder) {
  const { folder: source, version } = packageFolder()
  const rocksdb = path.join(source, 'deps', 'rocksdb')
  const snappy = path.join(source, 'deps', 'snappy', 'snappy-1.1.7')
  const built = await cached(`rocksdb-${compiler}`, version, async (cwd) => {
    // As one translation unit, the headers are parsed once instead of 250 times.
    const listed = readFileSync(path.join(rocksdb, 'rocksdb.gyp'), 'utf8').matchAll(
      /^ +,? *'(rocksdb\/(?!port\/win)[^']+\.cc)'/gm,
    )
    writeFileSync(path.join(cwd, 'all.cc'), [...listed].map(([, file]) => `#include "${file}"\n`).join(''))
    const defines = [
      ...['NDEBUG', 'SNAPPY', 'HAVE_CONFIG_H', 'OS_LINUX', 'ROCKSDB_PLATFORM_POSIX', 'ROCKSDB_LIB_IO_POSIX'],
      ...['BUILDING_NODE_EXTENSION', 'NODE_GYP_MODULE_NAME=leveldown'],
    ]
    const includes = [
      ...['.', 'rocksdb', 'rocksdb/include', 'rocksdb/util'].map((inside) => path.join(rocksdb, inside)),
      ...[snappy, path.join(snappy, '..', 'linux')],
      ...[path.join(nodeFolder, 'include', 'node'), path.join(ROOT, 'node_modules', 'napi-macros')],
    ]
    const args = [
      ...['-shared', '-fPIC', '-pthread', '-std=gnu++17', '-include', 'cstdint', '-w', '-s'],
      ...defines.map((define) => `-D${define}`),
      ...includes.map((folder) => `-I${folder}`),
      ...['all.cc', path.join(rocksdb, 'build_version.cc'), path.join(source, 'binding.cc')],
      ...['snappy', 'snappy-sinksource', 'snappy-stubs-internal'].map((name) => `${snappy}/${name}.cc`),
    ]
    await output(compiler, [...args, '-o', 'rocksdb.node'], { cwd })
  })
  return path.join(built, 'rocksdb.node')
}

/** A binding that the package `rocksdb` brings along. */
export function stockRocksdb(file) {
  return path.join(packageFolder().folder, 'prebuilds', file)
}
