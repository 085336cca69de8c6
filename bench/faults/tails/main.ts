/**
 * p99.9 of puts and gets, at the same steady rate for each system. The states are: healthy, and
 * with one node slow, catching up, just killed, or dead. Each system uses its own client, which knows all three nodes.
 * The victim is never the leader. `busy` is the CPU use of the whole host. Exits with 1 if Rotunda returns a stale
 * value, or a call fails.
 */

import { cpus } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Histogram } from '../../../src/cli/commands/bench/histogram.js'
import { freePorts } from '../../../test/support/processes/free-ports.js'
import { Subject, type Window } from '../../requests/peers/subject.js'
import type { Peer } from '../../requests/peers/system.js'
import { SYSTEMS, startSystem } from '../../requests/peers/systems.js'
import * as option from '../../support/harness/options.js'
import { printRow, printTable, writeJson } from '../../support/harness/report.js'
import { options } from '../../support/harness/run.js'
import { DelayProxy } from './delay-proxy.js'

const STATES = ['healthy', 'slow', 'return', 'dying', 'dead'] as const
type State = (typeof STATES)[number]

const IN_FLIGHT = 128

const given = options({
  systems: option.someOf(Object.keys(SYSTEMS), ['rotunda', 'nats', 'etcd'], 'systems'),
  states: option.someOf(STATES, STATES, 'in this order; a node that was killed stays dead'),
  seconds: option.seconds(10),
  rate: option.whole(1_500, 'requests a second, half of them puts'),
  slowMs: option.real(20, 'how much longer a round trip with the slow node takes'),
  keys: option.whole(10_000, 'keys', IN_FLIGHT),
  valueBytes: option.valueBytes(),
  port: option.whole(undefined, 'the first of 12 ports to listen on; default: free ones', 1, 65_524),
  json: option.json,
})

const NODES = 3
const WARM_MS = 5_000
const CALM_MS = 2_000
/** A frozen node is given up by then. */
const FROZEN_MS = 3_000
const HEAD = ['state', 'system', 'put p50', 'p99', 'p99.9', 'max', 'get p50', 'p99', 'p99.9', 'max', 'busy']

/** One system, and the node that suffers in it. */
class Victim {
  readonly #peer: Peer
  readonly #proxy: DelayProxy
  readonly #subject: Subject
  readonly #node: number
  #isDead = false

  constructor(peer: Peer, proxy: DelayProxy, subject: Subject, node: number) {
    this.#peer = peer
    this.#proxy = proxy
    this.#subject = subject
    this.#node = node
  }

  async enter(state: State): Promise<void> {
    const node = this.#node
    if (state === 'slow')
      await this.#proxy.slow({ node, pids: this.#peer.pidsOf(node), delayMs: given.slowMs / 2 })
    if (state === 'return') await this.#writeWithout()
    if (state === 'dying' || state === 'dead') this.#signal('SIGKILL')
    if (state === 'slow' || state === 'dead') await this.#subject.run('mixed', CALM_MS, given.rate)
  }

  async leave(state: State): Promise<void> {
    if (state !== 'slow') return
    await this.#proxy.slow(null)
    await this.#subject.run('mixed', CALM_MS, given.rate)
  }

  #signal(signal: NodeJS.Signals): void {
    if (this.#isDead) return
    this.#isDead = signal === 'SIGKILL'
    for (const pid of this.#peer.pidsOf(this.#node)) process.kill(pid, signal)
  }

  /** It is frozen and not stopped: a process that starts takes its time from the same cores. */
  async #writeWithout(): Promise<void> {
    const others = [0, 1, 2].filter((other) => other !== this.#node)
    const clients = await Promise.all(others.map((other) => this.#peer.connect(other)))
    this.#signal('SIGSTOP')
    await sleep(FROZEN_MS)
    await this.#subject.rewrite(clients)
    this.#signal('SIGCONT')
    await Promise.all(clients.map((client) => client.close()))
  }
}

function processorTimes(): { idleMs: number; allMs: number } {
  const all = cpus().map(({ times }) => times)
  const sum = (times: readonly number[]) => times.reduce((total, ms) => total + ms, 0)
  return {
    idleMs: sum(all.map(({ idle }) => idle)),
    allMs: sum(all.flatMap((times) => Object.values(times))),
  }
}

function figuresOf(latencies: Histogram): string[] {
  const us = [0.5, 0.99, 0.999].map((share) => latencies.quantile(share))
  return [...us, latencies.largestUs].map((each) => (each / 1_000).toFixed(each < 10_000 ? 1 : 0))
}

const rows: object[] = []

/** `busy`: 0 to 1, of all processors. */
function report(
  state: State,
  system: string,
  { puts, gets, seconds, failed, stale }: Window,
  busy: number,
): void {
  const faults = [
    ...(failed > 0 ? [`${failed} attempts failed`] : []),
    ...(stale > 0 ? [`${stale} gets were stale`] : []),
  ]
  const [putMs, getMs] = [figuresOf(puts), figuresOf(gets)]
  printRow([state, system, ...putMs, ...getMs, `${Math.round(100 * busy)} %`, faults.join(', ')])
  rows.push({
    state,
    system,
    busy,
    seconds,
    failed,
    stale,
    putMs: putMs.map(Number),
    getMs: getMs.map(Number),
  })
  if (system.startsWith('rotunda') && faults.length > 0) process.exitCode = 1
}

async function measure(peer: Peer, proxy: DelayProxy): Promise<void> {
  const { keys, valueBytes } = given
  const subject = await Subject.start(peer, {
    inFlight: IN_FLIGHT,
    keys,
    valueBytes,
    toAll: true,
    insists: true,
  })
  const victim = new Victim(peer, proxy, subject, (await peer.leader()) === NODES - 1 ? 0 : NODES - 1)
  await subject.fill(keys)
  await subject.run('mixed', WARM_MS)
  await subject.run('mixed', CALM_MS, given.rate)
  for (const state of given.states) {
    await victim.enter(state)
    const before = processorTimes()
    const window = await subject.run('mixed', 1_000 * given.seconds, given.rate)
    const now = processorTimes()
    report(state, peer.name, window, 1 - (now.idleMs - before.idleMs) / (now.allMs - before.allMs))
    await victim.leave(state)
  }
  await subject.stop()
}

printTable(`${given.rate} requests a second, latencies in ms`, [...HEAD, ''])
for (const name of given.systems) {
  const { port } = given
  const ports =
    port === undefined ? await freePorts(4 * NODES) : Array.from({ length: 4 * NODES }, (_, at) => port + at)
  const told = ports.splice(0, 2 * NODES)
  const proxy = await DelayProxy.open(told, ports)
  const peer = await startSystem(name, { ports, told })
  if (peer !== undefined) await measure(peer, proxy)
  proxy.close()
}
writeJson(given.json, rows)
