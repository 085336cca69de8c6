/** Clients' latencies while each node in turn is stopped and started, beside those of the same cluster just before. */

import type { Subject } from '../../requests/peers/subject.js'
import type { Cluster } from '../../support/harness/cluster.js'
import { figure, printTable, quantiles, ratio } from '../../support/harness/report.js'
import { fail } from '../../support/harness/run.js'
import { inTurns } from '../../support/measure/statistics.js'
import { type Build, COMPARED, compared, type Load, startFilled } from './builds.js'

/** Time for compactions and comparisons to end after full load. */
const CALM_MS = 1_500

/** A node `stops` from the signal to its exit, `starts` until it is ready, and `is back` until the next one stops. */
const PHASES = ['stops', 'starts', 'is back'] as const
type Phase = (typeof PHASES)[number]
const ROWS = ['quiet', 'whole restart', ...PHASES] as const

/** Latencies in ms. */
type Round = Readonly<Record<(typeof ROWS)[number], readonly number[]>>

interface Plan extends Load {
  /** From the stop of one node to the stop of the next, unless the restart takes longer. */
  readonly seconds: number
}

export async function measureRollingRestart(builds: readonly Build[], plan: Plan): Promise<void> {
  const runs: (() => Promise<Round>)[] = []
  for (const build of builds) {
    const { cluster, subject } = await startFilled(build)
    runs.push(() => roll(cluster, subject, plan))
  }
  const results = await inTurns(plan.rounds, runs)
  const p99sOf = (row: keyof Round) =>
    results.map((rounds) => rounds.map((round) => quantiles(round[row]).p99))
  const secondsOf = (rounds: readonly Round[], row: keyof Round) =>
    rounds.reduce((sum, round) => sum + round[row].length, 0) / rounds.length / plan.rate
  const quiet = p99sOf('quiet')
  printTable(
    `A restart every ${plan.seconds} s beside ${plan.rate} requests a second, half of them puts, ${plan.rounds} rounds. In brackets: 95 % confidence.`,
    ['', '', 's a round', 'p99 ms', COMPARED, 'p99 × quiet', 'slowest ms'],
    builds.flatMap(({ name }, place) =>
      ROWS.map((row) => [
        name,
        PHASES.includes(row as Phase) ? `a node ${row}` : row,
        secondsOf(results[place]!, row).toFixed(1),
        ...compared(p99sOf(row), place),
        row === 'quiet' ? '' : ratio(p99sOf(row)[place]!, quiet[place]!),
        figure([results[place]!.flatMap((round) => round[row]).reduce((a, b) => Math.max(a, b), 0)]),
      ]),
    ),
  )
}

async function roll(cluster: Cluster, subject: Subject, { rate, seconds, warmup }: Plan): Promise<Round> {
  const serve = async (ms: number, record?: (latencyMs: number) => void) => {
    const answered = (sinceMs: number, untilMs: number) => record?.(untilMs - sinceMs)
    const { failed, stale } = await subject.run('mixed', ms, rate, answered)
    if (failed + stale > 0) fail(`${subject.peer.name}: ${failed} calls failed, ${stale} gets were stale`)
  }
  await subject.run('mixed', 1_000 * warmup)
  await serve(CALM_MS)
  const quiet: number[] = []
  await serve(1_000 * seconds, (ms) => quiet.push(ms))

  const during: Record<Phase, number[]> = { stops: [], starts: [], 'is back': [] }
  for (const node of cluster.clientPorts.keys()) {
    let phase: Phase = 'stops'
    const restart = async () => {
      await cluster.stopNode(node)
      phase = 'starts'
      await cluster.startNode(node)
      phase = 'is back'
    }
    const load = async () => {
      do await serve(1_000 * seconds, (ms) => during[phase].push(ms))
      while (phase !== 'is back')
    }
    await Promise.all([load(), restart()])
  }
  return { quiet, 'whole restart': Object.values(during).flat(), ...during }
}
