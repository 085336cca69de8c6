/** The time from a node's start to its first acknowledged put, and the cost of three idle nodes. */

import { setTimeout as sleep } from 'node:timers/promises'
import { Cluster } from '../support/harness/cluster.js'
import * as option from '../support/harness/options.js'
import { options } from '../support/harness/run.js'
import { fill } from '../support/load/generator.js'
import { KeySet, Values } from '../support/load/workload.js'
import { idleCost, measureStarts } from '../support/measure/startup.js'

/** Time for new nodes to finish compiling and gossiping. */
const SETTLE_MS = 10_000
/** Flushes and compactions come to their end, and every pair of replicas has been compared. */
const SETTLE_FILLED_MS = 45_000
const FILL_CONNECTIONS = 64
const FILL_VALUE_BYTES = 100

const { starts, idleSeconds, idleKeys } = options({
  starts: option.whole(7, 'starts of a new node'),
  idleSeconds: option.seconds(10),
  idleKeys: option.whole(0, `values of ${FILL_VALUE_BYTES} bytes that the idle nodes hold and compare`, 0),
})
await measureStarts('a new directory', starts, {})
const cluster = await Cluster.start()
await fill(cluster.clientPorts, FILL_CONNECTIONS, new KeySet(idleKeys), new Values(FILL_VALUE_BYTES))
await sleep(idleKeys > 0 ? SETTLE_FILLED_MS : SETTLE_MS)
console.log(
  `idle with ${idleKeys} keys, each of ${cluster.size} nodes: ${await idleCost(cluster.pids, idleSeconds)}`,
)
