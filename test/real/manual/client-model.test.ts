/** The client against a model of the manual (test/generated/client-model). `PROPERTY_SEED=7` plays other seeds. */
import test from 'ava'
import { clientOf, regressions, warningsIn } from '../../generated/client-model/releases.js'
import { hasCases, playSeeds } from '../../generated/client-model/run.js'
import { IS_FULL } from '../../support/full-run.js'
import { needing } from '../../support/needing.js'
import { isInHistory, PREVIOUS } from '../releases/table.js'

const SEEDS = IS_FULL ? 600 : 16
/** These have each found a fault. */
const KEPT_SEEDS = [
  21, 39, 113, 847, 10505, -31, -34, -118, -230, -306, -770, -1264, -2018, -2312, -2762, -2778, 10269, -10077,
  -10361, -10410, -10879,
]
const FIRST = 10_000 + Number(process.env.PROPERTY_SEED ?? 0) * SEEDS
const TIMEOUT_MS = IS_FULL ? 2_400_000 : 240_000

const seeds = [
  ...KEPT_SEEDS,
  ...Array.from({ length: SEEDS }, (_, at) => [FIRST + at, -FIRST - at, FIRST + at + 0.5]).flat(),
]
const played = playSeeds(seeds)

test.serial('the client does what the manual says, also with generated schemas', async (t) => {
  t.timeout(TIMEOUT_MS)
  const { differences, calls } = await played
  t.deepEqual(differences, [])
  t.true(calls.size >= 20)
})

test.serial(
  'with ordinary schemas, at least half of the calls that warn would have surprised their caller',
  async (t) => {
    t.timeout(TIMEOUT_MS)
    // The share of a few calls is chance, so the quick run takes seeds that are always the same.
    const { cases } = await (IS_FULL ? played : playSeeds(Array.from({ length: 30 }, (_, at) => at + 0.5)))
    const { share, text } = warningsIn(cases)
    t.true(share >= 0.5, text)
  },
)

needing(
  `release ${PREVIOUS.ref} in the history`,
  isInHistory(PREVIOUS),
  test.serial,
)(
  `a case that was exact with the client of ${PREVIOUS.version} is exact, and takes no more requests`,
  async (t) => {
    t.timeout(TIMEOUT_MS)
    const old = await playSeeds(seeds.filter(hasCases), await clientOf(PREVIOUS))
    const { cases } = await played
    t.deepEqual([...old.differences, ...regressions(old.cases, cases)], [])
    t.is(old.cases.size, cases.size)
  },
)
