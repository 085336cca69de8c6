/**
 * Swaps every machine of a cluster in turn, under load: kill, an empty directory, start. The next one goes as soon as
 * `/health/settled` of the last one answers 200. Then all keys are counted.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../src/client/node.js'
import { freePorts } from '../../test/support/processes/free-ports.js'
import { FILLED_BUCKET, filledKey } from '../storage/full-node/fill.js'
import { fillCluster } from '../storage/full-node/filled-cluster.js'
import { Cluster } from '../support/harness/cluster.js'
import * as option from '../support/harness/options.js'
import { printRow, printTable } from '../support/harness/report.js'
import { atEnd, fail, options } from '../support/harness/run.js'

const { keys, nodes, rate } = options({
  keys: option.whole(1_000_000, 'keys that are there before the first swap'),
  nodes: option.whole(5, 'members', 3, 9),
  rate: option.whole(20, 'new keys a second during the swaps, and as many reads of old ones'),
})
const VALUE_BYTES = 16
const POLL_MS = 100
const POLLS_PER_LINE = 200
const AT_ONCE = 200

const secondsSince = (ms: number) => ((performance.now() - ms) / 1_000).toFixed(1)
const fetched = (node: number, path: string) => fetch(`${cluster.urls[node]}${path}`)

async function untilSettled(node: number): Promise<void> {
  for (let polls = 1; ; polls++) {
    const answer = await fetched(node, '/health/settled').catch(() => undefined)
    if (answer?.status === 200) return
    const { reasons = ['it does not answer'] } = ((await answer?.json()) ?? {}) as { reasons?: string[] }
    if (polls % POLLS_PER_LINE === 0) console.error(`n${node + 1}: ${reasons.join('; ')}`)
    if (cluster.hasEnded(node)) throw new Error(`n${node + 1} has ended`)
    await sleep(POLL_MS)
  }
}

const ports = await freePorts(2 * nodes)
const peers = ports.slice(nodes).map((port) => `127.0.0.1:${port}`)
const cluster = await Cluster.start({ nodes, ports, moreArguments: ['--join', peers.join()] })
const all = [...cluster.urls.keys()]

const fillingMs = performance.now()
await fillCluster(cluster, keys, VALUE_BYTES)
for (const node of all) cluster.launchNode(node)
await Promise.all(all.map(untilSettled))
console.log(`${keys} keys on ${nodes} nodes after ${secondsSince(fillingMs)} s`)

const db = await connect(cluster.urls, { timeoutMs: 30_000 })
atEnd(() => db.close())
const [filled, added] = [db.bucket(FILLED_BUCKET, { codec: 'bytes' }), db.bucket<number>('added')]
const acknowledged: number[] = []
const counts = { sent: 0, failed: 0, missed: 0 }
const underWay = new Set<Promise<unknown>>()
function track(call: Promise<unknown>): void {
  const ended = call.catch(() => counts.failed++).finally(() => underWay.delete(ended))
  underWay.add(ended)
}
const load = setInterval(() => {
  const number = counts.sent++
  track(added.put(`${number}`, number, { context: null }).then(() => acknowledged.push(number)))
  track(filled.get(filledKey((number * 7_919) % keys)).then(({ found }) => found || counts.missed++))
}, 1_000 / rate)
atEnd(() => clearInterval(load))

printTable('Swaps', ['node', 's until settled', 'writes acknowledged so far', 'calls failed so far'])
for (const node of all) {
  await cluster.killNode(node)
  const sinceMs = performance.now()
  cluster.launchNode(node, true)
  await untilSettled(node)
  printRow([`n${node + 1}`, secondsSince(sinceMs), `${acknowledged.length}`, `${counts.failed}`])
}
clearInterval(load)
await Promise.all(underWay)

const countingMs = performance.now()
let [listed, kept] = [0, 0]
for await (const _ of filled.keys()) listed++
for (let from = 0; from < acknowledged.length; from += AT_ONCE) {
  const reads = acknowledged.slice(from, from + AT_ONCE).map(async (number) => {
    if ((await added.get(`${number}`)).value === number) kept++
  })
  await Promise.all(reads)
}
printTable(
  `Counted in ${secondsSince(countingMs)} s`,
  ['', 'expected', 'found'],
  [
    ['keys from before', `${keys}`, `${listed}`],
    ['keys acknowledged during the swaps', `${acknowledged.length}`, `${kept}`],
    ['reads during the swaps that missed their key', '0', `${counts.missed}`],
  ],
)
if (listed !== keys || kept !== acknowledged.length) fail('Keys were lost.')
if (counts.missed > 0) fail('Reads missed keys that were there.')
