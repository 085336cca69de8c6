/** The simulator in the test run: its own determinism, and its canaries' machinery. `.ci/run` plays the seeds and the canaries. */
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { setFlagsFromString } from 'node:v8'
import test from 'ava'
import { inFullRun, variant } from '../../support/full-run.js'
import { canaryNamed, type SeedCanary, type TestCanary } from './canaries/index.js'
import { simulatorWith } from './canary-loader.js'
import { search } from './canary-search.js'
import { failsItsTest, withPassingTests } from './canary-test-run.js'
import { Counters } from './counters.js'
import { LESS_INLINING, runPool } from './pool.js'
import { runSeed } from './run-seed.js'

setFlagsFromString(LESS_INLINING)

const MAIN = fileURLToPath(new URL('./main.js', import.meta.url))

async function sim(...args: string[]): Promise<string> {
  return (await promisify(execFile)(process.execPath, [MAIN, ...args])).stdout
}

test('writes that follow each other share syncs on their spare owners', (t) => {
  const client = { clients: 1, writes: 200, keys: 8, blindness: 0.05, thinkMs: 1, spanMs: 400 }
  const seeds = [9, 10, 11, 12]
  let commits = 0
  for (const seed of seeds) {
    const { violations, counts } = runSeed(seed, {
      only: [],
      nodes: 3,
      n: 3,
      linkMs: 0.2,
      steadyMs: 0,
      ...client,
    })
    t.deepEqual(violations, [])
    t.is(counts.get('acknowledged'), client.writes)
    commits += counts.get('storage_commits_total')!
  }
  t.true(commits < 0.95 * 3 * client.writes * seeds.length)
})

// The seeds of CI have few samples of these lies, and faults excuse many of them.
test('without faults, the checkers of documents and shared keys catch most lies', (t) => {
  const calm = { isSmall: true, nodes: 3, n: 3, clients: 1, writes: 10, deletes: 0.6 }
  const totals = new Counters()
  for (let seed = 1; seed <= 16; seed++) {
    const { violations, counts } = runSeed(seed, { ...calm, only: ['documents', 'shared-keys', 'deletes'] })
    t.deepEqual(violations, [])
    totals.add(counts)
  }
  const floors = { documents: 0.8, 'deleted documents': 0.8, 'shared keys': 0.65, 'deleted shared keys': 0.6 }
  for (const [lie, floor] of Object.entries(floors)) {
    const verdicts = [...totals.counts].filter(([name]) => name.startsWith(`falsified ${lie}: `))
    const all = verdicts.reduce((sum, [, count]) => sum + count, 0)
    const caught = totals.counts.get(`falsified ${lie}: caught`) ?? 0
    t.log(`${lie}: ${caught} of ${all} caught`)
    t.true(caught > floor * all, lie)
  }
})

test('the same seed gives the same trace, another one another', (t) => {
  const seeds = [3, 11, ...inFullRun(21)]
  const hashes = seeds.map((seed) => runSeed(seed).traceHash)
  t.deepEqual(
    seeds.map((seed) => runSeed(seed, {}, true).traceHash),
    hashes,
  )
  t.is(new Set(hashes).size, seeds.length)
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

variant(test)('the command line plants a canary, and the simulator catches it', async (t) => {
  const printed = await sim('--canaries', '--check', '--only', 'acks-before-sync')
  t.regex(printed, /^1 of 1 canaries played, [01] stale, 0 got away$/m)
})

test('a canary that is loaded beside the sound code plays as it does in a process of its own, and leaves no trace', async (t) => {
  const { name, focus } = canaryNamed('counts-one-node-twice') as SeedCanary
  const sound = runSeed(1, focus).traceHash
  const buggy = (await simulatorWith(name)).runSeed(1, focus).traceHash
  t.not(buggy, sound)
  t.is(runSeed(1, focus).traceHash, sound)
  const printed = await sim('--seed', '1', '--canary', name).catch((error) => error.stdout)
  t.true(printed.includes(`trace ${buggy}`))
})

test('a seed catches no canary by a promise that it is not meant to break, or that is broken without it', async (t) => {
  const canary = canaryNamed('acks-before-sync') as SeedCanary
  t.like(await search({ ...canary, breaks: ['watch'] }, [1, 2]), {
    seed: undefined,
    stray: { invariant: 'claims' },
  })
  // No cluster forms over links this slow.
  const broken = await search({ ...canary, breaks: ['A4'], focus: { only: [], nodes: 2, linkMs: 1e6 } }, [1])
  t.like(broken, { seed: undefined, unsound: [{ seed: 1 }] })
})

test('a canary is caught only by a test that fails with it', async (t) => {
  const canary = canaryNamed('actors-begin-again') as TestCanary
  const other = canaryNamed('dropped-tombstone-stays-counted') as TestCanary
  const missing = { ...canary, test: { ...canary.test, title: 'no such test' } }
  t.deepEqual(await withPassingTests([canary, missing]), [canary])
  t.true(await failsItsTest(canary))
  t.false(await failsItsTest({ ...canary, test: other.test }))
})
