import { readFileSync } from 'node:fs'
import test from 'ava'
import { KINDS, kindOf, mixedSeeds, NEWEST_KINDS, SEEDS_OF_A_KIND, seedsWhile } from '../sim/seed-mix.js'

test('the mix has every kind and no seed twice, and half of it is of the newest kinds', (t) => {
  const seeds = [...seedsWhile(mixedSeeds(), (count) => count < 100)]
  t.is(new Set(seeds).size, 100)
  t.is(new Set(seeds.map(kindOf)).size, KINDS.length)
  t.is(seeds.filter((seed) => seed >= KINDS.at(-NEWEST_KINDS)!.from).length, 50)
})

test('the mix ends before a kind runs into the next', (t) => {
  const seeds = [...mixedSeeds(SEEDS_OF_A_KIND - 5)]
  t.true(seeds.length > 0)
  t.deepEqual(
    seeds.filter((seed) => seed % SEEDS_OF_A_KIND < SEEDS_OF_A_KIND - 5),
    [],
  )
})

test('the mix reaches the newest kind that the simulator has', (t) => {
  const swarm = readFileSync(new URL('../../../test/sim/swarm.ts', import.meta.url), 'utf8')
  const firsts = [...swarm.matchAll(/const \w+_FROM = ([\d_]+)$/gm)].map(([, n]) =>
    Number(n!.replaceAll('_', '')),
  )
  t.true(firsts.length > 0)
  t.true(Math.max(...firsts) <= KINDS.at(-1)!.from, 'add the new kind to KINDS')
})
