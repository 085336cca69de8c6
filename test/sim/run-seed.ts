/** Runs one seed, in this process, with all bans in place. */
import { ban } from './bans.js'
import { Simulation, type Verdict } from './simulation.js'
import { type ConfigOverrides, configure } from './swarm.js'

export function runSeed(seed: number, overrides: ConfigOverrides = {}, keepTranscript = false): Verdict {
  const config = configure(seed, overrides)
  const lift = ban()
  try {
    return new Simulation(config, keepTranscript).run()
  } finally {
    lift()
  }
}
