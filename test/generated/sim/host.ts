/** A simulated host: a disk, clocks and an address that outlive its processes, and the process that now runs a node. */

import type { Database } from '../../../src/node/1-base/api/database.js'
import type { NodePorts, StartFailure } from '../../../src/node/1-base/options.js'
import type { ClusterClock } from '../../../src/node/3-cluster/time/cluster-clock.js'
import type { Supervisor } from '../../../src/node/7-assembly/supervisor.js'
import { Counters } from './counters.js'
import { type DiskImage, SimDisk } from './disk.js'
import { type DiskWatcher, SimEngine } from './engine.js'
import type { Fabric } from './fabric.js'
import { SimNetwork } from './network.js'
import { type LogLine, SimClock, SimLog, SimScheduler } from './node-ports.js'
import type { Prng } from './prng.js'
import { type ProcessSink, SimProcess } from './process.js'
import { SimSideFile, SimSpace } from './side-file.js'

/** A node as the simulator drives it. */
export interface SimulatedNode extends Database {
  readonly clock: ClusterClock
  /** The root of each partition's hash tree, '' while it is being built. */
  treeRoots(): string[]
  readonly supervisor: Pick<Supervisor, 'start' | 'stop' | 'onFatal' | 'running'>
}

export interface Identity {
  readonly name: string
  readonly address: string
  readonly peerAddress: string
  /** The number of processes of its member. */
  readonly cores?: number
}

/** Makes the node under test on simulated ports. */
export type NodeMaker = (
  ports: NodePorts,
  identity: Identity,
  join: readonly string[],
  /** The member that it replaces. */
  place: string | undefined,
) => SimulatedNode

export interface HostWatcher {
  log(line: LogLine): void
  /** The node of this host gave itself up, or could not start. The process has ended. */
  ended(host: SimHost, failure: StartFailure): void
  /** The process crashed by its own fault. */
  crashed(host: SimHost, reason: string): void
  /** The process ended without having been asked to. */
  memoryLost(host: SimHost): void
  /** The disk has lost something durable. */
  dataLost(host: SimHost): void
  disk(host: SimHost): DiskWatcher
  /** Its node has computed the cluster's time. */
  timeUpdated?(host: SimHost): void
}

/** `up`: its `start` reported success. */
export type HostState = 'off' | 'starting' | 'up' | 'stopping'

interface Running {
  readonly process: SimProcess
  readonly engine: SimEngine
  readonly sideFile: SimSideFile
  readonly network: SimNetwork
  readonly node: SimulatedNode
}

export class SimHost {
  #identity: Identity
  readonly clock: SimClock
  readonly disk: SimDisk
  readonly #fabric: Fabric
  readonly #prng: Prng
  readonly #watcher: HostWatcher
  readonly #make: NodeMaker
  #running: Running | undefined
  #state: HostState = 'off'
  #boots = 0
  #moves = 0
  #hasOldCopy = false
  #lostSomethingAtMs = Number.NEGATIVE_INFINITY
  /** The `--join` addresses of its latest start. */
  seeds: readonly string[] = []
  /** How often a node has come up here. */
  ups = 0
  /** Virtual time of the last clean stop. */
  stoppedAtMs = Number.NEGATIVE_INFINITY
  /** Virtual time at which its last process ended, in any way. */
  endedAtMs = Number.NEGATIVE_INFINITY
  /** The metrics of its earlier processes, added up. */
  readonly earlierCounts = new Counters()
  /** Virtual time at which the process last stood still or came to life: it cannot have answered anything before. */
  disturbedAtMs = 0

  constructor(identity: Identity, fabric: Fabric, prng: Prng, watcher: HostWatcher, make: NodeMaker) {
    this.#identity = identity
    this.#fabric = fabric
    this.#prng = prng
    this.#watcher = watcher
    this.#make = make
    this.disk = new SimDisk(() => fabric.timeline.nowMs)
    this.clock = new SimClock(fabric.timeline, 0)
    this.clock.shownMs = () => {
      const time = this.node?.clock.isTrusted ? undefined : this.node?.clock.time
      // The node rounds, and its host's clock has whole milliseconds.
      return time && Math.ceil(this.clock.monotonicMs() + time.offsetMs) + (time.correctionMs === 0 ? -1 : 1)
    }
  }

  /** The time with which its server would stamp a request now. */
  timeMs(): number {
    return (this.node?.clock ?? this.clock).wallMs()
  }

  get identity(): Identity {
    return this.#identity
  }

  /** It has other addresses from its next start on. */
  move(): void {
    this.#moves += 1
    // The host stays, or a disk that is lost meanwhile would need an operator's --replace.
    const at = (address: string, port: number) => address.replace(/\d+$/, `${port + this.#moves}`)
    const { address, peerAddress } = this.#identity
    this.#identity = { ...this.#identity, address: at(address, 7400), peerAddress: at(peerAddress, 7500) }
  }

  /** From its next start on. */
  useCores(cores: number): void {
    this.#identity = { ...this.#identity, cores }
  }

  get name(): string {
    return this.identity.name
  }

  get state(): HostState {
    return this.#state
  }

  get process(): SimProcess | undefined {
    return this.#running?.process
  }

