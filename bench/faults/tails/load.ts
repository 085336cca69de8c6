/** Open-loop load: calls begin on schedule, however many earlier ones still wait. */
import { Pace } from '../../../src/cli/commands/bench/load.js'
import { eventually } from '../../requests/peers/programs.js'
import { Values } from '../../support/load/workload.js'
import { CALL_MS, type Client } from './contenders.js'

const FILLERS = 24

export interface Call {
  /** When it was due. */
  readonly atMs: number
  /** From then until it succeeded. Infinity if it failed. */
  readonly tookMs: number
  readonly error?: string
  /** A get missed a write that had been acknowledged. */
  readonly isStale?: boolean
}

export class Load {
  readonly #clients: readonly Client[]
  readonly #rate: number
  readonly #values: Values
  /** The last acknowledged version of each key. */
  readonly #versions: Uint32Array
  #writes = 0

  /** Keys take turns, and are so many that no call waits for the last one of its key. */
  constructor(clients: readonly Client[], rate: number, valueBytes: number) {
    this.#clients = clients
    this.#rate = rate
    this.#values = new Values(valueBytes)
    this.#versions = new Uint32Array(rate * (CALL_MS / 1_000 + 1))
  }

  /** Writes every key, which also warms up the code. */
  async fill(): Promise<void> {
    const keys = this.#versions.keys()
    const filler = async () => {
      for (const key of keys) await eventually(() => this.#set(key))
    }
    await Promise.all(Array.from({ length: FILLERS }, filler))
  }

  /** Half of the calls are writes. */
  async run(ms: number): Promise<Call[]> {
    const calls: Promise<Call>[] = []
    const pace = new Pace(this.#rate, ms)
    for (let atMs = await pace.next(); atMs !== undefined; atMs = await pace.next()) {
      const key = calls.length % this.#versions.length
      calls.push(timed(atMs, Math.random() < 0.5 ? this.#set(key) : this.#get(key)))
    }
    return Promise.all(calls)
  }

  async #set(key: number): Promise<undefined> {
    const version = ++this.#writes
    const value = Buffer.allocUnsafe(this.#values.bytes)
    this.#values.write(key, version, value, 0)
    await this.#clientOf(key).set(`k${key}`, value)
    this.#versions[key] = version
  }

  async #get(key: number): Promise<Pick<Call, 'isStale'>> {
    const acknowledged = this.#versions[key]!
    const value = await this.#clientOf(key).get(`k${key}`)
    const found = value && this.#values.versionOf(key, Buffer.from(value))
    return { isStale: found === undefined || found < acknowledged }
  }

  #clientOf(key: number): Client {
    return this.#clients[key % this.#clients.length]!
  }
}

function timed(atMs: number, call: Promise<Pick<Call, 'isStale'> | undefined>): Promise<Call> {
  return new Promise((resolve) => {
    const failed = (error: unknown) =>
      resolve({ atMs, tookMs: Number.POSITIVE_INFINITY, error: String(error) })
    const timer = setTimeout(failed, atMs + CALL_MS - performance.now(), 'no answer in time')
    void call
      .then((seen) => resolve({ atMs, tookMs: performance.now() - atMs, ...seen }), failed)
      .finally(() => clearTimeout(timer))
  })
}
