/**
 * `npm run part -- frameworks`: installs both tarballs into fresh applications of the heavy frameworks, at the newest and the oldest
 * version that is served, and runs the tests in their folders.
 *
 *   node test/real/ecosystem/frameworks/main.mjs [--keep DIR] [--only install|test] [NAME…]
 *
 * With `--keep`, the applications stay in DIR, and the next run there installs only what has changed.
 */
import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { parseArgs } from 'node:util'
import { pack, packClient } from '../../../../native/packaging/pack.mjs'
import { versionOf } from '../adapters/versions.mjs'

/** The folder and the packages of each application. */
const APPLICATIONS = {
  'better-auth': ['better-auth', versionOf('better-auth', 'newest')],
  'better-auth-oldest': ['better-auth', versionOf('better-auth', 'oldest')],
  nest: ['nest', '@nestjs/core@12 @nestjs/common@12 @nestjs/platform-express@12 @nestjs/throttler@6'],
  'nitro-3': ['nitro', `nitro@3 rolldown@1 ${versionOf('unstorage', 'newest')}`],
  'nitro-2': ['nitro', 'nitropack@2'],
  'next-16': ['next', `${versionOf('next', 'newest', 16)} react@19 react-dom@19`],
  'next-16-oldest': ['next', `${versionOf('next', 'oldest', 16)} react@19 react-dom@19`],
  'next-15': ['next', `${versionOf('next', 'newest', 15)} react@19 react-dom@19`],
  'next-15-oldest': ['next', `${versionOf('next', 'oldest', 15)} react@18 react-dom@18`],
}

const { values, positionals } = parseArgs({
  options: { keep: { type: 'string' }, only: { type: 'string' } },
  allowPositionals: true,
})
const scratch = path.resolve(values.keep ?? mkdtempSync(path.join(os.tmpdir(), 'rotunda-frameworks-')))
const env = { ...process.env, NEXT_TELEMETRY_DISABLED: '1' }

function passes(name, tarballs) {
  const [source, packages] = APPLICATIONS[name]
  const cwd = path.join(scratch, name)
  const run = (command) => spawnSync(command, { cwd, env, shell: true, stdio: 'inherit' }).status === 0
  cpSync(path.join(import.meta.dirname, source), cwd, { recursive: true })
  cpSync(path.join(import.meta.dirname, '../adapters/replicas.mjs'), path.join(cwd, 'replicas.mjs'))
  cpSync(
    path.join(import.meta.dirname, '../../../../docs/integrations/rate-limits.md'),
    path.join(cwd, 'rate-limits.md'),
  )
  if (tarballs !== undefined) {
    writeFileSync(path.join(cwd, 'package.json'), '{ "private": true }')
    for (const own of ['rotunda', 'rotunda-client'])
      rmSync(path.join(cwd, 'node_modules', own), { recursive: true, force: true })
    const flags = '--ignore-scripts --no-audit --no-fund --no-package-lock --loglevel=error'
    if (!run(`npm install ${flags} ${packages} "${tarballs.join('" "')}"`)) return false
  }
  return values.only === 'install' || run('node --test --test-reporter=spec check.mjs')
}

try {
  const names = positionals.length > 0 ? positionals : Object.keys(APPLICATIONS)
  if (names.some((name) => !(name in APPLICATIONS)))
    throw new Error(`the applications are ${Object.keys(APPLICATIONS).join(', ')}`)
  const tarballs =
    values.only === 'test'
      ? undefined
      : [await pack(path.join(scratch, 'packed')), await packClient(path.join(scratch, 'packed-client'))]
  const failed = names.filter((name) => !passes(name, tarballs))
  process.stdout.write(`${failed.length > 0 ? `failed: ${failed.join(', ')}` : 'all passed'}\n`)
  process.exitCode = failed.length > 0 ? 1 : 0
} finally {
  if (values.keep === undefined) rmSync(scratch, { recursive: true, force: true, maxRetries: 5 })
}
