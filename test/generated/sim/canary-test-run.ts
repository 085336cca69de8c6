/** Runs the tests that canaries name, with and without their bugs. */
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import type { TestCanary } from './canaries/index.js'
import { CANARY_VARIABLE } from './plant-canary.js'

/** Compiled, this file is in dist/test/generated/sim. */
const ROOT = fileURLToPath(new URL('../../../../', import.meta.url))
const PLANTER = new URL('./plant-canary.js', import.meta.url).href

/** True if that very test fails. A file that does not load is no catch. */
export async function failsItsTest(canary: TestCanary): Promise<boolean> {
  return has(await results([canary], canary.name), 'not ok ', canary)
}

/** Those whose test passes without any bug. */
export async function withPassingTests(canaries: readonly TestCanary[]): Promise<TestCanary[]> {
  const lines = canaries.length === 0 ? [] : await results(canaries)
  return canaries.filter((canary) => has(lines, 'ok ', canary))
}

function has(lines: readonly string[], result: string, { test }: TestCanary): boolean {
  return lines.some((line) => line.startsWith(result) && line.includes(test.title))
}

/** Ava's report in TAP, with the bug `planted` if there is one. */
function results(canaries: readonly TestCanary[], planted?: string): Promise<string[]> {
  const ava = ['node_modules/ava/entrypoints/cli.js', '--tap', `--node-arguments=--import=${PLANTER}`]
  // In CI they have the lowest priority, and may wait long for a core.
  ava.push('--timeout=10m')
  const titles = canaries.map(({ test }) => `--match=${test.title}`)
  const files = new Set(canaries.map(({ test }) => `dist/test/${test.file}.test.js`))
  // A rare bug may need all the cases of its test.
  const options = { cwd: ROOT, env: { ...process.env, FULL: '1', [CANARY_VARIABLE]: planted } }
  return new Promise((resolve) => {
    execFile(process.execPath, [...ava, ...titles, ...files], options, (_error, stdout) =>
      resolve(stdout.split('\n')),
    )
  })
}
