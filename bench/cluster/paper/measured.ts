/**
 * The parts measured on real nodes: figures 4 and 5, section 6.3 and table 2. Unlike the balance figures, they depend
 * on the host.
 */

import type { Client } from '../../../src/client/client.js'
import { connect } from '../../../src/client/node.js'
import { Cluster, type ClusterOptions } from '../../support/harness/cluster.js'
import { isSmoke } from '../../support/harness/run.js'
import { XorShift } from '../../support/load/xorshift.js'
import { anyCart, type Business, CART, type Day, Hour, livedDay, visit } from './day.js'

const COUNTED: Business = { seconds: isSmoke ? 0.1 : 10, peak: 250 }
/** Runs before each day, to compile the nodes' code and create the carts. */
const WARM_UP: Business = { seconds: isSmoke ? 0.05 : 2, peak: 250 }

async function upon<Value>(nodes: ClusterOptions, use: (urls: string[]) => Promise<Value>): Promise<Value> {
  const cluster = await Cluster.start(nodes)
  return use(cluster.urls).finally(() => cluster.stop())
}

export function dayWith(durability: string, syncDelayMs: number): Promise<Day> {
  return upon({ nodes: 3, durability, ...(syncDelayMs > 0 ? { syncDelayMs } : {}) }, async (urls) => {
    const client = await connect(urls)
    await livedDay(client, WARM_UP)
    const lived = await livedDay(client, COUNTED)
    await client.close()
    return lived
  })
}

/** Server-driven coordination (a load balancer picks any node) and client-driven (the client knows the owners). */
export interface Driven {
  readonly server: Hour
  readonly client: Hour
}

const ROUNDS = 6
const ROUND_MS = isSmoke ? 100 : 5_000
const UNDER_WAY = 8

async function visits(random: XorShift, clientOf: () => Client, into: Hour): Promise<void> {
  const untilMs = performance.now() + ROUND_MS
  const one = async () => {
    while (performance.now() < untilMs)
      await visit(clientOf(), anyCart(random), CART, performance.now(), into).catch(() => undefined)
  }
  await Promise.all(Array.from({ length: UNDER_WAY }, one))
}

/** Five nodes, of which three own a key: in turns, after a round of each that does not count. */
export function drivenBy(): Promise<Driven> {
  return upon({ nodes: 5, durability: 'fsync' }, async (urls) => {
    const direct = await connect(urls)
    const balanced = await Promise.all(urls.map((url) => connect(url, { direct: false })))
    const random = new XorShift(2)
    const any = () => balanced[random.below(balanced.length)]!
    const driven = { server: new Hour(), client: new Hour() }
    for (let round = 0; round <= ROUNDS; round++) {
      const counted = round === 0 ? { server: new Hour(), client: new Hour() } : driven
      await visits(random, any, counted.server)
      await visits(random, () => direct, counted.client)
    }
    await Promise.all([direct, ...balanced].map((client) => client.close()))
    return driven
  })
}
