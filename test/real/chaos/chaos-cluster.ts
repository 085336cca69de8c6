/** The nodes of a run, with their network and shared settings. */
import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '../../support/processes/free-ports.js'
import { MysqlServer } from '../../support/processes/mysql-server.js'
import { until } from '../../support/processes/until.js'
import { ChaosNode } from './chaos-node.js'
import type { ChaosEngine } from './options.js'
import type { HostCapabilities } from './probe.js'
import { Wires } from './wires.js'

export const BUCKET = 'chaos'
/** The default of a cluster with at least three nodes. */
const COPIES = 3
/** Nodes refuse rows below this much free space. It is low so that the disks can be small. */
const FLOOR = '16MiB'
const START_MS = 120_000

export interface ClusterWish {
  readonly nodes: number
  readonly engines: readonly ChaosEngine[]
  readonly canary: string | undefined
  /** Processes of each member. Default 1. */
  readonly cores?: number
  /** The `rotunda` command of the release that the nodes run until they are upgraded. */
  readonly launcher?: string | undefined
}

interface ClusterView {
  readonly n: number
  readonly pendingHints: number
  readonly ringDigest: string
  readonly members: readonly {
    readonly name: string
    readonly status: string
    readonly liveness: string
    readonly incomplete: boolean
  }[]
}

export class ChaosCluster {
  readonly nodes: readonly ChaosNode[]
  readonly wires: Wires
  /** The one server of all nodes with the mysql engine. It gets no faults. */
  readonly mysql: MysqlServer | undefined
  /** The replication factor. */
  readonly n: number

  private constructor(nodes: readonly ChaosNode[], wires: Wires, mysql: MysqlServer | undefined) {
    this.mysql = mysql
    this.nodes = nodes
    this.wires = wires
    this.n = Math.min(COPIES, nodes.length)
  }

  /** Makes disks, proxies and nodes n1, n2 …, starts them and waits until all see all. */
  static async start(
    runDirectory: string,
    host: HostCapabilities,
    { nodes: count, engines, canary, cores = 1, launcher }: ClusterWish,
  ): Promise<ChaosCluster> {
    const ports = await freePorts(3 * count)
    const proxyOf = (index: number) => `127.0.0.1:${ports[2 * count + index]}`
    const secretFile = join(runDirectory, 'secret')
    writeFileSync(secretFile, `${randomBytes(32).toString('hex')}\n`, { mode: 0o600 })
    const common = [
      '--secret-file',
      secretFile,
      // The proxies must read the handshake to know which node dials.
      '--peer-links',
      'clear',
      '--free-space-floor',
      FLOOR,
      '--cache-bytes',
      '16MiB',
      '--await-members',
      `${count}`,
      ...(cores > 1 ? ['--cores', `${cores}`] : []),
    ]
    const mysql = engines.includes('mysql') ? await MysqlServer.start() : undefined
    const server = mysql === undefined ? [] : ['--mysql-url', mysql.url]
    const nodes = Array.from({ length: count }, (_, index) => {
      const seeds = index === 0 ? [] : ['--join', proxyOf(0)]
      const engine = engines[index % engines.length] as ChaosEngine
      return new ChaosNode({
        engine,
        name: `n${index + 1}`,
        port: ports[index] as number,
        peerPort: ports[count + index] as number,
        flags: [
          ...['--peer-advertise', proxyOf(index)],
          ...seeds,
          ...common,
          ...(engine === 'mysql' ? server : []),
        ],
        runDirectory,
        host,
        canary,
        launcher,
      })
    })
    const wires = new Wires()
    const cluster = new ChaosCluster(nodes, wires, mysql)
    const addresses = new Map(nodes.map(({ name }, index) => [proxyOf(index), name]))
    try {
      for (const [index, { name, disk }] of nodes.entries()) {
        await disk.prepare()
        const proxyPort = ports[2 * count + index] as number
        await wires.serve(name, proxyPort, ports[count + index] as number, addresses)
      }
      for (const node of nodes) node.launch()
      await cluster.untilWhole(START_MS)
    } catch (error) {
      await cluster.end()
      throw error
    }
    return cluster
  }

  /** Waits until every node is ready, complete, and sees all others up. Throws with the reason otherwise. */
  async untilWhole(timeoutMs: number): Promise<void> {
    for (const { name, process } of this.nodes) {
      await process.untilReady(timeoutMs)
      await until(`${name} sees all members up and complete`, () => this.#seesAll(name), timeoutMs)
    }
  }

  /** Undefined if the node does not answer. */
  async view(name: string): Promise<ClusterView | undefined> {
    const node = this.nodes.find((candidate) => candidate.name === name)
    return node?.process.json<ClusterView>('/v1/cluster').catch(() => undefined)
  }

  /** Kills all processes and unmounts all disks. */
  async end(): Promise<void> {
    this.wires.close()
    for (const node of this.nodes) {
      await node.leaveAlone()
      await node.kill()
      await node.disk.end().catch(() => {})
    }
    await this.mysql?.remove()
  }

  async #seesAll(name: string): Promise<boolean> {
    const members = (await this.view(name))?.members ?? []
    const well = members.filter(
      ({ status, liveness, incomplete }) =>
        status === 'member' && /^(self|up)$/.test(liveness) && !incomplete,
    )
    return this.nodes.every((node) => well.some((member) => member.name === node.name))
  }
}
