/**
 * Plays calls beside sick members, and prints each state in which one fails or is slow.
 *
 *   npm run liveness -- --states 500               fresh states; --from N names the first seed
 *   npm run liveness -- SEED…                      these states again
 *   npm run liveness -- --sick-owners …            either of these, with only keys that have two slow owners
 *   npm run liveness -- aaaaa:hung-disk,pause+loss-5    members by zone, and the faults of each sick one
 */
import { parseArgs } from 'node:util'
import { restartWithYoungFlags } from '../sim/pool.js'
import { judge, LONG_ONSET_SHARE, QUICK_SHARE } from './judge.js'
import { drawSickOwners, drawState, play, stateNamed } from './play.js'

restartWithYoungFlags()

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    states: { type: 'string', default: '50' },
    from: { type: 'string' },
    'sick-owners': { type: 'boolean' },
  },
})
const from = Number(values.from ?? Date.now())
const draw = values['sick-owners'] ? drawSickOwners : drawState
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
    const lines = [...result.broken, ...result.longAtOnset, ...result.slow]
    results.push(result)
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
console.log(`${states.length} states from seed ${states[0]!.seed}, ${wrong} wrong, in ${Math.round(process.cpuUsage().user / 1e6)} s of processor time
  slow calls: ${slow} of ${timed}; with two sick owners ${sum((one) => one.slowAtSickOwners)} of ${sum((one) => one.atSickOwners)}
  the longest get, put or change at the onset: ${most((one) => one.longestAtOnsetMs)} ms; states with one over 2.5 s: ${longOnsets}
  the longest return of a member: ${most((one) => one.backMs)} ms
  results marked sloppy or unordered: ${sum((one) => one.marked)}`)
const isQuick = timed - slow >= QUICK_SHARE * timed && longOnsets <= LONG_ONSET_SHARE * states.length
process.exit(wrong === 0 && isQuick ? 0 : 1)
