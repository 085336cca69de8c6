/**
 * `node dist/bench/two-sites.js [--round-trip-ms 30] [--calls 200]`: latencies with two nodes in site A and one in site B, one call at a time.
 * A proxy delays the links between the sites (Linux only). Each client uses a node of its own site.
 */
import { rmSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { Histogram } from '../src/cli/commands/bench/histogram.js'
import { type Bucket, connect, type Quorum } from '../src/client/node.js'
import { freePorts } from '../test/cluster/free-ports.js'
import { Cluster } from './clusters.js'
import { freshDirectory } from './disk.js'
import { lineOf } from './peers/report.js'
import { DelayProxy } from './tails/delay-proxy.js'

const { values } = parseArgs({
  options: { 'round-trip-ms': { type: 'string', default: '30' }, calls: { type: 'string', default: '200' } },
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
  for (let index = -WARM_CALLS; index < Number(values.calls); index++) {
    const startMs = performance.now()
    await call(bucket, `k${index}`)
    if (index >= 0) latencies.record((performance.now() - startMs) * 1_000)
  }
  await db.close()
  return [0.5, 0.9].map((share) => (latencies.quantile(share) / 1_000).toFixed(1)).join(' · ')
}

const directory = freshDirectory(undefined)
const ports = await freePorts(12)
const told = ports.splice(6)
const proxy = await DelayProxy.open(told, ports)
let cluster: Cluster | undefined
try {
  cluster = await Cluster.start({ system: 'rotunda', durability: 'fsync', directory, ports, told })
  const delayMs = Number(values['round-trip-ms']) / 2
  await proxy.slow({ node: NODE_IN_B, pids: cluster.pidsOf(NODE_IN_B), delayMs })
  console.log(lineOf(['ms, p50 · p90', 'client in A', 'client in B']))
  for (const [name, call] of Object.entries(CALLS))
    console.log(
      lineOf([name, await measure(ports[NODE_IN_A]!, call), await measure(ports[NODE_IN_B]!, call)]),
    )
} finally {
  await cluster?.stop()
  proxy.close()
  rmSync(directory, { recursive: true, force: true })
}
