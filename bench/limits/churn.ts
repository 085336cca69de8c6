/** Looks for leaks. In each round, clients, watches, buckets and indexes come and go, all under new names. */
import { resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../src/client/node.js'
import { SocketClient } from '../../test/support/model/socket-client.js'
import { freePorts } from '../../test/support/processes/free-ports.js'
import { Cluster } from '../support/harness/cluster.js'
import * as option from '../support/harness/options.js'
import { printRow, printTable } from '../support/harness/report.js'
import { atEnd, missGoal, options } from '../support/harness/run.js'
import { Profiler } from '../support/profiler.js'

const { rounds, clients, nodes, rest, snapshots } = options(
  {
    rounds: option.whole(50, 'rounds; the heap is measured five times', 5),
    clients: option.whole(
      10,
      'clients of a round, each with its own buckets and index, 3 connections and 22 watches',
    ),
    nodes: option.whole(3, 'nodes; the first is measured'),
    rest: option.whole(25, 'seconds before each measurement, in which tombstones are collected', 0),
    snapshots: option.text(undefined, 'a folder that gets a heap snapshot of each measurement'),
  },
  { rounds: 5, clients: 1, nodes: 1, rest: 0 },
)
/** What a client of the last rounds may leave behind. Bounded tables still fill, and so does what V8 keeps beside its code. */
const MOST_BYTES = 16_384
const [firstInspectorPort] = await freePorts(1)
const cluster = await Cluster.start({
  nodes,
  durability: 'os',
  moreArguments: ['--cores', '1', '--cache-bytes', '1MiB'],
  prefixes: [['env', `NODE_OPTIONS=--inspect=127.0.0.1:${firstInspectorPort}`]],
})
const url = cluster.urls[0]!
const profiler = await Profiler.attach(firstInspectorPort!)
atEnd(() => profiler.detach())

async function ask(method: string, path: string, body: string | null = null): Promise<void> {
  const answer = await fetch(url + path, { method, body })
  const text = await answer.text()
  if (!answer.ok) throw new Error(`${method} ${path}: ${text}`)
}

async function comeAndGo(name: string): Promise<void> {
  await ask('PUT', `/v1/buckets/${name}`, '{"r":2}')
  const db = await connect(url, { timeoutMs: 60_000 })
  const bucket = db.bucket<{ n: number }>(name)
  const index = bucket.index('n')
  await Promise.all([index.create(), bucket.mirror()])
  // These two vanish without a goodbye.
  const leaving = new AbortController()
  await fetch(`${url}/v1/kv/${name}`, { headers: { accept: 'text/event-stream' }, signal: leaving.signal })
  const socket = await SocketClient.open(cluster.clientPorts[0]!, 'rotunda.v1')
  const keys = Array.from({ length: 20 }, (_, n) => `k${n}`)
  await Promise.all(keys.map((key) => socket.ask({ op: 'watch', bucket: name, key, initial: false })))
  await Promise.all(keys.slice(0, 5).map((key, n) => bucket.set(key, { n })))
  await index.page({ from: 1 })
  leaving.abort()
  socket.socket.terminate()
  await index.drop()
  await ask('POST', `/v1/buckets/${name}/clear`)
  await ask('DELETE', `/v1/buckets/${name}`)
  await db.close()
}

printTable(`The first of ${nodes} nodes after a full collection, in MB`, [
  'round',
  'heap without code',
  'compiled code',
  'buffers',
])
const measured: { round: number; bytes: number }[] = []
for (let round = 1; round <= rounds; round++) {
  await Promise.all(Array.from({ length: clients }, (_, client) => comeAndGo(`b${round}-${client}`)))
  if (round < (rounds * (measured.length + 1)) / 5) continue
  await sleep(rest * 1_000)
  const { data, code, buffers } = await profiler.liveBytes()
  measured.push({ round, bytes: data + buffers })
  printRow([`${round}`, ...[data, code, buffers].map((bytes) => (bytes / 1e6).toFixed(2))])
  if (snapshots === undefined) continue
  const file = JSON.stringify(resolve(snapshots, `round-${round}.heapsnapshot`))
  await profiler.evaluate(`process.getBuiltinModule('v8').writeHeapSnapshot(${file})`)
}
const [middle, last] = [measured[2]!, measured[4]!]
const leftBytes = Math.round((last.bytes - middle.bytes) / (last.round - middle.round) / clients)
console.log(`\nSince round ${middle.round}, each client has left ${leftBytes} bytes.`)
if (leftBytes > MOST_BYTES) missGoal('The memory does not level off.')
