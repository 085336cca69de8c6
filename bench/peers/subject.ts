/** One system under load, with its connections and the versions that it was given last. */
import { Histogram } from '../../src/cli/commands/bench/histogram.js'
import { Pace } from '../../src/cli/commands/bench/load.js'
import { Values } from '../load/workload.js'
import { cpuTime } from '../measure/cpu.js'
import type { Options, Row } from './options.js'
import type { Peer, PeerClient } from './system.js'

export interface Window {
  readonly operations: number
  readonly seconds: number
  /** Processor time of all its processes. */
  readonly serverUs: number
  readonly latencies: Histogram
}

export const CONNECTIONS = 3

type Load = Pick<Options, 'inFlight' | 'rate' | 'valueBytes' | 'keys'>

export class Subject {
  readonly peer: Peer
  readonly #clients: readonly PeerClient[]
  readonly #options: Load
  readonly #values: Values
  readonly #versions: Uint32Array
  #keys = 0

  private constructor(peer: Peer, clients: readonly PeerClient[], options: Load) {
    this.peer = peer
    this.#clients = clients
    this.#options = options
    this.#values = new Values(options.valueBytes)
    this.#versions = new Uint32Array(options.keys.at(-1)!)
  }

  /** `toAll`: each client knows all nodes. */
  static async start(peer: Peer, options: Load, toAll = false): Promise<Subject> {
    const numbers = Array.from({ length: CONNECTIONS }, (_, number) => number)
    const clients = await Promise.all(numbers.map((number) => peer.connect(number, toAll)))
    return new Subject(peer, clients, options)
  }

  /** Puts new keys until there are `keys` of them. */
  async fill(keys: number): Promise<void> {
    const { inFlight } = this.#options
    await this.#workers(async (number, client) => {
      // The worker that will use a key writes it, so its client knows the context.
      const first = number + inFlight * Math.ceil(Math.max(0, this.#keys - number) / inFlight)
      for (let key = first; key < keys; key += inFlight) await this.#put(key, client)
    })
    this.#keys = keys
  }

  async run(row: Row, ms: number, rate = this.#options.rate): Promise<Window> {
    const { inFlight } = this.#options
    const latencies = new Histogram()
    const before = cpuTime(this.peer.pids).totalUs
    const pace = new Pace(rate, ms)
    await this.#workers(async (number, client) => {
      // Each worker has its own keys, so there are no concurrent writes.
      const own = Math.floor((this.#keys - number - 1) / inFlight) + 1
      for (let sinceMs = await pace.next(); sinceMs !== undefined; sinceMs = await pace.next()) {
        const key = number + inFlight * Math.floor(Math.random() * own)
        if (row === 'put') await this.#put(key, client)
        else await this.#get(key, client, row === 'get-one')
        latencies.record((performance.now() - sinceMs) * 1_000)
      }
    })
    return {
      operations: latencies.total,
      seconds: (performance.now() - pace.startMs) / 1_000,
      serverUs: cpuTime(this.peer.pids).totalUs - before,
      latencies,
    }
  }

  async stop(): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.close()))
    await this.peer.stop()
  }

  async #workers(work: (number: number, client: PeerClient) => Promise<void>): Promise<void> {
    const numbers = Array.from({ length: this.#options.inFlight }, (_, number) => number)
    await Promise.all(numbers.map((number) => work(number, this.#clients[number % CONNECTIONS]!)))
  }

  async #put(key: number, client: PeerClient): Promise<void> {
    const value = Buffer.allocUnsafe(this.#options.valueBytes)
    const version = ++this.#versions[key]!
    this.#values.write(key, version, value, 0)
    await client.put(`k${key}`, value)
  }

  /** A read must return the last acknowledged value. A read of one replica may return an earlier one. */
  async #get(key: number, client: PeerClient, ofOne: boolean): Promise<void> {
    const value = await client.get(`k${key}`, ofOne)
    const last = this.#versions[key]!
    if (value === undefined && ofOne) return
    const found =
      value && this.#values.versionOf(key, Buffer.from(value.buffer, value.byteOffset, value.length))
    if (found === undefined || found > last || (found < last && !ofOne))
      throw new Error(`${this.peer.name}: k${key} is ${found}, not ${last}`)
  }
}
