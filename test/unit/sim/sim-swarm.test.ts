/** The generator of seeds, and the count of pairs. No seed is played here: `npm run sim -- --pairs` does that. */
import { readdirSync, readFileSync } from 'node:fs'
import test from 'ava'
import { limits } from '../../../src/common/limits.js'
import { DRAWN, NOT_DRAWN } from '../../generated/sim/drawn-limits.js'
import { areExcluded, NAMES, type Name } from '../../generated/sim/features.js'
import { directedSeeds, PAIRS, PairCounts, tookEffect } from '../../generated/sim/pairs.js'
import { seedsFrom } from '../../generated/sim/seed-ranges.js'
import { configure } from '../../generated/sim/swarm.js'

/** As in a full run of .ci/run. */
const CI_SEEDS = [...seedsFrom(1, 250)]

test('the seeds of CI draw each pair of features and faults several times', (t) => {
  const pairs = new PairCounts()
  for (const { names, unbudgeted } of CI_SEEDS.map((seed) => configure(seed)))
    if (!unbudgeted) pairs.add(names)
  t.deepEqual(pairs.below(3), [])
})

test('the seeds of each change draw every feature and fault', (t) => {
  const script = readFileSync(new URL('../../../../.ci/run', import.meta.url), 'utf8')
  const drawn = (variable: string, isSmall: boolean) => {
    const count = Number(new RegExp(`^${variable}=.*sized (\\d+)`, 'm').exec(script)![1])
    return [...seedsFrom(1, count)].flatMap((seed) => [...configure(seed, { isSmall }).names])
  }
  const names = new Set([...drawn('SIM_SEEDS', false), ...drawn('SMALL_SEEDS', true)])
  t.deepEqual(
    NAMES.filter((name) => !names.has(name) && !script.includes(`--only ${name} `)),
    [],
  )
})

test('each limit that a node reads is drawn in drawn-limits.ts, or has a reason there', (t) => {
  const code = readdirSync('src', { recursive: true, encoding: 'utf8' })
    .filter((path) => /^(node|protocol|wire)\b.*\.ts$/.test(path))
    .map((path) => readFileSync(`src/${path}`, 'utf8'))
    .join('')
  const read = new Set(code.match(/(?<=[^`]\blimits\.)\w+/g))
  const listed = [...Object.keys(DRAWN), ...Object.values(NOT_DRAWN).flat()]
  t.deepEqual(
    [...read].filter((name) => name in limits && !name.endsWith('Ms') && !listed.includes(name)),
    [],
  )
  // A module's constants are computed before any seed draws.
  const readLate = new Set(code.replace(/^(export )?const .*/gm, '').match(/(?<=[^`]\blimits\.)\w+/g))
  t.deepEqual(
    Object.keys(DRAWN).filter((name) => !readLate.has(name)),
    [],
  )
})

test('no seed draws what is excluded', (t) => {
  t.deepEqual(
    CI_SEEDS.filter((seed) => areExcluded(configure(seed).names)),
    [],
  )
})

test('leaving one fault out changes no other draw', (t) => {
  for (const seed of CI_SEEDS.filter((one) => configure(one).writes > 0)) {
    const [all, fewer] = [configure(seed), configure(seed, { without: ['clog'] })]
    t.deepEqual(fewer.names, new Set([...all.names].filter((name) => name !== 'clog')))
    t.deepEqual([fewer.nodes, fewer.watchers, fewer.changes], [all.nodes, all.watchers, all.changes])
  }
})

test('a name that is asked for comes with what it needs, in a cluster that fits', (t) => {
  for (const seed of CI_SEEDS) {
    const config = configure(seed, { only: ['absence', 'kill'] })
    t.deepEqual(config.names, new Set<Name>(['absence', 'expiry', 'anti-entropy', 'kill']))
    t.true(config.nodes >= 3 && config.n >= 2 && config.sessions && config.gcEveryMs === 0)
    t.is(configure(seed, { with: ['memory'] }).durability, 'memory')
  }
})

test('a pair counts only for a run in which both took effect and all checks were on', (t) => {
  const pairs = new PairCounts()
  const both = { 'fault kill': 1, 'backups taken': 2 }
  for (const counts of [
    { 'fault kill': 3, 'backups taken': 0 },
    { ...both, 'unbudgeted runs': 1 },
  ])
    pairs.add(tookEffect(counts))
  t.is(pairs.below(1).length, PAIRS.length)
  pairs.add(tookEffect(both))
  t.is(pairs.below(1).length, PAIRS.length - 1)
  t.true(PAIRS.length > 0.85 * ((NAMES.length * (NAMES.length - 1)) / 2))
})

test('directed seeds go on until all pairs have met, and give up on a feature without effect', (t) => {
  const missingWithout = (dead?: Name) => {
    const pairs = new PairCounts()
    for (const { seed, overrides } of directedSeeds(pairs, 1, {})) {
      const { names, unbudgeted } = configure(seed, overrides)
      t.false(unbudgeted || areExcluded(names))
      pairs.add(new Set([...names].filter((name) => name !== dead)))
    }
    return pairs.below(1).map(([pair]) => pair)
  }
  t.deepEqual(missingWithout(), [])
  t.true(missingWithout('kill')[0]!.includes('kill'))
})
