/** Makes the real node on simulated ports. */

import { latin1 } from '../../../src/common/encoding/bytes.js'
import { limits } from '../../../src/common/limits.js'
import { RotundaNode } from '../../../src/node/node.js'
import type { Engine } from '../../../src/ports/engine.js'
import { SPEAKS } from '../../../src/wire/versions.js'
import { EXPIRY_GRACE_MS } from './check/expiry-check.js'
import { ROW_BOUNDS_KEY } from './check/row-bounds-check.js'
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

export function makeNode(
  config: Config,
  count: (event: string) => void,
  isUpgraded = () => false,
): NodeMaker {
  const builds = new Prng(`seed ${config.seed}`).split('builds')
  const prng = new Prng(`seed ${config.seed}`).split('options')
  // The range cache gets a sixteenth: room for no range, or for one or two.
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
  let starts = 0
  return (ports, identity, join, place) => {
    // The first use of groups bars earlier releases, so such seeds only upgrade.
    const mayBeOld = !config.groups || starts++ < config.nodes
    const isOld = config.mixed && builds.chance(0.4) && !isUpgraded() && mayBeOld
    if (isOld) count('starts of an old release')
    if (isOld) keepsNoRowBounds(ports.engine)
    return new RotundaNode(ports, {
      ...identity,
      zone: siteOf(identity.name, config.sites),
      weight: 1,
      join,
      ...(place === undefined ? {} : { place: { of: place, weight: true, zone: config.sites === 0 } }),
      ...(isOld && { speaks: { ...SPEAKS, wire: { min: SPEAKS.wire.min, max: config.oldWire } } }),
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

/** Earlier releases leave that record as it is, and write rows of any size. */
function keepsNoRowBounds(engine: Engine): void {
  const batch = engine.batch.bind(engine)
  engine.batch = (operations, ...rest) =>
    batch(
      operations.filter(({ key }) => latin1(key) !== ROW_BOUNDS_KEY),
      ...rest,
    )
}
