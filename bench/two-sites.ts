/**
 * Latencies with two nodes in site A and one in site B, one call at a time.
 * A proxy delays the links between the sites (Linux only). Each client uses a node of its own site.
 */

import { Histogram } from '../src/cli/commands/bench/histogram.js'
import { type Bucket, connect, type Quorum } from '../src/client/node.js'
import { freePorts } from '../test/cluster/free-ports.js'
import { Cluster } from './harness/cluster.js'
import * as option from './harness/options.js'
import { printRow, printTable } from './harness/report.js'
import { options } from './harness/run.js'
import { DelayProxy } from './tails/delay-proxy.js'

const given = options({
  roundTripMs: option.real(30, 'between the sites'),
  calls: option.whole(200, 'of each kind'),
})
const VALUE = 'v'.repeat(1_024)
const WARM_CALLS = 20
const [NODE_IN_A, NODE_IN_B] = [0, 2]

type Call = (bucket: Bucket<string>, key: string) => Promise<unknown>

function get(r: Quorum): Call {
  return async (bucket, key) => {
    if ((await bucket.get(key, { r })).value !== VALUE) throw new Error(`${key} does not hold its value`)
  }
}

function put(w: Quorum): Call {
  return (bucket, key) => bucket.put(`${key}-${w}`, VALUE, { context: null, w })
}

const CALLS: Readonly<Record<string, Call>> = {
  set: (bucket, key) => bucket.set(key, VALUE),
  update: (bucket, key) => bucket.update(key, () => VALUE),
  put: put('quorum'),
  'put, w=one': put('one'),
  'put, w=all': put('all'),
  get: get('quorum'),
  'get, r=one': get('one'),
}

async function measure(port: number, call: Call): Promise<string> {
  const db = await connect(`http://127.0.0.1:${port}`, { direct: false, timeoutMs: 30_000 })
  const bucket = db.bucket<string>(`site-${port}`, { codec: 'text' })
  const latencies = new Histogram()
  for (let index = -WARM_CALLS; index < given.calls; index++) {
    const startMs = performance.now()
    await call(bucket, `k${index}`)
    if (index >= 0) latencies.record((performance.now() - startMs) * 1_000)
  }
  await db.close()
  return [0.5, 0.9].map((share) => (latencies.quantile(share) / 1_000).toFixed(1)).join(' · ')
}

const ports = await freePorts(12)
const told = ports.splice(6)
const proxy = await DelayProxy.open(told, ports)
const cluster = await Cluster.start({ ports, told })
await proxy.slow({ node: NODE_IN_B, pids: cluster.pidsOf(NODE_IN_B), delayMs: given.roundTripMs / 2 })
printTable('In ms, p50 · p90', ['', 'client in A', 'client in B'])
for (const [name, call] of Object.entries(CALLS))
  printRow([name, await measure(ports[NODE_IN_A]!, call), await measure(ports[NODE_IN_B]!, call)])
