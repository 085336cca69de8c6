/**
 * Plays sequences of valid requests, and prints each one that breaks a node or a key (docs/internals/testing.md).
 *
 *   npm run part -- sequences --seeds 500     fresh seeds; --from N names the first
 *   npm run part -- sequences SEED…           these seeds again
 *   npm run part -- sequences --bugs …        either of these with planted exceptions
 */
import { parseArgs } from 'node:util'
import { plantBugs } from './bugs.js'
import { play } from './play.js'

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { seeds: { type: 'string', default: '100' }, from: { type: 'string' }, bugs: { type: 'boolean' } },
})
const from = Number(values.from ?? Date.now())
const seeds =
  positionals.length > 0
    ? positionals.map(Number)
    : Array.from({ length: Number(values.seeds) }, (_, at) => from + at)
if (seeds.length === 0 || !seeds.every(Number.isSafeInteger)) throw new Error('seeds are whole numbers')

let [requests, failed] = [0, 0]
for (const seed of seeds) {
  const { failure, outcomes } = await play(seed, values.bugs ? plantBugs : undefined)
  for (const count of outcomes.values()) requests += count
  if (failure === undefined) continue
  failed++
  console.log(`${failure}\nagain: npm run part -- sequences ${values.bugs ? '--bugs ' : ''}${seed}\n`)
}
console.log(`${seeds.length} seeds, ${requests} requests, ${failed} failed`)
process.exitCode = failed > 0 ? 1 : 0
