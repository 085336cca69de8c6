/** Looks for a seed that catches a canary. */
import type { SeedCanary } from './canaries/index.js'
import { simulatorWith } from './canary-loader.js'
import type { Violation } from './check/violation.js'
import { runSeed } from './run-seed.js'

export interface Search {
  /** It breaks a promise that the canary is meant to break, and none without the bug. */
  readonly seed: number | undefined
  readonly played: number
  /** Seeds that break a promise even without the bug. */
  readonly unsound: readonly { readonly seed: number; readonly violation: Violation }[]
  /** The last violation that the canary is not meant to cause. It often shows what is wrong with a patch. */
  readonly stray: Violation | undefined
}

/** More seeds that fail without the bug tell nothing new. */
const MOST_UNSOUND = 3

export async function search({ name, breaks, focus }: SeedCanary, seeds: readonly number[]): Promise<Search> {
  const buggy = await simulatorWith(name)
  const unsound: Search['unsound'][number][] = []
  let stray: Violation | undefined
  let played = 0
  for (const seed of seeds) {
    played++
    const { violations } = buggy.runSeed(seed, focus)
    if (!violations.some(({ invariant }) => breaks.includes(invariant))) {
      stray = violations[0] ?? stray
      continue
    }
    const [violation] = runSeed(seed, focus).violations
    if (violation === undefined) return { seed, played, unsound, stray }
    if (unsound.push({ seed, violation }) === MOST_UNSOUND) break
  }
  return { seed: undefined, played, unsound, stray }
}
