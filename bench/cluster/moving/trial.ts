/** One case's cluster, on a copy of the data set: its clients, the measurement of a transfer, and the count after it. */
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { freePorts } from '../../../test/support/processes/free-ports.js'
import { DelayProxy } from '../../faults/tails/delay-proxy.js'
import { Cluster } from '../../support/harness/cluster.js'
import { freshDirectory } from '../../support/harness/run.js'
import { cpuTime } from '../../support/measure/cpu.js'
import { FIRST_INSPECTOR_PORT, Profiler } from '../../support/profiler.js'
import { Clients, type Load, type Served } from './clients.js'
import { checkFree, type DataSet, databaseOf, NODES } from './data-set.js'
import { type Census, censusOf, linkedCopy } from './databases.js'
import { Meter, type Usage } from './meter.js'
import { metric, until, untilWhole } from './nodes.js'

const CALM_MS = 500
/** Nodes are calm when together they use less than this share of a core. */
const CALM_SHARE = 0.1

export interface Settings {
  readonly limitSeconds: number
  /** How long clients run before a transfer. The second half is what the transfer is compared with. */
  readonly warmupSeconds: number
  readonly cacheBytes: string
  /** A folder for CPU profiles. */
  readonly profile: string | undefined
}

export interface Measured extends Usage {
  /** From the launch of the node until it answers. */
  readonly startSeconds: number
  /** From then until the end. */
  readonly seconds: number
  /** The part of `seconds` before the node had written a row. */
  readonly firstRowSeconds: number
  readonly before?: Served | undefined
  readonly during?: Served | undefined
}

export interface Transfer {
  /** Names the profiles. */
  readonly name: string
  /** A node that gets rows. */
  readonly receiver: number
  /** Launches the receiver, or asks for the change. */
  begin(): unknown
  isDone(): Promise<boolean>
}

export class Trial {
  readonly cluster: Cluster
  readonly set: DataSet
  readonly settings: Settings
  readonly #proxy: DelayProxy | undefined
  #clients: Clients | undefined
  #before: Served | undefined

  private constructor(cluster: Cluster, set: DataSet, settings: Settings, proxy: DelayProxy | undefined) {
    this.cluster = cluster
    this.set = set
    this.settings = settings
    this.#proxy = proxy
  }

  /** With `roundTripMs`, the third node is that far from the other two. */
  static async run<T>(
    set: DataSet,
    settings: Settings,
    roundTripMs: number,
    use: (trial: Trial) => Promise<T>,
  ) {
    const firstInspectorPort = settings.profile === undefined ? undefined : FIRST_INSPECTOR_PORT
    await checkFree(set.ports)
    if (firstInspectorPort) await checkFree([...NODES, NODES.length].map((node) => firstInspectorPort + node))
    const directory = freshDirectory()
    for (const node of NODES) linkedCopy(join(set.directory, `n${node + 1}`), join(directory, `n${node + 1}`))
    const told = roundTripMs > 0 ? set.ports : undefined
    const spare = told && (await freePorts(2 * told.length)).filter((port) => !told.includes(port))
    const ports = spare?.slice(0, set.ports.length) ?? set.ports
    const proxy = told && (await DelayProxy.open(told, ports))
    const moreArguments = ['--cache-bytes', settings.cacheBytes]
    const cluster = await Cluster.spawn({ directory, ports, told, firstInspectorPort, moreArguments })
    const trial = new Trial(cluster, set, settings, proxy)
    try {
      await trial.untilCalm()
      const pids = [...cluster.pidsOf(0), ...cluster.pidsOf(1)]
      await proxy?.slow({ node: 0, beside: [1], pids, delayMs: roundTripMs / 2 })
      return await use(trial)
    } finally {
      await trial.#end()
    }
  }

  /** Waits until the nodes have ended the work of their start. */
  async untilCalm(): Promise<void> {
    const { cluster, settings } = this
    await untilWhole(cluster, settings.limitSeconds)
    await until('the work after a start', settings.limitSeconds, async () => {
      const { totalUs } = cpuTime(cluster.pids)
      await sleep(CALM_MS)
      return !(cpuTime(cluster.pids).totalUs - totalUs > CALM_MS * 1_000 * CALM_SHARE)
    })
  }

  /** The clients run until the end of the next measurement. */
  async startClients(load: Load | undefined): Promise<void> {
    if (load === undefined) return
    const halfMs = this.settings.warmupSeconds * 500
    this.#clients = await Clients.start(this.cluster.urls, this.set, load)
    await sleep(halfMs)
    this.#clients.mark()
    await sleep(halfMs)
    this.#before = this.#clients.served
  }

  async measure({ name, receiver, begin, isDone }: Transfer): Promise<Measured> {
    const { cluster, settings } = this
    const written = () => metric(cluster, receiver, 'storage_rows_written_total')
    const writtenBefore = (await written()) || 0
    const launchedMs = performance.now()
    await begin()
    await until(`the start of n${receiver + 1}`, settings.limitSeconds, async () => {
      if (cluster.hasEnded(receiver)) throw new Error(`a node has ended:\n${cluster.endOfLog(receiver)}`)
      return (await written()) >= 0
    })
    const beganMs = performance.now()
    const meter = new Meter(cluster)
    try {
      await meter.start()
      const profilers = await this.#startProfiles()
      this.#clients?.mark()
      let firstRowMs = Number.NaN
      await until(name, settings.limitSeconds, async () => {
        if (Number.isNaN(firstRowMs) && (await written()) > writtenBefore) firstRowMs = performance.now()
        return isDone()
      })
      const seconds = (performance.now() - beganMs) / 1_000
      const [usage, during] = await Promise.all([meter.read(), this.#stopClients()])
      await this.#saveProfiles(profilers, name)
      const startSeconds = (beganMs - launchedMs) / 1_000
      const firstRowSeconds = (firstRowMs - beganMs) / 1_000
      return { startSeconds, seconds, firstRowSeconds, ...usage, before: during && this.#before, during }
    } finally {
      meter.stop()
    }
  }

  /** Stops all nodes at once, so that none repairs another, and counts a bucket's rows in some nodes' databases. */
  async count(nodes: readonly number[], bucket: string): Promise<Census[]> {
    const { cluster } = this
    await Promise.all([...cluster.urls.keys()].map((node) => cluster.stopNode(node)))
    return Promise.all(nodes.map((node) => censusOf(databaseOf(cluster.directory, node), bucket)))
  }

  async #startProfiles(): Promise<Profiler[]> {
    if (this.settings.profile === undefined) return []
    const attached = this.cluster.urls.map((_, node) => Profiler.attach(FIRST_INSPECTOR_PORT + node))
    const profilers = await Promise.all(attached)
    await Promise.all(profilers.map((profiler) => profiler.startCpu()))
    return profilers
  }

  async #saveProfiles(profilers: readonly Profiler[], name: string): Promise<void> {
    const { profile } = this.settings
    if (profile === undefined) return
    mkdirSync(profile, { recursive: true })
    for (const [node, profiler] of profilers.entries()) {
      await profiler.stopCpu(join(profile, `${name}-${this.set.valueBytes}-n${node + 1}.cpuprofile`))
      profiler.detach()
    }
  }

  async #stopClients(): Promise<Served | undefined> {
    const clients = this.#clients
    this.#clients = undefined
    return clients?.stop()
  }

  async #end(): Promise<void> {
    await this.#stopClients()
    await this.cluster.stop()
    await this.#proxy?.close()
  }
}
