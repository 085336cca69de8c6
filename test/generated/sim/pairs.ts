/** Counts, for each pair of features and faults, the seeds in which both took effect. Faults are found where they meet. */
import { areExcluded, FEATURES, NAMES, type Name, withNeeds } from './features.js'
import { type ConfigOverrides, configure } from './swarm.js'
import type { Job } from './worker.js'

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

/** A pair that meets in one of seven directed seeds misses so many once in 10,000 searches. */
const MOST_TRIES = 60
/** With more, a seed gets slow, and its features keep each other from taking effect. */
const MOST_NAMES = 12
const MOST_NODES = 5

/**
 * Seeds from `first` on that are given the pairs which have not met. Add each result to `pairs` before taking the next
 * seed. Ends when all have met, or one has used up its tries.
 */
export function* directedSeeds(pairs: PairCounts, first: number, overrides: ConfigOverrides): Generator<Job> {
  const tries = new Map<Pair, number>()
  for (let seed = first; ; seed++) {
    const missing = pairs.below(1).map(([pair]) => pair)
    if (missing.length === 0 || tries.get(missing[0]!) === MOST_TRIES) return
    const { unbudgeted, nodes } = configure(seed, { with: missing[0]! })
    if (unbudgeted || nodes > MOST_NODES) continue
    const tried = tries.get(missing[0]!) ?? 0
    tries.set(missing[0]!, tried + 1)
    // The other pairs may be what keeps the first from meeting, so each try has fewer of them.
    const names = namesFor(missing, Math.max(2, MOST_NAMES - tried))
    // A seed with nothing else is quicker and calmer. But some features take effect only beside faults or other features.
    const only: Name[] = [...new Set([...names, 'anti-entropy' as const])]
    yield { seed, overrides: { ...overrides, ...(tried % 3 === 2 ? { with: names } : { only }) } }
  }
}

/** The names of the first pair, and of as many others as fit into one seed. */
function namesFor(missing: readonly Pair[], most: number): Name[] {
  let names: Name[] = []
  for (const pair of missing) {
    const more = [...new Set([...names, ...pair])]
    if (more.length <= most && !areExcluded(new Set(withNeeds(more)))) names = more
  }
  return names
}
