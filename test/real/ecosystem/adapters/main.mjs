/**
 * Runs the tests in this folder, which use the stores and the hook of `rotunda-client` through other libraries, at the newest and the
 * oldest version that is served. Heavy frameworks are in test/real/ecosystem/frameworks. The packages are fetched for this run alone.
 *
 *   node test/real/ecosystem/adapters/main.mjs [newest] [oldest]
 */
import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { stageClient } from '../../../../native/packaging/client.mjs'
import { versionOf } from './versions.mjs'

const ROOT = path.join(import.meta.dirname, '..', '..', '..', '..')
const SERVED = [
  '@fastify/session',
  '@fastify/rate-limit',
  'express-session',
  'express-rate-limit',
  'unstorage',
]
/** Keyv's suite needs a test runner of its own. */
const RUNNER = 'vitest@4'
const REACT = ['react', 'react-dom', 'react-test-renderer']
const REACT_COMPILER = ['@babel/core@8', 'babel-plugin-react-compiler@1', 'react-compiler-runtime@1']
const OTHERS = [
  'fastify@5',
  '@fastify/cookie@11',
  'express@5',
  'rate-limiter-flexible@11',
  RUNNER,
  ...REACT_COMPILER,
]
/** A later suite tests features that the oldest Keyv lacks. */
const KEYV_SUITES = { newest: '@keyv/test-suite@2.1.2', oldest: '@keyv/test-suite@2.1.1' }

function passes(end) {
  const folder = mkdtempSync(path.join(os.tmpdir(), 'rotunda-stores-'))
  const env = { ...process.env, VERSIONS: end }
  const run = (command) =>
    spawnSync(command, { cwd: folder, env, shell: true, stdio: 'inherit' }).status === 0
  const keyv = [versionOf('keyv', end, 5), `keyv6@npm:${versionOf('keyv', end, 6)}`, KEYV_SUITES[end]]
  const react = REACT.map((name) => versionOf('react', end).replace('react', name))
  const packages = [...SERVED.map((name) => versionOf(name, end)), ...keyv, ...react, ...OTHERS].join(' ')
  process.stdout.write(`the ${end} versions: ${packages}\n`)
  try {
    writeFileSync(path.join(folder, 'package.json'), '{"type":"module","private":true}')
    cpSync(import.meta.dirname, folder, { recursive: true })
    cpSync(path.join(ROOT, 'docs/integrations/rate-limits.md'), path.join(folder, 'rate-limits.md'))
    cpSync(path.join(ROOT, 'docs/develop/react.md'), path.join(folder, 'react.md'))
    if (!run(`npm install --ignore-scripts --no-audit --no-fund --loglevel=error ${packages}`)) return false
    symlinkSync(ROOT, path.join(folder, 'node_modules', 'rotunda'), 'junction')
    stageClient(path.join(folder, 'node_modules', 'rotunda-client'))
    return run('npx vitest run --no-isolate --no-file-parallelism --test-timeout=180000 --hook-timeout=60000')
  } finally {
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
  }
}

const ends = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(KEYV_SUITES)
if (ends.some((end) => !(end in KEYV_SUITES))) throw new Error('the versions are newest and oldest')
process.exitCode = ends.map(passes).includes(false) ? 1 : 0
