/** Counts, for each pair of features and faults, the seeds in which both took effect. Faults are found where they meet. */
import { areExcluded, FEATURES, NAMES, type Name, withNeeds } from './features.js'

export type Pair = readonly [Name, Name]

const COUNTED = NAMES.filter((name) => FEATURES[name].effect.length > 0)

/** All pairs that a seed can have. */
export const PAIRS: readonly Pair[] = COUNTED.flatMap((one, at) =>
  COUNTED.slice(at + 1).map((other): Pair => [one, other]),
).filter((pair) => !areExcluded(new Set(withNeeds(pair))))

/** What a run with these counts was seen to have. Nothing, if most checks were off in it. */
export function tookEffect(counts: Readonly<Record<string, number>>): Set<Name> {
  if (counts['unbudgeted runs']) return new Set()
  return new Set(COUNTED.filter((name) => FEATURES[name].effect.some((counter) => counts[counter])))
}

export class PairCounts {
  readonly #seeds = new Map<Pair, number>(PAIRS.map((pair) => [pair, 0]))

  add(names: ReadonlySet<Name>): void {
    for (const [pair, seeds] of this.#seeds)
      if (pair.every((name) => names.has(name))) this.#seeds.set(pair, seeds + 1)
  }

  /** The pairs that met in fewer seeds than this, rarest first. */
  below(least: number): [Pair, number][] {
    return [...this.#seeds].filter(([, seeds]) => seeds < least).sort(([, one], [, other]) => one - other)
  }
}
