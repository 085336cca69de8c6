/**
 * A closed-loop load generator: each connection sends its next request as soon as the last is answered. Latency is
 * therefore measured at a given concurrency, not at a given rate. Only answers within the window after the warm-up
 * count.
 */
import { Histogram } from '../../src/cli/commands/bench/histogram.js'
import { type Answer, Connection, HEAD_BUFFER_BYTES } from './connection.js'
import { FillWorkload, type KeySet, type Turn, type Values, type Workload } from './workload.js'
import { XorShift } from './xorshift.js'

const WARM_UP_POLL_MS = 100

interface Window {
  readonly warmupMs: number
  /** The warm-up lasts until this many answers have come, too. */
  readonly warmupOperations: number
  readonly measureMs: number
  readonly onStart: () => void
  readonly onEnd: () => void
}

export interface LoadResult {
  readonly operations: number
  readonly seconds: number
  readonly latency: Histogram
  /** The generator's own processor time in the window. */
  readonly generatorCpuUs: number
  readonly faults: number
  readonly firstFault: string | undefined
}

interface Slot {
  readonly connection: Connection
  readonly turn: Turn
  sentMs: number
}

export class Generator {
  readonly #slots: readonly Slot[]
  readonly #latency = new Histogram()
  #faults = 0
  #firstFault: string | undefined
  #workload: Workload | undefined
  #stopping = false
  #running = 0
  #onIdle: () => void = () => {}
  #onBroken: (error: Error) => void = () => {}

  private constructor(slots: readonly Slot[]) {
    this.#slots = slots
    for (const slot of slots) {
      slot.connection.onAnswer = (answer) => this.#answered(slot, answer)
      slot.connection.onBroken = (error) => this.#onBroken(error)
    }
  }

  /** Connections are spread evenly over the servers' ports. */
  static async open(ports: readonly number[], connections: number, valueBytes: number): Promise<Generator> {
    const slots = Array.from({ length: connections }, async (_, i) => {
      const port = ports[i % ports.length]!
      const out = Buffer.allocUnsafeSlow(HEAD_BUFFER_BYTES + valueBytes)
      const turn = {
        host: `127.0.0.1:${port}`,
        random: new XorShift(i + 1),
        out,
        key: 0,
        version: 0,
        writing: false,
      }
      return { connection: await Connection.open(port), turn, sentMs: 0 }
    })
    return new Generator(await Promise.all(slots))
  }

  close(): void {
    for (const slot of this.#slots) slot.connection.close()
  }

  /** Runs a workload that ends by itself. */
  async runToEnd(workload: Workload): Promise<{ faults: number; firstFault: string | undefined }> {
    const idle = this.#idle()
    this.#begin(workload)
    await idle
    return { faults: this.#faults, firstFault: this.#firstFault }
  }

  /** Runs a workload for a warm-up and a window, then lets the requests under way finish. Rejects when a connection breaks. */
  async runWindow(workload: Workload, window: Window): Promise<LoadResult> {
    const idle = this.#idle()
    this.#begin(workload)
    await Promise.race([this.#warmUp(window), idle])
    this.#latency.clear()
    window.onStart()
    const cpu = process.cpuUsage()
    const startMs = performance.now()
    await Promise.race([sleep(window.measureMs), idle])
    const seconds = (performance.now() - startMs) / 1000
    const used = process.cpuUsage(cpu)
    window.onEnd()
    const latency = new Histogram()
    latency.add(this.#latency)
    this.#stopping = true
    await idle
    const generatorCpuUs = used.user + used.system
    const { total: operations } = latency
    return {
      operations,
      seconds,
      latency,
      generatorCpuUs,
      faults: this.#faults,
      firstFault: this.#firstFault,
    }
  }

  #begin(workload: Workload): void {
    this.#workload = workload
    this.#stopping = false
    this.#faults = 0
    this.#firstFault = undefined
    this.#latency.clear()
    this.#running = this.#slots.length
    for (const slot of this.#slots) this.#sendNext(slot)
  }

  async #warmUp({ warmupMs, warmupOperations }: Window): Promise<void> {
    await sleep(warmupMs)
    while (this.#latency.total < warmupOperations && this.#running > 0) await sleep(WARM_UP_POLL_MS)
  }

  #idle(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#onIdle = resolve
      this.#onBroken = reject
    })
  }

  #sendNext(slot: Slot): void {
    const length = this.#stopping ? 0 : (this.#workload?.next(slot.turn) ?? 0)
    if (length === 0) {
      this.#running -= 1
      if (this.#running === 0) queueMicrotask(this.#onIdle)
      return
    }
    slot.sentMs = performance.now()
    slot.connection.send(slot.turn.out.subarray(0, length))
  }

  #answered(slot: Slot, answer: Answer): void {
    this.#latency.record((performance.now() - slot.sentMs) * 1000)
    const wrong = this.#workload?.check(slot.turn, answer)
    if (wrong !== undefined) {
      this.#faults += 1
      this.#firstFault ??= wrong
    }
    this.#sendNext(slot)
  }
}

function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}

/** Puts every key once, before measuring. Throws if a put fails. */
export async function fill(generator: Generator, keys: KeySet, values: Values): Promise<void> {
  const { faults, firstFault } = await generator.runToEnd(new FillWorkload(keys, values))
  if (faults > 0) throw new Error(`${faults} of ${keys.size} first puts failed: ${firstFault}`)
}

/** Like `fill`, over new connections. `valueBytes` sizes their request buffers. */
export async function fillOver(
  ports: readonly number[],
  connections: number,
  valueBytes: number,
  keys: KeySet,
  values: Values,
): Promise<void> {
  const generator = await Generator.open(ports, connections, valueBytes)
  try {
    await fill(generator, keys, values)
  } finally {
    generator.close()
  }
}
