/**
 * Compares random calls of the client with a model of the manual, and prints the shortest differences.
 *
 *   npm run part -- client-model FIRST COUNT [STEP] [RELEASE…]
 *   npm run part -- client-model -1 3000 -1          negative seeds have generated schemas (rule-play.ts)
 *   npm run part -- client-model 0.5 300 1           fractions have ordinary schemas (ordinary-play.ts)
 *   npm run part -- client-model 0.5 300 1 0.11.0    also prints what that release's client did better
 */
import { RELEASES } from '../../real/releases/table.js'
import { clientOf, regressions } from './releases.js'
import { hasCases, playSeeds } from './run.js'

/** Listings of buckets get slower with each seed on a node. */
const SEEDS_FOR_A_NODE = 500

const [first = 1, count = 100, step = 1] = process.argv.slice(2, 5).map(Number)
const releases = process.argv.slice(5).map((version) => {
  const release = RELEASES.find((one) => one.version === version)
  if (!release) throw new Error(`${version} is no release`)
  return release
})
const seeds = Array.from({ length: count }, (_, at) => first + at * step)
let [made, found] = [0, 0]
while (seeds.length > 0) {
  const some = seeds.splice(0, SEEDS_FOR_A_NODE)
  const { differences, calls, cases } = await playSeeds(some)
  for (const release of releases) {
    const old = await playSeeds(some.filter(hasCases), await clientOf(release))
    differences.push(
      ...[...old.differences, ...regressions(old.cases, cases)].map((text) => `${release.version}: ${text}`),
    )
  }
  for (const times of calls.values()) made += times
  found += differences.length
  const shortest = differences.sort((one, other) => one.length - other.length).slice(0, 20)
  process.stdout.write(
    [...shortest, `${count - seeds.length} seeds, ${made} calls, ${found} differences\n`].join('\n\n'),
  )
}
process.exitCode = Number(found > 0)
