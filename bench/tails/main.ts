/**
 * `npm run bench:tails`: p99.9 of puts and gets, at the same steady rate for each system. The states are: healthy, and
 * with one node slow, catching up, just killed, or dead. Each system uses its own client, which knows all three nodes.
 * The victim is never the leader. `busy` is the CPU use of the whole host. Exits with 1 if Rotunda returns a stale
 * value, or a call fails.
 */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { cpus } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import type { Histogram } from '../../src/cli/commands/bench/histogram.js'
import { freePorts } from '../../test/cluster/free-ports.js'
import { freshDirectory } from '../disk.js'
import { lineOf } from '../peers/report.js'
import { Missing, type Peer, type PeerClient } from '../peers/system.js'
import { SYSTEMS } from '../peers/systems.js'
import { DelayProxy } from './delay-proxy.js'
import { type ClientImpact, Load } from './load.js'

const STATES = ['healthy', 'slow', 'return', 'dying', 'dead'] as const
type State = (typeof STATES)[number]

const USAGE = `npm run bench:tails -- [options]
  --systems rotunda,nats,etcd   of ${Object.keys(SYSTEMS).join(', ')}
  --states ${STATES.join(',')}
                     in this order; one may be there several times, but nobody comes back from the dead
  --seconds 10       of each state
  --rate 1500        requests a second, half of them puts
  --slow-ms 20       how much longer a round trip with the slow node takes
  --keys 10000       keys
  --value-bytes 1024 size of a value
  --port PORT        and the 11 after it: where nodes and the ways to them listen; without it free ones
  --dir DIR          where the data is kept meanwhile
  --json FILE        also write the figures there`

const { values } = parseArgs({
  options: {
    systems: { type: 'string', default: 'rotunda,nats,etcd' },
    states: { type: 'string', default: STATES.join(',') },
    seconds: { type: 'string', default: '10' },
    rate: { type: 'string', default: '1500' },
    'slow-ms': { type: 'string', default: '20' },
    keys: { type: 'string', default: '10000' },
    'value-bytes': { type: 'string', default: '1024' },
    port: { type: 'string' },
    dir: { type: 'string' },
    json: { type: 'string' },
    help: { type: 'boolean', default: false },
  },
})

const NODES = 3
const WARM_MS = 5_000
const CALM_MS = 2_000
/** A frozen node is given up by then. */
const FROZEN_MS = 3_000
const RATE = Number(values.rate)
const HEAD = ['state', 'system', 'put p50', 'p99', 'p99.9', 'max', 'get p50', 'p99', 'p99.9', 'max', 'busy']

interface Row {
  readonly state: State
  readonly system: string
  readonly felt: ClientImpact
  /** 0 … 1, of all processors. */
  readonly busy: number
}

class Subject {
  readonly #peer: Peer
  readonly #proxy: DelayProxy
  readonly #load = new Load(Number(values.keys), Number(values['value-bytes']))
  readonly #clients: readonly PeerClient[]
  /** Never the leader. */
  readonly #victim: number
  #isDead = false

  private constructor(peer: Peer, proxy: DelayProxy, clients: readonly PeerClient[], victim: number) {
    this.#peer = peer
    this.#proxy = proxy
    this.#clients = clients
    this.#victim = victim
  }

  static async start(name: string, directory: string): Promise<Subject> {
    const first = Number(values.port)
    const ports = values.port
      ? Array.from({ length: 4 * NODES }, (_, at) => first + at)
      : await freePorts(4 * NODES)
    const [told, own] = [ports.slice(0, 2 * NODES), ports.slice(2 * NODES)]
    const proxy = await DelayProxy.open(told, own)
    try {
      const peer = await SYSTEMS[name]!({ directory, ports: own, told })
      const clients = await Promise.all([0, 1, 2].map((number) => peer.connect(number, true)))
      const leader = await peer.leader()
      return new Subject(peer, proxy, clients, leader === NODES - 1 ? 0 : NODES - 1)
    } catch (error) {
      proxy.close()
      throw error
    }
  }

