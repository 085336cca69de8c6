/**
 * Finds the mutants that one test or seed catches, by group testing. Most trials catch none, so all mutants are on at
 * once, and a pass clears them with one run. After a failure, a binary search names a suspect. It counts as caught only
 * if the trial fails with it alone, and passes without it. One mutant may hide another, so the count errs low.
 */
import type { Outcome } from './player.js'

type Play = (mutants: readonly string[]) => Promise<Outcome>

export interface Finding {
  /** The failure, by the id of the mutant. */
  readonly caught: ReadonlyMap<string, string>
  /** The mutants that ran in a run that passed. */
  readonly passed: readonly string[]
  /** Set if the trial fails without any mutant. */
  readonly ownFailure?: string
}

/** `odds`: how likely each mutant is to be caught, in any unit. Likely ones are found with fewer runs. */
export async function search(play: Play, odds: ReadonlyMap<string, number>): Promise<Finding> {
  const caught = new Map<string, string>()
  let group = [...odds.keys()].sort((one, other) => odds.get(other)! - odds.get(one)!)
  for (;;) {
    const outcome = await play(group)
    if (outcome.failure === undefined) return { caught, passed: outcome.reached }
    const { reached } = await shortestFailing(play, outcome, odds)
    const suspect = reached.at(-1)
    if (suspect === undefined) return { caught: new Map(), passed: [], ownFailure: outcome.failure }
    // Also if it was alone before: a test with real timers may fail by chance.
    const alone = (await play([suspect])).failure
    if (alone !== undefined) caught.set(suspect, alone)
    group = group.filter((id) => id !== suspect)
  }
}

/** A failing run whose last mutant is needed for the failure. */
async function shortestFailing(
  play: Play,
  first: Outcome,
  odds: ReadonlyMap<string, number>,
): Promise<Outcome> {
  let failing = first
  let cleared: readonly string[] = []
  for (;;) {
    const open = failing.reached.filter((id) => !cleared.includes(id))
    if (open.length <= 1) return failing
    const tried = [...cleared, ...firstHalf(open, odds)]
    const outcome = await play(tried)
    if (outcome.failure === undefined) cleared = tried
    else failing = outcome
  }
}

/** At least one, and not all. */
function firstHalf(ids: readonly string[], odds: ReadonlyMap<string, number>): string[] {
  let left = ids.reduce((sum, id) => sum + odds.get(id)!, 0) / 2
  let count = 0
  while (left > 0 && count < ids.length - 1) left -= odds.get(ids[count++]!)!
  return ids.slice(0, count)
}
