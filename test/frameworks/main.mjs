/**
 * `npm run frameworks`: installs the tarball into a fresh application of each heavy framework, and runs the tests in its folder.
 *
 *   node test/frameworks/main.mjs [--keep DIR] [--only install|test] [NAME…]
 *
 * With `--keep`, the applications stay in DIR, and the next run there installs only what has changed.
 */
import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { parseArgs } from 'node:util'
import { pack } from '../../native/packaging/pack.mjs'

/** The folder and the packages of each application. */
const APPLICATIONS = {
  'better-auth': ['better-auth', 'better-auth@1'],
  nest: ['nest', '@nestjs/core@11 @nestjs/common@11 @nestjs/platform-express@11 @nestjs/throttler@6'],
  nitro: ['nitro', 'nitropack@2'],
  'next-16': ['next', 'next@16 react@19 react-dom@19'],
  'next-15': ['next', 'next@15 react@19 react-dom@19'],
}

const { values, positionals } = parseArgs({
  options: { keep: { type: 'string' }, only: { type: 'string' } },
  allowPositionals: true,
})
const scratch = path.resolve(values.keep ?? mkdtempSync(path.join(os.tmpdir(), 'rotunda-frameworks-')))
const env = { ...process.env, NEXT_TELEMETRY_DISABLED: '1' }

function passes(name, tarball) {
  const [source, packages] = APPLICATIONS[name]
  const cwd = path.join(scratch, name)
  const run = (command) => spawnSync(command, { cwd, env, shell: true, stdio: 'inherit' }).status === 0
  cpSync(path.join(import.meta.dirname, source), cwd, { recursive: true })
  cpSync(path.join(import.meta.dirname, '../adapters/replicas.mjs'), path.join(cwd, 'replicas.mjs'))
  cpSync(path.join(import.meta.dirname, '../../docs/stores.md'), path.join(cwd, 'stores.md'))
  if (tarball !== undefined) {
    writeFileSync(path.join(cwd, 'package.json'), '{ "private": true }')
    rmSync(path.join(cwd, 'node_modules', 'rotunda'), { recursive: true, force: true })
    const flags = '--ignore-scripts --no-audit --no-fund --no-package-lock --loglevel=error'
    if (!run(`npm install ${flags} ${packages} "${tarball}"`)) return false
  }
  return values.only === 'install' || run('node --test --test-reporter=spec check.mjs')
}

try {
  const names = positionals.length > 0 ? positionals : Object.keys(APPLICATIONS)
  if (names.some((name) => !(name in APPLICATIONS)))
    throw new Error(`the applications are ${Object.keys(APPLICATIONS).join(', ')}`)
  const tarball = values.only === 'test' ? undefined : await pack(path.join(scratch, 'packed'))
  const failed = names.filter((name) => !passes(name, tarball))
  process.stdout.write(`${failed.length > 0 ? `failed: ${failed.join(', ')}` : 'all passed'}\n`)
  process.exitCode = failed.length > 0 ? 1 : 0
} finally {
  if (values.keep === undefined) rmSync(scratch, { recursive: true, force: true, maxRetries: 5 })
}
