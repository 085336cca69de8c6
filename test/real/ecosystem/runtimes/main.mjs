/**
 * Runs the client's conformance tests on Bun and Deno, which are fetched from npm for this run alone.
 *
 *   node test/real/ecosystem/runtimes/main.mjs [bun] [deno]
 */
import { spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { inFullRun } from '../../../../dist/test/support/full-run.js'

const ROOT = path.join(import.meta.dirname, '..', '..', '..', '..')
const SUITES = ['watch', ...inFullRun('atomic', 'atomic-faults', 'documents', 'expiry', 'mirror')]
/** These start a program as Node would be started, or a node with TLS in the test's own process. */
const NEED_NODE = ['*keeps a process alive*', 'rotunda watch *', '*over TLS*']

/** Each package has its program in another, for this platform, below `scope`. */
const RUNTIMES = {
  // Its stacks lack the callers that await.
  bun: { version: '1.5.0', scope: '@oven', program: 'bin/bun', args: [], skipped: ['*names its field*'] },
  deno: { version: '2.9.6', scope: '@deno', program: 'deno', args: ['run', '--allow-all'], skipped: [] },
}

function passes(name) {
  const { version, scope, program, args, skipped } = RUNTIMES[name]
  const folder = mkdtempSync(path.join(os.tmpdir(), 'rotunda-runtimes-'))
  const env = { ...process.env, DENO_DIR: folder, DENO_NO_UPDATE_CHECK: '1', DO_NOT_TRACK: '1' }
  process.stdout.write(`${name} ${version}\n`)
  try {
    const install = `npm install --prefix . --ignore-scripts --no-audit --no-fund --loglevel=error ${name}@${version}`
    if (spawnSync(install, { cwd: folder, shell: true, stdio: 'inherit' }).status !== 0) return false
    const builds = path.join(folder, 'node_modules', scope)
    const found = readdirSync(builds)
      .sort()
      .map((build) => path.join(builds, build, program + (process.platform === 'win32' ? '.exe' : '')))
      .find(existsSync)
    const files = ['basics/client', ...SUITES.map((suite) => `client/client-${suite}`)].map(
      (file) => `dist/test/real/${file}.test.js`,
    )
    const matches = [...NEED_NODE, ...skipped].map((title) => `--match=!${title}`)
    const all = [...args, 'test/real/ecosystem/runtimes/ava.mjs', ...matches, ...files]
    return spawnSync(found, all, { cwd: ROOT, env, stdio: 'inherit' }).status === 0
  } finally {
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
  }
}

const names = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(RUNTIMES)
if (names.some((name) => !Object.hasOwn(RUNTIMES, name))) throw new Error('the runtimes are bun and deno')
process.exitCode = names.map(passes).includes(false) ? 1 : 0
