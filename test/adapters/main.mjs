/**
 * Runs the tests in this folder, which use the stores through other libraries. Heavy frameworks are in test/frameworks.
 * Their packages are fetched for this run alone: Keyv's suite needs a test runner of its own, and two versions of Keyv are needed.
 */
import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'

const PACKAGES = [
  '@keyv/test-suite@2.1.2',
  'keyv@5',
  'keyv6@npm:keyv@6',
  'fastify@5',
  '@fastify/cookie@11',
  '@fastify/session@11',
  '@fastify/rate-limit@11',
  'express@5',
  'express-rate-limit@8',
  'rate-limiter-flexible@11',
  'unstorage@1',
  'vitest@4',
]

const folder = mkdtempSync(path.join(os.tmpdir(), 'rotunda-stores-'))
const run = (command) => spawnSync(command, { cwd: folder, shell: true, stdio: 'inherit' }).status
try {
  writeFileSync(path.join(folder, 'package.json'), '{"type":"module","private":true}')
  cpSync(import.meta.dirname, folder, { recursive: true })
  cpSync(path.join(import.meta.dirname, '..', '..', 'docs', 'stores.md'), path.join(folder, 'stores.md'))
  const install = `npm install --ignore-scripts --no-audit --no-fund --loglevel=error ${PACKAGES.join(' ')}`
  process.exitCode = run(install) ?? 1
  if (process.exitCode === 0) {
    symlinkSync(
      path.join(import.meta.dirname, '..', '..'),
      path.join(folder, 'node_modules', 'rotunda'),
      'junction',
    )
    process.exitCode = run('npx vitest run --no-isolate --no-file-parallelism --test-timeout=60000') ?? 1
  }
} finally {
  rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
}
