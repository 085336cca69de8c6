/**
 * Builds an earlier release from the repository's history, with its own build script, into target/releases/.
 *
 * The first time takes about a minute, most of it for Rust. Later calls find it up to date in a second. It borrows
 * from this checkout only what is the same: packages at equal versions, and binaries that its script or cargo accept.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import { basename, join } from 'node:path'
import { type Release, ROOT } from './table.js'

const TARGET = join(ROOT, 'target')

export function checkoutOf({ ref }: Release): string {
  return join(TARGET, 'releases', ref)
}

/** The `rotunda` command of a release that has been built. */
export function launcherOf(release: Release): string {
  return join(checkoutOf(release), 'native', 'rotunda.cjs')
}

/** Throws with the output of the step that failed. Only one process at a time may build a release. */
export async function buildRelease(release: Release): Promise<void> {
  const checkout = checkoutOf(release)
  if (!fs.existsSync(checkout)) await checkOut(release, checkout)
  await providePackages(checkout)
  const target = join(checkout, 'target')
  await run(process.execPath, ['native/prepare.mjs', '--compile'], checkout, {
    CARGO_TARGET_DIR: target,
    // As in native/prepare/compile.mjs.
    GOGC: '300',
    // test/support/runner/run.mjs turns it off for test programs, and a release is built as it was shipped.
    CARGO_PROFILE_RELEASE_LTO: undefined,
  })
  fs.rmSync(target, { recursive: true, force: true })
}

/** The folder gets its name last, so an interrupted run leaves nothing that looks complete. */
async function checkOut({ ref }: Release, checkout: string): Promise<void> {
  const partial = `${checkout}.partial`
  await extract(ref, partial)
  // Each binary has a stamp of its sources. The release's script rebuilds one whose stamp is not its own.
  for (const part of ['kernel', 'rocksdb']) copy(join('native', part, 'build', 'Release'), partial)
  copyCompiledCrates(partial)
  compileOnlyProduct(partial)
  fs.renameSync(partial, checkout)
}

/** Replaces the folder with the files of a commit. */
export async function extract(ref: string, folder: string): Promise<void> {
  fs.rmSync(folder, { recursive: true, force: true })
  fs.mkdirSync(folder, { recursive: true })
  // With an index of its own, the repository stays as it is.
  const env = { GIT_INDEX_FILE: join(folder, '.index') }
  await run('git', ['read-tree', ref], ROOT, env)
  await run('git', ['checkout-index', '--all', `--prefix=${folder}/`], ROOT, env)
  fs.rmSync(env.GIT_INDEX_FILE)
}

/** Its types were checked when it was released, and its tests do not run here. The JavaScript stays the same. */
function compileOnlyProduct(checkout: string): void {
  const file = join(checkout, 'tsconfig.json')
  const config = JSON.parse(fs.readFileSync(file, 'utf8'))
  config.include = ['src/**/*.ts']
  config.compilerOptions.noCheck = true
  fs.writeFileSync(file, JSON.stringify(config))
}

/**
 * Saves compiling the dependencies again. The target directory itself cannot be shared: cargo tells workspace crates
 * apart by name, version and file times, so it could take one checkout's code for the other's. They are left out here.
 */
function copyCompiledCrates(checkout: string): void {
  const platforms = fs.readdirSync(TARGET).filter((name) => name.includes('-'))
  // Fingerprints go first: a cargo that runs meanwhile writes each one after the files that it stands for.
  for (const folder of ['.fingerprint', 'build', 'deps'])
    for (const platform of ['.', ...platforms])
      copy(
        join('target', platform, 'release', folder),
        checkout,
        (name) => !/^(lib)?(rotunda|kernel)/.test(name),
      )
}

function copy(folder: string, checkout: string, isWanted = (_name: string) => true): void {
  try {
    fs.cpSync(join(ROOT, folder), join(checkout, folder), {
      recursive: true,
      preserveTimestamps: true,
      filter: (source) => isWanted(basename(source)),
    })
  } catch (error) {
    // Nothing was built here, or a running cargo has removed a file. What is missing gets built.
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
  }
}

/** Links to this checkout's node_modules while that has every package of the release at the same version. */
async function providePackages(checkout: string): Promise<void> {
  const modules = join(checkout, 'node_modules')
  if (fs.lstatSync(modules, { throwIfNoEntry: false })?.isSymbolicLink()) fs.unlinkSync(modules)
  // npm writes this file at the end of an install.
  if (fs.existsSync(join(modules, '.package-lock.json'))) return
  const [ours, theirs] = [lockedPackages(ROOT), lockedPackages(checkout)]
  if (Object.entries(theirs).some(([path, { version }]) => path !== '' && ours[path]?.version !== version))
    return await run('npm', ['ci', '--ignore-scripts', '--no-audit'], checkout)
  fs.rmSync(modules, { recursive: true, force: true })
  fs.symlinkSync(join(ROOT, 'node_modules'), modules, 'junction')
}

function lockedPackages(checkout: string): Record<string, { readonly version: string }> {
  return JSON.parse(fs.readFileSync(join(checkout, 'package-lock.json'), 'utf8')).packages
}

async function run(program: string, args: string[], cwd: string, env: NodeJS.ProcessEnv = {}): Promise<void> {
  // On Windows npm is a batch file.
  const shell = program === 'npm' && process.platform === 'win32'
  const child = spawn(program, args, { cwd, env: { ...process.env, ...env }, shell })
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text))
  const [code] = await once(child, 'close')
  if (code !== 0) throw new Error(`${program} ${args.join(' ')} failed in ${cwd}:\n${output}`)
}
