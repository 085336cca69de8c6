/** `node dist/test/generated/client-model/main.js FIRST COUNT [STEP]` plays seeds of the client's model, and prints the shortest differences. */
import { playSeeds } from './run.js'

/** Listings of buckets get slower with each seed on a node. */
const SEEDS_FOR_A_NODE = 500

const [first = 1, count = 100, step = 1] = process.argv.slice(2).map(Number)
const seeds = Array.from({ length: count }, (_, at) => first + at * step)
let [made, found] = [0, 0]
while (seeds.length > 0) {
  const { differences, calls } = await playSeeds(seeds.splice(0, SEEDS_FOR_A_NODE))
  for (const times of calls.values()) made += times
  found += differences.length
  const shortest = differences.sort((one, other) => one.length - other.length).slice(0, 20)
  process.stdout.write(
    [...shortest, `${count - seeds.length} seeds, ${made} calls, ${found} differences\n`].join('\n\n'),
  )
}
process.exitCode = Number(found > 0)
