/** The simulator in the test run: a few hundred virtual minutes of clusters, the seeds that once failed, and the known bugs. */
import { execFile } from 'node:child_process'
import { setImmediate } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import test, { type ExecutionContext } from 'ava'
import { CANARIES, type Canary } from './canaries/index.js'
import { canarySeeds, keptAsPlayed, keptSeeds, overridesOf } from './kept-seeds.js'
import { runPool } from './pool.js'
import { runSeed } from './run-seed.js'
import { type ConfigOverrides, configure } from './swarm.js'

const SEEDS = 60

function promisesKept(seed: number, overrides: ConfigOverrides): string[] {
  return runSeed(seed, overrides).violations.map(
    ({ invariant, sentence }) => `seed ${seed} broke ${invariant}: ${sentence}`,
  )
}

test(`seeds 1 to ${SEEDS} keep all promises`, async (t) => {
  const broken: string[] = []
  const seeds = Array.from({ length: SEEDS }, (_, index) => index + 1)
  await runPool(seeds, {
    processes: 2,
    overrides: {},
    onReport: ({ seed, violations }) => {
      for (const { invariant, sentence } of violations)
        broken.push(`seed ${seed} broke ${invariant}: ${sentence}`)
      return true
    },
  })
  t.deepEqual(broken, [])
})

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
  const main = fileURLToPath(new URL('./main.js', import.meta.url))
  const { stdout } = await promisify(execFile)(process.execPath, [main, '--seed', String(seed)])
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

test('the same seed gives the same trace, another one another', (t) => {
  for (const seed of [3, 11, 21]) t.is(runSeed(seed).traceHash, runSeed(seed, {}, true).traceHash)
  t.not(runSeed(3).traceHash, runSeed(4).traceHash)
})

test('the same seed gives the same trace in another process', async (t) => {
  const here = runSeed(21).traceHash
  let there = ''
  await runPool([21], {
    processes: 1,
    overrides: {},
    onReport: (report) => {
      there = report.traceHash
      return true
    },
  })
  t.is(there, here)
})

/** If a rare canary's recorded seed no longer catches it, one of this many seeds with its `focus` must. */
const FOCUSED_SEEDS = 80

/** All at once, no canary would finish within ava's two minutes without a result. */
let freePlaces = 4
const awaitingPlace: (() => void)[] = []

async function takePlace(t: ExecutionContext): Promise<void> {
  if (--freePlaces < 0) await new Promise<void>((resolve) => awaitingPlace.push(resolve))
  t.teardown(() => {
    freePlaces++
    awaitingPlace.shift()?.()
  })
}

for (const canary of CANARIES) {
  test(`canary ${canary.name}: the simulator catches it`, async (t) => {
    await takePlace(t)
    const seed = canarySeeds()[canary.name]
    const focused = Array.from({ length: FOCUSED_SEEDS }, (_, index) => index + 1)
    const caught =
      (seed !== undefined &&
        (await catches(canary, [seed], canary.rare === true ? (canary.focus ?? {}) : {}))) ||
      (await catches(canary, focused, canary.focus ?? {}))
    t.true(
      caught,
      `seed ${seed} does not show it any more, nor does any other; search anew: npm run sim -- --canaries --only ${canary.name}`,
    )
  })
}

/** Whether one of the seeds breaks what this canary breaks; stops at the first. */
async function catches(
  canary: Canary,
  seeds: readonly number[],
  overrides: ConfigOverrides,
): Promise<boolean> {
  let caught = false
  await runPool(seeds, {
    processes: 1,
    canary: canary.name,
    overrides,
    onReport: ({ violations }) => {
      caught ||= violations.some(({ invariant }) => canary.breaks.some((expected) => expected === invariant))
      return !caught
    },
  })
  return caught
}
