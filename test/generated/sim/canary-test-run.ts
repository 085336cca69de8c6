/** Runs the tests that canaries name, with and without their bugs. */
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import type { TestCanary } from './canaries/index.js'
import { CANARY_VARIABLE } from './plant-canary.js'

/** Compiled, this file is in dist/test/generated/sim. */
const ROOT = fileURLToPath(new URL('../../../../', import.meta.url))
const PLANTER = new URL('./plant-canary.js', import.meta.url).href
/** How ava's report begins the line of a test. */
const PASSED = /^ *[✔√] /
const FAILED = /^ *[✘×] \[/

/** True if that very test fails. A file that does not load is no catch. Otherwise `told` gets ava's report. */
export async function failsItsTest(canary: TestCanary, told?: (report: string) => void): Promise<boolean> {
  const lines = await results([canary], canary.name)
  const fails = has(lines, FAILED, canary)
  if (!fails) told?.(quoted(lines))
  return fails
}

/** Those whose test passes without any bug. */
export async function withPassingTests(canaries: readonly TestCanary[]): Promise<TestCanary[]> {
  const lines = canaries.length === 0 ? [] : await results(canaries)
  return canaries.filter((canary) => has(lines, PASSED, canary))
}

function has(lines: readonly string[], result: RegExp, { test }: TestCanary): boolean {
  return lines.some((line) => result.test(line) && line.includes(test.title))
}

/** The end of a report, marked so that CI does not count its lines as results of its own. */
function quoted(lines: readonly string[]): string {
  return lines
    .slice(-30)
    .map((line) => `| ${line}`)
    .join('\n')
}

/** A run that ends without a verdict for each test proves nothing either way, so it is printed and made once more. */
async function results(canaries: readonly TestCanary[], planted?: string): Promise<string[]> {
  const lines = await report(canaries, planted)
  if (canaries.every((canary) => has(lines, PASSED, canary) || has(lines, FAILED, canary))) return lines
  console.log(`ava gave no verdict, and is run again:\n${quoted(lines)}`)
  return report(canaries, planted)
}

/** Ava's report and its errors, with the bug `planted` if there is one. */
function report(canaries: readonly TestCanary[], planted?: string): Promise<string[]> {
  // Not TAP: ava gives that reporter 10 s to start, which is too little at the lowest priority.
  const ava = ['node_modules/ava/entrypoints/cli.js', '--no-color', `--node-arguments=--import=${PLANTER}`]
  // In CI they have the lowest priority, and may wait for a core until the other parts have ended.
  ava.push('--timeout=60m')
  const titles = canaries.map(({ test }) => `--match=${test.title}`)
  const files = new Set(canaries.map(({ test }) => `dist/test/${test.file}.test.js`))
  // A rare bug may need all the cases of its test.
  const options = { cwd: ROOT, env: { ...process.env, FULL: '1', [CANARY_VARIABLE]: planted } }
  return new Promise((resolve) => {
    execFile(process.execPath, [...ava, ...titles, ...files], options, (error, stdout, stderr) =>
      resolve(`${stdout}${stderr}ava ended with ${error?.signal ?? error?.code ?? 0}`.split('\n')),
    )
  })
}
