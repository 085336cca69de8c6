/** Under any faults during a bootstrap, there is never a second cluster, and all nodes join in the end. */
import test from 'ava'
import { cases } from '../../support/full-run.js'
import { BootstrapModel } from '../../support/model/bootstrap.js'
import { Prng } from '../sim/prng.js'

const HISTORIES = cases(150)
const STEPS = 1200
const CALM_STEPS = 4000

interface Kind {
  readonly inMemory?: boolean
  /** With these lists, some runs never found a cluster. */
  readonly mayStall?: boolean
  /** With these lists, no run founds a cluster. */
  readonly neverBegins?: boolean
}

/** Plays random bootstraps. Returns the violations, each with the number of its history. */
function play(kind: string, listsOf: (prng: Prng) => string[][], how: Kind = {}): string | undefined {
  const { inMemory = false, mayStall = false, neverBegins = false } = how
  let begun = 0
  for (let seed = 1; seed <= HISTORIES; seed++) {
    const prng = new Prng(`${kind} ${seed}`)
    const births = new BootstrapModel({ lists: listsOf(prng), inMemory }, prng)
    for (let step = 0; step < STEPS; step++) {
      births.step()
      if (births.clusters.length > 1) return `history ${seed}, step ${step}: ${births.clusters.join(' and ')}`
    }
    births.calm()
    for (let step = 0; step < CALM_STEPS && !births.isWhole; step++) births.step()
    if (!births.isWhole && !mayStall) {
      const waits = births.hosts.map(({ name, process }) => `${name} ${process?.birth.waitsFor}`)
      return `history ${seed} does not end with all in one cluster: ${waits.join('; ')}`
    }
    if (births.clusters.length > 1) return `history ${seed} ends with ${births.clusters.join(' and ')}`
    begun += births.begun
  }
  if (neverBegins) return begun === 0 ? undefined : `${begun} clusters were begun`
  return begun >= HISTORIES / 2 ? undefined : `only ${begun} clusters were begun`
}

const addresses = (prng: Prng) => Array.from({ length: 1 + prng.below(5) }, (_, at) => `m${at}`)

test('one list, as written on every host', (t) => {
  const listsOf = (prng: Prng) => addresses(prng).map((_, __, all) => all)
  t.is(play('same', listsOf), undefined)
})

test('the same, of nodes that forget everything when they end', (t) => {
  const listsOf = (prng: Prng) => addresses(prng).map((_, __, all) => all)
  t.is(play('in memory', listsOf, { inMemory: true }), undefined)
})

test('the same addresses in another order on each host', (t) => {
  const listsOf = (prng: Prng) => {
    const all = addresses(prng)
    return all.map(() => prng.shuffled(all))
  }
  t.is(play('shuffled', listsOf), undefined)
})

test('some lists spell an address as its node does not', (t) => {
  const listsOf = (prng: Prng) => {
    const all = addresses(prng)
    const spell = (one: string) => (prng.chance(0.05) ? one.replace('m', 'alias') : one)
    return all.map(() => prng.shuffled(all.map(spell)))
  }
  t.is(play('spelled', listsOf, { mayStall: true }), undefined)
})

test('each list names its own host and a balancer that leads to any of them', (t) => {
  const listsOf = (prng: Prng) => ['m0', 'm1', 'm2', 'm3'].map((own) => prng.shuffled([own, 'any']))
  t.is(play('balanced', listsOf, { mayStall: true, neverBegins: true }), undefined)
})

test('lists that differ, and have one host in common', (t) => {
  const listsOf = (prng: Prng) => {
    const all = addresses(prng)
    const isNamed = (own: string, one: string) => one === own || one === 'm0' || prng.chance(0.5)
    return all.map((own) => prng.shuffled(all.filter((one) => isNamed(own, one))))
  }
  t.is(play('common', listsOf, { mayStall: true }), undefined)
})
