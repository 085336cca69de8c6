/** The client against a model of the manual (test/generated/client-model). `PROPERTY_SEED=7` plays other seeds. */
import test from 'ava'
import { playSeeds } from '../../generated/client-model/run.js'
import { IS_FULL } from '../../support/full-run.js'

const SEEDS = IS_FULL ? 600 : 16
/** These have each found a fault. */
const KEPT_SEEDS = [21, 39, 113, 847, 10505, -31, -118, -230, -306, -770, -1264, -2018, -2312, -2762, -2778]
const FIRST = 10_000 + Number(process.env.PROPERTY_SEED ?? 0) * SEEDS

test('the client does what the manual says, also with generated schemas', async (t) => {
  t.timeout(IS_FULL ? 1_200_000 : 120_000)
  const { differences, calls } = await playSeeds([
    ...KEPT_SEEDS,
    ...Array.from({ length: SEEDS }, (_, at) => FIRST + at),
    ...Array.from({ length: SEEDS }, (_, at) => -FIRST - at),
  ])
  t.deepEqual(differences, [])
  t.true(calls.size >= 20)
})
