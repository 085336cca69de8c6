import { RotundaNode } from '../../src/node/node.js'
import { FIRST, SPEAKS } from '../../src/wire/versions.js'
import { EXPIRY_GRACE_MS } from './check/expiry-check.js'
import type { NodeMaker } from './host.js'
import { Prng } from './prng.js'
import type { Config } from './swarm.js'

/** Shorter than most faults. */
const SEEDS_AFTER_MS = 500

export function makeNode(config: Config): NodeMaker {
  const builds = new Prng(`seed ${config.seed}`).split('builds')
  const prng = new Prng(`seed ${config.seed}`).split('options')
  const cacheBytes = prng.pick([0, 4_096, 8 * 1024 * 1024])
  // Values are small here, so a low threshold is needed for replicas to answer with metadata only.
  const inlineObjectBytes = prng.pick([0, 0, 4_096])
  const isPresent = config.hearsMembers || config.clones !== 'none'
  return (ports, identity, join, place) =>
    new RotundaNode(ports, {
      ...identity,
      zone: '',
      weight: 1,
      join,
      ...(place === undefined ? {} : { place: { of: place, weight: true, zone: true } }),
      n: config.n,
      partitions: config.partitions,
      durability: config.durability,
      minFreeBytes: 64 * 1024,
      cacheBytes,
      hintBytes: config.hintBytes,
      inlineObjectBytes,
      steadyMs: config.steadyMs,
      exchangeEveryMs: config.exchangeEveryMs,
      gcEveryMs: config.gcEveryMs,
      gcAfterMs: config.gcAfterMs,
      unusedEntries: config.unusedEntries,
      documentOperations: config.documentOperations,
      pruneAfterMs: config.gcAfterMs,
      ...(config.sessions ? { expiryGraceMs: EXPIRY_GRACE_MS } : {}),
      ...(config.atomicClients > 0 ? { expiryGraceMs: EXPIRY_GRACE_MS, atomicRestMs: config.gcAfterMs } : {}),
      ...(config.allLead ? { atomicAllLead: true } : {}),
      changeLogBytes: config.changeLogBytes,
      watchQueueKeys: config.watchQueueKeys,
      watchPageKeys: config.watchPageKeys,
      watchPageBytes: config.watchPageBytes,
      speaks:
        config.sessions ||
        config.sparesOwners ||
        isPresent ||
        config.insists + config.cores + config.watchers > 0 ||
        (config.mixed && builds.chance(0.6))
          ? SPEAKS
          : FIRST,
      prunableAfterMs: config.prunableAfterMs,
      seedsAfterMs: SEEDS_AFTER_MS,
    })
}
