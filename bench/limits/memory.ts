/** The peak memory of three nodes with limits, under large puts, many readers, listings and refills. Linux only. */
import { randomBytes, randomInt } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { Agent, request } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { freePorts } from '../../test/support/processes/free-ports.js'
import { Cluster } from '../support/harness/cluster.js'
import * as option from '../support/harness/options.js'
import { printRow, printTable } from '../support/harness/report.js'
import { needLinux, options } from '../support/harness/run.js'
import { cpuTime } from '../support/measure/cpu.js'

const { memory, keys, valueBytes, writers, readers, refills, build } = options(
  {
    memory: option.whole(0, 'MiB of each node; 0 gives them 256, 512 and 1024', 0),
    keys: option.whole(300, 'values that are written, and read'),
    valueBytes: option.valueBytes(900_000),
    writers: option.whole(16, 'puts at a time, at one node after the other'),
    readers: option.whole(32, 'gets at a time, likewise'),
    refills: option.whole(3, 'nodes that lose their disk, one after the other', 0, 3),
    build: option.text(undefined, 'the folder of another build, to be measured instead'),
  },
  { keys: 12, writers: 2, readers: 2, refills: 1 },
)
needLinux()
const MiB = 1024 * 1024
const limitsMiB = [256, 512, 1024].map((mib) => memory || mib)
const ports = await freePorts(6)
// Without seeds, the first node would begin a new cluster on its empty disk.
const moreArguments = [
  '--join',
  ports
    .slice(3)
    .map((port) => `127.0.0.1:${port}`)
    .join(),
]
const cluster = await Cluster.start({
  build,
  ports,
  moreArguments,
  memoryBytes: limitsMiB.map((mib) => mib * MiB),
})
const agent = new Agent({ keepAlive: true })
const value = randomBytes(valueBytes)
let refused = 0

/** Repeats a request that is refused, as a client would. The long timeout keeps a slow machine from adding repeats. */
async function ask(url: string, body?: Buffer): Promise<void> {
  for (let tries = 0; tries < 30; tries++, refused++, await sleep(500)) {
    const status = await new Promise<number>((resolve, reject) => {
      const sent = request(
        `${url}${url.includes('?') ? '&' : '?'}timeout=60000`,
        { agent, method: body ? 'PUT' : 'GET' },
        (answer) => answer.resume().on('end', () => resolve(answer.statusCode!)),
      )
      sent.on('error', reject).end(body)
    })
    if (status < 400) return
    if (status < 429) throw new Error(`${url} answers ${status}`)
  }
  throw new Error(`${url} is refused again and again`)
}

/** Each node gets a third of the calls, and all of the concurrency meanwhile. */
async function calls(
  count: number,
  atOnce: number,
  call: (bucket: string, index: number) => Promise<void>,
): Promise<void> {
  let next = 0
  const caller = async () => {
    while (next < count) await call(`${cluster.urls[Math.floor((3 * next) / count)]}/v1/kv/large`, next++)
  }
  await Promise.all(Array.from({ length: atOnce }, caller))
}

const puts = (count: number, prefix: string) =>
  calls(count, writers, (bucket, index) => ask(`${bucket}/${prefix}${index}`, value))
const gets = (count: number) => calls(count, readers, (bucket) => ask(`${bucket}/k${randomInt(keys)}`))
const listings = () =>
  calls(24, 8, (bucket, index) => ask(`${bucket}?limit=10&start=k${index % 6}&values=${index % 2 === 0}`))

async function refilled(node: number): Promise<void> {
  const isSettled = () =>
    fetch(`${cluster.urls[node]}/health/settled`).then(
      ({ ok }) => ok,
      () => false,
    )
  while (!(await isSettled())) {
    if (cluster.hasEnded(node)) throw new Error(cluster.endOfLog(node))
    await sleep(500)
  }
}

async function stage(name: string, work: () => Promise<unknown>): Promise<void> {
  const pids = limitsMiB.map((_, node) => cluster.pidsOf(node)[0]!)
  const peaks = pids.map(() => 0)
  const sampler = setInterval(() => {
    for (const [node, pid] of pids.entries()) {
      const kib = /RssAnon:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))?.[1]
      peaks[node] = Math.max(peaks[node]!, Number(kib) / 1024)
    }
  }, 20)
  const beforeUs = pids.map((pid) => cpuTime([pid]).totalUs)
  refused = 0
  await work().finally(() => clearInterval(sampler))
  const seconds = pids.map((pid, node) => ((cpuTime([pid]).totalUs - beforeUs[node]!) / 1e6).toFixed(1))
  printRow([
    name,
    ...peaks.map((mib, node) => `${Math.round((100 * mib) / limitsMiB[node]!)} %`),
    seconds.join(', '),
    `${refused}`,
  ])
}

printTable(`Peak memory without mapped files, ${keys} values of ${valueBytes} bytes`, [
  'load',
  ...limitsMiB.map((mib) => `of ${mib} MiB`),
  'CPU seconds',
  'refused',
])
await stage('puts', () => puts(keys, 'k'))
await stage('gets', () => gets(keys))
await stage('listings', listings)
await stage('all three', () => Promise.all([puts(keys / 3, 'm'), gets(keys / 2), listings()]))
for (let node = 0; node < refills; node++) {
  for (const other of limitsMiB.keys()) await refilled(other)
  await cluster.killNode(node)
  cluster.launchNode(node, true)
  await stage(`refill of node ${node + 1}`, () => refilled(node))
}
agent.destroy()
await cluster.stop()
