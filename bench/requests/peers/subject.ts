/** One system under load, with its connections and the versions that it was given last. */
import { createHistogram, type RecordableHistogram } from 'node:perf_hooks'
import { recordUs } from '../../../src/cli/commands/bench/histogram.js'
import { Pace } from '../../../src/cli/commands/bench/load.js'
import { Values } from '../../support/load/workload.js'
import { cpuTime } from '../../support/measure/cpu.js'
import type { Peer, PeerClient } from './system.js'

export const ROWS = ['put', 'get', 'get-one'] as const
export type Row = (typeof ROWS)[number]

export interface Window {
  readonly operations: number
  readonly seconds: number
  /** Processor time of all its processes. */
  readonly serverUs: number
  /** With a rate, a latency counts from when its request was due. */
  readonly latencies: RecordableHistogram
}

export const CONNECTIONS = 3

interface Load {
  readonly inFlight: number
  /** Requests a second; undefined: the next one is sent when the last one was answered. */
  readonly rate?: number | undefined
  readonly valueBytes: number
  /** The most that `fill` is asked for. */
  readonly keys: number
}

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
    this.#versions = new Uint32Array(options.keys)
  }

  static async start(peer: Peer, options: Load): Promise<Subject> {
    const numbers = Array.from({ length: CONNECTIONS }, (_, number) => number)
    const clients = await Promise.all(numbers.map((number) => peer.connect(number)))
    return new Subject(peer, clients, options)
  }

  /** Puts new keys until there are `keys` of them. */
  async fill(keys: number): Promise<void> {
    const from = this.#keys
    this.#keys = keys
    const { inFlight } = this.#options
    await this.#workers(async (number, client) => {
      // The worker that will use a key writes it, so its client knows the context.
      const first = number + inFlight * Math.ceil(Math.max(0, from - number) / inFlight)
      for (let key = first; key < this.#keys; key += inFlight) await this.#put(key, client)
    })
  }

  async run(row: Row, ms: number, rate = this.#options.rate): Promise<Window> {
    const { inFlight } = this.#options
    const latencies = createHistogram()
    const before = cpuTime(this.peer.pids).totalUs
    const pace = new Pace(rate, ms)
    await this.#workers(async (number, client) => {
      // Each worker has its own keys, so there are no concurrent writes.
      const own = Math.floor((this.#keys - number - 1) / inFlight) + 1
      for (let sinceMs = await pace.next(); sinceMs !== undefined; sinceMs = await pace.next()) {
        const key = number + inFlight * Math.floor(Math.random() * own)
        if (row === 'put') await this.#put(key, client)
        else await this.#get(key, client, row === 'get-one')
        recordUs(latencies, (performance.now() - sinceMs) * 1_000)
      }
    })
    const seconds = (performance.now() - pace.startMs) / 1_000
    const serverUs = cpuTime(this.peer.pids).totalUs - before
    return { operations: latencies.count, seconds, serverUs, latencies }
  }

  /** One request at a time, without pauses. V8 compiles the code for light load sooner than at a low rate. */
  async runAlone(row: Row, ms: number): Promise<void> {
    const { inFlight } = this.#options
    const endMs = performance.now() + ms
    for (let key = 0; performance.now() < endMs; key = (key + 1) % this.#keys) {
      const client = this.#clients[(key % inFlight) % this.#clients.length]!
      if (row === 'put') await this.#put(key, client)
      else await this.#get(key, client, row === 'get-one')
    }
  }

  async #workers(work: (number: number, client: PeerClient) => Promise<void>): Promise<void> {
    const numbers = Array.from({ length: this.#options.inFlight }, (_, number) => number)
    await Promise.all(numbers.map((number) => work(number, this.#clients[number % CONNECTIONS]!)))
  }

  async #put(key: number, client: PeerClient): Promise<void> {
    const value = Buffer.allocUnsafe(this.#options.valueBytes)
    const version = this.#versions[key]! + 1
    this.#values.write(key, version, value, 0)
    await client.put(`k${key}`, value)
    this.#versions[key] = version
  }

  /** A read must return the last acknowledged value. A read of one replica may return an earlier one. */
  async #get(key: number, client: PeerClient, ofOne: boolean): Promise<void> {
    const value = await client.get(`k${key}`, ofOne)
    const last = this.#versions[key]!
    if (value === undefined && ofOne) return
    const found =
      value && this.#values.versionOf(key, Buffer.from(value.buffer, value.byteOffset, value.length))
    if (found !== undefined && (found === last || (found < last && ofOne))) return
    throw new Error(`${this.peer.name}: k${key} is ${found}, not ${last}`)
  }
}
