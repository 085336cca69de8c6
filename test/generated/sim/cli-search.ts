/** Runs many seeds and says what came of them. */
import { SingleBar } from 'cli-progress'
import type { Invariant } from './check/violation.js'
import { inWords } from './cli-replay.js'
import { Counters } from './counters.js'
import { gitCommit } from './git-commit.js'
import { directedSeeds, PAIRS, PairCounts, tookEffect } from './pairs.js'
import { runPool } from './pool.js'
import { Shares } from './shares.js'
import { neverHappened } from './sometimes.js'
import type { ConfigOverrides } from './swarm.js'
import type { Job, Report } from './worker.js'

/** Beyond this many failing seeds, more of them tell nothing new. */
const MAX_FAILURES = 10

export interface SearchOptions {
  /** Plays directed seeds for the pairs of features and faults that have not met, and fails if one never does. */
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
  const failures: [Report, Job][] = []
  const totals = new Counters()
  const pairs = new PairCounts()
  const shares = new Shares()
  let first = Number.POSITIVE_INFINITY
  let done = 0
  bar.start(count ?? Number.MAX_SAFE_INTEGER, 0, { failures: 0 })
  const note = (report: Report, job: Job): boolean => {
    totals.add(report.counts)
    pairs.add(tookEffect(report.counts))
    if (report.violations.length > 0) {
      failures.push([report, job])
      // Without a terminal there is no bar, and a run that is ended early would tell nothing.
      if (!process.stderr.isTTY) console.log(`seed ${report.seed} fails: ${report.violations[0]!.sentence}`)
    }
    return failures.length < MAX_FAILURES
  }
  const { processes, overrides, canary } = options
  const pool = { overrides, ...(canary !== undefined && { canary }) }
  await runPool(seeds, {
    ...pool,
    processes,
    onReport: (report, job) => {
      const goesOn = note(report, job)
      shares.add(report.counts)
      first = Math.min(first, report.seed)
      bar.update(++done, { failures: failures.length })
      return goesOn
    },
  })
  bar.stop()
  if (options.pairs && done > 0 && failures.length < MAX_FAILURES)
    await runPool(directedSeeds(pairs, first + done, overrides), {
      ...pool,
      // Each seed follows from the results of those before it.
      processes: 1,
      onReport: (report, job) => {
        console.log(`${pairs.below(1).length} pairs to go: seed ${job.seed}${flagsOf(job.overrides)}`)
        return note(report, job)
      },
    })
  for (const line of tallied(totals, overrides)) console.log(line)
  const haveMet = !options.pairs || tellPairs(pairs)
  const shareLines = options.shares ? shares.lines(overrides.isSmall === true) : []
  for (const line of shareLines) console.log(line)
  const areCaught = !shareLines.some((line) => line.startsWith('error: '))
  for (const failure of failures.sort(([left], [right]) => left.seed - right.seed)) tell(...failure, options)
  const kind = overrides.isChain ? 'chains' : overrides.isSmall ? 'small seeds' : 'seeds'
  console.log(`${done} ${kind} from ${first}, ${failures.length} failing`)
  return failures.length === 0 && haveMet && areCaught ? 0 : 1
}

function tallied(totals: Counters, { isSmall, isChain }: ConfigOverrides): string[] {
  const counts = [...totals.counts].filter(([name]) => !name.startsWith('falsified '))
  const lines = counts.sort().map(([name, count]) => `  ${name}: ${count}`)
  const missed = neverHappened(totals.counts)
  if (missed.length > 0 && !isSmall && !isChain) lines.push(`never happened: ${missed.join(', ')}`)
  return lines
}

/** Whether all pairs have met. */
function tellPairs(pairs: PairCounts): boolean {
  for (const [pair] of pairs.below(1)) console.log(`error: ${pair.join(' and ')} never took effect together`)
  const missing = pairs.below(1).length
  console.log(`${PAIRS.length - missing} of ${PAIRS.length} pairs of features and faults have met`)
  return missing === 0
}

/** The flags that replay a directed seed. */
function flagsOf(overrides: ConfigOverrides): string {
  return (['with', 'only'] as const)
    .map((flag) => (overrides[flag] ? ` --${flag} '${overrides[flag]}'` : ''))
    .join('')
}

function tell(report: Report, { overrides }: Job, options: SearchOptions): void {
  const directed = overrides === options.overrides ? '' : flagsOf(overrides)
  console.log(`\nseed ${report.seed}`)
  for (const { invariant, sentence } of report.violations)
    console.log(`  ${inWords({ invariant: invariant as Invariant, sentence })}`)
  console.log(
    `  replay: npm run sim -- --seed ${report.seed}${options.flags}${directed}   (commit ${gitCommit()})`,
  )
}
