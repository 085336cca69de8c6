/** The client against a model of the manual (test/generated/client-model). `PROPERTY_SEED=7` plays other seeds. */
import test from 'ava'
import { clientOf, regressions } from '../../generated/client-model/releases.js'
import { hasCases, playSeeds } from '../../generated/client-model/run.js'
import { IS_FULL } from '../../support/full-run.js'
import { needing } from '../../support/needing.js'
import { isInHistory, PREVIOUS } from '../releases/table.js'

const SEEDS = IS_FULL ? 600 : 16
/** These have each found a fault. */
const KEPT_SEEDS = [10218, -26, -52, -82, -83, -95, 10030.5, 10070.5, 10127.5, 10128]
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

needing(
  `release ${PREVIOUS.ref} in the history`,
  isInHistory(PREVIOUS),
  test.serial,
)(
  `a case that was exact with the client of ${PREVIOUS.version} is exact, and takes no more requests but the read of a change`,
  async (t) => {
    t.timeout(TIMEOUT_MS)
    const old = await playSeeds(seeds.filter(hasCases), await clientOf(PREVIOUS))
    const { cases } = await played
    t.deepEqual([...old.differences, ...regressions(old.cases, cases)], [])
    t.is(old.cases.size, cases.size)
  },
)
