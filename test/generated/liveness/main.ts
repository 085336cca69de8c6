/**
 * Plays calls beside sick members, and prints each state in which one fails or is slow, or harm is done.
 *
 *   npm run part -- liveness --states 500               fresh states; --from N names the first seed
 *   npm run part -- liveness SEED…                      these states again
 *   npm run part -- liveness --sick-owners …            either of these with only keys that have two slow owners
 *   npm run part -- liveness --healthy …                … with no sick member, but slow links, short timeouts and the like
 *   npm run part -- liveness --all-slow …               … with members that all turn slow at once
 *   npm run part -- liveness aaaaa:hung-disk,pause+loss-5    members by zone, and the faults of each sick one
 *
 * `--figures FILE` appends a line of JSON for each state, to compare two builds.
 */
import { appendFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { restartWithYoungFlags } from '../sim/pool.js'
import { judge, LATE_TAKEOVER_SHARE, LONG_ONSET_SHARE, QUICK_SHARE } from './judge.js'
import { play } from './play.js'
import { drawAllSlow, drawHealthy, drawSickOwners, drawState, stateNamed } from './states.js'

restartWithYoungFlags()

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    states: { type: 'string', default: '50' },
    from: { type: 'string' },
    'sick-owners': { type: 'boolean' },
    healthy: { type: 'boolean' },
    'all-slow': { type: 'boolean' },
    figures: { type: 'string' },
  },
})
const from = Number(values.from ?? Date.now())
const DRAWS = { 'sick-owners': drawSickOwners, healthy: drawHealthy, 'all-slow': drawAllSlow }
const draw = Object.entries(DRAWS).find(([flag]) => flag in values)?.[1] ?? drawState
const states =
  positionals.length > 0
    ? positionals.map((name) => (/^\d+$/.test(name) ? draw(Number(name)) : stateNamed(name)))
    : Array.from({ length: Number(values.states) }, (_, at) => draw(from + at))
if (states.length === 0 || Number.isNaN(from)) throw new Error('--states and --from are numbers')

const results: ReturnType<typeof judge>[] = []
let wrong = 0
for (const state of states) {
  try {
    const played = await play(state)
    const result = judge(played)
    const lines = [...result.broken, ...result.lateTakeover, ...result.longAtOnset, ...result.slow]
    results.push(result)
    if (values.figures) appendFileSync(values.figures, `${JSON.stringify({ state, ...result })}\n`)
    if (result.broken.length > 0) wrong++
    if (lines.length > 0)
      console.log(
        [`seed ${state.seed}, ${played.story} (${lines.length})`, ...lines.slice(0, 5)].join('\n  '),
      )
  } catch (error) {
    wrong++
    console.log(`seed ${state.seed}, ${state.faults.join('; ')}:`, error)
  }
}
type Figure = (result: (typeof results)[0]) => number
const sum = (of: Figure) => results.reduce((all, result) => all + of(result), 0)
const most = (of: Figure) => Math.round(Math.max(...results.map(of)))
const [slow, timed] = [sum((one) => one.slow.length), sum((one) => one.timed)]
const longOnsets = sum((one) => Math.sign(one.longAtOnset.length))
function within(mostMs: number, isFrozen: boolean): string {
  const some = results.filter(({ hasFrozen }) => hasFrozen === isFrozen)
  const count = (of: Figure) => some.filter((one) => of(one) <= mostMs).length
  return `${count((one) => one.longestAtOnsetMs)} of ${some.length} (${count((one) => one.longestCutShortMs)} without changes)`
}
console.log(`${states.length} states from seed ${states[0]!.seed}, ${wrong} wrong, in ${Math.round(process.cpuUsage().user / 1e6)} s of processor time
  slow calls: ${slow} of ${timed}; with two sick owners ${sum((one) => one.slowAtSickOwners)} of ${sum((one) => one.atSickOwners)}
  the longest get, put, set, delete or change at the onset: ${most((one) => one.longestAtOnsetMs)} ms
  states in which none took over 0.6 s: ${within(600, false)}; beside a frozen node, 1.5 s: ${within(1_500, true)}
  states with a call of over 2.5 s: ${longOnsets}
  the longest return of a member: ${most((one) => one.backMs)} ms
  requests: ${sum((one) => one.requests)}; failed calls: ${sum((one) => one.failed)}; results marked sloppy or unordered: ${sum((one) => one.marked)}
  lost increments: ${sum((one) => one.lostExact)} exact and ${sum((one) => one.lost - one.lostExact)} ordered ones of ${sum((one) => one.increments)}; after the onset and not sloppy ${sum((one) => one.wronglyLost)}
  keys with a leftover sibling: ${sum((one) => one.siblings)}; with a write undone: ${sum((one) => one.undone)}
  requests that left their site: ${sum((one) => one.left)}, and hedged reads ${sum((one) => one.hedgedAway)}; failed readiness probes: ${sum((one) => one.unready)}`)
const isQuick = timed - slow >= QUICK_SHARE * timed && longOnsets <= LONG_ONSET_SHARE * states.length
const isOrdered = sum((one) => one.lateTakeover.length) <= LATE_TAKEOVER_SHARE * states.length
process.exit(wrong === 0 && isQuick && isOrdered ? 0 : 1)