  async run(states: readonly State[], told: (row: Row) => void): Promise<void> {
    const load = this.#load
    await load.fill(this.#clients)
    await load.run(this.#clients, undefined, WARM_MS)
    await load.run(this.#clients, RATE, CALM_MS)
    for (const state of states) {
      const after = await this.#enter(state)
      const before = processorTimes()
      const felt = await load.run(this.#clients, RATE, 1_000 * Number(values.seconds))
      const now = processorTimes()
      const busy = 1 - (now.idleMs - before.idleMs) / (now.allMs - before.allMs)
      told({ state, system: this.#peer.name, felt, busy })
      await after()
    }
  }

  async stop(): Promise<void> {
    this.#signal('SIGCONT')
    await Promise.race([Promise.all(this.#clients.map((client) => client.close())), sleep(CALM_MS)])
    await this.#peer.stop()
    this.#proxy.close()
  }

  #signal(signal: NodeJS.Signals): void {
    if (this.#isDead) return
    this.#isDead = signal === 'SIGKILL'
    for (const pid of this.#peer.pidsOf(this.#victim)) process.kill(pid, signal)
  }

  /** Returns a function that ends the state. */
  async #enter(state: State): Promise<() => Promise<void>> {
    const node = this.#victim
    switch (state) {
      case 'healthy':
        return async () => {}
      case 'slow': {
        const delayMs = Number(values['slow-ms']) / 2
        await this.#proxy.slow({ node, pids: this.#peer.pidsOf(node), delayMs })
        await this.#load.run(this.#clients, RATE, CALM_MS)
        return async () => {
          await this.#proxy.slow(null)
          await this.#load.run(this.#clients, RATE, CALM_MS)
        }
      }
      case 'return':
        await this.#writeWithout(node)
        return async () => {}
      case 'dying':
        this.#signal('SIGKILL')
        return async () => {}
      case 'dead':
        this.#signal('SIGKILL')
        await this.#load.run(this.#clients, RATE, CALM_MS)
        return async () => {}
      default:
        return state satisfies never
    }
  }

  /** It is frozen and not stopped: a process that starts takes its time from the same cores. */
  async #writeWithout(node: number): Promise<void> {
    const others = [0, 1, 2].filter((other) => other !== node)
    const clients = await Promise.all(others.map((other) => this.#peer.connect(other)))
    this.#signal('SIGSTOP')
    await sleep(FROZEN_MS)
    await this.#load.fill(clients)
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

function print({ state, system, felt, busy }: Row): void {
  const faults = [
    ...(felt.failed > 0 ? [`${felt.failed} attempts failed`] : []),
    ...(felt.stale > 0 ? [`${felt.stale} gets were stale`] : []),
  ]
  const figures = [...figuresOf(felt.puts), ...figuresOf(felt.gets)]
  const cells = [state, system, ...figures, `${Math.round(100 * busy)} %`]
  console.log(lineOf([...cells, faults.join(', ')]))
  if (system.startsWith('rotunda') && faults.length > 0) process.exitCode = 1
}

async function main(): Promise<void> {
  const root = freshDirectory(values.dir)
  const rows: Row[] = []
  console.log(`${lineOf([...HEAD, ''])}\n${lineOf([...HEAD, ''].map(() => '---'))}`)
  try {
    for (const name of values.systems.split(',')) {
      const directory = join(root, name)
      mkdirSync(directory)
      let subject: Subject | undefined
      try {
        subject = await Subject.start(name, directory)
        await subject.run(values.states.split(',') as State[], (row) => {
          rows.push(row)
          print(row)
        })
      } catch (error) {
        if (!(error instanceof Missing)) throw error
        console.error(`${name} is left out: ${error.message}`)
      } finally {
        await subject?.stop()
      }
    }
    if (values.json !== undefined) writeFileSync(values.json, `${JSON.stringify(rows.map(plain), null, 2)}\n`)
  } finally {
    rmSync(root, { recursive: true, force: true })
  }
}

function plain({ felt, ...row }: Row): object {
  const { puts, gets, ...rest } = felt
  return { ...row, ...rest, putMs: figuresOf(puts).map(Number), getMs: figuresOf(gets).map(Number) }
}

if (values.help) console.log(USAGE)
else await main()
