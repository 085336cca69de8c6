/** What honest work pays for the guards: each load beside a light caller, on a cluster with them and on one without. */
import { setTimeout as sleep } from 'node:timers/promises'
import { metricsOf } from '../../features/groups/metrics.js'
import * as option from '../../support/harness/options.js'
import { figure, printRow, printTable, ratio } from '../../support/harness/report.js'
import { fail, options, withCleanup } from '../../support/harness/run.js'
import { inTurns } from '../../support/measure/statistics.js'
import { HONEST } from './loads.js'
import { type Played, startStage } from './stage.js'

const NAMES = [...Object.keys(HONEST), 'report-alone', 'lists']
const given = options({
  loads: option.someOf(NAMES, NAMES, 'the honest loads'),
  seconds: option.seconds(2),
  rounds: option.rounds(8),
  build: option.text(undefined, 'the folder of another build of Rotunda, to run as the one with guards'),
})
/** Five calls a second. */
const THINK_MS = 200
/** That of the light caller beside the faults. */
const SHORT_THINK_MS = 5

function start(query: string, build?: string) {
  const preload = new URL(`unguarded.js${query}`, import.meta.url)
  // The pool as in native/rotunda.cjs, which comes too late after an import.
  const prefix = ['env', 'UV_THREADPOOL_SIZE=8', `NODE_OPTIONS=--import=${preload}`]
  return startStage({ build, prefixes: [prefix, prefix, prefix] })
}

type Run = () => Promise<readonly [Played, unknown]>

/** The requests and connections that the guards have refused so far. */
async function refused(): Promise<number> {
  const sumOf = await metricsOf(guarded.cluster)
  return sumOf('requests_shed_total') + sumOf('http_connections_refused_total')
}

/** The first round warms up. */
async function compare(title: string, subject: Run, reference: Run): Promise<void> {
  const before = await refused()
  const rounds = await inTurns(given.rounds + 1, [subject, reference])
  const [ours, theirs] = rounds.map((all) => all.slice(1).map(([played]) => played)) as [Played[], Played[]]
  const cells = (['p50', 'rate'] as const).flatMap((name) => {
    const [values, others] = [ours, theirs].map((all) => all.map((one) => one[name])) as [number[], number[]]
    return [figure(values), ratio(values, others)]
  })
  const failed = ours.reduce((sum, one) => sum + one.failed, 0)
  printRow([title, ...cells, `${(await refused()) - before}`, `${failed}`])
  if (failed > 0) fail(`${failed} steps of ${title} failed.`)
}

const guarded = await start('', given.build)
const unguarded = given.loads.some((name) => name in HONEST) ? await start('?off') : guarded
const alone = () => sleep(given.seconds * 1_000)

printTable('Honest loads', ['load', 'median step, ms', '×', 'steps a second', '×', 'refused', 'failed steps'])
for (const name of given.loads)
  await withCleanup(async () => {
    if (name === 'lists') {
      const [plain, limited] = [await guarded.playerOf('lists'), await guarded.playerOf('lists-of-100')]
      return compare(
        'lists of five keys × with limit: 100',
        () => plain(alone),
        () => limited(alone),
      )
    }
    if (name === 'report-alone') {
      const play = await guarded.playerOf(name)
      const beside = () => play(() => guarded.behave(given.seconds, SHORT_THINK_MS))
      return compare('a report beside a light caller × alone', beside, () => play(alone))
    }
    const runOn = async ({ playerOf, behave }: typeof guarded): Promise<Run> => {
      const play = await playerOf(name)
      return () => play(() => behave(given.seconds, THINK_MS))
    }
    return compare(`${name} × without guards`, await runOn(guarded), await runOn(unguarded))
  })
