/** A fresh cluster of three nodes, and the fault that one of them gets. */
import { mkdirSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { command } from '../../../test/real/chaos/command.js'
import { NodeDisk } from '../../../test/real/chaos/node-disk.js'
import { freePorts } from '../../../test/support/processes/free-ports.js'
import { hostsFrom } from '../../requests/peers/programs.js'
import type { Peer } from '../../requests/peers/system.js'
import { startSystem } from '../../requests/peers/systems.js'
import { atEnd, freshDirectory, Missing } from '../../support/harness/run.js'
import { threadStates } from '../../support/measure/cpu.js'
import type { Contender, Variant } from './contenders.js'
import { DelayProxy } from './delay-proxy.js'

export const FAULTS = ['none', 'killed', 'frozen', 'hung-disk', 'slow-links', 'cut-link'] as const
export type Fault = (typeof FAULTS)[number]

export interface Case {
  readonly fault: Fault
  readonly contender: Contender
  readonly variant: Variant
}

const NODES = [0, 1, 2]

export class Stage {
  readonly played: Case
  /** For each client, the addresses of all nodes. Each list begins with another node. */
  readonly hosts: string[][] = []
  readonly #peer: Peer
  readonly #proxy: DelayProxy
  readonly #mountPoints: readonly string[]
  #victim = 0
  /** The other end of a cut link. It never leads. */
  #other = 1
  #freezing: Promise<void> | undefined
  #isOver = false

  private constructor(played: Case, peer: Peer, proxy: DelayProxy, mountPoints: readonly string[]) {
    this.played = played
    this.#peer = peer
    this.#proxy = proxy
    this.#mountPoints = mountPoints
    atEnd(() => this.#end())
  }

  /** Undefined if the system is not installed. */
  static async open(played: Case): Promise<Stage | undefined> {
    const { fault, contender } = played
    const ports = await freePorts(2 * NODES.length)
    // Only the links between nodes pass the proxy.
    const told = [...ports.slice(0, NODES.length), ...(await freePorts(NODES.length))]
    const proxy = await DelayProxy.open(told, ports)
    atEnd(() => proxy.close())
    const directory = freshDirectory()
    const mountPoints: string[] = []
    // Each node needs one, since the leader is not known yet.
    if (fault === 'hung-disk')
      for (const node of NODES)
        mountPoints.push(await mountDisk(join(directory, `n${contender.firstNode + node}`)))
    const peer = await startSystem(contender.system, { ports, told, directory })
    if (peer === undefined) return undefined
    const stage = new Stage(played, peer, proxy, mountPoints)
    stage.hosts.push(...NODES.map((node) => hostsFrom(ports, node)))
    return stage
  }

  async chooseVictim(): Promise<void> {
    const { contender, variant } = this.played
    if (variant !== 'leader' && variant !== 'follower') return
    const leader = await this.#peer.leader()
    if (leader === undefined) throw new Error(`${contender.title} has no leader`)
    this.#victim = variant === 'leader' ? leader : (leader + 1) % NODES.length
    this.#other = (leader + 2) % NODES.length
  }

  /** Starts the fault, which lasts until the end. `delayMs` is that of slow links, each way. */
  async strike(delayMs: number): Promise<void> {
    if (this.#isOver) return
    const endOf = (node: number) => ({ node, pids: this.#peer.pidsOf(node) })
    const victim = endOf(this.#victim)
    switch (this.played.fault) {
      case 'none':
        return
      case 'killed':
        return signal(victim.pids, 'SIGKILL')
      case 'frozen':
        return signal(victim.pids, 'SIGSTOP')
      case 'hung-disk':
        this.#freezing = command('fsfreeze', '--freeze', this.#mountPoints[victim.node]!)
        return this.#freezing
      case 'slow-links':
        return this.#proxy.slow({ ...victim, delayMs })
      case 'cut-link':
        return this.#proxy.cut([victim, endOf(this.#other)])
    }
  }

  /** True if the kernel or the proxy shows the fault. Otherwise a fault that missed would look like a good result. */
  async showsFault(): Promise<boolean> {
    const states = threadStates(this.#peer.pidsOf(this.#victim))
    const { there, back, dropped } = await this.#proxy.crossed()
    return {
      none: true,
      killed: states.length === 0,
      frozen: states.includes('T'),
      'hung-disk': states.includes('D'),
      'slow-links': there > 0 && back > 0,
      'cut-link': dropped > 0,
    }[this.played.fault]
  }

  /** Kills the nodes, since a clean stop would wait for the sick one. A process on a frozen disk cannot be killed. */
  async #end(): Promise<void> {
    this.#isOver = true
    await this.#freezing?.then(() => command('fsfreeze', '--unfreeze', this.#mountPoints[this.#victim]!))
    signal(this.#peer.pids, 'SIGKILL')
  }
}

function signal(pids: readonly number[], name: NodeJS.Signals): void {
  for (const pid of pids) if (threadStates([pid]).length > 0) process.kill(pid, name)
}

/** Puts `dataDirectory` on a file system of its own, and returns the mount point. */
async function mountDisk(dataDirectory: string): Promise<string> {
  if (process.getuid?.() !== 0) throw new Missing('only root can freeze a disk')
  const parent = freshDirectory()
  const disk = new NodeDisk(parent, 'data', 'loop')
  await undoneAtEnd(disk.prepare(), () => disk.end())
  mkdirSync(disk.directory, { mode: 0o700 })
  // fsfreeze would freeze the host's file system.
  if (statSync(disk.directory).dev === statSync(parent).dev)
    throw new Error(`nothing is mounted in ${parent}`)
  mkdirSync(dataDirectory)
  const binding = command('mount', '--bind', disk.directory, dataDirectory)
  await undoneAtEnd(binding, () => command('umount', '-l', dataDirectory))
  return dirname(disk.directory)
}

/** Also if the benchmark is interrupted while `work` is under way. */
function undoneAtEnd(work: Promise<unknown>, undo: () => unknown): Promise<unknown> {
  atEnd(() => work.then(undo, () => undefined))
  return work
}
