/** A process in the instrumented copy that plays single tests and seeds, each with some mutants on. */
import { pathToFileURL } from 'node:url'
import { runInThisContext } from 'node:vm'
import fc from 'fast-check'
import { declared } from './ava.js'
import type { Job, Outcome, Trial } from './player.js'
import { switchOff, switchOn } from './switch.js'

type Test = () => Promise<void>

const FIRST_PATIENCE_MS = 15_000

const { runSeed } = await import('../sim/run-seed.js')
const files = new Map<string, typeof declared>()
/** For tests that have hung: ten times what they take without a mutant. */
const patienceMs = new Map<Test, number>()

fc.configureGlobal({ seed: 1, endOnFailure: true })

async function testsIn(file: string): Promise<typeof declared> {
  if (!files.has(file)) {
    await import(pathToFileURL(file).href)
    files.set(file, new Map(declared))
    declared.clear()
  }
  return files.get(file)!
}

/** Ends an endless loop, and keeps the process warm. Only the part before the test's first `await` is timed. */
function runTimed(test: Test): Promise<void> {
  Object.assign(globalThis, { timedTest: test })
  return runInThisContext('timedTest()', { timeout: patienceMs.get(test) ?? FIRST_PATIENCE_MS })
}

async function runTest(test: Test, mutants: readonly string[]): Promise<void> {
  try {
    return runTimed(test)
  } catch (timeout) {
    if (patienceMs.has(test)) throw timeout
    switchOff()
    const begunMs = Date.now()
    await test()
    patienceMs.set(test, 1_000 + 10 * (Date.now() - begunMs))
    switchOn(mutants)
    return runTimed(test)
  }
}

async function run(trial: Trial, mutants: readonly string[]): Promise<void> {
  if ('file' in trial) return runTest(files.get(trial.file)!.get(trial.title)!, mutants)
  const [violation] = runSeed(trial.seed, trial.isSmall ? { isSmall: true } : {}).violations
  if (violation !== undefined) throw new Error(`${violation.invariant}: ${violation.sentence}`)
}

async function play(trial: Trial, mutants: readonly string[]): Promise<Outcome> {
  if ('file' in trial) await testsIn(trial.file)
  switchOn(mutants)
  const failure = await run(trial, mutants).catch(String)
  return { failure: failure ?? undefined, reached: switchOff() }
}

process.on('message', async (job: Job) => {
  process.send?.('trial' in job ? await play(job.trial, job.mutants) : [...(await testsIn(job.file)).keys()])
})
process.on('disconnect', () => process.exit(0))
