/**
 * What a page view pays for its session and its rate limit: one Express application on its own memory, on Valkey or Redis with every
 * write synced, and on three nodes with their defaults. They take turns at a steady rate, and every answer is checked.
 */
import assert from 'node:assert/strict'
import { Agent, get } from 'node:http'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { freePorts } from '../../test/cluster/free-ports.js'
import { Cluster } from '../harness/cluster.js'
import * as option from '../harness/options.js'
import { figure, printTable, quantiles, ratio } from '../harness/report.js'
import { freshDirectory, launch, options } from '../harness/run.js'
import { cpuTime } from '../measure/cpu.js'
import { inTurns } from '../measure/statistics.js'
import { type Metrics, metricsOf } from '../overload/metrics.js'
import { programOf, untilOpen } from '../peers/programs.js'
import { cpuTable, Profiler } from '../profiler.js'
import { packages } from './packages.js'

const given = options({
  rate: option.whole(100, 'page views a second'),
  users: option.whole(200, 'users, who take turns'),
  seconds: option.seconds(2),
  rounds: option.rounds(6),
  warmUp: option.whole(3_000, 'page views before the first window'),
  build: option.build,
  firstInspectorPort: option.whole(undefined, 'profiles a node too, through inspectors from this port on'),
})

const PATHS = ['reads', 'changes'] as const
type Path = (typeof PATHS)[number]
const APP = fileURLToPath(new URL('app.js', import.meta.url))
const ROOT = fileURLToPath(new URL('../../..', import.meta.url))
const agent = new Agent({ keepAlive: true })
const directory = freshDirectory()

/** Counters of all nodes, for each page view. */
const COUNTED = {
  requests: /^rotunda_websocket_requests_total\b/,
  rounds: /^rotunda_atomic_rounds_total\b/,
  syncs: /^rotunda_storage_commits_total\b/,
}

function totalOf(nodes: readonly Metrics[], pattern: RegExp): number {
  return nodes.flatMap((node) => [...node]).reduce((sum, [name, n]) => sum + (pattern.test(name) ? n : 0), 0)
}

