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

test('the command line plays a kept seed as its test does, each time that it is kept', async (t) => {
  const seed = 411898
  const kept = keptSeeds().filter((one) => one.seed === seed)
  t.is(kept.length, 2)
  const stdout = await sim('--seed', String(seed))
  const traces = [...stdout.matchAll(/^trace (.+)$/gm)].map(([, trace]) => trace)
  t.deepEqual(
    traces,
    kept.map((one) => runSeed(seed, overridesOf(one)).traceHash),
  )
})

test('a failing seed is kept as it was played', (t) => {
  for (const seed of [7, 8, 9]) {
    const overrides = { nodes: 3, n: 3, without: ['kill'] } as const
    const kept = keptAsPlayed(seed, overrides, 'it failed')
    t.deepEqual(configure(seed, overridesOf(kept)), configure(seed, overrides))
  }
})

test('writes that follow each other share syncs on their spare owners', (t) => {
  const calm = {
    only: [],
    nodes: 3,
    n: 3,
    clients: 1,
    writes: 200,
    changes: 0,
    splits: 0,
    backups: 0,
  } as const
  const [sparing, plain] = [true, false].map((sparesOwners) => runSeed(16_000_009, { ...calm, sparesOwners }))
  t.deepEqual(sparing!.violations, [])
  const commitsOf = ({ counts }: NonNullable<typeof plain>) => new Map(counts).get('storage_commits_total')!
  t.true(commitsOf(sparing!) < 0.95 * commitsOf(plain!))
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
