/** The jobs of full.yml together are the full run. A copy of .ci/run says what it runs, with tools that do nothing. */
import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { parse } from 'yaml'
import { scratchFolder } from '../support/scratch.js'
import { ROOT } from './repository.js'

const onLinux = process.platform === 'linux' ? test : test.skip

/** The script finds no other real programs, so it can install nothing. */
const REAL = 'bash awk cat cut dirname grep head mktemp nice rm sed tail tee'
const SLOW = 'npm run test:slow -- '

function jobsOf(workflow: string) {
  return parse(readFileSync(path.join(ROOT, '.github', 'workflows', workflow), 'utf8')).jobs
}

function fullRun(t: ExecutionContext) {
  const cwd = scratchFolder(t)
  cpSync(path.join(ROOT, '.ci'), path.join(cwd, '.ci'), { recursive: true })
  execFileSync('bash', ['-c', `ln -s $(type -P ${REAL}) .`], { cwd })
  for (const tool of ['npm', 'npx', 'node', 'cargo'])
    writeFileSync(path.join(cwd, tool), '#!/bin/sh\n', { mode: 0o755 })
  return (...parts: string[]) =>
    spawnSync('bash', ['.ci/run', ...parts], { cwd, env: { PATH: cwd, FULL: '1' }, encoding: 'utf8' })
}

/** The commands in the output of a run, without its preparation. That of the slow tests is replaced by its files. */
function checksIn(output: string): string[] {
  return [...output.matchAll(/^=== (?!install|build)[a-z-]+: (.*)$/gm)].flatMap(([, command = '']) => {
    if (!command.startsWith(SLOW)) return command.replace(/\S*\/packages\b/, 'PACKAGES')
    const args = ['test/support/runner/run.mjs', '--slow', '--list', ...command.slice(SLOW.length).split(' ')]
    const files = execFileSync(process.execPath, args, { cwd: ROOT, env: { FULL: '1' }, encoding: 'utf8' })
    return files.trim().split('\n')
  })
}

onLinux('the jobs of full.yml run each command and slow file of the full run once', (t) => {
  const run = fullRun(t)
  const jobs: string[] = jobsOf('full.yml').parts.strategy.matrix.parts
  const ofJobs = jobs.flatMap((parts) => {
    const checks = checksIn(run('install', ...parts.split(' ')).stdout)
    t.not(checks.length, 0, `${parts} runs nothing`)
    return checks
  })
  t.deepEqual(ofJobs.sort(), checksIn(run().stdout).sort())
  t.true(ofJobs.includes('dist/test/house/full-run.test.js'))
})

onLinux('.ci/run refuses an unknown part', (t) => {
  const { status, stdout, stderr } = fullRun(t)('lint', 'slow-storge')
  t.deepEqual([status, stdout], [2, ''])
  t.regex(stderr, /no part slow-storge\. .* slow-storage /)
})

test('each night and each release make a strict full run', (t) => {
  t.deepEqual(jobsOf('full.yml').parts.env, { FULL: '1', STRICT: '1' })
  for (const workflow of ['nightly.yml', 'release.yml'])
    t.is(jobsOf(workflow).full.uses, './.github/workflows/full.yml')
  t.true(jobsOf('release.yml').publish.needs.includes('full'))
})
