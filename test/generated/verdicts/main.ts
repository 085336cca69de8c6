/**
 * Tests the tools' verdicts against the truth, and prints each state in which one is wrong.
 *
 *   npm run part -- verdicts --states 2000     fresh states; --from N names the first seed
 *   npm run part -- verdicts SEED…             these states again
 *   npm run part -- verdicts --probes          the chart's readiness probes instead of the tools
 *   npm run part -- verdicts --service         those probes under hiccups, and under faults that all pods share
 */

import { parseArgs } from 'node:util'
import { restartWithYoungFlags } from '../sim/pool.js'
import { judge } from './judge.js'
import { judgeProbes, judgeService } from './probes.js'

restartWithYoungFlags()

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    states: { type: 'string', default: '200' },
    from: { type: 'string' },
    probes: { type: 'boolean' },
    service: { type: 'boolean' },
  },
})
const from = Number(values.from ?? Date.now())
const seeds =
  positionals.length > 0
    ? positionals.map(Number)
    : Array.from({ length: Number(values.states) }, (_, at) => from + at)
if (seeds.length === 0 || seeds.some(Number.isNaN)) throw new Error('seeds, --states and --from are numbers')

const judgeState = values.service ? judgeService : values.probes ? judgeProbes : judge
const counts = new Map<string, number>()
let wrong = 0
for (const [at, seed] of seeds.entries()) {
  if (at % 100 === 0 && at > 0) console.error(`${at} states so far`)
  const { story, tested, errors } = await judgeState(seed).catch((error: Error) => ({
    story: [],
    tested: [],
    errors: [error.stack],
  }))
  for (const claim of tested) counts.set(claim, (counts.get(claim) ?? 0) + 1)
  if (errors.length === 0) continue
  wrong++
  console.log([`seed ${seed}: ${story.join('; ')}`, ...errors].join('\n  '))
}
const claims = [...counts].map(([claim, count]) => `${count} "${claim}"`).join(', ')
const seconds = Math.round(process.cpuUsage().user / 1e6)
console.log(
  `${seeds.length} states from seed ${seeds[0]} (${claims}), ${wrong} wrong, in ${seconds} s of processor time`,
)
process.exitCode = wrong === 0 ? 0 : 1
