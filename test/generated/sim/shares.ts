/** How many of the falsified answers each checker has caught, and its excuses for the others. */
import { LIES, type Lie } from './check/violation.js'
import { Counters } from './counters.js'

/**
 * In percent, for the ordinary and the small seeds of CI. Any change of timing moves the shares, so each floor is some points
 * below its share, and further where the samples are few. Raise it when a checker gets stricter.
 * The small seeds give no samples of deleted documents.
 */
const LEAST_CAUGHT: Readonly<Record<Lie, readonly [ordinary: number, small: number]>> = {
  A1: [64, 90],
  A2: [94, 98],
  A3: [92, 97],
  expiry: [50, 85],
  documents: [63, 88],
  'deleted documents': [42, 0],
  'shared keys': [38, 61],
  'deleted shared keys': [34, 72],
  'atomic reads': [84, 70],
  'atomic writes': [100, 100],
  queries: [52, 84],
  'stale queries': [44, 87],
  sites: [62, 94],
}

/** A share fails when it is this many standard errors below its floor. The more seeds, the smaller a fall shows. */
const STANDARD_ERRORS = 2.5
/** Samples from fewer seeds say nothing, not even of their error. In a long run, that is no excuse. */
const FEWEST_SEEDS = 10
const LONG_RUN_SEEDS = 200

/** The number of a seed's falsified answers by verdict. */
type Verdicts = ReadonlyMap<string, number>

const sum = (numbers: Iterable<number>) => [...numbers].reduce((all, number) => all + number, 0)

export class Shares {
  readonly #seeds = new Map((Object.keys(LIES) as Lie[]).map((lie) => [lie, [] as Verdicts[]]))
  #played = 0

  /** Takes the counts of one seed. */
  add(counts: Readonly<Record<string, number>>): void {
    this.#played++
    for (const [lie, seeds] of this.#seeds) {
      const prefix = `falsified ${lie}: `
      const own = Object.entries(counts).filter(([name]) => name.startsWith(prefix))
      if (own.length > 0) seeds.push(new Map(own.map(([name, count]) => [name.slice(prefix.length), count])))
    }
  }

  /** The report. A line begins with `error: ` if a share has fallen, or an answer got through without an excuse. */
  lines(areSmall: boolean): string[] {
    return [...this.#seeds].flatMap(([lie, seeds]) => {
      if (seeds.length >= FEWEST_SEEDS || this.#played >= LONG_RUN_SEEDS)
        return linesOf(lie, seeds, LEAST_CAUGHT[lie][+areSmall]!)
      return [
        ...linesOf(lie, seeds, 0),
        `  not held against its floor: only ${seeds.length} seeds have samples`,
      ]
    })
  }
}

/** Of the percentage that is caught. The answers of a seed share its excuses, so the jackknife leaves out whole seeds. */
function standardError(seeds: readonly Verdicts[]): number {
  if (seeds.length < 2) return 0
  const caught = seeds.map((seed) => seed.get('caught') ?? 0)
  const judged = seeds.map((seed) => sum(seed.values()))
  const [allCaught, allJudged] = [sum(caught), sum(judged)]
  const without = seeds.map((_, at) => (100 * (allCaught - caught[at]!)) / (allJudged - judged[at]!))
  const mean = sum(without) / seeds.length
  return Math.sqrt((1 - 1 / seeds.length) * sum(without.map((share) => (share - mean) ** 2)))
}

function linesOf(lie: Lie, seeds: readonly Verdicts[], least: number): string[] {
  const totals = new Counters()
  for (const seed of seeds) totals.add(seed)
  const verdicts = totals.counts
  const error = standardError(seeds)
  // A checker that must catch all has no noise.
  const floor = least === 100 ? least : least - STANDARD_ERRORS * error
  const all = sum(verdicts.values())
  const percentOf = (verdict: string) => (100 * (verdicts.get(verdict) ?? 0)) / Math.max(1, all)
  const excuses = [...verdicts.keys()]
    .filter((verdict) => verdict !== 'caught')
    .sort((a, b) => percentOf(b) - percentOf(a))
  return [
    `${lie}, ${LIES[lie]}: ${percentOf('caught').toFixed(1)} ± ${error.toFixed(1)} % of ${all} caught`,
    ...excuses.map((excuse) => `  ${percentOf(excuse).toFixed(1).padStart(5)} % ${excuse}`),
    ...(percentOf('caught') < floor ? [`error: the share of ${lie} has fallen below ${least} %`] : []),
    ...(verdicts.has('unexplained') ? [`error: guarantees.md has no excuse for some answers of ${lie}`] : []),
  ]
}
