/** The simulator in the test run: the seeds that once failed, and its own determinism. `.ci/run` plays more seeds, and the canaries. */
import { execFile } from 'node:child_process'
import { setImmediate } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import test from 'ava'
import { keptAsPlayed, keptSeeds, overridesOf } from './kept-seeds.js'
import { runPool } from './pool.js'
import { runSeed } from './run-seed.js'
import { type ConfigOverrides, configure } from './swarm.js'

const MAIN = fileURLToPath(new URL('./main.js', import.meta.url))

async function sim(...args: string[]): Promise<string> {
  return (await promisify(execFile)(process.execPath, [MAIN, ...args])).stdout
}

function promisesKept(seed: number, overrides: ConfigOverrides): string[] {
  return runSeed(seed, overrides).violations.map(
    ({ invariant, sentence }) => `seed ${seed} broke ${invariant}: ${sentence}`,
  )
}

for (const kept of keptSeeds()) {
  test.serial(`kept seed ${kept.seed}: ${kept.why}`, async (t) => {
    // Lets the result before this one out: ava gives up after two minutes without any.
    await setImmediate()
    t.deepEqual(promisesKept(kept.seed, overridesOf(kept)), [])
  })
}

test('a failing seed is kept as it was played', (t) => {
  for (const seed of [7, 8, 9]) {
    const overrides = { nodes: 3, n: 3, without: ['kill'] } as const
    const kept = keptAsPlayed(seed, overrides, 'it failed')
    t.deepEqual(configure(seed, overridesOf(kept)), configure(seed, overrides))
  }
})

test('writes that follow each other share syncs on their spare owners', (t) => {
  const calm = { only: [], nodes: 3, n: 3, clients: 1, writes: 200, linkMs: 0.2, steadyMs: 0 } as const
  const [hurried, slow] = [1, 150].map((thinkMs) => runSeed(9, { ...calm, thinkMs }))
  t.deepEqual(hurried!.violations, [])
  const commitsOf = ({ counts }: NonNullable<typeof slow>) => counts.get('storage_commits_total')!
  t.true(hurried!.counts.get('writes_sparing_total')! > 0)
  t.true(commitsOf(hurried!) < 0.95 * commitsOf(slow!))
})

test('the same seed gives the same trace, another one another', (t) => {
  for (const seed of [3, 11, 21]) t.is(runSeed(seed).traceHash, runSeed(seed, {}, true).traceHash)
  t.not(runSeed(3).traceHash, runSeed(4).traceHash)
})

test('a seed gives the same trace in a new process as after a run with another N', async (t) => {
  const overrides = { nodes: 4, n: 2, writes: 40 }
  runSeed(3, { ...overrides, n: 3 })
  const here = runSeed(3, overrides).traceHash
  let there = ''
  await runPool([3], {
    processes: 1,
    overrides,
    onReport: (report) => {
      there = report.traceHash
      return true
    },
  })
  t.is(there, here)
})

test('the command line plants a canary, and the simulator catches it', async (t) => {
  const printed = await sim('--canaries', '--check', '--only', 'acks-before-sync')
  t.regex(printed, /^1 of 1 canaries played, [01] stale, 0 got away$/m)
})
