/**
 * Plays accidents of one node's directory, and prints each history that breaks a promise (docs/internals/testing.md).
 *
 *   npm run part -- accidents                     drawn pairs, or all with FULL=1; --draw N picks others
 *   npm run part -- accidents --triples 10     random triples, for ten minutes
 *   npm run part -- accidents PLAN…            these histories again
 */
import { spawnSync } from 'node:child_process'
import { parseArgs } from 'node:util'
import { IS_FULL } from '../../support/full-run.js'
import { YOUNG } from '../sim/pool.js'
import { play } from './history.js'
import { pairs, parsePlan, planText, triples } from './plans.js'

if (!process.execArgv.includes(YOUNG[0]!))
  process.exit(
    spawnSync(process.execPath, [...YOUNG, ...process.argv.slice(1)], { stdio: 'inherit' }).status ?? 2,
  )

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { draw: { type: 'string' }, triples: { type: 'string' } },
})
const draw = Number(values.draw ?? (values.triples === undefined ? 1 : Math.floor(Date.now() / 1_000)))
const untilMs = performance.now() + 60_000 * Number(values.triples ?? Number.POSITIVE_INFINITY)
if (Number.isNaN(draw + untilMs)) throw new Error('--draw and --triples take a number')
const drawn = values.triples === undefined ? pairs(draw, IS_FULL) : triples(draw)

let [played, failed] = [0, 0]
for (const plan of positionals.length > 0 ? positionals.map(parsePlan) : drawn) {
  if (performance.now() > untilMs) break
  const faults = play(plan)
  played++
  if (faults.length === 0) continue
  failed++
  console.log(
    `npm run part -- accidents ${planText(plan)}\n${faults.map((fault) => `  error: ${fault}\n`).join('')}`,
  )
}
const seconds = Math.round(process.cpuUsage().user / 1e6)
console.log(`${played} histories of draw ${draw}, ${failed} with a fault, in ${seconds} s of processor time`)
process.exitCode = failed === 0 ? 0 : 1
