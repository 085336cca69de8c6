/** One system under the loads of conditional writes. A wrong answer throws. */
import { createHistogram } from 'node:perf_hooks'
import { recordUs } from '../../../src/cli/commands/bench/histogram.js'
import { CONNECTIONS, type Window } from '../../requests/peers/subject.js'
import type { Peer, PeerClient, Registers } from '../../requests/peers/system.js'
import { cpuTime } from '../../support/measure/cpu.js'

/** `count` increments a key of the worker's own, and `increment` one key for all. */
export const ROWS = ['read', 'refused', 'replace', 'create', 'count', 'increment'] as const
export type Row = (typeof ROWS)[number]
export type Measured = Pick<Window, 'operations' | 'seconds' | 'serverUs' | 'latencies'>

interface Load {
  readonly inFlight: number
  readonly keys: number
  readonly valueBytes: number
  /** The clients that increment one key, each with connections of its own. */
  readonly counters: number
}

export class Contender {
  readonly peer: Peer
  readonly #load: Load
  readonly #clients: readonly PeerClient[]
  readonly #value: Uint8Array
  readonly #versions: Float64Array
  readonly #counts: Float64Array
  #created = 0
  #counted = 0

  private constructor(peer: Peer, clients: readonly PeerClient[], load: Load) {
    this.peer = peer
    this.#clients = clients
    this.#load = load
    this.#value = crypto.getRandomValues(new Uint8Array(load.valueBytes))
    this.#versions = new Float64Array(load.keys)
    this.#counts = new Float64Array(load.keys)
  }

  /** Connects, and creates the keys. Each client knows all nodes, and picks one as it does by default. */
  static async start(peer: Peer, load: Load): Promise<Contender> {
    const clients: PeerClient[] = []
    while (clients.length < Math.max(CONNECTIONS, load.counters))
      clients.push(await peer.connect(clients.length, true))
    const contender = new Contender(peer, clients, load)
    await contender.#workers(load.inFlight, CONNECTIONS, async (number, registers) => {
      for (let key = number; key < load.keys; key += load.inFlight)
        contender.#versions[key] = contender.#won(await registers.create(`a${key}`, contender.#value))
    })
    return contender
  }

  async run(row: Row, ms: number): Promise<Measured> {
    const { inFlight, keys, counters } = this.#load
    const latencies = createHistogram()
    const counts: number[] = []
    const [beforeUs, startMs] = [cpuTime(this.peer.pids).totalUs, performance.now()]
    const [workers, connections] = row === 'increment' ? [counters, counters] : [inFlight, CONNECTIONS]
    await this.#workers(workers, connections, async (number, registers) => {
      // Each worker has its own keys.
      const own = Math.floor((keys - number - 1) / inFlight) + 1
      for (let sinceMs = performance.now(); sinceMs < startMs + ms; sinceMs = performance.now()) {
        if (row === 'increment') counts.push(await registers.increment('counter'))
        else await this.#once(row, registers, number + inFlight * Math.floor(Math.random() * own))
        recordUs(latencies, (performance.now() - sinceMs) * 1_000)
      }
    })
    const seconds = (performance.now() - startMs) / 1_000
    const serverUs = cpuTime(this.peer.pids).totalUs - beforeUs
    for (const count of counts.sort((a, b) => a - b))
      if (count !== ++this.#counted)
        throw new Error(`${this.peer.name} counted ${count}, not ${this.#counted}`)
    return { operations: latencies.count, seconds, serverUs, latencies }
  }

  async stop(): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.close()))
  }

  async #once(row: Exclude<Row, 'increment'>, registers: Registers, key: number): Promise<void> {
    const [name, version] = [`a${key}`, this.#versions[key]!]
    if (row === 'create') this.#won(await registers.create(`new${this.#created++}`, this.#value))
    else if (row === 'count') {
      const count = await registers.increment(`c${key}`)
      if (count !== ++this.#counts[key]!) throw new Error(`${this.peer.name} counted ${count} at c${key}`)
    } else if (row === 'replace')
      this.#versions[key] = this.#won(await registers.replace(name, this.#value, version))
    else if (row === 'refused') {
      if ((await registers.create(name, this.#value)) !== undefined)
        throw new Error(`${this.peer.name} created ${name} twice`)
    } else if ((await registers.read(name))?.version !== version && !registers.mayReadStale)
      throw new Error(`${this.peer.name} shows another version of ${name} than ${version}`)
  }

  #won(version: number | undefined): number {
    if (version === undefined) throw new Error(`${this.peer.name} refused a write whose condition holds`)
    return version
  }

  async #workers(
    count: number,
    connections: number,
    work: (number: number, registers: Registers) => Promise<void>,
  ): Promise<void> {
    const registersOf = (number: number) => this.#clients[number % connections]!.registers!
    await Promise.all(Array.from({ length: count }, (_, number) => work(number, registersOf(number))))
  }
}
