/** Makes the real node on simulated ports. */

import { limits } from '../../../src/common/limits.js'
import { RotundaNode } from '../../../src/node/7-assembly/node.js'
import { EXPIRY_GRACE_MS } from './check/expiry-check.js'
import { siteOf } from './check/site-check.js'
import type { NodeMaker } from './host.js'
import { Prng } from './prng.js'
import type { Config } from './swarm.js'
import { wrappingIds } from './wrapping-ids.js'

export const FLOOR_BYTES = 64 * 1024
/** Shorter than most faults. */
const SEEDS_AFTER_MS = 500
/** More than a seed writes. */
const CACHE_BYTES = 8 * 1024 * 1024

export function makeNode(config: Config, count: (event: string) => void): NodeMaker {
  const prng = new Prng(`seed ${config.seed}`).split('options')
  // The range cache gets a small share: room for no range, or for a few.
  const smallBytes = prng.split('cache').pick([4_096, 16_384])
  const cacheBytes = config.asShipped ? CACHE_BYTES : prng.pick([0, smallBytes, CACHE_BYTES])
  const cutDown = {
    // Values are small here, so a low threshold is needed for replicas to answer with metadata only.
    inlineObjectBytes: prng.pick([0, limits.inlineObjectBytes]),
    pruneAfterMs: config.gcAfterMs,
    atomicRestMs: config.gcAfterMs,
    expiryGraceMs: EXPIRY_GRACE_MS,
    seedsAfterMs: SEEDS_AFTER_MS,
  }
  const ids = wrappingIds(config, () => count('request ids reused'))
  return (ports, identity, join, place) => {
    return new RotundaNode(ports, {
      ...identity,
      zone: siteOf(identity.name, config.sites),
      weight: 1,
      join,
      // Only the founder of the world has no addresses.
      isUnknown: join.length === 0,
      ...(place === undefined ? {} : { place: { of: place, weight: true, zone: config.sites === 0 } }),
      ...(!config.asShipped && cutDown),
      ...(config.transferRate > 0 && { transferRate: config.transferRate }),
      ...ids(() => ports.clock.monotonicMs()),
      n: config.n,
      partitions: config.partitions,
      durability: config.durability,
      minFreeBytes: FLOOR_BYTES,
      cacheBytes,
      hintBytes: config.hintBytes,
      steadyMs: config.steadyMs,
      exchangeEveryMs: config.exchangeEveryMs,
      gcEveryMs: config.gcEveryMs,
      gcAfterMs: config.gcAfterMs,
      unusedEntries: config.unusedEntries,
      tombstoneBytes: config.tombstoneBytes,
      prunableAfterMs: config.prunableAfterMs,
      documentOperations: config.documentOperations,
      sharesClock: config.ownClocks,
      atomicAllLead: config.allLead,
      changeLogBytes: config.changeLogBytes,
      watchQueueKeys: config.watchQueueKeys,
      watchPageKeys: config.watchPageKeys,
      watchPageBytes: config.watchPageBytes,
    })
  }
}