  get node(): SimulatedNode | undefined {
    return this.#running?.node
  }

  get engine(): Pick<SimEngine, 'isWriting'> | undefined {
    return this.#running?.engine
  }

  /** Virtual time at which this disk last lost something durable. Set it for each loss. */
  get lostSomethingAtMs(): number {
    return this.#lostSomethingAtMs
  }

  set lostSomethingAtMs(nowMs: number) {
    this.#lostSomethingAtMs = nowMs
    this.#watcher.dataLost(this)
  }

  get isStopped(): boolean {
    return this.#running?.process.stopped === true
  }

  /** True if its directory is an old copy, and no peer has told it of its later boots yet. */
  get mayShowOldCopy(): boolean {
    return this.#hasOldCopy
  }

  /** Peers know of no later boot, or the directory was replaced: stale reads are no longer excused. */
  recognised(): void {
    this.#hasOldCopy = false
  }

  /** An older copy of its directory is put back, while no process has it open. */
  restore(image: DiskImage): void {
    this.disk.restore(image)
    this.#hasOldCopy = true
    this.lostSomethingAtMs = this.#fabric.timeline.nowMs
  }

  start(join: readonly string[], place?: string): void {
    if (this.#state !== 'off') throw new Error(`${this.name} runs already`)
    this.#state = 'starting'
    this.seeds = join
    this.disturbedAtMs = this.#fabric.timeline.nowMs
    this.#boots += 1
    const process = new SimProcess(this.name, this.#fabric.timeline, this.#sink())
    const running = this.#assemble(process, this.#prng.split(`boot ${this.#boots}`), join, place)
    this.#running = running
    running.node.supervisor.onFatal = (failure) => this.#end(running, failure)
    process.enter('start', () => {
      running.node.supervisor.start((failure) => {
        if (failure !== undefined) this.#end(running, failure)
        else if (this.#running === running && this.#state === 'starting') {
          this.#state = 'up'
          this.ups += 1
        }
      })
    })
  }

  /** SIGTERM: the node finishes its work and exits. */
  stop(ended: () => void): void {
    const running = this.#running
    if (running === undefined || this.#state !== 'up') return
    this.#state = 'stopping'
    running.process.enter('stop', () => {
      running.node.supervisor.stop(() => {
        if (this.#running !== running) return
        this.#abandon(running, false)
        this.stoppedAtMs = this.#fabric.timeline.nowMs
        ended()
      })
    })
  }

  /** SIGKILL, or with `powerCut` a power failure of the host. Returns the number of written batches that the disk lost. */
  crash(powerCut: boolean): number {
    const running = this.#running
    if (running !== undefined) {
      this.#abandon(running, powerCut)
      this.#watcher.memoryLost(this)
    }
    if (powerCut) return this.disk.cutPower(this.#prng)
    this.disk.kill()
    return 0
  }

  pause(): void {
    this.#running?.process.stop()
  }

  resume(): void {
    this.disturbedAtMs = this.#fabric.timeline.nowMs
    this.#running?.process.resume()
  }

  #assemble(process: SimProcess, prng: Prng, join: readonly string[], place: string | undefined): Running {
    const timeline = this.#fabric.timeline
    const engine = new SimEngine(process, this.disk, prng.split('disk'), this.#watcher.disk(this))
    const sideFile = new SimSideFile(process, this.disk, prng.split('side file'))
    const space = new SimSpace(process, this.disk, prng.split('space'))
    const network = new SimNetwork(process, this.#fabric, this.identity.peerAddress)
    const scheduler = new SimScheduler(process, this.clock, prng.split('scheduler'))
    const log = new SimLog(timeline, this.name, (line) => this.#watcher.log(line))
    const random = prng.split('node')
    const ports = { clock: this.clock, random, scheduler, log, engine, sideFile, space, network }
    const node = this.#make(ports, this.identity, join, place)
    const update = node.clock.update.bind(node.clock)
    node.clock.update = (voters) => {
      this.clock.noteLatest()
      update(voters)
      if (this.node === node) this.#watcher.timeUpdated?.(this)
    }
    return { process, engine, sideFile, network, node }
  }

  #sink(): ProcessSink {
    return {
      uncaught: (error, during) => {
        const text = error instanceof Error ? (error.stack ?? error.message) : String(error)
        this.#collapse(`an exception during '${during}': ${text}`)
      },
      crashed: (reason) => this.#collapse(reason),
    }
  }

  #collapse(reason: string): void {
    this.crash(false)
    this.#watcher.crashed(this, reason)
  }

  #end(running: Running, failure: StartFailure): void {
    if (this.#running !== running) return
    this.#abandon(running, false)
    this.#watcher.memoryLost(this)
    this.disk.kill()
    this.#watcher.ended(this, failure)
  }

  #abandon(running: Running, dark: boolean): void {
    this.clock.noteLatest()
    this.earlierCounts.add(running.node.measurements())
    this.#running = undefined
    this.#state = 'off'
    this.endedAtMs = this.#fabric.timeline.nowMs
    running.process.kill()
    running.engine.abandon()
    running.sideFile.abandon()
    this.#fabric.processGone(running.network, dark)
  }
}
