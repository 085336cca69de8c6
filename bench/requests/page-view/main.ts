/**
 * What a page view pays for its session and its rate limit: one Express application on its own memory, on Redis, and
 * on Rotunda with its defaults. They take turns at a steady rate, and every answer is checked.
 */
import assert from 'node:assert/strict'
import { Agent, get } from 'node:http'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { freePorts } from '../../../test/support/processes/free-ports.js'
import { type Metrics, metricsOf } from '../../limits/overload/metrics.js'
import * as option from '../../support/harness/options.js'
import { figure, printTable, quantiles, ratio } from '../../support/harness/report.js'
import { freshDirectory, launch, leaveOut, options } from '../../support/harness/run.js'
import { liveThreadsUs } from '../../support/measure/cpu.js'
import { inTurns, median, ratioOfMedians } from '../../support/measure/statistics.js'
import { cpuTable, Profiler } from '../../support/profiler.js'
import { untilOpen } from '../peers/programs.js'
import type { Served } from './app.js'
import { packages } from './packages.js'
import { MEMORY, startRedis, startRotunda } from './stores.js'

const PATHS = ['reads', 'changes'] as const
type Path = (typeof PATHS)[number]
const PEERS = { 'redis-3': () => startRedis(3), redis: () => startRedis(1) }
const PEER_NAMES = Object.keys(PEERS) as (keyof typeof PEERS)[]

const given = options(
  {
    rate: option.whole(100, 'page views a second at most, one at a time'),
    users: option.whole(200, 'users, who take turns'),
    peers: option.someOf(PEER_NAMES, PEER_NAMES, 'the stores beside Rotunda'),
    only: option.someOf(PATHS, PATHS, 'what a page view does with its session'),
    seconds: option.seconds(0.5),
    rounds: option.rounds(20),
    warmUp: option.whole(3_000, 'page views before the first window'),
    build: option.build,
    firstInspectorPort: option.whole(undefined, 'profiles a node too, through inspectors from this port on'),
  },
  { users: 10, seconds: 0.1, rounds: 2, warmUp: 10 },
)

const APP = fileURLToPath(new URL('app.js', import.meta.url))
const agent = new Agent({ keepAlive: true })
const directory = freshDirectory()

/** Counters of all nodes, for each page view. */
const COUNTED = {
  requests: /^rotunda_websocket_requests_total\b/,
  'frames between nodes': /^rotunda_frames_received_total\b/,
  syncs: /^rotunda_storage_commits_total\b/,
}

function totalOf(nodes: readonly Metrics[], pattern: RegExp): number {
  return nodes.flatMap((node) => [...node]).reduce((sum, [name, n]) => sum + (pattern.test(name) ? n : 0), 0)
}

class Site {
  readonly #served: Served
  readonly #users = Array.from({ length: given.users }, () => ({
    cookie: '',
    views: 0,
    idle: Promise.resolve(),
  }))
  #turn = 0

  constructor(served: Served) {
    this.#served = served
  }

  async warmUp(): Promise<void> {
    await untilOpen(this.#served.port)
    for (let done = 0; done < Math.max(given.warmUp, given.users); done += 10)
      await Promise.all(Array.from({ length: 10 }, () => this.#view('changes')))
  }

  async window(path: Path) {
    const views = Math.round(given.rate * given.seconds)
    const cpuMs = (pids: readonly number[]) => liveThreadsUs(pids) / 1_000 / views
    const [servers, app] = [cpuMs(this.#served.pids), cpuMs(appPids)]
    const latencies: number[] = []
    while (latencies.length < views) {
      const [ms] = await Promise.all([this.#view(path), sleep(1_000 / given.rate)])
      latencies.push(ms)
    }
    const { p50 } = quantiles(latencies)
    return { views, p50, servers: cpuMs(this.#served.pids) - servers, app: cpuMs(appPids) - app }
  }

  /** In a window of its own, since the nodes' metrics cost as much as many requests. */
  async counts(path: Path): Promise<string> {
    const before = await Promise.all(this.#served.ports.map(metricsOf))
    const { views } = await this.window(path)
    const after = await Promise.all(this.#served.ports.map(metricsOf))
    const each = (pattern: RegExp) => figure([(totalOf(after, pattern) - totalOf(before, pattern)) / views])
    return Object.entries(COUNTED)
      .map(([name, pattern]) => `${each(pattern)} ${name}`)
      .join(', ')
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
      assert.equal(body, `u${number} ${user.views}`, `${this.#served.name} gave a wrong answer`)
    })
    await user.idle
    return performance.now() - startMs
  }

  #get(path: Path, headers: Record<string, string>): Promise<{ cookie: string | undefined; body: string }> {
    return new Promise((resolve, reject) => {
      get({ host: '127.0.0.1', port: this.#served.port, path: `/${path}`, agent, headers }, (answer) => {
        let body = ''
        answer.on('data', (part) => {
          body += part
        })
        answer.on('end', () => resolve({ cookie: answer.headers['set-cookie']?.[0]?.split(';')[0], body }))
      }).on('error', reject)
    })
  }
}

await packages()
const rotunda = await startRotunda({ firstInspectorPort: given.firstInspectorPort })
const stores = [MEMORY, rotunda]
for (const name of given.peers)
  await PEERS[name]().then(
    (store) => stores.push(store),
    (error) => leaveOut(name, error),
  )
if (given.build !== undefined) stores.push(await startRotunda({ build: given.build }))
const served = (await freePorts(stores.length)).map((port, at) => ({ ...stores[at]!, port }))
const appPids = [launch(process.execPath, [APP, JSON.stringify(served)], join(directory, 'app.log')).pid!]
const sites = served.map((one) => new Site(one))
for (const site of sites) await site.warmUp()

const COLUMNS = [
  ['p50', 'latency added'],
  ['servers', "servers' CPU"],
  ['app', 'CPU added to the application'],
] as const

for (const path of given.only) {
  const [memory, ...others] = await inTurns(
    given.rounds,
    sites.map((site) => () => site.window(path)),
  )
  const added = (store: number, name: (typeof COLUMNS)[number][0]) => {
    const onMemory = median(memory!.map((window) => window[name]))
    return others[store]!.map((window) => window[name] - onMemory)
  }
  printTable(
    `A page view that ${path} its session, up to ${given.rate} a second`,
    ['store', ...COLUMNS.flatMap(([, title]) => [`${title}, ms`, 'Rotunda × this'])],
    stores.slice(1).map(({ name: title }, store) => [
      title,
      ...COLUMNS.flatMap(([name]) => {
        const [own, theirs] = [added(0, name), added(store, name)]
        // Noise can take a small difference below zero, and then rounds have no ratio.
        const times = ratio(own, theirs) || figure([ratioOfMedians(own, theirs)])
        return [figure([median(theirs)]), store === 0 ? '' : times]
      }),
    ]),
  )
  for (const [at, { kind, name }] of stores.entries())
    if (kind === 'rotunda') console.log(`\n${name}, for each view: ${await sites[at]!.counts(path)}`)
}

if (given.firstInspectorPort !== undefined) {
  const profiler = await Profiler.attach(given.firstInspectorPort)
  await profiler.startCpu()
  let cpuMs = 0
  for (let round = 0; round < given.rounds; round++) cpuMs += (await sites[1]!.window('changes')).servers
  const profile = await profiler.stopCpu(join(directory, 'cpuprofile'))
  console.log(cpuTable('one of three nodes', profile, (cpuMs * 1_000) / given.rounds / 3))
  profiler.detach()
}
