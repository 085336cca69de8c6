/** Runs many seeds and says what came of them. */
import { SingleBar } from 'cli-progress'
import type { Invariant } from './check/violation.js'
import { inWords } from './cli-replay.js'
import { Counters } from './counters.js'
import { gitCommit } from './git-commit.js'
import { PAIRS, PairCounts, tookEffect } from './pairs.js'
import { runPool } from './pool.js'
import { tellShares } from './shares.js'
import { neverHappened } from './sometimes.js'
import type { ConfigOverrides } from './swarm.js'
import type { Report } from './worker.js'

/** Beyond this many failing seeds, more of them tell nothing new. */
const MAX_FAILURES = 10
/** A pair that meets in fewer seeds is named: a change of timing may end that. */
const FEW_SEEDS = 3

export interface SearchOptions {
  /** Fails if some pair of features and faults never met. */
  readonly pairs: boolean
  /** Prints the share of falsified answers that is caught, and fails if it has fallen. */
  readonly shares: boolean
  /** Those that gave the canary and the overrides. */
  readonly flags: string
  readonly canary: string | undefined
  readonly overrides: ConfigOverrides
  readonly processes: number
}

/** `count`: how many seeds there are, if that is known. The exit code: 1 if a seed failed, or a pair never met. */
export async function searchSeeds(
  seeds: Iterable<number>,
  count: number | undefined,
  options: SearchOptions,
): Promise<number> {
  const bar = new SingleBar({
    format:
      count === undefined
        ? '{value} seeds, {failures} failing'
        : '{bar} {value}/{total} seeds, {failures} failing, {eta_formatted} left',
    hideCursor: true,
  })
  const failures: Report[] = []
  const totals = new Counters()
  const pairs = new PairCounts()
  let first = Number.POSITIVE_INFINITY
  let done = 0
  bar.start(count ?? Number.MAX_SAFE_INTEGER, 0, { failures: 0 })
  await runPool(seeds, {
    processes: options.processes,
    overrides: options.overrides,
    ...(options.canary === undefined ? {} : { canary: options.canary }),
    onReport: (report) => {
      done += 1
      totals.add(report.counts)
      pairs.add(tookEffect(report.counts))
      first = Math.min(first, report.seed)
      if (report.violations.length > 0) {
        failures.push(report)
        // Without a terminal there is no bar, and a run that is ended early would tell nothing.
        if (!process.stderr.isTTY) console.log(`seed ${report.seed} fails: ${report.violations[0]!.sentence}`)
      }
      bar.update(done, { failures: failures.length })
      return failures.length < MAX_FAILURES
    },
  })
  bar.stop()
  for (const line of tallied(totals, options.overrides.isSmall === true)) console.log(line)
  const haveMet = !options.pairs || tellPairs(pairs)
  const areCaught = !options.shares || tellShares(totals.counts, options.overrides.isSmall === true)
  for (const failure of failures.sort((left, right) => left.seed - right.seed)) tell(failure, options)
  console.log(
    `${done} ${options.overrides.isSmall ? 'small ' : ''}seeds from ${first}, ${failures.length} failing`,
  )
  return failures.length === 0 && haveMet && areCaught ? 0 : 1
}

function tallied(totals: Counters, areSmall: boolean): string[] {
  const counts = [...totals.counts].filter(([name]) => !name.startsWith('falsified '))
  const lines = counts.sort().map(([name, count]) => `  ${name}: ${count}`)
  const missed = neverHappened(totals.counts)
  if (missed.length > 0 && !areSmall) lines.push(`never happened: ${missed.join(', ')}`)
  return lines
}

/** Whether all pairs have met. */
function tellPairs(pairs: PairCounts): boolean {
  for (const [pair, seeds] of pairs.below(FEW_SEEDS))
    console.log(`${seeds === 0 ? 'error: ' : ''}${pair.join(' and ')} took effect together in ${seeds} seeds`)
  const missing = pairs.below(1).length
  console.log(`${PAIRS.length - missing} of ${PAIRS.length} pairs of features and faults have met`)
  return missing === 0
}

function tell(report: Report, options: SearchOptions): void {
  console.log(`\nseed ${report.seed}`)
  for (const { invariant, sentence } of report.violations)
    console.log(`  ${inWords({ invariant: invariant as Invariant, sentence })}`)
  console.log(`  replay: npm run sim -- --seed ${report.seed}${options.flags}   (commit ${gitCommit()})`)
}