class Site {
  readonly name: string
  readonly #port: number
  readonly #serverPids: readonly number[]
  readonly #nodePorts: readonly number[]
  readonly #users = Array.from({ length: given.users }, () => ({
    cookie: '',
    views: 0,
    idle: Promise.resolve(),
  }))
  #turn = 0

  private constructor(
    name: string,
    port: number,
    serverPids: readonly number[],
    nodePorts: readonly number[],
  ) {
    this.name = name
    this.#port = port
    this.#serverPids = serverPids
    this.#nodePorts = nodePorts
  }

  /** `servers`: the application's arguments after the port. */
  static async start(
    name: string,
    store: string,
    servers: string[],
    pids: readonly number[],
    nodePorts: readonly number[] = [],
  ) {
    const [port] = await freePorts(1)
    launch(process.execPath, [APP, store, `${port}`, ...servers], join(directory, `app-${port}.log`))
    await untilOpen(port!)
    const site = new Site(name, port!, pids, nodePorts)
    for (let done = 0; done < Math.max(given.warmUp, given.users); done += 10) {
      const path = Math.floor(done / given.users) % 2 === 0 ? 'changes' : 'reads'
      await Promise.all(Array.from({ length: 10 }, () => site.#view(path)))
    }
    return site
  }

  async window(path: Path) {
    const views = Math.round(given.rate * given.seconds)
    const before = await Promise.all(this.#nodePorts.map(metricsOf))
    const [cpuUs, startMs] = [cpuTime(this.#serverPids).totalUs, performance.now()]
    const asked: Promise<number>[] = []
    for (let view = 0; view < views; view++) {
      await sleep(Math.max(0, startMs + (view * 1_000) / given.rate - performance.now()))
      asked.push(this.#view(path))
    }
    const latencies = quantiles(await Promise.all(asked))
    const cpuMs = (cpuTime(this.#serverPids).totalUs - cpuUs) / 1_000 / views
    const after = await Promise.all(this.#nodePorts.map(metricsOf))
    const counts = Object.values(COUNTED).map(
      (name) => (totalOf(after, name) - totalOf(before, name)) / views,
    )
    return { ...latencies, cpuMs, counts: after.length > 0 ? counts : counts.map(() => Number.NaN) }
  }

  /** Resolves with the latency in ms. A user's views follow each other, so that each must show the count of all before it. */
  async #view(path: Path): Promise<number> {
    const number = this.#turn++ % given.users
    const user = this.#users[number]!
    const startMs = performance.now()
    user.idle = user.idle.then(async () => {
      const { cookie, body } = await this.#get(path, { 'x-user': `u${number}`, cookie: user.cookie })
      user.cookie ||= cookie ?? ''
      if (path === 'changes') user.views++
      assert.equal(body, `u${number} ${user.views}`, `${this.name} gave a wrong answer`)
    })
    await user.idle
    return performance.now() - startMs
  }

  #get(path: Path, headers: Record<string, string>): Promise<{ cookie: string | undefined; body: string }> {
    return new Promise((resolve, reject) => {
      get({ host: '127.0.0.1', port: this.#port, path: `/${path}`, agent, headers }, (answer) => {
        let body = ''
        answer.on('data', (part) => {
          body += part
        })
        answer.on('end', () => resolve({ cookie: answer.headers['set-cookie']?.[0]?.split(';')[0], body }))
      }).on('error', reject)
    })
  }
}

async function onRedis(): Promise<Site> {
  let program: string
  try {
    program = programOf('valkey-server', '')
  } catch {
    program = programOf('redis-server', 'install it or valkey-server from Debian or conda-forge')
  }
  const [port] = await freePorts(1)
  const synced = ['--appendonly', 'yes', '--appendfsync', 'always']
  const args = ['--bind', '127.0.0.1', '--port', `${port}`, '--dir', directory, ...synced]
  const { pid } = launch(program, args, join(directory, 'redis.log'))
  await untilOpen(port!)
  const name = program.includes('valkey') ? 'Valkey' : 'Redis'
  return await Site.start(name, 'redis', [`redis://127.0.0.1:${port}`], [pid!])
}

async function onRotunda(build: string | undefined): Promise<Site> {
  const firstInspectorPort = build === undefined ? given.firstInspectorPort : undefined
  const { urls, pids, clientPorts } = await Cluster.start({ build, firstInspectorPort })
  return await Site.start(build ?? 'Rotunda', 'rotunda', [urls.join(), build ?? ROOT], pids, clientPorts)
}

await packages()
const sites = [await Site.start('memory', 'memory', [], []), await onRedis(), await onRotunda(undefined)]
if (given.build !== undefined) sites.push(await onRotunda(given.build))
const runs = PATHS.flatMap((path) => sites.map((site) => () => site.window(path)))
const windows = await inTurns(given.rounds, runs)

for (const [at, path] of PATHS.entries()) {
  const [memory, ...stores] = windows.slice(at * sites.length, (at + 1) * sites.length)
  const addedMs = stores.map((rounds) => rounds.map(({ p50 }, round) => p50 - memory![round]!.p50))
  printTable(
    `A page view that ${path} its session, ${given.rate} a second`,
    ['store', 'p50 added, ms', `× ${sites[1]!.name}`, 'p99, ms', "servers' CPU, ms", ...Object.keys(COUNTED)],
    stores.map((rounds, store) => [
      sites[store + 1]!.name,
      figure(addedMs[store]!),
      ratio(addedMs[store]!, addedMs[0]!),
      figure(rounds.map(({ p99 }) => p99)),
      figure(rounds.map(({ cpuMs }) => cpuMs)),
      ...Object.keys(COUNTED).map((_, column) => figure(rounds.map(({ counts }) => counts[column]!))),
    ]),
  )
}

if (given.firstInspectorPort !== undefined) {
  const profiler = await Profiler.attach(given.firstInspectorPort)
  await profiler.startCpu()
  let cpuMs = 0
  for (let round = 0; round < given.rounds; round++) cpuMs += (await sites[2]!.window('changes')).cpuMs
  const profile = await profiler.stopCpu(join(directory, 'cpuprofile'))
  console.log(cpuTable('one of three nodes', profile, (cpuMs * 1_000) / given.rounds / 3))
  profiler.detach()
}
