/** Runs one seed, in this process, with all bans and its own limits in place. */
import { limits } from '../../../src/common/limits.js'
import { ban } from './bans.js'
import { imposeLimits } from './drawn-limits.js'
import { Simulation, type Verdict } from './simulation.js'
import { type ConfigOverrides, configure } from './swarm.js'
import { limitsOfIds } from './wrapping-ids.js'

// As in a real node (native/rotunda.cjs). With the default, each new ByteWriter allocates outside the pool.
Buffer.poolSize = 64 * 1024

export function runSeed(seed: number, overrides: ConfigOverrides = {}, keepTranscript = false): Verdict {
  const config = configure(seed, overrides)
  const lift = ban()
  // An update that finds no trace of its document goes by how long tombstones stay (documents/updates/stale-reads.ts).
  const gcAfterMs = config.gcEveryMs > 0 ? config.gcAfterMs : limits.gcAfterMs
  const restore = imposeLimits({ ...config.limits, ...limitsOfIds(config), gcAfterMs })
  try {
    return new Simulation(config, keepTranscript).run()
  } finally {
    restore()
    lift()
  }
}
