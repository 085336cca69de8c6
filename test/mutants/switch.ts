/** The global through which instrumented code turns a mutant on, and counts how often it passes the place of each. */
import { writeFileSync } from 'node:fs'

/** By the id of a mutant. */
export type Hits = Record<string, number>

const { MUTANT, MUTANT_HITS_FILE } = process.env
const state = {
  activeMutant: MUTANT,
  mutantCoverage: { static: {} as Hits },
  hitCount: 0,
  /** A mutant that runs more often throws: it is in an endless loop. */
  hitLimit: 20_000_000,
}
Object.assign(globalThis, { __stryker__: state })

/** The result is filled in until the next call. */
export function switchTo(mutant: string | undefined): Hits {
  state.activeMutant = mutant
  state.hitCount = 0
  state.mutantCoverage.static = {}
  return state.mutantCoverage.static
}

if (MUTANT_HITS_FILE !== undefined)
  process.on('exit', () => writeFileSync(MUTANT_HITS_FILE, JSON.stringify(state.mutantCoverage.static)))
