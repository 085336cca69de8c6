/**
 * A closed-loop load over HTTP: each client has a connection, and sends its next request as soon as the last is
 * answered. Latency is therefore measured at a given concurrency, not at a given rate.
 */
import { createHistogram, type RecordableHistogram } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import { recordUs } from '../../../src/cli/commands/bench/histogram.js'
import { type Answer, Connection, HEAD_BUFFER_BYTES } from './connection.js'
import { FillWorkload, type KeySet, type Turn, type Values, type Workload } from './workload.js'
import { XorShift } from './xorshift.js'

const POLL_MS = 20

interface Window {
  readonly warmupMs?: number
  readonly measureMs: number
}

export interface Faults {
  readonly faults: number
  readonly firstFault: string | undefined
}

/** What happened in a window. Its faults include those since the window before. */
export interface Tally extends Faults {
  readonly seconds: number
  /** Of the requests that were served, and of those that were told to come back later. */
  readonly latency: RecordableHistogram
  readonly shedLatency: RecordableHistogram
}

interface Client {
  readonly number: number
  readonly connection: Connection
  readonly turn: Turn
  sentMs: number
  /** True while it has a request in flight or waits to retry. */
  busy: boolean
}

export class Generator {
  readonly #ports: readonly number[]
  readonly #valueBytes: number
  readonly #clients: Client[] = []
  readonly #broken: Promise<never>
  #onBroken: (error: Error) => void = () => {}
  #workload: Workload | undefined
  #active = 0
  #latency = createHistogram()
  #shedLatency = createHistogram()
  #faults = 0
  #firstFault: string | undefined

  /** Clients are spread evenly over the ports. `valueBytes` sizes their buffers. */
  constructor(ports: readonly number[], valueBytes: number) {
    this.#ports = ports
    this.#valueBytes = valueBytes
    this.#broken = new Promise((_, reject) => {
      this.#onBroken = reject
    })
    this.#broken.catch(() => {})
  }

  /** The clients work on after the window, until `rest`. Another workload needs a rest first. Rejects when a connection breaks. */
  async run(workload: Workload, clients: number, window: Window): Promise<Tally> {
    await this.#begin(workload, clients)
    await this.#wait(window.warmupMs ?? 0)
    const [latency, shedLatency] = [createHistogram(), createHistogram()]
    ;[this.#latency, this.#shedLatency] = [latency, shedLatency]
    const startMs = performance.now()
    await this.#wait(window.measureMs)
    const seconds = (performance.now() - startMs) / 1000
    ;[this.#latency, this.#shedLatency] = [createHistogram(), createHistogram()]
    return { seconds, latency, shedLatency, ...this.#takeFaults() }
  }

  /** Resolves when no request is in flight, with the faults since the last window. */
  rest(): Promise<Faults> {
    this.#active = 0
    return this.#untilIdle()
  }

  /** Runs a workload that ends by itself, and closes the connections. */
  async runToEnd(workload: Workload, clients: number): Promise<Faults> {
    await this.#begin(workload, clients)
    return this.#untilIdle().finally(() => this.close())
  }

  close(): void {
    for (const { connection } of this.#clients) connection.close()
  }

  async #begin(workload: Workload, clients: number): Promise<void> {
    for (let number = this.#clients.length; number < clients; number++) {
      const port = this.#ports[number % this.#ports.length]!
      const out = Buffer.allocUnsafeSlow(HEAD_BUFFER_BYTES + this.#valueBytes)
      const random = new XorShift(number + 1)
      const turn = { host: `127.0.0.1:${port}`, random, out, key: 0, version: 0, writing: false }
      const client = { number, connection: await Connection.open(port), turn, sentMs: 0, busy: false }
      client.connection.onAnswer = (answer) => this.#answered(client, answer)
      client.connection.onBroken = this.#onBroken
      this.#clients.push(client)
    }
    this.#workload = workload
    this.#active = clients
    for (const client of this.#clients) if (!client.busy) this.#next(client)
  }

  #wait(ms: number): Promise<void> {
    return Promise.race([sleep(ms), this.#broken])
  }

  async #untilIdle(): Promise<Faults> {
    while (this.#clients.some(({ busy }) => busy)) await this.#wait(POLL_MS)
    return this.#takeFaults()
  }

  #takeFaults(): Faults {
    const taken = { faults: this.#faults, firstFault: this.#firstFault }
    this.#faults = 0
    this.#firstFault = undefined
    return taken
  }

  #next(client: Client): void {
    const length = client.number < this.#active ? this.#workload!.next(client.turn) : 0
    client.busy = length > 0
    if (!client.busy) return
    client.sentMs = performance.now()
    client.connection.send(client.turn.out.subarray(0, length))
  }

  #answered(client: Client, answer: Answer): void {
    const tookUs = (performance.now() - client.sentMs) * 1000
    if (answer.status === 503 && answer.retryAfterSeconds > 0 && this.#workload!.takeBack?.(client.turn)) {
      recordUs(this.#shedLatency, tookUs)
      setTimeout(() => this.#next(client), answer.retryAfterSeconds * 1000)
      return
    }
    recordUs(this.#latency, tookUs)
    const wrong = this.#workload!.check(client.turn, answer)
    if (wrong !== undefined) {
      this.#faults++
      this.#firstFault ??= wrong
    }
    this.#next(client)
  }
}

/** Puts every key once, over new connections. Throws if a put fails. */
export async function fill(
  ports: readonly number[],
  clients: number,
  keys: KeySet,
  values: Values,
): Promise<void> {
  const generator = new Generator(ports, values.bytes)
  const { faults, firstFault } = await generator.runToEnd(new FillWorkload(keys, values), clients)
  if (faults > 0) throw new Error(`${faults} of ${keys.size} first puts failed: ${firstFault}`)
}
