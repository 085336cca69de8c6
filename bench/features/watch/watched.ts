/** Three nodes of one system, with writers and watchers in this process. Every value that a watcher sees is checked. */

import { setTimeout as sleep } from 'node:timers/promises'
import { freePorts } from '../../../test/support/processes/free-ports.js'
import { Subject } from '../../requests/peers/subject.js'
import type { Peer, PeerClient } from '../../requests/peers/system.js'
import { startSystem } from '../../requests/peers/systems.js'
import { quantiles } from '../../support/harness/report.js'
import { Values } from '../../support/load/workload.js'
import { cpuTime, ownBytes } from '../../support/measure/cpu.js'
import { Ledger } from './ledger.js'
import type { Options } from './main.js'
import { type WatchClient, watchClient } from './watch-clients.js'

const IN_FLIGHT = 128
/** Watches that begin at a time. NATS makes a consumer for each, and gives up on one after five seconds. */
const OPENING = 50
const CATCH_UP_MS = 60_000

interface Plan {
  readonly system: string
  readonly keys: number
  readonly build?: string | undefined
  /** Writers use the first so many nodes. Default: all three. */
  readonly writerNodes?: number
}

export interface Round {
  readonly perSecond: number
  /** Processor time of all servers for a put, until the watchers have caught up. */
  readonly cpuUs: number
  /** States shown to all watchers, for each put. */
  readonly shownPerPut: number
  readonly fromStart: ReturnType<typeof quantiles>
  readonly fromAck: ReturnType<typeof quantiles>
}

export class Watched {
  readonly #plan: Plan
  readonly #ports: readonly number[]
  readonly #subject: Subject
  readonly #ledger: Ledger
  readonly #values: Values
  readonly #clients: WatchClient[] = []
  #fault: unknown

  private constructor(plan: Plan, ports: number[], subject: Subject, ledger: Ledger, values: Values) {
    this.#plan = plan
    this.#ports = ports
    this.#subject = subject
    this.#ledger = ledger
    this.#values = values
  }

  /** Starts the nodes and puts every key once. */
  static async start(plan: Plan, { valueBytes }: Options): Promise<Watched> {
    const { system, keys, build, writerNodes = 3 } = plan
    const ports = await freePorts(6)
    const peer = (await startSystem(system, { ports, build }))!
    const ledger = new Ledger(keys)
    const noting: Peer = {
      ...peer,
      connect: async (number) => noted(await peer.connect(number % writerNodes), ledger),
    }
    const subject = await Subject.start(noting, { inFlight: Math.min(IN_FLIGHT, keys), valueBytes, keys })
    await subject.fill(keys)
    return new Watched(plan, ports, subject, ledger, new Values(valueBytes))
  }

  /** Private memory of the servers. */
  get bytes(): number {
    return ownBytes(this.#subject.peer.pids)
  }

  /** Opens a connection for watchers to each of these nodes. */
  async connect(nodes: readonly number[]): Promise<void> {
    for (const node of nodes) this.#clients.push(await watchClient(this.#plan.system, this.#ports[node]!))
  }

  /** Begins a watch for each entry: of that key, or of the bucket. Resolves when all have seen what is there. */
  async watch(keys: readonly (number | 'bucket')[]): Promise<void> {
    const waiting = keys.entries()
    const open = async () => {
      for (const [place, key] of waiting)
        await new Promise<void>((begun, failed) => {
          this.#follow(this.#clients[place % this.#clients.length]!, key, begun).catch((error) => {
            this.#fault ??= error
            failed(error)
          })
        })
    }
    await Promise.all(Array.from({ length: OPENING }, open))
    await this.#caughtUp()
  }

  /** Puts for a while, at a rate or as fast as possible. Throws unless each watcher then sees the last state of its keys. */
  async run(seconds: number, rate?: number): Promise<Round> {
    const { pids } = this.#subject.peer
    this.#ledger.take()
    const beforeUs = cpuTime(pids).totalUs
    const window = await this.#subject.run('put', seconds * 1_000, rate)
    await this.#caughtUp()
    const cpuUs = (cpuTime(pids).totalUs - beforeUs) / window.operations
    const shownPerPut = this.#ledger.shown / window.operations
    const { fromStart, fromAck } = this.#ledger.take()
    return {
      perSecond: window.operations / Math.max(seconds, window.seconds),
      cpuUs,
      shownPerPut,
      fromStart: quantiles(fromStart),
      fromAck: quantiles(fromAck),
    }
  }

  async stop(): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.close()))
    await this.#subject.stop()
  }

  async #follow(client: WatchClient, only: number | 'bucket', begun: () => void): Promise<void> {
    const keys = only === 'bucket' ? Array.from({ length: this.#plan.keys }, (_, key) => key) : [only]
    const sights = new Map(keys.map((key) => [`k${key}`, { key, saw: this.#ledger.watcher(key) }]))
    for await (const { key: name, value } of await client.watch(only === 'bucket' ? undefined : `k${only}`)) {
      if (name === undefined) continue
      const atMs = performance.now()
      const sight = sights.get(String(name))
      const version = sight && value && this.#values.versionOf(sight.key, bufferOf(value))
      if (version === undefined)
        throw new Error(`${this.#plan.system}: a watcher saw a wrong state of ${name}`)
      sight!.saw(version, atMs)
      begun()
    }
  }

  async #caughtUp(): Promise<void> {
    const untilMs = performance.now() + CATCH_UP_MS
    while (this.#fault === undefined && this.#ledger.behind > 0 && performance.now() < untilMs) await sleep(2)
    if (this.#fault !== undefined) throw this.#fault
    if (this.#ledger.behind > 0)
      throw new Error(`${this.#plan.system}: watchers never saw ${this.#ledger.behind} last states`)
  }
}

/** Starts a cluster for each plan, and stops them all after `use`. */
export async function withClusters(
  plans: readonly Plan[],
  options: Options,
  use: (clusters: readonly Watched[]) => Promise<void>,
): Promise<void> {
  const clusters: Watched[] = []
  for (const plan of plans) clusters.push(await Watched.start(plan, options))
  await use(clusters)
  await Promise.all(clusters.map((cluster) => cluster.stop()))
}

/** A writer whose puts are in the ledger. A value begins with the numbers of its key and version. */
function noted(client: PeerClient, ledger: Ledger): PeerClient {
  return {
    ...client,
    async put(key, value) {
      const bytes = bufferOf(value)
      const put = ledger.put(bytes.readUInt32LE(0), bytes.readUInt32LE(4), performance.now())
      await client.put(key, value)
      put.ackMs = performance.now()
    },
  }
}

function bufferOf(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
}
