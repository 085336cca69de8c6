/** Runs the test that a canary names, with its bug. */
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import type { TestCanary } from './canaries/index.js'
import { CANARY_VARIABLE } from './plant-canary.js'

/** Compiled, this file is in dist/test/sim. */
const ROOT = fileURLToPath(new URL('../../../', import.meta.url))
const PLANTER = new URL('./plant-canary.js', import.meta.url).href

/** True if that very test fails. A file that does not load is no catch. That it passes without the bug, `npm test` shows. */
export function failsItsTest({ name, test }: TestCanary): Promise<boolean> {
  const ava = ['node_modules/ava/entrypoints/cli.mjs', '--tap', `--node-arguments=--import=${PLANTER}`]
  const args = [...ava, `--match=${test.title}`, `dist/test/${test.file}.test.js`]
  const options = { cwd: ROOT, env: { ...process.env, [CANARY_VARIABLE]: name } }
  return new Promise((resolve) => {
    execFile(process.execPath, args, options, (_error, stdout) =>
      resolve(stdout.split('\n').some((line) => line.startsWith('not ok ') && line.includes(test.title))),
    )
  })
}
