/** The global that instrumented code asks whether a mutant is on. */

/** A mutant that runs more often in one trial throws: it is in an endless loop. */
const MOST_VISITS = 3_000_000

let visits = new Map<string, number>()

function isMutantOn(id: string): boolean {
  const count = visits.get(id)
  if (count === undefined) return false
  if (count > MOST_VISITS) throw new Error('an endless loop')
  visits.set(id, count + 1)
  return true
}

Object.assign(globalThis, { isMutantOn })

export function switchOn(ids: readonly string[]): void {
  visits = new Map(ids.map((id) => [id, 0]))
}

/** Returns the mutants that have run. */
export function switchOff(): string[] {
  const reached = [...visits].filter(([, count]) => count > 0).map(([id]) => id)
  visits.clear()
  return reached
}
