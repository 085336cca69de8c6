/** A process in the instrumented copy that plays seeds, each with one mutant or none. */
import type { Outcome, SeedJob } from './player.js'
import { switchTo } from './switch.js'

const { runSeed } = await import('../sim/run-seed.js')

function play({ seed, isSmall, mutant }: SeedJob): Outcome {
  const hits = switchTo(mutant)
  try {
    const { violations, events } = runSeed(seed, isSmall ? { isSmall } : {})
    return { failure: violations[0]?.invariant, hits, cost: events }
  } catch (error) {
    return { failure: String(error), hits, cost: 0 }
  }
}

process.on('message', (job: SeedJob) => process.send?.(play(job)))
process.on('disconnect', () => process.exit(0))
