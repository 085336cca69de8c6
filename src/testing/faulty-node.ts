/**
 * An embedded node that can be paused and cut off. The node itself is unchanged: the faults are in what surrounds it.
 *
 *     clients ── ClientRelay ── node ── FaultyNetwork ── other nodes
 *                                │
 *                        PausableScheduler
 */
import type { NodeSettings } from '../embedded/settings.js'
import { type StartedNode, startNode } from '../embedded/start-node.js'
import { RotundaNode } from '../node/node.js'
import { ClientRelay } from './client-relay.js'
import { FaultyNetwork } from './faulty-network.js'
import { PausableScheduler } from './pausable-scheduler.js'

/** Replicas compare their trees this often, so that `heal()` is quick. */
const EXCHANGE_EVERY_MS = 200

export class FaultyNode {
  readonly name: string
  readonly #relay = new ClientRelay()
  readonly #scheduler = new PausableScheduler()
  #network!: FaultyNetwork
  #node!: RotundaNode
  #started: StartedNode | undefined
  #stopped: Promise<void> | undefined

  constructor(name: string) {
    this.name = name
  }

  async start(settings: Omit<NodeSettings, 'name'>, wallMs: () => number): Promise<StartedNode> {
    const addresses = {
      advertise: await this.#relay.listen(),
      listen: '127.0.0.1:0',
      peerListen: '127.0.0.1:0',
    }
    this.#started = await startNode(
      { ...settings, ...addresses, name: this.name, engine: 'memory', peerLinks: 'clear' },
      {
        makeNode: (ports, options, config) => {
          this.#relay.targetPort = config.listen.port
          this.#network = new FaultyNetwork(ports.network, this.#scheduler)
          this.#node = new RotundaNode(
            {
              ...ports,
              clock: { ...ports.clock, wallMs },
              scheduler: this.#scheduler,
              network: this.#network,
            },
            { ...options, exchangeEveryMs: EXCHANGE_EVERY_MS },
          )
          return this.#node
        },
      },
    )
    return this.#started
  }

  get url(): string {
    return this.#started!.url
  }

  get isStopped(): boolean {
    return this.#stopped !== undefined
  }

  /** True if the node is ready and knows of no partition that moves. */
  get isSettled(): boolean {
    const { members, transfers } = this.#node.cluster()
    return (
      this.#node.health().ready &&
      transfers === 0 &&
      members.every(({ status, incomplete }) => status === 'member' && !incomplete)
    )
  }

  sees(other: FaultyNode): boolean {
    return this.#node.cluster().members.some(({ name, liveness }) => name === other.name && liveness === 'up')
  }

  treeRoots(): string[] {
    return this.#node.treeRoots()
  }

  pause(): void {
    if (this.isStopped) return
    this.#relay.pause()
    this.#scheduler.pause()
  }

  cutFrom(other: FaultyNode): void {
    if (!this.isStopped) this.#network.cut(other.#node.nodeId)
  }

  endFaults(): void {
    if (this.isStopped) return
    this.#scheduler.resume()
    this.#network.heal()
    this.#relay.resume()
  }

  stop(): Promise<void> {
    this.#stopped ??= this.#relay.close().then(() => {
      this.#scheduler.resume()
      return this.#started?.stop()
    })
    return this.#stopped
  }
}
