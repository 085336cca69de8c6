/** Plays the canaries: each with its recorded seed first, and with others only if that one is stale. */
import { CANARIES, type Canary, canaryNamed } from './canaries/index.js'
import {
  type CanarySeed,
  canarySeeds,
  digestOf,
  overridesOfCanary,
  recordCanarySeed,
} from './canary-seeds.js'
import { runPool } from './pool.js'
import { seedsFrom } from './seed-ranges.js'

/** Seeds to try with a canary's `focus`, where it shows soon. `--check` tries no others. */
const FOCUSED_SEEDS = 80
const MOST_SEEDS = 1_000

export interface CanaryOptions {
  readonly only: readonly string[] | undefined
  /** Leaves out the canaries whose digest is the recorded one. */
  readonly changed: boolean
  /** Records nothing. */
  readonly check: boolean
  readonly processes: number
}

/** The exit code: 1 if a canary got away. */
export async function playCanaries({ only, changed, check, processes }: CanaryOptions): Promise<number> {
  const recorded = canarySeeds()
  const named = only?.map(canaryNamed) ?? CANARIES
  const due = named.filter((canary) => !changed || recorded.get(canary.name)?.digest !== digestOf(canary))
  const waiting = due.values()
  let [stale, missed] = [0, 0]
  const play = async (): Promise<void> => {
    for (const canary of waiting) {
      const { name } = canary
      const before = recorded.get(name)
      const holds = before !== undefined && (await firstCatch(canary, [before.seed], before)) !== undefined
      const found = holds ? before : await search(canary, check)
      const was = before === undefined ? 'no seed is recorded' : `seed ${before.seed} no longer catches it`
      if (found === undefined) {
        missed++
        console.log(`Error: canary ${name} got away: ${was}, and no other seed that was tried catches it`)
        continue
      }
      if (!holds) stale++
      console.log(
        holds ? `${name}: seed ${found.seed}` : `stale canary ${name}: ${was}; seed ${found.seed} does`,
      )
      if (!check) recordCanarySeed(name, { ...found, digest: digestOf(canary) })
    }
  }
  await Promise.all(Array.from({ length: processes }, play))
  console.log(`${due.length} of ${named.length} canaries played, ${stale} stale, ${missed} got away`)
  if (check && due.length > 0 && (changed || stale + missed > 0))
    console.log(`To record their seeds: npm run sim -- --canaries${changed ? ' --changed' : ''}`)
  return missed === 0 ? 0 : 1
}

async function search(canary: Canary, isShort: boolean): Promise<CanarySeed | undefined> {
  const focused = canary.focus === undefined ? {} : ({ focused: true } as const)
  const { from = 1 } = canary
  const soon = await firstCatch(canary, seedsFrom(from, FOCUSED_SEEDS), focused)
  if (soon !== undefined) return { seed: soon, ...focused }
  if (isShort) return undefined
  const isSameConfig = canary.focus === undefined || canary.rare
  const late = await firstCatch(canary, seedsFrom(isSameConfig ? from + FOCUSED_SEEDS : from, MOST_SEEDS), {})
  return late === undefined ? undefined : { seed: late }
}

/** The first of these seeds that breaks an invariant that the canary is meant to break. */
async function firstCatch(
  canary: Canary,
  seeds: Iterable<number>,
  how: Pick<CanarySeed, 'focused'>,
): Promise<number | undefined> {
  let caught: number | undefined
  await runPool(seeds, {
    processes: 1,
    canary: canary.name,
    overrides: overridesOfCanary(canary, how),
    onReport: ({ seed, violations }) => {
      if (violations.some(({ invariant }) => canary.breaks.some((name) => name === invariant))) caught = seed
      return caught === undefined
    },
  })
  return caught
}
