/** Compiles the TypeScript sources into dist/, unless it is up to date. */
import { copyFileSync, existsSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import path from 'node:path'
import { filesUnder, fingerprint, Impossible, ROOT, readIfThere, run, say } from './run.mjs'

const SOURCES = [
  'src',
  'test',
  'bench',
  'tsconfig.json',
  'package.json',
  'package-lock.json',
  'native/prepare',
  'native/load.d.cts',
  'native/kernel/index.d.ts',
]
const STAMP = path.join(ROOT, 'dist', 'compiled-from')
/** The stamp after `compileUnchecked` has written a file. */
const UNCHECKED = 'unchecked'
const DASHBOARD = path.join('src', 'dashboard', path.sep)

export async function compile() {
  const wanted = fingerprint(SOURCES.filter((source) => existsSync(path.join(ROOT, source))))
  if (readIfThere(STAMP) === wanted) return
  removeOrphans()
  say('Compiling TypeScript …')
  // The incremental compiler would keep the unchecked output of an edit that was undone since.
  if (readIfThere(STAMP) === UNCHECKED) await compileUnchecked()
  const { code } = await tsc('tsconfig.json')
  if (code !== 0) throw new Impossible('The TypeScript sources do not compile; the errors are above.')
  // What runs in browsers, the page and the client's core, is checked against the DOM and ES2023.
  if ((await tsc('src/dashboard')).code !== 0)
    throw new Impossible('The sources for browsers do not compile; the errors are above.')
  await bundle()
  writeFileSync(STAMP, wanted)
}

/** Compiles only the sources that are newer than their output, and checks no types. */
export async function compileUnchecked() {
  const files = ['src', 'test', 'bench']
    .flatMap((folder) => filesUnder(folder))
    .filter((file) => file.endsWith('.ts') && !file.startsWith(DASHBOARD))
    .filter((file) => changedMs(file) >= changedMs(path.join('dist', file.replace(/ts$/, 'js'))))
  if (files.length === 0) return
  writeFileSync(STAMP, UNCHECKED)
  const project = path.join('dist', 'tsconfig.unchecked.json')
  const config = {
    extends: '../tsconfig.json',
    compilerOptions: {
      noCheck: true,
      noResolve: true,
      types: [],
      declaration: false,
      incremental: false,
      tsBuildInfoFile: null,
    },
    include: [],
    files: files.map((file) => path.join(ROOT, file)),
  }
  writeFileSync(path.join(ROOT, project), JSON.stringify(config))
  const { code } = await tsc(project)
  if (code !== 0) throw new Impossible('The TypeScript sources do not parse; the errors are above.')
}

/** Makes the bundles again if one of their inputs is newer. */
export async function updateBundles() {
  const bundledMs = changedMs('dist/src/commonjs/sandbox.cjs')
  if (![...filesUnder('dist/src'), ...filesUnder(DASHBOARD)].some((file) => changedMs(file) > bundledMs))
    return
  writeFileSync(STAMP, UNCHECKED)
  await bundle()
}

/** 0 for a missing file. Unlike the modification time, this also advances when an older file is moved here. */
function changedMs(file) {
  return statSync(path.join(ROOT, file), { throwIfNoEntry: false })?.ctimeMs ?? 0
}

async function bundle() {
  await buildDashboard()
  // Loaded here, where the development dependencies are known to be installed.
  await (await import('./inline-ws.mjs')).inlineWs()
  await (await import('./bundle.mjs')).bundlePackage()
  await (await import('./commonjs.mjs')).makeCommonJs()
}

/** Bundles src/dashboard/ into one script and one style sheet. */
async function buildDashboard() {
  const sources = ['page=src/dashboard/main.ts', 'page=src/dashboard/styles/page.css']
  const esbuild = path.join(ROOT, 'node_modules', 'esbuild', 'bin', 'esbuild')
  const out = path.join('dist', 'src', 'dashboard')
  const options = ['--bundle', '--minify', '--format=esm', '--target=es2022', '--log-level=warning']
  const { code: bundled } = await run(process.execPath, [esbuild, ...sources, ...options, `--outdir=${out}`])
  if (bundled !== 0) throw new Impossible('The page could not be put together; the errors are above.')
  for (const file of ['index.html', 'icon.svg'])
    copyFileSync(path.join(ROOT, 'src', 'dashboard', file), path.join(ROOT, out, file))
}

/** Removes the output of deleted sources from dist/, so that deleted tests do not run. */
function removeOrphans() {
  for (const file of filesUnder('dist')) {
    const source = file.replace(/^dist[\\/]/, '').replace(/(\.d\.ts|\.js|\.js\.map)$/, '.ts')
    if (source.endsWith('.ts') && !existsSync(path.join(ROOT, source))) rmSync(path.join(ROOT, file))
  }
}

/** Each further checker infers the same types again. With one, and fewer collections, a build takes half the CPU time. */
function tsc(project) {
  const args = [typescript(), '-p', path.join(ROOT, project), '--checkers', '1']
  return run(process.execPath, args, { env: { GOGC: '300', ...process.env } })
}

function typescript() {
  try {
    const require = createRequire(import.meta.url)
    const manifest = require.resolve('typescript/package.json')
    return path.join(path.dirname(manifest), require(manifest).bin.tsc)
  } catch {
    throw new Impossible('The development dependencies are not installed: run `npm ci`.')
  }
}
