/**
 * How a thousand clients that read and write one byte a second affect normal clients of a real
 * node. Rounds with and without them alternate. Exits with 1 if they double the p99 of small requests, or if any
 * request fails.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { Cluster } from '../../support/harness/cluster.js'
import * as option from '../../support/harness/options.js'
import { atEnd, fail, options, stop } from '../../support/harness/run.js'
import { residentBytes } from '../../support/measure/cpu.js'
import { median } from '../../support/measure/statistics.js'
import { NormalClients } from './normal-clients.js'

const given = options({
  clients: option.whole(1_000, 'slow ones'),
  rounds: option.rounds(5),
  seconds: option.seconds(15),
  port: option.whole(undefined, 'the first of two ports to listen on; default: free ones', 1, 65_534),
})

/** The megabytes of response that wait for each slow reader. */
const SIBLINGS = 8
const MOST_RATIO = 2

/** Resolves when nearly all of them are connected. */
async function startSlowClients(port: number, clients: number): Promise<ChildProcess> {
  const program = fileURLToPath(new URL('slow-clients.js', import.meta.url))
  const child = spawn(process.execPath, [program, `${port}`, `${clients}`], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  atEnd(() => stop(child))
  const lines = createInterface({ input: child.stdout! })
  for await (const line of lines) if (Number(line.split(' ')[1]) >= clients * 0.9) break
  child.stdout!.resume()
  return child
}

async function measure(cluster: Cluster): Promise<void> {
  const [port] = cluster.clientPorts as [number]
  const others = new NormalClients(port)
  for (let sibling = 0; sibling < SIBLINGS; sibling++)
    await others.ask('PUT', '/v1/kv/slow/large', Buffer.alloc(1 << 20, sibling))
  await others.ask('PUT', '/v1/kv/slow/medium', Buffer.alloc(100 * 1024))
  const ms = given.seconds * 1000
  await others.work(ms / 3)
  const p99s: Record<'without' | 'with', number[]> = { without: [], with: [] }
  for (let round = 1; round <= given.rounds; round++) {
    for (const kind of ['without', 'with'] as const) {
      const slowClients = kind === 'with' ? await startSlowClients(port, given.clients) : undefined
      const { latency, failures } = await others.work(ms)
      const memory = (residentBytes(cluster.pids) / 2 ** 20).toFixed(0)
      if (slowClients !== undefined) await stop(slowClients)
      const p99 = latency.percentile(99) / 1000
      p99s[kind].push(p99)
      console.log(
        `round ${round} ${kind.padEnd(7)} p99 ${p99.toFixed(1)} ms, ${latency.count} requests, ${failures.length} failed, node ${memory} MiB`,
      )
      if (failures.length > 0) fail(`  ${failures[0]}`)
    }
  }
  others.close()
  // The host is shared, so each round is compared with the one just before it.
  const ratio = median(p99s.with.map((crowded, round) => crowded / p99s.without[round]!))
  const [plain, crowded] = [median(p99s.without).toFixed(1), median(p99s.with).toFixed(1)]
  console.log(
    `p99 ${plain} ms without and ${crowded} ms with ${given.clients} slow clients; in the median round ${ratio.toFixed(2)} times`,
  )
  if (!(ratio < MOST_RATIO)) process.exitCode = 1
}

const ports = given.port === undefined ? undefined : [given.port, given.port + 1]
await measure(await Cluster.start({ durability: 'os', nodes: 1, ports }))
