import test from 'ava'
import { sized } from '../../support/full-run.js'
import { plantBugs, thrown } from './bugs.js'
import { play } from './play.js'

const seeds = (count: number) => Array.from({ length: count }, (_, seed) => seed)

test.serial('no sequence of valid requests ends a node or blocks a key', async (t) => {
  const seen = new Set<string>()
  for (const seed of seeds(sized(6, 150))) {
    const { failure, outcomes } = await play(seed)
    t.is(failure, undefined, `npm run part -- sequences ${seed}`)
    for (const outcome of outcomes.keys()) seen.add(outcome)
  }
  // The requests must meet each other.
  for (const outcome of [
    'change STALE_READ',
    'change OPERATION_REUSED',
    'atomic.create CONDITION_FAILED',
    'transaction CONDITION_FAILED',
  ])
    t.true(seen.has(outcome), outcome)
})

test.serial('no exception in the code of requests ends a node or blocks a key', async (t) => {
  for (const seed of seeds(sized(3, 60)))
    t.is((await play(seed, plantBugs)).failure, undefined, `npm run part -- sequences --bugs ${seed}`)
  t.true(thrown.size >= 20, [...thrown].join(', '))
})
