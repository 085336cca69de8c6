/**
 * Turns of one lock among few and many workers, beside etcd's own lock. Each worker has its own connections.
 * docs/internals/benchmarks.md says how to read it.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../../src/client/node.js'
import { freePorts } from '../../../test/support/processes/free-ports.js'
import { packageOf } from '../../requests/peers/programs.js'
import type { Peer } from '../../requests/peers/system.js'
import { startSystem } from '../../requests/peers/systems.js'
import * as option from '../../support/harness/options.js'
import { figure, printTable, ratio, writeJson } from '../../support/harness/report.js'
import { options } from '../../support/harness/run.js'
import { cpuTime } from '../../support/measure/cpu.js'
import { inTurns } from '../../support/measure/statistics.js'

const given = options({
  systems: option.someOf(['rotunda', 'etcd'], ['rotunda', 'etcd'], 'systems'),
  workers: option.listOf(option.whole(0, 'numbers of workers'), [5, 200]),
  spread: option.flag(
    "each worker asks one of the three nodes, and not the lock's first owner or the leader",
  ),
  holdMs: option.real(0, 'how long a worker holds the lock'),
  seconds: option.seconds(2),
  warmup: option.real(5, 'seconds of the same load before the first window'),
  rounds: option.rounds(5),
  json: option.json,
})

const QUEUE_MS = 500

interface Worker {
  /** Resolves with the function that releases the lock. */
  lock(): Promise<() => Promise<unknown>>
  close(): unknown
}

async function rotundaWorker(ports: readonly number[], number: number): Promise<Worker> {
  const urls = ports.slice(0, 3).map((port) => `http://127.0.0.1:${port}`)
  const db = await connect(given.spread ? urls[number % 3]! : urls, { direct: false, timeoutMs: 60_000 })
  return { lock: async () => (await db.atomic('bench').lock('job')).release, close: () => db.close() }
}

interface Grpc {
  readonly credentials: { createInsecure(): unknown }
  readonly Client: new (
    address: string,
    credentials: unknown,
    options: object,
  ) => {
    makeUnaryRequest(
      ...call: [string, unknown, unknown, Buffer, (error: Error | null, answer: Buffer) => void]
    ): void
    close(): void
  }
}

/** etcd's lock service, with one lease for each worker. No package on npm has it, so its few fields are encoded here. */
async function etcdWorker(port: number, number: number): Promise<Worker> {
  const { Client, credentials } = (await packageOf('@grpc/grpc-js', '1.13.4')) as Grpc
  const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure(), {
    'grpc.use_local_subchannel_pool': 1,
  })
  const same = (bytes: Buffer) => bytes
  const call = (method: string, ...fields: number[]) =>
    new Promise<Buffer>((resolve, reject) =>
      client.makeUnaryRequest(method, same, same, Buffer.from(fields), (error, answer) =>
        error ? reject(error) : resolve(answer),
      ),
    )
  // Field 2, the lease's id, as a varint of three bytes.
  const lease = [0x10, 0x80 | (number & 0x7f), 0x80 | (number >> 7), 1]
  // Field 1, its time to live: 16,383 s.
  await call('/etcdserverpb.Lease/LeaseGrant', 0x08, 0xff, 0x7f, ...lease)
  return {
    async lock() {
      const answer = await call('/v3lockpb.Lock/Lock', 0x0a, 3, ...Buffer.from('job'), ...lease)
      // The key follows the header, and is field 1 of the release.
      return () => call('/v3lockpb.Lock/Unlock', 0x0a, ...answer.subarray(2 + answer[1]! + 1))
    },
    close: () => client.close(),
  }
}

/** The window opens once the workers have queued. Two holders at a time throw. */
async function measure(peer: Peer, workers: readonly Worker[], ms: number) {
  let [turns, isHeld, isOver] = [0, false, false]
  const working = Promise.all(
    workers.map(async (worker) => {
      while (!isOver) {
        const release = await worker.lock()
        if (isHeld) throw new Error(`${peer.name} has granted its lock twice`)
        isHeld = true
        turns++
        if (given.holdMs > 0 && !isOver) await sleep(given.holdMs)
        isHeld = false
        await release()
      }
    }),
  )
  await Promise.race([sleep(QUEUE_MS), working])
  const before = { turns, us: cpuTime(peer.pids).totalUs, ms: performance.now() }
  await Promise.race([sleep(ms), working])
  const taken = turns - before.turns
  const rate = (1_000 * taken) / (performance.now() - before.ms)
  const cpuUs = (cpuTime(peer.pids).totalUs - before.us) / taken
  isOver = true
  console.error(`${peer.name}, ${workers.length} workers: ${Math.round(rate)} turns/s`)
  await working
  return { rate, cpuUs }
}

const started: { readonly peer: Peer; readonly workers: Worker[] }[] = []
for (const system of given.systems) {
  const ports = await freePorts(6)
  const peer = await startSystem(system, { ports })
  if (peer === undefined) continue
  const leader = (await peer.leader()) ?? 0
  const workers: Worker[] = []
  for (let number = 0; number < Math.max(...given.workers); number++)
    workers.push(
      await (system === 'etcd'
        ? etcdWorker(ports[given.spread ? number % 3 : leader]!, number)
        : rotundaWorker(ports, number)),
    )
  await measure(peer, workers, given.warmup * 1_000)
  started.push({ peer, workers })
}
const lines = started.flatMap((one) => given.workers.map((count) => ({ ...one, count })))
const windows = await inTurns(
  given.rounds,
  lines.map(
    ({ peer, workers, count }) =>
      () =>
        measure(peer, workers.slice(0, count), given.seconds * 1_000),
  ),
)
const ratesOf = (name: string, count: number) =>
  windows[lines.findIndex((line) => line.peer.name === name && line.count === count)]?.map(
    ({ rate }) => rate,
  ) ?? []
printTable(
  `One lock, held for ${given.holdMs} ms; in brackets 95 % confidence`,
  ['system', 'workers', 'turns/s', 'CPU µs a turn', `× ${given.workers[0]} workers`, '× etcd'],
  lines.map(({ peer: { name }, count }, at) => [
    name,
    `${count}`,
    figure(ratesOf(name, count)),
    figure(windows[at]!.map(({ cpuUs }) => cpuUs)),
    count === given.workers[0] ? '' : ratio(ratesOf(name, count), ratesOf(name, given.workers[0]!)),
    name === 'etcd' ? '' : ratio(ratesOf(name, count), ratesOf('etcd', count)),
  ]),
)
writeJson(
  given.json,
  lines.map(({ peer, count }, at) => ({ system: peer.name, workers: count, windows: windows[at] })),
)
for (const { peer, workers } of started) {
  await Promise.all(workers.map((worker) => worker.close()))
  await peer.stop()
}
