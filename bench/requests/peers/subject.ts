/** One system under load, with its connections and the versions that it was given last. */
import { createHistogram, type RecordableHistogram } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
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
  readonly puts: RecordableHistogram
  readonly gets: RecordableHistogram
  /** Attempts that failed, and gets that showed an old value. Without `insists`, either throws. */
  readonly failed: number
  readonly stale: number
}

export const CONNECTIONS = 3
const AGAIN_MS = 10
const GIVE_UP_MS = 30_000

interface Load {
  readonly inFlight: number
  /** Requests a second; undefined: the next one is sent when the last one was answered. */
  readonly rate?: number | undefined
  readonly valueBytes: number
  /** The most that `fill` is asked for. */
  readonly keys: number
  /** Each client knows all nodes. */
  readonly toAll?: boolean
  /** A request that fails is made again until it succeeds, and its latency counts all attempts. */
  readonly insists?: boolean
}

type Served = Pick<Peer, 'name' | 'pids' | 'connect' | 'stop'>

export class Subject {
  readonly peer: Served
  readonly #clients: readonly PeerClient[]
  readonly #options: Load
  readonly #values: Values
  readonly #versions: Uint32Array
  #keys = 0

  private constructor(peer: Served, clients: readonly PeerClient[], options: Load) {
    this.peer = peer
    this.#clients = clients
    this.#options = options
    this.#values = new Values(options.valueBytes)
    this.#versions = new Uint32Array(options.keys)
  }

  static async start(peer: Served, options: Load): Promise<Subject> {
    const numbers = Array.from({ length: CONNECTIONS }, (_, number) => number)
    const clients = await Promise.all(numbers.map((number) => peer.connect(number, options.toAll)))
    return new Subject(peer, clients, options)
  }

  /** Puts new keys until there are `keys` of them. */
  async fill(keys: number): Promise<void> {
    const from = this.#keys
    this.#keys = keys
    await this.rewrite(this.#clients, from)
  }

  /** Puts every key once, from number `from` on. */
  async rewrite(clients: readonly PeerClient[], from = 0): Promise<void> {
    const { inFlight } = this.#options
    await this.#workers(clients, async (number, client) => {
      // The worker that will use a key writes it, so its client knows the context.
      const first = number + inFlight * Math.ceil(Math.max(0, from - number) / inFlight)
      for (let key = first; key < this.#keys; key += inFlight) await this.#put(key, client)
    })
  }

  /** `mixed` is half puts and half gets. `answered` gets the start and end of each latency. */
  async run(
    row: Row | 'mixed',
    ms: number,
    rate = this.#options.rate,
    answered?: (sinceMs: number, untilMs: number) => void,
  ): Promise<Window> {
    const { inFlight, insists } = this.#options
    const seen = { puts: createHistogram(), gets: createHistogram(), failed: 0, stale: 0 }
    const before = cpuTime(this.peer.pids).totalUs
    const pace = new Pace(rate, ms)
    await this.#workers(this.#clients, async (number, client) => {
      // Each worker has its own keys, so there are no concurrent writes.
      const own = Math.floor((this.#keys - number - 1) / inFlight) + 1
      for (let sinceMs = await pace.next(); sinceMs !== undefined; sinceMs = await pace.next()) {
        const key = number + inFlight * Math.floor(Math.random() * own)
        const isPut = row === 'put' || (row === 'mixed' && Math.random() < 0.5)
        for (;;)
          try {
            if (isPut) await this.#put(key, client)
            else if (!(await this.#get(key, client, row === 'get-one'))) seen.stale++
            break
          } catch (error) {
            if (!insists || performance.now() > sinceMs + GIVE_UP_MS) throw error
            seen.failed++
            await sleep(AGAIN_MS)
          }
        recordUs(seen[isPut ? 'puts' : 'gets'], (performance.now() - sinceMs) * 1_000)
        answered?.(sinceMs, performance.now())
      }
    })
    const seconds = (performance.now() - pace.startMs) / 1_000
    const serverUs = cpuTime(this.peer.pids).totalUs - before
    const latencies = createHistogram()
    latencies.add(seen.puts)
    latencies.add(seen.gets)
    return { ...seen, operations: latencies.count, seconds, serverUs, latencies }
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

  /** A client of a dead node may never close, so that is not waited for long. */
  async stop(): Promise<void> {
    await Promise.race([Promise.all(this.#clients.map((client) => client.close())), sleep(2_000)])
    await this.peer.stop()
  }

  async #workers(
    clients: readonly PeerClient[],
    work: (number: number, client: PeerClient) => Promise<void>,
  ): Promise<void> {
    const numbers = Array.from({ length: this.#options.inFlight }, (_, number) => number)
    await Promise.all(numbers.map((number) => work(number, clients[number % clients.length]!)))
  }

  async #put(key: number, client: PeerClient): Promise<void> {
    const value = Buffer.allocUnsafe(this.#options.valueBytes)
    const version = this.#versions[key]! + 1
    this.#values.write(key, version, value, 0)
    await client.put(`k${key}`, value)
    this.#versions[key] = version
  }

  /** A read must return the last acknowledged value. A read of one replica may return an earlier one. */
  async #get(key: number, client: PeerClient, ofOne: boolean): Promise<boolean> {
    const value = await client.get(`k${key}`, ofOne)
    const last = this.#versions[key]!
    if (value === undefined && ofOne) return true
    const found =
      value && this.#values.versionOf(key, Buffer.from(value.buffer, value.byteOffset, value.length))
    if (found !== undefined && (found === last || (found < last && ofOne))) return true
    if (this.#options.insists) return false
    throw new Error(`${this.peer.name}: k${key} is ${found}, not ${last}`)
  }
}
