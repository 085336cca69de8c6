/** Puts and gets, half of each, through clients that know all nodes: as fast as they are answered, or at a fixed rate, where a latency counts from when its request was due. */
import { Histogram } from '../../src/cli/commands/bench/histogram.js'
import { Pace } from '../../src/cli/commands/bench/load.js'
import { Values } from '../load/workload.js'
import type { PeerClient } from '../peers/system.js'

export interface ClientImpact {
  readonly puts: Histogram
  readonly gets: Histogram
  readonly seconds: number
  /** Attempts that failed. Each was made again until it succeeded, and its latency counts all of them. */
  failed: number
  /** Gets that showed something older than what had been acknowledged. */
  stale: number
}

const IN_FLIGHT = 128
const AGAIN_MS = 10
const GIVE_UP_MS = 30_000

export class Load {
  readonly #keys: number
  readonly #values: Values
  readonly #versions: Uint32Array

  constructor(keys: number, valueBytes: number) {
    this.#keys = keys
    this.#values = new Values(valueBytes)
    this.#versions = new Uint32Array(keys)
  }

  /** Every key once. */
  async fill(clients: readonly PeerClient[]): Promise<void> {
    await workers(clients, async (number, client) => {
      for (let key = number; key < this.#keys; key += IN_FLIGHT) await this.#put(key, client)
    })
  }

  /** `rate`: requests a second; undefined: the next when the last was answered. */
  async run(clients: readonly PeerClient[], rate: number | undefined, ms: number): Promise<ClientImpact> {
    const felt = { puts: new Histogram(), gets: new Histogram(), seconds: ms / 1_000, failed: 0, stale: 0 }
    const pace = new Pace(rate, ms)
    await workers(clients, async (number, client) => {
      // Each worker has its own keys, so there are no concurrent writes.
      const own = Math.floor((this.#keys - number - 1) / IN_FLIGHT) + 1
      for (let sinceMs = await pace.next(); sinceMs !== undefined; sinceMs = await pace.next()) {
        const key = number + IN_FLIGHT * Math.floor(Math.random() * own)
        const isPut = Math.random() < 0.5
        while (!(await this.#try(isPut, key, client, felt, sinceMs + GIVE_UP_MS))) {
          felt.failed++
          await new Promise((resolve) => setTimeout(resolve, AGAIN_MS))
        }
        const histogram = isPut ? felt.puts : felt.gets
        histogram.record((performance.now() - sinceMs) * 1_000)
      }
    })
    return felt
  }

  async #try(
    isPut: boolean,
    key: number,
    client: PeerClient,
    felt: ClientImpact,
    untilMs: number,
  ): Promise<boolean> {
    try {
      if (isPut) await this.#put(key, client)
      else if (!(await this.#get(key, client))) felt.stale++
      return true
    } catch (error) {
      if (performance.now() > untilMs) throw error
      return false
    }
  }

  async #put(key: number, client: PeerClient): Promise<void> {
    const value = Buffer.allocUnsafe(this.#values.bytes)
    const version = this.#versions[key]! + 1
    this.#values.write(key, version, value, 0)
    await client.put(`k${key}`, value)
    this.#versions[key] = version
  }

  /** Whether it shows what was acknowledged last. */
  async #get(key: number, client: PeerClient): Promise<boolean> {
    const value = await client.get(`k${key}`, false)
    const found =
      value && this.#values.versionOf(key, Buffer.from(value.buffer, value.byteOffset, value.length))
    return found !== undefined && found >= this.#versions[key]!
  }
}

async function workers(
  clients: readonly PeerClient[],
  work: (number: number, client: PeerClient) => Promise<void>,
): Promise<void> {
  const numbers = Array.from({ length: IN_FLIGHT }, (_, number) => number)
  await Promise.all(numbers.map((number) => work(number, clients[number % clients.length]!)))
}
