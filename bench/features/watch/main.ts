/** What watches cost, and how fast they are. */

import { SYSTEMS } from '../../requests/peers/systems.js'
import * as option from '../../support/harness/options.js'
import { options } from '../../support/harness/run.js'
import { measureCost } from './cost.js'
import { measureExpiry } from './expiry.js'
import { measureLatency } from './latency.js'
import { measureMany } from './many.js'

const PART_NAMES = ['cost', 'latency', 'keys', 'bucket', 'expiry'] as const
const WATCHABLE = Object.keys(SYSTEMS).filter((name) => /^(rotunda|nats)/.test(name))

const given = options({
  only: option.someOf(
    PART_NAMES,
    PART_NAMES,
    "parts (a put's cost, one watcher's latency, many watchers of keys, of a bucket, keys that expire together)",
  ),
  seconds: option.seconds(3),
  rounds: option.rounds(4),
  warmUp: option.real(
    75,
    'cost: seconds of load before the first window; the other parts take a tenth of it',
  ),
  build: option.build,
  systems: option.someOf(
    WATCHABLE,
    ['rotunda', 'nats'],
    'keys, bucket: the first is compared with the others',
  ),
  watchers: option.whole(1_000, 'keys, bucket: how many'),
  connections: option.whole(30, "keys, bucket: the watchers' connections, spread over the three nodes"),
  keyRate: option.whole(500, 'keys: puts a second'),
  bucketRate: option.whole(10, 'bucket: puts a second'),
  expiring: option.whole(20_000, 'expiry: keys that expire at the same moment'),
  leadSeconds: option.real(20, 'expiry: their time to live, in which they must all be written', 7),
  valueBytes: option.valueBytes(),
})
export type Options = typeof given

const PARTS = {
  cost: measureCost,
  latency: measureLatency,
  expiry: measureExpiry,
  keys: (options: Options) => measureMany('keys', options),
  bucket: (options: Options) => measureMany('bucket', options),
}

console.log(
  `Values of ${given.valueBytes} bytes. Medians of ${given.rounds} × ${given.seconds} s, ± half of their range. In brackets: 95 % confidence.`,
)
for (const part of given.only) await PARTS[part](given)
