/**
 * `npm run bench:slow`: how a thousand clients that read and write one byte a second affect normal clients of a real
 * node. Rounds with and without them alternate. Exits with 1 if they double the p99 of small requests, or if any
 * request fails.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { Cluster } from '../clusters.js'
import { freshDirectory } from '../disk.js'
import { residentBytes } from '../measure/cpu.js'
import { median } from '../measure/statistics.js'
import { NormalClients } from './normal-clients.js'

const USAGE = `npm run bench:slow -- [options]
  --clients 1000   slow ones
  --rounds 5       with them and without them, each
  --seconds 15     of each
  --port PORT      and the next one: where the node listens; without it free ones
  --dir DIR        where the data is kept meanwhile`

const { values } = parseArgs({
  options: {
    clients: { type: 'string', default: '1000' },
    rounds: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '15' },
    port: { type: 'string' },
    dir: { type: 'string' },
    help: { type: 'boolean', default: false },
  },
})

/** The megabytes of response that wait for each slow reader. */
const SIBLINGS = 8
const MOST_RATIO = 2

function say(line: string): void {
  process.stdout.write(`${line}\n`)
}

/** Resolves when nearly all of them are connected. */
async function startSlowClients(port: number, clients: number): Promise<ChildProcess> {
  const program = fileURLToPath(new URL('slow-clients.js', import.meta.url))
  const child = spawn(process.execPath, [program, `${port}`, `${clients}`], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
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
  const ms = Number(values.seconds) * 1000
  await others.work(ms / 3)
  const p99s: Record<'without' | 'with', number[]> = { without: [], with: [] }
  for (let round = 1; round <= Number(values.rounds); round++) {
    for (const kind of ['without', 'with'] as const) {
      const slowClients = kind === 'with' ? await startSlowClients(port, Number(values.clients)) : undefined
      const { latency, failures } = await others.work(ms)
      const memory = (residentBytes(cluster.pids) / 2 ** 20).toFixed(0)
      if (slowClients !== undefined) {
        slowClients.kill()
        await once(slowClients, 'exit')
      }
      const p99 = latency.quantile(0.99) / 1000
      p99s[kind].push(p99)
      say(
        `round ${round} ${kind.padEnd(7)} p99 ${p99.toFixed(1)} ms, ${latency.total} requests, ${failures.length} failed, node ${memory} MiB`,
      )
      if (failures.length === 0) continue
      say(`  ${failures[0]}`)
      process.exitCode = 1
    }
  }
  others.close()
  // The host is shared, so each round is compared with the one just before it.
  const ratio = median(p99s.with.map((crowded, round) => crowded / p99s.without[round]!))
  const [plain, crowded] = [median(p99s.without).toFixed(1), median(p99s.with).toFixed(1)]
  say(
    `p99 ${plain} ms without and ${crowded} ms with ${values.clients} slow clients; in the median round ${ratio.toFixed(2)} times`,
  )
  if (!(ratio < MOST_RATIO)) process.exitCode = 1
}

if (values.help) say(USAGE)
else {
  const directory = freshDirectory(values.dir)
  const ports = values.port === undefined ? {} : { ports: [Number(values.port), Number(values.port) + 1] }
  const options = {
    system: 'rotunda',
    directory: join(directory, 'rotunda'),
    durability: 'os',
    nodes: 1,
    ...ports,
  } as const
  let cluster: Cluster | undefined
  try {
    cluster = await Cluster.start(options)
    await measure(cluster)
  } finally {
    await cluster?.stop()
    rmSync(directory, { recursive: true, force: true })
  }
}
