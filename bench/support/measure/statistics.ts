/** Rounds of measurements: taking them in turns, their median and spread, and the ratio of two series. */

/** V8 needs about so many calls until their code is optimized. */
export const WARMUP_CALLS = 30_000

/** The middle value, or the mean of the two middle ones. NaN when there is none. */
export function median(values: readonly number[]): number {
  if (values.length === 0) return Number.NaN
  const sorted = values.toSorted((a, b) => a - b)
  const middle = sorted.length >> 1
  return sorted.length % 2 === 1 ? sorted[middle]! : (sorted[middle - 1]! + sorted[middle]!) / 2
}

/** Half of the distance between the extremes, as a fraction of the median: 0.1 reads as ±10 %. */
export function spread(values: readonly number[]): number {
  const middle = median(values)
  return middle === 0 || values.length < 2 ? 0 : (Math.max(...values) - Math.min(...values)) / 2 / middle
}

/** Median of `subject` over median of `reference`: 1.3 = the subject costs 30 % more. NaN where either has no rounds. */
export function ratioOfMedians(subject: readonly number[], reference: readonly number[]): number {
  return median(subject) / median(reference)
}

/** Student's t for 95 %, by degrees of freedom from 1. Beyond the table, 1.96 + 2.6 / df is within 0.5 % of it. */
const T_95 = [12.71, 4.3, 3.18, 2.78, 2.57, 2.45, 2.36, 2.31, 2.26, 2.23]

/**
 * The geometric mean of the ratios of each round, with its 95 % confidence interval, which is NaN for one round.
 * The machine changes less within a round than between rounds.
 */
export function pairedRatio(subject: readonly number[], reference: readonly number[]) {
  const logs = subject.map((value, round) => Math.log(value / reference[round]!))
  const freedom = logs.length - 1
  const mean = logs.reduce((sum, log) => sum + log, 0) / logs.length
  const variance = logs.reduce((sum, log) => sum + (log - mean) ** 2, 0) / freedom
  const margin = (T_95[freedom - 1] ?? 1.96 + 2.6 / freedom) * Math.sqrt(variance / logs.length)
  return { ratio: Math.exp(mean), low: Math.exp(mean - margin), high: Math.exp(mean + margin) }
}

/** Runs each measurement once a round, and begins each round with another. Returns the rounds of each. */
export async function inTurns<Round>(
  rounds: number,
  runs: readonly (() => Promise<Round>)[],
): Promise<Round[][]> {
  const results = runs.map((): Round[] => [])
  for (let round = 0; round < rounds; round++)
    for (let step = 0; step < runs.length; step++) {
      const place = (round + step) % runs.length
      results[place]!.push(await runs[place]!())
    }
  return results
}
